"""Do/don't pairs about rooms: merging after a network partition, and rolling restarts."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from itertools import cycle
from random import Random
from typing import Final
from zlib import crc32

from msgspec import Struct, field

from cluster.config import MS, SECOND
from cluster.experiments.pairs.harness import NODES, POINTS, ExperimentCluster, QuizClient
from cluster.experiments.pairs.model import (
    DesignVariant,
    ExperimentDefinition,
    ExperimentResult,
    ExperimentRun,
    Metric,
    check_bound,
    in_seconds,
)
from cluster.facts.envelope import Fact
from cluster.facts.node import RoomMoved
from cluster.node.rooms.quiz import BEHAVIOURS, QuizBehaviour
from cluster.node.rooms.quiz_state import Quiz, encode_quiz, merge_quizzes
from cluster.values.members import NodeId
from cluster.values.rooms import Durability

# --- pair 13: a room runs on both sides of a network partition ------------------------------------
#
# The wrong variant acts like a registry that keeps one of two processes and kills the other,
# regardless of their state. Erlang's `global` does this by default, and keeps the process whose
# node name sorts first. Here, the room's `merge` keeps one side's state and discards the other. It
# chooses by checksum, which is as arbitrary as a node name.
#
# The right variant is the bundled quiz. Every node selects the same winner, and the loser's state
# is merged into it.

ROOM: Final = "room-7"
COIN: Final = "coin"
PLAYERS: Final = 12
"""Number of players on each side of the partition."""
SPLIT_WITHIN_US: Final = 15 * SECOND
ONE_WITHIN_US: Final = 5 * SECOND
SETTLED_WITHIN_US: Final = 30 * SECOND


class PickOneMergeBehaviour(QuizBehaviour):
    """A deliberately flawed implementation of the quiz room. When two versions of the room's state
    conflict, it keeps an arbitrary version instead of merging them.
    """

    name: str = COIN

    def merge(self, a: Quiz, b: Quiz) -> Quiz:
        """Pick one of two quiz states instead of combining them. If one state already contains all
        changes of the other, return that state. Otherwise, return the state with the higher
        checksum.
        """
        merged = merge_quizzes(a, b)
        if merged in (a, b):
            return merged
        return max(a, b, key=lambda game: crc32(encode_quiz(game)))


class MergeResult(Struct):
    """A room's score and number of instances after a network partition has healed."""

    acknowledged: int
    """Total points that were acknowledged to clients on both sides."""
    shown: int
    """Total points that the room reports at the end."""
    split_instances: int
    """Number of instances of the room during the split."""
    final_instances: int
    """Number of instances of the room at the end."""
    took_us: int
    """Microseconds from healing the partition until a single instance was serving on its home node.
    """
    winners: int
    """Number of distinct instances that responded to the final queries through all nodes."""

    @property
    def lost_points(self) -> int:
        """Number of acknowledged points that are missing at the end."""
        return self.acknowledged - self.shown


def run_merge_experiment(run: ExperimentRun) -> ExperimentResult:
    """Run an experiment in which a network partition leaves a quiz room running on both sides. It
    compares discarding one side's state with merging the two states.
    """
    with _register_lossy_merge_room():
        discarding = _measure_merge_after_split(run, "wrong", COIN)
    merging = _measure_merge_after_split(run, "right", "quiz")
    return ExperimentResult(
        wrong=_merge_metrics(discarding),
        right=_merge_metrics(merging),
        claims=(
            check_bound(
                "discarding one instance loses acknowledged points",
                (discarding.lost_points, ">", 0, "points lost"),
                of=(discarding.acknowledged, "acknowledged"),
            ),
            check_bound(
                "merging: one instance remains within 5 s of healing",
                (in_seconds(merging.took_us), "<=", in_seconds(ONE_WITHIN_US), "s"),
                of=(merging.split_instances, "instances during the split"),
            ),
            check_bound(
                "merging: all nodes route requests to the same instance",
                (merging.winners, "==", 1, "instance"),
                of=(NODES, "nodes queried"),
            ),
            check_bound(
                "merging: the instance has the points of both sides",
                (merging.lost_points, "==", 0, "points missing"),
                of=(merging.acknowledged, "acknowledged"),
            ),
        ),
    )


@contextmanager
def _register_lossy_merge_room() -> Generator[None]:
    """Register `PickOneMergeBehaviour` for all nodes in this process, for the duration of the context."""
    BEHAVIOURS[COIN] = PickOneMergeBehaviour()
    try:
        yield
    finally:
        del BEHAVIOURS[COIN]


def _merge_metrics(result: MergeResult) -> tuple[Metric, ...]:
    return (
        Metric("points after the split heals", result.shown, "points", code="points-after-heal"),
        Metric(
            "points acknowledged on both sides",
            result.acknowledged,
            "points",
            code="points-acknowledged",
        ),
        Metric(
            "instances during the split",
            result.split_instances,
            "processes",
            code="copies-during-split",
        ),
        Metric(
            "instances after healing", result.final_instances, "processes", code="copies-after-heal"
        ),
        Metric(
            "time from healing to a single instance",
            in_seconds(result.took_us),
            "s",
            code="merge-time",
        ),
    )


