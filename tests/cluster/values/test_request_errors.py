"""Tests the table of error codes, and the bounds of the counts."""

from typing import get_args

import pytest

from cluster.config import SECOND
from cluster.protocol.messages import ErrorCode
from cluster.values.request_counts import CODES_MAX, RecentIntervals, RequestCounter
from cluster.values.request_errors import ERROR_RULES, error_class
from cluster.values.snapshot import OperationRates


def test_every_code_has_one_row_and_every_error_has_a_remedy() -> None:
    assert sorted(code for rule in ERROR_RULES for code in rule.codes) == sorted(
        get_args(ErrorCode)
    )
    assert all(rule.remedy for rule in ERROR_RULES if rule.error_class != "normal")


@pytest.mark.parametrize(
    ("expected", "codes"),
    [
        (
            "failure",
            ["overload", "context too long", "given up", "unknown behaviour", "a new code"],
        ),
        ("invalid", ["too many siblings", "no token", "no conditions", "value too long"]),
        ("normal", ["", "absent", "changed", "elsewhere", "leaving"]),
    ],
)
def test_class_does_not_follow_the_http_status(expected: str, codes: list[str]) -> None:
    assert {error_class(code) for code in codes} == {expected}


def test_counts_are_bounded_and_expire() -> None:
    counter, recent = RequestCounter(), RecentIntervals(SECOND)
    for number in range(1_000):
        counter.count_error("keys", f"code {number}", f"key {number}", number)
    counter.count_error("keys", "no token", "", 1_000)
    assert len(counter.errors) <= CODES_MAX + 2
    recent.add_requests(SECOND, OperationRates(valid=counter.valid_requests("keys")), counter)
    summary = recent.summarize(SECOND)
    assert summary.key_requests.failed == 1_000
    assert [error.is_invalid for error in summary.errors] == [False] * 4 + [True]
    assert summary.errors[0].last_key == "key 999"
    assert recent.summarize(11 * SECOND) == RecentIntervals(SECOND).summarize(0)
