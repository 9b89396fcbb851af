"""The origins of a `failover` node's data, which keep an empty disk from replacing other disks.

A follower replaces its data with the master's, so a master that started empty would erase every
key. The number of keys can't identify such a master, because it accepts writes of its own. Each
node therefore stores where its data comes from:

- A node that becomes master without a complete copy creates an *origin*.
- A follower inherits the master's origins when it has copied all of the master's data.
- A follower with an origin that the master lacks keeps its data. The master first reads that data
  and merges it (`OriginMerge`), and so acquires the origin. The master therefore reads one follower
  for each origin that it lacks.
- The other followers then copy the merged data. Such a follower reports the typed updates that it loses
  because the merged follower had missed them. It also reports a typed value that was overwritten or
  deleted while it was down, because it can't determine whether that write had seen the value
  (`cluster.node.masters.lost_writes`).

Two masters with the same origins are not merged. One of them discards its writes, which is the
loss that this architecture demonstrates.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS
from cluster.node.masters.copying import FullSyncReader, PartitionRecords
from cluster.node.masters.discarded_keys import DiscardedKeys
from cluster.node.masters.origin_values import OriginRecord, import_record, merge_records
from cluster.node.masters.replication import (
    MasterWrites,
    WriteStamp,
    with_write_stamp,
    write_stamp_of,
)
from cluster.protocol.effects import DiskWrite, PutMeta, PutRecord, Records
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import ORIGINS_MAX, CopyPage, DataOrigin, Origins
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.versions import Record, Versions
from cluster.util.undecodable import decode_or_none
from cluster.values.losses import DiskId
from cluster.values.members import NOBODY, NodeId

_ORIGINS_KEY: Final = "origins"
"""Metadata key of the encoded `_SavedOrigins`."""
EARLIER_RELEASE: Final[Origins] = ((0, NOBODY),)
"""The origins of data from a release that doesn't track them."""


class _SavedOrigins(Struct, frozen=True, array_like=True):
    """The state that a node stores about its data."""

    complete: Origins = ()
    """The origins of which this disk has had a complete copy."""
    copying: Origins = ()
    """The origins of the master that this node has started to copy."""
    lacks_data: bool = True
    """Whether this disk started empty, and hasn't received the cluster's data since."""
    lost_disk: DiskId | None = None
    """This node's earlier disk, while the node lacks the data that the disk had."""


class DataOrigins:
    """One node's stored knowledge of where its data comes from."""

    def __init__(self, out: Outbox, records: Records) -> None:
        self._out = out
        self._records = records
        self._saved = _SavedOrigins()

    def boot(self) -> None:
        saved = decode_or_none(self._records.meta(_ORIGINS_KEY), _SavedOrigins)
        if saved is not None:
            self._saved = saved
        elif self.has_keys():
            self._save(_SavedOrigins(complete=EARLIER_RELEASE, lacks_data=False))
        else:
            self._save(_SavedOrigins())

    @property
    def complete(self) -> Origins:
        """The origins of which this node has a complete copy."""
        return self._saved.complete

    @property
    def lost_disk(self) -> DiskId | None:
        """This node's earlier disk, while the node lacks the data that the disk had."""
        return self._saved.lost_disk

    @property
    def is_copying_merged_data(self) -> bool:
        """Whether this node is copying a master that has merged data of another origin."""
        saved = self._saved
        return bool(saved.complete) and not set(saved.copying).issubset(saved.complete)

    def try_record_lost_disk(self, disk: DiskId) -> bool:
        """Record that this node had an earlier disk. Return False if that changes nothing."""
        if not self._saved.lacks_data or self._saved.lost_disk is not None:
            return False
        self._save(replace(self._saved, lost_disk=disk))
        return True

    def record_takeover(self) -> None:
        """Record that this node serves its own data from now on."""
        saved = self._saved
        if saved.lost_disk is not None:  # The caller has recorded the loss.
            saved = replace(saved, lacks_data=False, lost_disk=None)
        self._save_if_changed(self._with_own_origin(saved))

    def try_begin_copy(self, master_origins: Origins) -> bool:
        """Record the start of a copy. Return False if the master must merge this node's data first."""
        saved = self._saved
        if not self.has_keys():
            self._save_if_changed(replace(saved, complete=(), copying=master_origins))
            return True
        is_covered = {*saved.complete, *saved.copying}.issubset(master_origins)
        if is_covered or len(master_origins) >= ORIGINS_MAX:
            self._save_if_changed(replace(saved, copying=master_origins))
            return True
        self._save_if_changed(self._with_own_origin(saved))
        return False

    def finish_copy(self) -> None:
        """Record that this node has all data of its master."""
        origins = self._saved.copying or self._saved.complete or EARLIER_RELEASE
        self._save_if_changed(_SavedOrigins(complete=origins, lacks_data=False))

    def add_merged(self, origins: Origins) -> None:
        """Record that this node has merged a copy with these origins."""
        complete = _bounded({*self._saved.complete, *origins})
        self._save(replace(self._saved, complete=complete, lacks_data=False))

    def _with_own_origin(self, saved: _SavedOrigins) -> _SavedOrigins:
        """Return the state with a new origin if the data is not a complete copy of known origins."""
        if saved.complete and set(saved.copying).issubset(saved.complete):
            return replace(saved, copying=())
        own: DataOrigin = self._out.now // MS, NOBODY if saved.complete else self._out.name
        return replace(saved, complete=_bounded({*saved.complete, own}), copying=())

    def has_keys(self) -> bool:
        return any(map(self._records.keys, range(self._out.config.ring.partitions)))

    def _save_if_changed(self, saved: _SavedOrigins) -> None:
        if saved != self._saved:
            self._save(saved)

    def _save(self, saved: _SavedOrigins) -> None:
        self._saved = saved
        self._persist()

    def _persist(self) -> None:
        """Store the state ahead of any later key, which would otherwise appear to have another origin."""
        write = PutMeta(_ORIGINS_KEY, msgspec.msgpack.encode(self._saved))
        self._out.persist_or_repeat((write,), self._persist)


