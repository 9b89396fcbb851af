"""Apply a close to the states that have missed it (see `cluster.values.room_lineage`).

An acquisition passes the room's record through `discard_closed_states` before it merges anything, so a closed
state never enters a running room. An instance that missed the close can have left checkpoints beside
the tombstone. The room's home deletes them, because the tombstone could otherwise never be reaped.
"""

from __future__ import annotations

from collections.abc import Callable

from cluster.facts.node import RoomExited
from cluster.node.rooms.acquisition import RoomAcquisition
from cluster.node.rooms.call_receipts import CallDeduplicator, add_dedup_receipt
from cluster.node.rooms.process import QueuedMessage, RoomProcess
from cluster.node.rooms.runner import FORGOTTEN_ATTEMPT, RoomRunner, refusal_for_failed_delete
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import (
    DeleteRequest,
    Refusal,
    RoomHandoffAck,
    RoomRequest,
    RoomResponse,
    WriteResponse,
)
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.room_records import RoomRecord, read_room_record
from cluster.protocol.records.versions import Versions, join_contexts
from cluster.protocol.store.operations import ClientResponse
from cluster.values.replicas import Context
from cluster.values.room_lineage import (
    Lineage,
    Openings,
    encode_tombstone_type,
    join_closes,
    merge_lineages,
    opening_of_request,
)
from cluster.values.rooms import NO_TOKEN, Token, room_key


class ClosedRooms:
    """Discards the closed states that an acquisition finds, and deletes records for rooms that don't run."""

    def __init__(self, out: Outbox, members: Membership, runner: RoomRunner) -> None:
        self._out = out
        self._members = members
        self._runner = runner
        self.on_closed: Callable[[RoomProcess], None] = lambda _process: None
        """Callback that stops a process whose room has been closed."""

    def discard_closed_states(self, acquisition: RoomAcquisition, versions: Versions) -> RoomRecord:
        """Discard the acquisition's closed states, stop a closed process, and return the parsed record."""
        process = self._runner.running.get(acquisition.name)
        lineages = acquisition.lineages() + ([process.lineage] if process is not None else [])
        record = read_room_record(versions, join_closes(*(each.closed for each in lineages)))
        for received in list(acquisition.handoffs):
            if _is_closed(received.lineage, received.handoff.context, record):
                acquisition.handoffs.remove(received)
                ack = RoomHandoffAck(acquisition.name, received.handoff.token, NO_TOKEN)
                self._members.send(received.sender, ack)
        crashed = acquisition.predecessor
        if crashed is not None and _is_closed(crashed.lineage, crashed.context, record):
            acquisition.predecessor = None
        if acquisition.chosen is not None and acquisition.chosen.known_lineage.is_closed_by(
            record.closed
        ):
            acquisition.chosen = None
        # A process that is closing the room stops when its own delete has finished.
        if process is None or process.close_request is not None:
            return record
        if _is_closed(process.lineage, process.context, record):
            self.on_closed(process)
        return record

    def answer_repeats(
        self, acquisition: RoomAcquisition, record: RoomRecord
    ) -> list[QueuedMessage]:
        """Answer the `open` requests that were applied before the room stopped, so that a late
        attempt doesn't open the room again.

        Remove and return the `close` requests that were applied. They need another delete, because
        the earlier attempt might be on only one replica.
        """
        calls = CallDeduplicator(record.versions.receipts)
        closers: list[QueuedMessage] = []
        for message in list(acquisition.queue):
            request = message.request
            if request.act not in ("open", "close"):
                continue
            has_opened_closed_room = request.act == "open" and _has_closed(record, request)
            if calls.may_have_forgotten(request, message.at):
                self._runner.respond(message.caller, FORGOTTEN_ATTEMPT)
            elif not (calls.has_applied(request) or has_opened_closed_room):
                continue
            elif request.act == "close" and not record.checkpoints:
                closers.append(message)
            else:
                self._runner.respond(message.caller, RoomResponse(b"", self._out.name))
            acquisition.queue.remove(message)
        return closers

    def delete_record(
        self,
        room: str,
        record: RoomRecord,
        closers: list[QueuedMessage],
        on_finished: Callable[[bool], None],
    ) -> None:
        """Delete the record of a room that is closed or quarantined, and answer the `close` requests.
        `on_finished` receives whether a quorum has stored the delete.
        """
        token = max((checkpoint.token for checkpoint in record.checkpoints), default=NO_TOKEN)
        receipts = record.versions.receipts
        for closer in closers:
            receipts = add_dedup_receipt(receipts, closer.request, self._out.now)

        def on_deleted(response: ClientResponse) -> None:
            is_deleted = isinstance(response, WriteResponse) and response.outcome == "ok"
            result: RoomResponse | Refusal = RoomResponse(b"", self._out.name, token)
            if not is_deleted:
                result = refusal_for_failed_delete(response)
            elif record.checkpoints:
                self._out.emit(RoomExited(room, token, "closed"))
            for closer in closers:
                self._runner.respond(closer.caller, result)
            on_finished(is_deleted)

        delete = DeleteRequest(
            room_key(room),
            record.versions.context,
            receipts=receipts,
            tombstone_type=encode_tombstone_type(_closes_after_delete(record, token)),
        )
        self._runner.submit_to_store(delete, on_deleted)


def _has_closed(record: RoomRecord, opener: RoomRequest) -> bool:
    """Return whether an earlier attempt of a request has created a room that is now closed."""
    write_id = opener.write_id
    return write_id is not None and opening_of_request(write_id.write) in record.closed


def _closes_after_delete(record: RoomRecord, token: Token) -> Openings:
    if not record.checkpoints:
        return record.closed
    lineage = merge_lineages((each.known_lineage for each in record.checkpoints), record.closed)
    return lineage.closes_after_closing(token.opening)


def _is_closed(lineage: Lineage, context: Context, record: RoomRecord) -> bool:
    """Return whether a state is closed. `context` covers the checkpoints that the state includes.

    The tombstone of an earlier release lists no closes, but it has replaced those checkpoints.
    """
    if lineage.is_closed_by(record.closed):
        return True
    stored = record.versions.context
    return bool(context) and not record.checkpoints and join_contexts(stored, context) == stored
