"""The panel "Why these nodes?": the rule and the scores that chose a partition's replicas."""

from __future__ import annotations

from typing import Final

from cluster.observe.state.data.placement import PartitionLocation
from cluster.observe.state.data.placement_rule import Ranking, partition_ranking
from cluster.util.grammar import counted
from cluster.values.key_names import escape_key
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, first_fitting, paint_badge, paint_panel
from tui.draw.wrapping import wrap
from tui.explain.ring_state import marked_location, ring_state, shorten
from tui.panels.ownership.score_bars import paint_score_bars, rows_for_winners
from tui.panels.ring.key_lookup import has_warning
from tui.pictures.node_box import KEY_MARK
from tui.scene import Scene

_WIDTH_MIN: Final = 30
_WIDE: Final = 60
"""Width from which the long form of the rule is used, even if the key then has no row."""


def marked_ranking(scene: Scene) -> Ranking | None:
    """Return the scores of the marked partition, unless the key lookup has a warning about it."""
    ring, location = ring_state(scene).table, marked_location(scene)
    if ring is None or location is None or has_warning(scene, ring, location):
        return None
    return partition_ranking(scene.view, ring, location.partition)


def fits_all_scores(box: Box, ranking: Ranking) -> bool:
    return _fits(box, ranking, len(ranking.scores))


def fits_winning_scores(box: Box, ranking: Ranking) -> bool:
    return _fits(box, ranking, rows_for_winners(ranking))


def _fits(box: Box, ranking: Ranking, bar_rows: int) -> bool:
    inner = box.inset(2, 1)
    return inner.width >= _WIDTH_MIN and len(_rule_lines(ranking, inner)) + bar_rows <= inner.height


def paint_rule_panel(
    frame: Frame, scene: Scene, box: Box, ranking: Ranking, legend: list[StyledText]
) -> None:
    if ranking.nodes_with("skipped") and ranking.load_limit is not None:
        limit = f"{counted(ranking.load_limit, 'replica')} per node"
        legend = [*legend, [("load limit: ", "warn"), (limit, "muted")]]
    status = [f"partition {ranking.partition}", f"#{ranking.partition}"]
    inner = paint_panel(
        frame, box, "Why these nodes?", status=status, status_role="accent", legend=legend
    )
    lines, location = _rule_lines(ranking, inner), marked_location(scene)
    spare_rows = inner.height - len(lines) - len(ranking.scores)
    if spare_rows > 0 and location is not None and location.key:
        row, inner = inner.split_top(1)
        _paint_key(frame, row, location)
        spare_rows -= 1
    frame.write_lines(inner.x, inner.y, lines, "")
    paint_score_bars(frame, scene, inner.split_top(len(lines) + (spare_rows > 0))[1], ranking)


def _paint_key(frame: Frame, row: Box, location: PartitionLocation) -> None:
    key = f"{KEY_MARK} {shorten(escape_key(location.key), row.width - 4)}"
    x = paint_badge(frame, row.x, row.y, key, "accent")
    partition = f" ─▶ partition {location.partition}"
    steps = f" ─▶ hash {location.hash:08x}{partition}", partition
    frame.text(x, row.y, first_fitting(steps, row.right - x), "muted")


def _rule_lines(ranking: Ranking, inner: Box) -> list[str]:
    """Return the longest wording of the rule that leaves room for the bars and the key."""
    count = len(ranking.nodes_with("replica"))
    winners, win = ("the top node", "wins") if count == 1 else (f"the top {count}", "win")
    if ranking.nodes_with("skipped"):
        winners += " with room"
    long = wrap(
        "Rendezvous hashing turns each node's name and this partition's number into a fixed "
        f"score, and {winners} {win}.",
        inner.width,
    )
    if inner.width >= _WIDE or len(long) + len(ranking.scores) < inner.height:
        return long
    return wrap(f"Rendezvous hashing scores each node's name, and {winners} {win}.", inner.width)
