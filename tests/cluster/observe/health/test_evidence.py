"""Tests of how the evidence that an adapter collects determines the health summary and the exit
status of `status`, with each of its options.
"""

from __future__ import annotations

import json
from typing import Any

import pytest
from msgspec.structs import replace

import masterless
from cluster.client.network.connection_log import ConnectionLog
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.locations import with_ip_aliases
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.rings.ring_ranges import build_layout
from cluster.observe.sources import polled
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.sources.sanitize import sanitize_poll
from cluster.observe.state.requirements import replicas_in_state
from cluster.observe.view.model import ClusterView
from cluster.runtime import clock
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.evidence import Caveat, Evidence, Location, Replica, Requirement
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import RecoveryStage, RingLayout, SkippedCheck
from cluster.values.snapshot import EngineInfo, SystemTraits
from masterless.cli.commands import inspection

A, B, C = NAMES = (NodeId("a1"), NodeId("b2"), NodeId("c3"))
QUORUM = Requirement("quorum", "the quorum", NAMES, 2, leader=A)
RING = build_layout(RingLayout((), (), (), 0, 3), {0: [A, B], 3: [B, C]})
LOGINS = Requirement("system-data", "logins", (C,))
MOVE = Requirement("operation", "the move", (A, B), 2)
ENGINE = EngineInfo(
    "etcd", 1, (), traits=SystemTraits(checks_quorum=True, internal_prefixes=("_",))
)
HUNG = Finding("member-away", "c3 hangs", nodes=(C,), next_step="resume c3", subcode="hung")
SKIPPED = (SkippedCheck("the alarms", "permission denied"),)
SAMPLED = Finding("out-of-reach", "Only 2 lists are compared", alarm=False, subcode="large-cluster")


def poll(*requirements: Requirement, read=NAMES, rings=None, **changes: Any) -> Poll:
    opinions = dict.fromkeys(NAMES, PolledState(MemberState.ALIVE))
    rows = {name: PolledNode(name, opinions, rings=rings or {}) for name in read}
    evidence = Evidence(NAMES, (QUORUM, *requirements))
    return replace(Poll(clock.now(), 1, rows, {}, ENGINE, evidence=evidence), **changes)


class Adapter:
    """An adapter whose polls all have the same result."""

    every_s = 0.01

    def __init__(self, result: Poll) -> None:
        self.result = result
        self.failure: PollError | None = None
        if not result.rows:
            self.failure = PollError("timeout", next(iter(result.silent.values())))

    async def look(self, _every_us: int) -> Poll:
        return replace(self.result, at=clock.now())

    async def close(self) -> None:
        pass


@pytest.fixture
def run(monkeypatch, capsys):
    """Return a function that runs `status --json`, and returns its exit status and document."""
    for name in ("SETTLED_S", "ELECTION_S", "AGAIN_S"):
        monkeypatch.setattr(polled, name, 0.001)
    monkeypatch.setattr(inspection, "wait_a_second", lambda: None)

    def status(result: Poll, *options: str) -> tuple[int, Any]:
        monkeypatch.setattr(polled, "open_adapter", lambda *_, **__: Adapter(result))
        code = masterless.main(["status", "etcd://127.0.0.1:1", "--json", *options])
        out, err = capsys.readouterr()
        return code, json.loads(out or "{}") | {"stderr": err}

    return status


@pytest.mark.parametrize(
    "changes",
    [
        {"evidence": None},
        {"evidence": Evidence(())},
        {"evidence": Evidence((*NAMES, NodeId("d4")))},
        {"read": (A, B)},
        {"skipped_checks": SKIPPED},
        {"findings": (Finding("out-of-reach", "Only 3 lists are compared", alarm=False),)},
        {"unsettled": True},
    ],
    ids=["none", "no members", "unlisted", "unread", "skipped", "sampled", "unsettled"],
)
def test_a_gap_in_the_evidence_is_unverified(run, changes: dict[str, Any]) -> None:
    code, report = run(poll(**changes))
    assert (code, report["verified"], len(report["unverified"])) == (4, False, 1)
    assert not report["fine"]
    assert run(poll(**changes), "--wait", "0.01")[0] == 4
    assert report["notices"][0]["word"] == "check-skipped"
    assert run(poll(**changes), "--strict")[0] == 1
    code, report = run(poll(**changes), "--without", A)
    assert (code, report["without"]["outcome"]) == (4, "unknown")
    assert run(poll(**changes), "--without", A, "--strict")[0] == 1


