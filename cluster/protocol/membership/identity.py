"""Cluster identity, which keeps nodes of different clusters apart.

A new cluster gets an identity that consists of the time and a random number. Every packet carries
the sender's identity, and every data directory stores it. A node rejects packets with another
identity even if the cluster names match, because an unrelated node may have taken over a dead
member's address.

Two identities merge only if an operator joins a node to a cluster (with `--join` on a node that
knows no peers, or with the `join` command), or if the node is known from an earlier boot. The lower
identity wins, which is that of the older cluster, and it spreads with every packet. The provisional
identity of a joining node sorts after that of any cluster.

Members that lost their disks can found a new cluster before the surviving members reach them. Names,
addresses and start times can't distinguish such a cluster from an unrelated one on reused ports, so
its nodes return to the old cluster only while none of them has ever stored a key. A node with peers
first asks each peer. If all were still empty after the survivor's message arrived, every write is
later than that message, and counts as a write to the merged cluster. Otherwise, the clusters stay
separate, and both sides report each other (`cluster.protocol.membership.other_clusters`).

A data directory of release 04459d9 has no identity, and gets one on the first start. Nodes from the
same cluster then recognize each other by the boot epochs that both remember.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec

from cluster.config import SECOND
from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.inputs import Booted, PacketReceived
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import Packet, PushPull
from cluster.protocol.outbox import Outbox
from cluster.util.undecodable import decode_or_none
from cluster.values.members import MemberRecord, MemberState, NodeId
from cluster.values.snapshot import OtherClusterRelation

FOUNDER, NEWCOMER = "0", "1"
SAVED_IDENTITY = "cluster"
"""Metadata key of the stored cluster identity."""
CONFIRMATION_TIMEOUT_US: Final = 3 * SECOND
"""Time in which all peers must confirm that they are empty, in microseconds."""
SEED_PRIORITY_US: Final = SECOND
"""Time after its start in which a joining node waits only for its seeds, in microseconds. The seeds
and a survivor might belong to different clusters, which this node must not connect.
"""


class SavedIdentity(msgspec.Struct, frozen=True, array_like=True):
    """The cluster identity as it is stored on disk."""

    identity: str
    before: int
    has_data: bool = False


class _PendingReturn(msgspec.Struct):
    """A survivor's request that is postponed until all peers have confirmed that they are empty."""

    request: PacketReceived
    expires_at: int
    unconfirmed: set[NodeId]


def format_cluster_name(cluster: str, cluster_id: str) -> str:
    """Format a cluster's name and identity for use in a message."""
    if not cluster_id:
        return cluster
    return f"{cluster}/{cluster_id.rpartition('-')[2]}"


def _format_cluster_of(packet: Packet) -> str:
    return format_cluster_name(packet.cluster, packet.identity)


def _find_record(view: PushPull, name: NodeId) -> MemberRecord | None:
    return next((record for record in view.records if record.name == name), None)


