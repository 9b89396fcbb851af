"""Tests of reading one node's local replica of a key, over HTTP and in a simulated cluster."""

from __future__ import annotations

from base64 import b64decode

import msgspec
import pytest

from cluster.protocol.effects import Response
from cluster.protocol.messages import (
    DeleteRequest,
    GetRequest,
    LocalReadResponse,
    PutRequest,
    ReadResponse,
    Refusal,
    UpdateRequest,
)
from cluster.protocol.records.crdt import SetAdd
from cluster.protocol.records.room_records import Checkpoint, encode_checkpoint
from cluster.protocol.records.versions import Sibling, Versions
from cluster.values.members import NodeId
from cluster.values.replicas import Arrival, ReplicaJson
from cluster.values.rooms import CONTENT_TYPE, Token
from tests.cluster.runtime.http_api.fake_node import FakeNode, http
from tests.cluster.runtime.http_api.test_kv import ask
from tests.support.world import World

N1 = NodeId("n1")
_copy = msgspec.json.Decoder(ReplicaJson)


async def shown(*siblings: Sibling, extent: str = "1") -> ReplicaJson:
    context = {s.actor: s.counter for s in siblings}
    node = FakeNode()
    held = ReadResponse(Versions(context, siblings), (N1,), 1)
    status, _, body = await ask(node, held, http("GET", f"/kv/k?here={extent}"))
    assert status == 200
    assert node.asked == [GetRequest(b"k", here=True)]
    return _copy.decode(body)


async def test_local_replica_reports_its_arrivals() -> None:
    arrivals = (Arrival("hint", "n2", 5, before=(), after=(("n3.1f.1", 1),)),)
    held = LocalReadResponse(Versions({}, ()), (N1,), 1, arrivals=arrivals)
    _, _, body = await ask(FakeNode(), held, http("GET", "/kv/k?here=1"))
    assert _copy.decode(body).arrivals == arrivals


async def test_local_replica_includes_dots_and_context() -> None:
    copy = await shown(Sibling("n1.1f.1", 3, b"red", "text/plain", 1_000),
                       Sibling("n2.1f.1", 1, None, "", 2_000))  # fmt: skip
    assert (copy.node, copy.owner) == ("n1", True)
    assert copy.context == {"n1.1f.1": 3, "n2.1f.1": 1}
    first, second = copy.siblings
    assert (first.kind, first.replica, first.counter, first.value) == ("value", "n1", 3, "cmVk")
    assert (second.kind, second.replica) == ("deleted", "n2")


async def test_room_checkpoint_is_decoded() -> None:
    record = Checkpoint("quiz", "checkpoint", Token(4, NodeId("n3"), 9), b"", b"12345")
    copy = await shown(Sibling("n3.1f.1", 1, encode_checkpoint(record), CONTENT_TYPE, 1_000))
    room = copy.siblings[0].room
    assert room is not None
    assert (room.behaviour, room.token, room.node, room.bytes) == ("quiz", 4, "n3", 5)


async def test_long_value_is_truncated_and_reports_its_size() -> None:
    copy = await shown(Sibling("n1.1f.1", 1, b"x" * 5_000, "text/plain", 1_000))
    assert copy.siblings[0].size == 5_000
    assert len(copy.siblings[0].value) < 400


@pytest.mark.slow
async def test_full_replica_has_whole_plain_and_typed_values() -> None:
    world, value = World(3), bytes(range(256)) * 20
    elements = [f"element {number:03}" for number in range(100)]
    world.until(world.agreed, 20, "one view")
    world.call("n1", PutRequest(b"plain", value))
    world.call("n1", UpdateRequest(b"set", SetAdd(tuple(elements))))
    stored = (world.call("n1", GetRequest(key)).versions.siblings[0] for key in (b"plain", b"set"))
    plain, typed = (await shown(*stored, extent="full")).siblings
    assert b64decode(plain.value) == value
    assert msgspec.json.decode(typed.value) == elements


async def test_missing_key_returns_an_empty_replica() -> None:
    assert (await shown()).siblings == ()


async def test_invalid_here_query_is_rejected() -> None:
    for query in ("here=0", "here=yes", "here=1&r=1", "here=1&what=2"):
        status, _, _ = await ask(FakeNode(), Refusal(500, "", ""), http("GET", f"/kv/k?{query}"))
        assert status == 400


@pytest.mark.slow
def test_local_read_contacts_no_other_node() -> None:
    world = World(5, seed=3)
    world.until(world.agreed, 20, "one view")
    world.run(2)
    world.call("n1", PutRequest(b"k", b"red"))
    world.run(1)
    sent = len(world.sent)
    copies: dict[NodeId, Response] = {}
    for name in world.hosts:
        before = world.now
        copies[name] = world.call(name, GetRequest(b"k", here=True))
        assert world.now == before  # The node responds without any simulated time passing.
    assert not [p for _, _, p in world.sent[sent:] if "Replica" in type(p.body).__name__]
    held = [c for c in copies.values() if isinstance(c, ReadResponse) and c.versions.siblings]
    assert len(held) == 3
    assert all(c.primaries == 1 for c in held)
    assert all(c.versions == held[0].versions for c in held)


@pytest.mark.slow
def test_local_read_shows_a_stale_replica() -> None:
    world = World(3, seed=5)
    world.until(world.agreed, 20, "one view")
    world.run(2)
    world.call("n1", PutRequest(b"k", b"old"))
    world.run(1)
    world.partition(("n1", "n2"), ("n3",))
    world.call("n1", DeleteRequest(b"k"))
    mine = world.call("n1", GetRequest(b"k", here=True))
    other = world.call("n3", GetRequest(b"k", here=True))
    assert isinstance(mine, ReadResponse)
    assert isinstance(other, ReadResponse)
    assert len(other.versions.context) <= len(mine.versions.context)
    assert mine.versions != other.versions
