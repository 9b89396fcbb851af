"""Pair 16: concurrent updates to a quiz room with an actor, channels, transactions or no
synchronization.

Six players submit answers and one spectator reads the scores, interleaved one step at a time in
random order. Without synchronization, concurrent updates are lost, and the spectator can read a
total that differs from the sum of the scores (a torn read).

An actor, channels and transactional memory all produce correct scores and no torn reads. They
differ in how they handle contention: messages queue in the actor's mailbox, senders block on a
channel, and transactions retry.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from random import Random
from typing import Final

from msgspec import Struct

from cluster.config import MS
from cluster.experiments.pairs.concurrency import (
    TEAMS,
    ActorRoom,
    Answer,
    ChannelRoom,
    QuizRoomBase,
    ScoreSnapshot,
    StepScheduler,
    Task,
    TransactionRoom,
    UnguardedRoom,
    yield_now,
)
from cluster.experiments.pairs.model import (
    ExperimentDefinition,
    ExperimentResult,
    ExperimentRun,
    Metric,
    check_bound,
)

PLAYERS: Final = 6
ANSWERS: Final = 8
"""Number of answers that each player submits."""
SPECTATOR_READS: Final = 20
"""Number of times that the spectator reads the scores."""
POINTS_MAX: Final = 5


def random_answers_per_player(seed: int) -> tuple[tuple[Answer, ...], ...]:
    """Generate each player's random answers from a seed."""
    rng = Random(f"{seed}/answers")
    return tuple(
        tuple(Answer(rng.randrange(TEAMS), rng.randint(1, POINTS_MAX)) for _ in range(ANSWERS))
        for _ in range(PLAYERS)
    )


STEP_US: Final = MS
"""Nominal duration of one step in the experiment's record, in microseconds."""
WAYS: Final[tuple[Callable[[], QuizRoomBase], ...]] = (ActorRoom, ChannelRoom, TransactionRoom)


class RoomSample(Struct, frozen=True):
    """The state of a room after one scheduler step."""

    board: ScoreSnapshot
    buffered: int
    blocked: int
    retries: int
    torn: int
    """Number of torn reads so far."""


class RoomHistory(Struct, frozen=True):
    """The step-by-step history of one room implementation under the workload."""

    title: str
    submitted: int
    """Total points of all submitted answers."""
    answers: int
    reads: int
    moments: tuple[RoomSample, ...]

    @property
    def final_state(self) -> RoomSample:
        """The room's state after the final step."""
        return self.moments[-1]

    @property
    def lost_points(self) -> int:
        """Number of submitted points that are missing from the final scores. The stored total and
        the sum of the teams' scores can differ, so the lower of the two is used.
        """
        board = self.final_state.board
        return max(self.submitted - board.total, self.submitted - sum(board.scores))

    @property
    def max_buffered_messages(self) -> int:
        """Maximum number of messages that were buffered in the room at any time."""
        return max(moment.buffered for moment in self.moments)

    @property
    def max_blocked_tasks(self) -> int:
        """Maximum number of tasks that were blocked on the room at any time."""
        return max(moment.blocked for moment in self.moments)


def run_room_workload(room_factory: Callable[[], QuizRoomBase], seed: int) -> RoomHistory:
    """Run the workload against one room implementation, and return its history."""
    room, answers = room_factory(), random_answers_per_player(seed)
    scheduler = StepScheduler(Random(f"{seed}/steps"))
    for task in room.background_tasks():
        scheduler.spawn(task)
    for player_answers in answers:
        scheduler.spawn(_run_in_sequence(room.submit_answer(answer) for answer in player_answers))
    scheduler.spawn(_run_in_sequence(room.read_scores() for _ in range(SPECTATOR_READS)))
    moments: list[RoomSample] = []

    def record_snapshot() -> None:
        torn = sum(reading.is_inconsistent for reading in room.reads)
        moments.append(
            RoomSample(
                room.board, room.buffered_message_count, room.blocked_task_count, room.retries, torn
            )
        )

    scheduler.run(record_snapshot)
    given = sum(answer.points for player_answers in answers for answer in player_answers)
    count = sum(map(len, answers))
    return RoomHistory(room.title, given, count, len(room.reads), tuple(moments))


def _run_in_sequence(tasks: Iterable[Task]) -> Task:
    """Run tasks in sequence, and let other tasks run before each one."""
    for task in tasks:
        yield yield_now
        yield from task


def run_concurrency_experiment(run: ExperimentRun) -> ExperimentResult:
    """Compare an unsynchronized room with the actor, channel and transaction implementations."""
    unguarded = run_room_workload(UnguardedRoom, run.seed)
    actor, channels, transactional = right = [run_room_workload(make, run.seed) for make in WAYS]

    for history in (unguarded, *right):
        summary = f"{history.title}: {history.final_state.board.total} of {history.submitted} points, {history.lost_points} lost"
        variant = "wrong" if history is unguarded else "right"
        run.log_step(variant, len(history.moments) * STEP_US, summary)
    torn_reads = sum(history.final_state.torn for history in right)
    step_codes = zip(("steps-actor", "steps-channels", "steps-transactions"), right, strict=True)
    return ExperimentResult(
        wrong=(
            Metric(
                "points lost",
                unguarded.lost_points,
                f"of {unguarded.submitted}",
                code="points-lost",
            ),
            Metric(
                "torn reads",
                unguarded.final_state.torn,
                f"of {unguarded.reads} reads",
                code="torn-reads",
            ),
        ),
        right=(
            Metric(
                "points lost",
                max(history.lost_points for history in right),
                f"of {unguarded.submitted}",
                code="points-lost",
            ),
            Metric("torn reads", torn_reads, "in all three designs", code="torn-reads"),
            Metric(
                "longest actor mailbox", actor.max_buffered_messages, "messages", code="max-mailbox"
            ),
            Metric(
                "most senders blocked on channels",
                channels.max_blocked_tasks,
                "senders",
                code="max-blocked",
            ),
            Metric(
                "transaction retries",
                transactional.final_state.retries,
                f"for {transactional.answers} answers",
                code="retries",
            ),
            *(Metric(f"steps, {h.title}", len(h.moments), code=code) for code, h in step_codes),
        ),
        claims=(
            check_bound(
                "unsynchronized: updates are lost",
                (unguarded.lost_points, ">", 0, "points"),
                of=(unguarded.submitted, "points awarded"),
            ),
            check_bound(
                "actor, channels, transactions: no update is lost",
                (sum(history.lost_points for history in right), "==", 0, "points"),
                of=(sum(history.submitted for history in right), "points awarded"),
            ),
            check_bound(
                "actor, channels, transactions: every read sees a consistent total",
                (torn_reads, "==", 0, "torn reads"),
                of=(sum(history.reads for history in right), "reads"),
            ),
            check_bound(
                "actor: pending messages queue in the mailbox",
                (actor.max_buffered_messages, ">", 1, "messages"),
                of=(actor.answers, "answers"),
            ),
            check_bound(
                "channels: senders block, so no message is buffered",
                (channels.max_buffered_messages, "==", 0, "buffered"),
                of=(channels.max_blocked_tasks, "senders blocked at the peak"),
            ),
            check_bound(
                "transactions: a conflict causes a retry instead of blocking",
                (transactional.final_state.retries, ">", 0, "retries"),
                of=(transactional.answers, "answers"),
            ),
        ),
    )


THREE_WAYS: Final = ExperimentDefinition(
    "three-ways",
    16,
    "Don't update shared state without synchronization.",
    "Do give the state one owner (actor, channels), or use transactions.",
    run_concurrency_experiment,
)
