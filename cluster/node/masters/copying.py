"""Full copies of another node's data, for followers and for the recovery of a new master."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial

from cluster.config import ArchitectureConfig, Config
from cluster.facts.node import WritesDiscarded
from cluster.node.masters.replication import WriteStamp, has_write_stamp, write_stamp_of
from cluster.protocol.effects import DiskWrite, DropRecord, PutRecord, Records
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import Accept, CopyPage, CopyRequest
from cluster.protocol.outbox import OnPersisted, Outbox
from cluster.protocol.records.versions import Record, Versions, scan_position, with_receipts
from cluster.protocol.store.policy import NO_KEYS, KeyPositions
from cluster.protocol.store.ring import partition_of
from cluster.values.members import NOBODY, NodeId

PartitionRecords = dict[bytes, Versions]


def key_is_in_partition(config: Config, partition: int, key: bytes) -> bool:
    """Return whether the key has a valid length and belongs to the partition."""
    if not 0 < len(key) <= config.data.key_bytes_max:
        return False
    return partition_of(key, config.ring.partitions) == partition


def read_sync_page(
    config: Config, records: Records, request: CopyRequest, write_seq: int
) -> CopyPage | None:
    """Return the requested page of this node's records, or None if the partition doesn't exist."""
    if request.partition >= config.ring.partitions:
        return None
    size = config.architecture.survey_bytes
    rows = records.scan(request.partition, request.after, size)
    last = not rows or not records.scan(request.partition, rows[-1][0], 1)
    page = tuple((key, record.versions) for key, record in rows)
    return CopyPage(request.number, request.partition, page, last, write_seq)


def without_keys(copy: PartitionRecords, partition: int, keys: KeyPositions) -> PartitionRecords:
    """Return the records of a partition, except for those of `keys`."""
    if not keys:
        return copy
    return {key: v for key, v in copy.items() if (partition, scan_position(key)) not in keys}


def scan_partition(config: Config, records: Records, partition: int) -> PartitionRecords:
    """Return all of this node's records in a partition, in scan order."""
    copy: PartitionRecords = {}
    after = b""
    while rows := records.scan(partition, after, config.architecture.survey_bytes):
        copy.update((key, record.versions) for key, record in rows)
        after = rows[-1][0]
    return copy


class FullSyncReader:
    """A reader that fetches all of another node's records, one page at a time."""

    def __init__(
        self,
        out: Outbox,
        members: Membership,
        source: NodeId,
        term: int,
        request_id: int,
        on_partition: Callable[[int, PartitionRecords, int], None],
    ) -> None:
        self._out = out
        self._config: ArchitectureConfig = out.config.architecture
        self._members = members
        self.holder = source
        self.number = request_id
        self._term = term
        self._on_partition = on_partition
        """Callback for each complete partition. It receives the partition, its records and the last
        page's `seq`.
        """
        self.partition = 0
        self._after = b""
        self._copy: PartitionRecords = {}
        self._requested_at = 0
        self.unreadable = NO_KEYS
        """The keys whose latest write the source can't determine."""

    @property
    def is_done(self) -> bool:
        return self.partition >= self._out.config.ring.partitions

    def request_page(self) -> None:
        self._requested_at = self._out.now
        if self.holder in self._members.records:
            body = CopyRequest(self.number, self._term, self.partition, self._after)
            self._members.send(self.holder, body)

    def retry_timed_out_page(self) -> None:
        """Request the current page again if it has timed out."""
        waited_us = self._out.now - self._requested_at
        if not self.is_done and waited_us >= self._config.survey_timeout_us:
            self.request_page()

    def on_page(self, page: CopyPage) -> None:
        if page.number != self.number or page.partition != self.partition or self.is_done:
            return
        if not page.last and page.records and page.records[-1][0] in self._copy:
            return  # The page responds to a repeated request. Continuing it too would double the load.
        self.unreadable |= {(page.partition, position) for position in page.unreadable}
        self._copy.update(
            (key, versions)
            for key, versions in page.records
            if key_is_in_partition(self._out.config, page.partition, key)
            and has_write_stamp(versions)
        )
        if not page.last and page.records:
            self._after = page.records[-1][0]
            self.request_page()
            return
        copy, self._copy, self._after = self._copy, {}, b""
        self.partition += 1
        self._on_partition(page.partition, copy, page.seq)
        if not self.is_done:
            self.request_page()


