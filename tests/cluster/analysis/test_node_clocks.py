"""Tests of the estimation and correction of each node's clock offset."""

from __future__ import annotations

import pytest
from msgspec.structs import fields as inspected
from msgspec.structs import replace

from cluster.analysis.node_clocks import NodeClocks, to_local_time
from cluster.facts.envelope import Fact
from cluster.facts.node import SuspicionRaised
from cluster.values.members import NodeId
from tests.tui.every_fact import EVERY

N1 = NodeId("n1")
SECOND = 1_000_000
DAY = 86_400 * SECOND
START = 1_000 * DAY
LATE = 3_000
"""Microseconds that a node's event takes to reach the observer."""


def reported_offsets(
    clocks: NodeClocks, ahead: int, began: int, lasting_s: int, late: int = LATE
) -> list[int]:
    """Pass one timestamp per second from a node whose clock is `ahead` microseconds fast, and
    return the clock offsets that the estimator reports.
    """
    moments = range(began, began + lasting_s * SECOND, SECOND)
    found = [clocks.update_offset(N1, at + ahead, at + late) for at in moments]
    return [news for news in found if news is not None]


@pytest.mark.parametrize("ahead", [30 * DAY, 4 * SECOND, -4 * SECOND, -8 * 3_600 * SECOND])
def test_clock_offset_is_detected_from_the_first_fact_and_reported_once(ahead: int) -> None:
    clocks = NodeClocks()
    assert reported_offsets(clocks, ahead, START, 60) == [ahead - LATE]
    assert clocks.clock_ahead_us(N1) == ahead - LATE


def test_small_clock_offsets_are_ignored() -> None:
    assert (
        reported_offsets(NodeClocks(), SECOND, START, 20)
        == reported_offsets(NodeClocks(), -SECOND, START, 20)
        == []
    )


def test_briefly_delayed_facts_are_not_mistaken_for_a_clock_offset() -> None:
    clocks = NodeClocks()
    reported_offsets(clocks, 0, START, 10)
    assert reported_offsets(clocks, 0, START + 10 * SECOND, 3, late=4 * SECOND) == []
    assert reported_offsets(clocks, 0, START + 17 * SECOND, 10) == []


def test_clock_jump_after_a_suspend_and_its_correction_are_both_tracked() -> None:
    clocks = NodeClocks()
    reported_offsets(clocks, 0, START, 10)
    slept = START + 3_600 * SECOND
    assert reported_offsets(clocks, -3_590 * SECOND, slept, 12) == [-3_590 * SECOND - LATE]
    assert reported_offsets(clocks, 0, slept + 12 * SECOND, 12) == [0]


def test_all_timestamps_of_a_fact_are_shifted_except_unset_ones() -> None:
    raised = SuspicionRaised(NodeId("n2"), 1, 0, N1, "silent", START + DAY)
    (fact,) = to_local_time([Fact(N1, 1, 1, START, START, raised)], DAY)
    assert (fact.at, fact.hlc, fact.id) == (START - DAY, START - DAY, (N1, 1, 1))
    assert isinstance(fact.payload, SuspicionRaised)
    assert fact.payload.deadline == START
    never = replace(raised, deadline=0)
    assert to_local_time([Fact(N1, 1, 2, START, START, never)], DAY)[0].payload == never


def test_every_fact_type_with_a_timestamp_is_shifted() -> None:
    """Clock skew correction must cover every event type that contains a timestamp. The test
    recognizes timestamp fields by their names.
    """
    moments = ("at", "since", "last_contact", "deadline", "started_at", "oldest_at")
    for payload in EVERY:
        named = {f.name for f in inspected(payload) if f.name in moments}
        (fact,) = to_local_time([Fact(N1, 1, 1, START, START, payload)], DAY)
        assert not named or fact.payload != payload, payload
