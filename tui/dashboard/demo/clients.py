"""Chooses the nodes and the keys that the demo's client uses, so that each step has its result."""

from __future__ import annotations

from itertools import chain, count
from typing import Final

from cluster.protocol.store.placement import in_read_order
from cluster.protocol.store.ring import partition_of
from cluster.values.members import NodeId
from tui.actions.faults import smaller_half
from tui.dashboard.demo.situation import Side, Situation

_SECOND_KEYS: Final = (
    "wishlist", "gifts", "notes", "recipe", "coupon", "address", "receipt", "points",
    "profile", "reviews", "savings", "wallet", "basket", "returns", "orders", "pantry",
)  # fmt: skip


def reachable_nodes(at: Situation, side: Side | None) -> list[NodeId]:
    """Return the running nodes that a client on a side of the demo's split can reach."""
    running = [name for name, node in at.view.nodes.items() if node.process == "running"]
    if side is None:
        return running
    small = smaller_half(at.view, at.view.followed.key)
    return [name for name in running if (name in small) == (side == "small")]


def write_coordinators(at: Situation, side: Side | None) -> tuple[NodeId, ...]:
    """Return the reachable replicas, because any other node would have to forward a write."""
    return tuple(name for name in reachable_nodes(at, side) if name in at.replicas)


def read_coordinator(at: Situation, side: Side | None, *, asks_victim: bool) -> NodeId:
    """Prefer a node that isn't a replica, so that each reply is an arrow, and then long arrows."""
    reachable, columns = reachable_nodes(at, side), list(at.view.nodes)
    replicas = [name for name in at.replicas if name in reachable]

    def rank(node: NodeId) -> tuple[bool, bool, int]:
        asked = in_read_order(node, replicas)[: at.read_quorum]
        distances = [abs(columns.index(node) - columns.index(name)) for name in asked]
        return (
            at.victim in asked or not asks_victim,
            node not in replicas,
            min(distances, default=0),
        )

    return max(reachable, key=rank)


def second_key(key: str, partitions: int) -> str:
    """Return another key in the partition of `key`. It has the same replicas and fallback nodes."""
    prefix, partition = key[: key.rfind("/") + 1], partition_of(key.encode(), partitions)
    numbered = (f"notes{number}" for number in count(2))
    names = (prefix + name for name in chain(_SECOND_KEYS, numbered))
    return next(name for name in names if partition_of(name.encode(), partitions) == partition)