class FollowerReplica:
    """A follower's copy of the master's data.

    A follower copies all data when it misses a write or changes master. Each partition is replaced
    as a whole. Records that the master lacks are discarded, even if this node acknowledged them as
    an earlier master. Merging them would hide the data loss that `failover` is meant to
    demonstrate.
    """

    def __init__(
        self, out: Outbox, members: Membership, records: Records, *, report_discards: bool
    ) -> None:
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
        self._reader: FullSyncReader | None = None
        self._retry_at: int | None = None
        """Time at which to copy again because the disk has rejected a write, or None."""
        self.blocked = NO_KEYS
        """The keys that the master couldn't recover. The copy leaves their local records alone."""
        self._discarded = 0
        self._keys_losing_writes = 0
        """Number of keys that lose writes in the copy of the current partition."""
        self._report_discards = report_discards
        """Whether a master acknowledges writes without followers. If so, discarded writes are
        reported.
        """
        self.count_discarded: Callable[[int], tuple[DiskWrite, ...]] = lambda _keys: ()
        """Callback that receives the number of keys that lose writes of any master in a partition.
        It returns the disk writes to store with the partition.
        """
        self.on_committed: Callable[[tuple[DiskWrite, ...]], None] = lambda _writes: None
        """Callback that receives the disk writes that have become durable."""
        self.loses_writes: Callable[[Versions, Versions | None], bool] = lambda _own, _kept: False
        """Callback that returns whether a local record loses writes to the master's record."""
        self.are_terms_ordered = True
        """Whether the master's term is at least as high as the term of every local record."""
        self.on_copied: Callable[[], None] = lambda: None
        """Callback for when a full copy is on disk."""

    def follow_master(self, master: NodeId, term: int) -> None:
        self.master, self.term = master, term
        self._start_full_sync()

    def stop_following(self) -> None:
        """Stop following the master."""
        self._report_discarded()
        self.master, self._reader, self._received_seq, self.durable = NOBODY, None, -1, 0

    def restart_full_sync(self) -> None:
        """Copy all data from the master again, because the local copy may be incomplete."""
        if self.master:
            self._start_full_sync()

    def _start_full_sync(self) -> None:
        self._report_discarded()
        self._received_seq, self.durable = -1, 0
        self._retry_at = None
        self._number += 1
        on_partition = partial(self._replace_partition, self._number)
        self._reader = FullSyncReader(
            self._out, self._members, self.master, self.term, self._number, on_partition
        )
        self._reader.request_page()

    def on_heartbeat(self, master_write_seq: int) -> None:
        """Handle a heartbeat from the master. `master_write_seq` is the master's number of writes. If this node
        has received fewer writes, it copies all data again.
        """
        is_retry_due = self._retry_at is not None and self._out.now >= self._retry_at
        if self._reader is not None:
            self._reader.retry_timed_out_page()
        elif self._received_seq < master_write_seq or is_retry_due:
            self._start_full_sync()

    def _on_write_rejected(self) -> None:
        """Mark the copy as incomplete, and schedule another one.

        The current copy continues, because later partitions might have deletes that free space. The
        next copy waits, because each rejected commit also fails the deletes that are queued with it.
        """
        self.durable = 0
        if self._retry_at is None:
            self._retry_at = self._out.now + self._out.config.architecture.survey_timeout_us

    def store_replicated_write(
        self, body: Accept, extra_writes: tuple[DiskWrite, ...], callback: OnPersisted
    ) -> None:
        """Store a write that the master has replicated to this node, and then call
        `callback`. `extra_writes` has additional disk writes to store at the same time.
        """
        is_valid_key = key_is_in_partition(self._out.config, body.partition, body.key)
        if not is_valid_key or not has_write_stamp(body.versions):
            return  # An invalid write gets no response.
        existing = self._records.load(body.partition, body.key)
        writes = extra_writes
        if existing is None or self._is_replaced_by(existing.versions, body.versions):
            writes = (PutRecord(body.partition, body.key, Record(body.versions)), *extra_writes)
            if existing is not None and self._loses_writes_before_copy(existing.versions, body):
                self._discarded += write_stamp_of(existing.versions).master == self._out.name
                writes += self.count_discarded(1)
        elif write_stamp_of(existing.versions) == write_stamp_of(body.versions):
            repeated = with_receipts(existing.versions, body.versions.receipts)
            writes = (PutRecord(body.partition, body.key, Record(repeated)), *extra_writes)
        if self._received_seq >= 0 and body.seq > self._received_seq:
            if body.seq > self._received_seq + 1:
                self._start_full_sync()
            else:
                self._received_seq = body.seq
        number, received_seq = self._number, self._received_seq

        def on_stored(error: str) -> None:
            if not error:
                self.on_committed(writes)
            if error and number == self._number:
                self._on_write_rejected()
            elif number == self._number and self.durable:  # The full copy is already on disk.
                self.durable = max(self.durable, received_seq)
            callback(error)

        self._out.persist(writes, on_stored)

    def _is_replaced_by(self, local: Versions, replicated: Versions) -> bool:
        stamp = write_stamp_of(local)
        if self.are_terms_ordered or self._is_current(stamp):
            return stamp < write_stamp_of(replicated)
        return local.siblings != replicated.siblings

    def _loses_writes_before_copy(self, local: Versions, body: Accept) -> bool:
        """Return whether a replicated write discards writes that the copy hasn't compared yet."""
        is_uncopied = self._reader is not None and body.partition >= self._reader.partition
        if not is_uncopied and self._retry_at is None:
            return False
        return not self._is_of_current_term(local) and self.loses_writes(local, body.versions)

    def awaits(self, page: CopyPage, sender: NodeId) -> bool:
        """Return whether a page belongs to the copy that is in progress."""
        reader = self._reader
        return reader is not None and (sender, page.number) == (reader.holder, reader.number)

    def on_page(self, page: CopyPage, sender: NodeId) -> None:
        if self._reader is not None and self.awaits(page, sender):
            if self._received_seq < 0:
                self._received_seq = page.seq  # The master sends all later writes after this page.
            self._reader.on_page(page)

    def _replace_partition(
        self, sync_id: int, partition: int, master_copy: PartitionRecords, _write_seq: int
    ) -> None:
        """Replace the local records of a partition with the master's records."""
        if sync_id != self._number or self._reader is None:
            return
        self.blocked = self._reader.unreadable
        writes = tuple(self._diff_partition(partition, master_copy))
        keys, self._keys_losing_writes = self._keys_losing_writes, 0
        if keys:
            writes += self.count_discarded(keys)
        last = self._reader.is_done
        if last:
            self._reader = None
            self._report_discarded()
        received_seq = self._received_seq

        def on_stored(error: str) -> None:
            if not error:
                self.on_committed(writes)
            if sync_id != self._number:
                return
            if error:
                self._on_write_rejected()
            elif last and self._retry_at is None:
                self.durable = max(self.durable, received_seq)
                self.on_copied()

        self._out.persist(writes, on_stored)

    def _report_discarded(self) -> None:
        """Report the writes that the copy has discarded. An interrupted copy must report them too,
        because the next copy no longer finds them.
        """
        if self._discarded and self._report_discards:
            self._out.emit(WritesDiscarded(self._discarded, self.master))
        self._discarded = 0

    def _diff_partition(self, partition: int, master_copy: PartitionRecords) -> Iterator[DiskWrite]:
        local_copy = scan_partition(self._out.config, self._records, partition)
        local_copy = without_keys(local_copy, partition, self.blocked)
        master_copy = without_keys(master_copy, partition, self.blocked)
        for key, local_versions in local_copy.items():
            local_stamp = write_stamp_of(local_versions)
            master_stamp = write_stamp_of(master_copy[key]) if key in master_copy else None
            if key in master_copy and master_copy[key].siblings == local_versions.siblings:
                master_copy[key] = with_receipts(local_versions, master_copy[key].receipts)
                if master_copy[key] == local_versions:
                    del master_copy[key]
            elif self._is_of_current_term(local_versions) and (
                master_stamp is None or master_stamp < local_stamp
            ):
                master_copy.pop(key, None)  # The key was written while the copy was in flight.
            else:
                loses_writes = self.loses_writes(local_versions, master_copy.get(key))
                self._discarded += loses_writes and local_stamp.master == self._out.name
                self._keys_losing_writes += loses_writes
                if master_stamp is None:
                    yield DropRecord(partition, key)
        for key, versions in master_copy.items():
            yield PutRecord(partition, key, Record(versions))

    def _is_of_current_term(self, versions: Versions) -> bool:
        return self._is_current(write_stamp_of(versions))

    def _is_current(self, stamp: WriteStamp) -> bool:
        return (stamp.term, stamp.master) == (self.term, self.master)
