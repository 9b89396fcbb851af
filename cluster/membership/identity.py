"""Cluster identity, which keeps nodes of different clusters apart.

A new cluster gets an identity that consists of the time and a random number. Every packet carries
the sender's identity, and every data directory stores it. A node rejects packets with another
identity even if the cluster names match, because an unrelated node may have taken over a dead
member's address.

Two identities merge only if an operator joins a node to a cluster (with `--join` on a node that
knows no peers, or with the `join` command), or if the node is known from an earlier boot. The lower
identity wins, which is that of the older cluster, and it spreads with every packet. The provisional
identity of a joining node sorts after that of any cluster.

Members that lost their disks can found a new cluster before the surviving members reach them. They
return to the old cluster if a survivor knows all of them by name and address.

Releases up to 04459d9 have no identity. Their packets carry an empty string, and their data
directories get an identity on the first start. Nodes from the same cluster then recognize each
other by the boot epochs that both remember.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from cluster.effects import PutMeta, Records
from cluster.inputs import Booted
from cluster.membership.membership import Membership
from cluster.messages import Packet, PushPull
from cluster.outbox import Outbox
from cluster.undecodable import decode_or_none
from cluster.values.members import Claim, MemberState

FOUNDER, NEWCOMER = "0", "1"
SAVED_IDENTITY = "cluster"
"""Metadata key of the stored cluster identity."""


class SavedIdentity(msgspec.Struct, frozen=True, array_like=True):
    """The cluster identity as it is stored on disk."""

    identity: str
    before: int


def format_cluster_name(cluster: str, cluster_id: str) -> str:
    """Format a cluster's name and identity for use in a message."""
    if not cluster_id:
        return f"{cluster} (an earlier release without a cluster ID)"
    return f"{cluster}/{cluster_id.rpartition('-')[2]}"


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
        self._started_to_join = False
        self.joining: Callable[[], bool] = lambda: False
        """Callback that returns whether this node is still trying to join a cluster."""
        self.on_joined_older_cluster: Callable[[], None] = lambda: None
        """Callback for when this node adopts the identity of a cluster that existed before its own."""

    def load_or_create(self, event: Booted, records: Records) -> None:
        """Load the identity from disk, or create one. The member list must already be restored."""
        saved = decode_or_none(records.meta(SAVED_IDENTITY), SavedIdentity)
        if saved is not None:
            self._out.identity, self.before = saved.identity, saved.before
        else:
            self._out.identity = f"{FOUNDER}{self._out.epoch:011x}-{event.random_hex}"
            self.before = event.last_epoch  # Peers recognize this node by its boot epoch instead.
            self._save()
        self._started_to_join = bool(event.seeds or event.joins)
        if self._started_to_join:
            self.allow_adopting_cluster_id()

    def _save(self) -> None:
        saved = SavedIdentity(self._out.identity, self.before)
        self._out.persist((PutMeta(SAVED_IDENTITY, msgspec.msgpack.encode(saved)),))

    @property
    def cluster_id(self) -> str:
        return self._out.identity

    @property
    def knows_no_peers(self) -> bool:
        """Whether this node knows no other members, and so may still join any cluster."""
        return len(self._members.claims) == 1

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
        known = self._members.claims.get(packet.sender)
        # If all nodes were started with seeds, some still have the founder's identity with the
        # newcomer prefix, so the comparison ignores the prefix.
        same_identity = bool(packet.identity) and packet.identity[1:] == self._out.identity[1:]
        if not same_identity and (known is None or known.epoch != packet.epoch):
            body = packet.body
            if not isinstance(body, PushPull) or not self._is_same_cluster(packet, body, known):
                return False
        if packet.identity and packet.identity < self._out.identity:
            is_older = packet.identity[1:] < self._out.identity[1:]
            self._out.identity = packet.identity
            self._save()
            # Upgraded data directories of one cluster also start with different identities.
            if is_older and self._members.own_claim.disk > self.before:
                self.on_joined_older_cluster()
        return True

    def _has_other_partition_count(self, packet: Packet) -> bool:
        """Return whether the sender's cluster has a different number of partitions.

        Such clusters assign keys to different owners, so they must not mix. A node that was started
        to join such a cluster halts, because it would otherwise accept writes that the cluster
        never sees.
        """
        view, partitions = packet.body, self._out.config.ring.partitions
        if not isinstance(view, PushPull) or view.partitions in (0, partitions):
            return False
        if view.answer and self.knows_no_peers and self._started_to_join:
            self._out.halt(
                f"cannot join: the cluster has {view.partitions} partitions, but "
                f"{self._out.name} was started with {partitions}. Start it with --partitions "
                f"{view.partitions} and a new data directory",
                failed=True,
                kind="partitions-differ",
            )
        return True

    def _is_same_cluster(self, packet: Packet, view: PushPull, sender_record: Claim | None) -> bool:
        if view.joins:
            return True
        if not packet.identity:
            newcomer = all(claim.name == packet.sender for claim in view.claims)
            if newcomer or (view.answer and self.joining()):
                return True
        own = self._members.own_claim
        claim_about_self = next((claim for claim in view.claims if claim.name == own.name), None)
        if claim_about_self is None:
            return False
        if sender_record is not None and claim_about_self.epoch in (own.epoch, self.before):
            return True
        if self.knows_no_peers:
            # If the sender knows this node at this address, this node is a member that lost its disk.
            return claim_about_self.gossip == own.gossip
        return self._has_outlived_all_disks(packet, view)

    def _has_outlived_all_disks(self, packet: Packet, view: PushPull) -> bool:
        """Return whether every member of this node's cluster is a member of the sender's cluster
        that lost its disk while the sender was running.

        An old data directory that starts later doesn't qualify, because an operator might have
        replaced its cluster on purpose.
        """
        if self._out.config.architecture.kind not in ("masterless", "primary"):
            return False  # A master would overwrite the data of one cluster.
        remembered = {claim.name: claim for claim in view.claims}
        for claim in self._members.claims.values():
            old = remembered.get(claim.name)
            if old is None or old.gossip != claim.gossip or old.state is MemberState.LEFT:
                return False
            if claim.disk <= max(old.epoch, packet.epoch):
                return False
        return True

    def describe_rejection(self, packet: Packet) -> str:
        """Return a message that explains why a packet was rejected."""
        view, partitions = packet.body, self._out.config.ring.partitions
        if isinstance(view, PushPull) and view.partitions not in (0, partitions):
            return f"{packet.sender} has {view.partitions} partitions, but this cluster has {partitions}"
        peer_cluster = format_cluster_name(packet.cluster, packet.identity)
        own_cluster = format_cluster_name(self._out.config.cluster, self._out.identity)
        return f"{packet.sender} belongs to cluster {peer_cluster}, but {self._out.name} belongs to {own_cluster}"
