"""The View lag and Disagreements panels: when, and for how long, the nodes' views differed."""

from __future__ import annotations

from msgspec.structs import replace

from tui.draw.frame import Frame, Jump
from tui.draw.panel import Box, first_fitting, fit, paint_panel
from tui.draw.sparkline import paint_spark, spark
from tui.draw.stretch import TimeBuckets, history_buckets, stretched
from tui.glyphs import SETS
from tui.scene import Scene, clock
from tui.screens.panels.matrix_tiles import node_labels
from tui.screens.panels.parts import visible_names
from tui.status.state.agreement import agreement
from tui.status.state.system import engine_info, reports
from tui.view.format import age, counted, duration, latency
from tui.view.model import Disagreement, NodeView
from tui.view.series import bucket_points, fill_gaps, longest_report_gap
from tui.view.text_width import text_width


def paint_lag_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw how far each node's membership view lags behind. The lag is the time for which the node
    has missed a change that another node already knows.
    """
    membership, history = agreement(scene.view, scene.now), scene.view.history
    inner = paint_panel(
        frame, box, "View lag", subtitle="within each side" * bool(membership.network_groups)
    )
    if inner.height < 2 or inner.width < 50:
        return
    labels = node_labels(scene, 8)
    width = max([4, *map(text_width, labels.values())])
    lag_right, heard_x = inner.x + width + 7, inner.x + width + 9
    has_heard = reports(scene.view, "heard")
    chart_x = heard_x + (max(12, width + 8) if has_heard else 11)
    columns = inner.right - chart_x
    slots = history_buckets(history[0].at if history else scene.now, scene.now, columns)
    frame.text(inner.x, inner.y, "node", "muted")
    frame.right(lag_right, inner.y, "lag", "muted")
    frame.text(heard_x, inner.y, "last heard" * has_heard, "muted")
    heading = [f"missed changes, last {round(slots.span_us / 1e6)} s", "missed changes"]
    frame.text(chart_x, inner.y, first_fitting(heading, columns), "muted")
    names = list(scene.view.nodes)
    if len(names) >= inner.height:
        names.sort(
            key=lambda name: name in membership.observers and not membership.stale_since(name)
        )
    shown = visible_names(names, scene.selected, inner.height - 1)
    for y, name in enumerate(shown, inner.y + 1):
        node = scene.view.nodes[name]
        frame.text(
            inner.x, y, labels[name], "selection" if name == scene.selected else "title", bold=True
        )
        if name in membership.observers:
            since = membership.stale_since(name)
            frame.right(
                lag_right,
                y,
                age(scene.now - since) if since else "none",
                "warn" if since else "faint",
            )
            at, peer = max(
                ((at, peer) for peer, at in node.heard.items() if peer in labels),
                default=(0, ""),
            )
            frame.text(
                heard_x, y, f"{labels[peer]} {age(scene.now - at)}" if at else "–" * has_heard
            )
        else:
            frame.right(
                lag_right, y, age(scene.now - node.reported_at) if node.reported_at else "–", "warn"
            )
            frame.text(heard_x, y, "no report", "faint")
        _paint_missed_changes(frame, scene, Box(chart_x, y, columns, 1), node, slots)
        frame.hit(inner.x, y, inner.width, 1, name)
    if len(shown) < len(names) and len(shown) + 1 < inner.height:
        frame.text(inner.x, inner.bottom - 1, f"… {len(names) - len(shown)} more", "muted")


def _paint_missed_changes(
    frame: Frame, scene: Scene, box: Box, node: NodeView, slots: TimeBuckets
) -> None:
    points = [
        (s.at, float(s.behind[node.name])) for s in scene.view.history if node.name in s.behind
    ]
    gap = longest_report_gap([node], max(1, slots.span_us // slots.number))
    series = fill_gaps(
        bucket_points(points, scene.now, slots.span_us, slots.number, use_max=True), gap
    )
    series = stretched(series, box.width)
    curve = spark(series, max([2.0, *filter(None, series)]), scene.glyphs)
    paint_spark(frame, (box.x, box.y), curve, "band", scene.glyphs)
    for column, missed in enumerate(series):
        if missed:
            frame.text(box.x + column, box.y, curve[column], "warn")


def paint_disagreements_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw a list of the periods in which nodes disagreed about membership, newest last. A bar
    shows the length of each period.
    """
    periods = scene.view.disagreements
    ongoing = bool(periods) and not periods[-1].ended
    inner = paint_panel(
        frame,
        box,
        "Disagreements",
        subtitle="time to converge",
        status=["ongoing"] * ongoing,
        status_role="warn",
    )
    if inner.height < 1 or inner.width < 30:
        return
    if not periods:
        frame.text(inner.x, inner.y, "No views have differed yet.", "faint")
    shown = [_relabel_if_split(scene, period) for period in periods[-inner.height :]]
    lengths = [(period.ended or scene.now) - period.began for period in shown]
    times = [_duration_text(scene, us) for us in lengths]
    text_x, text_right = inner.x + 9, inner.right - max(map(len, times), default=0) - 1
    text_columns = min(
        max((text_width(period.text) for period in shown), default=0), text_right - text_x
    )
    bar_x = text_x + max(12, text_columns) + 1
    for y, (period, us, time) in enumerate(zip(shown, lengths, times, strict=True), inner.y):
        role = "" if period.ended else "warn"
        frame.text(inner.x, y, clock(scene, period.began, 0), "faint")
        frame.hit(inner.x, y, 8, 1, Jump("matrix", at=period.began))
        frame.text(text_x, y, _disagreement_summary(period, text_right - text_x), role)
        if text_right - bar_x >= 4:
            bar = max(1, round(us / max(1, *lengths) * (text_right - bar_x)))
            frame.text(bar_x, y, SETS[scene.glyphs].bar * bar, role or "gossip")
        frame.right(inner.right, y, time, role)


def _relabel_if_split(scene: Scene, period: Disagreement) -> Disagreement:
    """Relabel a membership disagreement as a network split if a split caused it.

    The original label would mislead, because each side of a split reports the other side as failed.
    """
    in_split = any(
        incident.fault == "partition"
        and incident.began <= (period.ended or scene.now)
        and period.began <= (incident.stage("back").began or incident.ended or scene.now)
        for incident in scene.view.incidents
    )
    return replace(period, text="network split") if period.cut_off and in_split else period


def _duration_text(scene: Scene, us: int) -> str:
    engine = engine_info(scene.view)
    if engine is not None and us < engine.every_us:
        return f"< {duration(engine.every_us)}"
    return latency(us) if us < 1_000_000 else duration(us, minutes=False)


def _disagreement_summary(period: Disagreement, width: int) -> str:
    about = f"about {counted(len(period.subjects), 'node')}"
    variants = [period.text or "views differ", f"views differ {about}", "views differ"]
    return first_fitting(variants, width) or fit(variants[0], width)
