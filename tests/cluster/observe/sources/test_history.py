"""Tests of a dashboard that attaches to a masterless cluster after something has happened."""

from __future__ import annotations

import asyncio
from functools import cache
from typing import NamedTuple

import pytest
from msgspec.structs import replace

from cluster.analysis.incidents.model import STAGES
from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import FactsLost, SnapshotTaken
from cluster.lab.local_cluster import LocalCluster
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.fold.fold import fold
from cluster.observe.health.advice import advice_steps
from cluster.observe.health.findings import assess_health
from cluster.observe.recording.live_buffer import LiveBuffer
from cluster.observe.recording.playback import PlaybackController
from cluster.observe.sources.history import SourceWithHistory, first_view, prepend_history
from cluster.observe.sources.live import LiveSource
from cluster.observe.state.masters import master_role
from cluster.observe.view.model import ClusterView
from cluster.observe.view.trouble import TroubleList
from cluster.protocol.inputs import SnapshotQuery
from cluster.runtime.incident_facts import IncidentFacts
from cluster.runtime.tasks import cancel_and_wait
from masterless.api.simulation import Simulation
from masterless.cli.cluster_queries import FailureHistory
from masterless.cli.http_requests import query_failure_history
from masterless.cli.text.incident_report import incident_report
from masterless.cli.text.incidents import (
    build_incidents_document,
    document_for_text,
    history_of_running_nodes,
)
from masterless.cli.text.status import status_text
from masterless.cli.text.status_report import build_status
from tests.tui.story import with_selection
from tui.dashboard.slow_replay import BEFORE_START, SlowMotionReplay
from tui.explain.stage_selection import selection_of
from tui.hosting import InLesson
from tui.keymap import KEYS
from tui.scene import Scene
from tui.tabs.members.gossip_tree import latest_membership_change
from tui.tabs.registry import paint_screen

FAULTS = {
    "none": [4],
    "kill": [("kill", "n3"), 4],
    "restart": [("kill", "n3"), 3, ("start", "n3"), 8],
    "split": [("split", "n1", "n2"), 6],
    "healed-split": [("split", "n1", "n2"), 5, ("heal",), 8],
}


class Attachment(NamedTuple):
    """The responses of the running nodes at the time `now`."""

    history: list[Fact]
    snapshots: list[Fact]
    fault_at: int
    now: int

    def since(self, oldest_us: int) -> list[Fact]:
        return [fact for fact in self.history if fact.at >= oldest_us]

    async def scene(self, oldest_us: int = 0) -> Scene:
        markers = [replace(self.history[0], payload=FactsLost(1))] if oldest_us else []
        view = await first_view([*markers, *self.since(oldest_us)], self.snapshots)
        return Scene(view, self.now)


@cache
def attach_after(fault: str) -> Attachment:
    return simulate(FAULTS[fault])


@cache
def attach_after_kill(architecture: str, victim: str, facts_max: int = 100_000) -> Attachment:
    return simulate([20, ("kill", victim), 5], architecture, facts_max)


def simulate(steps, architecture="masterless", facts_max: int = 100_000) -> Attachment:
    facts: list[Fact] = []
    with Simulation(5, seed=1, architecture=architecture, on_fact=facts.append) as simulation:
        world = simulation._world
        simulation.run(5)
        fault_at = world.now
        for step in steps:
            if isinstance(step, int):
                simulation.run(step)
            else:
                getattr(simulation, step[0])(*step[1:])
        snapshots: list[Fact] = []
        for name, host in world.hosts.items():
            if host.running:
                world.ask(name, SnapshotQuery(), snapshots.append)
        simulation.run(0.05)
    records = {(each.node, each.epoch): IncidentFacts(facts_max) for each in snapshots}
    for fact in facts:
        if (fact.node, fact.epoch) in records and not isinstance(fact.payload, SnapshotTaken):
            records[fact.node, fact.epoch].append(fact)
    history = [fact for record in records.values() for fact in record.read()]
    return Attachment(history, snapshots, fault_at, world.now)


def screen_text(scene: Scene, screen: str, width: int = 120, height: int = 36) -> str:
    frame = paint_screen(screen, scene, width, height)
    return "\n".join("".join(frame.row_cells(y)) for y in range(height))


