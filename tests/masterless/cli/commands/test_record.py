"""Tests of the arguments and errors of the `record` and `replay` commands."""

from __future__ import annotations

import resource
import signal
from pathlib import Path

import pytest

import masterless
from cluster.observe.recording.reader import Recording
from tests.cluster.observe.recording.test_recording import recorded
from tests.tui.story import story


def said(capsys: pytest.CaptureFixture[str], *words: str) -> tuple[int, str]:
    try:
        code = masterless.main(list(words))
    except SystemExit as end:
        code = int(end.code or 0)
    out = capsys.readouterr()
    return code, out.out + out.err


def wrong_calls(tmp_path: Path) -> list[tuple[tuple[str, ...], int, str]]:
    """Return invalid command lines, each with its exit status and a part of its message."""
    there = tmp_path / "there.rec"
    there.write_bytes(b"x")
    return [
        (("record",), 2, "record requires an ADDRESS and an output FILE.rec"),
        (("record", "127.0.0.1:1", str(there)), 2, "already exists"),
        (("record", "127.0.0.1:1", str(tmp_path / "new.rec")), 3, "cannot connect to"),
        (("record", "127.0.0.1:1", "--repair", str(there)), 2, "cannot be used with an address"),
        (("record", "--repair", str(there)), 1, "is not a recording"),
        (("record", "--repair", str(tmp_path / "none")), 1, "No such file"),
        (("replay", str(there)), 1, "is not a recording"),
        (("replay", str(tmp_path / "none")), 1, "No such file"),
        (("replay", str(tmp_path)), 1, "Is a directory"),
        (("demo", "--host", "0.0.0.0"), 2, "--host requires --serve PORT"),
    ]


@pytest.mark.slow
def test_wrong_calls_exit_with_their_status_and_one_line(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    for words, code, _ in wrong_calls(tmp_path):
        ended, text = said(capsys, *words)
        assert (ended, text.count("\n")) == (code, 1), (words, text)


@pytest.mark.slow
def test_wrong_calls_have_this_wording(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    for words, _, phrase in wrong_calls(tmp_path):
        assert phrase in said(capsys, *words)[1]
    path = recorded(tmp_path / "a.rec", list(story()[:300]))
    assert "requires a terminal. Use --serve PORT" in said(capsys, "replay", str(path))[1]


def test_options_are_accepted_between_the_address_and_the_file(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    there = tmp_path / "there.rec"
    there.write_bytes(b"x")
    code, text = said(capsys, "record", "127.0.0.1:1", "--for", "3", str(there))
    assert (code, str(there) in text) == (2, True), text


@pytest.mark.slow
def test_repair_option_fixes_a_truncated_file(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = recorded(tmp_path / "a.rec", list(story()[:3_000]), ended=False)
    assert said(capsys, "record", "--repair", str(path))[0] == 0
    with Recording(path) as timeline:
        assert not timeline.cut_off
    repaired = path.stat()
    assert said(capsys, "record", "--repair", str(path))[0] == 0
    assert path.stat().st_ino == repaired.st_ino, "an intact file is not rewritten"


@pytest.mark.slow
def test_replay_without_a_terminal_is_rejected(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = recorded(tmp_path / "a.rec", list(story()[:3_000]))
    code, text = said(capsys, "replay", str(path))
    assert (code, text.count("\n")) == (2, 1)
    assert "--serve PORT" in text


@pytest.mark.slow
def test_repair_on_a_full_disk_keeps_the_file_and_reports_its_path(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = recorded(tmp_path / "a.rec", list(story()[:3_000]), ended=False)
    before = path.read_bytes()
    limit = resource.getrlimit(resource.RLIMIT_FSIZE)
    handler = signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (len(before) // 2, limit[1]))
    try:
        code, text = said(capsys, "record", "--repair", str(path))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limit)
        signal.signal(signal.SIGXFSZ, handler)
    assert code == 1
    assert "ulimit -f" in text
    assert str(path) in text
    assert "File too large" in text
    assert f" {tmp_path}. " in text
    assert path.read_bytes() == before
    assert list(tmp_path.iterdir()) == [path]
