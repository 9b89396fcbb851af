"""The Checks panel: the guarantees of the cluster, each with its latest measurement."""

from __future__ import annotations

from itertools import accumulate
from typing import Final

from cluster.observe.state.assessment import assess
from cluster.util.glyphs import SETS
from cluster.util.memo import IdentityCache
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, paint_panel
from tui.draw.wrapping import wrap
from tui.explain.checks import GuaranteeResult, audit_result, check_guarantees
from tui.panels.stages.sides import paint_lines
from tui.scene import Scene

_MEASURED: Final = IdentityCache[list[GuaranteeResult]](1)
"""The checks of the current frame, whose layout counts them before they are painted."""


def _failures_first(check: GuaranteeResult) -> tuple[bool, bool]:
    return check.mark != "no", check.mark != "open"


def displayed_checks(scene: Scene, *, failures_first: bool = False) -> list[GuaranteeResult]:
    """Return the measured guarantees, and the audit if the workload hasn't run one yet."""
    measured = list(_MEASURED.get(scene, None, lambda: check_guarantees(scene)))
    assessment = assess(scene.view, scene.now)
    awaits_audit = scene.view.load is not None and not (
        assessment.has_lost_data or assessment.unreachable
    )
    if awaits_audit and not any(check.is_audit for check in measured):
        figure = "not checked yet"
        measured.insert(0, audit_result("pending", figure, f"lost writes: {figure}"))
    return sorted(measured, key=_failures_first) if failures_first else measured


def paint_checks_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw one guarantee and its measured result per row, or in two rows if it is long. If they don't all fit, violated
    guarantees take priority.
    """
    measured = displayed_checks(scene)
    violated = sum(check.mark == "no" for check in measured)
    status = [f"{violated} failing"] if violated else []
    area = box.inset(2, 1)
    if sum(len(_wrapped_brief(check, area)) for check in measured) > area.height:
        measured.sort(key=_failures_first)
    ends = accumulate(len(_wrapped_brief(check, area)) for check in measured)
    shown = sum(end <= area.height for end in ends)
    legend = checks_legend(scene, measured[shown:])
    inner = paint_panel(
        frame, box, "Checks", subtitle="measured", status=status, status_role="bad", legend=legend
    )
    if not measured:
        paint_lines(frame, inner, [(["Nothing has been measured yet."], "faint")])
    y = inner.y
    for check in measured[:shown]:
        mark, role = check.symbol_and_colour(SETS[scene.glyphs])
        x = frame.text(inner.x, y, mark, role, bold=True) + 1
        figure_role = role if check.mark in ("no", "open") else "muted"
        lines = _wrapped_brief(check, area)
        if x + len(check.text) + len(check.figure) < inner.right:
            frame.text(x, y, check.text, bold=check.is_audit)
            frame.text_right(inner.right, y, check.figure, figure_role)
        else:
            frame.write_lines(x, y, lines, figure_role)
        y += len(lines)


def _wrapped_brief(check: GuaranteeResult, area: Box) -> list[str]:
    """Return the rows of a check's short form beside its mark."""
    return wrap(check.brief, max(1, area.width - 2), break_on_hyphens=False)


def checks_legend(scene: Scene, checks: list[GuaranteeResult]) -> list[StyledText]:
    glyphs = SETS[scene.glyphs]
    return [[check.symbol_and_colour(glyphs), (f" {check.brief}", "muted")] for check in checks]