def _bounded(origins: set[DataOrigin]) -> Origins:
    return tuple(sorted(origins)[-ORIGINS_MAX:])


class OriginMerge:
    """A master's merge of the data of one follower that has other origins.

    `cluster.node.masters.origin_values` merges each key. The merged records get sequence numbers without
    being sent, so every follower detects a gap and copies them.
    """

    def __init__(
        self,
        out: Outbox,
        members: Membership,
        records: Records,
        writes: MasterWrites,
        discarded: DiscardedKeys,
        *,
        own_origins: Origins,
        follower: NodeId,
        follower_origins: Origins,
        request_id: int,
        on_committed: Callable[[Iterable[DiskWrite]], None],
        on_finished: Callable[[OriginMerge], None],
    ) -> None:
        self._out = out
        self._records = records
        self._writes = writes
        self._on_committed = on_committed
        self._on_finished = on_finished
        self._discarded = discarded
        self._own_origins = own_origins
        self.follower = follower
        self.follower_origins = follower_origins
        self.has_failed = False
        """Whether the disk rejected some of the merged records."""
        self._reader = FullSyncReader(
            out, members, follower, writes.term, request_id, self._merge_partition
        )
        self._reader.request_page()

    def retry_timed_out_page(self) -> None:
        self._reader.retry_timed_out_page()

    def on_page(self, page: CopyPage, sender: NodeId) -> None:
        if sender == self.follower:
            self._reader.on_page(page)

    def _merge_partition(self, partition: int, copy: PartitionRecords, _seq: int) -> None:
        writes: list[DiskWrite] = []
        discarded_keys = 0
        for key, versions in copy.items():
            theirs = OriginRecord(versions, self.follower_origins)
            own = self._records.load(partition, key)
            if own is None:
                merged = import_record(theirs)
            else:
                merged = merge_records(OriginRecord(own.versions, self._own_origins), theirs)
                if not _needs_new_version(merged.versions, own.versions, versions):
                    continue
            discarded_keys += merged.discards_writes
            self._writes.seq += 1
            stamp = WriteStamp(self._writes.term, self._writes.seq, self._out.name)
            record = Record(with_write_stamp(stamp, merged.versions))
            writes.append(PutRecord(partition, key, record))
        if discarded_keys:
            writes.append(self._discarded.increase(discarded_keys))
        is_last = self._reader.is_done

        def on_stored(error: str) -> None:
            self.has_failed = self.has_failed or bool(error)
            if not error:
                self._on_committed(writes)
            if is_last:
                self._on_finished(self)

        self._out.persist(tuple(writes), on_stored)


def _needs_new_version(merged: Versions, own: Versions, theirs: Versions) -> bool:
    if merged != own:
        return True
    # A wiped master reuses its terms, and a follower of release 0.5 takes equal stamps for equal values.
    return own.siblings != theirs.siblings and write_stamp_of(own) == write_stamp_of(theirs)
