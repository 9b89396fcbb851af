"""Replication from a master: its numbered writes, and the copies that followers keep.

`failover` and `majority` share this. A master numbers its writes without gaps, stores each and sends it to all
members at once (`MasterWrites`). A follower stores them in order, and copies everything again if it misses one
(`MasterCopy`). The policy decides who is master, and how many disks a write needs.

Writes are ordered by (term, sequence number). A record is a `Versions` like any other, so that disks, clients
and exports need not know about masters: it has one sibling, whose actor names the master and the term and
whose counter is the sequence number. A later write replaces it; there is nothing to merge.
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
from cluster.membership.members import NOBODY, MemberState, NodeId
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
from cluster.store.crdt import Misfit, updated
from cluster.store.operations import Operation, Operations, WriteRequest
from cluster.store.ring import partition_of
from cluster.store.versions import EMPTY, Record, Sibling, Versions


class WriteStamp(NamedTuple):
    """The place of a write in the order of all writes."""

    term: int
    seq: int
    master: NodeId


NO_WRITE: Final = WriteStamp(0, 0, NOBODY)
"""Before every write."""
_ACTOR: Final = re.compile(r"([A-Za-z0-9_.-]{1,64})\.([0-9a-f]{1,14})\.0")


def actor_of(master: NodeId, term: int) -> str:
    """The actor of a master's writes. It has the form of every actor: node, epoch, serial."""
    return f"{master}.{term:x}.0"


def stamp_of(versions: Versions) -> WriteStamp:
    """The write that made this record; `NO_WRITE` if it is empty or no master made it."""
    if not versions.siblings:
        return NO_WRITE
    sibling = versions.siblings[0]
    found = _parse_actor(sibling.actor)
    return NO_WRITE if found is None else WriteStamp(found[0], sibling.counter, found[1])


@lru_cache(maxsize=256)
def _parse_actor(actor: str) -> tuple[int, NodeId] | None:
    """Return the term and the master that an actor names. A follower needs them three times per write."""
    found = _ACTOR.fullmatch(actor)
    return None if found is None else (int(found[2], 16), NodeId(found[1]))


def is_stamped(versions: Versions) -> bool:
    """Whether a master can have made this record: one sibling, and no other context."""
    if len(versions.siblings) != 1 or stamp_of(versions) == NO_WRITE:
        return False
    sibling = versions.siblings[0]
    return versions.context == {sibling.actor: sibling.counter}


def stamped(stamp: WriteStamp, value: bytes | None, content_type: str, at: int) -> Versions:
    """The record that a write makes."""
    actor = actor_of(stamp.master, stamp.term)
    sibling = Sibling(actor, stamp.seq, value, content_type, at)
    return Versions({actor: stamp.seq}, (sibling,))


def restamped(stamp: WriteStamp, versions: Versions) -> Versions:
    """The same value as if written anew."""
    old = versions.siblings[0]
    return stamped(stamp, old.value, old.content_type, old.written_at)


def apply_write(
    held: Versions, request: WriteRequest, stamp: WriteStamp, now: int, limits: DataConfig
) -> Versions | Refusal:
    """The record after a write, or why nothing was written."""
    if (refusal := check_precondition(request, held)) is not None:
        return refusal
    match request:
        case PutRequest(_, value, content_type):
            return stamped(stamp, value, content_type, now)
        case DeleteRequest():
            return stamped(stamp, None, "", now)
        case request:
            actor = actor_of(stamp.master, stamp.term)
            after = updated(held, actor, request.update, now, limits)
            if isinstance(after, Misfit):
                return Refusal(409, "does not fit", f"not written: {after.why}")
            made = after.siblings[-1]
            return stamped(stamp, made.value, made.content_type, now)


PartitionCopy = dict[bytes, Versions]


def belongs_to(config: Config, partition: int, key: bytes) -> bool:
    """Whether this is a valid key of this partition."""
    if not 0 < len(key) <= config.data.key_bytes_max:
        return False
    return partition_of(key, config.ring.partitions) == partition


