"""The user's acknowledged writes, and what has become of each."""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

from cluster.values.members import NodeId
from cluster.values.replicas import Context, SiblingJson

WriteFate = Literal["stored", "replaced", "purged", "missing", "lost"]
"""What has become of an acknowledged write.

- `stored`: a disk had the write when it was last read. Its node can be stopped or unreachable.
- `replaced`: a later write or a delete has replaced the write on purpose.
- `purged`: no disk is known to have the tombstone of a delete, or a value that the delete removed.
- `missing`: no disk is known to have the write, but the loss isn't proven.
- `lost`: no disk has the write, or anything that replaced it. After a delete, a removed value is back.
"""


class OwnWrite(Struct, frozen=True, gc=False):
    """One acknowledged write of the user."""

    key: str
    began: int
    version: SiblingJson
    """The version that the write created, without its value."""
    holders: frozenset[NodeId]
    """The nodes whose disks had the write when they were last read."""
    fate: WriteFate = "stored"
    absent_since: int = 0
    """The time of the first of the consecutive audits that ruled out every disk, or 0."""
    corrupt_on: frozenset[NodeId] = frozenset()
    """The former holders whose records were corrupted."""
    is_discarded: bool = False
    """Whether last-write-wins has preferred a concurrent write. That is the rule of the key's type,
    so it is no loss of the cluster.
    """
    removes: Context = {}
    """The versions that a delete has removed, as a version vector."""
    is_undone: bool = False
    """Whether a concurrent update has restored a typed value that a delete had removed."""

    @property
    def dot(self) -> Context:
        return {self.version.actor: self.version.counter}

    @property
    def is_partial(self) -> bool:
        """Whether the write changes only a part of a value, so that it replaces no earlier write."""
        return self.version.kind in ("counter", "set", "map")

    @property
    def is_delete(self) -> bool:
        return self.version.kind == "deleted"


def unrepaired_losses(writes: tuple[OwnWrite, ...]) -> tuple[OwnWrite, ...]:
    """Return the lost writes whose keys the user hasn't written again since the loss."""
    lost = (write for write in writes if write.fate == "lost")
    return tuple(write for write in lost if not any(_repairs(each, write) for each in writes))


def _repairs(later: OwnWrite, lost: OwnWrite) -> bool:
    """A further increment leaves a wrong total wrong, and doesn't remove a value that came back."""
    if later.key != lost.key or later.began < lost.absent_since:
        return False
    return not later.is_partial or not (lost.is_partial or lost.is_delete)
