"""A quiz workload for real nodes, which writes players' answers to keys at a steady rate.

The load is open-loop: each write starts on schedule, even if earlier writes are unacknowledged. An
outage therefore shows up as failed writes instead of a lower rate. A client that gets no response
tries the next node, and knows only which nodes failed recently. Exact totals are emitted four times
per second. The operations can also be retained for consistency checking.

The quiz reuses its keys, and overwriting a lost answer would hide the loss from the audit. An answer
is therefore overwritten only after a read has returned it. Otherwise, the new answer goes to the
key's spare key. Only the audit reports a loss, because a read during a fault can be stale.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence
from itertools import product
from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.history import (
    ClientOperation,
    OperationKind,
    OperationLog,
    OperationOutcome,
    decode_value,
)
from cluster.analysis.workload_ledger import WorkloadLedger
from cluster.config import SECOND, TimeUs
from cluster.lab.connections import PlayerConnections, PutResult, QuorumReadResult
from cluster.lab.lab_facts import LabFactEmitter
from cluster.lab.ledger import AckedWriteLedger, LostWriteReport
from cluster.lab.processes import NodeAddresses
from cluster.runtime.tasks import TaskSet, cancel_and_wait
from cluster.values.members import NodeId

_OUTCOMES: Final[dict[PutResult, OperationOutcome]] = {
    "acknowledged": "ok",
    "refused": "failed",
    "maybe": "maybe",
}
SPARE_KEY_SUFFIX: Final = "-spare"


class QuizAnswer(Struct, frozen=True):
    """One player's answer to one question."""

    key: str
    value: bytes
    overwrites: bool
    """Whether this answer replaces the player's answer from an earlier round."""


