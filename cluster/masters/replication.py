"""Replication from a master to its followers, for the `failover` and `majority` architectures.

The master numbers its writes consecutively, stores each one and sends it to all members
(`MasterWrites`). A follower stores the writes in order, and copies all data again if it misses one
(`MasterCopy`). The policy decides which node is master and how many disks must store a write.

Writes are ordered by (term, sequence number). A record is an ordinary `Versions`, so storage,
clients and exports work without knowing about masters. It has one sibling, whose actor encodes the
master and the term, and whose counter is the sequence number. A later write replaces the record
instead of merging with it, and keeps only its receipts.

The master never applies a write whose receipt it has (`cluster.values.receipts`). It replicates the
record again with the same version, so the response waits until the earlier attempt is committed and
its receipt is marked as repeated.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Final, NamedTuple

from msgspec import Struct

from cluster.config import ArchitectureConfig, Config, DataConfig
from cluster.effects import DiskWrite, DropRecord, PutRecord, Records
from cluster.facts import WritesDiscarded
from cluster.membership.membership import Membership
from cluster.messages import (
    Accept,
    CopyPage,
    CopyRequest,
    DeleteRequest,
    Heartbeat,
    PutRequest,
    ReadResponse,
    Refusal,
    WriteResponse,
)
from cluster.outbox import OnDisk, Outbox
from cluster.store.conditions import check_precondition
from cluster.store.operations import Operation, Operations, WriteRequest
from cluster.store.ring import partition_of
from cluster.values.crdt import UpdateRejection, update_versions
from cluster.values.members import NOBODY, MemberState, NodeId
from cluster.values.receipts import Receipt, ReceiptArchive, issue_receipt
from cluster.values.versions import (
    EMPTY,
    Context,
    Record,
    Sibling,
    Versions,
    has_value,
    with_receipts,
)


class WriteStamp(NamedTuple):
    """The position of a write in the total order of writes."""

    term: int
    seq: int
    master: NodeId


NO_WRITE: Final = WriteStamp(0, 0, NOBODY)
"""A write position that sorts before the position of every real write."""
_ACTOR: Final = re.compile(r"([A-Za-z0-9_.-]{1,64})\.([0-9a-f]{1,14})\.0")


def actor_of(master: NodeId, term: int) -> str:
    """Return the writer ID that a master uses in version vectors during a term. The format is the
    usual `node.epoch.serial`, with the term as the epoch.
    """
    return f"{master}.{term:x}.0"


def stamp_of(versions: Versions) -> WriteStamp:
    """Return the term, sequence number and master of the write that produced a record.

    Return `NO_WRITE` if the record is empty or wasn't written by a master.
    """
    if not versions.siblings:
        return NO_WRITE
    sibling = versions.siblings[0]
    match = _parse_actor(sibling.actor)
    return NO_WRITE if match is None else WriteStamp(match[0], sibling.counter, match[1])


@lru_cache(maxsize=256)
def _parse_actor(actor: str) -> tuple[int, NodeId] | None:
    """Return the term and the master in an actor ID. The result is cached, because each write
    parses the ID three times.
    """
    match = _ACTOR.fullmatch(actor)
    return None if match is None else (int(match[2], 16), NodeId(match[1]))


def is_stamped(versions: Versions) -> bool:
    """Return whether a record has the format that a master writes. Such a record has exactly one
    value, and its version vector mentions only the write of that value.
    """
    if len(versions.siblings) != 1 or stamp_of(versions) == NO_WRITE:
        return False
    sibling = versions.siblings[0]
    return versions.context == {sibling.actor: sibling.counter}


def make_stamped_record(
    stamp: WriteStamp, value: bytes | None, content_type: str, at: int
) -> Versions:
    """Create a record that contains `value`. The record's version is the term, sequence number and
    master in `stamp`.
    """
    actor = actor_of(stamp.master, stamp.term)
    sibling = Sibling(actor, stamp.seq, value, content_type, at)
    return Versions({actor: stamp.seq}, (sibling,))


def restamp_record(stamp: WriteStamp, versions: Versions) -> Versions:
    """Return a copy of a record with a new version. `stamp` gives the term, sequence number and
    master of that version.
    """
    old = versions.siblings[0]
    record = make_stamped_record(stamp, old.value, old.content_type, old.written_at)
    return with_receipts(record, versions.receipts)


def apply_write(
    held: Versions, request: WriteRequest, stamp: WriteStamp, now: int, limits: DataConfig
) -> Versions | Refusal:
    """Return the record that results from a write, or a `Refusal` if the write is rejected."""
    if (refusal := check_precondition(request, held)) is not None:
        return refusal
    match request:
        case PutRequest(_, value, content_type):
            return make_stamped_record(stamp, value, content_type, now)
        case DeleteRequest():
            return make_stamped_record(stamp, None, "", now)
        case request:
            actor = actor_of(stamp.master, stamp.term)
            result = update_versions(held, actor, request.update, now, limits)
            if isinstance(result, UpdateRejection):
                return Refusal(409, "does not fit", f"not written: {result.why}")
            newest = result.siblings[-1]
            return make_stamped_record(stamp, newest.value, newest.content_type, now)


PartitionCopy = dict[bytes, Versions]


def belongs_to(config: Config, partition: int, key: bytes) -> bool:
    """Return whether the key has a valid length and belongs to the partition."""
    if not 0 < len(key) <= config.data.key_bytes_max:
        return False
    return partition_of(key, config.ring.partitions) == partition


def copy_page(config: Config, records: Records, ask: CopyRequest, seq: int) -> CopyPage | None:
    """Return the requested page of this node's records, or None if the partition doesn't exist."""
    if ask.partition >= config.ring.partitions:
        return None
    size = config.architecture.survey_bytes
    rows = records.scan(ask.partition, ask.after, size)
    last = not rows or not records.scan(ask.partition, rows[-1][0], 1)
    page = tuple((key, record.versions) for key, record in rows)
    return CopyPage(ask.number, ask.partition, page, last, seq)


def scan_partition(config: Config, records: Records, partition: int) -> PartitionCopy:
    """Return all of this node's records in a partition, in scan order."""
    copy: PartitionCopy = {}
    after = b""
    while rows := records.scan(partition, after, config.architecture.survey_bytes):
        copy.update((key, record.versions) for key, record in rows)
        after = rows[-1][0]
    return copy


