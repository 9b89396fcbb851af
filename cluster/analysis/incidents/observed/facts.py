"""The kinds of facts that incidents use, and the function that applies one of them."""

from __future__ import annotations

from typing import Final, get_args

from msgspec.structs import replace

from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.analysis.incidents.observed.fault_facts import (
    add_new_node_to_split_side,
    apply_fault_fact,
    with_earlier_faults,
    with_faults_of_current_process,
)
from cluster.analysis.incidents.observed.node_facts import NodeFactPayload, apply_node_fact
from cluster.facts.envelope import Fact
from cluster.facts.node import FaultHealed, FaultInjected, SnapshotTaken
from cluster.facts.observer import HttpConnectionLost, ProcessObserved

ObservedPayload = (
    NodeFactPayload | FaultInjected | FaultHealed | ProcessObserved | HttpConnectionLost
)
"""The payload types that incident tracking uses. All other facts are ignored."""
OBSERVED_KINDS: Final = frozenset(get_args(ObservedPayload))


def apply_fact_to_cluster(
    cluster: ObservedCluster, fact: Fact, payload: ObservedPayload
) -> ObservedCluster:
    """Apply one event (fact) to the cluster state, and return the new state. An event from an
    earlier boot of its node is ignored.
    """
    if fact.at > cluster.at:
        cluster = cluster.with_time(fact.at)
    cluster = with_faults_of_current_process(cluster, fact)
    match payload:
        case ProcessObserved() | HttpConnectionLost():
            return _apply_reachability_fact(cluster, fact, payload)
        case FaultInjected() | FaultHealed():
            return apply_fault_fact(cluster, fact, payload)
        case SnapshotTaken(link_faults=link_faults) if link_faults:
            cluster = with_earlier_faults(cluster, fact, link_faults)
            return apply_node_fact(add_new_node_to_split_side(cluster, fact), fact, payload)
        case SnapshotTaken(faults=()) if fact.epoch >= cluster.node(fact.node).epoch:
            # The observer can have missed the heal, because a node retains only its latest facts.
            cluster = cluster.without_faults(cluster.faults_reported_by(fact.node))
            return apply_node_fact(add_new_node_to_split_side(cluster, fact), fact, payload)
        case _:
            return apply_node_fact(add_new_node_to_split_side(cluster, fact), fact, payload)


def _apply_reachability_fact(
    cluster: ObservedCluster, fact: Fact, payload: ProcessObserved | HttpConnectionLost
) -> ObservedCluster:
    node = cluster.node(payload.subject)
    match payload:
        case HttpConnectionLost():
            # The process might have exited, and then no fact would ever end its faults.
            own = cluster.faults_reported_by(payload.subject)
            node = replace(node, reachable=False, answered_at=payload.answered)
            node = replace(node, unconfirmed_faults=(*node.unconfirmed_faults, *own))
            return cluster.without_faults(own).with_node(payload.subject, node)
        case ProcessObserved(state="gone"):
            own = [fault for fault in cluster.faults if fault.subject == payload.subject]
            cluster = cluster.without_faults([fault for fault in own if fault.ends_with_process])
            return cluster.with_node(payload.subject, replace(node, present=False))
        case ProcessObserved(state="paused"):
            return cluster.with_node(payload.subject, replace(node, present=False))
        case ProcessObserved(state="starting"):  # The node is live only after its first fact.
            return cluster
        case ProcessObserved():
            since = node.present_since if node.present else fact.at
            node = replace(node, present=True, present_since=since)
            return cluster.with_node(payload.subject, node)
