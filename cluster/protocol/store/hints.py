"""Hinted handoff: store writes for unreachable owners and deliver them later (Dynamo, section 4.6).

A hint records that one owner, the target, still needs one key. A hint contains no value. Delivery
reads the key's record from the local store, so the target receives every version that this node has
at that time.

Each target has at most one batch of hints in flight. A delivered hint is dropped only after the
recipient confirms that the write is on its disk. If a target leaves the ring, its hints are
reassigned to the partition's current owners.

Two limits apply:

- A hint that isn't delivered within `hint_window_us` expires, and the node emits `HintsExpired`.
  The record stays until every owner has it (see `cluster.protocol.store.misplaced`).
- The node stores up to `hints_max` hints per target. It rejects further hints, and doesn't
  acknowledge a write that depends on a rejected hint.
"""

from __future__ import annotations

from itertools import islice, takewhile
from typing import Final

from msgspec import Struct

from cluster.config import DataConfig
from cluster.facts.node import HintsDelivered, HintsExpired, HintsHandedOver
from cluster.protocol.effects import DiskWrite, DropHint, PutHint, Records
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import ReplicaWrite
from cluster.protocol.outbox import Outbox
from cluster.protocol.store.placement import Placement
from cluster.protocol.store.ring import Ring
from cluster.values.members import NOBODY, MemberState, NodeId
from cluster.values.snapshot import HintCount

EXPIRIES_MAX: Final = 1_024
"""Maximum number of hints that expire per target in one retry. The rest expire in later retries."""
HintKey = tuple[int, bytes]
"""Location of a record in the store, as (partition, key)."""


class _Hint(Struct, frozen=True):
    """The in-memory state of one hint, which is a reminder to deliver a key to a replica that
    missed a write.
    """

    at: int
    """Time when the hint was created, in microseconds. Later writes to the key don't change it."""
    stamp: int
    """Sequence number that changes on every write to the key, to detect writes during delivery."""


class _HintBatch(Struct):
    """A batch of hints (missed writes) that was sent to one node and is awaiting acknowledgement."""

    started: int
    waiting: dict[int, tuple[HintKey, _Hint]]
    """Hints that have no response yet, by request number, in the state in which they were sent."""
    done: list[tuple[HintKey, _Hint]]
    """Hints that the recipient has acknowledged."""
    handed_over: bool
    """Whether the batch was sent to other nodes because the target is down."""
    refused: bool = False
    """Whether any hint was rejected. If so, the next batch waits for the retry timer."""


