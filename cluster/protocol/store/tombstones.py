"""Tombstone reaping: remove a tombstone only after every member has confirmed the delete.

A tombstone prevents an older value on another disk, or in a delayed message, from reappearing.
Tombstones therefore never expire by time alone. (In Cassandra, a node that is down for longer than
gc_grace resurrects deleted data.) When a key has had only tombstones for `tombstone_grace_us`, an
owner proposes to reap it. The proposal goes to every member ever known, whether alive, dead or
removed, except members that left after draining. A member confirms only if all of these conditions
are true:

- It has exactly the proposed versions of the key, or no record.
- It has no hint for the key, isn't coordinating an operation on the key, and has no room that uses it.
- It knows of no member that is missing from the proposal.
- It would accept no member's replaced disk (`ReplacedDisks`), because such a disk can't confirm.

A member adds the key to its `ReapedKeys` before it confirms. A member that doesn't respond blocks
the round, and `ReapingWaited` names that member. When all members have confirmed, no disk has an
older value, and `ReapedKeys` filters any write that is still in flight. Each member then deletes
the record, unless the record has changed since the confirmation.

An owner that confirms without a record stores the tombstone. Otherwise, `ReapedKeys` would filter it
from every repair, and the owners would differ for as long as another member refuses the rounds.

A backup can still have an older value. Each confirmation therefore has the member's commit count, which
the nodes store in place of the tombstones (`cluster.protocol.membership.disks`). A node ignores the
confirmation and the commit of a process that it doesn't know yet, because it couldn't store that count.

If a commit message is lost, a member keeps its tombstone and proposes it again. The first owner
proposes after one grace period, the second owner after two, and non-owners last. Rounds may
overlap, because each round is safe on its own. A member that has an older version receives the
tombstone, so that the next round succeeds.

A node runs one round at a time, with at most `batch` keys of one partition, and reads at most
`scan_bytes` per scan.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec
from msgspec import Struct, field
from msgspec.structs import replace

from cluster.config import ReapConfig
from cluster.facts.node import ReapingWaited, TombstonesReaped
from cluster.protocol.effects import DiskWrite, DropRecord, PutMeta, PutRecord, Records
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import (
    Partition,
    ReapAnswer,
    ReapAsk,
    ReapCommit,
    RecordPage,
    ReplicaWrite,
)
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.receipts import Receipts
from cluster.protocol.records.versions import (
    EMPTY,
    Record,
    Sibling,
    Versions,
    merge,
    same_versions,
    total_value_bytes,
)
from cluster.protocol.store.hints import Hints
from cluster.protocol.store.operations import OpenOperations
from cluster.protocol.store.placement import Placement
from cluster.util.undecodable import decode_or_none
from cluster.values.members import MemberRecord, MemberState, NodeId
from cluster.values.replicas import Context

RecordKey = tuple[int, bytes]
"""Location of a record in the store, as (partition, key)."""
REAPED_KEYS_BLOB: Final = "sealed"


class _ReapedKey(Struct, frozen=True, array_like=True):
    """A temporary record of a deleted key whose tombstone has been removed. It keeps the key's
    version vector and receipts until the time `until`, by this node's clock.
    """

    partition: int
    key: bytes
    context: Context
    until: int
    receipts: Receipts = ()
    closes: tuple[Sibling, ...] = ()
    """The tombstones that list the closes of a room. If the round fails, the context alone would
    erase them from the other replicas, and let a closed instance continue.
    """


_encode: Final = msgspec.msgpack.Encoder().encode


class ReapedKeys:
    """Remembers the keys whose tombstones were recently removed (reaped), so that a late write
    can't bring them back.

    Each entry has the key's causal context. A node persists an entry before it confirms that the
    key can be reaped. A write can arrive late, for example from the socket of a paused process or
    in a page of a transfer. If the key has no record, such a write is reduced to the versions that
    the delete didn't cover. A new record of the key starts from the entry's context.

    An entry expires after one more grace period, or after `seal_min_us` if that is longer. A message
    that arrives later would have had to wait in its sender for that long after the sender confirmed.

    A node stores at most `seals_max` entries. When it is full, it doesn't confirm, and the
    tombstone stays.
    """

    def __init__(self, out: Outbox, config: ReapConfig, records: Records) -> None:
        self._out = out
        self._config = config
        self._records = records
        self._entries: dict[RecordKey, _ReapedKey] = {}

    def load(self) -> None:
        """Load the entries that were persisted before a restart."""
        # If the data is corrupt, only the other nodes protect these keys, as after a disk loss.
        entries = decode_or_none(self._records.meta(REAPED_KEYS_BLOB), tuple[_ReapedKey, ...]) or ()
        self._entries = {(entry.partition, entry.key): entry for entry in entries}

    def free_capacity(self) -> int:
        """Return the number of entries that can still be added."""
        return self._config.seals_max - len(self._entries)

    def put(self, partition: int, key: bytes, deleted: Versions) -> None:
        """Add an entry in memory. The caller must persist the result of `to_disk_write` to make it durable.

        The entry keeps only the receipts of repeated writes, because no other write has an attempt
        that could still arrive.
        """
        until = self._out.now + max(self._config.tombstone_grace_us, self._config.seal_min_us)
        repeated = {receipt.write for receipt in deleted.receipts if receipt.repeated}
        receipts = tuple(receipt for receipt in deleted.receipts if receipt.write in repeated)
        closes = tuple(sibling for sibling in deleted.siblings if sibling.content_type)
        entry = _ReapedKey(partition, key, deleted.context, until, receipts, closes)
        self._entries[partition, key] = entry

    def to_disk_write(self) -> PutMeta:
        """Return a disk write that stores all entries."""
        return PutMeta(REAPED_KEYS_BLOB, _encode(tuple(self._entries.values())))

    def drop_expired(self) -> None:
        now = self._out.now
        self._entries = {key: entry for key, entry in self._entries.items() if entry.until > now}

    def version_vector(self, partition: int, key: bytes) -> Context:
        """Return the version vector that a deleted key had when its tombstone was removed. Return
        an empty vector if the key has no entry.
        """
        return self.last_versions(partition, key).context

    def last_versions(self, partition: int, key: bytes) -> Versions:
        """Return a deleted key's context, closes and receipts, or `EMPTY` if the key has no entry."""
        entry = self._entries.get((partition, key)) if self._entries else None
        return Versions(entry.context, entry.closes, entry.receipts) if entry is not None else EMPTY

    def without_deleted_versions(self, partition: int, key: bytes, versions: Versions) -> Versions:
        """Return an incoming write without the versions that were already deleted. This keeps a
        late write from restoring a key whose tombstone is gone.

        The result might contain no versions.
        """
        remains = self.last_versions(partition, key)
        if not remains.context:
            return versions
        merged = merge(versions, remains)
        is_obsolete = all(sibling in remains.siblings for sibling in merged.siblings)
        return replace(merged, siblings=()) if is_obsolete else merged


