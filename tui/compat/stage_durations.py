"""The old figures of a stage: its duration in earlier incidents, and its time limit."""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil, log
from typing import Final

from msgspec import Struct

from cluster.analysis.incidents.model import ALL_STAGES, Incident, StageName
from cluster.config import Config, MembershipConfig
from cluster.membership.suspicion import suspicion_timeout_us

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


def max_gossip_spread_us(node_count: int, config: MembershipConfig) -> int:
    """Return the time in microseconds for gossip to reach all nodes at full fanout, plus a margin
    of two rounds.
    """
    rounds = ceil(log(max(2, node_count)) / log(config.gossip_fanout + 1)) + 2
    return rounds * config.gossip_period_us


def stage_time_limits_us(
    config: Config | None, node_count: int, fault_kind: str
) -> dict[StageName, int]:
    """Return the longest time, in microseconds, that the configuration allows for each stage."""
    if config is None:
        return {}
    m = config.membership
    spread = max_gossip_spread_us(node_count, m)
    evidence = "refused" if fault_kind == "kill" else "silent"
    timeout = suspicion_timeout_us(m, evidence, 0, max(0, node_count - 2), node_count)
    return {
        "silent": m.probe_period_us + 2 * m.probe_timeout_us,
        "suspected": timeout + m.gossip_period_us,
        "dead": spread,
        "back": m.reconnect_period_us + spread,
        "trees clean": config.repair.exchange_period_us + config.repair.exchange_timeout_us,
        "one view": m.push_pull_period_us,
    }
