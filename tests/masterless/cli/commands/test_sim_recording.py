"""Tests of `sim --record`, which records a simulation with faults at given times."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

import masterless
from cluster.observe.recording.reader import Recording
from cluster.observe.recording.writer import Writer
from tests.support.message_data import extract_data

WORLD = ["sim", "--seed", "3", "--nodes", "3", "--rooms", "0", "--for", "9"]


@pytest.mark.slow
def test_faults_occur_on_schedule_and_recordings_are_reproducible(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    one, two = tmp_path / "one.rec", tmp_path / "the same again.rec"
    done = [
        "--inject",
        "7",
        "start",
        "n3",
        "--inject",
        "5.5s kill n3",
        "--inject",
        "6",
        "kill",
        "n3",
    ]
    assert masterless.main([*WORLD, *done, "--record", str(one)]) == 0
    said = capsys.readouterr()
    applied = [extract_data(line) for line in said.out.splitlines()[:2]]
    assert applied == [["5", "5", "n3"], ["7", "n3"]]
    assert extract_data(said.err) == ["6", "n3", "n3"]
    assert masterless.main([*WORLD, *done, "--record", str(two)]) == 0
    assert one.read_bytes() == two.read_bytes()
    with Recording(one) as recording:
        assert not recording.cut_off
        assert recording.end_us - recording.begin_us >= 8_900_000
        fault = next(mark for mark in recording.marks if mark.kind == "fault")
        assert (fault.t - recording.begin_us) / 1e6 == pytest.approx(5.5, abs=0.1)
    # The output ends with a command that exports a web page.
    last_line = capsys.readouterr().out.splitlines()[-1]
    assert shlex.quote(str(two)) in last_line
    assert f"--export {shlex.quote(str(two.with_suffix('.html')))}" in last_line


INVALID_ARGUMENTS = [
    (["--inject", "kill", "n3"], "must be a time in seconds"),
    (["--inject", "5", "kill", "n4"], "Unknown node 'n4'. The nodes are: n1, n2, n3"),
    (["--inject", "5", "ring"], "Unknown fault 'ring'"),
    (["--inject", "5", "split", "n1,n2,n3"], "nodes on both sides"),
    (["--inject", "9", "heal"], "the run ends after 9 s"),
    (["--check"], "cannot be used with --record"),
    (["--serve", "0"], "cannot be used with --serve"),
]


@pytest.mark.parametrize("words", [words for words, _ in INVALID_ARGUMENTS])
def test_invalid_arguments_produce_a_one_line_error_and_no_file(
    words: list[str], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "a.rec"
    assert masterless.main([*WORLD, "--record", str(file), *words]) == 2
    said = capsys.readouterr().err
    assert len(said.splitlines()) == 1
    assert not file.exists()


def test_existing_recording_is_not_overwritten(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "a.rec"
    file.write_text("older")
    assert masterless.main([*WORLD, "--record", str(file)]) == 2
    assert str(file) in capsys.readouterr().err
    assert file.read_text() == "older"


@pytest.fixture
def small_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the recording writer fail after 50 kB."""
    write = Writer._write

    def full(self: Writer, data: bytes) -> None:
        if self.bytes_written > 50_000:
            raise OSError(28, "No space left on device")
        write(self, data)

    monkeypatch.setattr(Writer, "_write", full)


@pytest.mark.slow
@pytest.mark.usefixtures("small_disk")
def test_full_disk_leaves_a_readable_partial_recording(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "a.rec"
    assert masterless.main([*WORLD, "--record", str(file)]) == 1
    assert "No space left on device" in capsys.readouterr().err
    with Recording(file) as recording:
        assert recording.count > 100


@pytest.mark.parametrize(("words", "text"), INVALID_ARGUMENTS)
def test_wording_of_invalid_arguments(
    words: list[str], text: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    masterless.main([*WORLD, "--record", str(tmp_path / "a.rec"), *words])
    assert text in capsys.readouterr().err


@pytest.mark.slow
def test_wording_of_progress_and_of_an_existing_file(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    command = [*WORLD[:-1], "2", "--record", str(tmp_path / "a.rec")]
    masterless.main([*command, "--inject", "0.5 kill n3", "--inject", "1 kill n3"])
    output = capsys.readouterr()
    assert output.out.startswith("0.5 s  killed n3\n")
    assert "To view the recording, run: " in output.out
    assert output.err == "1 s  kill n3: n3 is not running. Restart it first.\n"
    masterless.main(command)
    assert "already exists" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.usefixtures("small_disk")
def test_wording_of_a_full_disk(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    masterless.main([*WORLD, "--record", str(tmp_path / "a.rec")])
    error = capsys.readouterr().err
    assert "No space left on device. " in error
    assert "written so far are intact" in error
