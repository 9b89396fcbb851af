"""Models of a quiz room with an actor, channels, transactions or no synchronization.

These models are separate from the cluster's rooms, which are actors (`cluster.node.rooms.runner`). A
slide shows the source of each `heart` method.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Generator
from random import Random
from typing import Final, Generic, TypeVar

from msgspec import Struct

ReadyPredicate = Callable[[], bool]
"""Function that returns whether a task can take its next step."""
Task = Generator[ReadyPredicate, None, None]
STEPS_MAX: Final = 20_000
"""Maximum number of steps in one run. Exceeding it indicates a bug in the tasks."""


class StepLimitError(Exception):
    """The tasks did not finish within `STEPS_MAX` steps."""


def yield_now() -> bool:
    """Return True. A task yields this function to let other tasks run without waiting for anything."""
    return True


class StepScheduler:
    """A cooperative scheduler that interleaves tasks in a random order, which the seed determines.

    A task is a generator that yields the condition for its next step. The code between two yields
    runs atomically.
    """

    def __init__(self, rng: Random) -> None:
        self.taken = 0
        self._rng = rng
        self._tasks: list[tuple[Task, ReadyPredicate]] = []

    def spawn(self, task: Task) -> None:
        """Add a task that is immediately ready to run."""
        self._tasks.append((task, yield_now))

    def run(self, after_step: Callable[[], None]) -> None:
        """Run tasks until none is ready, and call `after_step` after each step.

        Raises StepLimitError if the number of steps exceeds `STEPS_MAX`.
        """
        while ready := [index for index, (_, is_ready) in enumerate(self._tasks) if is_ready()]:
            if self.taken >= STEPS_MAX:
                raise StepLimitError(f"the tasks did not finish within {STEPS_MAX:,} steps")
            self.taken += 1
            index = self._rng.choice(ready)
            task, _ = self._tasks[index]
            try:
                self._tasks[index] = (task, next(task))
            except StopIteration:
                del self._tasks[index]
            after_step()


TEAMS: Final = 3


class Answer(Struct, frozen=True):
    """A player's answer, which adds points to a team's score."""

    team: int
    points: int


class ScoreSnapshot(Struct, frozen=True):
    """The result of reading a room: each team's score, and the total."""

    scores: tuple[int, ...]
    total: int

    @property
    def is_inconsistent(self) -> bool:
        """Whether the reading is inconsistent, because the total differs from the sum of the
        scores.
        """
        return sum(self.scores) != self.total


class QuizRoomBase(ABC):
    """Base class for a quiz scoreboard that concurrent tasks update and read. It stores a score per
    team and their total.

    An update and a read each take several steps. Each subclass uses a different concurrency model,
    which determines the operations that can run between those steps.
    """

    title: str

    def __init__(self) -> None:
        self.retries = 0
        """Number of transactions that had to be retried."""
        self.reads: list[ScoreSnapshot] = []

    def background_tasks(self) -> tuple[Task, ...]:
        """Return the background tasks that this implementation needs, such as an actor's message
        loop. By default, there are none.
        """
        return ()

    @abstractmethod
    def submit_answer(self, answer: Answer) -> Task:
        """Return a task that adds the points of a player's answer to the scores."""

    @abstractmethod
    def read_scores(self) -> Task:
        """Return a task that reads the scores. The task appends its result to the list `reads`."""

    @property
    @abstractmethod
    def board(self) -> ScoreSnapshot:
        """The current scores, read directly without synchronization. They are used only for
        measurements.
        """

    @property
    def buffered_message_count(self) -> int:
        """Number of messages that are buffered inside the room."""
        return 0

    @property
    def blocked_task_count(self) -> int:
        """Number of players and spectators that are blocked waiting for the room."""
        return 0


class PlainScoresRoom(QuizRoomBase):
    """Base class for rooms that store their scores as plain integers."""

    def __init__(self) -> None:
        super().__init__()
        self.scores, self.total = [0] * TEAMS, 0

    @property
    def board(self) -> ScoreSnapshot:
        """The actual current scores."""
        return ScoreSnapshot(tuple(self.scores), self.total)


