"""Combines the nodes' reports into the partitions that clients can read and write.

A node reports what it can't serve, but counts on its peers' replicas and disks. This module adds what
those peers report, and omits the nodes that have stopped reporting. It uses the nodes' own rules for
that (`cluster.protocol.store.access`).
"""

from __future__ import annotations

from collections.abc import Collection
from functools import lru_cache
from typing import Final, Literal, NamedTuple

from cluster.config import SECOND
from cluster.observe.state.data.coverage import Holders
from cluster.observe.state.data.placement import partitions_by_node, write_and_read_quorums
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.service import accepts_requests
from cluster.observe.state.reachability import cut_peers
from cluster.observe.view.model import ClusterView
from cluster.protocol.store.access import Partitions, Reach, Replicas, can_read, can_write
from cluster.util.memo import IdentityCache
from cluster.values.availability import Availability
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import RingTable

Service = Literal["writes", "no-quorum", "no-master"]
NO_PARTITIONS: Final[Partitions] = frozenset()
SPREAD_US: Final = 3 * SECOND
"""Microseconds within which all nodes normally learn of a change of the members or the ring."""
_READABLE: Final = IdentityCache[Partitions](64)


class Access(NamedTuple):
    """The partitions that clients can read and write through some nodes."""

    readable: Partitions = NO_PARTITIONS
    writable: Partitions = NO_PARTITIONS


class Limit(NamedTuple):
    """The numbers of partitions that fail through a node, if it serves less than its side."""

    unreadable: int
    unwritable: int
    reason: str = ""
    """The node's own reason, or an empty string if it reports no lasting failure."""


