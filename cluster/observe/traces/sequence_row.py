"""One row of a sequence diagram."""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.values.members import NodeId

CLIENT: Final = NodeId("")
"""The lane of the client. No node has this name."""

RowShape = Literal["request", "reply", "decision", "note"]
RowKind = Literal[
    "plain",
    "hint",  # A write to a fallback node.
    "read repair",  # A write to a replica that a read found to be outdated.
    "uncounted reply",  # A reply that has no effect on any result.
    "rejected commit",  # A reply or a note of a node whose disk has rejected the write.
    "late commit",  # Likewise, but the commit ended after the result.
    "unknown outcome",  # The result of a write that might have been stored.
    "stop",  # A node has stopped while it handled the request.
    "no response",  # The response that such a node never sent to its client.
    "quorum",  # The decision that an operation has succeeded.
    "sloppy quorum",  # Likewise, but a fallback node was counted.
    "delayed message",  # An application's message that was held, lost or not answered in time.
    "abnormal exit",  # A signal that an application's process has crashed.
]
Ending = Literal["arrived", "lost", "in flight", "unknown"]
UNFINISHED_HEADS: Final[dict[Ending, str]] = {"lost": "✕", "in flight": "●", "unknown": "?"}


class SequenceRow(Struct, frozen=True):
    """One step of a sequence diagram."""

    fact: Fact
    shape: RowShape
    source: NodeId
    target: NodeId
    """The receiver of an arrow. For a decision or a note, it equals `source`."""
    labels: tuple[str, ...]
    """Variants of the label, longest first."""
    role: str
    topic: str
    explanation: tuple[str, ...]
    """Sentences, most important first. A small panel omits the last ones."""
    lost: bool = False
    in_flight: bool = False
    copy_number: int = 0
    """The number of the copy that the coordinator counted in this step, or 0."""
    is_timed: bool = True
    """Whether the step happened at the time of `fact`. If not, it preceded `fact`."""
    is_unobserved: bool = False
    """Whether the observer lacks the reports of the arrow's receiver."""
    copy_holder: NodeId | None = None
    """The node that has a counted copy, if only its coordinator reported that copy."""
    is_outdated: bool = False
    """Whether the row is a reply to a read that lacked a version."""
    is_corrupt: bool = False
    """Whether a corrupt record is the reason for `is_outdated`."""
    kind: RowKind = "plain"
    value_labels: tuple[str, ...] = ()
    """Those of the `labels` that end with the written value."""
    count_labels: tuple[str, ...] = ()
    """Those of the `labels` that begin with `copy_number` and a noun, for a peer's current copy."""
    is_dim: bool = False
    """Whether the row only accompanies the story, so that no picture emphasizes it."""

    @property
    def is_arrow(self) -> bool:
        return self.shape in ("request", "reply")

    @property
    def ending(self) -> Ending:
        if self.lost:
            return "lost"
        if self.is_unobserved:
            return "unknown"
        return "in flight" if self.in_flight else "arrived"


def annotation_row(
    fact: Fact, shape: RowShape, labels: tuple[str, ...], colour: str, title: str, *explanation: str
) -> SequenceRow:
    """Return a decision or a note on the lifeline of the node that reported `fact`."""
    return SequenceRow(fact, shape, fact.node, fact.node, labels, colour, title, explanation)


def dim_note_row(fact: Fact, labels: tuple[str, ...], title: str, *explanation: str) -> SequenceRow:
    return replace(annotation_row(fact, "note", labels, "muted", title, *explanation), is_dim=True)