class UnguardedRoom(PlainScoresRoom):
    """A room whose scores are shared variables without any synchronization."""

    title = "unsynchronized"

    def submit_answer(self, answer: Answer) -> Task:
        """Update the team's score and then the total, each with a non-atomic read and write."""
        score = self.scores[answer.team]
        yield yield_now
        self.scores[answer.team] = score + answer.points
        total = self.total
        yield yield_now
        self.total = total + answer.points

    def read_scores(self) -> Task:
        """Read the teams' scores, and then read the total in a separate step."""
        scores = tuple(self.scores)
        yield yield_now
        self.reads.append(ScoreSnapshot(scores, self.total))


Asked = list[ScoreSnapshot]
"""A request to read the scores, represented by the list to which the reply is appended."""


class ActorRoom(PlainScoresRoom):
    """A room implemented as an actor, which owns its state and processes one message at a time.

    Senders don't block, so excess messages queue in the mailbox (Hewitt, Bishop and Steiger 1973).
    """

    title = "actor"

    def __init__(self) -> None:
        super().__init__()
        self.mail: deque[Answer | Asked] = deque()
        self.asking = 0

    def background_tasks(self) -> tuple[Task, ...]:
        """Return the task that processes the actor's mailbox."""
        return (self.heart(),)

    def heart(self) -> Task:
        """Process the mailbox forever, one message at a time."""
        while True:
            yield self.has_mail
            match self.mail.popleft():
                case Answer(team, points):
                    self.scores[team] += points
                    yield yield_now
                    self.total += points
                case asked:
                    asked.append(self.board)

    def has_mail(self) -> bool:
        """Return whether the mailbox contains a message."""
        return bool(self.mail)

    def submit_answer(self, answer: Answer) -> Task:
        """Put an answer in the mailbox without waiting for it to be processed."""
        self.mail.append(answer)
        yield yield_now

    def read_scores(self) -> Task:
        """Send a request for the scores, and wait for the reply."""
        asked: Asked = []
        self.mail.append(asked)
        self.asking += 1
        yield lambda: bool(asked)
        self.asking -= 1
        self.reads += asked

    @property
    def buffered_message_count(self) -> int:
        """Number of messages in the mailbox."""
        return len(self.mail)

    @property
    def blocked_task_count(self) -> int:
        """Number of tasks that are waiting for a reply."""
        return self.asking


T = TypeVar("T")


class Channel(Generic[T]):
    """An unbuffered channel, on which the sender and the receiver wait for each other.

    See Hoare 1978, "Communicating Sequential Processes".
    """

    def __init__(self) -> None:
        self.offers: deque[T] = deque()
        self.passed = 0
        """Number of values that have been received."""
        self.givers = 0
        """Number of senders that are currently blocked."""

    def send(self, value: T) -> Task:
        """Send a value, and block until a receiver has taken it."""
        self.offers.append(value)
        turn = self.passed + len(self.offers)
        self.givers += 1
        yield lambda: self.passed >= turn
        self.givers -= 1

    def recv(self) -> Generator[ReadyPredicate, None, T]:
        """Block until a sender is waiting, and return the first sender's value."""
        yield self.offered
        self.passed += 1
        return self.offers.popleft()

    def offered(self) -> bool:
        """Return whether any sender is waiting."""
        return bool(self.offers)


