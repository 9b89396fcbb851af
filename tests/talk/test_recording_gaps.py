"""Tests that an edit of a deck doesn't silently cost its fallback recording."""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import Callable
from pathlib import Path

import pytest

import masterless
from masterless.cli.commands.talk_deck import BUNDLED_DECK
from masterless.cli.commands.talk_files import record_rehearsal
from talk.deck.model import line_text
from talk.deck.parser import open_deck
from talk.slideshow.app import SlideshowApp
from talk.slideshow.backends.recording_gaps import gap_notes, gap_notice, unrecorded_slides

pytestmark = pytest.mark.slow

DECK = """\
<!--
talk:
  duration: 5min
  fallback: deck-2.rec
-->
Welcome
===
<!--
talk:
  plan: 10s
-->
<!-- end_slide -->
An oven fails
===
<!--
talk:
  plan: 60s
-->
```cue
start nodes=2 answers=1 partitions=8
on key
kill n2
```
<!-- speaker_note: Watch. -->
"""


@pytest.fixture
def deck(tmp_path: Path) -> Path:
    path, recording = tmp_path / "deck.md", tmp_path / "deck-2.rec"
    path.write_text(DECK)
    assert masterless.main(["talk", str(path), "--check", "--rehearse", str(recording)]) == 0
    return path


def edit(deck: Path, old: str, new: str) -> None:
    deck.write_text(deck.read_text().replace(old, new))


def unrecorded_numbers(deck: Path) -> list[int]:
    return [slide.number for slide in unrecorded_slides(open_deck(str(deck)))]


@pytest.mark.parametrize(
    ("old", "new", "numbers"),
    [
        ("An oven", "One oven", [2]),
        ("kill n2", "kill n1", [2]),
        ("kill n2", "kill n2\nkill n2", [2]),
        ("kill n2", 'kill n2\naudit\nbeam heal\nsay "Gone."', []),
        ("kill n2", "kill n2\nbeam break n3", [2]),
        ("kill n2", "kill n2\nbeam final\nbeam kill n3", []),
        ("kill n2", "kill n2\nbeam final\nbeam pause n2", [2]),
        ("An oven", "<!-- skip_slide -->\nOne oven", []),
        ("Welcome", "Hello", []),
    ],
)
def test_only_an_edit_that_breaks_playback_is_reported(
    deck: Path, old: str, new: str, numbers: list[int]
) -> None:
    edit(deck, old, new)
    assert unrecorded_numbers(deck) == numbers


def test_unreadable_recording_lacks_every_demonstration(deck: Path) -> None:
    deck.with_name("deck-2.rec").write_text("no recording")
    assert unrecorded_numbers(deck) == [2]


def test_bundled_recording_has_every_demonstration() -> None:
    assert unrecorded_numbers(BUNDLED_DECK) == []


def test_lint_keeps_its_status_and_prints_a_command_that_restores_the_fallback(
    deck: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    edit(deck, "An oven", "One oven")
    assert masterless.main(["talk", str(deck), "--lint"]) == 0
    output = capsys.readouterr().out
    assert "One oven fails" in output
    _, *arguments = shlex.split(next(line for line in output.splitlines() if "--rehearse" in line))
    arguments.remove("--real")
    assert masterless.main(arguments) == 0
    edit(deck, "deck-2.rec", Path(arguments[-1]).name)
    assert gap_notes(open_deck(str(deck))) == []


def test_stage_reports_the_slide_at_the_start_and_after_a_reload_that_keeps_the_speaker(
    deck: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def until(condition: Callable[[], object]) -> None:
        async with asyncio.timeout(60):
            while not condition():  # noqa: ASYNC110
                await asyncio.sleep(0.02)

    async def present(app: SlideshowApp, **_options: object) -> int:
        talk = app.performance
        async with app.run_test(size=(80, 24)):
            await until(lambda: talk.renewed)
            assert gap_notice(talk.deck) in app.slide_scene().notice
            edit(deck, "Watch.", "Look.")
            await until(lambda: talk.deck.slides[1].notes == "Look.")
            assert talk.director.notice == gap_notice(talk.deck) != ""
            assert line_text(talk.deck.slides[0].blocks[0].lines[0]) == "Ada"
        return 0

    monkeypatch.setattr("tui.fullscreen.runner.run_full_screen", present)
    monkeypatch.setattr("tui.terminal.is_ansi_terminal", lambda *_stream: True)
    monkeypatch.setattr("tui.dashboard.heap.configure_gc", lambda: None)
    edit(deck, "An oven", "One oven")
    assert masterless.main(["talk", str(deck), "--simulated", "--slide=2", "--speaker=Ada"]) == 0
    assert "One oven fails" in capsys.readouterr().err


def test_new_beam_action_is_named_without_advice_to_rehearse(deck: Path) -> None:
    edit(deck, "kill n2", "kill n2\nbeam break n3")
    notes = "\n".join(gap_notes(open_deck(str(deck))))
    assert "beam break n3" in notes
    assert "--rehearse" not in notes


def test_interrupted_rehearsal_is_reported_as_incomplete(
    deck: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = deck.with_name("partial.rec")
    with (
        pytest.raises(KeyboardInterrupt),
        record_rehearsal(open_deck(str(deck)), path, "masterless", paced=False),
    ):
        raise KeyboardInterrupt
    assert str(path) in capsys.readouterr().err
