"""Packs facts into a compressed chunk and unpacks them. Envelope fields are stored in columns, and
payloads in rows.

Node names and epochs are stored once per chunk, and sequence numbers and clocks as differences from
the previous fact. On `tests.bench.timeline.tape`, a fact then takes 14 bytes instead of 101 in
plain msgpack. Each fact keeps two times: its node's clock (`at`) and the collector's clock
(`seen`). The timeline uses `seen`, which never decreases.

A fact of a kind that this version doesn't support becomes a `KindUnknown`, and is counted.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Sequence
from functools import cache
from itertools import accumulate, repeat
from operator import add, sub
from typing import Final

import msgspec
from msgspec import Struct

from cluster.facts.envelope import Basis, Fact, FactId, KindUnknown, Payload, decode_payload
from cluster.util.undecodable import UNDECODABLE
from cluster.values.members import NodeId

LEVEL: Final = 1
"""The zlib compression level. Level 6 would save 15% of the bytes and take three times as long."""
CODEC: Final = 1
"""The version of this encoding. A different encoding needs a different number."""
CHUNK_BYTES_MAX: Final = 64 * 1_048_576
"""Maximum size of an unpacked chunk, which limits the memory that a damaged or hostile file can
use.
"""


class DamagedError(Exception):
    """Raised when a compressed chunk of recorded events is corrupt."""


class ChunkColumns(Struct, frozen=True, array_like=True):
    """The metadata of a chunk of events, stored column by column. Each list except `sources` has one
    entry per event.
    """

    sources: list[tuple[NodeId, int]]
    """The distinct (node, epoch) pairs of the chunk's facts."""
    source_indexes: list[int]
    """The index of each fact's source in `sources`."""
    seq: list[int]
    """The sequence number, as a difference from the previous fact of the same source."""
    at: list[int]
    """The node's clock, as a difference from the previous fact."""
    hlc: list[int]
    """The hybrid logical clock, as a difference from `at`."""
    seen: list[int]
    """The collector's clock, as a difference from the previous fact."""
    causes: dict[int, tuple[FactId, ...]]
    """The causes of the facts that have any, by index."""
    basis: dict[int, Basis]
    """The basis of each fact whose basis is not "reported", by index."""
    payloads: list[msgspec.Raw]


class ChunkFacts(Struct, frozen=True):
    facts: list[Fact]
    seen: list[int]
    """The collector's time for each fact, in microseconds since 1970. It never decreases."""
    unsupported: int = 0
    """Number of facts of kinds that this version doesn't support."""


_encoder = msgspec.msgpack.Encoder()
_columns = msgspec.msgpack.Decoder(ChunkColumns)


@cache
def _payload_decoder() -> msgspec.msgpack.Decoder[list[Payload]]:
    """Return the payload decoder. It is created on first use, because that takes 10 ms."""
    return msgspec.msgpack.Decoder(list[Payload])


def pack_facts(facts: Sequence[Fact], received_at_us: Sequence[int]) -> bytes:
    """Compress a batch of events into a chunk of bytes. `received_at_us` has the time at which each event was
    collected.
    """
    sources: dict[tuple[NodeId, int], int] = {}
    latest: list[int] = []
    source_indexes: list[int] = []
    seq: list[int] = []
    for fact in facts:
        name = (fact.node, fact.epoch)
        source_index = sources.get(name)
        if source_index is None:
            source_index = sources[name] = len(sources)
            latest.append(0)
        source_indexes.append(source_index)
        seq.append(fact.seq - latest[source_index])
        latest[source_index] = fact.seq
    clocks = [fact.at for fact in facts]
    at = list(map(sub, clocks, [0, *clocks]))
    hlc = [fact.hlc - fact.at for fact in facts]
    causes = {index: fact.causes for index, fact in enumerate(facts) if fact.causes}
    basis = {index: fact.basis for index, fact in enumerate(facts) if fact.basis != "reported"}
    steps = list(map(sub, received_at_us, [0, *received_at_us]))
    payloads = [fact.payload for fact in facts]
    columns = (list(sources), source_indexes, seq, at, hlc, steps, causes, basis, payloads)
    return zlib.compress(_encoder.encode(columns), LEVEL)


def decompress_bounded(blob: bytes, bytes_max: int) -> bytes:
    """Decompress a blob. Raises DamagedError if it is invalid or expands beyond `bytes_max`."""
    decompressor = zlib.decompressobj()
    try:
        data = decompressor.decompress(blob, bytes_max)
    except zlib.error as error:
        raise DamagedError(f"the data cannot be decompressed ({error})") from None
    if not decompressor.eof:
        raise DamagedError("the data is truncated or exceeds the maximum chunk size")
    return data


def unpack_facts(blob: bytes) -> ChunkFacts:
    """Unpack a chunk. Invalid data always raises DamagedError."""
    try:
        columns = _columns.decode(decompress_bounded(blob, CHUNK_BYTES_MAX))
        return _decode_columns(columns)
    except (IndexError, ValueError, *UNDECODABLE) as error:
        raise DamagedError(f"the facts cannot be decoded ({error})") from None


def _decode_columns(columns: ChunkColumns) -> ChunkFacts:
    try:
        payloads, unknown_count = _payload_decoder().decode(_encoder.encode(columns.payloads)), 0
    except msgspec.ValidationError:
        payloads = [decode_payload(row) for row in columns.payloads]
        unknown_count = sum(isinstance(payload, KindUnknown) for payload in payloads)
    count = len(payloads)
    per_fact = columns.source_indexes, columns.seq, columns.at, columns.hlc, columns.seen
    if any(len(column) != count for column in per_fact):
        raise ValueError("the columns have different lengths")
    latest = [0] * len(columns.sources)
    numbers: list[int] = []
    for source_index, step in zip(columns.source_indexes, columns.seq, strict=True):
        number = latest[source_index] = latest[source_index] + step
        numbers.append(number)
    nodes = [columns.sources[source_index][0] for source_index in columns.source_indexes]
    epochs = [columns.sources[source_index][1] for source_index in columns.source_indexes]
    clocks = list(accumulate(columns.at))
    hybrid = map(add, clocks, columns.hlc)
    no_causes: tuple[FactId, ...] = ()
    causes = map(columns.causes.get, range(count), repeat(no_causes))
    basis: Iterable[Basis] = repeat("reported")
    if columns.basis:
        basis = [columns.basis.get(index, "reported") for index in range(count)]
    facts = list(map(Fact, nodes, epochs, numbers, clocks, hybrid, payloads, causes, basis))
    return ChunkFacts(facts, list(accumulate(columns.seen)), unknown_count)
