"""The progress of an incoming partition transfer, and the choice of its next source."""

from __future__ import annotations

from typing import Final

from msgspec import Struct, field

from cluster.config import SECOND, DataConfig
from cluster.facts.node import TransferWaited
from cluster.protocol.membership.membership import Membership
from cluster.protocol.outbox import Outbox
from cluster.protocol.store.placement import Placement
from cluster.protocol.store.ring import Ring
from cluster.values.losses import DiskId, DiskIds
from cluster.values.members import NOBODY, MemberState, NodeId
from cluster.values.snapshot import TransferRow, TransferState

DISK_REPLACEMENT_WINDOW_MS: Final = 3_600_000
"""Disks that were created within this many milliseconds of each other might replace disks that were
lost together.
"""
TIMEOUT_FACTOR_MAX: Final = 16
"""Longest timeout of a page, as a multiple of `transfer_timeout_us`."""


class PageRequest(Struct, frozen=True):
    """A request for a page that hasn't arrived."""

    source: NodeId
    sent_at: int
    only_if_complete: bool


class SourceProgress(Struct, array_like=True):
    """The progress of a transfer from one source. It is persisted with each page, so it survives a
    restart.
    """

    after: bytes = b""
    """Last key that has been merged and persisted."""
    keys: int = 0
    size: int = 0
    total: int = 0
    """Number of keys that the source reported for the partition."""
    incomplete: bool = False
    """Whether the source's own replica was incomplete when it sent any of its pages."""


class StoredTransfer(Struct, frozen=True, array_like=True):
    """The persisted state of a transfer, which lets it resume after a restart if the ring is
    unchanged.

    Resuming is safe because the received pages are on disk. Any later write to the source under the
    same ring is replicated to all owners in the usual way, including this node, even if it was
    down.
    """

    digest: str
    merged: tuple[NodeId, ...]
    progress: dict[NodeId, SourceProgress]


