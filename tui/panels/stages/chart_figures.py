"""The figures of the chart: the time axis, and the impact of an incident."""

from __future__ import annotations

from collections.abc import Callable
from math import ceil
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.connection import observed_until
from cluster.observe.state.rates import (
    complete_slots,
    counts_saved_writes,
    format_rate,
    saved_and_failed_writes,
)
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import MOMENT_US, ClusterSample
from cluster.observe.view.ring_shares import format_partitions
from cluster.observe.view.series import POLLED_GAP_US, Series, TimeSlots, fill_gaps
from cluster.util.grammar import counted
from cluster.util.memo import IdentityCache
from cluster.values.observer.observed import RecoveryStage
from tui.draw.axis import TimeAxis
from tui.scene import Scene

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


class ImpactMetric(NamedTuple):
    """A cluster metric over the course of an incident, such as the write rate."""

    label: str
    series: Series
    figure: str
    role: str
    """Empty unless the figure is a warning."""
    meaning: str = ""
    """What the graph counts."""


def impact_metrics(
    scene: Scene, axis: TimeAxis, incident: IncidentAccount | None = None
) -> list[ImpactMetric]:
    """Return the metrics that show an incident's impact: degraded partitions, hints and the write
    rate. The chart draws them below the recovery stages.
    """
    end = min(axis.began + axis.span_us, scene.now)
    samples = [s for s in scene.view.history if axis.began - MOMENT_US <= s.at <= end and s.served]
    if not samples:
        return []
    # The ring can shrink during the incident, and with it the number of replicas.
    replicas = max(len(sample.served) for sample in samples) - 1
    ring = most_common_ring(scene.view.nodes, scene.now)
    rows: list[ImpactMetric] = []
    architecture = architecture_of(scene.view)
    # The samples count only the side of a split that has the most replicas.
    is_counted = incident is None or not incident.sides or engine_info(scene.view) is not None
    for up in range(replicas - 1, -1, -1) if is_counted else ():

        def count_partitions(sample: ClusterSample, up: int = up) -> float:
            return float(sample.served[up]) if up < len(sample.served) else 0.0

        worst = int(max(map(count_partitions, samples)))
        if worst or (up == replicas - 1 and architecture != "primary"):
            role = "" if not worst else "warn" if 0 < up == replicas - 1 else "bad"
            count, noun = format_partitions(ring, worst).split(" ", 1)
            series = _worst_value_series(axis, samples, count_partitions)
            label = f"{up} of {replicas} replicas"
            meaning = f"{noun} with {counted(up, 'replica')}"
            rows.append(ImpactMetric(label, series, f"max {count}", role, meaning))
    if incident is not None and architecture == "masterless" and engine_info(scene.view) is None:
        rows.append(_hints_metric(axis, samples, incident))
    rows += _writes_metrics(scene, axis)
    interval_us = POLLED_GAP_US if engine_info(scene.view) else 2 * MOMENT_US
    if samples[0].at - axis.began > interval_us:  # The history lacks the incident's beginning.
        return [row._replace(figure="") for row in rows]
    return rows


def _hints_metric(
    axis: TimeAxis, samples: list[ClusterSample], incident: IncidentAccount
) -> ImpactMetric:
    """Return the graph of the hints that wait for the failed node, or for any node in a split.

    The graph has no figure, because the samples can miss the peak that its stage has counted.
    """
    # Recordings of earlier releases have only the total.
    lacks_targets = any(sample.hints and not sample.hints_by_target for sample in samples)
    is_total = bool(incident.sides) or incident.is_network_wide or lacks_targets

    def count_hints(sample: ClusterSample) -> float:
        return float(sample.hints if is_total else sample.hints_by_target.get(incident.subject, 0))

    series = _worst_value_series(axis, samples, count_hints)
    target = "any node" if is_total else incident.subject
    return ImpactMetric("hints", series, "", "", f"writes kept for {target}")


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
    if any(failed):
        return [ImpactMetric("writes/s", series, lowest, "warn", "saved writes; others failed")]
    return [ImpactMetric("writes/s", series, lowest, "", "writes that clients saved")]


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
    axis = incident_time_axis(incident, observed_until(scene.view, scene.now), 0, 1)
    key = axis, incident.sides
    return _GRAPH_COUNTS.get(
        scene.view.history, key, lambda: len(impact_metrics(scene, axis, incident))
    )
