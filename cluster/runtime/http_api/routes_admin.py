"""HTTP routes for operators: node state, the fact stream, commands and fault injection."""

from __future__ import annotations

import asyncio
import socket
from functools import partial
from typing import Annotated, Any, Final, Literal, TypeVar

import msgspec
from msgspec import Meta, Struct

from cluster.config import HeldTimer
from cluster.facts.envelope import Fact
from cluster.protocol.inputs import (
    AcceptLossCommand,
    DrainCommand,
    ForgetCommand,
    HoldCommand,
    JoinCommand,
    LeaveCommand,
    SnapshotQuery,
    TransferCommand,
)
from cluster.protocol.messages import Partitions
from cluster.runtime.http_api.http import (
    ApiContext,
    Direction,
    FactReader,
    HttpError,
    HttpRequest,
    HttpResponse,
    Route,
    SendMessage,
    ServedNode,
    UpgradeToStream,
    json_response,
    submit_to_node,
)
from cluster.util.undecodable import UNDECODABLE, describe_validation_error
from cluster.values.faults import DELAY_MS_MAX, FAULTS, ActiveFaultDescriptions, FaultKind
from cluster.values.members import Address, EpochAndSeq, NodeId

RESOLVE_S: Final = 2.0
MESSAGE_PACK: Final = "application/msgpack"

_Body = TypeVar("_Body")


_Peer = Annotated[str, Meta(min_length=1, max_length=64)]


class _Join(Struct, frozen=True, tag="join", tag_field="command", forbid_unknown_fields=True):
    address: Annotated[str, Meta(min_length=1, max_length=256)]


class _Leave(Struct, frozen=True, tag="leave", tag_field="command", forbid_unknown_fields=True):
    pass


class _Drain(Struct, frozen=True, tag="drain", tag_field="command", forbid_unknown_fields=True):
    pass


class _Undrain(Struct, frozen=True, tag="undrain", tag_field="command", forbid_unknown_fields=True):
    pass


class _Forget(Struct, frozen=True, tag="forget", tag_field="command", forbid_unknown_fields=True):
    nodes: Annotated[tuple[_Peer, ...], Meta(min_length=1, max_length=256)]


class _AcceptLoss(
    Struct, frozen=True, tag="accept-loss", tag_field="command", forbid_unknown_fields=True
):
    partitions: Partitions | None = None


class _Transfer(
    Struct, frozen=True, tag="transfer", tag_field="command", forbid_unknown_fields=True
):
    partition: Annotated[int, Meta(ge=0, le=65_535)]
    do: Literal["cancel", "resume"]


class _Hold(Struct, frozen=True, tag="hold", tag_field="command", forbid_unknown_fields=True):
    timers: Annotated[tuple[HeldTimer, ...], Meta(max_length=3)]


class _Fault(Struct, frozen=True, forbid_unknown_fields=True):
    kind: FaultKind
    peers: Annotated[tuple[_Peer, ...], Meta(max_length=256)] = ()
    direction: Direction = "both"
    fraction: Annotated[float, Meta(ge=0, le=1)] = 0.0
    delay_ms: Annotated[int, Meta(ge=0, le=DELAY_MS_MAX)] = 0
    amount_ms: int = 0
    ends: bool = False
    key: Annotated[str, Meta(max_length=65_536)] = ""


_Command = _Join | _Leave | _Drain | _Undrain | _Forget | _AcceptLoss | _Transfer | _Hold
_commands: msgspec.json.Decoder[_Command] = msgspec.json.Decoder(_Command)
_faults = msgspec.json.Decoder(_Fault)


async def get_snapshot(api: ApiContext, _subpath: str, request: HttpRequest) -> HttpResponse:
    """Return a snapshot of the node's complete state."""
    request.parse_query()
    return _facts_response(request, await submit_to_node(api.node, SnapshotQuery(), Fact))


async def get_recent_facts(api: ApiContext, _subpath: str, request: HttpRequest) -> HttpResponse:
    """Return the recent events (facts) that the node keeps for investigating incidents, oldest
    first.
    """
    request.parse_query()
    return _facts_response(request, api.node.record())


