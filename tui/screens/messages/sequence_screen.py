"""The default view of the Messages tab: the story list, the sequence diagram and an explanation."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from tui.draw.frame import Frame
from tui.draw.panel import Box, dim_legend_entries, first_fitting, paint_panel
from tui.scene import Scene, format_clock
from tui.screens.messages.sequence_diagram import (
    TIME_COLUMNS,
    DiagramStyle,
    choose_lifelines,
    highlight_box,
    paint_diagram,
)
from tui.screens.messages.sequence_panel import count_uninvolved_nodes
from tui.screens.panels.cluster_picture.panel import paint_ring_panel
from tui.screens.panels.followed import find_stale_read
from tui.screens.panels.wrapping import wrap
from tui.status.stories.sequence import SequenceDiagram, sequence_diagram_of
from tui.status.stories.story import CausalTrace
from tui.status.stories.story_list import YOURS, TraceListEntry, list_entry_id, trace_list_entries
from tui.status.stories.story_playback import earlier_period_label, is_caused_by_netsplit
from tui.status.stories.story_selection import STORY_TARGET, selected_row_index
from tui.status.stories.story_text import summary_sentences, trace_title
from tui.status.stories.trace_index import TraceIndex
from tui.view.format import counted

LIST_COLUMNS: Final = 24
LIST_MIN_WIDTH: Final = 100
"""Screen width in columns from which the story list is shown."""
PICTURE_MIN_SIZE: Final = (170, 38)
"""Columns and rows of the body from which the cluster picture is shown."""


def paint_sequence_screen(frame: Frame, scene: Scene, trace: CausalTrace, box: Box) -> None:
    diagram = sequence_diagram_of(trace, scene.view, find_stale_read(scene, trace))
    selection = scene.story_selection
    box, below = box.split_bottom(4 if box.height >= 20 else 3)
    entries = trace_list_entries(TraceIndex(scene.view.trace), selection.kept, scene.now, trace)
    current = list_entry_id(trace, selection.kept)
    has_list = box.width >= LIST_MIN_WIDTH and scene.takes_keys
    has_picture = box.width >= PICTURE_MIN_SIZE[0] and box.height >= PICTURE_MIN_SIZE[1]
    if has_list:
        left, box = box.split_left(LIST_COLUMNS)
        _paint_trace_list(frame, scene, left, entries, current)
    if has_picture:
        box, right = box.split_left(box.width * 3 // 5)
        key, pictured = trace.key or scene.followed_key, replace(selection, pictured=trace)
        paint_ring_panel(frame, replace(scene, story_selection=pictured, followed_key=key), right)
    ids = [entry.id for entry in entries]
    position = ""
    if not has_list and scene.takes_keys and current in ids:
        position = f"story {ids.index(current) + 1} of {len(ids)}"
    _paint_sequence(frame, scene, box, trace, diagram, position)
    _paint_explanation(frame, scene, below, trace, diagram)


def _paint_trace_list(
    frame: Frame, scene: Scene, box: Box, entries: list[TraceListEntry], selected_id: str
) -> None:
    content = paint_panel(frame, box, "Stories", status=["←→"], status_role="accent")
    groups = dict.fromkeys(entry.group for entry in entries)
    spacing = 1 if len(entries) + 2 * len(groups) <= content.height else 0
    y = content.y
    if scene.writable and YOURS not in groups and content.height >= len(entries) + 12:
        frame.text(content.x, y + 1, YOURS, "muted")
        frame.write_spans(content.x, y + 2, [("w", "accent"), (" writes a key", "muted")])
        y += 3
    for group in groups:
        y += spacing
        if y < content.bottom:
            frame.text(
                content.x, y, first_fitting((group, group.split()[0]), content.width), "muted"
            )
        y += 1
        for entry in (entry for entry in entries if entry.group == group):
            if y < content.bottom:
                _paint_trace_list_entry(
                    frame, content._replace(y=y, height=1), entry, entry.id == selected_id
                )
            y += 1
    reply = "...▶" if scene.glyphs == "ascii" else "╌╌╌▶"
    legend = "───▶ request", f"{reply} reply", "───✕ never arrived"
    if y + len(legend) < content.bottom:
        frame.write_lines(content.x, content.bottom - len(legend), legend, "muted")


def _paint_trace_list_entry(frame: Frame, line: Box, entry: TraceListEntry, selected: bool) -> None:
    x = frame.text(line.x, line.y, "◆ " if entry.group == YOURS else "● ", entry.role)
    room = line.width - 4
    label = first_fitting(entry.labels[:-1] or entry.labels, room)
    label = label or entry.labels[0][: room - 1] + "…"
    frame.text(x, line.y, label, "title" if selected else "", bold=selected)
    row = Box(line.x - 1, line.y, line.width + 2, 1)
    frame.add_hitbox(*row, f"{STORY_TARGET}{entry.id}")
    if selected:
        frame.text(line.right - 1, line.y, "▸", "title", bold=True)
        highlight_box(frame, row)


def _paint_sequence(
    frame: Frame,
    scene: Scene,
    box: Box,
    trace: CausalTrace,
    diagram: SequenceDiagram,
    position_label: str,
) -> None:
    selected = selected_row_index(diagram, scene.story_selection)
    count = len(diagram.rows)
    status = counted(count, "step") if selected is None else f"step {selected + 1} of {count}"
    content = box.inset(1, 1)
    lanes = choose_lifelines(scene, diagram, content.width - TIME_COLUMNS - 1)
    style = DiagramStyle(selected or 0, selected, detailed=True, ascii=scene.glyphs == "ascii")
    omitted = paint_diagram(frame, content._replace(width=content.width - 1), diagram, lanes, style)
    notes = [f"started at {format_clock(scene, trace.began)}"]
    if period := earlier_period_label(trace, scene.view, scene.now):
        notes[0] += f", {period}"
    if omitted:
        notes.append(f"{counted(omitted, 'step')} not in view")
    if scene.story_selection.only is not None:
        notes.append(f"only {scene.story_selection.only.display_text}")
    if idle := count_uninvolved_nodes(scene.view, diagram, lanes):
        notes.append(f"{counted(idle, 'other node')} took no part")
    legend = dim_legend_entries(*notes)
    statuses = [f"{position_label}, {status}", status] if position_label else [status]
    is_split = is_caused_by_netsplit(trace, scene.story_selection.kept)
    name = f"{trace.about} across the split" if is_split else trace_title(trace)
    subtitle = first_fitting((f"{name}, time runs down", name, "time runs down"), box.width - len(statuses[0]) - 18)  # fmt: skip
    paint_panel(frame, box, "Sequence", subtitle=subtitle, status=statuses, legend=legend)


def _paint_explanation(
    frame: Frame, scene: Scene, box: Box, trace: CausalTrace, diagram: SequenceDiagram
) -> None:
    selected = selected_row_index(diagram, scene.story_selection)
    if selected is None:
        heading, sentences = "Summary", summary_sentences(trace)
    else:
        row = diagram.rows[selected]
        heading, sentences = f"Step {selected + 1}: {row.topic}", [*row.explanation]
    border = "border" if selected is None else "accent"
    offer = ["↓ explains each step"] if selected is None and scene.takes_keys else []
    content = paint_panel(frame, box, heading, status=offer, status_role="accent", border=border)
    frame.write_lines(content.x, content.y, _wrap_fitting_sentences(sentences, content))


def _wrap_fitting_sentences(sentences: list[str], box: Box) -> list[str]:
    """Wrap as many of the first sentences as fit, and at least one."""
    if box.width < 10 or box.height < 1:
        return []
    while len(sentences) > 1 and len(wrap(" ".join(sentences), box.width)) > box.height:
        sentences = sentences[:-1]
    return wrap(" ".join(sentences), box.width, max_lines=box.height, placeholder="…")
