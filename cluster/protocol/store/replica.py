"""A node's local records: applying client writes, merging replicated versions, and a write-through
cache.

A write is acknowledged only after it is on this node's disk (`Persisted`). A write to a partition
that this node doesn't own is stored with a hint for the owners.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from cluster.config import ORDERED_ARCHITECTURES, TimeUs
from cluster.facts.node import HintStored, SiblingsKept
from cluster.protocol.effects import DiskWrite, DropRecord, PutMeta, PutRecord, Records, StoredHint
from cluster.protocol.messages import (
    DeleteRequest,
    PutRequest,
    Refusal,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.outbox import OnPersisted, Outbox
from cluster.protocol.records.crdt import SetAdd
from cluster.protocol.records.receipt_history import ReceiptHistory
from cluster.protocol.records.receipts import (
    ReceiptArchive,
    Receipts,
    derive_write_id,
    issue_receipt,
)
from cluster.protocol.records.room_records import find_newer_fencing_token
from cluster.protocol.records.typed_records import (
    UpdateRejection,
    apply_crdt_update,
    elements_to_compact,
    has_typed_value,
    is_reserved_type,
    type_and_value,
)
from cluster.protocol.records.versions import (
    EMPTY,
    Record,
    Versions,
    actor_id_for_write,
    put,
    scan_position,
    total_value_bytes,
    with_receipts,
    without_invented_counters,
)
from cluster.protocol.store.arrivals import ArrivalLog
from cluster.protocol.store.hints import Hints
from cluster.protocol.store.operations import WriteRequest
from cluster.protocol.store.placement import Placement
from cluster.protocol.store.tombstones import ReapedKeys
from cluster.values.key_names import format_key, name_to_report
from cluster.values.members import NOBODY, NodeId
from cluster.values.replicas import Arrival, ArrivalKind
from cluster.values.rooms import FENCED, NO_TOKEN, Token, format_fence_error, room_name_from_key

OnChange = Callable[[int, bytes, Record | None, Record | None], None]
"""Callback that receives the partition, the key, the old record and the new record after a change.
"""


class RecordCache:
    """A write-through cache over `Records` that lasts for the handling of one input.

    Effects run after the input that produced them, so the disk doesn't show an input's own writes
    yet. The cache prevents later steps of the same input from using an outdated record. It also
    reports every write with the record that it replaces, so the Merkle trees are updated without
    disk reads. One input can have several messages, so `scan` and `keys` include its writes too.
    `leaf` doesn't, because anti-entropy repeats its comparisons.
    """

    def __init__(self, records: Records) -> None:
        self._records = records
        self.held: dict[tuple[int, bytes], Record | None] = {}
        """Records that the current input has read or written, by (partition, key)."""
        self.written_metas: dict[str, bytes] = {}
        """Metadata that the current input has written, by name."""
        self._added_keys: dict[int, int] = {}
        """Number of keys that the current input has added minus those that it has dropped, by partition."""
        self.on_change: OnChange = lambda _partition, _key, _old, _new: None
        self.on_corruption: Callable[[int], None] = lambda _partition: None
        """Callback that receives a partition during the read that finds a corrupt record in it."""
        self.corrupt_counts = records.corrupt_counts
        self._noticed_counts: dict[int, int] = {}

    def clear(self) -> None:
        """Clear the cache for a new input. The previous input's writes are now visible in storage."""
        self.held.clear()
        if self.written_metas or self._added_keys:  # Most inputs leave both empty.
            self.written_metas.clear()
            self._added_keys.clear()

    def end_input(self) -> None:
        """Stop counting the input's keys, because the storage counts them once the effects have run.
        The simulator lists keys between two inputs.
        """
        if self._added_keys:
            self._added_keys.clear()

    def apply_writes(self, writes: tuple[DiskWrite, ...]) -> None:
        for write in writes:
            if isinstance(write, PutRecord):
                self._cache_record(write.partition, write.key, write.record)
            elif isinstance(write, DropRecord):
                self._cache_record(write.partition, write.key, None)
            elif isinstance(write, PutMeta):
                self.written_metas[write.name] = write.blob

    def _cache_record(self, partition: int, key: bytes, record: Record | None) -> None:
        cache_key = (partition, key)
        old = self.held[cache_key] if cache_key in self.held else self.load(partition, key)
        self.held[cache_key] = record
        if (old is None) != (record is None):
            change = 1 if old is None else -1
            self._added_keys[partition] = self._added_keys.get(partition, 0) + change
        self.on_change(partition, key, old, record)

    def keys(self, partition: int) -> int:
        """Return the number of keys in a partition."""
        return self._records.keys(partition) + self._added_keys.get(partition, 0)

    def load(self, partition: int, key: bytes) -> Record | None:
        cache_key = (partition, key)
        if cache_key in self.held:
            return self.held[cache_key]
        record = self.held[cache_key] = self._records.load(partition, key)
        if record is None and partition in self.corrupt_counts:
            self._notice_corruption(partition)
        return record

    def _notice_corruption(self, partition: int) -> None:
        """Report new corruption at once, because `CorruptionFound` would arrive after the response."""
        count = self.corrupt_counts.get(partition, 0)
        if count != self._noticed_counts.get(partition, 0):
            self._noticed_counts[partition] = count
            self.on_corruption(partition)

    def scan(self, partition: int, after: bytes, bytes_max: int) -> list[tuple[bytes, Record]]:
        rows = self._records.scan(partition, after, bytes_max)
        self._notice_corruption(partition)
        held = {key: record for (each, key), record in self.held.items() if each == partition}
        if not held:
            return rows
        page = dict(rows)
        for key, record in held.items():
            position = scan_position(key)
            is_behind = bool(after) and position <= scan_position(after)
            if is_behind or (rows and position > scan_position(rows[-1][0])):
                continue  # The key belongs to another page.
            if record is None:
                page.pop(key, None)
            else:
                page[key] = record
        if rows and not page:  # An empty page would end the scan.
            return self.scan(partition, rows[-1][0], bytes_max)
        return sorted(page.items(), key=lambda row: scan_position(row[0]))

    def leaf(
        self, partition: int, leaf: int, leaves: int, after: bytes, bytes_max: int
    ) -> list[tuple[bytes, Record]]:
        rows = self._records.leaf(partition, leaf, leaves, after, bytes_max)
        self._notice_corruption(partition)
        return rows

    def hints(self) -> Iterator[StoredHint]:
        """Return all stored hints. The node reads them once at startup."""
        return self._records.hints()

    def meta(self, name: str) -> bytes | None:
        if name in self.written_metas:
            return self.written_metas[name]
        return self._records.meta(name)


