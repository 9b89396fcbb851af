"""Records in an incident how much data was missing when its recovery stages ended.

The stages end when the nodes have no work left, which is also the case if there was nothing to copy
from. The result is recorded once, so that later faults don't change a finished incident.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.log import IncidentLog
from cluster.analysis.incidents.model import Incident, IncidentStage, StageName
from tui.status.state.assessment import Assessment

_RESTORING_STAGES: Final[tuple[StageName, ...]] = ("rebuilt", "one view")
"""The stages whose end implies that the data is in place."""


def with_missing_data(
    before: IncidentLog, after: IncidentLog, assess_now: Callable[[], Assessment]
) -> IncidentLog:
    """Return the log `after`, with the missing partitions of each stage that has just ended."""
    if after.incidents is before.incidents:
        return after
    unchanged = set(map(id, before.incidents))
    incidents = list(after.incidents)
    for index, incident in enumerate(incidents):
        if id(incident) not in unchanged:
            incidents[index] = _assess_ended_stages(incident, assess_now)
    return replace(after, incidents=tuple(incidents))


def _assess_ended_stages(incident: Incident, assess_now: Callable[[], Assessment]) -> Incident:
    for name in _RESTORING_STAGES:
        stage = incident.stage(name)
        if stage.ended and not stage.overtaken and stage.missing is None:
            stages = list(incident.stages)
            stages[stages.index(stage)] = replace(
                stage, missing=_count_missing(assess_now(), stage)
            )
            incident = replace(incident, stages=tuple(stages))
    return incident


def _count_missing(assessment: Assessment, stage: IncidentStage) -> int:
    """Count the partitions that have no holder on the side where the stage ended."""
    if assessment.is_external or assessment.view.sample is not None:
        return 0  # Only an adapter, or the reports of all nodes, can show that data is missing.
    side = assessment.side_of(stage.witness)
    if side is None:
        return len(assessment.unreachable)
    return sum(not holders for holders in side.holders)
