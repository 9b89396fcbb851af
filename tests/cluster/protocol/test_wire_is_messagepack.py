"""Checks that the traffic between nodes is standard MessagePack.

The cluster encodes its packets with msgspec. These tests read them with `msgpack`, an independent
implementation. The packets come from the nodes of a simulated cluster, and the bytes from the codec
and the framing that real nodes use.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator

import msgpack
import pytest

from cluster.protocol.messages import (
    Compound,
    DeleteRequest,
    GetRequest,
    Packet,
    PutRequest,
    UpdateRequest,
)
from cluster.protocol.records.crdt import CounterAdd, SetAdd
from cluster.protocol.wire import decode, encode
from cluster.runtime.network.sent_bytes import SentByteCounters
from cluster.values.members import MemberState
from tests.support.world import World

pytestmark = pytest.mark.slow

KEY, VALUE = b"greeting", b"\x00\xffnot text"


@pytest.fixture(scope="module")
def packets() -> list[Packet]:
    """Return the packets of a cluster that forms, serves requests, and loses and regains a node."""
    world = World(4)
    world.until(world.agreed, 30)
    world.call("n1", PutRequest(KEY, VALUE))
    world.kill("n4")
    world.until(lambda: world.all_see("n4", MemberState.DEAD), 30)
    for number in range(8):
        world.call("n1", PutRequest(b"key%d" % number, b"v" * 300))
        world.call("n2", GetRequest(b"key%d" % number))
        world.call("n3", UpdateRequest(b"counter%d" % number, CounterAdd(-number - 1)))
        world.call("n3", UpdateRequest(b"set%d" % number, SetAdd(("żółw", 2**40))))
    world.call("n2", DeleteRequest(b"key0"))
    world.start("n4", ("n1",), wipe=True)
    world.run(10)
    return [packet for _sender, _receiver, packet in world.sent]


def unpack(data: bytes) -> tuple:
    """Decode one MessagePack value. Extension types and trailing bytes are errors."""

    def reject_extension(code: int, _data: bytes) -> None:
        pytest.fail(f"the packet uses the extension type {code}")

    return msgpack.unpackb(data, use_list=False, strict_map_key=False, ext_hook=reject_extension)


def split_frames(stream: bytes) -> Iterator[bytes]:
    while stream:
        (length,) = struct.unpack_from(">I", stream)
        yield stream[4 : 4 + length]
        stream = stream[4 + length :]


def test_msgpack_decodes_every_packet_and_encodes_it_again(packets: list[Packet]) -> None:
    assert len({type(packet.body) for packet in packets}) >= 12
    for packet in packets:
        fields = unpack(encode(packet))
        assert fields[:4] == (packet.cluster, packet.sender, packet.epoch, packet.number)
        assert fields[6][0] == packet.body.__struct_config__.tag
        assert decode(msgpack.packb(fields)) == packet


def test_msgpack_decodes_the_frames_of_a_connection(packets: list[Packet]) -> None:
    sent = [packet for packet in packets if packet.sender == "n1"]
    stream = SentByteCounters().encode_and_count(list(sent))
    bodies = [unpack(frame)[6] for frame in split_frames(stream)]
    assert len(bodies) < len(sent), "no frame has several messages"
    messages = []
    for body in bodies:
        is_batch = body[0] == Compound.__struct_config__.tag
        messages += body[1] if is_batch else [body]
    assert messages == [unpack(encode(packet))[6] for packet in sent]
    assert any(KEY in message and repr(VALUE) in repr(message) for message in messages)