def stage_times(incidents) -> list[object]:
    return [(i.subject, [(s.name, s.began, s.ended) for s in i.stages]) for i in incidents]


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("is_truncated", [False, True])
@pytest.mark.parametrize("fault", FAULTS)
async def test_the_first_view_has_the_incidents_of_the_command(fault, is_truncated) -> None:
    attachment = attach_after(fault)
    oldest_us = attachment.fault_at - 2 * SECOND if is_truncated else 0
    view = (await attachment.scene(oldest_us)).view
    facts = [*attachment.since(oldest_us), *attachment.snapshots]
    facts.sort(key=lambda fact: (fact.hlc, fact.node, fact.seq))
    command = history_of_running_nodes(FailureHistory(facts, [], [], {}), attachment.now)
    assert stage_times(view.incidents) == stage_times(command.incidents)
    assert bool(view.incidents) == (fault != "none")
    assert not any(stage.missing for incident in view.incidents for stage in incident.stages)
    assert any(line.at > attachment.fault_at for line in view.events) == (fault != "none")

    cold = build_status(fold(ClusterView(), attachment.snapshots), attachment.now)
    warm = build_status(view, attachment.now)
    assert (warm.fine, warm.advice) == (cold.fine, cold.advice)
    if fault == "none":
        assert all(each.began > attachment.now - SECOND for each in view.disagreements if oldest_us)
        assert not [mark for mark in view.marks if mark.at > attachment.fault_at]
        assert all(each.served[-1] == 64 for each in view.history if each.at > attachment.fault_at)


@pytest.mark.slow
async def test_an_earlier_failure_gets_no_mark_on_the_timeline() -> None:
    attachment = attach_after("kill")
    view = (await attachment.scene()).view
    assert view.marks
    buffer, later = LiveBuffer(initial_view=view), attachment.snapshots[:1]
    buffer.add(later, fold(view, later), attachment.now)
    assert not buffer.marks


@pytest.mark.slow
@pytest.mark.parametrize("facts_max", [100_000, 30])
@pytest.mark.parametrize("architecture", ["majority", "failover"])
@pytest.mark.parametrize("victim", ["n1", "n4"])
async def test_an_earlier_failover_is_shown_if_the_master_failed(architecture, victim, facts_max):
    attachment = attach_after_kill(architecture, victim, facts_max)
    is_truncated = any(isinstance(fact.payload, FactsLost) for fact in attachment.history)
    assert is_truncated == (facts_max == 30)
    (master,) = [each.node for each in attachment.snapshots if each.payload.followed_master.leads]
    has_failed_over = master != "n1"
    assert has_failed_over == (victim == "n1")

    scene = await attachment.scene()
    (incident,) = scene.view.incidents
    (failover,) = [
        stage
        for stage in incident_stages(scene.view, scene.now, incident)
        if stage.name == "promoted"
    ]
    assert failover.skipped == (not has_failed_over)
    role = master_role(scene.view, scene.view.nodes[victim], scene.now)
    assert (role == "former master") == has_failed_over
    if has_failed_over:
        assert failover.witness == master
        assert incident.began < failover.ended < attachment.now - SECOND


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["masterless", "failover", "majority"])
async def test_a_dead_node_gets_a_next_step(architecture) -> None:
    scene = await attach_after_kill(architecture, "n4").scene()
    first, *replacement = build_status(scene.view, scene.now).advice
    assert "n4" in first
    assert any("empty data directory" in step for step in replacement)
    assert any("forget" in step for step in replacement) == (architecture == "masterless")
    shown = (
        "A second master"
        if architecture == "failover"
        else "n4 (gossip address 10.0.0.4:7000) has stopped"
    )
    assert shown in screen_text(scene, "overview", 80, 24)


@pytest.mark.slow
async def test_the_step_of_a_finding_about_a_lost_primary_is_not_repeated() -> None:
    scene = await attach_after_kill("primary", "n4").scene()
    assert any(alarm.next_step for alarm in assess_health(scene.view, scene.now).alarms)
    assert not build_status(scene.view, scene.now).advice


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["masterless", "majority"])
async def test_a_truncated_history_shows_no_running_node_as_joining(architecture) -> None:
    scene = await attach_after_kill(architecture, "n1", 30).scene()
    (incident,) = scene.view.incidents
    for stage in incident_stages(scene.view, scene.now, incident):
        selected = with_selection(scene, stage=selection_of(incident, stage.name))
        assert "joining" not in screen_text(selected, "recovery")


@pytest.mark.slow
async def test_slow_replay_is_not_offered_for_an_earlier_failure() -> None:
    attachment = attach_after("kill")
    scene, later = await attachment.scene(), attachment.snapshots[:1]
    buffer = LiveBuffer(initial_view=scene.view)
    buffer.add(later, scene.view, scene.now)
    playback = PlaybackController(buffer)
    assert SlowMotionReplay().start(playback, scene.view, scene.now) == BEFORE_START
    (replay,) = [key for key in KEYS if key.action == "replay"]
    assert not replay.when(replace(scene, timeline=playback.status(scene.now), mode=InLesson()))


