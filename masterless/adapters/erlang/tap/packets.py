"""Splits one direction of a connection into packets, and keeps its atom cache."""

from __future__ import annotations

import sys
from collections.abc import Hashable, Iterable
from typing import Final

from msgspec import Struct

from masterless.adapters.erlang.dist.terms import (
    U16,
    U32,
    U64,
    VERSION,
    Atom,
    TermError,
    TermReader,
)
from masterless.adapters.erlang.tap.operations import action_of
from masterless.adapters.erlang.tap.runs import RUN_BYTES_MIN, RunCounter
from masterless.adapters.erlang.tap.sampling import Sampler, Shape

KEPT_BYTES_MAX: Final = 65_536
"""The part of a message that is kept, so that a struct's name can be found behind its values."""
BUFFER_BYTES_MAX: Final = 300_000
"""The part of a packet that is buffered. It has room for 255 new atoms of the greatest length."""
UNFINISHED_MAX: Final = 1_024
"""Maximum number of messages whose remaining fragments are awaited."""
SHAPES_MAX: Final = 256
"""Number of shapes per interval after which packets are grouped only by their operation."""
HEADER, FIRST_FRAGMENT, NEXT_FRAGMENT, PASS_THROUGH = b"\x83D", b"\x83E", b"\x83F", b"p\x83"
TLS_RECORDS: Final = (b"\x15\x03", b"\x16\x03")
HANDSHAKE_TAGS: Final = b"Nnscra"
LAST_HANDSHAKE_TAGS: Final = b"ra"
NEW_ENTRY: Final = 8
_OPERATION_END: Final = (11, *(12 + atoms // 2 + atoms for atoms in range(1, 256)))
"""The offset after a packet's operation, by the number of atoms in a header without new atoms."""


class EncryptedStreamError(TermError):
    """Raised for a stream that starts with a TLS record."""


class Packet(Struct, gc=False):
    """The start of a message that was chosen for decoding."""

    shape: Shape
    atoms: list[Atom]
    body: bytes
    size: int
    """Size of the message with all its fragments, in bytes."""
    end_offset: int = 0
    """Position of the message's end in the stream."""
    has_version_bytes: bool = False
    is_chosen: bool = True
    missing_bytes: int = 0
    """An estimate for the fragments that haven't arrived yet."""


class PacketReader:
    def __init__(self, sampler: Sampler) -> None:
        self.shapes: dict[Hashable, Shape] = {}
        self.ticks = 0
        self._sampler = sampler
        self._runs = RunCounter()
        self._is_connected = False
        self._cache: dict[int, Atom] = {}
        self._unfinished: dict[int, Packet] = {}
        self._buffer = b""
        self._offset = 0
        """Number of bytes that have been fed."""
        self._bytes_to_skip = 0

    def feed(self, chunk: bytes, awaited: Iterable[bytes] = ()) -> list[Packet]:
        """Count the packets that a chunk completes, and return those that should be decoded.

        The first packet that contains one of the `awaited` byte strings is preferred. Raise
        `TermError` if the stream is invalid, after which the reader can't be used.
        """
        data = self._buffer + chunk
        length = len(data)
        self._offset += len(chunk)
        at = self._bytes_to_skip
        if not self._is_connected:
            at = self._skip_handshake(data)
            if not self._is_connected:
                self._buffer = data[at:]
                return []
        chosen: list[Packet] = []
        marks = _find_all(data, awaited) if awaited else [sys.maxsize]
        mark = marks.pop()
        if not marks and length - at >= RUN_BYTES_MIN:
            at = self._runs.count_run(data, at)
        # This loop can run for every packet of a flood, so its common case calls no Python function.
        read_size, find_shape = U32.unpack_from, self.shapes.get
        while at + 4 <= length:
            size = read_size(data, at)[0] + 4
            end = at + size
            if end > length and length - at < BUFFER_BYTES_MAX:
                break
            key = data[at + 4 : at + _OPERATION_END[data[at + 6]]] if size > 6 else b""
            shape = find_shape(key)
            if shape is not None and shape.packets < shape.next_sample and end <= mark:
                shape.packets += 1
                shape.bytes += size
            elif size == 4:
                self.ticks += 1
            else:
                packet = self._read_packet(data[at + 4 : end], size, key, is_awaited=end > mark)
                if packet is not None and packet.is_chosen:
                    packet.end_offset = self._offset - length + end
                    chosen.append(packet)
                while end > mark:
                    mark = marks.pop()
            at = end
        self._buffer = data[at:]
        self._bytes_to_skip = at - length if at > length else 0
        return chosen

    def start_interval(self) -> None:
        self.shapes, self.ticks, self._runs = {}, 0, RunCounter()

    def take_unfinished(self) -> list[Packet]:
        """Stop waiting for fragments, and return their messages with estimated sizes."""
        packets = [packet for packet in self._unfinished.values() if packet.is_chosen]
        self._unfinished.clear()
        for packet in packets:
            packet.size += packet.missing_bytes
            packet.end_offset = self._offset + 1
        return packets

    def _skip_handshake(self, data: bytes) -> int:
        if data.startswith(TLS_RECORDS):
            raise EncryptedStreamError("the stream uses TLS")
        at = 0
        while not self._is_connected and at + 2 < len(data):
            end, tag = at + 2 + U16.unpack_from(data, at)[0], data[at + 2]
            if tag not in HANDSHAKE_TAGS:
                raise TermError("the stream has no distribution handshake")
            if end > len(data):
                break
            at, self._is_connected = end, tag in LAST_HANDSHAKE_TAGS
        return at

    def _read_packet(
        self, data: bytes, size: int, header: bytes, *, is_awaited: bool
    ) -> Packet | None:
        """Return the message that a packet completes, if any."""
        reader = TermReader(data)
        kind = reader.take(2)
        sequence, fragments = 0, 1
        if kind in (FIRST_FRAGMENT, NEXT_FRAGMENT):
            sequence, fragments = reader.read_int(U64), reader.read_int(U64)
        if kind == NEXT_FRAGMENT:
            packet = self._unfinished.pop(sequence, None)
            if packet is None:
                return None
            packet.size += size
            packet.body += data[reader.at : reader.at + KEPT_BYTES_MAX - len(packet.body)]
        else:
            packet = self._read_first_packet(reader, kind, size, header)
        if fragments > 1 and len(self._unfinished) < UNFINISHED_MAX:
            packet.missing_bytes = min(fragments - 1, 2**24) * size
            self._unfinished[sequence] = packet
            return None
        # A fragmented message is counted in the interval in which it ends.
        if kind == NEXT_FRAGMENT:
            packet.shape = self._find_shape(tuple(packet.atoms), packet.body[3])
        shape = packet.shape
        is_due = is_awaited or shape.packets >= shape.next_sample
        shape.packets += 1
        shape.bytes += packet.size
        packet.is_chosen = is_due and self._sampler.should_decode(shape, is_awaited=is_awaited)
        return packet

    def _read_first_packet(
        self, reader: TermReader, kind: bytes, size: int, header: bytes
    ) -> Packet:
        if kind not in (HEADER, FIRST_FRAGMENT, PASS_THROUGH):
            raise TermError("the packet has an unknown format")
        atoms = [] if kind == PASS_THROUGH else self._read_atoms(reader)
        body = reader.data[reader.at : reader.at + KEPT_BYTES_MAX]
        tuple_tag, _, integer_tag, code = reader.take(4)
        if (tuple_tag, integer_tag) != (104, 97):
            raise TermError("the packet has no control tuple")
        # Only a header that leaves the cache unchanged can be recognized without reading it.
        is_repeatable = kind == HEADER and reader.at + 4 == _OPERATION_END[len(atoms)]
        shape = self._find_shape(header if is_repeatable else tuple(atoms), code)
        if is_repeatable:
            self._runs.learn(header, size, shape)
        return Packet(shape, atoms, body, size, has_version_bytes=kind[0] != VERSION)

    def _find_shape(self, atoms: bytes | tuple[Atom, ...], code: int) -> Shape:
        key: Hashable = atoms if isinstance(atoms, bytes) else (code, atoms)
        if key not in self.shapes and len(self.shapes) >= SHAPES_MAX:
            key = code
        if key not in self.shapes:
            self.shapes[key] = Shape(action_of(code))
        return self.shapes[key]

    def _read_atoms(self, reader: TermReader) -> list[Atom]:
        """Read a distribution header, store its new atoms, and return all that it refers to."""
        count = reader.read_byte()
        if not count:
            return []
        flags = int.from_bytes(reader.take(count // 2 + 1), "little")
        length_bytes = 2 if flags >> 4 * count & 1 else 1
        atoms: list[Atom] = []
        for _ in range(count):
            slot = (flags & 7) << 8 | reader.read_byte()
            if flags & NEW_ENTRY:
                length = int.from_bytes(reader.take(length_bytes))
                self._cache[slot] = reader.decode_atom(reader.take(length))
            elif slot not in self._cache:
                raise TermError("the header refers to an atom that was never sent")
            atoms.append(self._cache[slot])
            flags >>= 4
        return atoms


def _find_all(data: bytes, wanted: Iterable[bytes]) -> list[int]:
    """Return the first position of each string in descending order, after an unreachable one."""
    positions = [position for position in map(data.find, wanted) if position >= 0]
    return [sys.maxsize, *sorted(positions, reverse=True)]
