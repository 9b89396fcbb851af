"""The figures of the chart: the time axis, the bound of each stage, and the impact of an incident.

The bounds follow from the nodes' configuration, and a stage that no setting limits has none.
"""

from __future__ import annotations

from collections.abc import Callable
from math import ceil
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.analysis.incidents.model import IncidentStage, StageName
from cluster.config import SECOND, Config
from cluster.membership.suspicion import suspicion_timeout_us
from cluster.values.observed import RecoveryStage
from tui.draw.axis import TimeAxis
from tui.scene import Scene
from tui.screens.panels.forecast import reported_config
from tui.screens.recovery.details import netsplit_side_note
from tui.status.details.metrics import max_gossip_spread_us
from tui.status.state.coverage import most_common_ring
from tui.status.state.incident_accounts import IncidentAccount
from tui.status.state.masters import architecture_of
from tui.status.state.rates import (
    complete_slots,
    counts_saved_writes,
    format_rate,
    saved_and_failed_writes,
)
from tui.status.state.system import engine_info, reports_metric
from tui.view.format import age, counted, format_partitions
from tui.view.memo import IdentityCache
from tui.view.model import MOMENT_US, ClusterSample
from tui.view.series import POLLED_GAP_US, Series, TimeSlots, fill_gaps

SPANS_S: Final = (2, 3, 4, 5, 6, 8, 10, 12, 15, 20, 25, 30, 40, 50, 60, 80, 100, 120, 180, 240, 300)
_GRAPH_COUNTS: Final = IdentityCache[int](2)


def incident_time_axis(incident: IncidentAccount, now: int, x: int, width: int) -> TimeAxis:
    """Return an axis that covers the incident and grows with it."""
    end = incident.ended or now
    elapsed = max(1, end - incident.began)
    if not incident.ended:
        elapsed = elapsed * 21 // 20
    span = next((s for s in SPANS_S if s * 1_000_000 >= elapsed), 0) * 1_000_000
    return TimeAxis(x, max(1, width), incident.began, span or ceil(elapsed / 60e6) * 60_000_000)


def extend_incident_end(
    incident: IncidentAccount, stages_to_cover: tuple[RecoveryStage, ...]
) -> IncidentAccount:
    """Return a copy of the incident whose end time is extended to cover the measured stages.

    The end time is 0 if the incident hasn't ended or if a measured stage is still running.
    """
    if not incident.ended or any(stage.state == "running" for stage in stages_to_cover):
        return replace(incident, ended=0)
    return replace(
        incident, ended=max([incident.ended, *(stage.ended_at for stage in stages_to_cover)])
    )


def stage_time_limits_us(
    config: Config | None, node_count: int, fault_kind: str
) -> dict[StageName, int]:
    """Return the longest time, in microseconds, that the configuration allows for each recovery
    stage.

    - The Silent stage lasts until the next probe and its two timeouts have passed.
    - The Suspect stage lasts for the suspicion timeout. That timeout is shorter after a kill,
      because connections are refused.
    - The Rejoin stage needs a reconnection and a round of gossip.
    - The Anti-entropy stage needs the next exchange and its timeout.
    """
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


def incident_limits_us(scene: Scene, incident: IncidentAccount | None) -> dict[StageName, int]:
    fault = incident.fault if incident else "kill"
    if incident is not None and incident.is_network_wide:
        return {}  # Suspicions recur for as long as the fault lasts.
    limits = stage_time_limits_us(reported_config(scene), len(scene.view.nodes), fault)
    # In a split, each node has its own timeout, so the time of gossip is no bound. The probe
    # period isn't one either, because the next probes can all stay on their own side.
    if incident and (incident.sides or netsplit_side_note(scene, incident, incident.stage("dead"))):
        return {name: us for name, us in limits.items() if name not in ("silent", "dead")}
    return limits