# Oversized records are rejected before they are stored, so that every record fits in one frame. A
# single oversized record would block the transfer of all other keys.
_TOO_MANY_SIBLINGS = Refusal(
    409,
    "too many siblings",
    "not written: the key has too many unresolved siblings; read the key, and then write "
    "with the context of that read",
)
_CONTEXT_TOO_LONG = Refusal(
    409,
    "context too long",
    "not written: the key's causal context has reached its size limit; read the value and "
    "write it under another key",
)
TYPED_VALUE_CONFLICT = Refusal(
    409,
    "does not fit",
    "not written: the key contains a typed value; use an update to change the value. To overwrite it, read the key and pass the returned context to put",
)
_TOO_MANY_HINTS = Refusal(
    503,
    "too many hints",
    "not written: an owner of the key is unavailable, and this node cannot store any more hints for that owner; "
    "send the request to another node",
)
UNVERIFIABLE_REPEAT = WriteResponse(
    "maybe written",
    (),
    0,
    {},
    0,
    "the repeat was not applied, because this node cannot determine whether an earlier attempt was; "
    "read the key to find out",
)


class Replica:
    """Applies client writes and replicated writes to this node's records."""

    def __init__(
        self,
        out: Outbox,
        records: Records,
        placement: Placement,
        hints: Hints,
        reaped_keys: ReapedKeys,
        archive: ReceiptArchive | None = None,
    ) -> None:
        self._out = out
        self._records = records
        self._placement = placement
        self._hints = hints
        self._reaped_keys = reaped_keys
        self.receipts = ReceiptHistory(archive or ReceiptArchive())
        self.arrivals = ArrivalLog()
        self._serial = 0
        self._retired_serial = 0
        """Highest retired actor serial. Retired actors create no more versions (see
        `retire_writer_ids`).
        """

    def read(self, partition: int, key: bytes) -> Versions:
        """Return the local versions of a key, or `EMPTY` if this node has no record."""
        record = self._records.load(partition, key)
        return record.versions if record is not None else EMPTY

    def hint_targets(self, partition: int, key: bytes) -> tuple[NodeId, ...]:
        """Return the nodes to which this node still has to deliver a key."""
        return self._hints.targets_for(partition, key)

    def watch_arrivals(self, key: bytes) -> tuple[Arrival, ...] | None:
        """Return how the latest versions of a key arrived, or None if a master stores the records."""
        if self._out.config.architecture.kind in ORDERED_ARCHITECTURES:
            return None
        return self.arrivals.watch(key)

    def owns(self, partition: int) -> bool:
        """Return whether this node owns the partition in its current ring."""
        return self._placement.owns(partition)

    def retire_writer_ids(self) -> None:
        """Stop using this node's existing writer IDs (actors in version vectors) after a failed
        disk write.

        The failed write is rolled back locally, but peers might have received it. An actor that
        continued from the older record would assign the same version to two writes, and one of them
        would be lost.
        """
        self._retired_serial = self._serial

    def apply_client_write(
        self,
        partition: int,
        request: WriteRequest,
        hint_for: NodeId,
        on_stored: OnPersisted,
        read_versions: Versions = EMPTY,
        on_duplicate: Callable[[Receipts], None] | None = None,
        received_at: TimeUs = 0,
    ) -> Versions | Refusal | WriteResponse:
        """Assign a version to a client's write, store the write, and return the key's new versions.

        If the method returns a `Refusal`, nothing was stored. Hint capacity is checked first,
        because a write that this node rejects must not be sent to other replicas. `read_versions` is the
        result of a read, which is merged into the local record before the write is applied.

        If an earlier attempt of the write has been applied, the write gets no new version, and
        `on_duplicate` receives the receipts of that attempt. If the replica can't rule that out for
        an update that would change the value, it stores nothing and returns `UNVERIFIABLE_REPEAT`.
        A put or a delete is always applied, because it replaces only the versions in its context.
        """
        key = request.key
        for target in self._hint_targets(partition, hint_for):
            if not self._hints.has_capacity(target, partition, key):
                return _TOO_MANY_HINTS
        record = self._records.load(partition, key)
        self._serial += 1
        actor = actor_id_for_write(
            record, self._out.name, self._out.epoch, self._serial, self._retired_serial
        )
        before = record.versions if record else self._reaped_keys.last_versions(partition, key)
        if read_versions.siblings:
            before = self.receipts.merge(key, before, read_versions, self._out.now)
        write_id = request.write_id
        if write_id is not None and (applied := self.receipts.find(key, before, write_id)):
            if on_duplicate is not None:
                on_duplicate(applied)
            unchanged = with_receipts(before, applied)
            local_actor = record.local_actor if record else ""
            self._store(partition, key, Record(unchanged, local_actor), hint_for, on_stored)
            return unchanged
        after = self._apply_request(before, actor, request)
        if isinstance(after, Refusal):
            return after
        may_be_applied = self._may_have_missed_attempt(request, before, received_at)
        if may_be_applied and type_and_value(after) != type_and_value(before):
            return UNVERIFIABLE_REPEAT
        after = self._add_receipts(after, actor, request)
        if (higher_token := _find_higher_fencing_token(key, before, after, actor)) > NO_TOKEN:
            return Refusal(
                409, FENCED, format_fence_error(higher_token, self._out.name), higher_token.number
            )
        if refusal := self._check_size(request, before, after, actor):
            return refusal
        if len(after.siblings) > 1:
            self._report_siblings(key, after)
        if before.receipts:
            self.receipts.archive.archive_dropped(
                key, before.receipts, after.receipts, self._out.now
            )
        self._store(partition, key, Record(after, actor), hint_for, on_stored)
        stored = record.versions if record else EMPTY
        self.arrivals.add(key, stored, after, kind="write", sender=NOBODY, at=self._out.now)
        return after

    def _check_size(
        self, request: WriteRequest, before: Versions, after: Versions, writer_id: str
    ) -> Refusal | None:
        """Check the record that a write would create against the limits.

        A merge can exceed the limits, so a delete is rejected only for what its own context adds.
        """
        config = self._out.config.data
        is_delete = isinstance(request, DeleteRequest)
        if len(after.context) > config.context_entries_max:
            new_actors = after.context.keys() - before.context.keys() - {writer_id}
            if new_actors or not is_delete:
                return _CONTEXT_TOO_LONG
        if len(after.siblings) == 1 or (is_delete and len(after.siblings) <= len(before.siblings)):
            return None
        too_many_siblings = len(after.siblings) > config.siblings_max
        if too_many_siblings or total_value_bytes(after) > config.record_bytes_max:
            return _TOO_MANY_SIBLINGS
        return None

    def _may_have_missed_attempt(
        self, request: WriteRequest, stored: Versions, received_at: TimeUs
    ) -> bool:
        """Return whether `stored` might include an attempt of an update, without its receipt."""
        write_id = request.write_id
        if write_id is None or not write_id.age_us or not isinstance(request, UpdateRequest):
            return False
        return not self.receipts.is_complete(
            request.key, stored, write_id.first_attempt_at(received_at)
        )

    def _add_receipts(self, versions: Versions, writer_id: str, request: WriteRequest) -> Versions:
        """Add a write's own receipt and the receipts that it carries to the versions it created."""
        if request.write_id is not None or (
            versions.receipts and isinstance(request, UpdateRequest)
        ):
            # An update without a receipt would look like a gap to the other replicas.
            dot = writer_id, versions.context[writer_id]
            write_id = request.write_id or derive_write_id(*dot)
            receipt = issue_receipt(versions.receipts, write_id, dot, self._out.now)
            versions = with_receipts(versions, (receipt,))
        if isinstance(request, UpdateRequest) or not request.receipts:
            return versions
        return with_receipts(versions, request.receipts)

    def _apply_request(
        self, current: Versions, writer_id: str, request: WriteRequest
    ) -> Versions | Refusal:
        at = self._out.now + self._out.clock_offset_us
        match request:
            case PutRequest(_, value, content_type, context):
                context = without_invented_counters(context, current.context)
                after = put(current, context, writer_id, value, content_type, at)
                return TYPED_VALUE_CONFLICT if has_typed_value(after) else after
            case DeleteRequest(_, context):
                context = without_invented_counters(context, current.context)
                return put(current, context, writer_id, None, request.tombstone_type, at)
            case UpdateRequest():
                return self._apply_update(current, writer_id, request)

    def _apply_update(
        self, current: Versions, writer_id: str, request: UpdateRequest
    ) -> Versions | Refusal:
        """Apply an update to a typed value.

        An addition with an identity keeps the earlier dots of its elements. To bound their number,
        an element with too many dots is added by a separate write without an identity instead.
        """
        update, limits = request.update, self._out.config.data
        has_identity = request.write_id is not None
        if (
            has_identity
            and isinstance(update, SetAdd)
            and (crowded := elements_to_compact(current, update, limits))
        ):
            compaction = UpdateRequest(request.key, SetAdd(crowded))
            compacted = self._apply_update(current, writer_id, compaction)
            if isinstance(compacted, Refusal):
                return compacted
            current = self._add_receipts(compacted, writer_id, compaction)
            added = set(crowded)
            update = SetAdd(tuple(e for e in update.elements if e not in added))
        at = self._out.now + self._out.clock_offset_us
        result = apply_crdt_update(
            current, writer_id, update, at, limits, may_have_twin=has_identity
        )
        if isinstance(result, UpdateRejection):
            return Refusal(409, "does not fit", f"not written: {result.why}")
        return result

    def find_newer_fencing_token(self, partition: int, key: bytes, versions: Versions) -> Token:
        """Check whether a write comes from an outdated owner of a room. Return the newer fencing
        token that blocks the write, or `NO_TOKEN` if the write is allowed.

        Only new writes are checked. Versions from hints, anti-entropy and transfers have already
        been accepted by a replica.
        """
        if (record := self._records.load(partition, key)) is None:
            return NO_TOKEN
        return find_newer_fencing_token(record.versions, versions)

    def write(
        self,
        partition: int,
        key: bytes,
        versions: Versions,
        hint_for: NodeId = NOBODY,
        on_stored: OnPersisted | None = None,
        *,
        kind: ArrivalKind = "write",
        sender: NodeId = NOBODY,
    ) -> None:
        """Merge another replica's versions into the local record, and call `on_stored` when the result
        is on disk. `kind` and `sender` describe the message that brought the versions.

        An empty or oversized key is ignored. An empty key would be mistaken for the start of a
        scan, which would then never advance.
        """
        if not 0 < len(key) <= self._out.config.data.key_bytes_max:
            self._out.persist((), on_stored)
            return
        record = self._records.load(partition, key)
        if record is None:
            self.receipts.note_arrival(key, {}, versions, self._out.now)
            before, local_actor = EMPTY, ""
            after = self._reaped_keys.without_deleted_versions(partition, key, versions)
            if versions.siblings and not after.siblings:
                # The write is older than a delete that was already reaped.
                self._out.persist((), on_stored)
                return
        else:
            before, local_actor = record.versions, record.local_actor
            after = self.receipts.merge(key, before, versions, self._out.now)
            if after == before and not hint_for and self._placement.owns(partition):
                self._out.persist((), on_stored)
                return
            count = len(after.siblings)
            if count > 1 and count > max(len(before.siblings), len(versions.siblings)):
                self._report_siblings(key, after)
        if self._store(partition, key, Record(after, local_actor), hint_for, on_stored):
            self.arrivals.add(key, before, after, kind=kind, sender=sender, at=self._out.now)

    def _report_siblings(self, key: bytes, versions: Versions) -> None:
        """Report a conflict. Concurrent versions of a typed value are none, because reads merge them."""
        types = {sibling.content_type for sibling in versions.siblings if sibling.value is not None}
        if len(types) != 1 or not is_reserved_type(types.pop()):
            self._out.emit(
                SiblingsKept(format_key(key), len(versions.siblings), name_to_report(key))
            )

    def _hint_targets(self, partition: int, hint_for: NodeId) -> tuple[NodeId, ...]:
        """Return the nodes to which this node must deliver a write later (hinted handoff). The
        result is empty if this node owns the partition itself.
        """
        if self._placement.owns(partition):
            return ()
        return (hint_for,) if hint_for else self._placement.ring.owners[partition]

    def _store(
        self,
        partition: int,
        key: bytes,
        record: Record,
        hint_for: NodeId,
        on_stored: OnPersisted | None,
    ) -> bool:
        """Write a record with its hints. Return False if the node has no room for those hints."""
        writes: list[DiskWrite] = [PutRecord(partition, key, record)]
        is_traced_hint = hint_for != NOBODY and bool(self._out.causing_fact_ids)
        if not self._placement.owns(partition):
            # This node is a fallback node, or the coordinator used an older ring.
            targets = self._hint_targets(partition, hint_for)
            for target in targets:
                hint = self._hints.add(target, partition, key)
                if hint is None:
                    if on_stored is not None:
                        on_stored(f"{self._out.name} has reached its limit of hints for {target}")
                    return False
                writes.append(hint)
            if self._out.try_use_trace_budget() or is_traced_hint:
                self._report_hint(targets[0], key)
        elif hint_for and hint_for != self._out.name:
            hint = self._hints.add(hint_for, partition, key)
            if hint is not None:
                writes.append(hint)
                if is_traced_hint:
                    self._report_hint(hint_for, key)
        self._out.persist(tuple(writes), on_stored)
        return True

    def _report_hint(self, target: NodeId, key: bytes) -> None:
        depth = self._hints.count_for_target(target)
        self._out.emit(HintStored(target, format_key(key), depth, name_to_report(key)))


def _find_higher_fencing_token(
    key: bytes, before: Versions, after: Versions, writer_id: str
) -> Token:
    """Check a new write to a room's record against the stored fencing tokens. Return the higher
    token that blocks the write, or `NO_TOKEN` if the write is allowed.
    """
    if room_name_from_key(key) is None:
        return NO_TOKEN
    counter = after.context[writer_id]
    minted = tuple(s for s in after.siblings if (s.actor, s.counter) == (writer_id, counter))
    others = tuple(s for s in after.siblings if s not in minted)
    return find_newer_fencing_token(Versions(before.context, others), Versions({}, minted))
