"""The card at the top of each column of the Overview.

n4 killed      The name, and the state or the injected fault if the node isn't healthy.
 follower      The node's role, under an architecture with a master.
  ✓ milk       The value of the followed key. A tick means that a client was told it is saved.
 replica       The role of that copy.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.details.key_copies import KeyCopies, NodeCopy
from cluster.observe.details.short_values import shortened, sibling_texts
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.diagnoses import FAILED_DISK
from cluster.observe.state.nodes.node_states import NodeState
from cluster.observe.view.episodes.model import MasterRole
from cluster.util.glyphs import SETS
from cluster.util.text_width import text_width
from cluster.values.key_names import escape_key
from tui.draw.frame import CONTROL_REPLACEMENTS, CellStyle, Frame, ScreenLink
from tui.draw.panel import Box, first_fitting, fit
from tui.explain.ring_state import former_replicas, shorten
from tui.panels.cards.columns import Column, ColumnLayout
from tui.panels.cards.pictured_nodes import PicturedNodes
from tui.panels.cards.values import stored_value
from tui.pictures.node_box import FILLS, paint_centred, value_style, with_tombstone_as_note
from tui.scene import Scene

_BODY: Final = CellStyle("muted", "bar.bg")
_NEUTRAL_HEADER: Final = CellStyle("title", "done.bg", bold=True)
_OUTDATED: Final = CellStyle("badge", "bad", bold=True)
_BESIDE_OUTDATED: Final = CellStyle("accent", "bar.bg", bold=True)
_ROLES: Final = {"single": "proxy", "primary": "worker"}
"""The role of the nodes other than the master, where they aren't followers."""
_WORD_BREAK: Final = re.compile("[-_/:. ]")
_SERVING: Final = ("alive", "refusing")


class CardRow(NamedTuple):
    text: str
    style: CellStyle = _BODY
    height: int = 1


def card_labels(scene: Scene, copies: KeyCopies, width: int) -> list[str]:
    """Return the name of each row of a card. Rows without data are omitted."""
    labels = [""]
    if architecture_of(scene.view) != "masterless":
        labels.append("role")
    if copies.caption.text:
        labels += _key_label(escape_key(copies.key), width)
    return labels


def _key_label(key: str, width: int) -> tuple[str, str]:
    """Return the name of the value's row. A long key continues in the row below, if it then fits."""
    if label := first_fitting([f"value of {key}", key], width):
        return label, ""
    breaks = [match.end() for match in _WORD_BREAK.finditer(key)]
    for at in (*reversed(breaks), width):
        if max(text_width(key[:at]), text_width(key[at:])) <= width:
            return key[:at], key[at:]
    return shorten(key, width), ""


def full_card_rows(scene: Scene) -> int:
    """Return the rows of a card that has a value."""
    return 3 + (architecture_of(scene.view) != "masterless")


def paint_cards(
    frame: Frame, scene: Scene, layout: ColumnLayout, copies: KeyCopies, box: Box
) -> None:
    """Draw the cards. The rows of `box` that they don't need enlarge the values, or else the names."""
    labels = card_labels(scene, copies, layout.gutter.width)
    padding = box.height - len(labels)
    enlarged = len(labels) - 2 if copies.caption.text else 0
    for row, label in enumerate(labels):
        is_key = bool(copies.caption.text) and row >= enlarged
        y = box.y + row + padding // 2 * is_key
        frame.text(layout.gutter.x, y, label, "accent" if is_key else "faint")
    nodes = layout.pictured_nodes(scene)
    for column in layout.columns:
        if column.counts_others:
            title = first_fitting([f"{column.label} nodes", column.label], column.width)
            rows = [CardRow(title, _NEUTRAL_HEADER), *[CardRow("")] * (len(labels) - 1)]
            if copies.caption.text:  # A blank value would mean that these nodes store nothing.
                rows[-2] = CardRow(first_fitting(["not shown", "…"], column.width))
        else:
            rows = _node_card(scene, nodes, column, copies)
        rows[enlarged] = rows[enlarged]._replace(height=1 + padding)
        y = box.y
        for text, style, height in rows:
            paint_centred(frame, Box(column.x, y, column.width, height), text, style)
            y += height
        target = ScreenLink("members") if column.counts_others else column.nodes[0]
        frame.add_hitbox(column.x, box.y, column.width, box.height, target)


def header_style(scene: Scene, nodes: PicturedNodes, column: Column) -> CellStyle:
    """Return the style of a column's name, which has the colour of the node's state."""
    if column.counts_others or not nodes.is_known:
        return _NEUTRAL_HEADER
    state = nodes.states[column.nodes[0]]
    has_fault = state.healthy and nodes.fault_label(scene, column.nodes[0])
    condition = "doubtful" if state.is_unstable or has_fault else state.condition
    if condition == "down" and not scene.colour:
        return CellStyle("bad", "", bold=True)
    return CellStyle("title" if condition == "up" else "badge", FILLS[condition], bold=True)


def header_names_state(scene: Scene, nodes: PicturedNodes, column: Column) -> bool:
    """Return whether a column's card is wide enough to name an unusual state in words."""
    states = [nodes.states[name] for name in column.nodes]
    if all(state.healthy for state in states):
        return True
    titles = _titles_with_state(scene, column.label, states[0])
    titles += _titles_with_fault(scene, nodes, column)
    return not column.counts_others and bool(first_fitting(titles, column.width))


def header_omits_fault(scene: Scene, nodes: PicturedNodes, column: Column) -> bool:
    """Return whether a node has a fault of its disk or clock that its card doesn't name."""
    if column.counts_others or not nodes.fault_label(scene, column.nodes[0]):
        return False
    return not first_fitting(_titles_with_fault(scene, nodes, column), column.width)


