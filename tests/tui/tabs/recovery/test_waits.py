"""Tests of the times that the Overview gives for a removal and for anti-entropy."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.config import LAN, SECOND
from cluster.observe.health.verdict import verdict
from cluster.observe.recording.rec_format import RecordedMark, TimelineStatus
from tests.system.truth.runs.late_observer import LateObserver, Schedule
from tests.tui.story import DEAD, scene_at
from tests.tui.tabs.overview.simulated import InspectedCluster
from tui.chrome.timeline import paint_timeline_row
from tui.draw.frame import Frame
from tui.explain.forecast import upcoming_events
from tui.scene import Scene
from tui.tabs.registry import paint_screen


def overview(scene: Scene, width: int, height: int) -> str:
    return "\n".join(paint_screen("overview", scene, width, height).lines())


@pytest.mark.slow
@pytest.mark.parametrize("second_fault", ["", "pause n4"])
def test_countdown_of_a_removal_appears_once(second_fault: str) -> None:
    cluster = InspectedCluster().run("kill n3", 3)
    if second_fault:
        cluster.run(second_fault, 1)
    for scene in (cluster.scene, replace(cluster.scene, frozen=True), scene_at(DEAD)):
        removal = next(each for each in upcoming_events(scene) if each.stage == "rebuilt")
        for size in ((80, 24), (120, 36), (95, 55), (200, 55)):
            text = overview(scene, *size)
            assert text.lower().count(removal.when) == 1, text


@pytest.mark.slow
def test_anti_entropy_under_lan_takes_the_stated_time() -> None:
    steps = [("kill", "n1"), 10, ("start", "n1"), 10]  # The peers of n1 have the longer interval.
    observer = LateObserver(Schedule(steps, nodes=3, config=LAN))
    text = overview(Scene(observer.dashboard(), observer.now), 120, 36)
    in_banner, in_panel = map(int, re.findall(r"usually up to (\d+) s", text))
    assert f"up to {in_banner} s" in verdict(observer.status(), observer.now).full_text
    stage = observer.dashboard(40).incidents[-1].stage("trees clean")
    assert in_banner == in_panel == pytest.approx((stage.ended - stage.began) / SECOND, abs=3)


@pytest.mark.parametrize(("seconds_apart", "count"), [(1, 1), (30, 2)])
def test_timeline_does_not_repeat_a_label_beside_itself(seconds_apart: int, count: int) -> None:
    scene, frame = scene_at(DEAD), Frame(120, 1)
    times = (scene.now - (40 - offset) * SECOND for offset in (0, seconds_apart))
    marks = tuple(RecordedMark(at, "n2 dead", "dead") for at in times)
    line = TimelineStatus(
        scene.now - 60 * SECOND, scene.now, scene.live, following=True, marks=marks
    )
    paint_timeline_row(frame, scene, line, 0)
    assert frame.lines()[0].count("n2 dead") == count
