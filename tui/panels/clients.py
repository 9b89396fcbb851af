"""The Clients panel: the outcomes of a workload's writes, in one lane for each node.

╭ Clients ───────────────────────────────────────────────── ✕ 215 lost ─╮
│            ▼ network split   ▲ healed    acknowledged   lost   outage │
│ n1  ✕✕✕✕✕✕✕▁▁▁▁▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆            131     77    4.9 s │
│ n3  ✕✕✕✕✕✕✕✕✕✕✕✕✕✕✕✕✕✕✕✕✕✕✕✕✕▁▆▆▆▆▆▆▆▆            156    138    0.2 s │
"""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.config import SECOND
from cluster.facts.observer import WritesAudited
from cluster.observe.health.findings import assess_health
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.client_writes import audit_gap, describe_state, failed_write_counts
from cluster.observe.state.data.losses import write_audit_ran_before_recovery
from cluster.observe.view.clients import PERIODS_MAX, ClientLane
from cluster.observe.view.model import ClusterView
from cluster.util.glyphs import SETS
from cluster.util.quantities import duration, short_number
from cluster.util.text_width import text_width
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.observer.writes import WriteSpan
from tui.draw.axis import TimeAxis
from tui.draw.frame import ColourRole, Frame, StyledSpan, StyledText
from tui.draw.panel import Box, TextVariants, paint_panel
from tui.explain.ring_state import node_labels
from tui.pictures.outcome_strip import (
    FaultMarker,
    Outcome,
    OutcomeStrip,
    outcome_legend,
    paint_fault_markers,
)
from tui.scene import Scene

LANES_MAX: Final = 6
"""Number of lanes for which a screen makes room. Further nodes share the last lane."""
SPAN_MIN_US: Final = 20 * SECOND
SPAN_US: Final = 60 * SECOND
FAULTS_SPAN_US: Final = 120 * SECOND
"""Time for which a fault stays in view."""
SPAN_MAX_US: Final = 600 * SECOND
"""The time axis grows from `SPAN_US` to this length to keep lost writes in view."""
OUTAGE_MIN_US: Final = SECOND // 5
"""A shorter wait for an acknowledgement is latency, and not an outage."""
_LABEL_WIDTH: Final = 12
_STRIP_MIN_WIDTH: Final = 30
_NARROW_STRIP_MIN_WIDTH: Final = 20
"""Columns that the lanes keep beside the last column of figures."""
_COLUMNS: Final = {"acknowledged": 14, "lost": 7, "outage": 9}
"""The width of each column. A narrow panel omits the first ones."""
_LEGEND: Final[dict[Outcome, tuple[str, str, str]]] = {
    "succeeded": ("acknowledged", "acknowledged", "saved"),
    "failed": ("refused or timed out", "refused", "refused"),
    "lost": ("acknowledged, and later lost", "later lost", "lost"),
    "missing": ("missing on some nodes", "missing", "missing"),
    "unreadable": ("unreadable", "unreadable", "unreadable"),
}
"""The labels of each outcome, longest first."""
_RETRIED: Final = ("failed, and retried by the client", "failed and retried", "retried")
"""The labels of a failed attempt as long as no write has failed after its retries."""


class _Row(NamedTuple):
    label: str
    lanes: list[ClientLane]
    spans: list[WriteSpan]


def clients_panel_height(scene: Scene) -> int:
    """Return the number of rows that the panel needs, or 0 if no workload runs."""
    lanes = len(scene.view.clients.lanes)
    return min(lanes, LANES_MAX) + 3 if lanes else 0


