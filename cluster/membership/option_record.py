"""The record of a cluster's architecture and fixed master in a node's data directory."""

from __future__ import annotations

from typing import Final

import msgspec

from cluster.effects import Persist, PutMeta, Records
from cluster.outbox import Outbox
from cluster.undecodable import decode_or_none
from cluster.values.members import Address
from cluster.values.ring_options import architecture_of

SAVED_OPTIONS: Final = "options"
"""Metadata key of the encoded `_SavedOptions`."""


class _SavedOptions(msgspec.Struct, frozen=True, array_like=True):
    options: str
    rank: int
    peers: tuple[Address, ...] = ()
    is_rejected_joiner: bool = False
    departed: tuple[Address, ...] = ()


class OptionRecord:
    """The recorded options and their rank. A change that isn't urgent waits for the node's next
    commit, and so does a change that the disk has rejected.
    """

    def __init__(self, out: Outbox, options: str, rank: int) -> None:
        self._out = out
        self.options, self.rank = options, rank
        self.peers: tuple[Address, ...] = ()
        """The addresses of the peers of a `single` node, which saves no member list."""
        self.departed: tuple[Address, ...] = ()
        """The `peers` that have left or were removed from the ring."""
        self.is_rejected_joiner = False
        """Whether the node joined empty with other options than these, and hasn't served since."""
        self.is_unsaved = False

    @property
    def member_count(self) -> int:
        """The size of the cluster under recorded `single` options, and otherwise 0."""
        if architecture_of(self.options) != "single":
            return 0
        return 1 + len(self.peers) - len(self.departed)

    def try_load(self, records: Records) -> bool:
        """Load the record. Return False if it is missing or corrupt."""
        saved = decode_or_none(records.meta(SAVED_OPTIONS), _SavedOptions)
        if saved is None:
            return False
        self.options, self.rank, self.peers = saved.options, saved.rank, saved.peers
        self.is_rejected_joiner, self.departed = saved.is_rejected_joiner, saved.departed
        return True

    def set_options(
        self, options: str, rank: int, *, is_urgent: bool, is_rejected_joiner: bool = False
    ) -> None:
        new = options, rank, is_rejected_joiner
        if new != (self.options, self.rank, self.is_rejected_joiner):
            self.options, self.rank, self.is_rejected_joiner = new
            self.save(is_urgent=is_urgent)

    def set_peers(
        self, peers: tuple[Address, ...], departed: tuple[Address, ...], *, is_urgent: bool
    ) -> None:
        if (peers, departed) != (self.peers, self.departed):
            self.peers, self.departed = peers, departed
            self.save(is_urgent=is_urgent)

    def save(self, *, is_urgent: bool) -> None:
        has_commit = any(isinstance(effect, Persist) for effect in self._out.effects)
        self.is_unsaved = not (is_urgent or has_commit)
        if not self.is_unsaved:
            saved = _SavedOptions(
                self.options, self.rank, self.peers, self.is_rejected_joiner, self.departed
            )
            blob = msgspec.msgpack.encode(saved)
            self._out.persist((PutMeta(SAVED_OPTIONS, blob),), self._on_stored)

    def _on_stored(self, error: str) -> None:
        self.is_unsaved |= bool(error)
