"""Tests that no kind of cluster picture is green over a replica that lacks data."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.values.observer.evidence import Evidence, Replica, Requirement
from tests.tui.observed_cluster import ObservedCluster
from tests.tui.tabs.ring_scenes import redis
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.explain.ring_state import ring_state
from tui.panels.external.picture import paint_cluster_panel
from tui.panels.ring.summary import summarise_cluster
from tui.scene import Scene


def polled(*, has_rings):
    cluster = ObservedCluster()
    cluster.fields = {}
    if not has_rings:
        cluster.rings = {}
    cluster.poll(4)
    return cluster.scene()


def with_replica(scene, replica):
    names = tuple(scene.view.nodes)
    evidence = Evidence(names, (Requirement("data", "orders", names, replicas=(replica,)),))
    observed = replace(scene.view.observed, evidence=evidence)
    return Scene(replace(scene.view, observed=observed), scene.now)


@pytest.mark.parametrize("kind", ["slots", "named ring", "no ring"])
@pytest.mark.parametrize("state", ["current", "behind", "diverged"])
def test_picture_has_a_check_mark_only_if_every_replica_is_current(kind, state):
    scene = redis() if kind == "slots" else polled(has_rings=kind == "named ring")
    scene = with_replica(scene, Replica(max(scene.view.nodes), "follower", state))
    frame = Frame(70, 30)
    paint_cluster_panel(frame, scene, Box(0, 0, 70, 30))
    title, *picture, legend = frame.lines()
    is_current = state == "current"
    assert ("✓" in title) == is_current
    assert "".join(picture).count("◐") == (0 if is_current else 1)
    assert ("outdated" in legend) == (not is_current and kind != "no ring")


def test_only_the_slots_of_the_outdated_node_are_amber():
    healthy = redis()
    for name, owned in ring_state(healthy).owned.items():
        arcs = summarise_cluster(with_replica(healthy, Replica(name, "follower", "behind"))).arcs
        assert {index for index, arc in enumerate(arcs) if arc.role == "warn"} == owned


def test_a_dead_replica_and_an_outdated_replica_add_up_in_the_status():
    ring = ring_state(redis()).table
    dead, outdated = (ring.members[ring.owners[index][1]] for index in (0, -1))
    scene = with_replica(redis(dead), Replica(outdated, "follower", "behind"))
    assert summarise_cluster(scene).status == summarise_cluster(redis(dead, outdated)).status
