"""Writing of `.rec` files: records are appended one by one, followed by an index and a footer.

Each record is flushed to the kernel immediately. A crash of the recorder therefore loses only the
current chunk, which covers at most a quarter of a second. `cluster.observe.recording.reader` can read a file
that has no footer.

The writer locks the file, so that a reader can distinguish a recording in progress from a truncated
one. The lock belongs to the open file rather than its path, and is released when the process exits.

Memory use is bounded, because the writer discards its index entries whenever it writes an index
record.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, Final, Literal

from cluster import version
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.recording.rec_format import (
    INDEX_CHUNKS,
    MAGIC,
    VERSION,
    FactChunk,
    FactChunker,
    Origin,
    PackedView,
    RecordedMark,
    RecordingHeader,
    RecordingIndex,
    encode_footer,
    encode_record,
    pack_view,
)
from cluster.observe.view.model import ClusterView
from cluster.runtime.system import sync_to_disk

APP: Final = f"masterless {version.VERSION}"
CLOCK: Final = "node+collector"
"""Value of the header's `clock` field: every fact has a time from both its node and the collector.
"""
FLUSH_US: Final = 250_000
"""Longest time that a fact waits for its chunk to fill, in microseconds. A crash can lose this
much.
"""


class Writer:
    """A `ChunkStore` that writes one `.rec` file. Its methods raise OSError if a write fails."""

    def __init__(self, file: BinaryIO, header: RecordingHeader) -> None:
        self._file = file
        self._offset = 0
        self._entries: list[tuple[int, int, int, str]] = []
        self._chunk_count = 0
        self._last_index_offset = 0
        self.facts = 0
        self.view_bytes = 0
        self._write(MAGIC)
        self._write(encode_record(header))

    @property
    def bytes_written(self) -> int:
        return self._offset

    def chunk(self, chunk: FactChunk) -> None:
        self._write_indexed(chunk.t0, chunk.seq0, "E", encode_record(chunk))
        self.facts += chunk.count
        self._chunk_count += 1
        if self._chunk_count % INDEX_CHUNKS == 0:
            self._write_index()

    def keep(self, view: ClusterView, time_us: int, seq: int) -> None:
        self.write_packed_view(pack_view(view, time_us, seq))

    def write_packed_view(self, packed: PackedView) -> None:
        self.view_bytes = len(packed.blob)
        self._write_indexed(packed.t, packed.seq, "S", encode_record(packed))

    def mark(self, mark: RecordedMark) -> None:
        self._write_indexed(mark.t, mark.seq, "M", encode_record(mark))

    def write_record(self, record: FactChunk | PackedView | RecordedMark) -> None:
        match record:
            case FactChunk():
                self.chunk(record)
            case PackedView():
                self.write_packed_view(record)
            case RecordedMark():
                self.mark(record)

    def copy_raw_record(self, data: bytes) -> None:
        """Copy an encoded record of an unsupported type to the file unchanged."""
        self._write(data)

    def finish_file(self) -> None:
        """Complete the file by writing the last index and the footer, and sync it to disk."""
        self._write_index()
        self._write(encode_footer(self._last_index_offset))
        sync_to_disk(self._file.fileno())

    def _write_indexed(self, time_us: int, seq: int, kind: str, data: bytes) -> None:
        self._entries.append((time_us, seq, self._offset, kind))
        self._write(data)

    def _write_index(self) -> None:
        index = RecordingIndex(self._last_index_offset, self._entries)
        self._last_index_offset, self._entries = self._offset, []
        self._write(encode_record(index))

    def _write(self, data: bytes) -> None:
        self._file.write(data)
        self._file.flush()
        self._offset += len(data)


def create_locked_file(path: Path) -> BinaryIO:
    """Create a file that only its owner can access, and lock it until it is closed.

    Raises OSError if the file already exists or cannot be created.
    """
    file = os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb")
    with suppress(OSError):  # Some file systems don't support locks.
        fcntl.flock(file, fcntl.LOCK_EX)
    return file


def is_locked_by_writer(file: BinaryIO) -> bool:
    """Return whether a writer has locked this file. Return False if the file system has no locks."""
    try:
        fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    except OSError:
        return False
    fcntl.flock(file, fcntl.LOCK_UN)
    return False


FileStatus = Literal["", "moved", "removed", "replaced"]
"""Change to a file's path during a recording: none (the empty string), or the file was moved,
removed, or replaced by another file.
"""


def build_header(
    view: ClusterView, cluster_name: str, now: int, source: Origin = "live"
) -> RecordingHeader:
    """Build a recording's header from the replication settings in `view`."""
    node = next((node for node in view.nodes.values() if node.ring is not None), None)
    replicas = node.ring.replicas if node is not None and node.ring is not None else 0
    r, w = (node.read_quorum, node.write_quorum) if node is not None else (0, 0)
    return RecordingHeader(VERSION, now, cluster_name, replicas, r, w, CLOCK, APP, source)


