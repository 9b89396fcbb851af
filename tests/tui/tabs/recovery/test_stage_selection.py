"""Tests which stage the Recovery tab draws, and how keys and clicks select another one."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.session import InteractiveSim
from cluster.values.fault_actions import parse_fault
from tests.tui.picture import target_at
from tests.tui.story import DEAD, RECOVERED, SUSPECTED, scene_at, with_selection
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.action_names import Action
from tui.dashboard.selection import Selection, apply_click, apply_shortcut
from tui.draw.frame import Button, ScreenLink
from tui.explain.stage_selection import (
    STAGE_TARGET,
    drawn_stage_index,
    drawn_stage_messages,
    with_story_of_drawn_stage,
)
from tui.explain.stages import displayed_incident
from tui.keymap import resolve_action
from tui.scene import Scene
from tui.tab_selection import TabSelection
from tui.tabs.recovery.screen import paint

ON_TAB = Selection(screen="recovery")
SIZES = [(80, 24), (100, 36), (120, 24), (120, 36), (200, 55)]


def press(scene: Scene, *actions: Action, selection: Selection = ON_TAB) -> Selection:
    for action in actions:
        resolved = resolve_action(action, selection.screen)
        selection = apply_shortcut(selection, resolved, scene.view, scene.now)
    return selection


def drawn(scene: Scene, selection: Selection = ON_TAB) -> str:
    scene = with_selection(scene, stage=selection.stage)
    incident = displayed_incident(scene)
    stages = incident_stages(scene.view, scene.now, incident)
    return stages[drawn_stage_index(scene, incident, stages)].name


def test_without_a_selection_the_tab_follows_the_running_stage() -> None:
    assert drawn(scene_at(DEAD)) == "hints"
    assert drawn(scene_at(RECOVERED)) == "one view"


@pytest.mark.slow
def test_the_tab_draws_an_election_and_not_the_convergence_that_waits_for_it() -> None:
    cluster = SimulatedCluster(architecture="failover").run("kill n1")
    cluster.advance(50 * MS)
    cluster.run("start n1").advance(300 * MS)
    stages = incident_stages(
        cluster.scene.view, cluster.scene.now, displayed_incident(cluster.scene)
    )
    election, convergence = [stage.name for stage in stages if stage.open]
    assert convergence == "one view"
    assert drawn(cluster.scene) == election


def test_arrows_start_at_the_drawn_stage_and_leave_the_node_alone() -> None:
    scene = scene_at(DEAD)
    assert drawn(scene, press(scene, "left")) == "dead"
    assert drawn(scene, press(scene, "right", "right")) == "back"
    assert press(scene, "right").selected is None
    moved = press(scene, "left", "next_node")
    assert moved.selected is not None
    assert drawn(scene, moved) == "dead"


def test_a_selection_lasts_until_escape_or_the_next_incident() -> None:
    selection = press(scene_at(DEAD), "left", "left")
    later = scene_at(RECOVERED)
    assert drawn(later, selection) == "suspected"
    assert press(later, "back", selection=selection) == ON_TAB
    (old,) = later.view.incidents
    incidents = old, replace(old, began=old.began + 1)
    assert (
        drawn(replace(later, view=replace(later.view, incidents=incidents)), selection)
        == "one view"
    )


@pytest.mark.parametrize("size", SIZES)
def test_a_click_selects_a_stage_and_a_second_click_clears_it(size: tuple[int, int]) -> None:
    scene = scene_at(SUSPECTED)
    frame = paint(scene, *size)
    y = max(y for y, line in enumerate(frame.lines()) if "✓ Silent" in line)
    target = target_at(frame, frame.lines()[y].index("Silent"), y)
    assert isinstance(target, str)
    selection = apply_click(ON_TAB, target, scene.view)
    assert drawn(scene, selection) == "silent"
    assert "Silent" in paint(with_selection(scene, stage=selection.stage), *size).lines()[2]
    assert apply_click(selection, target, scene.view) == ON_TAB


@pytest.mark.parametrize("size", SIZES)
def test_the_messages_of_a_stage_are_one_click_away(size: tuple[int, int]) -> None:
    scene = scene_at(RECOVERED)
    (incident,) = scene.view.incidents
    scene = with_selection(
        scene, stage=apply_click(ON_TAB, f"{STAGE_TARGET}dead", scene.view).stage
    )
    assert Button("only") in [hit.target for hit in paint(scene, *size).hits]
    ended = incident.stage("dead").ended
    assert drawn_stage_messages(scene) == ScreenLink("messages", incident.subject, at=ended)


@pytest.mark.slow
def test_the_messages_of_the_detection_are_those_of_the_drawn_incident() -> None:
    simulation = InteractiveSim(Setup(1, 3, rooms=0, answers_per_s=0))
    view, world = ClusterView(), simulation.world
    for seconds, command in ((4, "kill n2"), (2, "")):
        world.run(world.now + seconds * SECOND)
        view = fold(view, simulation.take_facts())
        if command:
            simulation.apply_action(parse_fault(command))
    stage = apply_click(ON_TAB, f"{STAGE_TARGET}dead", view).stage
    story = with_story_of_drawn_stage(
        Scene(view, world.now, selection=TabSelection(stage=stage)), view
    ).trace
    assert story is not None
    assert (story.subject, story.about) == ("accusation", "n2")
    (incident,) = view.incidents
    later = replace(view, incidents=(replace(incident, began=incident.began + 5 * SECOND),))
    stage = apply_click(ON_TAB, f"{STAGE_TARGET}dead", later).stage
    assert (
        with_story_of_drawn_stage(
            Scene(later, world.now, selection=TabSelection(stage=stage)), later
        ).trace
        is None
    )


def test_a_skipped_stage_has_no_messages() -> None:
    scene = scene_at(RECOVERED)
    scene = with_selection(
        scene, stage=apply_click(ON_TAB, f"{STAGE_TARGET}rebuilt", scene.view).stage
    )
    assert drawn_stage_messages(scene) is None


@pytest.mark.parametrize("size", SIZES)
def test_every_size_reaches_the_chart_the_graphs_and_the_checks(size: tuple[int, int]) -> None:
    scene = scene_at(RECOVERED)
    first = paint(scene, *size)
    assert (Button("newer") in [hit.target for hit in first.hits]) == bool(first.scroll_max)
    pages = [
        paint(with_selection(scene, scroll=page), *size) for page in range(first.scroll_max + 1)
    ]
    shown = "\n".join(line for page in pages for line in page.lines())
    for part in ("took", "2 of 3 replicas", "writes/s", "2,700", "returned after"):
        assert part in shown
