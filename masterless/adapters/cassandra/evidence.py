"""States what one poll has verified, and what it hasn't. This module does no I/O.

A replica is behind if it hasn't processed its peers' messages (see `delivery`), or if another node
lists hints for it. If only hints show the lag, the replica counts as catching up. The hints that a
stalled node stores for its peers prove nothing, so the state of those peers is unknown.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.observe.polling.checks import quorum_size
from cluster.observe.polling.grouping import sort_nodes
from cluster.util.grammar import joined, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Caveat, Evidence, Replica, Requirement
from cluster.values.observer.observed import SkippedCheck
from masterless.adapters.cassandra.delivery import DeliveryTracker
from masterless.adapters.cassandra.placement import ANY_DC
from masterless.adapters.cassandra.replies import KNOWN_STATUSES, RELEASES, RING_CHANGES
from masterless.adapters.cassandra.state import ClusterState, ConsistencyLevel, KeyspaceGroup
from masterless.adapters.cassandra.streams import operation_name
from masterless.adapters.replication import MEASURING, WINDOW_TEXT

DEFAULT_ROLE: Final = "cassandra"
"""The role that logs in at QUORUM, regardless of `auth_read_consistency_level`."""
_REPAIRED: Final = Caveat(
    "assumption",
    "A replica that receives its messages and has no pending hints is assumed to be current, "
    "because only a repair compares data",
)
_NO_DELIVERY: Final = Caveat(
    "assumption",
    "No node is assumed to be delivering hints, because system_views.thread_pools can't be read",
)
_OTHER_ROLES: Final = Caveat(
    "assumption",
    f"Clients are assumed not to use the role {DEFAULT_ROLE}, which always logs in at QUORUM",
)


def collect_health_evidence(
    state: ClusterState, delivery: DeliveryTracker, user: str = ""
) -> Evidence:
    """Return the evidence of one poll. `user` is the role with which the adapter logs in."""
    members = () if _unknown_versions(state) else sort_nodes(state.members)
    probed = sort_nodes(state.reports.keys() - state.compared.keys())
    usable = sort_nodes(state.owners.keys() - state.down - state.withdrawn)
    replicas = [_node_replica(state, delivery, name) for name in usable]
    requirements: list[Requirement] = []
    caveats = [_REPAIRED]
    if any(report.delivers_hints is None for report in state.reports.values()):
        caveats.append(_NO_DELIVERY)
    for group in state.groups:
        levels = state.levels_to_check(group)
        if levels[0].name == "ONE" and user == DEFAULT_ROLE:
            total = sum(factor for _, factor in group.factors)
            levels.append(ConsistencyLevel("QUORUM", ANY_DC, quorum_size(total)))
        elif levels[0].name == "ONE":
            caveats.append(_OTHER_ROLES)
        requirements += [_keyspace_requirement(state, group, level, replicas) for level in levels]
    requirements += _streaming_requirements(state)
    return Evidence(members, tuple(requirements), probed=probed, caveats=tuple(caveats))


def _node_replica(state: ClusterState, delivery: DeliveryTracker, name: NodeId) -> Replica:
    """Return the state of a running node's data, according to its messages and its hints."""
    if senders := delivery.senders(name, "behind"):
        reason = f"it hasn't processed messages from {joined(senders)} within {WINDOW_TEXT}"
        step = "check its network, its disk and its load"
        return Replica(name, "peer", "behind", reason=reason, next_step=step)
    if holders := [holder for holder, report in state.reports.items() if name in report.hints]:
        if all(delivery.senders(holder, "behind") for holder in holders):
            # A stalled node misses the acknowledgements, and so stores hints for healthy peers.
            reason = f"only the stalled {with_verb(holders, 'holds', 'hold')} hints for it"
            return Replica(name, "peer", "unknown", reason=reason, is_suspect=True)
        reason = f"it has missed writes, for which {with_verb(holders, 'holds', 'hold')} hints"
        return Replica(name, "peer", "behind", reason=reason, is_recovering=True)
    if delivery.senders(name, "unknown"):
        return Replica(name, "peer", "unknown", reason=MEASURING)
    for sender, report in state.reports.items():
        if report.delivers_hints and not report.hints and sender != name:
            reason = f"{sender} is delivering hints, and doesn't report their target"
            return Replica(name, "peer", "unknown", reason=reason, is_suspect=True)
    return Replica(name, "peer", "current")


