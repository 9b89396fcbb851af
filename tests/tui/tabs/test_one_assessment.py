"""Tests that the screens reuse one cached result of the health checks instead of running the
checks again.
"""

from __future__ import annotations

import sys
from collections import Counter
from types import FrameType

import pytest
from msgspec.structs import replace

from cluster.observe.health.findings import assess_health, run_health_checks
from cluster.observe.health.problems.nodes.unread_nodes import nodes_with_failing_api
from cluster.observe.health.secrets import find_secret_mismatch
from cluster.observe.state.data.losses import nodes_with_lost_data
from tests.tui.observed_cluster import D, ObservedCluster
from tests.tui.story import DEAD, KILLED, QUIET, SECOND, scene_at, split_story
from tui.scene import Scene
from tui.tabs.registry import PAINTERS, paint_screen

CHECKS = (run_health_checks, nodes_with_lost_data, nodes_with_failing_api, find_secret_mismatch)


def scene_of(situation: str) -> Scene:
    if situation == "split":
        return scene_at(KILLED + 5 * SECOND, split_story)
    if situation == "external":
        cluster = ObservedCluster()
        cluster.poll(2)
        cluster.down = {D}
        cluster.poll(2)
        return cluster.scene()
    return scene_at(DEAD if situation == "dead" else QUIET)


@pytest.mark.slow
@pytest.mark.parametrize("situation", ["healthy", "dead", "split", "external"])
def test_no_screen_runs_a_check_after_the_assessment(situation: str) -> None:
    scene = scene_of(situation)
    # Health results are cached by object identity, so a copy of the view forces the checks to run.
    scene = replace(scene, view=replace(scene.view))
    codes, calls = {check.__code__ for check in CHECKS}, Counter[str]()

    def count(frame: FrameType, _event: str, _argument: object) -> None:
        if frame.f_code in codes:
            calls[frame.f_code.co_name] += 1

    previous = sys.gettrace()
    sys.settrace(count)
    try:
        assess_health(scene.view, scene.now)
        assert calls[run_health_checks.__name__] == 1
        calls.clear()
        for screen in PAINTERS:
            for size in ((80, 24), (120, 36)):
                paint_screen(screen, scene, *size)
    finally:
        sys.settrace(previous)
    assert not calls
