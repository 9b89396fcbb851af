"""Tests of the cache that groups metric samples into time slots for the charts."""

from __future__ import annotations

import weakref
from random import Random

from msgspec import Struct

from tui.status.details.metrics import LATE_US, SPAN_US
from tui.view.model import SAMPLES_US
from tui.view.series import CACHE_LIFETIME_US, aggregate_by_time_slot

WIDTH = 1_000


class Reading(Struct, frozen=True):
    """A timestamped sample."""

    at: int
    value: int


def uncached_slots(history: list[Reading], end: int, columns: int) -> list[list[int] | None]:
    """Group the samples into one time slot per chart column, without using the cache."""
    last = (end - 1) // WIDTH
    slots = [
        [each.value for each in history if each.at < end and each.at // WIDTH == last - back]
        for back in range(columns - 1, -1, -1)
    ]
    return [slot or None for slot in slots]


def test_cached_row_equals_uncached_row() -> None:
    """The test changes lists of samples at random: it appends samples, sometimes with an earlier
    timestamp, drops the oldest samples, and copies whole lists.
    """
    for seed in range(30):
        random = Random(seed)
        branches: list[list[Reading]] = [[]]
        for _ in range(120):
            history = random.choice(branches)
            before = history[-1].at if history else 50_000
            at = max(1, before + random.choice((0, 130, 250, 250, 900, 4_000, -700)))
            history.append(Reading(at, random.randrange(1_000)))
            while history[0].at < at - 12_000:
                history.pop(0)
            if random.random() < 0.05 and len(branches) < 4:
                branches.append(history.copy())
            end = (at - random.choice((0, 300, 2_000))) // WIDTH * WIDTH
            for count in (1, 5, 10):
                row = aggregate_by_time_slot(
                    history,
                    (end, count, WIDTH),
                    "values",
                    lambda slot: [each.value for each in slot],
                )
                assert list(row) == uncached_slots(history, end, count), f"seed {seed}"


def test_unchanged_row_is_reused_without_recomputation() -> None:
    history = [Reading(at, at) for at in range(0, 20_000, 250)]
    made: list[int] = []

    def make(slot: object) -> int:
        made.append(id(slot))
        return len(made)

    first = aggregate_by_time_slot(history, (15_000, 10, WIDTH), "counted", make)
    assert len(made) == 10
    # These samples are later than the last time slot of the chart.
    history += [Reading(at, at) for at in range(20_000, 21_000, 250)]
    assert aggregate_by_time_slot(history[5:], (15_000, 10, WIDTH), "counted", make) is first
    next_one = aggregate_by_time_slot(history[5:], (16_000, 10, WIDTH), "counted", make)
    assert len(made) == 11
    assert next_one[:-1] == first[1:]


def test_view_retains_enough_samples_for_one_minute_of_slots() -> None:
    """The history must be longer than the chart. Otherwise, the oldest visible time slot would lose
    samples and keep changing.
    """
    for columns_ in range(24, 200):
        assert SPAN_US + SPAN_US // columns_ + LATE_US <= SAMPLES_US


def test_samples_of_a_hidden_chart_are_released() -> None:
    class Sample:
        at = 500

    sample = Sample()
    reference = weakref.ref(sample)
    aggregate_by_time_slot([sample], (WIDTH, 1, WIDTH), "count", len)
    del sample
    assert reference() is not None
    aggregate_by_time_slot([Reading(1, 1)], (3 * CACHE_LIFETIME_US, 1, WIDTH), "count", len)
    assert reference() is None
