"""Tests of the health checks and the health summary for the architectures that have a master."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.facts.observer import WorkloadCounted
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import cluster_state
from cluster.observe.view.model import ClusterView
from cluster.sim.faults import TimedFault
from tests.cluster.observe import mastered
from tests.system.truth.runs.run import Run, setup_of
from tui.explain.checks import NO_WRITE_LOST, check_guarantees
from tui.explain.forecast import upcoming_events
from tui.scene import Scene
from tui.tabs.registry import paint_screen


def scene_after(facts):
    view = fold(ClusterView(), facts)
    return Scene(view, view.at)


@pytest.mark.slow
def test_check_fails_while_no_master_serves_although_all_replicas_are_up():
    scene = scene_after(mastered.majority_death())
    assert [claim.mark for claim in check_guarantees(scene)].count("no") == 1
    assert cluster_state(scene.view, scene.now) == "UNAVAILABLE"


@pytest.mark.slow
def test_clean_sample_does_not_hide_discarded_writes():
    scene = scene_after(mastered.two_masters())
    load = WorkloadCounted(900, 0, 0, 0, 200, 1_000_000, 10, 10)
    scene = replace(scene, view=replace(scene.view, load=load))
    assert NO_WRITE_LOST not in "".join(paint_screen("recovery", scene, 120, 36).lines())


@pytest.mark.slow
def test_cluster_with_a_master_announces_no_ring_change():
    scene = scene_after(mastered.majority_death())
    assert all(forecast.stage != "rebuilt" for forecast in upcoming_events(scene))


@pytest.mark.slow
def test_cluster_is_healthy_once_it_has_recovered_under_a_new_master():
    setup = replace(setup_of(0), architecture="majority", nodes=5, duration_us=3 * SECOND)
    *_, scene = Run(setup, (TimedFault(1, "partition", 0, 0, "n1", ("n2",)),)).scenes()
    assert len({term.node for term in scene.view.masters.terms}) > 1
    assert cluster_state(scene.view, scene.now) == "HEALTHY"
