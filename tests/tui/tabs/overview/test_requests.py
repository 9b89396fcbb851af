"""Tests of the requests and the advice that the Overview draws."""

from __future__ import annotations

import re
from functools import partial

import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import HintStored
from cluster.observe.health.advice import operator_advice
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.traces.sequence import operation_label_variants
from cluster.protocol.store.ring import partition_of
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from tests.system.truth.judges.owner_checks import panel_text
from tests.system.truth.runs.late_observer import LateObserver, Schedule
from tests.tui.headless import dashboard, see, shown
from tests.tui.story import DEAD
from tests.tui.tabs.overview.layout_checks import Drawing, misplaced_labels
from tests.tui.tabs.overview.simulated import InspectedCluster, SimulatedCluster, cards
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import PicturedStory, pictured_story
from tui.explain.write_steps import is_counted_copy
from tui.panels.events.rows import merged_event_rows
from tui.panels.events.stage_groups import without_other_incidents
from tui.panels.messages.step_rows import BLANK
from tui.scene import Scene
from tui.tabs.overview.diagnosis_panel import paint_diagnosis_sheet
from tui.tabs.overview.screen import paint
from tui.tabs.registry import paint_screen

SIZES = (80, 24), (120, 36)
ZONES = "db-eu-west-1a", "db-eu-west-1b", "db-eu-west-2a", "db-us-east-1a", "db-us-east-1b"
SIMILAR = tuple(f"storage{word}machine" for word in ("red", "green", "blue", "grey", "black"))


def story_of(scene: Scene) -> PicturedStory:
    return pictured_story(scene, followed_copies(scene))


def text_of(scene: Scene, size: tuple[int, int]) -> str:
    return "\n".join(paint(scene, *size).lines())


@pytest.mark.slow
def test_dead_node_leaves_four_views_a_hinted_write_and_the_steps() -> None:
    scene = InspectedCluster().run("kill n3", 8).scene
    drawn = story_of(scene).drawn
    assert [hint.about for hint in drawn.hints] == ["n3"]
    partition = partition_of(drawn.key.encode(), 64)
    for size in SIZES:
        text = text_of(scene, size)
        assert len(re.findall("[╭├] [2-5] [RM]", text)) == 4
        ring = panel_text(paint_screen("overview", scene, *size), "2 Ring")
        assert re.search(rf"\b{partition}\W+" + r"\W+".join(drawn.replicas), ring)
        assert scene.view.nodes[NodeId("n3")].gossip in text
        assert "leaves the ring" in text
        assert ("forget" in text) == (size == (120, 36))


@pytest.mark.slow
def test_late_observer_without_traffic_sees_the_latest_stage() -> None:
    observer = LateObserver(Schedule([("kill", "n3"), ("kill", "n2"), 30], nodes=4))
    scene = Scene(observer.dashboard(1), observer.now)
    assert story_of(scene).sections
    assert all("├ 4 Messages" in text_of(scene, size) for size in SIZES)


@pytest.mark.slow
def test_failed_requests_alternate_with_others() -> None:
    cluster = InspectedCluster().run("split n1", 8)
    outcomes = {story_of(cluster.run(4).scene).drawn.result.outcome for _ in range(3)}
    assert "ok" in outcomes
    assert outcomes - {"ok", "absent"}


@pytest.mark.slow
@pytest.mark.parametrize("names", [ZONES, SIMILAR])
def test_long_names_stay_distinct_and_cover_nothing(names: tuple[str, ...]) -> None:
    cluster = InspectedCluster(names).run("split n4,n5")
    for _ in range(5):
        scene = cluster.run(3).scene
        assert len({rows[0] for rows in cards(paint(scene, 80, 24)).values()}) == 5
        drawing = Drawing(partial(paint, scene, 80, 24))
        assert [*drawing.covered, *misplaced_labels(drawing)] == []


@pytest.mark.slow
def test_message_to_an_unreadable_node_is_unknown_and_not_lost() -> None:
    cluster = InspectedCluster(unreadable="n3", nodes=3).run(3)
    story = story_of(cluster.scene)
    endings = {link.ending for step in story.steps for link in step.links if link.target == "n3"}
    assert endings == {"unknown"}
    suggestion = Finding("route-needed", "add --via", alarm=False)
    view = replace(cluster.view, adapter_findings=(suggestion,))
    text = text_of(replace(cluster.scene, view=view), (120, 36))
    assert "─?" in text
    assert "├ 4 Messages" in text


@pytest.mark.slow
def test_copy_of_an_unreadable_node_is_on_its_own_lifeline_and_in_order() -> None:
    cluster = InspectedCluster(unreadable="n3", nodes=3)
    cluster.send(ManualRequest(1, KeyRequest("put", "cart", "tea", NodeId("n1"), w=3)))
    story = story_of(replace(cluster.run(1).scene, followed_key="cart"))
    holders = []
    for step in story.steps:
        if is_counted_copy(step):
            holders.append(step.links[0].source)
        if is_counted_copy(step.remark):
            holders.append(step.remark.node)
    assert tuple(holders) == story.drawn.result.replicas


