"""The two layouts of the terminal presenter view.

A terminal of at least 100 columns and 30 rows gets the full two-column layout. A smaller one
prioritizes notes, cues and claims. Whenever lines don't fit, the view shows how many are hidden.
The notes can be scrolled.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from talk.presenter.model import DeckOutline, PresenterSnapshot
from talk.presenter.terminal.panels import WIDE, PresenterPainter, TerminalState, truncate_to_width
from tui.draw.frame import Frame
from tui.draw.frame import StyledText as Runs

SMALL: Final = (40, 12)
"""Minimum (columns, rows) for the narrow layout. Below this size, only the header and the space bar
hint appear.
"""


def paint_presenter_view(
    outline: DeckOutline, snapshot: PresenterSnapshot, state: TerminalState, width: int, height: int
) -> Frame:
    page = PresenterPainter(outline, snapshot, state, width, height)
    page.draw_header()
    if width < SMALL[0] or height < SMALL[1]:
        page.draw_status_line(height - 1)
    elif width >= WIDE[0] and height >= WIDE[1]:
        _paint_wide_layout(page)
    else:
        _paint_narrow_layout(page)
    return page.frame


SHORTCUTS_MAX: Final = 4
"""Number of recovery shortcuts that the wide layout explains. The footer names all of them."""
LEAST: Final = (2, 3, 1, 1)
"""Minimum rows for the claims, the cues, the slide text and the next slide in the wide layout."""
FIRST: Final = (0, 1, 0, 1, 2, 3)
"""The order in which the sections in `LEAST` receive spare rows, one row at a time. The claims and
the cues receive twice as many, because the speaker can't see them in full on the stage.
"""


def _paint_wide_layout(painter: PresenterPainter) -> None:
    """Draw the two-column layout. The notes get a full column, so that the speaker doesn't have to
    scroll.
    """
    frame, moment = painter.frame, painter.moment
    width, height = frame.width, frame.height
    left, middle = 3, width * 55 // 100
    column, side = middle - left - 3, width - middle - 4
    shortcuts = moment.fallbacks[:SHORTCUTS_MAX]
    ways = -(-len(shortcuts) // 2)
    bottom = height - 8 - ways  # Reserve rows for the cluster, shortcuts, overview and footer.
    painter.draw_horizontal_rule(1)
    frame.text(1, 2, "NOTES", "muted")
    top = painter.draw_recording_warning(left, 3, column, bottom)
    notes = painter.note_rows(column, bottom - top)
    painter.draw_lines(left, top, bottom, notes, overflow_label=painter.scroll_hint)
    placeholder: list[Runs] = [[("none on this slide", "muted")]]
    step = f", step {moment.step} of {moment.steps}" if moment.steps else ""
    next_slide = ""
    if moment.next_slide is not None:
        next_slide = f", {moment.next_slide.position or moment.next_slide.number}"
    claims = painter.claim_rows(side) or placeholder
    words, following = painter.slide_rows(side), painter.next_slide_rows(side)
    wanted = (len(claims), max(1, len(moment.cues)), len(words), len(following))
    rows = _allocate_rows(wanted, bottom - 2 - 2 * len(wanted) + 1)
    cues = painter.cue_rows(side, rows[1]) or placeholder
    heads = ("CLAIMS ON THIS SLIDE", "CUES", f"ON STAGE NOW{step}", f"NEXT{next_slide}")
    y = 2
    for head, lines, available in zip(heads, (claims, cues, words, following), rows, strict=True):
        frame.text(middle, y, head, "muted")
        y = painter.draw_lines(middle + 2, y + 1, y + 1 + available, lines) + 1
    painter.draw_horizontal_rule(bottom)
    _paint_cluster_status(painter, bottom + 1)
    for index, way in enumerate(shortcuts):
        x, y = (left, middle)[index % 2], bottom + 2 + index // 2
        frame.text(x, y, way.key, "key" if way.available else "faint")
        available = (middle - 2 if x == left else width - 1) - x - 3
        frame.text(
            x + 3, y, truncate_to_width(way.text, available), "" if way.available else "faint"
        )
    painter.draw_overview(height - 6)
    painter.draw_schedule_status(height - 4)
    painter.draw_status_line(height - 2)
    painter.draw_footer()


def _allocate_rows(wanted_rows: Sequence[int], available_rows: int) -> list[int]:
    """Divide the available rows among the sections of the presenter view. Each section gets its
    minimum, and the remaining rows are assigned round-robin.
    """
    rows = [min(*pair) for pair in zip(wanted_rows, LEAST, strict=True)]
    while sum(rows) < available_rows and rows != list(wanted_rows):
        for part in FIRST:
            if rows[part] < wanted_rows[part] and sum(rows) < available_rows:
                rows[part] += 1
    return rows


def _paint_narrow_layout(painter: PresenterPainter) -> None:
    frame, moment = painter.frame, painter.moment
    width, height = frame.width, frame.height
    claims = painter.claim_rows(width - 5, show_timings=False)
    notes = painter.note_rows(width - 6)
    short = height < 20
    below = 2 if short else 5  # Reserve rows for the next slide, pace, status line and footer.
    top = painter.draw_recording_warning(1, 1, width - 2, height - below - 4)
    available = height - 2 - top - below
    shown = min(len(claims), max(1, available // 3))
    cues = max(
        1, min(len(moment.cues), max(3, available - shown - min(len(notes), available * 2 // 3)))
    )
    claims_at = height - below - shown - 1
    cues_at = claims_at - cues - 1
    notes = painter.note_rows(width - 6, cues_at - top)
    painter.draw_lines(3, top, cues_at, notes, overflow_label=painter.scroll_hint)
    painter.draw_horizontal_rule(cues_at)
    placeholder: list[Runs] = [[("no cues on this slide", "muted")]]
    painter.draw_lines(3, cues_at + 1, claims_at, painter.cue_rows(width - 5, cues) or placeholder)
    painter.draw_horizontal_rule(claims_at)
    painter.draw_lines(3, claims_at + 1, height - below, claims)
    next_slide = moment.next_slide
    if next_slide is not None and not short:
        live = f" (live: {next_slide.live})" if next_slide.live else ""
        after = frame.text(
            1, height - 5, f"next     {next_slide.position or next_slide.number}  ", "muted"
        )
        frame.text(after, height - 5, truncate_to_width(next_slide.title + live, width - after - 2))
    if moment.states and not short:
        frame.text_right(width - 2, height - 5, ", ".join(moment.states), "suspect")
    if not short:
        painter.draw_schedule_status(height - 4)
    painter.draw_status_line(height - 2)
    painter.draw_footer()


def _paint_cluster_status(painter: PresenterPainter, y: int) -> None:
    moment = painter.moment
    x = painter.frame.text(1, y, "CLUSTER", "muted") + 3
    label = ", ".join(filter(None, (moment.cluster, moment.machine)))
    x = painter.frame.text(x, y, truncate_to_width(label, painter.frame.width - x - 1)) + 3
    available = painter.frame.width - x - 1
    if moment.verdict and available > 24:
        role = {"good": "good", "warn": "warn", "bad": "bad"}.get(moment.tone, "muted")
        painter.frame.text(x, y, truncate_to_width(moment.verdict, available), role)
