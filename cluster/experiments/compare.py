"""Compares the five architectures: the same faults at the same moments, the same clients, one
judge.

`play` is one architecture under one schedule in a simulated world: founded, hurt by a plan, healed,
read whole, judged. A result is a function of the schedule, the seed and the load (and of the code).
`compare` and `compare_all` gather the results of a schedule; `EXPECTATIONS` says what must be seen
in how many of many seeds. On real processes the same is done by `compare_real`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.history import ClientOperation, RunHistory
from cluster.analysis.linearizable import check_linearizable, with_final_reads
from cluster.analysis.losses import KeyMoves, OutcomeCounts, count_moves, measure
from cluster.analysis.masters import DiscardedWrites, MasterHistory, MasterSpan, spans_within
from cluster.config import DEMO, MS, SECOND, ArchitectureConfig, ArchitectureName, ObserveConfig
from cluster.experiments.compare_record import (
    ARCHITECTURES,
    BUCKET_US,
    PROMISING,
    SCHEDULES,
    SHORT_US,
    ArchitectureResult,
    Comparison,
    NodeAnswers,
    Progress,
    RegisterVerdict,
    ScheduleName,
    broken_by,
    percent,
    seconds,
)
from cluster.experiments.compare_schedules import (
    ABOUT,
    CHURN_LASTING_US,
    FOUNDERS,
    LASTING_LEAST_US,
    PATIENCE_US,
    Commit,
    Load,
    ScheduledClients,
    SchedulePlan,
    plan,
    planned_requests,
    with_master,
)
from cluster.facts import Fact, RingChanged
from cluster.membership.members import NOBODY, NodeId
from cluster.messages import GetRequest
from cluster.sim.cluster import NotReachedError, SimulatedCluster
from cluster.sim.faults import EpisodeInjector
from cluster.sim.network import LinkConditions
from cluster.sim.workers import WorkerPool
from cluster.sim.world import RandomStreams, World
from cluster.snapshot import RingTable
from cluster.store.ring import fixed_master

Owners = dict[str, tuple[NodeId, ...]]
"""Who holds each partition, by its number. Keys are spread evenly over them, so a share of places
is counted exactly here, where a sample of keys would only guess it."""


def master_history(architecture: ArchitectureConfig) -> MasterHistory:
    """The master in a cluster of this architecture: nobody yet, or the one it was founded with."""
    fixed = architecture.kind in ("single", "primary")
    return MasterHistory(fixed_master(architecture) if fixed else NOBODY)


def discards_since(masters: MasterHistory, since: int) -> tuple[DiscardedWrites, ...]:
    """The writes that masters threw away; times count from 1 at `since`."""
    return tuple(replace(each, at=each.at - since + 1) for each in masters.discards)


class OwnerMoves:
    """Folds the tables that one node follows into what had to move, partition by partition."""

    def __init__(self, witness: str, table: RingTable) -> None:
        self._witness = NodeId(witness)
        self.first = self.last = _owners(table)
        self._steps: list[KeyMoves] = []

    def hear(self, fact: Fact) -> None:
        match fact.payload:
            case RingChanged(table) if fact.node == self._witness:
                before, self.last = self.last, _owners(table)
                self._steps.append(count_moves(before, self.last))
            case _:
                pass

    def total(self) -> KeyMoves:
        """All steps together; places are those of the last table."""
        now = count_moves(self.last, self.last)
        return KeyMoves(
            keys=now.keys,
            places=now.places,
            keys_moved=sum(step.keys_moved for step in self._steps),
            places_moved=sum(step.places_moved for step in self._steps),
            needlessly=sum(step.needlessly for step in self._steps),
        )


def _owners(table: RingTable) -> Owners:
    members = table.members
    return {
        str(partition): tuple(members[index] for index in row)
        for partition, row in enumerate(table.owners)
    }


FORMED_WITHIN_US: Final = 20 * SECOND
SETTLED_WITHIN_US: Final = 25 * SECOND
LOOK_US: Final = 100 * MS
"""Between two looks whether it has settled."""
AT_ONCE: Final = 16
"""Keys read at the same time in the end; a `primary` takes one after the other."""
TRIES: Final = 4
"""For each key, each at another node."""
SLOWEST_US: Final = (1_000, 1_500, 3_000, 6_000)
"""The slowest usual latency of a world's network is one of these."""


class NotFormedError(Exception):
    """The founders did not find each other. A defect of the cluster, not a figure of it."""


