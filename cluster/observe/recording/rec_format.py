"""The `.rec` format, and the splitting of a stream of facts into chunks, views and marks.

    89 'TREC1' 0d 0a                       magic bytes
    [u32 length][u8 type][u32 crc][body]   records, big-endian; CRC-32 of the type and the body
    H  header        the cluster, the recording program and the start time
    E  chunk         up to 512 compressed facts (see `cluster.facts.pack`)
    S  snapshot      a complete compressed view, with the number of facts that it includes
    M  mark          a notable moment that the user can jump to
    I  index         offsets of the previous index and of the records since then;
                     written after every 64 chunks and at the end
    Z  footer        offset of the last index
    89 'TREC1' 0d 0a                       magic bytes again, which show that the file is complete

Record bodies are msgpack maps. Keys may be added, but are never renamed. Fact kinds are stored as
strings. A file starts with a snapshot of the state before its first fact.

`FactChunker` splits the stream for both files and the live buffer. A fact's time comes from its node's
clock, but is clamped between the time of the previous fact and the time at which the collector
received it. One wrong clock therefore distorts only the facts of its own node. A view is stored
after `VIEW_FACTS` facts or `VIEW_US`, whichever comes first. Large views, such as one with a
thousand rooms, are stored less often.
"""

from __future__ import annotations

import struct
import zlib
from bisect import insort
from collections.abc import Sequence
from typing import Final, Literal, Protocol

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.pack import CODEC, LEVEL, DamagedError, pack_facts
from cluster.observe.fold.draft import fact_indexes_of_marks
from cluster.observe.view.model import ClusterView, TimelineMark
from cluster.util.undecodable import UNDECODABLE

CHUNK_FACTS: Final = 512
VIEW_FACTS: Final = 3_000
"""Number of facts between two stored views.

A higher value slows seeking, which may have to fold all of these facts (30 ms). A lower value
enlarges the file. A view of five busy nodes takes 70 to 120 kB, so at 1,000 facts/s a file grows by
190 MB per hour, three quarters of which is views. Storing twice as many views would nearly double
the file size and save 10 ms per seek.
"""
VIEW_US: Final = 5_000_000
VIEW_INTERVAL_US_PER_BYTE: Final = 4
"""Minimum interval between stored views, in microseconds per byte of the compressed view.

A 50 kB view is stored at most every 0.2 s, and a 10 MB view at most every 40 s.
"""
MARKS_KEPT: Final = 2_000
"""Maximum number of marks that are remembered to distinguish new marks from those already stored.
"""


class FactChunk(Struct, frozen=True):
    """Record of type `E`: a compressed batch of facts with times from `t0` to `t1`."""

    t0: int
    t1: int
    seq0: int
    """Number of facts in the stream before this chunk."""
    count: int
    codec: int
    blob: bytes


class PackedView(Struct, frozen=True):
    """Record of type `S`: a compressed snapshot of the complete cluster view."""

    t: int
    seq: int
    """Number of facts that have been folded into the view."""
    codec: int
    blob: bytes


class RecordedMark(Struct, frozen=True):
    """Record of type `M`: a notable moment that the user can jump to."""

    t: int
    label: str
    kind: str
    seq: int = 0
    """Number of facts up to and including the fact that caused the mark."""
    replaces: str = ""
    """The label of an earlier mark at the same position that this mark renames, if any."""


def insert_mark(marks: list[RecordedMark], mark: RecordedMark) -> None:
    """Add a mark to a list that is ordered by time, in place of the mark that it renames."""
    if mark.replaces:
        renamed = mark.t, mark.seq, mark.replaces
        marks[:] = [each for each in marks if (each.t, each.seq, each.label) != renamed]
    insort(marks, mark, key=lambda each: each.t)


class ChunkStore(Protocol):
    """A destination for recorded data, such as a file or the in-memory buffer. It receives batches
    of events, cluster snapshots and timeline marks.
    """

    def chunk(self, chunk: FactChunk) -> None: ...

    view_bytes: int
    """Compressed size of the last stored view in bytes, or 0 if no view has been stored."""

    def keep(self, view: ClusterView, time_us: int, seq: int) -> None:
        """Store a snapshot of the cluster's state after all events so far."""
        ...

    def mark(self, mark: RecordedMark) -> None:
        """Store a timeline mark. The mark's time may be slightly earlier than the time of the
        latest event.
        """
        ...


_encoder = msgspec.msgpack.Encoder()


def encode_view(view: ClusterView) -> bytes:
    """Serialize a view without compressing it. This takes about 2 ms for 500 kB."""
    return _encoder.encode(view)


def compress_view(encoded_view: bytes, time_us: int, seq: int) -> PackedView:
    """Compress a serialized view. This takes about 4 ms for 500 kB."""
    return PackedView(time_us, seq, 1, zlib.compress(encoded_view, LEVEL))


