"""Cluster identity: refuses packets and joins of nodes that belong to another cluster.

A cluster gets an identity when it is founded: the time, and a random number. Every packet says its
sender's and every disk keeps it. Whoever says another one is refused, whatever the clusters are called:
it may have got the address of a node that died here.

Two identities become one only on purpose: an operator sends a node to a cluster (`--join` with a disk
that knows no others, or the command `join`), or a node is known from an earlier life. Then the lower one
holds, which is the older cluster's, and members tell it each other in every packet. What a new node calls
itself before it is there counts as younger than any cluster.

Releases up to 04459d9 have none: their packets say "", and their disks get one at the first start. Who
stood in the same cluster then is recognized by the boot epochs that both remember.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from cluster.effects import PutMeta, Records
from cluster.inputs import Booted
from cluster.membership.members import Claim
from cluster.membership.membership import Membership
from cluster.messages import Packet, PushPull
from cluster.outbox import Outbox
from cluster.undecodable import UNDECODABLE

FOUNDER, NEWCOMER = "0", "1"
SAVED_IDENTITY = "cluster"
"""The name of the stored blob."""


class SavedIdentity(msgspec.Struct, frozen=True, array_like=True):
    """The part of it that a disk keeps."""

    identity: str
    before: int


def _read(blob: bytes | None) -> SavedIdentity | None:
    """None if there is none, or if it is damaged: then others know this node by its boot epochs."""
    try:
        return msgspec.msgpack.decode(blob, type=SavedIdentity) if blob else None
    except UNDECODABLE:
        return None


def in_words(cluster: str, identity: str) -> str:
    """A cluster as a sentence names it."""
    if not identity:
        return f"{cluster} (of a release without identities)"
    return f"{cluster}/{identity.rpartition('-')[2]}"


class ClusterIdentity:
    """The identity of one node's cluster: kept in the outbox, which says it with each packet."""

    def __init__(self, out: Outbox, members: Membership) -> None:
        self._out = out
        self._members = members
        self.before = 0
        """Its last boot epoch before its disk had an identity: others may know this node by that."""
        self._started_to_join = False
        self.joining: Callable[[], bool] = lambda: False
        """Whether this node was sent to a cluster that it has not met yet."""

    def boot(self, event: Booted, records: Records) -> None:
        """Take the identity on the disk, or make one. The members of earlier lives are known already."""
        saved = _read(records.meta(SAVED_IDENTITY))
        if saved is not None:
            self._out.identity, self.before = saved.identity, saved.before
        else:
            self._out.identity = f"{FOUNDER}{self._out.epoch:011x}-{event.chance}"
            self.before = event.last_epoch
            self._save()
        self._started_to_join = bool(event.seeds or event.joins)
        if self._started_to_join:
            self.go_as_newcomer()

    def _save(self) -> None:
        saved = SavedIdentity(self._out.identity, self.before)
        self._out.persist((PutMeta(SAVED_IDENTITY, msgspec.msgpack.encode(saved)),))

    @property
    def value(self) -> str:
        return self._out.identity

    @property
    def alone(self) -> bool:
        """This node knows nobody else: it may still go into another cluster as a newcomer."""
        return len(self._members.claims) == 1

    def go_as_newcomer(self) -> None:
        """Prefer the identity of whatever cluster is met next, unless others share this one."""
        if self.alone:
            self._out.identity = NEWCOMER + self._out.identity[1:]

    def takes(self, packet: Packet) -> bool:
        """Whether a packet that says another identity comes from a member all the same."""
        if self._divides_otherwise(packet):
            return False
        known = self._members.claims.get(packet.sender)
        # Nodes that were all sent to each other keep their founder's identity as a newcomer's; it does not.
        same = bool(packet.identity) and packet.identity[1:] == self._out.identity[1:]
        if not same and (known is None or known.epoch != packet.epoch):
            body = packet.body
            if not isinstance(body, PushPull) or not self._belongs(packet, body, known):
                return False
        if packet.identity and packet.identity < self._out.identity:
            self._out.identity = packet.identity
            self._save()
        return True

    def _divides_otherwise(self, packet: Packet) -> bool:
        """Whether the sender's cluster has another number of partitions. Then no key has the same owners there and
        here, and copies would go to nodes that nobody asks for them.

        A node that was started to join such a cluster ends: alone it would take writes that nobody finds again.
        """
        view, ours = packet.body, self._out.config.ring.partitions
        if not isinstance(view, PushPull) or view.partitions in (0, ours):
            return False
        if view.answer and self.alone and self._started_to_join:
            self._out.halt(
                f"the cluster that it was to join has {view.partitions} partitions, and {self._out.name} was "
                f"started with {ours}; start it with --partitions {view.partitions} and a new data directory",
                failed=True,
                kind="partitions-differ",
            )
        return True

    def _belongs(self, packet: Packet, view: PushPull, known: Claim | None) -> bool:
        if view.joins:
            return True
        if not packet.identity:
            newcomer = all(claim.name == packet.sender for claim in view.claims)
            if newcomer or (view.answer and self.joining()):
                return True
        own = self._members.own
        us = next((claim for claim in view.claims if claim.name == own.name), None)
        if us is None:
            return False
        if known is not None and us.epoch in (own.epoch, self.before):
            return True
        # We were there, and have lost our disk.
        return self.alone and us.gossip == own.gossip

    def refusal(self, packet: Packet) -> str:
        """The reason a packet was not taken, in a sentence."""
        view, parts = packet.body, self._out.config.ring.partitions
        if isinstance(view, PushPull) and view.partitions not in (0, parts):
            return f"{packet.sender} has {view.partitions} partitions, this cluster {parts}"
        theirs = in_words(packet.cluster, packet.identity)
        ours = in_words(self._out.config.cluster, self._out.identity)
        return f"{packet.sender} belongs to cluster {theirs}, {self._out.name} to {ours}"
