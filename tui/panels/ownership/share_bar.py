"""One node's share of the ring as a bar.

    ▇▇▇▇▇▇▇▇▒▒▒╌╌     The replicas that the node has, those that it is still receiving, and those
                      that it gave up in a recent change of the ring.

A change counts by its net effect, so the gains of some nodes equal the losses of the other nodes.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate, pairwise
from typing import Final, NamedTuple

from cluster.observe.state.access import NO_PARTITIONS
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.placement import RingDiff
from cluster.util.glyphs import SETS
from cluster.values.members import NodeId
from tui.draw.frame import ColourRole, StyledText
from tui.explain.ring_state import ring_state
from tui.panels.ownership.slice_table import BARS
from tui.panels.ring.outdated import OWNERSHIP_ROLES
from tui.pictures.node_box import Condition
from tui.scene import Scene

ARRIVING: Final = {"braille": "▒", "block": "▒", "ascii": "~"}


class NodeShare(NamedTuple):
    """A node's numbers of replicas. `owned` includes all of them except `lost`."""

    name: NodeId
    condition: Condition
    owned: int
    arriving: int
    divided: int
    """Replicas of partitions that another side of a split stores too."""
    gained: int
    lost: int


def node_shares(scene: Scene, move: RingDiff | None) -> tuple[NodeShare, ...]:
    """Return the share of every member, including those that the ring gives nothing."""
    state, divided = ring_state(scene), assess(scene.view, scene.now).divided
    shares: list[NodeShare] = []
    for name, condition in state.conditions.items():
        node, owned = scene.view.nodes.get(name), state.owned.get(name, NO_PARTITIONS)
        arriving = 0
        if node is not None and node.filling and condition != "down":
            arriving = min(node.filling, len(owned))
            if node.filling_partitions:  # A node can still be following another ring.
                arriving = len(owned.intersection(node.filling_partitions))
        change = 0
        if move is not None:
            change = len(move.gained.get(name, ())) - len(move.lost.get(name, ()))
        shares.append(
            NodeShare(
                name,
                condition,
                owned=len(owned),
                arriving=arriving,
                divided=len(owned & divided),
                gained=max(0, change),
                lost=max(0, -change),
            )
        )
    return tuple(shares)


def bar_spans(
    scene: Scene, share: NodeShare, cells_per_replica: float, *, dead: str, arriving: str
) -> StyledText:
    """Return a bar. `dead` and `arriving` are the characters of the replicas in those states."""
    block, role = BARS[scene.glyphs], OWNERSHIP_ROLES[share.condition]
    if share.name == scene.selected and share.condition == "up":
        role = "selection"
    stored = share.owned - share.arriving
    new = max(0, share.gained - share.arriving)
    divided = min(share.divided, stored - new)
    parts: list[tuple[int, str, ColourRole]] = [
        (stored - new - divided, block, role),
        (divided, block, "warn" if role == "band" else role),
        (new, new_replica_character(scene), "accent"),
        (share.arriving, arriving, "warn"),
    ]
    if share.condition == "down":
        parts = [(share.owned, dead, role)]
    parts.append((share.lost, SETS[scene.glyphs].ghost, "faint"))
    widths = _part_widths([count for count, _, _ in parts], cells_per_replica)
    return [(text * width, ink) for (_, text, ink), width in zip(parts, widths, strict=True)]


def new_replica_character(scene: Scene) -> str:
    return BARS[scene.glyphs] if scene.colour else "+"


def _part_widths(counts: Sequence[int], cells_per_replica: float) -> list[int]:
    """Round the parts of a bar to cells. A part that would vanish takes a cell from the widest."""
    ends = [round(total * cells_per_replica) for total in accumulate(counts, initial=0)]
    widths = [end - start for start, end in pairwise(ends)]
    for index, count in enumerate(counts):
        if count and not widths[index] and max(widths) > 1:
            widths[widths.index(max(widths))] -= 1
            widths[index] = 1
    return widths
