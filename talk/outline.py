"""The outline of a talk, which the demo shows so that the user can choose a part to present."""

from __future__ import annotations

from typing import Final, NamedTuple

from talk.deck.model import Deck
from talk.deck.titles import deck_title
from talk.learn.card import paint_popup_border, paste_popup
from talk.learn.menu import DIGITS
from talk.learn.screen import FooterKey, dim_frame, paint_lesson_footer
from tui.action_names import Action
from tui.actions.commands import PressKey
from tui.actions.model import LessonCommand, Offer
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting, fit, paint_badge
from tui.scene import Scene
from tui.sheets.sheet import centered_box

PART_TARGET: Final = "part/"
"""Prefix of the click target of a part, which is followed by the part's index."""
_WIDTH: Final = 76
_OTHER_ROWS: Final = 5
"""Rows of the border, the prompt, and the blank rows around the list."""
_NAME_X: Final = 5
_FOOTER: Final[tuple[FooterKey, ...]] = (
    ("↑↓", "choose", None),
    ("enter", "present", "run"),
    ("esc", "close", "back"),
    ("q", "quit", "quit"),
)


class Part(NamedTuple):
    name: str
    first_slide_index: int


class TalkOutline:
    """The parts of a deck, of which one is highlighted."""

    def __init__(self, deck: Deck) -> None:
        self.deck = deck
        starts = [index for index, slide in enumerate(deck.slides) if slide.stage]
        starts[0] = 0  # The first part includes the title slide.
        self.parts = tuple(map(Part, deck.parts, map(deck.first_presented_index, starts)))
        self.highlighted = 0

    @property
    def part(self) -> Part:
        """The highlighted part."""
        return self.parts[self.highlighted]

    def offers(self) -> list[Offer]:
        offers = []
        for number, part in enumerate(self.parts, start=1):
            label, command = f"{number}. {part.name}", LessonCommand("open", number)
            offers.append(
                Offer(f"part {number}", label, "prompt", command, chosen=part == self.part)
            )
        return [*offers, Offer("close talk", "Close", "prompt", PressKey("back"), "esc")]

    def handle_action(self, action: Action) -> None:
        if action in ("next_node", "previous_node"):
            step = 1 if action == "next_node" else -1
            self.highlighted = (self.highlighted + step) % len(self.parts)
        elif action in DIGITS and DIGITS[action] <= len(self.parts):
            self.highlighted = DIGITS[action] - 1

    def try_handle_click(self, target: object) -> bool:
        if not isinstance(target, str) or not target.startswith(PART_TARGET):
            return False
        self.highlighted = int(target.removeprefix(PART_TARGET))
        return True

    def paint_over_demo(self, frame: Frame, scene: Scene) -> Frame:
        dim_frame(frame)
        area = Box(0, 0, frame.width, frame.height - 1)
        count = len(self.parts)
        pitch = 2 if area.height >= 2 * count - 1 + _OTHER_ROWS else 1
        box = centered_box(area, _WIDTH, pitch * (count - 1) + 1 + _OTHER_ROWS)
        sheet = Frame(box.width, box.height)
        inner = paint_popup_border(sheet, "Talk", deck_title(self.deck), "")
        top = inner.y + (inner.height > count + 2)
        for index in range(count):
            y = top + index * pitch
            self._paint_part(sheet, Box(inner.x, y, inner.width, 1), index)
            frame.add_hitbox(box.x, box.y + y, box.width, 1, f"{PART_TARGET}{index}")
        self._paint_prompt(sheet, Box(inner.x, inner.bottom - 1, inner.width, 1))
        paste_popup(frame, sheet, box)
        paint_lesson_footer(frame, scene, _FOOTER)
        return frame

    def _paint_part(self, sheet: Frame, row: Box, index: int) -> None:
        part, is_highlighted = self.parts[index], index == self.highlighted
        bg = "done.bg" if is_highlighted else ""
        sheet.text(row.x, row.y, ("▸" if is_highlighted else "").ljust(row.width), "title", bg=bg)
        sheet.text(row.x + 2, row.y, str(index + 1), "accent", bg=bg, bold=True)
        name = fit(part.name, row.width - _NAME_X)
        sheet.text(row.x + _NAME_X, row.y, name, "title", bg=bg, bold=is_highlighted)

    def _paint_prompt(self, sheet: Frame, row: Box) -> None:
        x = paint_badge(sheet, row.x, row.y, "enter", "accent") + 1
        prompts = (
            f"Present from part {self.highlighted + 1}, which replaces this cluster",
            "Replace this cluster",
        )
        sheet.text(x, row.y, first_fitting(prompts, row.right - x), "title")
