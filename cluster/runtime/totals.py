"""Accumulate a node's periodic reports into monotonic counters.

Each report covers one interval, so that the dashboard can draw rates without any history.
Prometheus can scrape at any time and needs cumulative counters instead.
"""

from __future__ import annotations

from collections import Counter
from typing import Literal

from msgspec import Struct, field

from cluster.facts.envelope import Fact
from cluster.facts.node import (
    HintsExpired,
    MemberChanged,
    MessageReceived,
    MessageSent,
    MetricsReported,
    PersistFailed,
    ReadRepaired,
    StallNoticed,
    SuspicionRaised,
    TombstonesReaped,
)
from cluster.values.snapshot import DurationBuckets

CountedEvent = Literal[
    "suspicions", "stalls", "disk_refusals", "read_repairs", "hints_expired", "tombstones_reaped"
]


class NodeTotals(Struct):
    """Cumulative counters since the node started. Pass each of the node's facts to `apply_fact`."""

    metrics_report: MetricsReported | None = None
    """The most recent periodic report."""
    operations: Counter[str] = field(default_factory=Counter[str])
    """Number of operations by kind: "get" for reads, and "put" for anything that changes a key."""
    failed: int = 0
    """Number of operations that didn't reach their quorum."""
    durations: dict[str, DurationBuckets] = field(default_factory=lambda: {"put": {}, "get": {}})
    sent: Counter[str] = field(default_factory=Counter[str])
    """Number of messages sent, by kind."""
    received: Counter[str] = field(default_factory=Counter[str])
    """Number of messages received, by kind."""
    dropped: Counter[str] = field(default_factory=Counter[str])
    """Number of messages dropped, by reason."""
    bytes_out: int = 0
    bytes_in: int = 0
    disk_bytes: int = 0
    state_changes: Counter[str] = field(default_factory=Counter[str])
    """Number of times that a member changed to each state, in this node's view."""
    events: Counter[CountedEvent] = field(default_factory=Counter[CountedEvent])
    request_errors: Counter[tuple[str, str]] = field(default_factory=Counter[tuple[str, str]])
    """Number of error responses, by service and class."""

    def apply_fact(self, fact: Fact) -> None:
        payload = fact.payload
        if type(payload) is MessageSent or type(payload) is MessageReceived:
            return  # These are the most frequent facts, so skip the comparisons below.
        match payload:
            case MetricsReported() as metrics_report:
                self._add_metrics_report(metrics_report)
            case MemberChanged(record=record):
                self.state_changes[record.state.label] += 1
            case SuspicionRaised():
                self.events["suspicions"] += 1
            case StallNoticed():
                self.events["stalls"] += 1
            case PersistFailed():
                self.events["disk_refusals"] += 1
            case ReadRepaired():
                self.events["read_repairs"] += 1
            case HintsExpired(count=count):
                self.events["hints_expired"] += count
            case TombstonesReaped(count=count):
                self.events["tombstones_reaped"] += count
            case _:
                pass

    def _add_metrics_report(self, report: MetricsReported) -> None:
        self.metrics_report = report
        rates = report.rates
        self.operations.update(put=rates.puts, get=rates.gets)
        self.failed += rates.failed
        for service, error_class, count in rates.errors:
            self.request_errors[service, error_class] += count
        for kind, times in (("put", rates.put_times), ("get", rates.get_times)):
            histogram = self.durations[kind]
            for bucket, count in times.items():
                histogram[bucket] = histogram.get(bucket, 0) + count
        self.sent.update(report.sent)
        self.received.update(report.received)
        self.dropped.update(report.dropped)
        self.bytes_out += report.bytes_out
        self.bytes_in += report.bytes_in
        self.disk_bytes += report.disk_bytes
