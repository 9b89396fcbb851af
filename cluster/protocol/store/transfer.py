"""Partition transfer: a new owner fetches a partition's existing data from other members, page by
page.

A new owner doesn't count towards read quorums until it has merged the partition from N-W+1 complete
replicas, because these overlap every write quorum of the previous ring. The `sender` module defines
which replicas are complete. The new owner queries the other owners first, and then every other live
member. There might not be enough complete replicas, for example in a new cluster, or when two of
three owners are replaced at once under different membership views. In that case, the transfer
finishes when it has merged from every other owner and every live member. The `losses` module
describes when such a partition might have lost writes.

At most `transfers_parallel` transfers run at a time, limited to `transfer_bytes_per_s`. A blocked
transfer reports what it is waiting for. If a source fails, the transfer starts on another source,
and can later resume the first source from its last persisted key. An operator can cancel the
transfer of one partition without affecting the rest. The new owner pulls the data, because a push
would require the former owners to be alive.

A request stays valid after its timeout. The first page that responds to any valid request counts,
and makes the other requests invalid, as a ring change does. A late page therefore always continues
from its source's last persisted key, under the current ring.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from itertools import chain
from typing import Final

import msgspec
from msgspec import Struct

from cluster.config import ORDERED_ARCHITECTURES, SECOND, DataConfig
from cluster.facts.node import (
    PartitionFilled,
    TransferCancelled,
    TransferFinished,
    TransferProgressed,
    TransferResumed,
    TransfersQueued,
    TransferStalled,
    TransferStarted,
    TransferWaited,
)
from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.inputs import RequestId, TransferCommand
from cluster.protocol.membership.absences import off_ring_keepers
from cluster.protocol.membership.holders import SavedHolders
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import Fetch, FetchPage, Refusal
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.versions import total_value_bytes as size_of
from cluster.protocol.store.corrupt_copies import CorruptCopies
from cluster.protocol.store.losses import Losses
from cluster.protocol.store.placement import Placement
from cluster.protocol.store.progress import (
    PageRequest,
    PartitionTransfer,
    SourceProgress,
    SourceSelector,
    StoredTransfer,
)
from cluster.protocol.store.replica import Replica
from cluster.protocol.store.ring import Ring
from cluster.protocol.store.sender import TransferSource
from cluster.protocol.store.unread_holders import UnreadHolders
from cluster.values.losses import DiskId, Loss
from cluster.values.members import NOBODY, MemberRecord, NodeId
from cluster.values.snapshot import LostPartitions, TransferRow


class Throttle(Struct):
    """A token bucket that limits the transfer rate. After a page overdraws the budget, the next
    request has to wait.
    """

    bytes_per_s: int
    """Rate limit in bytes per second, or 0 for no limit."""
    level: int = 0
    at: int = 0

    def wait_us(self, now: int) -> int:
        """Return the number of microseconds until the next page may be requested."""
        if not self.bytes_per_s:
            return 0
        gained = (now - self.at) * self.bytes_per_s // SECOND
        if gained:
            # Unused budget doesn't accumulate, so an idle period isn't followed by a burst.
            self.level = min(0, self.level + gained)
            self.at = now
        return 0 if self.level >= 0 else -self.level * SECOND // self.bytes_per_s + 1

    def consume_bytes(self, size: int) -> None:
        if self.bytes_per_s:
            self.level -= size


RemainingPartitions = tuple[int, ...]
RETRIES_MAX: Final = 10
"""Maximum delay between attempts, in retry periods. The delay grows by one period after each
blocked attempt.
"""
WAITS_BEFORE_REPORT: Final = 3
"""Number of blocked attempts after which a wait is reported. Short waits are normal, because nodes
adopt a new ring at slightly different times.
"""
REQUESTS_MAX: Final = 32
"""Maximum number of valid requests of one transfer. A further request replaces the oldest."""
CANCELLED: Final = "cancelled by the operator"


class Transfers:
    """Fetches the partitions that this node owns but doesn't have completely."""

    def __init__(
        self,
        out: Outbox,
        config: DataConfig,
        members: Membership,
        placement: Placement,
        records: Records,
        replica: Replica,
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._placement = placement
        self._records = records
        self._replica = replica
        self.losses = Losses(out, members, placement)
        self.unread_holders = UnreadHolders(members, self.losses)
        self.corrupt_copies = CorruptCopies(out, members, placement, self.losses)
        self.source = TransferSource(out, config, members, placement, records, self.corrupt_copies)
        self.holders = self.source.holders
        self.source.losses_of = self.losses.of
        self._transfers: dict[int, PartitionTransfer] = {}
        self._cancelled: set[int] = set()
        self._stored: set[int] = set()
        """Partitions whose transfer progress is stored on disk."""
        self._selector = SourceSelector(out, config, members, placement)
        self._number = out.numbers
        self._throttle = Throttle(config.transfer_bytes_per_s)
        self._alone = False
        """Whether this node is joining and hasn't found another member yet, so no source exists."""
        self._awaits_ring_until = 0
        """Time until which transfers wait for a ring change, in microseconds."""
        self.receiving: set[int] = set()
        """Partitions that this node owns but is still receiving. The coordinator shares this set.
        """
        self.unproven: set[int] = set()
        """Partitions whose transfer finished while at least W owners had new disks. An acknowledged
        write might have been lost with the old disks.
        """

    # --- tracking incomplete partitions -------------------------------------------------------

    def resume_after_restart(
        self, complete_partitions: tuple[int, ...], unverified_partitions: tuple[int, ...] = ()
    ) -> None:
        """Resume the transfers that were in progress before a restart, using the saved ring."""
        if self._out.config.architecture.kind in ORDERED_ARCHITECTURES:
            return  # The node copies its master. A transfer would merge the writes of two terms.
        self.unproven.update(unverified_partitions)
        self.source.restore_complete_partitions(complete_partitions)
        if self._members.started_to_join and not self.source.complete:
            # With a ring from before it joined, the node would finish without querying any source.
            self._alone = self._placement.is_only_member()
        blob = self._records.meta("cancelled")
        if blob:
            self._cancelled = set(msgspec.msgpack.decode(blob, type=tuple[int, ...]))
        self.reconcile_with_ring(after_restart=True)

    def restore_history(
        self, holders: SavedHolders, losses: tuple[Loss, ...], pending_losses: tuple[Loss, ...]
    ) -> None:
        """Restore the holders and the losses that were saved before a restart."""
        self.holders.restore(holders)
        self.holders.set_owners(self._placement.ring.owners)
        self.losses.merge(losses)
        self.unread_holders.restore(pending_losses)
        self.corrupt_copies.load(self._records)

    def _load_progress(self, partition: int) -> StoredTransfer | None:
        """Load a partition's saved transfer state. Return None if there is none, if it is for
        another ring, or if it might precede a corruption.
        """
        blob = self._records.meta(_progress_meta_key(partition))
        if not blob:
            return None
        self._stored.add(partition)
        saved = msgspec.msgpack.decode(blob, type=StoredTransfer)
        is_current = saved.digest == self._placement.ring.digest
        return saved if is_current and partition not in self.source.damaged else None

    def obsolete_progress_deletions(self) -> tuple[PutMeta, ...]:
        """Return the disk writes that delete the saved progress of transfers that have ended.

        Such progress remains after a rejected commit. It must be deleted in the commit that saves
        a ring. If its own ring returned, a restart would otherwise resume it, and skip the writes
        from the rings in between.
        """
        partitions = range(self._placement.ring.partitions)
        names = (_progress_meta_key(p) for p in partitions if p not in self._stored)
        return tuple(PutMeta(name, b"") for name in names if self._records.meta(name))

    def restart_all(self, *, has_left: bool = False) -> None:
        """Restart the transfer of every owned partition, because this node is joining or was
        removed from the ring. `has_left` means that the node is returning after a leave.
        """
        self._alone = self._placement.is_only_member()
        self.source.mark_all_incomplete()
        self.holders.clear()
        self.unread_holders.clear()
        if has_left and self._out.config.ring.replicas == 1:
            # This node can own a partition again before it has met the disk with the only replica.
            self.holders.add_members_as_holders(self._placement.ring.partitions)
        for partition in list(self._transfers):
            self._remove_transfer(partition)
        self.reconcile_with_ring()

    def mark_damaged(self, partition: int) -> None:
        """Stop counting this node's replica of a partition, because a read has just found a corrupt
        record. That fact becomes durable before any write that could replace the record.
        """
        if not self._placement.uses_fallbacks or self._out.config.ring.replicas == 1:
            return  # No transfer could find another replica.
        self.source.on_copy_dropped(partition)
        if self._placement.owns(partition):
            self.source.complete.discard(partition)
            self.source.damaged.add(partition)
            self.receiving.add(partition)
            self._save_damage()
        self.corrupt_copies.add(partition)

    def _save_damage(self) -> None:
        if writes := self.source.damage_disk_writes():
            self._out.persist_or_repeat(writes, self._save_damage)

    def fetch_again(self, partition: int) -> None:
        """Start the transfer of a damaged partition from scratch. A running transfer might already
        have passed the corrupt record.
        """
        self.mark_damaged(partition)
        if partition not in self.source.damaged:
            return
        if partition in self._transfers:
            self._remove_transfer(partition)
        self.reconcile_with_ring()

    def on_joined_older_cluster(self) -> None:
        """Fetch all partitions again, because they lack the writes of the older cluster.

        The transfers wait for the ring that includes that cluster's members. With the current ring,
        they would finish without querying those members.
        """
        if not self.source.complete and self._placement.is_only_member():
            return  # This node is joining, and has fetched nothing yet.
        delay_us = RETRIES_MAX * self._config.transfer_retry_us
        self._awaits_ring_until = self._out.now + delay_us
        self.restart_all()

    def on_membership_stable(self) -> None:
        """Start the transfers of a joining node whose ring is the same with the other members."""
        if self._alone and not self._placement.is_only_member():
            self._alone = False
            self.holders.set_owners(self._placement.ring.owners)
            self.run_pending()

    def on_ring_changed(self, old: Ring, new: Ring) -> None:
        """Start transfers for the partitions that this node has gained in a ring change."""
        if self._alone and len(new.members) == 2 and self._out.name in new.members:
            # No third node knows that the other member has owned everything until now.
            other = tuple(name for name in new.members if name != self._out.name)
            self.holders.set_owners((other,) * new.partitions)
        self._alone = False
        self._awaits_ring_until = 0
        self.source.on_ring_changed(old, new)
        self._selector.on_ring_changed(new)
        self.holders.set_owners(new.owners)
        for transfer in list(self._transfers.values()):
            self._stop_fetching_from_source(transfer)
            transfer.retry_at = transfer.waited = 0
            # A source that has left the ring might have accepted a write behind its last page, so
            # its transfer restarts.
            for name in transfer.progress.keys() - set(new.members):
                del transfer.progress[name]
            if transfer.only_drainers:
                # The draining member will repeat its request.
                self._remove_transfer(transfer.partition)
        self.reconcile_with_ring()

    def reconcile_with_ring(self, *, after_restart: bool = False) -> None:
        """Create a transfer for each owned partition that is incomplete, and drop transfers that
        are no longer needed.
        """
        complete = self.source.complete
        incomplete = {p for p in self._placement.owned_partitions() if p not in complete}
        self.source.damaged &= incomplete
        if self.unproven:
            self.unproven.intersection_update(self._placement.owned_partitions())
        for partition, transfer in list(self._transfers.items()):
            if transfer.only_drainers == (partition in incomplete):
                self._remove_transfer(partition)
        new_partitions = sorted(incomplete - self._transfers.keys())
        for partition in new_partitions:
            transfer = self._transfers[partition] = PartitionTransfer(partition)
            if partition in self._cancelled:
                transfer.cancelled = True
                transfer.waiting_on = CANCELLED
            if after_restart and (saved := self._load_progress(partition)) is not None:
                transfer.merged = set(saved.merged)
                transfer.progress = saved.progress
        self.receiving.clear()
        self.receiving.update(incomplete)
        if obsolete := self._cancelled - incomplete:
            self._cancelled -= obsolete
            self._persist_cancellations()
        if new_partitions:
            self._out.emit(TransfersQueued(tuple(new_partitions), self._config.transfers_parallel))
        self.run_pending()

    def incomplete_partitions(self) -> tuple[int, ...]:
        """Return the sorted partitions that this node is still receiving."""
        return tuple(sorted(self.receiving))

    def awaits_absent_members(self, partition: int) -> bool:
        """Return whether a partition's transfer has merged the data of every live member."""
        transfer = self._transfers.get(partition)
        return transfer is not None and self._selector.has_fetched_all_live_members(transfer)

    def has_full_copy(self, partition: int) -> bool:
        """Return whether a transfer that only waits for absent members has merged a complete replica.
        This node can then return every value that the replica could.
        """
        if not self.awaits_absent_members(partition) or self.losses.is_lost(partition):
            return False
        return bool(self._transfers[partition].merged)

    def is_complete(self) -> bool:
        """Return whether this node has received all of its partitions from enough complete
        replicas.
        """
        return not (self.receiving or self.unproven or self.losses.awaits_data_of(self._out.name))

    def filled_ring(self) -> str:
        """Return the digest of the ring, or an empty string while a partition is incomplete."""
        return "" if self.receiving else self._placement.ring.digest

    def on_peer_filled(self, name: NodeId, epoch: int, digest: str) -> None:
        """Handle a member's report that it has finished its transfers for the ring `digest`."""
        member_record = self._members.records.get(name)
        if (
            digest != self._placement.ring.digest
            or member_record is None
            or member_record.epoch != epoch
        ):
            return
        self.holders.mark_filled(name)
        self.unread_holders.mark_returned((name, member_record.disk))
        self.corrupt_copies.on_peer_filled((name, member_record.disk))
        if not self.receiving:
            self.holders.mark_filled(self._out.name)

    def on_member_updated(self, member_record: MemberRecord, old: MemberRecord | None) -> None:
        """Update the holders of partitions after a change to a member's state or disk."""
        self.holders.on_member_updated(member_record)
        self.unread_holders.review()
        self.corrupt_copies.on_member_updated(member_record, old)
        if old is None or member_record.disk <= (old.disk or old.epoch):
            return
        self.source.on_disk_replaced(member_record.name)
        if self._members.options.differs_from_cluster:
            return  # This node's ring doesn't show where the cluster stores its data.
        ring = self._placement.ring
        if self._out.config.architecture.kind == "single" and member_record.name in ring.members:
            # The only replica starts empty without a transfer.
            self.losses.record_empty_master((old.name, old.disk))

    def status_rows(self) -> tuple[TransferRow, ...]:
        now, needed = self._out.now, self._selector.count_sources_wanted()
        return tuple(
            transfer.status_row(now, needed, self._describe_wait(transfer))
            for _, transfer in sorted(self._transfers.items())
        )

    def _describe_wait(self, transfer: PartitionTransfer) -> TransferWaited:
        return TransferWaited(
            transfer.partition,
            transfer.waiting_on,
            self.has_full_copy(transfer.partition),
            self._selector.awaited_owners(transfer),
        )

    def _remove_transfer(self, partition: int) -> None:
        self._stop_fetching_from_source(self._transfers.pop(partition))
        if partition in self._stored:
            self._stored.discard(partition)
            self._out.persist((PutMeta(_progress_meta_key(partition), b""),))

    def fetch_from_draining(
        self, draining_node: NodeId, partitions: tuple[int, ...]
    ) -> RemainingPartitions:
        """Start fetching partitions from a member that is being drained, and return the partitions
        that haven't been fetched yet.

        For each of these partitions that this node owns, the member is added as a source. A
        transfer is started if none is running.
        """
        remaining = tuple(p for p in partitions if not self._selector.has_fetched(draining_node, p))
        for partition in remaining:
            if partition >= self._placement.ring.partitions or not self._placement.owns(partition):
                continue
            if partition not in self._transfers:
                self._transfers[partition] = PartitionTransfer(partition, only_drainers=True)
            self._transfers[partition].drainers.add(draining_node)
        if remaining:
            self.run_pending()
        return remaining

    # --- operator commands --------------------------------------------------------------------

    def cancel_or_resume(self, request: RequestId, command: TransferCommand) -> None:
        """Cancel or resume the transfer of one partition, and respond when the change is on disk."""
        partition = command.partition
        transfer = self._transfers.get(partition)
        if (
            transfer is None
            or transfer.only_drainers
            or (command.act == "resume" and not transfer.cancelled)
        ):
            expected_state = "being transferred to" if command.act == "cancel" else "cancelled on"
            detail = f"partition {partition} is not {expected_state} {self._out.name}"
            self._out.reply(request, Refusal(409, "no such transfer", detail))
            return
        if command.act == "cancel" and not transfer.cancelled:
            self._stop_fetching_from_source(transfer)
            transfer.cancelled = True
            transfer.waiting_on = CANCELLED
            self._cancelled.add(partition)
            self._out.emit(TransferCancelled(partition))
        elif command.act == "resume":
            transfer.cancelled = False
            transfer.waiting_on = ""
            transfer.retry_at = transfer.waited = 0
            self._cancelled.discard(partition)
            self._out.emit(TransferResumed(partition))
        self._persist_cancellations(request)
        self.run_pending()

    def _persist_cancellations(self, request: RequestId | None = None) -> None:
        def on_persisted(refused: str) -> None:
            if request is not None:
                detail = f"the change could not be saved and will be lost on restart: {refused}"
                self._out.reply(request, Refusal(503, "not stored", detail) if refused else None)

        blob = msgspec.msgpack.encode(tuple(sorted(self._cancelled)))
        self._out.persist((PutMeta("cancelled", blob),), on_persisted)

    # --- requesting pages ---------------------------------------------------------------------

    def run_pending(self) -> None:
        """Run as many transfers as the limits allow, and set a timer for the transfers that have to
        wait.
        """
        transfers = list(self._transfers.values())
        if all(f.cancelled for f in transfers) or self._alone or self._members.is_waiting:
            return
        now = self._out.now
        # This runs after every page. Only a few transfers have a source, and thousands can wait.
        fetching = [f for f in transfers if f.source and not f.cancelled]
        for transfer in list(filter(self._is_overdue, fetching)):
            self._selector.record_delay(transfer.requests[transfer.number])
            elapsed_ms = (now - transfer.requested_at) // 1_000
            self._abandon_failed_source(
                transfer, f"{transfer.source} has not responded for {elapsed_ms} ms"
            )
        by_partition = {f.partition: f for f in fetching if f.source}
        waiting = (f for f in transfers if not f.cancelled and f.partition not in by_partition)
        running = 0
        for transfer in chain(by_partition.values(), waiting):
            if running >= self._config.transfers_parallel:
                break
            if not transfer.number and now >= max(transfer.retry_at, self._awaits_ring_until):
                self._continue_transfer(transfer)
            running += 1 if transfer.source else 0
        if self._transfers:
            wait = self._throttle.wait_us(now)
            self._out.set_timer(("transfers",), now + (wait or self._config.transfer_retry_us))

    def _is_overdue(self, transfer: PartitionTransfer) -> bool:
        elapsed = self._out.now - transfer.requested_at
        return transfer.awaits_page and elapsed >= self._selector.timeout_us(transfer.source)

    def _stop_fetching_from_source(self, transfer: PartitionTransfer) -> None:
        """Stop fetching from the current source and ignore all late pages, but keep the progress."""
        transfer.requests.clear()
        transfer.number = 0
        transfer.source = NOBODY

    def _abandon_failed_source(self, transfer: PartitionTransfer, reason: str) -> None:
        """Give up on a transfer's current source because it has failed, and report the failure. The
        transfer tries other sources before it retries this one, and still accepts its late page.
        """
        self._out.emit(TransferStalled(transfer.partition, transfer.source, reason))
        transfer.unresponsive.add(transfer.source)
        transfer.number = 0
        transfer.source = NOBODY

    def _continue_transfer(self, transfer: PartitionTransfer) -> None:
        if self._selector.is_complete(transfer):
            self._finish_transfer(transfer)
            return
        if not transfer.source:
            source = self._selector.next_source(transfer)
            if source is None:
                self._retry_later(transfer)
                return
            self._start_source(transfer, source, self._out.now)
        if not self._throttle.wait_us(self._out.now):
            self._request_page(transfer)

    def _start_source(self, transfer: PartitionTransfer, source: NodeId, started: int) -> None:
        transfer.source = source
        transfer.started = started
        transfer.started_size = transfer.current_progress.size
        if not self._selector.is_repeat_fetch(transfer):
            keys = transfer.current_progress.keys
            self._out.emit(TransferStarted(transfer.partition, source, keys))

    def _retry_later(self, transfer: PartitionTransfer) -> None:
        """Schedule a later retry of a transfer, because the live members didn't have enough data.
        The retry queries all sources again.
        """
        self._set_waiting(transfer, self._selector.describe_wait_reason(transfer))
        transfer.asked.clear()
        transfer.unresponsive.clear()

    def _set_waiting(self, transfer: PartitionTransfer, reason: str) -> None:
        if reason != transfer.waiting_on:
            transfer.waiting_on = reason
            transfer.waited = 0
        transfer.waited += 1
        delay = min(transfer.waited, RETRIES_MAX) * self._config.transfer_retry_us
        transfer.retry_at = self._out.now + delay
        if transfer.waited < WAITS_BEFORE_REPORT:
            return
        wait = self._describe_wait(transfer)
        if transfer.waited == WAITS_BEFORE_REPORT or wait != transfer.reported_wait:
            transfer.reported_wait = wait
            self._out.emit(wait)

    def _request_page(self, transfer: PartitionTransfer) -> None:
        self._number += 1
        transfer.number = self._number
        transfer.requested_at = self._out.now
        fetch = Fetch(
            self._number,
            transfer.partition,
            self._placement.ring.digest,
            transfer.current_progress.after,
            only_if_complete=self._selector.is_repeat_fetch(transfer),
        )
        if len(transfer.requests) >= REQUESTS_MAX:
            del transfer.requests[min(transfer.requests)]
        request = PageRequest(transfer.source, self._out.now, fetch.only_if_complete)
        transfer.requests[fetch.number] = request
        self._members.send(transfer.source, fetch)

    # --- receiving pages ----------------------------------------------------------------------

    def on_page(self, page: FetchPage, sender: NodeId) -> None:
        """Merge a page from a source, and request the next page when this page is on disk."""
        transfer = self._transfers.get(page.partition)
        request = transfer.requests.get(page.number) if transfer is not None else None
        if transfer is None or request is None or request.source != sender:
            return
        self._selector.record_delay(request)
        if page.number != transfer.number and not self._can_use_late_page(transfer, page):
            return
        if transfer.source != sender:
            self._start_source(transfer, sender, request.sent_at)
        transfer.number = page.number
        transfer.requests.clear()
        if page.refused:
            if self._members.options.differs_from(sender):
                transfer.unresponsive.add(sender)  # Its ring won't match, so try other sources.
            self._stop_fetching_from_source(transfer)
            self._set_waiting(transfer, page.refused)
            return  # The retry timer repeats the request.
        if sender not in transfer.incomplete_sources or page.complete:
            transfer.waiting_on = ""
            transfer.waited = 0
        self.losses.merge(page.losses)
        transfer.holders[sender] = page.holders
        if page.is_damaged:
            transfer.damaged_sources.add(sender)
        if page.last and (member_record := self._members.records.get(sender)):
            transfer.fetched_disks.add((sender, page.disk or member_record.disk))
        old_progress = transfer.current_progress
        size = 0
        for key, versions in page.records:
            size += len(key) + size_of(versions)
            self._replica.write(transfer.partition, key, versions, kind="transfer", sender=sender)
        self._throttle.consume_bytes(size)
        new_progress = SourceProgress(
            after=page.records[-1][0] if page.records else old_progress.after,
            keys=old_progress.keys + len(page.records),
            size=old_progress.size + size,
            total=page.total,
            incomplete=old_progress.incomplete or not page.complete,
        )
        # This write is a barrier. The page counts, and the next page is requested, only when the
        # merged records are on disk.
        self._out.persist(
            self._progress_disk_writes(transfer, new_progress, is_last_page=page.last),
            partial(self._on_page_persisted, transfer, transfer.number, new_progress, page.last),
        )

    def _can_use_late_page(self, transfer: PartitionTransfer, page: FetchPage) -> bool:
        """Return whether the source has sent its data, and the transfer is allowed to run."""
        is_withheld = transfer.requests[page.number].only_if_complete and not page.complete
        if page.refused or is_withheld:
            return False
        others = [each for each in self._transfers.values() if each.source and each is not transfer]
        return len(others) < self._config.transfers_parallel

    def _progress_disk_writes(
        self, transfer: PartitionTransfer, new_progress: SourceProgress, *, is_last_page: bool
    ) -> tuple[PutMeta, ...]:
        """Return the disk write that saves a transfer's progress along with a received page. Return
        no write if the whole partition fits in one page.
        """
        partition = transfer.partition
        if is_last_page and partition not in self._stored:
            return ()
        self._stored.add(partition)
        progress = {**transfer.progress, transfer.source: new_progress}
        merged = tuple(sorted(transfer.merged))
        if is_last_page:
            del progress[transfer.source]
            merged += () if new_progress.incomplete else (transfer.source,)
        saved = StoredTransfer(self._placement.ring.digest, merged, progress)
        return (PutMeta(_progress_meta_key(partition), msgspec.msgpack.encode(saved)),)

    def _on_page_persisted(
        self,
        transfer: PartitionTransfer,
        request_id: int,
        new_progress: SourceProgress,
        is_last_page: bool,
        error: str,
    ) -> None:
        if transfer.number != request_id or self._transfers.get(transfer.partition) is not transfer:
            return
        transfer.number = 0
        if error:
            self._stop_fetching_from_source(transfer)
            self._set_waiting(transfer, "the disk to store the received data")
            return
        transfer.keys += new_progress.keys - transfer.current_progress.keys
        transfer.size += new_progress.size - transfer.current_progress.size
        transfer.progress[transfer.source] = new_progress
        if not is_last_page:
            self._report_progress(transfer)
            if not self._throttle.wait_us(self._out.now):
                self._request_page(transfer)
            else:
                self.run_pending()  # The timer continues the transfer when the rate limit allows it.
            return
        self._finish_fetch_from_source(transfer, new_progress)
        self._continue_transfer(transfer)
        self.run_pending()

    def _finish_fetch_from_source(
        self, transfer: PartitionTransfer, new_progress: SourceProgress
    ) -> None:
        source = transfer.source
        sent_nothing = self._selector.is_repeat_fetch(transfer) and new_progress.incomplete
        elapsed = self._out.now - transfer.started
        self._stop_fetching_from_source(transfer)
        del transfer.progress[source]
        transfer.unresponsive.discard(source)
        transfer.asked.add(source)
        if new_progress.incomplete:
            transfer.incomplete_sources.add(source)
        else:
            transfer.merged.add(source)
        if not sent_nothing:
            self._selector.mark_fetched(source, transfer.partition)
            keys, size = new_progress.keys, new_progress.size
            self._out.emit(TransferFinished(transfer.partition, source, keys, size, elapsed))

    def _report_progress(self, transfer: PartitionTransfer) -> None:
        now = self._out.now
        if now - max(transfer.reported_at, transfer.started) < self._config.transfer_told_us:
            return
        transfer.reported_at = now
        progress = transfer.current_progress
        self._out.emit(
            TransferProgressed(
                transfer.partition,
                transfer.source,
                progress.keys,
                progress.size,
                progress.total,
                transfer.bytes_per_second(now),
                transfer.eta_us(now),
            )
        )

    def _finish_transfer(self, transfer: PartitionTransfer) -> None:
        self._remove_transfer(transfer.partition)
        if transfer.only_drainers:
            return
        self._flag_possible_data_loss(transfer)
        earlier_losses = self.losses.records
        if not (transfer.merged or self._damaged_replicas(transfer)):
            self._record_empty_start(transfer)
        self._record_unread_quorum(transfer)
        has_unread_keepers = self._record_unread_keepers(transfer)
        lost: tuple[LostPartitions, ...] = ()
        if has_unread_keepers or not transfer.merged or self.losses.records != earlier_losses:
            lost = self.losses.status_rows()
        self.receiving.discard(transfer.partition)
        self.source.damaged.discard(transfer.partition)
        self.source.complete.add(transfer.partition)
        self._out.emit(PartitionFilled(transfer.partition, len(self.receiving), lost))
        self._out.set_timer(("remember",), self._out.now + self._config.transfer_retry_us)

    def _record_empty_start(self, transfer: PartitionTransfer) -> None:
        """Record which holders were unavailable to a transfer that found no complete replica."""
        own_disk = self._out.name, self._members.own_record.disk
        holders = set(self.holders.of(transfer.partition)).union(*transfer.holders.values())
        if not transfer.holders and holders <= {own_disk}:
            # A new member that no source has answered doesn't know who had the partition.
            names = self._members.roster.possible_holders()
            member_records = (self._members.records[name] for name in names)
            holders = {(member_record.name, member_record.disk) for member_record in member_records}
        unavailable = holders - transfer.fetched_disks - {own_disk}
        self.losses.record_empty_start(transfer.partition, unavailable)

    def _record_unread_quorum(self, transfer: PartitionTransfer) -> None:
        """Record which unread holders might have every replica of a write."""
        partition, quorum = transfer.partition, self._config.write_quorum
        # The ring has fewer replicas after a removal, but the earlier writes had all of them.
        has_enough_sources = len(transfer.merged) > self._out.config.ring.replicas - quorum
        if has_enough_sources or not self._placement.uses_fallbacks:
            return
        holders = set(self.holders.of(partition)).union(*transfer.holders.values())
        unread = self._unread_disks(transfer, holders)
        needed = len(unread) - quorum + 1
        if needed >= 1:
            self.unread_holders.add(self.losses.pending_loss(partition, unread, needed))
        if damaged := self._damaged_replicas(transfer) - {name for name, _ in unread}:
            # A corrupt record is an erased replica that can't return.
            unread = self._unread_disks(transfer, self.losses.with_successors(unread))
            needed = min(len(unread), len(unread) + len(damaged) - quorum + 1)
            if needed >= 1:
                self.losses.record_unread((partition,), unread, needed)

    def _unread_disks(self, transfer: PartitionTransfer, disks: set[DiskId]) -> set[DiskId]:
        # A complete source has already accounted for its earlier disks.
        unread = {d for d in disks - self._read_disks(transfer) if d[0] not in transfer.merged}
        return self.losses.without_replacements(unread)

    def _damaged_replicas(self, transfer: PartitionTransfer) -> set[NodeId]:
        names = transfer.damaged_sources - transfer.merged
        if self.source.might_lack_corrupt_write(transfer.partition):
            names.add(self._out.name)
        return names

    def _read_disks(self, transfer: PartitionTransfer) -> set[DiskId]:
        """Return the disks whose data for the partition this node now has."""
        member_records = self._members.records
        read = {(self._out.name, self._members.own_record.disk), *transfer.fetched_disks}
        # A restart keeps only the names of the merged sources.
        return read.union(
            (name, member_records[name].disk) for name in transfer.merged if name in member_records
        )

    def _record_unread_keepers(self, transfer: PartitionTransfer) -> bool:
        """Record a loss if members outside the ring might have the only remaining replica of a write.
        Return whether that is the case.
        """
        has_enough_sources = len(transfer.merged) >= self._selector.count_sources_wanted()
        if has_enough_sources or not self._placement.uses_fallbacks:
            return False
        read = self._read_disks(transfer)
        keepers = {
            (member_record.name, member_record.disk)
            for member_record in off_ring_keepers(self._members)
        } - read
        unread = self.losses.without_replacements(
            keepers.union(self.holders.of(transfer.partition), *transfer.holders.values()) - read
        )
        needed = len(keepers)
        if any(transfer.holders.values()):  # A new disk knows the holders only from its sources.
            needed = min(needed, len(unread) - self._config.write_quorum + 1)
        if needed < 1:
            return False
        partitions: Iterable[int] = (transfer.partition,)
        if any(map(self.losses.is_erased, unread)):
            # As fallback nodes, a keeper and an erased disk can have shared a write of any partition.
            partitions = range(self._placement.ring.partitions)
        self.losses.record_unread(partitions, keepers, needed)
        return True

    def _flag_possible_data_loss(self, transfer: PartitionTransfer) -> None:
        """Record whether a transferred partition might still be missing writes.

        That can happen if the transfer found too few complete replicas, and too many of the
        partition's owners have new disks.
        """
        if len(transfer.merged) >= self._selector.count_sources_needed():
            self.unproven.discard(transfer.partition)
        elif (
            self._selector.count_owners_with_new_disks(transfer.partition)
            >= self._config.write_quorum
        ):
            self.unproven.add(transfer.partition)

    def on_peer_lost(self, name: NodeId) -> None:
        """Stall the transfers from a source whose connection was lost, and retry them after a
        delay.
        """
        for transfer in list(self._transfers.values()):
            if transfer.source == name and transfer.awaits_page:
                self._abandon_failed_source(transfer, f"the connection to {name} was lost")
                transfer.retry_at = self._out.now + self._config.transfer_retry_us
        self.run_pending()


def _progress_meta_key(partition: int) -> str:
    return f"filling/{partition}"
