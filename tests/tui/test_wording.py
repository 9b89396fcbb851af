"""Pins the wording of the dashboard's notices and of errors about recordings."""

from __future__ import annotations

import gzip
from pathlib import Path

import pytest

from tui import actions, app, compare_player, dashboard, pointer, saving
from tui.recording import timeline
from tui.recording.reader import NotARecordingError, Recording
from tui.recording.rec_format import MAGIC
from tui.web import options

pytestmark = pytest.mark.wording

NOTICES = [
    (actions.BUSY, "one thing at a time: the last ones are not done yet"),
    (actions.CANCELLED, "nothing was done"),
    (actions.LOOKING, "looking only: faults are for clusters"),
    (actions.NOTHING_TO_UNDO, "nothing was cut from here"),
    (actions.NOT_OURS, "{} would be no process of ours"),
    (actions.ONLY_CUTS, "links are only cut from here"),
    (actions.PAST, "nothing was done: this picture is of the past, L returns"),
    (actions.STOPPING, "stopping the nodes"),
    (app.STILL_WRITTEN, "still being written"),
    (compare_player.NO_FAULTS_HERE, "this screen plays simulated clusters: 1 goes back"),
    (dashboard.NOTHING_TO_COPY, "nothing is chosen yet"),
    (options.ONLY_LOOKS, "this page only looks: the address with the token may do this"),
    (pointer.NO_WAY_BACK, "nothing was followed"),
    (saving.ALREADY_RECORDED, "this is a recording already"),
    (timeline.EARLIEST_FACT, "this is the earliest fact kept"),
    (timeline.EARLIEST_MOMENT, "this is the earliest moment kept"),
    (timeline.LATEST_FACT, "this is the latest fact"),
    (timeline.MARKED_LIVE, "marked: [ ] come back to it, R saves it"),
    (timeline.NO_EARLIER_MARK, "no earlier mark"),
    (timeline.NO_LATER_MARK_LIVE, "no later mark"),
]


def test_notices_start_with_these_words() -> None:
    assert [notice for notice, start in NOTICES if not notice.startswith(start)] == []


@pytest.mark.parametrize(
    ("content", "phrase"),
    [
        (b"hello", "is no recording: it does not begin like one"),
        (MAGIC, "nothing was recorded"),
        (gzip.compress(MAGIC, mtime=0), "packed with gzip, unpack it first"),
    ],
    ids=["other-format", "empty", "compressed"],
)
def test_errors_about_recordings_have_this_wording(
    tmp_path: Path, content: bytes, phrase: str
) -> None:
    (tmp_path / "x.rec").write_bytes(content)
    with pytest.raises(NotARecordingError, match=phrase):
        Recording(tmp_path / "x.rec")


def test_error_about_a_missing_directory_has_this_wording(tmp_path: Path) -> None:
    with pytest.raises(saving.SavingError, match="takes no file"):
        saving.fresh("a", "svg", tmp_path / "nowhere")
