"""One node's records, hints and blobs on disk (LMDB), readable at once and durable a little later.

A write is visible to reads as soon as it is queued; its token is reported when it is on disk. One thread commits: it
takes everything that was queued while the last commit ran, so the group grows with the load. Only where many write at
once does a commit wait for more (`GATHERING`).

When a commit fails, everything queued meanwhile is refused with it: what was written after may be
built on what is now gone. Reads then show the disk again.

`sync=True`, because it is the one mode in which a power cut can neither lose nor damage a commit;
measured here it gives 20 to 30 % fewer commits per second than `sync=False` with `env.sync()`. A
journal of our own in front of LMDB was measured too: at most 1.2 times the puts, not worth its code.
"""

from __future__ import annotations

import errno
import os
import threading
import time
from collections.abc import Callable, Iterator
from hashlib import blake2b
from pathlib import Path
from queue import SimpleQueue
from typing import Any, Final
from zlib import crc32

import lmdb
import msgspec
from lmdb.verify import VerifyError, verify
from msgspec import Struct

from cluster.effects import DiskWrite, DropAll, DropHint, DropRecord, PutHint, PutMeta, PutRecord
from cluster.inputs import CorruptionKind
from cluster.membership.members import NodeId
from cluster.runtime import clock
from cluster.runtime.datadir import (
    Identity,
    StoreError,
    begin_after,
    claim_directory,
    classify_os_error,
    lock_directory,
    mark_older_copy,
    may_grow,
)
from cluster.store.versions import EMPTY, POSITION_BYTES, Record, leaf_range, position
from cluster.undecodable import UNDECODABLE


def extend_truncated_file(path: Path, env: lmdb.Environment) -> None:
    """Extend a file that lacks only free pages. Raise `lmdb.CorruptedError` if it lacks used pages.

    LMDB doesn't write free pages at the end of its file, so a short file can be intact. But LMDB
    aborts the process when it follows a reference to a page that is missing or filled with zeros.
    A file with such an end is therefore verified in Python first, which reads the whole file.
    """
    file, page_bytes = path / "data.mdb", env.stat()["psize"]
    last_page_at = env.info()["last_pgno"] * page_bytes
    with file.open("rb") as opened:
        last_page = os.pread(opened.fileno(), page_bytes, last_page_at)
    if len(last_page) == page_bytes and any(last_page):
        return
    try:
        problems = verify(str(path))
    except VerifyError as error:
        problems = [str(error)]
    if problems:
        env.close()
        raise lmdb.CorruptedError(problems[0])
    if len(last_page) < page_bytes:
        os.truncate(file, last_page_at + page_bytes)


DISK_FULL: Final = "the disk is full"  # verbatim
"""The start of `Store.trouble` on a full disk. The `status` command of earlier releases matches it."""


def _damaged(path: Path) -> str:
    return (
        f"{path / 'data.mdb'} is damaged; move it away and start the node again: "
        "the others will give it everything anew."
    )


def _classify_lmdb_error(path: Path, error: lmdb.Error) -> StoreError:
    """Convert LMDB's error into the error to report. LMDB passes on an errno only as text."""
    text = str(error)
    if isinstance(error, lmdb.CorruptedError | lmdb.PageNotFoundError | lmdb.InvalidError):
        return StoreError(_damaged(path), kind="store-damaged")
    for number in (errno.ENOSPC, errno.EACCES, errno.EROFS):
        if os.strerror(number) in text:
            return classify_os_error(path, OSError(number, text))
    message = f"{path} cannot be opened as a store ({text}); choose another --data."
    return StoreError(message, kind="directory-unusable")


def explain_lmdb_error(path: Path, error: lmdb.Error) -> str:
    """Return the message for an error that prevents opening the store."""
    return str(_classify_lmdb_error(path, error))


# The layout in LMDB.
#
# LMDB keys may have 511 bytes at most, ours 1,024, so every record is stored under its partition and
# a hash of its key, with the whole key inside the value. A scan therefore goes in hash order: any
# order will do, as long as the last key of a page says where the next one begins.
#
# Every value has a checksum in front, because LMDB has none: what a disk gives back changed is
# damaged, and reads as absent instead of as something nobody wrote.

