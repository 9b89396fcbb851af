"""An adapter that runs Maelstrom's workloads on masterless nodes.

The `init` message creates the node. The adapter replies once the node has found all its peers, or
after a timeout, because some peers may be partitioned. The echo and unique ID workloads need no
peers. Broadcasts are topic messages, and sets and counters are typed values in the replicated
store. Packets between nodes are wrapped in a dedicated message type.

The adapter does no I/O: it takes lines and the current time, and returns lines. The same code
therefore runs as a process (`serve`) and on virtual time in tests.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Final, Literal, cast

import msgspec
from msgspec import Raw, UnsetType
from msgspec.structs import replace

from cluster.config import LAN, MS, SECOND, Config, DataConfig, ObserveConfig, RingConfig
from cluster.facts.envelope import Fact
from cluster.protocol.effects import Response, TopicHistory
from cluster.protocol.inputs import PublishCommand, Request, SetBroadcastPeersCommand, TopicQuery
from cluster.protocol.messages import (
    BroadcastItem,
    GetRequest,
    Packet,
    ReadResponse,
    Refusal,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.records.crdt import CounterAdd, SetAdd
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import Versions
from cluster.protocol.wire import MalformedMessageError
from cluster.protocol.wire import decode as decode_packet
from cluster.protocol.wire import encode as encode_packet
from cluster.values.members import NodeId
from masterless.maelstrom.host import MaelstromHost
from masterless.maelstrom.protocol import (
    PEER,
    Body,
    MaelstromErrorCode,
    MaelstromMessage,
    MalformedLineError,
    decode,
    encode,
)

PARTITIONS = 1
"""Number of partitions. One is enough, because each workload uses a single key."""


def make_node_config(replicas: int, flush_ms: int) -> Config:
    """Return a node configuration with `replicas` replicas and a broadcast flush period of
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
        ring=RingConfig(partitions=PARTITIONS, replicas=replicas, settle_us=150 * MS),
        data=DataConfig(read_quorum=1, write_quorum=1, hint_retry_us=SECOND),
        spread=replace(LAN.spread, flush_period_us=flush_ms * MS),
        observe=ObserveConfig(metrics_period_us=10 * SECOND),
        cluster="maelstrom",
    )


Workload = Literal["echo", "unique-ids", "broadcast", "g-set", "g-counter", "pn-counter"]
ReplyBody = dict[str, object]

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
"""The unit of boot epochs (`cluster.runtime.storage.datadir`)."""
TOPIC: Final = "broadcast"
KEY: Final = b"maelstrom"
"""The single key that stores the set or the counter."""


