"""Pairs about rooms: one that ran on both sides of a split, and all in a rolling restart."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from random import Random
from typing import Final
from zlib import crc32

from msgspec import Struct, field

from cluster.config import MS, SECOND
from cluster.experiments.pair_cluster import POINTS, PairCluster, QuizRooms
from cluster.experiments.pair_record import (
    Figure,
    Pair,
    PairOutcome,
    PairRun,
    Way,
    check,
    in_seconds,
)
from cluster.facts import Fact, RoomMoved
from cluster.membership.members import NodeId
from cluster.rooms.behaviour import Keep
from cluster.rooms.quiz import BEHAVIOURS, Quiz, QuizBehaviour, encode_quiz, merge_quizzes

NODES: Final = 5

# --- pair 13: a room that ran on both sides of a split, with one state discarded and with both merged ---
#
# The wrong way is a registry that keeps one of two processes, whatever they know, and ends the other.
# Erlang's `global` does so by default: it keeps the one whose node's name sorts first. Here the same
# nodes play it: only the room's `merge` is another, which keeps one side's state and forgets the
# other's. The states' checksums decide, which know as little of what was answered as a node's name.
#
# The right way is the bundled quiz: the winner is decided by rule on every node, and what the loser
# had counted is merged into it.

ROOM: Final = "room-7"
COIN: Final = "coin"
PLAYERS: Final = 12
"""On each side."""
SPLIT_WITHIN_US: Final = 15 * SECOND
ONE_WITHIN_US: Final = 5 * SECOND
SETTLED_WITHIN_US: Final = 30 * SECOND


class CoinBehaviour(QuizBehaviour):
    """A quiz that keeps one of two states, whatever is in them."""

    name: str = COIN

    def merge(self, a: Quiz, b: Quiz) -> Quiz:
        """Whichever knows all that the other knows; else one of them, and the other is gone."""
        both = merge_quizzes(a, b)
        if both in (a, b):
            return both
        return max(a, b, key=lambda game: crc32(encode_quiz(game)))


class MergeResult(Struct):
    """The room after the split: its points and its processes."""

    acknowledged: int
    """Points that clients of both sides were told of."""
    shown: int
    """Points that the room has in the end."""
    twins: int
    """Processes that served during the split."""
    copies: int
    """Processes in the end."""
    took_us: int
    """From the heal until there was one, at its home."""
    winners: int
    """Different processes that the nodes' clients were answered by in the end."""

    @property
    def lost(self) -> int:
        """Points that were acknowledged and are gone."""
        return self.acknowledged - self.shown


def play_random_twin(run: PairRun) -> PairOutcome:
    """The same split and the same answers: one side is kept, or both are merged."""
    with _coins():
        coin = _split(run, "wrong", COIN)
    rule = _split(run, "right", "quiz")
    return PairOutcome(
        wrong=_merge_figures(coin),
        right=_merge_figures(rule),
        claims=(
            check(
                "one is killed: the points that it had promised are gone",
                (coin.lost, ">", 0, "points lost"),
                of=(coin.acknowledged, "acknowledged"),
            ),
            check(
                "merged: one copy is left within 5 s of the heal",
                (in_seconds(rule.took_us), "<=", in_seconds(ONE_WITHIN_US), "s"),
                of=(rule.twins, "copies during the split"),
            ),
            check(
                "merged: all nodes agree which one",
                (rule.winners, "==", 1, "winner"),
                of=(NODES, "nodes asked"),
            ),
            check(
                "merged: it has the points of both sides",
                (rule.lost, "==", 0, "points missing"),
                of=(rule.acknowledged, "acknowledged"),
            ),
        ),
    )


@contextmanager
def _coins() -> Generator[None]:
    """All nodes of this process know the naive behaviour, for as long as it is played."""
    BEHAVIOURS[COIN] = CoinBehaviour()
    try:
        yield
    finally:
        del BEHAVIOURS[COIN]


def _merge_figures(result: MergeResult) -> tuple[Figure, ...]:
    return (
        Figure("points when it has healed", result.shown, "points", code="points-after-heal"),
        Figure(
            "points acknowledged on both sides",
            result.acknowledged,
            "points",
            code="points-acknowledged",
        ),
        Figure("copies during the split", result.twins, "processes", code="copies-during-split"),
        Figure("copies afterwards", result.copies, "processes", code="copies-after-heal"),
        Figure("from the heal to one copy", in_seconds(result.took_us), "s", code="merge-time"),
    )


