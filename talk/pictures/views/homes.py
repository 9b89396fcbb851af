"""The `wheel` diagram: the home of each partition, and the scores that decide one of them.

A partition's home is its first replica. Only the slices that have changed their home since the slide
began are bright.
"""

from __future__ import annotations

from typing import Final

from cluster.protocol.store.ring import rendezvous_score_percent
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from talk.deck.vocabulary import WHEEL_SLICES_MAX
from talk.pictures.views.wheel import (
    BRIGHT,
    PLAIN,
    ROWS_MIN,
    Label,
    Slice,
    paint_wheel,
    point_in_slice,
    wheel_box,
)
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.draw.tiles import paint_centred, paint_outline, paint_tile
from tui.explain.ring_state import ring_state
from tui.scene import Scene, supports_half_blocks

SCORES_WIDTH_MIN: Final = 34
POINTER_WIDTH: Final = 4
OLD_HOME_ROWS_MIN: Final = 24
"""Height of a wheel from which a slice also has room for its former home."""
HEADING_ROWS: Final = 4
"""Rows above the first score, including the border."""
WINNER: Final = "home"


def partition_homes(table: RingTable) -> list[NodeId]:
    return [table.members[owners[0]] for owners in table.owners]


def paint_homes(
    scene: Scene, width: int, height: int, *, earlier_ring: RingTable | None, scored: int | None
) -> Frame | None:
    """Draw the wheel, and beside it the scores of the partition `scored`. Return None if the ring
    has no slices, or if they don't fit.
    """
    frame, state = Frame(width, height), ring_state(scene)
    table = state.table
    if table is None or not state.has_band or table.partitions > WHEEL_SLICES_MAX:
        return None
    area = Box(0, 0, width, height)
    if scored is not None and scored < table.partitions:
        wheel_width = min(2 * height + POINTER_WIDTH, width - SCORES_WIDTH_MIN - POINTER_WIDTH)
        area = area.split_left(wheel_width)[0]
    wheel = wheel_box(area)
    if wheel.height < ROWS_MIN or len(table.members) + HEADING_ROWS >= height:
        return None
    homes = zip(partition_homes(earlier_ring or table), partition_homes(table), strict=True)
    slices = [_home_slice(scene, old, new, wheel) for old, new in homes]
    paint_wheel(frame, scene, wheel, slices, ["all rooms"])
    if scored is not None and scored < table.partitions:
        panel = Box(0, 0, width, height).split_left(area.right + POINTER_WIDTH)[1]
        _paint_scores(frame, scene, panel, table, scored, has_moved=slices[scored].fill == BRIGHT)
        _paint_pointer(frame, wheel, scored, table.partitions, panel.x)
    return frame


def _home_slice(scene: Scene, old: NodeId, new: NodeId, wheel: Box) -> Slice:
    if old == new:
        return Slice(PLAIN, (Label(new),))
    arrow = ">" if scene.glyphs == "ascii" else "→"
    text = f"{old}{arrow}{new}" if wheel.height >= OLD_HOME_ROWS_MIN else f"+{new}"
    return Slice(BRIGHT, (Label(text),))


def _paint_pointer(frame: Frame, wheel: Box, partition: int, count: int, end: int) -> None:
    """Mark a slice at its rim. A line joins the mark to the scores, unless it would cross the wheel."""
    x, y = map(int, point_in_slice(wheel, partition, count, 1.03))
    y = min(max(y, wheel.y), wheel.bottom - 1)
    if 2 * partition < count:
        frame.text(x, y, "◀".ljust(end - x, "━"), "title", bold=True)
    else:
        frame.text(max(0, x), y, "▶", "title", bold=True)


def _paint_scores(
    frame: Frame, scene: Scene, box: Box, table: RingTable, partition: int, *, has_moved: bool
) -> None:
    """Draw a bar for each node. They start at the top, so that a joining node moves no other bar."""
    rows, count = box.height - HEADING_ROWS - 1, len(table.members)
    pitch = 3 if 3 * count <= rows else 2 if 2 * count - 1 <= rows else 1
    paint_outline(frame, box, [], "faint")
    paint_centred(frame, box, box.y + 1, "Scores for this slice", "title", bold=True)
    paint_centred(frame, box, box.y + 2, "a hash, not random", "muted")
    home, name_width = partition_homes(table)[partition], max(map(len, table.members))
    for index, name in enumerate(table.members):
        score = rendezvous_score_percent(partition, name)
        top, bar_rows = box.y + HEADING_ROWS + index * pitch, 3 if pitch == 3 else 1
        y, role = top + bar_rows // 2, "title" if name == home else "muted"
        x = frame.text(box.x + 2, y, f"{name:<{name_width}}  {score:>2} ", role, bold=name == home)
        bar = Box(x, top, score * (box.right - x - len(WINNER) - 3) // 100, bar_rows)
        fill = PLAIN
        if name == home:
            fill = BRIGHT if has_moved else "muted"
            frame.text(bar.right + 1, y, WINNER, role, bold=True)
        if scene.colour:
            paint_tile(frame, bar, [], fill, half_blocks=supports_half_blocks(scene))
        else:
            frame.text(bar.x, y, "#" * bar.width, role)
