"""The line that the user is typing, in the last row, and its completions in the row above."""

from __future__ import annotations

from typing import Final

from cluster.util.glyphs import SETS
from cluster.util.text_width import clip, text_width
from cluster.values.key_names import escape_key
from tui.draw.frame import Frame
from tui.line_editor import TypedLine
from tui.scene import Scene

_BG: Final = "sheet.bg"
_HINTS: Final = {"/": "enter applies the filter, esc clears it", ":": "tab completes, esc cancels"}


def paint_prompt_overlay(frame: Frame, line: TypedLine, scene: Scene) -> None:
    """Draw the line and its completions over a finished screen."""
    paint_input(frame, line)
    is_complete = line.completions == (line.text,)
    if frame.height >= 8 and line.completions and not is_complete:
        _paint_completions(frame, line, scene, frame.height - 2)


def paint_input(frame: Frame, line: TypedLine) -> None:
    """Draw the input line, scrolling long text to keep the cursor visible."""
    y = frame.height - 1
    frame.remove_click_targets(y, 1)
    frame.text(0, y, " " * frame.width, bg=_BG)
    x = frame.text(1, y, line.prompt or line.kind, "notice", bg=_BG, bold=True)
    room = max(1, frame.width - x - 2)
    text, cursor = escape_key(line.text), len(escape_key(line.text[: line.cursor]))
    start = max(0, cursor - room + 1)
    while text_width(text[start:cursor]) >= room:
        start += 1
    frame.text(x, y, clip(text[start:], room), "title", bg=_BG)
    under_cursor = text[cursor : cursor + 1] or " "
    cursor_x = x + text_width(text[start:cursor])
    frame.text(cursor_x, y, under_cursor, "frozen", bg="frozen.bg", bold=True)
    hint = line.hint or _HINTS.get(line.kind, "")
    if x + text_width(text) + len(hint) + 6 < frame.width:
        frame.text_right(frame.width - 1, y, hint, "muted", bg=_BG)


def _paint_completions(frame: Frame, line: TypedLine, scene: Scene, y: int) -> None:
    """Draw the last word of as many completions as fit, including the selected one."""
    frame.text(0, y, " " * frame.width, bg=_BG)
    words = [escape_key(text.rpartition(" ")[2]) for text in line.completions]
    widths = [text_width(word) + 2 for word in words[: line.completion_index + 1]]
    first = 0
    while first < line.completion_index and sum(widths[first:]) > frame.width - 6:
        first += 1
    x = 1 if first == 0 else frame.text(1, y, "… ", "muted", bg=_BG)
    for place, word in enumerate(words[first:], start=first):
        if x + text_width(word) > frame.width - 4:
            frame.text(x, y, "…", "muted", bg=_BG)
            return
        selected = place == line.completion_index
        if selected:
            frame.text(x - 1, y, SETS[scene.glyphs].here, "notice", bg=_BG, bold=True)
        x = frame.text(x, y, word, "title" if selected else "muted", bg=_BG, bold=selected) + 2
