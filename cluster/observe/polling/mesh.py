"""Derives membership states from the connections that each Erlang node reports."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set
from typing import Final

from msgspec import Struct

from cluster.observe.polling.findings import connected_components
from cluster.observe.polling.poll import PolledState
from cluster.values.members import MemberState, NodeId

JOINING_S: Final = 2.0
"""Seconds that a new node is given to connect to all other nodes."""
FORGOTTEN_S: Final = 600.0
"""Seconds after which a member that no node lists is forgotten."""


class ConnectedNodes(Struct, frozen=True):
    """The connections that one Erlang node reports."""

    nodes: frozenset[NodeId]
    """The visible connected nodes, as `nodes()` returns them."""
    disconnected: frozenset[NodeId] = frozenset()
    """Nodes that are known by name but not connected."""
    connects_all: bool = True
    """Whether the node connects automatically to every node that it learns about (`connect_all`).
    """
    hidden: frozenset[NodeId] = frozenset()
    """Connected hidden nodes, such as shells and tools."""


class ErlangMesh:
    """Derives each node's view of its peers from its list of connected nodes.

    Erlang has no suspect state. A peer that disappears from `nodes()` is dead in that node's view,
    whether it crashed, left or is partitioned. A peer that the node has never listed is dead only
    if a connection is expected, which means that the node knows the peer's name or is connected to
    it indirectly. Both rules require `connect_all`, and a new node gets `JOINING_S` seconds to
    connect. Unrelated nodes have no state for each other.
    """

    def __init__(self, seed_nodes: Iterable[NodeId] = ()) -> None:
        self._named = frozenset(seed_nodes)
        """The nodes in the address. They are reported as soon as any node knows them, and are never
        forgotten.
        """
        self._first_poll_at: float | None = None
        self._linked: set[tuple[NodeId, NodeId]] = set()
        """The (observer, subject) pairs that have been seen connected."""
        self._last_seen: dict[NodeId, float] = {}
        """Time when each node last responded or was listed."""
        self._first_seen: dict[NodeId, float] = {}

    def build_membership_views(
        self,
        listings: Mapping[NodeId, ConnectedNodes],
        now: float,
        down_members: frozenset[NodeId] = frozenset(),
    ) -> dict[NodeId, dict[NodeId, PolledState]]:
        """Return the membership state that each node sees for every member, including itself.

        `down_members` contains the members that were already down when polling began.
        """
        if listings and self._first_poll_at is None:
            self._first_poll_at = now
        for name, listing in listings.items():
            for node in (name, *listing.nodes):
                self._last_seen[node] = now
                self._first_seen.setdefault(node, now)
            self._linked.update((name, other) for other in listing.nodes)
        self._forget_stale_nodes(now)
        parts = reachable_nodes_by_node(listings)
        rows = {
            name: self._build_peer_states(name, listings[name], parts[name], now)
            for name in listings
        }
        for name, listing in listings.items():
            if listing.connects_all:
                rows[name] |= dict.fromkeys(
                    down_members - listing.nodes, PolledState(MemberState.DEAD)
                )
        return rows

    def record_past_links(self, pairs: Iterable[tuple[NodeId, NodeId]]) -> None:
        """Record (observer, subject) pairs that were connected before polling began."""
        self._linked.update(pairs)

    def record_restart(self, name: NodeId) -> None:
        """Forget the past connections of a node that has restarted."""
        self._linked = {pair for pair in self._linked if pair[0] != name}

    def rename_seed_node(self, old_name: NodeId, new_name: NodeId) -> None:
        """Replace `old_name` with the node's actual name, `new_name`, in the set of nodes listed in the
        address.
        """
        self._named = self._named - {old_name} | {new_name}

    def was_seen_recently(self, name: NodeId) -> bool:
        """Return whether the node responded or was listed in the last `FORGOTTEN_S` seconds."""
        return name in self._last_seen

    def _build_peer_states(
        self, observer: NodeId, listing: ConnectedNodes, reachable_nodes: Set[NodeId], now: float
    ) -> dict[NodeId, PolledState]:
        row = {observer: PolledState(MemberState.ALIVE)}
        for other in sorted(self._named.union(self._last_seen)):
            if other == observer:
                continue
            if other in listing.nodes:
                row[other] = PolledState(MemberState.ALIVE)
            elif (observer, other) in self._linked:
                row[other] = PolledState(MemberState.DEAD)
            elif listing.connects_all and (
                other in listing.disconnected or other in reachable_nodes
            ):
                newer = max(self._first_seen.get(node, now) for node in (other, observer))
                if (
                    now - newer >= JOINING_S
                    or newer == self._first_poll_at
                    or other not in self._first_seen
                ):
                    row[other] = PolledState(MemberState.DEAD)
        return row

    def _forget_stale_nodes(self, now: float) -> None:
        stale = {name for name, at in self._last_seen.items() if now - at > FORGOTTEN_S}
        for name in stale:
            del self._last_seen[name], self._first_seen[name]
        if stale:
            self._linked = {pair for pair in self._linked if not stale & {*pair}}


def reachable_nodes_by_node(
    listings: Mapping[NodeId, ConnectedNodes],
) -> dict[NodeId, frozenset[NodeId]]:
    """Return the connected component of each node, which is the set of nodes that it is connected
    to directly or indirectly.
    """
    peers = {name: listing.nodes for name, listing in listings.items()}
    parts = connected_components(
        set(peers).union(*peers.values()),
        lambda x, y: y in peers.get(x, ()) or x in peers.get(y, ()),
    )
    return {name: part for part in map(frozenset, parts) for name in part}
