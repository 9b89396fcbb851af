"""Compares the rows of the Events tab with the injected faults and with the nodes' own states."""

from __future__ import annotations

import re

import pytest

from tests.system.truth.judges.number_checks import WatchedCluster
from tests.system.truth.runs.delivery import StreamedCluster
from tui.panels.events.rows import merged_event_rows
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

DEMO = {"partitions": 8, "profile": "interactive"}


def events_tab(cluster: StreamedCluster) -> str:
    return "\n".join(paint_screen("events", cluster.scene, 120, 36).lines())


def assert_names_all_or_none(text: str, nodes: set[str]) -> None:
    assert set(re.findall(r"n\d+", text)) in (nodes, set()), text
    assert re.findall(r"(\d+) nodes", text) in ([str(len(nodes))], []), text


def test_row_of_hints_omits_no_holder() -> None:
    cluster = WatchedCluster(9, seed=2, answers_per_s=60, profile="interactive").run("kill n5", 1)
    holders = {name for name, node in cluster.running.items() if node.hints.count_for_target("n5")}
    (row,) = (row for row in merged_event_rows(cluster.scene) if row.kind == "hints.stored")
    assert {line.node for line in row.lines} < holders
    for text in row.texts:
        assert_names_all_or_none(text.replace("for n5", ""), holders)


@pytest.mark.parametrize(("latest_lines", "lines_per_kind"), [(2, 2), (2, 32), (200, 32)])
def test_row_of_a_trimmed_log_omits_no_node(
    latest_lines: int, lines_per_kind: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cluster.observe.fold.event_retention.EVENTS_MAX", latest_lines)
    monkeypatch.setattr("cluster.observe.fold.event_retention._ALIKE_MAX", lines_per_kind)
    cluster = WatchedCluster(5, **DEMO).run("kill n5", 2)
    suspecting = {
        name
        for name in cluster.running
        if any(of.get("n5") == "suspect" for _, of in cluster.tap.changes(name, "opinions"))
    }
    (nodes,) = re.findall(r"◐ (.*) suspect n5", events_tab(cluster))
    assert_names_all_or_none(nodes, suspecting)
    assert ("n1" in nodes) == (lines_per_kind >= len(suspecting))


@pytest.mark.parametrize(("actions_max", "has_ended_fault"), [(100, True), (1, False)])
def test_faults_outlast_the_other_lines(
    actions_max: int, has_ended_fault: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cluster.observe.fold.event_retention.EVENTS_MAX", 10)
    monkeypatch.setattr("cluster.observe.fold.event_retention._ACTIONS_MAX", actions_max)
    cluster = WatchedCluster(4, **DEMO)
    cluster.run("kill n2", 1, "start n2", 2, "slow n4 500ms", 3, "cut n1 n2", 4)
    assert {fault.kind for fault in cluster.tap.faults} == {"delay", "cut"}
    text = events_tab(cluster)
    assert "n4's packets are being delayed" in text
    assert "n1 was cut off from n2" in text
    assert ("n2 was killed" in text) == has_ended_fault
    assert re.search(r"Suspect .*\n.*(suspicions|suspects?) ", text)
