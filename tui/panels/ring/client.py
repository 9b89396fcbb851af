"""Describes the client in the cluster picture: its latest request for the followed key, and the result."""

from __future__ import annotations

from typing import Final

from cluster.observe.details.key_copies import KeyCopies
from cluster.observe.details.key_writes import KeyWrite
from cluster.observe.state.nodes.liveness import has_exited_since
from cluster.observe.traces.message_wording import WriteOutcome
from cluster.observe.view.key_operation import KeyOperation, KeyOutcome
from cluster.values.key_names import escape_key
from cluster.values.replicas import TOMBSTONE
from tui.explain.followed import followed_copies
from tui.pictures.cluster.diagram import ClientBox
from tui.scene import Scene

WAITING: Final = "waiting…"
_RESULTS: Final[dict[KeyOutcome, tuple[str, str]]] = {
    "pending": (WAITING, "muted"),
    "ok": ("saved", "good"),
    "absent": ("not found", "muted"),
    "failed": ("failed", "bad"),
    "unknown": ("unknown", "warn"),
}
"""The text and the colour role of each outcome."""
_TRACED_OUTCOMES: Final[dict[WriteOutcome, KeyOutcome]] = {
    "pending": "pending",
    "saved": "ok",
    "refused": "failed",
    "unknown": "unknown",
}


def client_box(scene: Scene) -> ClientBox | None:
    """Return the client, or None if no request for the followed key is known."""
    operation = latest_operation(scene)
    if operation is None:
        return None
    result, role = _RESULTS[operation.outcome]
    if operation.verb == "get" and operation.outcome == "ok":
        result = f"got {', '.join(operation.values)}"
    if operation.is_write and operation.outcome == "failed":
        result = "refused"
    changes = (mark.at for mark in scene.view.marks if mark.kind in ("fault", "heal"))
    is_earlier = any(operation.at < at <= scene.now for at in changes)
    is_earlier &= operation.outcome != "pending"
    client = ClientBox(operation.node, _request_text(operation), result, role, is_earlier)
    if operation.missed is None and not _has_missed_saved_write(operation, followed_copies(scene)):
        return client
    if operation.missed is None or operation.missed.fate == "stored":
        values = ", ".join(operation.values) or "not found"
        return client._replace(result=f"stale: {values}", role="bad")
    return client._replace(
        result=f"{operation.missed.wording.word}: {operation.missed.value}", role="bad"
    )


def _has_missed_saved_write(read: KeyOperation, copies: KeyCopies) -> bool:
    """Return whether a read returned an older value than one that any client had saved before it."""
    if read.is_write or read.outcome != "ok":
        return False
    newest = {value for copy in copies.nodes.values() if copy.is_newest for value in copy.values}
    saved = (
        write.value
        for write in copies.writes
        if write.outcome == "saved"
        and write.result
        and write.began + write.result.took_us < read.at
    )
    if not newest.isdisjoint(read.values):
        newest.discard(
            TOMBSTONE
        )  # A read doesn't return a tombstone that is a sibling of its value.
    is_known = {write.value for write in copies.writes}.issuperset(read.values)
    return is_known and any(value in newest and value not in read.values for value in saved)


def _request_text(operation: KeyOperation) -> str:
    key = escape_key(operation.key)
    if operation.verb == "put" and not operation.value:
        return f"write {key}"
    return operation.row.arrow.format(key=key, value=operation.value)


def latest_operation(scene: Scene) -> KeyOperation | None:
    """Return the user's latest request, unless another client has written the key since.

    The user's own result takes precedence over a node's report, because a response can get lost.
    """
    copies = followed_copies(scene)
    operations = (
        each
        for each in (*reversed(scene.own_requests.finished), scene.own_requests.latest)
        if each is not None and each.key == copies.key and each.at <= scene.now
    )
    own = max(operations, key=lambda each: each.at, default=None)
    later = [write for write in copies.writes if own is None or write.began >= own.at]
    if own is not None and later and _is_trace_of(own, later[0]):
        del later[0]
    if not later:
        return own
    write = later[-1]
    outcome = _TRACED_OUTCOMES[write.outcome]
    if outcome == "pending" and has_exited_since(scene.view, write.node, write.began):
        outcome = "unknown"
    if write.value == TOMBSTONE:
        return KeyOperation("delete", copies.key, node=write.node, at=write.began, outcome=outcome)
    return KeyOperation("put", copies.key, write.value, write.node, at=write.began, outcome=outcome)


def _is_trace_of(operation: KeyOperation, write: KeyWrite) -> bool:
    return operation.is_write and operation.node == write.node
