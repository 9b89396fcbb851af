"""The evidence that data is lost or out of reach, which the assessment collects."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from msgspec.structs import replace

from cluster.analysis.incidents.stranded import unavailable_partitions
from cluster.observe.state.nodes.agreement import MemberViews, is_live
from cluster.observe.state.nodes.keepers import absent_keepers
from cluster.observe.view.model import ClusterView, NodeView
from cluster.protocol.node_problems import might_have_lost_writes
from cluster.values.members import MemberState, NodeId, natural_sort_key
from cluster.values.snapshot import LostPartitions


def partitions_only_on_failed_nodes(
    view: ClusterView, membership: MemberViews
) -> dict[NodeId, frozenset[int]]:
    """Return the partitions that might lack writes, by the absent node that can have those writes.

    Nodes of earlier releases don't report them, so the observed ring changes are used instead. A
    node that an operator has forgotten is omitted.
    """
    stranded: dict[NodeId, frozenset[int]] = {}
    nodes = [view.nodes[name] for name in membership.observers]
    for report in loss_reports(nodes, "unreachable"):
        for name in awaited_with_data(view, report):
            stranded[name] = stranded.get(name, frozenset()).union(report.partitions)
    if any(node.lost_partitions is not None for node in nodes):
        return stranded
    for incident in view.incidents:
        if not incident.stranded or membership.majority_state(incident.subject) in (
            None,
            MemberState.LEFT,
        ):
            continue
        if partitions := unavailable_partitions(incident, view.incidents):
            stranded[incident.subject] = partitions
    return stranded


def awaited_with_data(view: ClusterView, report: LostPartitions) -> list[NodeId]:
    """Return the awaited nodes of a report, except for those that were wiped. Peers learn of a
    wiped disk only when its node restarts.
    """
    wiped = {fault.subject for fault in view.incident_log.cluster.faults if fault.kind == "wipe"}
    for incident in view.incidents:
        if incident.wiped and not incident.ended and not incident.stage("back").ended:
            wiped.add(incident.subject)
    return [name for name in report.awaited if name not in wiped]


def permanent_losses(view: ClusterView, nodes: Iterable[NodeView]) -> Iterator[LostPartitions]:
    """Yield the nodes' reports of losses that the known disks can't end."""
    for report in loss_reports(nodes):
        is_wiped = report.state == "unreachable" and not awaited_with_data(view, report)
        if report.state == "lost" or is_wiped:
            yield report


def is_loss_certain(view: ClusterView, report: LostPartitions) -> bool:
    """Return whether a report of `permanent_losses` proves that the earlier writes are gone."""
    return replace(report, state="lost", awaited=tuple(awaited_with_data(view, report))).is_certain


def loss_reports(nodes: Iterable[NodeView], state: str | None = None) -> Iterator[LostPartitions]:
    """Yield the nodes' reports of open losses, optionally only those in one state."""
    for node in nodes:
        for report in node.lost_partitions or ():
            if state in (None, report.state):
                yield report


def reported_empty(nodes: Iterable[NodeView]) -> frozenset[int]:
    """Return the partitions of `loss_reports` that might have none of their earlier data."""
    partitions: set[int] = set()
    for report in loss_reports(nodes):
        if report.might_be_empty:
            partitions.update(report.partitions)
    return frozenset(partitions)


def reported_partitions(nodes: Iterable[NodeView], state: str | None = None) -> frozenset[int]:
    """Return the partitions of `loss_reports`."""
    partitions: set[int] = set()
    for report in loss_reports(nodes, state):
        partitions.update(report.partitions)
    return frozenset(partitions)


def has_restarted_empty(node: NodeView, nodes: Mapping[NodeId, NodeView]) -> bool:
    """Return whether a node has lost its data directory, and hasn't met a peer with data since.

    Such a node can't report the loss. If its restart wasn't observed, the evidence is that it knows
    no members, although they remember its earlier process.
    """
    if node.emptied:
        return True
    if node.beliefs or node.engine_info is not None:
        return False
    for peer in nodes.values():
        belief = peer.beliefs.get(node.name)
        if belief is not None and belief.epoch < node.epoch:
            return True
    return False


def is_every_disk_emptied(view: ClusterView) -> bool:
    """Return whether every node that stored data was seen to lose it."""
    nodes = [node for node in view.nodes.values() if not node.departed]
    for node in nodes:
        if node.emptied and node.architecture == "single" and node.rule.leads:
            return True
    return bool(nodes) and all(node.emptied for node in nodes)


def has_forgotten(node: NodeView, peer: NodeView) -> bool:
    """Return whether a node has restarted, and has found other members but not `peer`, which
    remembers the node's earlier process.
    """
    if peer.name in node.beliefs or not node.beliefs:
        return False
    for name in (node.name, *node.beliefs):
        if name in peer.beliefs and peer.beliefs[name].state is MemberState.ALIVE:
            return False  # Gossip will introduce the nodes to each other.
    belief = peer.beliefs.get(node.name)
    return belief is not None and belief.state is not MemberState.LEFT and belief.epoch < node.epoch


def nodes_with_lost_data(view: ClusterView, now: int) -> tuple[NodeId, ...]:
    """Return the nodes that restarted with empty data directories. The result is empty unless so
    many nodes did so that keys might have been lost.
    """
    live = [node for node in view.nodes.values() if is_live(node, now)]
    new = {name for node in live for name in node.new_disks}
    needed = max((node.write_quorum for node in live), default=0)
    unproven = [node.name for node in live if node.unproven]
    if not might_have_lost_writes(new, unproven, needed, awaited=absent_keepers(live)):
        return ()  # Every write still exists on at least one other disk.
    return tuple(sorted(new, key=natural_sort_key))


def write_audit_ran_before_recovery(view: ClusterView) -> bool:
    """Return whether the last check for lost writes ran before the cluster had recovered from a
    failure.

    If so, the writes that it couldn't read might still exist. A write that fallback nodes accepted
    is readable everywhere only after hinted handoff.
    """
    if any(node.architecture != "masterless" for node in view.nodes.values()):
        return False  # Without hints, an unreadable write is lost.
    return any(not i.ended or i.ended >= view.audited_at for i in view.incidents)
