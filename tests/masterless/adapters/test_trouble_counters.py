"""Tests the conclusions from a server's cumulative counter of errors."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from cluster.config import SECOND
from masterless.adapters.trouble_counters import YOUNG_US, TroubleCounter


def recurring_seconds(rises_s: Sequence[int]) -> list[int]:
    """Read a counter once per second, and return the times at which its fault counts as recurring."""
    counter, total, seconds = TroubleCounter(), 0, []
    for second in range(1_200):
        total += second in rises_s
        if counter.update(total, started_at=0, now=second * SECOND).is_recurring:
            seconds.append(second)
    return seconds


@pytest.mark.parametrize("period_s", [25, 120])
def test_fault_stays_open_from_its_third_episode_until_it_stops(period_s: int) -> None:
    rises_s = [period_s * number for number in range(1, 7)]
    assert recurring_seconds(rises_s) == list(range(3 * period_s, 8 * period_s))


@pytest.mark.parametrize("rises_s", [range(1, 30), (10, 100), (10, 400, 800)])
def test_one_burst_and_rare_errors_do_not_recur(rises_s: Sequence[int]) -> None:
    assert recurring_seconds(rises_s) == []


def test_only_the_first_reading_of_a_young_process_proves_earlier_errors() -> None:
    counter = TroubleCounter()
    readings = ((5, SECOND), (9, 2 * SECOND), (9, YOUNG_US))
    earlier = [
        counter.update(total, started_at=0, now=now).earlier_errors for total, now in readings
    ]
    assert earlier == [5, 5, 0]
    assert counter.update(0, started_at=YOUNG_US, now=YOUNG_US + SECOND).earlier_errors == 0
