"""The node screen's Processes panel: the Erlang processes with the longest mailboxes, the most work
and the most memory.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from cluster.util.quantities import format_bytes, short_number
from cluster.values.snapshot import ProcessRow
from tui.draw.frame import Frame
from tui.draw.panel import Box, fit, paint_panel
from tui.panels.parts import MAILBOX_LONG

PROCESSES_HEIGHT_MIN: Final = 9
_RANKINGS: Final[tuple[tuple[str, Callable[[ProcessRow], int]], ...]] = (
    ("mailbox", lambda row: row.queue),
    ("work", lambda row: row.reductions),
    ("memory", lambda row: row.memory),
)
_RANKING_WIDTH: Final = 9
_FIGURES_WIDTH: Final = 32


def paint_processes_panel(frame: Frame, box: Box, processes: tuple[ProcessRow, ...]) -> None:
    inner = paint_panel(frame, box, "Busiest processes")
    rows_each = (inner.height - 1) // len(_RANKINGS)
    names_width = inner.width - _RANKING_WIDTH - _FIGURES_WIDTH
    if rows_each < 1 or names_width < 10:
        return
    headings = ("process", "initial call", "current function")[: 3 if inner.width >= 96 else 1]
    width, x, y = names_width // len(headings), inner.x + _RANKING_WIDTH, inner.y
    frame.text(inner.x, y, "top by", "muted")
    for column, heading in enumerate(headings):
        frame.text(x + column * width, y, heading, "muted")
    for offset, heading in ((23, "mailbox"), (14, "memory"), (0, "reductions/s")):
        frame.text_right(inner.right - offset, y, heading, "muted")
    y += 1
    for ranking, figure in _RANKINGS:
        leaders = sorted(filter(figure, processes), key=figure, reverse=True)[:rows_each]
        frame.text(inner.x, y, ranking, "muted")
        if not leaders:
            frame.text(x, y, "none", "faint")
            y += 1
        for row in leaders:
            cells = (row.name or row.initial_call or row.process, row.initial_call, row.now)
            for column, cell in enumerate(cells[: len(headings)]):
                frame.text(x + column * width, y, fit(cell, width - 2))
            frame.text_right(
                inner.right - 23, y, f"{row.queue:,}", "warn" if row.queue >= MAILBOX_LONG else ""
            )
            frame.text_right(inner.right - 14, y, format_bytes(row.memory))
            frame.text_right(inner.right, y, short_number(row.reductions))
            y += 1
