"""Every number in the panels of these tabs is judged by the simulator, and is true."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product

import pytest
from msgspec.structs import replace

from tests.tui.truth.number_checks import NumberJudge, WatchedCluster, panels
from tui.screens.registry import paint_screen
from tui.status.stories.story_selection import select_adjacent_trace

pytestmark = pytest.mark.wording

TABS = "home", "ring", "matrix", "flow", "rooms", "key"
SIZES = (80, 24), (120, 36), (200, 55)
DEMO = {"partitions": 8, "profile": "interactive"}
RUNS = {
    "demo": (5, DEMO, [(2,), ("kill n4", 4), ("start n4", 4), ("split n1,n2", 9)]),
    "join": (4, DEMO, [("add", 3)]),
    "removal": (7, {}, [(2,), ("kill n4", 4), (7,)]),
}


def judged_panels(run: str) -> Iterator[tuple[NumberJudge, str]]:
    nodes, options, moments = RUNS[run]
    cluster = WatchedCluster(nodes, rooms=6, answers_per_s=4, **options)
    for steps in moments:
        plain = cluster.run(*steps).scene
        selecting = replace(plain, selected="n3", room="room-4")
        for scene, sizes in ((plain, SIZES), (selecting, SIZES[1:2])):
            judge = NumberJudge(cluster, scene)
            for tab, size in product(TABS, sizes):
                yield from ((judge, panel) for panel in panels(paint_screen(tab, scene, *size)))


@pytest.mark.parametrize("run", RUNS)
def test_every_number_is_judged_and_true(run: str) -> None:
    faults = {fault for judge, panel in judged_panels(run) for fault in judge.faults(panel)}
    assert not faults, "\n".join(sorted(faults))


def test_the_numbers_of_other_stories_are_true() -> None:
    cluster = WatchedCluster(5, rooms=6, answers_per_s=4, **DEMO).run("kill n4", 3)
    scene = cluster.scene
    for _ in range(10):
        selection = select_adjacent_trace(scene.view, scene.now, scene.story_selection, 1)
        scene = replace(scene, story_selection=selection)
        for panel in panels(paint_screen("flow", scene, 120, 36)):
            assert not list(NumberJudge(cluster, scene).faults(panel))


def test_a_wrong_number_and_a_new_figure_are_faults() -> None:
    judge, panel = next(each for each in judged_panels("join") if each[1].startswith("Placement"))
    assert not any(judge.faults(panel))
    assert any(judge.faults(panel.replace("6 rooms", "7 rooms")))
    assert any(judge.faults(f"{panel}\n 12 requests/s"))
