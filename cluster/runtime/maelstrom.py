"""An adapter that runs Maelstrom's workloads on masterless nodes.

The `init` message creates the node. The adapter replies once the node has found all its peers, or
after a timeout, because some peers may be partitioned. The echo and unique ID workloads need no
peers. Broadcasts are topic messages, and sets and counters are typed values in the replicated
store. Packets between nodes are wrapped in a dedicated message type.

The adapter does no I/O: it takes lines and the current time, and returns lines. The same code
therefore runs as a process (`serve`) and on virtual time in tests.
"""

from __future__ import annotations

import os
import select
import sys
from collections import deque
from collections.abc import Callable, Iterator
from enum import IntEnum
from heapq import heappop, heappush
from random import Random
from typing import Final, Literal, cast

import msgspec
from msgspec import UNSET, Raw, Struct, UnsetType
from msgspec.structs import replace

from cluster.config import LAN, MS, SECOND, Config, DataConfig, ObserveConfig, RingConfig
from cluster.effects import (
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
    Response,
    Send,
    SetTimer,
    TopicHistory,
)
from cluster.facts import Fact
from cluster.inputs import (
    Booted,
    Input,
    LinksCommand,
    Persisted,
    PublishCommand,
    Received,
    Request,
    Requested,
    RequestId,
    TimerFired,
    TimerKey,
    TopicQuery,
)
from cluster.membership.members import Address, NodeId
from cluster.messages import (
    BroadcastItem,
    GetRequest,
    Packet,
    ReadResponse,
    Refusal,
    UpdateRequest,
    WriteResponse,
)
from cluster.node import Node
from cluster.runtime.clock import now
from cluster.store.crdt import CounterAdd, SetAdd, typed
from cluster.store.versions import Record, Versions, leaf_range, position
from cluster.undecodable import UNDECODABLE
from cluster.wire import MalformedMessageError
from cluster.wire import decode as decode_packet
from cluster.wire import encode as encode_packet

PARTITIONS = 1
"""Number of partitions. One is enough, because each workload uses a single key."""


def config_for(copies: int, flush_ms: int) -> Config:
    """Return a node configuration with `copies` replicas and a broadcast flush period of
    `flush_ms`.

    In workloads that store data, every node owns every key and W = R = 1. Each node handles reads
    and writes locally, so both sides of a network partition stay available. Hinted handoff and
    anti-entropy update the other nodes later. This provides eventual consistency, which is all that
    the set and counter workloads require. The store is not linearizable, so lin-kv would fail.
    """
    return replace(
        LAN,
        # Maelstrom's usual round trip is 200 ms, so the LAN probe settings apply. Its partitions
        # last about ten seconds, so nodes try to reconnect frequently.
        membership=replace(
            LAN.membership, reconnect_period_us=SECOND, push_pull_period_us=10 * SECOND
        ),
        ring=RingConfig(partitions=PARTITIONS, replicas=copies, settle_us=150 * MS),
        data=DataConfig(read_quorum=1, write_quorum=1, hint_retry_us=SECOND),
        spread=replace(LAN.spread, flush_period_us=flush_ms * MS),
        observe=ObserveConfig(pulse_period_us=10 * SECOND),
        cluster="maelstrom",
    )


LINE_BYTES_MAX: Final = 32 * 1_048_576
"""Maximum length of an input line in bytes. A longer line makes the process exit."""
PEER: Final = "masterless"
"""Message type that carries masterless packets between nodes."""


class Code(IntEnum):
    """Error codes from Maelstrom's doc/protocol.md. TIMEOUT and CRASH mean an unknown outcome."""

    TIMEOUT = 0
    NODE_NOT_FOUND = 1
    NOT_SUPPORTED = 10
    TEMPORARILY_UNAVAILABLE = 11
    MALFORMED_REQUEST = 12
    CRASH = 13
    ABORT = 14
    KEY_DOES_NOT_EXIST = 20
    KEY_ALREADY_EXISTS = 21
    PRECONDITION_FAILED = 22
    TXN_CONFLICT = 30

    @property
    def definite(self) -> bool:
        """Whether the error guarantees that the request was not applied and never will be."""
        return self not in (Code.TIMEOUT, Code.CRASH)


