"""Conversion of Markdown to styled blocks."""

from __future__ import annotations

import re
from typing import Final

from markdown_it import MarkdownIt
from markdown_it.rules_block.html_block import HTML_SEQUENCES
from markdown_it.rules_core import StateCore
from markdown_it.rules_inline import StateInline
from markdown_it.token import Token
from markdown_it.tree import SyntaxTreeNode
from mdit_py_plugins.footnote import footnote_plugin
from mdit_py_plugins.front_matter import front_matter_plugin
from msgspec.structs import replace

from talk.deck.code_attributes import apply_attributes, split_language_and_attributes
from talk.deck.grammar.tokens import DeckSource, quote_for_error
from talk.deck.inline import InlineText, RawHtml, footnote_mark
from talk.deck.limits import (
    BLOCK_DEPTH_MAX,
    DEPTH_MAX,
    PARAGRAPH_CHARS_MAX,
    DeckLimitError,
    DeckSizeLimits,
)
from talk.deck.model import Alignment, Block, BlockKind, StyledRun

CONTROL_LANGUAGES: Final = ("live", "cue", "claim")
"""Languages of the fenced blocks that control the talk instead of displaying code."""
FILE: Final = "file"
"""Language of a fenced block that includes code from a file. presenterm supports it too, but
selects lines only by number.
"""
_ALIGNMENTS: Final[dict[object, Alignment]] = {
    "text-align:left": "left",
    "text-align:center": "center",
    "text-align:right": "right",
}
_MARKUP: Final = re.compile(r"[][*_`<&!\\~]")
_ALERT: Final = re.compile(r"\[!(note|tip|important|warning|caution)\]", re.IGNORECASE)
_INDENTED_ITEM: Final = re.compile(r"([ \t]+)(?:[-*+]|[0-9]{1,9}[.)])\s")
_COMMENT_BEFORE_INDENTED_ITEM: Final = re.compile(r"-->\s*?\n" + _INDENTED_ITEM.pattern)
_CONTAINERS: Final = ("list_item", "blockquote", "footnote_reference")
_PARSER_DEPTH: Final = max(2 * BLOCK_DEPTH_MAX, DEPTH_MAX) + 2
"""The depth at which markdown-it silently skips the remaining text. It counts a list as two levels.
A deck must exceed its own limits first, because those are reported.
"""
_INLINE_TOO_DEEP: Final = f"Markdown is nested more than {DEPTH_MAX} levels deep"
Content = Block | RawHtml


def parse_content(source: DeckSource, node: SyntaxTreeNode, depth: int = 0) -> list[Content]:
    """Convert a Markdown node to blocks and the comments between them, in reading order."""
    line = first_line_number(node)
    match node.type:
        case "paragraph":
            return _parse_text_node(source, node, "text", depth, line)
        case "heading":
            return _parse_text_node(source, node, "heading", int(node.tag[1:]) - 1, line)
        case "bullet_list" | "ordered_list":
            return _parse_list(source, node, depth)
        case "blockquote":
            return [
                _as_block_quote(item) if isinstance(item, Block) else item
                for inner in node.children
                for item in parse_content(source, inner)
            ]
        case "table":
            return [_parse_table(source, node)]
        case "fence" | "code_block":
            return [_parse_code_block(source, node, depth)]
        case "footnote_reference":
            return _parse_footnotes(source, node)
        case "html_block":
            return _parse_html_block(source, node.content, line, depth)
        case "hr":
            source.warn(
                line, "a slide cannot end inside a list or a quotation; this line is ignored"
            )
            return []
        case _:
            text = node.content or node.type.replace("_", " ")
            source.warn(line, f"unsupported Markdown is ignored: {quote_for_error(text)}")
            return []


def first_line_number(node: SyntaxTreeNode) -> int:
    """Return the number of a Markdown node's first line, counted from 1."""
    return node.map[0] + 1 if node.map else 1


def code_block_language(node: SyntaxTreeNode) -> str:
    """Return the language name of a fenced code block, without the attributes that follow it."""
    return split_language_and_attributes(node.info)[0]


def styled_lines(source: DeckSource, node: SyntaxTreeNode) -> tuple[tuple[StyledRun, ...], ...]:
    """Return the lines of a Markdown paragraph or heading. Each line is a sequence of (text, style)
    pairs.
    """
    return _text_without_comments(source, node, first_line_number(node)).lines


def _text_without_comments(source: DeckSource, node: SyntaxTreeNode, line: int) -> InlineText:
    text = InlineText(source, node, line)
    for comment in text.comments:
        source.warn(
            comment.line, "a comment in a title or a table is ignored; move it to its own line"
        )
    return text


