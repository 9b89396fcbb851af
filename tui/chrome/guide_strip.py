"""Draws the guide strip, which is the demo's only narrator.

    ▌ Experiment 1 of 6: a node misses a write  ● ● ● ○
    ▌ n4 missed eggs, so the fallback node n2 keeps a hint: a copy for n4.
    ▌ Sloppy quorum: the first 2 nodes that store a write count, hints included.
    ▌ Next, press c to start n4, so that it receives eggs.                PgUp back

Above the full dashboard, the strip has only the last row, and the remarks that fit into it.
"""

from __future__ import annotations

from typing import Final

from cluster.util.glyphs import SETS
from cluster.util.grammar import capitalized
from cluster.util.text_width import text_width
from tui.chrome.layout import TIMELINE_MIN_HEIGHT
from tui.draw.frame import Button, ColourRole, Frame, StyledVariants
from tui.draw.panel import Box, first_fitting, fit, paint_badge, paint_panel
from tui.guided import Narration, StepCaption
from tui.scene import Scene

GUIDED_MIN: Final = Box(0, 0, 80, 24)
"""The smallest window in which the strip tells the story."""
_PADDED_FROM: Final = 36
"""Terminal height from which the strip has half a row of padding on each side."""
_ROWS: Final = 4
_MARGIN: Final = 2
_GAP: Final = 2


def strip_height(narration: Narration, width: int, height: int) -> int:
    """Return the rows of the strip. In a low window, the first screen omits the heading and the later
    steps omit the tabs, so that the panels keep their place.
    """
    if narration.caption is None:
        remarks = list(filter(None, (narration.failures, narration.note or narration.hold)))
        if not remarks:
            return 1
        needed = text_width(narration.step[-1])
        needed += sum(_GAP + text_width(each[-1]) for each in remarks)
        return 1 if needed <= width - 2 * _MARGIN else 2
    if height < TIMELINE_MIN_HEIGHT and not narration.omits.tabs:
        return _ROWS - 1
    return _ROWS + 2 if height >= _PADDED_FROM else _ROWS


def paint_guide_strip(frame: Frame, scene: Scene, box: Box, narration: Narration) -> None:
    role, ground = ("notice", "bar.bg") if narration.steps_back else ("accent", "guide.bg")
    inner = box.inset(_MARGIN, 1 if box.height > _ROWS else 0)
    above, last = inner.split_bottom(1)
    remarks: list[StyledVariants] = [(narration.failures, "warn"), (narration.note, "warn")]
    if narration.caption is not None:
        heading, sentences = above.split_bottom(2)
        if heading.height:
            _paint_heading(frame, scene, heading, narration, role)
        else:
            remarks.append((narration.hold, "notice"))
        _paint_caption(frame, sentences, narration.caption)
    else:
        remarks += [(narration.hold, "notice"), (narration.heading, "accent")]
    remarks = [(texts, colour) for texts, colour in remarks if texts]
    if narration.caption is None and above.height:
        _paint_remarks(frame, above, remarks)
        remarks = []
    end = _paint_step(frame, last, narration, remarks, role)
    free = last.split_left(min(last.width, end - last.x + _GAP))[1]
    free = free._replace(width=_paint_remarks(frame, free, remarks))
    if narration.caption is not None:
        _paint_clicker_key(frame, free, narration)
    frame.fill_background(0, inner.y, box.width, inner.height, ground)
    for y in range(inner.y, inner.bottom):
        frame.text(0, y, "▌", role, bg=ground)
    if inner.y > box.y and scene.colour and scene.glyphs != "ascii":
        frame.text(0, box.y, "▄" * box.width, ground)
        frame.text(0, inner.bottom, "▀" * box.width, ground)


def _paint_heading(
    frame: Frame, scene: Scene, box: Box, narration: Narration, role: ColourRole
) -> None:
    glyphs, (done, count) = SETS[scene.glyphs], narration.dots
    reserved = 2 * count + _GAP + (text_width(narration.hold[-1]) + 1 if narration.hold else 0)
    heading = first_fitting(narration.heading, box.width - reserved) or narration.heading[-1]
    x = frame.text(box.x, box.y, heading, role) + _GAP
    x = frame.text(x, box.y, f"{glyphs.alive} " * done, role)
    x = frame.text(x, box.y, f"{glyphs.silent} " * (count - done), "faint")
    frame.text_right(box.right, box.y, first_fitting(narration.hold, box.right - x - 1), "notice")