class CopyReader:
    """A reader that fetches all of another node's records, one page at a time."""

    def __init__(
        self,
        out: Outbox,
        members: Membership,
        holder: NodeId,
        term: int,
        number: int,
        taken: Callable[[int, PartitionCopy, int], None],
    ) -> None:
        self._out = out
        self._config: ArchitectureConfig = out.config.architecture
        self._members = members
        self.holder = holder
        self.number = number
        self._term = term
        self._on_partition = taken
        """Callback for each complete partition. It receives the partition, its records and the last
        page's `seq`.
        """
        self.partition = 0
        self._after = b""
        self._copy: PartitionCopy = {}
        self._requested_at = 0

    @property
    def done(self) -> bool:
        return self.partition >= self._out.config.ring.partitions

    def request_page(self) -> None:
        self._requested_at = self._out.now
        if self.holder in self._members.claims:
            body = CopyRequest(self.number, self._term, self.partition, self._after)
            self._out.send(self.holder, self._members.address(self.holder), "stream", body)

    def retry_timed_out(self) -> None:
        """Request the current page again if it has timed out."""
        if not self.done and self._out.now - self._requested_at >= self._config.survey_timeout_us:
            self.request_page()

    def page(self, page: CopyPage) -> None:
        if page.number != self.number or page.partition != self.partition or self.done:
            return
        self._copy.update(
            (key, versions)
            for key, versions in page.records
            if belongs_to(self._out.config, page.partition, key) and is_stamped(versions)
        )
        if not page.last and page.records:
            self._after = page.records[-1][0]
            self.request_page()
            return
        copy, self._copy, self._after = self._copy, {}, b""
        self.partition += 1
        self._on_partition(page.partition, copy, page.seq)
        if not self.done:
            self.request_page()


