"""Drawing helpers that several screens share: log lines, member states, the selected row and the
filter.

A filter matches if all of its words occur, ignoring case. A word that starts with `!` must not
occur. The filter only hides rows, and never changes a count or a verdict.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from cluster.membership.members import MemberState, NodeId
from tui.draw.frame import Frame, Jump, ink_at, ink_index
from tui.glyphs import SETS, Glyphs
from tui.scene import Scene, clock, hue
from tui.screens.chrome.painter import fit
from tui.status.state.agreement import agreement
from tui.status.state.coverage import state_of
from tui.status.state.masters import mastership
from tui.view.format import cut_name, short_names, source_label
from tui.view.model import LAB, OBSERVER, EventLine, NodeView
from tui.view.text_width import text_width

TONE_ROLE: Final = {"plain": "", "good": "good", "warn": "warn", "bad": "bad", "muted": "muted"}


@lru_cache(maxsize=64)
def _words(wanted: str) -> tuple[tuple[str, bool], ...]:
    words = [(word.removeprefix("!"), not word.startswith("!")) for word in wanted.lower().split()]
    return tuple((word, required) for word, required in words if word)


def matches_filter(wanted: str, text: str) -> bool:
    """Return whether a text matches a filter."""
    if not wanted:
        return True
    text = text.lower()
    return all((word in text) == required for word, required in _words(wanted))


def filtered_lines(scene: Scene, lines: Iterable[EventLine]) -> list[EventLine]:
    """Return the log lines whose node name or text matches the filter."""
    if not scene.filter:
        return list(lines)
    return [line for line in lines if matches_filter(scene.filter, f"{line.node} {line.text}")]


def filtered_nodes(scene: Scene) -> list[NodeView]:
    """Return the nodes whose name or state matches the filter."""
    nodes = list(scene.view.nodes.values())
    if not scene.filter:
        return nodes
    judged = agreement(scene.view, scene.now)
    return [
        node for node in nodes
        if matches_filter(
            scene.filter,
            f"{node.name} {(state := state_of(node, judged, scene.now)).word} {state.said}",
        )
    ]  # fmt: skip


def hidden(shown: int, of: int) -> str:
    """Describe how many rows the filter hides, or return an empty string if it hides none."""
    return f"{of - shown:,} of {of:,} hidden" if shown < of else ""


def visible_names(names: list[NodeId], selected: NodeId | None, rows: int) -> list[NodeId]:
    """Return the node names that fit in `rows`, always including the selected node.

    If some names don't fit, the last row is left free to show how many are omitted.
    """
    if len(names) <= rows:
        return names
    fitting = max(1, rows - 1)
    at = names.index(selected) if selected is not None and selected in names else 0
    start = min(max(0, at - fitting + 1), len(names) - fitting)
    return names[start : start + fitting]


def rows_around(names: list[NodeId], selected: NodeId | None, rows: int) -> list[NodeId]:
    """Return as many consecutive names as fit in `rows`, always including the selected node."""
    at = names.index(selected) if selected is not None and selected in names else 0
    start = max(0, at - rows + 1)
    return names[start : start + rows]


def state_glyph(glyphs: Glyphs, state: MemberState) -> tuple[str, str]:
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


def paint_master_mark(frame: Frame, scene: Scene, x: int, y: int, node: NodeView) -> None:
    """Draw the master symbol for a node that is acting as master. A node that was master when it
    last reported gets a different symbol.
    """
    glyphs = SETS[scene.glyphs]
    leads = mastership(scene.view, node, scene.now)
    if leads:
        shape = glyphs.crown if leads == "acting" else glyphs.shadow
        frame.text(x, y, shape, "crown" if leads == "acting" else "muted", bold=True)


def name_role(scene: Scene, name: NodeId) -> str:
    """Return the colour role of a node's name. Sources that aren't nodes are muted."""
    return "muted" if name in (LAB, OBSERVER) else f"owner{hue(scene.view, name)}"


def highlight_row(frame: Frame, y: int) -> None:
    """Give a whole row the background of a selected row."""
    row = frame.inks[y]
    for x, index in enumerate(row):
        ink = ink_at(index)
        row[x] = ink_index(ink._replace(bg="selected.bg"))


def paint_rule(frame: Frame, y: int, scene: Scene) -> None:
    """Draw a faint horizontal line across the screen."""
    frame.text(1, y, SETS[scene.glyphs].line * (frame.width - 2), "rule")


def jump_to(scene: Scene, line: EventLine) -> Jump:
    """Return the link for a log line. The link opens the Messages tab at the time of the logged
    event.
    """
    return Jump("flow", line.node if line.node in scene.view.nodes else None, at=line.at)


def paint_event(
    frame: Frame,
    scene: Scene,
    place: tuple[int, int],
    width: int,
    line: EventLine,
    name_width: int,
    *,
    brief: bool = False,
) -> None:
    """Draw a log line with its time, node and text. `brief` omits the hour."""
    x, y = place
    fact = scene.line.fact if scene.line is not None else None
    if fact is not None and (fact.at, fact.node) == (line.at, line.node):
        frame.text(x, y, " " * width, bg="selected.bg")
        frame.text(x - 2, y, SETS[scene.glyphs].here, "notice", bold=True)
    when = clock(scene, line.at, 3)
    end = frame.text(x, y, when[3:] if brief else when, "faint")
    frame.hit(x, y, end - x, 1, jump_to(scene, line))
    end += 2
    label = source_label(line.node)
    if text_width(label) > name_width:
        label = short_names(scene.view.nodes, name_width).get(label, label)
    frame.text(end, y, cut_name(label, name_width), name_role(scene, line.node), bold=True)
    end += name_width + 2
    frame.text(end, y, fit(line.text, x + width - end), TONE_ROLE[line.tone])


MAILBOX_LONG: Final = 1_000
"""Length from which the mailbox of an Erlang process is highlighted."""