def copy_page(config: Config, records: Records, ask: CopyRequest, seq: int) -> CopyPage | None:
    """A page of this node's copy; None: there is no such partition."""
    if ask.partition >= config.ring.partitions:
        return None
    size = config.architecture.survey_bytes
    rows = records.scan(ask.partition, ask.after, size)
    last = not rows or not records.scan(ask.partition, rows[-1][0], 1)
    page = tuple((key, record.versions) for key, record in rows)
    return CopyPage(ask.number, ask.partition, page, last, seq)


class CopyReader:
    """Reads the whole copy of another node, partition by partition, one page at a time."""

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
        self._taken = taken
        """Called with each complete partition: its number, its records, and the `seq` of its last page."""
        self.partition = 0
        self._after = b""
        self._copy: PartitionCopy = {}
        self._asked_at = 0

    @property
    def done(self) -> bool:
        return self.partition >= self._out.config.ring.partitions

    def ask(self) -> None:
        self._asked_at = self._out.now
        if self.holder in self._members.claims:
            body = CopyRequest(self.number, self._term, self.partition, self._after)
            self._out.send(self.holder, self._members.address(self.holder), "stream", body)

    def look(self) -> None:
        """Ask again if the page takes too long."""
        if not self.done and self._out.now - self._asked_at >= self._config.survey_timeout_us:
            self.ask()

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
            self.ask()
            return
        copy, self._copy, self._after = self._copy, {}, b""
        self.partition += 1
        self._taken(page.partition, copy, page.seq)
        if not self.done:
            self.ask()


