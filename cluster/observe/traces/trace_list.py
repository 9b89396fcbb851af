"""Builds the story list of the Messages tab: the user's operations, the leading incident, and
background traffic.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from cluster.analysis.incidents.model import StageName
from cluster.facts.envelope import Fact
from cluster.facts.node import MessageSent, OperationStarted
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.traces.causal_trace import (
    SETTLED_US,
    CausalTrace,
    build_trace,
    operation_kind,
    operation_result,
)
from cluster.observe.traces.playback import SavedTraces, best_example_trace
from cluster.observe.traces.sequence import operation_label_variants
from cluster.observe.traces.trace_index import TraceIndex, has_failed
from cluster.observe.traces.trace_text import trace_title
from cluster.values.key_names import key_label

YOURS: Final = "YOURS"
BACKGROUND: Final = "BACKGROUND"
_DETECTION_STAGES: Final[tuple[StageName, ...]] = ("silent", "suspected", "dead")

_EXCHANGES: Final = {
    "ping": ("a probe", "gossip"),
    "gossip": ("gossip", "gossip"),
    "pushpull": ("member lists", "gossip"),
    "herald": ("a heartbeat", "gossip"),
    "treeroots": ("anti-entropy", "muted"),
    "fetch": ("a transfer", "muted"),
    "roomask": ("a room call", "good"),
}
"""The label and the role of a background exchange, by the kind of its first message."""


class TraceListEntry(NamedTuple):
    id: str
    group: str
    labels: tuple[str, ...]
    """Variants of the label, longest first."""
    role: str
    trace: CausalTrace | None = None
    """None for background traffic, whose latest example is found when the entry is opened."""
    picture: tuple[IncidentAccount, StageName] | None = None
    """The stage of an incident that the entry draws in place of a trace."""


def trace_list_entries(
    index: TraceIndex,
    saved: SavedTraces,
    now: int,
    current: CausalTrace | None,
    pictures: Sequence[TraceListEntry] = (),
) -> list[TraceListEntry]:
    """Return the entries of the list of traces in display order.

    The entry for `current` stays in the list even after its events have left the trace buffer.
    """
    entries = [
        TraceListEntry(_trace_id(trace), YOURS, operation_label_variants(operation_kind(trace), trace.key), "accent", trace)
        for trace in saved.user_operations
        if trace.began <= now
    ]  # fmt: skip
    detection = saved.detection
    if detection is not None and detection.began <= now:
        group = pictures[0].group if pictures else trace_title(detection)
        entries.append(TraceListEntry("detection", group, ("Detection",), "gossip", detection))
    entries += listed_pictures(pictures, saved)
    current_id = list_entry_id(current, saved) if current is not None else ""
    if saved.failed is not None and list_entry_id(saved.failed, saved) == "failed":
        labels = ("a failed request", "failed request")
        entries.append(TraceListEntry("failed", BACKGROUND, labels, "bad", saved.failed))
    background = {"write": ("a write", "accent"), "read": ("a read", "accent"), **_EXCHANGES}
    for name, (label, role) in background.items():
        if name == current_id or any(_background_trace_roots(index, saved, name, now)):
            entries.append(TraceListEntry(name, BACKGROUND, (label,), role))
    if current_id == "accusation":
        entries.append(TraceListEntry(current_id, BACKGROUND, ("a suspicion",), "gossip", current))
    return entries


def listed_pictures(pictures: Sequence[TraceListEntry], saved: SavedTraces) -> list[TraceListEntry]:
    """Omit the pictures of the stages that the traced detection shows."""
    traced = _DETECTION_STAGES if saved.detection is not None else ()
    return [entry for entry in pictures if entry.picture and entry.picture[1] not in traced]


def list_entry_id(trace: CausalTrace, saved: SavedTraces) -> str:
    """Return the ID of the list entry under which a trace appears."""
    match trace.subject:
        case "accusation":
            is_saved = saved.detection is not None and saved.detection.began == trace.began
            return "detection" if is_saved else "accusation"
        case "exchange":
            first = trace.steps[0].fact.payload
            return first.kind if isinstance(first, MessageSent) else ""
        case "operation":
            if any(_trace_id(own) == _trace_id(trace) for own in saved.user_operations):
                return _trace_id(trace)
            result = operation_result(trace)
            if saved.failed is not None and result is not None and has_failed(result):
                return "failed"
            return "read" if operation_kind(trace) == "get" else "write"


def trace_for_entry(
    index: TraceIndex, saved: SavedTraces, entry: TraceListEntry, now: int
) -> CausalTrace | None:
    """Return the trace to show when the user selects a list entry. Return None if the trace buffer
    no longer has a matching trace.
    """
    if entry.trace is not None or entry.picture is not None:
        return entry.trace
    roots = _background_trace_roots(index, saved, entry.id, now)
    if entry.id not in _EXCHANGES:
        return best_example_trace(index, roots, now)
    root = next(roots, None)
    return build_trace(index, root, now) if root is not None else None


def _trace_id(trace: CausalTrace) -> str:
    return f"{operation_kind(trace)} {trace.key}"


def _background_trace_roots(
    index: TraceIndex, saved: SavedTraces, kind: str, now: int
) -> Iterator[Fact]:
    """Find the completed traces of one kind of background traffic. Yield the first event of each
    trace, newest first.
    """
    if kind in _EXCHANGES:
        facts = index.exchange_starting_messages(kind)
    else:
        own = {(operation_kind(trace), trace.key) for trace in saved.user_operations}
        facts = (
            fact
            for fact in index.operation_starts()
            if isinstance(request := fact.payload, OperationStarted)
            and (request.kind == "get") == (kind == "read")
            and (request.kind, key_label(request)) not in own
        )
    return (fact for fact in facts if fact.at <= now - SETTLED_US and not fact.causes)
