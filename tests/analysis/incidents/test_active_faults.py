"""Tests of how incident tracking decides which injected faults are still active on a node."""

from __future__ import annotations

from cluster.analysis.incidents.log import IncidentLog, update_incident_log
from cluster.facts import Fact, FaultInjected
from cluster.values.faults import FaultKind
from tests.tui.story import N4, START
from tui.view.model import LAB


def test_corrupted_record_is_not_treated_as_an_active_fault() -> None:
    # No event reports the end of a corruption. If corruption counted as an active fault, the node's
    # recovery would never be reported as complete.
    def log_after(kind: FaultKind) -> IncidentLog:
        fault = FaultInjected(kind, N4)
        return update_incident_log(IncidentLog(), Fact(LAB, 1, 1, START, START, fault))

    assert log_after("rot").lives.fault_on(N4) is None
    assert log_after("isolate").lives.fault_on(N4) is not None
