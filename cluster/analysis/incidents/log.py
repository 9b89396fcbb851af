"""The incidents of a cluster, which each fact can open, advance and close.

`opening` decides when an incident opens, and `stages` defines the progress within one incident. This
module applies both to each fact. It skips the incidents that are outside the fact's `scope`, and
discards those that turn out to be `false_reports`.

To use a new kind of fact in incidents:

1. In the package `observed`, add it to `NodeFactPayload` or `ObservedPayload`, and apply it to the
   `ObservedCluster` in `apply_node_fact` or `apply_fact_to_cluster`.

2. In `scope.affected_incidents`, specify which incidents it can affect. By default, a fact affects
   all incidents, which is correct but slow for frequent facts.

3. Read it in a rule in `stages`, or in `milestones.with_updated_milestones`.

4. If it can open an incident, handle it in `opening.open_incidents`.
"""

from __future__ import annotations

from collections.abc import Iterable
from operator import is_
from typing import Final, cast, get_args

from msgspec import Struct, field
from msgspec.structs import replace

from cluster.analysis.incidents.false_reports import (
    MembersWithOpenIncident,
    members_with_open_incident,
    without_false_positives,
)
from cluster.analysis.incidents.model import (
    Incident,
    StageName,
    open_network_incident,
)
from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.analysis.incidents.observed.facts import (
    OBSERVED_KINDS,
    ObservedPayload,
    apply_fact_to_cluster,
)
from cluster.analysis.incidents.observed.masters import ElectionPayload, apply_election_fact
from cluster.analysis.incidents.observed.node import ObservedNode
from cluster.analysis.incidents.opening import open_incidents
from cluster.analysis.incidents.scope import affected_incidents, has_progressed
from cluster.analysis.incidents.split_stages import with_merge_conflict
from cluster.analysis.incidents.stages import advance_incident_stages
from cluster.analysis.incidents.stranded import with_unavailable_partitions
from cluster.config import INTERACTIVE
from cluster.facts.envelope import Fact
from cluster.facts.node import (
    MetricsReported,
    NameWon,
    RingChanged,
    SiblingsKept,
    SnapshotTaken,
    WritesDiscarded,
)
from cluster.values.members import NodeId

INCIDENTS_MAX: Final = 50
LOGGED_KINDS: Final = OBSERVED_KINDS | {
    SiblingsKept,
    NameWon,
    WritesDiscarded,
    *get_args(ElectionPayload),
}
"""The payload types that can change the log."""
REEVALUATE_INTERVAL_US: Final = 250_000
"""Minimum interval in microseconds between rule evaluations for periodic reports that contain no
changes. Such a report can only reveal that a node has been silent for too long.
"""


class IncidentLog(Struct, frozen=True):
    """All incidents, oldest first, and the cluster state from which they are derived."""

    incidents: tuple[Incident, ...] = ()
    cluster: ObservedCluster = field(name="lives", default=ObservedCluster())
    looked: int = 0
    """Time at which the rules were last applied to all open incidents, in microseconds."""
    restless: frozenset[NodeId] = frozenset()
    """Subjects of the incidents that the last fact changed. The next fact might change them again.
    """
    weights: MembersWithOpenIncident = MembersWithOpenIncident()
    """The members that had open incidents when incidents were last checked for false failure
    reports.
    """

    @property
    def network_fault(self) -> Incident | None:
        """The incident about a fault of every link, until that fault ends."""
        incident = open_network_incident(self.incidents)
        return None if incident is None or incident.stage("back").began else incident

    def open_for(self, subject: NodeId) -> Incident | None:
        """Return the latest open incident in which a node failed or was cut off."""
        latest_first = reversed(self.incidents)
        return next((i for i in latest_first if not i.ended and subject in i.subjects), None)


def log_before_history(facts: Iterable[Fact]) -> IncidentLog:
    """Return the empty log to which the nodes' retained facts are applied. Their stages depend on
    the architecture, which only the snapshots at the end of a history report.
    """
    for fact in facts:
        if isinstance(fact.payload, SnapshotTaken):
            return IncidentLog(cluster=ObservedCluster(architecture=fact.payload.architecture))
    return IncidentLog()


def update_incident_log(log: IncidentLog, fact: Fact) -> IncidentLog:
    """Apply one event (fact) to the incident log, and return the new log. Incidents that the event
    can't affect are skipped, which doesn't change the result.
    """
    payload = fact.payload
    if isinstance(payload, SiblingsKept | NameWon):
        return replace(log, incidents=tuple(with_merge_conflict(i, payload) for i in log.incidents))
    if isinstance(payload, WritesDiscarded):
        if log.cluster.node(fact.node).architecture == "majority":
            return log  # An elected master discards only writes that it never acknowledged.
        return replace(
            log, incidents=_with_discarded_writes(log.incidents, fact.node, payload.count)
        )
    if type(payload) in OBSERVED_KINDS:
        cluster = apply_fact_to_cluster(log.cluster, fact, cast("ObservedPayload", payload))
    elif isinstance(payload, ElectionPayload) and log.cluster.node(fact.node).elected is not None:
        cluster = apply_election_fact(log.cluster, fact, payload)
    else:
        return log
    if isinstance(payload, RingChanged):
        incidents = with_unavailable_partitions(log.incidents, log.cluster, fact.node, payload.ring)
    else:
        incidents = open_incidents(log.incidents, cluster, fact)
    if isinstance(payload, MetricsReported) and payload.held_timers:
        incidents = tuple(
            _with_held_stage(each, payload.held_timers, fact.at) for each in incidents
        )
    return _advance_open_incidents(log, incidents, cluster, fact)


