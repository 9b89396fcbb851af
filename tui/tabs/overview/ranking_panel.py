"""The guided demo's panel with the ranking that chooses the replicas of the followed key."""

from __future__ import annotations

from typing import Final

from cluster.observe.state.data.placement_rule import Ranking, partition_ranking
from tui.draw.frame import Frame
from tui.draw.panel import Box, paint_panel
from tui.draw.wrapping import wrap
from tui.explain.ring_state import ring_state
from tui.panels.ownership.score_bars import paint_score_bars
from tui.panels.ring.hash_marks import hashed_location
from tui.scene import Scene

_EXPLANATIONS: Final = (
    "Any node can compute a score: hash(partition, node).",
    "A fallback node stands in if a replica is down.",
)
_LOAD_LIMIT: Final = "A node without room, at its load limit, is skipped."


def ranking_of_step(scene: Scene) -> Ranking | None:
    """Return the ranking of the partition whose key the current step hashes, if it hashes one."""
    location, ring = hashed_location(scene), ring_state(scene).table
    if location is None or ring is None:
        return None
    return partition_ranking(scene.view, ring, location.partition)


def paint_ranking_panel(frame: Frame, scene: Scene, box: Box, ranking: Ranking) -> None:
    """Draw a bar for each node, and the explanations below the bars."""
    inner = paint_panel(frame, box, "The ranking of the cart's partition")
    sentences = (*_EXPLANATIONS, _LOAD_LIMIT) if ranking.nodes_with("skipped") else _EXPLANATIONS
    lines = [line for each in sentences for line in wrap(each, inner.width)]
    bar_rows = min(len(ranking.scores), inner.height - len(lines))
    margin = int(inner.height >= bar_rows + len(lines) + 2)
    bars, below = inner.split_top(margin)[1].split_top(bar_rows)
    paint_score_bars(frame, scene, bars, ranking)
    frame.write_lines(below.x, below.y + margin, lines, "muted")
