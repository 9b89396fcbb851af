"""HTTP routes that send messages to rooms on any node, and list the cluster's rooms.

- `POST /rooms/NAME` sends the body as a message. `?act=` is `call` (the default), `cast`, `open` or
  `close`. `open` also accepts `behaviour` and `keep`. `again=1` declares that the message is
  idempotent. For a diverged room, `states` lists the states, and `resolve` chooses one.
- `DELETE /rooms/NAME` closes the room and deletes its state.
- `GET /rooms/NAME/feed` streams the room's events as `{"room", "node", "event"}`, in lines or
  WebSocket text frames. A slow reader receives a `missed` notice with the number of dropped events.
- `GET /rooms` lists all rooms of the cluster. Its JSON keys are a stable interface.

The response body of a call is the room's reply. The headers identify the node that ran the room and
its fencing token. Status 504 means that the outcome is unknown, and any other error means that the
message wasn't applied.
"""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import Iterable
from hashlib import blake2b
from typing import Final, get_args
from urllib.parse import unquote

import msgspec
from msgspec import UNSET, Struct, UnsetType

from cluster.protocol.effects import ClusterRooms
from cluster.protocol.inputs import RoomsQuery
from cluster.protocol.messages import BroadcastItem, RoomRequest, RoomResponse
from cluster.runtime.http_api.http import (
    JSON,
    NO_SNIFF_HEADERS,
    RAW,
    ApiContext,
    HttpError,
    HttpRequest,
    HttpResponse,
    Route,
    ServedNode,
    json_response,
    parse_choice,
    parse_flag,
    submit_to_node,
)
from cluster.runtime.http_api.routes_streams import TopicFeeds
from cluster.runtime.http_api.write_ids import parse_write_id
from cluster.util.undecodable import UNDECODABLE
from cluster.values.members import NodeId
from cluster.values.rooms import (
    BEHAVIOUR_NAME_PATTERN,
    ROOM_NAME_PATTERN,
    Durability,
    RoomAct,
    Token,
    room_topic,
)
from cluster.values.snapshot import RoomRow, RoomState


class FencingTokenJson(Struct, frozen=True, order=True):
    """A fencing token in an HTTP response. Tokens are compared field by field, and the higher token
    wins.
    """

    number: int
    node: str
    epoch: int


class RoomJson(Struct, frozen=True):
    """One running instance of a room, as listed by `GET /rooms`."""

    room: str
    node: str
    """Name of the node that runs the instance."""
    behaviour: str
    token: FencingTokenJson
    state: RoomState
    bytes: int
    """Size of the room's state at the last checkpoint, in bytes."""
    queue: int
    """Number of messages that are waiting to be handled or to be persisted."""
    since: int
    """Time at which the room entered its current state, in Unix microseconds on its node's clock.
    """
    to: str
    """Node to which the room is moving, or empty if it isn't moving."""
    keep: str = ""
    """Durability of the room's state: `memory`, `heir` or `checkpoint`. Empty if the node doesn't
    know it.
    """
    blocked: bool = False
    """Whether the room can't acknowledge changes because its node can reach too few replicas."""
    error: str | UnsetType = UNSET
    """The code with which calls are rejected: `given up`, `diverged`, `unknown behaviour` or `no worker`."""
    detail: str | UnsetType = UNSET
    """Human-readable explanation of `error`."""


class RoomListJson(Struct, frozen=True):
    """All rooms of a cluster, sorted by name. A name appears twice while two instances of the room
    are running.
    """

    rooms: list[RoomJson]
    silent: list[str]
    """Members that didn't respond in time. Their rooms are missing from the list."""
    digest: str
    """Hash of every room's name, node and token. Nodes that report the same rooms return the same
    digest.
    """
    unasked: list[str] = []
    """Members that weren't queried because they are considered dead. If they are only partitioned,
    they might still run rooms.
    """
    removed: list[str] = []
    """Members that were removed from the ring without leaving gracefully."""
    heard: list[str] = []
    """Members that responded, including those that run no rooms."""


def fencing_token_to_json(token: Token) -> FencingTokenJson:
    return FencingTokenJson(token.number, token.node, token.epoch)


def room_list_to_json(listing: ClusterRooms) -> RoomListJson:
    rooms = [
        RoomJson(
            room=row.room,
            node=node,
            behaviour=row.behaviour,
            token=fencing_token_to_json(row.token),
            state=row.state,
            bytes=row.bytes,
            queue=row.queue,
            since=row.since,
            to=row.to,
            keep=row.keep,
            blocked=row.blocked,
            error=row.error or UNSET,
            detail=row.detail or UNSET,
        )
        for node, row in listing.rooms
    ]
    digest = rooms_digest(listing.rooms)
    silent: list[str] = list(listing.silent)
    unasked: list[str] = list(listing.unasked)
    return RoomListJson(rooms, silent, digest, unasked, list(listing.removed), list(listing.heard))


def rooms_digest(rooms: Iterable[tuple[NodeId, RoomRow]]) -> str:
    """Return a hash of the rooms, their nodes and their tokens as 16 hexadecimal digits. The order
    of the input doesn't matter.
    """
    entries = sorted(
        (row.room, node, row.token.number, row.token.node, row.token.epoch) for node, row in rooms
    )
    return blake2b(msgspec.msgpack.encode(entries), digest_size=8).hexdigest()


NODE: Final = "X-Masterless-Room-Node"
TOKEN: Final = "X-Masterless-Room-Token"

