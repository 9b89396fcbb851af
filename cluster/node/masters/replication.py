"""Replication from a master to its followers, for the `failover` and `majority` architectures.

The master numbers its writes consecutively, stores each one and sends it to all members
(`MasterWrites`). A follower stores the writes in order, and copies all data again if it misses one
(`copying.FollowerReplica`). The policy decides which node is master and how many disks must store a write.

Writes are ordered by (term, sequence number). A record is an ordinary `Versions`, so storage,
clients and exports work without knowing about masters. It has one sibling, whose actor encodes the
master and the term, and whose counter is the sequence number. A later write replaces the record
instead of merging with it, and keeps only its receipts.

The master never applies a write whose receipt it has (`cluster.protocol.records.receipts`). It replicates the
record again with the same version, so the response waits until the earlier attempt is committed and
its receipt is marked as repeated.

The master evaluates each write against the key's latest record, which might not be committed yet. An
applied write includes that record, so its own commit covers everything that its response reveals.
A *declined* write, such as one with a failed condition or the wrong type, replicates nothing. Its
response is held until the record is committed, and is then released like the result of a read.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Callable
from functools import lru_cache
from typing import Final, NamedTuple

from msgspec import Struct, field

from cluster.config import DataConfig, TimeUs
from cluster.node.masters.version_receipts import receipts_with_creation, with_original_version
from cluster.protocol.effects import DiskWrite, PutRecord, Records
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import (
    Accept,
    DeleteRequest,
    Heartbeat,
    PutRequest,
    ReadResponse,
    Refusal,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.receipts import Receipt, ReceiptArchive, WriteId, issue_receipt
from cluster.protocol.records.typed_records import (
    UpdateRejection,
    apply_crdt_update,
    has_typed_value,
)
from cluster.protocol.records.versions import (
    EMPTY,
    Record,
    Sibling,
    Versions,
    has_value,
    with_receipts,
)
from cluster.protocol.store.conditions import check_precondition, is_conditional
from cluster.protocol.store.operations import OpenOperations, Operation, WriteRequest
from cluster.protocol.store.replica import TYPED_VALUE_CONFLICT, UNVERIFIABLE_REPEAT
from cluster.values.members import NOBODY, MemberState, NodeId
from cluster.values.replicas import Context


class WriteStamp(NamedTuple):
    """The position of a write in the total order of writes."""

    term: int
    seq: int
    master: NodeId


HeartbeatRound = int
LastWriteSeq = int
NO_WRITE: Final = WriteStamp(0, 0, NOBODY)
"""A write position that sorts before the position of every real write."""
DELETION_NOTE: Final = "deleted"
"""The entry among the seen dots of a `failover` value that has the time of the preceding deletion
(`cluster.node.masters.lost_writes`). No writer has this ID.
"""
_ACTOR: Final = re.compile(r"([A-Za-z0-9_.-]{1,64})\.([0-9a-f]{1,14})\.0")


def version_vector_writer_id(master: NodeId, term: int) -> str:
    """Return the writer ID that a master uses in version vectors during a term. The format is the
    usual `node.epoch.serial`, with the term as the epoch.
    """
    return f"{master}.{term:x}.0"


def typed_value_writer_id(master: NodeId, boot_epoch: int, term: int) -> str:
    """Return the writer ID that a `failover` master uses inside typed values during a term. A master
    with an empty disk reuses its terms, but not its boot epoch.
    """
    return f"{master}.{boot_epoch:x}.{term:x}"


def is_reusable_writer_id(writer_id: str) -> bool:
    """Return whether a writer ID consists only of a master's name and term."""
    return _parse_term_and_master(writer_id) is not None


def write_stamp_of(versions: Versions) -> WriteStamp:
    """Return the term, sequence number and master of the write that produced a record.

    Return `NO_WRITE` if the record is empty or wasn't written by a master.
    """
    if not versions.siblings:
        return NO_WRITE
    sibling = versions.siblings[0]
    return stamp_of_dot(sibling.actor, sibling.counter)