class Body(Struct, frozen=True):
    """The body of a Maelstrom message, with the fields of all supported message types."""

    type: str
    msg_id: int | None = None
    in_reply_to: int | None = None
    node_id: str = ""
    node_ids: tuple[str, ...] = ()
    topology: dict[str, tuple[str, ...]] | None = None
    echo: Raw | UnsetType = UNSET
    message: Raw | UnsetType = UNSET
    element: Raw | UnsetType = UNSET
    delta: int | UnsetType = UNSET
    packet: bytes = b""
    """A packet in the masterless wire format, encoded as Base64 in JSON."""


class MaelstromMessage(Struct, frozen=True):
    """One line of Maelstrom's protocol. Payloads stay raw JSON, so they are returned unchanged."""

    src: str
    dest: str
    body: Body


class _BodyHeader(Struct, frozen=True):
    type: str = ""
    msg_id: int | None = None


class _PartialMessage(Struct, frozen=True):
    src: str
    dest: str
    body: _BodyHeader


class MalformedLineError(ValueError):
    """An input line is not a valid message. `asker` and `msg_id` identify the request, if known."""

    def __init__(self, why: str, asker: str = "", msg_id: int | None = None) -> None:
        super().__init__(why)
        self.asker = asker
        self.msg_id = msg_id


_decoder = msgspec.json.Decoder(MaelstromMessage)
_partial_decoder = msgspec.json.Decoder(_PartialMessage)
_encoder = msgspec.json.Encoder()


def decode(data: bytes) -> MaelstromMessage:
    """Decode one input line. Raise `MalformedLineError` if it is not a valid message."""
    try:
        return _decoder.decode(data)
    except UNDECODABLE as error:
        try:
            partial = _partial_decoder.decode(data)
        except UNDECODABLE:
            raise MalformedLineError(str(error)) from None
        raise MalformedLineError(str(error), partial.src, partial.body.msg_id) from None


def encode(src: str, dest: str, body: dict[str, object]) -> bytes:
    return _encoder.encode({"src": src, "dest": dest, "body": body}) + b"\n"


class MemoryRecords:
    """In-memory implementation of `Records`. Maelstrom never restarts a node with its old data."""

    def __init__(self) -> None:
        self._records: dict[int, dict[bytes, Record]] = {}
        self._hints: dict[tuple[NodeId, int, bytes], int] = {}
        self._metas: dict[str, bytes] = {}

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
        first, end = leaf_range(leaf, leaves)
        begin = max(first, position(after)) if after else first
        order = sorted(
            (key_position, key) for key in records if begin < (key_position := position(key)) < end
        )
        page: list[tuple[bytes, Record]] = []
        size = 0
        for _, key in order:
            if page and size >= bytes_max:
                break
            record = records[key]
            page.append((key, record))
            size += len(key) + sum(len(s.value or b"") for s in record.versions.siblings)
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
        tell: Callable[[Fact], None],
    ) -> None:
        self._send = send
        self._on_fact = tell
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
        self._feed(Booted(tuple(map(address_of, seeds)), pid), now)

    def arrived(self, packet: Packet, source: str, size: int, now: int) -> None:
        self._feed(Received(packet, address_of(source), size), now)

    def submit(self, request: Request, then: ResponseCallback, now: int) -> None:
        """Submit a request. `then` is called once with the response, possibly before this method
        returns.
        """
        self._last_request += 1
        request_id = RequestId(self._last_request)
        self._callbacks[request_id] = then
        self._feed(Requested(request_id, request), now)

    def due(self) -> int | None:
        """Return the deadline of the next timer in microseconds, or None if no timer is set."""
        while self._heap and self._timers.get(self._heap[0][1]) != self._heap[0][0]:
            heappop(self._heap)
        return self._heap[0][0] if self._heap else None

    def tick(self, now: int) -> None:
        """Fire every timer that is due by `now`."""
        while (due := self.due()) is not None and due <= now and not self.halted:
            _, timer = heappop(self._heap)
            del self._timers[timer]
            self._feed(TimerFired(timer, due), now)

    # --- effects --------------------------------------------------------------------------------

    def _feed(self, event: Input, now: int) -> None:
        self._now = now
        self._inbox.append(event)
        if self._busy:
            return
        self._busy = True
        try:
            while self._inbox and not self.halted:
                for effect in self.node.handle(self._inbox.popleft(), self._now):
                    self._perform(effect)
        finally:
            self._busy = False

    def _perform(self, effect: Effect) -> None:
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
            case DeliverToListeners():
                pass  # Maelstrom's clients poll with `TopicQuery` instead of subscribing.
            case Halt(reason):
                self.halted = reason


