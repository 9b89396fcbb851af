"""The default view of the Messages tab: the story list, the sequence diagram and an explanation."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.facts.node import OperationStarted
from cluster.observe.state.data.placement import PartitionLocation, locate_partition
from cluster.observe.traces.causal_trace import CausalTrace
from cluster.observe.traces.playback import earlier_period_label, is_caused_by_netsplit
from cluster.observe.traces.sequence import SequenceDiagram
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.traces.trace_list import (
    YOURS,
    TraceListEntry,
    list_entry_id,
    trace_list_entries,
)
from cluster.observe.traces.trace_text import summarize_trace, summary_sentences, trace_title
from cluster.observe.view.model import ClusterView
from cluster.util.grammar import counted
from cluster.util.printable import truncate_label
from cluster.util.text_width import text_width
from tui.draw.frame import Frame
from tui.draw.panel import Box, dim_legend_entries, first_fitting, fit, paint_panel
from tui.draw.wrapping import wrap
from tui.explain.followed import diagram_with_values, find_own_read
from tui.explain.listed_pictures import picture_entries
from tui.explain.ring_state import ring_state
from tui.explain.stages import fault_label
from tui.explain.time_of_day import format_clock
from tui.panels.messages.sequence_diagram import (
    TIME_COLUMNS,
    DiagramStyle,
    Lifeline,
    choose_lifelines,
    highlight_box,
    paint_diagram,
)
from tui.panels.ring.band_panel import paint_band_panel
from tui.panels.stages.stage_picture import paint_stage_picture
from tui.scene import Scene
from tui.trace_selection import TRACE_TARGET, selected_row_index

LIST_COLUMNS: Final = 24
LIST_MIN_WIDTH: Final = 100
"""Screen width in columns from which the story list is shown."""
PICTURE_MIN_SIZE: Final = (170, 38)
"""Columns and rows of the body from which the cluster picture is shown."""


def paint_sequence_screen(frame: Frame, scene: Scene, trace: CausalTrace, box: Box) -> None:
    diagram = diagram_with_values(scene, trace)
    selection = scene.trace_selection
    box, below = box.split_bottom(4 if box.height >= 20 else 3)
    has_picture = box.width >= PICTURE_MIN_SIZE[0] and box.height >= PICTURE_MIN_SIZE[1]
    box, position = _paint_list(frame, scene, box, trace, list_entry_id(trace, selection.kept))
    if has_picture:
        box, right = box.split_left(box.width * 3 // 5)
        pictured = replace(scene, trace_selection=replace(selection, pictured=trace))
        paint_band_panel(frame, pictured, right, location=_traced_location(scene, trace))
    _paint_sequence(frame, scene, box, trace, diagram, position)
    _paint_explanation(frame, scene, below, trace, diagram)


def paint_picture_screen(
    frame: Frame, scene: Scene, entry: TraceListEntry, trace: CausalTrace | None, box: Box
) -> None:
    """Draw the picture of a stage beside the list. `trace` is the story that the picture replaces."""
    assert entry.picture is not None
    incident, stage = entry.picture
    box, position = _paint_list(frame, scene, box, trace, entry.id)
    subtitle = fault_label(scene, incident)
    paint_panel(
        frame, box, entry.labels[0], subtitle=subtitle, status=[position] if position else []
    )
    paint_stage_picture(frame, scene, box.inset(1, 1), incident, stage)


def _paint_list(
    frame: Frame, scene: Scene, box: Box, trace: CausalTrace | None, selected_id: str
) -> tuple[Box, str]:
    """Draw the story list if there is room. Return the rest of the box, and the text that gives the
    selected entry's position if there is no room.
    """
    if not scene.takes_keys:
        return box, ""
    index, saved = TraceIndex(scene.view.trace), scene.trace_selection.kept
    entries = trace_list_entries(index, saved, scene.now, trace, picture_entries(scene))
    if box.width >= LIST_MIN_WIDTH:
        left, box = box.split_left(LIST_COLUMNS)
        _paint_trace_list(frame, scene, left, entries, selected_id)
        return box, ""
    ids = [entry.id for entry in entries]
    return box, f"story {ids.index(selected_id) + 1} of {len(ids)}" if selected_id in ids else ""


def _list_lines(entries: list[TraceListEntry], height: int) -> list[TraceListEntry | str]:
    """Return the entries below the headings of their groups. Blank lines are added if they fit."""
    groups = dict.fromkeys(entry.group for entry in entries)
    has_spacing = len(entries) + 2 * len(groups) <= height
    lines: list[TraceListEntry | str] = []
    for group in groups:
        lines += ["", group] if has_spacing else [group]
        lines += [entry for entry in entries if entry.group == group]
    return lines


def _paint_trace_list(
    frame: Frame, scene: Scene, box: Box, entries: list[TraceListEntry], selected_id: str
) -> None:
    content = paint_panel(frame, box, "Stories", status=["←→"], status_role="accent")
    lines, y = _list_lines(entries, content.height), content.y
    has_own = any(entry.group == YOURS for entry in entries)
    if scene.can("write") and not has_own and content.height >= len(entries) + 12:
        frame.text(content.x, y + 1, YOURS, "muted")
        frame.write_spans(content.x, y + 2, [("w", "accent"), (" writes a key", "muted")])
        y += 3
    ids = [None if isinstance(line, str) else line.id for line in lines]
    selected = ids.index(selected_id) if selected_id in ids else 0
    rows = content.bottom - y
    first = max(0, min(selected - rows // 2, len(lines) - rows))
    for line in lines[first : first + rows]:
        if isinstance(line, str):
            frame.text(content.x, y, fit(line, content.width), "muted")
        else:
            _paint_trace_list_entry(
                frame, content._replace(y=y, height=1), line, line.id == selected_id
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
    frame.add_hitbox(*row, f"{TRACE_TARGET}{entry.id}")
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
    selected = selected_row_index(diagram, scene.trace_selection)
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
    if scene.trace_selection.only is not None:
        notes.append(f"only {scene.trace_selection.only.display_text}")
    if idle := count_uninvolved_nodes(scene.view, diagram, lanes):
        notes.append(f"{counted(idle, 'other node')} took no part")
    legend = dim_legend_entries(*notes)
    statuses = [f"{position_label}, {status}", status] if position_label else [status]
    is_split = is_caused_by_netsplit(trace, scene.view, scene.now)
    name = f"{trace.about} across the split" if is_split else trace_title(trace)
    room = box.width - len(statuses[0]) - 18
    subtitle = first_fitting((f"{name}, time runs down", truncate_label(name, room)), room)
    paint_panel(frame, box, "Sequence", subtitle=subtitle, status=statuses, legend=legend)


def _paint_explanation(
    frame: Frame, scene: Scene, box: Box, trace: CausalTrace, diagram: SequenceDiagram
) -> None:
    selected = selected_row_index(diagram, scene.trace_selection)
    if selected is None:
        read = find_own_read(scene, trace)
        heading, sentences = "Summary", summary_sentences(trace, scene.view, read)
        # A long key would displace the outcome.
        if text_width(trace.key) > (box.width - 4) * (box.height - 2) // 2:
            sentences = [summarize_trace(trace, scene.view, read).short]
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


def count_uninvolved_nodes(
    view: ClusterView, diagram: SequenceDiagram, lanes: tuple[Lifeline, ...]
) -> int:
    """Return the number of nodes that are not in the sequence diagram and took no part in the
    trace. Return 0 if a receiver's reports are missing, because it might have contacted any node.
    """
    if any(row.is_unobserved for row in diagram.rows):
        return 0
    involved = {lane.name for lane in lanes} | diagram.participants
    total = view.sample.nodes if view.sample is not None else len(view.nodes)
    return max(0, total - sum(1 for name in involved if name))


def _traced_location(scene: Scene, trace: CausalTrace) -> PartitionLocation | None:
    """Return the partition that the node reported, because a trace cuts a long key."""
    table = ring_state(scene).table
    for step in trace.steps:
        started = step.fact.payload
        if isinstance(started, OperationStarted) and table and started.partition < table.partitions:
            return locate_partition(table, started.partition)._replace(key=trace.key)
    return None
