"""Every number in the panels of these tabs is judged by the simulator, and is true."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import product

import pytest
from msgspec.structs import replace

from cluster.config import MS
from tests.system.truth.judges.number_checks import NumberJudge, WatchedCluster, panels
from tests.tui.story import with_selection
from tui.scene import Scene
from tui.tabs.registry import paint_screen
from tui.trace_selection import displayed_trace, select_adjacent_trace

pytestmark = pytest.mark.slow

TABS = "overview", "ring", "members", "messages", "rooms", "key"
SIZES = (80, 24), (120, 36), (200, 55)
DEMO = {"partitions": 8, "profile": "interactive"}
RUNS = {
    "demo": (5, DEMO, [(2,), ("kill n4", 4), ("start n4", 4), ("split n1,n2", 9)]),
    "join": (4, DEMO, [("add", 3)]),
    "large join": (5, {}, [(5, "add", 3)]),
    "removal": (7, {}, [(2,), ("kill n4", 4), (7,)]),
}


def judged_panels(run: str) -> Iterator[tuple[NumberJudge, str]]:
    nodes, options, moments = RUNS[run]
    cluster = WatchedCluster(nodes, rooms=6, answers_per_s=4, **options)
    for steps in moments:
        plain = cluster.run(*steps).scene
        selecting = with_selection(replace(plain, selected="n3"), room="room-4")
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
        selection = select_adjacent_trace(scene.view, scene.now, scene.trace_selection, 1)
        scene = replace(scene, trace_selection=selection)
        for panel in panels(paint_screen("messages", scene, 120, 36)):
            assert not list(NumberJudge(cluster, scene).faults(panel))


def faults_on(cluster: WatchedCluster, scene: Scene, tab: str) -> set[str]:
    judge = NumberJudge(cluster, scene)
    return {
        fault
        for panel in panels(paint_screen(tab, scene, 120, 36))
        for fault in judge.faults(panel)
    }


def test_the_numbers_of_each_selected_partition_are_true() -> None:
    cluster = WatchedCluster(5, **DEMO).run("add", 3)
    for partition in range(8):
        assert not faults_on(cluster, with_selection(cluster.scene, partition=partition), "ring")


@pytest.mark.parametrize("true_scale", [False, True])
def test_the_numbers_of_each_step_are_true(true_scale: bool) -> None:
    cluster = WatchedCluster(5, rooms=6, answers_per_s=4, **DEMO).run("kill n4", 3)
    scene, faults = cluster.scene, set()
    story = scene.trace_selection
    for _ in range(6):
        story = select_adjacent_trace(scene.view, scene.now, story, 1)
        for step in displayed_trace(scene.view, scene.now, story).steps:
            selection = replace(story, step=step.id, true_scale=true_scale)
            faults |= faults_on(cluster, replace(scene, trace_selection=selection), "messages")
    assert not faults, "\n".join(sorted(faults))


def test_the_numbers_of_a_grouped_matrix_are_true() -> None:
    cluster = WatchedCluster(18, rooms=0, answers_per_s=0, **DEMO).run("kill n4", 2)
    judge = NumberJudge(cluster, cluster.scene)
    matrix, *others = panels(paint_screen("members", cluster.scene, 80, 24))
    assert not [fault for panel in (matrix, *others) for fault in judge.faults(panel)]
    assert any(judge.faults(matrix.replace("1 node per", "2 nodes per")))


def test_the_progress_of_a_transfer_is_true() -> None:
    cluster = WatchedCluster(4, rooms=0, answers_per_s=10, partitions=16, profile="interactive")
    cluster.run("slow n1 100ms", "slow n2 100ms", "add")
    seen = set()
    for _ in range(30):
        cluster.advance(100 * MS)
        # A figure can be as old as the node's latest periodic report.
        period = cluster.now - 300 * MS, cluster.now
        pending = set(map(len, cluster.tap.states("n5", "receiving", *period)))
        owned = {
            ring.replica_counts().get("n5") for ring in cluster.tap.states("n5", "ring", *period)
        }
        for tab, pattern in (
            ("ring", r"│ n5 \D+(\d+) of (\d+)"),
            ("overview", r"n5 ▇*▒+ +(\d+)/(\d+)"),
        ):
            text = "\n".join(paint_screen(tab, cluster.scene, 200, 55).lines())
            for done, total in re.findall(pattern, text):
                assert int(total) in owned
                assert int(total) - int(done) in pending
                seen.add(tab)
            for count in re.findall(r"n5 is receiving (\d+)", text):
                assert int(count) in pending
                seen.add("note")
    assert seen == {"ring", "overview", "note"}


def test_a_wrong_number_and_a_new_figure_are_faults() -> None:
    judge, panel = next(each for each in judged_panels("join") if each[1].startswith("Placement"))
    assert not any(judge.faults(panel))
    assert any(judge.faults(panel.replace("6 rooms", "7 rooms")))
    assert any(judge.faults(f"{panel}\n 12 requests/s"))