class MasterCopy:
    """A follower's copy of the master's data.

    A follower copies all data when it misses a write or changes master. Each partition is replaced
    as a whole. Records that the master lacks are discarded, even if this node acknowledged them as
    an earlier master. Merging them would hide the data loss that `failover` is meant to
    demonstrate.
    """

    def __init__(self, out: Outbox, members: Membership, records: Records, *, alone: bool) -> None:
        self._out = out
        self._members = members
        self._records = records
        self._number = out.numbers
        self.master: NodeId = NOBODY
        self.term = 0
        self._received_seq = -1
        """Sequence number up to which all writes were received, or -1 at the start of a full copy.
        """
        self.durable = 0
        """Sequence number up to which all writes are on disk, or 0 while the copy is incomplete."""
        self._reader: CopyReader | None = None
        self._settled = True
        self._discarded = 0
        self._report_discards = alone
        """Whether a master acknowledges writes without followers. If so, discarded writes are
        reported.
        """

    def follow(self, master: NodeId, term: int) -> None:
        self.master, self.term = master, term
        self._copy_all()

    def leave(self) -> None:
        """Stop following the master."""
        self.master, self._reader, self._received_seq, self.durable = NOBODY, None, -1, 0

    def copy_again(self) -> None:
        """Copy all data from the master again, because the local copy may be incomplete."""
        if self.master:
            self._copy_all()

    def _copy_all(self) -> None:
        self._received_seq, self.durable, self._discarded = -1, 0, 0
        self._number += 1
        number = self._number
        self._reader = CopyReader(
            self._out,
            self._members,
            self.master,
            self.term,
            number,
            lambda partition, copy, seq: self._replace_partition(number, partition, copy, seq),
        )
        self._reader.request_page()

    def heartbeat(self, seq: int) -> None:
        """Handle a heartbeat from the master. `seq` is the master's number of writes. If this node
        has received fewer writes, it copies all data again.
        """
        if self._reader is not None:
            self._reader.retry_timed_out()
        elif self._received_seq < seq:
            self._copy_all()

    def accept(self, body: Accept, extra: tuple[DiskWrite, ...], then: OnDisk) -> None:
        """Store a write that the master has replicated to this node, and then call the callback
        `then`. `extra` has additional disk writes to store at the same time.
        """
        is_valid_key = belongs_to(self._out.config, body.partition, body.key)
        if not is_valid_key or not is_stamped(body.versions):
            return  # An invalid write gets no response.
        existing = self._records.load(body.partition, body.key)
        writes = extra
        if existing is None or stamp_of(existing.versions) < stamp_of(body.versions):
            writes = (PutRecord(body.partition, body.key, Record(body.versions)), *extra)
        elif stamp_of(existing.versions) == stamp_of(body.versions):
            repeated = with_receipts(existing.versions, body.versions.receipts)
            writes = (PutRecord(body.partition, body.key, Record(repeated)), *extra)
        if self._received_seq >= 0 and body.seq > self._received_seq:
            if body.seq > self._received_seq + 1:
                self._copy_all()
            else:
                self._received_seq = body.seq
        number, received_seq = self._number, self._received_seq

        def on_stored(error: str) -> None:
            if not error and number == self._number and self._reader is None:
                self.durable = max(self.durable, received_seq)
            elif error and number == self._number:
                self._copy_all()
            then(error)

        self._out.persist(writes, on_stored)

    def page(self, page: CopyPage, sender: NodeId) -> None:
        reader = self._reader
        if reader is not None and sender == reader.holder:
            if self._received_seq < 0 and page.number == reader.number:
                self._received_seq = page.seq  # The master sends all later writes after this page.
            reader.page(page)

    def _replace_partition(
        self, number: int, partition: int, copy: PartitionCopy, _seq: int
    ) -> None:
        """Replace the local records of a partition with the master's records."""
        writes = tuple(self._diff_partition(partition, copy))
        if number != self._number or self._reader is None:
            return
        last = self._reader.done
        if last:
            self._reader = None
            if self._discarded and self._report_discards:
                self._out.emit(WritesDiscarded(self._discarded, self.master))
            self._discarded = 0
        received_seq = self._received_seq

        def on_stored(error: str) -> None:
            if number != self._number:
                return
            if error:
                self._copy_all()
            elif last:
                self.durable = max(self.durable, received_seq)

        self._out.persist(writes, on_stored)

    def _diff_partition(self, partition: int, copy: PartitionCopy) -> Iterator[DiskWrite]:
        current_term = (self.term, self.master)
        local_copy = scan_partition(self._out.config, self._records, partition)
        for key, local_versions in local_copy.items():
            local_stamp = stamp_of(local_versions)
            master_stamp = stamp_of(copy[key]) if key in copy else None
            if master_stamp == local_stamp:
                copy[key] = with_receipts(local_versions, copy[key].receipts)
                if copy[key] == local_versions:
                    del copy[key]
            elif (local_stamp.term, local_stamp.master) == current_term and (
                master_stamp is None or master_stamp < local_stamp
            ):
                copy.pop(key, None)  # The key was written while the copy was in flight.
            else:
                lost = master_stamp is None or master_stamp.term < local_stamp.term
                self._discarded += lost and local_stamp.master == self._out.name
                if master_stamp is None:
                    yield DropRecord(partition, key)
        for key, versions in copy.items():
            yield PutRecord(partition, key, Record(versions))

    @property
    def copying(self) -> bool:
        """Whether a full copy is in progress."""
        return self._reader is not None