def paint_clients_panel(frame: Frame, scene: Scene, box: Box) -> None:
    clients, audit = scene.view.clients, displayed_audit(scene.view)
    began, span_us = _time_range(scene.view, audit)
    status, role = _status(scene, audit)
    subtitle = "write attempts, before retries"
    if clients.source:
        subtitle = f"writes through each node, from {clients.source}"
    legend = _legend(scene, audit, span_us, box.width)
    inner = paint_panel(
        frame, box, "Clients", subtitle=subtitle, status=status, status_role=role, legend=legend
    )
    header, body = inner.split_top(1)
    if not clients.lanes or not body.height:
        return
    rows = _rows(scene.view, audit, body.height)
    _, plot = body.split_left(max(text_width(row.label) for row in rows) + 2)
    columns = dict(_COLUMNS)
    longest_us = max(lane.totals.longest_outage_us for lane in clients.lanes.values())
    if scene.view.load is not None and longest_us < OUTAGE_MIN_US:
        del columns["outage"]
    while len(columns) > 1 and plot.width - sum(columns.values()) < _STRIP_MIN_WIDTH:
        del columns[next(iter(columns))]
    if plot.width - sum(columns.values()) < _NARROW_STRIP_MIN_WIDTH:
        columns.clear()
    axis = TimeAxis(plot.x, plot.width - sum(columns.values()), began, span_us)
    if axis.width < _LABEL_WIDTH:
        return
    paint_fault_markers(frame, axis, header.y, fault_markers(scene.view, began), scene.glyphs)
    headings: dict[str, StyledSpan] = {heading: (heading, "muted") for heading in columns}
    if scene.view.load is not None:  # These clients retry elsewhere, so one lane shows no outage.
        headings["outage"] = "no acks", "muted"
    _paint_figures(frame, header, columns, headings)
    row_height = min(3, body.height // len(rows))
    is_audited = not audit_gap(scene.view)
    for row in rows:
        lane, body = body.split_top(row_height)
        frame.text(lane.x, lane.bottom - 1, row.label, "title", bold=True)
        outcome_strip(row.lanes, row.spans, axis).paint(frame, lane.y, row_height, scene.glyphs)
        _paint_figures(frame, lane, columns, _figures(row, is_audited=is_audited))


def displayed_audit(view: ClusterView) -> WritesAudited:
    """Return the latest audit. A write that hinted handoff might still deliver isn't lost yet."""
    audit = view.clients.audit or WritesAudited(0)
    if audit.sampled and audit.lost and write_audit_ran_before_recovery(view):
        spans = tuple(replace(span, state="unreadable") for span in audit.spans)
        return replace(audit, lost=0, unreadable=audit.unreadable + audit.lost, spans=spans)
    return audit


def _time_range(view: ClusterView, audit: WritesAudited) -> tuple[int, int]:
    """Return the start and the length of the time axis."""
    end = view.clients.counted_at
    began = end - SPAN_US
    if faults := fault_markers(view, end - FAULTS_SPAN_US):
        began = min(began, faults[0].at - 5 * SECOND)
    for span in audit.spans:
        if span.last_at > end - SPAN_MAX_US:
            began = max(end - SPAN_MAX_US, min(began, span.first_at))
    histories = [lane.periods for lane in view.clients.lanes.values() if lane.periods]
    first_write = min((periods[0].began for periods in histories), default=end)
    first_write = min([first_write, *(span.first_at for span in audit.spans)])
    forgotten_until = [periods[0].began for periods in histories if len(periods) == PERIODS_MAX]
    began = max(began, first_write, *forgotten_until)
    return began, max(SPAN_MIN_US, end - began)


def _status(scene: Scene, audit: WritesAudited) -> tuple[TextVariants, ColourRole]:
    """Return the result of the audit. It is green only if no fault has followed the audit."""
    view, glyphs = scene.view, SETS[scene.glyphs]
    if counts := failed_write_counts(audit):
        parts = [f"{count:,} {state}" for state, count in counts.items()]
        located = [f"{count:,} {describe_state(audit, state)}" for state, count in counts.items()]
        variants = [f"{glyphs.no} {', '.join(texts)}" for texts in (located, parts, parts[:1])]
        return variants, "bad" if audit.lost or audit.missing else "warn"
    assessment = assess(view, scene.now)
    if assessment.is_loss_certain:
        return [f"{glyphs.no} data was lost"], "bad"
    if assessment.has_lost_data:
        return [f"{glyphs.no} data might be lost", f"{glyphs.no} possible loss"], "bad"
    if assessment.unreachable:
        return ["some data is unreachable"], "warn"
    if gap := audit_gap(view):
        return [gap, "not read back"], "muted" if view.clients.reads_back else "warn"
    if assess_health(view, scene.now).effect.is_impaired:
        return [f"{audit.checked:,} read back earlier"], "muted"
    return [f"{glyphs.yes} {audit.checked:,} read back"], "good"


def _legend(scene: Scene, audit: WritesAudited, span_us: int, width: int) -> list[StyledText]:
    outcomes: list[Outcome] = ["succeeded", "failed", "lost", *failed_write_counts(audit)]
    load, variants = scene.view.load, dict(_LEGEND)
    if load is not None and not load.failed and not load.maybe:
        variants["failed"] = _RETRIED
    axis_note = f"{span_us // SECOND} s shown"

    def fits(labels: dict[Outcome, str]) -> bool:
        return sum(len(label) + 4 for label in (*labels.values(), axis_note)) < width

    choices = [{each: variants[each][length] for each in outcomes} for length in range(3)]
    if not audit.lost:
        choices.append({each: label for each, label in choices[-1].items() if each != "lost"})
    labels = next(filter(fits, choices), choices[-1])
    if not fits(labels):
        axis_note = f"{span_us // SECOND} s"
    return [*outcome_legend(labels, scene.glyphs), [(axis_note, "faint")]]


def fault_markers(view: ClusterView, since: int) -> list[FaultMarker]:
    markers: list[FaultMarker] = []
    for mark in view.marks:
        if mark.kind in ("fault", "heal") and mark.at >= since:
            words = [word.partition("@")[0] for word in mark.label.split()]
            labels = " ".join(words), " ".join(words[1:])
            markers.append(FaultMarker(mark.at, mark.kind == "fault", labels))
    return markers


def _rows(view: ClusterView, audit: WritesAudited, rows_max: int) -> list[_Row]:
    """Return a row for each node. If they don't fit, the least affected nodes share the last row."""
    lanes = view.clients.lanes
    names = sorted(map(NodeId, lanes), key=natural_sort_key)
    labels = node_labels(tuple(NodeId(name.partition("@")[0]) for name in names), _LABEL_WIDTH)
    affected = {span.node for span in audit.spans}

    def harm(name: NodeId) -> tuple[bool, int]:
        return name in affected, lanes[name].totals.longest_outage_us // OUTAGE_MIN_US

    def row(label: str, nodes: set[NodeId]) -> _Row:
        spans = [span for span in audit.spans if span.node in nodes]
        return _Row(label, [lanes[node] for node in sorted(nodes)], spans)

    sharing: set[NodeId] = set()
    if len(names) > rows_max:
        sharing = set(sorted(names, key=harm, reverse=True)[rows_max - 1 :])
    rows = [row(labels[name.partition("@")[0]], {name}) for name in names if name not in sharing]
    if sharing:
        rows.append(row(f"{len(sharing)} nodes", sharing))
    return rows


def outcome_strip(lanes: list[ClientLane], spans: list[WriteSpan], axis: TimeAxis) -> OutcomeStrip:
    strip = OutcomeStrip(axis)
    for lane in lanes:
        for period in lane.periods:
            attempted = max(1, period.acknowledged + period.failed)
            strip.add_requests(
                period.began, period.ended, attempted=attempted, succeeded=period.acknowledged
            )
    for span in spans:
        strip.mark_writes(span.first_at, span.last_at, span.state)
    return strip


def _figures(row: _Row, *, is_audited: bool) -> dict[str, StyledSpan]:
    acknowledged = sum(lane.totals.acknowledged for lane in row.lanes)
    lost = sum(span.count for span in row.spans if span.state == "lost")
    outage_us = max(lane.totals.longest_outage_us for lane in row.lanes)
    figures: dict[str, StyledSpan] = dict.fromkeys(_COLUMNS, ("–", "faint"))
    figures["acknowledged"] = f"{acknowledged:,}", ""
    if lost or is_audited:
        figures["lost"] = short_number(lost), "bad" if lost else "muted"
    if outage_us >= OUTAGE_MIN_US:
        figures["outage"] = duration(outage_us, use_minutes=False), "warn"
    return figures


def _paint_figures(
    frame: Frame, box: Box, columns: dict[str, int], figures: dict[str, StyledSpan]
) -> None:
    right = box.right
    for heading, width in reversed(columns.items()):
        text, role = figures[heading]
        frame.text_right(right, box.bottom - 1, text, role, bold=role == "bad")
        right -= width