class Hints:
    """The hints that one node stores for other members, persisted on disk and indexed in memory."""

    def __init__(
        self,
        out: Outbox,
        config: DataConfig,
        members: Membership,
        placement: Placement,
        records: Records,
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._placement = placement
        self._records = records
        self._hints_by_target: dict[NodeId, dict[HintKey, _Hint]] = {}
        """The hints for each target, oldest first."""
        self._target_counts: dict[HintKey, int] = {}
        self._batches: dict[NodeId, _HintBatch] = {}
        self._target_by_request: dict[int, NodeId] = {}
        self._request_counter = out.numbers
        self._last_stamp = 0
        self.is_draining = False
        """Whether this node is draining, and so passes hints for down targets to other nodes."""

    def load(self) -> None:
        """Load the hints that were on disk at startup, and schedule their delivery.

        Storage returns hints in no particular order, so they are sorted by age. If the clock was
        set back, a hint with a future timestamp is treated as new.
        """
        for target, partition, key, at in sorted(self._records.hints(), key=lambda hint: hint[3]):
            self._add_hint(target, (partition, key), min(at, self._out.now))
        for target in self._hints_by_target:
            self._schedule_retry(target)

    def _add_hint(self, target: NodeId, location: HintKey, created_us: int) -> None:
        hints = self._hints_by_target.setdefault(target, {})
        self._last_stamp += 1
        existing = hints.get(location)
        if existing is None:
            self._target_counts[location] = self._target_counts.get(location, 0) + 1
        hints[location] = _Hint(
            existing.at if existing is not None else created_us, self._last_stamp
        )

    def _remove_hint(self, target: NodeId, location: HintKey) -> list[DiskWrite]:
        """Remove a hint from the index, and return the disk writes that the caller must persist."""
        hints = self._hints_by_target.get(target)
        if hints is None or hints.pop(location, None) is None:
            return []
        if not hints:
            del self._hints_by_target[target]
        self._target_counts[location] -= 1
        if not self._target_counts[location]:
            del self._target_counts[location]
        return [DropHint(target, *location)]

    # --- storing and querying hints -----------------------------------------------------------

    def has_capacity(self, target: NodeId, partition: int, key: bytes) -> bool:
        hints = self._hints_by_target.get(target, {})
        return (partition, key) in hints or len(hints) < self._config.hints_max

    def add(self, target: NodeId, partition: int, key: bytes) -> DiskWrite | None:
        """Record that `target` needs this key, and return a disk write for the caller to persist.

        Return None if the hint is new and the target already has `hints_max` hints.
        """
        if not self.has_capacity(target, partition, key):
            return None
        if target not in self._hints_by_target:
            self._schedule_retry(target)
        self._add_hint(target, (partition, key), self._out.now)
        return PutHint(target, partition, key, self._hints_by_target[target][partition, key].at)

    def has_hint(self, partition: int, key: bytes) -> bool:
        """Return whether this node has a pending hint for the key, for any target."""
        return (partition, key) in self._target_counts

    def targets_for(self, partition: int, key: bytes) -> tuple[NodeId, ...]:
        """Return the nodes for which this node has a pending hint for the key."""
        if not self.has_hint(partition, key):
            return ()
        location = (partition, key)
        return tuple(sorted(t for t, hints in self._hints_by_target.items() if location in hints))

    def count_for_target(self, target: NodeId) -> int:
        return len(self._hints_by_target.get(target, ()))

    def counts_by_target(self) -> tuple[HintCount, ...]:
        """Return the number of hints and the time of the oldest hint for each target."""
        return tuple(
            HintCount(target, len(hints), next(iter(hints.values())).at)
            for target, hints in sorted(self._hints_by_target.items())
            if hints
        )

    # --- delivery -----------------------------------------------------------------------------

    def _schedule_retry(self, target: NodeId) -> None:
        self._out.set_timer(("hints", target), self._out.now + self._config.hint_retry_us)

    def retry_delivery(self, target: NodeId) -> None:
        """Retry the delivery of missed writes (hints) to the node `target`. First abandon any batch
        that has timed out, and drop the hints that have expired.
        """
        batch = self._batches.get(target)
        if batch is not None and self._out.now - batch.started >= self._config.hint_retry_us:
            self._finish_batch(target)
        if "hint-expiry" not in self._out.hold.timers:
            self._drop_expired(target)
        if self._members.state(target) in (MemberState.REMOVED, MemberState.LEFT):
            # A write that used an older ring can create a hint after its target has left.
            self._reassign_hints(target, self._placement.ring)
        self.deliver(target)
        if self.count_for_target(target):
            self._schedule_retry(target)

    def _drop_expired(self, target: NodeId) -> None:
        """Drop hints that are older than `hint_window_us`, and emit `HintsExpired`.

        The records stay on disk, and anti-entropy delivers them later.
        """
        cutoff = self._out.now - self._config.hint_window_us
        hints = self._hints_by_target.get(target, {})
        oldest = islice(hints, EXPIRIES_MAX)
        expired = list(takewhile(lambda location: hints[location].at <= cutoff, oldest))
        if not expired:
            return
        oldest_created_at = hints[expired[0]].at
        writes = tuple(
            write for location in expired for write in self._remove_hint(target, location)
        )

        def on_stored(error: str) -> None:
            if error:
                self._restore_hints(writes, oldest_created_at)
            else:
                self._out.emit(HintsExpired(target, len(expired), oldest_created_at))

        self._out.persist(writes, on_stored)

    def deliver(self, target: NodeId) -> None:
        """Send the next batch of missed writes (hints) to the node `target`. Do nothing if a batch
        is already in flight.

        If the target is down, this node normally waits. A draining node can't wait, so it passes
        the batch to other nodes.
        """
        hints = self._hints_by_target.get(target)
        is_down = not self._members.is_alive(target)
        if not hints or target in self._batches or (is_down and not self.is_draining):
            return
        batch = _HintBatch(self._out.now, {}, [], is_down)
        locations = list(hints)[: self._config.hint_batch]
        drops: list[DiskWrite] = []
        traced = self._out.try_use_trace_budget(4)
        for location in locations:
            partition, key = location
            record = self._records.load(partition, key)
            if record is None:
                drops += self._remove_hint(target, location)
                continue
            recipient = self._find_fallback_node(partition, target) if is_down else target
            if recipient is None:
                continue
            self._request_counter += 1
            # The number is negative, because a coordinator's write numbers are positive.
            number = -self._request_counter
            batch.waiting[number] = (location, hints[location])
            self._target_by_request[number] = target
            hint_for = target if is_down else NOBODY
            write = ReplicaWrite(number, partition, key, record.versions, hint_for)
            self._members.send(recipient, write, traced=traced, key=key)
            traced = False
        if drops:
            self._persist(drops)
        if batch.waiting:
            self._batches[target] = batch

    def _find_fallback_node(self, partition: int, target: NodeId) -> NodeId | None:
        """Return another live node that can store a hint for `target`, preferring owners to
        fallback nodes.
        """
        for name in self._placement.ring.preference_list(partition):
            if name not in (target, self._out.name) and self._members.is_alive(name):
                return name
        return None

    def on_write_response(self, request_id: int, error: str) -> None:
        """Handle the response to one delivered hint, and send the next batch when this batch is
        complete.
        """
        target = self._target_by_request.pop(request_id, None)
        batch = self._batches.get(target) if target is not None else None
        if target is None or batch is None or request_id not in batch.waiting:
            return
        sent = batch.waiting.pop(request_id)
        if error:
            batch.refused = True
        else:
            batch.done.append(sent)
        if not batch.waiting:
            self._finish_batch(target)
            # After a rejection, wait for the retry timer. A full disk would otherwise reject the
            # same hints thousands of times per second.
            if not batch.refused:
                self.deliver(target)

    def _finish_batch(self, target: NodeId) -> None:
        batch = self._batches.pop(target)
        for number in batch.waiting:
            self._target_by_request.pop(number, None)
        writes: list[DiskWrite] = []
        for location, hint in batch.done:
            if self._hints_by_target.get(target, {}).get(location) != hint:
                continue  # The key was written again during delivery, so the target still needs it.
            # The record stays until every owner has it (see `antientropy`), because this copy might
            # have counted towards the write quorum.
            writes += self._remove_hint(target, location)
        if writes:
            self._persist(writes)
            fact_type = HintsHandedOver if batch.handed_over else HintsDelivered
            self._out.emit(fact_type(target, len(writes), self.count_for_target(target)))

    def _persist(self, writes: list[DiskWrite]) -> None:
        submitted = tuple(writes)
        self._out.persist(
            submitted,
            lambda refused: self._restore_hints(submitted, self._out.now) if refused else None,
        )

    def _restore_hints(self, writes: tuple[DiskWrite, ...], created_us: int) -> None:
        """Restore hints to the index after their deletion from disk failed, so that memory matches
        the disk. The hints expire as if they had been created at `created_us`.
        """
        drops = [write for write in writes if isinstance(write, DropHint)]
        for drop in drops:
            if drop.target not in self._hints_by_target:
                self._schedule_retry(drop.target)
            self._add_hint(drop.target, (drop.partition, drop.key), created_us)
        for target in {drop.target for drop in drops}:
            oldest_first = sorted(self._hints_by_target[target].items(), key=lambda row: row[1].at)
            self._hints_by_target[target] = dict(oldest_first)

    def on_peer_lost(self, name: NodeId) -> None:
        """End the batch in flight after the connection to its target is lost. Unacknowledged hints
        are sent again later.
        """
        if name in self._batches:
            self._finish_batch(name)

    def on_ring_changed(self, new: Ring) -> None:
        ring_members = set(new.members)
        for target in [t for t in self._hints_by_target if t not in ring_members]:
            self._reassign_hints(target, new)
        for target in list(self._hints_by_target):
            self.deliver(target)

    def _reassign_hints(self, target: NodeId, ring: Ring) -> None:
        """Redirect the undelivered writes (hints) of a member that has left the ring. Each hint
        goes to the current owners of its partition instead.
        """
        if target in self._batches:
            self._finish_batch(target)
        writes: list[DiskWrite] = []
        for location in list(self._hints_by_target.get(target, ())):
            partition, key = location
            for owner in ring.owners[partition]:
                if owner != self._out.name:
                    hint_write = self.add(owner, partition, key)
                    writes += [hint_write] if hint_write is not None else []
            writes += self._remove_hint(target, location)
        if writes:
            self._persist(writes)