async def post_command(api: ApiContext, _rest: str, request: HttpRequest) -> HttpResponse:
    """Run the administrative command in the request body.

    The body is one of these objects, or an object whose `command` is `leave`, `drain` or `undrain`:

    - `{"command": "join", "address": "HOST:PORT"}`
    - `{"command": "forget", "nodes": ["n4"]}`
    - `{"command": "accept-loss", "partitions": [17]}` (all partitions by default)
    - `{"command": "transfer", "partition": 17, "do": "cancel"}` (or `"resume"`)
    - `{"command": "hold", "timers": ["removal"]}`
    """
    request.parse_query()
    parsed = _decode_body(_commands, request.body)
    match parsed:
        case _Join():
            node_command = JoinCommand(await _resolve_address(parsed.address))
        case _Leave():
            node_command = LeaveCommand()
        case _Drain() | _Undrain():
            node_command = DrainCommand(on=isinstance(parsed, _Drain))
        case _Forget(nodes):
            node_command = ForgetCommand(tuple(map(NodeId, nodes)))
        case _AcceptLoss(partitions):
            node_command = AcceptLossCommand(partitions)
        case _Transfer():
            node_command = TransferCommand(parsed.partition, parsed.do)
        case _Hold(timers):
            _check_faults_allowed(api.node)
            node_command = HoldCommand(timers)
    await submit_to_node(api.node, node_command, object)
    return json_response({"done": True})


async def post_fault(api: ApiContext, _rest: str, request: HttpRequest) -> HttpResponse:
    """Inject or heal the fault in the request body, such as `{"kind": "cut", "peers": ["n2"],
    "direction": "both"}`.
    """
    request.parse_query()
    node = api.node
    _check_faults_allowed(node)
    parsed = _decode_body(_faults, request.body)
    try:
        if "node" in FAULTS[parsed.kind].by:
            in_force = _apply_link_fault(node, parsed)
        else:
            in_force = _apply_host_fault(node, parsed)
    except ValueError as error:
        raise HttpError(400, "bad fault", str(error)) from None
    return json_response({"in_force": in_force, "for_all_peers": node.faults_for_all_peers()})


def _apply_link_fault(node: ServedNode, parsed: _Fault) -> ActiveFaultDescriptions:
    peers = tuple(NodeId(peer) for peer in parsed.peers)
    if node.name in peers:
        raise HttpError(
            400,
            "bad peer",
            f"the list of peers must not include {node.name}, the node that received this request",
        )
    return node.fault(parsed.kind, peers, parsed.direction, parsed.fraction, parsed.delay_ms)


def _apply_host_fault(node: ServedNode, parsed: _Fault) -> ActiveFaultDescriptions:
    is_host_fault = FAULTS[parsed.kind].affects_host or parsed.kind == "corrupt"
    if not is_host_fault:
        raise HttpError(400, "bad order", f"a node cannot apply the {parsed.kind} fault to itself")
    if node.host_faults is None:
        detail = f"only a temporary node of a demo accepts the {parsed.kind} fault"
        raise HttpError(400, "bad order", detail)
    if parsed.kind == "corrupt" and parsed.ends:
        raise HttpError(400, "bad fault", "a corruption has no end, so omit `ends`")
    if parsed.kind != "corrupt":
        node.host_faults.set(parsed.kind, None if parsed.ends else parsed.amount_ms)
    elif not node.host_faults.try_corrupt(parsed.key.encode()):
        raise HttpError(404, "no record", "this node has no intact record of the key")
    return node.report_host_faults()


def _check_faults_allowed(node: ServedNode) -> None:
    if not node.config.faults_allowed:
        raise HttpError(
            403,
            "faults not allowed",
            "fault injection is disabled. Start the node with --allow-faults",
        )


def _decode_body(decoder: msgspec.json.Decoder[_Body], body: bytes) -> _Body:
    try:
        return decoder.decode(body)
    except UNDECODABLE as error:
        raise HttpError(400, "bad order", describe_validation_error(error)) from None


async def _resolve_address(address: str) -> Address:
    host, colon, digits = address.rpartition(":")
    is_valid_port = digits.isascii() and digits.isdigit() and len(digits) <= 5
    if not colon or not host or not is_valid_port or not 0 < int(digits) < 65_536:
        raise HttpError(400, "bad address", "the address must have the form HOST:PORT")
    host = host.removeprefix("[").removesuffix("]")
    loop = asyncio.get_running_loop()
    try:
        async with asyncio.timeout(RESOLVE_S):
            addresses = await loop.getaddrinfo(host, int(digits), type=socket.SOCK_STREAM)
    except (OSError, UnicodeError):
        raise HttpError(400, "bad address", f"cannot resolve host {host[:64]!r}") from None
    numeric = str(addresses[0][4][0])
    return Address(f"[{numeric}]:{digits}" if ":" in numeric else f"{numeric}:{digits}")