def plain_text(lines: tuple[tuple[StyledRun, ...], ...]) -> str:
    return " ".join("".join(text for text, _ in runs) for runs in lines)


def _parse_text_node(
    source: DeckSource, node: SyntaxTreeNode, kind: BlockKind, depth: int, line: int
) -> list[Content]:
    text = InlineText(source, node, line)
    if not text.lines:
        return [*text.comments]
    return [Block(kind, text.lines, depth=depth, line=line, links=text.links), *text.comments]


def _parse_html_block(source: DeckSource, html: str, line: int, depth: int) -> list[Content]:
    """Split an HTML block into its leading comments and the text between its tags."""
    _check_html_is_closed(source, html, line)
    content: list[Content] = []
    while html.lstrip().startswith("<!--"):
        comment, end, html = html.partition("-->")
        content.append(RawHtml(comment + end, line))
        line += comment.count("\n")
    if re.match(r"\s*<(style|script)\b", html, re.IGNORECASE):
        source.warn(line, f"HTML is not supported; {quote_for_error(html.split()[0])} is ignored")
        element = re.match(r".*?(</(style|script)>|$)", html, re.IGNORECASE | re.DOTALL)
        html = html[element.end() :] if element else ""
    if html.strip():
        content += _parse_text_node(source, _parse_inline(html, line), "text", depth, line)
    return content


def _check_html_is_closed(source: DeckSource, html: str, line: int) -> None:
    """Reject an element such as `<style>` without its end, because it absorbs all later slides."""
    html = html.lstrip()
    if html.startswith("<!--"):
        return  # `parse_comment` reports an unclosed comment.
    for start, end, _ in HTML_SEQUENCES:
        if start.search(html):
            ends_at_blank_line = end.search("")
            if not ends_at_blank_line and not end.search(html):
                raise source.error(line, f"{quote_for_error(html.split()[0])} is never closed")
            return


def _parse_list(source: DeckSource, node: SyntaxTreeNode, depth: int) -> list[Content]:
    ordered = node.type == "ordered_list"
    first = int(node.attrs.get("start", 1)) if ordered else 0
    kind: BlockKind = "number" if ordered else "item"
    content: list[Content] = []
    for index, item in enumerate(node.children):
        inner = [
            part for child in item.children for part in parse_content(source, child, depth + 1)
        ]
        text = Block("text", ())
        if (
            inner
            and isinstance(inner[0], Block)
            and inner[0].kind == "text"
            and item.children[0].type == "paragraph"
        ):
            text, inner = inner[0], inner[1:]
        number = first + index if ordered else 0
        content += [
            replace(text, kind=kind, number=number, depth=depth, line=first_line_number(item)),
            *inner,
        ]
    return content


def _as_block_quote(block: Block) -> Block:
    """Convert a block to a block quote.

    If the block starts with an alert marker such as `[!tip]`, the marker is replaced with a label.
    Code and tables stay as they are, because the lines of a quotation are joined and wrapped.
    """
    if block.kind in ("code", "table"):
        return block
    lines = block.lines
    if lines and block.kind in ("item", "number"):
        marker: StyledRun = (f"{block.number}. " if block.kind == "number" else "- ", "")
        lines = ((marker, *lines[0]), *lines[1:])
    if lines and len(lines[0]) == 1 and (alert := _ALERT.fullmatch(lines[0][0][0])):
        label: StyledRun = (f"{alert[1].capitalize()}:", "strong")
        lines = (join_lines(((label,), *lines[1:2])), *lines[2:])
    return Block("quote", lines, line=block.line, links=block.links)


def _parse_footnotes(source: DeckSource, node: SyntaxTreeNode) -> list[Content]:
    inner = [item for child in node.children for item in parse_content(source, child)]
    blocks = [item for item in inner if isinstance(item, Block)]
    for block in blocks:
        if block.kind == "table":
            source.warn(block.line, "a table in a footnote is ignored")
    first, *rest = [runs for block in blocks for runs in block.lines] or [()]
    mark: tuple[StyledRun, ...] = ((footnote_mark(node), "note"), (" ", ""))
    links = tuple(url for block in blocks if block.lines for url in block.links)
    footnote = Block(
        "text", ((*mark, *first), *rest), line=first_line_number(node), links=links, footnote=True
    )
    return [footnote, *(item for item in inner if isinstance(item, RawHtml))]


