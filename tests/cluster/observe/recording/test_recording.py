"""Tests of recording files: round trips, seeking, truncation and corruption."""

from __future__ import annotations

import asyncio
import gzip
import os
import resource
import signal
import stat
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.recording.playback import PlaybackController
from cluster.observe.recording.reader import NotARecordingError, Recording
from cluster.observe.recording.rec_format import MAGIC
from cluster.observe.recording.repair import repair_recording
from cluster.observe.recording.writer import Recorder, build_header
from cluster.observe.view.model import ClusterView
from tests.cluster.observe.recording.recorded_story import STEP_US, is_left_alone_by_repair, told
from tests.tui.story import DEAD, END, KILLED, MARK_KINDS, QUIET, SECOND, START, story, view_at
from tui.dashboard.saving import SavingError, create_unique_file, save_recording_file, save_text

FACTS = list(story())


def recorded(
    path: Path, facts: list[Fact] = FACTS, *, ended: bool = True, behind_us: int = 0
) -> Path:
    """Write the events to a file. If `ended` is false, omit the footer, as a crash would.

    `behind_us` is how far the recorder's clock is behind the clocks of the nodes.
    """
    recorder = Recorder(path, "story", facts[0].at - behind_us)
    start = 0
    while start < len(facts):
        heard = facts[start].at + STEP_US
        end = start + 1
        while end < len(facts) and facts[end].at <= heard:
            end += 1
        recorder.record_facts(facts[start:end], heard - behind_us)
        start = end
    left = path.read_bytes()
    with recorder:
        pass
    if not ended:
        path.write_bytes(left)
    return path


@pytest.fixture
def timeline(file: Path) -> Iterator[Recording]:
    with Recording(file) as timeline:
        yield timeline


@pytest.fixture(scope="module")
def file(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return recorded(tmp_path_factory.mktemp("rec") / "story.rec")


@pytest.fixture(scope="module")
def torn(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return recorded(tmp_path_factory.mktemp("rec") / "torn.rec", ended=False)


def same_as_replay(timeline: Recording, t: int) -> None:
    place = timeline.seq_at_time(t)
    assert timeline.view(place) == fold(ClusterView(), FACTS[:place])
    if place:
        assert timeline.fact_and_time_us(place)[1] <= t
    if place < timeline.count:
        assert timeline.fact_and_time_us(place + 1)[1] > t


@pytest.mark.slow
def test_recording_contains_every_fact(file: Path, timeline: Recording) -> None:
    assert timeline.count == len(FACTS)
    assert [timeline.fact_and_time_us(seq)[0] for seq in range(1, timeline.count + 1)] == FACTS
    assert [mark.kind for mark in timeline.marks] == MARK_KINDS
    header = timeline.header
    assert (header.cluster, header.v, timeline.cut_off) == ("story", 1, False)
    known = build_header(view_at(QUIET), "story", QUIET)
    assert (known.n, known.source, known.created) == (3, "live", QUIET)
    assert timeline.begin_us == FACTS[0].at
    assert timeline.end_us == FACTS[-1].at


@pytest.mark.slow
def test_recording_is_readable_only_by_its_owner(file: Path) -> None:
    assert stat.S_IMODE(file.stat().st_mode) == 0o600


@pytest.mark.slow
@pytest.mark.long
@settings(max_examples=20, deadline=None, derandomize=True)
@given(t=st.integers(START - SECOND, END + SECOND))
def test_seek_equals_replay_from_the_start(file: Path, t: int) -> None:
    with Recording(file) as timeline:
        same_as_replay(timeline, t)


@pytest.mark.slow
@pytest.mark.long
@settings(max_examples=20, deadline=None, derandomize=True)
@given(data=st.data())
def test_truncated_file_is_readable_and_repairable(torn: Path, data: st.DataObject) -> None:
    whole = torn.read_bytes()
    size = data.draw(st.integers(20_000, len(whole)), label="bytes left")
    path = torn.with_name("cut.rec")
    path.write_bytes(whole[:size])
    t = data.draw(st.integers(START, END), label="t")
    with Recording(path) as timeline:
        assert timeline.cut_off
        assert [timeline.fact_and_time_us(n)[0] for n in range(1, timeline.count + 1)] == FACTS[
            : timeline.count
        ]
        same_as_replay(timeline, t)
        place, count = timeline.seq_at_time(t), timeline.count
        view = timeline.view(place)
    repair_recording(path)
    with Recording(path) as repaired:
        assert (repaired.cut_off, repaired.count, repaired.seq_at_time(t)) == (False, count, place)
        assert repaired.view(place) == view
    assert is_left_alone_by_repair(path)


@pytest.mark.slow
def test_crash_loses_about_a_quarter_second_at_most(torn: Path) -> None:
    with Recording(torn) as timeline:
        assert FACTS[timeline.count - 1].at >= FACTS[-1].at - 300_000


@pytest.mark.slow
@pytest.mark.long
@settings(max_examples=150, deadline=None, derandomize=True)
@given(seed=st.integers(0, 2**32))
def test_corrupt_file_opens_or_fails_with_a_one_line_error(file: Path, seed: int) -> None:
    """Bytes are changed, removed, duplicated or swapped at random offsets."""
    random = Random(seed)
    data = bytearray(file.read_bytes())
    for _ in range(random.randrange(1, 6)):
        at = random.randrange(len(data))
        match random.randrange(4):
            case 0:
                data[at] ^= 1 << random.randrange(8)
            case 1:
                del data[at:]
                data += b"\0"
            case 2:
                data[at:at] = data[max(0, at - 300) : at]
            case _:
                data[at : at + 64] = random.randbytes(64)
    path = file.with_name("damaged.rec")
    path.write_bytes(data)
    try:
        with Recording(path) as timeline:
            for t in (START, KILLED, DEAD, END):
                timeline.view_at(t)
            for _ in range(5):
                timeline.fact_and_time_us(random.randrange(timeline.first, timeline.count) + 1)
        assert repair_recording(path)
    except NotARecordingError as error:
        sentence = str(error)
        assert str(path) in sentence
        assert "\n" not in sentence


@pytest.mark.parametrize("what", [b"", b"hello", MAGIC, MAGIC + b"\0" * 40])
def test_file_that_is_not_a_recording_is_rejected(tmp_path: Path, what: bytes) -> None:
    path = tmp_path / "x.rec"
    path.write_bytes(what)
    with pytest.raises(NotARecordingError, match=path.name) as caught:
        Recording(path)
    assert caught.value.kind == ("empty" if what.startswith(MAGIC) else "other-format")


def test_gzipped_recording_is_rejected_as_compressed(tmp_path: Path) -> None:
    path = tmp_path / "x.rec.gz"
    path.write_bytes(gzip.compress(MAGIC))
    with pytest.raises(NotARecordingError, match="gzip") as caught:
        Recording(path)
    assert caught.value.kind == "compressed"


@pytest.mark.slow
def test_saved_live_buffer_has_the_same_views(tmp_path: Path) -> None:
    tape = told(story(), us=25 * SECOND)
    path = asyncio.run(save_recording_file(tape, tape.view(tape.count), "demo", "m", END, tmp_path))
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    with Recording(path) as timeline:
        assert (timeline.first, timeline.count) == (tape.first, tape.count)
        assert timeline.first > 0
        for t in range(tape.begin_us, END, 1_700_000):
            assert timeline.view_at(t) == tape.view_at(t)
        assert [mark.label for mark in timeline.marks] == [mark.label for mark in tape.marks]


def test_saving_never_overwrites_and_reports_a_missing_directory(
    tmp_path: Path,
) -> None:
    assert [create_unique_file("a", "svg", tmp_path).name for _ in range(3)] == [
        "a.svg",
        "a-2.svg",
        "a-3.svg",
    ]
    with pytest.raises(SavingError, match="nowhere"):
        create_unique_file("a", "svg", tmp_path / "nowhere")
    with pytest.raises(FileExistsError):
        Recorder(tmp_path / "a.svg", "x", 0)
    assert os.listdir(tmp_path)


@pytest.mark.slow
def test_failed_save_leaves_no_partial_file(tmp_path: Path) -> None:
    timeline = told(story(), us=25 * SECOND)
    limit = resource.getrlimit(resource.RLIMIT_FSIZE)
    before = signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (20_000, limit[1]))
    try:
        with pytest.raises(SavingError, match="File too large"):
            asyncio.run(
                save_recording_file(
                    timeline, timeline.view(timeline.count), "demo", "m", END, tmp_path
                )
            )
        with pytest.raises(SavingError, match="File too large"):
            save_text("m", "svg", "x" * 30_000, tmp_path)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limit)
        signal.signal(signal.SIGXFSZ, before)
    assert os.listdir(tmp_path) == []
    assert save_text("m", "svg", "x", tmp_path).read_text() == "x"
    assert os.listdir(tmp_path) == ["m.svg"]


