"""The guided demo's panel "Why did so little move?", with one partition's ranking as the example.

before    n4   n5   n1   n2   n3
after     n4   n5  +n6   n1   n2   n3
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Final, NamedTuple

from cluster.observe.state.data.placement import RingDiff, locate_partition
from cluster.protocol.store.ring import members_by_score
from cluster.util.grammar import capitalized, counted, joined
from cluster.util.text_width import pad_to_width, text_width
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tui.draw.frame import ColourRole, Frame
from tui.draw.panel import Box, paint_panel
from tui.draw.wrapping import wrap
from tui.explain.last_join import JoinResult
from tui.explain.ring_state import short_node_labels
from tui.panels.ownership.join_panel import BAR_ROWS, modulo_texts, paint_share_bars
from tui.panels.ring.sliced_ring import REPLICA_ROLES, replica_symbol
from tui.pictures.node_box import KEY_MARK
from tui.scene import Scene

_FIXED: Final = "The number of partitions is fixed, so no key changed its partition."
_SCOPE: Final = "The next nodes store the other replicas, and both bars count all replicas."
_WIDTH_MIN: Final = 24
_ROW_LABEL_WIDTH: Final = len("before ")
_NAME_WIDTHS: Final = (11, 7, 5)
_NAME_MARGINS: Final = len("[+]")
"""Columns that a place in a ranking needs beside the node's name."""


class _Ranking(NamedTuple):
    """One partition's order of the nodes in one ring."""

    nodes: list[NodeId]
    replicas: tuple[NodeId, ...]

    @property
    def has_skipped_node(self) -> bool:
        """Whether the load limit kept the partition from one of its top nodes."""
        return set(self.nodes[: len(self.replicas)]) != set(self.replicas)


class _Part(NamedTuple):
    """Some rows of the panel."""

    height: int
    paint: Callable[[Box], None]


def example_partition(move: RingDiff) -> int:
    """Return a partition that shows the rule: one that a new node took, and if possible one that
    the load limit didn't affect.
    """
    taken = sorted(partition for name in move.joined for partition in move.gained[name])
    for partition in taken:
        if not any(ranking.has_skipped_node for ranking in _rankings(move, partition)):
            return partition
    return taken[0] if taken else 0


def _rankings(move: RingDiff, partition: int) -> tuple[_Ranking, _Ranking]:
    def rank(ring: RingTable) -> _Ranking:
        replicas = locate_partition(ring, partition).replicas
        return _Ranking(members_by_score(partition, ring.members), replicas)

    return rank(move.before), rank(move.after)


def paint_join_reasons(frame: Frame, scene: Scene, box: Box, result: JoinResult) -> None:
    """Draw the paragraphs that fit, with blank rows between them if there is room."""
    inner = paint_panel(frame, box, "Why did so little move?")
    if inner.width < _WIDTH_MIN:
        return
    frame.pictures |= {"join", "join result"}
    partition = example_partition(result.move)
    rankings = _rankings(result.move, partition)

    def text(sentence: str, role: ColourRole = "") -> _Part:
        lines = wrap(sentence, inner.width)
        return _Part(len(lines), partial(_paint_lines, frame, lines, role))

    example = _Part(len(rankings), partial(_paint_rankings, frame, scene, rankings))
    bars = _Part(BAR_ROWS, partial(paint_share_bars, frame, scene, result=result))
    paragraphs = [
        [text(_FIXED)],
        [text(_rule_text(partition, rankings)), example],
        [text(_moves_text(scene, result))],
    ]
    rows_left = inner.height - BAR_ROWS - sum(part.height for each in paragraphs for part in each)
    variants = modulo_texts(result)
    notes = [text(each, "muted") for each in (f"{variants[0]} {_SCOPE}", *variants)]
    paragraphs.append([bars, next((n for n in notes if n.height <= rows_left), notes[-1])])
    heights = [sum(part.height for part in paragraph) for paragraph in paragraphs]
    spare_rows = inner.height - sum(heights)
    gap = max(0, min(2, spare_rows // (len(paragraphs) - 1)))
    _, rest = inner.split_top(int(spare_rows >= gap * len(paragraphs) > 0))
    for paragraph, height in zip(paragraphs, heights, strict=True):
        if height > rest.height:
            continue
        for part in paragraph:
            place, rest = rest.split_top(part.height)
            part.paint(place)
        _, rest = rest.split_top(gap)


def _paint_lines(frame: Frame, lines: list[str], role: ColourRole, box: Box) -> None:
    frame.write_lines(box.x, box.y, lines, role)


def _rule_text(partition: int, rankings: tuple[_Ranking, _Ranking]) -> str:
    count = len(rankings[-1].replicas)
    winners, store = ("the top node", "stores") if count == 1 else (f"the top {count}", "store")
    if any(ranking.has_skipped_node for ranking in rankings):
        winners += " with room"
    rule = f"Each partition ranks the nodes by a hash. {capitalized(winners)} {store} it."
    return f"{rule} Here, {KEY_MARK} is partition {partition}:"


def _moves_text(scene: Scene, result: JoinResult) -> str:
    labels = short_node_labels(scene)
    names = joined([NodeId(labels[name]) for name in result.move.joined], 3)
    text = f"{names} took {counted(result.to_new_nodes, 'replica')}."
    if result.between_old_nodes:
        text += f" A limit on each node's load moved {result.between_old_nodes} more."
    return text


def _paint_rankings(
    frame: Frame, scene: Scene, rankings: tuple[_Ranking, _Ranking], box: Box
) -> None:
    """Draw the ranking before and after the join. A row ends in `…` if it omits the last nodes."""
    before, after = rankings
    room = box.width - _ROW_LABEL_WIDTH - len("…")
    labels = _fitting_labels(scene, room // (len(after.replicas) + 1) - _NAME_MARGINS)
    name_width = max(text_width(labels[name]) for name in after.nodes)
    pitch = name_width + _NAME_MARGINS
    for y, (title, ranking) in enumerate((("before", before), ("after", after)), box.y):
        frame.text(box.x, y, title, "muted")
        x, shown = box.x + _ROW_LABEL_WIDTH, ranking.nodes[: room // pitch]
        for name in shown:
            label = pad_to_width(labels[name], name_width)
            if name not in ranking.replicas:
                frame.text(x, y, f"  {label}", "muted")
            elif name in before.replicas:
                _paint_replica(frame, scene, x, y, f" {label}", "accent")
            else:
                symbol = replica_symbol("new", scene.glyphs)
                _paint_replica(frame, scene, x, y, symbol + label, REPLICA_ROLES["new"])
            frame.add_hitbox(x, y, pitch, 1, name)
            x += pitch
        if len(shown) < len(ranking.nodes):
            frame.text(x, y, "…", "muted")


def _fitting_labels(scene: Scene, width: int) -> Mapping[str, str]:
    """Return the longest forms of the nodes' names within `width`, or else the shortest forms."""
    fitting = [each for each in _NAME_WIDTHS if each <= width]
    return short_node_labels(scene, max(fitting, default=_NAME_WIDTHS[-1]))


def _paint_replica(frame: Frame, scene: Scene, x: int, y: int, text: str, role: ColourRole) -> None:
    if scene.colour:
        frame.text(x + 1, y, f"{text} ", "badge", bg=role, bold=True)
    else:
        frame.text(x, y, f"[{text}]", bold=True)