@pytest.mark.parametrize(
    ("result", "line"),
    [
        (poll(), "Healthy: 3 nodes serve reads and writes, and any one can fail."),
        (poll(LOGINS), "Healthy: 3 nodes serve reads and writes, but c3 is a single point of failure. The failure of c3 would break logins."),
        (poll(MOVE), "Healthy: 3 nodes serve reads and writes, during the move."),
        (poll(evidence=Evidence(NAMES, service="")), "Healthy: 3 nodes are running."),
        (poll(skipped_checks=SKIPPED), "Unverified: could not check the alarms: permission denied."),
    ],
)  # fmt: skip
def test_first_line(run, result: Poll, line: str) -> None:
    assert run(result)[1]["verdict"] == line


def test_a_found_problem_takes_precedence_over_missing_evidence(run) -> None:
    result = poll(findings=(HUNG,), skipped_checks=SKIPPED)
    assert [run(result)[0], run(result, "--wait", "0.01")[0]] == [1, 1]


@pytest.mark.parametrize(
    "changes",
    [
        {"skipped_checks": (replace(SKIPPED[0], is_lasting=True),)},
        {"findings": (SAMPLED,)},
        {"findings": (SAMPLED,), "read": (A, B)},
    ],
    ids=["denied", "sampled", "unread"],
)
@pytest.mark.parametrize(("options", "expected"), [((), 4), (("--strict",), 1)])
def test_wait_ends_at_once_if_a_gap_is_lasting(run, monkeypatch, changes, options, expected):
    pauses = iter([None])  # A second pause would raise StopIteration.
    monkeypatch.setattr(inspection, "wait_a_second", lambda: next(pauses))
    code, report = run(poll(**changes), "--wait", "600", *options)
    assert (code, report["fine"], report["waiting_for"]) == (expected, False, "")


def test_wait_outlasts_a_passing_gap(run, monkeypatch) -> None:
    polls = iter([poll(skipped_checks=SKIPPED)] * 3 + [poll()] * 2)

    def view_of_next_poll(_address: str) -> tuple[ClusterView, int]:
        result = next(polls)
        return fold(ClusterView(), PollDiffer(1).diff(result)), result.at

    monkeypatch.setattr(inspection, "cluster_view", view_of_next_poll)
    assert (run(poll(), "--wait", "600")[0], next(polls, None)) == (0, None)


@pytest.mark.parametrize("changes", [{}, {"findings": (SAMPLED,)}], ids=["verified", "sampled"])
def test_an_unfinished_wait_is_not_fine(run, changes) -> None:
    code, report = run(poll(MOVE, **changes), "--wait", "0.01")
    assert (code, report["fine"]) == (1, False)
    assert MOVE.subject in report["waiting_for"]


def test_an_unmet_requirement_is_an_alarm(run) -> None:
    assert run(poll(), "--strict")[0] == 0
    code, report = run(poll(Requirement("data", "shop", (A, B), 2, RING)))
    assert (code, [each["subcode"] for each in report["reasons"]]) == (1, ["requirement-unmet"])


def test_a_finding_that_is_pending_at_the_deadline_is_reported_without_its_step(run) -> None:
    code, report = run(poll(unsettled=True, pending=(HUNG,)))
    (reason,) = report["reasons"]
    assert (code, reason["subcode"], reason["next_step"]) == (1, "hung", polled.RECHECK)


def test_only_an_alarm_asks_to_resume_a_node(run) -> None:
    result = poll(recovery=(RecoveryStage(C, "Resume the node", "manual"),))
    for findings, stages in (((), 0), ((HUNG,), 1)):
        code, report = run(replace(result, findings=findings))
        assert (code, len(report["recoveries"][0]["measured_stages"])) == (stages, stages)


@pytest.mark.parametrize(
    ("nodes", "failures"),
    [
        ("a1", [("operation", None)]),
        ("c3", [("system-data", None)]),
        ("b2,c3", [("quorum", None), ("system-data", None), ("operation", None), ("data", 0.75)]),
    ],
)
def test_without_lists_what_would_fail(run, nodes: str, failures: list[object]) -> None:
    code, report = run(
        poll(LOGINS, MOVE, Requirement("data", "shop", NAMES, 1, RING)), "--without", nodes
    )
    assert (code, report["without"]["outcome"]) == (1, "fails")
    assert [(each["kind"], each["fraction"]) for each in report["without"]["failures"]] == failures


def test_without_is_safe_only_for_known_nodes_of_a_connected_supported_cluster(run) -> None:
    code, report = run(poll(), "--without", A)
    assert (code, report["without"]["failovers"]) == (0, [QUORUM.subject])
    split = Finding("split", "The cluster is split", subcode="s")
    assert run(poll(findings=(split,)), "--without", A)[1]["without"]["outcome"] == "unknown"
    assert run(poll(), "--without", "a1,zz")[0] == 2
    assert run(poll(evidence=Evidence(NAMES, service="")), "--without", A)[0] == 2


