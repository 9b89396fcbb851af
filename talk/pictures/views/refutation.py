"""A suspicion and its refutation from left to right, with one row for each peer.

The first two columns show what happened earlier on the slide. The last one shows what the peers
believe now.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.values.members import NodeId
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.draw.tiles import FILLS, paint_centred, paint_tile
from tui.scene import Scene, supports_half_blocks

COLUMN_WIDTH_MAX: Final = 27
ARROW_WIDTH: Final = 6
HEADING_ROWS: Final = 2


class Refutation(NamedTuple):
    """A suspected node's announcement that it is alive."""

    node: NodeId
    peers: tuple[NodeId, ...]
    """The nodes that suspected it."""


def paint_refutation(scene: Scene, refutation: Refutation, width: int, height: int) -> Frame:
    """Draw the peers that suspected a node, the node's reply, and the peers' current views."""
    frame, name = Frame(width, height), refutation.node
    peers = refutation.peers[: height - HEADING_ROWS]
    pitch = min(4, (height - HEADING_ROWS) // len(peers))
    rows = pitch * len(peers)
    top = (height - rows + HEADING_ROWS) // 2
    column_width = min(COLUMN_WIDTH_MAX, (width - 2 * ARROW_WIDTH) // 3)
    left = (width - 3 * column_width - 2 * ARROW_WIDTH) // 2
    before, reply, after = (
        Box(left + index * (column_width + ARROW_WIDTH), top, column_width, rows)
        for index in range(3)
    )
    for column, headings in (
        (before, (f"1. {name} is silent", "1. Silent")),
        (reply, (f"2. {name} refutes the rumour", f"2. {name} refutes it", "2. Refutation")),
        (after, ("3. The peers' views now", "3. The peers' views", "3. Views")),
    ):
        heading = first_fitting(headings, column_width)
        paint_centred(frame, column, top - HEADING_ROWS, heading, "title", bold=True)
    half_blocks = supports_half_blocks(scene)
    arrow = "-->" if scene.glyphs == "ascii" else "━━▶"
    for column in (before, reply):
        frame.text(column.right + 2, top + (rows - 1) // 2, arrow, "title", bold=True)
    tile_rows = 3 if pitch >= 3 else 1
    reply = reply._replace(height=rows - pitch + tile_rows)
    paint_tile(frame, reply, [f"{name}: “I'm alive!”"], "accent", half_blocks=half_blocks)
    for index, peer in enumerate(peers):
        for column, state in ((before, "suspect"), (after, _current_view(scene, peer, name))):
            tile = column._replace(y=top + index * pitch, height=tile_rows)
            text = first_fitting([f"{peer}: “{name} is {state}”", f"{peer}: {state}"], column_width)
            paint_tile(frame, tile, [text], FILLS.get(state, "done.bg"), half_blocks=half_blocks)
    return frame


def _current_view(scene: Scene, observer: NodeId, subject: NodeId) -> str:
    node = scene.view.nodes.get(observer)
    belief = node.beliefs.get(subject) if node is not None else None
    return belief.state.name.lower() if belief is not None else "unknown"
