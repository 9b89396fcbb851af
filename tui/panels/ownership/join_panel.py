"""The result of a join: what moved and why, beside what modulo placement would move.

this ring        ▇▇▇▇▇▇▇▇ moved 21% of the replicas
modulo placement ▇▇▇▇▇▇▇▇▇▇▇▇▇▇▇▇▇▇▇ would move about 50%
"""

from __future__ import annotations

from itertools import product
from math import ceil
from typing import Final, NamedTuple

from cluster.util.grammar import counted, joined
from cluster.util.percentages import format_percent
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, RemainingBox, TextVariants, paint_panel
from tui.draw.wrapping import wrap
from tui.explain.last_join import JoinResult
from tui.panels.ownership.slice_table import BARS
from tui.scene import Scene

_WIDTH_MIN: Final = 30
_VERBS_WIDTH: Final = 36
"""Width from which the figures have verbs, because those leave room for the bars."""
_WORDY_WIDTH: Final = 61
_LABEL_WIDTH: Final = len("modulo placement ")
BAR_ROWS: Final = 2
_BAR_MAX: Final = 40
_MODULO_DEFINITION: Final = "Modulo placement picks a first replica by hash mod node count."


class _Lines(NamedTuple):
    """The text above and below the bars."""

    moves: list[str]
    definition: list[str]

    @property
    def height(self) -> int:
        return len(self.moves) + BAR_ROWS + len(self.definition)


def fits_whole_join_result(box: Box, result: JoinResult) -> bool:
    lines = _fit_lines(box, result)
    return lines is not None and bool(lines.definition)


def fits_join_panel(box: Box, result: JoinResult) -> bool:
    return _fit_lines(box.inset(2, 1), result) is not None


def paint_join_panel(
    frame: Frame, scene: Scene, box: Box, result: JoinResult, legend: list[StyledText]
) -> None:
    offer = ["/ find a key", "/ key"] if scene.takes_keys and not scene.omits.shortcuts else []
    inner = paint_panel(frame, box, "What did the join move?", status=offer, legend=legend)
    paint_join_result(frame, scene, inner, result)


def paint_join_result(
    frame: Frame, scene: Scene, box: Box, result: JoinResult, *, has_gap: bool = True
) -> RemainingBox:
    """Draw the result. With `has_gap`, a spare row separates the bars from the text above them."""
    lines = _fit_lines(box, result)
    if lines is None:
        return box
    frame.pictures |= {"join", "join result"}
    frame.write_lines(box.x, box.y, lines.moves, "")
    _, rest = box.split_top(len(lines.moves) + (has_gap and box.height > lines.height))
    bars, rest = rest.split_top(BAR_ROWS)
    paint_share_bars(frame, scene, bars, result)
    frame.write_lines(rest.x, rest.y, lines.definition, "muted")
    return rest.split_top(len(lines.definition))[1]


def _fit_lines(box: Box, result: JoinResult) -> _Lines | None:
    if box.width < _WIDTH_MIN:
        return None
    definitions = (*modulo_texts(result), "")
    wordings = product(definitions, _takeover_texts(result), _other_moves_texts(result))
    for definition, takeover, other_moves in wordings:
        moves = [*wrap(takeover, box.width), *wrap(other_moves, box.width)]
        lines = _Lines(moves, wrap(definition, box.width))
        if lines.height <= box.height:
            return lines
    return None


def modulo_texts(result: JoinResult) -> TextVariants:
    """Define modulo placement, and explain a result in which it does as well as the ring."""
    outlook = "Modulo placement moves more in a larger cluster."
    if result.was_fully_replicated:
        reason = "Each old node had every key, so any rule moves only the new node's share."
        return (
            f"{_MODULO_DEFINITION} {reason} {outlook}",
            f"{reason} {outlook}",
            "Each old node had every key, so both rules move only the new share.",
            "Both are alike: each node had every key.",
        )
    if result.modulo_share <= result.moved_share:
        return f"{_MODULO_DEFINITION} {outlook}", outlook
    return (_MODULO_DEFINITION,)


def _takeover_texts(result: JoinResult) -> TextVariants:
    names = joined(result.move.joined, 3)
    amount = counted(result.to_new_nodes, "replica") if result.to_new_nodes else "no replica"
    return f"{names} joined and took over {amount}.", f"{names} took {amount}."


def _other_moves_texts(result: JoinResult) -> TextVariants:
    if not result.between_old_nodes:
        return ("Nothing moved between the old nodes.",)
    moved = f"moved {result.between_old_nodes} between old nodes"
    if result.load_limit is None:
        return f"Balancing the load also {moved}.", f"Balancing {moved}."
    limit = f"load limit of {result.load_limit} per node"
    texts = f"The {limit} also {moved}.", f"The load limit {moved}."
    if result.shed is None:
        return texts
    giver, taker = result.shed
    return f"{giver} gave one to {taker}, to stay within the {limit}.", *texts


def paint_share_bars(frame: Frame, scene: Scene, box: Box, result: JoinResult) -> None:
    moved, modulo = format_percent(result.moved_share), format_percent(result.modulo_share)
    if box.width >= _WORDY_WIDTH:
        moved, modulo = f"{moved} of the replicas", f"about {modulo}"
    if box.width >= _VERBS_WIDTH:
        moved, modulo = f"moved {moved}", f"would move {modulo}"
    rows = (
        ("this ring", result.moved_share, moved, "accent"),
        ("modulo placement", result.modulo_share, modulo, "muted"),
    )
    figure_width = max(len(text) for _, _, text, _ in rows)
    cells = min(_BAR_MAX, box.width - _LABEL_WIDTH - figure_width - 1)
    largest = max(result.moved_share, result.modulo_share)
    for y, (label, share, text, role) in enumerate(rows, box.y):
        bar = BARS[scene.glyphs] * ceil(share / largest * cells)
        frame.text(box.x, y, label, role)
        frame.text(box.x + _LABEL_WIDTH, y, f"{bar} {text}".lstrip(), role)
