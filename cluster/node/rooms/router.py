"""Route calls to rooms, and collect the list of rooms from all members.

A client can send a call to any node. `RoomRouter` computes the room's home node (see `registry`)
and forwards the call there in one hop. A node that isn't the home responds with the node that it
considers the home. A call that is known not to have been applied is forwarded again. A call that
might have been applied is resent only if it is idempotent (`RoomRequest.again`), and otherwise
fails with an unknown outcome. All attempts have the same identity (see `call_receipts`). Each call
carries the highest known token of its room, so that a process that has been replaced without
noticing does no work.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, RoomsConfig
from cluster.node.rooms.process import Caller, HasPendingWork
from cluster.node.rooms.registry import RoomPlacement
from cluster.node.rooms.runner import RoomRunner
from cluster.protocol.effects import ClusterRooms
from cluster.protocol.inputs import RequestId
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import Refusal, RoomAsk, RoomListAsk, RoomRequest, RoomResponse
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.receipts import derive_write_id
from cluster.values.members import NOBODY, MemberState, NodeId
from cluster.values.rooms import (
    NO_TOKEN,
    Token,
)
from cluster.values.snapshot import RoomRow

HOPS_MAX = 8
"""Number of redirects after which a call pauses before it is sent again, because the nodes' views
evidently differ.
"""
FENCES_MAX = 20_000
SURVEYS_MAX = 64
"""Maximum number of pending requests for the list of rooms. A further request returns 503."""
SURVEY_US = 1_000 * MS
MAY_RUN_ROOMS = (MemberState.ALIVE, MemberState.SUSPECT, MemberState.DEAD)


class OpenCall(Struct):
    """A pending room call from a client of this node."""

    request_id: RequestId
    request: RoomRequest
    at: int
    sent_to: NodeId = NOBODY
    hint: NodeId = NOBODY
    """The node to which the last redirect pointed."""
    hops: int = 0
    retry_at: int = 0
    """Time at which the call is routed again, or 0 while it is in flight."""
    forwarded: bool = False
    """Whether the current attempt was sent to another node, which might have applied it."""
    maybe_applied: bool = False
    """Whether the call was resent after an attempt whose outcome is unknown."""


def _may_resend(request: RoomRequest) -> bool:
    """Return whether a request may be sent again after an attempt with an unknown outcome."""
    return request.again or request.act in ("open", "close", "states")


class _RoomListQuery(Struct):
    """A pending query that collects the list of running rooms from all members."""

    request_id: RequestId
    due: int
    pending: set[NodeId]
    skipped: frozenset[NodeId]
    responders: list[NodeId]
    rows: list[tuple[NodeId, RoomRow]]


class RoomRouter:
    """Forwards the room calls of this node's clients, and tracks each call until it has a response."""

    def __init__(
        self,
        out: Outbox,
        config: RoomsConfig,
        members: Membership,
        placement: RoomPlacement,
        runner: RoomRunner,
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._homes = placement
        self._runner = runner
        self._calls: dict[int, OpenCall] = {}
        self._queries: dict[int, _RoomListQuery] = {}
        self._fences: dict[str, Token] = {}
        self.on_here: Callable[[Caller, RoomRequest, Token], None] = lambda _c, _r, _t: None
        """Callback that handles a call for a room whose home is this node."""
        self.rows: Callable[[], list[RoomRow]] = list

    # --- calls ----------------------------------------------------------------------------------

    def submit_call(self, request_id: RequestId, request: RoomRequest) -> None:
        refusal = self._check_request(request)
        if refusal is not None:
            self._reply(request_id, request, refusal)
            return
        if request.write_id is not None and request.write_id.age_us:
            write_id = request.write_id.dated(self._out.earliest_arrival())
            request = replace(request, write_id=write_id)
        number = self._runner.ids.next_id()
        call = self._calls[number] = OpenCall(request_id, request, self._out.now)
        self._route_call(number, call)

    def _reply(
        self, request_id: RequestId, request: RoomRequest, response: RoomResponse | Refusal
    ) -> None:
        """Send the final response to a client of this node, and count it."""
        if isinstance(response, Refusal):
            room = request.room.encode()
            self._out.count_error("rooms", response.error, room, is_new_room=response.is_new_room)
        else:
            self._out.requests.served["rooms"] += 1
        self._out.reply(request_id, response)

    def _check_request(self, request: RoomRequest) -> Refusal | None:
        if len(request.message) > self._config.message_bytes_max:
            size_detail = (
                f"the message exceeds the limit of {self._config.message_bytes_max} bytes for a "
                "room"
            )
            return Refusal(413, "message too long", size_detail)
        if len(self._calls) >= self._config.calls_max:
            detail = "not applied: too many room calls are pending on this node. Try again later"
            return Refusal(503, "overload", detail)
        if self._members.leaving:
            return Refusal(
                503, "leaving", "not applied: this node is leaving the cluster. Use another node"
            )
        return None

    def _route_call(self, call_id: int, call: OpenCall) -> None:
        home = call.hint or self._homes.assigned_node(call.request.room) or NOBODY
        call.hint = NOBODY
        if home == NOBODY or (home != self._out.name and not self._homes.is_reachable(home)):
            call.retry_at = self._out.now + self._config.tick_us
            return
        call.sent_to, call.retry_at = home, 0
        fence = self._fences.get(call.request.room, NO_TOKEN)
        request = call.request
        # Another node can finish a local `open` from its record, so that request needs an ID too.
        is_local = home == self._out.name and request.act != "open"
        if request.write_id is None and not is_local and _may_resend(request):
            write_id = derive_write_id(self._out.name, self._out.epoch, "room", call_id)
            request = call.request = replace(request, write_id=write_id)
        if call.maybe_applied and request.write_id is not None:
            write_id = request.write_id.dated(call.at).for_retry(self._out.now - call.at)
            request = replace(request, write_id=write_id)
        if home == self._out.name:
            self.on_here(Caller(call_id), request, fence)
            return
        call.forwarded = True
        self._members.send(home, RoomAsk(call_id, request, fence, min(call.hops, HOPS_MAX)))

    def on_call_response(self, call_id: int, response: RoomResponse | Refusal) -> None:
        """Handle the response to a client's call to a room. The response comes from the room
        itself, or from a node that doesn't run the room.
        """
        call = self._calls.get(call_id)
        if call is None:
            return
        if isinstance(response, Refusal) and response.status == 421:
            self._on_redirect(call_id, call, NodeId(response.detail))
            return
        del self._calls[call_id]
        if call.maybe_applied and isinstance(response, Refusal):
            # This attempt wasn't applied, but an earlier one might have been.
            detail = f"the outcome is unknown, and a retry failed: {response.detail}"
            response = Refusal(504, "unknown", detail[:256])
        if isinstance(response, RoomResponse) and response.token.number:
            self._record_fencing_token(call.request.room, response.token)
        self._reply(call.request_id, call.request, response)

    def _on_redirect(self, call_id: int, call: OpenCall, target: NodeId) -> None:
        """Handle a redirect for a call to a room. The call reached a node that doesn't run the
        room, so it hasn't been applied.
        """
        call.hops += 1
        call.forwarded = False
        known = target == self._out.name or target in self._members.records
        if known and target != call.sent_to and call.hops < HOPS_MAX:
            call.hint = target
            self._route_call(call_id, call)
        else:
            call.hops = 0
            call.retry_at = self._out.now + self._config.tick_us

    def _record_fencing_token(self, room: str, token: Token) -> None:
        if len(self._fences) >= FENCES_MAX:
            self._fences.clear()  # Later responses restore the tokens.
        if token > self._fences.get(room, NO_TOKEN):
            self._fences[room] = token

    def _on_target_node_lost(self, call_id: int, call: OpenCall) -> None:
        """Handle the failure of the node that received a call. Retry if that is safe, and otherwise
        report an unknown outcome.
        """
        if _may_resend(call.request) or not call.forwarded:
            call.maybe_applied = call.maybe_applied or call.forwarded
            call.retry_at = self._out.now
            return
        del self._calls[call_id]
        detail = f"the outcome is unknown: {call.sent_to} became unreachable during the call"
        self._reply(call.request_id, call.request, Refusal(504, "unknown", detail))

    def _may_get_response(self, call: OpenCall) -> bool:
        """Return whether a call should keep waiting for the node to which it was sent.

        A stopping node counts as dead, but responds to its calls before it exits. A call that may be
        resent doesn't depend on that.
        """
        if call.sent_to == self._out.name or self._homes.is_reachable(call.sent_to):
            return True
        member_record = self._members.records.get(call.sent_to)
        is_running = member_record is not None and self._members.may_still_run(member_record)
        return is_running and not _may_resend(call.request)

    @property
    def has_open_call(self) -> bool:
        return bool(self._calls)

    def tick(self) -> HasPendingWork:
        """Retry and expire pending calls and queries. Return whether any are still pending."""
        now = self._out.now
        for number, call in list(self._calls.items()):
            if now - call.at >= self._config.call_timeout_us:
                del self._calls[number]
                self._reply(call.request_id, call.request, self._timeout_error(call))
            elif call.retry_at:
                if call.retry_at <= now:
                    self._route_call(number, call)
            elif not self._may_get_response(call):
                self._on_target_node_lost(number, call)
        for query in list(self._queries.values()):
            # A member that has left runs no rooms. The query doesn't wait for a dead member but
            # reports it as silent, because no other node might list its rooms yet.
            query.pending = {n for n in query.pending if self._members.state(n) in MAY_RUN_ROOMS}
            if query.due <= now or not any(map(self._homes.is_reachable, query.pending)):
                self._finish_query(query)
        return bool(self._calls or self._queries)

    def _timeout_error(self, call: OpenCall) -> Refusal:
        seconds = self._config.call_timeout_us / 1e6
        if call.forwarded or call.maybe_applied or call.sent_to == self._out.name:
            detail = f"the outcome is unknown: no response within {seconds:g} s"
            return Refusal(504, "unknown", detail)
        detail = (
            f"not applied: no node was available to run {call.request.room} within {seconds:g} s"
        )
        return Refusal(503, "no home", detail)

    # --- listing rooms --------------------------------------------------------------------------

    def list_cluster_rooms(self, request_id: RequestId) -> None:
        if len(self._queries) >= SURVEYS_MAX:
            detail = "too many requests for the room list are pending. Try again later"
            self._out.reply(request_id, Refusal(503, "overload", detail))
            return
        number = self._runner.ids.next_id()
        others = self._members.peers(MemberState.SUSPECT)
        unasked = frozenset(self._members.peers(MemberState.DEAD)) - set(others)
        rows = [(self._out.name, row) for row in self.rows()]
        deadline = self._out.now + SURVEY_US
        self._queries[number] = query = _RoomListQuery(
            request_id, deadline, set(others), unasked, [self._out.name], rows
        )
        for name in others:
            self._members.send(name, RoomListAsk(number))
        if not others:
            self._finish_query(query)

    def on_room_list_response(self, number: int, rows: tuple[RoomRow, ...], sender: NodeId) -> None:
        query = self._queries.get(number)
        if query is None or sender not in query.pending:
            return
        query.pending.discard(sender)
        query.responders.append(sender)
        query.rows += [(sender, row) for row in rows]
        if not query.pending:
            self._finish_query(query)

    def _finish_query(self, query: _RoomListQuery) -> None:
        self._queries = {n: entry for n, entry in self._queries.items() if entry is not query}
        rows = sorted(query.rows, key=lambda entry: (entry[1].room, entry[0]))
        # A member that is considered dead might only be partitioned, and still run rooms for other
        # clients.
        state = self._members.state
        unasked = [n for n in sorted(query.skipped) if state(n) in MAY_RUN_ROOMS]
        removed = [n for n in sorted(self._members.records) if state(n) is MemberState.REMOVED]
        silent = tuple(sorted(query.pending))
        responders = tuple(sorted(query.responders))
        listing = ClusterRooms(tuple(rows), silent, tuple(unasked), tuple(removed), responders)
        self._out.reply(query.request_id, listing)
