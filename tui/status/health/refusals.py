"""Measures the share of the workload's recent operations that succeeded."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.analysis.percentages import format_percent
from tui.status.state.coverage import MIN_SUCCESS_RATE, nodes_failing_operations
from tui.view.model import ClusterView, OperationOutcomeCounts

SPAN_US: Final = 10_000_000
"""Length in microseconds of the period over which operations are counted."""
CURRENT_US: Final = 1_000_000
"""The span of the operations that count as current."""
STALE_US: Final = 2_000_000
"""Microseconds without new results after which the workload is ignored."""
TRIED_LEAST: Final = 20


class SuccessRate(NamedTuple):
    """The number of attempted and of successful operations within the last `SPAN_US`."""

    tried: int
    answered: int

    def __str__(self) -> str:
        return format_percent(self.answered / self.tried)


def _success_rate(counts: Sequence[OperationOutcomeCounts]) -> SuccessRate:
    return SuccessRate(sum(each.tried for each in counts), sum(each.succeeded for each in counts))


def success_rate_if_low(view: ClusterView, now: int) -> SuccessRate | None:
    """Return the workload's success rate if it has been persistently too low, or else None."""
    tallies = view.court.operation_counts
    if not tallies or now - tallies[-1].at > STALE_US:
        return None
    until = tallies[-1].at
    if tallies[0].began > until - SPAN_US:
        return None
    share = _success_rate([tally for tally in tallies if tally.began >= until - SPAN_US])
    if share.tried < TRIED_LEAST or share.answered >= MIN_SUCCESS_RATE * share.tried:
        return None
    second_half = _success_rate([tally for tally in tallies if tally.began >= until - SPAN_US // 2])
    # The failures must persist. The statement about an incident covers a short outage.
    return share if second_half.answered < MIN_SUCCESS_RATE * second_half.tried else None


def current_success_rate(view: ClusterView) -> SuccessRate | None:
    """Return the success rate of the workload's operations in the last second, or None if no
    operation finished.
    """
    tallies = view.court.operation_counts
    share = _success_rate([tally for tally in tallies if tally.at > tallies[-1].at - CURRENT_US])
    return share if share.tried else None


def has_recent_failures(view: ClusterView, now: int) -> bool:
    """Return whether requests have just failed. Without a workload, the nodes' own counts decide."""
    tallies = view.court.operation_counts
    if not tallies or now - tallies[-1].at > STALE_US:
        return bool(nodes_failing_operations(view.nodes, now))
    rate = _success_rate([tally for tally in tallies if tally.at > now - CURRENT_US])
    return rate.answered < rate.tried
