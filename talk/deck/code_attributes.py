"""Parser for the attributes that follow a code block's language, such as `{1-3|5} +line_numbers`.

The syntax is presenterm's. An attribute that masterless doesn't support is ignored with a warning.
In particular, `+exec` never runs the code.
"""

from __future__ import annotations

import re
from typing import Final

from msgspec.structs import replace

from talk.deck.grammar.tokens import DeckSource, quote_for_error
from talk.deck.model import Block

HIGHLIGHT_STEPS_MAX: Final = 50
_LANGUAGE: Final = re.compile(r"[^\s+{]*")
_LANGUAGE_SUFFIX: Final = re.compile(r"\+*(?=[\s{]|$)")
"""The plus signs at the end of a language name such as `c++`."""
_ATTRIBUTE: Final = re.compile(r"\{[^{}]*\}|\+?[^\s+{]+|\S")
_RANGE: Final = re.compile(r"([0-9]{1,6})(?:-([0-9]{1,6}))?")
_STYLING: Final = ("+no_background",)
"""Attributes that are ignored without a warning, because the stage chooses its own colors."""
_EXECUTING: Final = ("+exec", "+auto_exec", "+render", "+image", "+validate", "+pty", "+acquire")
"""Prefixes of the attributes that make presenterm run a program."""


def split_language_and_attributes(fence_info: str) -> tuple[str, list[str]]:
    """Split the text after a block's opening fence into the language and the attributes."""
    fence_info = fence_info.strip()
    name = match[0] if (match := _LANGUAGE.match(fence_info)) else ""
    suffix = _LANGUAGE_SUFFIX.match(fence_info, len(name))
    return name, _ATTRIBUTE.findall(fence_info, suffix.end() if suffix else len(name))


def apply_attributes(source: DeckSource, block: Block, fence_info: str) -> Block:
    """Return a copy of a code block with the attributes from `fence_info` applied.

    `fence_info` is the text that follows the block's opening fence.
    """
    for attribute in split_language_and_attributes(fence_info)[1]:
        if attribute == "+line_numbers":
            block = replace(block, line_numbers=True)
        elif attribute.startswith("{"):
            block = replace(block, highlights=_parse_highlighted_lines(source, block, attribute))
        elif attribute.startswith(_EXECUTING):
            message = f"{quote_for_error(attribute)} is ignored, because masterless never runs a deck's code"
            source.warn(block.line, message)
        elif attribute not in _STYLING:
            source.warn(block.line, f"the attribute {quote_for_error(attribute)} is not supported")
    return block


def _parse_highlighted_lines(
    source: DeckSource, block: Block, text: str
) -> tuple[tuple[int, ...], ...]:
    groups = "".join(text.split()).strip("{}").split("|")
    if len(groups) > HIGHLIGHT_STEPS_MAX:
        source.warn(block.line, f"only the first {HIGHLIGHT_STEPS_MAX} highlights are used")
    highlights: list[tuple[int, ...]] = []
    line_count = len(block.lines)
    for group in groups[:HIGHLIGHT_STEPS_MAX]:
        parts, numbers = group.split(","), set[int]()
        for part in {*parts} - {"all"}:
            match = _RANGE.fullmatch(part)
            first, last = (int(match[1]), int(match[2] or match[1])) if match else (0, 0)
            if not 1 <= first <= last:
                message = f"the highlight {quote_for_error(text)} is ignored; write it as in {{1-3|5,7|all}}"
                source.warn(block.line, message)
                return ()
            if last > line_count:
                message = f"{quote_for_error(text)} goes beyond the last line of this block, line {line_count}"
                source.warn(block.line, message)
            numbers.update(range(first, min(last, line_count) + 1))
        highlights.append(() if "all" in parts else tuple(sorted(numbers)))
    return tuple(highlights)
