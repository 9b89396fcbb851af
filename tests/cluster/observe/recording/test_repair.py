"""Tests that repairing a damaged recording keeps every intact record, counts the lost events and
backs up the original file.
"""

from __future__ import annotations

import os
from pathlib import Path
from random import Random

import pytest

from cluster.facts.envelope import Fact
from cluster.facts.node import FactsLost
from cluster.observe.fold.fold import fold
from cluster.observe.recording.reader import NO_VIEW, NotARecordingError, Recording
from cluster.observe.recording.rec_format import HEAD, MAGIC, FactChunk, PackedView
from cluster.observe.recording.repair import repair_recording
from cluster.observe.recording.scan import WINDOW_BYTES, RecordReader, ScanResult, scan_records
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId
from tests.cluster.observe.recording.recorded_story import is_left_alone_by_repair
from tests.cluster.observe.recording.test_recording import recorded
from tests.tui.story import DEAD, END, MARK_KINDS, story

FACTS = list(story())


@pytest.fixture(scope="module")
def whole(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    return recorded(tmp_path_factory.mktemp("rec") / "story.rec").read_bytes()


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "x.rec"


def parts(whole: bytes, path: Path) -> list[tuple[str, int, int, int]]:
    """Return the type, offset, size and event count of each record of an undamaged file."""
    path.write_bytes(whole)
    with path.open("rb") as file:
        records = RecordReader(file)
        offset, found = len(MAGIC), list[tuple[str, int, int, int]]()
        while offset < records.size - len(MAGIC):
            kind, body, after = records.read_record(offset)
            count = body.count if isinstance(body, FactChunk) else 0
            found.append((kind, offset, after - offset, count))
            offset = after
    return found


def flipped(whole: bytes, *offsets: int) -> bytes:
    data = bytearray(whole)
    for offset in offsets:
        data[offset] ^= 0x10
    return bytes(data)


def told(path: Path) -> list[Fact]:
    """Return the events in a recording, without the placeholders for lost events."""
    with Recording(path) as timeline:
        facts = [
            timeline.fact_and_time_us(seq)[0]
            for seq in range(timeline.first + 1, timeline.count + 1)
        ]
    return [fact for fact in facts if not isinstance(fact.payload, FactsLost)]


@pytest.mark.slow
def test_damaged_chunk_loses_only_its_own_facts(whole: bytes, path: Path) -> None:
    chunks = [part for part in parts(whole, path) if part[0] == "E"]
    _, offset, size, count = chunks[len(chunks) // 2]
    before = sum(part[3] for part in chunks[: len(chunks) // 2])
    damaged = whole[:offset] + b"\0" * size + whole[offset + size :]
    path.write_bytes(damaged)
    left = FACTS[:before] + FACTS[before + count :]
    with Recording(path) as timeline:
        assert f" {size:,} " in timeline.error
        assert f" {count:,} " in timeline.error
        assert timeline.view(before) == fold(ClusterView(), FACTS[:before])
        assert timeline.view(before + 1).lost == count, "the gap is told where it is"
        assert not timeline.cut_off
    assert told(path) == left
    notice = repair_recording(path)
    assert f" {len(left):,} " in notice
    assert f" {count:,} " in notice
    assert path.with_name("x.rec.damaged").read_bytes() == damaged, "the original is not lost"
    assert told(path) == left
    assert is_left_alone_by_repair(path)


@pytest.mark.slow
def test_damaged_snapshot_loses_no_facts(whole: bytes, path: Path) -> None:
    view = [part for part in parts(whole, path) if part[0] == "S"][1]
    path.write_bytes(flipped(whole, view[1] + view[2] // 2))
    assert {f"{len(FACTS):,}", f"{view[2]:,}"} <= set(repair_recording(path).split())
    assert told(path) == FACTS
    with Recording(path) as timeline:
        assert timeline.view_at(DEAD) == fold(ClusterView(), FACTS[: timeline.seq_at_time(DEAD)])


@pytest.mark.slow
def test_duplicated_content_is_kept_once(whole: bytes, path: Path) -> None:
    path.write_bytes(whole + whole)
    assert repair_recording(path).split().count(f"{len(FACTS):,}") == 2, "kept and duplicated facts"
    assert told(path) == FACTS
    with Recording(path) as timeline:
        assert [mark.kind for mark in timeline.marks] == MARK_KINDS


@pytest.mark.slow
def test_second_repair_makes_a_second_backup(whole: bytes, path: Path) -> None:
    for name in ("x.rec.damaged", "x.rec.damaged-2"):
        path.write_bytes(whole + b"rubbish")
        assert name in repair_recording(path)
        assert path.with_name(name).read_bytes() == whole + b"rubbish"
    assert {each.name for each in path.parent.iterdir()} == {
        "x.rec", "x.rec.damaged", "x.rec.damaged-2"
    }  # fmt: skip


@pytest.mark.slow
def test_repair_through_a_symlink_fixes_the_target(whole: bytes, path: Path) -> None:
    path.write_bytes(damaged := flipped(whole, len(whole) // 2))
    path.chmod(0o644)
    link = path.with_name("latest.rec")
    link.symlink_to(path.name)
    assert str(path) in repair_recording(link)
    assert link.is_symlink()
    assert path.stat().st_mode & 0o777 == 0o644
    assert path.with_name("x.rec.damaged").read_bytes() == damaged
    with Recording(link) as timeline:
        assert not timeline.error


@pytest.mark.slow
def test_recording_starts_at_the_next_snapshot_if_the_first_is_damaged(
    whole: bytes, path: Path
) -> None:
    found = parts(whole, path)
    views = [part for part in found if part[0] == "S"]
    chunk = next(part for part in found if part[0] == "E")
    path.write_bytes(flipped(whole, views[0][1] + 20, chunk[1] + 20))
    with Recording(path) as timeline, path.open("rb") as file:
        _, body, _ = RecordReader(file).read_record(views[1][1])
        assert isinstance(body, PackedView)
        assert timeline.begin_us == body.t
        assert timeline.first > 0
        assert timeline.error
        assert not timeline.lacks_view
        assert timeline.view(timeline.first).nodes.keys() == fold(ClusterView(), FACTS).nodes.keys()
        assert timeline.view_at(END).nodes[NodeId("n4")].ring is not None


@pytest.mark.slow
def test_recording_without_a_snapshot_reports_one_error_line(whole: bytes, path: Path) -> None:
    found = parts(whole, path)
    path.write_bytes(flipped(whole, *(part[1] + 20 for part in found if part[0] == "S")))
    with Recording(path) as timeline:
        assert timeline.error.startswith(NO_VIEW)
        assert "\n" not in timeline.error


@pytest.mark.slow
def test_gigabytes_of_trailing_zeros_are_reported_without_reading_them(
    whole: bytes, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path.write_bytes(whole[:-100])
    with path.open("rb") as file:
        truncated = scan_records(RecordReader(file))
    os.truncate(path, 8 << 30)  # The file is sparse.
    read_bytes = RecordReader.read_bytes

    def read_near_the_start(records: RecordReader, offset: int, length: int) -> bytes:
        assert offset < 300 << 20
        return read_bytes(records, offset, length)

    monkeypatch.setattr(RecordReader, "read_bytes", read_near_the_start)
    with path.open("rb") as file:
        scan = scan_records(RecordReader(file))
    assert scan.entries == truncated.entries != []
    assert scan.tail_bytes > (8 << 30) - len(whole)


@pytest.mark.slow
def test_records_after_a_run_of_zeros_are_found(whole: bytes, path: Path) -> None:
    _, offset, _, _ = parts(whole, path)[3]
    path.write_bytes(whole[:offset] + bytes(3 * WINDOW_BYTES - 5) + whole[offset:])
    with path.open("rb") as file:
        scan = scan_records(RecordReader(file))
    assert (scan.facts, scan.lost_bytes) == (len(FACTS), 3 * WINDOW_BYTES - 5)


@pytest.mark.slow
def test_damaged_header_loses_no_facts(whole: bytes, path: Path) -> None:
    path.write_bytes(flipped(whole, len(MAGIC) + HEAD.size + 3))
    assert f" {len(FACTS):,} " in repair_recording(path)
    assert told(path) == FACTS


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(12))
def test_every_intact_chunk_survives_random_damage(whole: bytes, path: Path, seed: int) -> None:
    random = Random(seed)
    found = parts(whole, path)
    damaged = sorted(
        {random.randrange(len(MAGIC), len(whole)) for _ in range(random.randrange(1, 40))}
    )
    path.write_bytes(flipped(whole, *damaged))
    kept = sum(
        count
        for _, offset, size, count in found
        if not any(offset <= place < offset + size for place in damaged)
    )
    with path.open("rb") as file:
        assert scan_records(RecordReader(file)).facts == kept
    try:
        notice = repair_recording(path)
    except NotARecordingError:
        assert not kept
    else:
        assert f" {kept:,} " in notice
        with path.open("rb") as file:
            repaired = scan_records(RecordReader(file))
        assert (repaired.is_intact, repaired.ended) == (True, True)


@pytest.mark.slow
def test_reports_of_damage_have_this_wording(whole: bytes, path: Path) -> None:
    found = parts(whole, path)
    view, chunk = (next(part for part in found if part[0] == kind) for kind in "SE")
    path.write_bytes(flipped(whole, view[1] + 20, chunk[1] + 20))
    with Recording(path) as timeline:
        assert "no readable snapshot precedes them; this file is damaged: " in timeline.error
    path.write_bytes(whole + whole)
    assert repair_recording(path).startswith(f"repaired {path}: {len(FACTS):,} facts are intact; ")
    assert repair_recording(path) == f"{path} is intact: nothing to repair"
    assert ScanResult(
        [], [], damaged_ranges=1, lost_bytes=860, missing=15, duplicates=2
    ).damage_summary == (
        "860 bytes in one place are unreadable, 15 facts are missing, 2 facts were duplicated"
    )
