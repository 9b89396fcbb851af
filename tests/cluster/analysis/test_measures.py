"""Tests of the measurement of availability, outages, dual masters and moved replicas."""

from __future__ import annotations

from typing import Literal

import pytest

from cluster.analysis.availability import AvailabilityTracker, Outage
from cluster.analysis.history import ClientOperation, RunHistory
from cluster.analysis.masters import (
    MasterHistory,
    MasterSpan,
    split_brain_duration_us,
    terms_with_several_masters,
)
from cluster.analysis.measures import RunMetrics, compute_run_metrics, count_replica_moves
from cluster.config import SECOND
from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import NodeStarted, TermBegan, TermEnded
from cluster.facts.observer import ProcessObserved
from cluster.lab.lab_facts import LAB
from cluster.values.members import NOBODY, Address, NodeId
from tests.cluster.analysis.histories import read, refused, story, write
from tests.cluster.analysis.random_histories import many

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")


def check_history(
    *operations: ClientOperation, within_us: int = 0, began: int = 0, until: int = 0
) -> RunMetrics:
    return compute_run_metrics(
        RunHistory(story(*operations), began=began, until=until), 100, within_us
    )


# --- availability ------------------------------------------------------------------------------


def test_operations_are_counted_in_the_bucket_of_their_start_time() -> None:
    made = check_history(
        write("a", 10, 20), refused(write("b", 50, 60)), write("c", 90), read(210, 220)
    )
    assert [(b.began - made.began, b.ok, b.failed, b.maybe) for b in made.buckets] == [
        (0, 1, 1, 1),
        (100, 0, 0, 0),
        (200, 1, 0, 0),
    ]
    assert made.availability == 2 / 4
    assert made.buckets[1].success_rate is None


def test_empty_history_has_no_availability_figure() -> None:
    assert check_history().availability is None
    assert check_history().longest_outage.duration_us == 0


def test_late_response_does_not_count_as_available() -> None:
    made = check_history(write("a", 10, 20), write("b", 30, 99), within_us=50)
    assert (made.total.ok, made.total.late) == (1, 1)
    assert check_history(write("b", 30, 80), within_us=50).total.late == 0


def test_buckets_are_bounded_and_the_totals_are_not() -> None:
    running = AvailabilityTracker(0, 10, buckets_max=3)
    for op in story(*(write("a", at, at + 1) for at in (5, 15, 25, 35, 36, 95, 96))):
        running.record_operation(op)
        assert len(running.counts_per_time_bucket()) <= 3
    assert [(b.began, b.ok) for b in running.counts_per_time_bucket()] == [
        (70, 0),
        (80, 0),
        (90, 2),
    ]
    running.record_operation(story(write("a", 12, 97))[0])
    running.record_operation(story(write("a", 10_004, 10_005))[0])
    assert [(b.began, b.ok) for b in running.counts_per_time_bucket()] == [
        (9_980, 0),
        (9_990, 0),
        (10_000, 1),
    ]
    assert running.total.ok == 9


# --- outages -----------------------------------------------------------------------------------


def test_outage_lasts_from_the_first_attempt_after_a_success_to_the_next_success() -> None:
    made = check_history(
        write("a", 10, 20),
        refused(write("b", 50, 60)),
        write("c", 70),
        write("d", 150, 180),
    )
    assert made.longest_outage == Outage(50, 180)


def test_outage_of_a_pending_operation_starts_at_the_last_success() -> None:
    made = check_history(write("a", 5, 200), write("b", 10, 100))
    assert made.longest_outage == Outage(100, 200)


def test_idle_period_is_not_an_outage() -> None:
    assert check_history(write("a", 10, 20), write("b", 900, 905)).longest_outage.duration_us == 10


def test_unresolved_outage_lasts_until_the_end_of_the_run() -> None:
    made = check_history(write("a", 10, 20), refused(write("b", 100, 110)), until=1_000)
    assert made.longest_outage == Outage(100, 1_000)


def test_unfinished_operation_extends_the_outage_to_the_end_of_the_run() -> None:
    assert (
        check_history(write("a", 10, 20), write("b", 100), until=1_000).longest_outage.duration_us
        == 900
    )


def test_one_success_is_enough_to_end_an_outage() -> None:
    made = check_history(refused(write("a", 1, 400)), read(150, 160), refused(read(220, 300)))
    assert made.longest_outage == Outage(160, 400)


def test_request_that_fails_after_recovery_still_counts_towards_the_outage() -> None:
    """Requests to a paused master fail seconds after its successor has taken over."""
    made = check_history(
        write("a", 10, 20), refused(write("b", 100, 2_100)), write("c", 1_290, 1_300)
    )
    assert made.longest_outage == Outage(100, 1_300)


def test_live_outage_grows_while_a_request_is_pending() -> None:
    running = AvailabilityTracker(0)
    running.record_operation(story(write("a", 0, 10))[0])
    assert running.current_outage(500).duration_us == 0
    assert running.current_outage(500, pending_since_us=100) == Outage(100, 500)
    running.record_operation(story(refused(write("b", 50, 300)))[0])
    assert running.current_outage(500, pending_since_us=100) == Outage(50, 500)
    assert running.longest_outage(700) == Outage(50, 700)


