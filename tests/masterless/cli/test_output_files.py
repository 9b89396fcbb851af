"""An output replaces only an unchanged output of its kind, and an export is as private as its source."""

from __future__ import annotations

import shutil
import stat
from pathlib import Path

import pytest

from masterless import main

RECORDING = next((Path(__file__).parents[2] / "compat").glob("*/*.rec"))
SIM = "sim --check --seed 1 --for 1 --nodes 3"
COMMANDS = {
    "out.svg": "replay in.rec --export",
    "out.html": "replay in.rec --for 0.1 --export",
    "out.cast": "replay in.rec --export",
    "pair.svg": "pair wall-clock --export",
    "history.txt": f"{SIM} --history",
    "shiviz.txt": f"{SIM} --shiviz",
}


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shutil.copyfile(RECORDING, "in.rec")


def run(words: str) -> int:
    try:
        return main(words.split())
    except SystemExit as error:
        return error.code


def edits_of(file: Path) -> list[bytes]:
    """Return a file's content with an added line, and with a change in its last third."""
    content = file.read_bytes()
    place = len(content) * 2 // 3
    return [content + b"My notes\n", content[:place] + b"my notes" + content[place:]]


@pytest.mark.slow
@pytest.mark.parametrize("name", COMMANDS)
def test_output_replaces_its_own_kind_and_no_other_file(name, capsys):
    assert run(f"{COMMANDS[name]} {name}") == run(f"{COMMANDS[name]} {name}") == 0
    for content in (
        *edits_of(Path(name)),
        b"<!doctype html>\n<p>mine",
        b"<svg/>",
        RECORDING.read_bytes(),
    ):
        Path(name).write_bytes(content)
        assert run(f"{COMMANDS[name]} {name}") == 2
        assert Path(name).read_bytes() == content
    assert "Choose another name" in capsys.readouterr().err


@pytest.mark.slow
def test_directory_of_histories_keeps_another_file_with_the_same_name():
    assert run(f"{SIM} --elle elle") == run(f"{SIM} --elle elle") == 0
    file = next(Path("elle").iterdir())
    file.write_text("[1]")
    assert run(f"{SIM} --elle elle") != 0
    assert file.read_text() == "[1]"


@pytest.mark.parametrize("exists", [False, True])
def test_export_of_a_private_recording_is_private(exists):
    Path("in.rec").chmod(0o600)
    if exists:
        Path("out.svg").touch(0o644)
    assert run("replay in.rec --export out.svg") == 0
    assert stat.S_IMODE(Path("out.svg").stat().st_mode) == 0o600


@pytest.mark.parametrize(
    "command",
    [
        "talk deck.md --check --junit out.xml",
        "talk deck.md --export out.html",
        "talk deck.md --export out.livemd",
    ],
)
def test_output_of_a_talk_replaces_only_its_own_kind(command):
    Path("deck.md").write_text("# A slide\n")
    assert run(command) == run(command) == 0
    file = Path(command.split()[-1])
    for content in (*edits_of(file), b"# My notes\n"):
        file.write_bytes(content)
        assert run(command) == 2
        assert file.read_bytes() == content


@pytest.mark.slow
@pytest.mark.parametrize(
    "command", ["learn --export my.html", "demo --plain --for 1 --log my.html"]
)
def test_lessons_and_logs_keep_another_file(command):
    Path("my.html").write_text("<p>mine")
    assert run(command) == 2
    assert Path("my.html").read_text() == "<p>mine"


def test_presenter_view_takes_no_token_on_the_command_line(capsys):
    assert run("talk --notes http://127.0.0.1:1/notes?token=s3cret") == 2
    assert "s3cret" not in capsys.readouterr().err
