"""Tests of failover in clusters whose partitions have masters, and of the reported recovery
progress.
"""

from __future__ import annotations

import pytest

from cluster.analysis.incidents.model import MASTERED_STAGES, STAGES, Incident
from cluster.observe.health.verdict import verdict
from cluster.observe.state.data.coverage import live_replica_histogram
from cluster.observe.state.nodes.agreement import member_agreement
from masterless.cli.text.status_report import build_status
from tests.cluster.observe.sources.diagnosis import all_agree, reasons
from tests.cluster.observe.sources.failover import (
    AFTER,
    ALIVE,
    DEAD,
    M1,
    M2,
    NAMES,
    S1,
    SUSPECT,
    SWAPPED,
    Story,
    alive_but_refusing,
    back_as_replica,
    fallen,
    other_table,
    replaced,
    restarted,
    young_replica,
)
from tests.tui.picture import assert_golden_body
from tui.scene import Scene
from tui.tabs.members import screen as matrix
from tui.tabs.recovery import screen as recovery
from tui.tabs.ring import screen as ring


def test_failed_master_is_replaced_when_the_slot_table_changes() -> None:
    story = fallen()
    assert story.stages()["promoted"] == "open"
    assert story.record.stage("promoted").wait_code == "election"
    story.look(DEAD, {S1: AFTER})
    stage = story.record.stage("promoted")
    assert (stage.ended, stage.witness, stage.count) == (story.at, S1, 2)
    assert story.record.stage("covered").wait_nodes == (M2,)
    story.look(DEAD, {S1: AFTER, M2: AFTER})
    assert story.stages() == {
        **dict.fromkeys(("silent", "suspected", "dead", "promoted", "covered"), "over"),
        **dict.fromkeys(("back", "one view"), "to come"),
    }


def test_partitions_of_a_dead_master_are_not_served_by_its_copies() -> None:
    story = fallen()
    judged = member_agreement(story.view, story.at)
    assert live_replica_histogram(story.view.nodes, judged, story.at) == (2, 2, 0)
    assert "50%" in verdict(story.view, story.at).text
    story.look(DEAD, {S1: AFTER, M2: AFTER})
    judged = member_agreement(story.view, story.at)
    assert live_replica_histogram(story.view.nodes, judged, story.at) == (0, 4)
    assert S1 in verdict(story.view, story.at).text


def test_master_that_returns_before_failover_is_not_replaced() -> None:
    story = fallen()
    for _ in range(30):
        story.look(silent=False)
    assert story.stages()["back"] == "over"
    assert story.record.stage("promoted").overtaken
    assert story.stages()["covered"] == "skipped"
    assert story.record.ended


def test_node_without_slots_skips_the_promotion_stage() -> None:
    story = Story()
    story.look(silent=False, tables=dict.fromkeys(NAMES, AFTER))
    story.look(DEAD, dict.fromkeys(NAMES, AFTER))
    assert story.stages()["promoted"] == "skipped"
    assert story.record.rows == MASTERED_STAGES


def test_incident_in_a_masterless_cluster_has_no_promotion_stage() -> None:
    nobody = Incident(M1, 1, 1, "", ())
    assert nobody.rows == STAGES
    assert nobody.stage("promoted").skipped


def test_restarted_process_has_the_same_epoch_for_all_peers() -> None:
    story = fallen()
    story.look(silent=False, started=9_000_000)
    assert {story.view.nodes[n].beliefs[M1].epoch for n in (M2, S1)} == {2}
    story.look(silent=False, started=9_000_000)
    assert story.record.stage("back").ended, "nobody holds it alive in its earlier life"
    assert member_agreement(story.view, story.at).all_agree


def test_peer_that_saw_the_return_first_adopts_the_new_epoch() -> None:
    story = fallen()
    story.look(ALIVE)  # The peers reach m1 again, but polls of m1 still fail.
    story.look(silent=False, started=9_000_000)
    assert {story.view.nodes[n].beliefs[M1].epoch for n in (M2, S1)} == {2}


@pytest.mark.parametrize("size", [(120, 36), (80, 24)])
def test_recovery_screen_shows_failover_and_omits_unreported_stages(
    size: tuple[int, int],
) -> None:
    frame = recovery.paint(replaced(), *size)
    text = "\n".join(frame.lines())
    assert "Failover" in text
    assert "Keep hints" not in text
    assert_golden_body(f"foreign-led-recovery-{size[0]}x{size[1]}", frame)


