"""Runs one node with in-memory storage and without I/O."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from heapq import heappop, heappush
from random import Random
from typing import Final

from cluster.config import Config
from cluster.facts.envelope import Fact
from cluster.node.node import Node
from cluster.protocol.effects import (
    CancelTimer,
    DeliverToListeners,
    DiskWrite,
    DropAll,
    DropHint,
    DropRecord,
    Effect,
    Emit,
    Halt,
    Persist,
    PutHint,
    PutMeta,
    PutRecord,
    Reply,
    ReportMissed,
    Response,
    Send,
    SetTimer,
)
from cluster.protocol.inputs import (
    Booted,
    Input,
    PacketReceived,
    Persisted,
    Request,
    RequestId,
    RequestReceived,
    TimerFired,
    TimerKey,
)
from cluster.protocol.messages import Packet
from cluster.protocol.records.versions import (
    Record,
    merkle_leaf_range,
    scan_position,
    total_value_bytes,
)
from cluster.values.members import Address, NodeId


class MemoryRecords:
    """In-memory implementation of `Records`. Maelstrom never restarts a node with its old data."""

    def __init__(self) -> None:
        self._records: dict[int, dict[bytes, Record]] = {}
        self._hints: dict[tuple[NodeId, int, bytes], int] = {}
        self._metas: dict[str, bytes] = {}
        self.corrupt_counts: dict[int, int] = {}

    def apply(self, writes: tuple[DiskWrite, ...]) -> None:
        for write in writes:
            match write:
                case PutRecord(partition, key, record):
                    self._records.setdefault(partition, {})[key] = record
                case DropRecord(partition, key):
                    self._records.get(partition, {}).pop(key, None)
                case PutHint(target, partition, key, at):
                    self._hints[target, partition, key] = at
                case DropHint(target, partition, key):
                    self._hints.pop((target, partition, key), None)
                case PutMeta(name, blob):
                    self._metas[name] = blob
                case DropAll():
                    self._records.clear()
                    self._hints.clear()

    def load(self, partition: int, key: bytes) -> Record | None:
        return self._records.get(partition, {}).get(key)

    def scan(self, partition: int, after: bytes, bytes_max: int) -> list[tuple[bytes, Record]]:
        """Return the next page of a partition's records in hash order. The page starts after the
        key `after` and has about `bytes_max` bytes.
        """
        return self.leaf(partition, 0, 1, after, bytes_max)

    def leaf(
        self, partition: int, leaf: int, leaves: int, after: bytes, bytes_max: int
    ) -> list[tuple[bytes, Record]]:
        """Return the next page of the records in one Merkle tree leaf. The page starts after the
        key `after` and has about `bytes_max` bytes.
        """
        records = self._records.get(partition, {})
        first, end = merkle_leaf_range(leaf, leaves)
        begin = max(first, scan_position(after)) if after else first
        keys = [key for key in records if begin < scan_position(key) < end]
        page: list[tuple[bytes, Record]] = []
        size = 0
        for key in sorted(keys, key=scan_position):
            if page and size >= bytes_max:
                break
            page.append((key, records[key]))
            size += len(key) + total_value_bytes(records[key].versions)
        return page

    def keys(self, partition: int) -> int:
        return len(self._records.get(partition, ()))

    def hints(self) -> Iterator[tuple[NodeId, int, bytes, int]]:
        for (target, partition, key), at in list(self._hints.items()):
            yield target, partition, key, at

    def meta(self, name: str) -> bytes | None:
        return self._metas.get(name)


PORT: Final = ":1"
"""Placeholder port. An address requires a port, but Maelstrom identifies nodes only by name."""

ResponseCallback = Callable[[Response], None]


def address_of(name: str) -> Address:
    return Address(name + PORT)


class MaelstromHost:
    """A driver that runs one `Node` with in-memory storage, and sends its messages through
    callbacks.
    """

    def __init__(
        self,
        name: str,
        epoch: int,
        config: Config,
        rng: Random,
        send: Callable[[str, Packet], None],
        on_fact: Callable[[Fact], None],
    ) -> None:
        self._send = send
        self._on_fact = on_fact
        self._memory = MemoryRecords()
        address = address_of(name)
        self.node = Node(NodeId(name), epoch, address, address, config, self._memory, rng)
        self.halted = ""
        """The reason why the node halted, or "" while it is running."""
        self._now = 0
        self._inbox: deque[Input] = deque()
        self._timers: dict[TimerKey, int] = {}
        self._heap: list[tuple[int, TimerKey]] = []
        self._callbacks: dict[RequestId, ResponseCallback] = {}
        self._last_request = 0
        self._busy = False

    # --- inputs ---------------------------------------------------------------------------------

    def boot(self, seeds: tuple[str, ...], pid: int, now: int) -> None:
        self._feed_input(Booted(tuple(map(address_of, seeds)), pid), now)

    def on_packet(self, packet: Packet, source: str, size_bytes: int, now: int) -> None:
        self._feed_input(PacketReceived(packet, address_of(source), size_bytes), now)

    def submit(self, request: Request, on_response: ResponseCallback, now: int) -> None:
        """Submit a request. `on_response` is called once with the response, possibly before this method
        returns.
        """
        self._last_request += 1
        request_id = RequestId(self._last_request)
        self._callbacks[request_id] = on_response
        self._feed_input(RequestReceived(request_id, request), now)

    def next_deadline_us(self) -> int | None:
        """Return the deadline of the next timer in microseconds, or None if no timer is set."""
        while self._heap and self._timers.get(self._heap[0][1]) != self._heap[0][0]:
            heappop(self._heap)
        return self._heap[0][0] if self._heap else None

    def tick(self, now: int) -> None:
        """Fire every timer that is due by `now`."""
        while (due := self.next_deadline_us()) is not None and due <= now and not self.halted:
            _, timer = heappop(self._heap)
            del self._timers[timer]
            self._feed_input(TimerFired(timer, due), now)

    # --- effects --------------------------------------------------------------------------------

    def _feed_input(self, event: Input, now: int) -> None:
        self._now = now
        self._inbox.append(event)
        if self._busy:
            return
        self._busy = True
        try:
            while self._inbox and not self.halted:
                for effect in self.node.handle(self._inbox.popleft(), self._now):
                    self._execute_effect(effect)
        finally:
            self._busy = False

    def _execute_effect(self, effect: Effect) -> None:
        match effect:
            case Send(_, address, _, packet):
                self._send(address.removesuffix(PORT), packet)
            case Emit(fact):
                self._on_fact(fact)
            case SetTimer(timer, due):
                self._timers[timer] = due
                heappush(self._heap, (due, timer))
            case CancelTimer(timer):
                self._timers.pop(timer, None)
            case Persist(token, writes):
                self._memory.apply(writes)
                self._inbox.append(Persisted(token))
            case Reply(request, response):
                self._callbacks.pop(request)(response)
            case DeliverToListeners() | ReportMissed():
                pass  # Maelstrom's clients poll with `TopicQuery` instead of subscribing.
            case Halt(reason):
                self.halted = reason
