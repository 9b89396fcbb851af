"""Tests of the record of each node's active faults, from which incidents are derived."""

from __future__ import annotations

from cluster.analysis.incidents.log import IncidentLog, update_incident_log
from cluster.facts import Fact, FaultInjected
from cluster.values.faults import FaultKind
from tests.tui.story import N4, START
from tui.view.model import LAB


def test_corrupted_record_is_not_treated_as_an_active_fault() -> None:
    # Corruption is never healed, so an incident that waited for it would stay open.
    def told(kind: FaultKind) -> IncidentLog:
        fault = FaultInjected(kind, N4)
        return update_incident_log(IncidentLog(), Fact(LAB, 1, 1, START, START, fault))

    assert told("rot").lives.fault_on(N4) is None
    assert told("isolate").lives.fault_on(N4) is not None
