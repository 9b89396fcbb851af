"""Tests the Recovery view of the guided demo, and the verdict after a removal."""

from __future__ import annotations

from functools import cache

import pytest

from cluster.config import HeldTimer
from cluster.protocol.inputs import HoldCommand
from cluster.sim.interactive.commands import SimCommand, SimResponse
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tests.tui.tabs.ring.nodes import running_nodes
from tests.tui.tabs.step_pictures import SMALL, in_step
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.guided import StepPicture
from tui.panels.stages.recovery_panel import paint_guided_stages, paint_recovery_panel
from tui.scene import Scene
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

USUAL = StepPicture()
RETURN = "kill n1", 2, "start n1", 3


class HoldingCluster(SimulatedCluster):
    """A cluster that holds anti-entropy, so that an incident stays open after the return."""

    timers: tuple[HeldTimer, ...] = ("anti-entropy",)

    def respond_to(self, command: SimCommand) -> SimResponse:
        for node in running_nodes(self):
            self.session.simulation.world.ask(node.name, HoldCommand(self.timers), lambda _: None)
        return super().respond_to(command)


@cache
def scene_after(*steps: str | int) -> Scene:
    return HoldingCluster(5, partitions=8, profile="interactive").run(*steps).scene


def rows(scene: Scene, picture: StepPicture = USUAL, size: tuple[int, int] = (120, 4)) -> list[str]:
    frame = Frame(*size)
    paint_guided_stages(frame, in_step(scene, picture), Box(0, 0, *size))
    return frame.lines()


def test_idle_stages_of_other_steps_have_no_words() -> None:
    assert not rows(scene_after())[2].strip("│ ")
    assert rows(scene_after(), size=(80, 3))[2] == f"╰{'─' * 78}╯"


def test_only_the_full_dashboard_says_that_a_stage_was_held() -> None:
    cluster = HoldingCluster(5, partitions=8, profile="interactive").run(*RETURN)
    assert "on hold" in rows(cluster.scene)[2]
    cluster.timers = ()
    scene = cluster.run(6).scene
    frame = Frame(120, 5)
    paint_recovery_panel(frame, scene, Box(0, 0, 120, 5))
    assert "was held" in frame.lines()[2]
    assert "held" not in rows(scene)[2]
    assert "hold" not in rows(scene)[2]


@pytest.mark.parametrize(
    ("steps", "status"),
    [
        (("kill n1", 2), "n1 killed"),
        (RETURN, "n1 is back"),
        (("split n1,n2", 3, "heal", 4), "network healed"),
    ],
)
def test_status_names_the_latest_event(steps: tuple[str | int, ...], status: str) -> None:
    assert f"─ {status} ─" in rows(scene_after(*steps))[0]


@pytest.mark.parametrize("nodes", [3, 5])
def test_verdict_says_whether_a_removal_left_the_replicas_complete(nodes: int) -> None:
    cluster = SimulatedCluster(nodes, partitions=8).run("kill n1", 14)
    ring = running_nodes(cluster)[0].placement.ring
    assert "n1" not in ring.members
    is_complete = all(len(owners) == 3 for owners in ring.owners)
    verdict = paint_screen("overview", in_step(cluster.scene, USUAL), *SMALL).lines()[0]
    assert "DEGRADED" in verdict
    assert ("Replicas are complete, but n1 is down." in verdict) == is_complete, verdict
