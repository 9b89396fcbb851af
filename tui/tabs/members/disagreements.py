"""The Disagreements panel: when, and for how long, the nodes' views differed."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.system import poll_interval_us
from cluster.observe.view.model import ClusterView, Disagreement
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.util.quantities import duration, latency
from cluster.util.text_width import text_width
from tui.draw.frame import Frame, ScreenLink
from tui.draw.panel import Box, first_fitting, fit, paint_panel
from tui.explain.time_of_day import format_clock
from tui.scene import Scene


def paint_disagreements_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw a list of the periods in which nodes disagreed about membership, newest last. A bar
    shows the length of each period.
    """
    periods = scene.view.disagreements
    status = ["ongoing"] if periods and not periods[-1].ended else []
    inner = paint_panel(
        frame, box, "Disagreements", subtitle="time to converge", status=status, status_role="warn"
    )
    if inner.height < 1 or inner.width < 30:
        return
    if not periods:
        frame.text(inner.x, inner.y, "No views have differed yet.", "faint")
    shown = [
        _relabel_if_split(scene.view, period, scene.now) for period in periods[-inner.height :]
    ]
    lengths = [(period.ended or scene.now) - period.began for period in shown]
    times = [_duration_text(scene, period) for period in shown]
    text_x, text_right = inner.x + 9, inner.right - max(map(len, times), default=0) - 1
    text_columns = min(
        max((text_width(period.text) for period in shown), default=0), text_right - text_x
    )
    bar_x = text_x + max(12, text_columns) + 1
    for y, (period, us, time) in enumerate(zip(shown, lengths, times, strict=True), inner.y):
        role = "" if period.ended else "warn"
        frame.text(inner.x, y, format_clock(scene, period.began, 0), "faint")
        frame.add_hitbox(inner.x, y, 8, 1, ScreenLink("members", at=period.began))
        frame.text(text_x, y, _disagreement_summary(period, text_right - text_x), role)
        if text_right - bar_x >= 4:
            bar = max(1, round(us / max(1, *lengths) * (text_right - bar_x)))
            frame.text(bar_x, y, SETS[scene.glyphs].bar * bar, role or "gossip")
        frame.text_right(inner.right, y, time, role)


def _relabel_if_split(view: ClusterView, period: Disagreement, now: int) -> Disagreement:
    """Name a disagreement after the network split that it overlaps, because each side of a split reports
    the other side as failed.
    """
    is_during_split = any(
        incident.sides
        and incident.began <= (period.ended or now)
        and period.began <= (incident.stage("back").began or incident.ended or now)
        for incident in incident_accounts(view, now)
    )
    return replace(period, text="network split") if period.cut_off and is_during_split else period


def _duration_text(scene: Scene, period: Disagreement) -> str:
    end = period.ended or scene.now
    us = end - period.began
    interval_us = poll_interval_us(scene.view, end)
    if interval_us and us < interval_us:
        return f"< {duration(interval_us)}"
    return latency(us) if us < 1_000_000 else duration(us, use_minutes=False)


def _disagreement_summary(period: Disagreement, width: int) -> str:
    about = f"about {counted(len(period.subjects), 'node')}"
    variants = [period.text or "views differ", f"views differ {about}", "views differ"]
    return first_fitting(variants, width) or fit(variants[0], width)