class PartitionTransfer(Struct):
    """The state of one incoming partition transfer: its sources, progress and blocking condition."""

    partition: int
    merged: set[NodeId] = field(default_factory=set[NodeId])
    """Complete replicas whose pages have all been persisted on this node."""
    asked: set[NodeId] = field(default_factory=set[NodeId])
    """Members that have sent all of their data, complete or not, since the transfer last had to
    wait.
    """
    incomplete_sources: set[NodeId] = field(default_factory=set[NodeId])
    """Members that have sent all pages of an incomplete replica. They send data again only when
    their replica is complete.
    """
    damaged_sources: set[NodeId] = field(default_factory=set[NodeId])
    """Members whose replica was incomplete because of a corrupt record."""
    unresponsive: set[NodeId] = field(default_factory=set[NodeId])
    """Sources that failed to respond to a page request. Other sources are tried first."""
    progress: dict[NodeId, SourceProgress] = field(default_factory=dict[NodeId, SourceProgress])
    """Progress of each source that has sent part of its data."""
    cancelled: bool = False
    """Whether an operator has cancelled the transfer."""
    drainers: set[NodeId] = field(default_factory=set[NodeId])
    """Draining members whose data this node must fetch, regardless of the other sources."""
    only_drainers: bool = False
    """Whether the partition is already readable, and the transfer only fetches data from draining
    members.
    """
    source: NodeId = NOBODY
    number: int = 0
    """Request number of the page that is in flight or being persisted, or 0 if there is none."""
    requested_at: int = 0
    started: int = 0
    """Time when the transfer from the current source started, in microseconds."""
    started_size: int = 0
    """Bytes that the current source had already sent in earlier attempts or before a restart."""
    reported_at: int = 0
    """Time of the latest progress report, in microseconds."""
    keys: int = 0
    """Number of keys received from all sources so far."""
    size: int = 0
    waiting_on: str = ""
    waited: int = 0
    """Number of consecutive attempts that were blocked by the condition in `waiting_on`."""
    reported_wait: TransferWaited | None = None
    """The latest report of a wait."""
    retry_at: int = 0
    """Earliest time of the next attempt, in microseconds."""
    holders: dict[NodeId, DiskIds] = field(default_factory=dict[NodeId, DiskIds])
    """The disks that might have the partition's data, according to each source."""
    fetched_disks: set[DiskId] = field(default_factory=set[DiskId])
    """The disks that have sent all of their data for the partition."""
    requests: dict[int, PageRequest] = field(default_factory=dict[int, PageRequest])
    """The requests since the latest page, by number, including those that have timed out."""

    @property
    def awaits_page(self) -> bool:
        """Whether the current source has yet to respond. This is false while a page is persisted."""
        return self.number in self.requests

    @property
    def current_progress(self) -> SourceProgress:
        """The progress of the current source."""
        return self.progress.setdefault(self.source, SourceProgress())

    @property
    def state(self) -> TransferState:
        if self.cancelled:
            return "cancelled"
        if self.source:
            return "running"
        return "waiting" if self.waiting_on else "queued"

    def bytes_per_second(self, now: int) -> int:
        """Return the transfer rate from the current source, in bytes per second."""
        elapsed = now - self.started
        if not self.source or elapsed <= 0:
            return 0
        return (self.current_progress.size - self.started_size) * SECOND // elapsed

    def eta_us(self, now: int) -> int | None:
        """Estimate the remaining time for the current source in microseconds, or return None if it
        is unknown.
        """
        if not self.source:
            return None
        progress, rate = self.current_progress, self.bytes_per_second(now)
        if not rate or not progress.keys:
            return None
        remaining_keys = max(0, progress.total - progress.keys)
        return remaining_keys * (progress.size // progress.keys) * SECOND // rate

    def status_row(self, now: int, sources_needed: int, wait: TransferWaited) -> TransferRow:
        return TransferRow(
            partition=self.partition,
            state=self.state,
            source=self.source,
            merged=tuple(sorted(self.merged)),
            needed=sources_needed,
            keys=self.keys,
            size=self.size,
            rate=self.bytes_per_second(now),
            eta_us=self.eta_us(now),
            waiting_on=self.waiting_on,
            has_full_copy=wait.has_full_copy,
            awaited=wait.awaited,
        )


class SourceSelector:
    """Chooses the next source for a partition transfer, and decides when the transfer is complete.

    N-W+1 complete replicas are enough, because they overlap every write quorum of the previous
    ring. The data of a draining member must always be fetched in addition.
    """

    def __init__(
        self, out: Outbox, config: DataConfig, members: Membership, placement: Placement
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._placement = placement
        self._fetched: dict[NodeId, set[int]] = {}
        """For each draining member, the partitions whose data this node has fetched completely."""
        self._delays_us: dict[NodeId, int] = {}
        """For each source, how long this node last waited for a page, in microseconds."""

    def timeout_us(self, source: NodeId) -> int:
        """Return how long to wait for a page. A live source gets twice its latest delay, because
        early retries would add to the load that delays it.
        """
        shortest = self._config.transfer_timeout_us
        if not self._members.is_alive(source):
            return shortest
        timeout = max(shortest, 2 * self._delays_us.get(source, 0))
        return min(timeout, TIMEOUT_FACTOR_MAX * shortest)

    def record_delay(self, request: PageRequest) -> None:
        """Record that a request has just received its page or timed out."""
        self._delays_us[request.source] = self._out.now - request.sent_at

    def on_ring_changed(self, new: Ring) -> None:
        """Update the record of fetched partitions after a ring change.

        If a draining member has rejoined the ring, it receives new writes again. Its partitions
        therefore no longer count as fetched.
        """
        for name in self._fetched.keys() & set(new.members):
            del self._fetched[name]

    def mark_fetched(self, source: NodeId, partition: int) -> None:
        """Record that `source` has sent all of its data for a partition."""
        if source not in self._placement.ring.members:
            self._fetched.setdefault(source, set()).add(partition)

    def has_fetched(self, source: NodeId, partition: int) -> bool:
        """Return whether this node has fetched all of a draining member's data for a partition."""
        return partition in self._fetched.get(source, ())

    def count_sources_needed(self) -> int:
        """Return the number of complete replicas that a transfer needs, which is N-W+1."""
        return max(1, self._placement.ring.replicas - self._config.write_quorum + 1)

    def count_sources_wanted(self) -> int:
        """Return the number of complete replicas after which a transfer queries no other member.

        This exceeds `count_sources_needed` if an unfinished drain has left the ring with fewer than
        N members, because the earlier writes had more replicas than the ring has now.
        """
        return max(1, self._placement.replicas_before_drains() - self._config.write_quorum + 1)

    def is_complete(self, transfer: PartitionTransfer) -> bool:
        """Return whether a partition transfer is finished. It is finished when it has copied from
        enough replicas, or from all replicas that it can get.
        """
        if self.unfetched_draining_nodes(transfer):
            return False
        if transfer.only_drainers or len(transfer.merged) >= self.count_sources_wanted():
            return True
        owners = set(self._placement.ring.owners[transfer.partition]) - {self._out.name}
        live_members = set(self._members.peers(MemberState.ALIVE))
        fetched_from = transfer.asked | transfer.merged
        return owners <= fetched_from and live_members <= fetched_from

    def has_fetched_all_live_members(self, transfer: PartitionTransfer) -> bool:
        """Return whether each member that might respond has sent its data, complete or not."""
        fetched_from = transfer.merged | transfer.incomplete_sources
        is_fetched = fetched_from.issuperset(self._members.peers(MemberState.SUSPECT))
        return is_fetched and not self.unfetched_draining_nodes(transfer)

    def awaited_owners(self, transfer: PartitionTransfer) -> tuple[NodeId, ...]:
        """Return the absent owners, if they are all that a transfer still waits for."""
        if not self.has_fetched_all_live_members(transfer):
            return ()
        owners = self._placement.ring.owners[transfer.partition]
        return tuple(name for name in owners if not self._members.is_alive_or_suspect(name))

    def count_owners_with_new_disks(self, partition: int) -> int:
        """Count the owners of a partition that may have lost their data at the same time as this
        node.

        An owner counts if its disk is about as new as this node's disk, or newer.
        """
        member_records, owners = self._members.records, self._placement.ring.owners[partition]
        cutoff = self._members.own_record.disk - DISK_REPLACEMENT_WINDOW_MS
        return sum(name in member_records and member_records[name].disk > cutoff for name in owners)

    def unfetched_draining_nodes(self, transfer: PartitionTransfer) -> set[NodeId]:
        """Return the draining members whose data for this partition still has to be fetched.

        A member that has rejoined the ring is excluded, because it keeps its data.
        """
        partition = transfer.partition
        ring_members = self._placement.ring.members
        return {
            name
            for name in transfer.drainers
            if name not in ring_members
            and self._members.is_alive(name)
            and not self.has_fetched(name, partition)
        }

    def next_source(self, transfer: PartitionTransfer) -> NodeId | None:
        """Return the node to fetch a partition from next.

        Draining members are tried first. They are followed by the partition's owners, its fallback
        nodes, and finally any live member.
        """
        drainers = sorted(self.unfetched_draining_nodes(transfer))
        if drainers or transfer.only_drainers:
            return min(drainers, key=lambda n: n in transfer.unresponsive, default=None)
        ranked = self._placement.ring.preference_list(transfer.partition)
        alive = self._members.peers(MemberState.ALIVE)
        fetched_from = transfer.asked | transfer.merged
        names = [n for n in ranked if n in alive and n not in fetched_from]
        names += [n for n in alive if n not in ranked and n not in fetched_from]
        return min(names, key=lambda n: n in transfer.unresponsive, default=None)

    def is_repeat_fetch(self, transfer: PartitionTransfer) -> bool:
        """Return whether this node is querying a source that has already sent an incomplete copy of
        the partition. Such a source should send data again only if its copy is now complete.
        """
        return (
            transfer.source in transfer.incomplete_sources
            and transfer.source not in self.unfetched_draining_nodes(transfer)
        )

    def describe_wait_reason(self, transfer: PartitionTransfer) -> str:
        """Describe what a transfer is waiting for after it has tried every live member."""
        owners = self._placement.ring.owners[transfer.partition]
        down_owners = [n for n in owners if n != self._out.name and not self._members.is_alive(n)]
        incomplete_owners = [n for n in owners if n in transfer.asked]
        if down_owners:
            return f"{down_owners[0]} to return"
        if incomplete_owners:
            return f"{incomplete_owners[0]} to finish its own transfer"
        return "another replica"
