"""Pair 4: the master is cut off with one other node while clients write on both sides.

`failover` trusts a timer: the rest hear nothing, and the lowest name among them makes itself master.
Both masters acknowledge what they have on their own disks. When the split heals the lower name stays
and the other copies it, and throws its own acknowledged writes away. `majority` asks: a master that
cannot hear a majority acknowledges nothing, and the rest elect one in a new term.

Every write has a key of its own, so that a lost one is plainly lost: nothing can have replaced it.
Losses are counted as for every cluster (`cluster.analysis.history`). Who was master is what nodes say
of themselves; who committed in which term is in each acknowledgement.
"""

from __future__ import annotations

from random import Random
from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from cluster.analysis.history import ClientOperation, OperationOutcome, RunHistory
from cluster.analysis.losses import Measures, measure
from cluster.analysis.masters import MasterHistory
from cluster.config import MS, SECOND, ArchitectureConfig, ArchitectureName
from cluster.effects import Response
from cluster.experiments.pair_cluster import AGREED_WITHIN_US, QUIET, PairCluster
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
from cluster.membership.members import NodeId
from cluster.messages import GetRequest, PutRequest, Refusal, WriteResponse
from cluster.sim.cluster import ANSWERED_WITHIN_US

NODES: Final = 5
BEFORE_US: Final = SECOND
"""Clients write this long before the split."""
SPLIT_US: Final = 6 * SECOND
AFTER_US: Final = 2 * SECOND
"""And this long after it has healed."""
EVERY_US: Final = 20 * MS
"""On each side one write begins this often."""


class SideWrites(Struct):
    """The fate of the writes that one side was given during the split, before it healed."""

    tried: int = 0
    acknowledged: int = 0


class SplitResult(Struct):
    measures: Measures
    discarded: int
    """Acknowledged writes that nodes say they threw away."""
    committers: int
    """The most masters that committed in one term."""
    committed: int
    """Acknowledgements that said which master in which term had committed."""
    small: SideWrites = field(default_factory=SideWrites)
    large: SideWrites = field(default_factory=SideWrites)

    @property
    def lost(self) -> int:
        """Acknowledged writes that cannot be read in the end."""
        return self.measures.lost_count + self.measures.unread


