"""The Messages tab of the user's application: one story, and a table that counts the rest."""

from __future__ import annotations

from typing import Final

from cluster.observe.state.process_ends import short_node_name
from cluster.observe.traces.process_rows import kind_label
from cluster.observe.traces.traffic_ranking import TrafficRow, decoding_notice
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.util.quantities import format_bytes, short_number
from cluster.values.members import NodeId
from tui.draw.frame import Frame, StyledSpan
from tui.draw.panel import Box, dim_legend_entries, fit, paint_panel
from tui.draw.table import Column, paint_table
from tui.draw.wrapping import wrap
from tui.explain.followed_process import (
    TRAFFIC_TARGET,
    click_target,
    displayed_story,
    matching_traffic,
)
from tui.panels.external.traffic import paint_links_panel
from tui.panels.messages.application_story import paint_story, paint_story_border
from tui.panels.messages.sequence_diagram import highlight_box
from tui.scene import Scene

_LINKS_WIDTH: Final = 56
_LINKS_MIN_WIDTH: Final = 170
"""Screen width from which the totals of the links are shown beside the table."""
_BAR_MIN: Final = 5


def paint_application_screen(frame: Frame, scene: Scene, body: Box) -> None:
    upper, table = body.split_bottom(body.height * 2 // 5)
    story = displayed_story(scene, scene.selection.traffic_row)
    content = paint_story_border(frame, scene, upper, story, tab=None)
    if story.summary and content.height >= 6:
        has_two_lines = content.height >= 14 or scene.selection.traffic_row is not None
        content, below = content.split_bottom(2 if has_two_lines else 1)
        lines = wrap(story.summary, below.width, max_lines=below.height, placeholder="…")
        lines = [fit(line, below.width) for line in lines]
        frame.write_lines(below.x, below.bottom - len(lines), lines)
    paint_story(frame, scene, content, story.steps)
    application = scene.view.application
    if decoding_notice(application) and not any(each.counts for each in application.counts):
        paint_links_panel(frame, scene, table, None)
        return
    if table.width >= _LINKS_MIN_WIDTH:
        table, links = table.split_left(table.width - _LINKS_WIDTH)
        paint_links_panel(frame, scene, links, None)
    _paint_traffic_table(frame, scene, table)


def _paint_traffic_table(frame: Frame, scene: Scene, box: Box) -> None:
    rows, height = matching_traffic(scene.view, scene.filter), max(0, box.height - 3)
    position = next((i for i, row in enumerate(rows) if row.key == scene.selection.traffic_row), 0)
    shown = rows[max(0, position - height + 1) :][:height]
    rate = short_number(sum(row.messages_per_s for row in rows))
    size = format_bytes(sum(row.bytes_per_s for row in rows))
    notes = []
    if hidden := len(rows) - len(shown):
        notes.append(counted(hidden, "more row"))
    if scene.takes_keys:
        notes.append(
            "esc returns to the story" if scene.selection.traffic_row else "↓ shows an example"
        )
    legend = dim_legend_entries(*notes)
    link = max(scene.view.observed.links, key=lambda each: each.queued_bytes, default=None)
    if link is not None and link.queued_bytes > 0:
        text = (
            f"{format_bytes(link.queued_bytes)} queued on {_link_label(link.source, link.target)}"
        )
        legend.insert(0, [(text, "warn")])
    inner = paint_panel(
        frame,
        box,
        "Traffic",
        subtitle="that matches the filter" if scene.filter else "by receiver and tag",
        status=[f"{rate} messages/s, {size}/s", f"{rate}/s"],
        status_role="accent",
        legend=legend,
    )
    if not shown:
        return
    x = paint_table(frame, inner, _columns(shown, inner.width), shrink_first_column=False)
    busiest = max(row.bytes_per_s for row in rows)
    for y, row in enumerate(shown, start=inner.y + 1):
        if row.bytes_per_s and inner.right - x >= _BAR_MIN:
            cells = max(1, round((inner.right - x) * row.bytes_per_s / busiest))
            frame.text(x, y, SETS[scene.glyphs].bar * cells, _role(row))
        line = Box(inner.x - 1, y, inner.width + 2, 1)
        frame.add_hitbox(*line, click_target(TRAFFIC_TARGET, row.key))
        if row.key == scene.selection.traffic_row:
            frame.text(line.x, y, "▸", "title", bold=True)
            highlight_box(frame, line)


def _role(row: TrafficRow) -> str:
    return "gossip" if row.key.library else "accent"


def _columns(rows: list[TrafficRow], width: int) -> list[Column]:
    def receiver(row: TrafficRow) -> StyledSpan:
        if row.key.receiver:
            return fit(row.key.receiver, width // 4), "title"
        return "callers" if row.key.kind == "reply" else "unnamed", "muted"

    def message(row: TrafficRow) -> StyledSpan:
        return fit(f"{kind_label(row.key.kind)} {row.key.tag}", width // 4), _role(row)

    return [
        Column("receiver", [receiver(row) for row in rows]),
        Column("message", [message(row) for row in rows]),
        Column("library", [(row.key.library, "gossip") for row in rows]),
        Column("msgs/s", [(short_number(row.messages_per_s), "") for row in rows], right=True),
        Column("bytes/s", [(format_bytes(row.bytes_per_s), "") for row in rows], right=True),
        Column("link", [(_busiest_link(row), "muted") for row in rows]),
        Column("some were", [(row.problem, "warn") for row in rows]),
    ]


def _link_label(source: NodeId, target: NodeId) -> str:
    return f"{short_node_name(source)}→{short_node_name(target)}"


def _busiest_link(row: TrafficRow) -> str:
    """Name the link that carries the most bytes. `+2` means that two other links carry the rest."""
    (source, target), _ = row.link_bytes.most_common(1)[0]
    link = _link_label(source, target)
    others = len(row.link_bytes) - 1
    return f"{link} +{others}" if others else link
