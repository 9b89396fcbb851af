"""The receipts of the requests that a room has applied, so that it applies a repeated request once.

They work like the receipts of a key (`cluster.values.receipts`). Each write of the room's record
adds them to that record, including the delete that closes the room, and a handoff carries them to
the next node. A record therefore has the receipts of the calls that its state includes.

Replies are kept only in memory. If the reply to a repeated call is no longer available, the room
runs the callback to compute a reply, and discards the callback's other results.
"""

from __future__ import annotations

from collections import OrderedDict

from cluster.config import ROOM_REPLIES_MAX, ROOM_REPLY_BYTES_MAX
from cluster.messages import RoomRequest
from cluster.values.receipts import (
    Receipts,
    find_receipts,
    issue_receipt,
    merge_receipts,
    trim_receipts,
)


def is_already_applied(receipts: Receipts, request: RoomRequest) -> bool:
    """Return whether `receipts` show that an attempt of a request has been applied."""
    return request.write_id is not None and bool(find_receipts(receipts, request.write_id))


def add_dedup_receipt(receipts: Receipts, request: RoomRequest, now: int) -> Receipts:
    """Return `receipts` with a receipt for a request, if the request has an identity."""
    if request.write_id is None:
        return receipts
    found = find_receipts(receipts, request.write_id)
    added = found or (issue_receipt(receipts, request.write_id, ("", 0), now),)
    return trim_receipts(merge_receipts(receipts, added))


class CallDeduplicator:
    """The receipts and recent replies of one running room."""

    def __init__(self, receipts: Receipts = ()) -> None:
        self.receipts = receipts
        self.saved = receipts
        """The receipts that belong to the last persisted state."""
        self.must_save = False
        """Whether replies must wait for a checkpoint, even if the state is unchanged."""
        self._replies: OrderedDict[bytes, bytes | None] = OrderedDict()
        """The replies to the latest requests, by identifier. A reply that is too long is None."""

    def has_applied(self, request: RoomRequest) -> bool:
        """Return whether the room has applied an attempt of a request."""
        if request.write_id is None:
            return False
        return request.write_id.write in self._replies or is_already_applied(self.receipts, request)

    def cached_reply(self, request: RoomRequest) -> bytes | None:
        """Return the reply to an earlier attempt of a request, or None if it isn't available."""
        return None if request.write_id is None else self._replies.get(request.write_id.write)

    def record_handled(
        self, request: RoomRequest, reply: bytes, now: int, *, state_changed: bool, durable: bool
    ) -> None:
        """Record that the room has handled a request.

        A repeat needs a receipt even if it changed nothing, because its first attempt could undo a
        later change. If `durable` is true, that receipt must be persisted before the reply is sent.
        """
        write_id = request.write_id
        if write_id is None or not (state_changed or write_id.age_us):
            return
        self.receipts = add_dedup_receipt(self.receipts, request, now)
        self.must_save = self.must_save or (durable and write_id.age_us > 0)
        self._replies[write_id.write] = reply if len(reply) <= ROOM_REPLY_BYTES_MAX else None
        if len(self._replies) > ROOM_REPLIES_MAX:
            self._replies.popitem(last=False)

    def merge(self, receipts: Receipts) -> None:
        """Add the receipts of a state that has been merged into the room's state."""
        self.receipts = trim_receipts(merge_receipts(self.receipts, receipts))
