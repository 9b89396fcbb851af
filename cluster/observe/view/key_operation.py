"""A read or a write that the user makes from the dashboard, and its result."""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from msgspec import Struct
from msgspec.structs import astuple

from cluster.observe.view.own_writes import WriteFate
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId

KeyOutcome = Literal["pending", "ok", "absent", "failed", "unknown"]
"""A failed write changed nothing. A write with an unknown outcome might still be applied."""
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
    ended_at: int = 0
    """The time at which the client had the result, or 0 until then."""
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