class ComparedCluster:
    """One architecture under one plan."""

    def __init__(self, architecture: ArchitectureName, plan: SchedulePlan) -> None:
        self.architecture = ArchitectureConfig(kind=architecture, founders=FOUNDERS)
        observe = ObserveConfig(pulse_period_us=SECOND, traced_messages_per_s=0)
        config = replace(DEMO, architecture=self.architecture, observe=observe)
        slowest = RandomStreams(plan.seed).stream("weather").choice(SLOWEST_US)
        self.world = World(plan.seed, config, LinkConditions(latency_us=(150, slowest)))
        self.plan = plan
        self.faults = EpisodeInjector(self.world, ())
        self.cluster = SimulatedCluster(self.world, self.faults.expected)

    def found(self) -> None:
        """Start the founders, and wait until they serve. Raises NotFormedError."""
        self.faults.found(list(FOUNDERS))
        if not self.world.until(self.agreed, FORMED_WITHIN_US):
            kind = self.architecture.kind
            raise NotFormedError(f"seed {self.world.seed}: five {kind} nodes found no agreement")
        self.plan = with_master(self.plan, self.master)
        self.faults.intend(self.plan.episodes)

    @property
    def master(self) -> NodeId:
        """Whom the first node takes for the master."""
        return self.cluster.running()[0].policy.rule().master

    def agreed(self) -> bool:
        """All run, with one view, one ring and one master; nobody waits for anything."""
        cluster = self.cluster
        return (
            cluster.settled()
            and cluster.one_master()
            and not any(node.hints.depths() for node in cluster.running())
        )

    def settle(self, keys: list[str]) -> int | None:
        """Wait until it has settled, with equal copies at all owners; returns how long that took.
        None: not within the bound."""
        raw = [key.encode() for key in keys]

        def settled() -> bool:
            return self.agreed() and not self.cluster.differing(raw)

        try:
            return self.cluster.wait(settled, SETTLED_WITHIN_US, "all copies are equal", LOOK_US)
        except NotReachedError:
            return None

    def read(self, keys: list[str]) -> dict[str, tuple[str, ...]]:
        """Every key, each from one node or another. What nobody answers is missing."""
        final: dict[str, tuple[str, ...]] = {}
        names = [node.name for node in self.cluster.running()]
        for turn in range(TRIES):
            missing = [key for key in keys if key not in final]
            asks = [
                (names[(place + turn) % len(names)], GetRequest(key.encode()))
                for place, key in enumerate(missing)
            ]
            try:
                answers = self.cluster.ask_all(asks, AT_ONCE)
            except NotReachedError:
                continue
            for key, answer in zip(missing, answers, strict=True):
                if answer.values is not None:
                    final[key] = answer.values
        return final


SIBLINGS: frozenset[ArchitectureName] = frozenset({"single", "primary", "masterless"})
"""Who keeps what two clients wrote at once; the others' last write wins."""
USUAL = Load()


class ComparisonOrder(Struct, frozen=True):
    """One world to play."""

    schedule: ScheduleName
    seed: int
    architecture: ArchitectureName
    lasting_us: int = 0
    """0: as long as the schedule needs."""
    load: Load = USUAL


class ComparedRun(Struct, frozen=True):
    """Everything that happened in one world, before anybody judged it."""

    plan: SchedulePlan
    master: NodeId
    evidence: RunHistory
    commits: tuple[Commit, ...]
    settled_us: int | None
    messages: int
    moves: OwnerMoves
    discards: tuple[DiscardedWrites, ...]


def play(order: ComparisonOrder) -> ArchitectureResult:
    return judge(order.architecture, run(order))


def run(order: ComparisonOrder) -> ComparedRun:
    """Play one world. Raises NotFormedError if there was never a cluster to hurt."""
    stage = ComparedCluster(order.architecture, plan(order.schedule, order.seed, order.lasting_us))
    world = stage.world
    masters = master_history(stage.architecture)
    world.watchers.append(masters.hear)
    stage.found()
    what, master, before = stage.plan, stage.master, world.delivered

    rng = RandomStreams(order.seed).stream("wishes")
    wanted = planned_requests(rng, order.load, what.lasting_us)
    keys = sorted({planned.key for planned in wanted})
    clients = ScheduledClients(world, stage.faults.expected, wanted, order.load)
    moves = OwnerMoves(what.witness, stage.cluster.node(what.witness).placement.table())
    world.watchers.append(moves.hear)
    began = world.now
    clients.start()
    stage.faults.play()
    world.run(began + what.lasting_us + PATIENCE_US)
    messages = world.delivered - before
    until = world.now
    stage.faults.heal()
    settled = stage.settle(keys)
    final = stage.read(keys)
    spans = spans_within(masters.spans, began, until)
    evidence = run_history(order, what, clients, spans, moves, final)
    gone = discards_since(masters, began)
    commits = tuple(clients.commits)
    return ComparedRun(what, master, evidence, commits, settled, messages, moves, gone)


