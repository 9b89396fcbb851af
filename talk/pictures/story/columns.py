"""Draws one column for each node: the Overview's card with a large value, and its lifeline."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.values.members import NodeId
from talk.pictures.big_font import render_large_text
from talk.pictures.story.arrows import paint_arrows
from talk.pictures.story.steps import (
    DIM,
    ScriptedWrite,
    as_earlier,
    has_kind,
    key_owners,
    other_player_steps,
    write_steps,
)
from talk.pictures.tiles import MASTER_FILL, paint_tile, supports_half_blocks
from talk.pictures.views.copies import paint_wall
from tui.draw.frame import CellStyle, Frame
from tui.draw.node_box import paint_centred, value_style
from tui.draw.panel import Box, first_fitting, fit
from tui.glyphs import SETS
from tui.scene import Scene
from tui.screens.overview.cards import card_labels, paint_cards
from tui.screens.overview.columns import PITCH_MIN, Column, ColumnLayout
from tui.screens.overview.lifelines import paint_lifelines
from tui.screens.overview.pictured_nodes import present_nodes
from tui.screens.overview.step_labels import client_x
from tui.screens.panels.cluster_picture.values import stored_value
from tui.screens.panels.followed import followed_copies, highlighted_key
from tui.status.details.key_copies import NO_COPIES, NodeCopy
from tui.status.details.write_steps import Step, has_client
from tui.status.state.masters import architecture_of

_LANE: Final = 8
"""Cells before the cards of each side, for that side's player."""
_STEP_ROWS: Final = 6
"""Rows that the cards leave for a write whose focus is wide."""
_BODY_ROWS: Final = (8, 5, 4, 2)
"""The heights of a card's value and note that suit the sizes of the large font."""
_BODY: Final = CellStyle("muted", "bar.bg")


class _CardBody(NamedTuple):
    value: str = ""
    note: str = ""
    style: CellStyle = _BODY


def lay_out_story_columns(scene: Scene, box: Box) -> ColumnLayout | None:
    """Divide the width among all nodes, or return None if they don't fit. The dashboard's layout
    would reserve room for the labels of its rows.
    """
    nodes = present_nodes(scene)
    sides = nodes.sides or [list(nodes.states)]
    pitch = (box.width + 1 - _LANE * len(sides)) // max(1, len(nodes.states))
    if pitch < PITCH_MIN or not nodes.states:
        return None
    columns: list[Column] = []
    walls: list[int] = []
    x = box.x
    for side in sides:
        if columns:
            walls.append(x)
        x += _LANE
        for name in side:
            columns.append(Column((name,), name, x, pitch - 1))
            x += pitch
    return ColumnLayout(Box(box.x, 0, _LANE - 1, 0), tuple(columns), tuple(walls))


def paint_columns(
    frame: Frame,
    scene: Scene,
    layout: ColumnLayout,
    box: Box,
    *,
    steps: Sequence[Step] = (),
    writes: Sequence[ScriptedWrite] = (),
) -> None:
    """Draw the cards above the steps of a recovery, or above the latest write on each side."""
    header_rows = len(card_labels(scene, NO_COPIES, 0))
    room = box.height - header_rows - _STEP_ROWS
    body_rows = next((rows for rows in _BODY_ROWS if rows <= room), _BODY_ROWS[-1])
    cards, rows = box.split_top(header_rows + body_rows)
    header, bodies = cards.split_top(header_rows)
    players = {client_x(layout, write.steps[0].links[0]): write for write in writes}
    own = next(
        (each for each in reversed(players.values()) if each.key == highlighted_key(scene)), None
    )
    requests = [write.steps[0] for write in players.values()]
    paint_cards(frame, scene, layout, NO_COPIES, header)
    paint_lifelines(frame, scene, layout, box.split_top(cards.height - 1)[1], requests, names=False)
    for x in (box.x, *layout.walls):  # The players replace the dashboard's labels.
        paint_centred(frame, Box(x, cards.y, _LANE, cards.height), "", CellStyle())
    for x in layout.walls:
        paint_wall(frame, scene, Box(x, box.y, 1, box.height))
    if own is not None:
        steps = list(write_steps(own))
        if _is_key_lost(scene):
            steps = [as_earlier(step) for step in steps]
    paint_arrows(frame, scene, layout, rows, steps)
    for x, write in players.items():
        player = " you " if write is own else "others"
        frame.text(x - 1, cards.bottom - 1, player, "title", bg="done.bg", bold=True)
        if write is not own:
            paint_arrows(frame, scene, layout, rows, other_player_steps(write, len(steps)))
    for column in layout.columns:
        name = column.nodes[0]
        _paint_role(frame, scene, name, Box(column.x, header.bottom - 1, column.width, 1))
        body = _card_body(scene, name, steps, own)
        _paint_body(frame, scene, name, body, bodies._replace(x=column.x, width=column.width))


