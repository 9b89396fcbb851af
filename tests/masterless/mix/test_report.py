"""Tests of what `mix --check` concludes from audits and from counts of Horde's children."""

from __future__ import annotations

import asyncio
import json
from collections import Counter
from pathlib import Path

import pytest
from msgspec.structs import replace

from cluster.lab.beam.workload.invariant import Violation
from cluster.lab.beam.workload.outcomes import WriteTally
from cluster.values.members import NodeId
from cluster.values.observer.writes import FaultAudit, NodeAudit, WriteSpan
from masterless.mix import data
from masterless.mix.check import print_check_result
from masterless.mix.children import ChildCensus, ChildKind
from masterless.mix.data import FaultResult, WorkloadResult, fault_result
from masterless.mix.evidence import FailureEvidence, LoggedException
from masterless.mix.failures import Alarm, Failure
from masterless.mix.report import describe_audit, report_lines
from masterless.mix.result import (
    EXAMPLE_WORKLOAD,
    CheckResult,
    data_gaps,
    require_evidence,
    result_to_json,
    with_failures,
)
from masterless.mix.rollback import RollbackResult
from masterless.mix.serving import compare
from masterless.mix.shared_files import SharedFiles
from masterless.mix.summary import summary_lines
from masterless.mix.timeline import MissingProcess
from tests.masterless.mix.live_view import WORKLOAD

N1, N2 = NodeId("n1"), NodeId("n2")
SERVED, REFUSED = WriteTally(80, 0), WriteTally(80, 80)
AUDIT = FaultAudit("kill n2", checked=9, nodes=(NodeAudit(N1, 9, longest_outage_s=4.0),))
PASSED = CheckResult(True, "", [], [], [], 4, [])


def workload_result(audit: FaultAudit) -> WorkloadResult:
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
        faults=[fault_result(audit, 1_000_000)],
    )


def codes(result: FaultResult, max_outage_s: float | None = None) -> list[str]:
    return [failure.code for failure in result.failures(max_outage_s)]


def children(letters: str) -> Counter[ChildKind]:
    return Counter(ChildKind("Jobs", letter) for letter in letters)


@pytest.mark.parametrize("state", ["lost", "missing", "unreadable"])
def test_one_write_that_is_not_read_back_fails(state: str) -> None:
    assert codes(fault_result(replace(AUDIT, **{state: 1}), 0)) == ["not-read-back"]


@pytest.mark.parametrize(("limit", "fails"), [(None, False), (4.0, False), (3.9, True)])
def test_outage_fails_only_above_the_limit(limit: float | None, fails: bool) -> None:
    assert codes(fault_result(AUDIT, 0), limit) == ["max-outage"] * fails


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ((SERVED, SERVED), (REFUSED, SERVED), ["lasting-outage", "max-outage"]),
        ((REFUSED, SERVED), (REFUSED, SERVED), []),
        ((SERVED, REFUSED), (REFUSED, SERVED), []),
    ],
    ids=["outage", "follower", "new leader"],
)
def test_node_that_always_refuses_writes_has_no_outage(
    before: tuple[WriteTally, ...], after: tuple[WriteTally, ...], expected: list[str]
) -> None:
    baseline = dict(zip((N1, N2), before, strict=True))
    serving = compare(dict(zip((N1, N2), after, strict=True)), baseline=baseline)
    assert codes(replace(fault_result(AUDIT, 0), serving=serving), 1.0) == expected


def test_baseline_without_any_acknowledged_write_fails() -> None:
    serving = compare({N1: REFUSED}, baseline={N1: REFUSED})
    baseline = replace(fault_result(replace(AUDIT, fault=""), 0), serving=serving)
    assert codes(baseline) == ["lasting-outage"]


def test_violated_invariant_fails() -> None:
    result = replace(fault_result(AUDIT, 0), violations=[Violation(N1, "returned false")])
    assert codes(result) == ["invariant-violated"]


@pytest.mark.parametrize("checked", [0, 9])
def test_audit_line_names_every_kind_of_problem(checked: int) -> None:
    sound = fault_result(replace(AUDIT, checked=checked), 0)
    violated = replace(sound, violations=[Violation(N1, "returned false")])
    refusing = replace(sound, serving=compare({N1: REFUSED}, baseline={N1: SERVED}))
    assert describe_audit(violated).endswith("; the invariant did not hold.")
    assert describe_audit(refusing).endswith("; writes still failed.")


def test_report_begins_with_the_failure_and_states_the_baseline_once() -> None:
    serving = compare({N1: SERVED}, baseline={N1: SERVED})
    baseline = replace(fault_result(replace(AUDIT, fault=""), 0), serving=serving)
    workload = replace(workload_result(AUDIT), faults=[baseline])
    failures = [Failure("not-settled", "It did not settle.")]
    lines = report_lines(replace(PASSED, passed=False, workload=workload, failures=failures))
    assert lines[0] == "Failed: It did not settle."
    assert "  Failed writes through n1: 0 of 80" in lines


def test_summary_does_not_repeat_the_alarm_of_a_failure() -> None:
    stopped = Alarm("a", "", "`shop` has stopped.")
    result = replace(
        PASSED,
        passed=False,
        failures=[
            Failure("not-settled", "`shop` has stopped, so it did not settle.", alarm=stopped)
        ],
        alarms=[stopped, Alarm("b", "", "n2 is busy.")],
    )
    summary = "\n".join(summary_lines(result))
    assert (summary.count("`shop` has stopped"), summary.count("n2 is busy")) == (1, 1)


