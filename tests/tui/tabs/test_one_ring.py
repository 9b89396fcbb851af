"""Every tab of a masterless cluster draws the Overview's ring, and other clusters draw their nodes."""

from __future__ import annotations

import re
from functools import cache, partial

import pytest
from msgspec.structs import replace

from cluster.protocol.messages import PutRequest
from cluster.protocol.store.ring import partition_of
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.panels.ring import cluster_panel as panel
from tui.panels.ring.description import describe_cluster
from tui.scene import Scene
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow


@cache
def split_scene() -> Scene:
    return SimulatedCluster(partitions=8).run("split n1,n2", 4).scene


@pytest.mark.parametrize("tab", ["overview", "ring", "messages", "recovery", "rooms"])
@pytest.mark.parametrize("host", [{}, {"surface": "web page"}, {"surface": "slide"}])
def test_no_tab_draws_the_circle_of_nodes(tab, host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(panel, "draw_cluster", lambda *_: pytest.fail("the circle was drawn"))
    for size in (44, 26), (74, 26), (120, 36), (200, 55):
        frame = paint_screen(tab, replace(split_scene(), **host), *size)
    assert "⣿" in "".join(frame.lines())


@pytest.mark.parametrize("width", [36, 44, 55, 56, 70, 79])
def test_a_narrow_page_has_the_ring_or_the_lifelines(width: int) -> None:
    frame = paint_screen("overview", replace(split_scene(), surface="web page"), width, 26)
    assert re.search("⣿|├ 4 ", "".join(frame.lines()))


def test_messages_marks_the_partition_of_a_key_that_its_trace_cuts() -> None:
    cluster, key = SimulatedCluster(background_writes=False), b"session/" * 30
    world = cluster.session.simulation.world
    world.after(0, partial(world.ask, "n1", PutRequest(key, b"v", trace=True), lambda _: None))
    text = "".join(paint_screen("messages", cluster.run(2).scene, 200, 55).lines())
    assert set(re.findall(r"◆ (\d+) ", text)) == {str(partition_of(key, 64))}


def test_a_cut_link_to_the_master_has_no_line_during_a_split() -> None:
    cluster = SimulatedCluster(architecture="single").run("cut n1 n2", "split n5", 5)
    assert describe_cluster(cluster.scene).links == (("n3", "n1"), ("n4", "n1"))
