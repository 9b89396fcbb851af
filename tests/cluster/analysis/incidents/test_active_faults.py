"""Tests of how incident tracking decides which injected faults are still active on a node."""

from __future__ import annotations

from cluster.analysis.incidents.log import IncidentLog, update_incident_log
from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import FaultHealed, FaultInjected, ProbeMissed
from cluster.observe.view.model import LAB
from cluster.values.faults import FaultKind
from cluster.values.members import NodeId
from tests.tui.story import N4, START

N1, N2 = NodeId("n1"), NodeId("n2")


def test_corrupted_record_is_not_treated_as_an_active_fault() -> None:
    # No event reports the end of a corruption. If corruption counted as an active fault, the node's
    # recovery would never be reported as complete.
    def log_after(kind: FaultKind) -> IncidentLog:
        fault = FaultInjected(kind, N4)
        return update_incident_log(IncidentLog(), Fact(LAB, 1, 1, START, START, fault))

    assert log_after("rot").cluster.fault_on(N4) is None
    assert log_after("isolate").cluster.fault_on(N4) is not None


def cuts_after(*events: tuple[NodeId, int, Payload]) -> list[tuple[NodeId, tuple[NodeId, ...]]]:
    """Return the active cuts after events, each of which has its reporter and that node's epoch."""
    log = IncidentLog()
    for number, (reporter, epoch, payload) in enumerate(events):
        log = update_incident_log(log, Fact(reporter, epoch, number, START, START, payload))
    return [(cut.subject, cut.peers) for cut in log.cluster.cuts]


def test_heal_of_one_cut_keeps_the_other_cuts_of_its_node() -> None:
    cuts = [(LAB, 1, FaultInjected("cut", N4, (peer,))) for peer in (N1, N2)]
    assert cuts_after(*cuts, (LAB, 1, FaultHealed("cut", N4, (N1,)))) == [(N4, (N2,))]


def test_node_can_heal_a_part_of_the_cut_that_it_reported() -> None:
    cut, heal = FaultInjected("cut", N4, (N1, N2)), FaultHealed("cut", N4, (N1,))
    assert cuts_after((N4, 1, cut), (N4, 1, heal)) == [(N4, (N2,))]


def test_restart_ends_only_the_cuts_that_the_node_kept_in_memory() -> None:
    own, command = FaultInjected("cut", N4, (N1,)), FaultInjected("cut", N4, (N2,))
    first_fact = ProbeMissed(N1, 0, ())
    assert cuts_after((N4, 1, own), (LAB, 1, command), (N4, 2, first_fact)) == [(N4, (N2,))]