def _parse_table(source: DeckSource, node: SyntaxTreeNode) -> Block:
    rows = [row for part in node.children for row in part.children]
    for row in rows:
        if row.meta.get("cells", 0) > len(row.children):
            message = "the cells beyond the header's columns are ignored; write \\| for a literal |"
            source.warn(first_line_number(row), message)
    texts = [
        [_text_without_comments(source, cell, first_line_number(row)) for cell in row.children]
        for row in rows
    ]
    return Block(
        "table",
        (),
        rows=tuple(tuple(plain_text(text.lines) for text in row) for row in texts),
        line=first_line_number(node),
        links=tuple(url for row in texts for text in row for url in text.links),
        cells=tuple(tuple(join_lines(text.lines) for text in row) for row in texts),
        aligns=tuple(_ALIGNMENTS.get(cell.attrs.get("style"), "") for cell in rows[0].children),
    )


def join_lines(lines: tuple[tuple[StyledRun, ...], ...]) -> tuple[StyledRun, ...]:
    """Join lines of styled text into one line, with a space between them."""
    space: StyledRun = (" ", "")
    return tuple(run for runs in lines for run in (space, *runs))[1:]


def is_fence_closed(node: SyntaxTreeNode) -> bool:
    first, end = node.map or (0, 0)
    return end - first >= len(node.content.removesuffix("\n").split("\n")) * bool(node.content) + 2


def _absorbs_other_blocks(node: SyntaxTreeNode) -> bool:
    """Return whether a code block lacks its closing fence, or ends only at that of a later block."""
    opens_another = re.search(rf"^{node.markup}\w", node.content, re.MULTILINE)
    return opens_another is not None or not is_fence_closed(node)


def _parse_code_block(source: DeckSource, node: SyntaxTreeNode, depth: int) -> Block:
    block_language = code_block_language(node) if node.type == "fence" else ""
    if block_language in CONTROL_LANGUAGES:
        raise source.error(
            first_line_number(node),
            f"a {block_language} block must be outside of lists and quotations",
        )
    if node.type == "fence" and _absorbs_other_blocks(node):
        message = f"this code block contains the text after it; close it with {node.markup}"
        source.warn(first_line_number(node), message)
    text = node.content.expandtabs(4).rstrip("\n")
    rows = (row.rstrip() for row in text.split("\n"))
    lines: tuple[tuple[StyledRun, ...], ...] = tuple(((row, "code"),) for row in rows)
    block = Block("code", lines, depth=depth, language=block_language, line=first_line_number(node))
    return apply_attributes(source, block, node.info if node.type == "fence" else "")


class _BoundedTokenList(list[Token]):
    """A token list that stops the Markdown parser when the deck exceeds its size limit. The limit
    is needed because a short table can have very many cells.
    """

    def __init__(self, budget: DeckSizeLimits) -> None:
        super().__init__()
        self._budget = budget

    def append(self, token: Token) -> None:
        self._budget.count_usage("elements", 1)
        super().append(token)


def _check_paragraph_limits(tokens: list[Token], budget: DeckSizeLimits) -> None:
    """Reject text that would take the inline parser too long to process."""
    for token in tokens:
        line = _first_line(token)
        if token.type == "html_block" and not _is_one_comment(token.content):
            budget.count_usage("markup", len(_MARKUP.findall(token.content)), line)
        if token.type != "inline":
            continue
        if len(token.content) > PARAGRAPH_CHARS_MAX:
            raise DeckLimitError(
                f"a paragraph can have at most {PARAGRAPH_CHARS_MAX:,} characters; split it", line
            )
        budget.count_usage("markup", len(_MARKUP.findall(token.content)), line)


def _is_one_comment(html: str) -> bool:
    return html.lstrip().startswith("<!--") and not html.partition("-->")[2].strip()


def _check_block_nesting(tokens: list[Token]) -> None:
    depth = 0
    for token in tokens:
        if token.type.rpartition("_")[0] in _CONTAINERS:
            depth += token.nesting
        if depth > BLOCK_DEPTH_MAX:
            raise DeckLimitError(
                f"lists, block quotes and footnotes are nested more than {BLOCK_DEPTH_MAX} levels "
                "deep; remove a level",
                _first_line(token),
            )


def _first_line(token: Token) -> int:
    return token.map[0] + 1 if token.map else 1


def _parse_paragraphs(state: StateCore) -> None:
    """Parse the inline markup of each paragraph, heading and cell. Raises `DeckLimitError`."""
    for token in state.tokens:
        if token.type != "inline":
            continue
        try:
            token.children = state.md.inline.parse(token.content, state.md, state.env, [])
            _check_inline_nesting(token.children)
        except DeckLimitError as error:
            raise DeckLimitError(str(error), _first_line(token) + error.line - 1) from None


