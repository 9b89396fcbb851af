"""Records in an incident how much data was missing when its recovery stages ended.

The stages end when the nodes have no work left, which is also the case if there was nothing to copy
from. The result is recorded once, so that later faults don't change a finished incident.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.log import IncidentLog
from cluster.analysis.incidents.model import Incident, StageName
from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.observe.state.access import NO_PARTITIONS
from cluster.observe.state.assessment import Assessment
from cluster.protocol.store.access import Partitions
from cluster.values.members import NodeId

_RESTORING_STAGES: Final[tuple[StageName, ...]] = ("rebuilt", "one view")
"""The stages whose end implies that the data is in place."""

MissingFinder = Callable[[NodeId], Partitions | None]
"""Returns the partitions whose data is missing on the side of a node, or None if that is unknown."""


def with_missing_data(
    before: IncidentLog, after: IncidentLog, find_missing: MissingFinder
) -> IncidentLog:
    """Return the log `after`, with the missing partitions of each stage that has just ended."""
    if after.incidents is before.incidents:
        return after
    unchanged = set(map(id, before.incidents))
    incidents = list(after.incidents)
    for index, incident in enumerate(incidents):
        if id(incident) not in unchanged:
            incidents[index] = _assess_ended_stages(incident, after, find_missing)
    return replace(after, incidents=tuple(incidents))


def assessed_as_missing(assessment: Assessment, witness: NodeId) -> Partitions:
    """Return the partitions that have no holder on the side of a node."""
    if assessment.is_external or assessment.view.sample is not None:
        # Only an adapter, or the reports of all nodes, can show that data is missing.
        return NO_PARTITIONS
    side = assessment.side_of(witness)
    if side is None:
        return assessment.unreachable
    return frozenset(partition for partition, holders in enumerate(side.holders) if not holders)


def reported_as_missing(cluster: ObservedCluster, witness: NodeId) -> Partitions | None:
    """Return the partitions that the side of a node reports as started empty, or None if the node
    doesn't report such partitions.

    Unlike an assessment, this needs no ring, which a node's retained history might not include.
    """
    if cluster.node(witness).lost_partitions is None:
        return None
    missing: set[int] = set()
    for name in cluster.live_nodes:
        if not cluster.node(witness).suspects(name):
            for report in cluster.node(name).lost_partitions or ():
                if report.might_be_empty:
                    missing.update(report.partitions)
    return frozenset(missing)


def _assess_ended_stages(
    incident: Incident, log: IncidentLog, find_missing: MissingFinder
) -> Incident:
    for name in _RESTORING_STAGES:
        stage = incident.stage(name)
        if not stage.ended or stage.overtaken or stage.missing is not None:
            continue
        missing = find_missing(stage.witness)
        if missing is None:
            continue
        stages = list(incident.stages)
        stages[stages.index(stage)] = replace(stage, missing=len(missing))
        incident = replace(incident, stages=tuple(stages))
        if name == "one view":
            own = missing & _partitions_at_stake(incident, log.cluster)
            if incident.wiped and not reported_as_missing(log.cluster, stage.witness):
                own = missing  # The nodes that knew the holders have lost their disks too.
            own -= _lost_earlier(incident, log.incidents)
            incident = replace(incident, unrestored=tuple(sorted(own)))
    return incident


def _partitions_at_stake(incident: Incident, cluster: ObservedCluster) -> set[int]:
    """Return the partitions that can be missing because the incident's node had their data."""
    if incident.sides:
        return set()  # A split that has healed keeps no data out of reach.
    partitions = set(incident.stranded)
    for name in cluster.live_nodes:
        for report in cluster.node(name).lost_partitions or ():
            if incident.subject in report.holders:
                partitions.update(report.partitions)
    return partitions


def _lost_earlier(incident: Incident, incidents: Sequence[Incident]) -> set[int]:
    """Return the partitions that the node already lacked when it returned from earlier failures."""
    partitions: set[int] = set()
    if incident.wiped:
        return partitions  # The writes since then are lost too.
    for other in incidents:
        if other.is_failure_of(incident.subject) and other.returned:
            partitions.update(other.unrestored or ())
    return partitions