class ChannelRoom(PlainScoresRoom):
    """A room implemented as a process that receives from an answer channel and a request channel.

    It handles one message at a time, and each sender blocks until its message is received.
    """

    title = "channels"

    def __init__(self) -> None:
        super().__init__()
        self.given: Channel[Answer] = Channel()
        self.asked: Channel[Channel[ScoreSnapshot]] = Channel()

    def background_tasks(self) -> tuple[Task, ...]:
        """Return the task that receives from the room's channels."""
        return (self.heart(),)

    def heart(self) -> Task:
        """Receive and process messages from both channels forever, one at a time."""
        while True:
            yield self.offered
            if self.given.offered():
                one = yield from self.given.recv()
                self.scores[one.team] += one.points
                yield yield_now
                self.total += one.points
            else:
                back = yield from self.asked.recv()
                yield from back.send(self.board)

    def offered(self) -> bool:
        """Return whether a sender is waiting on either channel."""
        return self.given.offered() or self.asked.offered()

    def submit_answer(self, answer: Answer) -> Task:
        """Return a task that sends an answer and blocks until the room receives it."""
        return self.given.send(answer)

    def read_scores(self) -> Task:
        """Send a request for the scores, and wait for the reply."""
        reply_channel: Channel[ScoreSnapshot] = Channel()
        yield from self.asked.send(reply_channel)
        self.reads.append((yield from reply_channel.recv()))

    @property
    def buffered_message_count(self) -> int:
        """Number of messages that are buffered in the channels. A message doesn't count while its
        sender is still blocked.
        """
        return max(0, len(self.given.offers) + len(self.asked.offers) - self.blocked_task_count)

    @property
    def blocked_task_count(self) -> int:
        """Number of senders that are blocked on the room's channels."""
        return self.given.givers + self.asked.givers


class VersionedNumber:
    """An integer with a version number that increases on every write."""

    def __init__(self) -> None:
        self.value = self.version = 0


class Transaction:
    """One attempt at a transaction in a minimal software transactional memory.

    Concurrency control is optimistic (Harris, Marlow, Peyton Jones and Herlihy 2005). The commit
    fails if any value that was read has changed. An attempt can read inconsistent values, but its
    commit then fails.
    """

    def __init__(self) -> None:
        self._read: dict[VersionedNumber, int] = {}
        self._written: dict[VersionedNumber, int] = {}

    def get(self, ref: VersionedNumber) -> int:
        """Return a variable's value as this transaction sees it, and record the version that was
        read.
        """
        if ref in self._written:
            return self._written[ref]
        self._read.setdefault(ref, ref.version)
        return ref.value

    def add(self, ref: VersionedNumber, points: int) -> None:
        """Add `points` to a variable. The write takes effect when the transaction commits."""
        self._written[ref] = self.get(ref) + points

    def try_commit(self) -> bool:
        """Try to commit the transaction, and return whether that succeeded. The commit fails if a
        value that the transaction read has since changed. Otherwise, all writes are applied
        atomically.
        """
        if any(ref.version != version for ref, version in self._read.items()):
            return False
        for ref, value in self._written.items():
            ref.value = value
            ref.version += 1
        return True


class TransactionRoom(QuizRoomBase):
    """A room in which each player updates the scores in a transaction, and retries after a
    conflict.
    """

    title = "transactions"

    def __init__(self) -> None:
        super().__init__()
        self.scores = [VersionedNumber() for _ in range(TEAMS)]
        self.total = VersionedNumber()

    def atomically(self, work: Callable[[Transaction], Task]) -> Task:
        """Run `work` in a transaction, and retry until the transaction commits."""
        while True:
            attempt = Transaction()
            yield from work(attempt)
            if attempt.try_commit():
                return
            self.retries += 1

    def heart(self, team: int, points: int) -> Task:
        """Add points to a team's score and to the total in one transaction."""

        def add(t: Transaction) -> Task:
            t.add(self.scores[team], points)
            yield yield_now
            t.add(self.total, points)

        yield from self.atomically(add)

    def submit_answer(self, answer: Answer) -> Task:
        """Return a task that adds an answer to the scores in a transaction."""
        return self.heart(answer.team, answer.points)

    def read_scores(self) -> Task:
        """Read all scores in one transaction, and append the result to `reads`."""
        readings: list[ScoreSnapshot] = []

        def read_in_transaction(t: Transaction) -> Task:
            scores = tuple(map(t.get, self.scores))
            yield yield_now
            readings.append(ScoreSnapshot(scores, t.get(self.total)))

        yield from self.atomically(read_in_transaction)
        self.reads.append(readings[-1])

    @property
    def board(self) -> ScoreSnapshot:
        """The current committed scores."""
        return ScoreSnapshot(tuple(ref.value for ref in self.scores), self.total.value)