_NAME: Final = re.compile(ROOM_NAME_PATTERN, re.ASCII)
_ACTS: Final[tuple[RoomAct, ...]] = get_args(RoomAct)
_KEEPS: Final[tuple[Durability, ...]] = get_args(Durability)


def decode_room_name(escaped: str) -> str:
    name = unquote(escaped)
    if not _NAME.match(name):
        detail = (
            "a room name must have 1 to 64 letters, digits or the characters - _ . ~ and must "
            "not start with a dot"
        )
        raise HttpError(400, "bad room name", detail)
    return name


async def post_to_room(api: ApiContext, name: str, request: HttpRequest) -> HttpResponse:
    """Handle a POST request to a room. By default, the body is sent to the room as a message that
    expects a reply. `?act=` selects another action, such as closing the room.
    """
    parameters = request.parse_query("act", "behaviour", "keep", "again")
    act: RoomAct = parse_choice(parameters, "act", _ACTS, "call")
    idempotent = parse_flag(parameters, "again", "if the message is idempotent")
    if act in ("close", "states"):
        _require_empty_body(request, act)
    for parameter in ("behaviour", "keep"):
        if act != "open" and parameter in parameters:
            raise HttpError(400, "unknown parameter", f"{parameter} is valid only with act=open")
    behaviour = parameters.get("behaviour", "quiz")
    if not re.match(BEHAVIOUR_NAME_PATTERN, behaviour):
        raise HttpError(
            400,
            "bad behaviour",
            "a behaviour name must have 1 to 32 lowercase letters, digits, hyphens or underscores",
        )
    keep: Durability = parse_choice(parameters, "keep", _KEEPS, "checkpoint")
    limit = api.node.config.rooms.message_bytes_max
    if len(request.body) > limit:
        raise HttpError(
            413, "message too long", f"the message exceeds the limit of {limit} bytes for a room"
        )
    write_id = parse_write_id(request, act, request.body)
    message = request.body.strip() if act == "resolve" else request.body
    room_request = RoomRequest(
        name,
        act,
        message,
        behaviour,
        keep,
        idempotent,
        write_id,
        names_behaviour="behaviour" in parameters,
    )
    return _room_response(room_request, await submit_to_node(api.node, room_request, RoomResponse))


async def close_room(api: ApiContext, name: str, request: HttpRequest) -> HttpResponse:
    """Close a room and delete its state."""
    request.parse_query()
    _require_empty_body(request, "DELETE")
    room_request = RoomRequest(name, "close", write_id=parse_write_id(request, "close", b""))
    return _room_response(room_request, await submit_to_node(api.node, room_request, RoomResponse))


async def stream_room_events(api: ApiContext, name: str, request: HttpRequest) -> HttpResponse:
    """Stream the events that a room publishes to the client. The room can be running on any node."""
    raise api.get_shared_instance(TopicFeeds).connect(room_topic(name), request, encode_room_event)


async def list_rooms(api: ApiContext, _subpath: str, request: HttpRequest) -> HttpResponse:
    request.parse_query()
    return json_response(
        room_list_to_json(await submit_to_node(api.node, RoomsQuery(), ClusterRooms))
    )


def _parse_room_name(_node: ServedNode, url_encoded: str) -> str:
    return decode_room_name(url_encoded)


ROUTES: Final = (
    Route("/rooms", {"GET": list_rooms}, "use GET /rooms or POST /rooms/NAME"),
    Route(
        "/rooms/NAME",
        {"POST": post_to_room, "DELETE": close_room},
        "use POST or DELETE with /rooms/NAME",
        _parse_room_name,
    ),
    Route(
        "/rooms/NAME/feed",
        {"GET": stream_room_events},
        "use GET with /rooms/NAME/feed",
        _parse_room_name,
    ),
)


def _require_empty_body(request: HttpRequest, action: str) -> None:
    if request.body:
        raise HttpError(400, "bad message", f"the {action} request must not have a body")


def _room_response(room_request: RoomRequest, response: RoomResponse) -> HttpResponse:
    token = fencing_token_to_json(response.token)
    headers = {NODE: response.node, TOKEN: msgspec.json.encode(token).decode(), **NO_SNIFF_HEADERS}
    if room_request.act in ("call", "states"):
        return HttpResponse(200, response.reply, _guess_media_type(response.reply), headers)
    body: dict[str, object] = {
        "room": room_request.room,
        "act": room_request.act,
        "node": response.node,
        "token": token,
    }
    if room_request.act == "open":
        body |= {"made": response.made, "revived": response.revived}
    status = {"open": 201 if response.made else 200, "cast": 202}.get(room_request.act, 200)
    return HttpResponse(status, msgspec.json.encode(body), headers=headers)


def _guess_media_type(reply: bytes) -> str:
    """Return the JSON media type if a room's reply is valid JSON, and otherwise the generic binary
    type.
    """
    try:
        msgspec.json.decode(reply)
    except UNDECODABLE:
        return RAW
    return JSON


def encode_room_event(item: BroadcastItem) -> str:
    """Encode a message that a room published as the JSON frame that its subscribers receive."""
    body: dict[str, object] = {"room": item.topic.removeprefix(room_topic("")), "node": item.origin}
    if _guess_media_type(item.payload) == JSON:
        body["event"] = msgspec.Raw(item.payload)
    else:
        body["base64"] = b64encode(item.payload).decode()
    return msgspec.json.encode(body).decode()
