"""Tests the exact text of the dashboard's notices and of errors about recordings."""

from __future__ import annotations

import gzip
from pathlib import Path

import pytest

from cluster.observe.recording.playback import (
    EARLIEST_FACT,
    EARLIEST_MOMENT,
    LATEST_FACT,
    MARKED_LIVE,
    NO_EARLIER_MARK,
    NO_LATER_MARK_LIVE,
)
from cluster.observe.recording.reader import NotARecordingError, Recording
from cluster.observe.recording.rec_format import MAGIC
from tui import app
from tui.dashboard import actions, compare_player, pointer, saving
from tui.dashboard.link_faults import NOTHING_TO_UNDO
from tui.dashboard.shortcuts import NOTHING_TO_COPY
from tui.web import options

NOTICES = [
    (actions.BUSY, "Earlier faults are still being injected."),
    (actions.CANCELLED, "Cancelled."),
    (actions.READ_ONLY_VIEW, "This view is read-only."),
    (NOTHING_TO_UNDO, "This dashboard has cut no links."),
    (actions.ONLY_CUTS, "Only links can be cut here."),
    (actions.SHOWING_PAST, "Nothing was done, because the display shows the past."),
    (actions.STOPPING, "Stopping the nodes"),
    (app.STILL_RECORDING, "This recording is still being written."),
    (compare_player.NO_FAULTS_HERE, "This tab runs simulations."),
    (NOTHING_TO_COPY, "Nothing is selected."),
    (options.TOKEN_REQUIRED_NOTICE, "This page is read-only."),
    (pointer.NO_WAY_BACK, "There is no link to return from."),
    (saving.ALREADY_RECORDED, "This is already a recording."),
    (EARLIEST_FACT, "This is the earliest fact"),
    (EARLIEST_MOMENT, "This is the start of the history."),
    (LATEST_FACT, "This is the latest fact"),
    (MARKED_LIVE, "Mark added."),
    (NO_EARLIER_MARK, "No earlier mark"),
    (NO_LATER_MARK_LIVE, "No later mark"),
]


def test_notices_start_with_these_words() -> None:
    assert [notice for notice, start in NOTICES if not notice.startswith(start)] == []


@pytest.mark.parametrize(
    ("content", "phrase"),
    [
        (b"hello", "is not a recording: it doesn't start with the .rec file signature"),
        (MAGIC, "nothing was recorded"),
        (gzip.compress(MAGIC, mtime=0), "compressed with gzip. Decompress it first."),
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
    with pytest.raises(saving.SavingError, match="Cannot create a file"):
        saving.create_unique_file("a", "svg", tmp_path / "nowhere")