Table = dict[bytes, bytes | None]
"""Writes of one table by database key; None deletes. The last write of a key wins."""


class StoredRecord(Struct, frozen=True, array_like=True, gc=False):
    key: bytes
    record: Record


class StoredHint(Struct, frozen=True, array_like=True):
    target: NodeId
    partition: int
    key: bytes
    at: int


KEPT_MAX: Final = 16_384
"""Records kept in memory as they were last read or written; past it all are forgotten."""
KEPT_BYTES_MAX: Final = 1_024
"""The longest value among them."""

NOT_QUEUED: Final = StoredRecord(b"", Record(EMPTY))
"""Told apart by identity: nothing is queued for this key."""

FORMAT: Final = 2
"""Of a data directory. 1 had no checksums."""
CHECKSUM_BYTES: Final = 4

encode = msgspec.msgpack.Encoder().encode
decode_row = msgspec.msgpack.Decoder(StoredRecord).decode
decode_hint = msgspec.msgpack.Decoder(StoredHint).decode


def add_checksum(blob: bytes) -> bytes:
    return crc32(blob).to_bytes(CHECKSUM_BYTES, "big") + blob


def strip_checksum(stored: bytes) -> bytes | None:
    """The blob, or None if its checksum is wrong."""
    blob = stored[CHECKSUM_BYTES:]
    return blob if stored[:CHECKSUM_BYTES] == crc32(blob).to_bytes(CHECKSUM_BYTES, "big") else None


def read_record(stored: bytes) -> StoredRecord | None:
    """None if it is damaged."""
    blob = strip_checksum(stored)
    try:
        return None if blob is None else decode_row(blob)
    except UNDECODABLE:
        return None


def read_hint(stored: bytes) -> StoredHint | None:
    """None if it is damaged."""
    blob = strip_checksum(stored)
    try:
        return None if blob is None else decode_hint(blob)
    except UNDECODABLE:
        return None


class Batch:
    """The writes that one commit brings to disk."""

    __slots__ = ("gained", "hints", "meta", "records", "tokens", "took_s", "written")

    def __init__(self) -> None:
        self.tokens: list[int] = []
        self.records: dict[bytes, StoredRecord | None] = {}
        self.hints: Table = {}
        self.meta: Table = {}
        self.gained: dict[int, int] = {}
        """Per partition: how many keys this batch adds."""
        self.written = 0
        """Bytes of keys and values, once a commit of them was tried."""
        self.took_s = 0.0
        """Processor time of the commit."""


def record_key(partition: int, key: bytes) -> bytes:
    return partition.to_bytes(2, "big") + position(key)


def hint_key(target: str, partition: int, key: bytes) -> bytes:
    owner = target.encode()
    whole = len(owner).to_bytes(2, "big") + owner + partition.to_bytes(2, "big") + key
    return blake2b(whole, digest_size=POSITION_BYTES).digest()


def meta_key(name: str) -> bytes:
    return blake2b(name.encode(), digest_size=POSITION_BYTES).digest()


MAP_BYTES: Final = 1 << 30
"""The first size of the memory map: address space, not disk. It doubles when it is full."""
FULL_BYTES: Final = 1 << 20
"""A commit that fails with less than this free failed for want of space."""
MAP_BYTES_MAX: Final = 1 << 40
QUIET_US: Final = 180_000_000
"""A write smaller than the refused one ends a refusal only after this long; repair tries again sooner."""

LOOK_US: Final = 1_000_000
"""As often a store looks whether its file is still where it belongs, though nobody writes."""
PROBE_US: Final = 10_000_000
"""So long after it refused a write, and as often, the disk itself is asked whether it would take it now."""

