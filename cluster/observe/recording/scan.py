"""Finds the valid records of a truncated or damaged `.rec` file.

After an invalid record (a wrong checksum, a wrong length or a hole), the scan searches byte by byte for
the next valid record. Sequence numbers reveal the facts that are missing between two chunks. One
`FactsLost` fact replaces them, so that the views before and after the gap have different positions.
Duplicate records, as in a file that was appended to itself, are read only once.
"""

from __future__ import annotations

import os
import re
import zlib
from collections.abc import Iterator
from typing import BinaryIO, Final

from msgspec import Struct

from cluster.facts.envelope import Fact
from cluster.facts.node import FactsLost
from cluster.facts.pack import ChunkFacts, DamagedError
from cluster.observe.recording.rec_format import (
    BODY_BYTES_MAX,
    HEAD,
    MAGIC,
    OFFSET,
    TAIL_BYTES,
    FactChunk,
    PackedView,
    RecordBody,
    RecordedMark,
    RecordingHeader,
    RecordingIndex,
    decode_body,
    encode_footer,
)
from cluster.observe.view.model import OBSERVER
from cluster.util.grammar import counted

CHUNK_COUNT_MAX: Final = 100_000
"""Maximum number of facts in a chunk. A chunk with a higher count is treated as damaged."""
WINDOW_BYTES: Final = 1_048_576
"""Bytes to read at a time when searching a damaged region. A larger value uses more memory, and a
smaller value needs more reads.
"""
CHECKSUMMED_BYTES_MAX: Final = 1_073_741_824
"""Maximum number of bytes to checksum per file while searching for valid records.

This limits the delay that a malicious file can cause to about a second. After the limit is reached,
the rest of the file is treated as lost.
"""
DAMAGED_RANGE_BYTES_MAX: Final = BODY_BYTES_MAX + WINDOW_BYTES
"""Maximum number of bytes to search for the next valid record, which is enough to skip the largest
record. After a longer damaged range, the rest of the file is treated as lost.
"""
_RECORD_START: Final = re.compile(rb"[HESMI](?=.{4}[\x80-\x8f])|Z", re.DOTALL)
"""Pattern for the possible start of a record: a type letter, a checksum and a msgpack map header.
"""

Entry = tuple[int, int, int, str]
"""Location of one record, as (time, sequence number, offset, type).

The sequence number doesn't count lost facts. For a gap, the type is "lost" and the offset is the
number of missing facts.
"""
KindBodyAndNextOffset = tuple[str, RecordBody | None, int]
OffsetKindAndBody = tuple[int, str, RecordBody | None]


class ScanResult(Struct):
    """The result of scanning a file: its valid records in order, and the extent of any damage."""

    entries: list[Entry]
    unsupported_offsets: list[int]
    """Offsets of valid records whose type this version doesn't support."""
    facts: int = 0
    views: int = 0
    missing: int = 0
    """Number of facts that are missing between two readable records."""
    damaged_ranges: int = 0
    """Number of byte ranges that contain no valid record."""
    lost_bytes: int = 0
    """Total size of the damaged ranges, in bytes."""
    tail_bytes: int = 0
    """Size in bytes of the damaged range at the end of the file, or 0 if there is none."""
    duplicates: int = 0
    """Number of duplicate facts in the file."""
    ended: bool = False
    """Whether the file ends with a footer and the magic bytes."""

    @property
    def is_intact(self) -> bool:
        """Whether the file has no damaged, missing or duplicate records. The footer may be absent."""
        return not (self.damaged_ranges or self.missing or self.duplicates)

    @property
    def damage_summary(self) -> str:
        """A description of the damage, or an empty string if the file is intact."""
        parts: list[str] = []
        if self.damaged_ranges:
            where = "one place" if self.damaged_ranges == 1 else f"{self.damaged_ranges:,} places"
            verb = "is" if self.lost_bytes == 1 else "are"
            parts.append(f"{counted(self.lost_bytes, 'byte')} in {where} {verb} unreadable")
        if self.missing:
            parts.append(f"{counted(self.missing, 'fact is', 'facts are')} missing")
        if self.duplicates:
            parts.append(f"{counted(self.duplicates, 'fact was', 'facts were')} duplicated")
        return ", ".join(parts)