class AdapterError(Exception):
    """A request failed. `code` is the Maelstrom error code for the reply."""

    def __init__(self, code: MaelstromErrorCode, text: str) -> None:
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
        on_fact: Callable[[Fact], None] = lambda _fact: None,
        log_error: Callable[[str], None] = lambda _text: None,
    ) -> None:
        self._workload: Workload = workload
        self._rng = rng
        self._pid = pid
        self._flush_ms = flush_ms
        self._follow_topology = follow_topology
        self._on_fact = on_fact
        self._log_error = log_error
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
    def halt_reason(self) -> str:
        """The reason why the node halted, or "" while it is running."""
        return self._host.halted if self._host else ""

    def handle_line(self, data: bytes, now: int) -> list[bytes]:
        """Handle one input line at time `now` (microseconds), and return the lines to send."""
        self._now = now
        try:
            line = decode(data)
        except MalformedLineError as error:
            self._log_error(f"invalid message: {error}: {data[:120]!r}")
            if error.client and error.msg_id is not None:
                self._send_error(
                    error.client, error.msg_id, MaelstromErrorCode.MALFORMED_REQUEST, str(error)
                )
            return self._take_output_lines()
        try:
            self._handle_message(line)
        except AdapterError as error:
            self._send_error(line.src, line.body.msg_id, error.code, str(error))
        return self._take_output_lines()

    def next_deadline_us(self) -> int | None:
        """Return the time by which `tick` must be called, or None if there is no deadline."""
        due = self._host.next_deadline_us() if self._host else None
        if self._init is not None:
            return self._init_due if due is None else min(due, self._init_due)
        return due

    def run_timers_and_get_output(self, now: int) -> list[bytes]:
        """Fire the timers that are due at `now`, and return the lines to send."""
        self._now = now
        if self._host is not None:
            self._host.tick(now)
        return self._take_output_lines()

    def _take_output_lines(self) -> list[bytes]:
        self._reply_to_init()
        lines, self._out = self._out, []
        return lines

    # --- lines ----------------------------------------------------------------------------------

    def _handle_message(self, message: MaelstromMessage) -> None:
        body = message.body
        if body.type == "init":
            self._handle_init(message)
            return
        if self._host is None:
            raise AdapterError(
                MaelstromErrorCode.TEMPORARILY_UNAVAILABLE,
                "the node has not received an init message yet",
            )
        if body.type == PEER:
            self._handle_packet(self._host, message)
        elif body.in_reply_to is None:
            self._handle_request(self._host, message)

    def _handle_packet(self, host: MaelstromHost, message: MaelstromMessage) -> None:
        try:
            packet = decode_packet(message.body.packet)
        except MalformedMessageError as error:
            self._log_error(f"invalid packet from {message.src}: {error}")
            return
        host.on_packet(packet, message.src, len(message.body.packet), self._now)

    def _send(self, to: str, packet: Packet) -> None:
        self._out.append(encode(self._name, to, {"type": PEER, "packet": encode_packet(packet)}))

    def _reply(self, request: MaelstromMessage, body: ReplyBody) -> None:
        answer = {"type": f"{request.body.type}_ok", "in_reply_to": request.body.msg_id, **body}
        self._out.append(encode(self._name, request.src, answer))

    def _send_error(self, to: str, msg_id: int | None, code: MaelstromErrorCode, text: str) -> None:
        body: ReplyBody = {"type": "error", "in_reply_to": msg_id, "code": int(code), "text": text}
        self._out.append(encode(self._name, to, body))

    # --- init -----------------------------------------------------------------------------------

    def _handle_init(self, message: MaelstromMessage) -> None:
        body = message.body
        if self._host is not None:
            raise AdapterError(
                MaelstromErrorCode.PRECONDITION_FAILED,
                f"this node is already initialized as {self._name}",
            )
        if body.node_id not in body.node_ids:
            raise AdapterError(
                MaelstromErrorCode.MALFORMED_REQUEST, "node_id is not among node_ids"
            )
        self._name = body.node_id
        self._epoch = self._now // EPOCH_US
        self._all_nodes = tuple(sorted(map(NodeId, body.node_ids)))
        replicas = len(body.node_ids) if self._workload in STORAGE_WORKLOADS else 1
        config = make_node_config(replicas, self._flush_ms)
        self._host = MaelstromHost(
            self._name, self._epoch, config, self._rng, self._send, lambda fact: self._on_fact(fact)
        )
        # The first node creates the cluster, and the other nodes join through the seeds.
        seeds = tuple(name for name in body.node_ids[:SEEDS] if name != self._name)
        first = self._name == body.node_ids[0]
        self._init, self._init_due = message, self._now + INIT_WAIT_US
        self._host.boot(() if first else seeds, self._pid, self._now)

    def _reply_to_init(self) -> None:
        if self._init is None or self._host is None:
            return
        node = self._host.node
        has_all_members = node.placement.ring.members == self._all_nodes
        ready = has_all_members and (
            self._workload not in STORAGE_WORKLOADS or not node.transfers.receiving
        )
        if ready or self._now >= self._init_due:
            line, self._init = self._init, None
            self._reply(line, {})

    # --- requests -------------------------------------------------------------------------------

    def _handle_request(self, host: MaelstromHost, message: MaelstromMessage) -> None:
        body = message.body
        match body.type:
            case "echo":
                self._reply(message, {"echo": required_field(body.echo, "echo")})
            case "generate":
                self._ids += 1
                self._reply(message, {"id": f"{self._name}-{self._epoch}-{self._ids}"})
            case "topology":
                if self._follow_topology:
                    links = (body.topology or {}).get(self._name, ())
                    host.submit(
                        SetBroadcastPeersCommand(tuple(map(NodeId, links))),
                        lambda _: None,
                        self._now,
                    )
                self._reply(message, {})
            case "broadcast" | "read" | "add":
                request = self._translate_request(body)
                host.submit(request, lambda response: self._respond(message, response), self._now)
            case _:
                raise AdapterError(
                    MaelstromErrorCode.NOT_SUPPORTED, f"unsupported message type {body.type!r}"
                )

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
                return UpdateRequest(KEY, CounterAdd(self._parse_counter_delta(body)))
            case _:
                text = f"the {self._workload} workload does not support {body.type!r} messages"
                raise AdapterError(MaelstromErrorCode.NOT_SUPPORTED, text)

    def _parse_counter_delta(self, body: Body) -> int:
        delta = body.delta
        if isinstance(delta, UnsetType):
            raise AdapterError(MaelstromErrorCode.MALFORMED_REQUEST, "'delta' is missing")
        if abs(delta) > AMOUNT_MAX or (delta < 0 and self._workload == "g-counter"):
            raise AdapterError(
                MaelstromErrorCode.MALFORMED_REQUEST,
                f"delta {delta} is out of range for this workload",
            )
        return delta

    def _respond(self, request: MaelstromMessage, response: Response) -> None:
        try:
            self._reply(request, to_reply_body(response, self._workload))
        except AdapterError as error:
            self._send_error(request.src, request.body.msg_id, error.code, str(error))


