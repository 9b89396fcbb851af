"""A quiz workload for real nodes, which writes players' answers to keys at a steady rate.

The load is open-loop: each write starts on schedule, even if earlier writes are unacknowledged. An
outage therefore shows up as failed writes instead of a lower rate. A client that gets no response
tries the next node, and knows only which nodes failed recently. Exact totals are emitted four times
per second. The operations can also be retained for consistency checking.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable, Coroutine, Iterable, Sequence
from random import Random
from typing import Any, Final, Literal, Protocol

from msgspec import Struct

from cluster.analysis.history import (
    ClientOperation,
    OperationKind,
    OperationLog,
    OperationOutcome,
    RunHistory,
    text_of,
)
from cluster.analysis.losses import Availability
from cluster.analysis.masters import MasterSpan
from cluster.api.client import PeerClient
from cluster.facts import WorkloadCounted
from cluster.lab.lab_facts import LabFacts
from cluster.lab.processes import NodeAddresses
from cluster.membership.members import Address, NodeId
from cluster.messages import PutRequest, ReadResponse, WriteResponse
from cluster.store.receipts import ID_BYTES, WriteId
from cluster.store.versions import Context


class QuizAnswer(Struct, frozen=True):
    """One player's answer to one question."""

    key: str
    value: bytes
    again: bool
    """Whether this answer replaces the player's answer from an earlier round."""


