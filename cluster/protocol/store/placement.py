"""Placement: the ring that this node uses, and the replicas that each read or write goes to.

The ring is updated when the member set has been stable for `settle_us`, so several simultaneous
joins cause only one change. Dead members stay in the ring. `write_targets` replaces each of them with the
next live member in the partition's ranking, which stores a hint (sloppy quorum; Dynamo, section
4.6).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from msgspec import Struct

from cluster.config import ORDERED_ARCHITECTURES, Config
from cluster.facts.node import RingChanged
from cluster.protocol.membership.absences import off_ring_keepers
from cluster.protocol.membership.membership import Membership
from cluster.protocol.outbox import Outbox
from cluster.protocol.store.ring import Ring, build_architecture_ring
from cluster.values.members import NOBODY, MemberState, NodeId
from cluster.values.snapshot import RingTable


class WriteTarget(Struct, frozen=True):
    """One node that a write is sent to. If the node is a fallback for an unavailable owner,
    `hint_for` is the name of that owner.
    """

    node: NodeId
    hint_for: NodeId = NOBODY


class Placement:
    """Maintains this node's ring, and selects the replicas for reads and writes."""

    def __init__(self, out: Outbox, config: Config, members: Membership) -> None:
        self._out = out
        self._config = config
        self.uses_fallbacks = config.architecture.kind == "masterless"
        """Whether fallback nodes replace unavailable owners."""
        self._members = members
        self.ring = self._build_ring((out.name,))
        self.on_changed: Callable[[Ring, Ring], None] = lambda _old, _new: None
        """Callback that receives the old ring and the new ring after a change."""
        self._cache_version = -1
        """Roster version for which `_targets` and `_readers` are valid, or -1 after a ring change.
        """
        self._owned_ring: Ring | None = None
        self._owned: tuple[int, ...] = ()
        """Cached list of the partitions that this node owns in `_owned_ring`."""
        self._targets: dict[int, tuple[WriteTarget, ...]] = {}
        self._readers: dict[int, tuple[NodeId, ...]] = {}

    def _build_ring(self, names: tuple[NodeId, ...]) -> Ring:
        return build_architecture_ring(self._config.architecture, self._config.ring, names)

    def restore_ring(self, members: tuple[NodeId, ...]) -> None:
        """Rebuild the ring from the member names that were saved before a restart."""
        self.ring = self._build_ring(members)
        self._cache_version = -1

    def schedule_ring_rebuild(self) -> None:
        self._out.set_timer(("ring",), self._out.now + self._config.ring.settle_us)

    def rebuild_ring(self) -> None:
        """Rebuild the ring from the current member set, and announce the change if there is one."""
        names = self._members.ring_members()
        if not names:
            return  # If every member is draining, no node can take over, so the ring stays.
        new = self._build_ring(names)
        if new.digest == self.ring.digest:
            return
        old, self.ring = self.ring, new
        self._cache_version = -1
        me = self._members.me
        owned_before = {p for p, owners in enumerate(old.owners) if me in owners}
        owned_after = {p for p, owners in enumerate(self.ring.owners) if me in owners}
        fully_replicated = self._config.architecture.kind in ORDERED_ARCHITECTURES
        # Full replicas are synchronized from their master.
        gained = 0 if fully_replicated else len(owned_after - owned_before)
        self._out.emit(RingChanged(self.ring_table(), gained, len(owned_before - owned_after)))
        self.on_changed(old, self.ring)

    def replicas_before_evictions(self) -> int:
        """Return the number of replicas that earlier writes can have. The ring has fewer if too few
        members remain after a removal.
        """
        return self._replicas_with(self._members.removed_members())

    def replicas_before_drains(self, removed: Iterable[NodeId] = ()) -> int:
        """Return the number of replicas that earlier writes can have, if an unfinished drain has left
        the ring with fewer. The members in `removed` count too.
        """
        if self.ring.replicas >= self._out.config.ring.replicas:
            return self.ring.replicas
        keepers = (member_record.name for member_record in off_ring_keepers(self._members))
        return self._replicas_with((*keepers, *removed))

    def _replicas_with(self, former_members: Iterable[NodeId]) -> int:
        if not self.uses_fallbacks:
            return self.ring.replicas
        return min(self._out.config.ring.replicas, len({*self.ring.members, *former_members}))

    def owners_before_evictions(self, partition: int) -> tuple[NodeId, ...]:
        """Return the owners in a ring that still has the members that were removed for being dead. Both
        sides of a split compute the same owners, however long the split lasts. A draining member isn't
        in the ring of its own side either.
        """
        member_records = self._members.records
        removed = [
            name for name in self._members.removed_members() if not member_records[name].draining
        ]
        if not removed:
            return self.ring.owners[partition]
        return self._build_ring((*self._members.ring_members(), *removed)).owners[partition]

    def is_only_member(self) -> bool:
        """Return whether the ring was built without any other member. A ring can also have only one
        owner because the master is fixed, or because all other members are draining.
        """
        if len(self.ring.members) > 1:
            return False
        names = self._members.ring_members()
        peers = self._members.peers(MemberState.DEAD)
        if len(names) < 2 and not any(self._members.records[name].draining for name in peers):
            return True
        return bool(names) and self._build_ring(names).digest != self.ring.digest

    def has_quorum_of_members(self) -> bool:
        """Return whether the ring has enough members for a write quorum.

        While the ring has fewer members, former owners keep their copies. Otherwise, stopping the
        nodes one after another would leave all data on a single disk.
        """
        return len(self.ring.members) >= self._config.data.write_quorum

    def ring_table(self) -> RingTable:
        ring = self.ring
        index = {name: i for i, name in enumerate(ring.members)}
        return RingTable(
            ring.digest,
            ring.members,
            ring.partitions,
            ring.replicas,
            tuple(tuple(index[owner] for owner in owners) for owners in ring.owners),
        )

    def owns(self, partition: int) -> bool:
        return self._members.me in self.ring.owners[partition]

    def owned_partitions(self) -> tuple[int, ...]:
        if self._owned_ring is not self.ring:
            me = self._members.me
            self._owned_ring = self.ring
            self._owned = tuple(p for p, owners in enumerate(self.ring.owners) if me in owners)
        return self._owned

    def _reset_caches(self) -> None:
        """Clear the cached targets and readers after a change to the membership or the ring."""
        self._cache_version = self._members.roster.version
        self._targets.clear()
        self._readers.clear()

    def write_targets(self, partition: int) -> tuple[WriteTarget, ...]:
        """Return the nodes that a write is sent to: each available owner, plus one fallback node
        for each unavailable owner.
        """
        if self._members.roster.version != self._cache_version:
            self._reset_caches()
        cached = self._targets.get(partition)
        if cached is None:
            owners = self.ring.owners[partition]
            unavailable = [o for o in owners if not self._members.is_alive_or_suspect(o)]
            chosen = [WriteTarget(owner) for owner in owners if owner not in unavailable]
            if unavailable:
                chosen += map(WriteTarget, self.fallback_nodes(partition), unavailable)
            cached = self._targets[partition] = tuple(chosen)
        return cached

    def fallback_nodes(self, partition: int) -> list[NodeId]:
        """Return the live members that don't own the partition, in fallback order."""
        if not self.uses_fallbacks:
            return []
        ring = self.ring
        non_owners = ring.preference_list(partition)[ring.replicas :]
        return [name for name in non_owners if self._members.is_alive(name)]

    def read_targets(self, partition: int) -> tuple[NodeId, ...]:
        """Return the nodes that a read queries, in order: this node, live owners, suspects and
        fallback nodes.

        The live owners start with the next name after this node's name. Each node therefore queries
        only a few peers, which lets its reads share packets, and the load is spread across the
        peers.
        """
        if self._members.roster.version != self._cache_version:
            self._reset_caches()
        cached = self._readers.get(partition)
        if cached is None:
            owners = self.ring.owners[partition]
            me = self._members.me
            live = [n for n in owners if n == me]
            others = [n for n in owners if n != me and self._members.is_alive(n)]
            live += in_read_order(me, others)
            live += [n for n in owners if self._members.state(n) is MemberState.SUSPECT]
            cached = self._readers[partition] = (*live, *self.fallback_nodes(partition))
        return cached


def in_read_order(coordinator: NodeId, replicas: Iterable[NodeId]) -> list[NodeId]:
    """Return live replicas in the order in which a coordinator queries them."""
    return sorted(replicas, key=lambda name: (name < coordinator, name))
