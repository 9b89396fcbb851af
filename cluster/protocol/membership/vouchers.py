"""Decides whether a restarted node may ignore a `forget` of its earlier process.

An operator on the minority side of a network split can forget members that are still serving. One
of them may restart before the split heals. It must then be told apart from lost nodes that return
together, because those also accept each other, and can form a majority of their outdated ring.

A peer that has forgotten a node rejects its push/pull, and attaches its own member list. The node
keeps running only if a majority of its ring has accepted its process, and that list shows that one of
the accepting peers was never lost. Such a peer is a *voucher*. There are two kinds:

- The list has the peer as a member, with the data directory that the peer had before this node
  restarted. A new directory proves nothing, because an empty node accepts any member.
- The list has the peer as forgotten, with the boot epoch of the process that is still running.

A wrongly forgotten majority that restarts as a whole has no voucher, so it exits too. So does a node
that is rejected before its peers have responded.
Epochs are compared only for equality, so the rule depends on no clock.
"""

from __future__ import annotations

from cluster.protocol.membership.member_table import MemberTable
from cluster.protocol.membership.option_votes import OptionVotes
from cluster.protocol.messages import PushPull
from cluster.values.members import LEFT, MemberRecord, NodeId


class Vouchers:
    """The evidence that the cluster has kept this node as a member."""

    def __init__(self, roster: MemberTable, options: OptionVotes) -> None:
        self._roster, self._options = roster, options
        self._disks_at_boot: dict[NodeId, int] = {}
        self._rejecters: dict[NodeId, int] = {}
        """The known boot epoch of each member that has rejected this process."""
        self._sender_records: tuple[MemberRecord, ...] = ()
        """The member list of the peer whose push/pull is being processed."""

    def record_saved_member(self, record: MemberRecord) -> None:
        """Record a member that this node knew before its restart."""
        self._disks_at_boot[record.name] = record.disk

    def on_push_pull(self, view: PushPull) -> None:
        self._sender_records = view.rejecter_records or view.records

    def record_rejection(self, name: NodeId) -> None:
        """Record that a peer has forgotten this node, which withdraws its earlier acceptance."""
        peer = self._roster.records.get(name)
        if peer is not None:
            self._rejecters[name] = peer.epoch

    def is_accepted_by_majority(self) -> bool:
        """Return whether a majority of the ring, including this node, has accepted this process."""
        ring = self._roster.ring_members()
        accepting = [name for name in ring if name == self._roster.me or self._has_accepted(name)]
        return 2 * len(accepting) > len(ring)

    def has_voucher(self) -> bool:
        """Return whether the push/pull that is being processed lists a voucher for this process."""
        return any(map(self._is_voucher, self._sender_records))

    def _has_accepted(self, name: NodeId) -> bool:
        """Return whether a peer's latest process has sent an ordinary push/pull to this process, and
        hasn't rejected it.
        """
        if self._options.options_of(name) is None:
            return False
        return self._rejecters.get(name) != self._roster.records[name].epoch

    def _is_voucher(self, listed: MemberRecord) -> bool:
        if not self._has_accepted(listed.name):
            return False
        peer = self._roster.records[listed.name]
        if listed.is_forcibly_removed:
            return listed.epoch == peer.epoch
        if listed.state is LEFT:
            return False
        return listed.disk == peer.disk == self._disks_at_boot.get(peer.name)
