"""Chooses what the enlarged picture shows: the Overview's story, without the traffic of other keys."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import filterfalse
from typing import Final

from cluster.observe.details.key_copies import KeyCopies
from cluster.observe.view.episodes.model import EpisodeId
from cluster.values.key_names import is_about_key
from tui.explain.chapter_story import Section, chapter_story
from tui.explain.chapters import Chapter, current_chapter, past_chapters
from tui.explain.meaning import MarkKind
from tui.explain.pictured_story import PicturedStory, pictured_story
from tui.explain.stages import RECENT_US
from tui.explain.write_steps import DiagramRow
from tui.scene import Scene

_CLIENT_FIGURES: Final[tuple[MarkKind, ...]] = (
    "hints kept",
    "hints delivered",
    "keys repaired",
    "discarded",
)


def enlarged_story(scene: Scene, copies: KeyCopies) -> PicturedStory:
    """Return the Overview's chapter, or its request for the followed key. If the Overview has moved
    on to other traffic, the latest chapter stays.
    """
    story = _story_of_key(scene, copies)
    if not copies.key:
        return story
    return _with_steps(story, lambda steps: filterfalse(_is_about_other_key, steps))


def only_deliveries(story: PicturedStory) -> PicturedStory:
    """Return a chapter with only the messages that carried the followed key."""
    return _with_steps(
        story, lambda steps: (step._replace(remark=None) for step in steps if carries_key(step))
    )


def _with_steps(
    story: PicturedStory, change: Callable[[Sequence[DiagramRow]], Iterable[DiagramRow]]
) -> PicturedStory:
    sections = (each._replace(steps=tuple(change(each.steps))) for each in story.sections)
    return story._replace(steps=tuple(change(story.steps)), sections=tuple(sections))


def _is_about_other_key(step: DiagramRow) -> bool:
    """Return whether a step counts the writes of all clients, or is an example of a hint that would
    be mistaken for the followed key's.
    """
    meanings = filter(None, (step.meaning, *(mark.meaning for mark in step.marks)))
    return any(
        each.kind in _CLIENT_FIGURES or (each.kind == "followed hint" and not each.values)
        for each in meanings
    )


def _story_of_key(scene: Scene, copies: KeyCopies) -> PicturedStory:
    story = pictured_story(scene, copies)
    counts_hints = [section.stage for section in story.sections] == ["hints"] and scene.walk is None
    if (story.sections and not counts_hints) or _is_request_for(story, copies.key):
        return story
    chapter = current_chapter(scene, _latest_operation_at(scene))
    if chapter is not None and chapter.kind == "hints":  # It has only the counts of other clients.
        chapter = next((each for each in past_chapters(scene) if each.kind != "hints"), None)
    if chapter is None or _is_old_change(scene, chapter):
        return PicturedStory()
    if (told := chapter_story(scene, chapter)) is None:
        return PicturedStory()
    steps = tuple(step for section in told.sections for step in section.steps)
    return PicturedStory(steps, told.titles, sections=told.sections, caption=told.caption)


def _is_request_for(story: PicturedStory, key: str) -> bool:
    if (
        story.drawn is None
    ):  # The guided demo builds its own rows, which are about the followed key.
        return story.has_client
    return bool(key) and is_about_key(story.drawn, key)


def _latest_operation_at(scene: Scene) -> int:
    return max((each.at for each in scene.own_requests.finished if each.at <= scene.now), default=0)


def _is_old_change(scene: Scene, chapter: Chapter) -> bool:
    """Return whether a chapter without an incident, such as a join, ended long ago."""
    return isinstance(chapter.source, EpisodeId) and 0 < chapter.ended < scene.now - RECENT_US


def main_section(sections: Sequence[Section]) -> Section | None:
    """Return the stage in focus: a walk's stop, or the stage that carried the followed key, or else
    the most important stage that has begun.
    """

    def order(section: Section) -> tuple[bool, bool, int]:
        return not section.details, not any(map(carries_key, section.steps)), section.rank

    return min((section for section in sections if section.steps), key=order, default=None)


def carries_key(step: DiagramRow) -> bool:
    """Return whether a step is a message with a value of the followed key."""
    return bool(step.links) and step.meaning is not None and bool(step.meaning.values)
