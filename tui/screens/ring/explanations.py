"""Places the Ring tab's two explanations, and offers the keys that lead to them.

The scores of a selected partition and the result of a join each borrow the box of a panel other than
the table. For the box of the key lookup, a warning comes first, then the user's selection, and then
the join.
"""

from __future__ import annotations

from typing import Final

from cluster.observe.state.data.placement_rule import Ranking
from cluster.observe.stories.last_join import JoinResult, last_join_result
from cluster.observe.view.names import TAB_DIGITS
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, TextVariants, first_fitting
from tui.explain.ring_state import marked_location, ring_state
from tui.scene import Scene
from tui.screens.chrome.layout import body_box
from tui.screens.ring.join_panel import fits_join_panel, paint_join_panel
from tui.screens.ring.key_lookup import has_warning
from tui.screens.ring.layout import RingLayout, ring_layout
from tui.screens.ring.rule_panel import (
    fits_all_scores,
    fits_winning_scores,
    marked_ranking,
    paint_rule_panel,
)

_RULE_OFFERS: Final = ("to see how nodes are chosen.", "to see the rule.")
_NODE_OFFERS: Final = ("to see why these nodes were chosen.", *_RULE_OFFERS)


def paint_explanations(
    frame: Frame, scene: Scene, layout: RingLayout, join: JoinResult | None
) -> RingLayout:
    """Draw the selected partition's scores and `join`. Return the layout of the remaining panels."""
    escape = "back"
    if join is not None and (box := _box_for_join(scene, layout, join)):
        is_lookup = box == layout.lookup
        if is_lookup and scene.partition is not None:
            escape = "what the join moved"
        else:
            offer = scores_offer(scene, layout, _RULE_OFFERS) if is_lookup else []
            paint_join_panel(frame, scene, box, join, offer)
            layout = layout.without(box)
    ranking = marked_ranking(scene) if scene.partition is not None else None
    if ranking is not None and (box := _box_for_scores(layout, ranking)):
        paint_rule_panel(frame, scene, box, ranking, _key_legend(scene, "", "Esc", escape))
        layout = layout.without(box)
    return layout


def scores_offer(
    scene: Scene, layout: RingLayout, texts: TextVariants = _NODE_OFFERS
) -> list[StyledText]:
    """Return the legend that offers the scores, if selecting the marked partition would show them."""
    ranking = marked_ranking(scene) if scene.partition is None else None
    if ranking is None or _box_for_scores(layout, ranking) is None:
        return []
    room = layout.lookup.inset(2, 1).width - len("Press →  ")
    return _key_legend(scene, "Press ", "→", first_fitting(texts, room))


def fits_join_result(scene: Scene, width: int, height: int) -> bool:
    """Return whether there is a result of a join, and a screen of this size can show it."""
    join = last_join_result(scene.view, scene.now)
    if join is None:
        return False
    return _box_for_join(scene, ring_layout(scene, body_box(width, height)), join) is not None


def join_result_offer(scene: Scene, width: int, height: int) -> list[StyledText]:
    """Return the legend that points to the result of a join, unless the demo's path does so."""
    if scene.shows_experiment or not fits_join_result(scene, width, height):
        return []
    return _key_legend(scene, "Press ", TAB_DIGITS["ring"], "to see how much the join moved.")


def _key_legend(scene: Scene, prefix: str, key: str, text: str) -> list[StyledText]:
    if not scene.takes_keys:
        return []
    return [[(prefix, ""), (key, "accent"), (f" {text}", "")]]


def _box_for_scores(layout: RingLayout, ranking: Ranking) -> Box | None:
    for box in (layout.events, layout.lookup, layout.picture):
        if fits_all_scores(box, ranking):
            return box
    # If some nodes must be left out anyway, the picture stays where possible.
    boxes = layout.lookup, layout.picture
    return next((box for box in boxes if fits_winning_scores(box, ranking)), None)


def _box_for_join(scene: Scene, layout: RingLayout, join: JoinResult) -> Box | None:
    boxes = [layout.events]
    ring, location = ring_state(scene).table, marked_location(scene)
    if ring is not None and location is not None and not has_warning(scene, ring, location):
        boxes.append(layout.lookup)
    return next((box for box in boxes if fits_join_panel(box, join)), None)
