"""A room that runs twice, and the messages that kill or merge the duplicate after the heal."""

from __future__ import annotations

from operator import attrgetter
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.observe.traces.process_rows import message_row, note_row
from cluster.observe.traces.sequence import SequenceDiagram, SequenceRow
from cluster.observe.view.application import TrackedMessage
from cluster.util.grammar import counted
from cluster.values.members import NodeId
from cluster.values.observer.process_messages import ProcessMessage
from talk.pictures.bars import Bar
from talk.pictures.views.sequence import ROOMY_HEIGHT, paint_large_sequence
from tui.draw.big_font import render_large_text
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.draw.tiles import paint_tile
from tui.panels.cards.walls import paint_healed_wall, paint_wall
from tui.scene import Scene, supports_half_blocks

_CARD_ROWS: Final = 18


class NameConflict(Struct, frozen=True):
    """The observations about a room that runs on two BEAM nodes."""

    room: str = ""
    answers: dict[NodeId, int] = {}
    """The number of answers that the room on each node has acknowledged."""
    messages: tuple[ProcessMessage, ...] = ()
    """The name tables, exit signals and merges that the two nodes have sent to each other."""
    exits: dict[NodeId, str] = {}
    """The exit reason of each room that has ended, as a monitor reported it."""
    answers_left: int | None = None


def ends_duplicate(message: ProcessMessage) -> bool:
    """Return whether a message is a call of `Process.exit/2`, or a room's handoff of its answers."""
    if message.kind == "exit":
        return not message.linked
    # A replica also receives `:merge`, but under its registered name.
    return (message.kind, message.tag) == ("call", ":merge") and not message.receiver.name


def conflict_rows(conflict: NameConflict) -> list[SequenceRow]:
    """Return the observed steps. An exit has an arrow only if its signal crossed the link."""
    room = conflict.room
    *_, second = conflict.answers
    rows = [note_row(0, second, (f"a second {room} runs here", "duplicate"), "warn")]
    rows += [message_row(TrackedMessage(each), attrgetter("tag")) for each in conflict.messages]
    for node, reason in conflict.exits.items():
        role = "good" if reason == ":normal" else "bad"
        rows.append(note_row(0, node, (f"{room} exits: {reason}", reason), role, "decision"))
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
    """Draw the first `arrows` messages, or only the decisive message if `arrows` is None."""
    if arrows == 0:
        return _paint_netsplit(scene, conflict, width, height)
    frame, revealed = Frame(width, height), _revealed_part(conflict, arrows)
    frame.paste(paint_large_sequence(scene, _sequence(revealed), arrows, width, height - 1), 0, 1)
    if conflict.messages or conflict.exits:
        paint_healed_wall(frame, Box(width // 2, 1, 1, 3 if height > ROOMY_HEIGHT else 1))
    return frame


def conflict_figures(conflict: NameConflict, arrows: int | None) -> list[Bar]:
    """Return the number of answers that are left, once the diagram has revealed every step."""
    if arrows == 0 or not conflict.answers:
        return []
    left, given = _revealed_part(conflict, arrows).answers_left, sum(conflict.answers.values())
    if left is None:
        return []
    return [Bar("", left, f"of {given} answers kept", "good" if left == given else "bad")]


def _revealed_part(conflict: NameConflict, arrows: int | None) -> NameConflict:
    decisive = tuple(filter(ends_duplicate, conflict.messages))
    if arrows is None:
        return replace(conflict, messages=decisive[:1])
    if not decisive:
        # The exit can be reported before its cause is decoded, and must not be revealed early.
        return replace(conflict, exits={}, answers_left=None)
    if arrows < len(conflict.messages):
        return replace(conflict, answers_left=None)
    return conflict


def _sequence(conflict: NameConflict) -> SequenceDiagram:
    roles = {node: f"({_answers_on(conflict, node)})" for node in conflict.answers}
    return SequenceDiagram(tuple(conflict_rows(conflict)), roles, frozenset(roles))


def _answers_on(conflict: NameConflict, node: NodeId) -> str:
    if conflict.answers_left is None:
        return counted(conflict.answers[node], "answer")
    if node in conflict.exits:
        return f"had {conflict.answers[node]}"
    return counted(conflict.answers_left, "answer")
