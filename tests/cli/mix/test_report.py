"""Tests of what `mix --check` concludes from audits and from counts of Horde's children."""

from __future__ import annotations

from collections import Counter

import pytest
from msgspec.structs import replace

from cluster.values.members import NodeId
from cluster.values.writes import FaultAudit, NodeAudit, WriteSpan
from tui.cli.mix.children import ChildCensus, ChildKind
from tui.cli.mix.data import WorkloadResult, fault_result
from tui.cli.mix.report import EXAMPLE_WORKLOAD, CheckResult, data_gaps, result_lines

N1 = NodeId("n1")
AUDIT = FaultAudit("kill n2", checked=9, nodes=(NodeAudit(N1, 9, longest_outage_s=4.0),))
PASSED = CheckResult(True, "", [], [], [], 4, [])


def workload_result(audit: FaultAudit, *not_serving: NodeId) -> WorkloadResult:
    return WorkloadResult(
        file="w.exs",
        rate=10,
        reads_back=True,
        acknowledged=9,
        refused=0,
        unknown=0,
        checked=9,
        lost=audit.lost,
        missing=audit.missing,
        unreadable=audit.unreadable,
        faults=[fault_result(replace(audit, not_serving=not_serving), 1_000_000)],
    )


def children(letters: str) -> Counter[ChildKind]:
    return Counter(ChildKind("Jobs", letter) for letter in letters)


@pytest.mark.parametrize("state", ["lost", "missing", "unreadable"])
def test_one_write_that_is_not_read_back_fails(state: str) -> None:
    assert "kill n2" in workload_result(replace(AUDIT, **{state: 1})).failure(None)


@pytest.mark.parametrize(("limit", "fails"), [(None, False), (4.0, False), (3.9, True)])
def test_outage_fails_only_above_the_limit(limit: float | None, fails: bool) -> None:
    assert bool(workload_result(AUDIT).failure(limit)) is fails


def test_everything_short_of_a_complete_audit_is_unverified() -> None:
    assert not data_gaps(workload_result(AUDIT))
    assert EXAMPLE_WORKLOAD in data_gaps(None)[0]
    assert data_gaps(replace(workload_result(AUDIT), reads_back=False))
    assert data_gaps(workload_result(replace(AUDIT, unchecked=1)))
    assert data_gaps(workload_result(AUDIT, N1))


@pytest.mark.wording
def test_last_line_says_what_data_was_checked() -> None:
    assert result_lines(PASSED)[-1].startswith("No data was checked.")
    assert "    defmodule Workload do" in result_lines(PASSED)
    audit = replace(AUDIT, lost=3, spans=(WriteSpan(N1, 2_000_000, 3_500_000, 3),))
    lines = result_lines(replace(PASSED, workload=workload_result(audit)))
    assert "  Lost everywhere: 3 writes that n1 acknowledged at 1.0 to 2.5 s" in lines
    assert lines[-1].startswith("Checked 9 of 9 acknowledged writes")


def test_copies_are_counted_apart_from_started_children_and_only_once() -> None:
    census = ChildCensus(children("ab"))
    census.record_requests(children("cd"))
    after = children("aaabccd")
    (found,) = census.find_multiplied("heal", after)
    assert (found.before, found.after, found.started, found.multiplied) == (2, 7, 2, 3)
    census.accept(after)
    assert census.find_multiplied("resume", after) == []


def test_identical_children_that_were_requested_are_not_copies() -> None:
    census = ChildCensus(children("aa"))
    for _ in range(5):
        census.record_requests(children("aa"))
    assert census.find_multiplied("kill", children("a" * 13)) == [], "a kill can hide a request"
    assert census.find_multiplied("heal", children("a" * 20))[0].multiplied == 8