# --- masters -----------------------------------------------------------------------------------


def test_dual_master_time_counts_only_overlapping_terms() -> None:
    reigns = [MasterSpan(N1, 0, 0, 100), MasterSpan(N2, 0, 60, 140), MasterSpan(N3, 0, 130)]
    assert split_brain_duration_us(reigns, 150) == 40 + 10


def test_three_masters_at_once_are_not_counted_twice() -> None:
    reigns = [MasterSpan(n, 0, 10, 20) for n in (N1, N2, N3)]
    assert split_brain_duration_us(reigns, 99) == 10


def test_overlapping_terms_of_one_node_count_as_one_master() -> None:
    assert split_brain_duration_us([MasterSpan(N1, 1, 0, 50), MasterSpan(N1, 2, 40, 90)], 99) == 0


def test_term_with_two_masters_is_reported_even_without_overlap() -> None:
    reigns = [
        MasterSpan(N1, 3, 0, 10),
        MasterSpan(N2, 3, 20, 30),
        MasterSpan(N2, 4, 40),
        MasterSpan(N1, 4, 1, 2),
    ]
    assert terms_with_several_masters(reigns) == (3, 4)
    assert (
        terms_with_several_masters(
            [MasterSpan(N1, 0, 0, 9), MasterSpan(N2, 0, 0, 9), MasterSpan(N1, 1, 0, 9)]
        )
        == ()
    )


def hear(masters: MasterHistory, *reported: tuple[int, NodeId, Payload]) -> None:
    for seq, (at, node, payload) in enumerate(reported):
        masters.apply_fact(Fact(node, 1, seq, at, at, payload))


def seen(node: NodeId, state: Literal["running", "paused", "gone"]) -> ProcessObserved:
    return ProcessObserved(node, state, 1, Address(""))


def test_paused_master_does_not_count_until_it_resumes() -> None:
    masters = MasterHistory()
    hear(
        masters,
        (0, N1, TermBegan(1)),
        (100, LAB, seen(N1, "paused")),
        (150, N2, TermBegan(2)),
        (200, LAB, seen(N1, "running")),
        (250, N1, TermEnded(1, "")),
    )
    assert masters.spans == (
        MasterSpan(N1, 1, 0, 100),
        MasterSpan(N2, 2, 150),
        MasterSpan(N1, 1, 200, 250),
    )
    assert split_brain_duration_us(masters.spans, 400) == 50


def test_restarted_master_needs_a_new_term_unless_it_is_the_fixed_master() -> None:
    for fixed, spans in ((NOBODY, 1), (N1, 2)):
        masters = MasterHistory(fixed)
        hear(
            masters,
            (0, N1, TermBegan(0)),
            (10, LAB, seen(N1, "gone")),
            (20, LAB, seen(N1, "running")),
            (21, N1, NodeStarted("normal", 1, 0)),
        )
        assert len(masters.spans) == spans


# --- moves -------------------------------------------------------------------------------------


def test_move_is_a_replica_on_a_node_that_had_none() -> None:
    before = {"a": (N1, N2), "b": (N1, N2), "c": (N1, N2), "gone": (N1,)}
    after = {"a": (N2, N1), "b": (N3, N2), "c": (N3, NodeId("n4")), "new": (N3,)}
    made = count_replica_moves(before, after)
    assert (made.keys, made.replicas, made.keys_moved, made.replicas_moved) == (3, 6, 2, 3)
    assert made.avoidable_moves == 0
    assert (made.keys_moved, made.keys) == (2, 3)


def test_move_between_existing_members_is_counted_as_unnecessary() -> None:
    made = count_replica_moves({"a": (N1,), "b": (N2,)}, {"a": (N2,), "b": (N3,)})
    assert (made.replicas_moved, made.avoidable_moves) == (2, 1)


def test_nothing_moves_without_placement_tables() -> None:
    assert check_history().moved.keys_moved == 0


# --- incremental measurement -------------------------------------------------------------


def test_incremental_and_batch_measurements_agree() -> None:
    seed = 5
    print(f"seed {seed}")
    operations = many(seed, 2_000, 50)
    whole = compute_run_metrics(RunHistory(operations))
    running = AvailabilityTracker(whole.began)
    for op in sorted((d for d in operations if d.ended), key=lambda d: d.ended):
        running.record_operation(op)
    for op in (d for d in operations if not d.ended):
        running.record_operation(op)
    assert running.total == whole.total
    assert running.counts_per_time_bucket() == whole.buckets
    assert running.longest_outage(whole.until) == whole.longest_outage


@pytest.mark.slow
def test_twenty_thousand_operations_are_all_counted() -> None:
    seed = 6
    print(f"seed {seed}")
    for siblings in (False, True):
        evidence = RunHistory(many(seed, 20_000, 100), siblings=siblings, until=20 * SECOND)
        made = compute_run_metrics(evidence)
        assert made.total.attempted_count == 20_000