@pytest.mark.slow
def test_hint_is_drawn_as_a_hint_although_an_old_node_does_not_report_it() -> None:
    class OldCluster(SimulatedCluster):
        def observed(self, fact: Fact) -> Fact | None:
            return None if isinstance(fact.payload, HintStored) else fact

    assert "hint tea" in text_of(OldCluster().run("kill n4", 5).scene, (120, 36))


@pytest.mark.slow
def test_step_never_appears_without_its_warning_and_the_sheet_has_both() -> None:
    observer = LateObserver(Schedule([("pause", "n1"), 5], nodes=3, architecture="failover"))
    scene = Scene(observer.dashboard(), observer.now)
    for size in (*SIZES, (60, 20), (200, 55)):
        text = text_of(scene, size)
        assert "kill -9" in text or ("Press A" in text and "-CONT" not in text)
        frame = paint(scene, *size)
        paint_diagnosis_sheet(frame, scene)
        words = " ".join(" ".join(frame.lines()).replace("│", "").split())
        assert all(step in words for step in operator_advice(scene.view, scene.now))


@pytest.mark.slow
def test_diagnosis_continues_a_notice_with_its_detail() -> None:
    scene = InspectedCluster(partitions=8).run("kill n4", 25).scene
    frame = paint(scene, 120, 36)
    paint_diagnosis_sheet(frame, scene)
    assert any("), and 6 replicas of n4" in line for line in frame.lines()[2:])


@pytest.mark.slow
async def test_key_opens_scrolls_and_closes_the_diagnosis() -> None:
    app = dashboard(DEAD)
    async with app.run_test(size=(40, 12)) as pilot:
        await pilot.press("A")
        await see(pilot, lambda: "Diagnosis" in shown(app))
        await pilot.press("down")
        assert (app.state.selection.scroll, app.state.selection.selected) == (1, None)
        await pilot.press("escape")
        await see(pilot, lambda: "Diagnosis" not in shown(app))


@pytest.mark.slow
def test_writes_keep_their_first_row_and_a_forward_is_explained() -> None:
    cluster = SimulatedCluster(rotate_writes=True)
    direct, forwarded = cluster.scene, cluster.run(6).scene
    for size in (*SIZES, (200, 55)):
        drawings = [Drawing(partial(paint, scene, *size)) for scene in (direct, forwarded)]
        first, second = (
            [y for y, step in enumerate(d.steps) if step is not BLANK] for d in drawings
        )
        assert first[0] == second[0]
        assert drawings[0].frame.height == drawings[1].frame.height
        assert "n2 stores no replica" in text_of(forwarded, size)


@pytest.mark.slow
def test_fault_after_the_users_write_has_its_picture_and_an_offer() -> None:
    def write() -> None:
        cluster.send(ManualRequest(1, KeyRequest("put", "cart", "beer", NodeId("n1"))))

    def scene_after(*steps: str | int) -> Scene:
        return replace(
            cluster.run(*steps).scene, capabilities=frozenset({"write"}), followed_key="cart"
        )

    cluster = SimulatedCluster(answers_per_s=12, profile="interactive")
    write()
    scene = scene_after(1, "kill n4", 9)
    assert [section.stage for section in story_of(scene).sections] == ["hints"]
    for size in SIZES:
        assert cards(paint(scene, *size))["n1"][1] == "✓ beer"
        assert "write cart again" in text_of(scene, size)
    write()
    assert "write cart again" not in text_of(scene_after(1), (80, 24))


def test_key_that_was_cut_after_a_slash_is_not_reduced_to_punctuation() -> None:
    assert operation_label_variants("put", "eu/customers/…") == ("put eu/customers/…", "put")


@pytest.mark.slow
def test_event_about_two_dead_nodes_belongs_to_both_incidents() -> None:
    observer = LateObserver(Schedule([("kill", "n2"), ("kill", "n5"), 3]))
    scene = Scene(observer.dashboard(), observer.now)
    first, second = incident_accounts(scene.view, scene.now)
    for incident in (first, second):
        rows = without_other_incidents(scene, merged_event_rows(scene), incident)
        assert {"suspect", "dead"} <= {row.kind for row in rows}


@pytest.mark.slow
def test_banner_counts_the_nodes_whose_names_leave_no_room() -> None:
    cluster = InspectedCluster(tuple(f"orders-kv-production-euw1-0{n}" for n in range(1, 6)))
    cluster.run("kill n2", "kill n3", "kill n4", 4, "start n2", "start n3", "start n4")
    for _ in range(6):
        scene = cluster.run(1).scene
        line = brief_verdict(scene.view, scene.now, 64).text
        assert len(line) <= 64, line
