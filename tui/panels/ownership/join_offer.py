"""Decides where the Ring tab has room for the result of a join, and offers it on other screens."""

from __future__ import annotations

from cluster.observe.view.screen_names import TAB_DIGITS
from tui.chrome.layout import body_box
from tui.draw.frame import StyledText
from tui.draw.panel import Box
from tui.explain.last_join import JoinResult, last_join_result
from tui.explain.ring_state import marked_location, ring_state
from tui.panels.ownership.join_panel import fits_join_panel
from tui.panels.ownership.ring_layout import RingLayout, ring_layout
from tui.panels.ring.key_lookup import has_warning
from tui.scene import Scene


def fits_join_result(scene: Scene, width: int, height: int) -> bool:
    """Return whether there is a result of a join, and a screen of this size can show it."""
    join = last_join_result(scene.view, scene.now)
    if join is None:
        return False
    return box_for_join(scene, ring_layout(scene, body_box(width, height)), join) is not None


def join_result_offer(scene: Scene, width: int, height: int) -> list[StyledText]:
    """Return the legend that points to the result of a join, unless the demo's path does so."""
    if scene.shows_experiment or not fits_join_result(scene, width, height):
        return []
    return key_legend(scene, "Press ", TAB_DIGITS["ring"], "to see how much the join moved.")


def key_legend(scene: Scene, prefix: str, key: str, text: str) -> list[StyledText]:
    if not scene.takes_keys:
        return []
    return [[(prefix, ""), (key, "accent"), (f" {text}", "")]]


def box_for_join(scene: Scene, layout: RingLayout, join: JoinResult) -> Box | None:
    boxes = [layout.events]
    ring, location = ring_state(scene).table, marked_location(scene)
    if ring is not None and location is not None and not has_warning(scene, ring, location):
        boxes.append(layout.lookup)
    return next((box for box in boxes if fits_join_panel(box, join)), None)
