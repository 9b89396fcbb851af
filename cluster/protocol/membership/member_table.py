"""The table that stores the newest record about each member."""

from __future__ import annotations

import hashlib
from bisect import bisect_left, insort

from cluster.values.members import Address, MemberRecord, MemberState, NodeId


class _SortedNames:
    """A sorted list of names, with a cached tuple of its content."""

    __slots__ = ("_cached", "_sorted")

    def __init__(self) -> None:
        self._sorted: list[NodeId] = []
        self._cached: tuple[NodeId, ...] | None = ()

    def add(self, name: NodeId) -> None:
        insort(self._sorted, name)
        self._cached = None

    def discard(self, name: NodeId) -> None:
        del self._sorted[bisect_left(self._sorted, name)]
        self._cached = None

    def all(self) -> tuple[NodeId, ...]:
        if self._cached is None:
            self._cached = tuple(self._sorted)
        return self._cached


def _hash_member_record(record: MemberRecord) -> int:
    """Return a 64-bit hash of the name, epoch, incarnation and state in a membership record."""
    row = " ".join(map(str, (record.name, *record.precedence_key))).encode()
    return int.from_bytes(hashlib.blake2b(row, digest_size=8).digest())


class MemberTable:
    """The newest membership record of every member that a node knows, including the node itself.

    The table updates its sorted lists, address index and digest incrementally, so that timers don't
    have to scan all members.
    """

    def __init__(self, own_record: MemberRecord) -> None:
        self.me = own_record.name
        self.records: dict[NodeId, MemberRecord] = {}
        self.version = 0
        """Counter that increases with every change. Callers use it to invalidate cached results."""
        self._up_to = {state: _SortedNames() for state in MemberState}
        """For each state, the other members that are in that state or a healthier one."""
        self._name_by_address: dict[Address, NodeId] = {}
        self._hashes: dict[NodeId, int] = {}
        self._digest = 0
        self._digest_text = ""
        """Cached text form of the digest, or an empty string if it must be recomputed."""
        self._ring: tuple[NodeId, ...] | None = None
        self._view: tuple[MemberRecord, ...] | None = None
        self._possible_holders: tuple[NodeId, ...] | None = None
        self.put(own_record)

    def put(self, record: MemberRecord) -> None:
        """Store a membership record, replacing any earlier record of the same member."""
        name = record.name
        old = self.records.get(name)
        self.records[name] = record
        self._on_changed()
        if old is not None and old.gossip != record.gossip:
            self._unindex_address(old)
        self._name_by_address[record.gossip] = name
        if old is None or old.on_ring != record.on_ring:
            self._ring = None
        if old is None or old.state is not record.state:
            self._update_state_lists(name, None if old is None else old.state, record.state)
        record_hash = _hash_member_record(record)
        self._digest ^= record_hash ^ self._hashes.get(name, 0)
        self._digest_text = ""
        self._hashes[name] = record_hash

    def remove_member(self, name: NodeId) -> None:
        """Delete the record of a member that has left the cluster."""
        record = self.records.pop(name)
        self._on_changed()
        self._unindex_address(record)
        self._up_to[MemberState.LEFT].discard(name)
        self._digest ^= self._hashes.pop(name)
        self._digest_text = ""

    def _on_changed(self) -> None:
        """Invalidate the cached results that any change of a record can affect."""
        self.version += 1
        self._view = None
        self._possible_holders = None

    def _unindex_address(self, member: MemberRecord) -> None:
        """Remove a member's address from the index, unless another member now uses that address."""
        if self._name_by_address.get(member.gossip) == member.name:
            del self._name_by_address[member.gossip]

    def _update_state_lists(self, name: NodeId, old: MemberState | None, new: MemberState) -> None:
        if name == self.me:
            return
        for worst, names in self._up_to.items():
            was_listed, is_listed = old is not None and old <= worst, new <= worst
            if is_listed and not was_listed:
                names.add(name)
            elif was_listed and not is_listed:
                names.discard(name)

    def peers(self, worst_state: MemberState) -> tuple[NodeId, ...]:
        """Return the sorted names of the other members, filtered by state.

        `worst_state` is the least healthy state to include. For example, `SUSPECT` selects the alive and
        the suspected members.
        """
        return self._up_to[worst_state].all()

    def dead_members(self) -> tuple[NodeId, ...]:
        """Return the sorted names of the dead and removed members, excluding members that left."""
        known, present = self.peers(MemberState.REMOVED), self.peers(MemberState.SUSPECT)
        if len(known) == len(present):
            return ()
        return tuple(n for n in known if self.records[n].state > MemberState.SUSPECT)

    def ring_members(self) -> tuple[NodeId, ...]:
        """Return the sorted names of the members that haven't left, been removed or drained."""
        if self._ring is None:
            names = sorted((self.me, *self.peers(MemberState.DEAD)))
            self._ring = tuple(n for n in names if self.records[n].on_ring)
        return self._ring

    def possible_holders(self) -> tuple[NodeId, ...]:
        """Return the sorted names of the other members that might have a write that the owners lack,
        whether or not they are on the ring.
        """
        if self._possible_holders is None:
            others = (record for record in self.all_records() if record.name != self.me)
            self._possible_holders = tuple(c.name for c in others if c.might_have_unique_writes)
        return self._possible_holders

    def name_by_address(self, address: Address) -> NodeId | None:
        """Return the name of the member with this gossip address, or None if there is none."""
        return self._name_by_address.get(address)

    def all_records(self) -> tuple[MemberRecord, ...]:
        """Return all membership records, sorted by member name."""
        if self._view is None:
            self._view = tuple(record for _, record in sorted(self.records.items()))
        return self._view

    def digest(self) -> str:
        """Return a short hash of all membership records. Nodes with the same view have the same
        digest.
        """
        if not self._digest_text:
            self._digest_text = f"{self._digest:016x}"[:8]
        return self._digest_text
