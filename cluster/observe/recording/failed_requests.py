"""Finds the runs of failed requests in a history.

The nodes count their failures in each report, so an outage has a record even if no probe is missed. An
unstable period counts the failures during it. An incident counts none, so it hides none.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from msgspec import Struct

from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import MetricsReported
from cluster.observe.health.statements import sorted_nodes
from cluster.observe.state.nodes.stability import Instability
from cluster.util.grammar import joined
from cluster.util.printable import printable_text
from cluster.values.members import NodeId
from cluster.values.snapshot import RECENT_US

RUN_GAP_US: Final = 30 * SECOND
"""Longest calm within one run, and between the starts of the nodes that form a cluster."""
RUN_FAILURES_MIN: Final = 2
JOINING_US: Final = 5 * SECOND
"""Microseconds after its start within which a node has found its peers and its partitions."""


class FailureRun(Struct, frozen=True):
    """Valid requests that failed with short pauses, outside an unstable period."""

    nodes: tuple[NodeId, ...]
    """The nodes that had received the requests."""
    summary: str
    began: int
    ended: int
    """0 if the run isn't over."""
    failed_requests: int
    code: str
    """The leading error, or an empty string if the nodes' release doesn't report it."""
    last_failed_at: int


class FailureReport(NamedTuple):
    """The failures of one node in one interval."""

    ended: int
    began: int
    node: NodeId
    failed: int
    code: str


class FailureCollector:
    def __init__(self) -> None:
        self.reports: list[FailureReport] = []
        self._known: set[NodeId] = set()
        """The nodes that have reported, or that a peer has heard from."""
        self._has_served = False
        self._start_ends_at = 0
        """The time until which the cluster was starting, or 0 if the history begins later."""

    def add(self, facts: Iterable[Fact], cluster: ObservedCluster) -> None:
        """Take the next facts, and the state of the cluster after them."""
        for fact in facts:
            report = fact.payload
            if not isinstance(report, MetricsReported) or cluster.node(fact.node).external:
                continue
            self._follow_start(fact, report, cluster)
            if failed := _count_failures(report):
                began, code = fact.at - report.interval_us, _leading_code(report)
                self.reports.append(FailureReport(fact.at, began, fact.node, failed, code))

    def _follow_start(self, fact: Fact, report: MetricsReported, cluster: ObservedCluster) -> None:
        """Extend the cluster's start for each new member, until the cluster has served requests and
        its members have stopped arriving.
        """
        started_at = cluster.node(fact.node).started_at
        is_new = started_at > fact.at - JOINING_US
        if not is_new and not self._start_ends_at:
            self._has_served = True
        is_forming = not self._has_served or fact.at < self._start_ends_at + RUN_GAP_US
        newcomers = {fact.node, *report.last_contact} - self._known
        self._known |= newcomers
        is_alone = not self._has_served and not report.last_contact
        if is_forming and (newcomers or is_alone):
            self._start_ends_at = fact.at + JOINING_US
        requests = report.rates.key_requests
        self._has_served |= requests.tried > requests.failed

    def count_during(self, period: Instability) -> int:
        return sum(each.failed for each in self.reports if period.was_active_at(each.ended))

    def runs(self, now: int, periods: Sequence[Instability]) -> list[FailureRun]:
        """Return the runs of the failures that these periods don't count. A run that outlasts the
        cluster's start keeps the failures during that start.
        """
        others = (r for r in self.reports if not any(p.was_active_at(r.ended) for p in periods))
        runs: list[FailureRun] = []
        for group in grouped_by_calms(sorted(others)):
            later = (each.failed for each in group if each.ended > self._start_ends_at)
            if sum(later) >= RUN_FAILURES_MIN:
                runs.append(run_of(group, now))
        return runs


def grouped_by_calms(reports: Iterable[FailureReport]) -> list[list[FailureReport]]:
    """Split sorted reports at each calm that ends a run."""
    groups: list[list[FailureReport]] = []
    for report in reports:
        if not groups or report.ended > groups[-1][-1].ended + RUN_GAP_US:
            groups.append([])
        groups[-1].append(report)
    return groups


def _count_failures(report: MetricsReported) -> int:
    """Count the valid reads, writes, room calls and topic requests that failed in an interval."""
    failed = report.rates.key_requests.failed
    for service, error_class, count in report.rates.errors:
        if service != "keys" and error_class == "failure":
            failed += count
    return failed


def _leading_code(report: MetricsReported) -> str:
    """Return the most frequent of the errors that occurred in the report's own interval."""
    errors = [error for error in report.recent.errors if not error.is_invalid]
    since = max((error.last_at for error in errors), default=0) - report.interval_us
    return next((printable_text(error.code) for error in errors if error.last_at >= since), "")


def run_of(reports: Sequence[FailureReport], now: int) -> FailureRun:
    codes = Counter[str]()
    for report in reports:
        codes[report.code] += report.failed
    nodes = sorted_nodes(report.node for report in reports)
    is_over = reports[-1].ended <= now - RECENT_US
    return FailureRun(
        nodes=nodes,
        summary=f"Requests failed at {joined(nodes)}",
        began=min(report.began for report in reports),
        ended=reports[-1].ended if is_over else 0,
        failed_requests=codes.total(),
        code=max(filter(None, codes), key=codes.__getitem__, default=""),
        last_failed_at=reports[-1].ended,
    )