def run_history(
    order: ComparisonOrder,
    what: SchedulePlan,
    clients: ScheduledClients,
    reigns: tuple[MasterSpan, ...],
    moves: OwnerMoves,
    final: dict[str, tuple[str, ...]],
) -> RunHistory:
    """For the judge. `final`: what each key showed when all was over."""
    return RunHistory(
        operations=clients.ended(),
        reigns=reigns,
        final=final,
        owners_before=moves.first,
        owners_after=moves.last,
        siblings=order.architecture in SIBLINGS,
        began=1,
        until=what.lasting_us,
    )


def judge(architecture: ArchitectureName, run: ComparedRun) -> ArchitectureResult:
    evidence, hurt = run.evidence, run.plan.hurt_us
    measures = measure(evidence, BUCKET_US)
    during = [op for op in evidence.operations if hurt[0] <= op.invoked < hurt[1]]
    asked = tuple(
        NodeAnswers(
            node=node,
            tried=len(theirs),
            ok=sum(op.outcome == "ok" for op in theirs),
            written=sum(op.outcome == "ok" and op.changes for op in theirs),
        )
        for node in sorted({op.node for op in during if op.node})
        if (theirs := [op for op in during if op.node == node])
    )
    terms = masters_of_terms(run.commits) if architecture not in SIBLINGS else {}
    row = ArchitectureResult(
        architecture=architecture,
        master=run.master,
        measures=measures,
        during=_bucket(hurt[0], during),
        asked=asked,
        moved=run.moves.total(),
        reigns=evidence.reigns,
        discards=run.discards,
        commit_terms=len(terms),
        split_terms=tuple(sorted(term for term, masters in terms.items() if len(masters) > 1)),
        single=one_register(evidence),
        settled_us=run.settled_us,
        verdict="",
        messages=run.messages,
    )
    return replace(row, verdict=verdict(row, run.plan))


def masters_of_terms(commits: Iterable[Commit]) -> dict[int, set[str]]:
    """The masters whose dots acknowledged writes carry, in each term (`masters.replication.WriteStamp`)."""
    found: dict[int, set[str]] = {}
    for commit in commits:
        master, term, _ = commit.actor.rsplit(".", 2)
        found.setdefault(int(term, 16), set()).add(master)
    return found


def one_register(evidence: RunHistory) -> RegisterVerdict:
    """Judge the hot keys, with what was read of them in the end."""
    hot = [op for op in evidence.operations if op.key.startswith("h")]
    final = {key: told for key, told in evidence.final.items() if key.startswith("h")}
    after = max((max(op.ended, op.invoked) for op in evidence.operations), default=0) + 1
    found = check_linearizable(with_final_reads(hot, final, after))
    first = found.anomalies[0] if found.anomalies else None
    return RegisterVerdict(
        answer=found.answer,
        keys=len(found.verdicts),
        operations=sum(verdict.operations for verdict in found.verdicts),
        anomaly=first.name if first is not None else "",
        sentence=first.sentence if first is not None else "",
    )


def _bucket(began: int, operations: list[ClientOperation]) -> OutcomeCounts:
    ends = [op.outcome for op in operations]
    return OutcomeCounts(began, ends.count("ok"), ends.count("failed"), ends.count("maybe"))


def verdict(row: ArchitectureResult, plan: SchedulePlan) -> str:
    """The verdict on this architecture under this plan: the worst that happened, with numbers and its reason.

    Lost writes come first, then what was not answered; where nothing was lost that is said, for it is
    what the price was paid for.
    """
    said = [*_lost(row), _served(row, plan), *_odd(row), *_moved(row)]
    if not row.measures.lost_count and not row.measures.unread:
        said.append("lost no writes")
    if row.settled_us is None:
        said.append("and had not converged by the final read")
    text = ", ".join(said)
    return text[:1].upper() + text[1:] + "."


def _lost(row: ArchitectureResult) -> list[str]:
    measures = row.measures
    said: list[str] = []
    if measures.lost_count:
        lost = f"lost {measures.lost_count:,} of {_many(measures.acknowledged)}"
        why = _why(row)
        said.append(f"{lost}: {why}" if why else lost)
    elif measures.dual_master_us:
        said.append(f"had two masters for {seconds(measures.dual_master_us)}")
    if measures.unread:
        said.append(f"could not read back {measures.unread:,} of {_many(measures.acknowledged)}")
    return said


