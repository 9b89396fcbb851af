"""Tests of alarm codes, their descriptions and their order."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from cluster.observe.health.findings import alarms
from cluster.observe.health.verdict import verdict
from cluster.observe.polling.poll import Poll
from cluster.observe.sources.sanitize import sanitize_poll
from cluster.observe.wording.finding_text import describe_finding
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from tests.tui.story import QUIET, view_at


def test_unknown_code_from_a_later_release_is_sorted_last() -> None:
    later: Any = "too-still"
    reported = (Finding(later, "n1 is too still", ""), Finding("no-spare", "n2 is away", ""))
    found = alarms(replace(view_at(QUIET), adapter_findings=reported), QUIET)
    assert [alarm.code for alarm in found] == ["no-spare", "too-still"]


def test_reasons_name_all_nodes_and_the_whole_cause() -> None:
    view = view_at(QUIET)
    names = tuple(view.nodes)
    apart = {name: replace(view.nodes[name], disk_error_at=QUIET, refusal="full") for name in names}
    (alarm,) = alarms(replace(view, nodes=apart), QUIET)
    assert alarm.code == "writes-refused"
    assert all(name in describe_finding(alarm) for name in names)
    why = "; ".join(f"start r{number}.example.org with its data" for number in range(100))
    poll = sanitize_poll(
        Poll(0, 0, {}, findings=(Finding("queries-refused", "Every query is refused", why),))
    )
    (alarm, *_) = alarms(replace(view, adapter_findings=poll.findings), QUIET)
    assert describe_finding(alarm) == f"Every query is refused: {why}"


def test_new_disks_are_an_alarm_only_if_keys_may_be_lost() -> None:
    view = view_at(QUIET)
    new = NodeId("n3"), NodeId("n4")
    node_views = {**view.nodes, "n1": replace(view.nodes[NodeId("n1")], new_disks=new)}
    assert not alarms(replace(view, nodes=node_views), QUIET), "they are filled again by others"
    founded = {name: replace(node, unproven=64) for name, node in view.nodes.items()}
    assert not alarms(replace(view, nodes=founded), QUIET), "a new cluster has lost nothing"
    node_views["n3"] = replace(view.nodes[NodeId("n3")], unproven=12)
    lost = replace(view, nodes=node_views)
    (alarm,) = alarms(lost, QUIET)
    assert (alarm.code, alarm.nodes) == ("data-lost", new)
    assert verdict(lost, QUIET).spans[0].finding == alarm
