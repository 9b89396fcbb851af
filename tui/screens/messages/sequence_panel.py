"""The Messages panel of the Overview: one traced story in slow motion, and the message rates."""

from __future__ import annotations

from typing import Final

from tui.draw.frame import Frame, StyledText
from tui.draw.panel import (
    Box,
    dim_legend_entries,
    first_fitting,
    paint_panel,
    paste_with_click_targets,
)
from tui.scene import Scene
from tui.screens.messages.sequence_diagram import (
    DiagramStyle,
    Lifeline,
    choose_lifelines,
    paint_diagram,
)
from tui.screens.messages.sequence_traffic import paint_traffic_panel
from tui.screens.panels.followed import (
    diagram_with_values,
    find_stale_read,
    playing_trace_and_rows_played,
)
from tui.screens.panels.ring_state import short_node_labels
from tui.status.state.rates import (
    current_rate,
    format_rate,
    scope_suffix,
)
from tui.status.stories.sequence import (
    SequenceDiagram,
    operation_label_variants,
)
from tui.status.stories.story import CausalTrace, operation_kind, operation_result
from tui.status.stories.story_playback import earlier_period_label
from tui.status.stories.story_text import trace_title
from tui.status.text.external_systems import unavailable_reason
from tui.view.format import counted, latency
from tui.view.key_operation import STALE_CAUSES
from tui.view.memo import IdentityCache
from tui.view.message_rates import FAMILY_LABELS, FAMILY_RATES
from tui.view.model import ClusterView

_FOOTER_MIN_HEIGHT: Final = 12
"""Panel height in rows from which the rates have their own row, and are not in the border."""
_PANELS: Final = IdentityCache[Frame](8)


def paint_messages_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the trace that is being replayed, or each node's traffic if nothing has been traced."""
    if box.width < 4 or box.height < 2:
        return
    story, played = playing_trace_and_rows_played(scene)
    diagram = diagram_with_values(scene, story) if story is not None else None
    # A sampled cluster traces too few messages for a background exchange to be complete.
    incomplete = story is not None and story.subject == "exchange" and scene.view.sample is not None
    if story is None or diagram is None or not diagram.rows or incomplete:
        paint_traffic_panel(frame, scene, box)
        return
    lanes = choose_lifelines(scene, diagram, box.width - 4)
    idle = _uninvolved_nodes_note(scene, diagram, lanes)
    period = earlier_period_label(story, scene.view, scene.now)
    key = (box.width, box.height, lanes, played, idle, period, scene.glyphs, scene.motion, scene.followed_key)  # fmt: skip
    panel = _PANELS.get(diagram, key, lambda: _render_panel(scene, story, diagram, played, box))
    paste_with_click_targets(frame, panel, box.x, box.y)
    if not idle or box.height >= _FOOTER_MIN_HEIGHT:
        _paint_message_rates(frame, scene, box)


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


def _uninvolved_nodes_note(
    scene: Scene, diagram: SequenceDiagram, lanes: tuple[Lifeline, ...]
) -> str:
    """Return a note that explains why some nodes have no lifeline, or "" if all have one."""
    if hidden := diagram.participants - {lane.name for lane in lanes}:
        return f"{counted(len(hidden), 'more node')} took part"
    count = count_uninvolved_nodes(scene.view, diagram, lanes)
    if not count:
        return ""
    omitted = scene.view.nodes.keys() - {lane.name for lane in lanes}
    if len(omitted) == count <= 2:
        return f"{' and '.join(sorted(short_node_labels(scene)[name] for name in omitted))} took no part"
    return f"{counted(count, 'other node')} took no part"


def _render_panel(
    scene: Scene, trace: CausalTrace, diagram: SequenceDiagram, rows_played: int, box: Box
) -> Frame:
    lanes = choose_lifelines(scene, diagram, box.width - 4)
    panel = Frame(box.width, box.height)
    has_footer = box.height >= _FOOTER_MIN_HEIGHT
    subtitle, status = _subtitle_and_status(scene, trace, box.width)
    missing = unavailable_reason(scene.view, "messages")
    legend = dim_legend_entries(missing or _uninvolved_nodes_note(scene, diagram, lanes))
    if (read := find_stale_read(scene, trace)) and read.missed:
        cause = STALE_CAUSES[read.missed.cause][0]
        legend = [[(first_fitting((f"stale, because {cause}", cause), box.width - 6), "bad")]]
    content = paint_panel(
        panel,
        Box(0, 0, box.width, box.height),
        "Messages",
        tab="flow",
        subtitle=subtitle,
        status=[status],
        status_role="accent",
        legend=legend,
    )
    if has_footer:
        spare = content.height - 2 > len(diagram.rows)
        content, _ = content.split_bottom(2 if spare else 1)
    essential = max((i for i, row in enumerate(diagram.rows) if row.role != "muted"), default=0)
    style = DiagramStyle(
        min(rows_played - 1, essential), played=rows_played, ascii=scene.glyphs == "ascii"
    )
    paint_diagram(panel, content, diagram, lanes, style)
    return panel


def _subtitle_and_status(scene: Scene, trace: CausalTrace, width: int) -> tuple[str, str]:
    """Return the panel's subtitle and status. The status is shortened to leave room for the slow
    motion label.
    """
    if trace.subject == "operation":
        kind, result = operation_kind(trace), operation_result(trace)
        took = f" {latency(result.took_us)}" if result is not None else ""
        statuses = [label + took for label in operation_label_variants(kind, trace.key)]
        owner = "your" if trace.key == scene.followed_key else "one"
        subject = f"{owner} {'read' if kind == 'get' else 'write'}"
    else:
        statuses, subject = [trace_title(trace), trace_title(trace).split()[0]], "replay"
    subtitles = (f"{subject}, slowed down", "slowed down", "slowed") if scene.motion else (subject, "")  # fmt: skip
    if period := earlier_period_label(trace, scene.view, scene.now):
        slowed = ", slowed" if scene.motion else ""
        subtitles = (f"{subject} {period}{slowed}", period + slowed, f"earlier{slowed}")
    room = width - len("╭ 4 Messages ") - len("  ─╮") - 3
    subtitle = first_fitting(subtitles, room - len(statuses[-1])) or subtitles[-1]
    return subtitle, first_fitting(statuses, room - len(subtitle))


def _paint_message_rates(frame: Frame, scene: Scene, box: Box) -> None:
    entries = [[(" ", ""), *entry, (" ", "")] for entry in message_rate_labels(scene)]
    if not entries or box.height < 4:
        return
    if box.height >= _FOOTER_MIN_HEIGHT:
        x, y, end = box.x + 1, box.bottom - 2, box.right - 1
    else:
        x, y, end = box.x + 1, box.bottom - 1, box.right - 2
    for entry in entries:
        if x + sum(len(text) for text, _ in entry) > end:
            break
        x = frame.write_spans(x, y, entry)


def message_rate_labels(scene: Scene) -> list[StyledText]:
    """Return the legend entries that give the messages per second of each family."""
    nodes = [node for node in scene.view.nodes.values() if node.samples]
    rates = {family: current_rate(nodes, scene.now, rate) for family, rate in FAMILY_RATES.items()}
    if not any(rates.values()):
        return []
    entries: list[StyledText] = [[(f"messages/s{scope_suffix(scene.view, scene.now)}", "muted")]]
    for family, (label, role) in FAMILY_LABELS.items():
        entries.append([(f"{label} ", role), (format_rate(rates[family] or 0), "")])
    return entries
