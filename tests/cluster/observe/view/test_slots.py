"""Tests of the cache that groups metric samples into time slots for the charts."""

from __future__ import annotations

import weakref
from operator import attrgetter
from random import Random
from statistics import fmean

import pytest
from msgspec import Struct
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.facts.node import MetricsReported
from cluster.observe.details.metrics import SPAN_US
from cluster.observe.fold.nodes import apply_metrics_report
from cluster.observe.state.rates import LATE_US
from cluster.observe.view.model import SAMPLES_US
from cluster.observe.view.series import CACHE_LIFETIME_US, TimeSlots, slots_of
from tests.system.truth.judges.figure_ledger import CountedCluster

WIDTH = 10
VALUE = attrgetter("value")


class Reading(Struct, frozen=True):
    """A timestamped sample."""

    at: int
    interval_us: int
    value: int


def mean_of_each_microsecond(history: list[Reading], began: int) -> float | None:
    values = {
        us: each.value for each in history for us in range(each.at - each.interval_us, each.at)
    }
    known = [values[us] for us in range(began, began + WIDTH) if us in values]
    return fmean(known) if known else None


@pytest.mark.slow
def test_slots_have_the_mean_of_the_time_that_was_reported() -> None:
    """The histories grow unevenly and with gaps, lose their oldest samples, and branch."""
    for seed in range(8):
        random = Random(seed)
        branches = [[Reading(500, 1, 1)]]
        for _ in range(80):
            history, interval = random.choice(branches), random.choice((1, 2, 3, 9, 40))
            at = history[-1].at + interval + random.choice((0, 0, 0, 25))
            history.append(Reading(at, interval, random.randrange(1_000)))
            del history[:-12]
            if random.random() < 0.05:
                branches.append(history.copy())
            span = TimeSlots((at + random.choice((20, 0, -20))) // WIDTH * WIDTH, 10, WIDTH)
            row = [slot and slot.mean(VALUE) for slot in slots_of(history, span)]
            assert row == [mean_of_each_microsecond(history, each) for each in span.starts], seed


def test_reports_in_any_order_fill_the_slots_of_their_times() -> None:
    facts = []
    cluster = CountedCluster(lambda new, _: facts.extend(new) or new, 1).run(4)
    reports = [fact for fact in facts if isinstance(fact.payload, MetricsReported)]
    assert len(reports) > 10
    Random(0).shuffle(reports)
    node, span = replace(cluster.view.nodes["n1"], samples=()), TimeSlots(cluster.now, 4, SECOND)
    for count, report in enumerate(reports, 1):
        node = apply_metrics_report(node, report, report.payload)
        intervals = [(each.at - each.payload.interval_us, each.at) for each in reports[:count]]
        for began, slot in zip(span.starts, slots_of(node.samples, span), strict=True):
            expected = {end for start, end in intervals if began < end and start < began + SECOND}
            assert {each.at for each in (slot.samples if slot else ())} == expected


def test_unchanged_slots_are_reused() -> None:
    history = [Reading(at, 2, at) for at in range(0, 200, 2)]
    first = slots_of(history[:-5], TimeSlots(150, 10, WIDTH))
    assert slots_of(history[5:], TimeSlots(150, 10, WIDTH)) is first
    assert slots_of(history[5:], TimeSlots(160, 10, WIDTH))[:-1] == first[1:]


def test_view_retains_enough_samples_for_one_minute_of_slots() -> None:
    """The history must be longer than the chart. Otherwise, the oldest visible time slot would lose
    samples and keep changing.
    """
    for columns_ in range(24, 200):
        assert SPAN_US + SPAN_US // columns_ + LATE_US <= SAMPLES_US


def test_samples_of_a_hidden_chart_are_released() -> None:
    class Sample:
        at = interval_us = 5

    sample = Sample()
    reference = weakref.ref(sample)
    slots_of([sample], TimeSlots(WIDTH, 1, WIDTH))
    del sample
    assert reference() is not None
    for lifetimes in (1, 2):
        slots_of([], TimeSlots(lifetimes * CACHE_LIFETIME_US, 1, WIDTH))
    assert reference() is None
