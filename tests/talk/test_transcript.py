"""Tests of the talk as it is printed without a terminal."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import masterless
from masterless.cli.commands.talk_deck import bundled_outline
from talk.deck.model import Say
from talk.slideshow.backends.rehearsal_format import slide_names
from talk.transcript import (
    TextPicture,
    load_bundled_pictures,
    load_bundled_results,
    transcript_lines,
)
from talk.written_steps import written_steps
from tests.talk.recorded_results import extract_from_recording
from tests.talk.small_decks import read

OWN_DECK = """\
Pick a node, and I kill it
===
```live
bars before=1200_ms after=0.5% source=load_test
```
```cue
start nodes=3
on enter
kill n2
say "n2 is killed."
```
```claim
a label: believing-dead n2 = all until end
```
<!-- speaker_note: a private note -->
<!-- end_slide -->
A private draft
===
<!-- skip_slide -->
"""


def printed_words(capsys: pytest.CaptureFixture[str], *arguments: str) -> str:
    assert masterless.main(["talk", *arguments]) == 0
    return " ".join(capsys.readouterr().out.split())


@pytest.mark.slow
def test_bundled_talk_has_its_outline_captions_and_results(capsys, monkeypatch) -> None:
    monkeypatch.setattr("talk.slideshow.performance.RunningTalk.__init__", pytest.fail)
    deck, results, text = bundled_outline().deck, load_bundled_results(), printed_words(capsys)
    assert re.findall(r"═ Part (\d): (.*?) ═", text) == list(
        zip("1234567", deck.parts, strict=True)
    )
    assert " ".join(f"{number}. {part}" for number, part in enumerate(deck.parts, 1)) in text
    sections = re.split(r"Slide (?=\d+(?::| \(question))", text)[1:]
    for slide, name, section in zip(deck.slides, slide_names(deck.slides), sections, strict=True):
        assert section.startswith(str(slide.number))
        assert all(step.text in section for step in slide.cue_steps(Say))
        assert not slide.notes or " ".join(slide.notes.split()) not in section
        for source, lines in results.pop(name, {}).items():
            assert f"Recorded results ({source}): · {' · '.join(lines)}" in section
    assert not results, "run: python -m tests.talk.recorded_results"
    assert "36% lost, 4% refused" in text
    assert "n5 is a replica" not in text


@pytest.mark.slow
def test_a_later_start_names_its_part(capsys) -> None:
    assert re.match(r"═+ Part 3: [^═]* ═+ Slide 11: ", printed_words(capsys, "--slide", "11"))


def test_own_deck_has_no_notes_and_no_results_of_the_bundled_talk(capsys, tmp_path: Path) -> None:
    (tmp_path / "deck.md").write_text(OWN_DECK)
    text = printed_words(capsys, str(tmp_path / "deck.md"))
    assert "1. n2 is killed." in text
    assert "(load test): · before: 1,200 ms · after: 0.5%" in text
    assert not re.search("private|a label|Recorded results", text)


@pytest.mark.slow
def test_each_stored_picture_ends_a_demonstration_and_is_printed(capsys, monkeypatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    deck, pictures, text = bundled_outline().deck, load_bundled_pictures(), printed_words(capsys)
    slides = dict(zip(slide_names(deck.slides), deck.slides, strict=True))
    assert len(pictures) > len(slides) // 2
    for name, by_step in pictures.items():
        final = {step.key_presses for step in written_steps(slides[name]) if step.final_diagram}
        assert set(by_step) <= final, "run: python -m tests.talk.recorded_results"
        assert all(" ".join(" ".join(each.lines).split()) in text for each in by_step.values())


@pytest.mark.parametrize(("width", "is_printed"), [(63, True), (62, False)])
def test_picture_is_omitted_if_its_lines_would_break(width: int, is_printed: bool) -> None:
    line, deck = "x" * 60, read(OWN_DECK)
    pictures = {deck.slides[0].title: {0: TextPicture("", (line,))}}
    assert (line in "".join(transcript_lines(deck, 0, width, {}, pictures))) == is_printed


@pytest.mark.slow
@pytest.mark.long
async def test_stored_results_are_those_of_the_recording() -> None:
    stored = (load_bundled_results(), load_bundled_pictures())
    assert stored == await extract_from_recording(), "run: python -m tests.talk.recorded_results"
