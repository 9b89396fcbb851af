"""Tests of what the dashboard shows for external nodes that are polled slowly or not at all."""

from __future__ import annotations

import pytest

from cluster.observe.details.metrics import throughput_curves
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import health_findings
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.state.rates import complete_slots, current_rate
from cluster.observe.view.model import ClusterView
from cluster.observe.view.series import fill_gaps, node_series, operations_per_second
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import OUT_OF_REACH, Finding
from cluster.values.snapshot import EngineInfo
from masterless.adapters.redis.adapter import RedisAdapter
from tui.scene import Scene
from tui.tabs.metrics.plot_contents import build_charts

POLL_US = 450_000
NAMES = [NodeId(name) for name in ("r1", "r2", "r3")]
OPINIONS = dict.fromkeys(NAMES, PolledState(MemberState.ALIVE))
ENGINE = EngineInfo("Redis", POLL_US, ("operations",), traits=RedisAdapter.info.traits)


def poll_in_turns(polls: int, reported: tuple[Finding, ...] = ()) -> ClusterView:
    """Poll one node at a time. Each node serves 20 operations per second."""
    differ, view = PollDiffer(1), ClusterView()
    for number in range(polls):
        name = NAMES[number % len(NAMES)]
        rows = {name: PolledNode(name, OPINIONS, operations_per_s=20.0)}
        poll = Poll(100_000_000 + number * POLL_US, POLL_US, rows, {}, ENGINE, reported)
        view = fold(view, differ.diff(poll))
    return view


@pytest.mark.slow
@pytest.mark.parametrize("columns", [30, 60, 110, 220])
def test_charts_have_no_gaps_between_turns(columns: int) -> None:
    view = poll_in_turns(160)
    # Skip the first chart columns, which can be earlier than a node's first sample.
    start = columns // 10
    span = complete_slots(view.at, columns, 60_000_000 // columns)
    assert set(throughput_curves(view, view.at, span)[0].values[start:]) == {60.0}
    for node in view.nodes.values():
        assert set(node_series(node, view.at, columns, operations_per_second)[start:]) == {20.0}


def test_an_external_system_has_charts_only_of_what_it_reports() -> None:
    view = poll_in_turns(30)
    requests, substitute, _ = build_charts(Scene(view, view.at)).values()
    assert [line.role for line in requests.lines] == ["good"]
    assert {line.values[-1] for line in substitute.lines} == {len(NAMES), 0}


def test_last_sample_is_recent_until_the_next_one_is_overdue() -> None:
    node = poll_in_turns(9).nodes[NAMES[0]]
    last = node.samples[-1]
    assert current_rate([node], last.at + 2_300_000, operations_per_second) == 20
    assert current_rate([node], last.at + 5_000_000, operations_per_second) is None


def test_longer_gap_is_not_filled() -> None:
    series = [None, 1.0, None, None, 2.0, None, None, None, 3.0, None]
    assert fill_gaps(series, 2) == [None, 1.0, 1.0, 1.0, 2.0, None, None, None, 3.0, 3.0]


def test_large_cluster_does_not_ask_for_more_addresses() -> None:
    notice = Finding(OUT_OF_REACH, "too large", "", alarm=False, subcode="large-cluster")
    view = poll_in_turns(1, (notice,))
    silent = [
        finding for finding in health_findings(view, view.at) if finding.code == "node-silent"
    ]
    assert [finding.subcode for finding in silent] == ["large-cluster"]
