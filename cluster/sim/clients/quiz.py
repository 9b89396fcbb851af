"""The workload of an interactive simulation.

The workload resembles `cluster.lab.quiz_load`: quiz answers are written to plain keys in an open
loop at a steady rate, a few rooms are active, and totals are emitted four times per second. Keys
are reused to bound memory. While the cluster is healthy, a periodic audit reads acknowledged
answers back, and "none lost" refers only to those.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from itertools import filterfalse
from random import Random
from typing import Final

from cluster.analysis.history import OperationOutcome
from cluster.analysis.workload_ledger import WorkloadLedger
from cluster.config import (
    MS,
    SECOND,
)
from cluster.facts.observer import RoomCounted
from cluster.node.rooms import quiz as short
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request
from cluster.protocol.messages import (
    GetRequest,
    PutRequest,
    Refusal,
    RoomRequest,
    RoomResponse,
    WriteResponse,
)
from cluster.sim.clients.base import NoResponse
from cluster.sim.clients.keys import KeyClients, KeyOperation
from cluster.sim.simulator import World
from cluster.values.members import NodeId
from cluster.values.replicas import Context
from cluster.values.rooms import Durability

READS: Final = 0.2
REFUSED_PAUSE_US: Final = 20 * MS
"""Pause before retrying after a rejection. After a timeout, the client retries immediately."""
CLIENT_TIMEOUT_US: Final = 1_500 * MS
KEYS_MAX: Final = 1_200
"""Number of keys in the ledger, which the quiz reuses in rotation."""
COUNT_US: Final = 250 * MS
AUDIT_US: Final = 10 * SECOND
AUDIT_MAX: Final = 200
"""Number of answers that one audit reads back."""
AUDIT_QUEUED_MAX: Final = 8
"""Maximum number of an audit's reads that wait for the master of `primary` at the same time."""
ROOM_EVERY_US: Final = 400 * MS
"""Interval between two messages to each room."""


class ExpectedAnswer:
    """The clients' record of one key, which is used to check what a read of that key should return."""

    def __init__(self) -> None:
        self.context: Context = {}
        self.acknowledged: str | None = None
        self.possible: set[str] = set()
        """Values of later writes with an unknown outcome, which a read may also return."""
        self.busy = False

    def valid_values(self) -> set[str | None]:
        return {self.acknowledged, *self.possible}


