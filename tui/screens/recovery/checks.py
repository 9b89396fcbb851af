"""The Checks panel: the guarantees of the cluster, each with its latest measurement."""

from __future__ import annotations

from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, fit, paint_panel
from tui.glyphs import SETS
from tui.scene import Scene
from tui.screens.panels.claims import (
    NO_WRITE_LOST,
    GuaranteeResult,
    check_guarantees,
)
from tui.screens.recovery.sides import paint_lines
from tui.status.state.assessment import assess


def _failures_first(claim: GuaranteeResult) -> tuple[bool, bool]:
    return claim.mark != "no", claim.mark != "open"


def displayed_checks(scene: Scene, *, failures_first: bool = False) -> list[GuaranteeResult]:
    """Return the measured guarantees, and the audit if the workload hasn't run one yet."""
    measured = check_guarantees(scene)
    assessment = assess(scene.view, scene.now)
    awaits_audit = scene.view.load is not None and not (
        assessment.has_lost_data or assessment.unreachable
    )
    if awaits_audit and all(claim.text != NO_WRITE_LOST for claim in measured):
        figure = "not checked yet"
        measured.insert(
            0, GuaranteeResult("pending", NO_WRITE_LOST, figure, f"lost writes: {figure}")
        )
    return sorted(measured, key=_failures_first) if failures_first else measured


def paint_checks_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw one guarantee and its measured result per row. If they don't all fit, violated
    guarantees take priority.
    """
    measured = displayed_checks(scene)
    violated = sum(claim.mark == "no" for claim in measured)
    status = [f"{violated} failing"] if violated else []
    rows = max(0, box.height - 2)
    if len(measured) > rows:
        measured.sort(key=_failures_first)
    legend = checks_legend(scene, measured[rows:])
    inner = paint_panel(
        frame, box, "Checks", subtitle="measured", status=status, status_role="bad", legend=legend
    )
    if not measured:
        paint_lines(frame, inner, [(["Nothing has been measured yet."], "faint")])
    for y, claim in enumerate(measured[: inner.height], start=inner.y):
        mark, role = claim.symbol_and_colour(SETS[scene.glyphs])
        x = frame.text(inner.x, y, mark, role, bold=True) + 1
        figure_role = role if claim.mark in ("no", "open") else "muted"
        if x + len(claim.text) + len(claim.figure) < inner.right:
            frame.text(x, y, claim.text, bold=claim.text == NO_WRITE_LOST)
            frame.text_right(inner.right, y, claim.figure, figure_role)
        else:
            frame.text(x, y, fit(claim.brief, inner.right - x), figure_role)


def checks_legend(scene: Scene, checks: list[GuaranteeResult]) -> list[StyledText]:
    glyphs = SETS[scene.glyphs]
    return [[check.symbol_and_colour(glyphs), (f" {check.brief}", "muted")] for check in checks]