def exceeds_time_limit(scene: Scene, stage: IncidentStage, limit_us: int) -> bool:
    """Return whether a stage has exceeded its time limit."""
    if not limit_us or not stage.began or stage.skipped:
        return False
    return (stage.ended or scene.now) - stage.began > limit_us


class ImpactMetric(NamedTuple):
    """A cluster metric over the course of an incident, such as the number of stored hints."""

    label: str
    series: Series
    figure: str
    role: str
    """Empty unless the figure is a warning."""
    brief: str = ""
    """The graph's extreme value without its unit. Empty if the figure isn't such a value."""
    meaning: str = ""
    """What the graph counts."""


def impact_metrics(
    scene: Scene, axis: TimeAxis, incident: IncidentAccount | None = None
) -> list[ImpactMetric]:
    """Return the metrics that show an incident's impact: degraded partitions, masters, stored hints
    and the write rate. The chart draws them below the recovery stages.
    """
    end = min(axis.began + axis.span_us, scene.now)
    samples = [s for s in scene.view.history if axis.began - MOMENT_US <= s.at <= end and s.served]
    if not samples:
        return []
    # The ring can shrink during the incident, and with it the number of replicas.
    replicas = max(len(sample.served) for sample in samples) - 1
    ring = most_common_ring(scene.view.nodes, scene.now)
    rows: list[ImpactMetric] = []
    split = _netsplit_metrics(scene, axis, samples, incident) if incident is not None else []
    architecture = architecture_of(scene.view)
    # The samples count the replicas of one ring, but each side of a split can have its own.
    has_two_rings = architecture == "masterless" and incident is not None and incident.sides
    is_counted = not has_two_rings or engine_info(scene.view) is not None
    for up in range(replicas - 1, -1, -1) if is_counted else ():

        def count_partitions(sample: ClusterSample, up: int = up) -> float:
            return float(sample.served[up]) if up < len(sample.served) else 0.0

        worst = int(max(map(count_partitions, samples)))
        if worst or (up == replicas - 1 and not split and architecture != "primary"):
            role = "" if not worst else "warn" if 0 < up == replicas - 1 else "bad"
            amount = f"max {format_partitions(ring, worst)}"
            short = " ".join(amount.split()[:2])
            series = _worst_value_series(axis, samples, count_partitions)
            label = f"{up} of {replicas} replicas"
            meaning = f"partitions with {counted(up, 'replica')} up"
            rows.append(ImpactMetric(label, series, amount, role, short, meaning))
    rows += split
    if reports_metric(scene.view, "hints") and architecture == "masterless":
        rows.append(_hints_metric(axis, samples, incident))
    rows += _writes_metrics(scene, axis)
    interval_us = POLLED_GAP_US if engine_info(scene.view) else 2 * MOMENT_US
    if samples[0].at - axis.began > interval_us:  # The history lacks the incident's beginning.
        since = f" from +{age(samples[0].at - axis.began)}"
        return [r._replace(figure=r.brief + since, brief="") if r.brief else r for r in rows]
    return rows