def _context_of(receipt: Receipt, current: Versions) -> Context:
    """Return the version of the write that has `receipt`. If the write is still the key's `current`
    value, a recovery may have given it a version in a later term.
    """
    (sibling,) = current.siblings
    is_restamped = sibling.actor != receipt.actor and sibling.written_at == receipt.at
    return current.context if is_restamped else {receipt.actor: receipt.counter}


_FORGOTTEN: Final = WriteResponse(
    "maybe written",
    (),
    0,
    {},
    0,
    "the key has changed too often since the first attempt to determine whether it was applied",
)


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
        operations: Operations,
        enough: Callable[[set[NodeId]], bool],
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._records = records
        self._operations = operations
        self._is_committed = enough
        self.term = 0
        self.seq = 0
        self.round = 0
        self.serves = False
        self._writes: dict[int, _PendingWrite] = {}
        self._keys: dict[bytes, _PendingKey] = {}
        self._archive = ReceiptArchive()
        """Receipts that records dropped in this term. Those of an earlier term could belong to
        writes that were never committed.
        """
        self.on_refused: Callable[[str], None] = lambda _why: None
        """Callback for a failed write to this node's disk, after which local reads may be stale."""
        self.make_heartbeat: Callable[[int, int, int, bool], Heartbeat] = Heartbeat
        """Builds a heartbeat from its first four fields."""

    def begin(self, term: int, seq: int = 1) -> None:
        """Start a new term as master. Sequence numbers up to `seq` are already in use."""
        self.term, self.seq, self.round, self.serves = term, seq, 0, False
        self._writes, self._keys, self._archive = {}, {}, ReceiptArchive()

    def end(self) -> None:
        """Discard the pending writes when this node steps down. Their outcome is unknown."""
        self._writes, self._keys = {}, {}

    def heartbeat(self) -> int:
        """Send a heartbeat to all members and return its round number."""
        self.round += 1
        body = self.make_heartbeat(self.term, self.seq, self.round, self.serves)
        for name in self._members.others(MemberState.SUSPECT):
            self._out.send(name, self._members.address(name), "stream", body)
        return self.round

    def value(self, partition: int, key: bytes) -> Versions:
        """Return the latest committed value of a key."""
        pending = self._keys.get(key)
        if pending is not None:
            return pending.last
        record = self._records.load(partition, key)
        return record.versions if record is not None else EMPTY

    def has(self, partition: int, key: bytes) -> bool:
        return self._records.load(partition, key) is not None

    def respond(self, op: Operation, versions: Versions) -> None:
        """Finish a read with the master's value, without querying other replicas."""
        op.done, op.primaries, op.versions = [self._out.name], 1, versions
        response = ReadResponse(versions, (self._out.name,), 1)
        self._operations.finish(op, response, "ok" if has_value(versions) else "absent")

    def write(self, op: Operation, request: WriteRequest) -> None:
        """Assign a sequence number to a client's write, store it and send it to all members."""
        if len(self._writes) >= self._config.operations_max:
            detail = "not written: too many writes are waiting for replication; try again later"
            self._operations.finish(op, Refusal(503, "overload", detail), "not written")
            return
        key, partition, own_name = request.key, op.partition, self._out.name
        record = self._records.load(partition, key)
        current = record.versions if record is not None else EMPTY
        stamp = WriteStamp(self.term, self.seq + 1, own_name)
        result = self._apply_once(op, request, current, stamp)
        if isinstance(result, Refusal):
            self._operations.finish(op, result, "not written")
            return
        if isinstance(result, WriteResponse):
            self._operations.finish(op, result, "maybe written")
            return
        self.seq += 1
        pending = self._keys.setdefault(key, _PendingKey(current, 0, 0))
        pending.count += 1
        op.versions = result
        self._writes[op.number] = _PendingWrite(self.seq, key, result, set())
        body = Accept(op.number, self.term, self.seq, partition, key, result)
        for name in self._members.others(MemberState.SUSPECT):
            address = self._members.address(name)
            self._out.send(name, address, "stream", body, traced=op.traced, key=key)
        term = self.term

        def on_stored(error: str) -> None:
            if term != self.term:
                return
            if error:
                op.trouble, self._archive = error, ReceiptArchive()
                if (write := self._writes.pop(op.number, None)) is not None:
                    self._finish_write(write, committed=False)
                self.on_refused(error)
            else:
                self.on_persisted(op.number, own_name)

        self._out.persist((PutRecord(partition, key, Record(result)),), on_stored)

    def _apply_once(
        self, op: Operation, request: WriteRequest, current: Versions, stamp: WriteStamp
    ) -> Versions | Refusal | WriteResponse:
        """Return the record to replicate for a write, or the response if there is none."""
        key, write_id = request.key, request.write_id
        now, receipts = self._out.now, current.receipts
        if write_id is not None:
            if receipts and (applied := self._archive.find(key, receipts, write_id)):
                op.earlier_context = _context_of(applied[0], current)
                return with_receipts(current, applied)
            if write_id.age_us and not self._archive.reaches_back(
                key, receipts, now - write_id.age_us
            ):
                return _FORGOTTEN
        result = apply_write(current, request, stamp, now, self._config)
        if isinstance(result, Refusal) or (write_id is None and not receipts):
            return result
        if write_id is not None:
            dot = result.siblings[0].actor, stamp.seq
            receipts = (*receipts, issue_receipt(receipts, write_id, dot, now))
        result = with_receipts(result, receipts)
        self._archive.keep_dropped(key, current.receipts, result.receipts)
        return result

    def on_persisted(self, number: int, holder: NodeId) -> None:
        """Record that a node has stored a write on disk. If enough nodes now have the write, commit
        it and respond to the client.
        """
        write = self._writes.get(number)
        if write is None:
            return
        write.holders.add(holder)
        if not self._is_committed(write.holders):
            return
        del self._writes[number]
        self._finish_write(write, committed=True)
        op = self._operations.open.get(number)
        if op is not None and not op.answered:
            op.done = sorted(write.holders)
            op.primaries = len(op.done)
            context = op.earlier_context or write.versions.context
            siblings = int(has_value(write.versions))
            response = WriteResponse("ok", tuple(op.done), op.primaries, context, siblings)
            self._operations.finish(op, response, "ok")

    def on_persisted_through(self, holder: NodeId, seq: int) -> None:
        """Record that a node has persisted all writes up to `seq`."""
        for number, write in list(self._writes.items()):
            if write.seq <= seq and holder not in write.holders:
                self.on_persisted(number, holder)

    def _finish_write(self, write: _PendingWrite, *, committed: bool) -> None:
        """Stop tracking a write. If it was committed, make it visible to reads."""
        pending = self._keys[write.key]
        pending.count -= 1
        if committed and write.seq > pending.seq:
            pending.seq, pending.last = write.seq, write.versions
        if not pending.count:
            del self._keys[write.key]
