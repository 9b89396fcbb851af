"""Tests that a replica rejects a write with an outdated fencing token and reports the current
token, even if some nodes run release 0.1.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.protocol.effects import PutRecord, Send
from cluster.protocol.messages import PutRequest, Refusal, ReplicaWritten
from cluster.protocol.records.room_records import encode_checkpoint
from cluster.protocol.records.versions import Record, Sibling, Versions
from cluster.sim.hosts import Host
from cluster.values.members import NodeId
from cluster.values.rooms import CONTENT_TYPE, FENCED, Token, room_key
from tests.cluster.node.rooms.room_calls import Show
from tests.support.world import CodedWorld, World

ROOM = "room-7"
HIGHER = Token(41, NodeId("n9"), 1)


def write_after_takeover(*, known_locally: bool) -> tuple[Show, object]:
    """Store a higher fencing token on some replicas, and return the response to a write that uses
    the room's outdated token.
    """
    world = World(3)
    world.until(world.agreed, 5, "a ring")
    show = Show(world)
    show.open("n1", ROOM)
    world.run(0.1)
    ((home, process),) = show.processes(ROOM)
    checkpoint = process.make_checkpoint(process.behaviour.checkpoint(process.saved_state))
    value = encode_checkpoint(replace(checkpoint, token=HIGHER))
    sibling = Sibling("n9.1.1", 1, value, CONTENT_TYPE, world.now)
    record = Record(Versions({**process.context, sibling.actor: 1}, (sibling,)))
    rooms, key = world.node(home).rooms, room_key(ROOM)
    for name in world.owners(key):
        if name != home or known_locally:
            world.change_disk(name, PutRecord(rooms.homes.partition_of_room(ROOM), key, record))
    responses: list[object] = []
    put = PutRequest(key, encode_checkpoint(checkpoint), CONTENT_TYPE, process.context)
    rooms.runner.submit_to_store(put, responses.append)
    world.until(lambda: bool(responses), 1, "a response")
    return show, responses[0]


@pytest.mark.slow
@pytest.mark.parametrize("known_locally", [True, False])
def test_a_fenced_write_reports_the_token_in_a_field(*, known_locally: bool) -> None:
    _, response = write_after_takeover(known_locally=known_locally)
    assert isinstance(response, Refusal)
    assert (response.status, response.error, response.fence) == (409, FENCED, HIGHER.number)


def test_fence_does_not_depend_on_the_message_text(monkeypatch: pytest.MonkeyPatch) -> None:
    send_unchanged = CodedWorld._send

    def send_changed(world: CodedWorld, host: Host, send: Send) -> None:
        body = send.packet.body
        if isinstance(body, ReplicaWritten) and body.fence:
            send = replace(send, packet=replace(send.packet, body=replace(body, refused="?")))
        send_unchanged(world, host, send)

    monkeypatch.setattr(CodedWorld, "_send", send_changed)
    show, response = write_after_takeover(known_locally=False)
    assert isinstance(response, Refusal)
    assert (response.error, response.fence) == (FENCED, HIGHER.number)
    assert show.answer("n1", ROOM, "ada") == 10
    assert show.token(ROOM) > HIGHER
