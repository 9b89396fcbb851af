"""Tests of the history checkers, each with a history that contains one anomaly."""

from __future__ import annotations

from typing import Any, cast

from cluster.analysis.exports import JepsenOp, pair_with_completions
from tests.masterless.maelstrom import checkers
from tests.masterless.maelstrom.checkers import Verdict


def history(*rows: tuple[Any, ...]) -> list[JepsenOp]:
    """Build a history from rows of (process, kind, function, value, time in ms[, final])."""
    return [
        JepsenOp(i, row[0], row[1], row[2], row[3], row[4] * 1_000, final=len(row) > 5)
        for i, row in enumerate(rows)
    ]


def added(value: object, at: int, process: int = 0) -> list[tuple[Any, ...]]:
    return [(process, "invoke", "add", value, at), (process, "ok", "add", value, at)]


def read(value: object, at: int, process: int = 1, *final: bool) -> list[tuple[Any, ...]]:
    rows = [(process, "invoke", "read", None, at), (process, "ok", "read", value, at)]
    return [(*row, *final) for row in rows]


def note(verdict: Verdict, name: str) -> Any:
    return cast("Any", verdict.notes[name])


def test_invocation_is_paired_with_its_completion_or_none() -> None:
    operations = history((0, "invoke", "read", None, 0), (1, "invoke", "read", None, 1))
    operations += [JepsenOp(2, 0, "ok", "read", [], 2_000)]
    assert pair_with_completions(operations) == [
        (operations[0], operations[2]),
        (operations[1], None),
    ]


def test_element_in_every_later_read_is_stable_immediately() -> None:
    verdict = checkers.set_full(history(*added(1, 0), *read([1], 5), *read([1], 9)))
    assert verdict.valid
    assert note(verdict, "stale-count") == 0
    assert note(verdict, "stable-latencies")["1"] == 0


def test_temporarily_missing_element_is_stale_for_that_duration() -> None:
    verdict = checkers.set_full(history(*added(1, 10), *read([], 35), *read([1], 60)))
    assert verdict.valid
    assert note(verdict, "stale-count") == 1
    assert note(verdict, "stable-latencies")["1"] == 25


def test_an_element_that_disappears_is_lost() -> None:
    verdict = checkers.set_full(history(*added(1, 0), *read([1], 5), *read([], 9)))
    assert not verdict.valid
    assert note(verdict, "lost") == [1]


def test_an_acknowledged_element_never_seen_is_lost() -> None:
    verdict = checkers.set_full(history(*added(1, 0), *added(2, 0), *read([2], 9)))
    assert note(verdict, "lost") == [1]


def test_unacknowledged_element_may_be_missing() -> None:
    rows = [(0, "invoke", "add", 1, 0), (0, "info", "add", 1, 1), *added(2, 1, 5), *read([2], 9)]
    verdict = checkers.set_full(history(*rows))
    assert verdict.valid
    assert note(verdict, "never-read-count") == 1


def test_duplicate_and_unexpected_elements_are_detected() -> None:
    twice = checkers.set_full(history(*added(1, 0), *read([1, 1], 9)))
    invented = checkers.set_full(history(*added(1, 0), *read([1, 8], 9)))
    assert note(twice, "duplicated-count") == 1
    assert note(invented, "unexpected-count") == 1
    assert not twice.valid
    assert not invented.valid


def test_elements_may_be_any_json() -> None:
    assert checkers.set_full(history(*added([1, [2]], 0), *read([[1, [2]]], 9))).valid


def test_element_missing_from_a_final_read_is_detected() -> None:
    rows = [*added(1, 0), *read([1], 20, 1, True), *read([], 21, 2, True)]
    verdict = checkers.everywhere(history(*rows))
    assert not verdict.valid
    assert note(verdict, "missing") == {2: ["1"]}


def test_duplicate_id_is_detected() -> None:
    rows = [(p, kind, "generate", "a", p) for p in (0, 1) for kind in ("invoke", "ok")]
    assert not checkers.unique_ids(history(*rows)).valid
    assert checkers.unique_ids(history(*rows[:2])).valid


def test_wrong_echo_is_detected() -> None:
    rows = [(0, "invoke", "echo", "a", 0), (0, "ok", "echo", "b", 1)]
    assert not checkers.echo(history(*rows)).valid


def test_final_count_may_include_indeterminate_adds() -> None:
    unknown = [(5, "invoke", "add", 10, 1), (5, "info", "add", "timeout", 2)]
    for value, valid in ((3, True), (13, True), (10, False), (4, False)):
        rows = [*added(3, 0), *unknown, *read(value, 9, 1, True)]
        assert checkers.counter(history(*rows)).valid is valid


def test_a_failed_add_must_not_count() -> None:
    failed = [(5, "invoke", "add", 10, 1), (5, "fail", "add", "11: no", 2)]
    rows = [*added(3, 0), *failed, *read(13, 9, 1, True)]
    assert not checkers.counter(history(*rows)).valid


def test_early_read_must_not_include_a_future_add() -> None:
    rows = [*read(3, 0), *added(3, 1), *read(3, 9, 1, True)]
    assert not checkers.counter(history(*rows)).valid
    rows = [*added(3, 1), *read(0, 2), *read(3, 9, 1, True)]
    assert checkers.counter(history(*rows)).valid


def test_one_failed_operation_violates_total_availability() -> None:
    rows = [*added(1, 0), (0, "invoke", "add", 2, 1), (0, "fail", "add", "11: no", 2)]
    assert not checkers.availability(history(*rows)).valid
    assert checkers.availability(history(*rows[:2])).valid
