"""Bytes on the wire: one MessagePack array per datagram, the same in 4-byte-length frames on a stream.

Decides what is well formed, and nothing else: what cannot be a `Packet` raises one error,
`MalformedMessageError`. Ignores sockets, and who sent it. Nodes and clients share it.
"""

from __future__ import annotations

from contextlib import suppress
from functools import lru_cache
from operator import attrgetter
from struct import Struct as Layout
from typing import Any, Final, Literal

import msgspec

from cluster.config import FRAME_BYTES_MAX
from cluster.membership.members import NOBODY
from cluster.messages import ClientCall, Compound, Origin, Packet, ReplicaWrite
from cluster.undecodable import UNDECODABLE

LENGTH_BYTES: Final = 4
_LENGTH: Final = Layout(">I")
_length = _LENGTH.pack


COMPOUND_BYTES_MAX: Final = 1_048_576
"""Longest `Compound`; longer messages travel in packets of their own."""


class MalformedMessageError(ValueError):
    """The bytes are no message. The text says why, for people."""


SealErrorCode = Literal["", "unencrypted", "other-secret", "no-secret", "damaged", "replayed"]


class SealError(MalformedMessageError):
    """It does not come from who shares this node's secret, or came before (`cluster.sealing`)."""

    def __init__(self, message: str = "", code: SealErrorCode = "") -> None:
        super().__init__(message)
        self.code: SealErrorCode = code


DATAGRAM_MARK: Final = b"\xc1"
"""Begins a sealed datagram. No MessagePack value begins with it, so none in clear does."""
GREETING: Final = b"MLS1"
"""Begins a sealed connection. As the length of a frame in clear it is far too long."""

_body = attrgetter("body")
_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Packet).decode


def encode(packet: Packet) -> bytes:
    """A packet as one datagram's bytes."""
    return _encode(packet)


def encode_frame(packet: Packet) -> bytes:
    """A packet as a frame: its length, then its bytes."""
    body = _encode(packet)
    return _length(len(body)) + body


def encode_compound(packets: list[Packet]) -> bytes:
    """The packets of one sender as one frame."""
    first, hlc = packets[0], packets[-1].hlc
    messages: Any = tuple(map(_body, packets))
    body = Compound(messages)
    return encode_frame(
        Packet(
            first.cluster,
            first.sender,
            first.epoch,
            first.number,
            hlc,
            False,
            body,
            (),
            first.identity,
        )
    )


def encode_call(call: ClientCall) -> bytes:
    """A client's call, to be sent by `encode_calls`."""
    return _encode(call)


def encode_calls(cluster: str, calls: list[bytes], *, compound: bool) -> bytes:
    """Calls as frames. `compound`: they may share one."""
    bodies: list[Any] = [msgspec.Raw(call) for call in calls]
    if compound and len(calls) > 1 and sum(map(len, calls)) <= COMPOUND_BYTES_MAX:
        bodies = [Compound(tuple(bodies))]
    return b"".join(
        [encode_frame(Packet(cluster, NOBODY, 0, 0, 0, False, body)) for body in bodies]
    )


class _UnreadCompound(msgspec.Struct, array_like=True, tag=82):
    """A `Compound` whose messages are still encoded."""

    messages: tuple[msgspec.Raw, ...]


class _UnreadPacket(msgspec.Struct, array_like=True):
    cluster: str
    sender: str
    epoch: int
    number: int
    hlc: int
    traced: bool
    body: _UnreadCompound


_decode_unread = msgspec.msgpack.Decoder(_UnreadPacket).decode
_decode_call = msgspec.msgpack.Decoder(ClientCall).decode


def sound_calls(data: bytes | memoryview) -> list[ClientCall]:
    """The well-formed calls of a malformed `Compound`: one bad call must not take others with it."""
    sound: list[ClientCall] = []
    with suppress(*UNDECODABLE):
        for call in _decode_unread(data).body.messages:
            with suppress(*UNDECODABLE):
                sound.append(_decode_call(call))
    return sound


def frame(body: bytes) -> bytes:
    """Bytes that are already encoded, as a frame."""
    return _length(len(body)) + body


def decode(data: bytes | memoryview) -> Packet:
    """The packet in `data`, each field checked, or `MalformedMessageError`."""
    try:
        packet = _decode(data)
        _check_origin(packet.sender, packet.identity)
        body = packet.body
        for each in body.messages if type(body) is Compound else (body,):
            if type(each) is ReplicaWrite and each.hint_for:
                _check_origin(each.hint_for, "")
    except UNDECODABLE as error:
        raise MalformedMessageError(str(error)) from None
    return packet


@lru_cache(maxsize=1_024)
def _check_origin(name: str, identity: str) -> None:
    """Match them against their patterns. The same few come with every packet: to match them each time took
    two thirds of what a short packet costs to decode.
    """
    msgspec.convert((name, identity), Origin)


class Deframer:
    """Cuts a byte stream into frames, however the bytes arrive.

    Whole frames are views into what arrived. Only an unfinished one is copied, into a buffer that
    grows in place, so a long frame in many pieces costs one more copy and not one per piece.
    """

    __slots__ = ("_bytes_max", "_held", "_later_bytes_max", "_needed")

    def __init__(
        self, frame_bytes_max: int = FRAME_BYTES_MAX, first_frame_bytes_max: int | None = None
    ) -> None:
        self._later_bytes_max = frame_bytes_max
        self._bytes_max = first_frame_bytes_max or frame_bytes_max
        self._held = bytearray()
        self._needed = LENGTH_BYTES

    @property
    def empty(self) -> bool:
        """Whether no unfinished frame waits."""
        return not self._held

    def restrict(self, frame_bytes_max: int) -> None:
        """Take no longer frames than this from now on."""
        self._bytes_max = self._later_bytes_max = frame_bytes_max

    def feed(self, data: bytes) -> list[memoryview]:
        """The frames completed by `data`; a length over the limit is a `MalformedMessageError`."""
        if self._held:
            self._held += data
            if len(self._held) < self._needed:
                return []
            data = bytes(self._held)
            self._held = bytearray()
        if len(data) >= LENGTH_BYTES:
            whole = len(data) - LENGTH_BYTES
            if whole <= self._bytes_max and _LENGTH.unpack_from(data)[0] == whole:
                self._bytes_max = self._later_bytes_max
                return [
                    memoryview(data)[LENGTH_BYTES:]
                ]  # as nearly always: the rest takes thrice the time
        frames: list[memoryview] = []
        view = memoryview(data)
        at, end = 0, len(data)
        self._needed = LENGTH_BYTES
        while end - at >= LENGTH_BYTES:
            (length,) = _LENGTH.unpack_from(data, at)
            if length > self._bytes_max:
                raise MalformedMessageError(f"a frame of {length} bytes")
            stop = at + LENGTH_BYTES + length
            if stop > end:
                self._needed = stop - at
                break
            frames.append(view[at + LENGTH_BYTES : stop])
            self._bytes_max = self._later_bytes_max
            at = stop
        if at < end:
            self._held += view[at:]
        return frames
