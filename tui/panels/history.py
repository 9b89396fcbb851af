"""The History panel, which has the latest rows of past trouble, and the sheet that has them all.

╭ H History 2 of 7 ──────────────────────────────── Complete since 14:02:10 ─╮
│ from      until       lasted  failed at nodes                              │
│ 15:23:40  ongoing     31.9 s                0  n2 is stopped or cut off    │
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Final, NamedTuple

from cluster.observe.view.node_labels import with_labels
from cluster.observe.view.trouble import TroubleList, TroubleRow
from cluster.observe.wording.trouble_list import coverage_texts
from cluster.util.quantities import age, duration
from cluster.util.text_width import text_width
from tui.draw.frame import Button, Frame, StyledSpan
from tui.draw.panel import Box, first_fitting, paint_panel
from tui.draw.table import Column, paint_table
from tui.draw.wrapping import fit_sentence
from tui.explain.ring_state import short_node_labels
from tui.explain.time_of_day import format_clock
from tui.scene import Scene

ROW_TARGET: Final = "trouble/"
"""Prefix of a row's key in a click target."""
_TITLE_WIDTH: Final = len("╭ H History ")
_STATUS_MARGIN: Final = 5
_HEADINGS_FROM_ROWS: Final = 3
_ALL_COLUMNS_FROM: Final = 96
_COUNTS_FROM: Final = 70
_DAY_US: Final = 24 * 3600 * 1_000_000


class RowKey(NamedTuple):
    """Identifies a row while the list grows at both ends."""

    began: int
    ordinal: int = 0
    """The position among the rows with the same start."""

    @property
    def target(self) -> str:
        return f"{ROW_TARGET}{self.began}/{self.ordinal}"

    @classmethod
    def from_target(cls, target: str) -> RowKey:
        return cls(*map(int, target.removeprefix(ROW_TARGET).split("/")))


def keyed_rows(rows: Sequence[TroubleRow]) -> dict[RowKey, TroubleRow]:
    """Return the rows by their keys, newest first."""
    keyed: dict[RowKey, TroubleRow] = {}
    seen = Counter[int]()
    for row in reversed(rows):
        keyed[RowKey(row.began, seen[row.began])] = row
        seen[row.began] += 1
    return keyed


def position_of(key: RowKey, keys: Sequence[RowKey]) -> int:
    """Return the index of a key, or of the nearest one if its row has been merged into another."""
    distances = [(abs(each.began - key.began), each != key) for each in keys]
    return distances.index(min(distances)) if keys else 0


