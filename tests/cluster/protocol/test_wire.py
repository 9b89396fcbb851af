"""Tests of the wire codec and framing, including malformed input."""

from __future__ import annotations

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.protocol.messages import (
    ClientCall,
    Compound,
    Hello,
    Packet,
    Ping,
    PutRequest,
    ReplicaWrite,
)
from cluster.protocol.records.versions import EMPTY
from cluster.protocol.wire import Deframer, MalformedMessageError, decode, encode, encode_frame
from cluster.values.members import Address, NodeId

PACKETS = (
    Packet("c", NodeId("n1"), 7, 1, 99, traced=True, body=Ping(4, NodeId("n2"))),
    Packet("c", NodeId("n1"), 7, 2, 99, traced=False, body=Hello(Address("127.0.0.1:7400"))),
    Packet("", NodeId(""), 0, 3, 0, traced=False, body=ClientCall(9, PutRequest(b"k", b"v" * 999))),
)


@pytest.mark.parametrize("packet", PACKETS)
def test_packet_round_trips_through_the_codec(packet: Packet) -> None:
    assert decode(encode(packet)) == packet


@given(st.binary(max_size=300))
def test_arbitrary_bytes_raise_only_malformed_message_error(junk: bytes) -> None:
    try:
        decode(junk)
    except MalformedMessageError:
        pass


@given(st.integers(0, 60), st.binary(min_size=1, max_size=4))
def test_corrupted_packet_decodes_or_raises_malformed_message_error(at: int, damage: bytes) -> None:
    data = bytearray(encode(PACKETS[0]))
    data[at : at + len(damage)] = damage
    try:
        decode(bytes(data))
    except MalformedMessageError:
        pass


def test_deeply_nested_input_is_rejected() -> None:
    with pytest.raises(MalformedMessageError):
        decode(b"\x91" * 100_000)


@pytest.mark.parametrize("field", [2, 3, 4])
def test_counter_that_would_overflow_is_rejected(field: int) -> None:
    values: list[object] = ["c", "n1", 7, 1, 99, False, [1, 4, "n2"], []]
    values[field] = 2**64 - 1
    with pytest.raises(MalformedMessageError):
        decode(msgspec.msgpack.encode(values))


@pytest.mark.slow
@given(st.lists(st.binary(max_size=200), max_size=12), st.data())
def test_frames_are_reassembled_from_arbitrary_chunks(
    bodies: list[bytes], data: st.DataObject
) -> None:
    stream = b"".join(len(body).to_bytes(4, "big") + body for body in bodies)
    deframer = Deframer(1_000)
    found: list[bytes] = []
    while stream:
        size = data.draw(st.integers(1, len(stream)))
        found += [bytes(frame) for frame in deframer.feed(stream[:size])]
        stream = stream[size:]
    assert found == bodies


def test_oversized_frame_is_rejected_by_its_header() -> None:
    deframer = Deframer(100)
    assert len(deframer.feed((100).to_bytes(4, "big") + b"x" * 100)) == 1
    with pytest.raises(MalformedMessageError, match="101"):
        deframer.feed((101).to_bytes(4, "big"))


def test_large_frame_is_not_copied_for_each_chunk() -> None:
    # With 4 MiB in 64-byte chunks, copying the buffer for each chunk would move 128 GiB.
    body = bytes(4 << 20)
    stream = len(body).to_bytes(4, "big") + body
    deframer = Deframer()
    frames = 0
    for at in range(0, len(stream), 64):
        frames += len(deframer.feed(stream[at : at + 64]))
    assert frames == 1


def test_hint_with_an_invalid_node_name_is_rejected_even_in_a_compound() -> None:
    write = ReplicaWrite(1, 5, b"k", EMPTY, NodeId("n 2"))
    for body in (write, Compound((ReplicaWrite(1, 5, b"k", EMPTY), write))):
        with pytest.raises(MalformedMessageError):
            decode(encode(Packet("c", NodeId("n1"), 7, 1, 99, traced=False, body=body)))


def test_frame_is_a_length_prefix_followed_by_the_packet() -> None:
    framed = encode_frame(PACKETS[0])
    (frame,) = Deframer().feed(framed)
    assert decode(frame) == PACKETS[0]


def test_first_frame_of_an_unknown_peer_has_a_lower_size_limit() -> None:
    with pytest.raises(MalformedMessageError):
        Deframer(100, first_frame_bytes_max=10).feed((11).to_bytes(4, "big"))
    deframer = Deframer(100, first_frame_bytes_max=10)
    both = (2).to_bytes(4, "big") + b"hi" + (50).to_bytes(4, "big") + b"x" * 50
    assert [len(frame) for frame in deframer.feed(both)] == [2, 50]
    deframer.set_frame_limit(10)
    with pytest.raises(MalformedMessageError):
        deframer.feed((11).to_bytes(4, "big"))
