"""Tests of the adapters' tables of diagnoses, and of the severity that is derived from them."""

from __future__ import annotations

from collections import Counter
from itertools import permutations

import pytest

from cluster.observe.health.order import RULES
from cluster.observe.polling.poll import Poll
from cluster.observe.sources.service_claims import with_severities
from cluster.values.observer.findings import Finding
from tests.masterless.adapters.tables import TABLES

LINK_DOWN = Finding("copies-missing", "", subcode="replica-link-down")
REPLICA_DEAD = Finding("copies-missing", "", subcode="replica-dead")
MIGRATING = Finding("slots-moving", "", alarm=False, subcode="migrating")
OUTAGE = Finding("queries-refused", "", subcode="no-candidate-start")
UNDECLARED = Finding("copies-missing", "", subcode="new-problem", clients_served=True)
OTHER_CODE = Finding("queries-refused", "", subcode="replica-dead")
each_table = pytest.mark.parametrize("system", TABLES)


def severities(findings: tuple[Finding, ...], pending: tuple[Finding, ...] = ()) -> set[str]:
    """Return the severities of the alarms in a poll of Redis."""
    poll = Poll(0, 0, {}, findings=findings, pending=pending, diagnoses=TABLES["redis"])
    return {finding.severity for finding in with_severities(poll).findings if finding.alarm}


@pytest.mark.parametrize(
    ("other", "expected"),
    [
        (MIGRATING, "warning"),
        (OUTAGE, "critical"),
        (UNDECLARED, "critical"),
        (OTHER_CODE, "critical"),
    ],
)
def test_severity_does_not_depend_on_the_order_of_findings(other: Finding, expected: str) -> None:
    for findings in permutations((LINK_DOWN, REPLICA_DEAD, MIGRATING, other)):
        assert severities(findings) == {expected}


def test_undeclared_alarm_is_critical() -> None:
    assert severities((UNDECLARED,)) == {"critical"}


def test_risk_is_critical_while_an_outage_awaits_confirmation() -> None:
    assert severities((LINK_DOWN,), pending=(OUTAGE,)) == {"critical"}
    assert severities((LINK_DOWN,), pending=(REPLICA_DEAD,)) == {"warning"}


@each_table
def test_each_diagnosis_has_one_row_and_a_known_code(system: str) -> None:
    rows = list(TABLES[system].rows())
    counts = Counter((row.code, subcode) for row in rows for subcode in row.subcodes)
    assert [name for name, count in counts.items() if count > 1] == []
    assert {row.code for row in rows} <= {rule.code for rule in RULES}


@each_table
def test_no_pattern_can_downgrade_a_new_diagnosis(system: str) -> None:
    for row in TABLES[system].rows():
        if any("*" in subcode for subcode in row.subcodes):
            assert row.effect == "affected", row
