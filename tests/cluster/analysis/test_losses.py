"""Tests of the detection of lost writes and stale reads in short histories of client operations."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.analysis.history import ClientOperation, RunHistory
from cluster.analysis.losses import KeyHistory, count_lost_increments
from cluster.analysis.measures import compute_run_metrics
from tests.cluster.analysis.histories import count, delete, read, refused, story, twice, write


def key_history(
    *operations: ClientOperation, siblings: bool = False, complete: bool = True
) -> KeyHistory:
    return KeyHistory(story(*operations), keeps_siblings=siblings, has_all_writes=complete)


def lost(*operations: ClientOperation, found: tuple[str, ...], siblings: bool = False) -> list[str]:
    losses = key_history(*operations, siblings=siblings).find_lost_writes(found)
    return [loss.write.value or "delete" for loss in losses]


def stale(*operations: ClientOperation, siblings: bool = False) -> list[tuple[int, str]]:
    return [
        (s.read.number, s.missed.value or "delete")
        for s in key_history(*operations, siblings=siblings).find_stale_reads()
    ]


def test_unwritten_final_value_is_reported_for_a_key_without_responses() -> None:
    asked = key_history(read(0, 0, key="mute"))
    assert asked.find_phantom_values(()) == []
    assert [(each.key, each.value) for each in asked.find_phantom_values(("x",))] == [("mute", "x")]


# --- lost writes under last-write-wins ---------------------------------------------------------


def test_surviving_write_is_not_lost() -> None:
    assert lost(write("a", 0, 10), found=("a",)) == []


def test_missing_acknowledged_write_is_lost() -> None:
    assert lost(write("a", 0, 10), found=()) == ["a"]


def test_rolled_back_write_is_lost() -> None:
    assert lost(write("a", 0, 10), write("b", 20, 30), found=("a",)) == ["b"]


def test_overwritten_write_is_not_lost() -> None:
    assert lost(write("a", 0, 10), write("b", 20, 30), found=("b",)) == []


def test_either_of_two_concurrent_writes_may_win() -> None:
    assert lost(write("a", 0, 10), write("b", 5, 15), found=("a",)) == []
    assert lost(write("a", 0, 10), write("b", 5, 15), found=("b",)) == []


def test_concurrent_writes_are_both_lost_if_neither_survives() -> None:
    assert lost(write("a", 1, 10), write("b", 5, 15), found=()) == ["a", "b"]


def test_overwritten_write_is_not_counted_when_its_successor_is_lost() -> None:
    ops = write("a", 0, 10), write("b", 20, 30), write("c", 40, 50)
    assert lost(*ops, found=("a",)) == ["c"]


def test_surviving_write_with_unknown_outcome_may_overwrite_any_value() -> None:
    assert lost(write("m", 0), write("a", 20, 30), found=("m",)) == []


def test_missing_write_with_unknown_outcome_does_not_explain_a_loss() -> None:
    assert lost(write("a", 0, 10), write("m", 20), found=()) == ["a"]


def test_rejected_or_unacknowledged_write_is_never_lost() -> None:
    assert lost(refused(write("a", 0, 10)), write("m", 20), found=()) == []


def test_possibly_later_delete_explains_a_missing_value() -> None:
    assert lost(write("a", 1, 10), delete(5, 8), found=()) == []
    assert lost(write("a", 20, 30), delete(5), found=()) == []
    assert lost(write("a", 20, 30), delete(5, 8), found=()) == ["a"]


def test_delete_is_lost_if_an_older_value_reappears() -> None:
    assert lost(write("a", 0, 10), delete(20, 30), found=("a",)) == ["delete"]


def test_retried_write_may_be_applied_again_later() -> None:
    assert lost(twice(write("a", 0, 10)), write("b", 20, 30), found=("a",)) == []


def test_operations_that_share_a_boundary_instant_are_concurrent() -> None:
    assert lost(write("a", 0, 10), write("b", 10, 20), found=("a",)) == []
    assert lost(write("a", 0, 10), write("b", 11, 20), found=("a",)) == ["b"]


# --- lost writes with siblings -----------------------------------------------------------------


def test_with_siblings_an_unobserved_write_must_survive() -> None:
    ops = write("a", 0, 10), write("b", 20, 30)
    assert lost(*ops, found=("b",)) == []
    assert lost(*ops, found=("b",), siblings=True) == ["a"]
    assert lost(*ops, found=("a", "b"), siblings=True) == []


def test_with_siblings_a_transitively_observed_write_is_superseded() -> None:
    ops = write("a", 0, 10), write("b", 20, 30, saw=(1,)), write("c", 40, 50, saw=(2,))
    assert lost(*ops, found=("c",), siblings=True) == []


def test_with_siblings_a_delete_supersedes_the_writes_that_it_observed() -> None:
    assert lost(write("a", 0, 10), delete(20, 30, saw=(1,)), found=(), siblings=True) == []
    assert lost(write("a", 0, 10), delete(20, 30), found=(), siblings=True) == ["a"]


def test_with_siblings_only_the_last_of_a_lost_chain_is_counted() -> None:
    ops = write("a", 0, 10), write("b", 20, 30, saw=(1,))
    assert lost(*ops, found=(), siblings=True) == ["b"]


# --- stale reads -------------------------------------------------------------------------------


def test_read_that_misses_an_earlier_acknowledged_write_is_stale() -> None:
    assert stale(write("a", 0, 10), write("b", 20, 30), read(40, 50, "a")) == [(3, "b")]
    assert stale(write("a", 0, 10), read(20, 30)) == [(2, "a")]


def test_read_concurrent_with_a_write_may_return_either_value() -> None:
    ops = write("a", 0, 10), write("b", 20, 30)
    assert stale(*ops, read(25, 50, "a")) == []
    assert stale(*ops, read(25, 50, "b")) == []


def test_read_of_a_newer_value_is_not_stale() -> None:
    assert stale(write("a", 0, 10), write("b", 20), read(40, 50, "b")) == []


def test_read_before_any_acknowledged_write_is_not_stale() -> None:
    assert stale(write("a", 10, 20), read(0, 15)) == []


def test_empty_read_is_explained_by_a_started_delete() -> None:
    assert stale(write("a", 0, 10), delete(20), read(30, 40)) == []
    assert stale(write("a", 0, 10), read(30, 40), delete(50, 60)) == [(2, "a")]


def test_read_of_a_deleted_value_is_stale() -> None:
    assert stale(write("a", 0, 10), delete(20, 30), read(40, 50, "a")) == [(3, "delete")]


def test_read_is_not_stale_if_one_sibling_is_current() -> None:
    ops = write("a", 0, 10), write("b", 20, 30)
    assert stale(*ops, read(40, 50, "a", "b")) == []


def test_with_siblings_a_read_must_return_every_unobserved_write() -> None:
    ops = write("a", 0, 10), write("b", 20, 30)
    assert stale(*ops, read(40, 50, "b"), siblings=True) == [(3, "a")]
    seen = write("a", 0, 10), write("b", 20, 30, saw=(1,))
    assert stale(*seen, read(40, 50, "b"), siblings=True) == []
    assert stale(*seen, read(40, 50, "a"), siblings=True) == [(3, "b")]


def test_failed_read_is_not_checked() -> None:
    assert stale(write("a", 0, 10), refused(read(20, 30))) == []


# --- unexplained values, counters and incomplete histories ---------------------------------------


def test_unwritten_or_rejected_value_is_unexplained() -> None:
    made = key_history(refused(write("a", 0, 10)), read(20, 30, "a"), read(20, 30, "x"))
    assert [(n.value, n.code) for n in made.find_phantom_values(("y",))] == [
        ("a", "write-rejected"),
        ("x", "never-written"),
        ("y", "never-written"),
    ]


def test_value_read_before_its_write_begins_is_unexplained() -> None:
    made = key_history(read(0, 10, "a"), write("a", 20, 30))
    assert [n.code for n in made.find_phantom_values(None)] == ["written-later"]


def test_incomplete_history_reports_no_anomalies_for_unknown_values() -> None:
    ops = write("a", 0, 10), read(20, 30, "older")
    assert not key_history(*ops, complete=False).find_phantom_values(("older",))
    assert not key_history(*ops, complete=False).find_stale_reads()
    assert not key_history(*ops, complete=False).find_lost_writes(("older",))
    assert key_history(*ops).find_stale_reads()


def test_counter_deficit_excludes_updates_with_unknown_outcomes() -> None:
    counts = count(5, 0, 10), count(3, 20, 30), count(-2, 40), refused(count(9, 60, 70))
    assert count_lost_increments(counts, 8) == 0
    assert count_lost_increments(counts, 6) == 0
    assert count_lost_increments(counts, 4) == 2


def test_unreadable_key_is_counted_as_unread_and_not_as_lost() -> None:
    made = compute_run_metrics(
        RunHistory(story(write("a", 0, 10), write("b", 0, 10, key="j")), final={"j": ()})
    )
    assert (made.acknowledged, made.unread, made.lost_count) == (2, 1, 1)
    assert made.lost[0].write.key == "j"


def test_key_with_only_failed_reads_has_no_anomalies() -> None:
    made = compute_run_metrics(RunHistory(story(refused(read(0, 10))), final={"k": ()}))
    assert (made.acknowledged, made.reads, made.unexplained_count) == (0, 0, 0)


def test_counters_and_sets_are_not_checked_as_registers() -> None:
    made = compute_run_metrics(
        RunHistory(
            story(count(5, 0, 10), read(20, 30, "5", key="c")), totals={"c": 2}, final={"c": ()}
        )
    )
    assert (made.counts_missing, made.lost_count, made.unexplained_count) == (3, 0, 0)


# --- properties --------------------------------------------------------------------------------

moments = st.integers(0, 30)


@st.composite
def histories(draw: st.DrawFn) -> tuple[ClientOperation, ...]:
    operations: list[ClientOperation] = []
    for number in range(draw(st.integers(1, 7))):
        began = draw(moments)
        ended = draw(st.one_of(st.just(0), st.integers(began + 1, 40)))
        operations.append(
            draw(
                st.sampled_from(
                    [write(f"v{number}", began, ended), delete(began, ended)]
                    + [read(began, ended or 40, value) for value in ("v0", "v1", "v2")]
                )
            )
        )
    return story(*operations)


def precedes(a: ClientOperation, b: ClientOperation) -> bool:
    return a.applied_no_later_than < b.invoked


@pytest.mark.slow
@given(histories(), st.sampled_from([(), ("v0",), ("v1",), ("v2", "v3")]))
def test_lost_writes_and_stale_reads_match_the_pairwise_definition(
    operations: tuple[ClientOperation, ...], found: tuple[str, ...]
) -> None:
    writes = [d for d in operations if d.is_mutation]
    acknowledged = [d for d in writes if d.outcome == "ok"]

    def accounts(shown: tuple[str, ...], write_: ClientOperation, by: int) -> bool:
        if not shown:
            return any(
                d.kind == "delete" and d.invoked <= by and not precedes(d, write_) for d in writes
            )
        return any(
            d.kind == "write" and d.value in shown and not precedes(d, write_) for d in writes
        )

    missing = [
        d
        for d in acknowledged
        if not accounts(found, d, 99) and not any(precedes(d, later) for later in acknowledged)
    ]
    made = KeyHistory(operations, keeps_siblings=False, has_all_writes=True)
    assert sorted(loss.write.number for loss in made.find_lost_writes(found)) == sorted(
        d.number for d in missing
    )
    stale_reads = [
        r.number
        for r in operations
        if r.kind == "read"
        and r.outcome == "ok"
        and any(
            w.ended < r.invoked and not accounts(r.read_values, w, r.ended) for w in acknowledged
        )
    ]
    assert sorted(s.read.number for s in made.find_stale_reads()) == sorted(stale_reads)


def test_wording_of_unexplained_values() -> None:
    history = key_history(
        refused(write("a", 0, 10)), read(20, 30, "a", "b", "x"), write("b", 40, 50)
    )
    assert {value.code: value.why for value in history.find_phantom_values(None)} == {
        "write-rejected": "its write was rejected",
        "written-later": "its write began later",
        "never-written": "no client wrote it",
    }