def _measure_merge_after_split(
    run: ExperimentRun, variant: DesignVariant, room_type: str
) -> MergeResult:
    cluster = ExperimentCluster(run, variant, NODES)
    quiz, network = QuizClient(cluster), cluster.world.network
    quiz.open_room(ROOM, "checkpoint", room_type)
    cluster.log_step(f"{ROOM} starts on {quiz.running_instances(ROOM)[0][0]}")

    def serves(side: tuple[str, ...]) -> bool:
        instances = quiz.running_instances(ROOM)
        return any(node in side and process.status == "serving" for node, process in instances)

    rng = Random(f"{run.seed}/random twin")
    minority = _choose_minority_nodes(cluster, rng)
    majority = tuple(name for name in cluster.expected if name not in minority)
    network.partition(tuple(map(NodeId, minority)), tuple(map(NodeId, majority)))
    cluster.log_step(f"{' '.join(minority)} are split from {' '.join(majority)}")
    cluster.wait(
        lambda: serves(minority) and serves(majority), SPLIT_WITHIN_US, "both sides run the room"
    )
    instances_during = len(quiz.running_instances(ROOM))
    quiz.submit_answers(
        [(rng.choice(side), ROOM) for side in (minority, majority) for _ in range(PLAYERS)]
    )
    acknowledged = quiz.acknowledged[ROOM]
    cluster.log_step(
        f"both sides run the room and score {acknowledged // POINTS} correct answers in total"
    )

    network.heal()
    cluster.log_step("the split heals")
    took_us = cluster.wait(
        lambda: quiz.has_single_instance(ROOM),
        SETTLED_WITHIN_US,
        "one instance serves on its home node",
    )
    cluster.wait_until_stable()
    cluster.run(SECOND)
    copies = len(quiz.running_instances(ROOM))
    readings = [quiz.query_total_points(name, ROOM) for name in cluster.expected]
    final_points = min(points for points, _ in readings)
    cluster.log_step(
        f"one instance remains on {readings[0][1].node}, with {final_points} points in total"
    )
    return MergeResult(
        acknowledged=acknowledged,
        shown=final_points,
        split_instances=instances_during,
        final_instances=copies,
        took_us=took_us,
        winners=len({response.token for _, response in readings}),
    )


def _choose_minority_nodes(cluster: ExperimentCluster, rng: Random) -> tuple[str, ...]:
    """Choose two nodes to form the smaller side of a network partition. At least one of them stores
    the quiz room's record, so that both sides know that the room exists.
    """
    node = cluster.node("n1")
    owners = set(node.placement.ring.owners[node.rooms.homes.partition_of_room(ROOM)])
    while True:
        minority = tuple(sorted(rng.sample(cluster.expected, 2)))
        if owners & set(map(NodeId, minority)):
            return minority


RANDOM_TWIN: Final = ExperimentDefinition(
    "random-twin",
    13,
    "Don't resolve a name conflict by killing one process.",
    "Do merge the state of both processes.",
    run_merge_experiment,
)


# --- pair 14: the state that rooms lose in a rolling restart of five nodes ------------------------
#
# The wrong variant stops each node with SIGKILL. The right variant drains each node, which migrates
# its rooms with their state before it exits. Half of the rooms keep their state only in memory, and
# the other half write checkpoints to the store. Checkpoints also survive a kill, so draining saves
# the in-memory state and the time needed to detect the failure.

ROOMS_PER_MODE: Final = 20
"""Number of rooms for each persistence mode."""
KEEPS: Final[tuple[Durability, ...]] = ("memory", "checkpoint")
DOWN_US: Final = 2 * SECOND
"""Microseconds for which each node stays down, which represents the startup time of a new version.
"""
GONE_WITHIN_US: Final = 20 * SECOND
SERVING_WITHIN_US: Final = 20 * SECOND


class RollingRestartResult(Struct):
    ran: int = 0
    """Number of rooms that were running on a node when it was stopped."""
    migrated: int = 0
    """Number of rooms that migrated with their state."""
    slowest_us: int = 0
    """Longest time for which a room was unavailable during its migration, in microseconds."""
    acknowledged: dict[Durability, int] = field(default_factory=lambda: dict.fromkeys(KEEPS, 0))
    """Points that were acknowledged to clients, by persistence mode."""
    lost: dict[Durability, int] = field(default_factory=lambda: dict.fromkeys(KEEPS, 0))


