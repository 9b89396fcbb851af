"""The Ownership table of a ring of slices: one row per node, and one wide column per partition.

      #0    #1    #2
n1   ▇▇▇▇    ·   - old  4 replicas (-1)        After a change of the ring,
n6     ·   ▇▇▇▇  + new  3 replicas (+3)        the table shows where each replica has moved.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.observe.state.assessment import assess
from cluster.observe.state.data.placement import PartitionLocation, RingDiff, partitions_by_node
from cluster.util.grammar import counted
from cluster.util.text_width import text_width
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.snapshot import RingTable
from tui.draw.frame import CellStyle, Frame, StyledText
from tui.draw.panel import INVERTED, Box, RemainingBox, first_fitting, paint_panel
from tui.explain.ring_move import move_texts
from tui.explain.ring_state import (
    choose_rows_by_side,
    ring_state,
    short_node_labels,
)
from tui.panels.parts import paint_wall_row
from tui.panels.ring.sliced_ring import REPLICA_ROLES, ReplicaState, replica_symbol, sliced_ring
from tui.pictures.node_box import KEY_MARK
from tui.scene import Scene

_COUNT_WIDTH: Final = len(" 8 replicas (+8)")
_SHORT_COUNT_WIDTH: Final = len(" 8 (+8)")
_PITCH_MIN: Final = 3
_WORDY_PITCH: Final = 6
"""Width of a column from which its cells have words beside their symbols."""
_PITCH_MAX: Final = 16
_NOTE_ROWS: Final = 4
"""Rows that must remain below the table before its rows get gaps."""
_WORDS: Final[dict[ReplicaState, str]] = {"down": "down", "new": "new"}
BARS: Final = {"braille": "▇", "block": "█", "ascii": "#"}


class _Table(NamedTuple):
    """The content of the table, and the positions of its columns."""

    states: list[dict[NodeId, ReplicaState]]
    """For each partition, the state of each node that stores it."""
    move: RingDiff | None
    highlighted: int | None
    left: int
    pitch: int
    as_text: bool


def paint_slice_table(
    frame: Frame,
    scene: Scene,
    box: Box,
    ring: RingTable,
    highlighted: PartitionLocation | None,
    move: RingDiff | None,
    *,
    as_text: bool = False,
) -> RemainingBox:
    """Draw the Ownership panel, and return the rows that the table leaves free. With `as_text`, the
    table has no border, and words instead of bars.
    """
    state = ring_state(scene)
    inner = box.inset(1, 0) if as_text else box.inset(2, 1)
    members = [name for name in state.states if name in state.owned]
    if move is not None:  # A removed node keeps its row while its replicas move.
        members = sorted({*members, *move.left}.intersection(state.states), key=natural_sort_key)
    labels = short_node_labels(scene)
    label_width = max((text_width(labels[name]) for name in members), default=0) + 1
    room = inner.width - label_width
    pitch = min(_PITCH_MAX, (room - _COUNT_WIDTH) // ring.partitions)
    if pitch < _WORDY_PITCH:
        pitch = min(_WORDY_PITCH, (room - _SHORT_COUNT_WIDTH) // ring.partitions)
    pitch = max(_PITCH_MIN, pitch)
    if not as_text:
        _paint_border(frame, scene, box, ring, move, explains_marks=pitch < _WORDY_PITCH)
    if inner.height < 2 or room < pitch * ring.partitions:
        return inner._replace(height=0)

    partitions = sliced_ring(scene, ring, move).partitions
    table = _Table(
        states=[{each.node: each.state for each in replicas} for replicas in partitions],
        move=move,
        highlighted=highlighted.partition if highlighted else None,
        left=inner.x + label_width,
        pitch=pitch,
        as_text=as_text,
    )
    for partition in range(ring.partitions):
        role = "accent" if partition == table.highlighted else "faint"
        frame.text(table.left + partition * pitch, inner.y, f"#{partition}".center(pitch - 1), role)
    counts_x = table.left + ring.partitions * pitch + 1
    if inner.right - counts_x < _COUNT_WIDTH - 1:
        frame.text(
            counts_x, inner.y, first_fitting(["replicas", "sum"], inner.right - counts_x), "faint"
        )

    preferred = set(highlighted.replicas if highlighted else ())
    preferred.update(name for name in members if _has_moved_replica(move, name))
    owners = preferred.union(name for name in members if state.owned.get(name))
    rows = inner.height - 1
    names = choose_rows_by_side(scene, members, rows, owners if len(owners) < rows else preferred)
    row_pitch = 2 if inner.height > 2 * len(names) + _NOTE_ROWS else 1
    y = inner.y + 1
    for name in names:
        if name is None:
            paint_wall_row(frame, inner.x, y, label_width + pitch * ring.partitions, scene.glyphs)
        else:
            _paint_row(frame, scene, inner._replace(y=y, height=1), table, name)
        y += row_pitch
    if hidden := len(set(members).difference(names)):
        frame.text(table.left, y, counted(hidden, "more node"), "faint")
        y += 1
    return inner.split_top(y - inner.y + (row_pitch == 1 and inner.bottom - y > _NOTE_ROWS))[1]


def _has_moved_replica(move: RingDiff | None, name: NodeId) -> bool:
    return move is not None and bool(move.gained.get(name) or move.lost.get(name))


def _paint_border(
    frame: Frame,
    scene: Scene,
    box: Box,
    ring: RingTable,
    move: RingDiff | None,
    *,
    explains_marks: bool,
) -> None:
    total = sum(map(len, ring.owners))
    status, role = [counted(total, "replica")], "muted"
    legend: list[StyledText] = []
    if ring_state(scene).owned != partitions_by_node(ring):
        status = ["each side has its own ring", "one ring per side"]
    if assess(scene.view, scene.now).divided:
        legend.append([(BARS[scene.glyphs], "warn"), (" stored on several sides", "muted")])
    if move is not None and move.replicas:
        status, role = move_texts(scene, move), "accent"
        if explains_marks:
            legend.append([("+", REPLICA_ROLES["new"]), (" moved here", "muted")])
            legend.append([("-", "title"), (" moved away", "muted")])
    paint_panel(
        frame,
        box,
        "Ownership",
        subtitle="the ring, unrolled",
        status=status,
        status_role=role,
        legend=legend,
    )


def _paint_row(frame: Frame, scene: Scene, row: Box, table: _Table, name: NodeId) -> None:
    state = ring_state(scene)
    is_down = state.conditions[name] == "down"
    label = short_node_labels(scene)[name]
    if name == scene.selected:
        frame.text(row.x, row.y, label, "badge", bg="selection", bold=True)
    else:
        frame.text(row.x, row.y, label, "bad" if is_down else "title", bold=True)
    x = table.left
    for partition in range(len(table.states)):
        text, style = _cell(scene, table, name, partition)
        frame.text(x, row.y, text.center(table.pitch - 1), style.fg, bg=style.bg, bold=style.bold)
        x += table.pitch

    count = len(state.owned.get(name, ()))
    change = ""
    if table.move is not None:
        difference = len(table.move.gained.get(name, ())) - len(table.move.lost.get(name, ()))
        change = f" ({difference:+})" if difference else ""
    # The wording depends only on the width, so that all rows match.
    figure = str(count)
    if row.right - x >= _COUNT_WIDTH:
        figure = counted(count, "replica") if count or change else "owns nothing"
    text = first_fitting([figure + change, figure], row.right - x - 1)
    frame.text(x + 1, row.y, text, "bad" if is_down else "muted")
    frame.add_hitbox(row.x, row.y, row.width, 1, name)


def _cell(scene: Scene, table: _Table, name: NodeId, partition: int) -> tuple[str, CellStyle]:
    """Return the text and the style that show whether a node stores a partition."""
    state, is_wordy = table.states[partition].get(name), table.pitch >= _WORDY_PITCH
    if state is None:
        if table.move is not None and partition in table.move.lost.get(name, ()):
            return "- old" if is_wordy else "-", CellStyle("title", "done.bg", bold=True)
        return "." if scene.glyphs == "ascii" else "·", CellStyle("border")
    if state != "up":
        symbol = replica_symbol(state, scene.glyphs)
        text = first_fitting([f"{symbol} {_WORDS.get(state, '')}".strip(), symbol], table.pitch - 1)
        return text, CellStyle("badge", REPLICA_ROLES[state], bold=True)
    if table.as_text:
        return f"owns{KEY_MARK}" if partition == table.highlighted else "owns", CellStyle("band")
    if partition == table.highlighted:
        return KEY_MARK, INVERTED
    role = "warn" if partition in assess(scene.view, scene.now).divided else "band"
    bar = BARS[scene.glyphs] * (table.pitch - 1)
    return bar, CellStyle("selection" if name == scene.selected else role)
