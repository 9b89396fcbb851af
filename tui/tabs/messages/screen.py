"""The Messages tab. It shows a sequence diagram (`sequence_screen`) or a `true_scale` diagram."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.facts.node import MemberChanged
from cluster.observe.traces.causal_trace import (
    CausalTrace,
    TraceFilter,
    TraceStep,
    concurrent_gossip,
)
from cluster.observe.traces.sequence import has_client_request
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.traces.trace_text import describe_step, summary_sentences, trace_title
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted, join_spaced
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.frame import Frame
from tui.draw.panel import Box, dim_legend_entries, fit, paint_panel, paste_with_click_targets
from tui.explain.followed import find_own_read
from tui.explain.listed_pictures import selected_picture
from tui.explain.time_of_day import format_clock
from tui.panels.external.traffic import paint_traffic_screen
from tui.panels.messages.node_traffic import paint_traffic_panel
from tui.scene import Scene
from tui.tabs.messages.application_screen import paint_application_screen
from tui.tabs.messages.sequence_screen import paint_picture_screen, paint_sequence_screen
from tui.tabs.messages.true_scale import (
    TraceLayout,
    inferred_gossip_lines,
    inferred_replication_lines,
    is_message_drawable,
    lay_out_trace,
    paint_trace_diagram,
    symbol_colour_and_priority,
)
from tui.trace_selection import displayed_trace, update_saved_traces


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    box = body_box(width, height)
    saved = update_saved_traces(scene.trace_selection, scene.view, scene.now, scene.followed_key)
    scene = replace(scene, trace_selection=saved)
    trace = displayed_trace(scene.view, scene.now, saved)
    if scene.view.application.has_traffic:
        paint_application_screen(frame, scene, box)
    elif scene.view.observed.links:
        paint_traffic_screen(frame, scene, box)
    elif picture := selected_picture(scene):
        paint_picture_screen(frame, scene, picture, trace, box)
    elif trace is None and scene.trace_selection.only is not None:
        _paint_no_matching_trace(frame, scene, box, scene.trace_selection.only)
    elif trace is None:
        paint_traffic_panel(frame, scene, box)
    elif scene.trace_selection.true_scale:
        _paint_time_scaled_trace(frame, scene, trace, box)
    else:
        paint_sequence_screen(frame, scene, trace, box)
    paint_chrome(frame, scene, "messages")
    return frame


def _paint_time_scaled_trace(frame: Frame, scene: Scene, trace: CausalTrace, box: Box) -> None:
    traces = TraceIndex(scene.view.trace)
    summary = [
        ("summary", " ".join(summary_sentences(trace, scene.view, find_own_read(scene, trace))), "")
    ]
    is_wide = box.width >= 100
    step_rows = 3 if trace.find_step(scene.trace_selection.step) is not None else int(is_wide)
    text_rows = len(summary) + step_rows + 2
    box, below = box.split_bottom(text_rows if box.height - text_rows >= 8 else 0)
    content = box.inset(1, 1)
    if content.height < 2 or content.width < 20:
        return
    picture = lay_out_trace(scene, trace, (0, 0), (content.width, content.height))
    nearby = concurrent_gossip(traces, trace, scene.now) if scene.trace_selection.gossip else []
    gossip = [item for item in nearby if is_message_drawable(picture, item)]
    lanes = Frame(content.width, content.height)
    paint_trace_diagram(lanes, scene, trace, picture, gossip)
    paste_with_click_targets(frame, lanes, content.x, content.y)
    first, after = picture.shown
    status = counted(len(trace.steps), "step")
    if after - first < len(trace.steps):
        status = f"steps {first + 1}-{after} of {len(trace.steps)}"
    title = "One row per moment" if picture.is_rotated else "True time scale"
    legend = dim_legend_entries(*_diagram_footnotes(scene, trace, picture))
    paint_panel(frame, box, title, subtitle=trace_title(trace), status=[status], legend=legend)
    details = paint_panel(frame, below, "Details")
    lines = summary + _details_panel_lines(scene, trace, box.width)
    for y, (heading, text, role) in zip(range(details.y, details.bottom), lines, strict=False):
        frame.text(details.x, y, heading, "muted")
        frame.text(details.x + 10, y, fit(text, details.width - 10), role)


def _diagram_footnotes(scene: Scene, trace: CausalTrace, layout: TraceLayout) -> list[str]:
    """Return notes for the diagram that give its start time, the active filter and the nodes that
    are not shown.
    """
    notes = [f"started at {format_clock(scene, trace.began)}"]
    if scene.trace_selection.only is not None:
        notes.append(f"only {scene.trace_selection.only.display_text}")
    if trace.more:
        notes.append("later steps are omitted")
    if layout.folded:
        notes.append(f"no room for {join_spaced(layout.folded)}")
    participants = trace.participants
    idle = [name for name in scene.view.nodes if name not in participants]
    if idle and not any(arrow.is_unobserved for arrow in trace.arrows):
        notes.append(f"{join_spaced(idle)} took no part")
    return notes


def _paint_no_matching_trace(frame: Frame, scene: Scene, box: Box, topic: TraceFilter) -> None:
    content = paint_panel(frame, box, "Sequence")
    lines = [
        f"The trace has no story about {topic.display_text}.",
        "Nodes trace a sample of their operations, and only for a few seconds.",
        *(["Press f to show all stories."] if scene.takes_keys else []),
    ]
    for y, line in zip(range(content.y + 1, content.bottom), lines, strict=False):
        frame.text(content.x, y, fit(line, content.width), "muted" if line != lines[0] else "")


LabelledLine = tuple[str, str, str]


def _details_panel_lines(scene: Scene, trace: CausalTrace, width: int) -> list[LabelledLine]:
    """Return the lines of the Details panel."""
    step = trace.find_step(scene.trace_selection.step)
    lines: list[LabelledLine] = []
    if step is not None:
        lines.append(
            (
                "selected",
                f"{format_clock(scene, step.fact.at, 3)}  {describe_step(step, trace)}",
                "",
            )
        )
        lines.append(("cause", describe_cause(trace, step), ""))
        lines.append(("effect", _describe_effects(trace, step), ""))
    elif width >= 100:
        lines.append(("symbols", _symbol_legend(scene, trace), "muted"))
    return lines


def _symbol_legend(scene: Scene, trace: CausalTrace) -> str:
    """Return the legend for the symbols that appear in the diagram of a trace."""
    glyphs = SETS[scene.glyphs]
    drawn = {symbol_colour_and_priority(scene, step)[0] for step in trace.steps}
    crosses = ["lost (inferred)"] if any(arrow.lost for arrow in trace.arrows) else []
    if trace.subject == "accusation" and glyphs.dead in drawn:
        crosses.append("dead")
    meanings = {
        glyphs.alive: "sent",
        glyphs.here: "arrived",
        glyphs.yes: "result",
        glyphs.joining: "hint",
        glyphs.silent: "missed probe",
        glyphs.suspect: "suspect",
    }
    parts = [f"{glyph} {meaning}" for glyph, meaning in meanings.items() if glyph in drawn]
    if crosses:
        parts.append(f"{glyphs.no} {', or '.join(crosses)}")
    if inferred_gossip_lines(trace) or inferred_replication_lines(trace):
        parts.append("dotted: not traced")
    return "  ".join(parts)


def describe_cause(trace: CausalTrace, step: TraceStep) -> str:
    """Describe the cause of a step, as far as it was reported."""
    causes = [trace.find_step(cause) for cause in step.causes]
    descriptions = [describe_step(cause, trace) for cause in causes if cause is not None]
    inferred = " (inferred)" if step.inferred else ""
    if descriptions:
        return descriptions[-1] + inferred
    payload = step.fact.payload
    if isinstance(payload, MemberChanged) and payload.reporter not in (step.fact.node, ""):
        return f"reported by {payload.reporter} in a message that was not traced"
    is_request = step.id == trace.root and has_client_request(trace)
    return "a client request" if is_request else "a timer or an untraced message"


def _describe_effects(trace: CausalTrace, step: TraceStep) -> str:
    effects = [item for item in trace.steps if step.id in item.causes]
    if not effects:
        return "none was traced"
    more = f"   and {len(effects) - 1} more" if len(effects) > 1 else ""
    return describe_step(effects[0], trace) + more