class QuizAnswerGenerator:
    """An endless, seeded sequence of quiz answers.

    Players in several rooms answer one question after another, and each answer is one key. After
    the last question, a new round overwrites the old answers, so the number of keys stays bounded.
    """

    def __init__(
        self, random: Random, keys_max: int, room_count: int = 4, players_per_room: int = 10
    ) -> None:
        self._random = random
        self._rooms = room_count
        self._players = players_per_room
        self.keys_max = keys_max
        self._question = 0
        self._round = 1
        self._waiting: list[tuple[int, int]] = []

    def next_answer(self) -> QuizAnswer:
        if not self._waiting:
            self._question += 1
            if self._question > max(1, self.keys_max // (self._rooms * self._players)):
                self._question = 1
                self._round += 1
            self._waiting = list(product(range(self._rooms), range(self._players)))
            self._random.shuffle(self._waiting)
        room, player = self._waiting.pop()
        choice = "ABCD"[self._random.randrange(4)]
        thought_ms = self._random.randrange(400, 9_000)
        return QuizAnswer(
            key=f"quiz/room{room + 1}/q{self._question}/player{player + 1}",
            value=f"{choice} after {thought_ms} ms, round {self._round}".encode(),
            overwrites=self._round > 1,
        )


class WorkloadHistory(OperationLog[ClientOperation]):
    """A log of the reads and writes that the load generator sends. It passes them on to the
    workload's totals, even if it is configured to store no operations.
    """

    def __init__(self, began: TimeUs, operations_max: int) -> None:
        super().__init__(operations_max)
        self.totals = WorkloadLedger(began)
        self.running = self.totals.running
        self.writing = self.totals.writing
        self.final: dict[str, tuple[str, ...]] = {}
        """The values that the last audit read, by key. Keys that it could not read are omitted."""

    def begin_operation(
        self,
        kind: OperationKind,
        key: str,
        at: TimeUs,
        value: bytes = b"",
        replaced_values: Iterable[bytes] = (),
    ) -> ClientOperation:
        """Record the start of an operation. `replaced_values` contains the values that a write replaces."""
        replaced = self.find_write_ids(key, map(decode_value, replaced_values))
        operation = ClientOperation(
            0, 0, kind, key, at, value=decode_value(value), dependencies=replaced
        )
        self.begin(operation)
        self.totals.begin(operation)
        # Treat each operation as a separate client, so that no client has concurrent operations.
        operation.client = operation.number
        return operation

    def end(
        self,
        operation: ClientOperation,
        outcome: OperationOutcome,
        at: int,
        read_values: tuple[str, ...] = (),
    ) -> None:
        super().end(operation, outcome, at, read_values)
        self.totals.end(operation)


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
    is_pinned: bool = False
    """Whether each answer goes to the next node in turn, and is never retried on another node."""
    loss_kept_us: int = 500 * SECOND
    """Time after an audit first reports a lost answer during which its key isn't overwritten."""


class Workload:
    """A load generator that continuously writes and reads quiz answers. It calls `nodes` to get the
    current node addresses.
    """

    def __init__(
        self,
        options: WorkloadOptions,
        facts: LabFactEmitter,
        random: Random,
        nodes: Callable[[], Sequence[NodeAddresses]],
        connections: PlayerConnections,
    ) -> None:
        self.options = options
        self.ledger = AckedWriteLedger()
        self.history = WorkloadHistory(facts.now(), options.kept_max)
        self.totals = self.history.totals
        self.is_suspended = False
        """Whether the load skips its operations for now. Unlike `pause`, this can be undone."""
        self._longest_gap_us = 0
        self._facts = facts
        self._random = random
        self._quiz = QuizAnswerGenerator(Random(random.getrandbits(64)), options.keys_max)
        self._nodes = nodes
        self._player_connections = connections
        self._turn = 0
        self._pinned_writes = 0
        self._failed_at: dict[NodeId, int] = {}
        self._loss_reported_at: dict[str, TimeUs] = {}
        self._tasks = TaskSet()
        self._last_ack = facts.now()
        self._loops: list[asyncio.Task[None]] = []

    @property
    def acknowledged(self) -> int:
        return self.totals.acknowledged

    @property
    def maybe(self) -> int:
        return self.totals.maybe

    @property
    def failed(self) -> int:
        return self.totals.failed

    def start(self) -> None:
        loops = self._start_operations_at_rate(), self._report_periodically()
        self._loops = [asyncio.create_task(loop) for loop in loops]

    async def stop(self) -> None:
        """Stop the load and close the connections. Writes in progress get the outcome "maybe"."""
        await cancel_and_wait(*self._loops, *self._tasks)
        self._loops = []
        await self._player_connections.close()

    async def pause(self) -> None:
        """Stop starting operations and wait for those in progress, so that the totals are final."""
        if self._loops:
            self._loops[0].cancel()
        while self._tasks:
            await asyncio.wait(self._tasks)

    def start_measuring_ack_gap(self) -> None:
        """Start measuring the longest gap between acknowledgements."""
        self._last_ack = self._facts.now()
        self._longest_gap_us = 0

    def longest_ack_gap_us(self) -> int:
        """Return the longest time without an acknowledged write since `start_measuring_ack_gap` was called."""
        return max(self._longest_gap_us, self._facts.now() - self._last_ack)

    # --- operations ------------------------------------------------------------------------------

    async def _start_operations_at_rate(self) -> None:
        self.start_measuring_ack_gap()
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
            if self.is_suspended:
                continue
            if len(self._tasks) >= self.options.in_flight_max:
                self._end_operation(self.history.begin_operation("write", "", now), "failed")
                continue
            if hot_reads := self.totals.take_hot_reads():
                for _ in range(hot_reads):
                    self._tasks.spawn(self._run_read_operation(self.totals.hot_key))
            elif len(self.ledger) > 0 and self._random.random() < self.options.reads_share:
                self._tasks.spawn(self._run_read_operation(self.ledger.random_key(self._random)))
            else:
                self._tasks.spawn(self._write_quiz_answer())

    async def write_extra_quiz_answers(self, count: int, concurrency: int = 16) -> None:
        """Write `count` answers in addition to the steady load, and wait until they finish. The
        quiz grows by the same number of keys.
        """
        self._quiz.keys_max += count
        remaining = iter(range(count))

        async def write_next_answers() -> None:
            for _ in remaining:
                await self._write_quiz_answer()

        await asyncio.gather(*(write_next_answers() for _ in range(concurrency)))

    async def _prepare_next_answer(self) -> tuple[QuizAnswer, QuorumReadResult | None]:
        """Return the next answer, and the result of reading the values that it replaces."""
        answer = self._quiz.next_answer()
        if not answer.overwrites:
            return answer, None
        before = await self._read_and_log_history(answer.key)
        if self._may_overwrite(answer.key, before):
            return answer, before
        spare = replace(answer, key=answer.key + SPARE_KEY_SUFFIX)
        if not self.ledger.valid_read_values(spare.key):
            return spare, None
        return spare, await self._read_and_log_history(spare.key)

    def _may_overwrite(self, key: str, reading: QuorumReadResult | None) -> bool:
        """Return whether a key can be overwritten without hiding a lost answer from the audit."""
        if key not in self.ledger:
            return True
        if reading is not None and self.ledger.valid_read_values(key).intersection(reading.values):
            return True
        now = self._facts.now()
        return now - self._loss_reported_at.get(key, now) > self.options.loss_kept_us

    async def _write_quiz_answer(self) -> None:
        answer, before = await self._prepare_next_answer()
        self.ledger.record_attempt(answer.key, answer.value)
        read, context = (before.values, before.context) if before is not None else ((), {})
        operation = self.history.begin_operation(
            "write", answer.key, self._facts.now(), answer.value, read
        )
        outcome_unknown = False
        try:
            for node in self._nodes_for_write():
                operation.node = node.name
                began = self._facts.now()
                result = await self._player_connections.put(node, answer.key, answer.value, context)
                ended = self._facts.now()
                self.totals.write_attempts.record(
                    node.name, answer.key, _OUTCOMES[result], began, ended
                )
                if result == "acknowledged":
                    self._record_acknowledged(answer)
                    operation.retried = outcome_unknown
                    self._end_operation(operation, "ok")
                    return
                self._failed_at[node.name] = self._facts.now()
                outcome_unknown = outcome_unknown or result == "maybe"
        except asyncio.CancelledError:
            self._end_operation(operation, "maybe")
            raise
        self._end_operation(operation, "maybe" if outcome_unknown else "failed")
        if not outcome_unknown:
            self.ledger.record_rejected(answer.key, answer.value)

    def _record_acknowledged(self, answer: QuizAnswer) -> None:
        now = self._facts.now()
        self._longest_gap_us = max(self._longest_gap_us, now - self._last_ack)
        self._last_ack = now
        self._loss_reported_at.pop(answer.key, None)
        self.ledger.record_acknowledged(answer.key, answer.value)

    async def _run_read_operation(self, key: str) -> None:
        await self._read_and_log_history(key)

    async def _read_and_log_history(self, key: str) -> QuorumReadResult | None:
        operation = self.history.begin_operation("read", key, self._facts.now())
        reading = await self._read(key, operation)
        if reading is None:
            self._end_operation(operation, "failed")
        else:
            self._end_operation(operation, "ok", reading.values)
        return reading

    async def _read(
        self, key: str, operation: ClientOperation | None = None
    ) -> QuorumReadResult | None:
        for node in self._nodes_in_request_order():
            if operation is not None:
                operation.node = node.name
            reading = await self._player_connections.get(node, key)
            if reading is not None:
                return reading
            self._failed_at[node.name] = self._facts.now()
        return None

    def _end_operation(
        self, operation: ClientOperation, outcome: OperationOutcome, values: Iterable[bytes] = ()
    ) -> None:
        now = self._facts.now()
        self.history.end(operation, outcome, now, tuple(map(decode_value, values)))

    def _nodes_for_write(self) -> list[NodeAddresses]:
        if not self.options.is_pinned or not (nodes := self._nodes()):
            return self._nodes_in_request_order()
        self._pinned_writes += 1
        return [nodes[self._pinned_writes % len(nodes)]]

    def _nodes_in_request_order(self) -> list[NodeAddresses]:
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
            members = [node.name for node in self._nodes()]
            self._facts.emit(self.totals.write_attempts.take_report(now, members))
            self._facts.emit(self.totals.take_totals(now, now - last))
            last = now

    # --- auditing --------------------------------------------------------------------------------

    async def check_lost_writes(self, sample_size: int = 0) -> LostWriteReport:
        """Verify acknowledged answers with quorum reads. Check `sample_size` answers, or all answers if
        `sample_size` is 0.

        Concurrent writes are taken into account.
        """
        keys = self.ledger.keys()
        if 0 < sample_size < len(keys):
            sample = self._random.sample(keys, sample_size)
            if self.totals.lost_key in keys and self.totals.lost_key not in sample:
                sample[0] = self.totals.lost_key
            keys = sample
        self.history.final = {}
        missing: list[str] = []
        unanswered: list[str] = []
        waiting = iter(keys)

        async def verify_next_keys() -> None:
            for key in waiting:
                self.totals.write_attempts.begin_audit_read(key)
                before = self.ledger.valid_read_values(key)
                reading = await self._read_with_retries(key)
                if reading is None:
                    unanswered.append(key)
                    continue
                self.history.final[key] = tuple(map(decode_value, reading.values))
                if not set(reading.values) & (before | self.ledger.valid_read_values(key)):
                    missing.append(key)

        await asyncio.gather(*(verify_next_keys() for _ in range(self.options.audit_parallel)))
        for key in missing:
            self._loss_reported_at.setdefault(key, self._facts.now())
        audit = LostWriteReport(len(keys), tuple(sorted(missing)), tuple(sorted(unanswered)))
        self._facts.emit(self.totals.record_audit(len(keys), lost=missing, unanswered=unanswered))
        return audit

    async def _read_with_retries(self, key: str) -> QuorumReadResult | None:
        for _ in range(self.options.audit_rounds):
            reading = await self._read(key)
            if reading is not None:
                return reading
            await asyncio.sleep(self.options.audit_wait_s)
        return None
