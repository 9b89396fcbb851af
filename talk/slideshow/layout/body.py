"""Arranges a slide's text, diagram, caption and claims between the title bar and the footer.

The parts are normally centred below one another, and the diagram gets all spare rows. A round
diagram needs the full height, so it is placed beside the text, as is any diagram that would
otherwise be crowded out by long text.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from talk.deck.model import Block, Diagram
from talk.pictures.slide import CLUSTER_INDEPENDENT, paste_frame, placeholder_frame, render_diagram
from talk.slideshow.layout.lines import (
    SUBTITLE_INKS,
    TITLE_INKS,
    Line,
    Span,
    blank_lines,
    centred,
    draw_lines,
    wrap,
)
from talk.slideshow.layout.results import claim_bars, lay_out_caption, lay_out_claims
from talk.slideshow.layout.scene import SlideScene
from talk.slideshow.layout.text import lay_out_blocks, lay_out_columns
from talk.slideshow.layout.text_area import TextArea
from tui.draw.big_font import render_large_text
from tui.draw.frame import CellStyle, Frame
from tui.draw.panel import Box

LARGE_TITLE_CHARS_MAX: Final = 200
"""Length of the longest title for which block letters are tried. The search is quadratic."""
AIR_MAX: Final = 2
"""Maximum number of blank lines between the blocks of a slide without a diagram."""
ROUND_DIAGRAM: Final = "cluster"
ROUND_BESIDE_MIN: Final = 70
"""Minimum width of the body at which a round diagram is placed beside the text, in columns."""
BESIDE_MIN: Final = 94
"""Minimum width of the body at which any diagram is placed beside long text, in columns."""
LONG_TEXT_ROWS: Final = 6
TEXT_MIN: Final = 30
"""Minimum width of the text beside a diagram, in columns."""
TEXT_MAX: Final = 44
PICTURE_MIN: Final = 7
"""Rows that text leaves for a diagram below it."""
PICTURE_ROOMY: Final = 14
"""Height of a diagram from which blank rows surround it."""
LARGE_TILES_ROWS: Final = 16
"""Height at which the rooms of five nodes get large tiles."""
LARGEST_TILES_ROWS: Final = 26
ROWS_MAX: Final = {"bars": 12, "answers": 11}
"""Greatest useful height of the diagrams that don't grow with the space, in rows."""
ROWS_BELOW_CODE: Final = {
    "result": 6,
    "bars": 14,
    "rooms": LARGE_TILES_ROWS,
    "beam": 13,
    "pair": 12,
}
"""Rows that a flat diagram needs in order to share the slide with code."""