def stamp_of_dot(actor_id: str, counter: int) -> WriteStamp:
    """Return the stamp of a version, or `NO_WRITE` if no master has written that version."""
    match = _parse_term_and_master(actor_id)
    return NO_WRITE if match is None else WriteStamp(match[0], counter, match[1])


@lru_cache(maxsize=256)
def _parse_term_and_master(actor_id: str) -> tuple[int, NodeId] | None:
    """Return the term and the master in an actor ID. The result is cached, because each write
    parses the ID three times.
    """
    match = _ACTOR.fullmatch(actor_id)
    return None if match is None else (int(match[2], 16), NodeId(match[1]))


def has_write_stamp(versions: Versions) -> bool:
    """Return whether a record has the format that a master writes. Such a record has exactly one
    value, and its version vector mentions only the write of that value.
    """
    if len(versions.siblings) != 1:
        return False
    sibling = versions.siblings[0]
    if _parse_term_and_master(sibling.actor) is None:
        return False
    return versions.context == {sibling.actor: sibling.counter}


def make_stamped_record(
    stamp: WriteStamp, value: bytes | None, content_type: str, written_at: TimeUs
) -> Versions:
    """Create a record that contains `value`. The record's version is the term, sequence number and
    master in `stamp`.
    """
    actor = version_vector_writer_id(stamp.master, stamp.term)
    sibling = Sibling(actor, stamp.seq, value, content_type, written_at)
    return Versions({actor: stamp.seq}, (sibling,))


def with_write_stamp(stamp: WriteStamp, versions: Versions) -> Versions:
    """Return a copy of a record with a new version. `stamp` gives the term, sequence number and
    master of that version.
    """
    old = versions.siblings[0]
    record = make_stamped_record(stamp, old.value, old.content_type, old.written_at)
    return with_receipts(record, versions.receipts)


def apply_write(
    stored: Versions,
    request: WriteRequest,
    stamp: WriteStamp,
    now: int,
    limits: DataConfig,
    typed_writer_id: str | None = None,
) -> Versions | Refusal:
    """Return the record that results from a write, or a `Refusal` if the write is rejected.
    `typed_writer_id` replaces the stamp's writer ID inside a typed value.
    """
    if (refusal := check_precondition(request, with_original_version(stored))) is not None:
        return refusal
    match request:
        case PutRequest(_, value, content_type):
            if request.keeps_typed and has_typed_value(stored):
                return TYPED_VALUE_CONFLICT
            return make_stamped_record(stamp, value, content_type, now)
        case DeleteRequest():
            return make_stamped_record(stamp, None, "", now)
        case request:
            actor = typed_writer_id or version_vector_writer_id(stamp.master, stamp.term)
            if typed_writer_id is not None:
                # The value must not count the record's version as seen, because that ID is reusable.
                seen = {actor: stamp.seq - 1, **_deletion_note(stored)}
                stored = Versions(seen, stored.siblings)
            result = apply_crdt_update(
                stored, actor, request.update, now, limits, may_have_twin=False
            )
            if isinstance(result, UpdateRejection):
                return Refusal(409, "does not fit", f"not written: {result.why}")
            newest = next(sibling for sibling in result.siblings if sibling.actor == actor)
            return make_stamped_record(stamp, newest.value, newest.content_type, now)


def _removes_unseen_value(request: WriteRequest, stored: Versions) -> bool:
    """Return whether a request is an unconditional delete whose client has read another version."""
    if not isinstance(request, DeleteRequest) or is_conditional(request):
        return False
    return has_value(stored) and with_original_version(stored).context != request.context


def _is_refused_for_its_context(request: PutRequest | DeleteRequest, stored: Versions) -> bool:
    """Return whether a conditional write has the context of another version than the stored one."""
    if not request.context or not is_conditional(request):
        return False
    return with_original_version(stored).context != request.context


def _deletion_note(stored: Versions) -> Context:
    """Return the note for a typed value that replaces this record, which is empty unless the record
    is a tombstone.
    """
    if not stored.siblings or has_value(stored):
        return {}
    return {DELETION_NOTE: max(stored.siblings[0].written_at, 1)}