def _with_held_stage(incident: Incident, timers: tuple[str, ...], now: int) -> Incident:
    """Record the stage of an open incident that is waiting for one of the held timers."""
    if incident.ended:
        return incident
    # Only a demo with this profile holds timers.
    is_overdue = 0 < incident.stage("dead").began < now - INTERACTIVE.membership.evict_after_us
    held: StageName
    if "anti-entropy" in timers and incident.stage("trees clean").open:
        held = "trees clean"
    elif "removal" in timers and is_overdue and not incident.removed:
        held = "rebuilt"
    else:
        return incident
    if held in incident.held_stages:
        return incident
    return replace(incident, held_stages=(*incident.held_stages, held))


def _advance_open_incidents(
    log: IncidentLog, incidents: tuple[Incident, ...], cluster: ObservedCluster, fact: Fact
) -> IncidentLog:
    """Return the log that follows `log`. `incidents` and `cluster` already include the fact."""
    if all(incident.ended for incident in incidents):
        return IncidentLog(incidents[-INCIDENTS_MAX:], cluster, log.looked)
    is_routine = _is_routine_report(log, cluster, fact)
    evaluated_at = log.looked if is_routine else fact.at
    due = _subjects_to_evaluate(log, incidents, cluster, fact)
    checked_members = log.weights
    if not due and members_with_open_incident(incidents) == checked_members:
        kept = incidents[-INCIDENTS_MAX:]
        return IncidentLog(kept, cluster, evaluated_at, frozenset(), checked_members)

    advanced: list[Incident] = []
    due_again: set[NodeId] = set()
    for incident in incidents:
        if incident.ended or incident.subject not in due:
            advanced.append(incident)
            continue
        # The report of a polled subject shows that it still responds.
        is_from_subject = incident.subject == fact.node and cluster.node(fact.node).external
        is_needed = not is_routine or is_from_subject or _needs_every_status_report(incident)
        if not is_needed:
            advanced.append(incident)
            continue
        advanced.append(advance_incident_stages(incident, cluster, fact))
        if has_progressed(incident, advanced[-1]):
            due_again.add(incident.subject)

    kept = tuple(advanced)
    if is_routine:
        due_again |= due  # The incidents that were skipped are evaluated with the next fact.
    else:
        checked_members = members_with_open_incident(kept)
        if checked_members != log.weights:
            due = {incident.subject for incident in kept}
        kept = without_false_positives(kept, due, checked_members, cluster)
    if len(kept) == len(incidents) and all(map(is_, kept, incidents)):
        kept = incidents  # Callers skip their own work if they get the same object.
    return IncidentLog(
        kept[-INCIDENTS_MAX:], cluster, evaluated_at, frozenset(due_again), checked_members
    )


def _is_routine_report(log: IncidentLog, cluster: ObservedCluster, fact: Fact) -> bool:
    """Return whether a fact is a status report without changes, soon after the last evaluation."""
    if not isinstance(fact.payload, MetricsReported):
        return False
    if fact.at >= log.looked + REEVALUATE_INTERVAL_US:
        return False
    return not _node_state_changed(log.cluster.node(fact.node), cluster.node(fact.node))


def _subjects_to_evaluate(
    log: IncidentLog, incidents: tuple[Incident, ...], cluster: ObservedCluster, fact: Fact
) -> set[NodeId]:
    """Return the subjects of the open incidents that are new, that the previous fact changed, or
    that this fact can affect.
    """
    scope = affected_incidents(log.cluster, cluster, fact)
    open_ = [incident for incident in incidents if not incident.ended]
    subjects = {i.subject for i in open_ if i.subject in log.restless or scope.includes(i)}
    if incidents is not log.incidents:
        known = set(map(id, log.incidents))
        subjects.update(i.subject for i in open_ if id(i) not in known)
    return subjects


def _with_discarded_writes(
    incidents: tuple[Incident, ...], node: NodeId, count: int
) -> tuple[Incident, ...]:
    """Add the writes that a node discarded to the latest incident that involved it or, failing that,
    to the latest one. A slow node can report them after the incident has ended.
    """
    returned = [incident for incident in incidents if incident.stage("back").began]
    involved = [each for each in returned if node in each.subjects or each.sides]
    if not returned:
        return incidents
    cause = (involved or returned)[-1]
    updated = replace(cause, discarded=cause.discarded + count)
    return tuple(updated if incident is cause else incident for incident in incidents)


def _node_state_changed(before: ObservedNode, after: ObservedNode) -> bool:
    """Return whether a node's state changed in a way that can affect an incident. For example, the
    node's hints or its view of the membership may have changed.
    """
    return (
        before.hints != after.hints
        or before.pending_partitions != after.pending_partitions
        or before.view != after.view
        or before.ring != after.ring
        or before.epoch != after.epoch
        or before.reachable != after.reachable
    )


def _needs_every_status_report(incident: Incident) -> bool:
    """Return whether the incident must be updated every time that a node sends its periodic status
    report. This is necessary while one of the incident's stages is waiting for new reports.
    """
    return bool(incident.stage("back").began) or incident.stage("rebuilt").open
