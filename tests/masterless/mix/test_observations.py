"""Tests of what `mix --check` reports although it doesn't fail the check."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.lab.beam.workload.outcomes import WriteTally
from cluster.values.members import NodeId
from cluster.values.observer.writes import FaultAudit, NodeAudit, NodeWrites
from masterless.mix.data import FaultResult, WorkloadResult, fault_result
from masterless.mix.evidence import LoggedException
from masterless.mix.failures import Alarm
from masterless.mix.result import CheckResult, with_failures
from masterless.mix.returns import OutageUntilReturn, ReturnLog, present_nodes
from masterless.mix.serving import compare
from masterless.mix.summary import summary_lines

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")
SERVED, REFUSED = WriteTally(80, 0), WriteTally(80, 80)
PASSED = CheckResult(True, "", [], [], [], 4, [])


def audited(fault: str, *, before: WriteTally = SERVED, after: WriteTally = SERVED) -> FaultResult:
    audit = FaultAudit(fault, nodes=(NodeAudit(N2, longest_outage_s=17.5),))
    return replace(fault_result(audit, 0), serving=compare({N2: after}, baseline={N2: before}))


def checked(*faults: FaultResult) -> CheckResult:
    workload = WorkloadResult(
        file="w.exs", rate=10, reads_back=True, acknowledged=9, refused=0, unknown=0, checked=9,
        lost=0, missing=0, unreadable=0, faults=list(faults),
    )  # fmt: skip
    injected = [each.fault for each in faults if each.fault]
    result = replace(
        PASSED, workload=workload, injected=injected, unverified=workload.serving_doubts()
    )
    return with_failures(result, [failure for each in faults for failure in each.failures(None)])


def summary(result: CheckResult) -> str:
    return "\n".join(summary_lines(result))


def silent_for(*seconds: float) -> list[NodeWrites]:
    return [NodeWrites(N3, current_outage_us=round(each * SECOND)) for each in seconds]


def test_pass_shows_the_first_logged_errors_and_counts_the_rest() -> None:
    errors = [LoggedException(f"** (Error{number})", [N1, N2], 2) for number in range(5)]
    text = summary(replace(PASSED, logged_errors=errors, omitted_errors=4))
    assert [f"Error{number}" in text for number in range(5)] == [True] * 3 + [False] * 2
    assert "9 distinct errors" in text
    assert "masterless_invariant/0" in text
    assert "logged" not in summary(PASSED)


@pytest.mark.parametrize(
    ("returned", "outages_s", "expected"),
    [([N1], (15, 14), [14]), ([N1], (15, 0.1), []), ([N1], (), []), ([], (15, 15), [])],
    ids=["all fail", "one serves", "no other node", "no return"],
)
def test_outage_counts_only_if_no_other_node_served_until_a_return(
    returned: list[NodeId], outages_s: tuple[float, ...], expected: list[float]
) -> None:
    log = ReturnLog()
    log.record_step("start n1", 20 * SECOND, returned=returned, others=silent_for(*outages_s))
    assert [each.seconds for each in log.take(has_recovered=True)] == expected
    assert log.take(has_recovered=True) == []


@pytest.mark.parametrize(
    ("second_outage_s", "has_recovered", "expected"),
    [(20, True, [N2]), (20, False, []), (5, True, [N1, N2]), (5, False, [N1])],
)
def test_return_that_did_not_end_the_outage_is_not_named(
    second_outage_s: int, has_recovered: bool, expected: list[NodeId]
) -> None:
    log = ReturnLog()
    log.record_step("start n1", 20 * SECOND, returned=[N1], others=silent_for(10))
    log.record_step("start n2", 30 * SECOND, returned=[N2], others=silent_for(second_outage_s))
    assert [each.nodes[0] for each in log.take(has_recovered=has_recovered)] == expected


def test_smaller_side_of_a_split_is_absent() -> None:
    assert present_nodes([N1, N2, N3], lambda one, other: (one == N1) == (other == N1)) == {N2, N3}
    assert present_nodes([], lambda _one, _other: True) == set()


@pytest.mark.parametrize(("others", "can_fail"), [(SERVED, True), (REFUSED, False)])
def test_pass_names_the_awaited_node_and_the_option_if_it_applies(
    others: WriteTally, can_fail: bool
) -> None:
    fault = replace(
        audited("kill n1, start n1", before=others, after=others),
        outages_until_return=[OutageUntilReturn((N1,), "start n1", 15.0)],
    )
    verdict = summary(checked(fault)).partition("Passed")[2]
    assert "15 s, until `start n1`" in verdict
    assert ("--max-outage" in verdict, "17.5 s" in verdict) == (can_fail, can_fail)


@pytest.mark.parametrize(("failed", "warns"), [(0, False), (7, False), (41, True)])
def test_many_failed_writes_before_any_fault_cause_a_warning(failed: int, warns: bool) -> None:
    tally = WriteTally(80, failed)
    result = checked(*(audited(name, before=tally, after=tally) for name in ("", "kill n1")))
    (row,) = (line for line in summary_lines(result) if line.startswith("(before"))
    assert result.passed
    assert (len(result.unverified), row.endswith("ok")) == (warns, not warns)


@pytest.mark.parametrize(("delay_s", "is_mentioned"), [(0.074, False), (2.5, True)])
def test_only_a_long_delay_is_mentioned_and_it_follows_the_alarm(
    delay_s: float, is_mentioned: bool
) -> None:
    fault = audited("kill n1", after=REFUSED)
    fault = replace(fault, serving=replace(fault.serving, delay_s=delay_s))
    text = summary(replace(checked(fault), alarms=[Alarm("lock", "", "A lock is stuck.")]))
    before, _, after = text.partition("A lock is stuck.")
    assert (f"{delay_s} s" in before, f"{delay_s} s" in after) == (False, is_mentioned)
