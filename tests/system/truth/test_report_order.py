"""Each node reports over its own connection, so an outcome must not depend on which report is first."""

from __future__ import annotations

from functools import cache

import pytest

from cluster.config import MS
from cluster.facts.envelope import Fact
from cluster.facts.node import FaultHealed, FaultInjected
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.view.model import LAB, ClusterView
from tests.tui.tabs.overview.simulated import SimulatedCluster

REPAIRS = {"kill": "start", "pause": "resume"}


class RecordedCluster(SimulatedCluster):
    def __init__(self, seed: int) -> None:
        self.facts: list[Fact] = []
        super().__init__(seed=seed, profile="interactive", partitions=8, answers_per_s=20)

    def observed(self, fact: Fact) -> None:
        self.facts.append(fact)


@cache
def reports_of_outage(fault: str, outage_ms: int, seed: int = 1) -> list[Fact]:
    cluster = RecordedCluster(seed).run(f"{fault} n4")
    cluster.advance(outage_ms * MS)
    return cluster.run(f"{REPAIRS[fault]} n4", 5).facts


def view_with_delay(facts: list[Fact], reporter: str, delay_ms: int) -> ClusterView:
    def arrival(fact: Fact) -> int:
        return fact.at + (delay_ms * MS if fact.node == reporter else 0)

    return fold(ClusterView(), sorted(facts, key=arrival))


def leading_code(view: ClusterView, now: int) -> str:
    return brief_verdict(view, now, 110).spans[0].finding.code


@pytest.mark.slow
@pytest.mark.parametrize("reporter", ["n2", "n4"])
@pytest.mark.parametrize(
    ("outage_ms", "last_stage"), [(100, "silent"), (400, "suspected"), (1_500, "dead")]
)
def test_restart_is_a_recovery(outage_ms: int, last_stage: str, reporter: str) -> None:
    facts = reports_of_outage("kill", outage_ms)
    view = view_with_delay(facts, reporter, 150)
    (incident,) = view.incidents
    assert [stage.name for stage in incident.stages[:3] if stage.began][-1] == last_stage
    assert incident.restarted
    assert not incident.false_alarm
    assert incident.stage("trees clean").ended
    assert leading_code(view, facts[-1].at) == "node-recovered"


@pytest.mark.slow
@pytest.mark.parametrize("reporter", ["n1", "n2", "n3", "n4", "n5"])
@pytest.mark.parametrize("outage_ms", [320, 400])
def test_short_pause_is_one_false_alarm(outage_ms: int, reporter: str) -> None:
    facts = reports_of_outage("pause", outage_ms)
    view = view_with_delay(facts, reporter, 150)
    (incident,) = view.incidents
    assert not incident.restarted
    assert incident.ended - incident.began >= outage_ms * MS
    assert leading_code(view, facts[-1].at) == "false-alarm"


def inspected_outcomes(facts: list[Fact], reporter: str, delay_ms: int) -> list[object]:
    """Return what an observer concludes if nothing announces the faults."""
    own = (fact for fact in facts if fact.node != LAB)
    reports = [fact for fact in own if not isinstance(fact.payload, FaultInjected | FaultHealed)]
    incidents = view_with_delay(reports, reporter, delay_ms).incidents
    return [(i.subjects, i.restarted, bool(i.ended), i.stage("returned").count) for i in incidents]


@pytest.mark.slow
def test_inspected_restart_has_an_incident_if_the_peers_report_last() -> None:
    facts = reports_of_outage("kill", 400)
    assert len(inspected_outcomes(facts, "n4", -450)) == 1


@pytest.mark.slow
def test_inspected_split_counts_the_same_hints_in_any_order() -> None:
    facts = RecordedCluster(1).run("split n4,n5", 6, "heal", 7).facts
    ordered = inspected_outcomes(facts, "", 0)
    for reporter in ("n1", "n2", "n3", "n4", "n5"):
        assert inspected_outcomes(facts, reporter, 150) == ordered
