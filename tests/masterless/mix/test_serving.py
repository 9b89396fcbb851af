"""Tests of the rule that compares failed writes with the baseline, on simulated applications."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from random import Random

import pytest

from cluster.lab.beam.workload.outcomes import WriteTally
from cluster.values.members import NodeId
from masterless.mix.serving import (
    BASELINE_SIZE,
    OVERLOADED_SAMPLES_MAX,
    BaselineSampler,
    RecoverySampler,
    Sample,
    Serving,
    compare,
    is_significantly_worse,
)

A, B, C = NODES = tuple(map(NodeId, "abc"))
TIMEOUT_S = 30
RUNS = 100
FAULTS = 9
Shares = Callable[[float], Sequence[float]]
"""The probability that a write through each node fails, at a given second."""


class Application:
    def __init__(self, rng: Random, rate: int) -> None:
        self._rng, self._rate = rng, rate

    def baseline(self, shares: Shares) -> Sample:
        sampler, second = BaselineSampler(), 0.0
        count = BASELINE_SIZE.writes_at(self._rate)
        while True:
            sample = self._sample(shares, second, count)
            if (baseline := sampler.add(sample, is_late=second >= TIMEOUT_S)) is not None:
                return baseline
            second += count / self._rate

    def recovery(self, baseline: Sample, shares: Shares) -> Serving:
        sampler, second = RecoverySampler(baseline), 0.0
        while True:
            count = sampler.next_size.writes_at(self._rate)
            sample = self._sample(shares, second, count)
            if (serving := sampler.add(sample, is_late=second >= TIMEOUT_S)) is not None:
                return serving
            second += count / self._rate

    def _sample(self, shares: Shares, second: float, count: int) -> Sample:
        failed = [0] * len(NODES)
        for number in range(count):
            for index, share in enumerate(shares(second + number / self._rate)):
                failed[index] += self._rng.random() < share
        return {node: WriteTally(count, failed[index]) for index, node in enumerate(NODES)}


def always(*shares: float) -> Shares:
    return lambda _second: shares


def until(end_s: float, first: Shares, then: Shares) -> Shares:
    return lambda second: first(second) if second < end_s else then(second)


HEALTHY, DOWN = always(0, 0, 0), always(1, 1, 1)


@pytest.mark.slow
@pytest.mark.parametrize("rate", [2, 10])
@pytest.mark.parametrize(
    "shares",
    [(0.01,) * 3, (0.1,) * 3, (0.5,) * 3, (0.9,) * 3, (0, 0, 0.03), (0, 0, 0.3), (0, 1, 1)],
)
def test_application_that_always_refuses_some_writes_passes_a_series(
    shares: tuple[float, ...], rate: int
) -> None:
    application, failed_runs = Application(Random(1), rate), 0
    for _ in range(RUNS):
        baseline = application.baseline(always(*shares))
        results = [application.recovery(baseline, always(*shares)) for _ in range(FAULTS)]
        failed_runs += any(serving.outage for serving in results)
    assert failed_runs <= 0.02 * RUNS


@pytest.mark.slow
@pytest.mark.parametrize("rate", [2, 10])
@pytest.mark.parametrize(
    ("before", "after"),
    [
        (HEALTHY, DOWN),
        (HEALTHY, always(0, 0, 1)),
        (HEALTHY, always(0, 0, 0.2)),
        (HEALTHY, always(0.1, 0.1, 0.1)),
        (always(1, 0, 0), always(1, 0, 0.25)),
        (always(0.2, 0.2, 0.2), always(0.2, 0.2, 0.6)),
        (always(0.9, 0.9, 0.9), DOWN),
        (until(12, DOWN, HEALTHY), always(0, 0, 0.2)),
    ],
    ids=["whole", "node", "shard", "tenth", "follower", "flaky", "mostly failing", "slow start"],
)
def test_lasting_outage_fails_after_one_fault(before: Shares, after: Shares, rate: int) -> None:
    application = Application(Random(1), rate)
    results = [application.recovery(application.baseline(before), after) for _ in range(RUNS)]
    assert sum(bool(serving.outage) for serving in results) >= 0.95 * RUNS


@pytest.mark.parametrize("rate", [2, 10])
@pytest.mark.parametrize("outage_s", [0.5, 10, TIMEOUT_S])
def test_outage_that_ends_within_the_timeout_passes(outage_s: float, rate: int) -> None:
    application = Application(Random(1), rate)
    serving = application.recovery(application.baseline(HEALTHY), until(outage_s, DOWN, HEALTHY))
    assert serving.is_as_before


def test_one_bad_sample_does_not_fail_even_after_the_timeout() -> None:
    sampler = RecoverySampler({A: WriteTally(80, 0)})
    assert sampler.add({A: WriteTally(40, 40)}, is_late=True) is None


@pytest.mark.parametrize(("failed", "outage"), [(0, ()), (20, (A,))])
def test_overloaded_machine_gets_more_time_but_no_pass(
    failed: int, outage: tuple[NodeId, ...]
) -> None:
    sampler = RecoverySampler({A: WriteTally(80, 0)})
    for _ in range(1 + OVERLOADED_SAMPLES_MAX):
        assert sampler.add({A: WriteTally(60, 20)}, is_late=True, delay_s=0.2) is None
    serving = sampler.add({A: WriteTally(60, failed)}, is_late=True, delay_s=0.2)
    assert serving is not None
    assert serving.outage == outage


def test_rare_failures_are_undecided() -> None:
    serving = compare({A: WriteTally(60, 2)}, baseline={A: WriteTally(80, 0)})
    assert (serving.outage, serving.undecided) == ((), (A,))


def test_leader_may_move_but_not_disappear() -> None:
    leads, follows = WriteTally(80, 0), WriteTally(80, 80)
    baseline = {A: leads, B: follows, C: follows}
    assert compare({A: follows, B: leads, C: follows}, baseline=baseline).is_as_before
    assert compare({A: follows, B: follows, C: follows}, baseline=baseline).outage == (A,)
    assert compare({A: follows, B: WriteTally(80, 40)}, baseline=baseline).outage == (B,)


def test_new_node_must_serve_like_the_other_nodes() -> None:
    sample = {A: WriteTally(40, 0), B: WriteTally(40, 40)}
    assert compare(sample, baseline={A: WriteTally(80, 0)}).outage == (B,)


@pytest.mark.parametrize(("writes", "is_significant"), [(6, False), (7, True)])
def test_significance_is_that_of_the_exact_test(writes: int, is_significant: bool) -> None:
    """All failures fall into one of two equal samples once in 924 cases, or once in 3,432."""
    after, before = WriteTally(writes, writes), WriteTally(writes, 0)
    assert is_significantly_worse(after, before=before) is is_significant
