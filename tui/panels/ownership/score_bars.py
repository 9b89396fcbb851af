"""The members' scores for one partition, which the Ring tab and the tutorial both draw.

n2 score 81 ────────────────●    replica
n4 score 46 ─────────○           skipped: at its load limit

The bars are thin lines, because filled bars show amounts of data elsewhere.
"""

from __future__ import annotations

from typing import Final

from cluster.observe.state.data.placement_rule import NodeScore, Outcome, Ranking
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.util.text_width import text_width
from cluster.values.members import natural_sort_key
from tui.draw.frame import Frame, StyledVariants
from tui.draw.panel import Box, first_fitting
from tui.explain.ring_state import ring_state, short_node_labels
from tui.scene import Scene

_OUTCOMES: Final[dict[Outcome, StyledVariants]] = {
    "replica": (["replica"], "good"),
    "skipped": (["skipped: at its load limit", "skipped: load limit", "skipped"], "warn"),
    "fallback": (["fallback"], "muted"),
}
_BAR_MIN: Final = 9
_BAR_MAX: Final = 40
_WORDY_WIDTH: Final = 46
"""Width from which each number is labelled as a score."""


def rows_for_winners(ranking: Ranking) -> int:
    """Return the rows that the bars need down to the last replica, with a count of the other nodes."""
    fallbacks = len(ranking.nodes_with("fallback"))
    return len(ranking.scores) - fallbacks + min(1, fallbacks)


def paint_score_bars(
    frame: Frame, scene: Scene, box: Box, ranking: Ranking, *, reveals_outcome: bool = True
) -> None:
    """Draw a bar per member, highest score first, and count the members that don't fit.

    Without `reveals_outcome`, the members are in the order of their names, and all look alike.
    """
    if box.height < 1:
        return
    scores = list(ranking.scores)
    if not reveals_outcome:
        scores.sort(key=lambda each: natural_sort_key(each.node))
    if len(scores) > box.height:
        scores = scores[: box.height - 1]
        more = counted(len(ranking.scores) - len(scores), "more node")
        frame.text(box.x, box.bottom - 1, more, "faint")

    labels, glyphs = short_node_labels(scene), SETS[scene.glyphs]
    unit = "score " if box.width >= _WORDY_WIDTH else ""
    score_x = box.x + max((text_width(labels[each.node]) for each in scores), default=0) + 1
    bar_x = score_x + len(f"{unit}99 ")
    longest, _ = _OUTCOMES["skipped" if ranking.nodes_with("skipped") else "fallback"]
    outcome_width = len(first_fitting(longest, box.right - bar_x - _BAR_MIN - 1))
    outcome_width = max(outcome_width, len("fallback"))
    cells = max(1, min(_BAR_MAX, box.right - bar_x - outcome_width - 1))
    outcome_x = bar_x + cells + 1

    for y, each in enumerate(scores, box.y):
        texts, role = _describe_outcome(scene, each) if reveals_outcome else ([], "")
        end = glyphs.alive if reveals_outcome and each.outcome == "replica" else glyphs.silent
        frame.text(box.x, y, labels[each.node], "title", bold=True)
        frame.write_spans(score_x, y, [(unit, "muted"), (f"{each.score:>2}", "")])
        frame.text(bar_x, y, glyphs.line * (each.score * cells // 100) + end, role)
        frame.text(outcome_x, y, first_fitting(texts, box.right - outcome_x), role)
        frame.add_hitbox(box.x, y, box.width, 1, each.node)


def _describe_outcome(scene: Scene, score: NodeScore) -> StyledVariants:
    if score.outcome == "fallback" and ring_state(scene).conditions[score.node] == "down":
        return ["down"], "bad"
    return _OUTCOMES[score.outcome]
