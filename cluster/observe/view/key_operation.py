"""A read or a write that the user makes from the dashboard, and the interface that performs it."""

from __future__ import annotations

import re
from typing import Final, Literal, NamedTuple, Protocol

from msgspec import Struct
from msgspec.structs import astuple

from cluster.observe.view.model import ClusterView
from cluster.observe.view.own_writes import WriteFate
from cluster.util.grammar import capitalized, counted, joined
from cluster.util.text_width import clip, text_width
from cluster.values.key_names import escape_key
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId

KeyOutcome = Literal["pending", "ok", "absent", "failed", "unknown"]
"""A failed write changed nothing. A write with an unknown outcome might still be applied."""
LABEL_CHARS_MAX: Final = 24
"""Characters of a key or a value that a notice shows."""
VALUE_CHARS_MAX: Final = 200
"""Characters that are kept of each value that a read returns."""
TYPED_VALUE_DETAIL: Final = "it is typed, so use :put --replace"
"""The error for a put on a typed value. The reason and the advice must both fit in 80 columns."""
StaleCause = Literal[
    "sloppy-quorum", "rings-differ", "small-quorums", "other-master", "lost", "left-ring"
]
STALE_CAUSES: Final[dict[StaleCause, tuple[str, str]]] = {
    "sloppy-quorum": (
        "a fallback counted in a quorum",
        "A sloppy quorum counts fallback nodes, so two quorums needn't share a node.",
    ),
    "rings-differ": (
        "the write used a different ring",
        "The read and the write used different rings, so each had a quorum of different replicas.",
    ),
    "small-quorums": (
        "R + W is at most N",
        "R + W is at most N, so two quorums needn't share a node.",
    ),
    "other-master": (
        "another master took the write",
        "A master answers reads without a quorum, and another master took the write.",
    ),
    "lost": (
        "a replica has lost the write",
        "A node that acknowledged the write has lost or discarded it.",
    ),
    "left-ring": (
        "the write's replicas left the ring",
        "Every node that acknowledged the write has left the ring, and the new replicas lack it.",
    ),
}
"""A phrase and a sentence that explain why a stale read succeeded."""


class MissWording(NamedTuple):
    """The texts for a read that didn't return an acknowledged write."""

    word: str
    term: str
    phrase: str
    sentence: str


_LOST: Final = MissWording(
    "lost",
    "lost write",
    "no disk has the write any more",
    "A write survives only while one disk has it.",
)
_MISSING: Final = MissWording(
    "missing",
    "missing write",
    "no known disk has the write",
    "The write is lost, unless it is on its way or on a disk that wasn't read.",
)


class MissedWrite(Struct, frozen=True):
    """The acknowledged write that a read didn't return."""

    value: str
    replicas: tuple[NodeId, ...]
    cause: StaleCause
    fate: WriteFate = "stored"
    """What had become of the write. The read is stale only if a disk still had the write."""

    @property
    def wording(self) -> MissWording:
        """The name of the read's result, and its explanation."""
        if self.fate == "lost":
            return _LOST
        if self.fate == "missing":
            return _MISSING
        return MissWording("stale", "stale read", *STALE_CAUSES[self.cause])


class KeyOperation(KeyRequest, frozen=True, kw_only=True):
    """A request that the user has sent, with its result once it has finished."""

    at: int = 0
    """The time of the request, in microseconds on the cluster's clock."""
    outcome: KeyOutcome = "pending"
    replicas: tuple[NodeId, ...] = ()
    """The nodes that stored the write or answered the read."""
    values: tuple[str, ...] = ()
    """The values that a read returned."""
    siblings: int = 0
    """The number of concurrent values that the key has after a write."""
    detail: str = ""
    """The reason for a failure or an unknown outcome."""
    fallbacks: tuple[NodeId, ...] = ()
    """The nodes in `replicas` that don't own the key."""
    missed: MissedWrite | None = None
    """The acknowledged write that a read didn't return, or None if there is no such write."""
    overlapped: int = 0
    """The number of operations that finished while this operation was running."""
    open_writes: tuple[str, ...] = ()
    """The values of the writes to the key that were still running when this operation finished."""
    step: int | None = None
    """The `StepState.serial` of the step that finished the operation, or None outside step mode."""
    missed_read_quorum: bool = False
    """Whether the read before a write failed, so that the write might have left older values."""

    @property
    def request(self) -> KeyRequest:
        """The request alone, without its time and its result."""
        return KeyRequest(*(getattr(self, name) for name in KeyRequest.__struct_fields__))


def pending_operation(request: KeyRequest, at: int) -> KeyOperation:
    """Return the operation of a request that is sent at a time."""
    return KeyOperation(*astuple(request), at=at)


class KeyStore(Protocol):
    """A cluster that the dashboard may write to."""

    async def perform(self, operation: KeyOperation, view: ClusterView) -> KeyOperation:
        """Send the request to `operation.node` and return the operation with its result."""
        ...


