"""The Overview's bars, key row and Ownership table agree with the simulated nodes' rings."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.protocol.inputs import ForgetCommand
from tests.system.truth.judges.number_checks import WatchedCluster
from tests.system.truth.judges.owner_checks import (
    bar_faults,
    key_row_faults,
    panel_text,
    table_faults,
    true_ownership,
)
from tui.tabs.registry import paint_screen

SIZES = (80, 24), (120, 36), (170, 16), (95, 55)
SIZES_WITH_TABLE = (160, 45), (200, 55)
FORGET = ForgetCommand(("n4",))
STORIES = {
    "death and forget": [("kill n4", 3), (FORGET, 3), (8,)],
    "join and drain": [("add", 3), (8,), ("drain n2", 3), (8,)],
    "removal and return": [("kill n3", 3), (20,), (8,), ("start n3", 3)],
    "split": [("split n1,n2", 6), (24,)],
}


def assert_story_is_true(story: str, nodes: int, **options: int) -> None:
    cluster = WatchedCluster(nodes, rooms=0, answers_per_s=0, profile="interactive", **options)
    cluster.run(5)
    before = true_ownership(cluster)
    for steps in [(), *STORIES[story]]:
        if (story, steps) != ("join and drain", (8,)):  # That move stays until the next command.
            before = true_ownership(cluster)
        if steps[:1] == (FORGET,):
            cluster.tap.world.ask("n1", FORGET, lambda _response: None)
        faults_and_waits = [step for step in steps if step is not FORGET]
        scene = replace(cluster.run(*faults_and_waits).scene, colour=False)
        if story == "split":  # Each side removes the other, which isn't shown as a move.
            before = true_ownership(cluster)
        for size in (*SIZES, *SIZES_WITH_TABLE):
            frame = paint_screen("overview", scene, *size)
            ring = panel_text(frame, "2 Ring")
            faults = [*bar_faults(cluster, ring, before), *key_row_faults(cluster, ring)]
            if size in SIZES_WITH_TABLE:
                faults += table_faults(cluster, panel_text(frame, "Ownership"))
            assert not faults, f"{steps} at {size}: {faults}\n{ring}"


@pytest.mark.slow
@pytest.mark.parametrize("story", STORIES)
def test_bars_and_rows_are_true(story: str) -> None:
    assert_story_is_true(story, 5, partitions=64)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("story", STORIES)
@pytest.mark.parametrize(("nodes", "partitions", "replicas"), [(12, 64, 3), (7, 16, 5)])
def test_bars_and_rows_of_other_clusters_are_true(story, nodes, partitions, replicas) -> None:
    assert_story_is_true(story, nodes, partitions=partitions, replicas=replicas)


@pytest.mark.slow
def test_the_judges_reject_a_picture_of_an_earlier_ring() -> None:
    cluster = WatchedCluster(5, rooms=0, answers_per_s=0, partitions=64).run(5)
    frame = paint_screen("overview", replace(cluster.scene, colour=False), 160, 45)
    ring = panel_text(frame, "2 Ring")
    cluster.run("drain n4", 3)
    assert any(bar_faults(cluster, ring, true_ownership(cluster)))
    assert any(key_row_faults(cluster, ring))
    assert any(table_faults(cluster, panel_text(frame, "Ownership")))
