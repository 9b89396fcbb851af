"""Tests that a deck is read to its end, or else reported with the line at which reading would stop."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from talk.deck.limits import BLOCK_DEPTH_MAX, DEPTH_MAX
from talk.deck.model import DeckError, line_text
from talk.learn.lesson import read_lesson
from tests.talk.deck.writing import fenced, read

REST = "\n\n<!-- end_slide -->\n\nthe end\n"
NESTED: dict[str, tuple[int, Callable[[int], str]]] = {
    "list": (BLOCK_DEPTH_MAX, lambda depth: "- " * depth + "core"),
    "numbered list": (BLOCK_DEPTH_MAX, lambda depth: "1. " * depth + "core"),
    "quote": (BLOCK_DEPTH_MAX, lambda depth: "> " * depth + "core"),
    "list in a quote": (BLOCK_DEPTH_MAX, lambda depth: "> " + "- " * (depth - 1) + "core"),
    "footnote": (BLOCK_DEPTH_MAX, lambda depth: "[^a]: " * depth + "core"),
    "brackets": (DEPTH_MAX, lambda depth: "[" * depth + "core](url)"),
    "emphasis": (DEPTH_MAX, lambda depth: "**" * depth + "core" + "**" * depth),
}


@pytest.mark.parametrize("kind", NESTED)
def test_nesting_up_to_the_limit_is_read_completely(kind: str) -> None:
    limit, nest = NESTED[kind]
    first, _second = read(nest(limit) + REST).slides
    lines = [line_text(line) for block in first.blocks for line in block.lines]
    assert lines[-1].endswith("core")


@pytest.mark.parametrize("excess", [1, 200])
@pytest.mark.parametrize("kind", NESTED)
def test_deeper_nesting_is_an_error_with_its_line(kind: str, excess: int) -> None:
    limit, nest = NESTED[kind]
    with pytest.raises(DeckError) as raised:
        read(f"a\n\n{nest(limit + excess)}{REST}")
    assert raised.value.line == 3
    assert str(limit) in raised.value.sentence


def test_lesson_is_rejected_at_the_first_item_that_is_too_deep() -> None:
    items = "".join(f"{'  ' * depth}- item\n" for depth in range(BLOCK_DEPTH_MAX + 5))
    head = f"---\ntitle: x\n---\n\nStep\n===\n\n{fenced('cue', 'start nodes=3')}\n"
    with pytest.raises(DeckError) as raised:
        read_lesson(head + items, "lesson.md")
    assert raised.value.line == head.count("\n") + BLOCK_DEPTH_MAX + 1


@pytest.mark.parametrize("start", ["<style>", "<script>", "<pre>", "<?php", "<![CDATA["])
def test_unclosed_html_that_would_absorb_later_slides_is_an_error(start: str) -> None:
    with pytest.raises(DeckError) as raised:
        read(f"a\n\n{start}{REST}")
    assert raised.value.line == 3


@pytest.mark.parametrize(
    ("code", "lines"),
    [
        ("```sh\nls", [3]),
        ("```sh\nls\n```claim\nx\n```", [3]),
        ("````md\n```sh\nls\n```\n````", []),
    ],
)
def test_code_block_that_absorbs_later_text_causes_a_warning(code: str, lines: list[int]) -> None:
    assert [warning.line for warning in read(f"a\n\n{code}{REST}").warnings] == lines