class Recorder:
    """A context manager that records a stream of events to a file.

    The recorder writes the events in batches. It also applies them to a cluster view, so that it
    can store snapshots of that view.
    """

    def __init__(self, path: Path, cluster_name: str, now: int, source: Origin = "live") -> None:
        self.view = ClusterView()
        self.began = now
        self._name = cluster_name
        self._source: Origin = source
        self._path = path
        self._file = create_locked_file(path)
        self._fate_at_close: FileStatus = ""
        self._output: tuple[Writer, FactChunker] | None = None
        """The writer and the chunker. They are created with the first facts, which the header
        depends on.
        """
        self._pending_marks: list[RecordedMark] = []
        """Marks that were added before the header was written."""

    @property
    def fact_count(self) -> int:
        """Number of facts received so far."""
        return self._output[1].count if self._output else 0

    @property
    def facts_written(self) -> int:
        """Number of facts that have been written to the file."""
        return self._output[0].facts if self._output else 0

    @property
    def bytes_written(self) -> int:
        return self._output[0].bytes_written if self._output else 0

    @property
    def file_status(self) -> FileStatus:
        """What happened to the file while it was open: it was moved, removed or replaced. The value
        is empty if the file is still at its original path.
        """
        if self._file.closed:
            return self._fate_at_close
        open_stat = os.fstat(self._file.fileno())
        try:
            path_stat = self._path.stat()
        except OSError:
            return "moved" if open_stat.st_nlink else "removed"
        if os.path.samestat(open_stat, path_stat):
            return ""
        return "moved" if open_stat.st_nlink else "replaced"

    def record_facts(self, facts: Sequence[Fact], now: int) -> None:
        """Record newly received events. Call this with an empty sequence to flush buffered events
        that have waited long enough.
        """
        before = self.view
        if facts:
            self.view = fold(before, facts)
        if facts or self._output:
            _, chunker = self._output or self._start_file(before, min(facts[0].at, now))
            chunker.add(facts, self.view, now)
            chunker.flush_if_due(now)

    def switch_cluster(self, now: int, clock_offset_us: int = 0) -> None:
        """Continue the recording with a different cluster, starting from an empty view.

        `clock_offset_us` is added to the new cluster's clock, so that time in the file never runs backwards.
        """
        self.view = ClusterView()
        if self._output:
            self._output[1].switch_cluster(self.view, now, clock_offset_us)

    def add_mark(self, label: str, kind: str, now: int) -> None:
        """Add a user-defined mark at time `now`."""
        if self._output:
            writer, chunker = self._output
            writer.mark(RecordedMark(now + chunker.later, label, kind, chunker.count))
        else:
            self._pending_marks.append(RecordedMark(now, label, kind))

    def finish_file(self) -> None:
        writer, chunker = self._output or self._start_file(self.view, self.began)
        chunker.flush_chunk()
        writer.finish_file()

    def _start_file(self, view: ClusterView, time_us: int) -> tuple[Writer, FactChunker]:
        header = build_header(self.view, self._name, self.began, self._source)
        writer = Writer(self._file, header)
        chunker = FactChunker(writer, FLUSH_US)
        self._output = writer, chunker
        chunker.begin_stream(view, time_us)
        for mark in self._pending_marks:
            writer.mark(mark)
        self._pending_marks = []
        return self._output

    def __enter__(self) -> Recorder:
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        try:
            if not isinstance(error, OSError):
                self.finish_file()
        finally:
            self.close()

    def close(self) -> None:
        """Unlock and close the file, without writing a footer."""
        self._fate_at_close = self.file_status
        with suppress(OSError, ValueError):
            # Unlock explicitly, because a forked child process may still have the file open.
            fcntl.flock(self._file, fcntl.LOCK_UN)
        self._file.close()
