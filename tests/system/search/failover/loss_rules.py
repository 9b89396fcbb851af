"""The rules for the count of discarded writes, which are checked whenever a disk replaces records."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

from cluster.node.masters.corrupt_records import _ACCEPTED_KEY
from cluster.node.masters.discarded_keys import _DISCARDED_KEY
from cluster.node.masters.replication import WriteStamp, write_stamp_of
from cluster.protocol.effects import DiskWrite, DropRecord, Persist, PutMeta, PutRecord
from cluster.protocol.messages import Heartbeat, Origins
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import EMPTY, Sibling, Versions
from cluster.sim.disk import Disk
from cluster.sim.hosts import Host
from cluster.values.members import NodeId
from tests.system.search.failover.clients import writes_in
from tests.system.search.failover.exposure import Exposure
from tests.system.search.failover.lineage import AppliedWrite, NewRecord, replaces_whole_value
from tests.system.search.failover.master_rules import only_grows
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.failover.history import FailoverHistory


def durable_count(disk: Disk) -> int:
    """Return the number of keys with discarded writes that a disk has stored."""
    return int(disk.durable.metas.get(_DISCARDED_KEY, 0))


class LossRules:
    """Checks that each batch of disk writes counts exactly the keys that lose writes in it."""

    def __init__(self, history: FailoverHistory) -> None:
        self._history, self._lineage = history, history.lineage
        self._require = history.require
        self._records: dict[Disk, dict[bytes, Versions]] = defaultdict(dict)
        """The durable records of each disk before the current batch."""
        self._counts: dict[Disk, int] = defaultdict(int)
        self._lossy_merges: set[tuple[Disk, bytes, Sibling]] = set()
        """The records in which a merge on a disk has dropped updates of a typed value."""
        self._counted_in_merges: set[AppliedWrite] = set()
        """The later writes that a merge has discarded and counted."""
        self._created: set[tuple[Disk, bytes, Sibling]] = set()
        """The records that each disk's node has created as master, and that aren't durable yet."""
        self._committed: set[tuple[bytes, WriteStamp]] = set()
        """The records that have become durable on the master that created them."""
        self._announced: dict[str, Origins] = {}
        """The origins in the latest heartbeat of each node."""
        self._origins: dict[tuple[bytes, Sibling], Origins] = {}
        """The origins of the master that created each record."""
        self._senders: dict[tuple[Disk, bytes, Sibling], set[str]] = defaultdict(set)
        """The masters from which each disk has received a record."""
        world = history.world
        self._exposure = Exposure(world)
        world.on_durable.append(self._on_durable)
        world.on_effect[PutRecord].append(self._on_record)
        world.on_effect[DropRecord].append(self._check_drop)
        world.on_send[Heartbeat].append(self._on_heartbeat)
        self._lineage.on_new_record.append(self._on_new_record)

    def _on_heartbeat(self, step: Step, _to: NodeId, heartbeat: Heartbeat) -> None:
        self._announced[step.name] = heartbeat.origins

    def _on_record(self, step: Step, write: PutRecord) -> None:
        """Handle a copied record. It can be a former master's own, whose first commit has failed."""
        if not step.host.node.policy.rule().leads:
            record = step.host.disk, write.key, write.record.versions.siblings[0]
            self._created.discard(record)
            self._senders[record].add(step.sender)

    def _on_new_record(self, record: NewRecord) -> None:
        key, versions = record.key, record.versions
        self._created.add((record.step.host.disk, key, versions.siblings[0]))
        self._origins[key, versions.siblings[0]] = record.step.host.node.policy._origins.complete
        if record.merged is None:
            return
        sources = [each for each in (record.own, record.merged) if each.siblings]
        if any(
            _has_meta(e.writes, _DISCARDED_KEY) for e in record.step.effects if type(e) is Persist
        ):
            kept_at = versions.siblings[0].written_at
            writes = self._lineage.ancestry(key, versions).writes
            self._counted_in_merges.update(each for each in writes if each.written_at > kept_at)
        if all(map(replaces_whole_value, sources)):
            self._check_later_write_remains(record, sources)
            return
        if any(self._lineage.ancestry(key, each).replaced_at for each in sources):
            return  # A deletion in one origin can remove updates that both origins have.
        if any(map(self._was_rejected, self._lineage.ancestry(key, versions).writes)):
            return  # The master's next update has taken the place of the rejected one.
        own, other = (self._lineage.ancestry(key, each) for each in (record.own, record.merged))
        if own.writes <= other.writes:
            sources = [record.merged]  # An earlier merge has counted what it lacks of these writes.
        kept = writes_in(versions).keys()
        if any(only_grows(each) and writes_in(each).keys() - kept for each in sources):
            self._lossy_merges.add((record.step.host.disk, key, versions.siblings[0]))

    def _was_rejected(self, write: AppliedWrite) -> bool:
        """Return whether the master's own disk rejected a write, even if it was copied there later."""
        has_rejected = self._history.world.hosts[write.stamp.master].disk.has_rejected
        return has_rejected and (write.key, write.stamp) not in self._committed

    def _check_later_write_remains(self, record: NewRecord, sources: list[Versions]) -> None:
        if len({type_and_value(each) is None for each in sources}) > 1:
            return  # An `lww` value remains, even if the other write is later.
        writes = [each.siblings[0] for each in sources]
        self._require(
            record.versions.siblings[0].written_at == max(write.written_at for write in writes),
            "merge-keeps-earlier-write",
            f"{record.step.name} keeps the earlier write to {record.key.decode()}",
        )

    def _on_durable(self, host: Host, writes: tuple[DiskWrite, ...]) -> None:
        disk = host.disk
        certain: list[bytes] = []
        possible: list[bytes] = []
        for write in writes:
            if type(write) is PutRecord or type(write) is DropRecord:
                new = write.record.versions if type(write) is PutRecord else EMPTY
                old = self._records[disk].get(write.key, EMPTY)
                lost = self._replace_record(host, write.key, new)
                if lost:
                    possible.append(write.key)
                is_rejected = self._history.masters.was_rejected_by_its_master(write.key, old)
                if not is_rejected and self._must_count(host, write.key, old, new, lost):
                    certain.append(write.key)
        count = durable_count(disk)
        counted, self._counts[disk] = count - self._counts[disk], count
        if self._is_acceptance(host, writes):
            return
        self._require(
            counted >= len(certain),
            "loss-not-counted",
            f"{host.name} counts {counted} keys, but discards acknowledged writes of {certain}",
        )
        # The manual permits false alarms after a merge, and a corrupt record can't be compared.
        is_exact = not self._lineage.has_merged and not _has_meta(writes, _ACCEPTED_KEY)
        self._require(
            counted <= len(possible) or not is_exact,
            "false-loss-counted",
            f"{host.name} counts {counted} keys, but discards writes only of {possible}",
        )

    def _replace_record(self, host: Host, key: bytes, new: Versions) -> list[AppliedWrite]:
        """Note that a record has become durable, and return the writes that the disk loses."""
        records = self._records[host.disk]
        old, records[key] = records.get(key, EMPTY), new
        if old.siblings == new.siblings:
            return []
        if new.siblings and (host.disk, key, new.siblings[0]) in self._created:
            self._created.remove((host.disk, key, new.siblings[0]))
            self._committed.add((key, write_stamp_of(new)))
            return []
        self._history.masters.on_record_copied(host, key, new)
        if old.siblings and new.siblings and _is_same_write(old.siblings[0], new.siblings[0]):
            return []
        kept, writes = self._lineage.ancestry(key, new), self._lineage.ancestry(key, old).writes
        return kept.lacks(writes) if _is_lww(old) else sorted(writes - kept.writes)

    def _must_count(
        self, host: Host, key: bytes, old: Versions, new: Versions, lost: list[AppliedWrite]
    ) -> bool:
        if self._history.was_corrupted(host, key) or key in self._lineage.restarted_keys:
            return False
        if new.siblings and (host.disk, key, new.siblings[0]) in self._lossy_merges:
            self._lossy_merges.remove((host.disk, key, new.siblings[0]))
            return True
        # A deletion in the same microsecond as the replacing write might have preceded that write.
        kept = self._lineage.ancestry(key, new)
        later = kept.lacks(frozenset(lost))
        certain = {w for w in later if not (w.is_deletion and w.written_at == kept.replaced_at)}
        if lost and self._was_overwritten_unseen(host, key, old, new):
            certain.update(w for w in lost if w.stamp == write_stamp_of(old))
        uncounted = {w for w in certain if not self._was_rejected(w)} - self._counted_in_merges
        return not self._history.masters.acknowledged.isdisjoint(uncounted)

    def _was_overwritten_unseen(self, host: Host, key: bytes, old: Versions, new: Versions) -> bool:
        """Return whether the master knows that it has missed the last write of the old record."""
        if not new.siblings or self._lineage.has_merged:
            return False
        if {each.write for each in old.receipts[-1:]} & {each.write for each in new.receipts}:
            return False  # The client has repeated that write.
        senders = self._senders[host.disk, key, new.siblings[0]]
        return all(self._exposure.has_missed(name, write_stamp_of(old)) for name in senders)

    def _is_acceptance(self, host: Host, writes: tuple[DiskWrite, ...]) -> bool:
        is_reset = _has_meta(writes, _DISCARDED_KEY) and not durable_count(host.disk)
        return is_reset and host.disk in self._history.faults.accepting_disks

    def _check_drop(self, step: Step, drop: DropRecord) -> None:
        master, key = self._history.world.hosts[step.sender], drop.key
        dropped = step.host.disk.latest(drop.partition, key)
        is_same = master.disk.committed(drop.partition, key).siblings == dropped.siblings
        self._require(
            not is_same or not self._history.is_blocked(master, key),
            "good-copy-dropped",
            f"{step.name} drops {key.decode()}, whose record is corrupt on {master.name}",
        )
        self._require(
            set(self._origins[key, dropped.siblings[0]]) & set(self._announced[master.name]),
            "other-origin-erased",
            f"{step.name} drops {key.decode()} for {master.name}, whose data has another origin",
        )


def _is_lww(versions: Versions) -> bool:
    typed = type_and_value(versions)
    return typed is not None and typed[0] == "lww"


def _is_same_write(a: Sibling, b: Sibling) -> bool:
    """Return whether two masters have stored the same value in the same microsecond."""
    return (a.value, a.written_at) == (b.value, b.written_at)


def _has_meta(writes: tuple[DiskWrite, ...], name: str) -> bool:
    return any(type(write) is PutMeta and write.name == name for write in writes)
