"""The availability strips and the results of a comparison, for the Compare tab and for a file."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from cluster.config import ArchitectureName
from cluster.experiments.compare.results import (
    ARCHITECTURES,
    HANDOVER_OVERLAP_US,
    ArchitectureResult,
    Comparison,
    format_duration,
)
from cluster.util.glyphs import SETS
from tui.compare_state import CompareState
from tui.draw.axis import TimeAxis
from tui.draw.frame import Frame, StyledSpan, StyledText
from tui.draw.panel import (
    Box,
    TextVariants,
    dim_legend_entries,
    first_fitting,
    fit,
    paint_panel,
)
from tui.draw.wrapping import wrap
from tui.explain.compare_conclusion import conclusion_of, failed_reads_text, outage_text
from tui.pictures.outcome_strip import (
    FaultMarker,
    Outcome,
    fault_symbol,
    outcome_legend,
    paint_fault_markers,
    strip_of_buckets,
)
from tui.scene import Scene

NAME: Final = 11
"""Width in columns of the architecture names."""


HEAD: Final = {
    "total outage": 12,
    "lost writes": 13,
    "stale reads": 13,
    "2 masters": 11,
    "moved": 8,
}
"""The columns of the results, each with its width including the gap before it."""


DESIGNS: Final[dict[ArchitectureName, str]] = {
    "single": "one server",
    "primary": "a master with workers",
    "failover": "a master with followers",
    "majority": "an elected master",
    "masterless": "equal nodes",
}
DESIGN_WIDTH: Final = max(map(len, DESIGNS.values()))
SECOND: Final = 1_000_000


_STRIP_LEGEND: Final[dict[Outcome, str]] = {
    "succeeded": "all succeeded",
    "some failed": "some succeeded",
    "failed": "none succeeded",
    "lost": "lost writes",
}


_WHOLE_LEGEND_WIDTH: Final = 74


_ONE_RUN_NOTES: Final = (
    "from one run; the figures vary with the seed",
    "from one run",
)


TABLE_WIDTH: Final = NAME + sum(HEAD.values())


ARCHITECTURE_COUNT: Final = len(ARCHITECTURES)


def render_comparison(comparison: Comparison, scene: Scene, width: int) -> Frame:
    """Draw a comparison of architectures for export to a file. The frame is tall enough to show all
    of the text, which includes the complete summaries that the `compare` command prints.
    """
    state = CompareState(chosen=comparison.schedule, found={comparison.schedule: comparison})
    scene = replace(scene, compare=state, surface="file")
    about = wrap(comparison.about, width - 4)
    mark_rows = len(_fault_event_lines(scene, comparison, width - 4))
    summaries = (wrap(row.verdict, max(2, width - 4 - NAME)) for row in comparison.rows)
    row_height = 1 + max(map(len, summaries), default=1)
    names = [row.architecture for row in comparison.rows]
    heights = len(about) + 2, 4 + mark_rows + 2 * len(names), 3 + row_height * len(names)
    frame = Frame(width, sum(heights))
    header, rest = Box(0, 0, width, frame.height).split_top(heights[0])
    inner = paint_panel(
        frame, header, comparison.schedule, status=_describe_run_settings(comparison)
    )
    frame.write_lines(inner.x, inner.y, about)
    strips, results = rest.split_top(heights[1])
    paint_availability(frame, scene, strips, comparison, names)
    paint_results(frame, scene, results, comparison, row_height, is_complete=True)
    return frame


def _describe_run_settings(comparison: Comparison) -> TextVariants:
    """Return a status that says how a comparison was run."""
    kind = "real processes" if comparison.real else "simulated"
    return (f"seed {comparison.seed}, {kind}",)


def paint_availability(
    frame: Frame, scene: Scene, box: Box, comparison: Comparison, names: Sequence[ArchitectureName]
) -> None:
    glyphs, state = SETS[scene.glyphs], scene.compare
    status, role = _describe_run_settings(comparison) if box.x else (), "muted"
    if state.playing == comparison.schedule:
        bar = glyphs.bar * 2 * state.finished_row_count + glyphs.ghost * 2 * (
            ARCHITECTURE_COUNT - state.finished_row_count
        )
        status, role = (f"{bar} {state.finished_row_count} of {ARCHITECTURE_COUNT} done",), "warn"
    elif state.error:
        status, role = (fit(state.error, max(1, box.width - 24)),), "bad"
    legend = outcome_legend(_STRIP_LEGEND, scene.glyphs)
    if box.width < _WHOLE_LEGEND_WIDTH:  # The last entries are dropped, and the worst must stay.
        legend.reverse()
    subtitle = first_fitting((comparison.about,) if box.x else (), box.width - 66)
    inner = paint_panel(
        frame, box, "Availability", subtitle=subtitle or "share of operations that succeeded",
        status=status, status_role=role, legend=legend,
    )  # fmt: skip
    _, plot = inner.split_left(NAME)
    axis = TimeAxis(plot.x, plot.width, 0, comparison.lasting_us)
    captions = _fault_event_lines(scene, comparison, inner.width)[
        : max(0, inner.height - len(names) - 2)
    ]
    step = max(1, (inner.height - 2 - len(captions)) // max(1, len(names)))
    markers = [
        FaultMarker(mark.at_us, mark.harm, () if captions else (mark.text,))
        for mark in comparison.marks
    ]
    paint_fault_markers(frame, axis, inner.y, markers, scene.glyphs)
    results = {row.architecture: row for row in comparison.rows}
    running = next((name for name in ARCHITECTURES if name not in results), None)
    y = inner.y + 1
    for name in names[: max(0, inner.height - 1)]:
        result, middle = results.get(name), y + step // 2
        frame.text(inner.x, middle, name, "title" if result else "muted", bold=result is not None)
        if result is not None:
            lost = result.measures.lost_buckets
            strip = strip_of_buckets(axis, result.service_timeline, comparison.bucket_us, lost)
            strip.paint(frame, y, step, scene.glyphs)
        elif state.playing != comparison.schedule:
            frame.text(plot.x, middle, "not run", "muted")
        elif name == running:
            frame.text(plot.x, middle, "running…", "warn")
        y += step
    if y < inner.bottom:
        _paint_time_axis(frame, scene, axis, y)
    for row, caption in enumerate(captions, inner.bottom - len(captions)):
        frame.write_spans(inner.x, row, caption)


def _fault_event_lines(scene: Scene, comparison: Comparison, width: int) -> list[StyledText]:
    """Return lines of text that list the timed events of a fault schedule. Each line contains as
    many events as fit.
    """
    rows: list[StyledText] = []
    used = width
    for mark in comparison.marks:
        text = fit(f" {mark.at_us / SECOND:.1f} s  {mark.text}", width - 1)
        if used + 4 + len(text) > width:
            rows.append([])
            used = -3
        else:
            rows[-1].append(("   ", ""))
        rows[-1] += [fault_symbol(scene.glyphs, is_failure=mark.harm), (text, "")]
        used += 4 + len(text)
    return rows


def _paint_time_axis(frame: Frame, scene: Scene, axis: TimeAxis, y: int) -> None:
    frame.text(axis.x, y, SETS[scene.glyphs].line * axis.width, "border")
    step = 5 if axis.span_us <= 25 * SECOND else 10
    for second in range(0, axis.span_us // SECOND + 1, step):
        label = f"{second} s"
        frame.text(
            axis.x + min(axis.column(second * SECOND), axis.width - len(label)), y, label, "muted"
        )


def result_cells(row: ArchitectureResult) -> list[StyledSpan]:
    """Return the text and the colour role of each measurement, in the column order of `HEAD`."""
    measures = row.measures
    lost = f"{measures.lost_count:,} of {measures.acknowledged:,}"
    both = measures.dual_master_us
    return [
        (outage_text(row) or "none", ""),
        (lost, "bad" if measures.lost_count else ""),
        (f"{measures.stale_count:,}", "warn" if measures.stale_count else ""),
        (
            format_duration(both) if both else "never" if row.reigns else "–",
            "bad" if both >= HANDOVER_OVERLAP_US else "",
        ),
        (f"{row.moved.replicas_moved:,}", "warn" if row.moved_replicas_fraction > 0.5 else ""),
    ]


def paint_results(
    frame: Frame,
    scene: Scene,
    box: Box,
    comparison: Comparison,
    row_height: int,
    *,
    is_complete: bool = False,
) -> None:
    """Draw each architecture's conclusion, or with `is_complete` its complete summary."""
    losing = [row.architecture for row in comparison.rows if row.measures.lost_count]
    complete = len(comparison.rows) == ARCHITECTURE_COUNT
    status = f"{SETS[scene.glyphs].yes} no acknowledged write lost" if complete else ""
    if losing:
        status = f"{SETS[scene.glyphs].no} {', '.join(losing)} lost writes"
    notes = ["total outage: no node served requests", "moved: partition replicas"]
    legend = dim_legend_entries("clients don't retry", *notes * (row_height > 1))
    if reason := failed_reads_text(comparison):  # The other entries remain if they fit.
        legend.insert(0, [(reason, "")])
    role = "bad" if losing else "good"
    subtitle = first_fitting(_ONE_RUN_NOTES, box.width - len(status) - 18)
    inner = paint_panel(
        frame, box, "Results", subtitle=subtitle, status=(status,), status_role=role, legend=legend
    )
    if not inner.height:
        return
    edges = _paint_table_header(frame, inner) if row_height > 1 else []
    for index, result in enumerate(comparison.rows):
        y = inner.y + bool(edges) + index * row_height
        frame.text(inner.x, y, result.architecture, "title", bold=True)
        if edges and inner.width >= TABLE_WIDTH + DESIGN_WIDTH:
            frame.text(inner.x + NAME, y, DESIGNS[result.architecture], "muted")
        for edge, (text, role) in zip(edges, result_cells(result), strict=False):
            frame.text_right(edge, y, text, role or "muted")
        texts, role = conclusion_of(result, comparison.schedule)
        if is_complete:
            texts = (result.verdict,)
        room = max(2, inner.width - NAME)
        lines = wrap(
            first_fitting(texts, room) or texts[-1], room, max_lines=max(1, row_height - 1)
        )
        frame.write_lines(inner.x + NAME, y + (row_height > 1), lines, role)


def _paint_table_header(frame: Frame, box: Box) -> list[int]:
    """Draw the headings that fit, and return the right edge of each."""
    spare = box.width - TABLE_WIDTH
    indent = DESIGN_WIDTH if spare >= DESIGN_WIDTH else 0
    x, edges = box.x + NAME + indent, list[int]()
    for heading, width in HEAD.items():
        x += width + max(0, (spare - indent) // len(HEAD))
        if x <= box.right:
            edges.append(x)
            frame.text_right(x, box.y, heading, "muted")
    return edges
