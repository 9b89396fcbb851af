"""Content that was written for another tool is either kept or reported."""

from __future__ import annotations

import pytest

from talk.slideshow.painting import slide_as_text
from tests.talk.small_decks import read

MARP = "---\nmarp: true\ntitle: Quorums\n---\n\n# <!-- fit --> Quorums\n\n"


def displayed(text: str) -> list[str]:
    return [line.strip(" │") for slide in read(text).slides for line in slide_as_text(slide, 80)]


def test_comments_of_a_marp_deck_are_notes_unless_they_are_directives() -> None:
    deck = read(f"{MARP}<!--\nWhy: two.\nThen ask.\n-->\n<!-- _class: lead -->\n<!-- Smile. -->\n")
    assert [slide.notes for slide in deck.slides] == ["Why: two.\nThen ask.\nSmile."]
    assert [warning.line for warning in deck.warnings] == [6, 12]


@pytest.mark.parametrize(
    "html",
    [
        "<table><tr><td>1</td><td>23</td></tr></table>",
        "<ul><li>1<li>2<b>3</b></ul>",
        "<details><summary>1</summary>23</details>",
    ],
)
def test_text_of_adjacent_html_blocks_stays_apart(html: str) -> None:
    assert " ".join(displayed(html)).split() == ["1", "23"]


def test_background_image_leaves_no_text_on_the_slide() -> None:
    assert displayed(f"{MARP}![bg opacity](ring.png)\n") == displayed(MARP)


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("> ```elixir\n> def ping do\n>   :pong\n> end\n> ```", ":pong"),
        ("> > | a |\n> > |---|\n> > | cell |", "cell"),
        ("> 1. one\n> 2. two", "2. two"),
        ("<style>p {}</style> after", "after"),
    ],
)
def test_nested_content_is_displayed(text: str, line: str) -> None:
    assert line in displayed(text)
    assert len(read(text).warnings) == text.count("<style>")


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("a\n\n<!--\nSay why.\nThen ask.\n-->", 4),
        ("![bg](ring.png)", 1),
        ("| a |\n|---|\n| b \\| c |\n| `x |> f` |", 4),
        ("| a |\n|---|\n| b <!-- speaker_note: c --> |", 3),
        ("Title <!-- speaker_note: c -->\n===", 1),
        ("a[^1]\n\n[^1]: b\n\n    | c |\n    |---|", 5),
    ],
)
def test_dropped_content_is_reported_with_its_line(text: str, line: int) -> None:
    assert [warning.line for warning in read(text).warnings] == [line]
