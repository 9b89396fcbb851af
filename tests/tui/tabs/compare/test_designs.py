"""Tests the guided demo's rows of designs, and the simulation that runs for them in the background."""

from __future__ import annotations

import re

import pytest

from cluster.experiments.compare.rerun import COMPARED_DESIGNS
from cluster.experiments.compare.schedules import plan_fault_schedule, retarget_plan_to_master
from cluster.sim.workers import WorkerDiedError
from cluster.values.members import NodeId
from tests.tui.dashboard.obedient_reader import simulated_carts
from tests.tui.story import QUIET, scene_at
from tests.tui.tabs.step_pictures import LARGE, LOW, SMALL, assert_paints_at_any_size, in_step
from tui.compare_state import CompareState
from tui.dashboard import compare_player
from tui.dashboard.compare_player import CompareController
from tui.guided import StepPicture
from tui.scene import Scene
from tui.tabs.registry import paint_screen

ALL_DESIGNS = StepPicture(designs=COMPARED_DESIGNS)


def scene_with(picture: StepPicture) -> Scene:
    return in_step(scene_at(QUIET, compare=CompareState(carts=simulated_carts())), picture)


def scene_without_result(error: str = "") -> Scene:
    return in_step(scene_at(QUIET, compare=CompareState(carts_error=error)), ALL_DESIGNS)


def shown(scene: Scene, size: tuple[int, int] = LARGE) -> str:
    text = "\n".join(paint_screen("compare", scene, *size).lines())
    return text[text.index("╭") :]


@pytest.mark.slow
@pytest.mark.parametrize("size", [LARGE, SMALL, LOW])
def test_each_step_adds_one_design(size: tuple[int, int]) -> None:
    for count in (1, 2, 3):
        text = shown(scene_with(StepPicture(designs=COMPARED_DESIGNS[:count])), size)
        assert re.findall(r"jam ([A-Z]+)", text) == ["REFUSED", "LOST", "KEPT"][:count]
        assert text.count("read: eggs (stale)") == count - 1


@pytest.mark.slow
@pytest.mark.parametrize("size", [LARGE, SMALL, LOW])
def test_choice_replaces_the_definitions(size: tuple[int, int]) -> None:
    before = shown(scene_with(ALL_DESIGNS), size)
    after = shown(scene_with(ALL_DESIGNS._replace(states_choice=True)), size)
    assert ("seems dead" in before, "gives up" in before) == (True, False)
    assert "seems dead" not in after
    assert re.search("majority +gives up availability", after)
    assert re.search("failover +gives up consistency", after)
    assert re.search("masterless +gives up consistency", after)


@pytest.mark.slow
def test_design_without_a_result_says_why() -> None:
    failed = shown(scene_without_result("the worker crashed"))
    assert shown(scene_without_result()).count("Simulating") == 3
    assert (failed.count("the worker crashed"), failed.count("Simulating")) == (3, 0)


@pytest.mark.slow
def test_narrow_window_keeps_the_whole_result_of_the_latest_design() -> None:
    assert re.search(r"(?s)masterless .*jam KEPT", shown(scene_with(ALL_DESIGNS), (60, 20)))


@pytest.mark.slow
def test_designs_are_painted_at_any_size() -> None:
    assert_paints_at_any_size("compare", scene_with(ALL_DESIGNS))
    assert_paints_at_any_size("compare", scene_without_result("it crashed"))


@pytest.mark.slow
def test_sides_follow_the_elected_master() -> None:
    plan = retarget_plan_to_master(plan_fault_schedule("split-2-3", 1), NodeId("n4"))
    assert plan.sides == (("n4", "n2"), ("n1", "n3", "n5"))
    assert plan_fault_schedule("kill-one", 1).sides == ()


@pytest.mark.slow
async def test_carts_are_simulated_again_only_after_a_failure(monkeypatch) -> None:
    attempts: list[int] = []

    async def run_carts():
        attempts.append(len(attempts))
        if len(attempts) == 1:
            raise WorkerDiedError
        return simulated_carts()

    monkeypatch.setattr(compare_player, "run_carts", run_carts)
    controller, results = CompareController(lambda: None, pytest.fail), []
    for _ in range(3):
        controller.ensure_carts()
        controller.ensure_carts()
        if controller._carts_task is not None:
            await controller._carts_task
        results.append((len(controller.state.carts), bool(controller.state.carts_error)))
    assert results == [(0, True), (3, False), (3, False)]
    assert len(attempts) == 2