def _split(run: PairRun, way: Way, behaviour: str) -> MergeResult:
    cluster = PairCluster(run, way, NODES)
    quiz, network = QuizRooms(cluster), cluster.world.network
    quiz.open(ROOM, "checkpoint", behaviour)
    cluster.note(f"{ROOM} is open, at {quiz.processes(ROOM)[0][0]}")

    def serves(side: tuple[str, ...]) -> bool:
        found = quiz.processes(ROOM)
        return any(node in side and process.status == "serving" for node, process in found)

    rng = Random(f"{run.seed}/random twin")  # verbatim
    few = _some_of_its_owners(cluster, rng)
    many = tuple(name for name in cluster.expected if name not in few)
    network.partition(tuple(map(NodeId, few)), tuple(map(NodeId, many)))
    cluster.note(f"{' '.join(few)} are cut off from {' '.join(many)}")
    cluster.wait(lambda: serves(few) and serves(many), SPLIT_WITHIN_US, "both sides run it")
    twins = len(quiz.processes(ROOM))
    quiz.answer([(rng.choice(side), ROOM) for side in (few, many) for _ in range(PLAYERS)])
    acknowledged = quiz.acknowledged[ROOM]
    cluster.note(f"each side runs it; {acknowledged // POINTS} answers on both are right")

    network.heal()
    cluster.note("the split heals")
    took_us = cluster.wait(
        lambda: quiz.serves_once(ROOM), SETTLED_WITHIN_US, "one copy, at its home"
    )
    cluster.settle()
    cluster.run(SECOND)
    copies = len(quiz.processes(ROOM))
    told = [quiz.shown(name, ROOM) for name in cluster.expected]
    shown = min(points for points, _ in told)
    cluster.note(f"one copy, at {told[0][1].node}; its players have {shown} points together")
    return MergeResult(
        acknowledged=acknowledged,
        shown=shown,
        twins=twins,
        copies=copies,
        took_us=took_us,
        winners=len({response.token for _, response in told}),
    )


def _some_of_its_owners(cluster: PairCluster, rng: Random) -> tuple[str, ...]:
    """Two nodes, of which one or both own the room's record: so that both sides know the name."""
    node = cluster.node("n1")
    owners = set(node.placement.ring.owners[node.rooms.homes.partition(ROOM)])
    while True:
        few = tuple(sorted(rng.sample(cluster.expected, 2)))
        if owners & set(map(NodeId, few)):
            return few


RANDOM_TWIN: Final = Pair(
    "random-twin",
    13,
    "Don't let a registry keep one twin and kill the other.",
    "Do merge what both have counted.",
    play_random_twin,
)


# --- pair 14: what rooms lose in a rolling restart of five nodes, by SIGKILL and by draining ------
#
# The wrong way stops each node with SIGKILL, the right one asks it to leave: it gives its rooms away
# alive, with their state, and goes only then. Half of the rooms keep their state in memory alone
# ("replication off"), the other half has checkpoints in the store: those outlive the kill as well, so
# what a drain saves is the first half, and the time until somebody notices the death.

EACH: Final = 20
"""Rooms of either keep."""
KEEPS: Final[tuple[Keep, ...]] = ("memory", "checkpoint")
DOWN_US: Final = 2 * SECOND
"""What a new version takes to start."""
GONE_WITHIN_US: Final = 20 * SECOND
SERVING_WITHIN_US: Final = 20 * SECOND


class DeployResult(Struct):
    ran: int = 0
    """Rooms that ran on nodes when those were stopped."""
    handed: int = 0
    """Of them, those that moved alive."""
    slowest_us: int = 0
    """The longest that a room was without service during its move."""
    acknowledged: dict[Keep, int] = field(default_factory=lambda: dict.fromkeys(KEEPS, 0))
    """Points that clients were told of."""
    lost: dict[Keep, int] = field(default_factory=lambda: dict.fromkeys(KEEPS, 0))


