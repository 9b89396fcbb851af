"""Tests of detecting slide content that doesn't fit the screen."""

from __future__ import annotations

import pytest

from cluster.observe.view.model import ClusterView
from talk.slideshow.painting import SlideScene, overflow_warnings, paint_slide
from tests.talk.deck.writing import fenced, read
from tui.scene import Scene

TITLE = "T\n===\n\n"


def messages(text: str) -> list[tuple[int, str]]:
    return [(found.line, found.message) for found in overflow_warnings(read(text))]


@pytest.mark.parametrize(
    "text",
    [
        TITLE + "x" * 90,
        TITLE + fenced("code", "x = " + "1 + " * 30 + "y"),
        TITLE + "- a few\n- words\n",
        TITLE + "\u26a0\ufe0f Writes can be lost.",
        TITLE + "| \U0001f469\u200d\U0001f4bb | 1\ufe0f\u20e3 |\n|---|---|\n| a | b |\n",
        "\u2764\ufe0f\n===\n\n\u0645\u06cc\u200c\u0631\u0648\u0645 \u200d \U0001f44d\U0001f3fd",
        TITLE + "one\n\n" + fenced("live", "matrix") + fenced("claim", "agree: views = 1 always"),
        TITLE + fenced("live", "events") + fenced("cue", 'say "short"'),
        TITLE + fenced("live", "home"),
        "One\n===\ntwo\n---\nwords\n",
        "<!-- jump_to_middle -->\nOne\n===\ntwo\n---\nwords\n",
        TITLE + "above\n\n<!-- column_layout: [3, 2] -->\n<!-- column: 0 -->\nleft\n"
        "<!-- column: 1 -->\nright\n<!-- reset_layout -->\nbelow\n",
        TITLE + "| " + "some words " * 9 + " | " + "and more " * 9 + "|\n|---|---|\n| 1 | 2 |\n",
    ],
)
def test_content_that_fits_has_no_warning(text: str) -> None:
    assert messages(text) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "line", "what"),
    [
        ("T" * 75 + "\n===\n", 1, "the title is cut, from"),
        (TITLE + fenced("code", "x = 1\n" * 19 + "y"), 4, "this code is cut, from “x” on"),
        (TITLE + "x" * 2000, 4, "this text is cut"),
        (TITLE + "\u26a0\ufe0f " * 1000, 4, "this text is cut"),
        (TITLE + "\n\n".join(f"line{n}" for n in range(12)), 24, "from “line10” on, at 80x24"),
        (TITLE + "- word\n" * 14 + "\n" + fenced("live", "events"), 17, "this item is cut"),
        (TITLE + fenced("claim", "word " * 17 + "last: views = 1 always"), 5, "this claim is cut"),
        (TITLE + fenced("cue", 'say "' + "word " * 40 + 'last"'), 5, "this caption is cut"),
        (
            "One\n===\n" + "two" * 30 + "\n---\nx\n",
            1,
            "the subtitle is cut",
        ),
    ],
)
def test_overflow_is_reported_with_its_line_and_screen_size(
    text: str, line: int, what: str
) -> None:
    found = messages(text)
    assert any(at == line and what in sentence for at, sentence in found), found
    assert all(sentence.endswith(("at 80x24", "at 120x36")) for _, sentence in found)


def test_picture_crowded_out_by_text_gets_a_warning() -> None:
    claims = "\n".join(
        f"claim number {n} is one that takes two rows, or so it seems: views = 1 always"
        for n in range(5)
    )
    found = messages(
        TITLE + "- a\n" * 7 + "\n" + fenced("live", "events") + fenced("claim", claims)
    )
    assert any(sentence.startswith("events ") and "80x24" in sentence for _, sentence in found)


def test_every_picture_and_caption_is_checked() -> None:
    cue = 'show events\nsay "short"\nhold\nsay "' + "long " * 60 + 'end"'
    found = messages(TITLE + fenced("live", "matrix") + fenced("cue", cue))
    assert {line for line, _ in found} == {4 + 3 + 4}


@pytest.mark.parametrize("diagram", ["", fenced("live", "events"), fenced("live", "cluster")])
def test_slide_says_how_many_lines_are_cut_off(diagram: str) -> None:
    (slide,) = read(TITLE + "- word\n" * 40 + "\n" + diagram).slides
    live = slide.diagrams[0] if diagram else None
    stage = SlideScene(slide, 0, 1, Scene(view=ClusterView(), now=1), live=live)
    text = "\n".join(paint_slide(stage, 100, 30).lines())
    assert f"… {40 - text.count('word')} more lines" in text
