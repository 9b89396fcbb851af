"""Fits the pictured story into the rows of a panel, and moves the highlight through them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.observe.traces.playback import PLAY_US, ROW_US
from cluster.util.grammar import capitalized
from cluster.util.memo import IdentityCache
from tui.explain.chapter_story import Section
from tui.explain.pictured_story import PicturedStory
from tui.explain.write_steps import DiagramRow
from tui.panels.cards.columns import ColumnLayout
from tui.panels.messages.step_labels import margin_width
from tui.panels.messages.step_rows import BLANK, condensed, fitted, most_detailed, spread
from tui.scene import Scene

ROWS_MIN: Final = 5
"""Rows that the steps of a usual write need when they are condensed."""
_REQUEST_ROWS_MIN: Final = 3
"""Rows of a request, its counted copies and its response, in a picture of several requests."""
_GAP_MAX: Final = 3
_NAMES_FROM: Final = 13
"""Width of the gutter from which a stage's name has room beside its time, if the name is shorter."""
_ROWS: Final = IdentityCache[tuple[DiagramRow, ...]](8)


def rows_needed(story: PicturedStory, layout: ColumnLayout) -> int:
    """Return the number of rows in which a story loses nothing essential."""
    if story.sections:
        return max(ROWS_MIN, sum(section.slot.rows_min for section in story.sections))
    if (requests := sum(map(_is_request, story.steps))) > 1:
        return requests * _REQUEST_ROWS_MIN
    shortest = _ROWS.get(story.steps, layout[:3], lambda: condensed(layout, story.steps, ROWS_MIN))
    return max(ROWS_MIN, len(shortest))


def _is_request(step: DiagramRow) -> bool:
    return step.meaning is not None and step.meaning.kind == "request"


def story_rows(story: PicturedStory, layout: ColumnLayout, rows: int) -> tuple[DiagramRow, ...]:
    """Return the most detailed form of a story for a number of rows, with its blank rows."""

    def arrange() -> tuple[DiagramRow, ...]:
        if story.sections:
            return _section_rows(layout, story.sections, rows)
        return spread(fitted(layout, story.steps, rows), rows)

    return _ROWS.get(story.sections or story.steps, (layout[:3], rows), arrange)


def _section_rows(
    layout: ColumnLayout, sections: Sequence[Section], rows: int
) -> tuple[DiagramRow, ...]:
    """Return at most `rows` rows. The place of a stage depends only on their number."""
    if len(sections) > 1 and any(section.details for section in sections):
        return _walk_rows(layout, [section for section in sections if section.steps], rows)
    if len(sections) == 1:
        steps = sections[0].steps
        if sections[0].details:
            steps = most_detailed(layout, sections[0].details, steps, rows)
        drawn = list(spread(fitted(layout, steps, rows), rows))
        top = drawn[:1].count(BLANK)
        _add_margin(layout, drawn, top, sections[0], has_gaps=bool(top))
        return tuple(drawn)
    top, heights = _divide_rows(sections, rows)
    drawn = [BLANK] * top
    for section, height in zip(sections, heights, strict=True):
        start = len(drawn)
        drawn += fitted(layout, section.steps, min(height, section.slot.rows_max))
        _add_margin(layout, drawn, start, section, has_gaps=bool(top))
        drawn += [BLANK] * (start + height - len(drawn))
    return tuple(drawn)


def _walk_rows(
    layout: ColumnLayout, sections: Sequence[Section], rows: int
) -> tuple[DiagramRow, ...]:
    """Return the whole last stage, below the examples of as many earlier stages as fit."""
    *earlier, current = sections
    steps = most_detailed(layout, current.details, current.steps, rows)
    parts = [(current, fitted(layout, steps, rows))]
    free = rows - len(parts[0][1])
    for section in reversed(earlier):
        example = fitted(layout, section.steps, section.slot.rows_max)
        if len(example) > free:
            break
        parts.insert(0, (section, example))
        free -= len(example)
    drawn: list[DiagramRow] = []
    for index, (section, part) in enumerate(parts):
        has_gap = len(parts) - index <= free
        drawn += [BLANK, *part] if has_gap else part
        _add_margin(layout, drawn, len(drawn) - len(part), section, has_gaps=has_gap)
    return tuple(drawn)


def _divide_rows(sections: Sequence[Section], rows: int) -> tuple[int, list[int]]:
    """Return the number of blank rows at the top, and the rows of each section with its gap."""
    by_rank = sorted(range(len(sections)), key=lambda index: sections[index].rank)
    last, heights = len(sections) - 1, [0] * len(sections)
    slots = [section.slot for section in sections]

    def grow(targets: list[int]) -> None:
        for index in by_rank:
            heights[index] += max(0, min(targets[index] - heights[index], rows - sum(heights)))

    grow([min(1, slot.rows_min) for slot in slots])
    grow([slot.rows_min for slot in slots])
    grow([1] * len(sections))
    top = int(rows - sum(heights) >= len(sections))
    rows -= top
    grow([max(1, slot.rows_min) + (index < last) for index, slot in enumerate(slots)])
    for gap in range(1, _GAP_MAX + 1):
        grow([slot.rows_max + gap * (index < last) for index, slot in enumerate(slots)])
    return top, heights


def _add_margin(
    layout: ColumnLayout, rows: list[DiagramRow], start: int, section: Section, *, has_gaps: bool
) -> None:
    """Give a stage's first row its time. The stage's name follows the time. In a narrow gutter, the
    name takes the row above, if the picture has gaps between its stages.
    """
    if start >= len(rows) or not section.title:
        return
    margin, both = (section.time,), f"{section.time} {section.title}"
    is_short = len(section.title) < _NAMES_FROM or len(both) <= margin_width(layout)
    if not section.time:
        margin = section.title, capitalized(section.title.split()[-1])
    elif layout.gutter.width >= _NAMES_FROM and is_short:
        margin = (both, *margin)
    elif has_gaps and rows[start - 1] is BLANK and len(section.title) <= margin_width(layout):
        rows[start - 1] = DiagramRow(margin=(section.title,))
    rows[start] = rows[start]._replace(margin=margin)


def highlighted_step(scene: Scene, story: PicturedStory) -> int | None:
    """Return the index that the moving highlight has reached. It passes the last step, and pauses.
    A chapter has no highlight, because its arrows appear when they happen.
    """
    simulated = scene.simulated
    if scene.focus and "messages" not in scene.focus:
        return None  # Motion would draw the eye away from the spotlight.
    if story.sections or not scene.motion or (simulated is not None and simulated.paused):
        return None
    elapsed_us = (scene.now - story.played_since) / (
        simulated.speed if simulated is not None else 1.0
    )
    index = int(elapsed_us % PLAY_US // ROW_US)
    return index if index < len(story.steps) else None
