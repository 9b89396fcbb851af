"""Conversion of a slide's blocks and speaker notes to HTML. This module does no I/O."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from html import escape
from itertools import groupby
from typing import Final

from talk.deck.advice import advice_of, code_labels
from talk.deck.markdown import join_lines
from talk.deck.model import Block, Slide, Style, StyledRun, line_text
from talk.pictures.code import highlight_syntax
from talk.written_steps import with_all_highlights
from tui.draw.themes import SYNTAX

_TAGS: Final[dict[Style, str]] = {
    "strong": "strong",
    "em": "em",
    "code": "code",
    "strike": "s",
    "image": "i",
    "note": "sup",
}
_URL: Final = re.compile(r"""(https?://[^\s<>"]*[^\s<>".,;:!?)'’”])""")
_SAFE_TARGET: Final = re.compile(r"(?:https?://|mailto:).*|[^:]+", re.IGNORECASE)
"""Pattern for the link targets that the handout allows: web and mail addresses, and relative paths.
"""


def slide_text_html(slide: Slide) -> str:
    """Return the text of a slide as HTML, without its footnotes."""
    blocks = [block for block in slide.blocks if not block.footnote]
    return "".join(
        (_columns_html if in_columns else _blocks_html)(list(group), slide.number)
        for in_columns, group in groupby(blocks, lambda block: block.column > 0)
    )


def footnotes_html(slide: Slide) -> str:
    """Return the footnotes of a slide as HTML. Each footnote has an anchor so that references can
    link to it.
    """
    notes: list[str] = []
    for block in slide.blocks:
        if block.footnote:
            (mark, _), *runs = join_lines(block.lines)
            text = _styled_text_html(runs, iter(block.links), slide.number)
            anchor = _footnote_id(slide.number, mark)
            notes.append(f'<p class="footnote" id="{anchor}">{escape(mark)}{text}</p>\n')
    return "".join(notes)


def title_html(runs: Iterable[StyledRun]) -> str:
    """Convert a title to HTML with its emphasis, but without links."""
    parts: list[str] = []
    for text, style in runs:
        tag = _TAGS.get(style)
        parts.append(f"<{tag}>{escape(text)}</{tag}>" if tag else escape(text))
    return "".join(parts)


def notes_html(notes: str) -> str:
    """Convert speaker notes to paragraphs. Text in backticks is code, and URLs become links."""
    paragraphs = (" ".join(part.split()) for part in re.split(r"\n\s*\n", notes.strip()))
    return "".join(f"<p>{_note_html(paragraph)}</p>" for paragraph in paragraphs)


def _note_html(text: str) -> str:
    return "".join(
        f"<code>{escape(part)}</code>" if index % 2 else _linkify_urls(part)
        for index, part in enumerate(re.split(r"`([^`]+)`", text))
    )


def _columns_html(blocks: Sequence[Block], slide_number: int) -> str:
    """Return the HTML for a two-column layout.

    If the columns start with "Don't" and "Do" and have the same number of entries, they are
    rendered as a table.
    """
    columns = [[block for block in blocks if block.column == side] for side in (1, 2)]
    left, right = columns
    if (
        len(left) == len(right) > 1
        and all(_do_or_dont_css_class(_first_line(column)) for column in columns)
        and all(block.kind in ("text", "item", "heading") for block in blocks)
    ):
        pairs = list(zip(left, right, strict=True))
        cells = tuple(tuple(join_lines(block.lines) for block in pair) for pair in pairs)
        links = tuple(url for pair in pairs for block in pair for url in block.links)
        return _table_html(Block("table", (), cells=cells, links=links), slide_number)
    parts = (
        f"<div{_do_or_dont_css_class(_first_line(column))}>{_blocks_html(column, slide_number)}</div>"
        for column in columns
    )
    return f'<div class="columns">{"".join(parts)}</div>\n'


def _first_line(blocks: Iterable[Block]) -> str:
    return next((line_text(line) for block in blocks for line in block.lines), "")


def _do_or_dont_css_class(text: str) -> str:
    """Return the HTML class attribute for text that starts with "Do" or "Don't".

    Return an empty string for any other text.
    """
    advice = advice_of(text)
    return f' class="{advice}"' if advice else ""


def _blocks_html(blocks: Sequence[Block], slide_number: int) -> str:
    """Convert consecutive blocks to HTML, and nest list items by their depth."""
    parts: list[str] = []
    open_lists: list[str] = []
    labels = code_labels(blocks)

    def close_lists(depth: int) -> None:
        while len(open_lists) > depth:
            parts.append(f"</li></{open_lists.pop()}>\n")

    for index, block in enumerate(blocks):
        if index in labels:
            close_lists(0)
            text = _paragraph_html(block, slide_number)
            parts.append(f'<h3 class="{labels[index]}">{text}</h3>\n')
            continue
        if block.kind not in ("item", "number"):
            close_lists(0 if block.kind == "heading" else block.depth)
            parts.append(_block_html(block, slide_number))
            continue
        tag = "ol" if block.kind == "number" else "ul"
        close_lists(block.depth + (open_lists[block.depth : block.depth + 1] == [tag]))
        if len(open_lists) > block.depth:
            parts.append("</li>")
        else:
            parts.append(f"<{tag}>")
            open_lists.append(tag)
        parts.append(f'<li value="{block.number}">' if tag == "ol" else "<li>")
        parts.append(_paragraph_html(block, slide_number))
    close_lists(0)
    return "".join(parts)


def _block_html(block: Block, slide_number: int) -> str:
    if block.kind == "code":
        return _code_html(block)
    if block.kind == "rule":
        return "<hr>\n"
    if block.rows:
        return _table_html(block, slide_number)
    tag = {"heading": "h3", "quote": "blockquote"}.get(block.kind, "p")
    return f"<{tag}>{_paragraph_html(block, slide_number)}</{tag}>\n"


def _paragraph_html(block: Block, slide_number: int) -> str:
    return _styled_text_html(join_lines(block.lines), iter(block.links), slide_number)


def _styled_text_html(runs: Iterable[StyledRun], urls: Iterator[str], slide_number: int) -> str:
    """Convert styled text to HTML. Each run with the style `link` consumes one URL from `urls`."""
    parts: list[str] = []
    for text, style in runs:
        if style == "link":
            url = next(urls, "")
            html = _link_html(url, text) if _SAFE_TARGET.fullmatch(url) else escape(text)
        elif style == "note":
            html = f'<a href="#{_footnote_id(slide_number, text)}">{escape(text)}</a>'
        else:
            html = _linkify_urls(text)
        parts.append(f"<{_TAGS[style]}>{html}</{_TAGS[style]}>" if style in _TAGS else html)
    return "".join(parts)


def _footnote_id(slide_number: int, mark: str) -> str:
    return escape(f"note-{slide_number}-{mark.strip('[]')}")


def _link_html(url: str, text: str) -> str:
    css_class = ' class="url"' if text == url else ""
    return f'<a href="{escape(url)}"{css_class}>{escape(text)}</a>'


def _linkify_urls(text: str) -> str:
    parts = enumerate(_URL.split(text))
    return "".join(_link_html(part, part) if index % 2 else escape(part) for index, part in parts)


def _table_html(block: Block, slide_number: int) -> str:
    plain: tuple[tuple[tuple[StyledRun, ...], ...], ...] = tuple(
        tuple(((text, ""),) for text in row) for row in block.rows
    )
    links = iter(block.links)

    def row_html(row: Sequence[tuple[StyledRun, ...]], tag: str) -> str:
        cells: list[str] = []
        for index, cell in enumerate(row):
            align = block.aligns[index] if index < len(block.aligns) else ""
            attributes = f' style="text-align:{align}"' if align else ""
            if tag == "th":
                attributes += f' scope="col"{_do_or_dont_css_class(line_text(cell))}'
            cells.append(
                f"<{tag}{attributes}>{_styled_text_html(cell, links, slide_number)}</{tag}>"
            )
        return f"<tr>{''.join(cells)}</tr>"

    head, *body = block.cells or plain
    head_html = row_html(head, "th")
    return table_html(head_html, [row_html(row, "td") for row in body])


def table_html(head: str, rows: Iterable[str], css_class: str = "") -> str:
    """Wrap rows of HTML in a table that scrolls sideways if it's wider than the page."""
    classes = f"scroll {css_class}".strip()
    table = f"<table><thead>{head}</thead><tbody>{''.join(rows)}</tbody></table>"
    return f'<div class="{classes}" tabindex="0">{table}</div>\n'


def _code_html(block: Block) -> str:
    """Return the HTML for a code block, marking the lines that the slide highlights at any step."""
    marked = with_all_highlights(block).highlighted_lines(block.step) or frozenset()
    lines: list[str] = []
    for number, spans in enumerate(
        highlight_syntax(tuple(map(line_text, block.lines)), block.language), 1
    ):
        html = "".join(_token_html(text, role) for text, role in spans)
        lines.append(f'<span class="line{" marked" * (number in marked)}">{html}\n</span>')
    css_class = ' class="numbered"' if block.line_numbers else ""
    return f'<pre{css_class} tabindex="0"><code>{"".join(lines)}</code></pre>\n'


def _token_html(text: str, syntax_role: str) -> str:
    token = syntax_role.removeprefix(SYNTAX)
    if not syntax_role.startswith(SYNTAX) or not text.strip():
        return escape(text)
    return f'<span data-token="{token}">{escape(text)}</span>'
