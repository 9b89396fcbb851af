"""Tests of the separation of unrelated failures."""

from __future__ import annotations

from cluster.observe.polling.grouping import SEPARATE_FAILURES_MAX, separate_failures


def test_ranges_with_a_common_failed_node_are_one_failure() -> None:
    assert separate_failures(["de", "ab", "f", "bc", "ab", ""]) == [{*"abc"}, {*"de"}, {"f"}]


def test_outage_of_a_rack_is_one_failure() -> None:
    rack = [[f"n{number}"] for number in range(SEPARATE_FAILURES_MAX + 1)]
    assert len(separate_failures(rack[1:])) == SEPARATE_FAILURES_MAX
    assert len(separate_failures(rack)) == 1
