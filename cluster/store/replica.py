"""The records of one node: minting writes, merging what others know, and a write-through cache.

A write is confirmed once it is on disk here (`Persisted`), never before. One for a partition that
others own is kept with a hint for them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from cluster.effects import DiskWrite, DropRecord, PutRecord, Records
from cluster.facts import HintStored, SiblingsKept
from cluster.membership.members import NOBODY, NodeId
from cluster.messages import DeleteRequest, PutRequest, Refusal, UpdateRequest
from cluster.outbox import OnDisk, Outbox, key_text
from cluster.rooms.behaviour import FENCED, NO_TOKEN, Token, fence_text, fencing_token, room_of
from cluster.store.crdt import Misfit, reserved, updated
from cluster.store.hints import Hints
from cluster.store.operations import WriteRequest
from cluster.store.placement import Placement
from cluster.store.tombstones import ReapedKeys
from cluster.store.versions import EMPTY, Record, Versions, merge, minting_actor, put, size

OnChange = Callable[[int, bytes, Record | None, Record | None], None]
"""Called with partition, key, what was held and what is held now."""


class RecordCache:
    """`Records` with this input's own writes on top: a write-through cache for the length of one input.

    Effects are performed after the input that asked for them, so during an input the disk still shows
    what was before, and nobody may build on a record that is already out of date. Because every write
    passes here with the record it replaces, hash trees follow without reading anything back. Pages
    (`scan`, `leaf`) show the disk's.
    """

    def __init__(self, records: Records) -> None:
        self._records = records
        self.held: dict[tuple[int, bytes], Record | None] = {}
        """What this input has read or written."""
        self.keys: Callable[[int], int] = records.keys
        """How many keys are held of a partition."""
        self.on_change: OnChange = lambda _partition, _key, _old, _new: None

    def begin(self) -> None:
        """A new input: what the last one wrote can be read below by now."""
        self.held.clear()

    def wrote(self, writes: tuple[DiskWrite, ...]) -> None:
        for write in writes:
            if isinstance(write, PutRecord):
                self._change(write.partition, write.key, write.record)
            elif isinstance(write, DropRecord):
                self._change(write.partition, write.key, None)

    def _change(self, partition: int, key: bytes, record: Record | None) -> None:
        place = (partition, key)
        old = self.held[place] if place in self.held else self.load(partition, key)
        self.held[place] = record
        self.on_change(partition, key, old, record)

    def load(self, partition: int, key: bytes) -> Record | None:
        place = (partition, key)
        if place in self.held:
            return self.held[place]
        record = self.held[place] = self._records.load(partition, key)
        return record

    def scan(self, partition: int, after: bytes, bytes_max: int) -> list[tuple[bytes, Record]]:
        return self._records.scan(partition, after, bytes_max)

    def leaf(
        self, partition: int, leaf: int, leaves: int, after: bytes, bytes_max: int
    ) -> list[tuple[bytes, Record]]:
        return self._records.leaf(partition, leaf, leaves, after, bytes_max)

    def hints(self) -> Iterator[tuple[NodeId, int, bytes, int]]:
        """All hints, read once at boot."""
        return self._records.hints()

    def meta(self, name: str) -> bytes | None:
        return self._records.meta(name)


# Refused before anything is stored, so that what a replica holds always fits one frame: one oversized
# key would stop the transfer of all others.
_CROWDED = Refusal(
    409,
    "too many siblings",
    "not written: the key has too many unresolved values; read it, then write with the context"
    " of that read",
)
_LONG = Refusal(
    409,
    "context too long",
    "not written: this key's causal context has as many entries as it may; read it, then write it"
    " under another key",
)
_MIXED = Refusal(
    409,
    "does not fit",
    "not written: the key holds a typed value; change it by an update, or replace it by a put with"
    " the context of a read",
)
_FULL = Refusal(
    503,
    "too many hints",
    "not written: this node stands in for an owner for whom it keeps as many hints as it may;"
    " ask another",
)


class Replica:
    def __init__(
        self,
        out: Outbox,
        records: Records,
        placement: Placement,
        hints: Hints,
        reaped_keys: ReapedKeys,
    ) -> None:
        self._out = out
        self._records = records
        self._placement = placement
        self._hints = hints
        self._reaped_keys = reaped_keys
        self._serial = 0
        self._distrusted = 0
        """Actors up to this serial mint no more (see `distrust_actors`)."""

    def read(self, partition: int, key: bytes) -> Versions:
        """The record held of a key; `EMPTY` where there is none."""
        record = self._records.load(partition, key)
        return record.versions if record is not None else EMPTY

    def owns(self, partition: int) -> bool:
        """By the ring that this node follows."""
        return self._placement.owns(partition)

    def distrust_actors(self) -> None:
        """The disk refused a write: what was minted with it is undone here, not at its peers.

        An actor that went on from the older record would give one dot to two writes, and one of
        them would be lost. So every actor handed out before has minted its last.
        """
        self._distrusted = self._serial

    def mint(
        self,
        partition: int,
        request: WriteRequest,
        hint_for: NodeId,
        then: OnDisk,
        observed: Versions = EMPTY,
    ) -> Versions | Refusal:
        """Give a client's write its dot, store it, and return all that is now known of the key.

        A refusal means that nothing was stored. Room for hints is asked for first: a write that
        is refused by its own minter may not be sent to others. `observed` is the result of a read,
        which is merged into this replica's record before the write is applied.
        """
        key = request.key
        if not all(
            self._hints.has_room(t, partition, key) for t in self._owed(partition, hint_for)
        ):
            return _FULL
        held = self._records.load(partition, key)
        self._serial += 1
        actor = minting_actor(held, self._out.name, self._out.epoch, self._serial, self._distrusted)
        before = (
            held.versions
            if held is not None
            else Versions(self._reaped_keys.context(partition, key), ())
        )
        if observed.siblings:
            before = merge(before, observed)
        after = self._after(before, actor, request)
        if isinstance(after, Refusal):
            return after
        if (above := _above(key, before, after, actor)) > NO_TOKEN:
            return Refusal(409, FENCED, fence_text(above, self._out.name), above.number)
        config = self._out.config.data
        if len(after.context) > config.context_entries_max:
            return _LONG
        if len(after.siblings) > 1:
            crowded = len(after.siblings) > config.siblings_max
            if crowded or size(after) > config.record_bytes_max:
                return _CROWDED
            self._out.emit(SiblingsKept(key_text(key), len(after.siblings)))
        self._store(partition, key, Record(after, actor), hint_for, then)
        return after

    def _after(self, before: Versions, actor: str, request: WriteRequest) -> Versions | Refusal:
        now = self._out.now
        match request:
            case PutRequest(_, value, content_type, context):
                after = put(before, context, actor, value, content_type, now)
                mixed = any(reserved(s.content_type) for s in after.siblings)
                return _MIXED if mixed else after
            case DeleteRequest(_, context):
                return put(before, context, actor, None, "", now)
            case UpdateRequest(_, update):
                changed = updated(before, actor, update, now, self._out.config.data)
                if isinstance(changed, Misfit):
                    return Refusal(409, "does not fit", f"not written: {changed.why}")
                return changed

    def find_fence(self, partition: int, key: bytes, versions: Versions) -> Token:
        """Return the token that fences off a coordinator's write, or `NO_TOKEN` if it is allowed.

        Only asked of new writes: what hints, trees and transfers bring was taken by somebody.
        """
        if room_of(key) is None or (held := self._records.load(partition, key)) is None:
            return NO_TOKEN
        return fencing_token(held.versions, versions)

    def fenced(self, partition: int, key: bytes, versions: Versions) -> str:
        """Return the message for `find_fence`, or an empty string if the write is allowed."""
        above = self.find_fence(partition, key, versions)
        return fence_text(above, self._out.name) if above.number else ""

    def write(
        self,
        partition: int,
        key: bytes,
        versions: Versions,
        hint_for: NodeId = NOBODY,
        then: OnDisk | None = None,
    ) -> None:
        """Merge what another replica knows; `then` is called once the result is on disk. A key that no client may
        write is not taken: an empty one would be the beginning of every page that is read after it."""
        if not 0 < len(key) <= self._out.config.data.key_bytes_max:
            self._out.persist((), then)
            return
        held = self._records.load(partition, key)
        if held is None:
            fresh = self._reaped_keys.cut(partition, key, versions)
            if fresh.siblings or not versions.siblings:
                self._store(partition, key, Record(fresh), hint_for, then)
            else:
                self._out.persist((), then)  # older than a deletion that is over
            return
        after = merge(held.versions, versions)
        if after == held.versions and not hint_for and self._placement.owns(partition):
            self._out.persist((), then)
            return
        self._store(partition, key, Record(after, held.mine), hint_for, then)

    def _owed(self, partition: int, hint_for: NodeId) -> tuple[NodeId, ...]:
        """To whom a record must be handed on because its partition is not this node's own."""
        if self._placement.owns(partition):
            return ()
        return (hint_for,) if hint_for else self._placement.ring.owners[partition]

    def _store(
        self, partition: int, key: bytes, record: Record, hint_for: NodeId, then: OnDisk | None
    ) -> None:
        writes: list[DiskWrite] = [PutRecord(partition, key, record)]
        if not self._placement.owns(partition):
            # A write for an absent owner, or one that followed an older ring than ours.
            targets = self._owed(partition, hint_for)
            for target in targets:
                hint = self._hints.keep(target, partition, key)
                if hint is None:
                    if then is not None:
                        then(f"{self._out.name} already keeps as many hints for {target} as it may")
                    return
                writes.append(hint)
            if self._out.may_trace():
                depth = self._hints.depth(targets[0])
                self._out.emit(HintStored(targets[0], key_text(key), depth))
        elif hint_for and hint_for != self._out.name:
            hint = self._hints.keep(hint_for, partition, key)
            if hint is not None:
                writes.append(hint)
        self._out.persist(tuple(writes), then)


def _above(key: bytes, before: Versions, after: Versions, actor: str) -> Token:
    """For a room's record: a token above that of the value just minted, which it did not replace."""
    if room_of(key) is None:
        return NO_TOKEN
    counter = after.context[actor]
    minted = tuple(s for s in after.siblings if (s.actor, s.counter) == (actor, counter))
    others = tuple(s for s in after.siblings if s not in minted)
    return fencing_token(Versions(before.context, others), Versions({}, minted))
