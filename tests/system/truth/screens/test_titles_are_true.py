"""Compares the title of a failure detection on the Messages tab with the simulator's network."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.system.truth.judges.number_checks import WatchedCluster
from tui.tabs.registry import paint_screen


@pytest.mark.slow
@pytest.mark.parametrize(
    ("steps", "subject"), [(("isolate n3", 5), "n3"), (("isolate n3", 7, "pause n2", 5), "n2")]
)
def test_only_a_node_behind_a_cut_link_is_across_the_split(steps: tuple, subject: str) -> None:
    cluster = WatchedCluster(5, partitions=8, profile="interactive").run(*steps)
    selection = cluster.scene.trace_selection
    detection = selection.kept.detection
    assert detection.about == subject
    scene = replace(cluster.scene, trace_selection=replace(selection, trace=detection))
    (title,) = (
        line for line in paint_screen("messages", scene, 120, 36).lines() if "Sequence" in line
    )
    assert (f"{subject} across the split" in title) == cluster.tap.world.network.is_cut(
        "n1", subject
    )
