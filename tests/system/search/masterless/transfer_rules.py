"""The rules for moving partitions: transfers, and the removal of copies that a node doesn't own."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from cluster.facts.node import (
    DrainEnded,
    DrainProgressed,
    MemberChanged,
    PartitionFilled,
    RingChanged,
    TransferFinished,
    TransfersQueued,
)
from cluster.node.node import Node
from cluster.protocol.effects import DiskWrite, DropRecord, Emit, PutMeta
from cluster.protocol.inputs import Booted, CorruptionFound, PersistRefused
from cluster.protocol.messages import Fetch, FetchPage
from cluster.protocol.records.versions import Versions
from cluster.sim.disk import Disk
from cluster.sim.hosts import Host
from cluster.sim.invariants.base import context_covers
from cluster.values.members import ALIVE, NodeId
from tests.system.search.masterless.disks import has_left
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.masterless.history import MasterlessHistory


@dataclass
class _Partition:
    """What has happened to one partition on one disk."""

    was_ever_complete: bool = False
    is_complete: bool = False
    successors: set[str] = field(default_factory=set)
    """The nodes that have owned the partition ever since this complete copy lost it."""
    sources: dict[str, bool] = field(default_factory=dict)
    """The nodes whose last page the current transfer has received, and whether they were complete."""
    saved_sources: dict[str, bool] = field(default_factory=dict)
    """The sources of the saved progress, while the commit that deletes it is still running."""
    offered: dict[Disk, dict[bytes, Versions]] = field(default_factory=dict)
    """The records that each source had when it sent its first page to this disk."""
    corrupt_keys: set[bytes] = field(default_factory=set)
    """The corrupt records of which the node has learned since its last transfer ended."""


class TransferRules:
    def __init__(self, history: MasterlessHistory) -> None:
        self._history, self._require = history, history.require
        world = self._world = history.world
        self._partitions: dict[Disk, dict[int, _Partition]] = defaultdict(
            lambda: defaultdict(_Partition)
        )
        self._requesting_disks: dict[tuple[str, int], Disk] = {}
        """The disk of the node that has sent each request for a page, by node and number."""
        self.drained_processes: set[Node] = set()
        world.on_input[Booted].append(self._on_boot)
        world.on_effect[PutMeta].append(self._on_meta_written)
        world.on_durable.append(self._on_durable)
        world.on_input[PersistRefused].append(self._on_commit_rejected)
        world.on_input[CorruptionFound].append(self._on_corruption_found)
        world.on_input[FetchPage].append(self._on_page)
        world.on_send[Fetch].append(self._on_fetch)
        world.on_send[FetchPage].append(self._on_page_sent)
        world.on_effect[RingChanged].append(self._on_ring_changed)
        world.on_effect[TransfersQueued].append(self._on_queued)
        world.on_effect[TransferFinished].append(self._on_source_finished)
        world.on_effect[PartitionFilled].append(self._on_filled)
        world.on_effect[DropRecord].append(self._on_drop)
        world.on_effect[DrainProgressed].append(self._on_drain)
        world.on_effect[DrainEnded].append(self._on_drain)  # An empty node reports no progress.

    def is_complete(self, name: str, partition: int, key: bytes | None = None) -> bool:
        """Return whether a node owns a partition, has finished its transfer, and hasn't read a corrupt
        record in it since. During the current input, only the record of `key` counts if it is given,
        because a later message of that input can have found another one.
        """
        disk = self._world.hosts[name].disk
        has_found = partition in disk.found and (key is None or disk.is_corrupt(partition, key))
        return self._partitions[disk][partition].is_complete and not has_found

    def has_asked_live_members(self, step: Step, partition: int) -> bool:
        """Return whether a node's current transfer has received a last page from each live member."""
        sources = self._partitions[step.host.disk][partition].sources
        return sources.keys() >= set(step.host.node.members.peers(ALIVE))

    def count_complete_sources(self, step: Step, partition: int) -> int:
        """Count the complete replicas that a node's latest transfer has received."""
        return sum(self._partitions[step.host.disk][partition].sources.values())

    def on_backup(self, name: str, copy: Disk) -> None:
        for number, partition in self._partitions[self._world.hosts[name].disk].items():
            sources = partition.sources | partition.saved_sources
            self._partitions[copy][number] = _Partition(
                partition.was_ever_complete, sources=sources
            )

    def _on_drain(self, step: Step, _fact: DrainProgressed | DrainEnded) -> None:
        self.drained_processes.add(step.host.node)

    # --- complete replicas ---------------------------------------------------------------------

    def _on_boot(self, step: Step, booted: Booted) -> None:
        node, disk = step.host.node, step.host.disk
        if has_left(step.host):
            self._partitions.pop(disk, None)
        facts = (effect.fact.payload for effect in step.effects if type(effect) is Emit)
        queued = {p for fact in facts if type(fact) is TransfersQueued for p in fact.partitions}
        for number in range(self._history.options.partitions):
            partition = self._partitions[disk][number]
            partition.was_ever_complete |= not booted.seeds
            if not all(disk.is_corrupt(number, key) for key in partition.corrupt_keys):
                partition.was_ever_complete = False  # No read can find the damage again.
            partition.successors = set()
            partition.sources |= partition.saved_sources
            partition.saved_sources = {}
            partition.is_complete = node.placement.owns(number) and number not in queued
            self._require(
                partition.was_ever_complete
                or not partition.is_complete
                or self._history.has_wrong_options(step),
                "incomplete-replica-counts",
                f"{step.name} starts as a complete owner of partition {number}, but never was one, "
                "or has replaced a corrupt record since",
            )

    def _on_corruption_found(self, step: Step, event: CorruptionFound) -> None:
        disk = step.host.disk
        partition = self._partitions[disk][event.partition]
        partition.is_complete = False
        partition.successors = set()
        corrupt = disk.corrupt_partition_key_pairs()
        partition.corrupt_keys.update(key for number, key in corrupt if number == event.partition)

    def _on_ring_changed(self, step: Step, _fact: RingChanged) -> None:
        for number, owners in enumerate(step.host.node.placement.ring.owners):
            partition = self._partitions[step.host.disk][number]
            if step.name in owners:
                partition.successors = set()
            elif partition.is_complete:
                partition.is_complete = False
                partition.successors = set(owners)
            else:
                partition.successors &= set(owners)

    # --- the source of a transfer --------------------------------------------------------------

    def _on_fetch(self, step: Step, _to: NodeId, fetch: Fetch) -> None:
        self._requesting_disks[step.name, fetch.number] = step.host.disk

    def _on_page_sent(self, step: Step, to: NodeId, page: FetchPage) -> None:
        if page.refused:
            return
        fetch, disk = step.cause, step.host.disk
        self._require(
            fetch.digest == step.host.node.placement.ring.digest,
            "page-of-other-ring",
            f"{step.name} sends a page to {to}, which uses another ring",
        )
        own = self._partitions[disk][page.partition]
        was_complete = own.is_complete or to in own.successors
        self._require(
            not page.complete or (was_complete and page.partition not in disk.found),
            "incomplete-replica-counts",
            f"{step.name} offers partition {page.partition} to {to} as complete, but it isn't",
        )
        if not fetch.after and (page.complete or not fetch.only_if_complete):
            records = disk.durable.records.get(page.partition, {})
            receiver = self._partitions[self._requesting_disks[to, fetch.number]][page.partition]
            offered = {
                key: record.versions
                for key, record in records.items()
                if disk.latest(page.partition, key).context  # Its deletion isn't already queued.
            }
            receiver.offered.setdefault(disk, offered)

    # --- the receiver of a transfer ------------------------------------------------------------

    def _on_queued(self, step: Step, fact: TransfersQueued) -> None:
        for number in fact.partitions:
            partition = self._partitions[step.host.disk][number]
            partition.is_complete = False
            if type(step.cause) is not Booted:  # A restart resumes the saved progress.
                partition.sources = {}

    def _on_meta_written(self, step: Step, write: PutMeta) -> None:
        """Note what a crash would resume. A node can't remember a deletion that it hasn't committed."""
        if partition := self._whose_progress_is_deleted(step.host.disk, write):
            partition.saved_sources |= partition.sources

    def _on_durable(self, host: Host, writes: tuple[DiskWrite, ...]) -> None:
        for write in writes:
            if partition := self._whose_progress_is_deleted(host.disk, write):
                partition.saved_sources = {}

    def _on_commit_rejected(self, step: Step, _event: PersistRefused) -> None:
        for partition in self._partitions[step.host.disk].values():
            partition.saved_sources = {}  # The node knows of the failure, and must repeat the write.

    def _whose_progress_is_deleted(self, disk: Disk, write: DiskWrite) -> _Partition | None:
        if type(write) is not PutMeta or write.blob or not write.name.startswith("filling/"):
            return None
        return self._partitions[disk][int(write.name.removeprefix("filling/"))]

    def _on_page(self, step: Step, page: FetchPage) -> None:
        if page.last and not page.refused:
            sources = self._partitions[step.host.disk][page.partition].sources
            sources[step.sender] = sources.get(step.sender, False) or page.complete

    def _on_source_finished(self, step: Step, fact: TransferFinished) -> None:
        """Check that a node has persisted every record that its source had all along."""
        source = self._world.hosts[fact.source].disk
        offered = self._partitions[step.host.disk][fact.partition].offered.pop(source, {})
        for key, versions in offered.items():
            kept = source.latest(fact.partition, key)
            might_be_lost = self._history.faults.lost_since(fact.source, 0, key)
            if context_covers(kept.context, versions.context) and not might_be_lost:
                has_stored = partial(self._history.disks.has_stored, step.name, key)
                self._require(
                    has_stored(versions) or has_stored(kept),
                    "transfer-misses-record",
                    f"{step.name} ends its transfer from {fact.source} without {key.decode()}",
                )

    def _on_filled(self, step: Step, fact: PartitionFilled) -> None:
        node, partition = step.host.node, self._partitions[step.host.disk][fact.partition]
        partition.is_complete = partition.was_ever_complete = True
        partition.corrupt_keys = set()
        ring = node.placement.ring
        needed = max(1, ring.replicas - node.config.data.write_quorum + 1)
        live = set(node.members.peers(ALIVE)) - _revived_after(step, fact)
        candidates = {*ring.owners[fact.partition], *live} - {step.name}
        has_asked_all = candidates <= partition.sources.keys() and len(node.members.records) > 1
        self._require(
            sum(partition.sources.values()) >= needed or has_asked_all,
            "transfer-ends-early",
            f"{step.name} finishes partition {fact.partition} with these sources, of which the true "
            f"ones are complete: {partition.sources}",
        )

    # --- misplaced copies ----------------------------------------------------------------------

    def _on_drop(self, step: Step, drop: DropRecord) -> None:
        """Check that a node deletes a record only without a hint, and after every owner has stored it."""
        disk, placement, key = step.host.disk, step.host.node.placement, drop.key
        self._require(
            not disk.has_hint(key),
            "hinted-record-dropped",
            f"{step.name} deletes {key.decode()}, although it has a hint for that key",
        )
        for partitions in self._partitions.values():  # The node no longer offers the record.
            partitions[drop.partition].offered.get(disk, {}).pop(key, None)
        record = disk.latest(drop.partition, key)
        owners = placement.ring.owners[drop.partition]
        lacking = [name for name in owners if not self._history.disks.has_stored(name, key, record)]
        self._require(
            not lacking,
            "copy-dropped-early",
            f"{step.name} deletes its copy of {key.decode()}, which the owners {lacking} lack",
        )


def _revived_after(step: Step, fact: PartitionFilled) -> set[NodeId]:
    """Return the members that only a later update in the same packet has marked as alive."""
    facts = [effect.fact.payload for effect in step.effects if type(effect) is Emit]
    changes = (each for each in facts[facts.index(fact) :] if type(each) is MemberChanged)
    return {change.record.name for change in changes if change.old is not ALIVE}
