"""The Membership panel with one row per node, for external systems and applications.

A wide panel shows a table, and a narrow one shows one figure per node. If there are more nodes than
rows, the nodes with a problem come first and the healthy nodes are packed into a grid. The bottom
border shows the measured results of the clients' writes, so that a lost write is always visible.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.observe.health.absences import down_or_unreachable
from cluster.observe.state.nodes.agreement import is_live, member_agreement
from cluster.observe.state.nodes.connection import is_disconnected
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.state.observed import NOT_INSPECTED, is_adapter_detached
from cluster.observe.state.system import engine_info
from cluster.observe.view.screen_names import ScreenName
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.util.quantities import duration
from cluster.util.text_width import text_width
from cluster.values.members import NodeId
from tui.draw.frame import Frame, NextColumn, ScreenLink, StyledSpan, StyledText, StyledVariants
from tui.draw.panel import Box, first_fitting, paint_panel
from tui.explain.checks import check_read_write_guarantees
from tui.explain.filtering import filtered_nodes, hidden_rows_text
from tui.explain.ring_state import LABEL_WIDTH, sides_in_order
from tui.panels.external.process_tags import name_counts
from tui.panels.members.table import (
    MemberRows,
    columns_beside_history,
    current_master_cell,
    paint_history_column,
    paint_node_name,
    paint_row_background,
    paint_table,
    state_label,
    summarize_members,
)
from tui.panels.parts import paint_master_symbol
from tui.scene import Scene

TABLE_MIN_WIDTH: Final = 54
"""Panel width in columns from which the table with a header is used."""
_RUNNING: Final = ("alive", "refusing")


def membership_panel_height(scene: Scene, width: int) -> int:
    """Return the height that the panel needs to give every node its own row."""
    return max(1, len(scene.view.nodes)) + 2 + (width >= TABLE_MIN_WIDTH)


def paint_membership_panel(
    frame: Frame, scene: Scene, box: Box, tab: ScreenName | None = "members"
) -> None:
    members = summarize_members(scene, max(4, min(LABEL_WIDTH, box.width // 3)))
    names = [node.name for node in filtered_nodes(scene)]
    subtitle, rows = hidden_rows_text(len(names), len(members.states)), box.height - 3
    one_row_each = len(names) <= box.height - 2
    as_table = box.width >= TABLE_MIN_WIDTH and len(names) <= rows
    status, role = membership_status(scene)
    content = paint_panel(
        frame,
        box,
        "Membership",
        tab=tab,
        subtitle=subtitle or ("a row is one node's view" if as_table and len(names) > 1 else ""),
        status=status,
        status_role=role,
        legend=write_guarantees_legend(scene, box.width),
    )
    if content.height < 1 or content.width < 12 or not names:
        return
    if as_table:
        columns = columns_beside_history(members, names, content.width)
        paint_table(frame, members, content, names, columns, paint_rest=paint_history_column)
    elif one_row_each:
        _paint_node_rows(frame, members, content, names)
    else:
        _paint_unhealthy_list_and_node_grid(frame, members, content, names)


def membership_status(scene: Scene) -> StyledVariants:
    """Return the panel's status text in several lengths, and its colour role."""
    glyphs, membership = SETS[scene.glyphs], member_agreement(scene.view, scene.now)
    if is_adapter_detached(scene.view):
        return (NOT_INSPECTED,), "muted"
    if is_disconnected(scene.view, scene.now) and not scene.view.is_stopped:
        return (f"{glyphs.silent} no reports",), "warn"
    if len(membership.network_groups) > 1:
        return (f"{glyphs.no} {len(membership.network_groups)} sides",), "bad"
    members = {n: s for n, s in node_states(scene.view, scene.now).items() if s.word != "left"}
    states = members.values()
    alive = {n for n, s in members.items() if s.word in _RUNNING and not (s.unready or s.lacks_peers)}  # fmt: skip
    accused = {name for name, state in members.items() if state.is_wrongly_accused}
    others = members.keys() - alive - accused
    count, word = len(members) - len(others), "running" if accused else "alive"
    conditions = {state.condition for state in states if not state.healthy}
    if not states or conditions == {"joining"}:
        mark, role = glyphs.joining, "muted"
    elif not conditions and any(membership.subjects[name].accusers for name in membership.isolated):
        return (f"{glyphs.suspect} views differ",), "warn"
    elif not conditions:
        mark, role = glyphs.yes, "good"
    else:
        mark, role = (glyphs.no, "bad") if "down" in conditions else (glyphs.suspect, "warn")
    if accused and others and down_or_unreachable(scene.view, scene.now, others) != "down":
        return (f"{mark} at least {count:,} running", f"{count:,}+ running"), role
    return (
        f"{mark} {count:,} of {len(states):,} {word}",
        f"{count:,}/{len(states):,} {word}",
    ), role


