"""The receipts of the requests that a room has applied, so that it applies a repeated request once.

They work like the receipts of a key (`cluster.protocol.records.receipts`). Each write of the room's record
adds them to that record, including the delete that closes the room, and a handoff carries them to
the next node. A record therefore has the receipts of the calls that its state includes.

Replies are kept only in memory. If the reply to a repeated call is no longer available, the room
runs the callback to compute a reply, and discards the callback's other results.

A room remembers a limited number of calls, and only its receipts when it moves. If it has forgotten
a call that is more recent than the first attempt of a repeat, the outcome of the repeat is unknown.
After a move, that test compares the clocks of two nodes.

A reopened room inherits the receipts of the closed one, so that it ignores late attempts. It can't
acknowledge a repeat of such a call, because an instance that had missed the close might have applied
it. The receipt of a call therefore names the opening of its room, in place of a version.
"""

from __future__ import annotations

from collections import OrderedDict

from msgspec.structs import replace

from cluster.config import (
    RECEIPTS_MAX,
    ROOM_CALLS_MAX,
    ROOM_REPLIES_MAX,
    ROOM_REPLY_BYTES_MAX,
    TimeUs,
)
from cluster.protocol.messages import RoomRequest
from cluster.protocol.records.receipts import (
    Receipts,
    find_receipts,
    issue_receipt,
    merge_receipts,
    trim_receipts,
)
from cluster.values.room_lineage import Lineage, Opening, Openings


def is_already_applied(receipts: Receipts, request: RoomRequest) -> bool:
    """Return whether `receipts` show that an attempt of a request has been applied."""
    return request.write_id is not None and bool(find_receipts(receipts, request.write_id))


def add_dedup_receipt(
    receipts: Receipts, request: RoomRequest, now: int, opening: Opening | None = None
) -> Receipts:
    """Return `receipts` with a receipt for a request, if the request has an identity. `opening`
    identifies the room that has applied a call.
    """
    if request.write_id is None:
        return receipts
    added = find_receipts(receipts, request.write_id)
    if not added:
        # The serial follows the clock, so that a merge of two instances drops the oldest receipts.
        room = ("", 0) if opening is None else (opening.process, opening.number)
        receipt = issue_receipt(receipts, request.write_id, room, now)
        added = (replace(receipt, serial=max(receipt.serial, now)),)
    return trim_receipts(merge_receipts(receipts, added))


class CallDeduplicator:
    """The receipts and recent replies of one running room."""

    def __init__(self, receipts: Receipts = ()) -> None:
        self.receipts: Receipts = ()
        self.saved = receipts
        """The receipts that belong to the last persisted state."""
        self.must_save = False
        """Whether replies must wait for a checkpoint, even if the state is unchanged."""
        self._replies: OrderedDict[bytes, bytes | None] = OrderedDict()
        """The replies to the latest requests, by identifier. A reply that is too long is None."""
        self._applied_at: OrderedDict[bytes, TimeUs] = OrderedDict()
        self._applied_by: dict[bytes, Opening] = {}
        """The room that applied each request whose receipt has been merged, if the receipt names it."""
        self._forgotten_until: TimeUs = 0
        """Latest time at which the room might have applied a request that it doesn't remember."""
        self.merge(receipts)

    def has_applied(self, request: RoomRequest) -> bool:
        """Return whether the room has applied an attempt of a request."""
        if request.write_id is None:
            return False
        return request.write_id.write in self._applied_at or is_already_applied(
            self.receipts, request
        )

    def was_applied_by_closed_room(self, request: RoomRequest, closed: Openings) -> bool:
        """Return whether the effect of an earlier attempt has been discarded with a closed room."""
        opening = self._applied_by.get(request.write_id.write) if request.write_id else None
        return opening is not None and Lineage((opening,)).is_closed_by(closed)

    def may_have_forgotten(self, request: RoomRequest, received_at: TimeUs) -> bool:
        """Return whether the room might have applied an attempt of a request and forgotten it."""
        write_id = request.write_id
        if write_id is None or not write_id.age_us or self.has_applied(request):
            return False
        return write_id.first_attempt_at(received_at) <= self._forgotten_until

    def cached_reply(self, request: RoomRequest) -> bytes | None:
        """Return the reply to an earlier attempt of a request, or None if it isn't available."""
        return None if request.write_id is None else self._replies.get(request.write_id.write)

    def record_handled(
        self,
        request: RoomRequest,
        reply: bytes,
        now: int,
        *,
        state_changed: bool,
        durable: bool,
        opening: Opening | None = None,
    ) -> None:
        """Record that the room has handled a request.

        A repeat needs a receipt even if it changed nothing, because its first attempt could undo a
        later change. If `durable` is true, that receipt must be persisted before the reply is sent.
        """
        # The clock of the room's previous node can be ahead.
        self._forgotten_until = min(self._forgotten_until, now)
        write_id = request.write_id
        if write_id is None or not (state_changed or write_id.age_us):
            return
        self.receipts = add_dedup_receipt(self.receipts, request, now, opening)
        self._remember(write_id.write, now)
        self.must_save = self.must_save or (durable and write_id.age_us > 0)
        self._replies[write_id.write] = reply if len(reply) <= ROOM_REPLY_BYTES_MAX else None
        if len(self._replies) > ROOM_REPLIES_MAX:
            self._replies.popitem(last=False)

    def _remember(self, write: bytes, applied_at: TimeUs) -> None:
        self._applied_at.setdefault(write, applied_at)
        if len(self._applied_at) > ROOM_CALLS_MAX:
            forgotten, oldest = self._applied_at.popitem(last=False)
            self._applied_by.pop(forgotten, None)
            self._forgotten_until = max(self._forgotten_until, oldest)

    def merge(self, receipts: Receipts) -> None:
        """Add the receipts of a state that has been merged into the room's state."""
        if len(receipts) >= RECEIPTS_MAX and any(r.write not in self._applied_at for r in receipts):
            # The other state has dropped only receipts that precede its latest ones.
            self._forgotten_until = max(self._forgotten_until, receipts[-RECEIPTS_MAX].at)
        for receipt in receipts:
            if receipt.actor and receipt.write not in self._applied_at:
                self._applied_by[receipt.write] = Opening(receipt.counter, receipt.actor)
            self._remember(receipt.write, receipt.at)
        self.receipts = trim_receipts(merge_receipts(self.receipts, receipts))
