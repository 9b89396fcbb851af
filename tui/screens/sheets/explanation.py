"""The sheet of the `e` key: a short explanation of a word or a figure on the screen.

Words are found in the painted frame by the entries of `tui.screens.glossary`, so painters need no
support for it. A figure is explained by its label, which is beside it, above it or at the start of its row.
The sheet is placed away from the word, so that the word's surroundings stay visible.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from cluster.values.members import NodeId
from tui.draw.frame import ClickRegion, Frame
from tui.draw.panel import fit
from tui.names import ScreenName
from tui.scene import Scene
from tui.screens.chrome.layout import HEADER_ROWS, body_box
from tui.screens.glossary import CLOCK, Explanation, find_glossary_terms
from tui.screens.glossary.entry import definition_with_values
from tui.screens.glossary.figures import describe_node_state
from tui.screens.sheets.sheet import paint_popup, paragraph
from tui.view.text_width import one_char_per_cell

WIDTH_MAX: Final = 100
"""Maximum width of the sheet, because longer lines are hard to read."""
_CLOCK: Final = re.compile(r"\d\d:\d\d(:\d\d)?(\.\d+)?")
_END: Final = re.compile(r"  +| · |[.,;:] ")
"""Matches the end of a label or a clause."""


class ExplainedWord(NamedTuple):
    """A term on the screen, with its glossary entry."""

    x: int
    y: int
    text: str
    explanation: Explanation

    @property
    def width(self) -> int:
        return len(self.text)

    @property
    def hit(self) -> ClickRegion:
        """The cells that the term covers."""
        return ClickRegion(self.x, self.y, self.width, 1, "")


def find_glossary_words(frame: Frame, screen: ScreenName) -> list[ExplainedWord]:
    """Return the words that have an explanation, in reading order. The timeline and the footer are skipped."""
    words: list[ExplainedWord] = []
    for y, chars in enumerate(frame.chars[: body_box(frame.width, frame.height).bottom]):
        line = one_char_per_cell(chars)
        for start, end, explanation in find_glossary_terms(line, screen):
            words.append(ExplainedWord(start, y, line[start:end], explanation))
    return words


def first_glossary_word(words: list[ExplainedWord]) -> ExplainedWord | None:
    """Return the first glossary term below the row of tabs, or None if there is none."""
    return next((word for word in words if word.y), None)


def relocate_word(words: list[ExplainedWord], before: ExplainedWord | None) -> ExplainedWord | None:
    """Find a previously selected glossary term again after the screen has been redrawn. The term
    may have moved.
    """
    if before is None:
        return None
    matches = [word for word in words if word.explanation is before.explanation]
    return min(
        matches, key=lambda word: (abs(word.y - before.y), abs(word.x - before.x)), default=None
    )


def text_and_explanation_at(
    frame: Frame, scene: Scene, words: list[ExplainedWord], hit: ClickRegion
) -> tuple[str, str]:
    """Return the text of a number or a name on the screen, and its explanation. The explanation is
    empty if there is none.
    """
    row = one_char_per_cell(frame.chars[hit.y])
    text = "".join(frame.row(hit.y)[hit.x : hit.x + hit.width]).strip()
    if text in scene.view.nodes:
        return text, describe_node_state(scene, NodeId(text))
    if _CLOCK.fullmatch(text):
        return text, definition_with_values(CLOCK, scene)
    word = _word_for(row, words, hit)
    return text, definition_with_values(word.explanation, scene) if word is not None else ""


def _word_for(row: str, words: list[ExplainedWord], hit: ClickRegion) -> ExplainedWord | None:
    """Return the glossary term that serves as the label of a number on the screen."""
    x, end = hit.x, hit.x + hit.width

    def distance(word: ExplainedWord) -> int:
        return max(word.x - end, x - word.x - word.width, 0)

    same_row = [word for word in words if word.y == hit.y]
    within = [word for word in same_row if not distance(word)]
    if within:
        return within[0]
    start = max((match.end() for match in _END.finditer(row, 0, x)), default=0)
    after = _END.search(row, end)
    clause = [w for w in same_row if w.x >= start and (after is None or w.x < after.start())]
    if clause:
        return min(clause, key=distance)
    above = [word for word in words if HEADER_ROWS <= word.y < hit.y and not distance(word)]
    return above[-1] if above else same_row[0] if same_row else None


def paint_explanation(
    frame: Frame, anchor: ClickRegion, title: str, text: str, shortcut_help: str
) -> None:
    """Draw the explanation popup over a frame, without covering the row that is being explained."""
    area = body_box(frame.width, frame.height)
    width = min(area.width - 4, WIDTH_MAX)
    lines = [line for part in text.split("\n") for line in paragraph(part, width)]
    above, box = area.split_bottom(len(lines) + 2)
    if anchor.y >= above.bottom:
        box, _ = area.split_top(box.height)
    paint_popup(frame, box, fit(title, area.width // 2), lines, legend=[[(shortcut_help, "muted")]])
