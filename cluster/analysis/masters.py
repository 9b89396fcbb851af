"""Track the periods in which each node was master, and measure how long two masters coexisted.

A node is master from its own `TermBegan` fact to its `TermEnded` fact, but only while its process
is running. A paused master doesn't notice the pause and is master again as soon as it resumes. A
master that was killed must be elected again. The spans exclude the time in which a process was
stopped, so an overlap means that two processes really accepted writes at the same time.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.facts.envelope import Fact
from cluster.facts.node import NodeStarted, SnapshotTaken, TermBegan, TermEnded, WritesDiscarded
from cluster.facts.observer import ProcessObserved
from cluster.values.members import NOBODY, NodeId


class MasterSpan(Struct, frozen=True):
    """An uninterrupted period in which one process acted as master."""

    node: NodeId
    term: int
    """Election term, or 0 if the architecture has no terms."""
    began: int
    ended: int = 0
    """End time in microseconds, or 0 if the node is still master."""
    is_inferred: bool = False
    """Whether the node's own events are missing, so that `began` is when a peer first followed it."""


MasterSpans = tuple[MasterSpan, ...]
"""A sequence of `MasterSpan` values, sorted by start time."""


class DiscardedWrites(Struct, frozen=True, gc=False):
    """A record of writes that a former master discarded. The node had accepted these writes, but
    dropped them when it became a replica of another master.
    """

    at: int
    node: NodeId
    count: int
    master: NodeId


MASTER_FACTS: Final = frozenset((NodeStarted, ProcessObserved, TermBegan, TermEnded, SnapshotTaken))
"""Payload types that `update_master_spans` handles. Check this set first, because most facts are irrelevant.
"""


def update_master_spans(spans: MasterSpans, fact: Fact, resumed_term: int | None) -> MasterSpans:
    """Return the periods in which each node was master, updated with one fact. Facts must be
    applied in time order.

    `resumed_term` is the term in which the fact's process will be master once it is running, or None
    if it won't be master. The caller supplies the term because only the caller knows whether the
    process was paused or restarted.
    """
    match fact.payload:
        case TermBegan(term):
            return _begin_span(_end_span(spans, fact.node, fact.at), fact.node, term, fact.at)
        case TermEnded():
            return _end_span(spans, fact.node, fact.at)
        case NodeStarted() if resumed_term is None:
            return _end_span(spans, fact.node, fact.at)
        # The master might have changed before the observer connected.
        case SnapshotTaken(followed_master=rule):
            if rule.leads:
                return _begin_span(spans, fact.node, rule.term, fact.at)
            return _end_span(spans, fact.node, fact.at)
        case ProcessObserved(subject=subject, state="paused" | "gone"):
            return _end_span(spans, subject, fact.at)
        case ProcessObserved(subject=subject, state="running") if resumed_term is not None:
            return _begin_span(spans, subject, resumed_term, fact.at)
        case _:
            return spans


def find_current_master_span(spans: MasterSpans, node: NodeId) -> MasterSpan | None:
    return next((span for span in reversed(spans) if span.node == node and not span.ended), None)


def _begin_span(spans: MasterSpans, node: NodeId, term: int, at: TimeUs) -> MasterSpans:
    return spans if find_current_master_span(spans, node) else (*spans, MasterSpan(node, term, at))


def _end_span(spans: MasterSpans, node: NodeId, at: TimeUs) -> MasterSpans:
    span = find_current_master_span(spans, node)
    if span is None:
        return spans
    closed = replace(span, ended=max(at, span.began))
    return tuple(closed if other is span else other for other in spans)


class MasterHistory:
    """A record of when each node was master during a run, and of the writes that former masters
    discarded. It is built from the events that the nodes report.
    """

    def __init__(self, fixed_master: NodeId = NOBODY) -> None:
        """Create an empty history. In the `single` and `primary` architectures, the master never
        changes and no event announces it, so the caller passes its name as `fixed_master`.
        """
        self._fixed = fixed_master
        self._paused: dict[NodeId, int] = {}
        """Term of each master whose process is paused."""
        self.spans: MasterSpans = ()
        self.discards: list[DiscardedWrites] = []

    def apply_fact(self, fact: Fact) -> None:
        payload = fact.payload
        if isinstance(payload, WritesDiscarded):
            discarded = DiscardedWrites(fact.at, fact.node, payload.count, payload.master)
            self.discards.append(discarded)
        if type(payload) not in MASTER_FACTS:
            return
        subject = payload.subject if isinstance(payload, ProcessObserved) else fact.node
        resumes_in = self._paused.pop(subject, None)
        if isinstance(payload, ProcessObserved) and payload.state == "paused":
            span = find_current_master_span(self.spans, subject)
            term = span.term if span is not None else resumes_in
            if term is not None:
                self._paused[subject] = term
        self.spans = update_master_spans(
            self.spans, fact, 0 if subject == self._fixed else resumes_in
        )


def clip_spans_to_interval(spans: MasterSpans, since: TimeUs, until: TimeUs) -> MasterSpans:
    """Clip the periods in which nodes were master to the interval from `since` to `until`.

    Times are shifted so that `since` becomes 1. Time 0 is avoided because it marks a period that
    hasn't ended.
    """
    clipped: list[MasterSpan] = []
    for span in spans:
        began, ended = max(span.began, since), min(span.ended or until, until)
        if ended > began:
            clipped.append(replace(span, began=began - since + 1, ended=ended - since + 1))
    return tuple(sorted(clipped, key=lambda span: (span.began, span.node)))


def split_brain_duration_us(spans: Iterable[MasterSpan], until: TimeUs) -> int:
    """Return the total number of microseconds in which at least two nodes were master. Open spans
    end at `until`.
    """
    changes: list[tuple[int, int, NodeId]] = []
    for span in spans:
        ended = span.ended or until
        if ended > span.began:
            changes += [(span.began, 1, span.node), (ended, -1, span.node)]
    masters: Counter[NodeId] = Counter()
    total = since = 0
    for at, change, node in sorted(changes):
        if sum(map(bool, masters.values())) > 1:
            total += at - since
        since = at
        masters[node] += change
    return total


def terms_with_several_masters(spans: Iterable[MasterSpan]) -> tuple[int, ...]:
    """Return the terms that had more than one master, which a correct election never allows.

    Term 0 is ignored, because it means that the architecture has no terms.
    """
    masters: dict[int, set[NodeId]] = {}
    for span in spans:
        masters.setdefault(span.term, set()).add(span.node)
    return tuple(sorted(term for term, nodes in masters.items() if term and len(nodes) > 1))
