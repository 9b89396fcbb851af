"""Tests of the HTML that the handout uses for a slide's text."""

from __future__ import annotations

from xml.etree import ElementTree as Xml

from talk.deck.lint import strip_stage_directions
from talk.handout.text import footnotes_html, notes_html, slide_text_html
from tests.talk.deck.writing import fenced, read


def render(markdown: str) -> Xml.Element:
    (slide,) = read(markdown).slides
    return Xml.fromstring(f"<div>{slide_text_html(slide)}{footnotes_html(slide)}</div>")


def texts(root: Xml.Element, path: str) -> list[str]:
    return ["".join(element.itertext()) for element in root.iterfind(path)]


def test_lists_are_nested() -> None:
    root = render("- a\n    1. b\n    2. c\n- d\n\ne")
    assert [item.text for item in root.iterfind("ul/li")] == ["a", "d"]
    assert (texts(root, "ul/li/ol/li"), texts(root, "p")) == (["b", "c"], ["e"])


def test_table_has_a_header_and_styled_cells() -> None:
    root = render("| Don't | Do |\n|---|---|\n| `a` < b | [c](https://c.example) |")
    assert [cell.get("class") for cell in root.iterfind(".//thead/tr/th")] == ["dont", "do"]
    assert texts(root, ".//tbody/tr/td") == ["a < b", "c"]
    assert (texts(root, ".//td/code"), texts(root, ".//td/a")) == (["a"], ["c"])


def test_columns_of_advice_become_a_table() -> None:
    columns = "<!-- column: 0 -->\nDon't\n\na\n<!-- column: 1 -->\nDo\n\nb"
    root = render(f"<!-- column_layout: [1, 1] -->\n{columns}")
    assert (texts(root, ".//th"), texts(root, ".//td")) == (["Don't", "Do"], ["a", "b"])


def test_label_of_code_has_the_colour_of_its_advice() -> None:
    root = render("### Don't kill\n```\na\n```\n### Do merge\n```\nb\n```\n### Do more")
    assert [heading.get("class") for heading in root.iterfind("h3")] == ["dont", "do", None]


def test_code_is_text_with_its_highlighted_lines_marked() -> None:
    code = 'a = "<b>"\n\nc = 1\n'
    root = render(fenced("elixir {3}", code))
    assert texts(root, "pre") == [code]
    assert texts(root, ".//span[@class='line marked']") == ["c = 1\n"]


def test_links_urls_and_footnote_marks_are_clickable() -> None:
    root = render("[a](https://a.example) (https://b.example/x). [c](ssh://c) d[^e]\n\n[^e]: f")
    targets = [link.get("href") for link in root.iter("a")]
    assert targets == ["https://a.example", "https://b.example/x", "#note-1-e"]
    assert texts(root, "p[@id='note-1-e']") == ["[e] f"]


def test_notes_keep_citations_and_lists() -> None:
    notes = "Dynamo [1] returns [x] or [w: 2]."
    assert strip_stage_directions(f"{notes} [3] [Space] [N]") == notes


def test_notes_omit_key_presses() -> None:
    notes = strip_stage_directions("Call `f[0]`. [Space: kill n3] Wait.\n\n[Space]\n\nDone.")
    assert notes_html(notes) == "<p>Call <code>f[0]</code>. Wait.</p><p>Done.</p>"


def test_stage_direction_inside_a_paragraph_is_removed() -> None:
    notes = "Look. [Space] (Don't press\nagain.) It stops (Erlang too).\n\n[?] (Type a number.)"
    assert strip_stage_directions(notes) == "Look. It stops (Erlang too)."
