"""The panel that lists the named processes that ended in the fault that lost writes."""

from __future__ import annotations

from cluster.observe.state.process_ends import describe_end, end_variants, ends_during_loss
from cluster.util.grammar import counted
from tui.draw.frame import Frame
from tui.draw.panel import Box, dim_legend_entries, first_fitting, fit, paint_panel
from tui.explain.filtering import matches_filter
from tui.explain.followed_process import PROCESS_TARGET, click_target, followed_in
from tui.scene import Scene


def ended_panel_height(scene: Scene) -> int:
    """Return the number of rows that the panel needs, or 0 if no write was lost."""
    if scene.view.application.loss is None:
        return 0
    return max(1, len(ends_during_loss(scene.view))) + 2


def paint_ended_panel(frame: Frame, scene: Scene, box: Box) -> None:
    ends, followed = ends_during_loss(scene.view), followed_in(scene)
    matching = [end for end in ends if matches_filter(scene.filter, describe_end(end))]
    rows = max(0, box.height - 2)
    position = next((i for i, end in enumerate(matching) if end.life.name == followed), 0)
    shown = matching[max(0, position - rows + 1) :][:rows]
    hidden = len(ends) - len(shown)
    inner = paint_panel(
        frame,
        box,
        "Ended",
        tab="rooms",
        subtitle="when writes were lost",
        status=[f"{len(ends):,}"],
        status_role="bad" if ends else "muted",
        legend=dim_legend_entries(counted(hidden, "more process", "more processes") * bool(hidden)),
    )
    if not ends and inner.height:
        text = "No :global or Horde name was seen to end."
        frame.text(inner.x, inner.y, fit(text, inner.width), "muted")
    for y, end in enumerate(shown, start=inner.y):
        variants = end_variants(end)
        text = first_fitting(variants, inner.width) or fit(variants[-1], inner.width)
        frame.text(inner.x, y, text, "bad" if end.life.name == followed else "")
        frame.add_hitbox(inner.x, y, inner.width, 1, click_target(PROCESS_TARGET, end.life.name))
