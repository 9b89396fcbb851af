"""The membership views as large cells, each with what one node believes about one peer."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.observe.state.incident_accounts import incident_accounts
from cluster.util.glyphs import SETS
from cluster.values.members import MemberState, NodeId
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.draw.tiles import paint_tile
from tui.scene import Scene, supports_half_blocks

_FILLS: Final = {
    "alive": "good.bg",
    "back": "accent",
    "suspect": "warn",
    "dead": "bad",
}


def paint_view_column(
    frame: Frame, scene: Scene, observer: NodeId, peers: Sequence[NodeId], box: Box
) -> None:
    """Draw a node's view of `peers` from top to bottom, with each state in words."""
    pitch = max(1, min(4, box.height // len(peers)))
    top = box.y + (pitch in (2, 4))  # These cells have no margin above them.
    for index, peer in enumerate(peers[: box.height]):
        cell = Box(box.x, top + index * pitch, box.width, 1 if pitch == 2 else pitch)
        state = _believed_state(scene, observer, peer)
        text = first_fitting([f"{peer} {state}", _marked_name(scene, peer, state)], box.width)
        _paint_cell(frame, scene, cell, text, state)


def paint_view_row(
    frame: Frame, scene: Scene, observer: NodeId, peers: Sequence[NodeId], box: Box
) -> None:
    """Draw a node's view of `peers` from left to right, and mark those that have returned."""
    pitch = (box.width + 1) // len(peers)
    incidents = incident_accounts(scene.view, scene.now)
    returned = {name for incident in incidents for name in incident.subjects}
    for index, peer in enumerate(peers):
        if peer == observer:
            continue
        state = _believed_state(scene, observer, peer)
        if state == "alive" and peer in returned:
            state = "back"
        cell = box._replace(x=box.x + index * pitch, width=pitch - 1)
        _paint_cell(frame, scene, cell, _marked_name(scene, peer, state), state)


def _believed_state(scene: Scene, observer: NodeId, peer: NodeId) -> str:
    belief = scene.view.nodes[observer].beliefs.get(peer)
    if belief is None:
        return "alive" if peer == observer else "unknown"
    # A removal from the ring follows a death after a while, and must not change the picture.
    return "dead" if belief.state is MemberState.REMOVED else belief.state.name.lower()


def _marked_name(scene: Scene, peer: NodeId, state: str) -> str:
    glyphs = SETS[scene.glyphs]
    marks = {"alive": "", "back": "+", "suspect": glyphs.suspect, "unknown": "?"}
    return f"{marks.get(state, glyphs.dead)}{peer}"


def _paint_cell(frame: Frame, scene: Scene, box: Box, text: str, state: str) -> None:
    fill, role = _FILLS.get(state, "bar.bg"), "good" if state == "alive" else ""
    paint_tile(frame, box, [text], fill, half_blocks=supports_half_blocks(scene), text_role=role)
