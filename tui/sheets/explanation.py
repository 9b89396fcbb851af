"""The sheet of the `e` key: a short explanation of a word or a figure on the screen.

Words are found in the painted frame by the entries of `tui.glossary`, so painters need no
support for it. A figure is explained by its label, which is beside it, above it or at the start of its row.
The sheet is placed away from the word, so that the word's surroundings stay visible.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from cluster.observe.view.screen_names import ScreenName
from cluster.util.text_width import one_char_per_cell
from cluster.values.members import NodeId
from tui.chrome.layout import HEADER_ROWS, body_box
from tui.draw.frame import ClickRegion, Frame
from tui.draw.panel import fit
from tui.glossary import CLOCK, GlossaryEntry, find_glossary_terms
from tui.glossary.entry import definition_with_live_values
from tui.glossary.figures import describe_node_state
from tui.scene import Scene
from tui.sheets.sheet import paint_popup, wrap_styled

WIDTH_MAX: Final = 100
"""Maximum width of the sheet, because longer lines are hard to read."""
_CLOCK: Final = re.compile(r"\d\d:\d\d(:\d\d)?(\.\d+)?")
_END: Final = re.compile(r"  +| · |[.,;:] ")
"""Matches the end of a label or a clause."""


class GlossaryWord(NamedTuple):
    """A term on the screen, with its glossary entry."""

    x: int
    y: int
    text: str
    explanation: GlossaryEntry

    @property
    def width(self) -> int:
        return len(self.text)

    @property
    def click_region(self) -> ClickRegion:
        """The cells that the term covers."""
        return ClickRegion(self.x, self.y, self.width, 1, "")


def find_glossary_words(frame: Frame, screen: ScreenName) -> list[GlossaryWord]:
    """Return the words that have an explanation, in reading order. The timeline and the footer are skipped."""
    words: list[GlossaryWord] = []
    for y, chars in enumerate(frame.chars[: body_box(frame.width, frame.height).bottom]):
        line = one_char_per_cell(chars)
        for start, end, explanation in find_glossary_terms(line, screen):
            words.append(GlossaryWord(start, y, line[start:end], explanation))
    return words


def first_glossary_word(words: list[GlossaryWord]) -> GlossaryWord | None:
    """Return the first glossary term below the row of tabs, or None if there is none."""
    return next((word for word in words if word.y), None)


def find_word_after_redraw(
    words: list[GlossaryWord], previous: GlossaryWord | None
) -> GlossaryWord | None:
    """Find a previously selected glossary term again after the screen has been redrawn. The term
    may have moved.
    """
    if previous is None:
        return None
    matches = [word for word in words if word.explanation is previous.explanation]
    return min(
        matches, key=lambda word: (abs(word.y - previous.y), abs(word.x - previous.x)), default=None
    )


def text_and_explanation_at(
    frame: Frame, scene: Scene, words: list[GlossaryWord], region: ClickRegion
) -> tuple[str, str]:
    """Return the text of a number or a name on the screen, and its explanation. The explanation is
    empty if there is none.
    """
    row = one_char_per_cell(frame.chars[region.y])
    text = "".join(frame.row_cells(region.y)[region.x : region.x + region.width]).strip()
    if text in scene.view.nodes:
        return text, describe_node_state(scene, NodeId(text))
    if _CLOCK.fullmatch(text):
        return text, definition_with_live_values(CLOCK, scene)
    word = _nearest_label(row, words, region)
    return text, definition_with_live_values(word.explanation, scene) if word is not None else ""


def _nearest_label(
    row_text: str, words: list[GlossaryWord], region: ClickRegion
) -> GlossaryWord | None:
    """Return the glossary term that serves as the label of a number on the screen."""
    x, end = region.x, region.x + region.width

    def distance(word: GlossaryWord) -> int:
        return max(word.x - end, x - word.x - word.width, 0)

    same_row = [word for word in words if word.y == region.y]
    within = [word for word in same_row if not distance(word)]
    if within:
        return within[0]
    start = max((match.end() for match in _END.finditer(row_text, 0, x)), default=0)
    after = _END.search(row_text, end)
    clause = [w for w in same_row if w.x >= start and (after is None or w.x < after.start())]
    if clause:
        return min(clause, key=distance)
    above = [word for word in words if HEADER_ROWS <= word.y < region.y and not distance(word)]
    return above[-1] if above else same_row[0] if same_row else None


def paint_explanation(
    frame: Frame, anchor: ClickRegion, title: str, text: str, shortcut_help: str
) -> None:
    """Draw the explanation popup over a frame, without covering the row that is being explained."""
    area = body_box(frame.width, frame.height)
    width = min(area.width - 4, WIDTH_MAX)
    lines = [line for part in text.split("\n") for line in wrap_styled(part, width)]
    above, box = area.split_bottom(len(lines) + 2)
    if anchor.y >= above.bottom:
        box, _ = area.split_top(box.height)
    paint_popup(frame, box, fit(title, area.width // 2), lines, legend=[[(shortcut_help, "muted")]])
