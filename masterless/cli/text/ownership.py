"""The Ownership table as text, for a ring of any size.

    partition  0       8       16
    n1         █·██·███·█·██··██·█·██·█
    n2 (dead)  ·✕✕·✕✕··✕✕✕·✕✕✕··✕·✕✕·✕·

Names are shortened only if that gives each partition a column. Otherwise, a column counts several.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import ceil
from typing import Final

from cluster.observe.wording.layout import format_table
from cluster.util.text_width import text_width
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tui.explain.ring_state import ring_state, short_node_labels
from tui.panels.ownership.slice_table import BARS
from tui.panels.ring.sliced_ring import ReplicaState, replica_symbol, sliced_ring
from tui.scene import Scene

_HEADING: Final = "partition"
_GAP: Final = 2
_TICK_WIDTH: Final = 8
"""Columns of text between two numbers of the heading."""
_MEANINGS: Final[dict[ReplicaState, str]] = {
    "up": "owns it",
    "new": "is receiving it",
    "down": "owns it, but is down",
    "doubtful": "owns it, but might not serve it",
    "lagging": "owns it, but lacks recent writes",
}
_Cells = dict[NodeId, list[str]]


def ownership_table(scene: Scene, ring: RingTable, width: int) -> list[str]:
    """Return a legend and a row for each owner. No line starts with a space."""
    state = ring_state(scene)
    labels, short_labels = _labels(scene, {}), _labels(scene, short_node_labels(scene))
    if _room(labels, width) < ring.partitions <= _room(short_labels, width):
        labels = short_labels
    room, span = _room(labels, width), 1
    while span < ring.partitions and ceil(ring.partitions / span) * _cell_width(span) > room:
        span *= 2
    starts = range(0, ring.partitions, span)
    legend, cells = _marks(scene, ring) if span == 1 else _counts(scene, starts)
    pitch = _TICK_WIDTH if len(starts) * _TICK_WIDTH <= room else _cell_width(span)

    rows = [[_HEADING, _ruler(starts, pitch)]]
    for number, side in enumerate(state.sides or [list(labels)], 1):
        if state.sides:
            rows.append([f"side {number}:", ""])
        for name in side:
            if name in labels:
                row = "".join(cell.ljust(pitch) for cell in cells[name])
                rows.append([labels[name], row])
    if state.sides:
        legend.append("Each side of the split is drawn with the ring that it uses.")
    return [line.rstrip() for line in (*format_table(rows), *legend)]


def _labels(scene: Scene, short_names: Mapping[str, str]) -> dict[NodeId, str]:
    """Return the name of each owner, with its state unless it is healthy."""
    state = ring_state(scene)
    return {
        name: short_names.get(name, name) + ("" if node.healthy else f" ({node.label})")
        for name, node in state.states.items()
        if name in state.owned
    }


def _room(labels: dict[NodeId, str], width: int) -> int:
    return width - max(map(text_width, (_HEADING, *labels.values()))) - _GAP


def _cell_width(span: int) -> int:
    """Return the width of a count of up to `span`. Only single digits need no space between them."""
    return 1 if span < 10 else len(f"{span} ")


def _ruler(starts: Sequence[int], pitch: int) -> str:
    step = ceil(_TICK_WIDTH / pitch)
    return "".join(str(start).ljust(step * pitch) for start in starts[::step])


def _marks(scene: Scene, ring: RingTable) -> tuple[list[str], _Cells]:
    """Return the legend and the cells of a table that has one column per partition."""
    cells = {name: [_blank(scene)] * ring.partitions for name in ring_state(scene).owned}
    symbols: dict[ReplicaState, str] = {}
    for partition, replicas in enumerate(sliced_ring(scene, ring, None).partitions):
        for replica in replicas:
            symbol = replica_symbol(replica.state, scene.glyphs) or BARS[scene.glyphs]
            cells[replica.node][partition] = symbols[replica.state] = symbol
    legend = ["Each column is one partition of the ring."]
    for replica_state, meaning in _MEANINGS.items():
        if replica_state in symbols:
            legend.append(f"{symbols[replica_state]} The node {meaning}.")
    return legend, cells


def _counts(scene: Scene, starts: range) -> tuple[list[str], _Cells]:
    """Return the legend and the cells of a table whose columns begin at the partitions `starts`."""
    cells: _Cells = {}
    for name, owned in ring_state(scene).owned.items():
        counts = (len(owned.intersection(range(start, start + starts.step))) for start in starts)
        cells[name] = [str(count) if count else _blank(scene) for count in counts]
    return [f"Each column shows how many of {starts.step} partitions the node owns."], cells


def _blank(scene: Scene) -> str:
    return "." if scene.glyphs == "ascii" else "·"