def pack_view(view: ClusterView, time_us: int, seq: int) -> PackedView:
    return compress_view(encode_view(view), time_us, seq)


class FactChunker:
    """Groups a stream of events into batches (chunks), and passes them to a `ChunkStore`. It also
    stores cluster snapshots and timeline marks.

    `flush_after_us` is the longest time that an event waits for its chunk to fill, in microseconds.
    """

    def __init__(
        self, store: ChunkStore, flush_after_us: int, facts_per_view: int = VIEW_FACTS
    ) -> None:
        self.count = 0
        self.seen = 0
        """Time of the last fact, in microseconds."""
        self.facts: list[Fact] = []
        """Facts of the current chunk, which has not been stored yet."""
        self.times: list[int] = []
        self._store = store
        self.later = 0
        """Microseconds added to each fact's time. A rehearsal needs this offset because all of its
        simulations start at the same time.
        """
        self._chunked_count = 0
        """Number of facts in the chunks stored so far."""
        self._chunk_us = flush_after_us
        self._view_facts = facts_per_view
        self._last_view_at = 0
        self._last_view_seq = 0
        self._marks: tuple[TimelineMark, ...] = ()
        self._view = ClusterView()
        """The view before the next batch of facts."""
        self._stored_marks: dict[tuple[int, str], RecordedMark | None] = {}
        """The record of each mark by its time and label, or None if it precedes the stream."""

    def begin_stream(self, view: ClusterView, time_us: int, seq: int = 0) -> None:
        """Start the stream by storing `view`, which is the state before the first fact."""
        self.count = self._chunked_count = seq
        self.seen = time_us
        self._view = view
        # These marks precede the stream, so it has no place for them.
        self._stored_marks = dict.fromkeys((mark.at, mark.label) for mark in view.marks)
        self._store_view(view, time_us)

    def switch_cluster(self, view: ClusterView, time_us: int, clock_offset_us: int) -> None:
        """Continue the stream with a different cluster, whose initial state is `view`.

        `time_us` is the time on that cluster's clock, and `clock_offset_us` is the offset to add to its times.
        """
        self.later = clock_offset_us
        self.seen = max(self.seen, time_us + clock_offset_us)
        self._marks = ()
        self._view = view
        self._store_view(view, self.seen)

    def add(self, facts: Sequence[Fact], view: ClusterView, received_at: int) -> None:
        """Append facts to the stream.

        `view` is the state after these facts, and `received_at` is the time at which the collector
        received them.
        """
        if not facts:
            return
        times = self._timeline_times(facts, received_at)
        start = 0
        while start < len(facts):
            end = start + CHUNK_FACTS - len(self.facts)
            self.facts += facts[start:end]
            self.times += times[start:end]
            if len(self.facts) >= CHUNK_FACTS:
                self.flush_chunk()
            start = end
        self.seen = fact_time = times[-1]
        self.count += len(facts)
        if view.marks is not self._marks:
            self._store_new_marks(view, facts, times)
        self._view = view
        min_interval_us = VIEW_INTERVAL_US_PER_BYTE * self._store.view_bytes
        enough_facts = (
            self.count - self._last_view_seq >= self._view_facts
            and fact_time - self._last_view_at > min_interval_us
        )
        if enough_facts or fact_time - self._last_view_at >= max(VIEW_US, min_interval_us):
            self._store_view(view, fact_time)

    def _timeline_times(self, facts: Sequence[Fact], received_at: int) -> list[int]:
        """Return the time of each fact. The times never decrease, and never follow the arrival."""
        latest = self.seen
        times: list[int] = []
        for fact in facts:
            at = (fact.at if fact.at < received_at else received_at) + self.later  # noqa: FURB136
            if at > latest:
                latest = at
            times.append(latest)
        return times

    def flush_if_due(self, now: int) -> None:
        """Store the current chunk if its oldest fact has waited for `chunk_us`."""
        if self.times and now + self.later - self.times[0] >= self._chunk_us:
            self.flush_chunk()

    def flush_chunk(self) -> None:
        """Compress the pending facts and store them as a chunk."""
        if not self.facts:
            return
        facts, times = self.facts, self.times
        self.facts, self.times = [], []
        blob = pack_facts(facts, times)
        self._store.chunk(
            FactChunk(times[0], times[-1], self._chunked_count, len(facts), CODEC, blob)
        )
        self._chunked_count += len(facts)

    def _store_view(self, view: ClusterView, time_us: int) -> None:
        self.flush_chunk()
        self._last_view_at, self._last_view_seq = time_us, self.count
        self._store.keep(view, time_us, self.count)

    def _store_new_marks(
        self, view: ClusterView, facts: Sequence[Fact], timestamps: Sequence[int]
    ) -> None:
        """Store the timeline marks that are new in `view`. Each mark is placed at the event that
        caused it.

        The mark's own timestamp isn't used, because an event that arrives late appears on the
        timeline long after the time that its node reported.
        """
        removed = {(m.at, m.kind): m for m in set(self._marks).difference(view.marks)}
        self._marks = view.marks
        new_marks = {
            (m.at, m.label): m for m in view.marks if (m.at, m.label) not in self._stored_marks
        }
        cause_indexes = (
            fact_indexes_of_marks(set(new_marks), self._view.incident_log, facts)
            if new_marks
            else {}
        )
        for name, mark in new_marks.items():
            former = removed.get((mark.at, mark.kind))
            stored = self._stored_marks.get((former.at, former.label)) if former else None
            if stored is not None:
                record = replace(stored, label=mark.label, replaces=stored.label)
            else:
                index = cause_indexes.get(name, len(facts) - 1)
                seq = self.count - len(facts) + index + 1
                record = RecordedMark(timestamps[index], mark.label, mark.kind, seq)
            self._stored_marks[name] = record
            self._store.mark(record)
        while len(self._stored_marks) > MARKS_KEPT:
            del self._stored_marks[next(iter(self._stored_marks))]


