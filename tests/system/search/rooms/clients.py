"""Clients that open, call, crash, close and reopen a few rooms."""

from __future__ import annotations

import json
from collections.abc import Callable
from random import Random

from msgspec.structs import replace

from cluster.config import MS
from cluster.protocol.effects import Response
from cluster.protocol.messages import Refusal, RoomRequest, RoomResponse
from cluster.protocol.records.receipts import derive_write_id
from cluster.sim.clients.base import Clients, RetryableOperation
from cluster.values.rooms import Durability
from tests.system.search.rooms.ledger import BuiltInLedger, Journal, UserLedger, entries_of
from tests.system.search.world import SearchWorld

UNKNOWN_STATUS = 504
ACTS = {"open": "open", "close": "close", "cast": "cast"}
"""The `act` of each action that isn't a call."""


class LedgerOperation(RetryableOperation):
    """A request to the room `key`. Its unique name is `value`."""

    action: str = ""
    keep: Durability = "checkpoint"
    has_identity: bool = False
    """Whether all attempts carry one write ID."""
    seen: frozenset[str] = frozenset()
    """The entries in the reply to a call."""
    open_since: int = 0
    """For an `open` that has created its room, the time of the request. Any other `open` might have
    found an instance that had missed an earlier close.
    """
    last_success_at: int = 0
    """The time of the latest successful response, which can belong to an abandoned attempt."""


class LedgerClients(Clients[LedgerOperation]):
    """Each seed has its own mix of actions, so that rare actions aren't diluted by the others."""

    tries_max = 3

    def __init__(self, world: SearchWorld, names: list[str]) -> None:
        super().__init__(world, names)
        rng = self._rng = world.random.stream("clients")
        count = rng.choice((1, 1, 2, 3))
        self.rooms = [f"r{rng.randrange(99)}-{number}" for number in range(count)]
        self.keep: Durability = rng.choice(("checkpoint",) * 4 + ("heir", "heir", "memory"))
        self.kind = rng.choice((UserLedger.name, BuiltInLedger.name, Journal.name, Journal.name))
        self._think_us = rng.choice((60, 150, 500)) * MS
        self._timeout_us = rng.choice((100, 700, 3_000)) * MS
        self._weights = {
            "change": 1,
            "read": 0.2,
            "cast": rng.choice((0, 0.2)),
            "invalid": rng.choice((0, 0.05)),
            "crash": rng.choice((0, 0, 0.1, 0.6)),
            "open": rng.choice((0, 0.15)),
            "close": rng.choice((0, 0.05, 0.15, 0.4)),
        }
        self._opens_first = rng.random() < 0.7
        self._is_open = dict.fromkeys(self.rooms, False)
        """Whether the latest response has shown each room as open."""
        self.latest_errors: dict[str, str] = {}
        """The error in the latest response about each room, or an empty string after a success."""
        self.on_answer: list[Callable[[LedgerOperation, RoomResponse | Refusal], None]] = []
        """Callbacks for the response to each attempt. They run before the log records it."""

    def start(self) -> None:
        for room in self.rooms if self._opens_first else ():
            self.send(room, "open", self._rng)
        self._keep_requesting()

    def _keep_requesting(self) -> None:
        if not self.stopped:
            self.request("", Random(self._rng.getrandbits(32)))
            self.nodes.after(int(self._rng.expovariate(1) * self._think_us), self._keep_requesting)

    def request(self, node: str, rng: Random) -> None:
        """Send a random request. Half of the first attempts go to `node`, if there is one."""
        if self.stopped:
            return
        room = rng.choice(self.rooms)
        (action,) = rng.choices(list(self._weights), list(self._weights.values()))
        if not self._is_open[room] and rng.random() < 0.3:
            action = "open"
        self.send(room, action, rng, node if rng.random() < 0.5 else "")

    def use_rooms(self, node: str, rng: Random) -> None:
        """Change each open room through a node, and open each other room."""
        for room in () if self.stopped else self.rooms:
            self.send(room, "change" if self._is_open[room] else "open", rng, node)

    def send(self, room: str, action: str, rng: Random, first_node: str = "") -> LedgerOperation:
        op = LedgerOperation(0, 0, "call", room, self.now, action=action, keep=self.keep)
        self.log.begin(op)
        op.value = f"{action}{op.number}"
        op.repeatable = op.has_identity = rng.random() < 0.6
        request = RoomRequest(
            room,
            ACTS.get(action, "call"),
            b"" if action == "close" else json.dumps({"name": op.value}).encode(),
            self.kind,
            op.keep,
            # A node gives an identity to an idempotent request that has none.
            again=op.has_identity or rng.random() < 0.3,
            write_id=derive_write_id(op.value) if op.has_identity else None,
        )
        op.retried = request.again or action in ("open", "close")
        if first_node in self.names:
            self.send_request(first_node, op, request, self._end_unless_ended)
        else:
            self.send_with_retries(op, request, rng, lambda _op: None)
        return op

    def _end_unless_ended(self, op: LedgerOperation) -> None:
        if not op.ended:
            self.give_up(op)

    def send_request(
        self,
        name: str,
        operation: LedgerOperation,
        request: RoomRequest,
        then: Callable[[LedgerOperation], None],
    ) -> None:
        if operation.unrejected_tries:  # The public client also sends the age of a repeat.
            write_id = request.write_id.for_retry(self.now - operation.invoked)
            request = replace(request, write_id=write_id)
        super().send_request(name, operation, request, then)

    def timeout_us(self, operation: LedgerOperation) -> int:
        return self._timeout_us

    def on_response(
        self, operation: LedgerOperation, response: Response | None, attempt_state: object
    ) -> None:
        op = operation
        if response is None:
            return
        for callback in self.on_answer:
            callback(op, response)
        self.latest_errors[op.key] = "" if isinstance(response, RoomResponse) else response.error
        if isinstance(response, RoomResponse):
            op.last_success_at = self.now
            if op.action in ("open", "close"):
                self._is_open[op.key] = op.action == "open"
            if op.outcome != "ok":
                op.seen = entries_of(response.reply or None)
                op.open_since = op.invoked if response.made else 0
                self.log.end(op, "ok", self.now)
        elif response.status != UNKNOWN_STATUS:
            op.unrejected_tries -= 1
            self._is_open[op.key] &= response.error not in ("no such room", "given up")
            if op.ended and op.outcome == "maybe" and not op.unrejected_tries:
                op.outcome = "failed"

    def operations(self, room: str, action: str) -> list[LedgerOperation]:
        return [op for op in self.log.changes.get(room, ()) if op.action == action]

    def named(self, entry: str) -> LedgerOperation:
        """Return the operation that an entry of a ledger stands for."""
        return self.log.operations[int(entry.lstrip("abcdefghijklmnopqrstuvwxyz "))]
