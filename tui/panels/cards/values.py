"""Converts each node's copy of the followed key to the value and the note that its card shows."""

from __future__ import annotations

from typing import Final

from cluster.observe.details.key_copies import (
    NO_COPIES,
    CopyState,
    KeyCopies,
    NodeCopy,
    offset_text,
)
from cluster.observe.state.data.placement import PartitionLocation
from cluster.values.replicas import TOMBSTONE
from cluster.values.typed_text import subtotal_labels
from tui.explain.followed import followed_copies
from tui.pictures.node_box import StoredValue, ValueKind
from tui.scene import Scene

_KINDS: Final[dict[CopyState, ValueKind]] = {
    "current": "current",
    "outdated": "outdated",
    "leftover": "none",
    "conflicting": "current",
    "siblings": "siblings",
    "missing": "missing",
    "wiped": "missing",
    "corrupt": "missing",
    "purged": "purged",
    "none": "none",
    "unknown": "none",
}
_PLACEHOLDERS: Final[dict[CopyState, str]] = {
    "missing": "no value",
    "wiped": "empty",
    "corrupt": "corrupt",
    "purged": TOMBSTONE,
}


def pictured_copies(scene: Scene, location: PartitionLocation | None) -> KeyCopies:
    """Return the copies that a picture shows. There are none if the key's values aren't observed,
    or if the picture marks a partition instead of that key.
    """
    copies = followed_copies(scene)
    if not copies.caption.text or (location is not None and location.key != copies.key):
        return NO_COPIES
    return copies


def caption_variants(copies: KeyCopies) -> tuple[str, ...]:
    """Return the caption of the copies, its first sentence and its short form, longest first."""
    text, short = copies.caption.text, copies.caption.short
    first, separator, _ = text.partition(". ")
    variants = {text, short, f"{first}." if separator else ""} - {""}
    return tuple(sorted(variants, key=lambda variant: (-len(variant), variant)))


def stored_value(copy: NodeCopy) -> StoredValue:
    """Return the content of a node's card."""
    kind, notes = _KINDS[copy.state], (copy.label,)
    if copy.state == "conflicting" and copy.branch:
        kind = "concurrent"
    if copy.is_deleted and copy.is_newest:
        kind = "tombstone"
    if copy.state == "missing":
        notes = ("replica",)
    elif copy.state == "corrupt":
        notes = ("bad checksum", "damaged")
    elif copy.is_unconfirmed:
        kind, notes = "unconfirmed", (copy.label, "unacked")
    elif kind == "outdated" and not (copy.is_replica or copy.last_known):
        notes = ("old hint", copy.label)
    elif copy.values and kind != "outdated":
        notes += _shorter_notes(copy)
        if copy.hints_for and not (copy.is_replica or copy.is_last_saved or copy.last_known):
            kind = "hint"
    return StoredValue(
        kind=kind,
        values=copy.values,
        notes=notes,
        is_last_known=copy.last_known,
        note_role=copy.tone,
        placeholder=_PLACEHOLDERS.get(copy.state, ""),
    )


def _shorter_notes(copy: NodeCopy) -> tuple[str, ...]:
    """Return the variants of a stored value's label for a narrow card."""
    if copy.is_last_saved:
        return ("saved",)
    if copy.last_known:
        return ("on disk",)
    if copy.hints_for and not copy.is_replica:
        return f"hint {' '.join(copy.hints_for)}", "hint"
    if copy.dropped or copy.discarded:
        return "lost a write", "lost one"
    if copy.outlives_delete:
        return "beat delete", "beat del"
    if copy.is_repaired:
        return ("fixed",)
    if copy.subtotals and copy.is_replica:
        return subtotal_labels(copy.subtotals)
    if copy.caught_up:
        return ("arrived",)
    if not copy.is_replica:
        return ("temp",)
    if copy.clock_offset_us:
        offset = offset_text(copy.clock_offset_us)
        return f"time {offset}", offset
    return ()
