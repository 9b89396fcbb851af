"""Tests that a node's figures reach the view from both kinds of report."""

from __future__ import annotations

import pytest

from cluster.facts.node import MetricsReported
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import SnapshotQuery
from cluster.values.figures import NO_FIGURES
from tests.support.world import World


@pytest.mark.slow
def test_snapshot_and_periodic_report_give_the_view_the_same_figures() -> None:
    world = World(3)
    world.run(5)
    snapshot = world.call("n1", SnapshotQuery())
    metrics_reports = [fact for fact in world.facts if isinstance(fact.payload, MetricsReported)]
    from_snapshot = fold(ClusterView(), [snapshot]).nodes["n1"].figures
    from_pulses = fold(ClusterView(), metrics_reports).nodes["n1"].figures
    assert from_snapshot == from_pulses != NO_FIGURES
