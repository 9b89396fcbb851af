"""The timeline of a running cluster, which is kept in memory within fixed limits."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from typing import Final

from cluster.facts.envelope import Fact
from cluster.facts.pack import ChunkFacts, unpack_facts
from cluster.observe.recording.rec_format import (
    MARKS_KEPT,
    FactChunk,
    FactChunker,
    PackedView,
    RecordedMark,
    compress_view,
    encode_view,
    insert_mark,
)
from cluster.observe.recording.timeline import FactTimeline, read_view
from cluster.observe.view.model import ClusterView

BUFFER_US: Final = 15 * 60_000_000
"""Microseconds of history that a live dashboard keeps."""
BUFFER_FACTS_MAX: Final = 4_000_000
BUFFER_BYTES_MAX: Final = 192 * 1_048_576
"""Bytes of compressed facts and views. Only a flood of facts reaches this limit."""
BUFFER_VIEW_BYTES_MAX: Final = 24 * 1_048_576
"""Bytes of compressed views. Views only speed up seeking, so dropping one loses no history."""
VIEW_FACTS: Final = 3_000
"""Facts between two stored views, until the views reach `BUFFER_VIEW_BYTES_MAX`."""
WAIT_US: Final = 2_000_000
"""Longest time that a fact waits for its chunk to fill, in microseconds. The delay is harmless,
because pending facts are already readable.
"""


class LiveBuffer(FactTimeline):
    """The last 15 minutes of facts in memory, in the format of a recording.

    Rewinding, saving and replaying therefore share one code path. Facts and views are stored
    compressed. The buffer always starts with a view, so the oldest facts are dropped together with
    their view when the buffer exceeds its limit on time, facts or bytes.

    Views take several times as much memory as the facts between them, and their size depends on
    the state of the cluster. They have a separate limit, at which the buffer thins them out.
    """

    growing = True

    def __init__(
        self,
        retention_us: int = BUFFER_US,
        bytes_max: int = BUFFER_BYTES_MAX,
        initial_view: ClusterView | None = None,
        view_bytes_max: int = BUFFER_VIEW_BYTES_MAX,
    ) -> None:
        """Create an empty buffer. `initial_view` is the cluster's state before the first event."""
        super().__init__()
        self._initial_view = initial_view or ClusterView()
        self._history_us = retention_us
        self._bytes_max = bytes_max
        self._view_bytes_max = view_bytes_max
        self._chunks: list[FactChunk] = []
        self._views: list[PackedView] = []
        self._bytes = 0
        self.view_bytes = 0
        self._pending_view: ClusterView | None = None
        """The latest stored view, until it has been compressed."""
        self._encoded = b""
        self._chunker = FactChunker(self, WAIT_US, VIEW_FACTS)

    def add(self, facts: Sequence[Fact], view: ClusterView, received_at: int) -> None:
        """Append a batch of facts that arrived at time `received_at`. `view` is the state after the
        batch.
        """
        if not facts:
            return
        chunker = self._chunker
        if not self._views:
            first = min(facts[0].at, received_at)
            chunker.begin_stream(self._initial_view, first)
            self._initial_view = ClusterView()
            self.begin_us = self.end_us = first
        self._remove_open_chunk_from_index()
        chunker.add(facts, view, received_at)
        chunker.flush_if_due(received_at)
        if chunker.facts:
            self.starts.append(chunker.count - len(chunker.facts))
            self.times.append(chunker.times[0])
        self.count, self.end_us = chunker.count, chunker.seen
        self._evict_oldest()

    def iter_records(self) -> Iterator[FactChunk | PackedView | RecordedMark]:
        """Return a snapshot of the buffered views, chunks and marks, in the order of a `.rec` file."""
        self._remove_open_chunk_from_index()
        self._chunker.flush_chunk()
        self._finish_compression()
        pieces: list[tuple[int, int, FactChunk | PackedView | RecordedMark]] = []
        pieces += [(view.seq, 0, view) for view in self._views]
        pieces += [(chunk.seq0, 1, chunk) for chunk in self._chunks]
        pieces += [(max(mark.seq, self.first), 2, mark) for mark in self.marks]
        pieces.sort(key=lambda piece: piece[:2])
        return (piece for _, _, piece in pieces)

    # Compressing a view takes 6 ms and would delay the frame that stores it, so the following methods do
    # the work between frames.

    @property
    def has_uncompressed_snapshot(self) -> bool:
        """Whether a view is waiting to be compressed."""
        return self._pending_view is not None

    def compress_pending(self) -> None:
        """Do one step of the deferred work on the latest cluster snapshot. A step either serializes
        or compresses the snapshot, and takes 2 to 4 ms.
        """
        if self._pending_view is None:
            return
        if not self._encoded:
            self._encoded = encode_view(self._pending_view)
            return
        last = self._views[-1]
        self._views[-1] = compressed = compress_view(self._encoded, last.t, last.seq)
        self.view_bytes = len(compressed.blob)
        self._bytes += self.view_bytes
        self._pending_view, self._encoded = None, b""
        self._drop_excess_snapshots()

    def _drop_excess_snapshots(self) -> None:
        """Discard stored cluster snapshots until the rest fit the memory limit. The most closely
        spaced snapshots are discarded first.
        """
        views = self._views
        excess = sum(len(view.blob) for view in views) - self._view_bytes_max
        while excess > 0 and len(views) > 2:
            index = min(range(1, len(views) - 1), key=lambda i: views[i + 1].seq - views[i - 1].seq)
            freed = len(views.pop(index).blob)
            del self.kept[index]
            self._bytes -= freed
            excess -= freed

    def _finish_compression(self) -> None:
        while self.has_uncompressed_snapshot:
            self.compress_pending()

    # --- storing and reading chunks, views and marks -----------------------------------------------

    def chunk(self, chunk: FactChunk) -> None:
        self._chunks.append(chunk)
        self.starts.append(chunk.seq0)
        self.times.append(chunk.t0)
        self._bytes += len(chunk.blob)

    def keep(self, view: ClusterView, time_us: int, seq: int) -> None:
        """Store a view, and defer its compression until the dashboard is idle."""
        self._finish_compression()
        self._views.append(PackedView(time_us, seq, 1, b""))
        self.kept.append(seq)
        self._pending_view = view

    def mark(self, mark: RecordedMark) -> None:
        insert_mark(self.marks, mark)

    def read_chunk(self, chunk: int) -> ChunkFacts:
        return unpack_facts(self._chunks[chunk].blob)

    def read_snapshot(self, index: int) -> ClusterView:
        if self._pending_view is not None and index == len(self._views) - 1:
            return self._pending_view
        return read_view(self._views[index].blob)

    def _load_chunk(self, chunk_index: int) -> ChunkFacts:
        # The current chunk is still growing, so it is neither compressed nor cached.
        if chunk_index == len(self._chunks):
            return ChunkFacts(self._chunker.facts, self._chunker.times)
        return super()._load_chunk(chunk_index)

    def _remove_open_chunk_from_index(self) -> None:
        """Remove the unfinished chunk from the index. `add` indexes it again after it has grown."""
        del self.starts[len(self._chunks) :]
        del self.times[len(self._chunks) :]

    def _evict_oldest(self) -> None:
        """Drop the oldest facts, views and marks until the buffer is within its limits."""
        views = self._views
        while len(views) > 1 and (
            views[1].t <= self.end_us - self._history_us
            or self._bytes > self._bytes_max
            or self.count - views[1].seq > BUFFER_FACTS_MAX
        ):
            self._bytes -= len(views.pop(0).blob)
            del self.kept[0]
            self.first, self.begin_us = views[0].seq, views[0].t
            dropped = bisect_left(self._chunks, self.first, key=lambda chunk: chunk.seq0)
            self._bytes -= sum(len(chunk.blob) for chunk in self._chunks[:dropped])
            del self._chunks[:dropped], self.starts[:dropped], self.times[:dropped]
            for position in [position for position in self._view_cache if position < self.first]:
                del self._view_cache[position]
        while self.marks and (self.marks[0].t < self.begin_us or len(self.marks) > MARKS_KEPT):
            del self.marks[0]
