"""Do/don't pairs about overload: five times the sustainable load, with and without bounded queues."""

from __future__ import annotations

from random import Random
from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from cluster.config import MS, SECOND, ArchitectureConfig, ObserveConfig
from cluster.experiments.pairs.harness import NODES, QUIET, ExperimentCluster
from cluster.experiments.pairs.model import (
    DesignVariant,
    ExperimentDefinition,
    ExperimentResult,
    ExperimentRun,
    Metric,
    check_bound,
    in_seconds,
    percent,
)
from cluster.facts.envelope import Fact
from cluster.facts.node import MetricsReported, PipelineMeasured
from cluster.protocol.effects import Response
from cluster.protocol.inputs import StartPipelineCommand
from cluster.protocol.messages import PutRequest, Refusal
from cluster.sim.cluster import TimedResponse
from cluster.values.members import NodeId
from cluster.values.pipelines import FlowSpec, StageRow, StageSpec
from cluster.values.pipelines import Way as FlowWay

OVERLOAD: Final = 5
"""Offered load as a multiple of the capacity."""
LASTING_US: Final = 6 * SECOND
"""Duration of the overload in microseconds. It is three request deadlines, so that the delay in an
unbounded queue exceeds the deadline.
"""
QUEUE_MAX: Final = 64
"""Capacity of a bounded mailbox or a load-shedding stage, and the maximum demand of a demand-driven
stage.
"""
METRICS_PERIOD_US: Final = 50 * MS

# --- pair 5: five times more requests than one process can serve ----------------------------------
#
# The experiment first measures the maximum throughput of the master of a `primary` cluster. It then
# sends five times that rate as an open-loop Poisson load, spread over all nodes. An unbounded
# mailbox grows until every response is late, and the master works for clients that have already
# timed out. A bounded mailbox rejects the excess immediately, and serves the accepted requests in
# time.
#
# A third run sends the same load to a `masterless` cluster. It says nothing about sharding, because
# a single such node also serves the whole load: it doesn't wait for one write before it starts the
# next. The mailbox length comes from the master's metrics reports. Disks are slow in all three runs,
# which keeps the number of requests small enough to simulate in a few seconds.

IN_TIME_US: Final = SECOND
"""Maximum 99th percentile latency of accepted requests with a bounded queue, in microseconds."""
PROBES: Final = 400
"""Number of requests that are used to measure the master's throughput."""
SLOW_DISK_US: Final = (4 * MS, 8 * MS)


