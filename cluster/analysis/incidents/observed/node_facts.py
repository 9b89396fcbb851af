"""Applies the facts that a node reports about its own state."""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.analysis.incidents.observed.masters import (
    ELECTING,
    count_partitions_per_master,
    find_replacement_masters,
)
from cluster.analysis.incidents.observed.node import (
    ObservedNode,
    PeerStatus,
    accused_in,
    with_progress_step,
)
from cluster.analysis.incidents.observed.opinions import (
    affected_member,
    apply_member_update,
    apply_missed_probe,
    member_state,
)
from cluster.analysis.incidents.progress import missed_reports
from cluster.facts.envelope import Fact
from cluster.facts.node import (
    HintsDelivered,
    HintStored,
    MemberChanged,
    MetricsReported,
    NodeStarted,
    NodeStopped,
    PartitionFilled,
    ProbeMissed,
    RingChanged,
    SnapshotTaken,
    SuspicionConfirmed,
    SuspicionRaised,
)
from cluster.values.members import NodeId
from cluster.values.snapshot import FollowedMaster, RingTable

NodeFactPayload = (
    NodeStarted
    | NodeStopped
    | SnapshotTaken
    | MetricsReported
    | MemberChanged
    | SuspicionRaised
    | SuspicionConfirmed
    | ProbeMissed
    | RingChanged
    | PartitionFilled
    | HintStored
    | HintsDelivered
)


def apply_node_fact(
    cluster: ObservedCluster, fact: Fact, payload: NodeFactPayload
) -> ObservedCluster:
    node = cluster.node(fact.node)
    if fact.epoch < node.epoch:
        return cluster
    about = affected_member(payload) if fact.epoch == node.epoch else None
    if fact.epoch > node.epoch:
        node = ObservedNode(
            epoch=fact.epoch,
            started_at=fact.at,
            present_since=node.present_since,
            architecture=cluster.architecture,
        )
    node = replace(_with_reporting_gaps(node, fact), at=max(node.at, fact.at), reachable=True)
    match payload:
        case NodeStarted():
            elected = FollowedMaster() if node.architecture in ELECTING else None
            node = replace(node, started_at=fact.at, elected=elected)
        case NodeStopped():
            node = replace(node, departed=True)
        case MetricsReported():
            node = replace(
                node,
                last_heard=payload.last_contact,
                hints={d.target: d.count for d in payload.hints},
                pending_partitions=payload.receiving,
                view=payload.view,
                ring=payload.ring,
                reported_at=fact.at,
                report_period_us=min(
                    payload.interval_us, node.report_period_us or payload.interval_us
                ),
                trees=payload.trees,
                copies_master=node.architecture == "failover" and "survey" in payload.sent,
                lost_partitions=payload.lost_partitions,
                links=node.links.after_report(payload, fact.at),
            )
        case SnapshotTaken():
            node = _apply_snapshot(node, fact, payload)
        case RingChanged():
            node = _apply_ring_change(node, payload)
        case PartitionFilled():
            lost = payload.lost_partitions or node.lost_partitions
            node = replace(node, pending_partitions=payload.remaining, lost_partitions=lost)
        case HintStored() | HintsDelivered():
            depth = payload.depth if isinstance(payload, HintStored) else payload.remaining
            node = replace(node, hints={**node.hints, payload.target: depth})
        case ProbeMissed():
            node = apply_missed_probe(node, fact, payload, cluster.faults)
        case MemberChanged() | SuspicionRaised() | SuspicionConfirmed():
            return cluster.with_node(fact.node, apply_member_update(node, fact, payload), about)
    return cluster.with_node(fact.node, with_progress_step(node))


def _with_reporting_gaps(node: ObservedNode, fact: Fact) -> ObservedNode:
    """Record the status reports that the node skipped before a fact, or that the observer missed."""
    if node.external:
        return node
    if isinstance(fact.payload, MetricsReported) and not node.reported_at:
        missed = missed_reports(node.started_at, fact.at, fact.payload.interval_us)
        return replace(node, steps=missed or node.steps)
    if 0 < 2 * node.report_period_us < fact.at - node.at:
        return replace(node, silence=(node.at, fact.at))
    return node


def _apply_snapshot(node: ObservedNode, fact: Fact, payload: SnapshotTaken) -> ObservedNode:
    peers = [member for member in payload.members if member.record.name != fact.node]
    opinions: dict[NodeId, PeerStatus] = {}
    for peer in peers:
        record, old = peer.record, node.opinions.get(peer.record.name)
        new = PeerStatus(
            member_state(record), record.epoch, peer.since or fact.at, 0, record.accuser
        )
        opinions[record.name] = old if old is not None and old[:2] == new[:2] else new
    is_fixed = payload.architecture in ("single", "primary")
    elects = payload.architecture in ELECTING and payload.engine_info is None
    return replace(
        node.with_heals(payload.healed_faults),
        elected=payload.followed_master if elects else None,
        ring_members=payload.ring.members,
        replica_counts=_updated_replica_counts(node, payload.ring),
        architecture=payload.architecture,
        fixed_master=payload.followed_master.master if is_fixed else NodeId(""),
        external=payload.engine_info is not None,
        started_at=payload.started_at or node.started_at,
        links=node.links.after_snapshot(payload.links) if payload.links else node.links,
        opinions=opinions,
        accused=accused_in(opinions),
        last_heard={peer.record.name: peer.last_contact for peer in peers},
        hints={depth.target: depth.count for depth in payload.hints},
        pending_partitions=len(payload.receiving),
        ring=payload.ring.digest,
        table=payload.ring if payload.ring.led else None,
        assignment=None if payload.ring.led else payload.ring,
        led_partitions=count_partitions_per_master(payload.ring) if payload.ring.led else {},
    )


def _updated_replica_counts(node: ObservedNode, ring: RingTable) -> dict[NodeId, int]:
    if ring.led or (ring.digest == node.ring and node.replica_counts):
        return node.replica_counts
    counts = Counter(ring.members[owner] for owners in ring.owners for owner in owners)
    # A dead member inherits replicas from one that is removed first, but never stores them.
    failed = {name: count for name, count in node.replica_counts.items() if node.suspects(name)}
    return {**node.replica_counts, **counts, **failed}


def _apply_ring_change(node: ObservedNode, payload: RingChanged) -> ObservedNode:
    ring = payload.ring
    pending = node.pending_partitions + payload.gained
    node = replace(node, replica_counts=_updated_replica_counts(node, ring))
    node = replace(node, ring=ring.digest, ring_members=ring.members, pending_partitions=pending)
    if not ring.led:
        return replace(node, assignment=ring)
    successors = {**node.successors, **find_replacement_masters(node.table, ring)}
    return replace(
        node, table=ring, led_partitions=count_partitions_per_master(ring), successors=successors
    )
