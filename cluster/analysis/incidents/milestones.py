"""Record the milestones of an incident, such as its first missed probe."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.analysis.incidents.model import (
    Incident,
    Milestone,
    MilestoneName,
)
from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.config import TimeUs
from cluster.facts.envelope import Fact, FactId
from cluster.facts.node import (
    FaultInjected,
    HintStored,
    MetricsReported,
    ProbeMissed,
    SuspicionConfirmed,
)
from cluster.values.members import NodeId


def with_updated_milestones(incident: Incident, cluster: ObservedCluster, fact: Fact) -> Incident:
    """Return the incident with updated milestones. A milestone is a notable moment, such as the
    first missed probe.

    The milestones come from this fact and from events before the incident was opened. Facts from
    different nodes can arrive slightly out of order, so an earlier time replaces a later one.
    """
    payload = fact.payload
    incident = _record_fault(incident, cluster)
    match payload:
        case MetricsReported():
            return _record_first_hint_time(incident, fact, payload)
        case HintStored() if payload.target == incident.subject:
            return _record_milestone(incident, "fallback write", fact.at, fact.id, fact.causes)
        case FaultInjected(kind="wipe", subject=name) if cluster.node(name).hints.get(
            incident.subject
        ):
            erased = name, cluster.node(name).epoch, cluster.node(name).hints[incident.subject]
            return replace(incident, erased_hints=(*incident.erased_hints, erased))
        case SuspicionConfirmed() if payload.subject == incident.subject:
            incident = _record_milestone(incident, "confirmed", fact.at, fact.id, fact.causes)
            return _increase_milestone_count_to(incident, "confirmed", payload.confirmations)
        case ProbeMissed() if payload.target == incident.subject:
            known = incident.milestone("missed probe").count
            return _increase_milestone_count_to(
                _record_missed_probes(incident, cluster), "missed probe", known + 1
            )
        case _:
            if incident.milestone("missed probe").at:
                return incident
            return _record_missed_probes(incident, cluster)


def _record_fault(incident: Incident, cluster: ObservedCluster) -> Incident:
    if not incident.fault or incident.milestone("fault").at:
        return incident
    fault = cluster.fault_on(incident.subject)
    if fault is None or fault.kind != incident.fault:
        return incident
    return _record_milestone(incident, "fault", fault.at, fault.id)


def _record_missed_probes(incident: Incident, cluster: ObservedCluster) -> Incident:
    """Store the time of the failed member's first missed probe in the incident. All probes since
    the incident began are considered, including those before the first suspicion.
    """
    for miss in cluster.missed_probes(incident.subject):
        if miss.at >= incident.began:
            incident = _record_milestone(incident, "missed probe", miss.at, miss.id)
            incident = _increase_milestone_count_to(incident, "missed probe", 1)
    return incident


def _record_first_hint_time(incident: Incident, fact: Fact, metrics: MetricsReported) -> Incident:
    """Record in the incident when the first write for the failed member was stored on a fallback
    node.

    The time comes from the oldest hint in a node's periodic report, because nodes don't emit an
    event for every hint.
    """
    for depth in metrics.hints:
        if depth.target == incident.subject and depth.count:
            if depth.oldest_at < incident.began:
                return incident  # The hint is left over from an earlier failure.
            return _record_milestone(incident, "fallback write", depth.oldest_at, fact.id)
    return incident


def _record_milestone(
    incident: Incident,
    name: MilestoneName,
    at: TimeUs,
    cause: FactId,
    further_causes: tuple[FactId, ...] = (),
) -> Incident:
    old = incident.milestone(name)
    if old.at and old.at <= at:
        return incident
    witness = NodeId(cause.node)
    return _with_milestone(
        incident, replace(old, at=at, witness=witness, causes=(cause, *further_causes[:1]))
    )


def _increase_milestone_count_to(incident: Incident, name: MilestoneName, count: int) -> Incident:
    old = incident.milestone(name)
    if not old.at or count <= old.count:
        return incident
    return _with_milestone(incident, replace(old, count=count))


def _with_milestone(incident: Incident, new: Milestone) -> Incident:
    changed = tuple(
        new if milestone.name == new.name else milestone for milestone in incident.milestones
    )
    return replace(incident, milestones=changed)
