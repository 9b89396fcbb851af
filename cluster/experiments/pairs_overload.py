"""Pairs about overload: what becomes of five times the work, with and without a bound on queues."""

from __future__ import annotations

from random import Random
from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from cluster.config import MS, SECOND, ArchitectureConfig, ObserveConfig
from cluster.effects import Response
from cluster.experiments.pair_cluster import QUIET, PairCluster
from cluster.experiments.pair_record import (
    Figure,
    Pair,
    PairOutcome,
    PairRun,
    Way,
    check,
    in_seconds,
    percent,
)
from cluster.facts import Fact, FlowMeasured, PulseReported
from cluster.inputs import FlowCommand
from cluster.membership.members import NodeId
from cluster.messages import PutRequest, Refusal
from cluster.sim.cluster import TimedAnswer
from cluster.streams.pipeline import FlowSpec, StageRow, StageSpec
from cluster.streams.pipeline import Way as FlowWay

OVERLOAD: Final = 5
"""Times what can be done."""
LASTING_US: Final = 6 * SECOND
"""How long the load arrives: three times a request's deadline, so that an unbounded mailbox is past it."""
QUEUE_MAX: Final = 64
"""Of a bounded mailbox and of a stage that sheds; and what a stage that asks keeps asked for or queued."""
PULSE_US: Final = 50 * MS

# --- pair 5: five times more requests than one process can serve, with and without a bound on its mailbox ---
#
# First it is measured what the master of a `primary` cluster gets done when it never rests. Then five
# times as many requests arrive per second, for some seconds, at any node, as they do when nobody
# waits for anybody (an open load; Poisson arrivals). An unbounded mailbox takes all of them: it grows,
# and before long every answer comes too late, while the master works for clients that have given up.
# A bounded one refuses at once what it has no room for, and those it takes are answered in time.
#
# The same load on a `masterless` cluster of the same nodes is what sharding does about it. How long
# the mailbox is, is what the master says itself, in its pulses. Disks are slow in all three worlds, so
# that 5 x is a number of requests that can be counted in a few seconds.

NODES: Final = 5
IN_TIME_US: Final = SECOND
"""What an accepted request may take, at the 99th percentile, when the queue is bounded."""
PROBES: Final = 400
"""Requests by which the master's rate is measured."""
SLOW_DISK_US: Final = (4 * MS, 8 * MS)


