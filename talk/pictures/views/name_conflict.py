"""A sequence diagram of the messages with which `:global` resolves a name conflict."""

from __future__ import annotations

from functools import partial
from operator import attrgetter
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.values.members import NodeId
from cluster.values.process_messages import ProcessMessage
from talk.pictures.bars import Bar, paint_with_figures
from talk.pictures.big_font import render_large_text
from talk.pictures.tiles import paint_tile, supports_half_blocks
from talk.pictures.views.copies import paint_wall
from talk.pictures.views.sequence import paint_large_sequence, revealed_rows
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.scene import Scene
from tui.status.stories.process_rows import message_row, note_row
from tui.status.stories.sequence import SequenceDiagram, SequenceRow
from tui.view.application import TrackedMessage
from tui.view.format import counted

_CARD_ROWS: Final = 18


class NameConflict(Struct, frozen=True):
    """The observations about a room that runs on two BEAM nodes."""

    room: str = ""
    answers: dict[NodeId, int] = {}
    """The number of answers that the room on each node has acknowledged."""
    messages: tuple[ProcessMessage, ...] = ()
    """The name tables and exit signals that the two nodes have sent to each other."""
    exits: dict[NodeId, str] = {}
    """The exit reason of each room that has ended, as a monitor reported it."""
    answers_left: int | None = None


def conflict_rows(conflict: NameConflict) -> list[SequenceRow]:
    """Return the observed steps. An exit has an arrow only if its signal crossed the link."""
    room = conflict.room
    *_, second = conflict.answers
    rows = [note_row(0, second, (f"a second {room} runs here", "duplicate"), "warn")]
    rows += [message_row(TrackedMessage(each), attrgetter("tag")) for each in conflict.messages]
    for node, reason in conflict.exits.items():
        rows.append(note_row(0, node, (f"{room} exits: {reason}", reason), "bad", "decision"))
    return rows


def _paint_netsplit(scene: Scene, conflict: NameConflict, width: int, height: int) -> Frame:
    """Draw each node's room with its answers, on either side of a wall."""
    frame, half_blocks = Frame(width, height), supports_half_blocks(scene)
    area = Box(0, 1, width, height - 1).inset(0, max(0, height - _CARD_ROWS) // 2)
    halves = area.split_left(width // 2)
    for (node, count), half in zip(conflict.answers.items(), halves, strict=False):
        header, body = half.inset(width // 12, 0).split_top(3 if height > 10 else 1)
        paint_tile(frame, header, [node], "node.bg", half_blocks=half_blocks)
        digits = render_large_text(str(count), body.width, body.height - 4) if half_blocks else None
        lines = [*(digits or ()), " ", f"{conflict.room}: {counted(count, 'answer')}"]
        paint_tile(frame, body, lines, "done.bg", half_blocks=half_blocks, joins_lines=False)
    paint_wall(frame, scene, halves[1]._replace(width=1))
    return frame


def paint_name_conflict(
    scene: Scene, conflict: NameConflict, arrows: int | None, width: int, height: int
) -> Frame:
    """Draw the first `arrows` messages, or only the exit signals if `arrows` is None."""
    if arrows == 0:
        return _paint_netsplit(scene, conflict, width, height)
    signals = tuple(each for each in conflict.messages if each.kind == "exit")
    if arrows is None:
        conflict = replace(conflict, messages=signals)
    elif not signals:
        # The exit can be reported before its signal is decoded, and must not be revealed early.
        conflict = replace(conflict, exits={}, answers_left=None)
    roles = {node: f"({counted(count, 'answer')})" for node, count in conflict.answers.items()}
    diagram = SequenceDiagram(tuple(conflict_rows(conflict)), roles, frozenset(roles))
    figures: list[Bar] = []
    if conflict.answers_left is not None and len(revealed_rows(diagram, arrows)) == len(
        diagram.rows
    ):
        unit = f"of {sum(conflict.answers.values())} answers are left"
        figures.append(Bar("", conflict.answers_left, unit, "bad"))
    paint = partial(paint_large_sequence, scene, diagram, arrows)
    return paint_with_figures(paint, figures, width, height, glyphs=scene.glyphs)
