"""The state of a quiz room, with its merge function and its encoding.

Counts are G-Counters (Shapiro et al., "A comprehensive study of Convergent and Commutative
Replicated Data Types", 2011, section 3.1.1). Each process of the room increments its own entry. A
merge takes the maximum of each entry and clients see the sum, so the scores after a network
partition include both sides. The room must keep an entry for every process that ever counted,
because a later merge can still bring a higher value. The limits in `quiz` apply to one
process, so a merge of two full rooms can exceed them.
"""

from __future__ import annotations

from collections import Counter
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct, structs

from cluster.util.undecodable import UNDECODABLE

REMEMBERED_QUESTIONS: Final = 2
"""Number of recent questions for which the room stores who answered, to detect duplicates. The
current and the previous question are enough, because clients retry within the duration of one
question. Each question costs about 4 bytes per player.
"""

CounterValue = Annotated[int, Meta(ge=0, le=2**62)]
NameIndex = Annotated[int, Meta(ge=0)]


class QuizQuestion(Struct, frozen=True, array_like=True, order=True):
    """The current or most recent question of a quiz. In a merge, the greater question wins."""

    number: Annotated[int, Meta(ge=1)]
    actor: str
    """The process that asked the question. Both sides of a network partition can use the same
    number.
    """
    closed: bool
    """Whether the question is closed. When two copies of one question are merged, the closed copy
    wins.
    """
    text: str
    choices: tuple[str, ...]
    right: int
    points: CounterValue
    closes_at: int = -1
    """Unix time in microseconds at which the question closes, on the clock of the node that
    received it. -1 means never.
    """


class ProcessCounts(Struct, frozen=True):
    """The counters of one process of a quiz room. They never decrease."""

    answers: int = 0
    right: int = 0
    cheers: int = 0
    scores: dict[str, int] = {}
    """Points by player, omitting players who have none."""


class Quiz(Struct, frozen=True):
    """The immutable state of a quiz room."""

    title: str = ""
    players: frozenset[str] = frozenset()
    question: QuizQuestion | None = None
    counters: dict[str, ProcessCounts] = {}
    """Counters of each process, by actor."""
    answered: dict[int, dict[str, bool]] = {}
    """Whether each player's answer was correct, for the last `REMEMBERED_QUESTIONS` questions by
    number.
    """

    def score(self, player: str) -> int:
        return sum(counts.scores.get(player, 0) for counts in self.counters.values())

    def scores(self) -> dict[str, int]:
        """Return the total points of each player who has any, sorted by descending score and then
        by name.
        """
        total = Counter[str]()
        for counts in self.counters.values():
            total.update(counts.scores)
        return dict(sorted(total.items(), key=lambda entry: (-entry[1], entry[0])))

    def answer_count(self) -> int:
        return sum(counts.answers for counts in self.counters.values())

    def correct_answer_count(self) -> int:
        return sum(counts.right for counts in self.counters.values())

    def cheer_count(self) -> int:
        return sum(counts.cheers for counts in self.counters.values())


def with_player(quiz: Quiz, player: str) -> Quiz:
    return structs.replace(quiz, players=quiz.players | {player})


def with_question(quiz: Quiz, question: QuizQuestion) -> Quiz:
    given = _keep_latest_questions(
        {**quiz.answered, question.number: quiz.answered.get(question.number, {})}
    )
    return structs.replace(quiz, question=question, answered=given)


def with_answer(
    quiz: Quiz, replica_id: str, player: str, question: QuizQuestion, correct: bool
) -> Quiz:
    """Return a copy of the quiz that includes one more answer. The answer is added to the counters
    of the process `replica_id`. A new player joins the quiz by answering.
    """
    counts = quiz.counters.get(replica_id, ProcessCounts())
    scores = counts.scores
    if correct:
        scores = {**scores, player: scores.get(player, 0) + question.points}
    counts = ProcessCounts(counts.answers + 1, counts.right + correct, counts.cheers, scores)
    results = {**quiz.answered.get(question.number, {}), player: correct}
    return structs.replace(
        with_player(quiz, player) if player not in quiz.players else quiz,
        counters={**quiz.counters, replica_id: counts},
        answered={**quiz.answered, question.number: results},
    )


def with_cheer(quiz: Quiz, replica_id: str) -> Quiz:
    counts = quiz.counters.get(replica_id, ProcessCounts())
    counts = structs.replace(counts, cheers=counts.cheers + 1)
    return structs.replace(quiz, counters={**quiz.counters, replica_id: counts})