@pytest.mark.slow
async def test_the_pictures_of_an_earlier_restart_keep_the_order_of_the_nodes() -> None:
    view = (await attach_after("restart").scene()).view
    episodes = [view.episodes.find(each) for each in view.episodes.ids]
    snapshots = [each for episode in episodes for each in episode.snapshots.values()]
    orders = [[node.name for node in snapshot.nodes] for snapshot in snapshots]
    assert list(view.nodes) in orders
    assert all(order == sorted(order) for order in orders)


@pytest.mark.slow
def test_the_history_ends_where_the_stream_begins() -> None:
    history, snapshots, *_ = attach_after("none")
    own = [fact for fact in history if fact.node == "n1"]
    start = replace(snapshots[0], seq=own[9].seq)
    assert prepend_history(history, [start, own[10]]) == [*own[:10], start, own[10]]


@pytest.mark.slow
async def test_a_detection_that_the_history_lacks_is_not_measured() -> None:
    attachment = attach_after("kill")
    measured, unmeasured = await attachment.scene(), await attachment.scene(attachment.now)
    for screen in ("overview", "recovery"):
        assert "not measured" not in screen_text(measured, screen)
        assert "not measured" in screen_text(unmeasured, screen, 160)
        assert " 0 ms" not in screen_text(unmeasured, screen)
    assert len(latest_membership_change(measured).holders) == 4
    assert latest_membership_change(unmeasured) is None


@pytest.mark.slow
@pytest.mark.parametrize("size", [(80, 24), (120, 36)])
@pytest.mark.parametrize("fault", ["kill", "split"])
async def test_the_overview_shows_the_first_step_of_status(fault, size) -> None:
    scene = await attach_after(fault).scene()
    report = build_status(scene.view, scene.now)
    assert f"- {report.advice[0]}" in status_text(report)
    rows = screen_text(scene, "overview", *size).splitlines()
    panel = " ".join(row.split("│")[-2] for row in rows if row.count("│") >= 2)
    forms = report.advice[0], *advice_steps(scene.view, scene.now)[0].shorter
    assert any("".join(form.split()) in "".join(panel.split()) for form in forms)


@pytest.mark.slow
@pytest.mark.real
async def test_the_source_loads_a_real_failure_and_continues_without_a_gap() -> None:
    def recorded_detection(address: str) -> list[tuple[int, int]]:
        incidents = history_of_running_nodes(*query_failure_history(address)).incidents
        return detection_of_n3(incidents)

    def detection_of_n3(incidents) -> list[tuple[int, int]]:
        stages = [s for each in incidents if each.subject == "n3" for s in each.stages[:3]]
        return [(stage.began, stage.ended) for stage in stages]

    views: list[ClusterView] = []
    later: list[Fact] = []
    lists: list[TroubleList] = []
    with await asyncio.to_thread(LocalCluster, 3) as cluster:
        address = cluster.address("n1")
        await asyncio.to_thread(cluster.kill, "n3")
        async with asyncio.timeout(90):
            expected = []
            while not expected or not expected[-1][1]:
                expected = await asyncio.to_thread(recorded_detection, address)
            source = SourceWithHistory(LiveSource([address]), views.append, lists.append)
            running = asyncio.create_task(source.run(later.append))
            try:
                while not (lists and any(fact.node == "n2" for fact in later)):  # noqa: ASYNC110
                    await asyncio.sleep(0.05)
            finally:
                await cancel_and_wait(running)
    (view,) = views
    assert detection_of_n3(view.incidents) == expected
    assert [row.incident.began for row in lists[0].rows] == [view.incidents[0].began]
    assert next(fact.seq for fact in later if fact.node == "n2") == view.heads["n2"][1] + 1


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["majority", "failover"])
async def test_the_text_of_incidents_has_the_stages_of_the_recovery_tab(architecture) -> None:
    attachment = attach_after_kill(architecture, "n1")
    facts = sorted(attachment.history + attachment.snapshots, key=lambda f: (f.hlc, f.node, f.seq))
    failures = FailureHistory(facts, [], [], {})
    history = history_of_running_nodes(failures, attachment.now)
    document = build_incidents_document(failures, attachment.now)
    assert [stage.name for stage in document.incidents[0].stages] == list(STAGES)

    scene = await attachment.scene()
    drawn = incident_stages(scene.view, scene.now, scene.view.incidents[0])
    (listed,) = document_for_text(document, history).incidents
    assert [(s.name, s.ended) for s in listed.stages] == [(s.name, s.ended) for s in drawn]
    assert [s.state for s in listed.stages if s.name == "promoted"] == ["done"]
    assert any("| Failover |" in line for line in incident_report(history, []))
