"""Tests of the first step for a server that accepts connections but doesn't respond."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.polling.hangs import with_hang_advice
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.hang_step import with_hang_step
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.serf.adapter import SerfAdapter

A, B, STOPPED = NodeId("a"), NodeId("b"), NodeId("c")
SYMPTOM = Finding("no-spare", "", nodes=(A,))
OUTAGE = Finding("queries-refused", "", nodes=(A, STOPPED), next_step="resume a")


def advised(*findings: Finding) -> tuple[Finding, ...]:
    poll = Poll(
        0, 0, {}, findings=findings, failures={A: "timeout", B: "timeout", STOPPED: "refused"}
    )
    return with_hang_advice(poll).findings


def test_step_appears_once_before_the_remedy() -> None:
    symptom, outage = advised(SYMPTOM, OUTAGE)
    assert (symptom, outage) == (SYMPTOM, with_hang_step(OUTAGE, [A]))
    assert outage.steps[1:] == OUTAGE.steps


def test_every_hung_member_gets_the_step() -> None:
    other = Finding("copies-missing", "", nodes=(STOPPED,), also_down=(B,))
    assert advised(SYMPTOM, other) == (with_hang_step(SYMPTOM, [A]), with_hang_step(other, [B]))


def test_step_delays_no_rescue_of_data_and_changes_no_notice() -> None:
    findings = replace(OUTAGE, code="data-lost"), replace(SYMPTOM, alarm=False)
    assert advised(*findings) == findings


def test_dead_member_gets_the_step_if_its_adapter_reports_nothing() -> None:
    now = 1_700_000_000_000_000
    opinions = {A: PolledState(MemberState.DEAD), B: PolledState(MemberState.ALIVE)}
    rows = {B: PolledNode(B, opinions)}
    poll = Poll(now, 1, rows, {A: "no response"}, SerfAdapter.info, failures={A: "timeout"})
    (alarm,) = assess_health(fold(ClusterView(), PollDiffer(1).diff(poll)), now).alarms
    assert alarm.steps == with_hang_step(SYMPTOM, [A]).steps
