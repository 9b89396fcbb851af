"""`/rooms`: speaking to a room wherever it runs, and who runs which.

POST /rooms/NAME              the body is the message; `?act=` call (unless told), cast, open, close;
                              with open also `behaviour` and `keep`; `again=1`: twice is as once
DELETE /rooms/NAME            closes it and forgets its state
GET /rooms/NAME/feed          what the room publishes, wherever it runs, as lines or, over a WebSocket, text
                              frames: `{"room", "node", "event"}`; who reads too slowly is told in between how
                              many it `missed`
GET /rooms                    all rooms of the cluster; the names in it are a promise to scripts

The body of an answered call is the room's own reply. Who answered, and under which fencing token,
is in the headers. A refusal says whether it was done: 504 is "nobody knows", anything else is "no".
"""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import Iterable
from hashlib import blake2b
from typing import Final, Literal, get_args
from urllib.parse import unquote

import msgspec
from msgspec import UNSET, Struct, UnsetType

from cluster.api.http import (
    INERT,
    JSON,
    RAW,
    ApiContext,
    HttpError,
    HttpRequest,
    HttpResponse,
    Route,
    ServedNode,
    ask,
    choice,
    flag,
    json_response,
)
from cluster.api.routes_streams import TopicFeeds
from cluster.effects import ClusterRooms
from cluster.inputs import RoomsQuery
from cluster.membership.members import NodeId
from cluster.messages import BroadcastItem, RoomRequest, RoomResponse
from cluster.rooms.behaviour import ROOM_NAME_PATTERN, Keep, Token, room_topic
from cluster.snapshot import RoomRow, RoomState
from cluster.undecodable import UNDECODABLE


class TokenShown(Struct, frozen=True, order=True):
    """A fencing token. The higher one fences off the lower; compare the fields in this order."""

    number: int
    node: str
    epoch: int


class RoomShown(Struct, frozen=True):
    """One process of a room."""

    room: str
    node: str
    """Which runs it."""
    behaviour: str
    token: TokenShown
    state: RoomState
    bytes: int
    """Of its state, at the last checkpoint."""
    queue: int
    """Messages that wait for it, or in it for the disks."""
    since: int
    """Microseconds since 1970 by that node's clock: when it came into this state."""
    to: str
    """Where it moves; empty: nowhere."""
    keep: str = ""
    """What its state outlives: memory, heir or checkpoint; empty: not known there."""
    blocked: bool = False
    """It can acknowledge nothing that changes it: not enough disks are within its node's reach."""
    error: str | UnsetType = UNSET
    """The code with which calls are rejected: `given up`, `unknown behaviour` or `no worker`."""
    detail: str | UnsetType = UNSET
    """The cause of `error`, for people to read."""


class RoomsShown(Struct, frozen=True):
    """All rooms of a cluster, in order of name. A name is there twice while two processes run."""

    rooms: list[RoomShown]
    silent: list[str]
    """Members that did not say in time what they run: their rooms are missing."""
    digest: str
    """Of every name with its node and token: two nodes that say the same say the same digest."""
    unasked: list[str] = []
    """Members believed dead: nobody could ask them, and cut off they may run rooms still."""
    removed: list[str] = []
    """Members that the ring goes on without, and that have not said that they left."""
    heard: list[str] = []
    """Who said what they run, also those without rooms."""


def token_shown(token: Token) -> TokenShown:
    return TokenShown(token.number, token.node, token.epoch)