class QuizClients(KeyClients):
    """Simulated clients that write and read quiz answers while a user watches the simulation."""

    counts_late_acks = False

    def __init__(
        self,
        world: World,
        node_names: list[str],
        room_count: int,
        is_stable: Callable[[], bool],
        answers_per_s: float = 40.0,
    ) -> None:
        super().__init__(world, node_names, CLIENT_TIMEOUT_US, kept_max=0)
        self._every_us = round(SECOND / answers_per_s) if answers_per_s else 0
        self._world = world
        self._rooms = room_count
        self._is_stable = is_stable
        self._rng = world.random.stream("players")
        self._ledger = [ExpectedAnswer() for _ in range(KEYS_MAX)]
        self._turn = 0
        self.totals = WorkloadLedger(world.now)
        self._skipped: tuple[str, ...] = ()
        """The nodes that refused the connection when the latest node was chosen."""
        self._joined: set[str] = set()
        """The nodes at the time of the first request, and the added nodes that have joined them."""
        self.is_paused = False
        """Whether the players start no requests."""
        self.awaits_rejoin = False
        """Whether the players avoid a restarted node until it has found a peer."""
        self._started_audits = 0
        self.is_auditing = True
        """Whether audits start periodically, and report their results."""
        self.has_unaudited_fault = False
        """Whether a fault has begun or ended since the latest audit that could read every key."""
        self.counts = 0
        """Number of completed room counts."""
        self.is_pinned = False
        """Whether each answer goes to the next node in turn, and is never retried on another node.
        Such players don't read, and an audit checks all their answers, so nodes are comparable.
        """

    @property
    def acknowledged(self) -> int:
        return self.totals.acknowledged

    @property
    def maybe(self) -> int:
        return self.totals.maybe

    @property
    def failed(self) -> int:
        return self.totals.failed

    @property
    def audits(self) -> int:
        return self.totals.audits

    @property
    def audited(self) -> int:
        """Number of answers that the latest audit read back."""
        return self.totals.audit.checked if self.totals.audit else 0

    def start(self) -> None:
        if self._every_us:
            self._world.after(self._every_us, self._tick)
        self._world.after(COUNT_US, self._emit_workload_totals)
        self._world.after(AUDIT_US, self._run_lost_write_checks)
        for number in range(1, self._rooms + 1):
            self._world.after(number * 50 * MS, lambda n=number: self._open_room(f"room-{n}", n))

    # --- answers ---------------------------------------------------------------------------------

    def _tick(self) -> None:
        self._world.after(self._every_us, self._tick)
        if not self.is_paused:
            self.start_operation()

    def start_operation(self) -> None:
        """Start one random read or write."""
        if hot_reads := self.totals.take_hot_reads():
            for _ in range(hot_reads):
                self._read(self.history.begin_operation(0, "read", self.totals.hot_key, self.now))
            return
        self._turn += 1
        rng = self._rng
        if not self.is_pinned and rng.random() < READS:
            self._read(self._begin_read(rng.randrange(KEYS_MAX)))
        else:
            self._write(self._turn % KEYS_MAX)

    def send_extra_write(self) -> None:
        """Send one extra write, in addition to the steady workload. The write stores a quiz answer
        under the next key that isn't already being written.
        """
        for _ in range(KEYS_MAX):
            self._turn += 1
            if not self._ledger[self._turn % KEYS_MAX].busy:
                self._write(self._turn % KEYS_MAX)
                return

    def _write(self, key_index: int) -> None:
        entry = self._ledger[key_index]
        if entry.busy:
            return
        entry.busy = True
        value = f"{'ABCD'[self._rng.randrange(4)]} answer {self._turn}"
        entry.possible.add(value)
        op = self.history.begin_operation(
            key_index, "write", _key_name(key_index), self.now, value=value
        )
        self.totals.begin(op)

        def on_done(op: KeyOperation) -> None:
            entry.busy = False
            self.totals.end(op)
            if op.outcome == "ok":
                entry.acknowledged, entry.possible = value, set()
                entry.context = op.acked_context or {}
            elif op.outcome == "failed":
                entry.possible.discard(value)

        request = PutRequest(
            _key_name(key_index).encode(), value.encode(), "text/plain", entry.context
        )
        if self.is_pinned:
            self._send_to_next_node(op, request, on_done)
        else:
            self.send_with_retries(op, request, self._rng, on_done)

    def _send_to_next_node(
        self, operation: KeyOperation, request: Request, on_done: Callable[[KeyOperation], None]
    ) -> None:
        def after_attempt(_operation: KeyOperation) -> None:
            if not operation.ended:
                self.give_up(operation)
            on_done(operation)

        self._skipped = ()
        node = self.names[self._turn % len(self.names)]
        self.send_request(node, operation, request, after_attempt)

    def _read(self, op: KeyOperation) -> None:
        self.totals.begin(op)
        self._send_read(op, self.totals.end)

    def _begin_read(self, key_index: int) -> KeyOperation:
        return self.history.begin_operation(key_index, "read", _key_name(key_index), self.now)

    def _send_read(self, op: KeyOperation, on_done: Callable[[KeyOperation], None]) -> None:
        self.send_with_retries(op, GetRequest(op.key.encode()), self._rng, on_done)

    def choose_node(self, rng: Random) -> str:
        """Choose a random node, or the next one that accepts connections, as the real client does."""
        first = self.names.index(super().choose_node(rng))
        self._joined = self._joined or set(self.names)
        in_order = *self.names[first:], *self.names[:first]
        in_order = tuple(filter(self._has_joined, in_order)) or in_order
        if self.awaits_rejoin:
            in_order = tuple(filterfalse(self._is_rejoining, in_order)) or in_order
        chosen = next(filter(self.nodes.takes, in_order), in_order[0])
        self._skipped = in_order[: in_order.index(chosen)]
        return chosen

    def _has_joined(self, name: str) -> bool:
        """Return False while an added node is alone on its ring, so that it has no quorum."""
        if name not in self._joined:
            node = self._world.host(name).node
            if node is None or node.members.is_joining:
                return False
            if node.policy.merges and len(node.placement.ring.members) < 2:
                return False
            self._joined.add(name)
        return True

    def _is_rejoining(self, name: str) -> bool:
        host = self._world.host(name)
        if host.node is None or host.boots < 2:
            return False
        members = host.node.members
        peers = (each for each in host.node.placement.ring.members if each != name)
        return members.is_joining or not any(map(members.is_alive, peers))

    def send_attempt(
        self,
        node: str,
        operation: KeyOperation,
        request: Request,
        on_done: Callable[[Response | NoResponse], None],
    ) -> None:
        """Send a request to one node, and count the outcome for that node if it is a write."""
        began = self.now

        def count(name: str, outcome: OperationOutcome) -> None:
            if operation.is_mutation:
                self.totals.write_attempts.record(
                    NodeId(name), operation.key, outcome, began, self.now
                )

        def on_result(result: Response | NoResponse) -> None:
            count(node, _write_outcome(result))
            on_done(result)

        for name in self._skipped:
            count(name, "failed")
        super().send_attempt(node, operation, request, on_result)

    def retry_delay_us(self, rng: Random, operation: KeyOperation) -> int:  # noqa: ARG002
        """Return how many microseconds to wait before retrying a request. The client waits only if
        the node rejected the request, and otherwise retries immediately.
        """
        return REFUSED_PAUSE_US if operation.refused else 0

    def _emit_workload_totals(self) -> None:
        self._world.after(COUNT_US, self._emit_workload_totals)
        self._world.emit(self.totals.write_attempts.take_report(self.now, self.names))
        self._world.emit(self.totals.take_totals(self.now, COUNT_US))

    # --- the audit -------------------------------------------------------------------------------

    def _run_lost_write_checks(self) -> None:
        self._world.after(AUDIT_US, self._run_lost_write_checks)
        # The reads of an audit would hide the load of a hot key, so only a fault justifies them then.
        is_wanted = self.has_unaudited_fault or not self.totals.hot_key
        if self.is_auditing and is_wanted and self._is_stable():
            self.check_for_lost_writes()

    def check_for_lost_writes(self) -> None:
        """Start a check for lost writes. The check reads back a random sample of the quiz answers
        that the cluster acknowledged.
        """
        indexes = [
            i for i, e in enumerate(self._ledger) if e.acknowledged is not None and not e.busy
        ]
        self._rng.shuffle(indexes)
        indexes.sort(key=lambda index: _key_name(index) != self.totals.lost_key)
        # Vary the sample size, so that consumers of the counts can distinguish successive audits.
        self._started_audits += 1
        chosen = indexes if self.is_pinned else indexes[: AUDIT_MAX + self._started_audits % 2]
        waiting = deque(chosen)
        valid_before: dict[int, set[str | None]] = {}
        remaining = len(chosen)
        lost: list[str] = []
        unreadable: list[str] = []

        def read_next() -> None:
            index = waiting.popleft()
            # A read that overlaps a write may return the earlier value.
            valid_before[index] = self._ledger[index].valid_values()
            self.totals.write_attempts.begin_audit_read(_key_name(index))
            self._send_read(self._begin_read(index), on_done)

        def on_done(op: KeyOperation) -> None:
            nonlocal remaining
            remaining -= 1
            acceptable = valid_before[op.client] | self._ledger[op.client].valid_values()
            if op.outcome != "ok":
                unreadable.append(op.key)
            elif not acceptable & set(op.read_values):
                lost.append(op.key)
            if waiting:
                read_next()
            if not remaining and self.is_auditing and self._is_stable():
                self.has_unaudited_fault = bool(unreadable)
                self._world.emit(
                    self.totals.record_audit(len(chosen), lost=lost, unanswered=unreadable)
                )

        # The master of `primary` serves one request at a time, and rejects a burst of them.
        has_queue = self._world.config.architecture.kind == "primary"
        for _ in chosen[:AUDIT_QUEUED_MAX] if has_queue else chosen:
            read_next()

    # --- rooms -----------------------------------------------------------------------------------

    def crash_room(self, room: str) -> None:
        """Make a room's process crash."""
        self._send_to_room(RoomRequest(room, "call", b'{"crash": {}}'), lambda _response: None)

    def run_quiz_room(
        self, room: str, persistence: Durability, on_ack_count: Callable[[int], None]
    ) -> None:
        """Open a quiz room and submit answers to it. `persistence` specifies how the room's state is
        preserved if its node fails.

        `on_ack_count` is called with the number of acknowledged answers.
        """
        requests = short.sample_quiz_requests(room, persistence)
        replies: list[bytes] = []

        def on_reply(reply: bytes) -> None:
            replies.append(reply)
            if len(replies) < len(requests):
                self._request_with_retries(requests[len(replies)], on_reply)
            else:
                on_ack_count(sum(map(short.is_answer_counted, replies)))

        self._request_with_retries(requests[0], on_reply)

    def report_answer_count(self, room: str, persistence: Durability, ack_count: int) -> None:
        """Query the number of answers in a room, and report it in a `RoomCounted` event. The room
        must have been opened with `run_quiz_room`.
        """

        def on_reply(reply: bytes) -> None:
            self._world.emit(
                RoomCounted(room, persistence, ack_count, short.parse_answer_count(reply))
            )
            self.counts += 1

        self._request_with_retries(RoomRequest(room, "call", short.COUNT, again=True), on_reply)

    def _request_with_retries(self, request: RoomRequest, then: Callable[[bytes], None]) -> None:
        """Retry a request until the room replies, and pass the reply to `then`."""

        def on_reply(response: Response | None) -> None:
            if isinstance(response, RoomResponse):
                then(response.reply)
            else:
                self._world.after(200 * MS, lambda: self._request_with_retries(request, then))

        self._send_to_room(request, on_reply)

    def _open_room(self, room: str, room_number: int) -> None:
        def on_opened(response: Response | None) -> None:
            if isinstance(response, RoomResponse):
                self._world.after(ROOM_EVERY_US, lambda: self._send_player_message(room, 1))
            else:
                self._world.after(SECOND, lambda: self._open_room(room, room_number))

        argument = b'{"title": "Question %d"}' % room_number
        self._send_to_room(RoomRequest(room, "open", argument, "quiz"), on_opened)

    def _send_player_message(self, room: str, message_number: int) -> None:
        """Send the next player message to a room. The players first join one by one, and then cheer
        and request the scores.
        """

        def on_reply(_response: Response | None) -> None:
            self._world.after(
                ROOM_EVERY_US, lambda: self._send_player_message(room, message_number + 1)
            )

        if self.is_paused:
            on_reply(None)
            return
        player = message_number % 24 + 1
        message = b'{"join": {"player": "player %d"}}' % player
        if message_number > 24:
            message = b'{"scores": {}}'
        if message_number > 24 and message_number % 3 == 0:
            request = RoomRequest(room, "cast", b'{"cheer": {"player": "player %d"}}' % player)
        else:
            request = RoomRequest(room, "call", message, again=True)
        self._send_to_room(request, on_reply)

    def _send_to_room(
        self, request: RoomRequest, on_response: Callable[[Response | None], None]
    ) -> None:
        name = self._rng.choice(self.names)
        finished = False

        def respond_once(response: Response | None) -> None:
            nonlocal finished
            if not finished:
                finished = True
                on_response(response)

        self._world.after(2 * CLIENT_TIMEOUT_US, lambda: respond_once(None))
        self._world.ask(name, request, respond_once)


def _write_outcome(result: Response | NoResponse) -> OperationOutcome:
    if isinstance(result, WriteResponse) and result.outcome == "ok":
        return "ok"
    if isinstance(result, Refusal) or result == NoResponse("refused"):
        return "failed"
    return "maybe"


def _key_name(index: int) -> str:
    return f"quiz/answer{index}"
