"""Tests that the deck linter warns about flawed slides, with line numbers, and accepts good ones."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from masterless.cli.commands.talk_files import lint_deck_file
from talk.deck.lint import (
    LintWarning,
    lint,
    missing_separator_note,
    presenterm_warnings,
    speaking_time_summary,
    strip_stage_directions,
)
from tests.talk.deck.writing import CUE, fenced, read

HEAD = """\
---
title: x
---
<!--
talk:
  duration: 3min
  intro: 20s
  fallback: x.rec
-->
"""
OF_SLIDE = """\
<!--
talk:
  plan: 60s
-->
<!-- speaker_note: say so -->
"""
GOOD = (
    "Who is alive?\n===\n\nAsk, and ask others to ask.\n\n"
    + fenced("live", "matrix")
    + fenced("cue", CUE)
    + fenced("claim", "it is noticed: suspecting n4 >= 1 within 3s of die")
)


def complaints(body: str, head: str = HEAD, of_slide: str = OF_SLIDE) -> list[LintWarning]:
    return lint(read(head + of_slide + body))


def kinds(body: str, head: str = HEAD, of_slide: str = OF_SLIDE) -> set[str]:
    """Lint a slide that has a title and the given body, and return the kinds of its warnings."""
    titled = body if "===" in body else f"T\n===\n\n{body}"
    return {warning.kind for warning in complaints(titled, head, of_slide)}


def test_good_slide_has_no_warnings() -> None:
    assert complaints(GOOD) == []


def test_more_than_18_words_beside_a_picture_get_a_warning() -> None:
    eighteen = " ".join(["word"] * 18)
    live = fenced("live", "matrix")
    assert kinds(f"{eighteen}\n\n{live}") == set()
    assert kinds(f"{eighteen} more\n\n{live}") == {"words"}
    assert kinds(f"{eighteen} more\n") == set()


def test_words_beside_a_full_slide_picture_get_a_warning() -> None:
    assert "words" in kinds("some\n\n" + fenced("live", "home"))
    assert kinds("T\n===\n\n" + fenced("live", "home")) == set()
    assert "words" not in kinds("some\n\n" + fenced("live", "home") + fenced("cue", "on key\nhide"))


def test_wait_without_a_fallback_recording_gets_a_warning() -> None:
    bare = HEAD.replace("  fallback: x.rec\n", "")
    assert kinds(GOOD) == set()
    assert kinds(GOOD, bare) == {"fallback"}
    wait = "hold\nwait views = 1 within 3s else fallback"
    (warning,) = complaints("T\n===\n" + fenced("cue", wait), bare)
    assert warning.kind == "fallback"
    assert " 2; " in warning.message


def test_second_cue_that_starts_on_enter_is_unreachable() -> None:
    assert kinds(fenced("cue", "hold") + fenced("cue", "on enter\nhold")) == {"unreachable"}
    assert kinds(fenced("cue", "hold") + fenced("cue", "on key\nhold")) == set()


def test_cue_that_waits_for_an_unaffected_node_is_unreachable() -> None:
    waits = fenced("cue", "start nodes=5\nat suspecting n4 >= 1\nhold")
    assert kinds(waits) == {"unreachable"}
    assert kinds(waits + fenced("cue", "on key\npause n4")) == set()
    assert kinds(waits + fenced("cue", "on key\npartition n1,n2")) == set()
    assert kinds(fenced("cue", "at suspecting n4 = 0\nhold")) == set()


def test_immediately_replaced_caption_is_unreachable() -> None:
    assert kinds(fenced("cue", 'say "a"\nsay "b"')) == {"unreachable"}
    assert kinds(fenced("cue", 'say "a"\nhold\nsay "b"')) == set()


def test_slide_plans_must_exist_and_fit_the_duration() -> None:
    assert kinds("x", of_slide="<!-- speaker_note: a -->\n") == {"plan"}
    assert kinds("x", HEAD.replace("  duration: 3min\n", "")) == {"plan"}
    assert kinds("x", HEAD.replace("  intro: 20s\n", "")) == {"plan"}
    assert kinds("x", HEAD.replace("3min", "79s")) == {"plan"}
    assert kinds("x", HEAD.replace("3min", "80s")) == set()


def test_question_slides_need_a_cluster_but_no_plan() -> None:
    asked = "<!--\ntalk:\n  question: 5\n-->\n<!-- speaker_note: a -->\n"
    assert kinds(fenced("cue", "start nodes=5\non key\nkill n4"), of_slide=asked) == set()
    assert kinds(fenced("cue", "on key\nkill n4"), of_slide=asked) == {"alone"}


def test_action_without_a_cluster_gets_a_warning() -> None:
    kill = fenced("cue", "on key\nkill n1")
    assert kinds(kill) == {"alone"}
    assert kinds(f"{GOOD}<!-- end_slide -->\n{OF_SLIDE}Two\n===\n{kill}") == set()
    assert kinds(fenced("cue", "on key\nplay two-masters\nbeam defaults")) == set()


def test_notes_longer_than_their_plan_are_reported() -> None:
    def warning(count: int) -> str:
        note = f"<!-- speaker_note: {'word ' * count}[Space] More words. -->\n"
        return speaking_time_summary(
            read(HEAD + OF_SLIDE.replace("<!-- speaker_note: say so -->\n", note) + GOOD)
        )

    assert warning(138) == "reading the notes aloud takes 1 of 1 planned minutes"
    assert warning(173).endswith("longer than planned: slide 2 (75 s of 60)")


def test_stage_directions_are_stripped_from_notes() -> None:
    notes = (
        "Watch (all of you). [Space: a kill] It's\ngone.\n\n(Type a digit,\nthen Space.)\n\nNow?"
    )
    assert strip_stage_directions(notes) == "Watch (all of you). It's\ngone.\n\nNow?"
    assert strip_stage_directions("[Space]") == ""


def test_claim_that_no_cue_decides_gets_a_warning() -> None:
    assert kinds(fenced("claim", "agree: views = 1 within 3s")) == {"undecided"}
    assert kinds(fenced("claim", "agree: views = 1 at end")) == {"undecided"}
    assert kinds(fenced("claim", "agree: views = 1 always")) == set()
    assert kinds(fenced("claim", "pair write-one")) == {"undecided"}
    assert kinds(fenced("cue", CUE) + fenced("claim", "agree: views = 1 within 3s of die")) == {
        "undecided"
    }, "no node has detected the failure yet"
    play = fenced("cue", "play write-one")
    assert kinds(play + fenced("claim", "pair write-one")) == set()


def test_missing_note_and_empty_slide_get_warnings() -> None:
    assert kinds("x", of_slide="<!--\ntalk:\n  plan: 60s\n-->\n") == {"note"}
    assert {warning.kind for warning in complaints("")} == {"empty"}
    assert kinds("x\n\n<!-- pause -->\n") == {"empty"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("written", "meant"),
    [("life", "live"), ("cues", "cue"), ("claims", "claim"), ("elixr", "elixir"), ("elixir", "")],
)
def test_misspelled_block_language_gets_a_suggestion(written: str, meant: str) -> None:
    found = complaints(GOOD + fenced(written, "nodes"))
    suggestions = [c.message.split()[-1] for c in found if c.kind == "language"]
    assert suggestions == ([f"{meant}?"] if meant else [])


def test_warnings_name_their_source_file() -> None:
    text = HEAD + "> a\n> b\n<!-- end_slide -->\n<!-- include: more.md -->\n"
    found = lint(read(text, more="\n> c\n> d\n"))
    quotes = [(warning.path, warning.line) for warning in found if warning.kind == "joined"]
    assert quotes == [("deck.md", 10), ("more.md", 2)]
    assert str(found[0]).startswith("deck.md:10: ")


@pytest.mark.parametrize(
    ("quote", "is_joined"),
    [("> a\n> b", True), ("> a\nb", True), ("> [!tip]\n> a\n> b", True), ("- > a\n  > b", True),
     ("> a\n>\n> b", False), ("> [!tip]\n> a", False), ("> - a\n> - b", False), ("a\nb", False)],
)  # fmt: skip
def test_joined_lines_of_a_block_quote_are_reported(quote: str, is_joined: bool) -> None:
    assert [each.line for each in lint(read(quote)) if each.kind == "joined"] == [1] * is_joined


def test_missing_notes_and_durations_are_each_reported_once() -> None:
    slides = ["a\n", "b\n", "c\n", f"d\n{OF_SLIDE}", "e\n"]
    duration, note = lint(read("<!-- end_slide -->\n".join(slides)))
    assert (duration.kind, duration.line, note.kind, note.line) == ("plan", 1, "note", 3)
    assert "slides 1-3, 5" in duration.message
    assert "slides 2-3, 5" in note.message


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("<!--\ntalk: {plan: 60s}\n-->\nx", [2]),
        ("<!--\ntalk:\n  plan: 60s\n-->\nx", []),
        ("x\n\n---\n\ny", [3]),
        ("---\noptions:\n  end_slide_shorthand: true\n---\nx\n\n---\n\ny", []),
        ("```python title\nx\n```\n\n```python\nx\n```\n", [1]),
        ("x\n<!-- end_slide -->\ny", []),
    ],
)
def test_syntax_that_presenterm_rejects_gets_a_warning(text: str, lines: list[int]) -> None:
    read(text)
    assert [warning.line for warning in presenterm_warnings(text, "deck.md")] == lines


def test_warnings_have_this_wording() -> None:
    bare = HEAD.replace("  fallback: x.rec\n", "")
    text = " ".join(c.message for c in complaints(GOOD + fenced("life", "nodes"), bare))
    assert "unknown language “life”; did you mean live?" in text
    assert "no fallback if a wait times out on slide 2" in text


@pytest.mark.parametrize("heading", ["## Heading\n", "Heading\n===\n"])
@pytest.mark.parametrize("front_matter", ["", "---\ntitle: A deck\n---\n"])
def test_headings_without_a_separator_get_advice_that_works(
    heading: str, front_matter: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path, slide = tmp_path / "deck.md", f"{heading}\nWords.\n\n"
    path.write_text(front_matter + slide * 30)
    lint_deck_file(path)
    (separator,) = re.findall(r"<!-- \w+ -->", capsys.readouterr().out.splitlines()[-1])
    obeyed = read(front_matter + f"{separator}\n".join([slide] * 30))
    assert len(obeyed.slides) == 30 + bool(front_matter)
    assert not missing_separator_note(obeyed)
    assert not missing_separator_note(read(front_matter + slide * 2))
