"""Shrinks the bundled recording of the talk without changing its facts or marks.

Run `python -m tests.talk.compact_recording` after you record the talk again. A recorder stores a
snapshot every few seconds and compresses quickly. The stage seeks only to the start of a slide, so
it needs few of those snapshots.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec.structs import replace

from cluster.observe.recording.rec_format import (
    MAGIC,
    VIEW_FACTS,
    FactChunk,
    PackedView,
    RecordBody,
    RecordedMark,
    RecordingHeader,
)
from cluster.observe.recording.scan import RecordReader
from cluster.observe.recording.timeline import read_view
from cluster.observe.recording.writer import Writer
from cluster.observe.view.model import ClusterView
from masterless.cli.commands.talk_deck import BUNDLED_DECK
from talk.slideshow.backends.recorded import parse_slide_segments

BUNDLED_RECORDING = Path(BUNDLED_DECK).with_suffix(".rec")
FOLD_FACTS_MAX = 2 * VIEW_FACTS
"""Maximum number of recorded events to replay from a snapshot to reach the start of a slide."""


def compact(path: Path) -> None:
    """Rewrite a talk's recording at the highest compression level, and keep only the snapshots that
    are needed to seek to its slides.
    """
    header, *records = _read_records(path)
    assert isinstance(header, RecordingHeader)
    needed = _needed_snapshots(records)
    draft = path.with_suffix(".draft")
    with draft.open("wb") as file:
        writer = Writer(file, header)
        for record in records:
            if isinstance(record, RecordedMark):
                writer.write_record(record)
            elif isinstance(record, FactChunk) or (
                isinstance(record, PackedView) and record in needed
            ):
                writer.write_record(
                    replace(record, blob=zlib.compress(zlib.decompress(record.blob), 9))
                )
        writer.finish_file()
    draft.replace(path)


def _read_records(path: Path) -> Iterator[RecordBody | None]:
    with path.open("rb") as file:
        reader, offset, kind = RecordReader(file), len(MAGIC), ""
        while kind != "Z":
            kind, body, offset = reader.read_record(offset)
            yield body


def _needed_snapshots(records: Sequence[RecordBody | None]) -> list[PackedView]:
    """Return the snapshots to keep: the first one, the empty snapshot at the start of each cluster,
    and those that are needed to seek quickly to a slide.
    """
    snapshots = [record for record in records if isinstance(record, PackedView)]
    needed = [s for s in snapshots if s is snapshots[0] or read_view(s.blob) == ClusterView()]
    for visit in parse_slide_segments(
        record for record in records if isinstance(record, RecordedMark)
    ):
        if visit.seq - max(s.seq for s in needed if s.seq <= visit.seq) > FOLD_FACTS_MAX:
            needed.append([s for s in snapshots if s.seq <= visit.seq][-1])
    return needed


if __name__ == "__main__":
    compact(BUNDLED_RECORDING)
    print(f"{BUNDLED_RECORDING}: {BUNDLED_RECORDING.stat().st_size / 1e6:.1f} MB")
