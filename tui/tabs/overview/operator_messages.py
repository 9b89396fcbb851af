"""The Messages panel of `inspect`: a failure's messages or a request, above the troubled links."""

from __future__ import annotations

from typing import Final

from cluster.observe.details.troubled_links import TroubledLink, troubled_links
from cluster.util.glyphs import SETS
from cluster.util.text_width import text_width
from tui.draw.frame import Frame
from tui.draw.panel import Box, fit
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import pictured_story, story_of_open_incident
from tui.explain.ring_state import short_node_labels
from tui.scene import Scene
from tui.tabs.overview.columns_panel import paint_messages_panel

_GAP: Final = 3
_MORE_WIDTH: Final = len("+999 more")


def paint_operator_messages(frame: Frame, scene: Scene, box: Box) -> None:
    story = story_of_open_incident(scene) or pictured_story(scene, followed_copies(scene))
    links = troubled_links(scene.view, scene.now)
    paint_messages_panel(frame, scene, box, story, free_rows=1 if links else 0)
    if links:
        _paint_links(frame, scene, box.inset(2, 1).split_bottom(1)[1], links)


def _paint_links(frame: Frame, scene: Scene, row: Box, links: list[TroubledLink]) -> None:
    """Draw as many links as fit in one row, and count the others."""
    glyphs, labels, x = SETS[scene.glyphs], short_node_labels(scene), row.x
    for index, link in enumerate(links):
        source, target = (labels.get(name, name) for name in (link.source, link.target))
        text = f"{glyphs.no} {source} {'↔' if link.is_mutual else '→'} {target}: {link.problem}"
        reserved = _GAP + _MORE_WIDTH if index + 1 < len(links) else 0
        if index and x + text_width(text) + reserved > row.right:
            frame.text(x, row.y, f"+{len(links) - index} more", "bad")
            return
        x = frame.text(x, row.y, fit(text, row.right - x - reserved), "bad") + _GAP
