"""Tests of the output and exit statuses of the `talk` command."""

from __future__ import annotations

import json
import os
import re
from pathlib import Path

import pytest

import masterless
from cluster.observe.recording.writer import Recorder
from talk.deck.vocabulary import VERBS

ALL_HELD = r"(?m)^1 \w+ 1 "
"""Pattern of the summary line of `talk --check` when the slide deck's only assertion passes."""
POOR = "One\n===\n\nsome words\n"


def test_words_option_lists_the_deck_commands(capsys: pytest.CaptureFixture[str]) -> None:
    assert masterless.main(["talk", "--keywords"]) == 0
    output = capsys.readouterr().out
    assert all(name in output for name in VERBS)


def test_lint_distinguishes_clean_flawed_and_invalid_decks(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    deck = tmp_path / "deck.md"
    deck.write_text(POOR)
    assert masterless.main(["talk", str(deck), "--lint"]) == 1
    assert f"{deck}:1: " in capsys.readouterr().out
    deck.write_text(
        "<!--\ntalk:\n  duration: 5min\n-->\n" + POOR + "<!--\ntalk:\n  plan: 9s\n-->\n"
    )
    assert masterless.main(["talk", str(deck), "--lint"]) == 0
    assert f"{deck}:1: " not in capsys.readouterr().out
    deck.write_text("x\n\n```cue\nkil n4\n```\n")
    assert masterless.main(["talk", str(deck), "--lint"]) == 3
    error = capsys.readouterr().err
    assert f"{deck}:4: " in error


TALK = """\
A death
===

```live
nodes
```
```cue
start nodes=2 answers=20
on enter as die
kill n2
wait believing-dead n2 = all within 20s
```
```claim
it is seen: believing-dead n2 = all within 20s of die
```
"""


def test_json_is_a_flag_and_leaves_the_next_file_unchanged(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    deck, report = tmp_path / "deck.md", tmp_path / "report.json"
    deck.write_text("# My talk\n")
    assert masterless.main(["talk", "--check", "--slide", "1", "--json", str(deck)]) == 0
    assert deck.read_text() == "# My talk\n"
    report.write_text(capsys.readouterr().out)
    assert json.loads(report.read_text())["path"] == str(deck)
    assert masterless.main(["talk", "--check", "--json", str(report)]) == 2


@pytest.mark.slow
def test_deck_is_checked_recorded_exported_and_replayed(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    deck, rec = tmp_path / "deck.md", tmp_path / "x.rec"
    deck.write_text(TALK)
    files = {name: tmp_path / f"x.{name}" for name in ("html", "xml")}
    asked = ["--rehearse", str(rec), "--export", str(files["html"])]
    asked += ["--junit", str(files["xml"]), "--json"]
    assert masterless.main(["talk", str(deck), "--check", *asked]) == 0
    output = capsys.readouterr()
    assert json.loads(output.out)["held"] == 1
    assert f"{rec}: " in output.err
    assert all(path.stat().st_size > 200 for path in files.values())
    assert masterless.main(["talk", str(deck), "--check", "--from", str(rec)]) == 0
    assert re.search(ALL_HELD, capsys.readouterr().out)
    assert masterless.main(["talk", str(deck), "--check", "--rehearse", str(rec)]) == 4
    assert str(rec) in capsys.readouterr().err
    assert masterless.main(["talk", str(deck), "--check", "--from", str(deck)]) == 4
    assert str(deck) in capsys.readouterr().err
    whole = rec.read_bytes()
    rec.write_bytes(whole[:-100])
    masterless.main(["talk", str(deck), "--check", "--from", str(rec)])
    output = capsys.readouterr().err
    assert f"{rec}: " in output
    assert "--rehearse FILE.rec" in output
    rec.write_bytes(whole)
    deck.write_text(f"<!--\ntalk:\n  fallback: {rec.name}\n-->\n{TALK}")
    assert masterless.main(["talk", str(deck), "--check", "--recorded"]) == 0
    assert re.search(ALL_HELD, capsys.readouterr().out)
    deck.write_text(TALK.replace("A death", "Another talk"))
    assert masterless.main(["talk", str(deck), "--check", "--recorded"]) == 2
    assert "--recorded: " in capsys.readouterr().err
    assert masterless.main(["talk", str(deck), "--check", "--from", str(rec)]) == 4
    assert str(rec) in capsys.readouterr().err


def test_slides_are_printed_as_text_without_a_terminal(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    deck = tmp_path / "deck.md"
    deck.write_text(f"Before\n===\n\n```elixir\n:ok\n```\n<!-- end_slide -->\n{TALK}")
    assert masterless.main(["talk", str(deck)]) == 0
    output = capsys.readouterr().out
    title, _, code, next_title, *_ = (line.strip() for line in output.splitlines() if line)
    assert title.endswith("1: Before")
    assert code == ":ok"
    assert next_title.endswith("2: A death")
    assert "· it is seen" in output
    assert "--export FILE.html" in output
    assert masterless.main(["talk", str(deck), "--slide", "2"]) == 0
    assert "Before" not in capsys.readouterr().out


def test_misspelled_claim_block_fails_the_check(tmp_path: Path) -> None:
    deck = tmp_path / "deck.md"
    deck.write_text("# One\n\n```claims\nalive = 99\n```\n")
    assert masterless.main(["talk", str(deck), "--check"]) == 3


@pytest.mark.slow
def test_incomplete_recording_fails_the_check(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(Recorder, "add_mark", refuse)
    deck, rec = tmp_path / "deck.md", tmp_path / "x.rec"
    deck.write_text(TALK)
    assert masterless.main(["talk", str(deck), "--check", "--rehearse", str(rec)]) == 4
    output = capsys.readouterr()
    assert re.search(ALL_HELD, output.out)
    assert "No space left on device" in output.err


def refused(capsys: pytest.CaptureFixture[str], *words: str) -> tuple[int, str]:
    """Return the exit status and the message of a command that is rejected before it runs."""
    code = masterless.main(["talk", *words])
    output = capsys.readouterr()
    assert output.out == "", "the talk must not start"
    return code, output.err.strip()


def unwritable_outputs(tmp_path: Path) -> tuple[tuple[tuple[str, ...], str], ...]:
    """Create a slide deck, and return test cases. Each case has command-line options that name an
    unwritable output file, and a substring of the expected error message.
    """
    deck, there = tmp_path / "deck.md", tmp_path / "there.rec"
    deck.write_text(TALK)
    there.write_bytes(b"kept")
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    missing, fine = str(tmp_path / "none" / "x"), str(tmp_path / "fine")
    return (
        (("--junit", missing), "No such file or directory; choose another path"),
        (("--junit", str(tmp_path)), "Is a directory; choose another path"),
        (("--export", missing), "cannot write"),
        (("--export", f"{fine}.pdf"), "choose Print > Save as PDF"),
        (("--export", f"{fine}.docx"), "writes only .html and .livemd"),
        (("--rehearse", missing), "cannot write"),
        (("--rehearse", str(there)), "already exists; choose another name"),
        (("--junit", str(pipe)), "is a pipe or a socket; specify a regular file"),
        (("--export", str(deck)), "would overwrite the deck file"),
        (("--junit", fine, "--export", fine), "would overwrite the output of --junit"),
        (("--from", str(there), "--junit", str(there)), "would overwrite the recording"),
    )


@pytest.mark.slow
def test_unwritable_output_files_are_rejected_at_startup(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    deck = tmp_path / "deck.md"
    for words, _ in unwritable_outputs(tmp_path):
        code, output = refused(capsys, str(deck), "--check", *words)
        assert code in (2, 4)
        assert "\n" not in output
    assert (tmp_path / "there.rec").read_bytes() == b"kept"
    assert deck.read_text() == TALK
    assert not (tmp_path / "fine").exists(), "the write check leaves no file"


@pytest.mark.slow
def test_errors_about_output_files_have_this_wording(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    for words, phrase in unwritable_outputs(tmp_path):
        assert phrase in refused(capsys, str(tmp_path / "deck.md"), "--check", *words)[1]


@pytest.mark.slow
def test_option_without_effect_names_the_option_that_it_requires(
    capsys: pytest.CaptureFixture[str],
) -> None:
    for words, sentence in (
        (("--notes", "99999"), "invalid --notes port 99999: must be between 0 and 65535"),
        (("--notes", "9" * 5_000), "must be between 0 and 65535"),
        (("--notes-host", "0.0.0.0"), "requires --notes PORT"),
        (
            ("--notes", "-", "--notes-host", "0.0.0.0"),
            "requires --notes PORT",
        ),
        (("--with-notes", "--check"), "requires --export FILE.html"),
        (("--serve-host", "0.0.0.0"), "requires --serve PORT"),
        (("--serve", "0", "--check"), "--serve cannot be used with --check"),
        (("--serve", "0"), "presenting requires a terminal"),
    ):
        code, output = refused(capsys, *words)
        assert code == 2
        assert sentence in output
