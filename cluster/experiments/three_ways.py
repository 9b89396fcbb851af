"""Pair 16: one quiz room that many write to, as an actor, with channels, in transactions, and unguarded.

Six players give their answers and one onlooker reads the scores, each a step at a time in an order
that is drawn. With nothing between them, two read one score and both write: answers are lost, and
the onlooker reads a total that is not the sum. An actor, channels and transactional memory all end
with the right scores and never show torn ones. They differ in where it waits: in the actor's mailbox,
with those who give, or nowhere, at the price of work that is thrown away and done again.

These rooms are a page long each and no part of the cluster, whose rooms are actors
(`cluster.rooms.runner`). The talk shows the `heart` of each as it stands here.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Generator, Iterable
from random import Random
from typing import Final, Generic, TypeVar

from msgspec import Struct

from cluster.config import MS
from cluster.experiments.pair_record import Figure, Pair, PairOutcome, PairRun, Way, check

Ready = Callable[[], bool]
"""Whether a task may take its next step."""
Task = Generator[Ready, None, None]
STEPS_MAX: Final = 20_000
"""A history that is longer is an error of who wrote the tasks."""


class EndlessError(Exception):
    """The tasks did not come to rest."""


def go() -> bool:
    """Yielded by a task that waits for nothing: others may have their turn."""
    return True


class StepScheduler:
    """Runs many tasks one step at a time. Who takes the next step is drawn: a seed gives one history.

    A task is a generator; what it yields says when it may go on. What it does between two yields is a
    step, and nobody else does anything meanwhile.
    """

    def __init__(self, rng: Random) -> None:
        self.taken = 0
        self._rng = rng
        self._tasks: list[tuple[Task, Ready]] = []

    def spawn(self, task: Task) -> None:
        """One more task, which may begin."""
        self._tasks.append((task, go))

    def run(self, look: Callable[[], None]) -> None:
        """Until nobody may take a step; `look` is called after each. Raises EndlessError."""
        while ready := [place for place, (_, may) in enumerate(self._tasks) if may()]:
            if self.taken >= STEPS_MAX:
                raise EndlessError(f"not at rest after {STEPS_MAX:,} steps")
            self.taken += 1
            place = self._rng.choice(ready)
            task, _ = self._tasks[place]
            try:
                self._tasks[place] = (task, next(task))
            except StopIteration:
                del self._tasks[place]
            look()


TEAMS: Final = 3
PLAYERS: Final = 6
ANSWERS: Final = 8
"""Of each player."""
LOOKS: Final = 20
"""Of the onlooker."""
POINTS_MAX: Final = 5


class Answer(Struct, frozen=True):
    """So many points for a team."""

    team: int
    points: int


class ScoreReading(Struct, frozen=True):
    """An onlooker's reading: the teams' scores, and the total."""

    scores: tuple[int, ...]
    total: int

    @property
    def torn(self) -> bool:
        """Whether this never was the state of the room."""
        return sum(self.scores) != self.total


class RoomVariant(ABC):
    """One way of writing the room: a score for each team, and their total.

    An answer adds to both in more than one step, and an onlooker reads them all in more than one step.
    The ways differ in what may happen between these steps.
    """

    title: str

    def __init__(self) -> None:
        self.retries = 0
        """Transactions that had to begin again."""
        self.looks: list[ScoreReading] = []

    def serve(self) -> tuple[Task, ...]:
        """Tasks of the room itself; none where its players do all."""
        return ()

    @abstractmethod
    def answer(self, answer: Answer) -> Task:
        """Of a player: have it counted."""

    @abstractmethod
    def look(self) -> Task:
        """Of an onlooker: add to `looks`."""

    @property
    @abstractmethod
    def board(self) -> ScoreReading:
        """The truth, for who counts afterwards."""

    @property
    def held(self) -> int:
        """Answers and questions that wait inside the room."""
        return 0

    @property
    def blocked(self) -> int:
        """Players and onlookers who wait at its door."""
        return 0


class PlainScoresRoom(RoomVariant):
    """With plain numbers for scores."""

    def __init__(self) -> None:
        super().__init__()
        self.scores, self.total = [0] * TEAMS, 0

    @property
    def board(self) -> ScoreReading:
        """The truth."""
        return ScoreReading(tuple(self.scores), self.total)


def drawn_answers(seed: int) -> tuple[tuple[Answer, ...], ...]:
    """Each player's answers."""
    rng = Random(f"{seed}/answers")
    return tuple(
        tuple(Answer(rng.randrange(TEAMS), rng.randint(1, POINTS_MAX)) for _ in range(ANSWERS))
        for _ in range(PLAYERS)
    )