class OverloadResult(Struct):
    offered: int = 0
    took_us: list[int] = field(default_factory=list[int])
    """Sorted latencies of the acknowledged requests, in microseconds."""
    late: int = 0
    """Number of acknowledged requests among those sent in the last third of the run."""
    late_offered: int = 0
    refused: int = 0
    queue: list[tuple[int, int]] = field(default_factory=list[tuple[int, int]])
    """Samples of the master's queue, as (microseconds since the load started, length)."""

    @property
    def max_queue_length(self) -> int:
        return max((length for _, length in self.queue), default=0)

    @property
    def queue_growth_per_s(self) -> float:
        """Growth rate of the queue in requests per second, from a linear fit."""
        return round(least_squares_slope(self.queue) * SECOND, 1)

    @property
    def p99_latency_us(self) -> int:
        """The 99th percentile latency of the acknowledged requests, in microseconds."""
        return self.took_us[(len(self.took_us) - 1) * 99 // 100] if self.took_us else 0


def least_squares_slope(points: list[tuple[int, int]]) -> float:
    """Return the slope of the least-squares line through the points, or 0 if it is undefined."""
    count = len(points)
    mean_x = sum(x for x, _ in points) / max(1, count)
    mean_y = sum(y for _, y in points) / max(1, count)
    spread = sum((x - mean_x) ** 2 for x, _ in points)
    return sum((x - mean_x) * (y - mean_y) for x, y in points) / spread if spread else 0.0


def run_queue_experiment(run: ExperimentRun, duration_us: int = LASTING_US) -> ExperimentResult:
    """Compare an unbounded mailbox, a bounded mailbox and a masterless cluster under overload."""
    cluster, served_per_s = _start_and_measure_throughput(run, "wrong", 0)
    rate = served_per_s * OVERLOAD
    unbounded = _measure_overload(cluster, rate, duration_us, run.seed)
    cluster, bounded_per_s = _start_and_measure_throughput(run, "right", QUEUE_MAX)
    bounded = _measure_overload(cluster, bounded_per_s * OVERLOAD, duration_us, run.seed)
    cluster = _start_cluster(run, "right", ArchitectureConfig())
    sharded = _measure_overload(cluster, rate, duration_us, run.seed)
    return ExperimentResult(
        wrong=_queue_metrics(unbounded),
        right=(
            *_queue_metrics(bounded),
            Metric(
                "acknowledged by a masterless cluster",
                percent(len(sharded.took_us), sharded.offered),
                "%",
                code="masterless-acknowledged",
            ),
        ),
        claims=(
            check_bound(
                "unbounded: the queue grows faster than the service rate",
                (unbounded.queue_growth_per_s, ">=", served_per_s, "requests/s"),
                of=(len(unbounded.queue), "samples"),
            ),
            check_bound(
                "unbounded: every request in the last third of the run times out",
                (unbounded.late, "==", 0, "acknowledged"),
                of=(unbounded.late_offered, "requests"),
            ),
            check_bound(
                "bounded: the queue stays within its limit",
                (bounded.max_queue_length, "<=", QUEUE_MAX, "requests"),
                of=(len(bounded.queue), "samples"),
            ),
            check_bound(
                "bounded: excess requests are rejected immediately",
                (bounded.refused, ">", 0, "rejected"),
                of=(bounded.offered, "requests"),
            ),
            check_bound(
                "bounded: the p99 latency of accepted requests stays low",
                (in_seconds(bounded.p99_latency_us, 3), "<=", IN_TIME_US / SECOND, "s"),
                of=(len(bounded.took_us), "acknowledged"),
            ),
        ),
    )


def _queue_metrics(result: OverloadResult) -> tuple[Metric, ...]:
    return (
        Metric("longest queue", result.max_queue_length, "requests", code="longest-queue"),
        Metric("queue growth", result.queue_growth_per_s, "requests/s", code="queue-growth"),
        Metric(
            "p99 latency of acknowledged requests",
            in_seconds(result.p99_latency_us, 3),
            "s",
            code="p99-latency",
        ),
        Metric(
            "acknowledged", percent(len(result.took_us), result.offered), "%", code="acknowledged"
        ),
        Metric(
            "acknowledged in the last third of the run",
            percent(result.late, result.late_offered),
            "%",
            code="acknowledged-late",
        ),
        Metric(
            "rejected immediately", percent(result.refused, result.offered), "%", code="rejected"
        ),
    )


def _start_cluster(
    run: ExperimentRun, variant: DesignVariant, architecture: ArchitectureConfig
) -> ExperimentCluster:
    observe = ObserveConfig(metrics_period_us=METRICS_PERIOD_US, traced_messages_per_s=0)
    config = replace(QUIET, architecture=architecture, observe=observe)
    cluster = ExperimentCluster(run, variant, NODES, config)
    for host in cluster.world.hosts.values():
        host.disk.sync_us = SLOW_DISK_US
    return cluster


def _start_and_measure_throughput(
    run: ExperimentRun, variant: DesignVariant, queue_max: int
) -> tuple[ExperimentCluster, float]:
    """Start a cluster with the `primary` architecture, and measure its throughput. Return the
    cluster and the number of requests that it serves per second.
    """
    founders = tuple(f"n{number}" for number in range(1, NODES + 1))
    cluster = _start_cluster(run, variant, ArchitectureConfig("primary", founders, queue_max))
    puts = ((founders[i % NODES], PutRequest(b"probe %d" % i, b"v")) for i in range(PROBES))
    began = cluster.world.now
    cluster.send_batch(puts, concurrency=QUEUE_MAX // 2)
    served_per_s = round(PROBES * SECOND / (cluster.world.now - began), 1)
    bound = f"a queue limit of {queue_max}" if queue_max else "an unbounded queue"
    cluster.log_step(f"master {founders[0]} serves {served_per_s:g} requests/s with {bound}")
    return cluster, served_per_s


def _measure_overload(
    cluster: ExperimentCluster, requests_per_s: float, duration_us: int, seed: int
) -> OverloadResult:
    """Send `requests_per_s` requests per second without waiting for responses. Return measurements of the
    responses and of the queue length.
    """
    result, world = OverloadResult(), cluster.world
    began, end = world.now, world.now + duration_us
    late_from = began + duration_us * 2 // 3
    rng = Random(f"{seed}/arrivals")
    open_requests = 0

    def send_next_request() -> None:
        nonlocal open_requests
        if world.now >= end:
            return
        world.after(int(rng.expovariate(requests_per_s) * SECOND), send_next_request)
        result.offered += 1
        open_requests += 1
        late = world.now >= late_from
        result.late_offered += late
        sent_at = world.now
        request = PutRequest(b"answer %d" % result.offered, b"v")
        node = cluster.expected[result.offered % NODES]
        world.ask(node, request, lambda response: on_response(response, sent_at, late))

    def on_response(response: Response, sent_at: int, late: bool) -> None:
        nonlocal open_requests
        open_requests -= 1
        answer = TimedResponse(response, world.now - sent_at)
        result.refused += isinstance(response, Refusal)
        if answer.is_write_ack:
            result.took_us.append(answer.took_us)
            result.late += late

    def on_fact(fact: Fact) -> None:
        metrics_report = fact.payload
        if fact.node == "n1" and isinstance(metrics_report, MetricsReported) and world.now <= end:
            result.queue.append((world.now - began, metrics_report.queue))

    world.watchers.append(on_fact)
    send_next_request()
    cluster.run(duration_us)
    cluster.wait(lambda: not open_requests, 10 * SECOND, "every request finishes or times out")
    result.took_us.sort()
    cluster.log_step(
        f"{result.offered:,} requests in {duration_us / SECOND:g} s, {requests_per_s:,.0f}/s: "
        f"{len(result.took_us):,} acknowledged"
    )
    return result


ONE_QUEUE: Final = ExperimentDefinition(
    "one-queue",
    5,
    "Don't let the mailbox of a busy process grow without limit.",
    "Do bound every mailbox, and reject the excess early.",
    run_queue_experiment,
)


# --- pair 5 across nodes: an overloaded pipeline with no bound, load shedding and demand ----------
#
# A source on n1 produces five times as many items as the stage on n2 can process, and n3 consumes
# the output. Without a bound, the queue on n2 and the latency of the output both keep growing. With
# load shedding, n2 rejects and counts the excess, and accepted items finish in time.
#
# With demand, as in GenStage, n2 requests only as many items as it has room for. Nothing is
# rejected, and the excess waits at the source. It waits just as long there, but the source knows
# about the backlog and can decide what to do.
#
# After the load ends, every accepted item must reach the consumer. All values come from the nodes'
# periodic stage metrics.

COST_US: Final = 5 * MS
"""Microseconds that the stage on n2 needs to process one item."""
SERVED_PER_S: Final = SECOND // COST_US
ACCEPTED_LATENCY_MAX_US: Final = QUEUE_MAX * COST_US + 100 * MS
"""Maximum latency of an accepted item in microseconds: a full queue, plus a margin for two node
hops.
"""
DRAINED_WITHIN_US: Final = 60 * SECOND
FLOW: Final = "quiz"
STAGES: Final = 3


class QueueSample(Struct, frozen=True):
    """The state of a pipeline's queues at one moment during an overload."""

    at_us: int
    source: int
    """Number of items that are waiting at the source."""
    queue: int
    """Number of items that are queued on n2."""
    refused: int
    out: int
    """Number of items that the consumer on n3 has finished."""
    oldest_us: int
    """The 99th percentile latency of the most recently finished items, in microseconds."""


class QueueTimeSeries(Struct, frozen=True):
    """The queue measurements over time for one way of handling overload, such as load shedding."""

    way: FlowWay
    arrive_per_s: int
    served_per_s: int
    samples: tuple[QueueSample, ...]


class PipelineMetrics(Struct):
    """The metrics that the nodes reported for one pipeline during an overload."""

    last: dict[int, StageRow] = field(default_factory=dict[int, StageRow])
    longest: dict[int, int] = field(default_factory=dict[int, int])
    """Maximum queue length of each stage, by stage index."""
    queue: list[tuple[int, int]] = field(default_factory=list[tuple[int, int]])
    """Samples of the queue on n2 during the overload, as (microseconds since the start, length)."""
    ages: list[tuple[int, int]] = field(default_factory=list[tuple[int, int]])
    """Samples of (time, 99th percentile latency of the items finished since the previous report).
    """
    waiting: int = 0
    """Maximum number of items that waited at the source."""
    samples: list[QueueSample] = field(default_factory=list[QueueSample])

    def record_sample(self, at_us: int) -> None:
        """Record the current state of the pipeline's queues as a new sample. At most one sample is
        recorded per reporting period.
        """
        if len(self.last) < STAGES or (
            self.samples and at_us - self.samples[-1].at_us < METRICS_PERIOD_US
        ):
            return
        source, middle, end = (self.last[index] for index in range(STAGES))
        latency_us = end.p99_us or (self.samples[-1].oldest_us if self.samples else 0)
        self.samples.append(
            QueueSample(
                at_us, source.waiting, middle.queue, self.rejected_count, end.left, latency_us
            )
        )

    @property
    def queue_growth_per_s(self) -> float:
        """Growth rate of the queue on n2 during the overload, in items per second."""
        return round(least_squares_slope(self.queue) * SECOND, 1)

    @property
    def latency_growth_rate(self) -> float:
        """The rate at which the pipeline's latency grows during the overload. A value of 0.5 means
        that the latency rises by half a second every second.
        """
        return round(least_squares_slope(self.ages), 2)

    @property
    def peak_p99_us(self) -> int:
        """The highest 99th percentile latency of any reporting period, in microseconds."""
        return max((age for _, age in self.ages), default=0)

    @property
    def rejected_count(self) -> int:
        """Total number of items that all stages rejected."""
        return sum(row.refused for row in self.last.values())

    @property
    def produced_count(self) -> int:
        """Total number of items that the source produced."""
        source = self.last[0]
        return source.entered + source.refused + source.waiting

    @property
    def lost_item_count(self) -> int:
        """Number of items that were neither finished nor rejected. It is meaningful once the
        pipeline is idle.
        """
        return self.produced_count - self.last[2].left - self.rejected_count


def measure_queue_series(seed: int, duration_us: int = LASTING_US) -> tuple[QueueTimeSeries, ...]:
    """Overload three pipelines, and return their queue measurements over time for plotting. The
    pipelines use unbounded queues, load shedding and backpressure.
    """
    run = ExperimentRun(seed)
    ways: tuple[FlowWay, ...] = ("unbounded", "shed", "demand")
    return tuple(
        QueueTimeSeries(
            way,
            OVERLOAD * SERVED_PER_S,
            SERVED_PER_S,
            tuple(_measure_overloaded_pipeline(run, way, duration_us).samples),
        )
        for way in ways
    )


def run_pipeline_experiment(run: ExperimentRun, duration_us: int = LASTING_US) -> ExperimentResult:
    """Compare an unbounded, a load-shedding and a demand-driven pipeline under the same overload."""
    unbounded = _measure_overloaded_pipeline(run, "unbounded", duration_us)
    shed = _measure_overloaded_pipeline(run, "shed", duration_us)
    demand = _measure_overloaded_pipeline(run, "demand", duration_us)
    excess_per_s = SERVED_PER_S * (OVERLOAD - 1)
    pipelines = (unbounded, shed, demand)
    return ExperimentResult(
        wrong=_pipeline_display_metrics(unbounded),
        right=(
            *_pipeline_display_metrics(demand),
            Metric(
                "longest queue with load shedding",
                shed.longest[1],
                "items",
                code="shedding-longest-queue",
            ),
            Metric(
                "peak p99 latency with load shedding",
                in_seconds(shed.peak_p99_us, 3),
                "s",
                code="shedding-oldest",
            ),
            Metric(
                "rejected by load shedding",
                percent(shed.rejected_count, shed.produced_count),
                "%",
                code="shedding-rejected",
            ),
            Metric(
                "source backlog with backpressure", demand.waiting, "items", code="source-backlog"
            ),
        ),
        claims=(
            check_bound(
                "unbounded: the queue grows at almost the rate of the excess load",
                (unbounded.queue_growth_per_s, ">=", 0.9 * excess_per_s, "items/s"),
                of=(len(unbounded.queue), "samples"),
            ),
            check_bound(
                "unbounded: latency keeps rising during the overload",
                (unbounded.latency_growth_rate, ">=", 0.5, "s per s"),
                of=(len(unbounded.ages), "samples"),
            ),
            check_bound(
                "load shedding: no queue exceeds its limit",
                (max(shed.longest.values()), "<=", QUEUE_MAX, "items"),
                of=(len(shed.queue), "samples"),
            ),
            check_bound(
                "load shedding: excess items are rejected and counted",
                (shed.rejected_count, ">", 0, "rejected"),
                of=(shed.produced_count, "items"),
            ),
            check_bound(
                "load shedding: the p99 latency of accepted items stays low",
                (in_seconds(shed.peak_p99_us, 3), "<=", ACCEPTED_LATENCY_MAX_US / SECOND, "s"),
                of=(len(shed.ages), "samples"),
            ),
            check_bound(
                "backpressure: no queue exceeds the maximum demand",
                (max(demand.longest.values()), "<=", QUEUE_MAX, "items"),
                of=(len(demand.queue), "samples"),
            ),
            check_bound(
                "backpressure: no item is rejected",
                (demand.rejected_count, "==", 0, "rejected"),
                of=(demand.produced_count, "items"),
            ),
            check_bound(
                "backpressure: excess items wait at the source, which counts them",
                (demand.waiting, ">=", round(0.9 * excess_per_s * duration_us / SECOND), "items"),
                of=(demand.produced_count, "items"),
            ),
            check_bound(
                "all three pipelines eventually process every accepted item",
                (sum(pipeline.lost_item_count for pipeline in pipelines), "==", 0, "missing"),
                of=(sum(pipeline.produced_count for pipeline in pipelines), "items"),
            ),
        ),
    )


def _pipeline_display_metrics(measures: PipelineMetrics) -> tuple[Metric, ...]:
    """Return the measurements to display for one pipeline, such as its longest queue. They are used
    to compare unbounded queues with backpressure.
    """
    label = "unbounded vs. backpressure"
    return (
        Metric(f"longest queue, {label}", measures.longest[1], "items", code="longest-queue"),
        Metric(
            f"queue growth, {label}", measures.queue_growth_per_s, "items/s", code="queue-growth"
        ),
        Metric(
            f"peak p99 latency, {label}", in_seconds(measures.peak_p99_us, 3), "s", code="oldest"
        ),
        Metric(
            f"rejected, {label}",
            percent(measures.rejected_count, measures.produced_count),
            "%",
            code="rejected",
        ),
    )


def _pipeline_spec(strategy: FlowWay, duration_us: int) -> FlowSpec:
    rate = OVERLOAD * SERVED_PER_S
    return FlowSpec(
        FLOW,
        strategy,
        (
            StageSpec("answers", "producer", NodeId("n1"), rate_per_s=rate),
            StageSpec("grade", "relay", NodeId("n2"), cost_us=COST_US),
            StageSpec("store", "consumer", NodeId("n3"), cost_us=COST_US // 5),
        ),
        max_demand=QUEUE_MAX,
        queue_max=QUEUE_MAX,
        lasting_us=duration_us,
    )


def _measure_overloaded_pipeline(
    run: ExperimentRun, strategy: FlowWay, duration_us: int
) -> PipelineMetrics:
    observe = ObserveConfig(metrics_period_us=METRICS_PERIOD_US, traced_messages_per_s=0)
    side = "wrong" if strategy == "unbounded" else "right"
    cluster = ExperimentCluster(run, side, 3, replace(QUIET, observe=observe))
    world, measures = cluster.world, PipelineMetrics()
    began = world.now

    def on_fact(fact: Fact) -> None:
        payload = fact.payload
        if not isinstance(payload, PipelineMeasured):
            return
        for row in payload.rows:
            measures.last[row.index] = row
            measures.longest[row.index] = max(measures.longest.get(row.index, 0), row.longest)
            measures.waiting = max(measures.waiting, row.waiting)
            at = world.now - began
            if row.index == 1 and at <= duration_us:
                measures.queue.append((at, row.queue))
            if row.kind == "consumer" and row.p99_us and at <= duration_us:
                measures.ages.append((at, row.p99_us))
        if world.now - began <= duration_us:
            measures.record_sample(world.now - began)

    world.watchers.append(on_fact)
    cluster.send_or_raise("n2", StartPipelineCommand(_pipeline_spec(strategy, duration_us)))
    cluster.log_step(
        f"{strategy}: {OVERLOAD * SERVED_PER_S:,} items/s arrive; the capacity is {SERVED_PER_S:,} items/s"
    )
    cluster.run(duration_us + METRICS_PERIOD_US)
    backlog_note = (
        f", {measures.last[0].waiting:,} waiting at the source" if measures.last[0].waiting else ""
    )
    cluster.log_step(
        f"the overload ends: {measures.last[1].queue:,} items queued on n2, {measures.rejected_count:,} rejected{backlog_note}"
    )

    def is_idle() -> bool:
        return not any(row.queue or row.waiting for row in measures.last.values())

    elapsed_us = cluster.wait(is_idle, DRAINED_WITHIN_US, "all queues are empty")
    cluster.run(SECOND)  # Let items in transit between nodes arrive.
    cluster.log_step(
        f"the queues drain in {elapsed_us / SECOND:.1f} s; {measures.last[2].left:,} items were processed"
    )
    return measures


THREE_QUEUES: Final = ExperimentDefinition(
    "three-queues",
    5,
    "Don't push work into an unbounded queue.",
    "Do apply backpressure, or shed load and count the rejections.",
    run_pipeline_experiment,
)
