"""The Membership panel of `inspect`: a table with each node's process, disk and load.

    node  state    address         version  uptime  restarts    data     free  hints  ops/s
    n2    ● alive  10.0.0.2:7502   0.17.0      41s         3  6.8 MB  76.5 GB      0  ▂▃▂ 12

A narrow panel omits the less important columns. A low panel lists the nodes with a problem, those of
the latest trouble, and the neighbours of the selected node.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from cluster.observe.details.node_figures import (
    FigureTitle,
    figure_columns,
    fitting_columns,
    node_figures,
)
from cluster.observe.state.system import engine_info, reports_metric
from cluster.observe.view.model import NodeView
from cluster.util.grammar import counted
from cluster.values.members import NodeId
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, paint_panel
from tui.explain.filtering import filtered_nodes, hidden_rows_text, names_around_selection
from tui.panels.members.membership_panel import membership_status, write_guarantees_legend
from tui.panels.members.table import (
    MemberRows,
    TableColumn,
    column_width,
    count_cell,
    fitting_table_columns,
    leading_width,
    paint_history_column,
    paint_load_column,
    paint_table,
    summarize_members,
    usual_columns,
)
from tui.scene import LABEL_WIDTH, Scene

_FRAME_ROWS: Final = 3
"""Rows of the borders and the headings."""
_LOAD_WIDTH_MIN: Final = 5
_LOAD_WIDTH: Final = 12
"""Columns for the load's chart, which has room before the optional columns."""
_DETAILS_WIDTH: Final = 30


def operator_table_height(scene: Scene) -> int:
    return max(1, len(scene.view.nodes)) + _FRAME_ROWS


def paint_operator_table(frame: Frame, scene: Scene, box: Box) -> None:
    members = summarize_members(scene, max(LABEL_WIDTH, box.width // 4))._replace(is_roomy=True)
    names = [node.name for node in filtered_nodes(scene)]
    listed = _listed_names(members, names, box.height - _FRAME_ROWS)
    status, role = membership_status(scene)
    inner = paint_panel(
        frame,
        box,
        "Membership",
        tab="members",
        subtitle=hidden_rows_text(len(names), len(members.states)),
        status=status,
        status_role=role,
        legend=[
            *_unlisted_legend(members, names, listed),
            *write_guarantees_legend(scene, box.width),
        ],
    )
    if not listed:
        return
    has_load = reports_metric(scene.view, "operations")
    columns = _columns(members, listed, inner.width, _LOAD_WIDTH if has_load else _DETAILS_WIDTH)
    paint_rest = paint_load_column if has_load else paint_history_column
    paint_table(frame, members, inner, listed, columns, paint_rest=paint_rest)


def _listed_names(members: MemberRows, names: list[NodeId], rows: int) -> list[NodeId]:
    if len(names) <= rows:
        return names
    unhealthy = [name for name in names if not members.states[name].healthy]
    unhealthy.sort(key=lambda name: members.states[name].word == "left")
    trouble = members.scene.trouble
    latest = trouble.rows[-1].nodes if trouble is not None and trouble.rows else ()
    notable = dict.fromkeys((*unhealthy, *(name for name in latest if name in names)))
    first = list(notable)[: rows - 1]
    others = [name for name in names if name not in first]
    listed = {*first, *names_around_selection(others, members.scene.selected, rows - len(first))}
    return [name for name in names if name in listed]


def _unlisted_legend(
    members: MemberRows, names: list[NodeId], listed: list[NodeId]
) -> list[StyledText]:
    unlisted = [members.states[name] for name in names if name not in listed]
    if not unlisted:
        return []
    unhealthy = sum(not state.healthy for state in unlisted)
    detail = f"{unhealthy:,} unhealthy" if unhealthy else "all alive"
    text = f"{counted(len(unlisted), 'more node')}, {detail}"
    if members.scene.takes_keys:
        text += " (arrow keys show them)"
    return [[(text, "warn" if unhealthy else "muted")]]


def _columns(
    members: MemberRows, names: Sequence[NodeId], width: int, last_width: int
) -> list[TableColumn]:
    """Return the columns that fit. `last_width` is the room that the last column would like."""
    scene = members.scene
    usual = usual_columns(members, width)
    essential = [column for column in usual if column.is_essential]
    if engine_info(scene.view) is None:
        failures = partial(count_cell, lambda node: node.recent.key_requests.failed, "bad")
        essential.append(TableColumn("failed/10s", failures, "node"))
    room = width - leading_width(members, names)
    room -= sum(column_width(members, names, column) for column in essential)

    texts = figure_columns(node_figures(scene.view.nodes[name], scene.now) for name in names)
    figures = [
        _figure_column(title, dict(zip(names, cells, strict=True)))
        for title, cells in fitting_columns(texts, room - _LOAD_WIDTH_MIN).items()
    ]
    room -= sum(column_width(members, names, column) for column in figures)
    optional = [column for column in reversed(usual) if not column.is_essential]
    optional = fitting_table_columns(members, names, optional, room - last_width)
    roles = [column for column in essential if not column.align_right]
    counts = [column for column in essential if column.align_right]
    return [*roles, *figures, *reversed(optional), *counts]


def _figure_column(title: FigureTitle, texts: Mapping[NodeId, str | None]) -> TableColumn:
    def cell(_: MemberRows, node: NodeView) -> StyledText:
        text = texts[node.name]
        if text is None:
            return [("–", "faint")]
        return [(text, "faint" if title == "restarts" and not node.restarts else "")]

    return TableColumn(title, cell, align_right=title not in ("address", "version"))
