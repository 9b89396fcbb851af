"""The players' view of the cluster: acknowledged, refused and lost answers, and outages."""

from __future__ import annotations

from collections import Counter
from typing import Final, NamedTuple

from cluster.analysis.availability import OUTAGE_BOUND_US
from cluster.config import SECOND
from cluster.facts.observer import WorkloadCounted
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.util.grammar import counted
from tui.draw.big_font import render_large_text
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, first_fitting
from tui.draw.tiles import paint_centred, paint_legend
from tui.scene import Scene

NO_WORKLOAD: Final = "no player has answered yet"


class _WorkloadTotal(NamedTuple):
    value: str
    unit: str
    captions: tuple[str, ...]
    """Alternative captions, longest first."""
    role: str


def _workload_totals(scene: Scene) -> list[_WorkloadTotal]:
    """Return the workload's totals since the cluster started."""
    load = scene.view.load
    if load is None:
        return []
    refused = load.failed + load.maybe
    figures = [
        _WorkloadTotal(f"{load.acknowledged:,}", "", ("acknowledged",), "good"),
        _WorkloadTotal(f"{refused:,}", "", ("refused or timed out", "failed"), "warn" if refused else "faint"),
    ]  # fmt: skip
    if load.unreadable >= 0:
        figures.append(_audit_total(load))
    if (outage_us := load.current_outage_us) > OUTAGE_BOUND_US:
        captions = ("without an answer", "outage")
        return [*figures, _WorkloadTotal(f"{outage_us / SECOND:.1f}", "s", captions, "bad")]
    if load.outage_us > OUTAGE_BOUND_US:
        figures.append(
            _WorkloadTotal(f"{load.outage_us / SECOND:.1f}", "s", ("longest outage",), "warn")
        )
    return figures


def paint_workload_totals(scene: Scene, width: int, height: int) -> Frame:
    """Draw the workload's totals side by side, in large digits if there is room."""
    frame = Frame(width, height)
    figures = _workload_totals(scene)
    if not figures:
        paint_centred(frame, Box(0, 0, width, height), height // 2, NO_WORKLOAD, "muted")
        return frame
    column_width = width // len(figures)
    digits = _render_large_digits(scene, figures, column_width - 4, height - 1)
    if not digits:
        paint_legend(frame, height // 2, _one_line_summary(figures, width))
        return frame
    digit_rows = len(digits[0])
    gap = 1 if digit_rows > 3 else 0
    top = (height - digit_rows - gap - 1) // 2
    for index, (figure, rows) in enumerate(zip(figures, digits, strict=True)):
        box = Box(index * column_width, top, column_width, digit_rows)
        x = box.x + (box.width - len(rows[0])) // 2
        for y, row in enumerate(rows, top):
            frame.text(x, y, row, figure.role)
        frame.text(x + len(rows[0]) + 1, box.bottom - 1, figure.unit, figure.role, bold=True)
        caption = first_fitting(figure.captions, box.width - 2)
        paint_centred(frame, box, box.bottom + gap, caption, figure.role, bold=True)
        frame.add_alt_text(f"{figure.value} {figure.unit}".strip())
    return frame


def _render_large_digits(
    scene: Scene, totals: list[_WorkloadTotal], width: int, height: int
) -> list[list[str]]:
    """Render all figures in large digits, using the largest size at which they all fit.

    Return an empty list if they don't fit.
    """
    for rows_max in (height, min(height, 3)) if scene.glyphs != "ascii" else ():
        digits = [render_large_text(figure.value, width, rows_max) or [] for figure in totals]
        if all(digits) and len(set(map(len, digits))) == 1:
            return digits
    return []


def _one_line_summary(totals: list[_WorkloadTotal], width: int) -> list[StyledText]:
    def format_statistic(figure: _WorkloadTotal, caption: str) -> StyledText:
        return [(" ".join(filter(None, (figure.value, figure.unit, caption))), figure.role)]

    entries = [format_statistic(figure, figure.captions[0]) for figure in totals]
    if sum(len(parts[0][0]) + 3 for parts in entries) - 3 <= width:
        return entries
    return [format_statistic(figure, figure.captions[-1]) for figure in totals]


def paint_kill_counts(scene: Scene, width: int, height: int) -> Frame:
    """Draw how often each node has been killed."""
    frame = Frame(width, height)
    kills = Counter(
        i.subject for i in incident_accounts(scene.view, scene.now) if i.fault == "kill"
    )
    entries: list[StyledText] = [[(f"{counted(kills.total(), 'kill')} so far:", "title")]]
    entries += [[(f"{n} ×{kills[n]}", "bad" if kills[n] else "faint")] for n in scene.view.nodes]
    paint_legend(frame, height // 2, entries)
    return frame


def _audit_total(load: WorkloadCounted) -> _WorkloadTotal:
    if load.unanswered and not load.lost:
        return _WorkloadTotal(f"{load.unanswered:,}", "", ("unreadable",), "warn")
    return _WorkloadTotal(f"{load.lost:,}", "", ("lost",), "bad" if load.lost else "good")