class MasterCopy:
    """A follower's copy of its master's data.

    A follower that misses a write, or gets another master, copies everything. Each partition is then replaced
    at once, and what the master does not have is thrown away, even if this node had acknowledged it as master.
    To merge instead would repair the very losses that `failover` is there to show.
    """

    def __init__(self, out: Outbox, members: Membership, records: Records, *, alone: bool) -> None:
        self._out = out
        self._members = members
        self._records = records
        self._number = out.numbers
        self.master: NodeId = NOBODY
        self.term = 0
        self._had = -1
        """All writes up to this number were received; -1: a whole copy has begun."""
        self.durable = 0
        """All writes up to this number are on disk here; 0: the copy is not complete."""
        self._reader: CopyReader | None = None
        self._settled = True
        self._discarded = 0
        self._alone = alone
        """Masters acknowledge writes alone (`failover`), so throwing them away is worth a fact."""

    def follow(self, master: NodeId, term: int) -> None:
        self.master, self.term = master, term
        self._copy_all()

    def leave(self) -> None:
        """Follow nobody."""
        self.master, self._reader, self._had, self.durable = NOBODY, None, -1, 0

    def again(self) -> None:
        """Copy everything again: this copy may have lost data."""
        if self.master:
            self._copy_all()

    def _copy_all(self) -> None:
        self._had, self.durable, self._discarded = -1, 0, 0
        self._number += 1
        number = self._number
        self._reader = CopyReader(
            self._out,
            self._members,
            self.master,
            self.term,
            number,
            lambda partition, copy, seq: self._take(number, partition, copy, seq),
        )
        self._reader.ask()

    def heartbeat(self, seq: int) -> None:
        """A heartbeat: the master has sent `seq` writes so far. Copy everything if some are missing."""
        if self._reader is not None:
            self._reader.look()
        elif self._had < seq:
            self._copy_all()

    def accept(self, body: Accept, extra: tuple[DiskWrite, ...], then: OnDisk) -> None:
        """Store a write of the master. `extra`: what else has to be on disk before it is answered."""
        possible = belongs_to(self._out.config, body.partition, body.key)
        if not possible or not is_stamped(body.versions):
            return  # invalid: not answered
        held = self._records.load(body.partition, body.key)
        writes = extra
        if held is None or stamp_of(held.versions) < stamp_of(body.versions):
            writes = (PutRecord(body.partition, body.key, Record(body.versions)), *extra)
        if self._had >= 0 and body.seq > self._had:
            if body.seq > self._had + 1:
                self._copy_all()
            else:
                self._had = body.seq
        number, had = self._number, self._had

        def stored(refused: str) -> None:
            if not refused and number == self._number and self._reader is None:
                self.durable = max(self.durable, had)
            elif refused and number == self._number:
                self._copy_all()
            then(refused)

        self._out.persist(writes, stored)

    def page(self, page: CopyPage, sender: NodeId) -> None:
        reader = self._reader
        if reader is not None and sender == reader.holder:
            if self._had < 0 and page.number == reader.number:
                self._had = page.seq  # later writes are sent after this page
            reader.page(page)

    def _take(self, number: int, partition: int, copy: PartitionCopy, _seq: int) -> None:
        """Make a partition equal to the master's."""
        writes = tuple(self._changes(partition, copy))
        if number != self._number or self._reader is None:
            return
        last = self._reader.done
        if last:
            self._reader = None
            if self._discarded and self._alone:
                self._out.emit(WritesDiscarded(self._discarded, self.master))
            self._discarded = 0
        had = self._had

        def stored(refused: str) -> None:
            if number != self._number:
                return
            if refused:
                self._copy_all()
            elif last:
                self.durable = max(self.durable, had)

        self._out.persist(writes, stored)

    def _changes(self, partition: int, copy: PartitionCopy) -> Iterator[DiskWrite]:
        present = (self.term, self.master)
        for key, held in self._held(partition):
            mine = stamp_of(held)
            theirs = stamp_of(copy[key]) if key in copy else None
            if (mine.term, mine.master) == present and (theirs is None or theirs <= mine):
                copy.pop(key, None)  # written while the copy was on its way
            elif theirs == mine:
                del copy[key]
            else:
                lost = theirs is None or theirs.term < mine.term
                self._discarded += lost and mine.master == self._out.name
                if theirs is None:
                    yield DropRecord(partition, key)
        for key, versions in copy.items():
            yield PutRecord(partition, key, Record(versions))

    def _held(self, partition: int) -> Iterator[tuple[bytes, Versions]]:
        size = self._out.config.architecture.survey_bytes
        rows = self._records.scan(partition, b"", size)
        while rows:
            for key, record in rows:
                yield key, record.versions
            rows = self._records.scan(partition, rows[-1][0], size)

    @property
    def copying(self) -> bool:
        """Whether the copy is not complete yet."""
        return self._reader is not None


class _Write(Struct):
    """A write that is not on enough disks yet."""

    seq: int
    key: bytes
    versions: Versions
    holders: set[NodeId]


class _Unsettled(Struct):
    """A key with writes under way."""

    last: Versions
    """The latest value that is on enough disks."""
    seq: int
    count: int