def format_moment(scene: Scene, time_us: int, *, today: int = 0) -> str:
    """Format a clock time, with its date if the day isn't that of `today` or of the scene."""
    clock, local_us = format_clock(scene, time_us, 0), time_us + scene.zone_us
    if local_us // _DAY_US == ((today or scene.now) + scene.zone_us) // _DAY_US:
        return clock
    day = datetime.fromtimestamp(local_us // 1_000_000, UTC)
    return f"{day:%b} {day.day} {clock}"


def _start_text(scene: Scene, row: TroubleRow) -> str:
    return f"{'by ' if row.began_earlier else ''}{format_moment(scene, row.began)}"


def end_cell(scene: Scene, row: TroubleRow) -> StyledSpan:
    if not row.ended:
        return "ongoing", "bad"
    return format_moment(scene, row.ended, today=row.began), ""


def length_text(
    scene: Scene, row: TroubleRow, format_length: Callable[[int], str] = duration
) -> str:
    """Return the duration so far. It is empty for an open row that begins after the displayed time."""
    length_us = (row.ended or scene.now) - row.began
    return f"{'≥' if row.began_earlier else ''}{format_length(length_us)}" if length_us >= 0 else ""


def _failures_cell(row: TroubleRow) -> StyledSpan:
    if row.failed_requests is None:
        return "–", "faint"
    return f"{row.failed_requests:,}", "bad" if row.failed_requests else "faint"


def empty_text(trouble: TroubleList) -> str:
    if trouble.is_reading:
        return "Reading past events…"
    has_evidence = trouble.complete_since or trouble.partial_since
    return "No trouble is known in that time." if has_evidence else ""


def includes_recovery(row: TroubleRow) -> bool:
    return row.kind == "incident" and bool(row.ended)


# --- the panel ------------------------------------------------------------------------------------


def paint_history_panel(frame: Frame, scene: Scene, box: Box) -> None:
    trouble = scene.trouble or TroubleList()
    has_headings = box.height - 2 >= _HEADINGS_FROM_ROWS
    count = max(0, box.height - 2 - has_headings)
    rows = keyed_rows(trouble.rows[max(0, len(trouble.rows) - count) :])
    subtitle = f"{count} of {len(trouble.rows):,}" if len(trouble.rows) > count else ""
    coverage = coverage_texts(trouble, partial(format_moment, scene))
    room = box.width - _TITLE_WIDTH - _STATUS_MARGIN - len(subtitle) - 2
    has_gaps = trouble.shorter_memories or trouble.without_snapshots or not trouble.complete_since
    has_recovery = any(map(includes_recovery, rows.values()))
    inner = paint_panel(
        frame,
        box,
        "H History" if scene.takes_keys else "History",
        subtitle=subtitle,
        status=[first_fitting(coverage, room) or coverage[-1]],
        status_role="warn" if has_gaps or trouble.is_reading else "muted",
        legend=[[("A node's failure includes the recovery", "muted")]] if has_recovery else [],
    )
    if scene.takes_keys:
        frame.text(box.x + 2, box.y, "H", "accent", bold=True)
        frame.add_hitbox(box.x + 1, box.y, _TITLE_WIDTH - 1, 1, Button("history"))
    if not trouble.rows:
        frame.text(inner.x, inner.y, empty_text(trouble), "muted")
    elif rows:
        _paint_rows(frame, scene, inner, rows, has_headings=has_headings)


def _columns(
    scene: Scene, rows: Sequence[TroubleRow], width: int, *, has_headings: bool
) -> list[Column]:
    """Return the columns before the text. A narrow panel has the duration in place of the end, and
    counts failed requests only if there are any.
    """
    columns = [Column("from", [(_start_text(scene, row), "") for row in rows])]
    if width >= _ALL_COLUMNS_FROM:
        columns.append(Column("until", [end_cell(scene, row) for row in rows]))
        lengths = [(length_text(scene, row), "muted") for row in rows]
        has_counts = any(row.failed_requests is not None for row in rows)
    else:
        lengths = [
            (length_text(scene, row, age), "muted") if row.ended else end_cell(scene, row)
            for row in rows
        ]
        has_counts = width >= _COUNTS_FROM and any(row.failed_requests for row in rows)
    columns.append(Column("lasted", lengths, right=True))
    if has_counts and has_headings:
        columns.append(Column("failed at nodes", list(map(_failures_cell, rows)), right=True))
    elif has_counts:
        texts = (f"{row.failed_requests:,} failed" if row.failed_requests else "" for row in rows)
        columns.append(Column("", [(text, "bad") for text in texts], right=True))
    return columns if has_headings else [column._replace(heading="") for column in columns]


def _paint_rows(
    frame: Frame, scene: Scene, box: Box, rows: dict[RowKey, TroubleRow], *, has_headings: bool
) -> None:
    columns = _columns(scene, list(rows.values()), box.width, has_headings=has_headings)
    x = paint_table(frame, box, columns, shrink_first_column=False, has_headings=has_headings)
    if has_headings:
        frame.text(x, box.y, "trouble", "muted")
    for y, (key, row) in enumerate(rows.items(), box.y + has_headings):
        text = _fitted_text(scene, row, box.right - x)
        frame.text(x, y, text, "muted" if row.began > scene.now else "")
        frame.add_hitbox(box.x, y, box.width, 1, key.target)


def _fitted_text(scene: Scene, row: TroubleRow, width: int) -> str:
    """Return the whole text, or the longer of its first clauses and its short form. Names are
    shortened only if neither fits.
    """
    for labels in ({}, short_node_labels(scene)):
        text, short = with_labels(row.text, labels), with_labels(row.short, labels)
        clauses = fit_sentence(text, width)
        whole = [first_fitting([short], width), "" if clauses.endswith("…") else clauses]
        if row.kind == "alarm" and whole[0] and text_width(text) > width:
            return whole[0]  # The first clauses of an alarm lack its cause.
        if any(whole):
            return max(whole, key=text_width)
    return fit_sentence(with_labels(row.short or row.text, short_node_labels(scene)), width)


# --- the sheet ------------------------------------------------------------------------------------
