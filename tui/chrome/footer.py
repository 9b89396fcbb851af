"""The last row of every screen: a notice if there is one, and the actions that are available.

A notice that would cover the user's next step, such as "s start n4", moves above the footer.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Final, NamedTuple

from cluster.observe.fold.fold import fact_text
from cluster.observe.view.node_labels import log_source_label
from cluster.observe.view.screen_names import ScreenName
from cluster.util.glyphs import SETS, GlyphSet, convert_for_glyph_set
from cluster.util.text_width import text_width
from tui.action_names import Action
from tui.actions.footer import FooterAction, fit_action_labels, footer_actions
from tui.chrome.layout import TIMELINE_MIN_HEIGHT, body_box
from tui.chrome.tabs import BAR
from tui.draw.frame import Button, Frame
from tui.draw.panel import first_fitting, fit, paste_with_click_targets
from tui.draw.wrapping import fit_sentence, wrap
from tui.explain.time_of_day import format_clock
from tui.scene import Scene

FooterPart = tuple[str, str, Action | None]
"""A piece of footer text, its colour role, and the action that a click performs."""
_GAP: Final = 2
_NARROW: Final = 60
"""Width below which a notice may use the whole row."""
_ESSENTIAL_WIDTH: Final = 29
"""Columns that an event's text leaves free for the shortcuts that return to the live view, open the
help and quit.
"""
_NEXT_STEPS: Final[tuple[Action, ...]] = ("live", "start", "pause", "undo")
"""The actions that end a fault or return to the present. While one is urgent, no notice covers it."""
_ARROWS: Final = (
    ("↑↓", "up down"), ("←→", "left right"), ("→", "right"), ("←", "left"), ("↓", "down"), ("↑", "up"),
)  # fmt: skip
"""The ASCII names of the arrow keys. ">" would be mistaken for the key of that name."""


class _PlacedAction(NamedTuple):
    x: int
    parts: list[FooterPart]
    is_essential: bool
    is_next_step: bool

    @property
    def end(self) -> int:
        return self.x + sum(len(text) for text, _, _ in self.parts)


def format_key_label(key_label: str, scene: Scene) -> str:
    """Return the names of keyboard keys, using only characters from the current glyph set."""
    return _replace_arrow_glyphs(key_label, scene.glyphs)


def _replace_arrow_glyphs(key_label: str, glyphs: GlyphSet) -> str:
    if glyphs == "ascii":
        for arrow, name in _ARROWS:
            key_label = key_label.replace(arrow, name)
    return key_label


def _place_actions(
    actions: Sequence[FooterAction], width: int, glyphs: GlyphSet
) -> list[_PlacedAction]:
    entries: list[_PlacedAction] = []
    for action, label in fit_action_labels(
        actions, width - 2, _GAP, lambda cap: _replace_arrow_glyphs(cap, glyphs)
    ):
        parts = _split_key_label(_replace_arrow_glyphs(action.cap, glyphs), action.actions)
        single = action.actions[0] if len(action.actions) == 1 else None
        parts.append((f" {label}", "muted", single))
        x = entries[-1].end + _GAP if entries else 1
        is_essential = single in ("help", "quit")
        is_next_step = single in _NEXT_STEPS and action.rank <= 1
        entries.append(_PlacedAction(x, parts, is_essential, is_next_step))
    return entries


def _split_key_label(key_label: str, actions: tuple[Action, ...]) -> list[FooterPart]:
    """Split a label that lists several keyboard keys into one clickable part per key."""
    if len(actions) == 1:
        return [(key_label, "accent", actions[0])]
    separator = " " if " " in key_label else ""
    keys = key_label.split(" ") if separator else list(key_label)
    return [
        (f"{separator if index else ''}{key}", "accent", action)
        for index, (key, action) in enumerate(zip(keys, actions, strict=False))
    ]


def _footer_message(frame: Frame, scene: Scene) -> str:
    """Return the message to show in the footer. A current notice has priority. Otherwise, the
    message describes the timeline event or marker that the user has just jumped to.
    """
    line = scene.timeline
    if scene.notice or line is None:
        return convert_for_glyph_set(scene.notice, scene.glyphs)
    if line.fact is not None:
        # The timeline's clock never runs backward between steps, but the nodes' clocks can.
        time = format_clock(scene, scene.now, 3 if frame.width < 100 else 6)
        text = f"{time}  {log_source_label(line.fact.node)}  {fact_text(line.fact)}"
        return fit(text, frame.width - _ESSENTIAL_WIDTH)
    return line.label if frame.height < TIMELINE_MIN_HEIGHT else ""


def paint_footer(
    frame: Frame, scene: Scene, screen: ScreenName, only_actions: tuple[Action, ...] = ()
) -> None:
    """Draw the footer. If `only_actions` is not empty, show only those actions."""
    actions = tuple(
        a for a in footer_actions(scene, screen) if not only_actions or a.actions[0] in only_actions
    )
    message = _footer_message(frame, scene)
    notice, width = f"{SETS[scene.glyphs].here} {message}", frame.width - 2
    if "://" in scene.notice and 0 < width < text_width(notice):  # A shortened URL is useless.
        _paint_notice_above(frame, wrap(notice, width, max_lines=3, break_on_hyphens=False))
        message = ""
    elif scene.notice and _needs_own_row(message, actions, frame.width, scene.glyphs):
        _paint_notice_above(frame, [fit_sentence(notice, width)])
        message = ""
    row = _render_footer_row(message, actions, frame.width, scene.glyphs)
    paste_with_click_targets(frame, row, 0, frame.height - 1)
    if scene.narration is not None and scene.narration.figures and not message:
        end = max(
            (each.end for each in _place_actions(actions, frame.width, scene.glyphs)), default=0
        )
        figures = first_fitting(scene.narration.figures, frame.width - end - _GAP - 1)
        frame.text_right(frame.width - 1, frame.height - 1, figures, bg=BAR)


@lru_cache(maxsize=16)
def _needs_own_row(
    message: str, actions: tuple[FooterAction, ...], width: int, glyphs: GlyphSet
) -> bool:
    """Return whether the row has a next step, and no room for a message beside it, help and quit."""
    entries = _place_actions(actions, width, glyphs)
    if not any(entry.is_next_step for entry in entries):
        return False
    visible = _paint_notice(Frame(width, 1), f"{SETS[glyphs].here} {message}", entries)
    return any(each.is_next_step or each.is_essential for each in entries if each not in visible)


def _paint_notice_above(frame: Frame, lines: Sequence[str]) -> None:
    """Draw a notice over the bottom border of the last panel."""
    for y, line in enumerate(lines, body_box(frame.width, frame.height).bottom - len(lines)):
        frame.remove_click_targets(y, 1)
        frame.text(0, y, " " * frame.width, bg=BAR)
        frame.text(1, y, line, "notice", bg=BAR)


@lru_cache(maxsize=16)
def _render_footer_row(
    message: str, actions: tuple[FooterAction, ...], width: int, glyphs: GlyphSet
) -> Frame:
    """Return the footer row. A message covers some of the actions, but never moves one, because
    the user may be about to click it.
    """
    frame = Frame(width, 1)
    frame.text(0, 0, " " * width, bg=BAR)
    entries = _place_actions(actions, width, glyphs)
    if message:
        entries = _paint_notice(frame, f"{SETS[glyphs].here} {message}", entries)
    for entry in entries:
        x = entry.x
        for text, role, action in entry.parts:
            if action is not None:
                frame.add_hitbox(x, 0, len(text), 1, Button(action))
            x = frame.text(x, 0, text, role, bg=BAR, bold=role == "accent")
    return frame


def _paint_notice(frame: Frame, notice: str, entries: list[_PlacedAction]) -> list[_PlacedAction]:
    """Draw a notice over the least useful actions, and return the actions that stay visible.

    Help and quit are covered only if that lets the whole notice fit, or if the row is narrow.
    """
    length, right = text_width(notice), frame.width - 1
    essential = [entry for entry in entries if entry.is_essential]
    if essential and essential[-1].end + _GAP + length > right:
        before_help = essential[0].x - _GAP
        # The next step matters more than help and quit.
        start = max((entry.end + _GAP for entry in entries if entry.is_next_step), default=1)
        needs_whole_row = before_help < start + length and length < right
        if not needs_whole_row and frame.width >= _NARROW:
            right = before_help
    notice = fit_sentence(notice, right - 1)
    leading = [entry for entry in entries if entry.end + _GAP + text_width(notice) <= right]
    frame.text(leading[-1].end + _GAP if leading else 1, 0, notice, "notice", bg=BAR)
    return leading + [entry for entry in entries if entry.x >= right]
