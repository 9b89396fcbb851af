"""The title bar and the footer of a slide."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from cluster.util.quantities import format_stopwatch
from cluster.util.text_width import text_width
from talk.deck.model import Slide, StyledRun
from talk.pictures.slide import BEAM_LABEL, MODEL_LABEL, is_replay
from talk.slideshow.layout.lines import (
    SUBTITLE_INKS,
    TITLE_INKS,
    Line,
    Span,
    draw_lines,
    line_width,
    to_line,
)
from talk.slideshow.layout.scene import SlideScene
from tui.draw.frame import Frame, NextColumn, NextRow, StyledText
from tui.draw.panel import Box, first_fitting, fit
from tui.draw.tiles import paint_centred
from tui.draw.wrapping import SpanCursor
from tui.scene import supports_half_blocks

LEFT: Final = 3
"""Width of the left and the right margin, in columns."""
FOOT: Final = 2
"""Height of the footer, in rows."""
ROOMY: Final = 28
"""Terminal height from which a blank row surrounds the body of a slide."""
_PART_WIDTH_MIN: Final = 36
_SOURCE_FILLS: Final = {MODEL_LABEL: "accent", BEAM_LABEL: "gossip"}


def paint_title(
    frame: Frame, stage: SlideScene, title: Sequence[StyledRun], subtitle: Sequence[StyledRun] = ()
) -> NextRow:
    """Draw the title bar, and return the first row below it."""
    box = Box(LEFT, 0, frame.width - 2 * LEFT, 3 if subtitle else 2)
    fill = "bar.bg" if supports_half_blocks(stage.scene) else ""
    for y in range(box.height):
        frame.text(0, y, " " * frame.width, bg=fill)
    _paint_title_row(frame, box, 1, [Span(text, TITLE_INKS[style]) for text, style in title], fill)
    if subtitle:
        line = [Span(text, SUBTITLE_INKS[style]) for text, style in subtitle]
        _paint_title_row(frame, box, 2, line, fill)
    if not fill:
        frame.text(LEFT, box.bottom, "─" * box.width, "accent")
    elif frame.height >= ROOMY:
        frame.text(0, box.bottom, "▁" * frame.width, "accent", bg=fill)
    else:  # Half blocks leave a gap above the body without costing a row.
        frame.text(0, 0, "▄" * frame.width, fill)
        frame.text(0, box.bottom, "▀" * frame.width, fill)
    return box.bottom + 1


def _paint_title_row(frame: Frame, box: Box, y: int, line: Line, fill: str) -> None:
    """Draw styled text in row `y`, centred between the sides of `box` and truncated to its width."""
    if line_width(line) > box.width:
        line = to_line(SpanCursor(line).take(box.width - 1))
        line.append(Span("…", line[-1].ink))
    filled = [Span(text, ink._replace(bg=fill)) for text, ink in line]
    draw_lines(frame, [filled], box.x + (box.width - line_width(line)) // 2, y, y + 1)


def format_slide_position(slide: Slide, slide_count: int) -> str:
    """Return the label that shows the audience a slide's position in the deck. `slide_count` is the
    number of slides in the main sequence.
    """
    if slide.question:
        return f"question {slide.question}"
    total = max(slide_count, slide.number)  # `--slide` can open a skipped slide after the last one.
    return "appendix" if slide.appendix else f"{slide.number} / {total}"


def paint_footer(frame: Frame, stage: SlideScene, keys: StyledText | None = None) -> None:
    """Draw the footer. It shows the source of the diagram's data, the slide number and the elapsed
    time. Its middle shows a notice if there is one, and otherwise the progress of the talk. `keys` are
    drawn on the rule above it.
    """
    y, right = frame.height - 1, frame.width - LEFT
    if stage.is_handout:
        _paint_data_source_label(frame, stage, Box(LEFT, y, right - LEFT, 1), brief=False)
        return
    rule = Box(LEFT, y - 1, right - LEFT, 1)
    frame.text(rule.x, rule.y, "─" * rule.width, "rule")
    if keys:
        frame.write_spans(rule.x, rule.y, keys)
    elif stage.beam_status:
        note = f" {fit(stage.beam_status, rule.width - 4)} "
        paint_centred(frame, rule, rule.y, note, "gossip", bold=True)
    position = (
        f"{format_slide_position(stage.slide, stage.total)}   {format_stopwatch(stage.elapsed_s)}"
    )
    urgent = stage.typed or stage.notice or stage.preparing
    label_box = Box(LEFT, y, right - len(position) - 2 - LEFT, 1)
    if stage.part and text_width(stage.label) + _PART_WIDTH_MIN > label_box.width:
        stage = replace(stage, label=stage.label.partition(", ")[0])  # Omit the number of nodes.
    source_end = _paint_data_source_label(frame, stage, label_box, brief=bool(urgent))
    middle = Box(source_end + 2, y, right - len(position) - source_end - 4, 1)
    is_rule_free = not (keys or stage.beam_status)
    room = middle.width if stage.part and is_rule_free else right - middle.x
    if text_width(urgent) > max(0, room):  # The rule has room for a longer notice.
        frame.text(rule.x, rule.y, "─" * rule.width, "rule")
        paint_centred(frame, rule, rule.y, f" {urgent} ", "accent")
        urgent = ""
    if urgent and text_width(urgent) > middle.width:  # A long notice replaces the position.
        middle = middle._replace(width=right - middle.x)
    else:
        frame.text_right(right, y, position, "muted")
    text = urgent or _progress_dots(stage, middle.width)
    if stage.part and is_rule_free and not (stage.typed or stage.notice or stage.preparing):
        _paint_long_part(frame, stage, rule, middle.width)
    if middle.width > 12 and text:
        x = (frame.width - text_width(text)) // 2
        x = max(middle.x, min(x, middle.right - text_width(text)))
        frame.text(x, y, fit(text, middle.width), "accent" if urgent else "muted")


def _paint_long_part(frame: Frame, stage: SlideScene, rule: Box, footer_width: int) -> None:
    """Draw the current part on the rule, if the footer has no room for its name."""
    title = _part_title(stage)
    if footer_width < text_width(title) <= rule.width - 2:
        paint_centred(frame, rule, rule.y, f" {title} ", "muted")


def _part_title(stage: SlideScene) -> str:
    return f"Part {stage.part}: {stage.parts[stage.part - 1]}"


def _paint_data_source_label(
    frame: Frame, stage: SlideScene, box: Box, *, brief: bool
) -> NextColumn:
    """Draw the label that names the source of the diagram's data, and return the next free column.
    Unless the source is a recording, omit its details if `brief` is set or if they don't fit.
    """
    source, _, detail = stage.label.partition(" · ")
    if not source:
        return box.x
    fill = _SOURCE_FILLS.get(source, "muted")
    x = frame.text(box.x, box.y, f" {source} ", "badge", bg=fill, bold=True)
    if is_replay(stage.live, stage.scene) and not stage.preparing:
        x = frame.text(x, box.y, " REPLAY ", "frozen", bg="frozen.bg", bold=True)
    available = box.right - x - 1
    if not detail or available <= 0:
        return x
    if stage.recorded:
        return frame.text(x + 1, box.y, fit(detail, available), "suspect")
    if not brief and text_width(detail) <= available:
        return frame.text(x + 1, box.y, detail, "muted")
    return x


def _progress_dots(stage: SlideScene, width: int) -> str:
    """Return a progress indicator that has one dot for each part of the talk.

    The dots up to the current part are filled, and the name of the current part follows them. If both
    don't fit, the part's number replaces the dots, or else the name is omitted. If the deck has no
    parts, return the next slide's title instead.
    """
    is_ascii = stage.scene.glyphs == "ascii"
    if not stage.parts:
        return f"{'>' if is_ascii else '▶'} next: {stage.next_title}" if stage.next_title else ""
    reached, ahead, link = "*o-" if is_ascii else "●○─"
    dots = link.join(reached if n < stage.part else ahead for n in range(len(stage.parts)))
    if not stage.part:
        return dots
    name = stage.parts[stage.part - 1]
    return first_fitting([f"{dots}  {name}", _part_title(stage), dots], width)
