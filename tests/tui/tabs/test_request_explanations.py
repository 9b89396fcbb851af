"""Tests of how the diagnosis sheet and the Messages tab explain a request."""

from __future__ import annotations

import pytest

from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import RequestRefused, SnapshotQuery
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from cluster.values.request_errors import error_remedy
from tests.support.world import World
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.scene import Scene
from tui.tabs.overview.diagnosis_panel import paint_diagnosis_sheet
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow


def test_sheet_gives_a_remedy_once() -> None:
    world = World(3)
    world.run(3)
    world.give(world.hosts["n1"], RequestRefused("keys", "bad key", b"%zz"))
    world.run(0.3)
    view = fold(ClusterView(), [world.call(node.name, SnapshotQuery()) for node in world.live()])
    scene = Scene(view, world.now)
    frame = paint_screen("overview", scene, 200, 36)
    paint_diagnosis_sheet(frame, scene)
    assert "".join(frame.lines()).count(error_remedy("bad key")) == 1


def test_long_key_does_not_displace_the_outcome_from_the_summary() -> None:
    cluster = SimulatedCluster(nodes=3, background_writes=False)
    cluster.send(ManualRequest(1, KeyRequest("put", "x" * 200, "tea", NodeId("n1"))))
    scene = cluster.run(1).scene
    for size in ((40, 12), (60, 16), (80, 24)):
        text = "".join(paint_screen("messages", scene, *size).lines())
        assert "was saved" in text.partition("Summary")[2]
