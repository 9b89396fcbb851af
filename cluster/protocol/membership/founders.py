"""The check that all nodes of a `majority` cluster have the same founders.

Two majorities are only guaranteed to intersect if they are majorities of the same set. The founders are
therefore compared as a set, in three places:

- Every push/pull carries the list. A node rejects a view with another list, so the sender never becomes a member.
- The disk stores the list once a master with the same list has served. A restart with another list fails.
- Election messages and heartbeats carry a checksum of the list. This covers a member that has restarted
  with another list, and whose push/pull hasn't arrived yet.

The other architectures have no voters. Their list is empty, so they can't mix with `majority` either.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final
from zlib import crc32

from cluster.config import SECOND
from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.messages import PushPull
from cluster.protocol.outbox import Outbox
from cluster.values.members import NodeId, natural_sort_key

SAVED_FOUNDERS: Final = "founders"
"""Metadata key of the stored list of founders."""
CONFLICTS_MAX: Final = 64
"""Maximum number of nodes with different founders that a node remembers."""
CONFLICT_MARGIN_US: Final = 2 * SECOND
"""Time by which a conflict outlasts the longest delay between join attempts, in microseconds."""


def format_voter_cli_flags(founders: tuple[NodeId, ...]) -> str:
    """Return the command-line options that correspond to a list of voters."""
    if not founders:
        return "an architecture other than majority"
    return f"--architecture majority --founders {','.join(founders)}"


def permanent_member_error(architecture: str, founders: Collection[str], name: NodeId) -> str:
    """Return the reason why an architecture never forgets a member, or "" if it can forget it."""
    if architecture in ("single", "primary"):
        return f"the members of a {architecture} cluster can't be forgotten. Restart {name} instead"
    if architecture != "masterless" and name in founders:
        return (
            f"{name} is a founder, which a {architecture} cluster can't forget. Restart {name} "
            "instead, with an empty data directory only if its disk is lost"
        )
    return ""


class FoundingVoters:
    """This node's list of voting members. The class also tracks the peers that were configured with
    a different list.
    """

    def __init__(self, out: Outbox) -> None:
        self._out = out
        architecture = out.config.architecture
        listed = architecture.founders if architecture.kind == "majority" else ()
        ordered = sorted(listed, key=lambda name: (natural_sort_key(name), name))
        self.names = tuple(map(NodeId, ordered))
        self._blob = ",".join(self.names).encode()
        self.checksum = crc32(self._blob) + 1
        """Checksum of the founder list. Its formula is part of the protocol."""
        self.established = False
        """Whether this node's disk has belonged to a `majority` cluster that served."""
        self.origin = 0
        """The founding that this node's data comes from, or 0 until the cluster has served."""
        self.peer_established = False
        """Whether a peer with the same founders has reported that the cluster has served requests.
        """
        self._saved = False
        self._conflicts: dict[NodeId, int] = {}
        """The time at which each conflict expires."""

    def verify_saved_voters(self, records: Records) -> bool:
        """Return whether the list of voters on disk matches the configured list. Halt the node if
        it doesn't.
        """
        blob = records.meta(SAVED_FOUNDERS)
        self._saved = bool(blob)
        if not blob or blob == self._blob:
            return True
        saved = tuple(map(NodeId, blob.decode(errors="replace").split(",")))
        self._halt_on_voter_mismatch(f"the data directory of {self._out.name}", saved)
        return False

    def save(self) -> None:
        """Persist the list of founders.

        Call this only after a master has confirmed the list, so that a mistyped list can still be
        corrected.
        """
        if self._saved:
            return
        self._saved = True

        def on_stored(error: str) -> None:
            self._saved = not error

        self._out.persist((PutMeta(SAVED_FOUNDERS, self._blob),), on_stored)

    def differs_from_peer(self, peer_state: PushPull) -> bool:
        """Return whether the sender of a push/pull message has a different list of voters."""
        return peer_state.founders is not None and peer_state.founders != self.names

    def verify_peer_checksum(self, checksum: int, sender: NodeId) -> bool:
        """Return whether the sender's list of voters is compatible with this node's list, by
        comparing checksums. If the lists differ, record the conflict.
        """
        if checksum == self.checksum:
            return True
        self.record_voter_mismatch(sender)
        return False

    def record_matching_voters(self, view: PushPull, sender: NodeId) -> None:
        """Record that a peer has the same list of voters as this node, and clear any earlier
        conflict with that peer.
        """
        self._conflicts.pop(sender, None)
        if view.established and view.founders:
            self.peer_established = True

    def record_voter_mismatch(self, peer: NodeId) -> None:
        """Remember that a node has a different list of voters."""
        self._conflicts.pop(peer, None)
        if len(self._conflicts) >= CONFLICTS_MAX:
            del self._conflicts[next(iter(self._conflicts))]
        lifetime_us = self._out.config.membership.reconnect_max_us + CONFLICT_MARGIN_US
        self._conflicts[peer] = self._out.now + lifetime_us

    def conflicting_nodes(self) -> tuple[NodeId, ...]:
        """Return the nodes that recently reported a different list of voters."""
        return tuple(sorted(n for n, until in self._conflicts.items() if until > self._out.now))

    def halt_on_join_mismatch(self, peer_founders: tuple[NodeId, ...], sender: NodeId) -> None:
        """Halt this node, because the cluster that it tries to join has a different list of voters."""
        self._halt_on_voter_mismatch(f"the cluster of {sender}", peer_founders)

    def _halt_on_voter_mismatch(
        self, source_label: str, other_founders: tuple[NodeId, ...]
    ) -> None:
        name = self._out.name
        advice = f"Start {name} with the cluster's --architecture, and without --founders"
        if other_founders:
            advice = (
                f"The voters of a cluster cannot change. Start {name} with the cluster's options; "
                "a node that isn't a founder joins without a vote"
            )
        self._out.halt(
            f"{name} was started with {format_voter_cli_flags(self.names)}, but {source_label} uses "
            f"{format_voter_cli_flags(other_founders)}. {advice}",
            failed=True,
            kind="founders-differ",
        )
