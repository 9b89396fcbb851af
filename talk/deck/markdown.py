"""Conversion of Markdown to styled blocks. Markdown that a slide can't display raises `DeckError`."""

from __future__ import annotations

import re
from itertools import accumulate
from typing import Final

from markdown_it import MarkdownIt
from markdown_it.rules_core import StateCore
from markdown_it.token import Token
from markdown_it.tree import SyntaxTreeNode
from mdit_py_plugins.front_matter import front_matter_plugin

from talk.deck.grammar import DeckSource, shown
from talk.deck.limits import (
    DEPTH_MAX,
    PARAGRAPH_CHARS_MAX,
    DeckBudget,
    DeckLimitError,
    replace_controls,
)
from talk.deck.model import Block, BlockKind, Run, Style

CONTROL_LANGUAGES: Final = ("live", "cue", "claim")
"""Languages of the fenced blocks that control the talk instead of displaying code."""
FILE: Final = "file"
"""Language of a fenced block that includes code from a file. presenterm supports it too, but
selects lines only by number.
"""
_STYLES: Final[dict[str, Style]] = {
    "strong": "strong",
    "em": "em",
    "code_inline": "code",
    "link": "link",
}


def parse_blocks(source: DeckSource, node: SyntaxTreeNode, depth: int = 0) -> list[Block]:
    """Convert a Markdown node to blocks. Raise `DeckError` if a slide can't display it."""
    line = line_of(node)
    match node.type:
        case "paragraph":
            return [_text_block(source, node, "text", depth)]
        case "heading":
            return [_text_block(source, node, "heading", int(node.tag[1:]) - 1)]
        case "bullet_list" | "ordered_list":
            return _list_blocks(source, node, depth)
        case "blockquote":
            return [
                _quote_block(block)
                for inner in node.children
                for block in parse_blocks(source, inner)
            ]
        case "table":
            return [Block("table", (), rows=_table_rows(source, node), line=line)]
        case "fence" | "code_block":
            return [_code_block(source, node, depth)]
        case "html_block":
            raise source.error(
                line,
                f"a comment must be on a line of its own, outside of lists: {_quote_node(node)}",
            )
        case "hr":
            raise source.error(line, "a slide cannot end inside a list or a quotation")
        case _:
            raise source.error(line, f"unsupported Markdown: {_quote_node(node)}")


def line_of(node: SyntaxTreeNode) -> int:
    """Return the number of a Markdown node's first line, counted from 1."""
    return node.map[0] + 1 if node.map else 1


def language(node: SyntaxTreeNode) -> str:
    """Return the language name of a fenced code block. Anything after the first space or `+` is
    ignored.
    """
    info = node.info.split()
    return info[0].split("+")[0] if info else ""


def styled_lines(source: DeckSource, node: SyntaxTreeNode) -> tuple[tuple[Run, ...], ...]:
    """Return the lines of a Markdown paragraph or heading. Each line is a sequence of (text, style)
    pairs.
    """
    lines: list[list[Run]] = [[]]
    line = line_of(node)
    for inline in node.children:
        _append_inline(source, inline, "", lines, line)
    trimmed = (_merge_runs(runs) for runs in lines)
    return tuple(runs for runs in trimmed if runs)


def plain_text(lines: tuple[tuple[Run, ...], ...]) -> str:
    return " ".join("".join(text for text, _ in runs) for runs in lines)


def _append_inline(
    source: DeckSource, node: SyntaxTreeNode, style: Style, lines: list[list[Run]], line: int
) -> None:
    line_number = line + len(lines) - 1
    match node.type:
        case "text" | "code_inline":
            lines[-1].append((replace_controls(node.content), _STYLES.get(node.type, style)))
        case "softbreak" | "hardbreak":
            lines.append([])
        case "html_inline":
            raise source.error(
                line_number,
                f"{shown(node.content)} cannot appear inside text; put it on a line of its own",
            )
        case "image":
            raise source.error(
                line_number, "images are not supported in a terminal; use a live diagram or text"
            )
        case _:
            for inner in node.children:
                _append_inline(source, inner, _STYLES.get(node.type, style), lines, line)


def _merge_runs(runs: list[Run]) -> tuple[Run, ...]:
    """Merge adjacent pieces of text that have the same style. Also strip whitespace from both ends
    of the line.
    """
    merged: list[Run] = []
    for text, style in runs:
        if merged and merged[-1][1] == style:
            merged[-1] = (merged[-1][0] + text, style)
        elif text:
            merged.append((text, style))
    if merged:
        merged[0] = (merged[0][0].lstrip(), merged[0][1])
        merged[-1] = (merged[-1][0].rstrip(), merged[-1][1])
    return tuple(run for run in merged if run[0])