class ClusterIdentity:
    """The ID of the cluster that a node belongs to. Every outgoing packet carries the ID, which is
    stored in the `Outbox`.
    """

    def __init__(self, out: Outbox, members: Membership) -> None:
        self._out = out
        self._members = members
        self.before = 0
        """This node's last boot epoch before it had an identity. Peers may still know the node by
        it.
        """
        self.has_data = False
        """Whether this node's disk has ever stored a key."""
        self._booted_at = 0
        self._pending_return: _PendingReturn | None = None
        self.on_returned: Callable[[], None] = lambda: None
        """Callback for when this node returns to a cluster that knew its earlier disk."""
        self.joining: Callable[[], bool] = lambda: False
        """Callback that returns whether this node is still trying to join a cluster."""
        self.on_joined_older_cluster: Callable[[], None] = lambda: None
        """Callback for when this node adopts the identity of a cluster that existed before its own."""

    def load_or_create(self, event: Booted, records: Records, *, has_left: bool = False) -> None:
        """Load the identity from disk, or create one. The member list must already be restored."""
        saved = decode_or_none(records.meta(SAVED_IDENTITY), SavedIdentity)
        if saved is not None:
            self._out.identity, self.before = saved.identity, saved.before
            self.has_data = saved.has_data
        else:
            self._out.identity = f"{FOUNDER}{self._out.epoch:011x}-{event.random_hex}"
            self.before = event.last_epoch  # Peers recognize this node by its boot epoch instead.
            self._save()
        # The keys of a node that has left are visible until the boot has discarded them.
        if not has_left and any(map(records.keys, range(self._out.config.ring.partitions))):
            self.record_stored_key()
        self._members.other_clusters.load(records)
        self._booted_at = self._out.now
        if self._members.is_joining:
            self.allow_adopting_cluster_id()

    def writes_to_clear_data(self, records: Records) -> tuple[PutMeta, ...]:
        """Return the writes with which a disk that discards all its data counts as empty again."""
        saved = decode_or_none(records.meta(SAVED_IDENTITY), SavedIdentity)
        if saved is None:
            return ()
        empty = SavedIdentity(saved.identity, saved.before)
        return (PutMeta(SAVED_IDENTITY, msgspec.msgpack.encode(empty)),)

    def record_stored_key(self) -> None:
        """Record that this node has data, even if it deletes all of its keys later."""
        if not self.has_data:
            self.has_data = True
            self._save()

    def _save(self) -> None:
        saved = SavedIdentity(self._out.identity, self.before, self.has_data)
        write = PutMeta(SAVED_IDENTITY, msgspec.msgpack.encode(saved))
        self._out.persist_or_repeat((write,), self._save)

    @property
    def cluster_id(self) -> str:
        return self._out.identity

    @property
    def knows_no_peers(self) -> bool:
        """Whether this node knows no other members, and so may still join any cluster."""
        return len(self._members.records) == 1

    def allow_adopting_cluster_id(self) -> None:
        """Mark this node as new, so that it adopts the ID of the next cluster that responds. Do
        nothing if the node already has peers.
        """
        if self.knows_no_peers:
            self._out.identity = NEWCOMER + self._out.identity[1:]

    def accepts_other_cluster_id(self, packet: Packet) -> bool:
        """Return whether to accept a packet whose cluster ID differs from this node's ID.

        If the packet is accepted, this node keeps the lower of the two IDs.
        """
        if self._has_other_partition_count(packet):
            return False
        known = self._members.records.get(packet.sender)
        # If all nodes were started with seeds, some still have the founder's identity with the
        # newcomer prefix, so the comparison ignores the prefix.
        same_identity = bool(packet.identity) and packet.identity[1:] == self._out.identity[1:]
        if not same_identity and (known is None or known.epoch != packet.epoch):
            body = packet.body
            if not isinstance(body, PushPull):
                return False
            if not self._is_same_cluster(body, known):
                if not self._may_return(packet, body):
                    return False
                self.on_returned()
        if packet.identity and packet.identity < self._out.identity:
            is_older = packet.identity[1:] < self._out.identity[1:]
            self._out.identity = packet.identity
            self._save()
            self._members.other_clusters.on_joined(_format_cluster_of(packet))
            # Upgraded data directories of one cluster also start with different identities.
            if is_older and self._members.own_record.disk > self.before:
                self.on_joined_older_cluster()
        return True

    def _has_other_partition_count(self, packet: Packet) -> bool:
        """Return whether the sender's cluster has a different number of partitions.

        Such clusters assign keys to different owners, so they must not mix. A node that was started
        to join such a cluster halts, because it would otherwise accept writes that the cluster
        never sees.
        """
        view, partitions = packet.body, self._out.config.ring.partitions
        if not isinstance(view, PushPull) or view.partitions == partitions:
            return False
        if view.answer and self._members.is_joining:
            self._out.halt(
                f"cannot join: the cluster has {view.partitions} partitions, but "
                f"{self._out.name} was started with {partitions}. Start it with --partitions "
                f"{view.partitions} and a new data directory, and keep the old one if it has keys",
                failed=True,
                kind="partitions-differ",
            )
        return True

    def _is_same_cluster(self, view: PushPull, sender_record: MemberRecord | None) -> bool:
        if view.joins:
            return True
        record_about_self = _find_record(view, self._out.name)
        if record_about_self is None or sender_record is None:
            return False
        if record_about_self.epoch in (self._out.epoch, self.before):
            return True
        # A node can crash after it has saved a peer, but before it has saved the identity that both
        # have adopted. The two nodes then still know each other's data directories.
        sender = _find_record(view, sender_record.name)
        knows_sender = sender is not None and sender.disk == sender_record.disk != 0
        return knows_sender and record_about_self.disk == self._members.own_record.disk

    # --- returning to a cluster after a wipe --------------------------------------------------

    def _may_return(self, packet: Packet, view: PushPull) -> bool:
        """Return whether this node is an empty replacement of a member of the sender's cluster."""
        if self.has_data:
            return False
        if self.knows_no_peers:
            if self.joining() and self._out.now < self._booted_at + SEED_PRIORITY_US:
                return False
            record = _find_record(view, self._out.name)
            if record is None or record.state is MemberState.LEFT:
                return False
            return record.gossip == self._members.own_record.gossip
        pending = self._pending_return
        return pending is not None and pending.request.packet is packet and not pending.unconfirmed

    def on_rejected(self, event: PacketReceived) -> OtherClusterRelation | None:
        """Handle a packet from another cluster. Return the reason for reporting its sender, if any."""
        packet, view = event.packet, event.packet.body
        if not isinstance(view, PushPull):
            return None
        sender = _find_record(view, packet.sender)
        if sender is None or sender.state is not MemberState.ALIVE:
            return None
        if not view.answer and self._try_ask_peers_if_empty(event, view):
            return None
        relation = view.stays_separate if view.answer else self._relation_to_requester(view)
        if relation is not None:
            self._members.other_clusters.record(sender, _format_cluster_of(packet), relation)
        return relation

    def _relation_to_requester(self, view: PushPull) -> OtherClusterRelation | None:
        if view.joins or (self.knows_no_peers and not self.has_data):
            return None
        own, record = self._members.own_record, _find_record(view, self._out.name)
        if record is not None and record.gossip == own.gossip:
            is_earlier_disk = record.disk != own.disk and record.state is not MemberState.LEFT
            return "member" if is_earlier_disk else None
        is_seed = bool(view.at) and all(each.gossip != own.gossip for each in view.records)
        return "seed" if is_seed and (view.has_data or self.has_data) else None

    def _try_ask_peers_if_empty(self, event: PacketReceived, view: PushPull) -> bool:
        """Postpone a survivor's request until all peers have responded. Return False if this
        cluster can't return, or if an earlier attempt has shown that it might have data.
        """
        if self.has_data or self.knows_no_peers:
            return False
        if not self._has_outlived_all_disks(event.packet, view):
            return False
        earlier = self._pending_return
        if earlier is not None and self._out.now < earlier.expires_at:
            return True
        peers = self._members.records.keys() - {self._out.name}
        self._pending_return = _PendingReturn(event, self._out.now + CONFIRMATION_TIMEOUT_US, peers)
        for name in sorted(peers):
            self._members.send_push_pull(name)
        return earlier is None

    def on_push_pull(self, packet: Packet, view: PushPull) -> PacketReceived | None:
        """Handle a member's push/pull. Return a postponed request if it may now be accepted."""
        own_origin, sender = self._members.founders.origin, _find_record(view, packet.sender)
        if sender is not None and 0 != own_origin != view.origin != 0:
            self._members.other_clusters.record(sender, _format_cluster_of(packet), "history")
        pending = self._pending_return
        if pending is None or self._out.now >= pending.expires_at:
            return None
        if view.has_data or not view.answer or packet.sender not in pending.unconfirmed:
            return None
        pending.unconfirmed.remove(packet.sender)
        return None if pending.unconfirmed else pending.request

    def _has_outlived_all_disks(self, packet: Packet, view: PushPull) -> bool:
        """Return whether every member of this node's cluster is a member of the sender's cluster
        that lost its disk while the sender was running.

        An old data directory that starts later doesn't qualify, because an operator might have
        replaced its cluster on purpose.
        """
        if self._out.config.architecture.kind not in ("masterless", "primary"):
            return False  # A master would overwrite the data of one cluster.
        remembered = {record.name: record for record in view.records}
        for record in self._members.records.values():
            old = remembered.get(record.name)
            if old is None or old.gossip != record.gossip or old.state is MemberState.LEFT:
                return False
            if record.disk <= max(old.epoch, packet.epoch):
                return False
        return True

    def describe_rejection(self, packet: Packet) -> str:
        """Return a message that explains why a packet was rejected."""
        view, partitions = packet.body, self._out.config.ring.partitions
        if isinstance(view, PushPull) and view.partitions != partitions:
            return f"{packet.sender} has {view.partitions} partitions, but this cluster has {partitions}"
        peer_cluster = _format_cluster_of(packet)
        own_cluster = format_cluster_name(self._out.config.cluster, self._out.identity)
        return f"{packet.sender} belongs to cluster {peer_cluster}, but {self._out.name} belongs to {own_cluster}"
