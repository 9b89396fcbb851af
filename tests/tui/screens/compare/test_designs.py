"""Tests the guided demo's rows of designs, and the comparison that runs for them in the background."""

from __future__ import annotations

import re
from functools import cache

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.experiments.compare import simulated
from cluster.experiments.compare.results import ARCHITECTURES, Comparison
from cluster.experiments.compare.schedules import plan_fault_schedule, retarget_plan_to_master
from cluster.values.members import NodeId
from tests.tui.screens.step_pictures import LARGE, LOW, SMALL, assert_paints_at_any_size, in_step
from tests.tui.story import QUIET, scene_at
from tui.dashboard import compare_player
from tui.dashboard.compare_player import CompareController
from tui.guided import COMPARED_DESIGNS, COMPARED_SCHEDULE, StepPicture
from tui.scene import CompareState, Scene
from tui.screens.registry import paint_screen

ALL_DESIGNS = StepPicture(designs=COMPARED_DESIGNS)


@cache
def comparison() -> Comparison:
    return simulated.compare_architectures(
        COMPARED_SCHEDULE, 1, COMPARED_DESIGNS, duration_us=14 * SECOND
    )


def scene_with(picture: StepPicture, finished: int = 3, **changes) -> Scene:
    """Return a step in which the user has selected another schedule."""
    found = {COMPARED_SCHEDULE: replace(comparison(), rows=comparison().rows[:finished])}
    state = CompareState("churn", found=found, **changes)
    return in_step(scene_at(QUIET, compare=state), picture)


def shown(scene: Scene, size: tuple[int, int] = LARGE) -> str:
    text = "\n".join(paint_screen("compare", scene, *size).lines())
    return text[text.index("╭") :]


@pytest.mark.wording
@pytest.mark.parametrize("size", [LARGE, SMALL, LOW])
def test_each_step_adds_one_design(size: tuple[int, int]) -> None:
    for count in (1, 2, 3):
        text = shown(scene_with(StepPicture(designs=COMPARED_DESIGNS[:count])), size)
        assert tuple(name for name in COMPARED_DESIGNS if name in text) == COMPARED_DESIGNS[:count]
        assert len(re.findall(r"\d+ stale read", text)) == count
        assert text.count("split brain") == (count > 1)
        assert ("on a side without the key" in text) == (count == 3)


@pytest.mark.wording
@pytest.mark.parametrize("size", [LARGE, SMALL, LOW])
def test_choice_replaces_the_definitions(size: tuple[int, int]) -> None:
    before = shown(scene_with(ALL_DESIGNS), size)
    after = shown(scene_with(ALL_DESIGNS._replace(states_choice=True)), size)
    assert ("no master" in before, "gives up" in before) == (True, False)
    assert "no master" not in after
    assert re.search("majority +gives up availability", after)
    assert re.search("failover +kept neither", after)
    assert re.search("masterless +gives up consistency", after)


@pytest.mark.wording
def test_design_without_a_result_says_why() -> None:
    running = shown(scene_with(ALL_DESIGNS, finished=1, playing=COMPARED_SCHEDULE))
    failed = shown(scene_with(ALL_DESIGNS, finished=1, error="the worker crashed"))
    assert (running.count("Simulating"), running.count("failed reads")) == (2, 1)
    assert (failed.count("the worker crashed"), failed.count("Simulating")) == (2, 0)
    assert shown(in_step(scene_at(QUIET), ALL_DESIGNS)).count("Not simulated") == 3


@pytest.mark.wording
def test_narrow_window_keeps_the_whole_result_of_the_latest_design() -> None:
    assert re.search(r"(?s)masterless .*\d+ stale reads", shown(scene_with(ALL_DESIGNS), (60, 20)))


def test_designs_are_painted_at_any_size() -> None:
    assert_paints_at_any_size("compare", scene_with(ALL_DESIGNS, finished=2, error="it crashed"))


def test_sides_follow_the_elected_master() -> None:
    plan = retarget_plan_to_master(plan_fault_schedule(COMPARED_SCHEDULE, 1), NodeId("n4"))
    assert plan.sides == (("n4", "n2"), ("n1", "n3", "n5"))
    assert plan_fault_schedule("kill-one", 1).sides == ()


class RecordingWorker:
    """Returns one stored result for every job, under the name of the job's architecture."""

    def __init__(self) -> None:
        self.jobs: list[simulated.ComparisonJob] = []

    async def request_async(self, job: simulated.ComparisonJob):
        self.jobs.append(job)
        return replace(comparison().rows[0], architecture=job.architecture)

    async def end(self) -> None:
        pass


@pytest.fixture
def worker(monkeypatch: pytest.MonkeyPatch) -> RecordingWorker:
    worker = RecordingWorker()
    monkeypatch.setattr(compare_player, "start_worker", lambda *_, **__: worker)
    return worker


async def finish(controller: CompareController) -> None:
    if controller._task is not None:
        await controller._task


async def test_ensured_comparison_runs_once_and_keeps_the_selection(worker) -> None:
    notices: list[str] = []
    controller = CompareController(lambda: None, notices.append)
    controller.try_select_schedule("churn")
    for _ in range(2):
        controller.ensure_comparison(COMPARED_SCHEDULE)
        controller.ensure_comparison(COMPARED_SCHEDULE)
        await finish(controller)
    assert [job.architecture for job in worker.jobs] == [*COMPARED_DESIGNS, "single", "primary"]
    rows = controller.state.found[COMPARED_SCHEDULE].rows
    assert tuple(row.architecture for row in rows) == ARCHITECTURES
    assert (controller.state.chosen, notices) == ("churn", [])


async def test_ensured_comparison_does_not_disturb_another_schedule(worker) -> None:
    controller = CompareController(lambda: None, pytest.fail)
    controller.try_select_schedule("churn")
    controller.try_handle_action("run")
    controller.ensure_comparison(COMPARED_SCHEDULE)
    await finish(controller)
    assert {job.schedule for job in worker.jobs} == {"churn"}
    controller.ensure_comparison(COMPARED_SCHEDULE)
    await finish(controller)
    assert controller.state.found.keys() == {"churn", COMPARED_SCHEDULE}
    assert {job.seed for job in worker.jobs} == {compare_player.SEED}
