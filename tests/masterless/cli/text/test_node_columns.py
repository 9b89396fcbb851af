"""Tests of the columns about each node's process and disk in `status`."""

from __future__ import annotations

import re

import pytest

from cluster.config import SECOND
from cluster.version import VERSION
from masterless.cli.text.status import table_lines
from masterless.cli.text.status_report import build_status
from tests.system.truth.runs.delivery import StreamedCluster
from tests.tui.observed_cluster import NAMES, ObservedCluster

pytestmark = pytest.mark.slow


def headings(lines: list[str]) -> list[str]:
    return re.split(r" {2,}", lines[0])


def test_figures_are_those_of_the_nodes() -> None:
    cluster = StreamedCluster(3, background_writes=False)
    cluster.run("kill n2", 1, "start n2", 1, "kill n2", 1, "start n2")
    started_at = cluster.now
    cluster.run(3, "kill n3", 1)
    report = build_status(cluster.view, cluster.now)
    first, restarted, dead = report.nodes
    assert [node.restarts for node in report.nodes] == [0, 2, 0]
    assert restarted.uptime_s == pytest.approx((cluster.now - started_at) / SECOND, abs=0.1)
    assert (first.version, first.data_bytes, dead.uptime_s) == (VERSION, None, None)

    wide = table_lines(report)
    assert headings(wide)[:6] == ["node", "state", "address", "version", "uptime", "restarts"]
    assert wide[2].split()[2:6] == [restarted.window, VERSION, "4s", "2"]
    narrow = table_lines(report, 64)
    assert headings(narrow)[2:5] == ["uptime", "restarts", "share"]
    assert narrow[2].startswith("n2")
    assert max(map(len, narrow)) <= 64


def test_external_node_has_only_the_figures_that_it_reports() -> None:
    cluster = ObservedCluster()
    cluster.overrides[NAMES[0]] = {"version": "7.2", "started_at": cluster.at - 60 * SECOND}
    cluster.poll(8)
    report = build_status(cluster.view, cluster.at)
    first, second, *_ = report.nodes
    assert (first.version, first.uptime_s, first.restarts) == ("7.2", 64, None)
    assert (second.version, second.uptime_s, second.restarts) == (None, None, None)
    assert headings(table_lines(report))[2:5] == ["version", "uptime", "seen by"]