def _text_block(source: DeckSource, node: SyntaxTreeNode, kind: BlockKind, depth: int) -> Block:
    return Block(kind, styled_lines(source, node), depth=depth, line=line_of(node))


def _list_blocks(source: DeckSource, node: SyntaxTreeNode, depth: int) -> list[Block]:
    ordered = node.type == "ordered_list"
    first = int(node.attrs.get("start", 1)) if ordered else 0
    items: list[Block] = []
    for index, item in enumerate(node.children):
        inner = [
            block for child in item.children for block in parse_blocks(source, child, depth + 1)
        ]
        kind: BlockKind = "number" if ordered else "item"
        number = first + index if ordered else 0
        lines: tuple[tuple[Run, ...], ...] = ()
        if item.children and item.children[0].type == "paragraph":
            lines = inner.pop(0).lines
        items.append(Block(kind, lines, number=number, depth=depth, line=line_of(item)))
        items.extend(inner)
    return items


def _quote_block(block: Block) -> Block:
    return Block("quote", block.lines, rows=block.rows, line=block.line)


def _table_rows(source: DeckSource, node: SyntaxTreeNode) -> tuple[tuple[str, ...], ...]:
    return tuple(
        tuple(plain_text(styled_lines(source, cell)) for cell in row.children)
        for part in node.children
        for row in part.children
    )


def _code_block(source: DeckSource, node: SyntaxTreeNode, depth: int) -> Block:
    block_language = language(node) if node.type == "fence" else ""
    if block_language in CONTROL_LANGUAGES:
        raise source.error(
            line_of(node), f"a {block_language} block must be outside of lists and quotations"
        )
    text = node.content.expandtabs(4).rstrip("\n")
    rows = (row.rstrip() for row in text.split("\n"))
    lines: tuple[tuple[Run, ...], ...] = tuple(((row, "code"),) for row in rows)
    return Block("code", lines, depth=depth, language=block_language, line=line_of(node))


def _quote_node(node: SyntaxTreeNode) -> str:
    return shown(node.content or node.type.replace("_", " "))


class _CountedTokens(list[Token]):
    """A token list that stops the Markdown parser when the deck exceeds its size limit. The limit
    is needed because a short table can have very many cells.
    """

    def __init__(self, budget: DeckBudget) -> None:
        super().__init__()
        self._budget = budget

    def append(self, token: Token) -> None:
        self._budget.spend("elements", 1)
        super().append(token)


def _check_paragraphs(tokens: list[Token], budget: DeckBudget) -> None:
    """Reject text that would take the inline parser too long to process."""
    for token in tokens:
        if token.type != "inline":
            continue
        line = token.map[0] + 1 if token.map else 1
        if len(token.content) > PARAGRAPH_CHARS_MAX:
            raise DeckLimitError(
                f"a paragraph can have at most {PARAGRAPH_CHARS_MAX:,} characters; split it", line
            )
        budget.spend("markup", len(re.findall(r"[][*_`<&!\\]", token.content)), line)


def _check_nesting(tokens: list[Token], line: int = 1) -> None:
    if any(depth > DEPTH_MAX for depth in accumulate(token.nesting for token in tokens)):
        raise DeckLimitError(f"Markdown is nested more than {DEPTH_MAX} levels deep", line)
    for token in tokens:
        if token.children:
            _check_nesting(token.children, token.map[0] + 1 if token.map else line)


def parse(text: str, budget: DeckBudget | None = None) -> SyntaxTreeNode:
    """Parse one file of a deck. Raises `DeckLimitError`."""
    used = budget or DeckBudget()
    used.spend("characters", len(text))
    used.spend("lines", text.count("\n"))

    def count_tokens(state: StateCore) -> None:
        state.tokens = _CountedTokens(used)

    def check_paragraphs(state: StateCore) -> None:
        _check_paragraphs(state.tokens, used)

    markdown = MarkdownIt("commonmark").enable("table").use(front_matter_plugin)
    markdown.core.ruler.before("block", "count_tokens", count_tokens)
    markdown.core.ruler.before("inline", "check_paragraphs", check_paragraphs)
    tokens = markdown.parse(text)
    _check_nesting(tokens)
    return SyntaxTreeNode(tokens)
