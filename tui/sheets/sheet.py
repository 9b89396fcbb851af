"""Sheets: titled panels that lie over a screen, such as the help and the explanations."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.util.grammar import counted
from tui.chrome.footer import format_key_label
from tui.chrome.layout import body_box
from tui.draw.frame import ColourRole, Frame, StyledText, intern_style, style_by_id
from tui.draw.panel import Box, paint_panel
from tui.draw.wrapping import wrap
from tui.scene import Scene


def wrap_styled(text: str, width: int, role: ColourRole = "") -> list[StyledText]:
    """Return the lines of a wrapped text."""
    return [[(line, role)] for line in wrap(text, max(1, width), break_on_hyphens=False)]


def labelled_lines(
    label: str, text: str, label_width: int, width: int, role: ColourRole = "accent"
) -> list[StyledText]:
    """Return the lines of a label and its text, which starts in `label_width`. A long label gets its own line."""
    rows = [[(" " * label_width, ""), *line] for line in wrap_styled(text, width - label_width)]
    if len(label) >= label_width or not rows:
        return [[(label, role)], *rows]
    return [[(label.ljust(label_width), role), *rows[0][1:]], *rows[1:]]


def paint_popup(
    frame: Frame,
    box: Box,
    title: str,
    lines: Sequence[StyledText],
    *,
    subtitle: str = "",
    status: Sequence[str] = (),
    legend: Sequence[StyledText] = (),
) -> None:
    """Draw a popup panel with these lines over the frame, and remove the click targets in the rows
    that it covers.
    """
    if box.width < 4 or box.height < 2:
        return
    sheet = Frame(box.width, box.height)
    whole = Box(0, 0, box.width, box.height)
    inner = paint_panel(
        sheet, whole, title, subtitle=subtitle, status=status, legend=legend, border="accent"
    )
    for y, line in zip(range(inner.y, inner.bottom), lines, strict=False):
        x = inner.x
        for text, role in line:
            clipped = text[: max(0, inner.right - x)]
            x = sheet.text(x, y, clipped, role, bold=role in ("title", "accent"))
    used = {index for row in sheet.inks for index in row}
    tinted = {index: intern_style(style_by_id(index)._replace(bg="sheet.bg")) for index in used}
    sheet.inks = [[tinted[index] for index in row] for row in sheet.inks]
    frame.remove_click_targets(box.y, box.height)
    frame.paste(sheet, box.x, box.y)


def paint_scrolling_popup(
    frame: Frame,
    scene: Scene,
    title: str,
    lines: Sequence[StyledText],
    *,
    width: int,
    subtitle: str = "",
) -> None:
    """Draw a popup in the middle of a screen. The user can scroll to lines that don't fit."""
    area = body_box(frame.width, frame.height)
    box = centered_box(area, width, len(lines) + 2)
    rows = max(0, box.height - 2)
    frame.scroll_max = max(0, len(lines) - rows)
    start = min(scene.selection.scroll, frame.scroll_max)
    below = frame.scroll_max - start
    legend: list[StyledText] = [[("esc", "accent"), (" close", "muted")]]
    if frame.scroll_max:
        legend.append([(format_key_label("↑↓", scene), "accent"), (" scroll", "muted")])
    if below:
        legend.append([(f"{counted(below, 'more line')} below", "notice")])
    frame.remove_click_targets(0, area.bottom)
    paint_popup(frame, box, title, lines[start:], subtitle=subtitle, legend=legend)


def centered_box(area: Box, width: int, height: int) -> Box:
    """Return a box of at most this size in the middle of `area`."""
    width, height = min(width, area.width), min(height, area.height)
    x, y = area.x + (area.width - width) // 2, area.y + (area.height - height) // 2
    return Box(x, y, width, height)
