"""Fits a story into the few rows of the enlarged picture, and chooses the rows that are wide."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice
from typing import NamedTuple

from tui.explain.chapter_story import Section
from tui.explain.enlarged_story import carries_key, main_section
from tui.explain.guided_rows import requests_of
from tui.explain.pictured_story import PicturedStory
from tui.explain.write_steps import DiagramRow, Remark, has_client, most_important, shorter_forms
from tui.panels.cards.columns import ColumnLayout
from tui.panels.messages.large_arrows import WIDE_ROWS, wide_label
from tui.panels.messages.step_labels import remark_label
from tui.panels.messages.step_rows import fitted
from tui.panels.messages.story_rows import ROWS_MIN


class Rows(NamedTuple):
    steps: tuple[DiagramRow, ...]
    wide: tuple[DiagramRow, ...]


def enlarged_rows(layout: ColumnLayout, story: PicturedStory, height: int) -> list[Rows]:
    """Return the groups of steps that share the same `height` rows. The requests on different sides
    of a wall are side by side.
    """
    if not story.steps or height < 1:
        return []
    if story.sections:
        return [_chapter_rows(layout, story.sections, height)]
    requests = requests_of(story.steps) if layout.walls else [story.steps]
    return [_request_rows(layout, request, height) for request in requests]


def _request_rows(layout: ColumnLayout, steps: tuple[DiagramRow, ...], height: int) -> Rows:
    """Widen the response and then the hint, unless the request needs their rows."""
    _, steps = islice(shorter_forms(steps), 2)  # This form has no replies that came too late.
    rows = fitted(layout, steps, max(min(height, ROWS_MIN), height - (WIDE_ROWS - 1)))
    if any(step.meaning and step.meaning.code == "get" for step in steps):
        rows = tuple(_with_whole_result(layout, step) for step in rows)
    responses = list(filter(_is_response, rows))
    hints = [step for step in rows if step.links and step.meaning and step.meaning.about]
    return _widened(rows, [*responses, *hints], height)


def _is_response(step: DiagramRow) -> bool:
    return step.is_reply and has_client([step])


def _with_whole_result(layout: ColumnLayout, step: DiagramRow) -> DiagramRow:
    """Put the result of a read beside its arrow, if the arrow is too short for it."""
    if not _is_response(step) or wide_label(layout, step) == step.labels[0]:
        return step
    result = Remark(step.links[0].source, step.labels, step.role, is_decision=True)
    beside = step._replace(labels=step.labels[-1:], remark=result)
    return beside if remark_label(layout, beside) is not None else step


def _chapter_rows(layout: ColumnLayout, sections: Sequence[Section], height: int) -> Rows:
    """Return the stage in focus, and one row of each other stage as long as rows remain."""
    main = main_section(sections)
    if main is None:
        return Rows((), ())
    focus = fitted(layout, main.steps, max(1, height - (WIDE_ROWS - 1)))
    free = height - (WIDE_ROWS - 1) - len(focus)
    others = sorted((each for each in sections if each.steps), key=lambda each: each.rank)
    others = [each for each in others if each is not main][: max(0, free)]
    rows: list[DiagramRow] = []
    for section in sections:
        if section is main:
            rows += focus
        elif section in others:
            rows += fitted(layout, section.steps, 1)
    decisions = [step for step in reversed(focus) if step.marks]
    widest = [*filter(carries_key, focus), *decisions, *most_important(focus, 1), *rows]
    return _widened(tuple(rows), widest, height)


def _widened(rows: tuple[DiagramRow, ...], candidates: Sequence[DiagramRow], height: int) -> Rows:
    """Widen as many candidates as fit, in their order."""
    count = (height - len(rows)) // (WIDE_ROWS - 1)
    return Rows(rows, tuple(dict.fromkeys(candidates))[: max(0, count)])
