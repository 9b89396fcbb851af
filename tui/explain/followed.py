"""The stored key and the trace (story) that all panels show at the same time."""

from __future__ import annotations

from typing import Final

from cluster.facts.node import OperationStarted
from cluster.observe.details.key_copies import KeyCopies, key_copies
from cluster.observe.details.key_writes import unquoted_text
from cluster.observe.details.short_values import shortened
from cluster.observe.traces.causal_trace import CausalTrace, operation_kind
from cluster.observe.traces.message_wording import KnownValues, update_labels
from cluster.observe.traces.playback import (
    SavedTraces,
    count_played_rows,
    earlier_period_label,
    refresh_saved_traces,
)
from cluster.observe.traces.sequence import (
    CLIENT,
    SequenceDiagram,
    SequenceRow,
    sequence_diagram_of,
)
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.key_operation import KeyOperation
from cluster.util.memo import cached
from cluster.values.key_names import is_about_key, key_label
from cluster.values.members import NodeId
from cluster.values.replicas import TOMBSTONE
from tui.draw.frame import CONTROL_REPLACEMENTS
from tui.pictures.cluster.diagram import Arrow
from tui.scene import Scene

ARROWS_MAX: Final = 4
_REQUEST_DELAY_US: Final = 2_000_000
"""Longest time between the user's request and its arrival at a node."""
_ARROW_LABEL_MAX: Final = 12


def retained_traces(scene: Scene) -> SavedTraces:
    speed = scene.simulated.speed if scene.simulated is not None else 1.0
    return refresh_saved_traces(
        scene.trace_selection.kept, scene.view, scene.now, scene.followed_key, speed
    )


def highlighted_key(scene: Scene) -> str:
    """Return the key to highlight in the dashboard.

    This is the key that the user chose to follow, or otherwise the key that the source observes,
    such as the demo's key. If there is neither, the result is an empty string.
    """
    return scene.followed_key or scene.view.followed.key


@cached()
def followed_copies(scene: Scene) -> KeyCopies:
    """Return what each node stores for the highlighted key."""
    key, cards = highlighted_key(scene), scene.walk.cards if scene.walk is not None else None
    if cards is not None and cards.key == key:
        return cards
    return key_copies(scene.view, key, scene.now)


def playing_trace_and_rows_played(scene: Scene) -> tuple[CausalTrace | None, int]:
    """Return the trace that is being replayed, and how many of its rows have been shown so far."""
    kept = retained_traces(scene)
    if kept.playing is None:
        return None, 0
    count = len(sequence_diagram_of(kept.playing, scene.view).rows)
    if not scene.motion or (scene.simulated is not None and scene.simulated.paused):
        return kept.playing, count
    return kept.playing, min(count, count_played_rows(kept, scene.now))


def diagram_with_values(scene: Scene, trace: CausalTrace) -> SequenceDiagram:
    """Return the sequence diagram of a trace, whose arrows name the values that are known."""
    written = _written_value(scene, trace) if operation_kind(trace) not in ("", "get") else ""
    written = shortened(written, followed_copies(scene).values).translate(CONTROL_REPLACEMENTS)
    own = latest_own_request(scene, trace) if operation_kind(trace) == "update" else None
    update = update_labels(own) if own is not None and own.row.updates else ()
    values = KnownValues(written, find_own_read(scene, trace), update)
    return sequence_diagram_of(trace, scene.view, values)


def is_trace_of_key(trace: CausalTrace, key: str) -> bool:
    return bool(key) and is_about_key(trace, key)


def _written_value(scene: Scene, trace: CausalTrace) -> str:
    """Return the value of a write, or an empty string if no node stored it and the user didn't type it."""
    if operation_kind(trace) == "delete":
        return TOMBSTONE
    copies = followed_copies(scene)
    if is_trace_of_key(trace, copies.key):
        for write in reversed(copies.writes):
            if (write.node, write.began) == (trace.about, trace.began) and write.value:
                return write.value
        # A recording of an earlier release has no list of writes, but it has the stored versions.
        ended = max(step.fact.at for step in trace.steps)
        for copy in scene.view.followed.copies.values():
            for version in copy.held.siblings if copy.held is not None else ():
                if trace.began <= version.written_at <= ended:
                    return unquoted_text(version)
    own = latest_own_request(scene, trace)
    return own.value if own is not None and own.verb == "put" else ""


def latest_own_request(scene: Scene, trace: CausalTrace) -> KeyOperation | None:
    """Return the user's last request for a trace's key that its first node can have just received."""
    for own in (scene.own_requests.latest, *reversed(scene.own_requests.finished)):
        if own is None or own.node != trace.about or not is_trace_of_key(trace, own.key):
            continue
        if 0 <= trace.began - own.at < _REQUEST_DELAY_US:
            return own
    return None


def find_own_read(scene: Scene, trace: CausalTrace) -> KeyOperation | None:
    """Return the user's read that a trace shows, or None if it shows another client's read."""
    own = latest_own_request(scene, trace) if operation_kind(trace) == "get" else None
    if own is None or own.is_write or own.outcome == "pending":
        return None
    # The user's reads are always traced, so only the first read after the request is the user's.
    for fact in TraceIndex(scene.view.trace).facts_between(own.at, trace.began):
        read = fact.payload
        if not isinstance(read, OperationStarted) or fact.at == trace.began:
            continue
        if (fact.node, read.kind, key_label(read)) == (own.node, "get", trace.key):
            return None
    # Only the entry in the history says whether the read was stale.
    request = (own.verb, own.key, own.node, own.at)
    finished = reversed(scene.own_requests.finished)
    return next((op for op in finished if (op.verb, op.key, op.node, op.at) == request), own)


def find_stale_read(scene: Scene, trace: CausalTrace) -> KeyOperation | None:
    """Return the user's stale read that a trace shows, or None if it shows something else."""
    read = find_own_read(scene, trace)
    return read if read is not None and read.missed else None


def message_arrows(scene: Scene) -> tuple[Arrow, ...]:
    """Return the message arrows to draw in the cluster picture.

    The arrows are the requests that the replay of a trace has shown so far, with at most one per
    pair of nodes. If a step is selected on the Messages tab, only that step is returned.

    The picture shows the present, so it omits the messages from before a fault.
    """
    trace, played = playing_trace_and_rows_played(scene)
    trace = scene.trace_selection.pictured or trace
    if trace is None or earlier_period_label(trace, scene.view, scene.now):
        return ()
    rows = diagram_with_values(scene, trace).rows
    if scene.trace_selection.pictured is not None:
        if scene.trace_selection.step is not None:
            selected = (row for row in rows if row.fact.id == scene.trace_selection.step)
            return tuple(_arrow_for_row(row) for row in selected if _is_between_two_nodes(row))
        played = len(rows)
    requests: dict[frozenset[NodeId], SequenceRow] = {}
    for row in rows[:played]:
        if row.shape == "request" and _is_between_two_nodes(row):
            requests.setdefault(frozenset((row.source, row.target)), row)
    latest = list(requests.values())[-ARROWS_MAX:]
    return tuple(_arrow_for_row(row) for row in latest)


def _is_between_two_nodes(row: SequenceRow) -> bool:
    return row.source != row.target and CLIENT not in (row.source, row.target)


def _arrow_for_row(row: SequenceRow) -> Arrow:
    label = next((label for label in row.labels if len(label) <= _ARROW_LABEL_MAX), row.labels[-1])
    return Arrow(row.source, row.target, label, row.role, row.lost)