class RecordReader:
    """Random access to the records of an open `.rec` file."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file
        self.size = os.fstat(file.fileno()).st_size
        self._checksummed_bytes = 0

    def read_bytes(self, offset: int, length: int) -> bytes:
        """Read up to `length` bytes at `offset`. Raises DamagedError if the read fails."""
        try:
            self._file.seek(offset)
            return self._file.read(length)
        except OSError as error:
            raise DamagedError(f"reading from disk failed ({error.strerror})") from None

    def read_record(self, offset: int) -> KindBodyAndNextOffset:
        """Read the record at `offset`, and return its type, its body and the offset of the next
        record.

        The body is None if the type is unknown. Raises DamagedError if the record is invalid.
        """
        head = self.read_bytes(offset, HEAD.size)
        if len(head) < HEAD.size:
            raise DamagedError("the file ends in the middle of a record")
        length, type_byte, crc = HEAD.unpack(head)
        if length > min(BODY_BYTES_MAX, self.size - offset - HEAD.size):
            raise DamagedError("a record extends past the end of the file")
        data = self.read_bytes(offset + HEAD.size, length)
        if len(data) < length or zlib.crc32(data, zlib.crc32(type_byte)) != crc:
            raise DamagedError(f"the record at byte {offset:,} is damaged")
        kind = type_byte.decode("latin-1")
        return kind, decode_body(kind, data), offset + HEAD.size + length

    def next_record_offset(self, offset: int) -> int:
        """Return the offset of the first valid record at or after `offset`, or the file size if
        there is none within `DAMAGED_RANGE_BYTES_MAX`.
        """
        end = min(self.size, offset + DAMAGED_RANGE_BYTES_MAX)
        while offset < end:
            try:
                block = self.read_bytes(offset, WINDOW_BYTES + HEAD.size)
            except DamagedError:
                return self.size
            if block == bytes(len(block)):  # This comparison is much faster than the search.
                offset += WINDOW_BYTES
                continue
            for candidate in _RECORD_START.finditer(block):
                position = candidate.start() - 4  # The 4-byte length precedes the type letter.
                length_field = block[position : position + 4]
                if position >= 0 and self._is_valid_record(offset + position, length_field):
                    return offset + position
            offset += WINDOW_BYTES
        return self.size

    def _is_valid_record(self, offset: int, length_field: bytes) -> bool:
        body_bytes = int.from_bytes(length_field)
        available_bytes = self.size - offset - HEAD.size
        if body_bytes > available_bytes or self._checksummed_bytes > CHECKSUMMED_BYTES_MAX:
            return False
        self._checksummed_bytes += body_bytes
        try:
            self.read_record(offset)
        except DamagedError:
            return False
        return True


def scan_records(records: RecordReader) -> ScanResult:
    """Scan the whole file, and return its valid records and the extent of any damage."""
    scan = ScanResult([], [])
    sequencer = _RecordSequencer(scan)
    for offset, kind, body in _iter_valid_records(records, scan):
        sequencer.add_record(offset, kind, body)
    return scan


def _iter_valid_records(records: RecordReader, scan: ScanResult) -> Iterator[OffsetKindAndBody]:
    """Yield every valid record except footers, and count the damaged ranges in `scan`."""
    offset = len(MAGIC)
    while offset < records.size:
        scan.ended = False
        try:
            kind, body, next_offset = records.read_record(offset)
        except DamagedError:
            valid_offset = records.next_record_offset(offset + 1)
            scan.damaged_ranges += 1
            scan.lost_bytes += valid_offset - offset
            scan.tail_bytes = valid_offset - offset if valid_offset == records.size else 0
            offset = valid_offset
            continue
        if kind == "Z":
            offset = next_offset
            while records.read_bytes(offset, len(MAGIC)) == MAGIC:
                # The magic bytes appear twice where two files were concatenated.
                offset += len(MAGIC)
                scan.ended = True
            continue
        yield offset, kind, body
        offset = next_offset


class _RecordSequencer:
    """A filter for scanned records that renumbers facts, drops duplicates and detects gaps."""

    def __init__(self, result: ScanResult) -> None:
        self._scan = result
        self._expected_seq = -1
        """Expected sequence number of the next record in the file's numbering, or -1 before the
        first.
        """
        self._position = 0
        """Sequence number of the next record after renumbering."""
        self._last_time = 0
        self._seen_marks: set[tuple[int, str]] = set()

    def add_record(self, offset: int, kind: str, body: RecordBody | None) -> None:
        scan = self._scan
        match body:
            case FactChunk():
                self._add_chunk(offset, body)
            case PackedView() if self._try_advance_to(body.seq, body.t):
                scan.entries.append((body.t, self._position, offset, kind))
                scan.views += 1
            case RecordedMark() if (body.t, body.label) not in self._seen_marks:
                self._seen_marks.add((body.t, body.label))
                scan.entries.append((body.t, self._position, offset, kind))
            case None:
                scan.unsupported_offsets.append(offset)
            case PackedView() | RecordedMark() | RecordingHeader() | RecordingIndex():
                pass

    def _add_chunk(self, offset: int, chunk: FactChunk) -> None:
        if not 0 < chunk.count <= CHUNK_COUNT_MAX:
            return
        if not self._try_advance_to(chunk.seq0, chunk.t0):
            self._scan.duplicates += chunk.count
            return
        self._scan.entries.append((chunk.t0, self._position, offset, "E"))
        self._scan.facts += chunk.count
        self._expected_seq += chunk.count
        self._position += chunk.count
        self._last_time = max(chunk.t1, chunk.t0)

    def _try_advance_to(self, seq: int, time_us: int) -> bool:
        """Advance the scan to a record's sequence number and time. If sequence numbers were
        skipped, add an entry for the gap.

        Return False if the record is older than the current position.
        """
        if self._expected_seq < 0:
            self._expected_seq = self._position = seq
        if seq < self._expected_seq or time_us < self._last_time:
            return False
        if seq > self._expected_seq:
            missing = seq - self._expected_seq
            self._scan.entries.append((time_us, self._position, missing, "lost"))
            self._scan.missing += missing
            self._expected_seq = seq
            self._position += 1
        self._last_time = time_us
        return True


def lost_facts_chunk(missing_count: int, time_us: int) -> ChunkFacts:
    """Return a chunk that fills a gap in a damaged recording. The chunk contains one `FactsLost`
    event with the number of missing events.
    """
    return ChunkFacts(
        [Fact(OBSERVER, 0, 0, time_us, time_us, FactsLost(missing_count), (), "inferred")],
        [time_us],
    )


def last_index_offset(records: RecordReader) -> int:
    """Read the file's footer, and return the offset of the last index record. Return -1 if there is
    no footer.
    """
    tail = records.read_bytes(max(0, records.size - TAIL_BYTES), TAIL_BYTES)
    if len(tail) < TAIL_BYTES or not tail.endswith(MAGIC):
        return -1
    offset = int(OFFSET.unpack_from(tail, HEAD.size)[0])
    return offset if tail == encode_footer(offset) else -1