def _why(row: ArchitectureResult) -> str:
    """The reason, as the masters themselves tell it."""
    said: list[str] = []
    if row.measures.dual_master_us >= SHORT_US:
        said.append(f"two masters for {seconds(row.measures.dual_master_us)}")
    for node, master in sorted({(each.node, each.master) for each in row.discards if each.count}):
        count = sum(d.count for d in row.discards if (d.node, d.master) == (node, master))
        said.append(f"{node} discarded {count:,} records to copy {master}")
    return " and ".join(said)


def _many(acknowledged: int) -> str:
    return f"{acknowledged:,} acknowledged writes"


def _served(row: ArchitectureResult, plan: SchedulePlan) -> str:
    """Describe the share of requests that were served during the fault, and the nodes that served none."""
    begun, ended = plan.hurt_us
    span = seconds(ended - begun)
    share = row.during.share
    if share is None:
        return "received no requests"
    if row.during.ok == 0:
        alive = sum(1 for each in row.asked if each.tried)
        return f"served no requests for {span} with {alive} nodes alive"
    mute = [each.node for each in row.asked if each.tried and not each.ok]
    answered = f"served {percent(share)} during the {span} fault"
    if mute:
        answered += f", none on {' '.join(mute)}"
    elif plan.name == "split-2-3" and writes_on_both_sides(row.asked, plan):
        answered += ", wrote on both sides"
    return answered


def writes_on_both_sides(asked: tuple[NodeAnswers, ...], plan: SchedulePlan) -> bool:
    """Whether nodes of either side of a split acknowledged writes while it lasted."""
    split = next(episode for episode in plan.episodes if episode.kind == "partition")
    small = {split.subject, *split.peers}
    written = {each.node for each in asked if each.written}
    return bool(written & small) and bool(written - small)


def _odd(row: ArchitectureResult) -> list[str]:
    said: list[str] = []
    if row.single.answer == "no":
        said.append(f"was not linearizable ({row.single.anomaly})")
    if row.measures.stale_count:
        said.append(f"{_reads(row.measures.stale_count)} missed an acknowledged write")
    if row.measures.nowhere_count:
        said.append(f"returned {row.measures.nowhere_count:,} values that no client wrote")
    if row.split_terms:
        said.append(f"had two masters in {len(row.split_terms)} terms")
    return said


def _reads(count: int) -> str:
    return "1 read" if count == 1 else f"{count:,} reads"


def _moved(row: ArchitectureResult) -> list[str]:
    return [f"moved {percent(row.moved_share)} of all replicas"] if row.moved.places_moved else []


FUNCTION: Final = "cluster.experiments.compare:play"
"""Plays one `ComparisonOrder` in a worker."""
JOBS: Final = 2
"""Worlds played at once when nobody said."""


def ignore_progress(_done: int, _total: int, _what: str) -> None:
    """Hears progress and keeps it."""


def compare(
    schedule: ScheduleName,
    seed: int,
    architectures: Sequence[ArchitectureName] = ARCHITECTURES,
    on_progress: Progress = ignore_progress,
    lasting_us: int = 0,
) -> Comparison:
    """Play one schedule here, one architecture after the other."""
    rows: list[ArchitectureResult] = []
    for name in architectures:
        on_progress(len(rows), len(architectures), f"{schedule}: {name}")
        rows.append(play(ComparisonOrder(schedule, seed, name, lasting_us)))
    return gathered(schedule, seed, lasting_us, rows)


def compare_all(
    schedules: Sequence[ScheduleName],
    seed: int,
    architectures: Sequence[ArchitectureName] = ARCHITECTURES,
    on_progress: Progress = ignore_progress,
    lasting_us: int = 0,
    jobs: int = JOBS,
) -> Iterator[Comparison]:
    """Play several schedules, in the order given. Raises WorkerDiedError."""
    orders = [ComparisonOrder(s, seed, a, lasting_us) for s in schedules for a in architectures]
    rows: dict[ComparisonOrder, ArchitectureResult] = {}
    told = 0
    on_progress(0, len(orders), "")
    envs = [{}] * max(1, min(jobs, len(orders)))
    with WorkerPool[ComparisonOrder, ArchitectureResult](
        FUNCTION, ArchitectureResult, envs
    ) as pool:
        for order, row in pool.play(orders):
            rows[order] = row
            on_progress(len(rows), len(orders), f"{order.schedule}: {order.architecture}")
            while told < len(schedules):
                mine = [o for o in orders if o.schedule == schedules[told]]
                if not all(o in rows for o in mine):
                    break
                told += 1
                found = [rows[o] for o in mine]
                yield gathered(mine[0].schedule, seed, lasting_us, found)


