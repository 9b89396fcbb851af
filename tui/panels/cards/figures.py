"""The rows of live figures below the cards of the Overview."""

from __future__ import annotations

from bisect import bisect
from collections.abc import Callable, Sequence
from functools import partial
from itertools import groupby
from typing import Final, NamedTuple

from cluster.observe.details.inspected_copies import stored_contexts
from cluster.observe.details.key_detail import format_context
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.data.placement import members_without_partitions
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.state.rates import (
    current_latency,
    current_rate,
    format_latency,
    format_rate,
    hot_key,
)
from cluster.observe.state.sides import blocked_links
from cluster.observe.state.system import is_inspected
from cluster.observe.view.model import NodeView
from cluster.observe.view.screen_names import ScreenName
from cluster.observe.view.series import operations_per_second, replica_operations_per_second
from cluster.observe.wording.sees import ALL_ALIVE, sees_texts
from cluster.util.grammar import counted
from cluster.util.quantities import short_number
from cluster.util.text_width import text_width
from cluster.values.members import ALIVE, DEAD, SUSPECT, MemberState, NodeId
from tui.draw.frame import Frame, ScreenLink, StyledVariants
from tui.draw.panel import first_fitting, fit
from tui.explain.followed import followed_copies
from tui.explain.ring_state import fitting_node_labels, ring_state, short_node_labels
from tui.explain.stage_pictures.model import Figure
from tui.panels.cards.column_cards import header_names_state, header_omits_fault
from tui.panels.cards.columns import Column, ColumnLayout
from tui.panels.cards.pictured_nodes import present_nodes
from tui.scene import Scene

_NO_REPORT: Final[StyledVariants] = ("–",), "faint"


class FigureRow(NamedTuple):
    label: str
    cell: Callable[[Scene, Column], StyledVariants]
    link: ScreenName | None = None


def _reporting(scene: Scene, column: Column) -> list[NodeView]:
    """Return the nodes whose reports add up to a column's figures. A sample would understate them."""
    nodes = scene.view.nodes
    if column.counts_others and scene.view.sample is not None:
        return []
    return [nodes[n] for n in column.nodes if n in nodes and is_live(nodes[n], scene.now)]


def _state_cell(scene: Scene, column: Column) -> StyledVariants:
    states = [ring_state(scene).states[name] for name in column.nodes]
    if not column.counts_others:
        state = states[0]
        is_unnamed = state.cause and not header_names_state(scene, present_nodes(scene), column)
        return (
            state.cause if is_unnamed else state.label,
        ), "muted" if state.healthy else state.theme_role
    unhealthy = [state for state in states if not state.healthy]
    if not unhealthy:
        return ("all alive", "alive", "up"), "muted"
    worst = next((state for state in unhealthy if state.condition == "down"), unhealthy[0])
    count = sum(state.condition == worst.condition for state in unhealthy)
    return (f"{worst.label} ×{count}", f"{worst.glyph(scene.glyphs)} ×{count}"), worst.theme_role