def play(run: PairRun) -> PairOutcome:
    """The same split and the same writes, decided by a timer and by a majority."""
    timer = _Split(run, "wrong", "failover").result
    majority = _Split(run, "right", "majority").result
    return PairOutcome(
        wrong=(
            *_figures(timer),
            Figure(
                "acknowledged by a master that then threw them away",
                timer.discarded,
                "writes",
                code="discarded-writes",
            ),
        ),
        right=_figures(majority),
        claims=(
            check(
                "on a timer: for some time there are two masters",
                (in_seconds(timer.measures.dual_master_us), ">", 0, "s"),
                of=(SPLIT_US // SECOND, "s of split"),
            ),
            check(
                "on a timer: acknowledged writes are lost",
                (timer.lost, ">", 0, "lost"),
                of=(timer.measures.acknowledged, "acknowledged"),
            ),
            check(
                "by majority: no acknowledged write is lost",
                (majority.lost, "==", 0, "lost"),
                of=(majority.measures.acknowledged, "acknowledged"),
            ),
            check(
                "by majority: in each term one master commits",
                (majority.committers, "==", 1, "master at most"),
                of=(majority.committed, "commits"),
            ),
            check(
                "by majority: the smaller side accepts nothing",
                (majority.small.acknowledged, "==", 0, "acknowledged"),
                of=(majority.small.tried, "tried there"),
            ),
            check(
                "by majority: the larger side goes on",
                (majority.large.acknowledged, ">", 0, "acknowledged"),
                of=(majority.large.tried, "tried there"),
            ),
        ),
    )


def _figures(result: SplitResult) -> tuple[Figure, ...]:
    small, large, measures = result.small, result.large, result.measures
    return (
        Figure("acknowledged writes lost", result.lost, "writes", code="lost-writes"),
        Figure(
            "time with two masters",
            in_seconds(measures.dual_master_us),
            "s",
            code="dual-master-time",
        ),
        Figure(
            "acknowledged on the side of two",
            percent(small.acknowledged, small.tried),
            "%",
            code="minority-acknowledged",
        ),
        Figure(
            "acknowledged on the side of three",
            percent(large.acknowledged, large.tried),
            "%",
            code="majority-acknowledged",
        ),
        Figure(
            "longest time without service",
            in_seconds(measures.longest_outage.us),
            "s",
            code="longest-outage",
        ),
    )


class _Split:
    """One way, from the founding to the verdict."""

    def __init__(self, run: PairRun, way: Way, kind: ArchitectureName) -> None:
        founders = tuple(f"n{number}" for number in range(1, NODES + 1))
        architecture = ArchitectureConfig(kind=kind, founders=founders)
        config = replace(QUIET, architecture=architecture)
        self._masters = MasterHistory()
        self._operations: dict[int, ClientOperation] = {}
        self._terms: dict[int, set[str]] = {}
        """Of each term, the masters that committed in it, as the acknowledgements say."""
        self._committed = 0
        self._writing = True
        self._cluster = cluster = PairCluster(run, way, NODES, config, self._masters.hear)
        cluster.wait(cluster.one_master, AGREED_WITHIN_US, "everybody follows one master")
        master = cluster.node("n1").policy.rule().master
        cluster.note(f"{master} is master, everybody follows it")
        self._rng = Random(f"{run.seed}/split and clients")  # verbatim
        others = [name for name in founders if name != master]
        few = (master, self._rng.choice(others))
        self._sides = (few, tuple(name for name in others if name not in few))
        split_us = self._split()
        self.result = self._judge(split_us)

    def _split(self) -> tuple[int, int]:
        """Split the cluster and heal it while clients write; returns when each was."""
        cluster, world = self._cluster, self._cluster.world
        for side in range(len(self._sides)):
            self._write(side)
        cluster.run(BEFORE_US)
        few, many = self._sides
        world.network.partition(tuple(map(NodeId, few)), tuple(map(NodeId, many)))
        split_at = world.now
        cluster.note(
            f"{' '.join(few)} are cut off from {' '.join(many)}, clients write on both sides"
        )
        cluster.run(SPLIT_US)
        leads = [node.name for node in cluster.running() if node.policy.rule().leads]
        cluster.note(f"who acts as master after {SPLIT_US / SECOND:g} s: {' '.join(leads)}")
        world.network.heal()
        healed_at = world.now
        cluster.run(AFTER_US)
        self._writing = False
        ended = lambda: all(each.ended for each in self._operations.values())  # noqa: E731
        cluster.wait(ended, ANSWERED_WITHIN_US, "every write is answered")
        cluster.wait(cluster.one_master, AGREED_WITHIN_US, "everybody follows one master again")
        cluster.settle()
        cluster.note("the split has healed, everybody follows one master again")
        return split_at, healed_at

    def _write(self, side: int) -> None:
        """A client of that side writes a key of its own, and another will soon."""
        world = self._cluster.world
        if not self._writing:
            return
        world.after(EVERY_US, lambda: self._write(side))
        number = len(self._operations) + 1
        node = self._rng.choice(self._sides[side])
        key, value = f"answer {number}", f"of {node}"  # verbatim
        self._operations[number] = ClientOperation(
            number, side, "write", key, world.now, value=value, node=NodeId(node)
        )
        request = PutRequest(key.encode(), value.encode())
        world.ask(node, request, lambda response: self._answered(number, response))

    def _answered(self, number: int, response: Response) -> None:
        outcome: OperationOutcome = "maybe"
        match response:
            case WriteResponse(outcome="ok", context=context):
                outcome = "ok"
                for actor in context:  # "n1.2.0": written by n1 as master of term 2 (`WriteStamp`)
                    master, term, _ = actor.rsplit(".", 2)
                    self._terms.setdefault(int(term, 16), set()).add(master)
                    self._committed += 1
            case Refusal():
                outcome = "failed"
            case _:
                pass
        operation = self._operations[number]
        ended = self._cluster.world.now
        self._operations[number] = replace(operation, ended=ended, outcome=outcome)

    def _judge(self, split_us: tuple[int, int]) -> SplitResult:
        cluster, operations = self._cluster, tuple(self._operations.values())
        asks = (("n1", GetRequest(each.key.encode())) for each in operations)
        final = {
            each.key: answer.values
            for each, answer in zip(operations, cluster.load(asks, "keys read"), strict=True)
            if answer.values is not None
        }
        cluster.note(f"{len(final):,} of {len(operations):,} keys are asked for and answered")
        result = SplitResult(
            measures=measure(RunHistory(operations, self._masters.spans, final)),
            discarded=sum(each.count for each in self._masters.discards),
            committers=max(map(len, self._terms.values()), default=0),
            committed=self._committed,
        )
        split_at, healed_at = split_us
        for each in operations:
            if split_at <= each.invoked < healed_at:
                side = result.large if each.client else result.small
                side.tried += 1
                side.acknowledged += each.outcome == "ok" and each.ended < healed_at
        return result


TWO_MASTERS: Final = Pair(
    "two-masters",
    4,
    "Don't fail over on a timer.",
    "Do ask a majority, and give each master a term.",
    play,
)