class OverloadResult(Struct):
    offered: int = 0
    took_us: list[int] = field(default_factory=list[int])
    """Of the acknowledged, sorted."""
    late: int = 0
    """Acknowledged among those that arrived in the last third."""
    late_offered: int = 0
    refused: int = 0
    queue: list[tuple[int, int]] = field(default_factory=list[tuple[int, int]])
    """(when since the load began, how long), as the master said while the load arrived."""

    @property
    def longest(self) -> int:
        return max((length for _, length in self.queue), default=0)

    @property
    def slope(self) -> float:
        """Of a straight line through the mailbox's lengths: requests a second."""
        return round(slope(self.queue) * SECOND, 1)

    @property
    def p99_us(self) -> int:
        """Of what was acknowledged."""
        return self.took_us[(len(self.took_us) - 1) * 99 // 100] if self.took_us else 0


def slope(points: list[tuple[int, int]]) -> float:
    """Of the line with the least squares through these points; 0 where there is none."""
    count = len(points)
    mean_x = sum(x for x, _ in points) / max(1, count)
    mean_y = sum(y for _, y in points) / max(1, count)
    spread = sum((x - mean_x) ** 2 for x, _ in points)
    return sum((x - mean_x) * (y - mean_y) for x, y in points) / spread if spread else 0.0


def play_one_queue(run: PairRun, lasting_us: int = LASTING_US) -> PairOutcome:
    """The same overload without a bound, with one, and without a master."""
    cluster, served_per_s = _primary(run, "wrong", 0)
    rate = served_per_s * OVERLOAD
    unbounded = _overload(cluster, rate, lasting_us, run.seed)
    cluster, bounded_per_s = _primary(run, "right", QUEUE_MAX)
    bounded = _overload(cluster, bounded_per_s * OVERLOAD, lasting_us, run.seed)
    cluster = _cluster(run, "right", ArchitectureConfig())
    shared = _overload(cluster, rate, lasting_us, run.seed)
    return PairOutcome(
        wrong=_queue_figures(unbounded),
        right=(
            *_queue_figures(bounded),
            Figure(
                "acknowledged of the same load without a master",
                percent(len(shared.took_us), shared.offered),
                "%",
                code="masterless-acknowledged",
            ),
        ),
        claims=(
            check(
                "unbounded: the queue grows faster than it is served",
                (unbounded.slope, ">=", served_per_s, "requests/s"),
                of=(len(unbounded.queue), "pulses"),
            ),
            check(
                "unbounded: of what arrives in the last third, nothing is answered in time",
                (unbounded.late, "==", 0, "acknowledged"),
                of=(unbounded.late_offered, "requests"),
            ),
            check(
                "bounded: the queue stays within its limit",
                (bounded.longest, "<=", QUEUE_MAX, "requests"),
                of=(len(bounded.queue), "pulses"),
            ),
            check(
                "bounded: what has no room is refused at once",
                (bounded.refused, ">", 0, "refused"),
                of=(bounded.offered, "requests"),
            ),
            check(
                "bounded: what is accepted is answered in time (99th percentile)",
                (in_seconds(bounded.p99_us, 3), "<=", IN_TIME_US / SECOND, "s"),
                of=(len(bounded.took_us), "acknowledged"),
            ),
        ),
    )


def _queue_figures(result: OverloadResult) -> tuple[Figure, ...]:
    return (
        Figure("longest queue", result.longest, "requests", code="longest-queue"),
        Figure("growth of the queue", result.slope, "requests/s", code="queue-growth"),
        Figure(
            "99th percentile of the acknowledged",
            in_seconds(result.p99_us, 3),
            "s",
            code="p99-latency",
        ),
        Figure(
            "acknowledged", percent(len(result.took_us), result.offered), "%", code="acknowledged"
        ),
        Figure(
            "acknowledged in the last third",
            percent(result.late, result.late_offered),
            "%",
            code="acknowledged-late",
        ),
        Figure("refused at once", percent(result.refused, result.offered), "%", code="rejected"),
    )


def _cluster(run: PairRun, way: Way, architecture: ArchitectureConfig) -> PairCluster:
    observe = ObserveConfig(pulse_period_us=PULSE_US, traced_messages_per_s=0)
    config = replace(QUIET, architecture=architecture, observe=observe)
    cluster = PairCluster(run, way, NODES, config)
    for host in cluster.world.hosts.values():
        host.disk.sync_us = SLOW_DISK_US
    return cluster


def _primary(run: PairRun, way: Way, queue_max: int) -> tuple[PairCluster, float]:
    """A cluster with a master, and how many requests a second that one serves."""
    founders = tuple(f"n{number}" for number in range(1, NODES + 1))
    cluster = _cluster(run, way, ArchitectureConfig("primary", founders, queue_max))
    puts = ((_anyone(i), PutRequest(b"probe %d" % i, b"v")) for i in range(PROBES))
    began = cluster.world.now
    cluster.load(puts, at_once=QUEUE_MAX // 2)
    served_per_s = round(PROBES * SECOND / (cluster.world.now - began), 1)
    bound = f"at most {queue_max} waiting" if queue_max else "any number waiting"
    cluster.note(f"{founders[0]} is master, {bound}: it serves {served_per_s:g} requests/s")
    return cluster, served_per_s


def _anyone(number: int) -> str:
    return f"n{number % NODES + 1}"


def _overload(cluster: PairCluster, rate: float, lasting_us: int, seed: int) -> OverloadResult:
    """Requests arrive whether or not those before were answered."""
    result, world = OverloadResult(), cluster.world
    began, end = world.now, world.now + lasting_us
    late_from = began + lasting_us * 2 // 3
    rng = Random(f"{seed}/arrivals")
    open_requests = 0

    def arrive() -> None:
        nonlocal open_requests
        if world.now >= end:
            return
        world.after(int(rng.expovariate(rate) * SECOND), arrive)
        result.offered += 1
        open_requests += 1
        late = world.now >= late_from
        result.late_offered += late
        asked = world.now
        request = PutRequest(b"answer %d" % result.offered, b"v")
        world.ask(_anyone(result.offered), request, lambda r: answered(r, asked, late))

    def answered(response: Response, asked: int, late: bool) -> None:
        nonlocal open_requests
        open_requests -= 1
        answer = TimedAnswer(response, world.now - asked)
        result.refused += isinstance(response, Refusal)
        if answer.written:
            result.took_us.append(answer.took_us)
            result.late += late

    def hear(fact: Fact) -> None:
        pulse = fact.payload
        if fact.node == "n1" and isinstance(pulse, PulseReported) and world.now <= end:
            result.queue.append((world.now - began, pulse.queue))

    world.watchers.append(hear)
    arrive()
    cluster.run(lasting_us)
    cluster.wait(lambda: not open_requests, 10 * SECOND, "every request is answered or given up")
    result.took_us.sort()
    cluster.note(
        f"{result.offered:,} requests in {lasting_us / SECOND:g} s, {rate:,.0f}/s: "
        f"{len(result.took_us):,} acknowledged"
    )
    return result


ONE_QUEUE: Final = Pair(
    "one-queue",
    5,
    "Don't funnel everything through one process.",
    "Do shard the work, and bound every mailbox: refuse early what has no room.",
    play_one_queue,
)


# --- pair 5 again, across nodes: an overloaded pipeline without a bound, with shedding, and with demand ---
#
# A source at n1 brings five times what a stage at n2 can do; n3 takes what comes out. Without a bound
# everything is sent on at once and waits at n2: the queue grows by what is not done, and so does the
# age of what comes out. A stage that sheds refuses what has no room: what it lets in comes out in
# time, the rest is lost to it, and said to be. With demand (GenStage) n2 asks for what it has room for
# and n1 sends no more; nothing is refused, no queue is longer than was asked for, and what is too much
# stays where it came from, at the source, counted. That is no magic: it waits there for as long, but
# it is the source that knows, and can decide.
#
# When the flood ends, everything that was let in comes out. All figures are what the nodes say of
# their stages with each pulse.

COST_US: Final = 5 * MS
"""What n2 takes for one item."""
SERVED_PER_S: Final = SECOND // COST_US
LET_IN_TIME_US: Final = QUEUE_MAX * COST_US + 100 * MS
"""An item that was let in waits for those before it, and a moment for the turns of two nodes."""
DRAINED_WITHIN_US: Final = 60 * SECOND
FLOW: Final = "quiz"
STAGES: Final = 3


class FloodSample(Struct, frozen=True):
    """The lengths of all queues at one moment since the flood began."""

    at_us: int
    source: int
    """Items that nobody has taken yet."""
    queue: int
    """Items at n2."""
    refused: int
    out: int
    """Items that have come out at n3."""
    oldest_us: int
    """99th percentile of the ages of what came out last."""


class FloodSeries(Struct, frozen=True):
    """One way of meeting the flood, pulse by pulse, while it lasts."""

    way: FlowWay
    arrive_per_s: int
    served_per_s: int
    pulses: tuple[FloodSample, ...]


class PipelineMeasures(Struct):
    """The nodes' own figures of one pipeline."""

    last: dict[int, StageRow] = field(default_factory=dict[int, StageRow])
    longest: dict[int, int] = field(default_factory=dict[int, int])
    """By stage: the most it ever held."""
    queue: list[tuple[int, int]] = field(default_factory=list[tuple[int, int]])
    """(when since the flood began, how many items n2 held), while it lasted."""
    ages: list[tuple[int, int]] = field(default_factory=list[tuple[int, int]])
    """(when, the 99th percentile of the ages of what came out since the pulse before)."""
    waiting: int = 0
    """The most that waited at the source."""
    pulses: list[FloodSample] = field(default_factory=list[FloodSample])

    def pulse(self, at_us: int) -> None:
        """Write down how it is now, once a pulse."""
        if len(self.last) < STAGES or (self.pulses and at_us - self.pulses[-1].at_us < PULSE_US):
            return
        source, middle, end = (self.last[index] for index in range(STAGES))
        old = end.p99_us or (self.pulses[-1].oldest_us if self.pulses else 0)
        self.pulses.append(
            FloodSample(at_us, source.waiting, middle.queue, self.refused, end.left, old)
        )

    @property
    def growth(self) -> float:
        """Of n2's queue while the flood lasts: items a second."""
        return round(slope(self.queue) * SECOND, 1)

    @property
    def ageing(self) -> float:
        """By how many seconds what comes out is older with each second of the flood."""
        return round(slope(self.ages), 2)

    @property
    def oldest_us(self) -> int:
        """The worst of these percentiles."""
        return max((age for _, age in self.ages), default=0)

    @property
    def refused(self) -> int:
        """By all stages."""
        return sum(row.refused for row in self.last.values())

    @property
    def arrived(self) -> int:
        """At the source, in all."""
        source = self.last[0]
        return source.entered + source.refused + source.waiting

    @property
    def missing(self) -> int:
        """Items that neither came out nor were refused, once all is quiet."""
        return self.arrived - self.last[2].left - self.refused


def flood_series(seed: int, lasting_us: int = LASTING_US) -> tuple[FloodSeries, ...]:
    """The floods of the pair, to be drawn: no bound, shedding, demand."""
    run = PairRun(seed)
    ways: tuple[FlowWay, ...] = ("unbounded", "shed", "demand")
    return tuple(
        FloodSeries(
            way,
            OVERLOAD * SERVED_PER_S,
            SERVED_PER_S,
            tuple(_flood(run, way, lasting_us).pulses),
        )
        for way in ways
    )


def play_three_queues(run: PairRun, lasting_us: int = LASTING_US) -> PairOutcome:
    """The same overload three times."""
    unbounded = _flood(run, "unbounded", lasting_us)
    shed = _flood(run, "shed", lasting_us)
    demand = _flood(run, "demand", lasting_us)
    too_much = SERVED_PER_S * (OVERLOAD - 1)
    return PairOutcome(
        wrong=_flood_figures(unbounded),
        right=(
            *_flood_figures(demand),
            Figure(
                "longest queue, shedding", shed.longest[1], "items", code="shedding-longest-queue"
            ),
            Figure(
                "oldest that came out, shedding",
                in_seconds(shed.oldest_us, 3),
                "s",
                code="shedding-oldest",
            ),
            Figure(
                "refused, shedding",
                percent(shed.refused, shed.arrived),
                "%",
                code="shedding-rejected",
            ),
            Figure(
                "most that waited at the source, with demand",
                demand.waiting,
                "items",
                code="source-backlog",
            ),
        ),
        claims=(
            check(
                "unbounded: the queue grows by (nearly all) that is too much",
                (unbounded.growth, ">=", 0.9 * too_much, "items/s"),
                of=(len(unbounded.queue), "pulses"),
            ),
            check(
                "unbounded: what comes out is older with every second",
                (unbounded.ageing, ">=", 0.5, "s per s"),
                of=(len(unbounded.ages), "pulses"),
            ),
            check(
                "shedding: no queue is longer than its bound",
                (max(shed.longest.values()), "<=", QUEUE_MAX, "items"),
                of=(len(shed.queue), "pulses"),
            ),
            check(
                "shedding: what has no room is refused, and counted",
                (shed.refused, ">", 0, "refused"),
                of=(shed.arrived, "items"),
            ),
            check(
                "shedding: what is let in comes out in time (99th percentile)",
                (in_seconds(shed.oldest_us, 3), "<=", LET_IN_TIME_US / SECOND, "s"),
                of=(len(shed.ages), "pulses"),
            ),
            check(
                "demand: no queue is longer than what was asked for",
                (max(demand.longest.values()), "<=", QUEUE_MAX, "items"),
                of=(len(demand.queue), "pulses"),
            ),
            check(
                "demand: nothing is refused",
                (demand.refused, "==", 0, "refused"),
                of=(demand.arrived, "items"),
            ),
            check(
                "demand: what is too much waits at the source, and is counted there",
                (demand.waiting, ">=", round(0.9 * too_much * lasting_us / SECOND), "items"),
                of=(demand.arrived, "items"),
            ),
            check(
                "in all three, everything that was let in has come out in the end",
                (unbounded.missing + shed.missing + demand.missing, "==", 0, "missing"),
                of=(unbounded.arrived + shed.arrived + demand.arrived, "items"),
            ),
        ),
    )


def _flood_figures(seen: PipelineMeasures) -> tuple[Figure, ...]:
    """Of no bound and of demand, side by side. Shedding has names of its own."""
    both = "no bound against demand"
    return (
        Figure(f"longest queue, {both}", seen.longest[1], "items", code="longest-queue"),
        Figure(f"growth of the queue, {both}", seen.growth, "items/s", code="queue-growth"),
        Figure(f"oldest that came out, {both}", in_seconds(seen.oldest_us, 3), "s", code="oldest"),
        Figure(f"refused, {both}", percent(seen.refused, seen.arrived), "%", code="rejected"),
    )


def _spec(way: FlowWay, lasting_us: int) -> FlowSpec:
    rate = OVERLOAD * SERVED_PER_S
    return FlowSpec(
        FLOW,
        way,
        (
            StageSpec("answers", "producer", NodeId("n1"), rate_per_s=rate),
            StageSpec("grade", "relay", NodeId("n2"), cost_us=COST_US),
            StageSpec("store", "consumer", NodeId("n3"), cost_us=COST_US // 5),
        ),
        max_demand=QUEUE_MAX,
        queue_max=QUEUE_MAX,
        lasting_us=lasting_us,
    )


def _flood(run: PairRun, way: FlowWay, lasting_us: int) -> PipelineMeasures:
    observe = ObserveConfig(pulse_period_us=PULSE_US, traced_messages_per_s=0)
    side = "wrong" if way == "unbounded" else "right"
    cluster = PairCluster(run, side, 3, replace(QUIET, observe=observe))
    world, seen = cluster.world, PipelineMeasures()
    began = world.now

    def hear(fact: Fact) -> None:
        told = fact.payload
        if not isinstance(told, FlowMeasured):
            return
        for row in told.rows:
            seen.last[row.index] = row
            seen.longest[row.index] = max(seen.longest.get(row.index, 0), row.longest)
            seen.waiting = max(seen.waiting, row.waiting)
            at = world.now - began
            if row.index == 1 and at <= lasting_us:
                seen.queue.append((at, row.queue))
            if row.kind == "consumer" and row.p99_us and at <= lasting_us:
                seen.ages.append((at, row.p99_us))
        if world.now - began <= lasting_us:
            seen.pulse(world.now - began)

    world.watchers.append(hear)
    cluster.order("n2", FlowCommand(_spec(way, lasting_us)))
    cluster.note(
        f"{way}: {OVERLOAD * SERVED_PER_S:,} items/s arrive, {SERVED_PER_S:,}/s can be done"
    )
    cluster.run(lasting_us + PULSE_US)
    waits = f", {seen.last[0].waiting:,} wait at the source" if seen.last[0].waiting else ""
    cluster.note(
        f"the flood ends: n2 holds {seen.last[1].queue:,}, refused {seen.refused:,}{waits}"
    )

    def quiet() -> bool:
        return not any(row.queue or row.waiting for row in seen.last.values())

    took = cluster.wait(quiet, DRAINED_WITHIN_US, "no stage holds an item, and none waits")
    cluster.run(SECOND)  # what was on its way between two nodes then has arrived, or never will
    cluster.note(f"all is done {took / SECOND:.1f} s later: {seen.last[2].left:,} came out")
    return seen


THREE_QUEUES: Final = Pair(
    "three-queues",
    5,
    "Don't send on whatever arrives, and let it wait where it is worked on.",
    "Do have each stage ask for what it has room for; or refuse early, and count it.",
    play_three_queues,
)
