"""Draws rows of the event log: a time, a state symbol and a sentence."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from cluster.observe.state.system import engine_info
from cluster.observe.view.model import EventLine
from cluster.observe.view.node_labels import with_labels
from cluster.observe.wording.event_rows import EventRow, merge_lines_of
from cluster.observe.wording.event_wordings import brief_texts
from cluster.util.glyphs import SETS, Glyphs
from cluster.util.memo import IdentityCache
from cluster.util.text_width import text_width
from tui.draw.frame import Frame, StyledSpan
from tui.draw.panel import Box, first_fitting
from tui.draw.wrapping import fit_sentence
from tui.explain.filtering import filtered_lines
from tui.explain.ring_state import short_node_labels
from tui.explain.time_of_day import format_clock
from tui.panels.parts import link_for_event_line
from tui.scene import Scene

OFFSET_MAX_US: Final = 600_000_000
"""Largest offset from the start of an incident. Later rows show the clock time."""
_SYMBOLS_FROM_WIDTH: Final = 36
"""Columns below which the sentences need the room of the state symbols."""
_TEXTS: Final = IdentityCache[list[str]](8)
_REPAIRS: Final = ("hints.stored", "aae.repair")
_ROWS: Final[IdentityCache[list[EventRow]]] = IdentityCache(8)


def merged_event_rows(scene: Scene) -> list[EventRow]:
    """Return the rows of the cluster-wide event log, up to the time being displayed. Only a filter
    shows the fencing of rooms, and the routine maintenance that repairs no failure.
    """
    events = scene.view.events
    end = len(events)
    while end and events[end - 1].at > scene.now:
        end -= 1

    sampled = scene.view.sample is not None

    def merge() -> list[EventRow]:
        lines = filtered_lines(scene, (e for e in events[:end] if scene.filter or _is_notable(e)))
        return merge_lines_of(scene.view, lines)

    return _ROWS.get(events, (end, scene.filter, len(scene.view.nodes), sampled), merge)


def _is_notable(line: EventLine) -> bool:
    if line.kind == "rooms.fenced":  # The row about merged rooms has the outcome.
        return False
    return not line.upkeep or line.kind in _REPAIRS


def format_time_offset(at_us: int, origin_us: int) -> str:
    """Format the time since `origin_us`, such as "+0.55 s". Return an empty string if `origin_us` is 0 or
    the offset is out of range.
    """
    offset = at_us - origin_us
    if not origin_us or not 0 <= offset < OFFSET_MAX_US:
        return ""
    digits = 2 if offset < 9_995_000 else 1 if offset < 99_950_000 else 0
    return f"+{offset / 1e6:.{digits}f} s"


def _event_symbol_and_colour(glyphs: Glyphs, row: EventRow) -> StyledSpan:
    if row.kind == "probe":
        return glyphs.silent, "muted"
    symbol = {"good": glyphs.yes, "warn": glyphs.suspect, "bad": glyphs.dead}.get(row.tone)
    return (symbol, row.tone) if symbol else (glyphs.alive, "faint")


def paint_event_rows(
    frame: Frame,
    scene: Scene,
    box: Box,
    rows: Sequence[EventRow],
    *,
    origin_us: int = 0,
    clock_decimals: int | None = None,
) -> None:
    """Draw event log rows from the top of a box.

    Events after the time `origin_us` show how much later they happened. With `clock_decimals`, every
    row shows its clock time too, and the offset has its own column.
    """
    glyphs = SETS[scene.glyphs]
    rows = rows[: box.height]
    offsets = [format_time_offset(row.at, origin_us) for row in rows]
    if clock_decimals is not None:
        columns = 9 if origin_us else 0
        times = [
            f"{format_clock(scene, row.at, clock_decimals)}{offset:>{columns}}"
            for row, offset in zip(rows, offsets, strict=True)
        ]
    else:
        times = [
            text or format_clock(scene, row.at, 0) for row, text in zip(rows, offsets, strict=True)
        ]
    time_width = max(map(len, times), default=0)
    has_symbols = box.width >= _SYMBOLS_FROM_WIDTH
    room = box.width - time_width - (4 if has_symbols else 1)
    if room < 2:
        return
    fact = scene.timeline.fact if scene.timeline is not None else None
    key = room, scene.label_width, len(scene.view.nodes)
    texts = _TEXTS.get_for_all(rows, key, lambda: _fitted_texts(scene, rows, room))
    for y, (row, time, text) in enumerate(zip(rows, times, texts, strict=True), start=box.y):
        if fact is not None and any((fact.at, fact.node) == (e.at, e.node) for e in row.lines):
            frame.text(box.x, y, " " * box.width, bg="selected.bg")
            frame.text(box.x - 1, y, glyphs.here, "notice", bold=True)
        x = frame.text(box.x, y, time.rjust(time_width), "faint")
        frame.add_hitbox(box.x, y, time_width, 1, link_for_event_line(scene, row.lines[0]))
        x = (frame.text(x + 2, y, *_event_symbol_and_colour(glyphs, row)) if has_symbols else x) + 1
        frame.text(x, y, text, "" if _is_notable(row.lines[0]) and row.tone != "muted" else "muted")
        reporters = {line.node for line in row.lines}
        node = row.lines[0].node if len(reporters) == 1 else row.lines[0].subject
        node = node if node in scene.view.nodes else row.lines[0].subject
        if node in scene.view.nodes:
            frame.add_hitbox(x, y, text_width(text), 1, node)


def _fitted_texts(scene: Scene, rows: Sequence[EventRow], width: int) -> list[str]:
    """Return each row's text. If whole names would cut a sentence, all rows use the short names."""
    labels = {name: label for name, label in short_node_labels(scene).items() if label != name}
    is_cut = bool(labels) and any(
        not first_fitting(row.texts, width) and with_labels(row.texts[-1], labels) != row.texts[-1]
        for row in rows
    )
    if not is_cut or engine_info(scene.view) is not None:
        labels = {}
    return [_fitted_text(scene, row, width, labels) for row in rows]


def _fitted_text(scene: Scene, row: EventRow, width: int, labels: Mapping[str, str]) -> str:
    """Return the row's longest wording that fits, or its first clauses, or else a wording for narrow
    panels.
    """
    texts = [with_labels(text, labels) for text in row.texts]
    if text := first_fitting(texts, width):
        return text
    clauses = fit_sentence(texts[-1], width)
    if not clauses.endswith("…"):
        return clauses
    brief = brief_texts(
        row.lines, nodes_sampled=scene.view.sample is not None, is_partial=row.is_partial
    )
    return first_fitting([with_labels(text, labels) for text in brief], width) or clauses