class QuizScript:
    """An endless, seeded sequence of quiz answers.

    Players in several rooms answer one question after another, and each answer is one key. After
    the last question, a new round overwrites the old answers, so the number of keys stays bounded.
    """

    def __init__(self, random: Random, keys_max: int, rooms: int = 4, players: int = 10) -> None:
        self._random = random
        self._rooms = rooms
        self._players = players
        self._questions = max(1, keys_max // (rooms * players))
        self._question = 0
        self._round = 1
        self._waiting: list[tuple[int, int]] = []

    def next(self) -> QuizAnswer:
        if not self._waiting:
            self._question += 1
            if self._question > self._questions:
                self._question = 1
                self._round += 1
            seats = [(r, p) for r in range(self._rooms) for p in range(self._players)]
            self._random.shuffle(seats)
            self._waiting = seats
        room, player = self._waiting.pop()
        choice = "ABCD"[self._random.randrange(4)]
        thought_ms = self._random.randrange(400, 9_000)
        return QuizAnswer(
            key=f"quiz/room{room + 1}/q{self._question}/player{player + 1}",
            value=f"{choice} after {thought_ms} ms, round {self._round}".encode(),
            again=self._round > 1,
        )


class Audit(Struct, frozen=True):
    """The result of reading back acknowledged answers."""

    asked: int
    """Number of acknowledged answers that were checked."""
    missing: tuple[str, ...]
    """Keys whose quorum read succeeded but didn't return the acknowledged value."""
    unanswered: tuple[str, ...]
    """Keys that could not be read from any node within the audit's retry limit."""

    @property
    def unreadable(self) -> tuple[str, ...]:
        """All keys that are missing or could not be read."""
        return self.missing + self.unanswered

    def __str__(self) -> str:
        if not self.unreadable:
            return f"all {self.asked} acknowledged answers that were checked are readable"
        examples = ", ".join(self.unreadable[:5])
        more = f" and {len(self.unreadable) - 5} more" if len(self.unreadable) > 5 else ""
        return f"{len(self.unreadable)} of {self.asked} answers are unreadable: {examples}{more}"


class AnswerLedger:
    """The values that a read of each key may correctly return.

    These are the latest acknowledged value and the values of writes with an unknown outcome.
    Entries are never removed, because the number of keys is bounded.
    """

    def __init__(self) -> None:
        self._acknowledged: dict[str, bytes] = {}
        self._keys: list[str] = []
        self._possible: dict[str, frozenset[bytes]] = {}

    def __len__(self) -> int:
        return len(self._acknowledged)

    def keys(self) -> list[str]:
        """Return all keys that have an acknowledged answer, oldest first."""
        return list(self._keys)

    def any(self, random: Random) -> str:
        return self._keys[random.randrange(len(self._keys))]

    def attempted(self, key: str, value: bytes) -> None:
        """Record that a write was sent, so that a read may return its value."""
        self._possible[key] = self._possible.get(key, frozenset()) | {value}

    def acknowledged(self, key: str, value: bytes) -> None:
        """Record that a write was acknowledged and replaces the previous value."""
        if key not in self._acknowledged:
            self._keys.append(key)
        self._acknowledged[key] = value
        self._settle(key, value)

    def refused(self, key: str, value: bytes) -> None:
        """Record that a write was definitely not applied."""
        self._settle(key, value)

    def acceptable_values(self, key: str) -> frozenset[bytes]:
        """Return the acceptable values for a key. A correct read returns at least one of them."""
        value = self._acknowledged.get(key)
        possible = self._possible.get(key, frozenset())
        return possible if value is None else possible | {value}

    def _settle(self, key: str, value: bytes) -> None:
        remaining = self._possible.get(key, frozenset()) - {value}
        if remaining:
            self._possible[key] = remaining
        else:
            self._possible.pop(key, None)


class LoadHistory(OperationLog[ClientOperation]):
    """A log of the reads and writes that the load generator sends. The log also measures
    availability, even if it is configured to store no operations.
    """

    def __init__(self, began: int, kept_max: int) -> None:
        super().__init__(kept_max)
        self.running = Availability(began)
        self.writing = Availability(began)
        """Availability of writes alone, because reads can succeed while writes fail."""
        self.final: dict[str, tuple[str, ...]] = {}
        """The values that the last audit read, by key. Keys that it could not read are omitted."""

    def begin_operation(
        self, kind: OperationKind, key: str, at: int, value: bytes = b"", read: Iterable[bytes] = ()
    ) -> ClientOperation:
        """Record the start of an operation. `read` contains the values that a write replaces."""
        saw = self.seen(key, map(text_of, read))
        operation = ClientOperation(0, 0, kind, key, at, value=text_of(value), saw=saw)
        self.begin(operation)
        # Treat each operation as a separate client, so that no client has concurrent operations.
        operation.client = operation.number
        return operation

    def end(
        self,
        operation: ClientOperation,
        outcome: OperationOutcome,
        at: int,
        told: tuple[str, ...] = (),
    ) -> None:
        super().end(operation, outcome, at, told)
        self.running.add(operation, self.waiting_since())
        if operation.changes:
            self.writing.add(operation, self.waiting_since(changes=True))

    def to_run_history(
        self, reigns: tuple[MasterSpan, ...] = (), *, siblings: bool, until: int
    ) -> RunHistory:
        """Return the history for the consistency checker.

        Pause and audit the workload first, or the checker cannot detect lost writes.
        """
        return RunHistory(
            tuple(self.operations.values()),
            reigns,
            final=dict(self.final),
            siblings=siblings,
            complete=self.complete,
            until=until,
        )


PutResult = Literal["acknowledged", "refused", "maybe"]


class Reading(Struct, frozen=True):
    """The result of a quorum read. It contains the key's concurrent values and their causal
    context. There are no values if the key doesn't exist.
    """

    values: tuple[bytes, ...]
    context: Context


class PlayerConnections(Protocol):
    """The workload's connections to nodes. Network errors are returned as results, never raised."""

    async def put(self, node: NodeAddresses, key: str, value: bytes, context: Context) -> PutResult:
        """Write a value through one node, and return the outcome. The outcome "refused" means that
        the write was not applied, and "maybe" means that it might have been.
        """
        ...

    async def get(self, node: NodeAddresses, key: str) -> Reading | None:
        """Read through one node. Return None if the read fails."""
        ...

    async def close(self) -> None: ...


class WorkloadOptions(Struct, frozen=True):
    """The rate, retry limits and concurrency of the workload."""

    answers_per_s: float = 40.0
    reads_share: float = 0.2
    """Fraction of operations that read a previously acknowledged answer."""
    tries_max: int = 5
    """Maximum number of nodes to try for one operation."""
    avoid_us: int = 1_000_000
    """Time after a failure during which a node is tried last."""
    in_flight_max: int = 256
    """Maximum number of concurrent operations. Operations beyond the limit count as failed."""
    keys_max: int = 50_000
    """Maximum number of distinct keys, after which the quiz starts a new round."""
    period_us: int = 250_000
    audit_parallel: int = 4
    audit_rounds: int = 20
    """Maximum number of times that the audit tries to read a key."""
    audit_wait_s: float = 0.2
    kept_max: int = 0
    """Maximum number of operations to retain for consistency checking, at about 400 bytes each. The
    oldest completed operations are evicted first, and 0 retains none.
    """


class Workload:
    """A load generator that continuously writes and reads quiz answers. It calls `nodes` to get the
    current node addresses.
    """

    def __init__(
        self,
        options: WorkloadOptions,
        facts: LabFacts,
        random: Random,
        nodes: Callable[[], Sequence[NodeAddresses]],
        lines: PlayerConnections,
    ) -> None:
        self.options = options
        self.ledger = AnswerLedger()
        self.history = LoadHistory(facts.now(), options.kept_max)
        self.maybe = 0
        self.failed = 0
        self.acknowledged = 0
        self._longest_gap_us = 0
        self._facts = facts
        self._random = random
        self._quiz = QuizScript(Random(random.getrandbits(64)), options.keys_max)
        self._nodes = nodes
        self._player_connections = lines
        self._turn = 0
        self._failed_at: dict[NodeId, int] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._attempts = 0
        """Number of operations that have finished since the last report."""
        self._successes = 0
        self._last_ack = facts.now()
        self._audited = 0
        self._unreadable = -1
        self._audits = 0
        self._loops: list[asyncio.Task[None]] = []

    def start(self) -> None:
        self._loops = [self._spawn(self._pace()), self._spawn(self._report_periodically())]

    async def stop(self) -> None:
        """Stop the load and close the connections. Writes in progress get the outcome "maybe"."""
        for task in [*self._loops, *self._tasks]:
            task.cancel()
        await asyncio.gather(*self._loops, *self._tasks, return_exceptions=True)
        self._loops = []
        await self._player_connections.close()

    async def pause(self) -> None:
        """Stop starting operations and wait for those in progress, so that the totals are final."""
        if self._loops:
            self._loops[0].cancel()
        while self._tasks:
            await asyncio.wait(self._tasks)

    def watch_gap(self) -> None:
        """Start measuring the longest gap between acknowledgements."""
        self._last_ack = self._facts.now()
        self._longest_gap_us = 0

    def longest_gap_us(self) -> int:
        """Return the longest time without an acknowledged write since `watch_gap` was called."""
        return max(self._longest_gap_us, self._facts.now() - self._last_ack)

    # --- operations ------------------------------------------------------------------------------

    async def _pace(self) -> None:
        self.watch_gap()
        period_us = 1_000_000 / self.options.answers_per_s * (1 - self.options.reads_share)
        # Limit the catch-up after this process was paused. A burst would exceed `in_flight_max`,
        # and the resulting failures would be attributed to the cluster.
        behind_us = min(1_000_000.0, self.options.in_flight_max // 2 * period_us)
        due = float(self._facts.now())
        while True:
            now = self._facts.now()
            due = max(due + period_us, now - behind_us)
            # Yield even when behind schedule, so that running operations can finish.
            await asyncio.sleep(max(0.0, (due - now) / 1_000_000))
            if len(self._tasks) >= self.options.in_flight_max:
                self._attempts += 1
                self.failed += 1
                self._end(self.history.begin_operation("write", "", now), "failed")
                continue
            reads = len(self.ledger) > 0 and self._random.random() < self.options.reads_share
            operation = (
                self._look_up(self.ledger.any(self._random)) if reads else self._write_answer()
            )
            task = self._spawn(operation)
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def answer(self, count: int, at_once: int = 16) -> None:
        """Write `count` answers in addition to the steady load, and wait until they finish."""
        remaining = iter(range(count))

        async def player() -> None:
            for _ in remaining:
                await self._write_answer()

        await asyncio.gather(*(player() for _ in range(at_once)))

    async def _write_answer(self) -> None:
        answer = self._quiz.next()
        self.ledger.attempted(answer.key, answer.value)
        before = await self._recorded_read(answer.key) if answer.again else None
        read, context = (before.values, before.context) if before is not None else ((), {})
        operation = self.history.begin_operation(
            "write", answer.key, self._facts.now(), answer.value, read
        )
        outcome_unknown = False
        try:
            for node in self._route():
                operation.node = node.name
                result = await self._player_connections.put(node, answer.key, answer.value, context)
                if result == "acknowledged":
                    self._acknowledge(answer)
                    operation.again = outcome_unknown
                    self._end(operation, "ok")
                    return
                self._failed_at[node.name] = self._facts.now()
                outcome_unknown = outcome_unknown or result == "maybe"
        except asyncio.CancelledError:
            self.maybe += 1
            raise
        self._attempts += 1
        self._end(operation, "maybe" if outcome_unknown else "failed")
        if outcome_unknown:
            self.maybe += 1
        else:
            self.failed += 1
            self.ledger.refused(answer.key, answer.value)

    def _acknowledge(self, answer: QuizAnswer) -> None:
        now = self._facts.now()
        self._longest_gap_us = max(self._longest_gap_us, now - self._last_ack)
        self._last_ack = now
        self.acknowledged += 1
        self._attempts += 1
        self._successes += 1
        self.ledger.acknowledged(answer.key, answer.value)

    async def _look_up(self, key: str) -> None:
        reading = await self._recorded_read(key)
        self._attempts += 1
        if reading is None:
            self.failed += 1
        else:
            self._successes += 1

    async def _recorded_read(self, key: str) -> Reading | None:
        operation = self.history.begin_operation("read", key, self._facts.now())
        reading = await self._read(key, operation)
        if reading is None:
            self._end(operation, "failed")
        else:
            self._end(operation, "ok", reading.values)
        return reading

    async def _read(self, key: str, operation: ClientOperation | None = None) -> Reading | None:
        for node in self._route():
            if operation is not None:
                operation.node = node.name
            reading = await self._player_connections.get(node, key)
            if reading is not None:
                return reading
            self._failed_at[node.name] = self._facts.now()
        return None

    def _end(
        self, operation: ClientOperation, outcome: OperationOutcome, values: Iterable[bytes] = ()
    ) -> None:
        now = self._facts.now()
        self.history.end(operation, outcome, now, tuple(map(text_of, values)))

    def _route(self) -> list[NodeAddresses]:
        """Return the nodes in the order in which one request should try them. The first node
        rotates between calls, and nodes that failed recently come last.
        """
        nodes = list(self._nodes())
        if not nodes:
            return []
        self._turn += 1
        turn = self._turn % len(nodes)
        nodes = nodes[turn:] + nodes[:turn]
        since = self._facts.now() - self.options.avoid_us
        nodes.sort(key=lambda node: self._failed_at.get(node.name, 0) > since)
        return nodes[: self.options.tries_max]

    # --- reporting -------------------------------------------------------------------------------

    async def _report_periodically(self) -> None:
        last = self._facts.now()
        while True:
            await asyncio.sleep(self.options.period_us / 1_000_000)
            now = self._facts.now()
            self._emit_totals(now - last)
            last = now

    def _emit_totals(self, interval_us: int) -> None:
        attempts, self._attempts = self._attempts, 0
        successes, self._successes = self._successes, 0
        running, now = self.history.running, self._facts.now()
        share = running.total.share
        outage = running.longest_outage(now, self.history.waiting_since())
        writing, waiting = self.history.writing, self.history.waiting_since(changes=True)
        self._facts.emit(
            WorkloadCounted(
                acknowledged=self.acknowledged,
                maybe=self.maybe,
                failed=self.failed,
                unreadable=self._unreadable,
                audited=self._audited,
                interval_us=interval_us,
                attempts=attempts,
                successes=successes,
                answered=-1.0 if share is None else share,
                outage_us=outage.us,
                audits=self._audits,
                unwritten_us=writing.longest_outage(now, waiting).us,
            )
        )

    # --- auditing --------------------------------------------------------------------------------

    async def audit(self, sample: int = 0) -> Audit:
        """Verify acknowledged answers with quorum reads. Check `sample` answers, or all answers if
        `sample` is 0.

        Concurrent writes are taken into account.
        """
        keys = self.ledger.keys()
        if 0 < sample < len(keys):
            keys = self._random.sample(keys, sample)
        self.history.final = {}
        missing: list[str] = []
        unanswered: list[str] = []
        waiting = iter(keys)

        async def reader() -> None:
            for key in waiting:
                before = self.ledger.acceptable_values(key)
                reading = await self._read_with_retries(key)
                if reading is None:
                    unanswered.append(key)
                    continue
                self.history.final[key] = tuple(map(text_of, reading.values))
                if not set(reading.values) & (before | self.ledger.acceptable_values(key)):
                    missing.append(key)

        await asyncio.gather(*(reader() for _ in range(self.options.audit_parallel)))
        audit = Audit(len(keys), tuple(sorted(missing)), tuple(sorted(unanswered)))
        self._audited = audit.asked
        self._unreadable = len(audit.unreadable)
        self._audits += 1
        return audit

    async def _read_with_retries(self, key: str) -> Reading | None:
        for _ in range(self.options.audit_rounds):
            reading = await self._read(key)
            if reading is not None:
                return reading
            await asyncio.sleep(self.options.audit_wait_s)
        return None

    def _spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        return asyncio.get_running_loop().create_task(coroutine)


CLIENT_TIMEOUT_S: Final = 0.7
"""Client timeout in seconds. It allows a coordinator to time out a replica and use a fallback node.
"""
UNSURE_WRITES_MAX: Final = 4_096
"""Maximum number of writes with an unknown outcome whose identities are kept for a repeat."""
CONTENT_TYPE: Final = "text/plain"


class NodeConnections:
    """A pool with one pipelined connection per node. A connection is replaced when its node's
    address changes.
    """

    def __init__(self, cluster: str, timeout_s: float) -> None:
        self._cluster = cluster
        self._timeout_s = timeout_s
        self._clients: dict[NodeId, PeerClient] = {}

    def to(self, name: NodeId, address: Address) -> PeerClient:
        """Return the connection to a node, creating a new one if its address has changed."""
        client = self._clients.get(name)
        if client is None or client.address != address:
            client = PeerClient(address, cluster=self._cluster, timeout_s=self._timeout_s)
            self._clients[name] = client
        return client

    async def close(self) -> None:
        clients, self._clients = self._clients, {}
        for client in clients.values():
            await client.close()


class PeerConnections:
    """An implementation of `PlayerConnections` that uses the nodes' gossip ports."""

    def __init__(self, cluster: str) -> None:
        self._connections = NodeConnections(cluster, CLIENT_TIMEOUT_S)
        self._unsure: dict[tuple[str, bytes], tuple[WriteId, int]] = {}
        """The identity and start time of each write with an unknown outcome, by key and value."""

    async def put(self, node: NodeAddresses, key: str, value: bytes, context: Context) -> PutResult:
        """Send one attempt of a write. It is a repeat if the same key and value have already been
        sent with an unknown outcome.
        """
        now_us = time.monotonic_ns() // 1_000
        earlier = self._unsure.get((key, value))
        first, began_us = earlier or (WriteId(os.urandom(ID_BYTES)), now_us)
        write_id = first.repeated(now_us - began_us) if earlier else first
        request = PutRequest(key.encode(), value, CONTENT_TYPE, context, write_id=write_id)
        result = await self._send(node, request)
        if result == "acknowledged":
            self._unsure.pop((key, value), None)
        elif result == "maybe":
            self._unsure[key, value] = first, began_us
            if len(self._unsure) > UNSURE_WRITES_MAX:
                del self._unsure[next(iter(self._unsure))]
        return result

    async def _send(self, node: NodeAddresses, request: PutRequest) -> PutResult:
        response = await self._connections.to(node.name, node.gossip).call(request)
        if not isinstance(response, WriteResponse):
            return "refused"
        match response.outcome:
            case "ok":
                return "acknowledged"
            case "maybe written":
                return "maybe"
            case _:
                return "refused"

    async def get(self, node: NodeAddresses, key: str) -> Reading | None:
        response = await self._connections.to(node.name, node.gossip).get(key.encode())
        if not isinstance(response, ReadResponse):
            return None
        values = (sibling.value for sibling in response.versions.siblings)
        return Reading(tuple(v for v in values if v is not None), response.versions.context)

    async def close(self) -> None:
        await self._connections.close()