@pytest.mark.slow
def test_wait_waits_for_an_operation_and_warns_about_a_single_copy(run) -> None:
    assert run(poll(MOVE), "--wait", "0.01")[0] == 1
    assert run(poll(skipped_checks=SKIPPED), "--wait", "0.01", "--strict")[0] == 1
    code, report = run(poll(), "--wait", "5")
    assert (code, report["stderr"]) == (0, "")
    code, report = run(poll(LOGINS), "--wait", "5")
    assert (code, LOGINS.subject in report["stderr"]) == (0, True)


def test_every_address_is_reported_if_no_node_can_be_read(run) -> None:
    errors = {"h:1": "h:1 hangs", "h:2": "h:2 refuses"}
    failures = {"h:1": "timeout", "h:2": "refused"}
    code, report = run(poll(read=(), silent=errors, failures=failures))
    words = {each["address"]: each["word"] for each in report["addresses"]}
    assert (code, words) == (3, {"h:1": "hangs", "h:2": "connection-refused"})
    assert all(text in report["stderr"] for text in errors.values())


def test_the_users_ring_is_named_before_the_systems_own(run) -> None:
    report = run(poll(rings=dict.fromkeys(("_replicator", "ledger"), RING)))[1]
    assert report["rings"][0]["names"] == ["ledger", "_replicator"]


@pytest.mark.parametrize("width", [68, 100])
def test_a_narrow_verdict_names_the_failed_node(width: int) -> None:
    impact = "100% of keyspace shop and 2 more have a replica down"
    alarm = Finding("copies-missing", impact, "c3 " + "is long gone " * 9, (C,), subcode="s")
    beliefs = dict.fromkeys((A, B), PolledState(MemberState.ALIVE))
    beliefs[C] = PolledState(MemberState.SUSPECT)
    result = poll(findings=(alarm,), rows={name: PolledNode(name, beliefs) for name in (A, B)})
    view = fold(ClusterView(), PollDiffer(1).diff(result))
    assert C in brief_verdict(view, result.at, width).text[:width]


def with_replica(replica: Replica, **changes: Any) -> Poll:
    return poll(evidence=Evidence(NAMES, (replace(QUORUM, replicas=(replica,), **changes),)))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("replica", "alarms", "without_b", "without_c", "after_wait"),
    [
        (Replica(C, "follower", "current"), [], "safe", "safe", 0),
        (Replica(C, "follower", "behind"), ["replica-behind"], "fails", "safe", 1),
        (Replica(C, "follower", "behind", is_recovering=True), [], "fails", "safe", 1),
        (Replica(C, "follower", "diverged"), ["replica-diverged"], "fails", "unknown", 1),
        (Replica(C, "follower", "unknown"), [], "unknown", "unknown", 4),
        (Replica(C, "follower", "unknown", is_suspect=True), [], "unknown", "unknown", 1),
    ],
)
def test_only_a_current_replica_counts(run, replica, alarms, without_b, without_c, after_wait):
    result = with_replica(replica)
    assert [each["subcode"] for each in run(result)[1]["reasons"]] == alarms
    assert run(result, "--without", B)[1]["without"]["outcome"] == without_b
    assert run(result, "--without", C)[1]["without"]["outcome"] == without_c
    assert run(result, "--wait", "0.01")[0] == after_wait
    tone = brief_verdict(fold(ClusterView(), PollDiffer(1).diff(result)), result.at, 80).tone
    assert (tone == "good") == (replica.state == "current")


def test_a_merging_quorum_that_needs_an_outdated_replica_is_unknown(run) -> None:
    result = with_replica(Replica(C, "peer", "behind", is_recovering=True), merges_reads=True)
    assert run(result, "--without", B)[1]["without"]["outcome"] == "unknown"
    assert run(result, "--without", C)[1]["without"]["outcome"] == "safe"


def test_stopping_the_node_that_blocks_writes_is_safe(run) -> None:
    alarm = Finding("writes-refused", "Writes are blocked", nodes=(C,))
    result = poll(Requirement("data", "writes", NAMES, blockers=(C,)), findings=(alarm,))
    assert [run(result, "--without", name)[0] for name in (B, C)] == [1, 0]


@pytest.mark.parametrize("kind", ["no-persistence", "stop-risk"])
def test_a_stop_that_can_lose_data_is_not_safe(run, kind) -> None:
    caveats = Caveat("assumption", "Equal"), Caveat(kind, "Volatile", (C,))
    result = poll(evidence=Evidence(NAMES, (QUORUM,), caveats=caveats))
    code, report = run(result, "--strict")
    assert (code, report["assumptions"]) == (0, ["Equal"])
    for name, expected in ((B, (0, "safe", [])), (C, (1, "fails", ["Volatile"]))):
        code, report = run(result, "--without", name)
        prediction = report["without"]
        assert (code, prediction["outcome"], prediction["data_risks"]) == expected
        assert prediction["warnings"] == ["Equal"]