@pytest.mark.parametrize("size", [(120, 36), (80, 24)])
def test_before_a_first_failure_the_stages_of_a_failover_are_listed(size: tuple[int, int]) -> None:
    story = Story()
    story.look(silent=False)
    frame = recovery.paint(Scene(story.view, story.at, source="redis://10.0.0.1:6379"), *size)
    heads = [
        line[6:22]
        for line in frame.lines()
        if line[:1] == "│" and line[2].isdigit() and line[3:6] == "   "
    ]
    words = ("Silent", "PFAIL", "FAIL", "Failover", "Reroute", "Rejoin", "Converged")
    assert all(word in head for word, head in zip(words, heads, strict=True)), heads


@pytest.mark.parametrize("size", [(120, 36), (80, 24)])
def test_the_ring_screen_marks_masters_and_counts_slots(size: tuple[int, int]) -> None:
    frame = ring.paint(replaced(), *size)
    text = "\n".join(frame.lines())
    assert "♛" in text
    assert "slots" in text
    assert_golden_body(f"foreign-led-ring-{size[0]}x{size[1]}", frame)


def test_incident_starts_at_the_last_poll_response_if_it_is_later() -> None:
    assert fallen().record.began == 1_100_000, "we asked it then, and its last pong is older"


def test_incident_of_a_responsive_node_starts_when_peers_last_heard_it() -> None:
    story = Story()
    story.look(silent=False)
    story.look(SUSPECT, still_answers=True)
    assert story.record.began == 1_000_000


def test_syncing_replica_is_not_an_owner_and_keeps_its_incident_open() -> None:
    story = fallen()
    story.at = 4_000_000
    tables = dict.fromkeys(NAMES, SWAPPED)
    for _ in range(30):
        story.look(silent=False, started=3_500_000, tables=tables, filling=(0, 1))
    judged = member_agreement(story.view, story.at)
    assert live_replica_histogram(story.view.nodes, judged, story.at) == (0, 4, 0)
    assert not story.record.ended
    assert story.record.stage("one view").wait_code == "transfers"
    story.look(silent=False, started=3_500_000, tables=tables)
    assert story.view.nodes[M1].filling_partitions == ()
    for _ in range(12):
        story.look(silent=False, started=3_500_000, tables=tables)
    assert story.record.ended


def test_node_that_starts_syncing_reports_its_partitions() -> None:
    story = Story()
    story.look(silent=False)
    story.look(silent=False, filling=(1,))
    assert story.view.nodes[M1].filling_partitions == (1,)
    story.look(silent=False)
    assert story.view.nodes[M1].filling == 0


def test_master_that_returns_is_a_replica_in_a_new_process() -> None:
    story = back_as_replica()
    assert story.view.nodes[M1].rule.master == S1
    assert story.view.nodes[M2].beliefs[M1].epoch == 2
    assert story.record.stage("back").ended


def test_restart_that_no_node_noticed_is_no_alarm() -> None:
    story = restarted()
    assert story.view.nodes[M2].beliefs[M1].epoch == 2
    assert all_agree(story.view, story.at, 3)
    assert verdict(story.view, story.at).spans[1].finding.nodes == (M1,)


def test_young_process_in_the_first_poll_is_not_taken_for_a_restart() -> None:
    story = young_replica()
    assert story.view.nodes[M2].beliefs[M1].epoch == 1
    assert all_agree(story.view, story.at, 3)
    assert " 4 s " in verdict(story.view, story.at).text


def test_peers_can_reach_a_node_that_still_refuses_the_inspector() -> None:
    story = alive_but_refusing()
    assert story.view.nodes[M1].process == "gone"
    assert member_agreement(story.view, story.at).majority_state(M1) is ALIVE


def test_different_slot_table_names_the_node_and_is_no_alarm() -> None:
    story = other_table()
    assert S1 in build_status(story.view, story.at).verdict
    assert reasons(story.view, story.at) == []


def test_times_below_the_polling_interval_are_not_shown_as_zero() -> None:
    frame = matrix.paint(replaced(), 120, 36)
    text = "\n".join(frame.lines())
    assert "Detection order" in text
    assert " 0 ms" not in text
    assert "0.0 ms" not in text
