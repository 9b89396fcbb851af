"""Tests the totals that real and simulated workloads share."""

import pytest

from cluster.analysis.workload_ledger import WorkloadLedger
from cluster.config import SECOND
from cluster.facts.observer import WorkloadCounted
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.session import InteractiveSim
from cluster.values.fault_actions import parse_fault


def test_write_whose_read_failed_is_not_lost() -> None:
    ledger = WorkloadLedger(0)
    assert ledger.take_totals(SECOND, SECOND).lost == 0
    audit = ledger.record_audit(10, lost=["a"], unanswered=["b", "c"])
    totals = ledger.take_totals(2 * SECOND, SECOND)
    assert (totals.lost, totals.unanswered, totals.unreadable) == (1, 2, 3)
    assert (audit.lost, audit.unreadable) == (totals.lost, totals.unanswered)


@pytest.mark.slow
def test_simulated_workload_reports_the_outage_of_a_dead_master() -> None:
    simulation = InteractiveSim(Setup(1, 3, rooms=0, architecture="single", answers_per_s=10))
    world = simulation.world
    world.run(world.now + 6 * SECOND)
    simulation.apply_action(parse_fault("kill n1"))
    world.run(world.now + 6 * SECOND)
    payloads = [fact.payload for fact in simulation.take_facts()]
    totals = [payload for payload in payloads if isinstance(payload, WorkloadCounted)][-1]
    assert 5 * SECOND < totals.outage_us <= 6 * SECOND + SECOND // 5
    assert 0 < totals.answered < 0.5
