"""Tests of recordings that are still being written."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.observe.recording.reader import NotARecordingError, Recording
from cluster.observe.recording.repair import repair_recording
from cluster.observe.recording.writer import Recorder
from tests.cluster.observe.recording.recorded_story import is_left_alone_by_repair
from tests.tui.story import story
from tui.app import STILL_RECORDING, replay_start_notice

FACTS = list(story())[:3_000]


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "x.rec"


def begun(path: Path) -> Recorder:
    """Return an open recorder that has written some events."""
    recorder = Recorder(path, "story", FACTS[0].at)
    recorder.record_facts(FACTS, FACTS[-1].at)
    return recorder


@pytest.mark.slow
def test_active_recording_is_readable_and_cannot_be_repaired(path: Path) -> None:
    with begun(path):
        before = path.read_bytes()
        with Recording(path) as timeline:
            assert timeline.count > 0, "what is there is shown"
            assert replay_start_notice(timeline) == STILL_RECORDING
            assert "--repair" not in replay_start_notice(timeline)
        with pytest.raises(NotARecordingError, match=path.name) as caught:
            repair_recording(path)
        assert caught.value.kind == "being-written"
        assert path.read_bytes() == before
        assert list(path.parent.iterdir()) == [path]
    with Recording(path) as timeline:
        assert (timeline.count, timeline.cut_off, timeline.being_written) == (
            len(FACTS),
            False,
            False,
        )
    assert is_left_alone_by_repair(path)


@pytest.mark.slow
def test_partial_record_in_an_active_recording_is_not_damage(path: Path) -> None:
    with begun(path):
        whole = path.read_bytes()
        path.write_bytes(whole[:-7])
        with Recording(path) as timeline:
            assert timeline.count > 0
            assert replay_start_notice(timeline) == STILL_RECORDING
        path.write_bytes(whole)
    path.write_bytes(path.read_bytes()[:-90])
    with Recording(path) as timeline:
        assert replay_start_notice(timeline) == timeline.error != "", (
            "nobody writes the rest of this one"
        )


@pytest.mark.slow
def test_truncated_recording_suggests_repair(path: Path) -> None:
    recorder = begun(path)
    recorder.close()
    with Recording(path) as timeline:
        assert "--repair" in replay_start_notice(timeline)
    assert not is_left_alone_by_repair(path)


def test_empty_active_recording_is_not_reported_as_damaged(path: Path) -> None:
    recorder = Recorder(path, "story", FACTS[0].at)
    with pytest.raises(NotARecordingError, match=path.name) as caught:
        Recording(path)
    assert caught.value.kind == "being-written"
    recorder.close()


@pytest.mark.slow
def test_recording_allows_concurrent_readers(path: Path) -> None:
    with begun(path):
        pass
    with Recording(path) as one, Recording(path) as other:
        assert (one.being_written, other.being_written) == (False, False)


@pytest.mark.slow
def test_recorder_detects_a_moved_replaced_or_removed_file(path: Path) -> None:
    recorder = begun(path)
    assert recorder.file_status == ""
    path.rename(path.with_name("y.rec"))
    assert recorder.file_status == "moved"
    path.write_bytes(b"another file")
    assert recorder.file_status == "moved"
    path.with_name("y.rec").unlink()
    assert recorder.file_status == "replaced"
    path.unlink()
    assert recorder.file_status == "removed"
    recorder.close()
    path.write_bytes(b"another file")
    assert recorder.file_status == "removed", "what comes after the end is somebody else's business"
