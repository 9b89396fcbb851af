"""Seeking in a stream of facts. This module does no I/O.

A position (`seq`) is the number of facts received so far. Many facts can have the same time, so
stepping moves by position. The position for a time t follows the last fact at or before t.

The view at a position is computed by folding facts onto the nearest earlier stored view.
Intermediate views are cached, so that playing forward or stepping back folds at most one chunk.
`LiveBuffer` keeps chunks and views in memory, and `cluster.observe.recording.reader.Recording` reads them from
a file.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import OrderedDict
from functools import cache
from typing import Final

import msgspec

from cluster.facts.envelope import Fact
from cluster.facts.pack import ChunkFacts, DamagedError, decompress_bounded
from cluster.observe.fold.fold import fold
from cluster.observe.recording.rec_format import RecordedMark
from cluster.observe.view.model import ClusterView
from cluster.util.undecodable import UNDECODABLE

CHUNK_CACHE_SIZE: Final = 12
"""Number of decompressed chunks to cache. Each takes about 0.5 MB."""
VIEW_CACHE_SIZE: Final = 24
"""Number of computed views to cache. Each takes about 0.5 MB if the views share no data."""
FOLDED_AT_ONCE: Final = 1_024
"""Approximate number of facts to fold per batch when seeking. Each batch produces an intermediate
view, which costs about 0.3 ms.
"""
VIEW_BYTES_MAX: Final = 256 * 1_048_576
OPENING_FACTS_MAX: Final = 20_000
"""Maximum number of facts to search for the first drawable view, which takes about a second. A
stream without stored views might never become drawable.
"""
SeqAndView = tuple[int, ClusterView]


@cache
def _view_decoder() -> msgspec.msgpack.Decoder[ClusterView]:
    """Return the decoder for views. It is created on first use, because that takes 8 ms."""
    return msgspec.msgpack.Decoder(ClusterView)


def read_view(blob: bytes) -> ClusterView:
    """Decompress and decode a stored view. Raises DamagedError for any invalid input."""
    try:
        return _view_decoder().decode(decompress_bounded(blob, VIEW_BYTES_MAX))
    except (ValueError, *UNDECODABLE) as error:
        raise DamagedError(f"cannot decode a snapshot ({error})") from None


def has_state_to_draw(view: ClusterView) -> bool:
    """Return whether any node has reported enough state to draw a screen."""
    return any(node.ring is not None or node.ringless for node in view.nodes.values())


class FactTimeline:
    """Base class for a seekable stream of facts. Subclasses supply the chunks and the stored views."""

    growing = False
    """Whether more facts can still be appended."""

    def __init__(self) -> None:
        self.first = 0
        """The earliest position that can be shown."""
        self.count = 0
        """The last position, which equals the total number of facts."""
        self.begin_us = 0
        self.end_us = 0
        """Time of the last fact, in microseconds since 1970."""
        self.marks: list[RecordedMark] = []
        """Marks on the timeline, sorted by time."""
        self.starts: list[int] = []
        """Position at which each chunk starts."""
        self.times: list[int] = []
        """Time of the first fact of each chunk."""
        self.kept: list[int] = []
        """Positions of the stored views."""
        self.error = ""
        """Description of any data that could not be read, or an empty string."""
        self._chunk_cache: OrderedDict[int, ChunkFacts] = OrderedDict()
        self._view_cache: OrderedDict[int, ClusterView] = OrderedDict()
        self._first_drawable = (-1, -1)
        """Cached first drawable position, and the value of `first` for which it was computed."""

    # --- storage methods that subclasses implement -------------------------------------------------

    def read_chunk(self, chunk: int) -> ChunkFacts:
        """Return the facts of the chunk with the given index. Raises DamagedError if it is
        unreadable.
        """
        raise NotImplementedError

    def read_snapshot(self, index: int) -> ClusterView:
        """Return the stored view with the given index. Raises DamagedError if it is unreadable."""
        raise NotImplementedError

    def complete_snapshot(self, index: int, view: ClusterView) -> ClusterView:  # noqa: ARG002
        """Return the stored view with the given index, with any parts that its storage lacks."""
        return view

    # --- looking up positions, facts and views -----------------------------------------------------

    def seq_at_time(self, time_us: int) -> int:
        """Return the position after the last fact at or before time `time_us`."""
        chunk = bisect_right(self.times, time_us) - 1
        if chunk < 0:
            return self.first
        chunk_facts = self._load_chunk(chunk)
        position = self.starts[chunk] + bisect_right(chunk_facts.seen, time_us)
        return min(max(position, self.first), self.count)

    def fact_and_time_us(self, seq: int) -> tuple[Fact, int]:
        """Return fact number `seq`, counted from 1, and its timestamp. Requires `first < seq <=
        count`.
        """
        chunk = bisect_right(self.starts, seq - 1) - 1
        chunk_facts = self._load_chunk(chunk)
        index = seq - 1 - self.starts[chunk]
        return chunk_facts.facts[index], chunk_facts.seen[index]

    def facts_between(self, after_seq: int, until_seq: int) -> list[Fact]:
        """Return the facts between two positions."""
        facts: list[Fact] = []
        after_seq, until_seq = max(after_seq, self.first), min(until_seq, self.count)
        while after_seq < until_seq:
            chunk = bisect_right(self.starts, after_seq) - 1
            start = self.starts[chunk]
            part = self._load_chunk(chunk).facts[after_seq - start : until_seq - start]
            facts += part
            after_seq += len(part)
        return facts

    def view(self, seq: int) -> ClusterView:
        """Return the cluster view at position `seq`, which is clamped to the timeline."""
        seq = min(max(seq, self.first), self.count)
        position, view = self._latest_snapshot_up_to(seq)
        last = bisect_right(self.starts, seq - 1) - 1
        chunk = bisect_right(self.starts, position) - 1
        pending: list[Fact] = []
        while position + len(pending) < seq and chunk < len(self.starts):
            chunk_facts = self._load_chunk(chunk)
            start = self.starts[chunk]
            pending += chunk_facts.facts[max(0, position + len(pending) - start) : seq - start]
            chunk += 1
            # Fold the last chunk separately, so that stepping back can reuse the view at its start.
            if pending and (len(pending) >= FOLDED_AT_ONCE or chunk >= last):
                position, view = position + len(pending), fold(view, pending)
                pending = []
                self._cache_view(position, view)
        return view

    def first_drawable_seq(self) -> int:
        """Return the first timeline position that has something to display. At that position, a
        node has reported enough state to draw a screen. If no such position is near the start,
        return `first`.
        """
        if self._first_drawable[1] != self.first:
            self._first_drawable = self._find_first_drawable_seq(), self.first
        return self._first_drawable[0]

    def _find_first_drawable_seq(self) -> int:
        position, view = self.first, self.view(self.first)
        end = min(self.count, self.first + OPENING_FACTS_MAX)
        while not has_state_to_draw(view):
            if position >= end:
                return self.first
            after = min(bisect_right(self.starts, position), len(self.starts) - 1)
            upto = self.starts[after] if self.starts[after] > position else end
            facts = self.facts_between(position, upto)
            if not has_state_to_draw(fold(view, facts)):
                position, view = upto, fold(view, facts)
                continue
            for fact in facts:
                position, view = position + 1, fold(view, [fact])
                if has_state_to_draw(view):
                    break
        return position

    def view_at(self, time_us: int) -> ClusterView:
        return self.view(self.seq_at_time(time_us))

    def view_until(self, seq: int, time_us: int) -> ClusterView:
        """Return the view at position `seq` with only the facts from before `time_us`."""
        first = min(seq, self.seq_at_time(time_us - 1))
        later = (self.fact_and_time_us(each + 1)[0] for each in range(first, min(seq, self.count)))
        return fold(self.view(first), [fact for fact in later if fact.at < time_us])

    def _latest_snapshot_up_to(self, seq: int) -> SeqAndView:
        """Find the latest cluster snapshot at or before position `seq`, in the cache or in storage.
        Return the snapshot's position and the snapshot.
        """
        cached_position = max(
            (position for position in self._view_cache if position <= seq), default=-1
        )
        number = bisect_right(self.kept, seq) - 1
        while number >= 0 and self.kept[number] > cached_position:
            try:
                view = self.read_snapshot(number)
            except DamagedError as error:
                self.error = str(error)
                number -= 1
                continue
            view = self.complete_snapshot(number, view)
            self._cache_view(self.kept[number], view)
            return self.kept[number], view
        if cached_position >= 0:
            self._view_cache.move_to_end(cached_position)
            return cached_position, self._view_cache[cached_position]
        return self.first, ClusterView()

    def _cache_view(self, position: int, view: ClusterView) -> None:
        self._view_cache[position] = view
        self._view_cache.move_to_end(position)
        while len(self._view_cache) > VIEW_CACHE_SIZE:
            self._view_cache.popitem(last=False)

    def _load_chunk(self, chunk_index: int) -> ChunkFacts:
        start = self.starts[chunk_index]
        chunk_facts = self._chunk_cache.get(start)
        if chunk_facts is None:
            chunk_facts = self._chunk_cache[start] = self.read_chunk(chunk_index)
            while len(self._chunk_cache) > CHUNK_CACHE_SIZE:
                self._chunk_cache.popitem(last=False)
        else:
            self._chunk_cache.move_to_end(start)
        return chunk_facts
