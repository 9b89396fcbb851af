"""Tests of what `mix --from --check` concludes from a rollback and from the nodes' connections."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.lab.beam.connections import DeployLinks, Mesh
from cluster.lab.beam.workload.ledger import AcknowledgedWrite, Ledger
from cluster.values.members import NodeId
from cluster.values.observer.writes import WriteSpan, WriteState
from masterless.mix.deploy_comparison import DeployProblem, DeployResult, Period, Symptom
from masterless.mix.deploy_report import deploy_failures, deploy_lines
from masterless.mix.failures import Failure
from masterless.mix.report import report_lines
from masterless.mix.result import CheckResult, with_failures
from masterless.mix.rollback import Recheck, RollbackResult, has_mixed_problems, judge_recheck
from masterless.mix.summary import summary_lines

N1, N2, N3 = map(NodeId, ("n1", "n2", "n3"))
OLD, MIXED = {N1: "v1", N2: "v1"}, {N1: "v1", N2: "working tree"}
BEGAN = 100
CLEAN = Recheck([], has_problems=False, failed_writes=[])
UPGRADED = CheckResult(
    True, "", [], [], [], 4, [],
    injected=["upgrade n1"], deploy=DeployResult("v1", "working tree", [N1, N2], [], []),
)  # fmt: skip


def with_failed_writes(state: WriteState, at: int) -> Recheck:
    return CLEAN._replace(failed_writes=[WriteSpan(N2, at, at + 50, 9, state)])


@pytest.mark.parametrize(
    ("recheck", "has_mixed_errors", "outcome"),
    [
        (CLEAN, False, "versions-conflict"),
        (CLEAN._replace(failures=[Failure("max-outage", "")]), True, "versions-conflict"),
        (CLEAN._replace(failures=[Failure("lasting-outage", "")]), True, "new-data"),
        (CLEAN._replace(has_problems=True), True, "new-data"),
        (with_failed_writes("unreadable", BEGAN + 1), True, "new-data"),
        (with_failed_writes("lost", BEGAN - 1), False, "new-data"),
        (with_failed_writes("lost", BEGAN - 1), True, "versions-conflict"),
        (with_failed_writes("lost", BEGAN + 1), False, "versions-conflict"),
    ],
)
def test_problem_that_remains_without_new_nodes_is_blamed_on_the_data(
    recheck: Recheck, has_mixed_errors: bool, outcome: str
) -> None:
    assert judge_recheck(recheck, began=BEGAN, has_mixed_errors=has_mixed_errors) == outcome


@pytest.mark.parametrize(
    ("versions", "is_steady", "node", "expected"),
    [
        (MIXED, True, N1, True),
        (MIXED, False, N2, True),
        (MIXED, False, N1, False),
        (OLD, True, N1, False),
        ({N1: MIXED[N2], N2: MIXED[N2]}, False, N1, False),
    ],
    ids=["running old node", "new node", "starting old node", "no new node", "no old node"],
)
def test_only_errors_between_running_versions_are_mixed(
    versions: dict[NodeId, str], is_steady: bool, node: NodeId, expected: bool
) -> None:
    control = Period("control", is_steady=True, versions=OLD, seconds=20, writes=400)
    period = Period("rollback", is_steady, versions, seconds=10, writes=200)
    period.add(Symptom("log", "KeyError", is_crash=True), node, "text")
    assert has_mixed_problems([control], [period]) == expected


def crash(exception: str, count: int) -> DeployProblem:
    return DeployProblem(
        "log", f"[error] x\n** ({exception}) y", count, 0, N1, MIXED, "roll back n1"
    )


def conflict(*problems: DeployProblem) -> RollbackResult:
    failures = deploy_failures(problems, "rollback")
    return RollbackResult(
        "versions-conflict", failures, [*problems], [], ["roll back n1"], [], [], []
    )


def test_failure_names_its_direction_and_counts_all_occurrences() -> None:
    rollback = conflict(crash("KeyError", 1), crash("MatchError", 7), crash("KeyError", 214))
    result = with_failures(replace(UPGRADED, rollback=rollback), rollback.failures)
    for lines in (summary_lines(result), report_lines(result)):
        assert "Failed in the rollback: KeyError was logged 215 times" in "\n".join(lines)
    assert "  1 other kind of error occurred 7 times in all." in summary_lines(result)
    assert "rollback" in result.error


def test_passed_check_shows_the_errors_of_its_rollback() -> None:
    summary = "\n".join(summary_lines(replace(UPGRADED, rollback=conflict(crash("KeyError", 3)))))
    assert all(text in summary for text in ("KeyError was logged 3 times", "--strict", "Passed"))
    assert "Failed" not in summary


@pytest.mark.parametrize("saw_all_errors", [False, True])
def test_absence_of_errors_is_claimed_only_if_all_were_visible(saw_all_errors: bool) -> None:
    assert UPGRADED.deploy is not None
    result = replace(UPGRADED, deploy=replace(UPGRADED.deploy, saw_all_errors=saw_all_errors))
    assert ("no new kind of logged error" in "\n".join(summary_lines(result))) == saw_all_errors


def test_verdict_of_a_pass_warns_only_about_a_rollback_with_problems() -> None:
    failed = summary_lines(replace(UPGRADED, rollback=conflict(crash("KeyError", 3))))
    assert "Warning: The rollback had errors" in "\n".join(failed).partition("Passed:")[2]
    passed = summary_lines(replace(UPGRADED, rollback=replace(conflict(), outcome="passed")))
    assert "Warning" not in "\n".join(passed)


def test_absence_of_failed_writes_is_claimed_only_with_a_workload() -> None:
    for lines in (summary_lines(UPGRADED), report_lines(UPGRADED)):
        assert "The upgrade caused no new kind of logged error." in lines
    assert "failed write" in "\n".join(deploy_lines(UPGRADED.deploy, None, has_writes=True))


def mesh(*sides: tuple[NodeId, ...], new: tuple[NodeId, ...] = ()) -> Mesh:
    peers = {node: side for side in sides for node in side}
    return Mesh(old=frozenset(peers).difference(new), new=frozenset(new), peers=peers)


@pytest.mark.parametrize(
    ("before", "after", "missing"),
    [
        (mesh((N1, N2, N3)), mesh((N1, N2), (N3,), new=(N1, N2, N3)), [(N1, N3), (N2, N3)]),
        (mesh((N1, N2, N3)), mesh((N1,), (N2, N3)), [(N1, N2), (N1, N3)]),
        (mesh((N1, N2, N3)), mesh((N1,), (N2,), (N3,), new=(N1, N2)), []),
        (mesh((N1, N2, N3)), mesh((N1, N2), new=(N1, N2)), []),
        (mesh((N1, N2), (N3,)), mesh((N1, N2), (N3,), new=(N1, N2, N3)), []),
    ],
    ids=["upgraded", "control", "mixed", "node has left", "never connected"],
)
def test_earlier_connections_are_required_unless_the_versions_are_mixed(
    before: Mesh, after: Mesh, missing: list[tuple[NodeId, NodeId]]
) -> None:
    links = DeployLinks()
    links.begin_fault(before)
    links.begin_fault(after)
    assert links.missing(after) == missing


def test_versions_are_separated_only_if_no_poll_of_the_checks_saw_them_meet() -> None:
    apart, joined = mesh((N1,), (N2, N3), new=(N1,)), mesh((N1, N2), (N3,), new=(N1,))
    faults = {"met": [joined, apart], "apart": [apart], "one version": [mesh((N1,), (N2,))]}
    links = DeployLinks()
    for fault, polls in faults.items():
        links.observe(joined)
        links.begin_checks(polls[0])
        for poll in polls:
            links.observe(poll)
        links.end_fault(fault, polls[-1])
    assert links.separated_after == ["apart"]


def test_write_that_the_recheck_did_not_reach_is_no_evidence() -> None:
    ledger = Ledger()
    ledger.add(AcknowledgedWrite(1, N1, 0, state="unreadable", is_due=True))
    ledger.add(AcknowledgedWrite(2, N1, 0, state="lost", is_due=False))
    assert [span.state for span in ledger.confirmed_spans()] == ["lost"]