def merge_quizzes(a: Quiz, b: Quiz) -> Quiz:
    """Merge two quiz states. The merge is commutative, associative and idempotent.

    A player who answered the same question on both sides of a network partition is counted twice,
    and is recorded as correct if either answer was.
    """
    ledgers = {
        actor: _merge_counts(
            a.counters.get(actor, ProcessCounts()), b.counters.get(actor, ProcessCounts())
        )
        for actor in sorted({*a.counters, *b.counters})
    }
    given = {number: dict(results) for number, results in a.answered.items()}
    for number, results in b.answered.items():
        merged = given.setdefault(number, {})
        for player, right in results.items():
            merged[player] = merged.get(player, False) or right
    return Quiz(
        title=max(a.title, b.title),
        players=a.players | b.players,
        question=max((q for q in (a.question, b.question) if q is not None), default=None),
        counters=ledgers,
        answered=_keep_latest_questions(given),
    )


def _merge_counts(a: ProcessCounts, b: ProcessCounts) -> ProcessCounts:
    scores = {
        player: max(a.scores.get(player, 0), b.scores.get(player, 0))
        for player in sorted({*a.scores, *b.scores})
    }
    return ProcessCounts(
        max(a.answers, b.answers), max(a.right, b.right), max(a.cheers, b.cheers), scores
    )


def _keep_latest_questions(
    answers_by_question: dict[int, dict[str, bool]],
) -> dict[int, dict[str, bool]]:
    """Return the recorded answers for only the most recent questions. The questions are chosen by
    number, which keeps merges commutative.
    """
    return {
        number: answers_by_question[number]
        for number in sorted(answers_by_question)[-REMEMBERED_QUESTIONS:]
    }


class _StoredProcessCounts(Struct, frozen=True, array_like=True):
    answers: CounterValue
    right: CounterValue
    cheers: CounterValue
    scores: tuple[tuple[NameIndex, CounterValue], ...]


class _StoredQuiz(Struct, frozen=True, array_like=True):
    """The stored form of a quiz, in which each player name appears once and is referenced by index."""

    title: str
    names: tuple[str, ...]
    question: QuizQuestion | None
    ledgers: dict[str, _StoredProcessCounts]
    given: dict[int, tuple[tuple[NameIndex, ...], tuple[NameIndex, ...]]]
    """Indexes of the players who answered incorrectly and correctly, by question number."""


_encoder: Final = msgspec.msgpack.Encoder()
_decoder: Final = msgspec.msgpack.Decoder(_StoredQuiz)


def encode_quiz(quiz: Quiz) -> bytes:
    """Serialize a quiz deterministically. The result takes about the size of the player names plus
    5 bytes per score.
    """
    names = tuple(sorted(quiz.players))
    index_of = {name: index for index, name in enumerate(names)}
    ledgers = {
        actor: _StoredProcessCounts(
            counts.answers,
            counts.right,
            counts.cheers,
            tuple(sorted((index_of[name], points) for name, points in counts.scores.items())),
        )
        for actor, counts in sorted(quiz.counters.items())
    }
    given = {
        number: (
            _player_indexes(results, index_of, False),
            _player_indexes(results, index_of, True),
        )
        for number, results in sorted(quiz.answered.items())
    }
    return _encoder.encode(_StoredQuiz(quiz.title, names, quiz.question, ledgers, given))


def _player_indexes(
    correct_by_player: dict[str, bool], index_of: dict[str, int], want_correct: bool
) -> tuple[int, ...]:
    return tuple(
        sorted(
            index_of[name] for name, correct in correct_by_player.items() if correct == want_correct
        )
    )


def decode_quiz(blob: bytes) -> Quiz:
    """Deserialize a quiz. Raise `ValueError` if the bytes aren't a valid quiz."""
    try:
        packed = _decoder.decode(blob)
        names = packed.names
        return Quiz(
            title=packed.title,
            players=frozenset(names),
            question=packed.question,
            counters={
                actor: ProcessCounts(
                    counts.answers,
                    counts.right,
                    counts.cheers,
                    {names[index]: points for index, points in counts.scores},
                )
                for actor, counts in packed.ledgers.items()
            },
            answered={
                number: {names[index]: bool(right) for right in (0, 1) for index in results[right]}
                for number, results in packed.given.items()
            },
        )
    except (IndexError, *UNDECODABLE) as error:
        raise ValueError(f"invalid quiz state: {error}") from error
