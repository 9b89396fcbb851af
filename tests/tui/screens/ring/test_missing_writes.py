"""Tests that the ring isn't green for replicas that reject writes or wait for hints."""

from __future__ import annotations

import pytest

from tests.tui.screens.overview.simulated import SimulatedCluster
from tests.tui.status.scenarios import SCENARIOS
from tui.scene import Scene
from tui.screens.panels.cluster_picture.summary import summarise_cluster
from tui.screens.panels.ring_state import ring_state
from tui.screens.ring.screen import paint


def green_partitions(scene: Scene) -> set[int]:
    return {index for index, arc in enumerate(summarise_cluster(scene).arcs) if arc.role == "band"}


@pytest.mark.parametrize(
    ("scenario", "full", "role"),
    [("one-disk-full", ["n3"], "warn"), ("four-disks-full", ["n1", "n2", "n3", "n4"], "bad")],
)
def test_only_partitions_without_a_full_disk_are_green(scenario, full, role) -> None:
    scene = Scene(*SCENARIOS[scenario]())
    summary, owned = summarise_cluster(scene), ring_state(scene).owned
    affected = set().union(*(owned[name] for name in full))
    assert green_partitions(scene) == set(range(len(summary.arcs))) - affected
    assert summary.status_role == role
    assert sum(entry.partitions for entry in summary.entries) == len(summary.arcs)


@pytest.mark.slow
def test_a_returned_node_is_green_only_after_it_has_received_its_hints() -> None:
    cluster = SimulatedCluster(answers_per_s=40).run("kill n3", 3, "slow n3 150ms", "start n3")
    has_waited = False
    for _ in range(80):
        cluster.advance(50_000)
        scene = cluster.scene
        depths = (depth for node in scene.view.nodes.values() for depth in node.hints)
        if any(depth.target == "n3" and depth.count for depth in depths):
            has_waited |= ring_state(scene).conditions["n3"] == "up"
            assert green_partitions(scene).isdisjoint(ring_state(scene).owned["n3"])
    assert has_waited
    assert len(green_partitions(cluster.run(8).scene)) == 64


@pytest.mark.slow
@pytest.mark.wording
def test_a_split_has_one_name_for_its_partitions_and_one_note_for_its_hints() -> None:
    scene = SimulatedCluster(answers_per_s=40).run(3, "split n3,n5", 1, "kill n1", 6).scene
    text = "\n".join(paint(scene, 120, 36).lines())
    assert text.count("need a fallback") == 2
    assert "below quorum" not in text
    assert "hints for 5 nodes" in text
    assert "more note" not in text
