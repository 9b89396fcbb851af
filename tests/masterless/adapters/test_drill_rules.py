"""Tests of the rules in `tests.bench.drills.rules`, which check the output of `status` during fault
injection. Each rule must reject an example of incorrect output.
"""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from tests.bench.drills.etcd import Drill
from tests.bench.drills.faults import MOVES, Fault, kinds_of
from tests.bench.drills.journals.writer import Replicas, Write
from tests.bench.drills.rules import (
    Damage,
    Experience,
    Report,
    Violation,
    judge_prediction,
    judge_replicas,
    judge_verdict,
    round_result,
)
from tests.bench.drills.system import Json, Request

SERVED = Experience({1: [Request("read", "k"), Request("write", "k")]})
READS_FAIL = Experience({1: [Request("read", "k", "timed out"), Request("write", "k")]})
MOVE = [Fault("new-address", (1,))]
KILL, LINK = [Fault("kill", (3,))], [Fault("link", (1, 2))]


def report(exit_status: int, code: str = "", node: str = "n3", **fields: object) -> Report:
    reasons = [{"word": code, "text": "", "nodes": [node], "must_start": []}] if code else []
    document = {"verdict": "text", "verified": True, "reasons": reasons, **fields}
    return Report(("etcd://10.0.0.211",), (1,), exit_status, document)


def prediction(outcome: str) -> Report:
    failures = [{"kind": "data"}] if outcome == "fails" else []
    without: Json = {"outcome": outcome, "failures": failures, "unverified": []}
    return report(int(outcome != "safe"), without=without)


@pytest.mark.parametrize(
    ("faults", "client", "result", "rules"),
    [
        ([], SERVED, report(0), []),
        (KILL, READS_FAIL, report(1, "queries-refused"), []),
        (LINK, SERVED, report(1, "member-away", "n2"), []),
        (KILL, READS_FAIL, report(0), ["missed-outage"]),
        (KILL, READS_FAIL, report(0, verdict="Unverified", verified=False), ["missed-outage"]),
        (KILL, SERVED, report(1, "queries-refused"), ["false-outage"]),
        (KILL, READS_FAIL, report(1, "writes-refused"), ["false-outage"]),
        ([], SERVED, report(0, verified=False), ["not-healthy"]),
        (KILL, SERVED, report(1, "member-away", "n2"), ["wrong-node"]),
        (KILL, SERVED, report(3), ["no-verdict"]),
        (MOVE, READS_FAIL, report(1, "queries-refused", "10.0.0.11"), ["missed-address"]),
        (MOVE, READS_FAIL, report(1, "queries-refused", "10.0.0.211"), []),
    ],
)
def test_verdict(faults: list[Fault], client: Experience, result: Report, rules: list[str]) -> None:
    system = Drill(
        Mock(running=lambda: [1, 2], with_neighbours=tuple, host="10.0.0.21{}".format), None
    )
    assert [each.rule for each in judge_verdict(system, faults, client, result, [1, 2])] == rules


@pytest.mark.parametrize(
    ("outcome", "client", "had_faults", "is_right"),
    [
        ("safe", SERVED, False, True),
        ("safe", READS_FAIL, True, False),
        ("fails", READS_FAIL, False, True),
        ("fails", SERVED, True, False),
        ("unknown", SERVED, True, True),
        ("unknown", SERVED, False, False),
    ],
)
def test_prediction(outcome: str, client: Experience, had_faults: bool, is_right: bool) -> None:
    violations = judge_prediction(prediction(outcome), client, Damage(), had_faults=had_faults)
    assert (not list(violations)) == is_right


@pytest.mark.parametrize(
    ("outcome", "damage", "rules"),
    [
        ("safe", Damage(longest_gap_s=5), []),
        ("safe", Damage(longest_gap_s=20), ["long-failover"]),
        ("safe", Damage(lost=1), ["lost-writes"]),
        ("safe", Damage(read_error="timed out"), ["wrong-prediction"]),
        ("fails", Damage(lost=1), []),
    ],
)
def test_prediction_covers_the_continuous_writes(
    outcome: str, damage: Damage, rules: list[str]
) -> None:
    violations = judge_prediction(prediction(outcome), SERVED, damage, had_faults=True)
    assert [each.rule for each in violations] == rules


def test_replica_with_a_missing_or_wrong_old_value_contradicts_a_healthy_verdict() -> None:
    old, gone, recent = Write("j", 0, "a", 1.0), Write("j", 1, "b", 2.0), Write("j", 2, "c", 9.0)
    stored = {1: {0: "a", 2: "c"}, 2: {0: "a"}, 3: {0: "wrong", 2: "c"}, 4: {2: "c"}}
    replicas = Replicas([old, gone, recent], {"j": stored})
    behind = replicas.behind(before=5.0)
    assert (behind, replicas.destroyed()) == ({3: 1, 4: 1}, {gone})
    assert [each.rule for each in judge_replicas(report(0), behind)] == ["missed-lag"]
    assert not list(judge_replicas(report(1, "copies-missing"), behind))
    assert not list(judge_replicas(report(0), {}))


@pytest.mark.parametrize("first", [1, 11, 4_321])
def test_each_cycle_of_seeds_has_load_and_every_fault_of_replicas_and_hosts(first: int) -> None:
    kinds = {kind for seed in range(first, first + 10) for kind in kinds_of(seed)}
    assert kinds >= {"load", "stall", "slow", "restore", "kill-host"}
    assert kinds.intersection(MOVES)


def test_known_blind_spot_is_not_a_pass_and_hides_no_failure() -> None:
    missed = [Violation("missed-lag", "n3 lacks 15 values")]
    assert round_result([], [], "") == "passed"
    assert round_result([], missed, "") == "blind-spot"
    assert round_result(missed, missed, "") == "failed"