async def test_only_a_slow_wait_prints_its_progress(monkeypatch: pytest.MonkeyPatch) -> None:
    printed: asyncio.Queue[str] = asyncio.Queue()
    monkeypatch.setattr(data, "warn", printed.put_nowait)
    monkeypatch.setattr(data, "PROGRESS_DELAY_S", 0)
    with data.progress_if_slow("quick"):
        pass
    with data.progress_if_slow("slow"):
        assert await printed.get() == "slow"
    assert printed.empty()


@pytest.mark.parametrize("fault_count", [9, 63])
def test_summary_fits_on_a_screen_and_the_report_has_the_rest(fault_count: int) -> None:
    spans = tuple(WriteSpan(NodeId(f"n{number}"), 0, 1, 1) for number in range(30))
    faults = [
        fault_result(replace(AUDIT, fault=f"kill n{number}", lost=30, unchecked=1, spans=spans), 0)
        for number in range(fault_count)
    ]
    errors = [LoggedException("frame\n" * 13 + f"error {number}", [N1]) for number in range(5)]
    workload = replace(workload_result(AUDIT), faults=faults)
    result = replace(
        PASSED,
        passed=False,
        workload=workload,
        unverified=data_gaps(workload),
        injected=[fault.fault for fault in faults],
        failures=[failure for fault in faults for failure in fault.failures(None)],
        missing_processes=[MissingProcess(":global", f":job{number}", N1) for number in range(99)],
        evidence=FailureEvidence(errors, 0, "logs", "check.rec", "mix", "report.txt"),
    )
    assert len(summary_lines(result)) <= 36
    report = "\n".join(report_lines(result))
    assert all(text in report for text in (":job98", "error 4", "n29", faults[-1].fault))


def test_everything_short_of_a_complete_audit_is_unverified() -> None:
    assert not data_gaps(workload_result(AUDIT))
    assert EXAMPLE_WORKLOAD in data_gaps(None)[0]
    assert data_gaps(replace(workload_result(AUDIT), reads_back=False))
    assert data_gaps(workload_result(replace(AUDIT, unchecked=1)))


COMPLETE = replace(PASSED, workload=workload_result(AUDIT))
UNFINISHED = workload_result(replace(AUDIT, unchecked=1))
SHARED_FILES = SharedFiles(1, ["shop.db"])
INCOMPLETE = {
    "no workload": PASSED,
    "no read": replace(PASSED, workload=replace(workload_result(AUDIT), reads_back=False)),
    "unfinished audit": replace(PASSED, workload=UNFINISHED, unverified=UNFINISHED.gaps()),
    "shared files": replace(
        COMPLETE, shared_files=SHARED_FILES, unverified=[SHARED_FILES.describe()]
    ),
    "unfinished audit in the rollback": replace(
        COMPLETE,
        rollback=RollbackResult("passed", [], [], [], [], UNFINISHED.faults, [], UNFINISHED.gaps()),
    ),
}


@pytest.mark.parametrize("case", INCOMPLETE)
def test_run_without_a_problem_or_evidence_is_unverified(
    case: str, capsys: pytest.CaptureFixture[str]
) -> None:
    result = require_evidence(INCOMPLETE[case], strict=False)
    assert print_check_result(result, as_json=False) == 4
    text = capsys.readouterr().out
    assert ("\nUnverified:" in text, "Passed" in text) == (True, False)
    assert result.missing_evidence[0].splitlines()[-1] in text
    assert print_check_result(result, as_json=True) == 4
    document = json.loads(capsys.readouterr().out)
    assert (document["verdict"], document["passed"]) == ("unverified", False)


@pytest.mark.parametrize("case", INCOMPLETE)
def test_missing_evidence_fails_with_strict_and_hides_no_failure(case: str) -> None:
    strict = require_evidence(INCOMPLETE[case], strict=True)
    assert [failure.code for failure in strict.failures] == ["data-unverified"]
    assert print_check_result(strict, as_json=True) == 1
    failed = with_failures(INCOMPLETE[case], [Failure("not-settled", "It did not settle.")])
    assert print_check_result(require_evidence(failed, strict=False), as_json=True) == 1


@pytest.mark.parametrize("strict", [False, True])
def test_complete_audit_passes(strict: bool) -> None:
    assert print_check_result(require_evidence(COMPLETE, strict=strict), as_json=True) == 0


def test_last_line_says_what_data_was_checked() -> None:
    assert summary_lines(PASSED)[-1].startswith("No data was checked.")
    assert "    defmodule Workload do" in summary_lines(PASSED)
    audit = replace(AUDIT, lost=3, spans=(WriteSpan(N1, 2_000_000, 3_500_000, 3),))
    workload = workload_result(audit)
    failures = workload.faults[0].failures(None)
    lines = summary_lines(replace(PASSED, passed=False, workload=workload, failures=failures))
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


def test_manual_links_to_the_live_view_workload_that_is_checked_on_phoenix() -> None:
    manual = (Path(__file__).parents[3] / "docs/addons/mix.md").read_text("utf-8")
    assert f"](../examples/{WORKLOAD.name})" in manual


def test_manual_shows_an_excerpt_of_the_json_result() -> None:
    manual = (Path(__file__).parents[3] / "docs/reference/mix-json.md").read_text("utf-8")
    shown = json.loads(manual.split("```json")[1].split("```")[0])
    workload = workload_result(replace(AUDIT, lost=3))
    result = with_failures(replace(PASSED, workload=workload), workload.faults[0].failures(None))
    printed = json.loads(result_to_json(result))
    assert shown.pop("workload").items() <= printed["workload"].items()
    assert shown.items() <= printed.items()