def _keyspace_requirement(
    state: ClusterState, group: KeyspaceGroup, level: ConsistencyLevel, replicas: list[Replica]
) -> Requirement:
    subject = f"{group.label} at {level.name}{f' in {level.dc}' if level.dc else ''}"
    local = tuple(each for each in replicas if level.dc in (ANY_DC, state.owners[each.node].dc))
    return Requirement(
        "system-data" if group.is_system_auth else "data",
        f"logins ({subject})" if group.is_system_auth else subject,
        tuple(each.node for each in local),
        level.needed,
        group.layout,
        replicas=local,
        merges_reads=True,
    )


def _streaming_requirements(state: ClusterState) -> Iterator[Requirement]:
    """Yield the changes of the ring and the other streams. A change needs all owners until its
    streams show which ones take part.
    """
    streams = {
        (sort_nodes({name, *peers}), operation_name(row))
        for name, peers, row in state.streams()
        if row.active
    }
    operations: dict[str, set[NodeId]] = {}
    for name in sort_nodes(state.members - state.withdrawn):
        if change := RING_CHANGES.get(state.gossip_status_of(name)):
            own = {stream for stream in streams if name in stream[0]}
            partners = {node for nodes, _ in own for node in nodes}
            partners = partners or state.owners.keys() - state.down
            if change != "removal":
                partners.add(name)
            operations[f"the {change} of {name}"] = partners
            streams -= own
    for nodes, operation in sorted(streams):
        operations.setdefault(f"the {operation} streams", set()).update(nodes)
    for subject, needed in operations.items():
        yield Requirement("operation", subject, sort_nodes(needed), len(needed))


def _unknown_versions(state: ClusterState) -> list[str]:
    versions = {report.topology.version for report in state.reports.values()}
    return sorted(version for version in versions if not RELEASES.supports(version))


def skipped_checks(state: ClusterState) -> Iterator[SkippedCheck]:
    """Yield everything that the adapter couldn't read or doesn't know."""
    unread: dict[str, dict[NodeId, set[str]]] = {}
    """The tables that each node couldn't read, by the reason."""
    for name, report in state.reports.items():
        for table, reason in report.unread.items():
            unread.setdefault(reason, {}).setdefault(name, set()).add(table)
    for reason, by_node in sorted(unread.items()):
        tables = sorted({NodeId(table) for tables in by_node.values() for table in tables})
        names = () if by_node.keys() == state.reports.keys() else tuple(by_node)
        short_names = [NodeId(table.partition(".")[2]) for table in tables]
        text = tables[0] if len(tables) == 1 else f"{joined(short_names)} in system_views"
        yield SkippedCheck(text, reason, names, is_lasting=True)
    if state.owners and not any(node.tokens for node in state.owners.values()):
        partitioner = next(iter(state.reports.values())).topology.partitioner
        yield SkippedCheck("the token ranges", f"{partitioner} is not supported", is_lasting=True)
    if unknown := [NodeId(name) for name, factors in state.keyspaces if factors is None]:
        keyspaces = f"{'keyspace' if len(unknown) == 1 else 'keyspaces'} {', '.join(unknown[:5])}"
        yield SkippedCheck(keyspaces, "the replication strategy is not supported", is_lasting=True)
    for version in _unknown_versions(state):
        yield SkippedCheck(
            "the cluster metadata", f"masterless doesn't know Cassandra {version}", is_lasting=True
        )
    for name in sort_nodes(state.members - state.down):
        if (status := state.gossip_status_of(name)) not in KNOWN_STATUSES:
            reason = (
                f'its gossip status "{status}" is unknown' if status else "it has no gossip status"
            )
            yield SkippedCheck(f"the state of {name}", reason)
    statuses = {r.status for *_, r in state.streams() if not (r.active or r.succeeded or r.failed)}
    for status in sorted(statuses):
        yield SkippedCheck("a stream", f'its status "{status}" is unknown')
    if len({view | state.withdrawn for view in state.views}) > 1:
        yield SkippedCheck("which nodes can stop", "the nodes don't all reach the same peers")
