"""Tests of the rules in `tests.bench.drills.rules`, which check the output of `status` during fault
injection. Each rule must reject an example of incorrect output.
"""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from tests.bench.drills.etcd import Drill
from tests.bench.drills.faults import Fault
from tests.bench.drills.rules import Experience, Report, judge_prediction, judge_verdict
from tests.bench.drills.system import Json, Request

SERVED = Experience({1: [Request("read", "k"), Request("write", "k")]})
READS_FAIL = Experience({1: [Request("read", "k", "timed out"), Request("write", "k")]})
KILL, LINK = [Fault("kill", (3,))], [Fault("link", (1, 2))]


def report(exit_status: int, code: str = "", node: str = "n3", **fields: object) -> Report:
    reasons = [{"word": code, "text": "", "nodes": [node], "must_start": []}] if code else []
    document = {"verdict": "text", "verified": True, "reasons": reasons, **fields}
    return Report((), (1,), exit_status, document)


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
    ],
)
def test_verdict(faults: list[Fault], client: Experience, result: Report, rules: list[str]) -> None:
    system = Drill(Mock(running=lambda: [1, 2]), None)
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
    failures = [{"kind": "data"}] if outcome == "fails" else []
    without: Json = {"outcome": outcome, "failures": failures, "unverified": []}
    prediction = report(int(outcome != "safe"), without=without)
    assert (not list(judge_prediction(prediction, client, had_faults))) == is_right