class MasterWrites:
    """The writes of this node while it is master.

    Reads get the latest value of a key that is on enough disks, also while newer ones are under way.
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
        self._enough = enough
        self.term = 0
        self.seq = 0
        self.round = 0
        self.serves = False
        self._writes: dict[int, _Write] = {}
        self._keys: dict[bytes, _Unsettled] = {}
        self.on_refused: Callable[[str], None] = lambda _why: None
        """Called when this node's disk refused a write: reads here may be stale from then on."""
        self.make_heartbeat: Callable[[int, int, int, bool], Heartbeat] = Heartbeat
        """Builds a heartbeat from its first four fields."""

    def begin(self, term: int, seq: int = 1) -> None:
        """This node is master in a new term; its first `seq` numbers are taken."""
        self.term, self.seq, self.round, self.serves = term, seq, 0, False
        self._writes, self._keys = {}, {}

    def end(self) -> None:
        """This node is master no more. Nobody knows whether writes under way were done."""
        self._writes, self._keys = {}, {}

    def heartbeat(self) -> int:
        """Send a heartbeat to all members. Returns its number."""
        self.round += 1
        body = self.make_heartbeat(self.term, self.seq, self.round, self.serves)
        for name in self._members.others(MemberState.SUSPECT):
            self._out.send(name, self._members.address(name), "stream", body)
        return self.round

    def value(self, partition: int, key: bytes) -> Versions:
        """The latest value of a key that is on enough disks."""
        unsettled = self._keys.get(key)
        if unsettled is not None:
            return unsettled.last
        record = self._records.load(partition, key)
        return record.versions if record is not None else EMPTY

    def has(self, partition: int, key: bytes) -> bool:
        return self._records.load(partition, key) is not None

    def answer(self, op: Operation, versions: Versions) -> None:
        """Finish a read: the master needs no other replica."""
        op.done, op.primaries, op.versions = [self._out.name], 1, versions
        live = any(s.value is not None for s in versions.siblings)
        response = ReadResponse(versions, (self._out.name,), 1)
        self._operations.finish(op, response, "ok" if live else "absent")

    def write(self, op: Operation, request: WriteRequest) -> None:
        """Number a client's write, store it and send it to all members."""
        if len(self._writes) >= self._config.operations_max:
            why = "not written: too many writes wait for other disks, try again"
            self._operations.finish(op, Refusal(503, "overload", why), "not written")
            return
        key, partition, me = request.key, op.partition, self._out.name
        record = self._records.load(partition, key)
        held = record.versions if record is not None else EMPTY
        stamp = WriteStamp(self.term, self.seq + 1, me)
        after = apply_write(held, request, stamp, self._out.now, self._config)
        if isinstance(after, Refusal):
            self._operations.finish(op, after, "not written")
            return
        self.seq += 1
        unsettled = self._keys.setdefault(key, _Unsettled(held, 0, 0))
        unsettled.count += 1
        op.versions = after
        self._writes[op.number] = _Write(self.seq, key, after, set())
        body = Accept(op.number, self.term, self.seq, partition, key, after)
        for name in self._members.others(MemberState.SUSPECT):
            address = self._members.address(name)
            self._out.send(name, address, "stream", body, traced=op.traced, key=key)
        term = self.term

        def stored(refused: str) -> None:
            if term != self.term:
                return
            if refused:
                op.trouble = refused
                self._forget(op.number)
                self.on_refused(refused)
            else:
                self.stored(op.number, me)

        self._out.persist((PutRecord(partition, key, Record(after)),), stored)

    def stored(self, number: int, holder: NodeId) -> None:
        """A node has this write on disk."""
        write = self._writes.get(number)
        if write is None:
            return
        write.holders.add(holder)
        if not self._enough(write.holders):
            return
        del self._writes[number]
        self._settle(write)
        op = self._operations.open.get(number)
        if op is not None and not op.answered:
            op.done = sorted(write.holders)
            op.primaries = len(op.done)
            context = write.versions.context
            live = int(write.versions.siblings[0].value is not None)
            response = WriteResponse("ok", tuple(op.done), op.primaries, context, live)
            self._operations.finish(op, response, "ok")

    def has_all(self, holder: NodeId, seq: int) -> None:
        """A node has all writes up to this number on disk."""
        for number, write in list(self._writes.items()):
            if write.seq <= seq and holder not in write.holders:
                self.stored(number, holder)

    def _forget(self, number: int) -> None:
        """Drop a write that this node's disk refused."""
        write = self._writes.pop(number, None)
        if write is not None:
            unsettled = self._keys[write.key]
            unsettled.count -= 1
            if not unsettled.count:
                del self._keys[write.key]

    def _settle(self, write: _Write) -> None:
        """A write is on enough disks."""
        unsettled = self._keys[write.key]
        unsettled.count -= 1
        if write.seq > unsettled.seq:
            unsettled.seq, unsettled.last = write.seq, write.versions
        if not unsettled.count:
            del self._keys[write.key]
