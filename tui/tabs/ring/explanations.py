"""Places the Ring tab's two explanations, and offers the keys that lead to them.

The scores of a selected partition and the result of a join each borrow the box of a panel other than
the table. For the box of the key lookup, a warning comes first, then the user's selection, and then
the join.
"""

from __future__ import annotations

from typing import Final

from cluster.observe.state.data.placement_rule import Ranking
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, TextVariants, first_fitting
from tui.explain.last_join import JoinResult
from tui.panels.ownership.join_offer import (
    box_for_join,
    key_legend,
)
from tui.panels.ownership.join_panel import paint_join_panel
from tui.panels.ownership.ring_layout import RingLayout
from tui.scene import Scene
from tui.tabs.ring.rule_panel import (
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
    if join is not None and (box := box_for_join(scene, layout, join)):
        is_lookup = box == layout.lookup
        if is_lookup and scene.selection.partition is not None:
            escape = "what the join moved"
        else:
            offer = scores_offer(scene, layout, _RULE_OFFERS) if is_lookup else []
            paint_join_panel(frame, scene, box, join, offer)
            layout = layout.without(box)
    ranking = marked_ranking(scene) if scene.selection.partition is not None else None
    if ranking is not None and (box := _box_for_scores(layout, ranking)):
        paint_rule_panel(frame, scene, box, ranking, key_legend(scene, "", "Esc", escape))
        layout = layout.without(box)
    return layout


def scores_offer(
    scene: Scene, layout: RingLayout, texts: TextVariants = _NODE_OFFERS
) -> list[StyledText]:
    """Return the legend that offers the scores, if selecting the marked partition would show them."""
    ranking = marked_ranking(scene) if scene.selection.partition is None else None
    if ranking is None or _box_for_scores(layout, ranking) is None:
        return []
    room = layout.lookup.inset(2, 1).width - len("Press →  ")
    return key_legend(scene, "Press ", "→", first_fitting(texts, room))


def _box_for_scores(layout: RingLayout, ranking: Ranking) -> Box | None:
    for box in (layout.events, layout.lookup, layout.picture):
        if fits_all_scores(box, ranking):
            return box
    # If some nodes must be left out anyway, the picture stays where possible.
    boxes = layout.lookup, layout.picture
    return next((box for box in boxes if fits_winning_scores(box, ranking)), None)