def write_guarantees_legend(scene: Scene, width: int) -> list[StyledText]:
    """Return the legend of the Membership panel, which shows whether each guarantee about client
    writes holds. Violated guarantees come first.
    """
    engine = engine_info(scene.view)
    if engine is not None:
        return [[(f"{engine.engine} is polled every {duration(engine.every_us)}", "faint")]]
    entries: list[StyledText] = []
    for check in sorted(check_read_write_guarantees(scene), key=lambda check: check.mark != "no"):
        role = "bad" if check.mark == "no" else "muted"
        if text := first_fitting((check.brief, check.figure), width - 7):
            entries.append([check.symbol_and_colour(SETS[scene.glyphs]), (f" {text}", role)])
    return entries


def _paint_name_and_state(
    frame: Frame, members: MemberRows, name: NodeId, x: int, y: int
) -> NextColumn:
    """Draw a node's name and state in the compact layout, which has no header, and return the next
    column.
    """
    paint_node_name(frame, members, name, x, y)
    x += members.name_width + 1
    if members.has_masters:
        paint_master_symbol(frame, members.scene, x, y, members.scene.view.nodes[name])
        x += 2
    return frame.write_spans(x, y, state_label(members, name))


def _peer_agreement_text(members: MemberRows, name: NodeId) -> str:
    """Return a text such as "3 of 4 agree" for a node that is suspect or dead."""
    state = members.states[name]
    if state.word not in ("suspect", "dead", "removed") or members.membership.network_groups:
        return ""
    return f"{state.agreeing} of {state.observers} agree" if state.observers else ""


def _node_status_note(members: MemberRows, name: NodeId, width: int) -> StyledSpan:
    """Return a short note about a node, and the note's colour role. The note is shown when the row
    is too narrow for the node's history chart.
    """
    node = members.scene.view.nodes[name]
    if text := _peer_agreement_text(members, name):
        return text, members.states[name].theme_role
    sides = members.membership.network_groups
    if any(name in side for side in sides):
        others = [members.labels[other] for side in sides if name not in side for other in side]
        texts = f"cut off from {' '.join(others)}", f"cut off from {len(others)}", "cut off"
        return first_fitting(texts, width), "bad"
    if is_live(node, members.scene.now) and (hints := node.hint_count):
        return counted(hints, "hint"), "warn"
    return "", ""


def _master_or_replica_count_cell(members: MemberRows, name: NodeId) -> StyledSpan:
    """Return the single value that a narrow row shows for a node, and its colour role."""
    view = members.scene.view
    if members.has_masters:
        return current_master_cell(members.scene, view.nodes[name])
    if view.observed.processes:
        return name_counts(members.scene).get(name, ""), "muted"
    if engine_info(view) is not None or name not in members.replicas:
        return "", ""
    return counted(members.replicas[name], "replica"), "muted"


