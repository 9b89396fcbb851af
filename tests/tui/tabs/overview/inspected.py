"""Gives scenes the history that `inspect` keeps, and reads the operator's table of nodes."""

from __future__ import annotations

import re

from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.view.trouble import TroubleList, TroubleRow
from tui.draw.frame import Frame
from tui.scene import Scene

DISK_TEXT = (
    "n3 cannot store writes, because the disk that contains its data directory is full, and "
    "clients whose keys need n3 get an error"
)


def alarm_row(began: int, text: str = DISK_TEXT, failed_requests: int | None = 12) -> TroubleRow:
    ended = began + 30 * SECOND
    return TroubleRow(
        kind="alarm", began=began, ended=ended, text=text, failed_requests=failed_requests
    )


def with_history(scene: Scene, *earlier: TroubleRow) -> Scene:
    """Return the scene with a list of these rows and of its incidents."""
    incidents = (
        TroubleRow(
            kind="incident",
            began=each.began,
            ended=each.ended,
            text=f"{each.subject} failed",
            nodes=(each.subject,),
            incident=each,
        )
        for each in scene.view.incidents
    )
    rows = tuple(sorted((*earlier, *incidents), key=lambda row: row.began))
    trouble = TroubleList(rows=rows, complete_since=scene.now - 3_600 * SECOND)
    return replace(scene, faults="none", trouble=trouble)


def node_table(frame: Frame) -> dict[str, dict[str, str]]:
    """Return each listed node's cells by their headings. The load's cell is only its number."""
    lines = frame.lines()
    top = next(y for y, line in enumerate(lines) if line.startswith("│ node  "))
    after_state = re.match(r"│ node +state +", lines[top]).end()  # One space can precede it.
    lines = [f"{line[:after_state]} {line[after_state:]}".strip("│▸ ") for line in lines]
    bottom = next(y for y in range(top, len(lines)) if lines[y].startswith("╰"))
    headings = [each.partition(",")[0] for each in re.split(r" {2,}", lines[top])]
    table: dict[str, dict[str, str]] = {}
    for line in lines[top + 1 : bottom]:
        cells = re.split(r" {2,}", re.sub(r"[▁-█╌]| ♛", "  ", line))
        table[cells[0]] = dict(zip(headings, cells, strict=True))
    return table