Workload = Literal["echo", "unique-ids", "broadcast", "g-set", "g-counter", "pn-counter"]
Answer = dict[str, object]

STORAGE_WORKLOADS: Final = frozenset({"g-set", "g-counter", "pn-counter"})
"""Workloads that use the replicated store."""
SEEDS: Final = 3
"""Number of seed nodes. More seeds cause more traffic at startup."""

AMOUNT_MAX: Final = 2**53
"""Largest integer that a JSON number represents exactly."""
DIGITS_MAX: Final = 17
ELEMENT_CHARACTERS_MAX: Final = 65_536
INIT_WAIT_US: Final = 3 * SECOND
"""Maximum time to wait for peers before replying to `init`."""
EPOCH_US: Final = MS
"""The unit of boot epochs (`cluster.runtime.datadir`)."""
TOPIC: Final = "broadcast"
KEY: Final = b"maelstrom"
"""The single key that stores the set or the counter."""


class AdapterError(Exception):
    """A request failed. `code` is the Maelstrom error code for the reply."""

    def __init__(self, code: Code, text: str) -> None:
        super().__init__(text)
        self.code = code


class MaelstromAdapter:
    def __init__(
        self,
        workload: Workload,
        rng: Random,
        *,
        pid: int = 0,
        flush_ms: int = 20,
        follow_topology: bool = False,
        tell: Callable[[Fact], None] = lambda _fact: None,
        complain: Callable[[str], None] = lambda _text: None,
    ) -> None:
        self._workload: Workload = workload
        self._rng = rng
        self._pid = pid
        self._flush_ms = flush_ms
        self._follow_topology = follow_topology
        self._on_fact = tell
        self._log_error = complain
        self._out: list[bytes] = []
        self._host: MaelstromHost | None = None
        self._name = ""
        self._epoch = 0
        self._ids = 0
        self._now = 0
        self._all_nodes: tuple[NodeId, ...] = ()
        self._init: MaelstromMessage | None = None
        """The `init` request that is awaiting its reply."""
        self._init_due = 0

    @property
    def halted(self) -> str:
        """The reason why the node halted, or "" while it is running."""
        return self._host.halted if self._host else ""

    def handle_line(self, data: bytes, now: int) -> list[bytes]:
        """Handle one input line at time `now` (microseconds), and return the lines to send."""
        self._now = now
        try:
            line = decode(data)
        except MalformedLineError as error:
            self._log_error(f"invalid message: {error}: {data[:120]!r}")
            if error.asker and error.msg_id is not None:
                self._send_error(error.asker, error.msg_id, Code.MALFORMED_REQUEST, str(error))
            return self._drain()
        try:
            self._handle_message(line)
        except AdapterError as error:
            self._send_error(line.src, line.body.msg_id, error.code, str(error))
        return self._drain()

    def due(self) -> int | None:
        """Return the time by which `tick` must be called, or None if there is no deadline."""
        due = self._host.due() if self._host else None
        if self._init is not None:
            return self._init_due if due is None else min(due, self._init_due)
        return due

    def tick(self, now: int) -> list[bytes]:
        """Fire the timers that are due at `now`, and return the lines to send."""
        self._now = now
        if self._host is not None:
            self._host.tick(now)
        return self._drain()

    def _drain(self) -> list[bytes]:
        self._reply_to_init()
        lines, self._out = self._out, []
        return lines

    # --- lines ----------------------------------------------------------------------------------

    def _handle_message(self, line: MaelstromMessage) -> None:
        body = line.body
        if body.type == "init":
            self._handle_init(line)
            return
        if self._host is None:
            raise AdapterError(
                Code.TEMPORARILY_UNAVAILABLE, "the node has not received an init message yet"
            )
        if body.type == PEER:
            self._handle_packet(self._host, line)
        elif body.in_reply_to is None:
            self._handle_request(self._host, line)

    def _handle_packet(self, host: MaelstromHost, line: MaelstromMessage) -> None:
        try:
            packet = decode_packet(line.body.packet)
        except MalformedMessageError as error:
            self._log_error(f"invalid packet from {line.src}: {error}")
            return
        host.arrived(packet, line.src, len(line.body.packet), self._now)

    def _send(self, to: str, packet: Packet) -> None:
        self._out.append(encode(self._name, to, {"type": PEER, "packet": encode_packet(packet)}))

    def _reply(self, line: MaelstromMessage, body: Answer) -> None:
        answer = {"type": f"{line.body.type}_ok", "in_reply_to": line.body.msg_id, **body}
        self._out.append(encode(self._name, line.src, answer))

    def _send_error(self, to: str, msg_id: int | None, code: Code, text: str) -> None:
        body: Answer = {"type": "error", "in_reply_to": msg_id, "code": int(code), "text": text}
        self._out.append(encode(self._name, to, body))

    # --- init -----------------------------------------------------------------------------------

    def _handle_init(self, line: MaelstromMessage) -> None:
        body = line.body
        if self._host is not None:
            raise AdapterError(
                Code.PRECONDITION_FAILED, f"this node is already initialized as {self._name}"
            )
        if body.node_id not in body.node_ids:
            raise AdapterError(Code.MALFORMED_REQUEST, "node_id is not among node_ids")
        self._name = body.node_id
        self._epoch = self._now // EPOCH_US
        self._all_nodes = tuple(sorted(map(NodeId, body.node_ids)))
        copies = len(body.node_ids) if self._workload in STORAGE_WORKLOADS else 1
        config = config_for(copies, self._flush_ms)
        self._host = MaelstromHost(
            self._name, self._epoch, config, self._rng, self._send, lambda fact: self._on_fact(fact)
        )
        # The first node creates the cluster, and the other nodes join through the seeds.
        seeds = tuple(name for name in body.node_ids[:SEEDS] if name != self._name)
        first = self._name == body.node_ids[0]
        self._init, self._init_due = line, self._now + INIT_WAIT_US
        self._host.boot(() if first else seeds, self._pid, self._now)

    def _reply_to_init(self) -> None:
        if self._init is None or self._host is None:
            return
        node = self._host.node
        has_all_members = node.placement.ring.members == self._all_nodes
        ready = has_all_members and (
            self._workload not in STORAGE_WORKLOADS or not node.transfers.filling
        )
        if ready or self._now >= self._init_due:
            line, self._init = self._init, None
            self._reply(line, {})

    # --- requests -------------------------------------------------------------------------------

    def _handle_request(self, host: MaelstromHost, line: MaelstromMessage) -> None:
        body = line.body
        match body.type:
            case "echo":
                self._reply(line, {"echo": required_field(body.echo, "echo")})
            case "generate":
                self._ids += 1
                self._reply(line, {"id": f"{self._name}-{self._epoch}-{self._ids}"})
            case "topology":
                if self._follow_topology:
                    links = (body.topology or {}).get(self._name, ())
                    host.submit(LinksCommand(tuple(map(NodeId, links))), _ignore, self._now)
                self._reply(line, {})
            case "broadcast" | "read" | "add":
                request = self._translate_request(body)
                host.submit(request, lambda response: self._respond(line, response), self._now)
            case _:
                raise AdapterError(Code.NOT_SUPPORTED, f"unsupported message type {body.type!r}")

    def _translate_request(self, body: Body) -> Request:
        match body.type, self._workload:
            case "broadcast", "broadcast":
                return PublishCommand(TOPIC, bytes(required_field(body.message, "message")))
            case "read", "broadcast":
                return TopicQuery(TOPIC)
            case "read", "g-set" | "g-counter" | "pn-counter":
                return GetRequest(KEY)
            case "add", "g-set":
                return UpdateRequest(
                    KEY, SetAdd((element_from_json(required_field(body.element, "element")),))
                )
            case "add", "g-counter" | "pn-counter":
                return UpdateRequest(KEY, CounterAdd(self._validate_delta(body)))
            case _:
                text = f"the {self._workload} workload does not support {body.type!r} messages"
                raise AdapterError(Code.NOT_SUPPORTED, text)

    def _validate_delta(self, body: Body) -> int:
        delta = body.delta
        if isinstance(delta, UnsetType):
            raise AdapterError(Code.MALFORMED_REQUEST, "'delta' is missing")
        if abs(delta) > AMOUNT_MAX or (delta < 0 and self._workload == "g-counter"):
            raise AdapterError(
                Code.MALFORMED_REQUEST, f"delta {delta} is out of range for this workload"
            )
        return delta

    def _respond(self, line: MaelstromMessage, response: Response) -> None:
        try:
            self._reply(line, answer_body(response, self._workload))
        except AdapterError as error:
            self._send_error(line.src, line.body.msg_id, error.code, str(error))