def _paint_node_rows(frame: Frame, members: MemberRows, box: Box, names: Sequence[NodeId]) -> None:
    rows = list(enumerate(names, box.y))
    x = max(_paint_name_and_state(frame, members, name, box.x, y) for y, name in rows) + 2
    figures = [_master_or_replica_count_cell(members, name) for name in names]
    notes = [_node_status_note(members, name, box.right - x) for name in names]
    width = max(text_width(text) for text, _ in figures)
    if width and x + width + 1 + max(text_width(text) for text, _ in notes) <= box.right:
        for (y, _), (text, role) in zip(rows, figures, strict=True):
            frame.text(x, y, text, role)
        x += width + 1
    if not any(text for text, _ in notes):
        nodes = [members.scene.view.nodes[name] for name in names]
        paint_history_column(frame, members, Box(x, box.y, box.right - x, len(names)), nodes, None)
    for (y, name), (text, role) in zip(rows, notes, strict=True):
        if x + text_width(text) <= box.right:
            frame.text_right(box.right, y, text, role)
        paint_row_background(frame, members, name, Box(box.x - 1, y, box.width + 2, 1))


def _paint_unhealthy_list_and_node_grid(
    frame: Frame, members: MemberRows, box: Box, names: Sequence[NodeId]
) -> None:
    sides = sides_in_order(members.scene)[: box.height // 2]
    for y, side in enumerate(sides, box.y):
        texts = " ".join(members.labels[name] for name in side), counted(len(side), "node")
        frame.text(
            box.x, y, first_fitting([f"one side: {text}" for text in texts], box.width), "bad"
        )
    box = box.split_top(len(sides))[1]
    problems = [name for name in names if not members.states[name].healthy]
    problems.sort(key=lambda name: members.states[name].word == "left")
    listed = problems[: box.height // 2]
    for y, name in enumerate(listed, box.y):
        x = _paint_name_and_state(frame, members, name, box.x, y)
        # The partitions of an external system are only a unit for drawing.
        replicas = 0 if engine_info(members.scene.view) else members.replicas.get(name, 0)
        for detail in (
            _peer_agreement_text(members, name),
            counted(replicas, "replica") if replicas else "",
        ):
            if detail and x + 2 + len(detail) <= box.right:
                x = frame.text(x + 2, y, detail, "muted")
        paint_row_background(frame, members, name, Box(box.x - 1, y, box.width + 2, 1))
    healthy = [name for name in names if members.states[name].healthy]
    _paint_node_grid(
        frame, members, box.split_top(len(listed))[1], problems[len(listed) :] + healthy
    )


def _paint_node_grid(frame: Frame, members: MemberRows, box: Box, names: list[NodeId]) -> None:
    """Draw the nodes in a grid. If they don't all fit, the last row shows how many are omitted."""
    if not names or box.height < 1:
        return
    longest_state = max(len(members.states[name].label) for name in names)
    cell = members.name_width + longest_state + 5
    with_state = len(names) <= (box.width + 2) // cell * box.height
    cell = cell if with_state else members.name_width + 4
    per_row = max(1, (box.width + 2) // cell)
    shown = names
    if len(names) > per_row * box.height:
        shown = names[: per_row * (box.height - 1)]
        if shown and members.scene.selected in names[len(shown) :]:
            shown[-1] = NodeId(str(members.scene.selected))
        _paint_omitted_count(frame, members, box, set(names).difference(shown))
    for index, name in enumerate(shown):
        x, y = box.x + index % per_row * cell, box.y + index // per_row
        paint_node_name(frame, members, name, x, y)
        label = state_label(members, name)
        end = frame.write_spans(x + members.name_width + 1, y, label if with_state else label[:1])
        frame.add_hitbox(x, y, end - x, 1, name)


def _paint_omitted_count(frame: Frame, members: MemberRows, box: Box, omitted: set[NodeId]) -> None:
    unhealthy = sum(not members.states[name].healthy for name in omitted)
    count = counted(len(omitted), "more node")
    detail = f"{unhealthy:,} unhealthy" if unhealthy else "all alive"
    text = first_fitting((f"{count}, {detail}", count), box.width)
    frame.text(box.x, box.bottom - 1, text, "warn" if unhealthy else "muted")
    frame.add_hitbox(box.x, box.bottom - 1, text_width(text), 1, ScreenLink("members"))