class UnguardedRoom(PlainScoresRoom):
    """Variables that all share: everybody reads, thinks, and writes."""

    title = "nothing between them"

    def answer(self, answer: Answer) -> Task:
        """Read, think, write; twice."""
        score = self.scores[answer.team]
        yield go
        self.scores[answer.team] = score + answer.points
        total = self.total
        yield go
        self.total = total + answer.points

    def look(self) -> Task:
        """The teams, then the total."""
        scores = tuple(self.scores)
        yield go
        self.looks.append(ScoreReading(scores, self.total))


Asked = list[ScoreReading]
"""A question: where its reply is put."""


class ActorRoom(PlainScoresRoom):
    """A process with state of its own and a mailbox, which takes one message at a time.

    Who sends does not wait; what is too much waits in the mailbox (Hewitt, Bishop, Steiger 1973).
    """

    title = "actor"

    def __init__(self) -> None:
        super().__init__()
        self.mail: deque[Answer | Asked] = deque()
        self.asking = 0

    def serve(self) -> tuple[Task, ...]:
        """The task of that process."""
        return (self.heart(),)

    def heart(self) -> Task:
        """One message at a time."""
        while True:
            yield self.has_mail
            match self.mail.popleft():
                case Answer(team, points):
                    self.scores[team] += points
                    yield go
                    self.total += points
                case asked:
                    asked.append(self.board)

    def has_mail(self) -> bool:
        """Whether there is a message."""
        return bool(self.mail)

    def answer(self, answer: Answer) -> Task:
        """Send it, and do not wait."""
        self.mail.append(answer)
        yield go

    def look(self) -> Task:
        """Ask, and wait for the reply."""
        asked: Asked = []
        self.mail.append(asked)
        self.asking += 1
        yield lambda: bool(asked)
        self.asking -= 1
        self.looks += asked

    @property
    def held(self) -> int:
        """The mailbox."""
        return len(self.mail)

    @property
    def blocked(self) -> int:
        """The processes that wait for a reply."""
        return self.asking


T = TypeVar("T")


class Channel(Generic[T]):
    """A value passes when one gives and another takes, and both wait for that moment.

    Nothing is kept between them (Hoare 1978, "Communicating Sequential Processes").
    """

    def __init__(self) -> None:
        self.offers: deque[T] = deque()
        self.passed = 0
        """How many values have been taken."""
        self.givers = 0
        """Who waits for that."""

    def give(self, value: T) -> Task:
        """Stand there until it was taken."""
        self.offers.append(value)
        turn = self.passed + len(self.offers)
        self.givers += 1
        yield lambda: self.passed >= turn
        self.givers -= 1

    def take(self) -> Generator[Ready, None, T]:
        """The first who stands there."""
        yield self.offered
        self.passed += 1
        return self.offers.popleft()

    def offered(self) -> bool:
        """Whether anybody does."""
        return bool(self.offers)


class ChannelRoom(PlainScoresRoom):
    """A process between two channels, of answers and of questions.

    It takes whatever is offered, one at a time, and who offers waits until then.
    """

    title = "channels"

    def __init__(self) -> None:
        super().__init__()
        self.given: Channel[Answer] = Channel()
        self.asked: Channel[Channel[ScoreReading]] = Channel()

    def serve(self) -> tuple[Task, ...]:
        """The task of that process."""
        return (self.heart(),)

    def heart(self) -> Task:
        """Whatever is offered."""
        while True:
            yield self.offered
            if self.given.offered():
                one = yield from self.given.take()
                self.scores[one.team] += one.points
                yield go
                self.total += one.points
            else:
                back = yield from self.asked.take()
                yield from back.give(self.board)

    def offered(self) -> bool:
        """At either channel."""
        return self.given.offered() or self.asked.offered()

    def answer(self, answer: Answer) -> Task:
        """Wait until it is taken."""
        return self.given.give(answer)

    def look(self) -> Task:
        """Ask, and wait for the reply."""
        back: Channel[ScoreReading] = Channel()
        yield from self.asked.give(back)
        self.looks.append((yield from back.take()))

    @property
    def held(self) -> int:
        """The messages that lie in a channel although nobody stands there."""
        return max(0, len(self.given.offers) + len(self.asked.offers) - self.blocked)

    @property
    def blocked(self) -> int:
        """The processes that stand there."""
        return self.given.givers + self.asked.givers