ROTTEN_MAX: Final = 65_536
"""Damaged places remembered as told; past it more of them are not told one by one."""
OnDamage = Callable[[CorruptionKind, int, int], None]
"""Hears what kind of thing is damaged, of which partition (-1: unknown), and how many."""
Wake = Callable[[Callable[[], None]], object]
"""Runs a function in the thread that owns the store (`loop.call_soon_threadsafe`)."""
Later = Callable[[float, Callable[[], None]], object]
"""Runs a function after so many seconds (`loop.call_later`)."""

CROWD: Final = 4
"""With so many writes in a commit, the next one waits for more, as PostgreSQL's `commit_delay` has it."""
GATHERING: Final = 5
"""It waits so many times as long as the last one computed. A commit of twenty records writes few more pages than one
of ten."""
GATHERING_MAX_S: Final = 0.005


class Store:
    """The disk of one node. Everything but the commits runs in the thread that opened it."""

    def __init__(self, path: Path, name: str, cluster: str, partitions: int) -> None:
        self._path = path
        self._lock = lock_directory(path)
        try:
            self.identity = claim_directory(
                path, Identity(name, cluster, partitions, format=FORMAT), clock.wall_ms()
            )
            self._env = self._open()
            self._counts = self._count(partitions)
        except BaseException:
            # However opening failed, the directory's lock must not stay held by nobody.
            os.close(self._lock)
            raise
        self.epoch = self.identity.epoch
        self._file = str(path / "data.mdb")
        self._opened = os.stat(self._file)
        self._gone, self._looked_at = "", 0
        """Why nobody will find again what is written here, and when that was last looked at."""
        self._commits = 0
        self.synced_commits = 0
        """The value of `commits` after the latest durable commit, or 0 before the first. The commit thread sets it."""
        self._queued = Batch()
        self._committing: Batch | None = None
        self._kept: dict[tuple[int, bytes], Record] = {}
        """What reads show of some keys: to read and check a row took a tenth of what a quorum read costs."""
        self._seen: tuple[int, bytes, bytes, bool] = _UNSEEN
        """The last read: partition, key, place, whether there was anything. A node reads a key
        before it writes it, so mostly the next write can use it."""
        self._reader: lmdb.Transaction | None = None
        """Shared by the reads between two commits: to begin one for each took a third of what a read costs."""
        self._wake: Wake | None = None
        self._soon: Wake | None = None
        self._later: Later | None = None
        self._due = False
        """A commit begins at the end of this turn of the loop, with all that the turn queues."""
        self._persisted: Callable[[int], None] = lambda _token: None
        self._refused: Callable[[int, str], None] = lambda _token, _reason: None
        self._full = ""
        self._refusal, self._refused_bytes, self._refused_at = "", 0, 0
        """Why it refused a write though there is space (a quota, a limit), the largest one, and when the last."""
        self._probed_at = 0
        self._rotted: OnDamage = lambda _kind, _partition, _count: None
        self.bytes_written = 0
        """Keys and values of rows on disk, since whoever counts last set it to 0."""
        self._rotten: set[bytes] = set()
        """Places whose row is damaged: told once, until they are written again."""
        self._work: SimpleQueue[Batch | None] = SimpleQueue()
        self._thread = threading.Thread(target=self._commit_forever, name="commit", daemon=True)

    def start(
        self,
        soon: Wake,
        wake: Wake,
        persisted: Callable[[int], None],
        refused: Callable[[int, str], None],
        rotted: OnDamage | None = None,
        later: Later | None = None,
    ) -> None:
        """Begin to commit. `persisted` gets the highest token on disk, `refused` each one lost.

        `rotted` hears of what was read and is damaged, each place once.

        `soon` runs a function at the end of the loop's turn, `wake` does it from any thread. Without `later` a
        commit never waits for more writes.
        """
        self._soon = soon
        self._later = later
        self._wake = wake
        self._persisted = persisted
        self._refused = refused
        if rotted is not None:
            self._rotted = rotted
        self._thread.start()
        if self._queued.tokens:
            self._due = True
            soon(self._commit)

    def begin_after(self, epoch: int) -> None:
        """This node has had a later life than this one: the next is to be later still."""
        begin_after(self._path, self.identity, epoch)

    def retire(self) -> None:
        """This is an older copy of what the directory was."""
        mark_older_copy(self._path)

    @property
    def commits(self) -> int:
        """The number of times that the file has been written, in all its lives: an older copy of it says less."""
        written = self._env.info()["last_txnid"]
        # The commit under way may be counted already, and is not yet synced.
        self._commits = max(self._commits, written - (self._committing is not None))
        return self._commits

    def close(self) -> None:
        """Bring what is queued to disk and let go of the directory."""
        if self._thread.is_alive():
            batch, self._queued = self._queued, Batch()
            self._work.put(batch)
            self._work.put(None)
            self._thread.join()
        self._end_reading()
        self._env.close()
        os.close(self._lock)

    # --- writing -------------------------------------------------------------------------------

    def persist(self, token: int, writes: tuple[DiskWrite, ...]) -> None:
        """Queue writes. Reads see them now."""
        batch = self._queued
        batch.tokens.append(token)
        for write in writes:
            if type(write) is PutRecord:  # nearly always, and a pattern costs as much as the rest
                key = write.key
                self._put(batch, write.partition, key, StoredRecord(key, write.record))
                continue
            match write:
                case DropRecord(partition, key):
                    self._put(batch, partition, key, None)
                case PutHint(target, partition, key, at):
                    hint = StoredHint(target, partition, key, at)
                    batch.hints[hint_key(target, partition, key)] = add_checksum(encode(hint))
                case DropHint(target, partition, key):
                    batch.hints[hint_key(target, partition, key)] = None
                case PutMeta(name, blob):
                    batch.meta[meta_key(name)] = blob
                case DropAll():
                    self._drop_all(batch)
        if self._committing is None and not self._due and self._soon is not None:
            self._due = True
            self._soon(self._commit)

    def _drop_all(self, batch: Batch) -> None:
        """At once, and not in the committing thread: nothing but blobs is queued at boot."""
        batch.records.clear()
        batch.hints.clear()
        batch.gained.clear()
        self._kept.clear()
        self._seen = _UNSEEN
        self._end_reading()
        with self._env.begin(write=True) as txn:
            txn.drop(self._records, delete=False)
            txn.drop(self._hints, delete=False)
        self._counts = dict.fromkeys(self._counts, 0)

    def _put(self, batch: Batch, partition: int, key: bytes, row: StoredRecord | None) -> None:
        seen_partition, seen_key, place, held = self._seen
        if seen_key != key or seen_partition != partition:
            place = record_key(partition, key)
            held = (partition, key) in self._kept or self._has(place)
        if row is None:
            self._kept.pop((partition, key), None)
        else:
            self._keep((partition, key), row.record)
        change = (row is not None) - held
        if change:
            self._counts[partition] = self._counts.get(partition, 0) + change
            batch.gained[partition] = batch.gained.get(partition, 0) + change
        batch.records[place] = row
        if self._rotten:
            self._rotten.discard(place)
        self._seen = (partition, key, place, row is not None)

    def _keep(self, key: tuple[int, bytes], record: Record) -> None:
        kept, siblings = self._kept, record.versions.siblings
        if len(siblings) != 1 or len(siblings[0].value or b"") > KEPT_BYTES_MAX:
            kept.pop(key, None)
            return
        if len(kept) >= KEPT_MAX:
            kept.clear()
        kept[key] = record

    def _has(self, place: bytes) -> bool:
        row = self._unwritten(place)
        return (self._get(place) if row is NOT_QUEUED else row) is not None

    def _unwritten(self, place: bytes) -> StoredRecord | None:
        """The record that was written there and is not on disk yet, or `NOT_QUEUED`."""
        row = self._queued.records.get(place, NOT_QUEUED)
        if row is NOT_QUEUED and self._committing is not None:
            row = self._committing.records.get(place, NOT_QUEUED)
        return row

    def _commit(self) -> None:
        self._due = False
        if not self._queued.tokens:
            return
        self._committing, self._queued = self._queued, Batch()
        self._work.put(self._committing)

    def _committed(self, batch: Batch) -> None:
        self._end_reading()
        self._committing = None
        self.bytes_written += batch.written
        if self._refusal and (
            batch.written >= self._refused_bytes or clock.now() - self._refused_at > QUIET_US
        ):
            self._refusal, self._refused_bytes = "", 0
        if self._later is not None and len(batch.tokens) >= CROWD:
            self._due = True
            self._later(min(GATHERING * batch.took_s, GATHERING_MAX_S), self._commit)
        else:
            self._commit()
        if batch.tokens:
            self._persisted(batch.tokens[-1])

    def _failed(self, batch: Batch, reason: str) -> None:
        if reason not in (self._full, self._gone):
            self._refusal, self._refused_at = reason, clock.now()
            self._refused_bytes = max(self._refused_bytes, batch.written, 1)
        lost = (batch, self._queued)
        self._queued = Batch()
        self._committing = None
        self._kept.clear()
        self._seen = _UNSEEN
        for each in lost:
            for partition, gained in each.gained.items():
                self._counts[partition] -= gained
        for each in lost:
            for token in each.tokens:
                self._refused(token, reason)

    def _grow(self, batch: Batch) -> None:
        # Here and not in the committing thread: no transaction of ours may be open meanwhile.
        self._end_reading()
        try:
            self._env.set_mapsize(self._env.info()["map_size"] * 2)
        except (lmdb.Error, OverflowError) as error:
            self._failed(batch, f"the map cannot grow: {error}")
            return
        self._work.put(batch)

    # --- the committing thread -----------------------------------------------------------------

    def _commit_forever(self) -> None:
        while (batch := self._work.get()) is not None:
            began = time.thread_time()
            try:
                self._write(batch)
            except lmdb.MapFullError as error:
                if self._env.info()["map_size"] < MAP_BYTES_MAX:
                    self._tell(self._grow, batch)
                else:
                    self._tell(self._failed, batch, str(error))
            except (lmdb.Error, OSError) as error:
                self._tell(self._failed, batch, self._reason(error))
            else:
                batch.took_s = time.thread_time() - began
                self._tell(self._committed, batch)

    def _reason(self, error: Exception) -> str:
        """LMDB calls a full disk an input/output error; people should read what it is."""
        if self._gone or self._has_space():
            return str(error)
        self._full = f"{DISK_FULL}: free some space where {self._path.name} keeps its data"
        return self._full

    def _has_space(self) -> bool:
        try:
            disk = os.statvfs(self._path)
        except FileNotFoundError:
            return True  # it is gone, which is told as such
        return disk.f_bavail * disk.f_frsize >= FULL_BYTES

    def _look(self) -> str:
        """Whether the file that is written is still the one that a restart would open: deleted, or with its disk
        unmounted, it takes writes as before, and they end with this process."""
        self._looked_at = clock.now()
        try:
            there = os.path.samestat(self._opened, os.stat(self._file))
        except (FileNotFoundError, NotADirectoryError):
            there = False
        except OSError:
            there = True  # nobody knows; what is wrong with the disk, a write will tell
        self._gone = "" if there else (
            f"the data directory is gone: {self._path} was deleted, moved or unmounted while the node ran. Put it back; "
            "or start the node again while the others run, which give it everything anew (one node at a time)"
        )  # fmt: skip
        return self._gone

    @property
    def trouble(self) -> str:
        """The reason it may refuse the next write, though small ones fit: its file is gone; it is full, until there is
        space again; or it refused one, and has not taken as much since."""
        if clock.now() - self._looked_at > LOOK_US:
            self._look()
        if self._gone:
            return self._gone
        if self._full and self._has_space():
            self._full = ""
        quiet_since = max(self._refused_at, self._probed_at)
        if self._refusal and clock.now() - quiet_since > PROBE_US:
            self._probed_at = clock.now()
            threading.Thread(target=self._probe, name="probe", daemon=True).start()
        return self._full or self._refusal

    @property
    def is_full(self) -> bool:
        """Whether the latest `trouble` or rejected write was caused by a full disk."""
        return bool(self._full) and not self._gone

    def _probe(self) -> None:
        """In a thread of its own: whether the disk takes what it refused, which nobody may write again."""
        refused_at = self._refused_at

        def well() -> None:
            if self._refused_at == refused_at:
                self._refusal, self._refused_bytes = "", 0

        if may_grow(self._path / "data.mdb", self._refused_bytes):
            self._tell(well)

    def _tell(self, what: Callable[..., None], *args: object) -> None:
        if self._wake is None:
            return
        try:
            self._wake(lambda: what(*args))
        except RuntimeError:
            # The loop is closed: the process is ending, and nobody waits for the answer.
            self._wake = None

    def _write(self, batch: Batch) -> None:
        records: Table = {
            place: None if row is None else add_checksum(encode(row))
            for place, row in batch.records.items()
        }
        meta: Table = {key: None if v is None else add_checksum(v) for key, v in batch.meta.items()}
        tables = ((self._records, records), (self._hints, batch.hints), (self._meta, meta))
        if gone := self._look():
            raise OSError(gone)
        if not any(table for _, table in tables):
            return
        batch.written = 0
        with self._env.begin(write=True) as txn:
            for database, table in tables:
                if not table:
                    continue
                puts = [(k, v) for k, v in table.items() if v is not None]
                if puts:
                    batch.written += sum(len(key) + len(value) for key, value in puts)
                    # Sorted, neighbours share a page while it is still in the processor's cache.
                    puts.sort()
                    txn.cursor(database).putmulti(puts)
                if len(puts) < len(table):
                    for key, value in table.items():
                        if value is None:
                            txn.delete(key, db=database)
        self.synced_commits = self._env.info()["last_txnid"]

    # --- reading (`cluster.effects.Records`) ---------------------------------------------------

    def load(self, partition: int, key: bytes) -> Record | None:
        kept = self._kept.get((partition, key))
        if kept is not None:
            return kept
        place = record_key(partition, key)
        row = self._unwritten(place)
        if row is NOT_QUEUED:
            blob = self._get(place)
            row = None if blob is None else read_record(blob)
            if blob is not None and row is None:
                self._found_rot(partition, [place])
            self._seen = (partition, key, place, blob is not None)
        else:
            self._seen = (partition, key, place, row is not None)
        if row is None:
            return None
        self._keep((partition, key), row.record)
        return row.record

    def scan(self, partition: int, after: bytes, bytes_max: int) -> list[tuple[bytes, Record]]:
        """Records of a partition that follow `after` in hash order, about `bytes_max` of them."""
        return self.leaf(partition, 0, 1, after, bytes_max)

    def leaf(
        self, partition: int, leaf: int, leaves: int, after: bytes, bytes_max: int
    ) -> list[tuple[bytes, Record]]:
        """The same for the keys of one leaf of a hash tree: one range of hashes."""
        prefix = partition.to_bytes(2, "big")
        first, end = leaf_range(leaf, leaves)
        try:
            return self._page(prefix + first, prefix + end, partition, after, bytes_max)
        except lmdb.Error:
            # A damaged page ends the scan: what lies beyond is not there, until it is written again.
            self._found_rot(partition, [prefix + first])
            return []

    def _page(
        self, first: bytes, end: bytes, partition: int, after: bytes, bytes_max: int
    ) -> list[tuple[bytes, Record]]:
        begin = max(first, record_key(partition, after)) if after else first
        unwritten = self._queued.records
        if self._committing is not None:
            unwritten = {**self._committing.records, **unwritten}
        found: list[tuple[bytes, Record]] = []
        rotten: list[bytes] = []
        size = 0
        queued = iter(sorted(place for place in unwritten if begin < place < end))
        ahead = next(queued, None)
        with self._env.begin() as txn, txn.cursor(self._records) as cursor:
            more = cursor.set_range(begin)
            if more and cursor.key() == begin:
                more = cursor.next()
            while size < bytes_max:
                place = cursor.key() if more else b""
                stored = b"" < place < end
                if ahead is not None and (not stored or ahead <= place):
                    row = unwritten[ahead]
                    cost = 0 if row is None else len(encode(row))
                    more = cursor.next() if stored and ahead == place else more
                    ahead = next(queued, None)
                elif stored:
                    blob = cursor.value()
                    row, cost = read_record(blob), len(blob)
                    if row is None:
                        rotten.append(place)
                    more = cursor.next()
                else:
                    break
                if (
                    row is not None and row.key
                ):  # an empty key would begin the next page at the first
                    found.append((row.key, row.record))
                    size += cost
        if rotten:
            self._found_rot(partition, rotten)
        return found

    def _get(self, place: bytes) -> bytes | None:
        try:
            if self._reader is None:
                self._reader = self._env.begin(self._records)
            row: Any = self._reader.get(place)  # no memoryview, because none was asked for
            return row
        except lmdb.Error:
            self._end_reading()  # it reads nothing more after an error
            return b""  # the page it lies on is damaged: so is the row

    def _end_reading(self) -> None:
        """The next read sees what is on disk by then."""
        if self._reader is not None:
            self._reader.abort()
            self._reader = None

    def _found_rot(self, partition: int, places: list[bytes]) -> None:
        self._kept.clear()  # or what others send to replace it would seem to be here
        fresh = [place for place in places if place not in self._rotten]
        if fresh and len(self._rotten) < ROTTEN_MAX:
            self._rotten.update(fresh)
            self._rotted("record", partition, len(fresh))

    def keys(self, partition: int) -> int:
        return self._counts.get(partition, 0)

    def hints(self) -> Iterator[tuple[NodeId, int, bytes, int]]:
        """All hints on disk as (target, partition, key, at), read once at boot."""
        try:
            with self._env.begin() as txn, txn.cursor(self._hints) as cursor:
                for blob in cursor.iternext(keys=False):
                    hint = read_hint(blob)
                    if hint is None:
                        self._rotted("hint", -1, 1)
                        continue
                    yield hint.target, hint.partition, hint.key, hint.at
        except lmdb.Error:
            self._rotted("hint", -1, 1)  # a damaged page, and nobody knows what lies beyond

    def meta(self, name: str) -> bytes | None:
        """A blob stored with `PutMeta`, empty if it is damaged, or None."""
        key = meta_key(name)
        for batch in (self._queued, self._committing):
            if batch is not None and key in batch.meta:
                return batch.meta[key]
        try:
            with self._env.begin() as txn:
                stored = txn.get(key, db=self._meta)
        except lmdb.Error:
            return b""
        return None if stored is None else strip_checksum(stored) or b""

    # --- opening -------------------------------------------------------------------------------

    def _open(self) -> lmdb.Environment:
        try:
            on_disk = self._path / "data.mdb"
            used = on_disk.stat().st_size if on_disk.exists() else 0
            env = lmdb.Environment(
                str(self._path),
                map_size=max(MAP_BYTES, used * 2),
                max_dbs=3,
                max_spare_txns=4,
                readahead=False,
            )
            extend_truncated_file(self._path, env)
            self._records = env.open_db(b"records")
            self._hints = env.open_db(b"hints")
            self._meta = env.open_db(b"meta")
        except OSError as error:
            raise classify_os_error(self._path, error) from None
        except lmdb.Error as error:
            raise _classify_lmdb_error(self._path, error) from None
        return env

    def _count(self, partitions: int) -> dict[int, int]:
        counts = dict.fromkeys(range(partitions), 0)
        try:
            with self._env.begin() as txn, txn.cursor(self._records) as cursor:
                for place in cursor.iternext(values=False):
                    partition = int.from_bytes(place[:2], "big")
                    counts[partition] = counts.get(partition, 0) + 1
        except lmdb.Error as error:
            raise _classify_lmdb_error(self._path, error) from None
        return counts


_UNSEEN: Final = (-1, b"", b"", False)