def run_restart_experiment(run: ExperimentRun) -> ExperimentResult:
    """Compare a rolling restart that kills each node with one that drains each node."""
    kill = _RollingRestartRun(run, "wrong").result
    drain = _RollingRestartRun(run, "right").result
    return ExperimentResult(
        wrong=_restart_metrics(kill),
        right=_restart_metrics(drain),
        claims=(
            check_bound(
                "kill: in-memory rooms lose acknowledged points",
                (kill.lost["memory"], ">", 0, "points lost"),
                of=(kill.acknowledged["memory"], "acknowledged"),
            ),
            check_bound(
                "kill: checkpointed rooms lose no points",
                (kill.lost["checkpoint"], "==", 0, "points lost"),
                of=(kill.acknowledged["checkpoint"], "acknowledged"),
            ),
            check_bound(
                "drain: every room on a stopping node migrates with its state",
                (drain.ran - drain.migrated, "==", 0, "not migrated"),
                of=(drain.ran, "rooms on stopped nodes"),
            ),
            check_bound(
                "drain: no room loses points, with or without checkpoints",
                (sum(drain.lost.values()), "==", 0, "points lost"),
                of=(sum(drain.acknowledged.values()), "acknowledged"),
            ),
        ),
    )


def _restart_metrics(result: RollingRestartResult) -> tuple[Metric, ...]:
    return (
        Metric(
            "points acknowledged",
            sum(result.acknowledged.values()),
            "points",
            code="points-acknowledged",
        ),
        Metric(
            "points lost by in-memory rooms", result.lost["memory"], "points", code="lost-in-memory"
        ),
        Metric(
            "points lost by checkpointed rooms",
            result.lost["checkpoint"],
            "points",
            code="lost-with-checkpoints",
        ),
        Metric("rooms on stopped nodes", result.ran, "rooms", code="rooms-stopped"),
        Metric(
            "rooms migrated with their state", result.migrated, "rooms", code="rooms-handed-over"
        ),
        Metric(
            "longest downtime during a migration",
            result.slowest_us // MS,
            "ms",
            code="longest-handover",
        ),
    )


class _RollingRestartRun:
    """One run of the rolling restart experiment, which either kills or drains the nodes."""

    def __init__(self, run: ExperimentRun, variant: DesignVariant) -> None:
        self.result = RollingRestartResult()
        self._stopping = ""
        self._cluster = cluster = ExperimentCluster(run, variant, NODES)
        cluster.world.watchers.append(self._on_fact)
        self._quiz = QuizClient(cluster)
        self._rooms = {f"{keep}-{n}": keep for n in range(1, ROOMS_PER_MODE + 1) for keep in KEEPS}
        for room, keep in self._rooms.items():
            self._quiz.open_room(room, keep)
        self._submit_quiz_answers()
        cluster.log_step(
            f"{2 * ROOMS_PER_MODE} rooms are running, half of them without checkpoints"
        )
        for name in list(cluster.expected):
            self._restart_node(name)
            self._submit_quiz_answers()
        self._record_losses()

    def _on_fact(self, fact: Fact) -> None:
        if isinstance(fact.payload, RoomMoved) and fact.node == self._stopping:
            self.result.migrated += 1
            self.result.slowest_us = max(self.result.slowest_us, fact.payload.lost_us)

    def _submit_quiz_answers(self) -> None:
        """Submit an answer from a new player to every room, spreading the requests over the nodes."""
        self._quiz.submit_answers(list(zip(cycle(self._cluster.expected), self._rooms)))

    def _restart_node(self, name: str) -> None:
        cluster = self._cluster
        room_count = len(cluster.node(name).rooms.running_processes)
        self.result.ran += room_count
        if cluster.way == "wrong":
            cluster.kill(name)
            cluster.log_step(f"{name} is killed while running {room_count} rooms")
        else:
            cluster.expected.remove(name)
            self._stopping = name
            cluster.world.leave(name)
            has_exited = lambda: cluster.world.host(name).node is None  # noqa: E731
            elapsed_us = cluster.wait(has_exited, GONE_WITHIN_US, f"{name} has drained and exited")
            self._stopping = ""
            cluster.log_step(
                f"{name} migrates {room_count} rooms and exits after {elapsed_us / SECOND:.1f} s"
            )
        cluster.run(DOWN_US)
        cluster.start(name, tuple(cluster.expected))
        cluster.wait_until_stable()
        cluster.wait(
            self._all_rooms_serving, SERVING_WITHIN_US, "every room serves on its home node"
        )
        cluster.log_step(f"{name} has restarted, and all rooms are available")

    def _all_rooms_serving(self) -> bool:
        return all(map(self._quiz.has_single_instance, self._rooms))

    def _record_losses(self) -> None:
        result, node = self.result, self._cluster.expected[0]
        for room, keep in self._rooms.items():
            acknowledged = self._quiz.acknowledged[room]
            result.acknowledged[keep] += acknowledged
            result.lost[keep] += acknowledged - self._quiz.query_total_points(node, room)[0]
        answers = sum(result.acknowledged.values()) // POINTS
        self._cluster.log_step(f"{answers} quiz answers were acknowledged in total")


KILL_DEPLOY: Final = ExperimentDefinition(
    "kill-deploy",
    14,
    "Don't kill nodes during a deployment.",
    "Do drain them, so that processes migrate with their state.",
    run_restart_experiment,
)
