"""The acknowledged writes, and what the audits found out about them, in bounded memory."""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Iterable
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.observer.writes import WriteSpan, WriteState

WRITES_MAX: Final = 100_000
SPANS_MAX: Final = 300
SPAN_GAP_US: Final = 1_500_000
"""The longest time between two writes of one span, unless there would be too many spans."""


class AcknowledgedWrite(Struct, gc=False):
    id: int
    node: NodeId
    at: TimeUs
    state: WriteState | None = None
    """The problem that the latest audit of this write found, if any."""
    was_read: bool = False
    is_due: bool = True
    """Whether no audit has read the write since its acknowledgement or since the latest fault."""
    failed_on: tuple[NodeId, ...] = ()
    """The nodes on which the write is missing or unreadable."""


class Ledger:
    """Keeps the latest writes. An older write is no longer read, and keeps its last result."""

    def __init__(self, writes_max: int = WRITES_MAX) -> None:
        self.writes: deque[AcknowledgedWrite] = deque()
        self.retired_count = 0
        self._writes_max = writes_max
        self._retired_read_count = 0
        self._retired_spans: list[WriteSpan] = []
        self._retired_failing: defaultdict[WriteState | None, set[NodeId]] = defaultdict(set)

    def add(self, write: AcknowledgedWrite) -> None:
        self.writes.append(write)
        if len(self.writes) <= self._writes_max:
            return
        oldest = self.writes.popleft()
        self.retired_count += 1
        self._retired_read_count += oldest.was_read
        self._retired_failing[oldest.state].update(oldest.failed_on)
        self._retired_spans += spans_of([oldest])
        if len(self._retired_spans) > 2 * SPANS_MAX:
            self._retired_spans = _merge_spans(self._retired_spans)

    def mark_all_due(self) -> None:
        for write in self.writes:
            write.is_due = True

    def read_count(self) -> int:
        return self._retired_read_count + sum(write.was_read for write in self.writes)

    def failing_nodes(self, state: WriteState) -> tuple[NodeId, ...]:
        """Return the nodes on which any write of the whole run is missing, or unreadable."""
        nodes = set(self._retired_failing[state])
        for write in self.writes:
            if write.state == state:
                nodes.update(write.failed_on)
        return tuple(sorted(nodes, key=natural_sort_key))

    def confirmed_spans(self) -> list[WriteSpan]:
        """Return the failed writes, except those that the latest audit didn't reach."""
        return spans_of(write for write in self.writes if not write.is_due)

    def failed_spans(self) -> list[WriteSpan]:
        """Return the writes of the whole run that are lost, missing or unreadable."""
        return _merge_spans([*self._retired_spans, *spans_of(self.writes)])


def spans_of(writes: Iterable[AcknowledgedWrite]) -> list[WriteSpan]:
    """Group the writes that failed an audit by node, result and time."""
    spans = [WriteSpan(each.node, each.at, each.at, 1, each.state) for each in writes if each.state]
    return _merge_spans(spans)


def count_by_state(spans: Iterable[WriteSpan]) -> Counter[WriteState]:
    counts: Counter[WriteState] = Counter()
    for span in spans:
        counts[span.state] += span.count
    return counts


def _merge_spans(spans: list[WriteSpan], gap_us: int = SPAN_GAP_US) -> list[WriteSpan]:
    groups: dict[tuple[NodeId, WriteState], list[WriteSpan]] = {}
    for span in sorted(spans, key=lambda span: span.first_at):
        group = groups.setdefault((span.node, span.state), [])
        if group and span.first_at - group[-1].last_at <= gap_us:
            last_at = max(span.last_at, group[-1].last_at)
            group[-1] = replace(group[-1], last_at=last_at, count=group[-1].count + span.count)
        else:
            group.append(span)
    merged = [span for key in sorted(groups) for span in groups[key]]
    if len(merged) > max(SPANS_MAX, len(groups)):
        return _merge_spans(merged, 2 * gap_us)
    return merged
