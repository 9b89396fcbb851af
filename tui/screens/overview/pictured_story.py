"""Chooses the story on the Overview's lifelines, and describes it."""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.values.members import NodeId
from tui.scene import Scene
from tui.screens.overview.chapter_story import Section, chapter_story, fit_sections
from tui.screens.overview.chapters import Chapter, current_chapter, is_held
from tui.screens.panels.followed import (
    diagram_with_values,
    find_stale_read,
    is_trace_of_key,
    retained_traces,
)
from tui.status.details.caption.moment import Caption
from tui.status.details.key_copies import KeyCopies
from tui.status.details.write_steps import Step, condense, steps_of
from tui.status.stories.sequence import CLIENT
from tui.status.stories.story import CausalTrace, operation_kind, operation_result
from tui.status.stories.story_playback import PLAY_US, ROW_US, precedes_fault_or_repair
from tui.status.stories.story_text import trace_title
from tui.view.format import latency
from tui.view.key_operation import KeyOperation
from tui.view.memo import IdentityCache

_CHAPTER_US: Final = 20_000_000
"""Time after its end for which a chapter is shown if no operation follows it."""
_STEPS: Final = IdentityCache[tuple[Step, ...]](8)


class PicturedStory(NamedTuple):
    steps: tuple[Step, ...] = ()
    titles: tuple[str, ...] = ("nothing traced yet",)
    """Variants of the description, longest first."""
    played_since: int = 0
    """The time at which the highlight started."""
    stale_read: KeyOperation | None = None
    sections: tuple[Section, ...] = ()
    """The stages of a chapter. Empty for an operation or an exchange."""
    caption: Caption | None = None
    """The caption of a chapter."""

    @property
    def nodes(self) -> list[NodeId]:
        """The nodes that take part, the most important first. An arrow between two nodes needs both
        of their columns, whereas the column of the remaining nodes can stand in for other ends.
        """
        steps = self.steps
        if self.sections:
            ranked = sorted(self.sections, key=lambda section: section.rank)
            steps = sorted(
                (s for each in ranked for s in each.steps), key=lambda s: len(s.links) > 2
            )
        linked = [name for step in steps for link in step.links for name in link[:2] if name]
        return [*linked, *(mark.node for step in steps for mark in step.marks)]

    @property
    def has_client(self) -> bool:
        return any(CLIENT in link[:2] for step in self.steps for link in step.links)

    def steps_for(self, rows: int) -> tuple[Step, ...]:
        """Return the most detailed form of the story for a number of rows."""
        return fit_sections(self.sections, rows) if self.sections else condense(self.steps, rows)


def pictured_story(scene: Scene, copies: KeyCopies) -> PicturedStory:
    """Return the current chapter of an incident, or else the latest operation on the followed key,
    or else an example of the other traffic.
    """
    saved = retained_traces(scene)
    own = [each for each in saved.user_operations if is_trace_of_key(each, copies.key) and each.began <= scene.now]  # fmt: skip
    candidates = [(each, each.began) for each in own[-1:]]
    if saved.playing is not None:
        candidates.append((saved.playing, saved.playing_since))
    current = [each for each in candidates if not precedes_fault_or_repair(each[0], scene.view, scene.now)]  # fmt: skip
    trace, since = current[0] if current else (None, 0)
    chapter = current_chapter(scene, own[-1].began if own else 0)
    if chapter is not None and not _replaces(scene, trace, chapter):
        return _chapter_story(scene, chapter) or _trace_story(scene, trace, since, copies)
    if trace is None and candidates:
        return PicturedStory(titles=("waiting for the next request", "waiting"))
    return _trace_story(scene, trace, since, copies)


def _chapter_story(scene: Scene, chapter: Chapter) -> PicturedStory | None:
    story = chapter_story(scene, chapter)
    if story is None:
        return None
    return PicturedStory(
        steps=tuple(step for section in story.sections for step in section.steps),
        titles=story.titles,
        played_since=chapter.shown_at,
        sections=story.sections,
        caption=story.caption,
    )


def _replaces(scene: Scene, trace: CausalTrace | None, chapter: Chapter) -> bool:
    """Return whether a chapter has had its time, and there is something newer to show."""
    if is_held(scene, chapter):
        return False
    if trace is not None and trace.subject == "operation" and trace.began > chapter.due:
        return True
    has_writer = bool(scene.view.followed.writes)
    return not has_writer and 0 < chapter.ended < scene.now - _CHAPTER_US


def _trace_story(
    scene: Scene, trace: CausalTrace | None, since: int, copies: KeyCopies
) -> PicturedStory:
    view = scene.view
    # A sampled cluster traces too few messages for a background exchange to be complete.
    if trace is None or (trace.subject == "exchange" and view.sample is not None):
        return PicturedStory()
    stale_read = find_stale_read(scene, trace)
    diagram = diagram_with_values(scene, trace)
    can_respond = trace.about in view.nodes and view.nodes[trace.about].process != "gone"
    steps = _STEPS.get(
        diagram,
        can_respond,
        lambda: steps_of(trace, diagram, can_respond=can_respond),
    )
    titles = _titles(scene, trace, is_followed=is_trace_of_key(trace, copies.key))
    return PicturedStory(steps, titles, since, stale_read)


def _titles(scene: Scene, trace: CausalTrace, *, is_followed: bool) -> tuple[str, ...]:
    if trace.subject != "operation":
        return (trace_title(trace),)
    kind = "read" if operation_kind(trace) == "get" else "write"
    subject = f"the latest {kind}" if is_followed else f"a {kind} of {trace.key}"
    short = f"latest {kind}" if is_followed else f"a {kind}"
    if not is_followed and scene.view.followed.key:
        short += " of another key"
    result = operation_result(trace)
    took = f" ({latency(result.took_us)})" if result and result.outcome == "ok" else ""
    slowed = ", slowed down" if scene.motion else ""
    return subject + took + slowed, short + took + slowed, short + slowed, short


def highlighted_step(scene: Scene, story: PicturedStory) -> int | None:
    """Return the index that the moving highlight has reached. It passes the last step, and pauses."""
    simulated = scene.simulated
    if not scene.motion or (simulated is not None and simulated.paused):
        return None
    elapsed_us = (scene.now - story.played_since) / (
        simulated.speed if simulated is not None else 1.0
    )
    index = int(elapsed_us % PLAY_US // ROW_US)
    return index if index < len(story.steps) else None