def _paint_role(frame: Frame, scene: Scene, name: NodeId, row: Box) -> None:
    """Replace the card's role where the talk has its own colour or word for it."""
    role = present_nodes(scene).role_of(scene, name)
    if role == "master":
        title = first_fitting([f"{SETS[scene.glyphs].crown} MASTER", "MASTER"], row.width)
        paint_tile(frame, row, [title], MASTER_FILL, half_blocks=False)
    elif role == "member" and architecture_of(scene.view) == "failover":
        paint_centred(frame, row, "standby", _BODY)


def _card_body(
    scene: Scene, name: NodeId, steps: Sequence[Step], write: ScriptedWrite | None
) -> _CardBody:
    is_owner = architecture_of(scene.view) == "masterless" and name in key_owners(scene)
    note = "owner" if is_owner else ""
    if present_nodes(scene).states[name].condition == "down":
        return _CardBody("DOWN", note, CellStyle("bad", "bad.bg", bold=True))
    copy = followed_copies(scene).nodes.get(name, NodeCopy(name, "unknown"))
    if copy.values:
        stored = stored_value(copy)
        style = value_style(stored)
        if style.bg != _BODY.bg and not _is_in_focus(name, steps):
            style = _BODY._replace(fg=style.bg)
        if stored.kind != "current":
            note = copy.label
        return _CardBody("/".join(copy.values), note, style)
    for step in steps:
        if (
            step.meaning is not None
            and has_kind(step, "followed hint")
            and step.links[0].source == name
        ):
            return _CardBody("/".join(step.meaning.values), "delivered", _BODY._replace(fg="faint"))
    was_reached = any(link[1:] == (name, "arrived") for step in steps for link in step.links)
    if write is not None and was_reached and _is_key_lost(scene):
        return _CardBody(f"{write.value} is lost", style=CellStyle("badge", "bad", bold=True))
    if write is not None and copy.state == "missing":
        return _CardBody(f"no {write.value}", note)
    return _CardBody(note=note, style=_BODY._replace(fg="accent", bold=True))


def _is_in_focus(name: NodeId, steps: Sequence[Step]) -> bool:
    """Return whether a wide arrow points at a node. A response concerns all copies."""
    focus = [step for step in steps if step.role != DIM]
    return has_client(focus) or any(link.target == name for step in focus for link in step.links)


def _is_key_lost(scene: Scene) -> bool:
    copies = followed_copies(scene).nodes.values()
    return scene.view.followed.was_stored and not any(copy.values for copy in copies)


def _paint_body(frame: Frame, scene: Scene, name: NodeId, body: _CardBody, box: Box) -> None:
    area, note = box.split_bottom(1)
    paint_centred(frame, note, fit(body.note, box.width), body.style)
    # The large font has only capitals, so it would misrepresent any other value.
    is_large = body.value.isupper() and supports_half_blocks(scene)
    letters = render_large_text(body.value, area.width, 2 * area.height) if is_large else None
    if letters is None or len(letters) > area.height:
        paint_centred(frame, area if body.note else box, fit(body.value, box.width), body.style)
        return
    paint_centred(frame, area, "", body.style)
    frame.add_alt_text(f"{name} {body.value}")
    for y, row in enumerate(letters, area.y + (area.height - len(letters) + 1) // 2):
        frame.text(area.x, y, row.center(area.width), body.style.fg, bg=body.style.bg)
