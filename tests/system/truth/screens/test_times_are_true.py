"""Compares times, countdowns and totals with the simulator's state, mostly under overlapping faults."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from cluster.config import MS
from cluster.facts.envelope import Fact
from cluster.facts.node import HintsDelivered
from cluster.observe.traces.causal_trace import operation_result
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.key_requests import KeyRequest
from cluster.values.members import MemberState, NodeId
from tests.system.truth.judges.figure_ledger import CountedCluster
from tests.system.truth.runs.delivery import StreamedCluster
from tui.explain.caption import explain_moment
from tui.explain.checks import check_guarantees
from tui.explain.followed import followed_copies
from tui.explain.forecast import upcoming_events
from tui.explain.pictured_story import pictured_story
from tui.explain.stage_pictures import stage_picture
from tui.explain.stage_pictures.model import StagePicture
from tui.tabs.overview.screen import paint

pytestmark = pytest.mark.slow


def cluster_of(nodes: int, **options: object) -> StreamedCluster:
    return StreamedCluster(nodes, profile="interactive", partitions=8, **options)


def latest_picture(cluster: StreamedCluster, stage: str) -> StagePicture:
    incident = cluster.view.incidents[-1]
    return stage_picture(cluster.view, incident, incident.stage(stage), "cart")


def test_row_with_verdicts_of_different_times_has_a_lower_bound() -> None:
    for fault, is_spread in (("isolate n5", True), ("kill n5", False)):
        cluster = cluster_of(5, seed=49892, background_writes=False)
        cluster.advance(2_450 * MS)
        lines = paint(cluster.run(fault, 5 if is_spread else 3).scene, 120, 36).lines()
        (row,) = (line for line in lines if " s Dead" in line)
        assert ("≥" in row) == is_spread


def test_split_omits_the_verdicts_on_a_killed_node() -> None:
    cluster = cluster_of(5).run("kill n1")
    cluster.advance(350 * MS)
    row = latest_picture(cluster.run("isolate n5", 6), "dead").steps[0]
    assert "n1" not in {mark.meaning.about for mark in row.marks}
    assert row.at == cluster.view.incidents[-1].stage("dead").began


def test_healed_split_waits_for_no_verdict() -> None:
    cluster = cluster_of(7).run("isolate n5", 5)
    assert cluster.view.incidents[-1].stage("dead").open
    assert not cluster.run("heal").view.incidents[-1].stage("dead").open


def test_countdown_names_only_the_nodes_that_are_then_declared_dead() -> None:
    cluster = cluster_of(5).run("isolate n5", 4)
    (forecast,) = (each for each in upcoming_events(cluster.scene) if each.stage == "dead")

    def are_dead() -> list[bool]:
        beliefs = cluster.view.nodes[NodeId("n5")].beliefs
        return [beliefs[name].state is MemberState.DEAD for name in forecast.nodes]

    while not any(are_dead()):
        cluster.advance(50 * MS)
    cluster.advance(100 * MS)
    assert all(are_dead())


def test_write_that_returns_to_its_entry_node_takes_the_whole_time() -> None:
    cluster = cluster_of(3, architecture="primary")
    trace = cluster.scene.trace_selection.kept.playing
    times = [step.fact.at for step in trace.steps]
    assert operation_result(trace).took_us == max(times) - min(times)


def test_total_of_hints_includes_deliveries_that_overtake_a_late_report() -> None:
    pending: list[Fact] = []

    def delay_n2(facts: Sequence[Fact], now: int) -> list[Fact]:
        for each in facts:
            is_slow = each.node == "n3" and isinstance(each.payload, HintsDelivered)
            pending.append(replace(each, at=each.at + 400 * MS) if is_slow else each)
        due = [each for each in pending if each.node != "n2" or each.at < now - 700 * MS]
        pending[:] = [each for each in pending if each not in due]
        return due

    cluster = CountedCluster(delay_n2, 5, profile="interactive", partitions=8, answers_per_s=20)
    cluster.run("kill n5", 3, "start n5", 4)
    stage = cluster.view.incidents[0].stage("returned")
    picture = stage_picture(cluster.view, cluster.view.incidents[0], stage, "cart")
    assert picture.steps[-1].meaning.count == stage.count


def test_check_that_an_outage_fails_names_the_outage() -> None:
    cluster = cluster_of(3, architecture="single", answers_per_s=20)
    results = check_guarantees(cluster.run("pause n1", 2, "resume n1", 4).scene)
    (served,) = (each for each in results if each.mark == "open")
    assert served.brief == served.figure


def test_caption_of_another_keys_request_omits_the_users_value() -> None:
    cluster = cluster_of(3)
    cluster.send(ManualRequest(1, KeyRequest("put", "cart", "beer", NodeId("n1"))))
    scene = cluster.run(1).scene
    drawn = pictured_story(scene, followed_copies(scene)).drawn
    scene = cluster.run("kill n3", 2).scene
    for key in ("cart", "other"):
        copies = followed_copies(scene)
        caption = explain_moment(scene.view, scene.now, copies, drawn=drawn._replace(key=key))
        assert ("beer" in str(caption)) == (key == "cart")