def gathered(
    schedule: ScheduleName,
    seed: int,
    lasting_us: int,
    rows: Sequence[ArchitectureResult],
    load: Load = USUAL,
) -> Comparison:
    """Rows of one schedule and seed, under what was done to all of them."""
    what = plan(schedule, seed, lasting_us)
    wanted = planned_requests(RandomStreams(seed).stream("wishes"), load, what.lasting_us)
    operations = sum(1 if planned.reads_only else 2 for planned in wanted)
    return Comparison(
        schedule=schedule,
        about=ABOUT[schedule],
        seed=seed,
        lasting_us=what.lasting_us,
        rate_per_s=round(operations * SECOND / what.lasting_us, 1),
        marks=what.marks,
        hurt_us=what.hurt_us,
        rows=tuple(rows),
    )


class Expectation(Struct, frozen=True):
    """A result that one architecture must show under one schedule, in so many of many seeds.

    One that says "loses" is as strict as one that says "loses nothing": an architecture that is
    shown to be dangerous must really be so, and not by a trick of one seed. Worlds vary with the
    seed in everything that a schedule leaves open: latencies, moments, clients.
    """

    schedule: ScheduleName
    architecture: ArchitectureName
    text: str
    least: float
    """Of all seeds, those that must show it."""
    short: Callable[[ArchitectureResult], list[str]]
    """What a row lacks of it; nothing when it shows it."""

    @property
    def name(self) -> str:
        return f"{self.architecture}/{self.schedule}"


def expectation_order(bar: Expectation, seed: int) -> ComparisonOrder:
    """The world of a seed. Small, so that a thousand can be played."""
    rng = RandomStreams(seed).stream("bars")
    load = Load(
        requests_per_s=rng.randint(14, 30),
        keys=rng.randint(40, 200),
        hot_keys=rng.randint(2, 4),
        # Where the last write wins, writers of one key need not wait for each other: the harder
        # test of a register.
        turns=bar.architecture != "majority",
    )
    usual = CHURN_LASTING_US if bar.schedule == "churn" else LASTING_LEAST_US
    lasting_us = usual + rng.randrange(3 * SECOND)
    return ComparisonOrder(bar.schedule, seed, bar.architecture, lasting_us, load)


def _loses(row: ArchitectureResult) -> list[str]:
    found: list[str] = []
    if not row.measures.lost_count:
        found.append("lost no acknowledged write")
    if not row.measures.dual_master_us:
        found.append("never had two masters")
    return found


def _one_master_a_term(row: ArchitectureResult) -> list[str]:
    found = broken_by(row)
    if row.commit_terms < 2:
        found.append(f"acknowledged writes in {row.commit_terms} terms: the master never changed")
    return found


def _writes_everywhere(row: ArchitectureResult) -> list[str]:
    silent = [each.node for each in row.asked if not each.written]
    found = broken_by(row)
    if len(row.asked) < 5 or silent:
        found.append(f"acknowledged no write during the split at {' '.join(silent) or 'some'}")
    return found


def _dead_with_its_master(row: ArchitectureResult) -> list[str]:
    found: list[str] = []
    if row.during.ok:
        found.append(f"answered {row.during.ok} times after its master's death")
    alive = {each.node for each in row.asked if each.tried}
    if alive != {"n2", "n3", "n4", "n5"}:
        found.append(f"was asked at {' '.join(sorted(alive))}, not at the four others")
    return found


EXPECTATIONS: Final = (
    Expectation("split-2-3", "failover", "loses acknowledged writes to two masters", 0.95, _loses),
    Expectation(
        "split-2-3",
        "majority",
        "loses nothing, one master a term, every key one register",
        1.0,
        _one_master_a_term,
    ),
    Expectation(
        "split-2-3",
        "masterless",
        "loses nothing, takes writes at every node, converges",
        1.0,
        _writes_everywhere,
    ),
    Expectation("kill-master", "single", "0 % with four nodes alive", 1.0, _dead_with_its_master),
    Expectation("kill-master", "primary", "0 % with four nodes alive", 1.0, _dead_with_its_master),
)

KEPT_PROMISES: Final = tuple(
    Expectation(schedule, architecture, "keeps what it promises", 1.0, broken_by)
    for architecture in sorted(PROMISING)
    for schedule in SCHEDULES
    if schedule != "split-2-3"
)
"""The same promises under everything else that is done to clusters here."""