class VersionedNumber:
    """A number and how often it has changed."""

    def __init__(self) -> None:
        self.value = self.version = 0


class Transaction:
    """Software transactional memory in small: what one attempt has read, and what it would write.

    What it has read is compared when it is done: if any of it has changed, nothing is written
    (optimistic; Harris, Marlow, Peyton Jones, Herlihy 2005). A doomed attempt may have read what never
    was true together, and finds out at its end.
    """

    def __init__(self) -> None:
        self._read: dict[VersionedNumber, int] = {}
        self._written: dict[VersionedNumber, int] = {}

    def get(self, ref: VersionedNumber) -> int:
        """The value as this attempt sees it."""
        if ref in self._written:
            return self._written[ref]
        self._read.setdefault(ref, ref.version)
        return ref.value

    def add(self, ref: VersionedNumber, points: int) -> None:
        """Write, for when it commits."""
        self._written[ref] = self.get(ref) + points

    def commit(self) -> bool:
        """All of it at once, if nothing that was read is another by now."""
        if any(ref.version != version for ref, version in self._read.items()):
            return False
        for ref, value in self._written.items():
            ref.value = value
            ref.version += 1
        return True


class TransactionRoom(RoomVariant):
    """Whoever has an answer adds it as if alone, and begins again if another was there meanwhile."""

    title = "transactions"

    def __init__(self) -> None:
        super().__init__()
        self.scores = [VersionedNumber() for _ in range(TEAMS)]
        self.total = VersionedNumber()

    def atomically(self, work: Callable[[Transaction], Task]) -> Task:
        """Until it was alone."""
        while True:
            attempt = Transaction()
            yield from work(attempt)
            if attempt.commit():
                return
            self.retries += 1

    def heart(self, team: int, points: int) -> Task:
        """Of each player: both, or neither."""

        def add(t: Transaction) -> Task:
            t.add(self.scores[team], points)
            yield go
            t.add(self.total, points)

        yield from self.atomically(add)

    def answer(self, answer: Answer) -> Task:
        """Count it oneself."""
        return self.heart(answer.team, answer.points)

    def look(self) -> Task:
        """Read in a transaction too."""
        found: list[ScoreReading] = []

        def read(t: Transaction) -> Task:
            scores = tuple(map(t.get, self.scores))
            yield go
            found.append(ScoreReading(scores, t.get(self.total)))

        yield from self.atomically(read)
        self.looks.append(found[-1])

    @property
    def board(self) -> ScoreReading:
        """The truth."""
        return ScoreReading(tuple(ref.value for ref in self.scores), self.total.value)


STEP_US: Final = MS
"""A step has no length; in the record each is written as so much."""
WAYS: Final[tuple[Callable[[], RoomVariant], ...]] = (ActorRoom, ChannelRoom, TransactionRoom)


class RoomMoment(Struct, frozen=True):
    """The room after one step."""

    board: ScoreReading
    held: int
    blocked: int
    retries: int
    torn: int
    """Looks so far that were torn."""


class RoomHistory(Struct, frozen=True):
    """One way under the load, step by step."""

    title: str
    given: int
    """Points in all answers."""
    answers: int
    looks: int
    moments: tuple[RoomMoment, ...]

    @property
    def last(self) -> RoomMoment:
        """The way it ended."""
        return self.moments[-1]

    @property
    def lost(self) -> int:
        """Points of the total or of a team's score that are missing."""
        board = self.last.board
        return max(self.given - board.total, self.given - sum(board.scores))

    @property
    def held(self) -> int:
        """The most answers and questions that waited in the room."""
        return max(moment.held for moment in self.moments)

    @property
    def blocked(self) -> int:
        """The most players and onlookers who waited at its door."""
        return max(moment.blocked for moment in self.moments)


