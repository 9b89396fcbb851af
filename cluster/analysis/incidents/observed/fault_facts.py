"""Updates the injected faults that are in effect."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.analysis.incidents.observed.faults import ActiveFault
from cluster.facts.envelope import Fact
from cluster.facts.node import FaultHealed, FaultInjected, SnapshotTaken
from cluster.values.faults import FAULTS, FaultKind
from cluster.values.members import NOBODY

FAULTS_MAX: Final = 512


def apply_fault_fact(
    cluster: ObservedCluster, fact: Fact, payload: FaultInjected | FaultHealed
) -> ObservedCluster:
    """Record the start or the end of an injected fault."""
    match payload:
        case FaultInjected() | FaultHealed() if FAULTS[payload.kind].affects_host:
            same = payload.kind, payload.subject
            kept = [each for each in cluster.host_faults if (each.kind, each.subject) != same]
            if isinstance(payload, FaultInjected):
                amount = dict(payload.amounts).get(NOBODY, 0)
                kept.append(ActiveFault(*same, (), fact.at, fact.id, amount=amount))
            elif (node := cluster.nodes.get(payload.subject)) is not None:
                healed = {**node.healed_faults, payload.kind: fact.at}
                cluster = cluster.with_node(payload.subject, replace(node, healed_faults=healed))
            return cluster.with_host_faults(tuple(kept))
        case FaultInjected() if not FAULTS[payload.kind].makes_unresponsive:
            return cluster  # A corrupt record can't make a node unresponsive.
        case FaultInjected():
            fault = ActiveFault(
                payload.kind, payload.subject, payload.peers, fact.at, fact.id, payload.direction
            )
            return cluster.with_faults((*cluster.faults, fault)[-FAULTS_MAX:])
        case FaultHealed():
            if fact.node == payload.subject and fact.node in cluster.nodes:
                node = cluster.node(fact.node).with_heals({payload.kind: fact.at})
                cluster = cluster.with_node(fact.node, node)
            return cluster.after_heal(payload, fact.at)


def with_faults_of_current_process(cluster: ObservedCluster, fact: Fact) -> ObservedCluster:
    """Keep only the faults of the process that reported a fact, because they are in its memory."""
    node = cluster.node(fact.node)
    if fact.epoch > node.epoch and cluster.faults:
        own = cluster.faults_reported_by(fact.node)
        return cluster.without_faults([fault for fault in own if fault.id.epoch < fact.epoch])
    if fact.epoch == node.epoch and node.unconfirmed_faults:
        faults = sorted((*cluster.faults, *node.unconfirmed_faults), key=lambda fault: fault.at)
        cluster = cluster.with_faults(tuple(faults[-FAULTS_MAX:]))
        return cluster.with_node(fact.node, replace(node, unconfirmed_faults=()))
    return cluster


def with_earlier_faults(
    cluster: ObservedCluster, fact: Fact, began_at: Mapping[FaultKind, int]
) -> ObservedCluster:
    """Add the faults of a node that were injected before the observer connected."""
    known = {fault.kind for fault in cluster.faults if fault.subject == fact.node}
    earlier = (
        ActiveFault(kind, fact.node, (), at, fact.id)
        for kind, at in began_at.items()
        if kind not in known
    )
    return cluster.with_faults((*cluster.faults, *earlier)[-FAULTS_MAX:])


def add_new_node_to_split_side(cluster: ObservedCluster, fact: Fact) -> ObservedCluster:
    """Add a node that starts during a partition to the side that the fault lists as its peers."""
    name, payload = fact.node, fact.payload
    if not cluster.faults or cluster.node(name).epoch:
        return cluster
    started_at = payload.started_at if isinstance(payload, SnapshotTaken) else fact.at
    return cluster.with_faults(
        tuple(
            replace(fault, peers=(*fault.peers, name))
            if fault.kind == "partition"
            and fault.at <= started_at
            and name not in (fault.subject, *fault.peers)
            else fault
            for fault in cluster.faults
        )
    )
