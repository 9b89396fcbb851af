"""Tests of the linearizability checker and its anomaly names, including a brute-force comparison."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.analysis.history import ClientOperation
from cluster.analysis.linearizability.check import (
    KeyVerdict,
    check_key_linearizable,
    check_linearizable,
    with_final_reads,
)
from cluster.analysis.linearizability.counterexamples import (
    find_write_order_cycle,
    shrink_counterexample,
)
from cluster.analysis.linearizability.search import find_linearization, to_register_steps
from tests.cluster.analysis.histories import count, delete, read, refused, story, twice, write
from tests.cluster.analysis.linearizability.every_order import has_an_order
from tests.cluster.analysis.random_histories import sequential


def check_history(*operations: ClientOperation, complete: bool = True) -> KeyVerdict:
    return check_key_linearizable("k", list(story(*operations)), has_all_writes=complete)


def anomaly(*operations: ClientOperation) -> tuple[str, list[int]]:
    """Return the name of the anomaly and the numbers of the operations that show it."""
    verdict = check_history(*operations)
    assert verdict.linearizable == "no"
    assert verdict.anomaly is not None
    print(verdict.anomaly.sentence)
    return verdict.anomaly.name, [op.number for op in verdict.anomaly.operations]


def fine(*operations: ClientOperation) -> bool:
    verdict = check_history(*operations)
    assert (verdict.linearizable == "no") == (verdict.anomaly is not None)
    return verdict.linearizable == "yes"


# --- linearizable histories ----------------------------------------------------------------------


def test_sequential_writes_and_reads_are_linearizable() -> None:
    assert fine(read(1, 2), write("a", 3, 4), read(5, 6, "a"), write("b", 7, 8), read(9, 10, "b"))


def test_read_concurrent_with_a_write_may_return_either_value() -> None:
    assert fine(write("a", 0, 1), write("b", 10, 20), read(12, 18, "a"))
    assert fine(write("a", 0, 1), write("b", 10, 20), read(12, 18, "b"))


def test_reads_concurrent_with_a_write_may_return_the_old_then_the_new_value() -> None:
    assert fine(write("a", 0, 1), write("b", 10, 40), read(12, 18, "a"), read(20, 30, "b"))


def test_write_with_unknown_outcome_may_apply_late_or_never() -> None:
    assert fine(write("a", 0, 1), write("m", 2), read(10, 11, "a"), read(50, 51, "m"))
    assert fine(write("a", 0, 1), write("m", 2), read(10, 11, "a"), read(50, 51, "a"))


def test_delete_removes_the_value_and_an_unacknowledged_delete_may() -> None:
    assert fine(write("a", 0, 1), delete(2, 3), read(4, 5), write("b", 6, 7), read(8, 9, "b"))
    assert fine(write("a", 0, 1), delete(2), read(4, 5, "a"), read(6, 7))


def test_retried_write_may_be_applied_twice() -> None:
    ops = write("a", 0, 10), write("b", 20, 30), read(40, 50, "a")
    assert not fine(*ops)
    assert fine(twice(ops[0]), *ops[1:])


def test_rejected_writes_and_failed_reads_are_ignored() -> None:
    assert fine(refused(write("x", 0, 1)), refused(read(2, 3)), read(4, 5))


# --- anomalies -----------------------------------------------------------------------------------


def test_read_of_two_siblings_is_reported_as_two_values_at_once() -> None:
    ops = write("a", 0, 10), write("b", 0, 10), read(20, 30, "a", "b")
    assert anomaly(*ops) == ("two values at once", [3])


def test_unwritten_value_is_reported_as_value_from_nowhere() -> None:
    assert anomaly(write("a", 0, 10), read(20, 30, "x")) == ("value from nowhere", [2])


def test_rejected_value_is_reported_as_value_from_nowhere() -> None:
    ops = refused(write("a", 0, 10)), read(20, 30, "a")
    assert anomaly(*ops) == ("value from nowhere", [1, 2])


def test_value_read_before_its_write_is_reported_as_value_from_nowhere() -> None:
    assert anomaly(read(0, 10, "a"), write("a", 20, 30)) == ("value from nowhere", [1, 2])


def test_acknowledged_write_that_is_never_read_is_lost() -> None:
    ops = write("a", 0, 10), write("b", 20, 30), read(40, 50, "a"), read(60, 70, "a")
    assert anomaly(*ops) == ("lost write", [1, 2, 3])
    assert anomaly(write("a", 1, 10), read(20, 30)) == ("lost write", [1, 2])


def test_read_of_an_outdated_value_is_stale() -> None:
    ops = write("a", 0, 10), write("b", 20, 30), read(40, 50, "a"), read(60, 70, "b")
    assert anomaly(*ops) == ("stale read", [1, 2, 3])


def test_missed_write_that_is_later_overwritten_is_only_a_stale_read() -> None:
    ops = write("a", 0, 10), write("b", 20, 30), read(40, 50, "a")
    assert anomaly(*ops, write("c", 60, 70), read(80, 90, "c")) == ("stale read", [1, 2, 3])


def test_read_of_a_deleted_value_is_reported_as_resurrected() -> None:
    ops = write("a", 0, 10), delete(20, 30), read(40, 50, "a")
    assert anomaly(*ops) == ("deleted value came back", [1, 2, 3])


def test_reads_concurrent_with_a_write_must_be_monotonic() -> None:
    ops = write("a", 0, 10), write("b", 20, 90), read(30, 40, "b"), read(50, 60, "a")
    assert anomaly(*ops) == ("read went back in time", [1, 2, 3, 4])


def test_observed_write_with_unknown_outcome_cannot_be_undone() -> None:
    ops = write("a", 0, 10), write("m", 20), read(30, 40, "m"), read(50, 60, "a")
    assert anomaly(*ops) == ("read went back in time", [1, 2, 3, 4])


def test_value_that_reappears_without_a_write_is_a_non_monotonic_read() -> None:
    ops = write("a", 0, 10), write("b", 0, 10)
    assert fine(*ops, read(20, 30, "a"))
    assert fine(*ops, read(20, 30, "b"))
    name, shown = anomaly(*ops, read(20, 30, "a"), read(40, 50, "b"), read(60, 70, "a"))
    assert name == "read went back in time"
    assert {1, 2} <= set(shown)


def test_concurrent_reads_that_disagree_are_an_anomaly() -> None:
    ops = write("a", 0, 10), write("b", 0, 10), read(20, 30, "a"), read(20, 30, "b")
    assert anomaly(*ops) == ("readers disagree", [1, 2, 3, 4])


def test_empty_read_explained_only_by_earlier_deletes_is_non_monotonic() -> None:
    ops = delete(1, 5), write("a", 10, 20), delete(12, 18), read(30, 40, "a"), read(50, 60)
    name, shown = anomaly(*ops)
    assert name == "read went back in time"
    assert {4, 5} <= set(shown)


def test_anomaly_lists_only_the_operations_that_show_it() -> None:
    before = [write(f"v{n}", 10 * n + 1, 10 * n + 5) for n in range(50)]
    reads = [read(10 * n + 6, 10 * n + 9, f"v{n}") for n in range(50)]
    ops = *before, *reads, delete(1_000, 1_100), read(1_010, 1_020), read(1_030, 1_040, "v49")
    name, shown = anomaly(*ops)
    assert (name, shown) == ("read went back in time", [50, 101, 102, 103])


# --- bounds, keys, counters, incomplete histories -------------------------------------------------


def test_search_that_exceeds_its_limit_is_undecided() -> None:
    operations = to_register_steps(
        story(*(write(f"v{n}", n, 1_000) for n in range(9)), read(1, 2_000, "v3"))
    )
    assert find_linearization(operations, 100).answer == "yes"
    assert find_linearization(operations, 0).answer == "undecided"
    ops = [write(f"v{n}", 0, 1_000 + n) for n in range(6)] + [delete(0, 1_000)]
    ops += [read(2_000, 2_001, "v1"), read(2_002, 2_003)]
    verdict = check_key_linearizable("k", list(story(*ops)), states_max=3)
    assert verdict.linearizable == "undecided"
    assert verdict.anomaly is None
    assert check_key_linearizable("k", list(story(*ops))).linearizable == "no"


def test_keys_are_checked_separately_and_counters_are_skipped() -> None:
    operations = story(
        write("a", 0, 10),
        read(20, 30, "a"),
        write("a", 1, 10, key="j"),
        read(20, 30, key="j"),
        count(3, 0, 10),
        read(20, 30, "3", key="c"),
    )
    made = check_linearizable(operations)
    assert [(v.key, v.linearizable) for v in made.verdicts] == [("k", "yes"), ("j", "no")]
    assert (made.result, made.left_out) == ("no", 1)
    assert [a.name for a in made.anomalies] == ["lost write"]
    assert check_linearizable(operations[:2]).result == "yes"


def test_incomplete_history_with_an_unexplained_value_is_undecided() -> None:
    ops = write("a", 0, 10), read(20, 30, "x")
    assert check_history(*ops, complete=False).linearizable == "undecided"
    assert check_history(*ops).linearizable == "no"


def test_final_values_are_included_in_the_check() -> None:
    operations = story(write("a", 0, 10), write("b", 20, 30))
    assert check_linearizable(operations).result == "yes"
    made = check_linearizable(with_final_reads(operations, {"k": ("a",)}, 100))
    assert [a.name for a in made.anomalies] == ["lost write"]
    assert check_linearizable(with_final_reads(operations, {"k": ("b",)}, 100)).result == "yes"


# --- properties --------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("deletes", [0.0, 0.1])
def test_history_of_a_correct_register_is_linearizable(deletes: float) -> None:
    for seed in range(60):
        print(f"seed {seed}")
        operations = sequential(Random(seed), 120, 5, deletes)
        verdict = check_key_linearizable("k", list(operations))
        assert verdict.linearizable == "yes", verdict
        assert not find_write_order_cycle(operations)


@pytest.mark.slow
def test_injected_stale_read_is_detected() -> None:
    found = 0
    for seed in range(60):
        print(f"seed {seed}")
        operations = list(sequential(Random(seed), 120, 5))
        written = [d for d in operations if d.kind == "write" and d.outcome == "ok"]
        late = [
            (place, read_, old)
            for place, read_ in enumerate(operations)
            if read_.kind == "read"
            for old in written
            if any(old.ended < w.invoked and w.ended < read_.invoked for w in written)
        ]
        if not late:
            continue
        place, read_, old = Random(seed).choice(late)
        operations[place] = replace(read_, read_values=(old.value,))
        verdict = check_key_linearizable("k", operations)
        assert verdict.linearizable == "no"
        assert verdict.anomaly is not None
        assert not has_an_order(verdict.anomaly.operations)
        found += 1
    assert found > 50


moments = st.integers(0, 14)


@st.composite
def histories(draw: st.DrawFn) -> tuple[ClientOperation, ...]:
    """Generate an arbitrary history of up to six operations, in which values can repeat."""
    operations: list[ClientOperation] = []
    for _ in range(draw(st.integers(1, 6))):
        began = draw(moments)
        ended = draw(st.one_of(st.just(0), st.integers(began + 1, 16)))
        value = draw(st.sampled_from(["a", "b", "c"]))
        made = draw(
            st.sampled_from(
                [
                    write(value, began, ended),
                    write(value, began, ended),
                    delete(began, ended),
                    read(began, ended or 16, value),
                    read(began, ended or 16, value),
                    read(began, ended or 16),
                ]
            )
        )
        operations.append(
            twice(made) if made.is_mutation and ended and draw(st.integers(0, 9)) == 0 else made
        )
    return story(*operations)


@pytest.mark.slow
@given(histories())
def test_verdict_matches_brute_force_search(operations: tuple[ClientOperation, ...]) -> None:
    truth = has_an_order(operations)
    verdict = check_key_linearizable("k", list(operations))
    assert verdict.linearizable == ("yes" if truth else "no")
    assert find_linearization(to_register_steps(operations), 10_000).answer == verdict.linearizable
    if find_write_order_cycle(operations):
        assert not truth
    if verdict.anomaly is not None:
        assert not has_an_order(verdict.anomaly.operations)


@st.composite
def unique(draw: st.DrawFn) -> tuple[ClientOperation, ...]:
    """Generate a history without deletes, in which each write has a unique value. No read returns
    the value of a write that hasn't started.
    """
    operations: list[ClientOperation] = []
    for number in range(draw(st.integers(2, 4))):
        began = draw(moments)
        operations.append(
            write(f"v{number}", began, draw(st.one_of(st.just(0), st.integers(began + 1, 16))))
        )
    for _ in range(draw(st.integers(1, 5))):
        began = draw(moments)
        ended = draw(st.integers(began + 1, 16))
        shown = [(d.value,) for d in operations if d.kind == "write" and d.invoked <= ended]
        operations.append(read(began, ended, *draw(st.sampled_from([(), *shown]))))
    return story(*operations)


@pytest.mark.slow
@given(unique())
def test_contradiction_check_matches_the_search_for_unique_values(
    operations: tuple[ClientOperation, ...],
) -> None:
    core = find_write_order_cycle(operations)
    answer = find_linearization(to_register_steps(operations), 10_000).answer
    assert answer == ("no" if core else "yes")
    if core:
        assert len(core) <= 6
        assert find_linearization(to_register_steps(core), 10_000).answer == "no"
        less = shrink_counterexample(operations, 10_000, 100)
        assert find_linearization(to_register_steps(less), 10_000).answer == "no"
        assert len(less) <= len(operations)


# --- long histories ----------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("deletes", [0.0, 0.1])
def test_two_thousand_operations_of_eight_clients_are_linearizable(deletes: float) -> None:
    seed = 3
    print(f"seed {seed}")
    operations = list(sequential(Random(seed), 2_000, 8, deletes))
    verdict = check_key_linearizable("k", operations)
    assert verdict.linearizable == "yes"


@pytest.mark.slow
@pytest.mark.long
def test_anomalies_late_in_a_long_history_are_found() -> None:
    seed = 4
    print(f"seed {seed}")
    operations = list(sequential(Random(seed), 2_000, 8, sure_deletes=True))
    reads = [place for place, op in enumerate(operations) if op.kind == "read" and op.read_values]
    names: list[str] = []
    for place in reads[-30::3]:
        # Make one read return no value. Any delete could explain that result, so the checker must
        # run its full search.
        wrong = [
            *operations[:place],
            replace(operations[place], read_values=()),
            *operations[place + 1 :],
        ]
        verdict = check_key_linearizable("k", wrong)
        if verdict.anomaly is not None:
            assert len(verdict.anomaly.operations) < 12
            assert (
                find_linearization(to_register_steps(verdict.anomaly.operations), 10_000).answer
                == "no"
            )
            names.append(verdict.anomaly.name)
    assert len(names) > 3
