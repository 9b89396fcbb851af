"""Reads a `.rec` file as a timeline, even if the file is damaged.

A properly closed file is opened through its footer and the chain of index records. This takes two
small reads for every four minutes of recording at 1,000 facts/s. Only the indexes stay in memory. A
chunk or view that later turns out to be damaged is skipped and reported. A truncated or damaged file
is scanned once (`cluster.observe.recording.scan`), and the `error` attribute describes the loss.

Every fact and view that is read passes through `cluster.observe.recording.conversion`.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final, Literal

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import FactsLost
from cluster.facts.pack import CODEC, ChunkFacts, DamagedError, unpack_facts
from cluster.observe.recording.conversion import Conversion, with_episodes
from cluster.observe.recording.rec_format import (
    MAGIC,
    VERSION,
    FactChunk,
    PackedView,
    RecordedMark,
    RecordingHeader,
    RecordingIndex,
    insert_mark,
)
from cluster.observe.recording.scan import (
    CHUNK_COUNT_MAX,
    RecordReader,
    ScanResult,
    last_index_offset,
    lost_facts_chunk,
    scan_records,
)
from cluster.observe.recording.timeline import FactTimeline, has_state_to_draw, read_view
from cluster.observe.recording.writer import CLOCK, is_locked_by_writer
from cluster.observe.view.model import OBSERVER, ClusterView

CHECKED_BYTES_MAX: Final = 64 * 1_048_576
"""Maximum size in bytes of a file that is fully checked when it is opened, which takes about 50 ms.
In a larger file, damage is detected only when the affected part is read.
"""
CLOCK_LAG_MAX_US: Final = 1_000_000
"""Largest lag of the recorder's clock behind the nodes' clocks that isn't corrected, in
microseconds.
"""
MARKS_READ: Final = 10_000
"""Maximum number of marks that are loaded from one file."""

COMPRESSION_SIGNATURES: Final = {
    b"\x1f\x8b": "gzip",
    b"PK\x03\x04": "zip",
    b"\x28\xb5\x2f\xfd": "zstd",
    b"\xfd7zXZ": "xz",
}
"""Names of common compression formats, by their magic bytes."""
NO_VIEW: Final = "this file contains no readable snapshot of the cluster"


RecordingErrorKind = Literal["other-format", "compressed", "empty", "being-written", "damaged"]


class NotARecordingError(Exception):
    """A file cannot be opened as a recording. The message gives the reason and the next step."""

    def __init__(self, *args: object, kind: RecordingErrorKind = "damaged") -> None:
        super().__init__(*args)
        self.kind: RecordingErrorKind = kind


class Recording(FactTimeline):
    """A timeline that reads its facts and views from a `.rec` file."""

    def __init__(self, path: Path) -> None:
        """Open a recording. Raises NotARecordingError if the file is invalid, or OSError if it
        cannot be opened.
        """
        super().__init__()
        self.path = path
        if path.exists() and not path.is_file() and not path.is_dir():
            raise NotARecordingError(
                f"{path} is a pipe or a device, but a recording must be a regular file",
                kind="other-format",
            )
        self._file = path.open("rb")
        self._chunks: list[int] = []
        """File offset of each chunk. A negative value marks a gap of that many facts."""
        self._views: list[int] = []
        self._lag_us = 0
        """Microseconds by which the recorder's clock lagged the nodes' clocks. This offset is added
        to every time in the file.
        """
        self.cut_off = False
        """Whether the file has no footer, because the recorder didn't close it."""
        self.lacks_view = False
        """Whether the file is so damaged that no complete view of the cluster can be read."""
        # Check this before reading, because a recorder that exits during the read completes the
        # file.
        self.being_written = is_locked_by_writer(self._file)
        """Whether a recorder is still writing the file. Only the data written so far is shown."""
        try:
            self._records = RecordReader(self._file)
            header = self._read_header()
            self._conversion = Conversion(header.app if header else "")
            indexed = self._try_load_from_index()
            if not indexed or self._records.size <= CHECKED_BYTES_MAX:
                scan = scan_records(self._records)
                if not indexed or not scan.is_intact:
                    self._load_from_scan(scan)
            if header is None and not self._chunks:
                raise NotARecordingError(
                    f"{self.path} is truncated before its first record: nothing was recorded",
                    kind="empty",
                )
            self._set_timeline_bounds()
            self._correct_clock_skew()
            self._skip_to_first_snapshot()
            self.header = header or RecordingHeader(VERSION, self.begin_us, "", 0, 0, 0, CLOCK, "")
        except DamagedError as error:
            self._file.close()
            raise NotARecordingError(f"{self.path} cannot be read: {error}") from None
        except NotARecordingError:
            self._file.close()
            if not self.being_written:
                raise
            raise NotARecordingError(
                f"{self.path} is still being written and has no data yet. Try again in a "
                "few seconds.",
                kind="being-written",
            ) from None
        except BaseException:
            # Close the file on any other failure, including Ctrl-C.
            self._file.close()
            raise

    def close(self) -> None:
        self._file.close()

    def __enter__(self) -> Recording:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # --- opening -----------------------------------------------------------------------------------

    def _read_header(self) -> RecordingHeader | None:
        """Return the file's header, or None if the header is damaged."""
        if (signature := self._records.read_bytes(0, len(MAGIC))) != MAGIC:
            prefix = f"{self.path} is not a recording"
            for magic, compression in COMPRESSION_SIGNATURES.items():
                if signature.startswith(magic):
                    reason = f"it is compressed with {compression}. Decompress it first."
                    raise NotARecordingError(f"{prefix}: {reason}", kind="compressed")
            reason = "it doesn't start with the .rec file signature"
            raise NotARecordingError(f"{prefix}: {reason}", kind="other-format")
        try:
            kind, body, _ = self._records.read_record(len(MAGIC))
        except DamagedError:
            return None
        if not isinstance(body, RecordingHeader):
            raise NotARecordingError(
                f"{self.path} starts with a record of type {kind} instead of a header"
            )
        return body

    def _try_load_from_index(self) -> bool:
        """Locate all records through the footer and the indexes. Return False if they are missing
        or invalid.
        """
        indexes: list[RecordingIndex] = []
        try:
            offset = last_index_offset(self._records)
            if offset < 0:
                return False
            while offset:
                _, body, _ = self._records.read_record(offset)
                if not isinstance(body, RecordingIndex) or body.prev >= offset:
                    return False
                indexes.append(body)
                offset = body.prev
            for index in reversed(indexes):
                for entry in index.entries:
                    self._add_index_entry(*entry)
            if self._views:
                self.read_snapshot(0)
        except DamagedError:
            self._clear_entries()
            return False
        return True

    def _load_from_scan(self, scan: ScanResult) -> None:
        self._clear_entries()
        # An incomplete last record isn't damage while it is being written.
        if self.being_written and scan.tail_bytes:
            scan.damaged_ranges -= 1
            scan.lost_bytes -= scan.tail_bytes
        self.cut_off = not scan.ended
        for entry in scan.entries:
            self._add_index_entry(*entry)
        self.error = f"this file is damaged: {scan.damage_summary}" if scan.damage_summary else ""

    def _clear_entries(self) -> None:
        self._chunks, self._views, self.marks = [], [], []
        self.starts, self.times, self.kept = [], [], []
        self.begin_us = 0

    def _add_index_entry(self, time_us: int, seq: int, offset: int, kind: str) -> None:
        match kind:
            case "E" | "lost":
                self._chunks.append(offset if kind == "E" else -offset)
                self.starts.append(seq)
                self.times.append(time_us)
            case "S":
                self._views.append(offset)
                self.kept.append(seq)
                if len(self._views) == 1:
                    self.begin_us = time_us
            case "M" if len(self.marks) < MARKS_READ:
                _, body, _ = self._records.read_record(offset)
                if isinstance(body, RecordedMark):
                    insert_mark(self.marks, body)
            case _:
                pass

    def _set_timeline_bounds(self) -> None:
        """Check that the records are in order, and set the timeline's first and last position."""
        steps = zip(self.starts, self.starts[1:], strict=False)
        ascending = all(a < b <= a + CHUNK_COUNT_MAX for a, b in steps)
        if not ascending or sorted(self.times) != self.times or sorted(self.kept) != self.kept:
            raise NotARecordingError(f"{self.path} contains records in the wrong order")
        if not any(chunk > 0 for chunk in self._chunks):
            raise NotARecordingError(
                f"{self.path} contains no facts: nothing was recorded", kind="empty"
            )
        self.first = self.starts[0]
        self.begin_us = self.begin_us or self.times[0]
        if self._chunks[-1] < 0:
            self.count, self.end_us = self.starts[-1] + 1, max(self.times[-1], self.begin_us)
            return
        try:
            _, last, _ = self._records.read_record(self._chunks[-1])
        except DamagedError as error:
            raise NotARecordingError(f"the end of {self.path} is damaged: {error}") from None
        if not isinstance(last, FactChunk) or not 0 < last.count <= CHUNK_COUNT_MAX:
            raise NotARecordingError(f"the index of {self.path} points to the wrong records")
        self.count = self.starts[-1] + last.count
        self.end_us = max(last.t1, self.begin_us)

    def _correct_clock_skew(self) -> None:
        """Shift all times to match the nodes' clocks, if the recorder's clock lagged behind them."""
        self._lag_us = lag_us = self._recorder_lag_us()
        if lag_us:
            self.begin_us, self.end_us = self.begin_us + lag_us, self.end_us + lag_us
            self.times = [t + lag_us for t in self.times]
            self.marks = [replace(mark, t=mark.t + lag_us) for mark in self.marks]

    def _recorder_lag_us(self) -> int:
        """Return the microseconds by which the recorder's clock lagged the nodes' clocks, or 0.

        A fact's time is never later than the recorder's clock when the fact arrived. If that clock
        was slow, the whole timeline is early and disagrees with the times on the screens. The
        comparison uses the median node, so that a single fast clock has no effect.
        """
        try:
            last = self._records.read_record(self._views[-1])[1] if self._views else None
            if not isinstance(last, PackedView) or last.codec != CODEC:
                return 0
            report_times = [node.reported_at for node in read_view(last.blob).nodes.values()]
        except DamagedError:
            return 0
        reported = sorted(at for at in report_times if at)
        lag_us = reported[(len(reported) - 1) // 2] - last.t if reported else 0
        return lag_us if lag_us > CLOCK_LAG_MAX_US else 0

    def _skip_to_first_snapshot(self) -> None:
        """Move the start of the timeline to the first readable snapshot of the cluster.

        Earlier events cannot be shown, because they are changes to a snapshot that is unreadable.
        """
        start = self.first
        if self.kept:
            self.first = max(start, self.kept[0])
        if not self.error and self.first == start:
            return
        reason = ""
        if self.kept and has_state_to_draw(self.view(position := self.first_drawable_seq())):
            if position > start and position in self.kept:  # Nothing is drawable before this view.
                self.first, self.begin_us = position, self.fact_and_time_us(position)[1]
        else:
            reason, self.lacks_view = NO_VIEW, self.first == start
        if self.first > start:
            reason = (
                f"the first {self.first - start:,} facts are skipped because no readable "
                "snapshot precedes them"
            )
        self.error = "; ".join(part for part in (reason, self.error) if part)

    # --- reading chunks and views ------------------------------------------------------------------

    def read_chunk(self, chunk: int) -> ChunkFacts:
        """Read one chunk of events from the file. If the chunk is unreadable, store the problem in
        `error` and return placeholder events.
        """
        start = self.starts[chunk]
        end = self.starts[chunk + 1] if chunk + 1 < len(self.starts) else self.count
        count = end - start
        if self._chunks[chunk] < 0:
            return lost_facts_chunk(-self._chunks[chunk], self.times[chunk])
        try:
            _, body, _ = self._records.read_record(self._chunks[chunk])
            if not isinstance(body, FactChunk) or body.codec != CODEC:
                raise DamagedError("the chunk has an encoding that this version doesn't support")
            chunk_facts = unpack_facts(body.blob)
            if len(chunk_facts.facts) != count:
                raise DamagedError("the number of facts in the chunk doesn't match its header")
            if self._lag_us:
                chunk_facts = replace(
                    chunk_facts, seen=[t + self._lag_us for t in chunk_facts.seen]
                )
        except DamagedError as error:
            self.error = f"facts {start + 1:,} to {end:,} cannot be read: {error}"
            t = self.times[chunk]
            placeholders = [Fact(OBSERVER, 0, 0, t, t, FactsLost(0), (), "inferred")] * count
            return ChunkFacts(placeholders, [t] * count)
        return replace(chunk_facts, facts=self._conversion.convert_facts(chunk_facts.facts))

    def read_snapshot(self, index: int) -> ClusterView:
        """Return the stored view with the given index. Raises DamagedError if it is unreadable."""
        _, body, _ = self._records.read_record(self._views[index])
        if not isinstance(body, PackedView) or body.codec != CODEC:
            raise DamagedError("the snapshot has an encoding that this version doesn't support")
        return self._conversion.convert_view(read_view(body.blob))

    def complete_snapshot(self, index: int, view: ClusterView) -> ClusterView:
        if not self._conversion.is_needed:
            return view
        return with_episodes(self, index, view, self._view_cache)