def play_kill_deploy(run: PairRun) -> PairOutcome:
    """The same deploy, once by kill and once by drain."""
    kill = _Deploy(run, "wrong").result
    drain = _Deploy(run, "right").result
    return PairOutcome(
        wrong=_deploy_figures(kill),
        right=_deploy_figures(drain),
        claims=(
            check(
                "by kill: rooms that keep their state in memory lose acknowledged points",
                (kill.lost["memory"], ">", 0, "points lost"),
                of=(kill.acknowledged["memory"], "acknowledged"),
            ),
            check(
                "by kill: rooms with checkpoints lose none",
                (kill.lost["checkpoint"], "==", 0, "points lost"),
                of=(kill.acknowledged["checkpoint"], "acknowledged"),
            ),
            check(
                "by drain: every room that ran where a node was stopped was handed over alive",
                (drain.ran - drain.handed, "==", 0, "not handed over"),
                of=(drain.ran, "rooms on stopped nodes"),
            ),
            check(
                "by drain: no room loses a point, whatever it keeps",
                (sum(drain.lost.values()), "==", 0, "points lost"),
                of=(sum(drain.acknowledged.values()), "acknowledged"),
            ),
        ),
    )


def _deploy_figures(result: DeployResult) -> tuple[Figure, ...]:
    return (
        Figure(
            "points acknowledged",
            sum(result.acknowledged.values()),
            "points",
            code="points-acknowledged",
        ),
        Figure("lost by rooms in memory", result.lost["memory"], "points", code="lost-in-memory"),
        Figure(
            "lost by rooms with checkpoints",
            result.lost["checkpoint"],
            "points",
            code="lost-with-checkpoints",
        ),
        Figure("rooms on stopped nodes", result.ran, "rooms", code="rooms-stopped"),
        Figure("of them, handed over alive", result.handed, "rooms", code="rooms-handed-over"),
        Figure(
            "longest without service while handed over",
            result.slowest_us // MS,
            "ms",
            code="longest-handover",
        ),
    )


class _Deploy:
    """One way, from the first room to the last restart."""

    def __init__(self, run: PairRun, way: Way) -> None:
        self.result = DeployResult()
        self._stopping = ""
        self._cluster = cluster = PairCluster(run, way, NODES)
        cluster.world.watchers.append(self._hear)
        self._quiz = QuizRooms(cluster)
        self._rooms = {f"{keep}-{n}": keep for n in range(1, EACH + 1) for keep in KEEPS}
        for room, keep in self._rooms.items():
            self._quiz.open(room, keep)
        self._answer()
        cluster.note(f"{2 * EACH} rooms are open, half of them in memory only, and score")
        for name in list(cluster.expected):
            self._restart(name)
            self._answer()
        self._judge()

    def _hear(self, fact: Fact) -> None:
        if isinstance(fact.payload, RoomMoved) and fact.node == self._stopping:
            self.result.handed += 1
            self.result.slowest_us = max(self.result.slowest_us, fact.payload.lost_us)

    def _answer(self) -> None:
        """One player more in every room, through any node."""
        names = self._cluster.expected
        self._quiz.answer([(names[i % len(names)], room) for i, room in enumerate(self._rooms)])

    def _restart(self, name: str) -> None:
        cluster = self._cluster
        ran = len(cluster.node(name).rooms.running)
        self.result.ran += ran
        if cluster.way == "wrong":
            cluster.kill(name)
            cluster.note(f"{name}, which ran {ran} rooms, is killed")
        else:
            cluster.expected.remove(name)
            self._stopping = name
            cluster.world.leave(name)
            gone = lambda: cluster.world.host(name).node is None  # noqa: E731
            took = cluster.wait(gone, GONE_WITHIN_US, f"{name} has given everything away")
            self._stopping = ""
            cluster.note(f"{name} gave {ran} rooms away and left after {took / SECOND:.1f} s")
        cluster.run(DOWN_US)
        cluster.start(name, tuple(cluster.expected))
        cluster.settle()
        cluster.wait(self._serving, SERVING_WITHIN_US, "every room serves at its home")
        cluster.note(f"{name} is back, every room serves")

    def _serving(self) -> bool:
        return all(map(self._quiz.serves_once, self._rooms))

    def _judge(self) -> None:
        result, at = self.result, self._cluster.expected[0]
        for room, keep in self._rooms.items():
            acknowledged = self._quiz.acknowledged[room]
            result.acknowledged[keep] += acknowledged
            result.lost[keep] += acknowledged - self._quiz.shown(at, room)[0]
        answers = sum(result.acknowledged.values()) // POINTS
        self._cluster.note(f"{answers} answers were acknowledged in all")


KILL_DEPLOY: Final = Pair(
    "kill-deploy",
    14,
    "Don't stop nodes by kill in a deploy.",
    "Do drain them: processes move alive, with their state.",
    play_kill_deploy,
)
