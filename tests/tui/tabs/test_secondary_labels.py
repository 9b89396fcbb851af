"""Tests that secondary labels and figures don't contradict the state of a simulated cluster."""

from __future__ import annotations

from functools import cache

import pytest
from msgspec.structs import replace

from cluster.config import MS
from cluster.observe.details.key_copies import NodeCopy
from cluster.values.members import NodeId
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.panels.cards.values import stored_value
from tui.panels.messages.node_traffic import paint_traffic_panel
from tui.scene import Scene
from tui.tabs.node import screen as node
from tui.tabs.overview import screen as overview
from tui.tabs.recovery import screen as recovery

N1 = NodeId("n1")


def text(frame: Frame) -> str:
    return "\n".join(frame.lines())


@cache
def drained() -> Scene:
    return SimulatedCluster(answers_per_s=10).run("drain n1", 4).scene


@pytest.mark.slow
def test_drained_node_is_not_called_removed() -> None:
    shown = text(overview.paint(drained(), 120, 36))
    assert "n1 drained ─╮" in shown
    assert "removed" not in shown


@pytest.mark.slow
def test_short_event_gives_the_outcome_of_a_drain() -> None:
    assert "n1 finished draining" in text(overview.paint(drained(), 120, 36))


@pytest.mark.slow
def test_simulated_node_shows_no_bytes() -> None:
    traffic = Frame(120, 12)
    paint_traffic_panel(traffic, drained(), Box(0, 0, 120, 12))
    shown = text(traffic) + text(node.paint(replace(drained(), selected=N1), 120, 36))
    assert shown.count("messages/s") == 2
    assert "kB" not in shown


@pytest.mark.slow
def test_clients_panel_has_no_acks_only_after_a_wait() -> None:
    assert "no acks" not in text(recovery.paint(drained(), 200, 55))
    paused = SimulatedCluster(answers_per_s=10).run("pause n1", 2, "resume n1", 2)
    assert "no acks" in text(recovery.paint(paused.scene, 200, 55))


@pytest.mark.slow
def test_latency_figure_stays_while_its_chart_shows_an_idle_second() -> None:
    cluster = SimulatedCluster(answers_per_s=3)
    seen = set()
    for _ in range(20):
        cluster.advance(400 * MS)
        lines = node.paint(replace(cluster.scene, selected=N1), 80, 24).lines()
        (row,) = [line for line in lines if line.startswith("│ p99 ms")]
        chart, figure = row.split()[3:5]
        seen.add((chart.endswith("╌"), figure == "–"))
    assert seen == {(True, False), (False, False)}


def test_old_copy_with_a_hint_is_called_an_old_hint() -> None:
    copy = NodeCopy(N1, "outdated", ("tea",), hints_for=(NodeId("n2"),), label="outdated")
    assert stored_value(copy).notes[0] == "old hint"
    assert stored_value(replace(copy, is_replica=True)).notes == ("outdated",)