def _view_cell(scene: Scene, column: Column) -> StyledVariants:
    """Name the peers that a node doesn't consider alive."""
    if column.counts_others:
        return ("",), ""
    if not (reporting := _reporting(scene, column)):
        return _NO_REPORT
    members = ring_state(scene).states
    beliefs = {
        NodeId(name): belief.state
        for name, belief in reporting[0].beliefs.items()
        if belief.state is not MemberState.LEFT and name in members
    }
    absent = [name for name in members if beliefs.get(name, ALIVE) is not ALIVE]
    if not absent:
        if len(beliefs) < len(members) - 1:
            return (
                f"{len(beliefs)} of {len(members) - 1}",
                f"{len(beliefs)}/{len(members) - 1}",
            ), "joining"
        return ALL_ALIVE, "alive"
    labels = fitting_node_labels(scene, (column.width - len("suspect")) // len(absent) - 1)
    suspects = [labels[name] for name in absent if beliefs[name] is SUSPECT]
    dead = [labels[name] for name in absent if beliefs[name] is not SUSPECT]
    suspect_texts = sees_texts(SUSPECT, len(suspects), suspects)
    records = reporting[0].beliefs
    are_stopped = all(beliefs[n] is SUSPECT or records[n].shows_stop_of(n) for n in absent)
    dead_texts = sees_texts(DEAD, len(dead), dead, are_stopped=are_stopped)
    if not dead:
        return suspect_texts, "suspect"
    if not suspects:
        return dead_texts, "dead"
    both = [f"{dead_texts[0]}, {suspect_texts[0]}", f"{dead_texts[-1]}, {suspect_texts[-1]}"]
    return [*both, *dead_texts], "dead"


def _version_cell(scene: Scene, column: Column) -> StyledVariants:
    copy = followed_copies(scene).nodes.get(column.nodes[0])
    if copy is None or column.counts_others:
        return ("",), ""
    text = format_context(copy.context, stored_contexts(followed_copies(scene)))
    return (text, fit(text, column.width)), "accent"


def _faults_cell(scene: Scene, column: Column) -> StyledVariants:
    if column.counts_others:
        return ("",), ""
    return present_nodes(scene).fault_label(scene, column.nodes[0]) or ("",), "warn"


def _cut_links_cell(scene: Scene, column: Column) -> StyledVariants:
    labels = short_node_labels(scene)
    peers = [labels[peer] for name, peer in _cut_links(scene) if name in column.nodes]
    if not peers or column.counts_others:
        return ("",), ""
    return (" ".join(peers), counted(len(peers), "node"), f"×{len(peers)}"), "bad"


def _cut_links(scene: Scene) -> list[tuple[NodeId, NodeId]]:
    """Return the senders and receivers between which packets are dropped, except across the wall."""
    links = blocked_links(scene.view)
    if not links:
        return []
    side_of = {name: index for index, side in enumerate(ring_state(scene).sides) for name in side}
    return [(one, other) for one, other in links if side_of.get(one) == side_of.get(other)]


def _followed_master_cell(scene: Scene, column: Column) -> StyledVariants:
    if column.counts_others:
        return ("",), ""
    if not (reporting := _reporting(scene, column)):
        return _NO_REPORT
    rule = reporting[0].rule
    if not rule.leads and not rule.master:
        return ("no master", "none"), "bad"
    labels = fitting_node_labels(scene, column.width - len(f", term {rule.term}"))
    name = "itself" if rule.leads else labels.get(rule.master, rule.master)
    return (f"{name}, term {rule.term}", name) if rule.term else (name,), ""


def _partitions_cell(scene: Scene, column: Column) -> StyledVariants:
    state = ring_state(scene)
    count = sum(len(state.owned.get(name, ())) for name in column.nodes)
    first = state.states[column.nodes[0]]
    role = "" if column.counts_others or first.healthy else first.theme_role
    filling = sum(node.filling for node in _reporting(scene, column))
    if 0 < filling <= count:
        return (f"{count - filling} of {count}", f"{count - filling}/{count}", str(count)), "joining"  # fmt: skip
    ring = None if count else most_common_ring(scene.view.nodes, scene.now)
    if column.nodes[0] in members_without_partitions(ring):
        return ("none", "0"), role
    return _number_texts(count), role


def _number_texts(count: int) -> tuple[str, str]:
    return f"{count:,}", short_number(count)


def _backlog_cell(
    scene: Scene, column: Column, count_of: Callable[[NodeView], int]
) -> StyledVariants:
    if not (reporting := _reporting(scene, column)):
        return _NO_REPORT
    count = sum(map(count_of, reporting))
    return _number_texts(count), "warn" if count else "faint"


def _load_cell(scene: Scene, column: Column) -> StyledVariants:
    rate = current_rate(_reporting(scene, column), scene.now, operations_per_second)
    return _NO_REPORT if rate is None else ((format_rate(rate),), "")


def replica_load(scene: Scene, column: Column) -> float | None:
    """Return the reads and writes per second that a column's nodes perform on their own records."""
    return current_rate(_reporting(scene, column), scene.now, replica_operations_per_second)


def _replica_load_cell(scene: Scene, column: Column) -> StyledVariants:
    if (rate := replica_load(scene, column)) is None:
        return _NO_REPORT
    copy = followed_copies(scene).nodes.get(column.nodes[0])
    has_hot_key = copy is not None and copy.is_replica and follows_hot_key(scene)
    return (f"{format_rate(rate)}/s", format_rate(rate)), "warn" if has_hot_key else ""


def _has_hot_key(scene: Scene) -> bool:
    """Under a master, the master does the work for any key, so a hot key changes nothing."""
    return bool(hot_key(scene.view)) and architecture_of(scene.view) == "masterless"


def follows_hot_key(scene: Scene) -> bool:
    return _has_hot_key(scene) and hot_key(scene.view) == followed_copies(scene).key


def _failures_cell(scene: Scene, column: Column) -> StyledVariants:
    if not (reporting := _reporting(scene, column)):
        return _NO_REPORT
    failed = sum(node.recent.key_requests.failed for node in reporting)
    if not failed:
        return ("0",), "faint"
    tried = sum(node.recent.key_requests.tried for node in reporting)
    return (f"{failed:,} of {tried:,}", *_number_texts(failed)), "bad"


def _latency_cell(scene: Scene, column: Column) -> StyledVariants:
    ms = current_latency(_reporting(scene, column), scene.now, 99)
    if ms is None:
        return _NO_REPORT
    text = format_latency(ms)
    return (text, text.replace(" ", "")), ""


STATE_ROW: Final = FigureRow("state", _state_cell, "members")
_VIEW: Final = FigureRow("sees", _view_cell, "members")
CUTS_ROW: Final = FigureRow("cut to", _cut_links_cell)
_FAULTS: Final = FigureRow("injected", _faults_cell)
MASTER_ROW: Final = FigureRow("follows", _followed_master_cell)
PARTITIONS_ROW: Final = FigureRow("partitions", _partitions_cell, "ring")
_HINTS: Final = FigureRow(
    "hints", partial(_backlog_cell, count_of=lambda node: node.hint_count), "node"
)
_QUEUE: Final = FigureRow("queue", partial(_backlog_cell, count_of=lambda node: node.queue), "node")
_LOAD: Final = FigureRow("ops/s", _load_cell)
_REPLICA_LOAD: Final = FigureRow("as replica", _replica_load_cell)
_FAILURES: Final = FigureRow("failed/10s", _failures_cell, "node")
LATENCY_ROW: Final = FigureRow("p99", _latency_cell, "node")
VERSION_ROW: Final = FigureRow("version", _version_cell)
_ORDER: Final = (
    VERSION_ROW,
    STATE_ROW,
    _FAULTS,
    _VIEW,
    CUTS_ROW,
    MASTER_ROW,
    PARTITIONS_ROW,
    _HINTS,
    _QUEUE,
    _LOAD,
    _REPLICA_LOAD,
    _FAILURES,
    LATENCY_ROW,
)


def figure_rows(scene: Scene, layout: ColumnLayout) -> list[FigureRow]:
    """Return the rows for which the cluster has data, the most important first."""
    state, architecture = ring_state(scene), architecture_of(scene.view)
    nodes = scene.view.nodes.values()
    rows = [_VIEW] if len(state.states) > 1 else []
    pictured = layout.pictured_nodes(scene)
    if _has_hot_key(scene):
        rows[:0] = _REPLICA_LOAD, _LOAD
    if any(header_omits_fault(scene, pictured, column) for column in layout.columns):
        rows.insert(0, _FAULTS)
    if not all(header_names_state(scene, pictured, column) for column in layout.columns):
        rows.insert(0, STATE_ROW)
    if _cut_links(scene):
        rows.append(CUTS_ROW)
    if architecture != "masterless":
        rows.append(MASTER_ROW)
    if is_inspected(scene.view):
        rows += [_FAILURES, LATENCY_ROW]
    if architecture == "masterless" and any(node.hints for node in nodes):
        rows.append(_HINTS)
    if state.owned and architecture in ("masterless", "primary"):
        rows.append(PARTITIONS_ROW)
    if any(node.samples for node in nodes):
        rows.append(_LOAD)
    rows += {"masterless": [_HINTS], "primary": [_QUEUE]}.get(architecture, [])
    return list(dict.fromkeys([*rows, STATE_ROW]))


def guided_figure_rows(scene: Scene, layout: ColumnLayout) -> list[FigureRow]:
    """Return the one row that a step of the guided demo needs, or no row."""
    if scene.step_picture.counts_replicas:
        return [PARTITIONS_ROW]
    if _has_hot_key(scene):
        return [_REPLICA_LOAD]
    is_calm = all(_view_cell(scene, each)[1] in ("alive", "") for each in layout.columns)
    if not is_calm:
        return [_VIEW]
    return [] if scene.omits.load else [_LOAD]


def _cells_of(
    scene: Scene, layout: ColumnLayout, row: FigureRow
) -> list[tuple[Column, StyledVariants]]:
    """Return each column with its cell. In the guided demo, a side of a split that agrees has one cell."""
    cells = [(column, row.cell(scene, column)) for column in layout.columns]
    if not (scene.is_guided and layout.walls and row is _VIEW):
        return cells
    merged: list[tuple[Column, StyledVariants]] = []
    for _, group in groupby(cells, key=lambda cell: bisect(layout.walls, cell[0].x)):
        side = list(group)
        (first, cell), last = side[0], side[-1][0]
        if all(other == cell for _, other in side):
            side = [(first._replace(width=last.x + last.width - first.x), cell)]
        merged += side
    return merged


def paint_figures(
    frame: Frame, scene: Scene, layout: ColumnLayout, rows: Sequence[FigureRow], top: int
) -> None:
    for y, row in enumerate(sorted(rows, key=_ORDER.index), top):
        frame.text(layout.gutter.x, y, row.label, "faint")
        for column, (texts, role) in _cells_of(scene, layout, row):
            text = first_fitting(texts, column.width)
            x = column.x + (column.width - text_width(text)) // 2
            frame.text(x, y, text, role)
            if row.link is not None and not column.counts_others:
                frame.add_hitbox(x, y, text_width(text), 1, ScreenLink(row.link, column.nodes[0]))


def paint_changes(frame: Frame, layout: ColumnLayout, figure: Figure, y: int) -> None:
    """Draw the row that shows what a stage changed on each node."""
    frame.text(layout.gutter.x, y, figure.label, "faint")
    for column in layout.columns:
        cell = figure.cells.get(column.nodes[0])
        if cell is not None and not column.counts_others:
            text = first_fitting(cell.texts, column.width)
            frame.text(column.x + (column.width - text_width(text)) // 2, y, text, cell.role)
