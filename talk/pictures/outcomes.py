"""The results of several designs for the same fault, side by side in large figures."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from talk.deck.grammar.live_block import OUTCOME_VALUE
from tui.draw.big_font import HEIGHT, render_large_text
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.draw.tiles import paint_centred, paint_outline, paint_tile
from tui.scene import Scene, supports_half_blocks

HEADER_ROWS: Final = 3
LARGE_FIGURE_WIDTH: Final = 26
"""Columns that three digits need in full blocks."""
REFUSED_FEW_PERCENT: Final = 20
"""Percentage of refused answers up to which a design counts as available."""


class Outcome(NamedTuple):
    """What one design did with the answers that were sent during a fault."""

    design: str
    lost_percent: int
    refused_percent: int

    @property
    def is_good(self) -> bool:
        return not self.lost_percent and self.refused_percent <= REFUSED_FEW_PERCENT


def parse_outcomes(options: Mapping[str, str]) -> list[Outcome]:
    """Return the outcomes that the options of an `outcomes` diagram define."""
    return [
        Outcome(label.replace("_", " "), int(match[1]), int(match[2]))
        for label, text in options.items()
        if label != "source" and (match := OUTCOME_VALUE.fullmatch(text))
    ]


def paint_outcomes(scene: Scene, options: Mapping[str, str], width: int, height: int) -> Frame:
    """Draw one column for each design, with the source of the figures below them.

    All figures have the same size, and a figure's colour depends only on its value. If only some
    designs lose no answer and refuse few, those are framed.
    """
    frame, outcomes = Frame(width, height), parse_outcomes(options)
    pitch, rows = width // len(outcomes), (height - HEADER_ROWS - 2) // 2
    has_winner = len({outcome.is_good for outcome in outcomes}) > 1
    for index, outcome in enumerate(outcomes):
        header = Box(index * pitch + 1, 0, pitch - 2, HEADER_ROWS)
        is_winner = has_winner and outcome.is_good
        if is_winner:
            paint_outline(frame, Box(header.x - 1, 1, pitch, height - 2), [], "good")
        fill = "good" if is_winner else "done.bg"
        paint_tile(frame, header, [outcome.design], fill, half_blocks=supports_half_blocks(scene))
        lost = header._replace(y=header.bottom, height=rows)
        role = "bad" if outcome.lost_percent else "good"
        label = first_fitting(("lost after “Got it”", "lost"), lost.width - 2)
        _paint_figure(frame, scene, lost, outcome.lost_percent, label, role)
        refused = lost._replace(y=lost.bottom)
        role = "warn" if outcome.refused_percent else "good"
        label = first_fitting(("refused: “try again”", "refused"), refused.width - 4)
        _paint_figure(frame, scene, refused, outcome.refused_percent, label, role)
    source = f"Source: {options['source'].replace('_', ' ')}"
    paint_centred(frame, Box(0, 0, width, height), height - 1, source, "muted")
    return frame


def _paint_figure(
    frame: Frame, scene: Scene, box: Box, percent: int, label: str, role: str
) -> None:
    text = f"{percent}%"
    # The large font uses full blocks only if they take at most half of the rows that it is given.
    is_roomy = box.height > HEIGHT + 1 and box.width >= LARGE_FIGURE_WIDTH
    rows_offered = 2 * HEIGHT if is_roomy else min(HEIGHT, box.height - 1)
    letters = None
    if scene.glyphs != "ascii":
        letters = render_large_text(str(percent), box.width, rows_offered)
    # A large percent sign is hard to tell from the digits.
    rows = [*letters, f"% {label}"] if letters else [text, label]
    if box.height > len(rows) + 1:
        rows.insert(-1, "")
    frame.add_alt_text(f"{text} {label}")
    for y, row in enumerate(rows, box.y + (box.height - len(rows)) // 2):
        paint_centred(frame, box, y, row, role, bold=True)
