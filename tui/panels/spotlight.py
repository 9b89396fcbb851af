"""Lights or mutes one painted view, as the guided demo's current step asks."""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from tui.draw.frame import CellStyle, Frame, StyleId, intern_style, style_by_id
from tui.draw.panel import Box
from tui.guided import View
from tui.scene import Scene

_HEAVY: Final = "━┃┏┓┗┛┣┫"
_DOUBLE: Final = "═║╔╗╚╝╠╣"
"""The border without colour, because many fonts draw a heavy line almost like a thin one."""
_BRIGHT: Final = ("", "plain", "title", "key")


def spotlight(frame: Frame, scene: Scene, view: View, box: Box, *, shared_rows: int = 0) -> None:
    """Give a view in focus a heavy border, and soften any other view. `shared_rows` is the number
    of its last rows that hold the title of the next view.
    """
    if not scene.focus:
        return
    if view in scene.focus:
        _light(frame, box, _HEAVY if scene.colour and scene.glyphs != "ascii" else _DOUBLE)
        return
    for y in range(box.y, box.bottom - shared_rows):
        chars, inks = frame.chars[y], frame.inks[y]
        for x in range(box.x, box.right):
            if inks[x] or chars[x] != " ":
                inks[x] = _muted(inks[x], "⠀" <= chars[x] <= "⣿")


@lru_cache(maxsize=512)
def _muted(ink: StyleId, is_band: bool) -> StyleId:
    """Keep every hue. Text only loses its weight, and filled areas fade a little."""
    style = style_by_id(ink)
    if is_band or style.bg:
        return intern_style(style._replace(mark=style.mark or "faded"))
    return intern_style(style._replace(fg="muted" if style.fg in _BRIGHT else style.fg, bold=False))


def _light(frame: Frame, box: Box, lines: str) -> None:
    ink = intern_style(CellStyle("accent"))
    upper = dict[str, str](zip("─│╭╮├┤", lines[:4] + lines[2:4], strict=True))
    lower = dict[str, str](
        zip("─╰╯├┤" + lines[2:4], lines[0] + lines[4:6] * 2 + lines[6:], strict=True)
    )
    for y in range(box.y, box.bottom):
        is_edge = y in (box.y, box.bottom - 1)
        heavy = lower if y == box.bottom - 1 else upper
        chars, inks = frame.chars[y], frame.inks[y]
        for x in range(box.x, box.right) if is_edge else (box.x, box.right - 1):
            if chars[x] in heavy:
                chars[x], inks[x] = heavy[chars[x]], ink
