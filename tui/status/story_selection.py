"""The viewer's choices on the flow screen, and moving in them: along steps, to causes and effects, to another story.

Choosing anything holds the story, so that a live picture does not take it away. A held story is kept whole, because the
trace forgets.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.facts import Fact, FactId
from tui.status.stories import (
    SETTLED_US,
    Story,
    StoryTopic,
    beginnings,
    build_story,
    chosen,
    topic_of,
)
from tui.status.story_playback import NO_STORIES, KeptStories
from tui.status.trace_index import TraceIndex
from tui.view.model import ClusterView

ONLY_MAX: Final = 40
"""Beginnings about one key or node that can be walked through."""


class StorySelection(Struct, frozen=True):
    """The viewer's choices on the flow screen."""

    story: Story | None = None
    """The story that is held; None: the most telling one of the moment."""
    step: FactId | None = None
    """The chosen step."""
    only: StoryTopic | None = None
    """Only stories of one key, or of the doubts about one node; None: all."""
    gossip: bool = False
    """Gossip of the same time is drawn too, though it is no part of the story."""
    turned: bool = False
    """Time runs down, a row for each moment, however long it took."""
    zoom: int = 0
    """How many times the picture was narrowed around the chosen step; 0: all of the story."""
    true_scale: bool = False
    """Whether the true-scale diagram replaces the sequence diagram."""
    row: int = 0
    """The selected row of the sequence diagram, because one step can have two rows."""
    entry: str = ""
    """The identifier of the selected entry of the story list. Empty if the story is not listed."""
    kept: KeptStories = NO_STORIES
    pictured: Story | None = None
    """The story whose `step` the cluster picture shows in place of the playing story."""


NOTHING = StorySelection()
ZOOMS: Final = 3
"""Ways to look: all, and two times narrower."""
ZOOM: Final = 3
"""The factor by which each level has fewer steps."""
ZOOM_LEAST: Final = 5
"""Fewer steps are not looked at more closely."""


def released(look: StorySelection) -> StorySelection | None:
    """After escape: gives up the held story, then the filter; None: there was nothing to give up."""
    if look.story is not None or look.step is not None:
        return replace(look, story=None, step=None)
    return replace(look, only=None, zoom=0) if look.only or look.zoom else None


def narrowed(view: ClusterView, now: int, look: StorySelection) -> StorySelection:
    """Sets the filter to the topic of the drawn story, or removes it."""
    if look.only is not None:
        return replace(look, only=None)
    story = shown(view, now, look)
    return look if story is None else replace(look, only=topic_of(story))


def closer(view: ClusterView, now: int, look: StorySelection) -> StorySelection:
    """Zooms in on the chosen step, after the last level out again. Holds the story."""
    story = shown(view, now, look)
    if story is None:
        return look
    zoom = (look.zoom + 1) % ZOOMS
    if len(story.steps) // ZOOM**zoom < ZOOM_LEAST and zoom > 1:
        zoom = 0
    step = look.step or (story.steps[0].id if zoom else None)
    return replace(look, story=story, step=step, zoom=zoom)


def window(story: Story, look: StorySelection, most: int = 0) -> tuple[int, int]:
    """The steps that are drawn, from place to place: all, or those around the chosen one. `most`: no
    more than so many; 0: as many as there are."""
    count = len(story.steps)
    wanted = max(ZOOM_LEAST, count // ZOOM**look.zoom) if look.zoom else count
    wanted = min(wanted, count, most or count)
    names = [step.id for step in story.steps]
    place = names.index(look.step) if look.step is not None and look.step in names else 0
    first = min(max(0, place - wanted // 2), count - wanted)
    return first, first + wanted


def shown(view: ClusterView, now: int, look: StorySelection) -> Story | None:
    """The story to draw: the held one, told anew while its beginning is still kept."""
    index = TraceIndex(view.trace)
    held = look.story
    if held is None or held.began > now:
        return chosen(index, now) if look.only is None else _latest(index, now, look.only)
    root = index.fact(held.root)
    if root is None:
        return held
    anew = build_story(index, root, now)
    # The trace forgets from its old end, so an older telling may be the fuller one.
    return anew if len(anew.steps) >= len(held.steps) else held


def held(view: ClusterView, now: int, look: StorySelection) -> StorySelection:
    """Holds the story that is drawn now."""
    return replace(look, story=shown(view, now, look))


def step_beside(view: ClusterView, now: int, look: StorySelection, step: int) -> StorySelection:
    """The next step in time, or the one before; round at the ends."""
    story = shown(view, now, look)
    if story is None:
        return look
    names = [each.id for each in story.steps]
    if look.step is not None and look.step in names:
        place = (names.index(look.step) + step) % len(names)
    else:
        place = 0 if step > 0 else -1
    return replace(look, story=story, step=names[place])


def along(view: ClusterView, now: int, look: StorySelection, step: int) -> StorySelection:
    """Moves to an effect of the chosen step, or (-1) to a cause; stays where there is none."""
    story = shown(view, now, look)
    here = story.step(look.step) if story is not None else None
    if story is None or here is None:
        return step_beside(view, now, look, step)
    if step > 0:
        links = [each.id for each in story.steps if here.id in each.causes]
    else:
        known = {each.id for each in story.steps}
        links = [cause for cause in here.causes if cause in known][-1:]
    return replace(look, story=story, step=links[0] if links else here.id)


def story_beside(view: ClusterView, now: int, look: StorySelection, step: int) -> StorySelection:
    """The story that began after the drawn one, or (-1) before it."""
    index = TraceIndex(view.trace)
    story = shown(view, now, look)
    roots = _about(index, now, look.only)[::-1]
    if not roots:
        return look
    names = [fact.id for fact in roots]
    if story is None:
        place = len(roots) - 1
    elif story.root in names:
        place = min(max(0, names.index(story.root) + step), len(roots) - 1)
    else:  # forgotten: it is older than all of these
        place = 0
    return replace(look, story=build_story(index, roots[place], now), step=None)


def _about(index: TraceIndex, now: int, only: StoryTopic | None) -> list[Fact]:
    """Beginnings of the stories that are wanted, newest first."""
    return beginnings(index, now) if only is None else beginnings(index, now, ONLY_MAX, only)


def _latest(index: TraceIndex, now: int, only: StoryTopic) -> Story | None:
    """The latest story about this of which all that belongs to it has been heard."""
    roots = _about(index, now - SETTLED_US, only)
    return build_story(index, roots[0], now) if roots else None