def _writes_metrics(scene: Scene, axis: TimeAxis) -> list[ImpactMetric]:
    """Return the graph of the workload's saved writes, if it has reported any second of the axis."""
    if not counts_saved_writes(scene.view):
        return []
    first = max(axis.began, scene.view.clients.samples[0].at) // SECOND
    after = min(ceil((axis.began + axis.span_us) / SECOND), complete_slots(scene.now).end // SECOND)
    span = TimeSlots(after * SECOND, max(1, after - first), SECOND)
    saved, failed = saved_and_failed_writes(scene.view, span)
    measured = [(rate, at) for rate, at in zip(saved, span.starts, strict=True) if rate is not None]
    if not measured:
        return []
    series: Series = [None] * axis.width
    for rate, began in sorted(measured, reverse=True):  # A shared column shows its lowest rate.
        for column in range(axis.column(began), axis.column(began + SECOND - 1) + 1):
            series[column] = rate
    lowest = f"min {format_rate(min(measured)[0])}"
    figure, role = (f"{lowest}, failures", "warn") if any(failed) else (lowest, "")
    return [ImpactMetric("writes/s", series, figure, role, lowest, "writes that clients saved")]


def _hints_metric(
    axis: TimeAxis, samples: list[ClusterSample], incident: IncidentAccount | None
) -> ImpactMetric:
    """Return the graph of the hints for the failed node, with the count of its stage.

    The cluster's total would contradict that count. It includes the hints for other nodes, and a
    removal turns each hint into one for every new owner. A split has no single failed node.
    """
    if incident is None or incident.sides or incident.is_network_wide:
        series = _worst_value_series(axis, samples, lambda sample: float(sample.hints))
        most = max(sample.hints for sample in samples)
        if incident is not None:
            most = max(most, incident.stage("hints").count)
        meaning = "for any node, on any side" if incident and incident.sides else "for any node"
        return ImpactMetric("all hints", series, f"max {most:,}", "", f"max {most:,}", meaning)

    def count_hints(sample: ClusterSample) -> float:
        if not sample.hints_by_target:
            return float(sample.hints)
        return float(sample.hints_by_target.get(incident.subject, 0))

    series = _worst_value_series(axis, samples, count_hints)
    figure = f"{incident.stage('hints').count:,} stored"
    return ImpactMetric("hints", series, figure, "", meaning=f"writes kept for {incident.subject}")


def _netsplit_metrics(
    scene: Scene, axis: TimeAxis, samples: list[ClusterSample], incident: IncidentAccount
) -> list[ImpactMetric]:
    """Return additional chart rows that show the impact of a network split.

    These rows apply only to clusters that elect a master and replicate every key to all nodes. The
    regular samples count only the side with the most replicas, so the side that is cut off needs
    its own row.
    """
    elects = architecture_of(scene.view) in ("failover", "majority")
    if not incident.sides or not elects:
        return []
    rows: list[ImpactMetric] = []
    cut_off, replicas = len(incident.subjects), len(samples[0].served) - 1
    healed = incident.stage("back").began or incident.ended

    def split_indicator(sample: ClusterSample) -> float:
        return float(incident.began <= sample.at and (not healed or sample.at < healed))

    def count_masters(sample: ClusterSample) -> float:
        terms = scene.view.court.terms
        return float(sum(r.began <= sample.at < (r.ended or sample.at + 1) for r in terms))

    if 2 * cut_off < replicas:
        series = _worst_value_series(axis, samples, split_indicator)
        label, meaning = f"{cut_off} of {replicas} replicas", "on the smaller side"
        rows.append(ImpactMetric(label, series, "cut off", "bad", meaning=meaning))
    if most := int(max(map(count_masters, samples))):
        series = _worst_value_series(axis, samples, count_masters)
        role, meaning = "bad" if most > 1 else "", "nodes that act as master"
        rows.append(ImpactMetric("masters", series, f"max {most}", role, f"max {most}", meaning))
    return rows


def _worst_value_series(
    axis: TimeAxis, samples: list[ClusterSample], value_of: Callable[[ClusterSample], float]
) -> Series:
    """Return the highest value in each column of the axis. A long period without samples is a gap."""
    columns: Series = [None] * axis.width
    for sample in samples:
        column = axis.column(sample.at)
        columns[column] = max(columns[column] or 0.0, value_of(sample))
    end = axis.column(samples[-1].at) + 1
    return fill_gaps(columns[:end], ceil(POLLED_GAP_US * axis.width / axis.span_us)) + columns[end:]


def graph_count(scene: Scene, incident: IncidentAccount | None) -> int:
    """Return the number of graphs that the chart of an incident has."""
    if incident is None:
        return 0
    axis = incident_time_axis(incident, scene.now, 0, 1)
    key = axis, incident.sides
    return _GRAPH_COUNTS.get(
        scene.view.history, key, lambda: len(impact_metrics(scene, axis, incident))
    )
