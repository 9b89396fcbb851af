"""Tests of the demo's load generator, which writes quiz answers and checks that none are lost."""

from __future__ import annotations

from random import Random

from cluster.lab.ledger import AckedWriteLedger, LostWriteReport
from cluster.lab.quiz_load import QuizAnswerGenerator


def test_same_seed_gives_the_same_sequence() -> None:
    one, two = QuizAnswerGenerator(Random(7), 400), QuizAnswerGenerator(Random(7), 400)
    assert [one.next_answer() for _ in range(900)] == [two.next_answer() for _ in range(900)]


def test_keys_repeat_only_after_the_key_limit() -> None:
    quiz = QuizAnswerGenerator(Random(1), 400)
    first = [quiz.next_answer() for _ in range(400)]
    assert len({answer.key for answer in first}) == 400
    assert not any(answer.overwrites for answer in first)
    second = [quiz.next_answer() for _ in range(400)]
    assert {answer.key for answer in second} == {answer.key for answer in first}
    assert all(answer.overwrites for answer in second)


def test_ledger_accepts_acknowledged_values_and_those_with_unknown_outcomes() -> None:
    ledger = AckedWriteLedger()
    ledger.record_attempt("k", b"A")
    ledger.record_acknowledged("k", b"A")
    assert ledger.valid_read_values("k") == {b"A"}
    ledger.record_attempt("k", b"B")
    assert ledger.valid_read_values("k") == {b"A", b"B"}
    ledger.record_attempt("k", b"C")
    ledger.record_acknowledged("k", b"C")
    assert ledger.valid_read_values("k") == {b"B", b"C"}
    ledger.record_rejected("k", b"B")
    assert ledger.valid_read_values("k") == {b"C"}
    assert ledger.keys() == ["k"]


def test_audit_lists_unreadable_keys() -> None:
    assert LostWriteReport(3, (), ()).unreadable_keys == ()
    assert LostWriteReport(3, ("a",), ("b",)).unreadable_keys == ("a", "b")