class TimelineStatus(Struct, frozen=True):
    """The state of the timeline that screens display. Times are in microseconds since 1970."""

    begin: int
    end: int
    """End of the timeline. For a live cluster, this is the current time."""
    live: bool
    """Whether the timeline belongs to a live cluster and therefore keeps growing."""
    following: bool
    """Whether the dashboard follows the end of the timeline."""
    playing: bool = False
    pace: str = "1×"
    """Label of the playback speed. It is empty if the viewer has its own speed control."""
    marks: tuple[RecordedMark, ...] = ()
    """Marks on the timeline, sorted by time."""
    fact: Fact | None = None
    """The fact that the user just stepped to, if any."""
    label: str = ""
    """Label of the mark that the user just jumped to, if any."""
    is_slow: bool = False
    """Whether `pace` is slower than real time."""


MAGIC: Final = b"\x89TREC1\r\n"
HEAD: Final = struct.Struct(">IcI")
"""Layout of a record header: body length, type and checksum."""
OFFSET: Final = struct.Struct(">Q")
TAIL_BYTES: Final = HEAD.size + OFFSET.size + len(MAGIC)
"""Size of the footer and the trailing magic bytes."""
INDEX_CHUNKS: Final = 64
BODY_BYTES_MAX: Final = 256 * 1_048_576
"""Maximum size of a record body in bytes. A longer record is treated as damaged."""
VERSION: Final = 1

RecordKind = Literal["H", "E", "S", "M", "I", "Z"]
Origin = Literal["live", "sim", "talk"]


class RecordingHeader(Struct, frozen=True):
    """Record of type `H`, the first record of a file. Times are in microseconds since 1970."""

    v: int
    created: int
    cluster: str
    n: int
    """Replication factor, or 0 if unknown. `r` and `w` are the read and write quorums."""
    r: int
    w: int
    clock: str
    """Source of the timestamps. "node+collector" means that every fact has a time from both clocks.
    """
    app: str
    """The recorder and its release, which decides the conversion. Empty if the header was lost."""
    source: Origin = "live"
    git: str = ""
    seed: int | None = None


class RecordingIndex(Struct, frozen=True):
    """Record of type `I`: the locations of the records since the previous index."""

    prev: int
    """Offset of the previous index, or 0 if this is the first index."""
    entries: list[tuple[int, int, int, str]]
    """One (time, number of preceding facts, offset, type) tuple for each record."""


RecordBody = RecordingHeader | FactChunk | PackedView | RecordedMark | RecordingIndex

_KINDS: Final[dict[type[RecordBody], RecordKind]] = {
    RecordingHeader: "H",
    FactChunk: "E",
    PackedView: "S",
    RecordedMark: "M",
    RecordingIndex: "I",
}
_decoders = {str(kind): msgspec.msgpack.Decoder(body_type) for body_type, kind in _KINDS.items()}


def add_record_header(kind: RecordKind, body: bytes) -> bytes:
    type_byte = kind.encode()
    return HEAD.pack(len(body), type_byte, zlib.crc32(body, zlib.crc32(type_byte))) + body


def encode_record(body: RecordBody) -> bytes:
    kind = next(kind for body_type, kind in _KINDS.items() if isinstance(body, body_type))
    return add_record_header(kind, _encoder.encode(body))


def encode_footer(index_offset: int) -> bytes:
    """Return the encoded footer, which points to the last index, followed by the magic bytes."""
    return add_record_header("Z", OFFSET.pack(index_offset)) + MAGIC


def decode_body(kind: str, data: bytes) -> RecordBody | None:
    """Decode a record's body, or return None if this version doesn't support its type.

    Raises DamagedError if the body is invalid.
    """
    decoder = _decoders.get(kind)
    if decoder is None:
        return None
    try:
        return decoder.decode(data)
    except (ValueError, *UNDECODABLE) as error:
        raise DamagedError(f"cannot decode a record of type {kind} ({error})") from None