_SPACES: Final = re.compile("[\xa0\u1680\u2000-\u200a\u202f\u205f\u3000]")
_TYPOGRAPHIC_CONTROLS: Final = re.compile("[\xad\u061c\u180e\u200b-\u200f\u2060\ufeff]")
"""Joiners, break hints and direction marks, which are part of ordinary text in many scripts."""


def truncate_label(text: str, limit: int = LABEL_CHARS_MAX) -> str:
    return text if text_width(text) <= limit else clip(text, limit - 1) + "…"


def format_stored_value(value: bytes) -> str:
    """Return a stored value as text, with escapes for control characters and invalid UTF-8."""
    return printable_text(truncate_label(value.decode(errors="backslashreplace"), VALUE_CHARS_MAX))


def printable_text(text: str) -> str:
    """Return text with plain spaces, without typographic controls, and with escapes for any other
    character that can't be printed.
    """
    text = _SPACES.sub(" ", _TYPOGRAPHIC_CONTROLS.sub("", text))
    return "".join(c if c.isprintable() else ascii(c)[1:-1] for c in text)


def without_outcome(detail: str) -> str:
    """Shorten a node's explanation of a failure for a sentence that already states the outcome."""
    return detail.removeprefix("not read: ").removeprefix("not written: ")


def describe_operation(operation: KeyOperation, max_value_chars: int = LABEL_CHARS_MAX) -> str:
    """Return the state of an operation as a sentence that starts with the outcome."""
    key, via = (
        truncate_label(escape_key(operation.key), max_value_chars),
        f"via {operation.node}",
    )
    noun = operation.row.noun
    replicas = joined(operation.replicas)
    values = ", ".join(f'"{truncate_label(value, max_value_chars)}"' for value in operation.values)
    if operation.missed is not None:
        result = f"= {values}" if values else "was not found"
        wording = operation.missed.wording
        value = truncate_label(operation.missed.value, max_value_chars)
        writers, readers = ", ".join(operation.missed.replicas), ", ".join(operation.replicas)
        nodes = f'Wrote "{value}" to {writers}; read from {readers}.'
        term = capitalized(wording.term)
        if operation.missed.fate == "stored":
            return f"{term}: {key} {result}, because {wording.phrase}. {nodes}"
        disk = "disk any more" if operation.missed.fate == "lost" else "known disk"
        return f'{term}: "{value}" is on no {disk}, so {key} {result}. {nodes}'
    match operation.outcome:
        case "pending":
            return f"{'Writing' if operation.is_write else 'Reading'} {key} {via}…"
        case "failed":
            # An update is usually rejected for the key's type, and that reason must fit 80 columns.
            request = noun if operation.row.updates else f"{noun} of {key} {via}"
            return f"{capitalized(request)} failed: {without_outcome(operation.detail)}"
        case "unknown":
            return f"Outcome unknown: the {noun} of {key} {via} might still be applied ({operation.detail})"
        case "absent":
            return f"{key} was not found. Read {via} from {replicas}."
        case "ok" if operation.is_write:
            return _describe_acknowledged(operation, key, max_value_chars)
        case "ok":
            verb = "=" if len(operation.values) == 1 else f"has {len(operation.values)} siblings:"
            return f"{key} {verb} {values}. Read {via} from {replicas}."


def _describe_acknowledged(write: KeyOperation, key: str, max_value_chars: int) -> str:
    value, replicas = truncate_label(write.value, max_value_chars), joined(write.replicas)
    leaves_siblings = write.verb == "put" and write.siblings > 1
    if leaves_siblings and write.missed_read_quorum:
        return (
            f"Wrote {key} after a failed read and left {write.siblings} siblings. "
            f'{replicas} acknowledged "{value}" via {write.node}.'
        )
    done = write.row.done.format(key=key, value=value)
    text = f"{done} via {write.node}, acknowledged by {replicas}."
    if leaves_siblings:
        text += f" The key now has {counted(write.siblings, 'sibling')}."
    if write.verb == "delete" and write.siblings:
        text += f" The key keeps {counted(write.siblings, 'concurrent value')}."
    return text


def describe_missed_write(stale_read: KeyOperation) -> str:
    """Return a sentence that compares the nodes of a stale read with those of the write it missed."""
    assert stale_read.missed is not None
    value, writers = truncate_label(stale_read.missed.value), joined(stale_read.missed.replicas)
    return f'{writers} acknowledged "{value}", but the read used {joined(stale_read.replicas)}.'


def timeline_label(operation: KeyOperation) -> str:
    """Return the label of a finished operation on the timeline."""
    suffix = {"failed": " failed", "unknown": ": outcome unknown"}.get(operation.outcome, "")
    suffix = f": {operation.missed.wording.word}" if operation.missed else suffix
    return f"{operation.verb} {truncate_label(escape_key(operation.key), 12)}{suffix}"
