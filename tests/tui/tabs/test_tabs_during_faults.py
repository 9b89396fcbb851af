"""Tests that the tabs' figures and captions agree with the fault that the banner reports."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.details.key_copies import key_copies
from cluster.observe.view.series import node_series, operations_per_second
from cluster.values.members import NodeId
from tests.tui.tabs.overview.simulated import SimulatedCluster

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("columns", [20, 50, 100])
def test_only_a_silent_node_has_gaps_in_a_short_sparkline(columns):
    cluster = SimulatedCluster().run("kill n4", 2)
    series = {
        name: node_series(node, cluster.now, columns, operations_per_second, 5 * SECOND)
        for name, node in cluster.view.nodes.items()
    }
    assert set(series.pop(NodeId("n4"))[-columns // 4 :]) == {None}
    for values in series.values():
        assert None not in values[columns // 10 :]


def test_caption_names_a_hint_for_a_node_whose_copy_is_unknown():
    cluster = SimulatedCluster().run("kill n4", 7)
    followed = cluster.view.followed
    observed = {name: copy for name, copy in followed.copies.items() if name != "n4"}
    view = replace(cluster.view, followed=replace(followed, copies=observed))
    copies = key_copies(view, followed.key, cluster.now)
    (keeper,) = (copy.node for copy in copies.nodes.values() if copy.hints_for)
    assert copies.nodes[NodeId("n4")].state == "unknown"
    assert copies.caption.text.endswith(f" {keeper} keeps it as a hint.")
