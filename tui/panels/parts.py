"""Drawing helpers that several screens share: log lines, member states, the selected row and the
filter.

A filter matches if all of its words occur, ignoring case. A word that starts with `!` must not
occur. The filter only hides rows, and never changes a count or a verdict.
"""

from __future__ import annotations

from typing import Final

from cluster.observe.state.masters import master_status_of
from cluster.observe.view.model import EventLine, NodeView
from cluster.util.glyphs import SETS, Glyphs, GlyphSet
from cluster.values.members import MemberState, NodeId
from tui.draw.frame import ColourRole, Frame, ScreenLink, StyledSpan
from tui.pictures.cluster.node_layout import SPLIT_LABEL
from tui.scene import Scene

TONE_ROLE: Final = {"plain": "", "good": "good", "warn": "warn", "bad": "bad", "muted": "muted"}


def node_name_colour(scene: Scene, name: NodeId) -> ColourRole:
    return "selection" if name == scene.selected else "title"


def state_glyph(glyphs: Glyphs, state: MemberState) -> StyledSpan:
    """Return the symbol and the colour role of a member state."""
    match state:
        case MemberState.ALIVE:
            return glyphs.alive, "alive"
        case MemberState.SUSPECT:
            return glyphs.suspect, "suspect"
        case MemberState.DEAD | MemberState.REMOVED:
            return glyphs.dead, "dead"
        case MemberState.LEFT:
            return glyphs.left, "muted"


def paint_master_symbol(frame: Frame, scene: Scene, x: int, y: int, node: NodeView) -> None:
    """Draw the master symbol for a node that is acting as master. A node that was master when it
    last reported gets a different symbol.
    """
    glyphs = SETS[scene.glyphs]
    leads = master_status_of(scene.view, node, scene.now)
    if leads:
        shape = glyphs.crown if leads == "acting" else glyphs.shadow
        frame.text(x, y, shape, "crown" if leads == "acting" else "muted", bold=True)


def link_for_event_line(scene: Scene, line: EventLine) -> ScreenLink:
    """Return the link for a log line. The link opens the Messages tab at the time of the logged
    event.
    """
    return ScreenLink("messages", line.node if line.node in scene.view.nodes else None, at=line.at)


MAILBOX_LONG: Final = 1_000
"""Length from which the mailbox of an Erlang process is highlighted."""


def paint_wall_row(frame: Frame, x: int, y: int, width: int, glyphs: GlyphSet) -> None:
    """Draw the wall between two sides of a split, in a table that has a row for each node."""
    frame.text(x, y, ("=" if glyphs == "ascii" else "━") * width, "bad", bold=True)
    middle = x + max(0, width - len(SPLIT_LABEL)) // 2
    frame.text(middle, y, SPLIT_LABEL, "badge", bg="bad", bold=True)
