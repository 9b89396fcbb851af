"""Determines which incidents a fact can affect.

In a large cluster, that is rarely more than one, and applying the rules to all open incidents after
each fact would be too slow when hundreds of members join and fail. An incident is idle if the last
evaluation didn't change it. It stays idle until an input of one of its stages changes.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.analysis.incidents.model import (
    Incident,
)
from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.analysis.incidents.observed.node import ObservedNode
from cluster.analysis.incidents.update import UNNOTICED_US, clear_wait_reason
from cluster.facts.envelope import Fact
from cluster.facts.node import (
    HintsDelivered,
    HintStored,
    MemberChanged,
    MetricsReported,
    ProbeMissed,
    SuspicionConfirmed,
    SuspicionRaised,
)
from cluster.values.members import NodeId


class AffectedIncidents(NamedTuple):
    """The set of incidents that one event (fact) can affect."""

    all: bool = False
    subjects: frozenset[NodeId] = frozenset()
    reports: bool = False
    """Whether the fact affects incidents that are waiting for new reports."""
    views: bool = False
    """Whether the fact affects incidents that are waiting for the nodes to agree on the members."""
    before: int = 0
    """Time of the previous fact, in microseconds."""

    def includes(self, incident: Incident) -> bool:
        """Return whether a new event can affect this incident. If so, the incident's stages must be
        evaluated again.
        """
        if self.all or incident.is_network_wide or incident.subject in self.subjects:
            return True
        if incident.sides and (self.reports or not self.subjects.isdisjoint(incident.subjects)):
            return True
        back, rebuilt = incident.stage("back"), incident.stage("rebuilt")
        if rebuilt.witness in self.subjects and rebuilt.open:
            return True
        if back.open:  # After `UNNOTICED_US`, the stage ends as undetected.
            return self.before < back.began + UNNOTICED_US
        if self.views and incident.stage("one view").open:
            return True
        return self.reports and _waits_for_status_reports(incident)


EVERY_INCIDENT: Final = AffectedIncidents(all=True)


def affected_incidents(
    before: ObservedCluster, after: ObservedCluster, fact: Fact
) -> AffectedIncidents:
    """Return the set of incidents that an event (fact) can affect. `before` and `after` are the
    cluster states before and after the event.
    """
    if after.live_nodes is not before.live_nodes or after.faults is not before.faults:
        return EVERY_INCIDENT
    old, new = before.node(fact.node), after.node(fact.node)
    if new.epoch != old.epoch:
        return EVERY_INCIDENT
    at = before.at
    match fact.payload:
        case MemberChanged(record=record):
            return AffectedIncidents(subjects=frozenset((record.name, fact.node)), before=at)
        case SuspicionRaised(subject=subject) | SuspicionConfirmed(subject=subject):
            return AffectedIncidents(subjects=frozenset((subject, fact.node)), before=at)
        case ProbeMissed(target=target) | HintStored(target=target) | HintsDelivered(target=target):
            return AffectedIncidents(subjects=frozenset((target, fact.node)), before=at)
        case MetricsReported(hints=hints) if _same_recovery_progress(old, new):
            views = _count_distinct_member_lists(after)
            same = old.view == new.view or (
                views > 1 and _count_distinct_member_lists(before) == views
            )
            # A periodic report can be the first to include the time of the oldest hint.
            subjects = frozenset((fact.node, *[depth.target for depth in hints]))
            return AffectedIncidents(
                subjects=subjects, reports=True, views=not same or views <= 1, before=at
            )
        case _:
            return EVERY_INCIDENT


def has_progressed(old: Incident, new: Incident) -> bool:
    """Return whether an incident has made progress between two versions, `old` and `new`. If so,
    its stages must be evaluated again.

    Changes to what a stage is waiting for are ignored, because they are only displayed.
    """
    if old is new:
        return False
    if replace(new, stages=old.stages) != old or len(new.stages) != len(old.stages):
        return True
    pairs = zip(old.stages, new.stages, strict=True)
    return any(a is not b and clear_wait_reason(a) != clear_wait_reason(b) for a, b in pairs)


def _same_recovery_progress(old: ObservedNode, new: ObservedNode) -> bool:
    """Return whether two status reports from a node show the same recovery progress. The comparison
    covers hints, pending partitions, the ring and Merkle tree comparisons.
    """
    return (
        old.hints == new.hints
        and old.pending_partitions == new.pending_partitions
        and old.ring == new.ring
        and old.trees == new.trees
        and old.lost_partitions == new.lost_partitions
        and old.copies_master == new.copies_master
    )


def _count_distinct_member_lists(cluster: ObservedCluster) -> int:
    """Return the number of distinct membership views among the live nodes."""
    return len({cluster.nodes[name].view for name in cluster.live_nodes})


def _waits_for_status_reports(incident: Incident) -> bool:
    if incident.stage("rebuilt").open:
        return True
    settled = incident.stage("returned").settled and incident.stage("trees clean").settled
    return bool(incident.stage("back").ended) and not settled