class Group(NamedTuple):
    """The serving nodes of one side, with the state that they report."""

    view: ClusterView
    nodes: tuple[NodeId, ...]
    ring: RingTable | None
    holders: Holders
    storing: frozenset[NodeId]
    """The nodes whose disks accept writes."""
    master: NodeId | None

    def service(self, absent: Collection[NodeId] = ()) -> Service:
        """Return whether the side accepts writes, or why it doesn't."""
        if architecture_of(self.view) != "masterless":
            return self._service_of_master(self.storing.difference(absent))
        quorum, _ = write_and_read_quorums(self.view)
        return "writes" if can_write(self.storing.difference(absent), quorum) else "no-quorum"

    def access(self, absent: Collection[NodeId] = ()) -> Access:
        """Return what a coordinator can serve if it gets no response from the `absent` nodes."""
        if self.ring is None:
            return Access()
        if architecture_of(self.view) != "masterless":
            return self._access_of_master(self.ring, absent)
        readable = self._readable_with_sloppy_quorum(self.ring, absent)
        if self.service(absent) != "writes":
            return Access(readable)
        return Access(readable, all_partitions(self.ring.partitions))

    def limits(self, now: int, access: Access) -> dict[NodeId, Limit]:
        """Return the nodes that serve less than the side's `access`."""
        total = self.ring.partitions if self.ring else 0
        cuts = cut_peers(self.view, self.nodes)
        limits: dict[NodeId, Limit] = {}
        for name in self.nodes:
            own, report = self._access_through(name, cuts, access), self._failures_of(name, now)
            unreadable = max(report.unreadable, total - len(own.readable))
            unwritable = max(report.unwritable, total - len(own.writable))
            if unreadable > total - len(access.readable) or unwritable > total - len(
                access.writable
            ):
                limits[name] = Limit(unreadable, unwritable, report.reason)
        return limits

    def depends_on(self, nodes: frozenset[NodeId]) -> bool:
        """Return whether any other coordinator would serve less without these nodes."""
        cuts = cut_peers(self.view, self.nodes)
        unreachable = {frozenset(cuts.get(name, ())) for name in self.nodes if name not in nodes}
        return any(self.access(each | nodes) != self.access(each) for each in unreachable)

    def _access_through(
        self, name: NodeId, cuts: dict[NodeId, set[NodeId]], access: Access
    ) -> Access:
        if self.master is None:
            return self.access(cuts[name]) if name in cuts else access
        master = self.view.nodes[name].rule.master
        if not master:
            return Access()
        if master not in self.nodes or not self.view.nodes[master].rule.leads:
            master = self.master  # The node is about to follow the side's master.
        if master in cuts.get(name, ()):
            return Access()
        if master == self.master and master not in cuts:
            return access
        return self._replace(master=master).access(cuts.get(master, ()))

    def _failures_of(self, name: NodeId, now: int) -> Availability:
        """Return a node's own report, unless it might precede a change that is still spreading."""
        node = self.view.nodes[name]
        report = node.figures.availability
        if report is None or not (report.unreadable or report.unwritable):
            return _NO_FAILURES
        if not accepts_requests(node) or _has_just_changed(self.view, now):
            return _NO_FAILURES
        return report

    def _readable_with_sloppy_quorum(
        self, ring: RingTable, absent: Collection[NodeId]
    ) -> Partitions:
        _, quorum = write_and_read_quorums(self.view)
        responding = frozenset(self.nodes).intersection(ring.members).difference(absent)
        waiting = tuple(
            (row.partition, name)
            for name in self.nodes
            for row in self.view.nodes[name].transfers.values()
            if row.awaited or row.has_full_copy
        )

        def find() -> Partitions:
            # The side's nodes mark every other member as dead, if they haven't done so yet.
            reach = Reach(dict.fromkeys(self.nodes, MemberState.ALIVE), responding)
            waiting_owners: dict[int, list[NodeId]] = {}
            for partition, name in waiting:
                waiting_owners.setdefault(partition, []).append(name)
            readable: set[int] = set()
            for partition, indexes in enumerate(ring.owners):
                owners = [ring.members[index] for index in indexes]
                copies = Replicas(
                    owners, self.holders[partition], waiting_owners.get(partition, ())
                )
                if can_read(copies, reach, quorum):
                    readable.add(partition)
            return frozenset(readable)

        key = self.nodes, responding, quorum, waiting
        return _READABLE.get_for_all((ring, self.holders), key, find)

    def _service_of_master(self, voters: frozenset[NodeId]) -> Service:
        quorum, _ = write_and_read_quorums(self.view)
        if architecture_of(self.view) == "majority" and self._count_founders(voters) < quorum:
            return "no-quorum"
        return "no-master" if self.master is None else "writes"

    def _count_founders(self, nodes: frozenset[NodeId]) -> int:
        """Count the nodes that can be part of a majority. Earlier releases report no founders."""
        count = 0
        for name in nodes:
            voting = self.view.nodes[name].voting
            if voting is None or name in voting.founders:
                count += 1
        return count

    def _access_of_master(self, ring: RingTable, absent: Collection[NodeId]) -> Access:
        """Apply the rules of an architecture with a master. No node replaces an absent owner."""
        responding = frozenset(self.nodes).difference(absent)
        if self._service_of_master(responding) != "writes":
            return Access()
        readable = _READABLE.get(
            self.holders,
            responding,
            lambda: frozenset(
                p for p, n in enumerate(self.holders) if not responding.isdisjoint(n)
            ),
        )
        if self.service(absent) != "writes":
            return Access(readable)
        architecture = architecture_of(self.view)
        if architecture == "majority":  # The master's own disk is only one of the votes.
            return Access(readable, all_partitions(ring.partitions))
        owned = partitions_by_node(ring)
        writable = NO_PARTITIONS
        for name in self.storing.difference(absent):
            if architecture == "primary" or name == self.master:
                writable |= owned.get(name, NO_PARTITIONS)
        return Access(readable, writable)


_NO_FAILURES: Final = Availability()


def _has_just_changed(view: ClusterView, now: int) -> bool:
    """Return whether a running node has just started, or changed its ring or a member's state."""
    for name in member_agreement(view, now).observers:
        node = view.nodes[name]
        changes = (node.started_at, node.ring_changed_at, *(b.since for b in node.beliefs.values()))
        if max(changes) > now - SPREAD_US:
            return True
    return False


@lru_cache(maxsize=8)
def all_partitions(count: int) -> Partitions:
    return frozenset(range(count))