def _version_of_applied_write(receipt: Receipt, stored_versions: Versions) -> Context:
    """Return the version of the write that has `receipt`. If the write is still the key's `stored_versions`
    value, a merge or a recovery by an earlier release may have given it a version in a later term.
    """
    visible = with_original_version(stored_versions)
    (sibling,) = visible.siblings
    is_restamped = sibling.actor != receipt.actor and sibling.written_at == receipt.at
    return visible.context if is_restamped else {receipt.actor: receipt.counter}


class _PendingWrite(Struct):
    """A write that isn't committed yet, because too few nodes have stored it on disk."""

    seq: int
    key: bytes
    versions: Versions
    holders: set[NodeId]


class _PendingKey(Struct):
    """The state of a key that has uncommitted writes."""

    last: Versions
    """The latest committed value."""
    seq: int
    count: int
    newest_seq: int = 0
    """Sequence number of the key's latest write."""
    declined: deque[tuple[int, Operation]] = field(default_factory=deque)
    """Declined writes, each with the sequence number of the write that must commit first."""


class MasterWrites:
    """The writes that this node performs as master.

    A write is committed once enough nodes have persisted it. Reads return the latest committed
    value, even while newer writes are in progress.
    """

    def __init__(
        self,
        out: Outbox,
        config: DataConfig,
        members: Membership,
        records: Records,
        operations: OpenOperations,
        is_committed: Callable[[set[NodeId]], bool],
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._records = records
        self._operations = operations
        self._is_committed = is_committed
        self.term = 0
        self.seq = 0
        self.round = 0
        self.serves = False
        self.typed_writer_id: str | None = None
        """The writer ID inside typed values, if terms aren't unique."""
        self.orders_by_time = False
        """Whether each write gets a later time than the record that it replaces."""
        self._writes: dict[int, _PendingWrite] = {}
        self._keys: dict[bytes, _PendingKey] = {}
        self.unstored: dict[bytes, PutRecord] = {}
        """Recovered records that this node's disk has rejected. They take precedence over the disk."""
        self.unconfirmed: set[bytes] = set()
        """Keys whose recovered record isn't known to be on a majority of disks."""
        self._archive = ReceiptArchive(config.archived_receipts_max)
        """Receipts that records dropped in this term. Those of an earlier term could belong to
        writes that were never committed.
        """
        self.on_refused: Callable[[str], None] = lambda _why: None
        """Callback for a failed write to this node's disk, after which local reads may be stale."""
        self.on_committed: Callable[[tuple[DiskWrite, ...]], None] = lambda _writes: None
        """Callback that receives the disk writes that have become durable on this node."""
        self.on_acknowledged: Callable[[], None] = lambda: None
        """Callback for when enough nodes have stored a write. It precedes the response."""
        self.confirm_declined: Callable[[Operation], None] = self.finish_declined
        """Callback for a declined write whose record is committed. It leads to `finish_declined`."""
        self.make_heartbeat: Callable[[int, int, int, bool], Heartbeat] = Heartbeat
        """Builds a heartbeat from its first four fields."""

    def start_term(self, term: int, last_write_seq: int = 1) -> None:
        """Start a new term as master. Sequence numbers up to `last_write_seq` are already in use."""
        self.term, self.seq, self.round, self.serves = term, last_write_seq, 0, False
        self._writes, self._keys = {}, {}
        self._archive.clear()

    def end_term(self) -> None:
        """Discard the pending writes when this node steps down. Their outcome is unknown."""
        self._writes, self._keys = {}, {}
        self.unstored, self.unconfirmed = {}, set()

    def send_heartbeat(self) -> HeartbeatRound:
        """Send a heartbeat to all members and return its round number."""
        self.round += 1
        body = self.make_heartbeat(self.term, self.seq, self.round, self.serves)
        for name in self._members.peers(MemberState.SUSPECT):
            self._members.send(name, body)
        return self.round

    @property
    def committed_seq(self) -> int:
        """The sequence number up to which no write of this term is pending."""
        oldest = next(iter(self._writes.values()), None)
        return self.seq if oldest is None else oldest.seq - 1

    def committed_value(self, partition: int, key: bytes) -> Versions:
        """Return the latest committed value of a key."""
        pending = self._keys.get(key)
        if pending is not None:
            return pending.last
        return self._latest_value(partition, key)

    def without_pending_writes(self, key: bytes, stored: Versions) -> Versions:
        """Return the latest committed value of a key whose record has already been read."""
        pending = self._keys.get(key)
        return stored if pending is None else pending.last

    def _latest_value(self, partition: int, key: bytes) -> Versions:
        if key in self.unstored:
            return self.unstored[key].record.versions
        record = self._records.load(partition, key)
        return record.versions if record is not None else EMPTY

    def has_record(self, partition: int, key: bytes) -> bool:
        return self._records.load(partition, key) is not None

    def finish_read(self, op: Operation, versions: Versions) -> None:
        """Finish a read with the master's value, without querying other replicas."""
        versions = with_original_version(versions)
        op.done, op.primaries, op.versions = [self._out.name], 1, versions
        response = ReadResponse(versions, (self._out.name,), 1)
        self._operations.finish(op, response, "ok" if has_value(versions) else "absent")

    def finish_declined(self, op: Operation) -> None:
        """Send the response that was held for a declined write."""
        response = op.held_response
        assert response is not None
        is_definite = isinstance(response, Refusal)
        self._operations.finish(op, response, "not written" if is_definite else "maybe written")

    def write(self, op: Operation, request: WriteRequest) -> None:
        """Assign a sequence number to a client's write, store it and send it to all members."""
        if len(self._writes) >= self._config.operations_max:
            detail = "not written: too many writes are waiting for replication; try again later"
            self._operations.finish(op, Refusal(503, "overload", detail), "not written")
            return
        key, partition, own_name = request.key, op.partition, self._out.name
        current = self._latest_value(partition, key)
        stamp = WriteStamp(self.term, self.seq + 1, own_name)
        result = self._apply_unless_duplicate(op, request, current, stamp)
        if not isinstance(result, Versions):
            self._decline(op, result)
            return
        self.seq += 1
        self.unstored.pop(key, None)
        pending = self._keys.setdefault(key, _PendingKey(current, 0, 0))
        pending.count += 1
        pending.newest_seq = self.seq
        op.versions = result
        self._writes[op.number] = _PendingWrite(self.seq, key, result, set())
        body = Accept(op.number, self.term, self.seq, partition, key, result)
        # A write that waited in a queue starts during another input, which isn't its cause.
        previous_causes = self._out.swap_causing_fact_ids(op.causes)
        for name in self._members.peers(MemberState.SUSPECT):
            self._members.send(name, body, traced=op.traced, key=key)
        term, writes = self.term, (PutRecord(partition, key, Record(result)),)

        def on_stored(error: str) -> None:
            if not error:
                self.on_committed(writes)
            if term != self.term:
                return
            if error:
                op.last_error = error
                self._archive.clear()
                if (write := self._writes.pop(op.number, None)) is not None:
                    self._finish_write(write, committed=False)
                self.on_refused(error)
            else:
                self._operations.report_own_copy(op)
                self.on_persisted(op.number, own_name)

        self._out.persist(writes, on_stored)
        self._out.swap_causing_fact_ids(previous_causes)

    def _decline(self, op: Operation, response: Refusal | WriteResponse) -> None:
        """Hold the response to a write until the record that caused it is committed."""
        op.held_response = response
        pending = self._keys.get(op.request.key)
        if pending is None or pending.seq == pending.newest_seq:
            self.confirm_declined(op)
            return
        while pending.declined and pending.declined[0][1].answered:  # These have timed out.
            pending.declined.popleft()
        pending.declined.append((pending.newest_seq, op))

    def _apply_unless_duplicate(
        self, op: Operation, request: WriteRequest, stored: Versions, stamp: WriteStamp
    ) -> Versions | Refusal | WriteResponse:
        """Return the record to replicate for a write, or the response if there is none."""
        key, write_id = request.key, request.write_id
        now, receipts = self._out.now, stored.receipts
        if write_id is not None:
            if receipts and (applied := self._archive.find(key, receipts, write_id)):
                op.earlier_context = _version_of_applied_write(applied[0], stored)
                op.creates_key = applied[0].serial == 1
                return with_receipts(stored, applied)
            if write_id.age_us and _removes_unseen_value(request, stored):
                return (
                    UNVERIFIABLE_REPEAT  # The value might be later than an attempt that was lost.
                )
            since = self._earliest_other_attempt(request, write_id, stored)
            if since is not None and not self._archive.covers_writes_since(key, receipts, since):
                return UNVERIFIABLE_REPEAT
        at = now + self._out.clock_offset_us
        if self.orders_by_time and stored.siblings:
            earliest = stored.siblings[0].written_at + 1
            now, at = max(now, earliest), max(at, earliest)
        result = apply_write(stored, request, stamp, at, self._config, self.typed_writer_id)
        op.creates_key = not stored.siblings
        if isinstance(result, Refusal) or (write_id is None and not receipts):
            return result
        if write_id is not None:
            dot = result.siblings[0].actor, stamp.seq
            receipts = receipts_with_creation(stored)
            receipts = (*receipts, issue_receipt(receipts, write_id, dot, now))
        result = with_receipts(result, receipts)
        self._archive.archive_dropped(key, stored.receipts, result.receipts)
        return result

    def _earliest_other_attempt(
        self, request: WriteRequest, write_id: WriteId, stored: Versions
    ) -> TimeUs | None:
        """Return the time since which another attempt of a write might have been applied, or None if
        the write can be treated as a first attempt.

        A proxy repeats a request without its age. A write with an outdated context might be such a
        repeat, and its first attempt then followed the version in that context. The master must then
        neither delete a later value, nor report that nothing was written.
        """
        if write_id.age_us:
            return write_id.first_attempt_at(self._out.now)
        if isinstance(request, UpdateRequest):
            return None
        if not (
            _removes_unseen_value(request, stored) or _is_refused_for_its_context(request, stored)
        ):
            return None
        for receipt in (*self._archive.receipts(request.key), *stored.receipts):
            if request.context == {receipt.actor: receipt.counter}:
                return receipt.at + 1
        return 0

    def on_persisted(self, operation_id: int, replica: NodeId) -> None:
        """Record that a node has stored a write on disk. If enough nodes now have the write, commit
        it and respond to the client.
        """
        write = self._writes.get(operation_id)
        if write is None:
            return
        op = self._operations.open.get(operation_id)
        if op is not None and replica not in write.holders:
            op.done.append(replica)
            op.primaries += 1
        write.holders.add(replica)
        if not self._is_committed(write.holders):
            return
        del self._writes[operation_id]
        self._finish_write(write, committed=True)
        self.on_acknowledged()
        if op is not None and not op.answered:
            context = op.earlier_context or write.versions.context
            siblings = int(has_value(write.versions))
            replicas = tuple(sorted(op.done))
            response = WriteResponse(
                "ok", replicas, op.primaries, context, siblings, created=op.creates_key
            )
            self._operations.finish(op, response, "ok")

    def on_persisted_through(self, replica: NodeId, last_write_seq: int) -> None:
        """Record that a node has persisted all writes up to `last_write_seq`."""
        for number, write in list(self._writes.items()):
            if write.seq <= last_write_seq and replica not in write.holders:
                self.on_persisted(number, replica)

    def _finish_write(self, write: _PendingWrite, *, committed: bool) -> None:
        """Stop tracking a write. If it was committed, make it visible to reads, and release the
        writes that were declined because of it.
        """
        pending = self._keys[write.key]
        pending.count -= 1
        if committed and write.seq > pending.seq:
            pending.seq, pending.last = write.seq, write.versions
            self.unconfirmed.discard(write.key)
        if not pending.count:
            del self._keys[write.key]
        while pending.declined and pending.declined[0][0] <= pending.seq:
            _, op = pending.declined.popleft()
            if not op.answered:
                self.confirm_declined(op)