def _paint_caption(frame: Frame, box: Box, caption: StepCaption) -> None:
    """Draw what has happened, and below it the rule with its term emphasized."""
    event = first_fitting(caption.events, box.width) or fit(caption.events[-1], box.width)
    frame.text(box.x, box.y, event, "title", bold=True)
    rule = first_fitting(caption.rules, box.width) or fit(caption.rules[-1], box.width)
    frame.text(box.x, box.y + 1, rule, "title", bold=True)
    if caption.term and caption.term in rule:
        x = box.x + text_width(rule[: rule.index(caption.term)])
        frame.text(x, box.y + 1, caption.term, "accent", bold=True)


def _paint_step(
    frame: Frame, box: Box, narration: Narration, remarks: list[StyledVariants], role: ColourRole
) -> int:
    """Draw the next step, and return the next column. A warning or a hold can shorten its wording."""
    reserved = 0
    if remarks and remarks[0][0] != narration.heading:
        reserved = text_width(remarks[0][0][-1]) + _GAP
    for_all = sum(text_width(texts[-1]) + _GAP for texts, _ in remarks)
    if narration.failures and text_width(narration.step[-1]) + for_all <= box.width:
        reserved = for_all  # The count displaces no other remark.
    text = first_fitting(narration.step, box.width - reserved) or fit(narration.step[-1], box.width)
    x = box.x
    # Only the keys' own bars count, because a user's value can have some too.
    for index, part in enumerate(text.split("|", 2 * narration.key_count)):
        if index % 2:
            x = paint_badge(frame, x, box.y, part, role)
        else:
            x = frame.text(x, box.y, part, "title", bold=narration.caption is None)
    if narration.click is not None:
        frame.add_hitbox(box.x, box.y, x - box.x, 1, Button(narration.click))
    return x


def _paint_remarks(frame: Frame, box: Box, remarks: list[StyledVariants]) -> int:
    """Draw the remarks that fit, from the right, and return the width that remains. They are in order
    of importance, and the spare room goes to longer wordings.
    """
    spare, kept = box.width + _GAP, []
    for texts, role in remarks:
        if text_width(texts[-1]) + _GAP <= spare:
            kept.append((texts, role))
            spare -= text_width(texts[-1]) + _GAP
    right = box.right
    for texts, role in kept:
        text = first_fitting(texts, spare + text_width(texts[-1]))
        spare -= text_width(text) - text_width(texts[-1])
        frame.text_right(right, box.y, text, role)
        right -= text_width(text) + _GAP
    return max(0, right - box.x)


def _paint_clicker_key(frame: Frame, box: Box, narration: Narration) -> None:
    button = Button("older") if narration.omits.shortcuts else Button("continue")
    text = "PgUp back" if narration.omits.shortcuts else "PgDn works like c"
    if len(text) <= box.width:
        frame.text_right(box.right, box.y, text, "muted")
        frame.add_hitbox(box.right - len(text), box.y, len(text), 1, button)


def paint_summary(frame: Frame, box: Box, narration: Narration) -> None:
    """Draw each problem and its technique over a panel, and the further topics below them."""
    rows, topics = narration.summary, narration.further_topics
    frame.paste(Frame(box.width, box.height), box.x, box.y)
    frame.remove_click_targets(box.y, box.height)
    inner = paint_panel(frame, box, "Problems and techniques")
    if inner.height > len(rows) + len(topics):
        inner, footer = inner.split_bottom(len(topics))
        left = footer.x + max(0, footer.width - max(map(text_width, topics), default=0)) // 2
        frame.write_lines(left, footer.y, [fit(each, footer.width) for each in topics], "title")
    widths = [max(text_width(row[column]) for row in rows) for column in (0, 1)]
    pitch = 2 if inner.height >= 2 * len(rows) else 1
    gap = min(4, (inner.width - sum(widths) - 1) // 2)
    x = inner.x + max(0, inner.width - sum(widths) - 2 * gap - 1) // 2
    top = inner.y + (inner.height - pitch * (len(rows) - 1) - 1) // 2
    for index, (problem, technique) in enumerate(rows):
        y = top + index * pitch
        frame.text(x, y, capitalized(problem))
        frame.text(x + widths[0] + gap, y, "→", "faint")
        frame.text(x + widths[0] + 2 * gap + 1, y, capitalized(technique), "accent", bold=True)
