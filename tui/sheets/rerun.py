"""The user's own faults and writes on three designs. The table covers the whole dashboard.

The same, with a master                           simulated
split n1 n2 › write A › write B › then every fault ends
                  A via n1              B via n4
majority          REFUSED                 KEPT
failover            KEPT                  LOST
masterless          KEPT                  KEPT
"""

from __future__ import annotations

from typing import Final

from cluster.experiments.compare.rerun import COMPARED_DESIGNS
from cluster.values.key_requests import KeyRequest
from tui.chrome.footer import paint_footer
from tui.chrome.tabs import BAR
from tui.compare_state import RerunState
from tui.draw.big_font import render_large_text
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting, fit
from tui.draw.tiles import paint_centred, paint_tile, restrict_to_glyph_set
from tui.draw.wrapping import wrap
from tui.explain.rerun import (
    Cell,
    action_texts,
    is_one_sample,
    row_of,
    shown_writes,
    table_notes,
    write_label,
)
from tui.scene import Scene, supports_half_blocks

TITLE: Final = "The same, with a master"
_LABEL_WIDTH: Final = len("masterless ")
_LARGE_WIDTH: Final = 33
"""Columns of the word UNKNOWN in large letters, with its gap."""
_LARGE_ROWS: Final = 4
_TILE_WIDTH: Final = len("UNKNOWN") + 5
_ACTION_ROWS: Final = 2
_NOTE_ROWS: Final = 3


def paint_rerun(scene: Scene, state: RerunState, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    frame.text(0, 0, f" {TITLE}".ljust(width), "title", bg=BAR, bold=True)
    status = "one sample" if is_one_sample(state) else "simulated"
    frame.text_right(width - 1, 0, status, "warn", bg=BAR)
    body = Box(1, 1, width - 2, height - 2)
    actions, body = body.split_top(_ACTION_ROWS)
    if (
        scene.surface != "web page"
    ):  # The web page crops these rows, and has the actions in its own text.
        frame.write_lines(actions.x, actions.y, _action_lines(state, actions.width), "notice")
    if state.error:
        frame.write_lines(body.x, body.y + 1, wrap(state.error, body.width), "bad")
    else:
        _paint_results(frame, scene, state, body)
    paint_footer(frame, scene, "compare")
    return restrict_to_glyph_set(frame, scene.glyphs)


def _action_lines(state: RerunState, width: int) -> list[str]:
    """Return the latest actions that fit."""
    texts = action_texts(state.history)
    while len(lines := wrap(" › ".join(texts), width)) > _ACTION_ROWS and len(texts) > 2:
        texts = ["…", *texts[2:]]
    return lines[:_ACTION_ROWS]


def _paint_results(frame: Frame, scene: Scene, state: RerunState, box: Box) -> None:
    room = box.width - _LABEL_WIDTH
    shown = shown_writes(state, max(2, room // _LARGE_WIDTH), max(1, room // _TILE_WIDTH))
    notes = [
        (line, role) for text, role in table_notes(state, shown) for line in wrap(text, box.width)
    ]
    spare_rows = box.height - 1 - 2 * len(COMPARED_DESIGNS)
    table, below = box.split_bottom(max(1, min(spare_rows, max(_NOTE_ROWS, len(notes)))))
    for y, (line, role) in enumerate(notes[: below.height], below.y):
        frame.text(below.x, y, line, role)
    _paint_table(frame, scene, state, table, shown)


def _paint_table(frame: Frame, scene: Scene, state: RerunState, box: Box, shown: list[int]) -> None:
    master, requests = state.masters[0], [sent.request for _, sent in state.history.writes]
    pitch = (box.width - _LABEL_WIDTH) // len(shown)
    height = max(2, (box.height - 1) // len(COMPARED_DESIGNS))
    is_large = pitch >= _LARGE_WIDTH and height >= _LARGE_ROWS and supports_half_blocks(scene)
    columns = [
        Box(box.x + _LABEL_WIDTH + number * pitch, box.y, pitch - 1, 1)
        for number in range(len(shown))
    ]
    names_keys = len({request.key for request in requests}) > 1
    for index, column in zip(shown, columns, strict=True):
        heading = _heading(requests[index], column.width, names_key=names_keys)
        paint_centred(frame, column, column.y, heading, "accent", bold=True)
    rows = min(height, _LARGE_ROWS)
    for line, design in enumerate(COMPARED_DESIGNS):
        y = box.y + 1 + line * height + (height - rows + 1) // 2
        middle = y + (rows - 2) // 2
        frame.text(box.x, middle, design, "title", bold=True)
        if design != "masterless":
            frame.text(box.x, middle + 1, f"master {master}", "muted")
        if (cells := row_of(state, design, master)) is None:
            frame.text(box.x + _LABEL_WIDTH + 1, middle, "Simulating…", "warn")
            continue
        for index, column in zip(shown, columns, strict=True):
            _paint_cell(frame, column._replace(y=y, height=rows), cells[index], is_large=is_large)


def _heading(request: KeyRequest, width: int, *, names_key: bool) -> str:
    label, route = write_label(request), f" via {request.node}"
    quorum = f" W={request.w}" if request.w else ""
    whole = write_label(request, names_key=names_key) + route
    short = fit(label, max(1, width - len(route))) + route
    return first_fitting((whole + quorum, whole, label + route), width) or short


def _paint_cell(frame: Frame, box: Box, cell: Cell, *, is_large: bool) -> None:
    word = cell.result.upper()
    area, band = box.split_bottom(1)
    if is_large and (letters := render_large_text(word, area.width, area.height)):
        for y, row in enumerate(letters, area.y):
            paint_centred(frame, area, y, row, cell.role)
        frame.add_alt_text(word)
    else:
        paint_tile(frame, area, [word], cell.role, half_blocks=False)
    reason = first_fitting((cell.reason, "live" if cell.is_live else ""), band.width)
    paint_centred(frame, band, band.y, reason, cell.role)
