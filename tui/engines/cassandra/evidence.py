"""States what one poll has verified, and what it hasn't. This module does no I/O."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.values.evidence import Evidence, Requirement
from cluster.values.members import NodeId
from cluster.values.observed import SkippedCheck
from tui.engines.cassandra.placement import ANY_DC
from tui.engines.cassandra.replies import (
    KNOWN_RELEASES,
    KNOWN_STATUSES,
    RING_CHANGES,
    parse_major_minor,
)
from tui.engines.cassandra.state import ClusterState
from tui.engines.cassandra.streams import operation_name
from tui.engines.grouping import sort_nodes
from tui.view.format import joined


def collect_health_evidence(state: ClusterState) -> Evidence:
    members = () if _unknown_versions(state) else sort_nodes(state.members)
    probed = sort_nodes(state.reports.keys() - state.compared.keys())
    return Evidence(
        members, (*_keyspace_requirements(state), *_streaming_requirements(state)), probed=probed
    )


def _keyspace_requirements(state: ClusterState) -> Iterator[Requirement]:
    usable = sort_nodes(state.owners.keys() - state.down - state.withdrawn)
    for group in state.groups:
        for level, dc, needed in state.levels_to_check(group):
            subject = f"{group.label} at {level}{f' in {dc}' if dc else ''}"
            nodes = tuple(name for name in usable if dc in (ANY_DC, state.owners[name].dc))
            if group.is_system_auth:
                yield Requirement("system-data", f"logins ({subject})", nodes, needed, group.layout)
            else:
                yield Requirement("data", subject, nodes, needed, group.layout)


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
    return sorted(
        version for version in versions if parse_major_minor(version) not in KNOWN_RELEASES
    )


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
        yield SkippedCheck(text, reason, names)
    if state.owners and not any(node.tokens for node in state.owners.values()):
        partitioner = next(iter(state.reports.values())).topology.partitioner
        yield SkippedCheck("the token ranges", f"{partitioner} is not supported")
    if unknown := [NodeId(name) for name, factors in state.keyspaces if factors is None]:
        keyspaces = f"{'keyspace' if len(unknown) == 1 else 'keyspaces'} {', '.join(unknown[:5])}"
        yield SkippedCheck(keyspaces, "the replication strategy is not supported")
    for version in _unknown_versions(state):
        yield SkippedCheck("the cluster metadata", f"masterless doesn't know Cassandra {version}")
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