def required_field(field: Raw | UnsetType, name: str) -> Raw:
    if isinstance(field, UnsetType):
        raise AdapterError(Code.MALFORMED_REQUEST, f"{name!r} is missing")
    return field


def element_from_json(element: Raw) -> int | str:
    """Convert a JSON value to a set element. Integers stay integers, and other values become JSON
    text.

    Strings keep their quotation marks, so distinct values remain distinct.
    """
    text = bytes(element).decode()
    if len(text) > ELEMENT_CHARACTERS_MAX:
        limit = f"an element must not be longer than {ELEMENT_CHARACTERS_MAX} characters"
        raise AdapterError(Code.MALFORMED_REQUEST, limit)
    is_integer = len(text) <= DIGITS_MAX and text.lstrip("-").isdigit()
    return int(text) if is_integer and abs(int(text)) <= AMOUNT_MAX else text


def element_to_json(element: object) -> object:
    """Convert a set element back to the JSON value that `element_from_json` received."""
    return Raw(element.encode()) if isinstance(element, str) else element


def answer_body(response: Response, workload: Workload) -> Answer:
    """Convert the node's response to a Maelstrom reply body. Raise `AdapterError` if the request
    failed.
    """
    match response:
        case ReadResponse(versions):
            return {"value": _decode_value(versions, workload)}
        case WriteResponse(outcome, detail=detail):
            if outcome != "ok":
                raise AdapterError(Code.TIMEOUT, f"{outcome}: {detail}")
            return {}
        case TopicHistory(items):
            return {"messages": [msgspec.Raw(item.payload) for item in items]}
        case BroadcastItem():
            return {}
        case Refusal(status, error, detail):
            code = Code.TEMPORARILY_UNAVAILABLE if status == 503 else Code.MALFORMED_REQUEST
            raise AdapterError(code, f"{error}: {detail}")
        case _:
            raise AssertionError(f"unexpected response type: {response}")


