"""Tests that the ring of an external system isn't green while that system rejects requests."""

from __future__ import annotations

import pytest

from tests.system.truth.runs.adapter_views import ADAPTER_VIEWS
from tui.draw.frame import Frame, style_by_id
from tui.draw.panel import Box
from tui.panels.external.picture import paint_cluster_panel
from tui.scene import Scene

SYSTEMS = ("redis", "etcd", "cassandra", "couchdb", "rabbitmq")
QUICK = ("rabbitmq/alarms", "redis/master_rejects_writes/aof")


@pytest.mark.slow
@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=() if name in QUICK else (pytest.mark.slow, pytest.mark.sweep))
        for name in ADAPTER_VIEWS
        if name.startswith(SYSTEMS)
    ],
)
def test_border_is_not_green_while_writes_are_rejected(name: str) -> None:
    checked = 0
    for view, now in ADAPTER_VIEWS[name]():
        if not any(each.alarm and each.code == "writes-refused" for each in view.adapter_findings):
            continue
        frame = Frame(60, 24)
        paint_cluster_panel(frame, Scene(view, now), Box(0, 0, 60, 24))
        status, legend = ({style_by_id(ink).fg for ink in frame.inks[y]} for y in (0, -1))
        assert "good" not in status, frame.lines()[0]
        # A green part of a band needs a red part that shows where the writes fail.
        has_band = any(node.ring is not None and node.ring.slots for node in view.nodes.values())
        if has_band or view.observed.rings:
            first_swatch = style_by_id(frame.inks[-1][2]).fg
            assert first_swatch != "band" or "bad" in legend, frame.lines()[-1]
        checked += 1
    assert checked or name not in QUICK
