"""Tests of the talk as it is printed without a terminal."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import masterless
from talk.cli import bundled_outline
from talk.deck.model import Say
from talk.stage.rehearsal_format import slide_names
from talk.transcript import load_bundled_results
from tests.talk.recorded_results import extract_results

pytestmark = pytest.mark.wording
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


def test_bundled_talk_has_its_outline_captions_and_results(capsys, monkeypatch) -> None:
    monkeypatch.setattr("talk.stage.performance.RunningTalk.__init__", pytest.fail)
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


def test_a_later_start_names_its_part(capsys) -> None:
    assert re.match(r"═+ Part 3: [^═]* ═+ Slide 11: ", printed_words(capsys, "--slide", "11"))


def test_own_deck_has_no_notes_and_no_results_of_the_bundled_talk(capsys, tmp_path: Path) -> None:
    (tmp_path / "deck.md").write_text(OWN_DECK)
    text = printed_words(capsys, str(tmp_path / "deck.md"))
    assert "1. n2 is killed." in text
    assert "(load test): · before: 1,200 ms · after: 0.5%" in text
    assert not re.search("private|a label|Recorded results", text)


@pytest.mark.slow
async def test_stored_results_are_those_of_the_recording() -> None:
    expected = await extract_results()
    assert load_bundled_results() == expected, "run: python -m tests.talk.recorded_results"
