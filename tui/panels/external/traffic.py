"""The Messages panel and tab of an external system: the rates between each pair of nodes."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from cluster.observe.state.system import engine_info, traits_of
from cluster.observe.view.screen_names import ScreenName
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.util.quantities import format_bytes, short_number
from cluster.util.text_width import clip
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.observer.observed import LinkTraffic
from tui.draw.frame import ColourRole, Frame, StyledSpan
from tui.draw.panel import Box, paint_panel
from tui.draw.table import Column, paint_table
from tui.explain.ring_state import LABEL_WIDTH, node_labels
from tui.panels.external.picture import is_diagram_worth_showing, paint_cluster_panel
from tui.panels.parts import node_name_colour
from tui.scene import Scene

_BAR_MIN: Final = 6
_CELL_WIDTH: Final = 8
"""Columns for one figure in a matrix."""


def _message_and_hint_unit_labels(scene: Scene) -> tuple[str, str]:
    engine = engine_info(scene.view)
    return (engine.message_unit, engine.hint_unit) if engine is not None else ("messages", "hints")


def _number_cell(
    value: float, format_value: Callable[[float], str], role: ColourRole = ""
) -> StyledSpan:
    return ("", "") if value < 0 else (format_value(value), role if value else "faint")


def _nodes_with_traffic_links(scene: Scene) -> tuple[NodeId, ...]:
    names = {name for link in scene.view.observed.links for name in (link.source, link.target)}
    return tuple(sorted(names, key=natural_sort_key))


def paint_links_panel(
    frame: Frame, scene: Scene, box: Box, tab: ScreenName | None = "messages"
) -> None:
    """Draw one row for each direction of each link.

    If there isn't room for every link, show the selected node's links first, and then those with
    queued data or the most traffic.
    """
    links, (messages, hints) = scene.view.observed.links, _message_and_hint_unit_labels(scene)
    ranked = sorted(
        links,
        key=lambda k: (scene.selected in (k.source, k.target), k.hints, k.queued_bytes, k.messages_per_s, k.bytes_per_s),
        reverse=True,
    )  # fmt: skip
    kept = set(ranked[: max(0, box.height - 3)])
    shown = [link for link in links if link in kept]
    queued = sum(max(0, link.queued_bytes) for link in links)
    rates = [link.messages_per_s for link in links if link.messages_per_s >= 0]
    status = [f"{short_number(sum(rates))} {messages}/s"] if rates else []
    hidden = len(links) - len(shown)
    traits = traits_of(scene.view.nodes)
    subtitle = "includes polling" if traits.traffic_includes_polls else "between nodes"
    inner = paint_panel(
        frame,
        box,
        "Messages",
        tab=tab,
        subtitle="at least, without polling" if traits.polls_cause_traffic else subtitle,
        status=[f"{format_bytes(queued)} queued"] if queued else status,
        status_role="warn" if queued else "accent",
        legend=[[(counted(hidden, "more link"), "muted")]] if hidden else [],
    )
    if not shown:
        return
    labels = node_labels(
        _nodes_with_traffic_links(scene), min(LABEL_WIDTH, max(6, inner.width // 4))
    )
    x = paint_table(frame, inner, [
        Column("link", [(f"{labels[k.source]} → {labels[k.target]}", "title") for k in shown]),
        Column(hints, [(f"{k.hints:,}" if k.hints else "", "warn") for k in shown], True),
        Column(f"{messages}/s", [_number_cell(k.messages_per_s, short_number) for k in shown], True),
        Column("queue", [_number_cell(k.queued_bytes, format_bytes, "warn") for k in shown], True),
        Column("bytes/s", [_number_cell(k.bytes_per_s, format_bytes) for k in shown], True),
    ], shrink_first_column=False)  # fmt: skip
    load = [link.messages_per_s if rates else link.bytes_per_s for link in shown]
    for y, (link, value) in enumerate(zip(shown, load, strict=True), start=inner.y + 1):
        frame.add_hitbox(inner.x, y, inner.width, 1, link.source)
        if value > 0 and inner.right - x >= _BAR_MIN:
            cells = max(1, round((inner.right - x) * value / max(load)))
            frame.text(x, y, SETS[scene.glyphs].bar * cells, "accent")


def paint_traffic_screen(frame: Frame, scene: Scene, body: Box) -> None:
    """Draw the table of links, beside the cluster picture if that has something to show.

    If there is enough room, also draw a matrix for each traffic metric.
    """
    names, links = _nodes_with_traffic_links(scene), scene.view.observed.links
    figures: list[tuple[str, Callable[[LinkTraffic], StyledSpan]]] = [
        (f"{_message_and_hint_unit_labels(scene)[0].capitalize()} per second", lambda k: _number_cell(k.messages_per_s, short_number, "accent")),
        ("Bytes per second", lambda k: _number_cell(k.bytes_per_s, format_bytes, "accent")),
        ("Send queue", lambda k: _number_cell(k.queued_bytes, format_bytes, "warn")),
    ]  # fmt: skip
    figures = [each for each in figures if any(each[1](link)[0] for link in links)]
    figures = figures[: body.width // (_CELL_WIDTH * (len(names) + 1) + 4)]
    if figures and len(names) + 3 <= body.height // 2:
        body, matrices = body.split_bottom(len(names) + 3)
        for index, (title, cell) in enumerate(figures):
            box, matrices = matrices.split_left(matrices.width // (len(figures) - index))
            _paint_traffic_matrix(frame, scene, box, title, cell)
    if body.width >= 100 and is_diagram_worth_showing(scene):
        picture, body = body.split_left(min(2 * body.height + 4, body.width - 64))
        paint_cluster_panel(frame, scene, picture)
    paint_links_panel(frame, scene, body, None)


def _paint_traffic_matrix(
    frame: Frame,
    scene: Scene,
    box: Box,
    title: str,
    format_cell: Callable[[LinkTraffic], StyledSpan],
) -> None:
    inner = paint_panel(frame, box, title, subtitle="row to column")
    names = _nodes_with_traffic_links(scene)
    step = inner.width // (len(names) + 1)
    labels = node_labels(names, step - 1)
    cells = {(link.source, link.target): format_cell(link) for link in scene.view.observed.links}
    for row, source in enumerate(names, start=1):
        label, role = clip(labels[source], step - 1), node_name_colour(scene, source)
        frame.text(inner.x, inner.y + row, label, role, bold=True)
        frame.text_right(inner.x + (row + 1) * step, inner.y, label, role, bold=True)
        for column, target in enumerate(names, start=2):
            text, role = cells.get((source, target), ("", ""))
            text = text or ("·" if source == target else "–")
            frame.text_right(inner.x + column * step, inner.y + row, text, role or "faint")
