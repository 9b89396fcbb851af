"""Tests of the trackers that decide whether a replica is current."""

import pytest

from masterless.adapters.replication import DivergenceTracker, LagTracker, Reading

SECOND = 1_000_000


def states(lags_s: list[int], writes_per_s: int) -> list[str]:
    """Return the states of a replica that is read once per second, and has these lags."""
    tracker, found = LagTracker(), []
    for second, lag_s in enumerate(lags_s, 100):
        leader = Reading(second * SECOND, second * writes_per_s)
        found.append(tracker.update(leader, Reading(leader.at, (second - lag_s) * writes_per_s)))
    return found


@pytest.mark.parametrize("rate", [1, 10**9])
def test_the_state_depends_on_the_age_of_the_missing_writes(rate: int) -> None:
    assert states([2] * 9, rate) == ["unknown"] * 2 + ["current"] * 7
    assert states([60] * 7, rate) == ["unknown"] * 5 + ["behind"] * 2


def test_a_replica_must_catch_up_clearly_to_be_current_again() -> None:
    assert states([0, 1, 2, 3, 4, 5, 6, 4, 1], 1)[-4:] == ["current", "behind", "behind", "current"]


def test_an_old_reading_of_the_replica_proves_no_lag() -> None:
    tracker = LagTracker()
    for second in range(1, 300):
        assert tracker.update(Reading(second * SECOND, second), Reading(SECOND, 1)) == "current"


def test_entries_that_a_new_leader_lacks_are_not_awaited() -> None:
    tracker = LagTracker()
    tracker.update(Reading(SECOND, 90), Reading(SECOND, 50))
    assert tracker.update(Reading(9 * SECOND, 51), Reading(9 * SECOND, 51)) == "current"


@pytest.mark.parametrize(
    ("comparisons", "expected"),
    [
        ([False, False], "unknown"),
        ([False, None, False, False, *[None] * 9], "diverged"),
        ([False, False, True, False, False], "current"),
        ([False, *[None] * 5], "current"),
    ],
)
def test_only_repeated_mismatches_are_a_divergence(comparisons: list, expected: str) -> None:
    tracker = DivergenceTracker()
    for second, is_equal in enumerate(comparisons, 1):
        tracker.update(is_equal, second * SECOND)
    assert tracker.state == expected