OBSERVERS_MAX: Final = 64
FACTS_PER_MESSAGE_MAX: Final = 1_000
GATHER_S: Final = 0.02
"""Seconds to wait between batches of facts. A dashboard doesn't redraw more often, and each message
wakes up the reader.
"""

_encode = msgspec.msgpack.Encoder().encode


class FactWebSockets:
    """The WebSockets that stream one node's facts to observers.

    Each binary message is a MessagePack array of the facts since the previous message, and at most
    50 messages are sent per second. `?since=EPOCH.SEQ` resumes after a fact that the observer
    already has. If the parameter is missing or those facts have been discarded, the stream starts
    with a snapshot.
    """

    def __init__(self, node: ServedNode) -> None:
        self._node = node
        self._count = 0

    def connect(self, request: HttpRequest) -> UpgradeToStream:
        since = _parse_since_cursor(request.parse_query("since").get("since", ""))
        if self._count >= OBSERVERS_MAX:
            raise HttpError(
                503,
                "too many observers",
                f"the node already has the maximum of {OBSERVERS_MAX} observers",
            )
        return UpgradeToStream(partial(self._stream_to_observer, since=since))

    async def _stream_to_observer(self, send: SendMessage, since: EpochAndSeq | None) -> None:
        if self._count >= OBSERVERS_MAX:
            # Concurrent connections reached the limit. A retry gets the error from `connect`.
            return
        self._count += 1
        try:
            facts = self._node.observe(since)
            while await _try_send_next_batch(send, facts):  # noqa: ASYNC110 - `_try_send_next_batch` waits for facts
                await asyncio.sleep(GATHER_S)
        finally:
            self._count -= 1


async def _try_send_next_batch(send: SendMessage, reader: FactReader) -> bool:
    batch = await reader.read(FACTS_PER_MESSAGE_MAX)
    if batch:
        await send(_encode(batch))
    return bool(batch)


def _parse_since_cursor(text: str) -> EpochAndSeq | None:
    if not text:
        return None
    epoch, dot, seq = text.partition(".")
    if not dot or not all(t.isascii() and t.isdigit() and len(t) <= 18 for t in (epoch, seq)):
        raise HttpError(
            400,
            "bad number",
            "invalid 'since' parameter. Use the ID of the last fact that you received, in the form EPOCH.SEQ",
        )
    return int(epoch), int(seq)


async def stream_facts(api: ApiContext, _subpath: str, request: HttpRequest) -> HttpResponse:
    """Switch the connection to a WebSocket that streams the node's events (see `FactWebSockets`)."""
    raise api.get_shared_instance(FactWebSockets).connect(request)


ROUTES: Final = (
    Route("/snapshot", {"GET": get_snapshot}),
    Route("/record", {"GET": get_recent_facts}),
    Route("/facts", {"GET": stream_facts}),
    Route("/command", {"POST": post_command}, scope="admin"),
    Route("/fault", {"POST": post_fault}, scope="admin"),
)


def _facts_response(request: HttpRequest, content: Fact | list[Fact]) -> HttpResponse:
    """Encode facts as MessagePack if the client accepts it, and otherwise as JSON with field names."""
    if MESSAGE_PACK in request.headers.get("accept", ""):
        return HttpResponse(200, msgspec.msgpack.encode(content), MESSAGE_PACK)
    return json_response(structs_to_dicts(content))


def structs_to_dicts(value: Any) -> Any:
    """Convert Structs recursively to dictionaries, keyed by the stored field names. On the wire,
    they are encoded as arrays.
    """
    if isinstance(value, Struct):
        names = zip(value.__struct_encode_fields__, value.__struct_fields__, strict=True)
        fields = {key: structs_to_dicts(getattr(value, name)) for key, name in names}
        tag = value.__struct_config__.tag
        return {"type": tag, **fields} if tag is not None else fields
    if isinstance(value, (tuple, list)):
        return [structs_to_dicts(item) for item in value]
    return value
