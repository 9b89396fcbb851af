"""Tests that the ring isn't green for replicas that reject writes or wait for hints."""

from __future__ import annotations

from itertools import pairwise

import pytest

from cluster.observe.health.findings import health_findings
from tests.cluster.observe.scenarios import SCENARIOS
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tests.tui.tabs.ring.nodes import running_nodes
from tui.explain.ring_state import ring_state
from tui.panels.ring.summary import summarise_cluster
from tui.scene import Scene
from tui.tabs.ring.screen import paint


def green_partitions(scene: Scene) -> set[int]:
    return {index for index, arc in enumerate(summarise_cluster(scene).arcs) if arc.role == "band"}


@pytest.mark.slow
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
@pytest.mark.long
def test_a_returned_node_is_green_only_after_it_has_received_its_hints() -> None:
    cluster = SimulatedCluster(answers_per_s=40).run("slow n3 150ms", "kill n3", 3, "start n3")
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
def test_a_split_has_one_name_for_its_partitions_and_one_note_for_its_hints() -> None:
    scene = SimulatedCluster(answers_per_s=40).run(3, "split n3,n5", 1, "kill n1", 6).scene
    text = "\n".join(paint(scene, 120, 36).lines())
    assert text.count("need a fallback") == 2
    assert "below quorum" not in text
    assert "hints for 5 nodes" in text
    assert "more note" not in text


def ring_and_banner(cluster: SimulatedCluster, frames: int) -> list[tuple[frozenset[int], bool]]:
    """Return the green partitions of some frames, and whether the verdict promises all replicas."""
    seen = []
    for _ in range(frames):
        cluster.advance(250_000)
        codes = {finding.code for finding in health_findings(cluster.view, cluster.now)}
        seen.append((frozenset(green_partitions(cluster.scene)), "replicas-available" in codes))
    return seen


@pytest.mark.slow
def test_promptly_delivered_hints_colour_nothing() -> None:
    cluster = SimulatedCluster(answers_per_s=20).run("cut n1 n2")
    assert set(ring_and_banner(cluster, 16)) == {(frozenset(range(64)), True)}
    assert any(sample.hints for sample in cluster.view.history)


@pytest.mark.slow
def test_lasting_backlog_marks_its_node_until_the_hints_are_delivered() -> None:
    cluster = SimulatedCluster(answers_per_s=20, partitions=8)
    cluster.run("cut n3 n4", "kill n3", 2, "start n3", 2)
    nodes = {node.name: node for node in running_nodes(cluster)}
    assert nodes["n4"].hints.count_for_target("n3")
    others = frozenset(p for p, names in enumerate(nodes["n3"].placement.ring.owners) if "n3" not in names)  # fmt: skip
    assert set(ring_and_banner(cluster, 12)) == {(others, False)}
    cluster.run("heal", 3)
    assert ring_and_banner(cluster, 1) == [(frozenset(range(8)), True)]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 7))
def test_constant_packet_loss_keeps_the_colours_steady(seed: int) -> None:
    cluster = SimulatedCluster(seed=seed, answers_per_s=40).run("lose 20%", 6)
    seen = ring_and_banner(cluster, 40)
    assert sum(before != after for before, after in pairwise(seen)) <= 2
    assert not any(is_promised and len(green) < 64 for green, is_promised in seen)
