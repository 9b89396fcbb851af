"""Counts the quiz workload's write attempts by node, for the Clients panel."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from cluster.analysis.availability import AvailabilityTracker
from cluster.analysis.history import ClientOperation, OperationOutcome
from cluster.config import SECOND
from cluster.facts.observer import WritesAudited, WritesCounted
from cluster.values.members import NodeId
from cluster.values.observer.writes import NodeWrites, WriteSpan, WriteState

SPAN_GAP_US: Final = SECOND
"""Writes that a node acknowledged within this time of each other are reported as one span. So
are consecutive attempts, however long the clients paused between them.
"""


class _Acknowledgement(NamedTuple):
    node: NodeId
    at: int
    attempt: int
    """Number of the attempt among all attempts through that node."""


class WriteAttempts:
    """A write that a client retries counts once for each node that it was sent to."""

    def __init__(self) -> None:
        self._trackers: dict[NodeId, AvailabilityTracker] = {}
        self._changing: set[NodeId] = set()
        """The nodes that have had an attempt since the last report, or that have an outage."""
        self._acknowledgements: dict[str, _Acknowledgement] = {}
        """Each key's latest acknowledgement. The quiz reuses its keys."""
        self._audited: dict[str, _Acknowledgement] = {}
        """The acknowledgement that each key had when an audit last began to read it."""

    def record(
        self, node: NodeId, key: str, outcome: OperationOutcome, began: int, ended: int
    ) -> None:
        if node not in self._trackers:
            self._trackers[node] = AvailabilityTracker(began, buckets_max=1)
        attempt = ClientOperation(0, 0, "write", key, invoked=began, ended=ended, outcome=outcome)
        self._trackers[node].record_operation(attempt)
        self._changing.add(node)
        if outcome == "ok":
            number = self._trackers[node].total.attempted_count
            self._acknowledgements[key] = _Acknowledgement(node, ended, number)

    def take_report(self, now: int, members: Iterable[str]) -> WritesCounted:
        """Return the totals that have changed. The outage of a node that isn't a member has ended."""
        changed = tuple(self._totals(node, now) for node in sorted(self._changing))
        self._changing = {totals.node for totals in changed if totals.current_outage_us}
        self._changing.intersection_update(members)
        return WritesCounted(changed)

    def _totals(self, node: NodeId, now: int) -> NodeWrites:
        tracker = self._trackers[node]
        return NodeWrites(
            node,
            acknowledged=tracker.total.ok,
            refused=tracker.total.failed,
            unknown=tracker.total.maybe,
            longest_outage_us=tracker.longest_outage(now).duration_us,
            current_outage_us=tracker.current_outage(now).duration_us,
        )

    def begin_audit_read(self, key: str) -> None:
        """Note which write the audit checks. The key can be written again before the audit ends."""
        if key in self._acknowledgements:
            self._audited[key] = self._acknowledgements[key]

    def audit_report(
        self, checked: int, *, lost: Sequence[str], unreadable: Sequence[str]
    ) -> WritesAudited:
        """Return the fact for an audit that found these keys lost or unreadable."""
        spans = (*self._spans(lost, "lost"), *self._spans(unreadable, "unreadable"))
        return WritesAudited(
            checked, lost=len(lost), unreadable=len(unreadable), spans=spans, sampled=True
        )

    def _spans(self, keys: Sequence[str], state: WriteState) -> list[WriteSpan]:
        known = self._audited.keys() & keys
        spans: list[WriteSpan] = []
        previous = 0
        for node, at, attempt in sorted(self._audited[key] for key in known):
            is_consecutive, previous = attempt == previous + 1, attempt
            is_same_node = bool(spans) and spans[-1].node == node
            if is_same_node and (is_consecutive or at - spans[-1].last_at <= SPAN_GAP_US):
                spans[-1] = WriteSpan(node, spans[-1].first_at, at, spans[-1].count + 1, state)
            else:
                spans.append(WriteSpan(node, at, at, 1, state))
        return spans
