"""The record of a cluster's architecture and fixed master in a node's data directory."""

from __future__ import annotations

from typing import Final

import msgspec

from cluster.protocol.effects import Persist, PutMeta, Records
from cluster.protocol.outbox import Outbox
from cluster.util.undecodable import decode_or_none
from cluster.values.members import Address
from cluster.values.ring_options import architecture_of

SAVED_OPTIONS: Final = "options"
"""Metadata key of the encoded `_SavedOptions`."""

EMPTY: Final = 1
"""Rank of a node that was started to join a cluster, and hasn't served any data."""
CHANGED: Final = 2
"""Rank of options that differ from the node's record."""
ASSUMED: Final = 3
"""Rank of an unconfirmed node that has founded a cluster, or has data."""
CONFIRMED: Final = 5
"""Rank of a cluster's first confirmed options. Each deliberate change adds 1. Data directories
store ranks, so the numbers must not change.
"""


class _SavedOptions(msgspec.Struct, frozen=True, array_like=True):
    options: str
    rank: int
    peers: tuple[Address, ...] = ()
    is_rejected_joiner: bool = False
    departed: tuple[Address, ...] = ()
    served_options: str | None = None
    """None if a release up to 0.15 has written the record."""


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
        self.served_options = ""
        """The latest options with which this node, while in service, has changed a key or has been
        confirmed. The value is empty if they are unknown.
        """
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
        if saved.served_options is not None:
            self.served_options = saved.served_options
        elif saved.rank >= CONFIRMED and not saved.is_rejected_joiner:
            self.served_options = saved.options
        return True

    def set_served_options(self, options: str) -> None:
        """Change `served_options`. The commit of the next changed key includes the change."""
        if options != self.served_options:
            self.served_options, self.is_unsaved = options, True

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
                options=self.options,
                rank=self.rank,
                peers=self.peers,
                is_rejected_joiner=self.is_rejected_joiner,
                departed=self.departed,
                served_options=self.served_options,
            )
            blob = msgspec.msgpack.encode(saved)
            self._out.persist((PutMeta(SAVED_OPTIONS, blob),), self._on_stored)

    def _on_stored(self, error: str) -> None:
        self.is_unsaved |= bool(error)