def _decode_value(versions: Versions, workload: Workload) -> object:
    typed_value = typed(versions)
    if workload == "g-set":
        elements = cast("list[object]", typed_value[1]) if typed_value else []
        return [element_to_json(element) for element in elements]
    return typed_value[1] if typed_value else 0


def _ignore(_response: Response) -> None:
    """Discard the response to a request whose result is not needed."""


CHUNK_BYTES: Final = 1_048_576


def log_error(text: str) -> None:
    print(text, file=sys.stderr, flush=True)  # noqa: T201


def serve(workload: Workload, *, flush_ms: int, follow_topology: bool) -> int:
    """Run a Maelstrom node until standard input is closed, and return the exit status."""
    adapter = MaelstromAdapter(
        workload,
        Random(os.urandom(16)),
        pid=os.getpid(),
        flush_ms=flush_ms,
        follow_topology=follow_topology,
        complain=log_error,
    )
    source, buffer = sys.stdin.fileno(), bytearray()
    while not adapter.halted:
        due = adapter.due()
        timeout = None if due is None else max(0, due - now()) / 1e6
        ready, _, _ = select.select([source], [], [], timeout)
        output: list[bytes] = []
        if ready:
            chunk = os.read(source, CHUNK_BYTES)
            if not chunk:
                return 0
            buffer += chunk
            *lines, rest = buffer.split(b"\n")
            buffer = bytearray(rest)
            if len(buffer) > LINE_BYTES_MAX:
                log_error(
                    f"an input line exceeds {LINE_BYTES_MAX} bytes. This command expects "
                    "Maelstrom's protocol on standard input."
                )
                return 1
            for line in lines:
                if line.strip():
                    output += adapter.handle_line(bytes(line), now())
        output += adapter.tick(now())
        if output:
            _write(b"".join(output))
    log_error(f"the node stopped: {adapter.halted}")
    return 1


def _write(data: bytes) -> None:
    view = memoryview(data)
    while view:
        view = view[os.write(sys.stdout.fileno(), view) :]
