"""Tests of Markdown in slides: highlighted code, footnotes, links, and the warnings about
unsupported syntax.
"""

from __future__ import annotations

import pytest

from talk.deck.lint import lint, presenterm_warnings
from talk.deck.model import line_text
from tests.talk.deck.writing import fenced, read


def visible_text(text: str) -> list[str]:
    slides = read(text).slides
    return [line_text(line) for slide in slides for block in slide.blocks for line in block.lines]


def test_each_highlight_takes_one_step() -> None:
    code = fenced("elixir {1-2|3, 1|all} +line_numbers", "a\nb\nc")
    deck = read(f"x\n<!-- pause -->\n{code}<!-- pause -->\ny")
    (slide,) = deck.slides
    _, block, last = slide.blocks
    assert (slide.steps, last.step, block.language, block.line_numbers) == (4, 4, "elixir", True)
    assert [block.highlighted_lines(step) for step in range(1, 5)] == [{1, 2}, {1, 3}, None, None]
    assert not deck.warnings
    assert not presenterm_warnings(code, "deck.md")


def test_highlights_of_an_excerpt_count_from_its_first_line() -> None:
    deck = read(fenced("file {2|1}", "path: code.md\ncut: def b"), code="a\ndef b\n  c\nend\n")
    (block,) = deck.slides[0].blocks
    assert (block.highlights, deck.slides[0].steps, deck.files) == (((2,), (1,)), 1, ("code.md",))
    assert "empty" not in {warning.kind for warning in lint(deck)}


@pytest.mark.parametrize("indent", ["", "    "])
def test_pause_in_a_nested_list_keeps_the_depth(indent: str) -> None:
    pause = f"{indent}<!-- pause -->"
    (slide,) = read(f"- a\n    - b\n{pause}\n    - c\n{pause}\n    - d\n- e\n").slides
    assert {block.kind for block in slide.blocks} == {"item"}
    depths_and_steps = [(block.depth, block.step) for block in slide.blocks]
    assert depths_and_steps == [(0, 0), (1, 0), (1, 1), (1, 2), (0, 2)]


def test_pause_in_a_code_block_is_displayed_unchanged() -> None:
    lines = ["- a", "<!-- pause -->", "    - b"]
    assert visible_text(fenced("markdown", "\n".join(lines))) == lines


def test_footnote_is_last_and_appears_with_its_reference() -> None:
    (slide,) = read("a[^x] ~~b~~\n<!-- pause -->\n[^x]: source\n\nc").slides
    text, _, note = slide.blocks
    assert text.lines == ((("a", ""), ("[x]", "note"), (" ", ""), ("b", "strike")),)
    assert (note.footnote, note.step, line_text(note.lines[0])) == (True, 0, "[x] source")


def test_table_keeps_styles_links_and_alignment() -> None:
    (table,) = read("| a | b |\n|---|--:|\n| `c` | [d](http://d)[e](http://e) |").slides[0].blocks
    assert table.rows[1] == ("c", "de")
    assert table.cells[1] == ((("c", "code"),), (("d", "link"), ("e", "link")))
    assert (table.links, table.aligns) == (("http://d", "http://e"), ("", "right"))


@pytest.mark.parametrize(
    ("text", "line", "visible"),
    [
        ("a\n![our cluster](c.png)", 2, ["a", "[image: our cluster]"]),
        ("![](img/c.png)", 1, ["[image: c.png]"]),
        ("![image:width:50%](c.png)", 1, ["[image: c.png]"]),
        ("![our cluster,image:w:50%](c.png)", 1, ["[image: our cluster]"]),
        ("![w:32 h:32 sepia](c.png)", 1, ["[image: c.png]"]),
        ("![width:9em high contrast](c.png)", 1, ["[image: high contrast]"]),
        ('<img src="c.png" alt="ring">', 1, ["[image: ring]"]),
        ("a\n<!-- ask Bo: why? -->", 2, ["a"]),
        ("a <!-- ask Bo -->", 1, ["a"]),
        ("<!-- ask Bo --> a", 1, ["a"]),
        ("a\n<!-- pause: 3 -->", 2, ["a"]),
        ("---\npaginate: true\n---\na", 2, ["a"]),
        ("---\nauthor: {name: Bo}\n---\na", 2, ["a"]),
        ("---\noptions: {command_prefix: x}\n---\na", 2, ["a"]),
        ('<span style="color: red">a</span> Vec<T>', 1, ["a Vec<T>"]),
        ("<div>\na\n</div>", 1, ["a"]),
        ("<style>\np {}\n</style>\n\na", 1, ["a"]),
        ("<!-- column_layout: [1, 3, 1] -->\n<!-- column: 2 -->\na", 1, ["a"]),
        ("<!-- column: 0 -->\na", 1, ["a"]),
        ("One\n===\na\n\nTwo\n===", 5, ["a", "Two"]),
        ("> a\n>\n> ---", 3, ["a"]),
        (fenced("bash +exec", "a"), 1, ["a"]),
        (fenced("c++ {2}", "a"), 1, ["a"]),
        (fenced("bash {x}", "a"), 1, ["a"]),
    ],
)
def test_unsupported_item_gives_one_warning(text: str, line: int, visible: list[str]) -> None:
    assert [warning.line for warning in lint(read(text)) if warning.kind == "ignored"] == [line]
    assert visible_text(text) == visible


def test_warning_names_the_included_file() -> None:
    (warning,) = read("<!-- include: more.md -->", more="a\n\n![b](c.png)").warnings
    assert (warning.path, warning.line) == ("more.md", 3)


def test_mistyped_command_gets_a_suggestion() -> None:
    assert "did you mean pause?" in read("a\n<!-- paus -->").warnings[0].message


def test_title_ends_the_slide_if_the_option_is_set() -> None:
    deck = read("---\noptions: {implicit_slide_ends: true}\n---\nOne\n===\na\n\nTwo\n===\nb")
    assert [slide.title for slide in deck.slides] == ["One", "Two"]