def rooms_shown(roll: ClusterRooms) -> RoomsShown:
    rooms = [
        RoomShown(
            room=row.room,
            node=node,
            behaviour=row.behaviour,
            token=token_shown(row.token),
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
        for node, row in roll.rooms
    ]
    said = rooms_digest(roll.rooms)
    silent: list[str] = list(roll.silent)
    unasked: list[str] = list(roll.unasked)
    return RoomsShown(rooms, silent, said, unasked, list(roll.removed), list(roll.heard))


def rooms_digest(rooms: Iterable[tuple[NodeId, RoomRow]]) -> str:
    """The rooms that run and their tokens, as 16 hexadecimal digits; in whatever order they were said."""
    said = sorted(
        (row.room, node, row.token.number, row.token.node, row.token.epoch) for node, row in rooms
    )
    return blake2b(msgspec.msgpack.encode(said), digest_size=8).hexdigest()


NODE: Final = "X-Masterless-Room-Node"
TOKEN: Final = "X-Masterless-Room-Token"

Act = Literal["call", "cast", "open", "close"]

_NAME: Final = re.compile(ROOM_NAME_PATTERN, re.ASCII)
_BEHAVIOUR: Final = re.compile(r"[a-z0-9_-]{1,32}\Z")
_ACTS: Final[tuple[Act, ...]] = get_args(Act)
_KEEPS: Final[tuple[Keep, ...]] = get_args(Keep)


def room_name(escaped: str) -> str:
    name = unquote(escaped)
    if not _NAME.match(name):
        wanted = "1 to 64 letters, digits, - _ . ~, not beginning with a dot: /rooms/NAME"
        raise HttpError(400, "bad room name", wanted)
    return name


async def speak(api: ApiContext, name: str, request: HttpRequest) -> HttpResponse:
    """Calls the room with the body, or does what `?act=` says."""
    given = request.parameters("act", "behaviour", "keep", "again")
    act: Act = choice(given, "act", _ACTS, "call")
    again = flag(given, "again", "if doing it twice is the same as once")
    if act == "close":
        _no_message(request, "close")
    if act != "open":
        for only in ("behaviour", "keep"):
            if only in given:
                detail = f"{only} is said when a room is opened: act=open"
                raise HttpError(400, "unknown parameter", detail)
    behaviour = given.get("behaviour", "quiz")
    if not _BEHAVIOUR.match(behaviour):
        raise HttpError(400, "bad behaviour", "1 to 32 lower-case letters, digits, - and _")
    keep: Keep = choice(given, "keep", _KEEPS, "checkpoint")
    limit = api.node.config.rooms.message_bytes_max
    if len(request.body) > limit:
        raise HttpError(413, "message too long", f"a message to a room has at most {limit} bytes")
    asked = RoomRequest(name, act, request.body, behaviour, keep, again)
    return _answered(asked, await ask(api.node, asked, RoomResponse))


async def close(api: ApiContext, name: str, request: HttpRequest) -> HttpResponse:
    """Closes the room and forgets its state."""
    request.parameters()
    _no_message(request, "a DELETE")
    asked = RoomRequest(name, "close")
    return _answered(asked, await ask(api.node, asked, RoomResponse))


async def feed(api: ApiContext, name: str, request: HttpRequest) -> HttpResponse:
    """Streams what the room publishes, wherever it runs."""
    raise api.shared(TopicFeeds).connect(room_topic(name), request, event)


async def list_rooms(api: ApiContext, _rest: str, request: HttpRequest) -> HttpResponse:
    request.parameters()
    return json_response(rooms_shown(await ask(api.node, RoomsQuery(), ClusterRooms)))


def _name(_node: ServedNode, escaped: str) -> str:
    return room_name(escaped)


ROUTES: Final = (
    Route("/rooms", {"GET": list_rooms}, "GET /rooms, POST /rooms/NAME"),
    Route("/rooms/NAME", {"POST": speak, "DELETE": close}, "POST to a room, or DELETE it", _name),
    Route("/rooms/NAME/feed", {"GET": feed}, "GET a room's feed", _name),
)


def _no_message(request: HttpRequest, what: str) -> None:
    if request.body:
        raise HttpError(400, "bad message", f"{what} takes no message: send no body")


def _answered(asked: RoomRequest, response: RoomResponse) -> HttpResponse:
    token = token_shown(response.token)
    headers = {NODE: response.node, TOKEN: msgspec.json.encode(token).decode(), **INERT}
    if asked.act == "call":
        return HttpResponse(200, response.reply, _media_type(response.reply), headers)
    said: dict[str, object] = {
        "room": asked.room,
        "act": asked.act,
        "node": response.node,
        "token": token,
    }
    if asked.act == "open":
        said |= {"made": response.made, "revived": response.revived}
    status = {"open": 201 if response.made else 200, "cast": 202}.get(asked.act, 200)
    return HttpResponse(status, msgspec.json.encode(said), headers=headers)


def _media_type(reply: bytes) -> str:
    """Behaviours reply with bytes of their own; those that speak JSON are shown as JSON."""
    try:
        msgspec.json.decode(reply)
    except UNDECODABLE:
        return RAW
    return JSON


def event(item: BroadcastItem) -> str:
    """A message that a room published, as its listeners get it."""
    said: dict[str, object] = {"room": item.topic.removeprefix(room_topic("")), "node": item.origin}
    if _media_type(item.payload) == JSON:
        said["event"] = msgspec.Raw(item.payload)
    else:
        said["base64"] = b64encode(item.payload).decode()
    return msgspec.json.encode(said).decode()