@pytest.mark.slow
@pytest.mark.parametrize("ended", [True, False])
def test_timeline_matches_the_view_despite_recorder_clock_skew(tmp_path: Path, ended: bool) -> None:
    years = 3 * 365 * 86_400 * SECOND
    right = recorded(tmp_path / "right.rec", ended=ended)
    wrong = recorded(tmp_path / "wrong.rec", ended=ended, behind_us=years)
    with Recording(right) as timeline, Recording(wrong) as late:
        playback = PlaybackController(late)
        for t in range(late.begin_us, late.end_us, 7 * SECOND):
            playback.seek(t, late.end_us)
            _, shown = playback.displayed_view_and_time(ClusterView(), late.end_us)
            line = playback.status(late.end_us)
            assert line.begin <= shown <= line.end + SECOND
            assert abs(shown - t) < SECOND
        apart = [(a.t, b.t) for a, b in zip(timeline.marks, late.marks, strict=True)]
        assert all(abs(a - b) < SECOND for a, b in apart)
        assert abs(timeline.end_us - late.end_us) < SECOND


@pytest.mark.slow
def test_fast_clock_on_one_node_does_not_shift_the_timeline(tmp_path: Path) -> None:
    hour = 3_600 * SECOND
    ahead = [replace(f, at=f.at + hour) if f.node == "n2" else f for f in FACTS]
    path = tmp_path / "ahead.rec"
    with Recorder(path, "story", FACTS[0].at) as recorder:
        for start in range(0, len(FACTS), 100):
            heard = FACTS[start : start + 100][-1].at
            recorder.record_facts(ahead[start : start + 100], heard)
    with Recording(path) as timeline:
        assert abs(timeline.begin_us - FACTS[0].at) < SECOND
        assert abs(timeline.end_us - FACTS[-1].at) < SECOND