def _check_inline_nesting(tokens: list[Token]) -> None:
    """Raise `DeckLimitError` with a line that is counted from the start of the paragraph."""
    depth, line = 0, 1
    for token in tokens:
        depth += token.nesting
        line += token.type in ("softbreak", "hardbreak")
        if depth > DEPTH_MAX:
            raise DeckLimitError(_INLINE_TOO_DEEP, line)
        _check_inline_nesting(token.children or [])


def _check_bracket_nesting(state: StateInline, _is_lookahead: bool) -> bool:
    """Limit the open brackets, which leave no tokens. This inline rule never matches any text."""
    if state.level > DEPTH_MAX:
        raise DeckLimitError(_INLINE_TOO_DEEP, state.src.count("\n", 0, state.pos) + 1)
    return False


def parse_markdown(text: str, budget: DeckSizeLimits | None = None) -> SyntaxTreeNode:
    """Parse one file of a deck. Raises `DeckLimitError`."""
    used = budget or DeckSizeLimits()
    used.count_usage("characters", len(text))
    used.count_usage("lines", text.count("\n"))
    tokens = _create_parser(used).parse(_indent_list_comments(text))
    _count_table_cells(tokens, text)
    return SyntaxTreeNode(tokens)


def _count_table_cells(tokens: list[Token], text: str) -> None:
    """Store the number of cells in the source of each table row. The parser drops surplus cells."""
    lines = re.split(r"\r\n?|\n", text)
    for token, previous in zip(tokens[1:], tokens, strict=False):
        if token.type == "tr_open" and token.map and previous.type != "thead_open":
            row = lines[token.map[0]].lstrip("> \t").removeprefix("|").rstrip("| \t")
            token.meta["cells"] = len(re.split(r"(?<!\\)\|", row))


def parse_title(source: DeckSource, text: str, line: int) -> tuple[StyledRun, ...]:
    """Parse a title from the front matter. Raises `DeckLimitError`."""
    return join_lines(_text_without_comments(source, _parse_inline(text, line), line).lines)


def _parse_inline(text: str, line: int) -> SyntaxTreeNode:
    """Parse the text in an HTML block or a setting as a paragraph. Raises `DeckLimitError`."""
    try:
        tokens = _create_parser(DeckSizeLimits()).parseInline(text.strip())
    except DeckLimitError as error:
        raise DeckLimitError(str(error), line + error.line - 1) from None
    return SyntaxTreeNode(tokens)


def _create_parser(budget: DeckSizeLimits) -> MarkdownIt:
    def count_tokens(state: StateCore) -> None:
        state.tokens = _BoundedTokenList(budget)

    def check_paragraphs(state: StateCore) -> None:
        _check_block_nesting(state.tokens)
        _check_paragraph_limits(state.tokens, budget)

    markdown = MarkdownIt("commonmark", {"maxNesting": _PARSER_DEPTH})
    markdown.enable(["table", "strikethrough"]).use(front_matter_plugin)
    markdown.use(footnote_plugin, inline=False, move_to_end=False)
    markdown.core.ruler.before("block", "count_tokens", count_tokens)
    markdown.core.ruler.before("inline", "check_paragraphs", check_paragraphs)
    markdown.core.ruler.at("inline", _parse_paragraphs)
    markdown.inline.ruler.before("text", "check_bracket_nesting", _check_bracket_nesting)
    return markdown


def _indent_list_comments(text: str) -> str:
    """Indent each `<!-- pause -->` between nested list items, and the comments next to it.

    In CommonMark, an unindented comment ends the list, and the next nested item becomes a code
    block. Line numbers don't change.
    """
    if not _COMMENT_BEFORE_INDENTED_ITEM.search(text):
        return text
    lines = re.split(r"\r\n?|\n", text)
    in_list, comment_lines = False, list[int]()
    for token in _create_parser(DeckSizeLimits()).disable("inline").parse(text):
        if token.level or token.map is None:
            continue
        if token.type == "html_block":
            in_list &= "end_slide" not in token.content
            comment_lines += range(*token.map)
            continue
        item = _INDENTED_ITEM.match(lines[token.map[0]]) if in_list else None
        if item and any(lines[index].strip(" <!->") == "pause" for index in comment_lines):
            for index in comment_lines:
                lines[index] = item[1] + lines[index]
        in_list = token.type.endswith("list_open") or item is not None
        comment_lines = []
    return "\n".join(lines)