def _titles_with_fault(scene: Scene, nodes: PicturedNodes, column: Column) -> list[str]:
    """Return the titles that name a node's faults, unless it has a state that they don't explain."""
    name = column.nodes[0]
    state = nodes.states[name]
    if not state.healthy and not (state.diagnosis in FAILED_DISK and state.word in _SERVING):
        return []
    return [f"{column.label} {label}" for label in nodes.fault_label(scene, name)]


def _titles_with_state(scene: Scene, label: str, state: NodeState) -> list[str]:
    word = state.cause or state.label
    if state.condition == "down":
        word = state.note or word
    titles = [f"{state.glyph(scene.glyphs)} {label} {word}", f"{label} {word}"]
    # The peers consider a paused node dead, but that word alone would hide the pause.
    return titles if state.cause == "paused" else [*titles, f"{label} {state.label}"]


def _node_card(
    scene: Scene, nodes: PicturedNodes, column: Column, copies: KeyCopies
) -> list[CardRow]:
    name = column.nodes[0]
    rows = [CardRow(_title(scene, nodes, column), header_style(scene, nodes, column))]
    if architecture_of(scene.view) != "masterless":
        rows.append(_role_row(scene, nodes.role_of(scene, name), column.width))
    if copies.caption.text:
        copy = copies.nodes.get(name, NodeCopy(name, "unknown"))
        value, note = _copy_rows(scene, copy, column.width)
        if (
            scene.step_picture.contrasts_outdated
            and copy.values
            and _awaits_repair(scene, nodes, copies)
        ):
            value = value._replace(
                style=_OUTDATED if copy.state == "outdated" else _BESIDE_OUTDATED
            )
        rows += [value, note]
    return rows


def _awaits_repair(scene: Scene, nodes: PicturedNodes, copies: KeyCopies) -> bool:
    """Return whether an experiment has left a running replica outdated, which is then its point."""
    if nodes.sides or not scene.shows_experiment:
        return False
    running = (copy for copy in copies.nodes.values() if copy.is_replica and not copy.last_known)
    return any(copy.state == "outdated" for copy in running)


def _copy_rows(scene: Scene, copy: NodeCopy, width: int) -> list[CardRow]:
    stored = stored_value(copy)
    if text_width("/".join(copy.values)) > width:
        stored = with_tombstone_as_note(stored)
        copy = replace(copy, values=stored.values)
    value = _value_text(scene, copy, width) or first_fitting([stored.placeholder], width)
    notes = (*stored.notes, "old") if copy.state == "outdated" else stored.notes
    if stored.kind == "hint":  # In a column, "hint n4" would seem to name the node itself.
        notes = (copy.label, "hint")
    if stored.kind == "hint" and copy.state == "conflicting":  # Rival hints must not look alike.
        stored = stored._replace(kind="concurrent" if copy.branch else "current")
    note = first_fitting(former_replica_notes(scene, copy) or notes, width)
    return [CardRow(value, value_style(stored)), CardRow(note, _BODY._replace(fg=stored.note_role))]


def former_replica_notes(scene: Scene, copy: NodeCopy) -> tuple[str, ...]:
    """Return the notes for an empty card whose node has just given the key away, or else none."""
    has_moved = copy.state == "none" and copy.node in former_replicas(scene)
    return ("was replica", "ex-replica", "moved") if has_moved else ()


def _title(scene: Scene, nodes: PicturedNodes, column: Column) -> str:
    label, state = column.label, nodes.states[column.nodes[0]]
    groups = [[f"{label} {state.note}".strip()], [label]]
    if state.is_unstable and state.healthy:
        groups.insert(1, [f"{SETS[scene.glyphs].suspect} {label}"])
    if not state.healthy:
        symbol = state.glyph(scene.glyphs)
        groups = [_titles_with_state(scene, label, state), [f"{symbol} {label}", symbol + label]]
    titles: list[str] = []
    for group in (_titles_with_fault(scene, nodes, column), *groups):
        if column.nodes[0] == scene.selected:
            titles += [f"{SETS[scene.glyphs].here}{title}" for title in group]
        titles += group
    return first_fitting(titles, column.width) or fit(label, column.width)


def _role_row(scene: Scene, role: MasterRole, width: int) -> CardRow:
    glyphs = SETS[scene.glyphs]
    if role in ("master", "silent master"):
        symbol = glyphs.crown if role == "master" else glyphs.shadow
        text = first_fitting([f"{symbol} master", "master"], width)
        return CardRow(text, _BODY._replace(fg="crown", bold=True))
    member = _ROLES.get(architecture_of(scene.view), "follower")
    if role in ("former master", "former member"):
        earlier = "master" if role == "former master" else member
        return CardRow(first_fitting([f"was {earlier}", f"ex-{earlier}", "–"], width))
    return CardRow(first_fitting([member, "follows"], width) if role else "")


def _value_text(scene: Scene, copy: NodeCopy, width: int) -> str:
    """Return a copy's values. A question mark follows each unconfirmed one."""
    if not copy.values:
        return ""
    tick = SETS[scene.glyphs].yes * copy.is_saved
    marks = ["?" * (copy.is_newest and value in copy.unconfirmed) for value in copy.values]
    marked = [value + mark for value, mark in zip(copy.values, marks, strict=True)]
    if len(marked) == 1:
        # A shortened value always leaves room for a mark, so its name is the same on every card.
        texts = [marked[0], shortened(copy.values[0], copy.known_values, width - 1) + marks[0]]
    else:
        texts = sibling_texts(marked)
    text = first_fitting([each.translate(CONTROL_REPLACEMENTS) for each in texts], width)
    return first_fitting([f"{tick} {text}".lstrip(" "), tick + text, text], width)
