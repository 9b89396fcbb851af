"""Tests of the HTTP routes that send messages to rooms (named, stateful actors)."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.protocol.effects import ClusterRooms, Response
from cluster.protocol.inputs import Request, RoomsQuery
from cluster.protocol.messages import BroadcastItem, Refusal, RoomRequest, RoomResponse
from cluster.runtime.http_api import routes_rooms as rooms
from cluster.runtime.http_api.http import HttpError, HttpRequest
from cluster.runtime.http_api.routes_rooms import rooms_digest
from cluster.runtime.http_api.server import HttpApi
from cluster.values.members import NodeId
from cluster.values.rooms import Token
from cluster.values.snapshot import RoomRow
from tests.cluster.runtime.http_api.fake_node import FakeNode, exchange, http, parse, window
from tests.cluster.runtime.http_api.test_topics import heard, listener
from tests.cluster.runtime.soon import soon

N2, N3 = NodeId("n2"), NodeId("n3")
TOKEN = Token(3, N2, 1_700)
JOIN = b'{"join": {"player": "ada"}}'
CLOSED = http("POST", "/rooms/room-7?act=close")


async def ask(node: FakeNode, answer: Response, sent: bytes) -> tuple[int, dict[str, str], Any]:
    def say(_request: Request) -> Response:
        return answer

    node.answer = say
    async with window(node) as address:
        return parse(await exchange(address, sent))


async def test_call_forwards_the_message_and_returns_the_reply() -> None:
    node = FakeNode()
    answer = RoomResponse(b'{"players": 3}', N2, TOKEN)
    status, headers, body = await ask(node, answer, http("POST", "/rooms/room-7", JOIN))
    assert node.asked == [RoomRequest("room-7", "call", JOIN)]
    assert (status, body) == (200, b'{"players": 3}')
    assert headers["content-type"] == "application/json"
    assert headers["x-masterless-room-node"] == "n2"
    token = msgspec.json.decode(headers["x-masterless-room-token"])
    assert token == {"number": 3, "node": "n2", "epoch": 1_700}
    assert headers["x-content-type-options"] == "nosniff"


async def test_non_json_reply_is_served_as_octet_stream() -> None:
    for reply in (b"", b"\xff\x00", b"[" * 5_000, b"<html>"):
        answer = RoomResponse(reply, N2, TOKEN)
        _, headers, body = await ask(FakeNode(), answer, http("POST", "/rooms/r", JOIN))
        assert (body, headers["content-type"]) == (reply, "application/octet-stream")


async def test_again_parameter_allows_a_retry() -> None:
    node = FakeNode()
    sent = http("POST", "/rooms/room-7?again=1&act=call", JOIN)
    await ask(node, RoomResponse(b"{}", N2), sent)
    assert node.asked == [RoomRequest("room-7", "call", JOIN, again=True)]


@pytest.mark.parametrize(("made", "status"), [(True, 201), (False, 200)])
async def test_open_reports_whether_it_created_the_room(made: bool, status: int) -> None:
    node = FakeNode()
    sent = http("POST", "/rooms/a.b~c_D?act=open&behaviour=other&keep=heir", b'{"title": "x"}')
    got = await ask(node, RoomResponse(b"", N2, TOKEN, made=made), sent)
    wanted = RoomRequest(
        "a.b~c_D", "open", b'{"title": "x"}', "other", "heir", names_behaviour=True
    )
    assert node.asked == [wanted]
    assert got[0] == status
    decoded = msgspec.json.decode(got[2])
    token = {"number": 3, "node": "n2", "epoch": 1_700}
    where = {"room": "a.b~c_D", "act": "open", "node": "n2", "token": token}
    assert decoded == {**where, "made": made, "revived": False}


async def test_cast_returns_202() -> None:
    node = FakeNode()
    sent = http("POST", "/rooms/room-7?act=cast", b'{"cheer": {"player": "ada"}}')
    status, _, body = await ask(node, RoomResponse(b"", N2, TOKEN), sent)
    assert status == 202
    assert msgspec.json.decode(body)["act"] == "cast"
    assert isinstance(node.asked[0], RoomRequest)
    assert node.asked[0].act == "cast"


@pytest.mark.parametrize("sent", [CLOSED, http("DELETE", "/rooms/room-7")])
async def test_close_action_and_delete_both_close_a_room(sent: bytes) -> None:
    node = FakeNode()
    status, _, body = await ask(node, RoomResponse(b"", N2, TOKEN), sent)
    assert node.asked == [RoomRequest("room-7", "close")]
    assert status == 200
    assert msgspec.json.decode(body)["room"] == "room-7"


@pytest.mark.parametrize(
    "refusal",
    [
        Refusal(503, "mailbox full", "not done: 256 messages wait in room-7, try again later"),
        Refusal(504, "unknown", "nobody knows whether it was done"),
        Refusal(404, "no such room", "nobody has opened room-7"),
    ],
)
async def test_rejection_keeps_its_status_and_message(refusal: Refusal) -> None:
    status, _, body = await ask(FakeNode(), refusal, http("POST", "/rooms/room-7", JOIN))
    assert status == refusal.status
    assert msgspec.json.decode(body) == {"error": refusal.error, "detail": refusal.detail}


async def test_room_name_can_be_percent_encoded() -> None:
    node = FakeNode()
    await ask(node, RoomResponse(b"{}", N2), http("POST", "/rooms/%72oom%2D7", JOIN))
    assert node.asked == [RoomRequest("room-7", "call", JOIN)]


BAD: list[tuple[str, bytes, int]] = [
    ("no name", http("POST", "/rooms/", JOIN), 400),
    ("a dot", http("POST", "/rooms/.x", JOIN), 400),
    ("a dot spelled", http("POST", "/rooms/%2e%2e", JOIN), 400),
    ("a slash spelled", http("POST", "/rooms/a%2Fb", JOIN), 400),
    ("a path", http("POST", "/rooms/a/b", JOIN), 400),
    ("a newline", http("POST", "/rooms/a%0A", JOIN), 400),
    ("bytes", http("POST", "/rooms/%ff", JOIN), 400),
    ("other letters", http("POST", "/rooms/r%C3%A4um", JOIN), 400),
    ("other digits", http("POST", "/rooms/%D9%A2", JOIN), 400),
    ("half an escape", http("POST", "/rooms/a%2", JOIN), 400),
    ("a long name", http("POST", "/rooms/" + "r" * 65, JOIN), 400),
    ("read a room", http("GET", "/rooms/room-7"), 405),
    ("put a room", http("PUT", "/rooms/room-7", b"{}"), 405),
    ("patch a room", http("PATCH", "/rooms/room-7", b"{}"), 405),
    ("post to all", http("POST", "/rooms", JOIN), 405),
    ("close all", http("DELETE", "/rooms"), 405),
    ("unknown act", http("POST", "/rooms/r?act=shout", JOIN), 400),
    ("no act", http("POST", "/rooms/r?act=", JOIN), 400),
    ("unknown parameter", http("POST", "/rooms/r?w=2", JOIN), 400),
    ("unknown keep", http("POST", "/rooms/r?act=open&keep=disk"), 400),
    ("keep of a call", http("POST", "/rooms/r?keep=heir", JOIN), 400),
    ("behaviour of a close", http("POST", "/rooms/r?act=close&behaviour=quiz"), 400),
    ("odd behaviour", http("POST", "/rooms/r?act=open&behaviour=Quiz"), 400),
    ("behaviour with a newline", http("POST", "/rooms/r?act=open&behaviour=quiz%0A"), 400),
    ("long behaviour", http("POST", "/rooms/r?act=open&behaviour=" + "q" * 33), 400),
    ("again and again", http("POST", "/rooms/r?again=2", JOIN), 400),
    ("close with words", http("POST", "/rooms/r?act=close", JOIN), 400),
    ("delete with words", http("DELETE", "/rooms/r", JOIN), 400),
    ("delete with an act", http("DELETE", "/rooms/r?act=close"), 400),
    ("watch by post", http("POST", "/rooms/r/feed", JOIN), 405),
    ("watch a part", http("GET", "/rooms/r/feed?since=1"), 400),
    ("watch nothing", http("GET", "/rooms//feed"), 400),
    ("watch more", http("GET", "/rooms/r/feed/"), 400),
    ("watch a feed's feed", http("GET", "/rooms/r/feed/feed"), 400),
    ("ask a part of all", http("GET", "/rooms?node=n1"), 400),
    ("message too long", http("POST", "/rooms/r", b"x" * 16_385), 413),
    ("argument too long", http("POST", "/rooms/r?act=open", b"x" * 16_385), 413),
]


@pytest.mark.parametrize(("sent", "status"), [b[1:] for b in BAD], ids=[b[0] for b in BAD])
async def test_invalid_request_gets_a_json_error_and_does_not_reach_the_node(
    sent: bytes, status: int
) -> None:
    node = FakeNode()
    got, headers, body = await ask(node, RoomResponse(b"{}", N2), sent)
    assert got == status
    assert sorted(msgspec.json.decode(body)) == ["detail", "error"]
    assert ("allow" in headers) == (status == 405)
    assert node.listening == []
    assert node.asked == []


async def test_maximum_message_size_is_accepted() -> None:
    node = FakeNode()
    sent = http("POST", "/rooms/r", b"x" * 16_384)
    assert (await ask(node, RoomResponse(b"{}", N2), sent))[0] == 200


@given(st.text(alphabet="ab.%/~ 0\n2ä", max_size=70))
def test_room_name_is_valid_or_rejected(name: str) -> None:
    try:
        taken = rooms.decode_room_name(name)
    except HttpError:
        return
    assert 0 < len(taken) <= 64
    assert set(taken) <= set("ab.~02")
    assert taken[0] != "."


@pytest.mark.slow
@pytest.mark.long
@given(st.text(max_size=40), st.sampled_from(["POST", "DELETE"]), st.binary(max_size=20))
async def test_arbitrary_query_succeeds_or_returns_400(
    query: str, method: str, body: bytes
) -> None:
    node = FakeNode()
    node.answer = lambda _request: RoomResponse(b"{}", N2)
    try:
        answer = await HttpApi(node).handle(
            HttpRequest(method, "/rooms/r", query, {"host": "localhost"}, body)
        )
        status = answer.status
    except HttpError as error:
        status = error.status
    assert status in ((200, 201, 202) if node.asked else (400,))


# --- Room feeds --------------------------------------------------------------------------------


def room_event(payload: bytes, room: str = "room-7") -> BroadcastItem:
    return BroadcastItem(f"room/{room}", N3, 1, 5, payload, 2)


async def test_feed_delivers_room_events_from_any_node() -> None:
    node = FakeNode()
    async with (
        window(node) as address,
        listener(address, "/rooms/room-7/feed") as feed,
        listener(address, "/topics/room%2Froom-7") as topic,
    ):
        for payload in (b'{"closed": {"number": 4}}', b"\xff", b""):
            node.listeners.deliver(room_event(payload), 0)
        node.listeners.deliver(room_event(b'"not mine"', "room-8"), 0)
        assert await heard(feed) == {
            "room": "room-7",
            "node": "n3",
            "event": {"closed": {"number": 4}},
        }
        assert await heard(feed) == {"room": "room-7", "node": "n3", "base64": "/w=="}
        assert await heard(feed) == {"room": "room-7", "node": "n3", "base64": ""}
        # Subscribers of the underlying topic receive the same messages.
        assert (await heard(topic))["payload"] == '{"closed": {"number": 4}}'
    await soon(lambda: sorted(node.listening) == [("room/room-7", 0), ("room/room-7", 1)])


# --- Room list ---------------------------------------------------------------------------------

ROWS = (
    (N2, RoomRow("room-1", "quiz", TOKEN, "serving", 120, 2, 99)),
    (N3, RoomRow("room-2", "quiz", Token(1, N3, 5), "moving", 7, 0, 98, N2)),
)


async def test_room_list_includes_nodes_and_tokens() -> None:
    node = FakeNode()
    status, _, body = await ask(
        node, ClusterRooms(ROWS, (NodeId("n4"),), (NodeId("n5"),)), http("GET", "/rooms")
    )
    assert node.asked == [RoomsQuery()]
    assert status == 200
    decoded = msgspec.json.decode(body)
    assert (decoded["silent"], decoded["unasked"], decoded["removed"]) == (["n4"], ["n5"], [])
    assert decoded["digest"] == rooms_digest(ROWS)
    assert decoded["rooms"] == [
        {
            "room": "room-1",
            "node": "n2",
            "behaviour": "quiz",
            "token": {"number": 3, "node": "n2", "epoch": 1_700},
            "state": "serving",
            "bytes": 120,
            "queue": 2,
            "since": 99,
            "to": "",
            "keep": "",
            "blocked": False,
        },
        {
            "room": "room-2",
            "node": "n3",
            "behaviour": "quiz",
            "token": {"number": 1, "node": "n3", "epoch": 5},
            "state": "moving",
            "bytes": 7,
            "queue": 0,
            "since": 98,
            "to": "n2",
            "keep": "",
            "blocked": False,
        },
    ]


async def test_architecture_without_rooms_returns_409() -> None:
    refusal = Refusal(409, "no rooms", "rooms need nodes that merge")
    status, _, body = await ask(FakeNode(), refusal, http("GET", "/rooms"))
    assert (status, msgspec.json.decode(body)["error"]) == (409, "no rooms")


def test_digest_depends_only_on_the_set_of_names_nodes_and_tokens() -> None:
    first, second = ROWS
    assert rooms_digest(ROWS) == rooms_digest((second, first))
    busier = (N2, msgspec.structs.replace(first[1], queue=9, bytes=1, state="starting", since=0))
    assert rooms_digest((busier, second)) == rooms_digest(ROWS)
    newer = (N2, msgspec.structs.replace(first[1], token=Token(4, N2, 1_700)))
    moved = (N3, first[1])
    renamed = (N2, msgspec.structs.replace(first[1], room="room-3"))
    for changed in ((newer, second), (moved, second), (renamed, second), (second,), ()):
        assert rooms_digest(changed) != rooms_digest(ROWS)
