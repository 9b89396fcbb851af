"""The recovery of a newly elected master in the `majority` architecture."""

from __future__ import annotations

from cluster.node.masters.copying import (
    FullSyncReader,
    PartitionRecords,
    scan_partition,
    without_keys,
)
from cluster.node.masters.replication import (
    LastWriteSeq,
    WriteStamp,
    with_write_stamp,
    write_stamp_of,
)
from cluster.node.masters.version_receipts import link_to_original_version
from cluster.protocol.effects import PutRecord, Records
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import CopyPage
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.versions import EMPTY, Record, with_receipts
from cluster.protocol.store.policy import NO_KEYS, KeyPositions
from cluster.values.master_history import WriteHistory
from cluster.values.members import MemberState, NodeId


class Recovery:
    """The recovery phase in which a new master reads a majority's data before it serves requests.

    An acknowledged write is on a majority of disks, so every majority includes at least one copy of
    it. The new master reads the data of the nodes that voted for it, which no longer accept writes
    from older terms, and takes the latest write of each key.

    If fewer than a majority have that write, it may not have been acknowledged, so the master
    writes it again in the new term (phase 2 of Paxos, Lamport 2001, section 2.2). Clients still see
    the write's original version. The master serves these keys once a majority has the writes.
    Recovery keeps every copy in memory, so its cost grows with the size of the store.

    A copy with a corrupt record doesn't count for that key. If too few copies remain, the key is
    *blocked*, and the recovery leaves it alone.
    """

    def __init__(
        self,
        out: Outbox,
        members: Membership,
        records: Records,
        term: int,
        quorum_size: int,
        *,
        count_own_replica: bool,
        wait_for_all: bool = False,
        own_unreadable: KeyPositions = NO_KEYS,
    ) -> None:
        self._out = out
        self._members = members
        self._records = records
        self._term = term
        self._needed = quorum_size
        """Number of copies to read. A write that is in this many copies doesn't need to be
        rewritten.
        """
        self._own_counts = count_own_replica
        """Whether this node's own disk counts as a copy. A new disk doesn't, because it lacks
        earlier writes.
        """
        self._wait_for_all = wait_for_all
        """Whether to wait for every voter that was queried and is still reachable."""
        self._own_unreadable = own_unreadable
        self._readers: dict[NodeId, FullSyncReader] = {}
        self._copies: dict[NodeId, dict[int, PartitionRecords]] = {}
        self._own: list[PartitionRecords] = []
        self._histories: dict[NodeId, WriteHistory] = {}
        self.began = out.now

    def fetch_voter_data(self, voter: NodeId) -> None:
        """Start reading a voter's copy of the data."""
        copy = self._copies.setdefault(voter, {})

        def on_partition(partition: int, rows: PartitionRecords, _seq: int) -> None:
            copy[partition] = rows

        reader = FullSyncReader(
            self._out, self._members, voter, self._term, self._term, on_partition
        )
        self._readers[voter] = reader
        reader.request_page()

    def retry_timed_out_pages(self) -> None:
        """Request again any page that has timed out."""
        for reader in self._readers.values():
            reader.retry_timed_out_page()

    def on_page(self, page: CopyPage, sender: NodeId) -> None:
        reader = self._readers.get(sender)
        if reader is not None:
            reader.on_page(page)
            if page.history is not None:
                self._histories[sender] = page.history

    @property
    def is_complete(self) -> bool:
        done = sum(reader.is_done for reader in self._readers.values())
        if done + self._own_counts < self._needed:
            return False
        if not self._wait_for_all and not self.blocked_keys():
            return True
        return all(
            reader.is_done or name not in self._members.peers(MemberState.SUSPECT)
            for name, reader in self._readers.items()
        )

    def voters_read(self) -> set[NodeId]:
        """Return the other voters whose copies have been read completely."""
        return {name for name, reader in self._readers.items() if reader.is_done}

    def blocked_keys(self) -> KeyPositions:
        """Return the keys that are readable in too few copies to determine their latest write."""
        copies = [reader.unreadable for reader in self._readers.values() if reader.is_done]
        if self._own_counts:
            copies.append(self._own_unreadable)
        return frozenset(
            key
            for key in NO_KEYS.union(*copies)
            if sum(key not in unreadable for unreadable in copies) < self._needed
        )

    def read_local_records(self) -> None:
        """Read this node's copy of the data.

        Call `recovered_records` during a later input, because corruption is reported only after the input
        that read it.
        """
        config = self._out.config
        self._own = [
            scan_partition(config, self._records, p) for p in range(config.ring.partitions)
        ]

    def recovered_history(self, own: WriteHistory) -> WriteHistory:
        """Return the history of the recovered data. `own` is the history of this node's copy.

        A node learns a term's history before it stores a record of that term. A record of an unlisted
        term therefore comes from a release that keeps no history.
        """
        history = own
        partitions = list(self._own)
        for voter in self.voters_read():
            history = history.joined(self._histories.get(voter, WriteHistory()))
            partitions += self._copies[voter].values()
        highest: dict[tuple[int, NodeId], int] = {}
        for rows in partitions:
            for term, seq, master in map(write_stamp_of, rows.values()):
                highest[term, master] = max(seq, highest.get((term, master), 0))
        unlisted = [term for term, master in highest if not history.covers(term, 0, master)]
        history = history.joined(WriteHistory(untracked_term=max(unlisted, default=0)))
        for (term, master), seq in highest.items():
            history = history.with_write(term, seq, master)
        return history.with_write(self._term, 0, self._out.name)

    def recovered_records(self) -> tuple[tuple[PutRecord, ...], LastWriteSeq]:
        """Return the result of the recovery as a pair. The first item has the records that this
        node must store. The second is the sequence number of the last record that was written again
        in the new term.
        """
        copies = [self._copies[n] for n, reader in self._readers.items() if reader.is_done]
        writes: list[PutRecord] = []
        blocked = self.blocked_keys()
        seq = 1
        for partition in range(self._out.config.ring.partitions):
            replicas = [self._own[partition], *(copy.get(partition, {}) for copy in copies)]
            replicas = [without_keys(replica, partition, blocked) for replica in replicas]
            for key in sorted({key for replica in replicas for key in replica}):
                candidates = [replica.get(key, EMPTY) for replica in replicas]
                latest = max(candidates, key=write_stamp_of)
                agreed = [v for v in candidates if write_stamp_of(v) == write_stamp_of(latest)]
                for versions in agreed:
                    if versions.receipts != latest.receipts:  # A repeat changes only receipts.
                        latest = with_receipts(latest, versions.receipts)
                if len(agreed) < self._needed:
                    seq += 1
                    stamp = WriteStamp(self._term, seq, self._out.name)
                    rewritten = with_write_stamp(stamp, latest)
                    rewritten = link_to_original_version(rewritten, latest, self._out.now)
                    writes.append(PutRecord(partition, key, Record(rewritten)))
                elif candidates[0] is not latest:
                    writes.append(PutRecord(partition, key, Record(latest)))
        return tuple(writes), seq
