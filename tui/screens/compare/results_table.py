"""The results of a comparison as a small table, for the guided demo, whose strip has the conclusion."""

from __future__ import annotations

from typing import Final

from cluster.config import ArchitectureName
from cluster.experiments.compare.results import ARCHITECTURES, ArchitectureResult, Comparison
from tui.draw.frame import Frame, StyledSpan, StyledText
from tui.draw.panel import Box, paint_panel
from tui.screens.compare.conclusion import failed_reads_text

DESIGNS: Final[dict[ArchitectureName, str]] = {
    "single": "one server",
    "primary": "a master with workers",
    "failover": "a master with followers",
    "majority": "an elected master",
    "masterless": "equal nodes",
}
DESIGN_WIDTH: Final = max(map(len, DESIGNS.values()))
TABLE_ROWS: Final = len(ARCHITECTURES) + 3
_NAME_WIDTH: Final = 11
_WIDTH_MIN: Final = 76
_HEADINGS: Final = ("clients could write through", "lost writes", "stale reads")


def paint_results_table(frame: Frame, box: Box, comparison: Comparison) -> None:
    reason = failed_reads_text(comparison)
    legend: list[StyledText] = [[(reason, "warn")]] if reason else []
    inner = paint_panel(frame, box, "Results", subtitle="of one simulated run", legend=legend)
    gap = max(2, (inner.width - _WIDTH_MIN) // len(_HEADINGS))
    x, edges = inner.right, list[int]()
    for heading in reversed(_HEADINGS):
        edges.insert(0, x)
        frame.text_right(x, inner.y, heading, "muted")
        x -= len(heading) + gap
    for y, result in enumerate(comparison.rows, inner.y + 1):
        frame.text(inner.x, y, result.architecture, "title", bold=True)
        frame.text(inner.x + _NAME_WIDTH, y, DESIGNS[result.architecture], "muted")
        for edge, (text, role) in zip(edges, _cells(result), strict=True):
            frame.text(edge - len(text), y, text, role, bold=role != "muted")


def _cells(result: ArchitectureResult) -> tuple[StyledSpan, ...]:
    lost, stale = result.measures.lost_count, result.measures.stale_count
    return (
        _writers_cell(result),
        (f"{lost:,}", "bad" if lost else "muted"),
        (f"{stale:,}", "warn" if stale else "muted"),
    )


def _writers_cell(result: ArchitectureResult) -> StyledSpan:
    """Count the nodes through which a write succeeded during the fault."""
    writers = sum(bool(counts.written) for counts in result.asked)
    if not writers:
        return "no node", "bad"
    if writers == len(result.asked):
        return "all nodes", "good"
    return f"{writers} of {len(result.asked)} nodes", "warn"