def paint_body(frame: Frame, stage: SlideScene, box: Box) -> list[TextArea]:
    """Draw the body of a slide, and return the areas of its text and its footnotes."""
    footnotes = [block for block in stage.blocks if block.footnote]
    notes = [
        line
        for block in footnotes
        for line in lay_out_blocks([block], stage.step, box.width, centre=False)
    ]
    footnote_area = TextArea(notes, box.height // 3)
    notes = footnote_area.page(stage.text_page, box.width)
    box, notes_box = box.split_bottom(len(notes))
    draw_lines(frame, notes, notes_box.x, notes_box.y, notes_box.bottom)
    stage = _with_code_if_it_fits(stage, box)
    if stage.live is None:
        area = _paint_text_only(frame, stage, box)
    elif _is_diagram_beside_text(stage, stage.live, box):
        area = _paint_side_by_side(frame, stage, stage.live, box)
    else:
        area = _paint_stacked(frame, stage, stage.live, box)
    return [area, footnote_area]


def _with_code_if_it_fits(stage: SlideScene, box: Box) -> SlideScene:
    """Return a scene that shows both the diagram and the code that it illustrates. If the code
    would leave too few rows for the diagram, return `stage` unchanged.
    """
    live = stage.live
    if live is None or not (
        stage.slide.alternates_code_and_diagram and stage.slide.shows_code_before(live)
    ):
        return stage
    together = replace(stage, keeps_code=True)
    results = [*lay_out_caption(stage, box.width), *lay_out_claims(stage, box.width)]
    rows = box.height - len(_lay_out_slide_text(together, box.width)) - len(results)
    return together if rows >= ROWS_BELOW_CODE.get(live.kind, PICTURE_ROOMY + 2) else stage


def _non_footnote_blocks(stage: SlideScene) -> list[Block]:
    return [block for block in stage.blocks if not block.footnote]


def _lay_out_slide_text(stage: SlideScene, width: int, spacing: int = 0) -> list[Line]:
    blocks = _non_footnote_blocks(stage)
    return lay_out_columns(blocks, stage.slide.columns, stage.step, width, spacing=spacing)


def _join_sections(*sections: list[Line], gap: int = 1) -> list[Line]:
    """Concatenate the sections that aren't empty, with `gap` blank lines between them."""
    return [line for lines in sections if lines for line in (*blank_lines(gap), *lines)][gap:]


def _draw_in_middle(frame: Frame, lines: list[Line], box: Box) -> None:
    draw_lines(frame, lines, box.x, box.y + max(0, box.height - len(lines)) // 2, box.bottom)


def _paint_text_only(frame: Frame, stage: SlideScene, box: Box) -> TextArea:
    """Draw a slide that has no diagram. Use the largest line spacing that still leaves a margin
    above and below the text.
    """
    results = _join_sections(lay_out_caption(stage, box.width), lay_out_claims(stage, box.width))
    available = box.height - (len(results) + 1 if results else 0)
    widest = 1 if stage.slide.centred or box.height < 24 else AIR_MAX
    layouts = (_lay_out_slide_text(stage, box.width, spacing) for spacing in range(widest, 0, -1))
    lines = next((lines for lines in layouts if len(lines) + 2 <= available), None)
    title = _lay_out_heading(frame, stage, box.width, 0) if stage.slide.centred else []
    area = TextArea(
        lines or _lay_out_slide_text(stage, box.width), available - (len(title) + 1 if title else 0)
    )
    lines = area.page(stage.text_page, box.width)
    heading = (
        _lay_out_heading(frame, stage, box.width, available - len(lines))
        if stage.slide.centred
        else []
    )
    _draw_in_middle(frame, _join_sections(heading, lines, results), box)
    return area


def _lay_out_heading(frame: Frame, stage: SlideScene, width: int, height: int) -> list[Line]:
    """Lay out the title of a centred slide. The deck's title slide uses block letters if they fit,
    unless the title has styles, which block letters can't show.
    """
    slide = stage.slide
    subtitle = centred(
        wrap([slide.styled_subtitle], width, CellStyle("accent", bold=True), SUBTITLE_INKS), width
    )
    may_enlarge = slide.number == 1 and stage.block_letters and stage.scene.glyphs != "ascii"
    if len(slide.title) > LARGE_TITLE_CHARS_MAX or any(style for _, style in slide.styled_title):
        may_enlarge = False
    title = (
        _lay_out_large_title(slide.title, width, height - len(subtitle) - 2) if may_enlarge else []
    )
    if title:
        frame.add_alt_text(slide.title)
    return _join_sections(
        title or centred(wrap([slide.styled_title], width, TITLE_INKS[""], TITLE_INKS), width),
        subtitle,
    )


def _lay_out_large_title(title: str, width: int, height: int) -> list[Line]:
    """Lay out a title in block letters, or return an empty list if it doesn't fit.

    If the whole title is too long, only part of it uses block letters. That part starts at a
    capitalised word in the first half of the title. If the part is still too long, words are also
    removed from its end. The words outside that part use the terminal's normal font.
    """
    words = title.split()
    starts = [0, *(i for i in range(1, (len(words) + 1) // 2) if words[i][0].isupper())]
    spans = [(start, len(words)) for start in starts]
    spans += [(starts[-1], end) for end in range(len(words) - 1, len(words) // 2, -1)]
    for start, end in spans:
        opening, closing = (
            wrap([[(" ".join(part), "strong")]], width) if part else []
            for part in (words[:start], words[end:])
        )
        plain_rows = sum(len(lines) + 1 for lines in (opening, closing) if lines)
        rows = render_large_text(" ".join(words[start:end]), width, height - plain_rows)
        if rows is not None:
            letters = [[Span(row, CellStyle("title"))] for row in rows]
            return centred(_join_sections(opening, letters, closing), width)
    return []


def _is_diagram_beside_text(stage: SlideScene, diagram: Diagram, box: Box) -> bool:
    if diagram.place != "right" or "with" in diagram.options or "stage" in diagram.options:
        return False
    if any(block.kind in ("code", "table") or block.column for block in stage.blocks):
        return False
    if diagram.kind == ROUND_DIAGRAM:
        return box.width >= ROUND_BESIDE_MIN
    return box.width >= BESIDE_MIN and len(_lay_out_slide_text(stage, box.width)) >= LONG_TEXT_ROWS


def _paint_side_by_side(frame: Frame, stage: SlideScene, diagram: Diagram, box: Box) -> TextArea:
    picture_width = 2 * box.height + 8 if diagram.kind == ROUND_DIAGRAM else box.width * 3 // 5
    left, right = box.split_left(max(TEXT_MIN + 2, box.width - picture_width))
    left = left.inset(max(0, left.width - TEXT_MAX) // 2, 0)
    width = left.width - 2
    results = _join_sections(
        lay_out_claims(stage, width, stacked=True),
        lay_out_caption(stage, width, max_lines=4, centre=False),
    )
    text = lay_out_blocks(_non_footnote_blocks(stage), stage.step, width, centre=False)
    area = TextArea(text, box.height - len(results) - 1)
    text = area.page(stage.text_page, width)
    _draw_in_middle(frame, _join_sections(text, results, gap=2 if box.height >= 24 else 1), left)
    _paint_diagram(frame, stage, diagram, right)
    return area


def _paint_stacked(frame: Frame, stage: SlideScene, diagram: Diagram, box: Box) -> TextArea:
    """Draw the text at the top, the diagram in the middle, and the results at the bottom."""
    text = _lay_out_slide_text(stage, box.width) if diagram.place != "whole" else []
    area = TextArea(text, box.height - PICTURE_MIN)
    text = area.page(stage.text_page, box.width)
    caption = lay_out_caption(stage, box.width)
    results = [*caption, *lay_out_claims(stage, box.width)]
    if box.height - len(text) - len(results) < PICTURE_MIN:
        results = [*caption, *lay_out_claims(stage, box.width, limit=3)]
    rows = box.height - len(text) - len(results)
    spare_rows = rows - _preferred_diagram_rows(diagram, rows)
    below = 1 if results and spare_rows >= 1 else 0
    above = 1 if text and spare_rows - below >= 1 else 0
    has_companion = "with" in diagram.options or "stage" in diagram.options
    rows_max = rows if has_companion else ROWS_MAX.get(diagram.kind, rows)
    rows = max(0, min(rows - above - below, rows_max))
    spare_rows = box.height - len(text) - above - rows - below - len(results)
    y = draw_lines(frame, text, box.x, box.y + max(0, spare_rows) // 2, box.bottom) + above
    _paint_diagram(frame, stage, diagram, Box(box.x, y, box.width, rows))
    draw_lines(frame, results, box.x, y + rows + below, box.bottom)
    return area


def _preferred_diagram_rows(diagram: Diagram, available_rows: int) -> int:
    """Return the number of rows to reserve for a diagram. Only rows beyond this number can be used
    as blank space between the diagram and the text.
    """
    if "rooms" in (diagram.kind, diagram.subject):
        heights = (LARGEST_TILES_ROWS, LARGE_TILES_ROWS)
        return next((rows for rows in heights if rows <= available_rows), PICTURE_MIN + 4)
    return min(PICTURE_ROOMY, ROWS_MAX.get(diagram.kind, PICTURE_ROOMY))


def _paint_diagram(frame: Frame, stage: SlideScene, diagram: Diagram, box: Box) -> None:
    if not frame.height:
        return  # The caller needs only the layout of the text.
    paste_frame(frame, render_slide_diagram(stage, diagram, box.width, box.height), box.x, box.y)


def render_slide_diagram(stage: SlideScene, diagram: Diagram, width: int, height: int) -> Frame:
    """Draw the slide's diagram, or a progress message while its cluster is being prepared."""
    if stage.preparing and diagram.kind not in CLUSTER_INDEPENDENT:
        return placeholder_frame(f"{stage.preparing}…" if stage.slow_start else "", width, height)
    playing = replace(stage.playing, parts=stage.parts, part=stage.part, bars=claim_bars(stage))
    claimed = any(result.claim.pair for result in stage.results)
    return render_diagram(diagram, stage.scene, playing, width, height, hide_failures=claimed)