@pytest.mark.parametrize(
    ("hosts", "query", "stopped", "at_risk"),
    [
        (("x.lan", "x.lan", "y.lan"), "x", [A, B], [[A, B]]),
        (("fd::1", "fd::2", "fd::2"), "[fd::1]", [A], [[B, C]]),
        (("x", "y", "z"), "pod-c3", [C], []),
        (("localhost", "127.0.0.1", "127.0.0.1"), "localhost", [A, B, C], []),
    ],
)
def test_a_host_is_a_unit_of_failure(run, hosts, query, stopped, at_risk) -> None:
    places = tuple(Location(n, host, (f"pod-{n}",)) for n, host in zip(NAMES, hosts, strict=True))
    result = poll(evidence=Evidence(NAMES, (QUORUM,), locations=places))
    code, report = run(result, "--strict")
    assert code == 0
    assert [n["nodes"] for n in report["notices"] if n["word"] == "shared-host"] == at_risk
    assert run(result, "--without", query)[1]["without"]["nodes"] == stopped


def test_a_named_host_can_be_selected_by_its_ip_address(run) -> None:
    logs = {name: ConnectionLog() for name in NAMES}
    logs[A].ip = logs[B].ip = "127.0.0.2"
    places = Location(A, "x"), Location(B, "x")
    result = with_ip_aliases(poll(evidence=Evidence(NAMES, (QUORUM,), locations=places)), logs)
    for query in ("x", "127.0.0.2"):
        assert run(result, "--without", query)[1]["without"]["nodes"] == [A, B]


def test_a_host_with_both_copies_is_named_although_each_copy_is_needed(run) -> None:
    copies = Replica(A, "leader", "current"), Replica(B, "follower", "current")
    pair = Requirement("data", "orders", (A, B), 2, replicas=copies)
    places = Location(A, "x"), Location(B, "x"), Location(C, "y")
    notices = run(poll(evidence=Evidence(NAMES, (pair,), locations=places)))[1]["notices"]
    assert [each["nodes"] for each in notices if each["word"] == "shared-host"] == [[A, B]]


def test_a_poll_without_new_reports_can_end_a_measurement() -> None:
    differ, decided = PollDiffer(1), with_replica(Replica(C, "follower", "behind"))
    facts = differ.diff(with_replica(Replica(C, "follower", "unknown")))
    facts += differ.diff(replace(decided, rows={}))
    assert fold(ClusterView(), facts).observed.evidence == decided.evidence


def test_the_steps_of_a_replica_reach_the_view() -> None:
    replica = Replica(C, "follower", "diverged").with_steps(["back up both", "compare them"])
    view = fold(ClusterView(), PollDiffer(1).diff(sanitize_poll(with_replica(replica))))
    (received,) = replicas_in_state(view.observed.evidence, "diverged")
    assert received.steps == ("back up both", "compare them")
    assert received.next_step == "back up both; compare them"


async def test_a_measurement_does_not_end_on_an_expired_report(monkeypatch) -> None:
    later = clock.now() + 20_000_000
    polls = iter([poll(unsettled=True), poll(read=(A, B), at=later), poll(at=later + 1)])

    class SlowAdapter(Adapter):
        async def look(self, _every_us: int) -> Poll:
            return next(polls)

    monkeypatch.setattr(polled, "AGAIN_S", 0)
    monkeypatch.setattr(polled, "open_adapter", lambda *_, **__: SlowAdapter(poll()))
    assert (await polled.read_cluster("etcd://127.0.0.1:1")).at == later + 1


@pytest.mark.parametrize(
    ("state", "merges_reads", "expected"),
    [
        ("current", False, [("copies-missing", True)]),
        ("diverged", False, [("copies-missing", False)]),
        ("behind", True, [("copies-missing", False)]),
        ("behind", False, [("too-few-owners", False), ("copies-missing", False)]),
    ],
)
def test_two_risks_that_break_a_quorum_are_not_called_serving(state, merges_reads, expected):
    risk = Finding("copies-missing", "A copy is missing", nodes=(B,), clients_served=True)
    result = with_replica(Replica(C, "peer", state), nodes=(A, C), merges_reads=merges_reads)
    view = fold(ClusterView(), PollDiffer(1).diff(replace(result, findings=(risk,))))
    assert [(each.code, each.clients_served) for each in view.adapter_findings] == expected


def test_stopping_the_node_that_its_peers_cannot_reach_is_safe(run) -> None:
    result = poll(findings=(Finding("links-missing", "c1 cannot connect to c3", nodes=(C,)),))
    assert [run(result, "--without", name)[0] for name in (B, C)] == [4, 0]