_ROW_BYTES = 64
"""Bytes that each record counts against the scan limit, in addition to its key and values."""


class _ReapRound(Struct):
    """The state of this node's current proposal to remove a batch of tombstones."""

    number: int
    partition: int
    rows: RecordPage
    started: int
    waiting: list[NodeId]
    agreed: set[int] = field(default_factory=set[int])
    """Indexes of the rows that every respondent so far has confirmed."""


class Reaper:
    """Finds old tombstones, proposes their removal to the other members, and responds to the
    proposals of those members.
    """

    def __init__(
        self,
        out: Outbox,
        config: ReapConfig,
        members: Membership,
        placement: Placement,
        records: Records,
        hints: Hints,
        operations: OpenOperations,
        reaped_keys: ReapedKeys,
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._placement = placement
        self._records = records
        self._hints = hints
        self._operations = operations
        self._reaped_keys = reaped_keys
        self._round: _ReapRound | None = None
        self._number = out.numbers
        self._partition = 0
        self._after = b""
        self._waiting_on = ""
        self._clean: set[int] = set()
        """Partitions in which a full scan found no tombstone, and to which no tombstone has been
        written since.
        """
        self._found_tombstone = False
        """Whether the current partition scan has found a tombstone so far."""
        self.has_room: Callable[[bytes], bool] = lambda _key: False
        """Callback that returns whether this node has a state of the room whose record has a key.
        Only the tombstone shows that this state is closed.
        """

    def on_record_changed(self, partition: int, new: Record | None) -> None:
        if new is None:
            return
        for sibling in new.versions.siblings:
            if sibling.value is None:
                self._clean.discard(partition)
                self._found_tombstone = True

    def rescan_all(self) -> None:
        """Mark every partition for a new scan, because rolled-back writes might have restored
        tombstones.
        """
        self._clean.clear()
        self._found_tombstone = True

    # --- proposing ----------------------------------------------------------------------------

    def tick(self) -> None:
        """Scan for tombstones whose grace period has passed, and ask the other members to agree to
        removing a batch of them.
        """
        self._out.set_timer(("reap",), self._out.now + self._config.period_us)
        self._reaped_keys.drop_expired()
        if not member_may_have_data(self._members.own_record):
            return  # The members no longer ask this node, so its tombstones can be outdated.
        round_ = self._round
        if round_ is not None:
            if self._out.now - round_.started < self._config.round_timeout_us:
                return
            self._round = None
            self._report_removal_blocked(
                round_.partition, len(round_.rows), f"{round_.waiting[0]} to respond"
            )
        partition, rows = self._next_partition_with_old_tombstones()
        if not rows:
            return
        for name in self._members_with_data():
            if name != self._out.name and not self._members.is_alive(name):
                self._report_removal_blocked(partition, len(rows), f"{name} to return")
                return
        if replaced := self._members.replaced.member_names():
            self._report_removal_blocked(partition, len(rows), f"{replaced[0]} to recover its data")
            return
        self._propose_removal(partition, rows)

    def _next_partition_with_old_tombstones(self) -> tuple[Partition, RecordPage]:
        """Find the next batch of tombstones that are old enough to be removed. Return their
        partition and the batch. Each call scans only a limited number of bytes.
        """
        partitions = self._placement.ring.partitions
        byte_budget = self._config.scan_bytes
        clean, keys = self._clean, self._records.keys
        if not self._after and not any(p not in clean and keys(p) for p in range(partitions)):
            self._found_tombstone = False
            return 0, ()  # This is the common case: no partition can contain a tombstone.
        for _ in range(2 * partitions):
            partition = self._partition = self._partition % partitions
            rows: list[tuple[bytes, Record]] = []
            if partition not in clean and keys(partition):
                rows = self._records.scan(partition, self._after, byte_budget)
            if not rows:
                if self._after and not self._found_tombstone:
                    self._clean.add(partition)
                self._partition += 1
                self._after, self._found_tombstone = b"", False
                continue
            due: list[tuple[bytes, Versions]] = []
            for key, record in rows:
                self._after = key
                byte_budget -= _ROW_BYTES + len(key) + total_value_bytes(record.versions)
                self._found_tombstone = self._found_tombstone or any(
                    s.value is None for s in record.versions.siblings
                )
                if self._should_propose_removal(partition, record.versions):
                    due.append((key, record.versions))
                    if len(due) == self._config.batch:
                        break
            if due or byte_budget <= 0:
                return partition, tuple(due)
        return 0, ()

    def _should_propose_removal(self, partition: int, versions: Versions) -> bool:
        """Return whether this node should propose to remove a deleted key's record. All of the
        key's versions must be tombstones, and they must be old enough.
        """
        if any(sibling.value is not None for sibling in versions.siblings):
            return False
        owners = self._placement.ring.owners[partition]
        rank = owners.index(self._out.name) if self._out.name in owners else len(owners)
        newest = max((sibling.written_at for sibling in versions.siblings), default=0)
        return newest + (1 + rank) * self._config.tombstone_grace_us <= self._out.now

    def _members_with_data(self) -> tuple[NodeId, ...]:
        """Return every known member whose disk might still contain data, including this node."""
        return tuple(
            n
            for n, member_record in sorted(self._members.records.items())
            if member_may_have_data(member_record)
        )

    def _propose_removal(self, partition: int, tombstones: RecordPage) -> None:
        self._number += 1
        members = self._members_with_data()
        round_ = _ReapRound(self._number, partition, tombstones, self._out.now, list(members))
        round_.agreed = set(range(len(tombstones)))
        self._round = round_
        proposal = ReapAsk(self._number, partition, members, tombstones)
        for name in members:
            if name != self._out.name:
                self._members.send(name, proposal)
        self._vote_on_proposal(proposal, self._out.name)

    def _report_removal_blocked(self, partition: int, key_count: int, reason: str) -> None:
        if reason != self._waiting_on:
            self._waiting_on = reason
            self._out.emit(ReapingWaited(partition, key_count, reason))

    def on_removal_vote(self, response: ReapAnswer, sender: NodeId) -> None:
        """Handle a member's response to this node's proposal to remove tombstones. When every
        member has agreed, commit the removal.
        """
        round_ = self._round
        if round_ is None or round_.number != response.number or sender not in round_.waiting:
            return
        if sender != self._out.name:
            if not self._members.knows_sending_process(sender):
                return
            self._members.record_disk_commit_count(sender, response.commits)
        round_.waiting.remove(sender)
        round_.agreed &= set(response.agreed)
        for index in response.mismatched:
            if sender != self._out.name and 0 <= index < len(round_.rows):
                key, versions = round_.rows[index]
                write = ReplicaWrite(0, round_.partition, key, versions)
                self._members.send(sender, write, key=key)
        if not round_.agreed:
            self._round = None
            self._report_removal_blocked(
                round_.partition, len(round_.rows), f"{sender} to store only the same tombstones"
            )
        elif not round_.waiting:
            self._round = None
            self._commit_removal(round_)

    def _commit_removal(self, round_: _ReapRound) -> None:
        rows = tuple(round_.rows[index] for index in sorted(round_.agreed))
        commit = ReapCommit(round_.partition, rows, self._members.disks.commits)
        for name in self._members_with_data():
            if name != self._out.name:
                self._members.send(name, commit)
        self.delete_records(commit)
        self._waiting_on = ""
        self._out.emit(TombstonesReaped(round_.partition, len(rows)))

    # --- confirming ---------------------------------------------------------------------------

    def on_removal_proposal(self, proposal: ReapAsk, sender: NodeId) -> None:
        """Validate another node's proposal to remove tombstones, and respond to it."""
        is_valid = proposal.partition < self._placement.ring.partitions
        if (
            is_valid
            and sender in self._members.records
            and len(proposal.rows) <= self._config.batch
        ):
            self._vote_on_proposal(proposal, sender)

    def _vote_on_proposal(self, proposal: ReapAsk, proposer: NodeId) -> None:
        agreed: list[int] = []
        mismatched: list[int] = []
        missing: list[DiskWrite] = []
        has_all_members = set(self._members_with_data()) <= {*proposal.members, self._out.name}
        if has_all_members and not self._members.replaced.member_names():
            busy_keys = {op.request.key for op in self._operations.open.values()}
            for index, (key, versions) in enumerate(proposal.rows):
                record = self._records.load(proposal.partition, key)
                if record is not None and not same_versions(record.versions, versions):
                    mismatched.append(index)
                elif (
                    key not in busy_keys
                    and not self.has_room(key)
                    and not self._hints.has_hint(proposal.partition, key)
                    and self._reaped_keys.free_capacity() > 0
                ):
                    stored = versions if record is None else merge(record.versions, versions)
                    self._reaped_keys.put(proposal.partition, key, stored)
                    agreed.append(index)
                    if record is None and self._placement.owns(proposal.partition):
                        missing.append(PutRecord(proposal.partition, key, Record(versions)))
        answer = ReapAnswer(proposal.number, tuple(agreed), tuple(mismatched))
        if not agreed:
            self._respond(proposer, answer)
            return
        # The entries must be on disk before the proposer relies on the confirmation.
        self._out.persist(
            (self._reaped_keys.to_disk_write(), *missing),
            lambda refused: None if refused else self._respond(proposer, answer),
        )

    def _respond(self, proposer: NodeId, response: ReapAnswer) -> None:
        if proposer == self._out.name:
            self.on_removal_vote(response, proposer)
        else:
            self._members.send(proposer, replace(response, commits=self._members.disks.commits))

    def on_removal_commit(self, commit: ReapCommit, sender: NodeId) -> None:
        """Handle the notice that every member has agreed to remove a batch of tombstones, by
        deleting them locally.
        """
        is_valid = commit.partition < self._placement.ring.partitions
        is_known = self._members.knows_sending_process(sender)
        if is_valid and is_known and len(commit.rows) <= self._config.batch:
            self._members.record_disk_commit_count(sender, commit.commits)
            self.delete_records(commit)

    def delete_records(self, commit: ReapCommit) -> None:
        """Delete the tombstones that all members agreed to remove.

        A tombstone is kept if its record has changed since this node agreed, or if its key is no
        longer in `ReapedKeys`.
        """
        writes: list[DiskWrite] = []
        for key, versions in commit.rows:
            reaped = self._reaped_keys.version_vector(commit.partition, key) == versions.context
            record = self._records.load(commit.partition, key)
            unchanged = record is not None and same_versions(record.versions, versions)
            if reaped and unchanged and not self._hints.has_hint(commit.partition, key):
                writes.append(DropRecord(commit.partition, key))
        if writes:
            self._out.persist((*writes, self._members.disks.to_disk_write()))


def member_may_have_data(member_record: MemberRecord) -> bool:
    """Return whether a member's disk might contain cluster data.

    A dead or removed member can return with all of its data, and so can a member that left without
    draining.
    """
    return member_record.state is not MemberState.LEFT or not member_record.draining
