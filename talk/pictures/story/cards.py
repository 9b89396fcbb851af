"""The dashboard's large cards of the followed key, above the messages that a slide chooses.

Unlike `story`, the cards show tombstones, merged values, faults and the work for a hot key.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from talk.deck.model import Diagram
from talk.deck.vocabulary import OUTCOME
from talk.pictures.story.steps import ScriptedWrite
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.explain.pictured_story import PicturedStory
from tui.explain.write_steps import DiagramRow
from tui.panels.cards.columns import ColumnLayout
from tui.panels.cards.key_cards import paint_key_cards
from tui.panels.cards.large_columns import lay_out_story_columns
from tui.panels.cards.walls import paint_wall
from tui.panels.messages.large_arrows import paint_rows
from tui.panels.messages.large_outcome import OUTCOME_ROWS, AnsweredWrite, paint_outcome
from tui.panels.messages.large_rows import enlarged_rows
from tui.panels.messages.lifelines import paint_lifelines
from tui.panels.messages.step_labels import client_x
from tui.scene import Scene

_STEP_ROWS: Final = 8
"""Rows that the cards leave for the messages of a write."""
_CARD_ROWS: Final = (11, 9, 8, 6, 5, 4)
"""The heights of a card in which a large letter doesn't touch the header."""


def paint_key_story(
    scene: Scene, diagram: Diagram, writes: Sequence[ScriptedWrite], width: int, height: int
) -> Frame | None:
    """Draw the cards, and the latest write or its outcome. Return None if the nodes don't fit."""
    frame, box = Frame(width, height), Box(0, 1, width, height - 1)
    if (layout := lay_out_story_columns(scene, box)) is None:
        return None
    room = box.height - {"write": _STEP_ROWS, OUTCOME: OUTCOME_ROWS}.get(diagram.subject, 0)
    card_rows = next((rows for rows in _CARD_ROWS if rows <= room), _CARD_ROWS[-1])
    cards, below = box.split_top(card_rows)
    paint_key_cards(frame, scene, layout, cards)
    if diagram.subject and not _has_latest_write(scene, writes):
        frame.placeholder = "the write wasn't traced"
    elif diagram.subject == OUTCOME:
        answered = AnsweredWrite(writes[-1].value, writes[-1].outcome, "“saved”")
        paint_outcome(frame, scene, answered, below.split_top(OUTCOME_ROWS + 1)[0])
    elif diagram.subject:
        _paint_writes(frame, scene, layout, _latest_steps(layout, writes), below)
    for x in layout.walls:
        paint_wall(frame, scene, box._replace(x=x, width=1))
    return frame


def _has_latest_write(scene: Scene, writes: Sequence[ScriptedWrite]) -> bool:
    """Return whether the write that the cards show has been traced, and not only an earlier one."""
    began = max((write.began for write in scene.view.followed.writes), default=0)
    return bool(writes) and writes[-1].began >= began


def _latest_steps(layout: ColumnLayout, writes: Sequence[ScriptedWrite]) -> tuple[DiagramRow, ...]:
    """Return the steps of the latest write on each side."""
    latest = {client_x(layout, write.steps[0].links[0]): write for write in writes}
    return tuple(step for write in latest.values() for step in write.steps)


def _paint_writes(
    frame: Frame, scene: Scene, layout: ColumnLayout, steps: tuple[DiagramRow, ...], box: Box
) -> None:
    lifelines = box._replace(y=box.y - 1, height=box.height + 1)
    paint_lifelines(frame, scene, layout, lifelines, steps, names=False)
    for rows, wide in enlarged_rows(layout, PicturedStory(steps), box.height):
        paint_rows(frame, scene, layout, box, rows, wide)
