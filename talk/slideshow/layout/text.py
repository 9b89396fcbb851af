"""Layout of a slide's blocks. Content that is still hidden keeps its space, so that nothing moves
when it is revealed.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from itertools import zip_longest
from typing import Final

from talk.deck.advice import Advice, code_labels
from talk.deck.model import Block, line_text
from talk.slideshow.layout.code import lay_out_code, lay_out_label
from talk.slideshow.layout.lines import (
    Line,
    Span,
    blank_lines,
    block_width,
    centre_block,
    centred,
    indented,
    line_width,
    wrap,
    wrap_balanced,
)
from talk.slideshow.layout.table import lay_out_table, style_for_do_dont_heading
from tui.draw.frame import CellStyle

PROSE_MAX: Final = 90
"""Maximum length of a line of prose, in cells."""
CENTRED_LINES_MAX: Final = 3
"""Maximum number of lines in a paragraph that is centred line by line."""
COLUMN_GAP: Final = 4
_LIST_KINDS: Final = ("item", "number")
_BOX_KINDS: Final = ("code", "table", "rule")


def lay_out_blocks(
    blocks: Sequence[Block], reveal_step: int, width: int, *, spacing: int = 0, centre: bool = True
) -> list[Line]:
    """Lay out blocks from top to bottom, as they appear at `reveal_step`.

    By default, one blank line separates the blocks, except for consecutive list items. If `spacing`
    is positive, that many blank lines separate all blocks and table rows. If `centre` is set, code,
    tables and short paragraphs are centred, and all other text is aligned to a common left edge.
    A label is part of the box of its code.
    """
    labels = code_labels(blocks)
    labelled = _lay_out_labelled_code(blocks, labels, reveal_step, width, spacing)
    laid_out = [
        labelled.get(index) or _lay_out_block(block, reveal_step, width, spacing)
        for index, block in enumerate(blocks)
    ]
    if centre:
        laid_out = _centre_blocks(blocks, laid_out, width, labels)
    lines: list[Line] = []
    for index, (block, rows) in enumerate(zip(blocks, laid_out, strict=True)):
        if index and index - 1 not in labels:
            in_list = blocks[index - 1].kind in _LIST_KINDS and block.kind in _LIST_KINDS
            lines += blank_lines(max(spacing, 0 if in_list else 1))
        lines += rows if block.step <= reveal_step else blank_lines(len(rows))
    return lines


def _lay_out_labelled_code(
    blocks: Sequence[Block],
    labels: Mapping[int, Advice],
    reveal_step: int,
    width: int,
    spacing: int,
) -> dict[int, list[Line]]:
    """Lay out the labels and their code, by the blocks' indexes. All of them get the same width, so
    that a "Don't" and a "Do" line up.
    """

    def lay_out(width_min: int) -> dict[int, list[Line]]:
        rows: dict[int, list[Line]] = {}
        for index, advice in labels.items():
            rows[index] = lay_out_label(blocks[index], advice, width, width_min=width_min)
            rows[index + 1] = lay_out_code(
                blocks[index + 1], reveal_step, width, padded=spacing > 0, width_min=width_min
            )
        return rows

    return lay_out(max(map(block_width, lay_out(0).values()), default=0))


def _centre_blocks(
    blocks: Sequence[Block], laid_out: list[list[Line]], width: int, labels: Container[int]
) -> list[list[Line]]:
    pairs = list(zip(blocks, laid_out, strict=True))
    are_boxes = [block.kind in _BOX_KINDS or index in labels for index, block in enumerate(blocks)]
    prose = [pair for pair, is_box in zip(pairs, are_boxes, strict=True) if not is_box]
    is_short = all(
        block.kind in ("text", "heading") and len(rows) <= CENTRED_LINES_MAX
        for block, rows in prose
    )
    edge = (width - max((block_width(rows) for _, rows in prose), default=0)) // 2
    result: list[list[Line]] = []
    for (block, rows), is_box in zip(pairs, are_boxes, strict=True):
        if is_box:
            result.append(centre_block(rows, width))
        elif is_short:
            ink = _paragraph_style(block)
            result.append(centred(wrap_balanced(block.lines, min(width, PROSE_MAX), ink), width))
        else:
            result.append(indented(rows, edge))
    return result


def _paragraph_style(block: Block) -> CellStyle:
    if block.kind == "heading" and block.lines:
        is_warning = line_text(block.lines[0]).startswith(("Don't ", "Don’t "))
        return (
            CellStyle("badge", "bad", bold=True) if is_warning else CellStyle("accent", bold=True)
        )
    return CellStyle("faint" if block.footnote else "")


def _lay_out_block(block: Block, reveal_step: int, width: int, spacing: int) -> list[Line]:
    prose_width = min(width, PROSE_MAX)
    match block.kind:
        case "table":
            return lay_out_table(block, width, spacing)
        case "code":
            return lay_out_code(block, reveal_step, width, padded=spacing > 0)
        case "item" | "number":
            marker = f"{block.number}." if block.kind == "number" else "▸"
            prefix = f"{'   ' * block.depth}{marker:<2} "
            first, *rest = wrap(block.lines, prose_width - len(prefix)) or [[]]
            return [
                [Span(prefix, CellStyle("accent", bold=True)), *first],
                *indented(rest, len(prefix)),
            ]
        case "quote":
            lines = wrap(block.lines, prose_width - 3, CellStyle("muted"))
            return [[Span("│  ", CellStyle("accent")), *line] for line in lines]
        case "rule":
            return [[Span("─" * prose_width, CellStyle("faint"))]]
        case "heading" | "text":
            return wrap(block.lines, prose_width, _paragraph_style(block))


def lay_out_columns(
    blocks: Sequence[Block],
    ratio: tuple[int, int],
    reveal_step: int,
    width: int,
    *,
    spacing: int = 0,
) -> list[Line]:
    """Lay out blocks in two columns whose relative widths are given by `ratio`. Blocks that belong
    to neither column use the full width, above or below the columns.
    """
    first = next((index for index, block in enumerate(blocks) if block.column), None)
    if first is None:
        return lay_out_blocks(blocks, reveal_step, width, spacing=spacing)
    left_width = (width - COLUMN_GAP) * ratio[0] // sum(ratio)
    widths = (left_width, width - COLUMN_GAP - left_width)
    columns = [[block for block in blocks if block.column == number] for number in (1, 2)]
    last_step = max(block.step for block in blocks)
    (left, left_used), (right, right_used) = (
        (
            _lay_out_column(column, reveal_step, column_width, spacing),
            block_width(_lay_out_column(column, last_step, column_width, spacing)),
        )
        for column, column_width in zip(columns, widths, strict=True)
    )
    gap = min(3 * COLUMN_GAP, width - left_used - right_used)
    rows = [
        [*one, Span(" " * (left_used + gap - line_width(one))), *two]
        for one, two in zip_longest(left, right, fillvalue=[])
    ]
    below = [block for block in blocks[first:] if not block.column]
    sections = (
        lay_out_blocks(blocks[:first], reveal_step, width, spacing=spacing),
        indented(rows, (width - left_used - gap - right_used) // 2),
        lay_out_blocks(below, reveal_step, width, spacing=spacing),
    )
    return [line for section in sections if section for line in ([], *section)][1:]


def _lay_out_column(
    blocks: Sequence[Block], reveal_step: int, width: int, spacing: int
) -> list[Line]:
    """Lay out one column. A column whose heading is "Don't" is red, and one with "Do" is green."""
    lines = lay_out_blocks(blocks, reveal_step, width, spacing=spacing, centre=False)
    role = (
        style_for_do_dont_heading(line_text(blocks[0].lines[0]))
        if blocks and blocks[0].lines
        else ""
    )
    if not role:
        return lines
    return [
        [Span(text, ink if ink.bg == role else ink._replace(fg=role)) for text, ink in line]
        for line in lines
    ]
