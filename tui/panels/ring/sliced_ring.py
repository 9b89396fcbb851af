"""The state of each replica in a small ring, which its slices and its Ownership table both show."""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from cluster.observe.state.data.placement import RingDiff, locate_partition
from cluster.util.glyphs import SETS, GlyphSet
from cluster.util.memo import IdentityCache
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tui.explain.ring_state import (
    owners_on_other_netsplit_sides,
    ring_state,
)
from tui.panels.ring.status import lagging_nodes
from tui.panels.ring.summary import failed_nodes
from tui.scene import Scene

ReplicaState = Literal["down", "new", "doubtful", "lagging", "up"]

REPLICA_ROLES: Final[dict[ReplicaState, str]] = {
    "down": "bad",
    "new": "good",
    "doubtful": "warn",
    "lagging": "warn",
}


class SliceReplica(NamedTuple):
    node: NodeId
    state: ReplicaState
    side: int
    """The index of the node's side of a split, or 0 without a split."""


class SlicedRing(NamedTuple):
    """The replicas of each partition."""

    partitions: tuple[tuple[SliceReplica, ...], ...]
    side_count: int


_RINGS: Final = IdentityCache[SlicedRing](4)


def sliced_ring(scene: Scene, table: RingTable, move: RingDiff | None) -> SlicedRing:
    """Return the nodes that store each partition. In a split, each side follows its own ring."""
    state = ring_state(scene)
    states = tuple(_node_state(scene, name) for name in state.owned)
    receiving = tuple(_incoming_partitions(scene, name) for name in state.owned)
    key = tuple(state.owned.items()), states, receiving, tuple(map(tuple, state.sides))

    def describe() -> SlicedRing:
        side_of = {name: index for index, side in enumerate(state.sides) for name in side}
        partitions: list[tuple[SliceReplica, ...]] = []
        for partition in range(table.partitions):
            location = locate_partition(table, partition)
            names = [name for name in location.replicas if partition in state.owned[name]]
            replicas: list[SliceReplica] = []
            for name in names + owners_on_other_netsplit_sides(state, location):
                replica_state = _node_state(scene, name)
                has_moved = move is not None and partition in move.gained.get(name, ())
                is_new = has_moved or partition in _incoming_partitions(scene, name)
                if is_new and replica_state != "down":
                    replica_state = "new"
                replicas.append(SliceReplica(name, replica_state, side_of.get(name, 0)))
            partitions.append(tuple(replicas))
        return SlicedRing(tuple(partitions), max(1, len(state.sides)))

    return _RINGS.get_for_all((table, move), key, describe)


def _node_state(scene: Scene, name: NodeId) -> ReplicaState:
    state = ring_state(scene)
    condition = state.conditions.get(name)
    if name in failed_nodes(scene):
        return "down"
    if condition == "doubtful" and not state.states[name].cut_off:
        return "doubtful"
    return "lagging" if name in lagging_nodes(scene) else "up"


def _incoming_partitions(scene: Scene, name: NodeId) -> frozenset[int]:
    node = scene.view.nodes.get(name)
    return frozenset(node.filling_partitions if node is not None else ())


def replica_symbol(state: ReplicaState, glyphs: GlyphSet) -> str:
    symbols: dict[ReplicaState, str] = {
        "down": SETS[glyphs].dead,
        "new": "+",
        "doubtful": SETS[glyphs].suspect,
        "lagging": "!",
        "up": "",
    }
    return symbols[state]
