"""Computes how long each recovery stage took in earlier incidents.

An incident is compared with the last `RUNS_MAX` incidents that had the same kind of fault, on any
node. Only stages that completed normally count, not those that were skipped, are still open or
were superseded by the next stage.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from cluster.analysis.incidents.model import ALL_STAGES, Incident, StageName

RUNS_MAX: Final = 8
"""Maximum number of earlier incidents to compare with. A larger number gives steadier statistics
that adapt more slowly.
"""


class StageDurations(Struct, frozen=True):
    """Statistics of one stage's duration in earlier incidents, in microseconds."""

    median_us: int
    """Median duration. For an even count, it is the mean of the two middle values."""
    least_us: int
    most_us: int
    count: int
    """Number of incidents in which the stage completed."""


def earlier_incidents_with_same_fault(
    incidents: Sequence[Incident], incident: Incident
) -> list[Incident]:
    """Return the last `RUNS_MAX` earlier incidents with the same kind of fault, oldest first."""
    same = [i for i in incidents if i.fault == incident.fault and i.began < incident.began]
    return sorted(same, key=lambda i: i.began)[-RUNS_MAX:]


def stage_durations(incidents: Sequence[Incident]) -> dict[StageName, StageDurations]:
    """Return duration statistics for each stage that completed in the given incidents."""
    statistics: dict[StageName, StageDurations] = {}
    for name in ALL_STAGES:
        stages = [run.stage(name) for run in incidents]
        times = sorted(
            stage.ended - stage.began
            for stage in stages
            if stage.began and stage.ended and not stage.skipped and not stage.overtaken
        )
        if times:
            median = (times[(len(times) - 1) // 2] + times[len(times) // 2]) // 2
            statistics[name] = StageDurations(median, times[0], times[-1], len(times))
    return statistics