def play_room(make: Callable[[], RoomVariant], seed: int) -> RoomHistory:
    """Have one way bear the load."""
    room, answers = make(), drawn_answers(seed)
    steps = StepScheduler(Random(f"{seed}/steps"))
    for task in room.serve():
        steps.spawn(task)
    for mine in answers:
        steps.spawn(_each(room.answer(answer) for answer in mine))
    steps.spawn(_each(room.look() for _ in range(LOOKS)))
    moments: list[RoomMoment] = []

    def look() -> None:
        torn = sum(seen.torn for seen in room.looks)
        moments.append(RoomMoment(room.board, room.held, room.blocked, room.retries, torn))

    steps.run(look)
    given = sum(answer.points for mine in answers for answer in mine)
    count = sum(map(len, answers))
    return RoomHistory(room.title, given, count, len(room.looks), tuple(moments))


def _each(tasks: Iterable[Task]) -> Task:
    """One after another."""
    for task in tasks:
        yield go
        yield from task


def play(run: PairRun) -> PairOutcome:
    """The four rooms."""
    bare = play_room(UnguardedRoom, run.seed)
    actor, channels, memory = right = [play_room(make, run.seed) for make in WAYS]

    def note(way: Way, told: RoomHistory) -> None:
        said = f"{told.title}: {told.last.board.total} of {told.given} points, {told.lost} lost"
        run.note(way, len(told.moments) * STEP_US, said)

    note("wrong", bare)
    for told in right:
        note("right", told)
    return PairOutcome(
        wrong=(
            Figure("points lost", bare.lost, f"of {bare.given}", code="points-lost"),
            Figure("torn scores seen", bare.last.torn, f"of {bare.looks} looks", code="torn-reads"),
        ),
        right=(
            Figure(
                "points lost",
                max(told.lost for told in right),
                f"of {bare.given}",
                code="points-lost",
            ),
            Figure(
                "torn scores seen",
                sum(told.last.torn for told in right),
                "in all three",
                code="torn-reads",
            ),
            Figure(
                "waited in the actor's mailbox, at most", actor.held, "messages", code="max-mailbox"
            ),
            Figure(
                "waited at the channels, at most", channels.blocked, "who give", code="max-blocked"
            ),
            Figure(
                "attempts begun again",
                memory.last.retries,
                f"for {memory.answers} answers",
                code="retries",
            ),
            *(
                Figure(f"steps, {told.title}", len(told.moments), code=f"steps-{variant}")
                for variant, told in zip(("actor", "channels", "transactions"), right, strict=True)
            ),
        ),
        claims=(
            check(
                "nothing between them: points are lost",
                (bare.lost, ">", 0, "points"),
                of=(bare.given, "points given"),
            ),
            check(
                "actor, channels, transactions: no point is lost",
                (sum(told.lost for told in right), "==", 0, "points"),
                of=(sum(told.given for told in right), "points given"),
            ),
            check(
                "in all three, nobody ever sees a total that is not the sum",
                (sum(told.last.torn for told in right), "==", 0, "torn"),
                of=(sum(told.looks for told in right), "looks"),
            ),
            check(
                "actor: what is too much waits in its mailbox",
                (actor.held, ">", 1, "messages"),
                of=(actor.answers, "answers"),
            ),
            check(
                "channels: nothing is kept; who gives waits",
                (channels.held, "==", 0, "kept"),
                of=(channels.blocked, "waiting at most"),
            ),
            check(
                "transactions: nobody waits; who was not alone begins again",
                (memory.last.retries, ">", 0, "retries"),
                of=(memory.answers, "answers"),
            ),
        ),
    )


THREE_WAYS: Final = Pair(
    "three-ways",
    16,
    "Don't let many write one score with nothing between them.",
    "Do give it one owner (actor, channels), or change it in transactions.",
    play,
)
