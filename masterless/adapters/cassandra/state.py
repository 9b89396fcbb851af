"""The combined reports of all nodes, from which the checks work. This module does no I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.observe.polling.checks import quorum_size
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.grouping import merge_overlapping, sort_nodes
from cluster.observe.rings.ring_ranges import degraded_ranges
from cluster.util.grammar import joined
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.observer.observed import RingLayout
from masterless.adapters.cassandra.placement import ANY_DC, FactorsByDc, compute_ring_layout
from masterless.adapters.cassandra.replies import (
    HIBERNATING,
    INTERNAL_KEYSPACES,
    JOINING,
    REPAIR,
    STOPPED,
    GossipRow,
    NodeReport,
    StreamRow,
    to_epoch_us,
)

AUTH_KEYSPACE: Final = "system_auth"
REMINDER_US: Final = 3_600_000_000
"""Microseconds for which a past event is reported if its remedy might leave no trace."""
NodePeersAndStream = tuple[NodeId, tuple[NodeId, ...], StreamRow]


class ConsistencyLevel(NamedTuple):
    """A consistency level, and the number of replicas that it needs in a data centre or `ANY_DC`."""

    name: str
    dc: str
    needed: int


class KeyspaceGroup(NamedTuple):
    """Keyspaces with the same replication factors, and therefore the same ring. system_auth has a
    group of its own.
    """

    names: tuple[str, ...]
    factors: FactorsByDc
    layout: RingLayout

    @property
    def is_system_auth(self) -> bool:
        return self.names == (AUTH_KEYSPACE,)

    @property
    def label(self) -> str:
        """The keyspaces as a noun phrase, such as "keyspace shop"."""
        if len(self.names) > 3:
            return f"keyspace {self.names[0]} and {len(self.names) - 1:,} others"
        noun = "keyspace" if len(self.names) == 1 else "keyspaces"
        return f"{noun} {joined([NodeId(name) for name in self.names])}"


class ClusterState:
    """The state of the cluster at the time of one poll. `reports` must not all be probes."""

    def __init__(
        self,
        reports: Mapping[NodeId, NodeReport],
        errors: Mapping[NodeId, PollError],
        slow_nodes: Collection[NodeId],
        now: TimeUs,
    ) -> None:
        # Nodes that list a common member belong to the same cluster.
        lists = (
            reports[name].verdicts for name in sort_nodes(reports) if not reports[name].is_probe
        )
        own, *others = sorted(merge_overlapping(lists), key=len, reverse=True)
        self.other_clusters = [sort_nodes(cluster) for cluster in others]
        """The members of each other cluster to which a listed address belongs."""
        reports = self.reports = {name: reports[name] for name in sort_nodes(own & reports.keys())}
        self.errors = errors
        self.slow = slow_nodes
        """The nodes that stopped responding so recently that they might only be paused."""
        self.at = now
        self.compared = {name: report for name, report in reports.items() if not report.is_probe}
        """The reports that list all members."""
        layouts = Counter((r.topology.owners, r.topology.keyspaces) for r in self.compared.values())
        owners, self.keyspaces = layouts.most_common(1)[0][0]
        self.owners = {node.name: node for node in owners}
        """The nodes that own tokens, according to most nodes."""
        by_factors: dict[tuple[FactorsByDc, bool], list[str]] = {}
        for name, factors in self.keyspaces:
            if factors and name not in INTERNAL_KEYSPACES and any(node.tokens for node in owners):
                by_factors.setdefault((factors, name == AUTH_KEYSPACE), []).append(name)
        groups = [
            KeyspaceGroup((*n,), f, compute_ring_layout(owners, f))
            for (f, _), n in by_factors.items()
        ]
        self.groups = sorted(groups, key=lambda group: group.is_system_auth)
        self.gossip: dict[NodeId, GossipRow] = {}
        """The most recent gossip state of each member that any node has."""
        for report in self.reports.values():
            for name, row in report.gossip.items():
                if name not in self.gossip or _generation_and_heartbeat(
                    row
                ) > _generation_and_heartbeat(self.gossip[name]):
                    self.gossip[name] = row
        listings = Counter(name for report in self.reports.values() for name in report.verdicts)
        listed = {*listings}
        self.joining = {n for n, row in self.gossip.items() if row.status in JOINING} & listed
        absent = frozenset(
            n for r in self.reports.values() for n in r.down_peers if n not in reports
        )
        forgotten = {
            name for name in listed - reports.keys() if 2 * listings[name] < len(self.compared)
        }
        replaced = (absent | forgotten) - self.owners.keys() - self.joining
        self.members = listed - replaced
        """The current members. A replaced node stays in gossip for a while, without its tokens."""
        self.down = absent - replaced
        """The members that can't be polled, and that at least one node considers down."""
        for name, report in self.reports.items() if replaced else ():
            verdicts = {n: verdict for n, verdict in report.verdicts.items() if n not in replaced}
            self.reports[name] = replace(report, verdicts=verdicts)
        accepting = {*reports, *(n for n, e in errors.items() if e.kind in ("not-ready", "auth"))}
        self.withdrawn = frozenset(
            name for name in accepting if self.gossip_status_of(name) in (STOPPED, HIBERNATING)
        )
        """The running nodes that accept clients, but have told their peers to consider them down."""
        links = [
            (name, peer, is_broken)
            for name, report in reports.items()
            for peer, is_broken in report.links.items()
            if peer in self.owners and peer not in self.down and peer not in report.down_peers
        ]
        pairs = (sorted((a, b), key=natural_sort_key) for a, b, is_broken in links if is_broken)
        self.broken_links = sorted({(a, b) for a, b in pairs})
        """The pairs of nodes that can't exchange messages, although they consider each other up."""
        self.has_pending_estimate = not all(is_broken for *_, is_broken in links) or any(
            verdict.pending for report in reports.values() for verdict in report.verdicts.values()
        )
        self.has_pending_estimate |= any(report.drops is None for report in reports.values())
        self.views: dict[frozenset[NodeId], list[NodeId]] = {}
        """The coordinators, by the members that they can't use."""
        for name, report in ((name, reports[name]) for name in self.compared):
            cut = {n for link in self.broken_links if name in link for n in link if n != name}
            self.views.setdefault(report.down_peers | self.down | cut, []).append(name)

    def gossip_status_of(self, name: NodeId) -> str:
        """Return the gossip status of a member, or an empty string."""
        if name in self.reports:
            return self.reports[name].gossip_status
        return self.gossip[name].status if name in self.gossip else ""

    def levels_to_check(self, group: KeyspaceGroup) -> list[ConsistencyLevel]:
        """Return the consistency levels that are checked for some keyspaces."""
        total = sum(factor for _, factor in group.factors)
        local = group.factors if len(group.factors) > 1 else self._simple_local_factors(group)
        logins = {r.topology.login_level for r in self.reports.values() if group.is_system_auth}
        if "ALL" in logins:
            return [ConsistencyLevel("ALL", ANY_DC, total)]
        if logins and logins <= {"ONE", "LOCAL_ONE"}:
            local = local if "LOCAL_ONE" in logins else ()
            return [
                ConsistencyLevel("ONE", ANY_DC, 1),
                *(ConsistencyLevel("LOCAL_ONE", dc, 1) for dc, _ in local),
            ]
        quorums = (
            ConsistencyLevel("LOCAL_QUORUM", dc, quorum_size(factor)) for dc, factor in local
        )
        return [ConsistencyLevel("QUORUM", ANY_DC, quorum_size(total)), *quorums]

    def _simple_local_factors(self, group: KeyspaceGroup) -> FactorsByDc:
        """Return the data centres in which clients can use LOCAL_QUORUM with SimpleStrategy.

        That level needs a quorum of the whole replication factor within one data centre, so it
        never works in a data centre that has fewer replicas of some range.
        """
        ((scope, factor),) = group.factors
        dcs = sorted({node.dc for node in self.owners.values()})
        if scope != ANY_DC or len(dcs) < 2:
            return ()
        needed, outside = quorum_size(factor), self.owners_outside
        usable = (dc for dc in dcs if not degraded_ranges(group.layout, outside(dc), needed).total)
        return tuple((dc, factor) for dc in usable)

    def owners_outside(self, dc: str) -> frozenset[NodeId]:
        return frozenset(name for name, node in self.owners.items() if dc not in (ANY_DC, node.dc))

    def error_kind_of(self, name: NodeId) -> str:
        """Return the kind of error with which polling a member fails, or an empty string."""
        error = self.errors.get(name)
        return error.kind if error else ""

    def peers_not_in_ring(self) -> tuple[NodeId, ...]:
        """Return the nodes that are connected to a member, but have no state in the ring yet."""
        connected = {
            name
            for report in self.reports.values()
            for name, row in report.outbound.items()
            if row.active_connections and not (name in self.gossip and self.gossip[name].status)
        }
        return sort_nodes(connected - self.members)

    def is_down_state_estimated(self, names: Collection[NodeId]) -> bool:
        """Return whether the down state of at least one of the given members is only an estimate.

        The state is an estimate if no node has reported the member as down based on that node's own
        verdict.
        """
        return any(
            all(r.verdicts[name].estimated for r in self.reports.values() if name in r.down_peers)
            for name in names
        )

    def streams(self) -> Iterator[NodePeersAndStream]:
        """Yield a tuple for each stream: the node that reports the stream, the stream's peers, and
        the stream's row.
        """
        for name, report in self.reports.items():
            for peers, row in report.streams:
                yield name, peers, row

    def repaired_since(self, at: TimeUs) -> set[NodeId]:
        """Return the nodes to or from which a repair has finished streaming data after a time."""
        nodes: set[NodeId] = set()
        for name, peers, row in self.streams():
            if row.operation == REPAIR and row.succeeded and to_epoch_us(row.last_updated_at) > at:
                nodes.update((name, *peers))
        return nodes

    def hints_disabled_for(self, name: NodeId) -> bool:
        """Return whether a node is configured to store no hints for the given member."""
        dc = self.owners[name].dc if name in self.owners else None
        topologies = (report.topology for report in self.reports.values())
        return any(not t.stores_hints or dc in t.unhinted_dcs for t in topologies)

    def replacement_of(self, name: NodeId) -> NodeId | None:
        """Return the new node that takes over the tokens of a member, if there is one."""
        if self.gossip_status_of(name) == HIBERNATING and name not in self.withdrawn:
            return name
        old = self.gossip.get(name)
        wanted = (f"{old.address}:{old.port}", f"[{old.address}]:{old.port}") if old else ()
        for candidate in sort_nodes(self.joining):
            status, _, target = (self.gossip[candidate].status_with_port or "").partition(",")
            if status == "BOOT_REPLACE" and target.rpartition("/")[2] in wanted:
                return candidate
        # A finished replacement announces one of its tokens before the nodes' tables list it.
        tokens = {str(token) for token in self.owners[name].tokens} if name in self.owners else ()
        for candidate in sort_nodes(self.gossip.keys() - self.owners.keys()):
            row = self.gossip[candidate]
            status, _, token = (row.status_with_port or "").partition(",")
            if (
                status == "NORMAL"
                and token in tokens
                and old
                and _generation_and_heartbeat(row) > _generation_and_heartbeat(old)
            ):
                return candidate
        return None


def _generation_and_heartbeat(row: GossipRow) -> tuple[int, int]:
    return row.generation or 0, row.heartbeat or 0