def required_field(field: Raw | UnsetType, name: str) -> Raw:
    if isinstance(field, UnsetType):
        raise AdapterError(MaelstromErrorCode.MALFORMED_REQUEST, f"{name!r} is missing")
    return field


def element_from_json(element: Raw) -> int | str:
    """Convert a JSON value to a set element. Integers stay integers, and other values become JSON
    text.

    Strings keep their quotation marks, so distinct values remain distinct.
    """
    text = bytes(element).decode()
    if len(text) > ELEMENT_CHARACTERS_MAX:
        limit = f"an element must not be longer than {ELEMENT_CHARACTERS_MAX} characters"
        raise AdapterError(MaelstromErrorCode.MALFORMED_REQUEST, limit)
    is_integer = len(text) <= DIGITS_MAX and text.lstrip("-").isdigit()
    return int(text) if is_integer and abs(int(text)) <= AMOUNT_MAX else text


def element_to_json(element: object) -> object:
    """Convert a set element back to the JSON value that `element_from_json` received."""
    return Raw(element.encode()) if isinstance(element, str) else element


def to_reply_body(response: Response, workload: Workload) -> ReplyBody:
    """Convert the node's response to a Maelstrom reply body. Raise `AdapterError` if the request
    failed.
    """
    match response:
        case ReadResponse(versions):
            return {"value": _decode_value(versions, workload)}
        case WriteResponse(outcome, detail=detail):
            if outcome != "ok":
                raise AdapterError(MaelstromErrorCode.TIMEOUT, f"{outcome}: {detail}")
            return {}
        case TopicHistory(items):
            return {"messages": [msgspec.Raw(item.payload) for item in items]}
        case BroadcastItem():
            return {}
        case Refusal(status, error, detail):
            code = (
                MaelstromErrorCode.TEMPORARILY_UNAVAILABLE
                if status == 503
                else MaelstromErrorCode.MALFORMED_REQUEST
            )
            raise AdapterError(code, f"{error}: {detail}")
        case _:
            raise AssertionError(f"unexpected response type: {response}")


def _decode_value(versions: Versions, workload: Workload) -> object:
    typed_value = type_and_value(versions)
    if workload == "g-set":
        elements = cast("list[object]", typed_value[1]) if typed_value else []
        return [element_to_json(element) for element in elements]
    return typed_value[1] if typed_value else 0
