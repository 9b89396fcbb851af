"""The panel of the Keys tab that draws siblings as a fork and a merge.

╭ Why siblings? ─────────────────────────────────────────────╮
│                   n1 wrote                                 │
│             ╭─▶     figs    ─╮                             │
│   before    │    n1:2 n3:1   │    kept both      n1 wrote  │
│    rice    ─┤  network split ├─▶ figs / jam ──▶    oats    │
│  n1:1 n3:1  │     n3 wrote   │    n1:2 n3:2      n1:3 n3:2 │
│             ╰─▶     jam     ─╯                             │
│                  n1:1 n3:2                                 │
│ figs is ahead in counter n1, and jam in counter n3.        │
╰────────────────────────────────────────────────────────────╯

A small panel leaves out counters, but never cuts one. If that isn't enough, it has no layout.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from cluster.observe.details.short_values import shortened
from cluster.util.text_width import text_width
from tui.draw.frame import CellStyle, Frame
from tui.draw.panel import Box, dim_legend_entries, first_fitting, fit, paint_panel
from tui.draw.wrapping import wrap, wrap_items
from tui.explain.fork_picture import ForkPicture, VersionCard
from tui.explain.time_of_day import format_clock
from tui.pictures.node_box import paint_centred
from tui.scene import Scene

_COLUMNS: Final = 4
_CARD_WIDTH_MIN: Final = 14
_CARD_WIDTH_MAX: Final = 36
_LONG_ARROWS_FROM: Final = 100
_VECTOR_ROWS_MAX: Final = 2
_TERM: Final = "siblings"
_VALUE: Final = CellStyle("title", "done.bg", bold=True)
_SIBLINGS: Final = CellStyle("badge", "gossip", bold=True)
_AHEAD: Final = CellStyle("badge", "warn", bold=True)
_BODY: Final = CellStyle("muted", "bar.bg")


class ForkLayout(NamedTuple):
    picture: ForkPicture
    card_width: int
    arrow_width: int
    vector_rows: list[list[str]]
    """The actors in each row of a vector. They are the same on every card."""
    omission: str
    """The note about the counters that are left out."""
    sentences: list[str]
    note: list[str]
    gap: int = 0
    """Number of rows between two branches."""

    @property
    def card_height(self) -> int:
        return 2 + len(self.vector_rows)

    @property
    def diagram_height(self) -> int:
        return len(self.picture.branches) * (self.card_height + self.gap) - self.gap

    @property
    def height(self) -> int:
        return self.diagram_height + len(self.sentences) + len(self.note) + 2


def lay_out_fork(picture: ForkPicture, box: Box) -> ForkLayout | None:
    """Return the most complete layout that fits in the box, or None if none does."""
    width = box.inset(2, 1).width
    arrow_width = 6 if width >= _LONG_ARROWS_FROM else 4
    card_width = min(_CARD_WIDTH_MAX, (width + arrow_width) // _COLUMNS - arrow_width)
    if card_width < _CARD_WIDTH_MIN:
        return None
    texts = first_fitting(picture.comparison, width), picture.cause, picture.resolution
    sentences = [line for text in texts for line in wrap(text, width)]
    widths = {
        actor: max(text_width(_entry(picture, card, actor)) for card in picture.cards)
        for actor in picture.counters
    }
    for gap in (1, 0):
        for actors, omission in _counter_choices(picture):
            rows = wrap_items(actors, widths.__getitem__, card_width, gap=1)
            if len(rows) > _VECTOR_ROWS_MAX or any(widths[each] > card_width for each in actors):
                continue
            note = next(filter(None, map(picture.counter_notes.get, actors)), "")
            layout = ForkLayout(
                picture,
                card_width=card_width,
                arrow_width=arrow_width,
                vector_rows=rows,
                omission=omission,
                sentences=sentences,
                note=wrap(note, width),
                gap=gap,
            )
            if layout.height <= box.height:
                return layout
    return None


def _counter_choices(picture: ForkPicture) -> Iterator[tuple[list[str], str]]:
    """Yield ever fewer actors, with the note that says so."""
    actors = list(picture.counters)
    contexts = [card.context for card in picture.cards if card.context]
    differing = [actor for actor in actors if len({each.get(actor) for each in contexts}) > 1]
    yield actors, ""
    yield differing, "Equal counters are left out."
    yield [actor for actor in actors if actor in picture.writers], "Some counters are left out."


def _entry(picture: ForkPicture, card: VersionCard, actor: str) -> str:
    return f"{picture.counters[actor]}:{card.context.get(actor, 0)}" if card.context else ""


def paint_fork_panel(frame: Frame, scene: Scene, box: Box, layout: ForkLayout) -> None:
    resolved_at = layout.picture.resolved_at
    inner = paint_panel(
        frame,
        box,
        "Why siblings?",
        status=()
        if resolved_at is None
        else (f"resolved at {format_clock(scene, resolved_at, 0)}",),
        legend=dim_legend_entries(layout.omission),
        subtitle="a version vector counts the writes through each node",
    )
    spacious = layout._replace(gap=3)
    if spacious.height + 2 <= box.height:
        layout = spacious
    spare = box.height - layout.height
    top = inner.y + min(2, spare // 3)
    _paint_diagram(frame, layout, inner.x, top)
    y = top + layout.diagram_height + min(1, spare)
    for row, line in enumerate(layout.sentences, y):
        frame.text(inner.x, row, line)
        before, term, _ = line.rpartition(_TERM)
        frame.text(inner.x + text_width(before), row, term, "warn", bold=True)
    frame.write_lines(inner.x, y + len(layout.sentences), layout.note, "muted")


def _paint_diagram(frame: Frame, layout: ForkLayout, x: int, y: int) -> None:
    picture, width = layout.picture, layout.card_width
    columns = [x + column * (width + layout.arrow_width) for column in range(_COLUMNS)]
    rows = range(y + 1, y + layout.diagram_height, layout.card_height + layout.gap)
    middle = (rows[0] + rows[-1]) // 2
    _paint_card(frame, layout, picture.ancestor, columns[0], middle)
    for row, card in zip(rows, picture.branches, strict=True):
        _paint_card(frame, layout, card, columns[1], row)
    for column, card in zip(columns[2:], picture.later, strict=False):
        _paint_card(frame, layout, card, column, middle)
    if picture.is_split and layout.gap:
        for row in rows[1:]:
            wall = first_fitting(("━ network split ━", " split "), width).center(width, "━")
            frame.text(columns[1], row - 2 - layout.gap // 2, wall, "bad", bold=True)

    links = [([middle], rows), (rows, [middle]), ([middle], [middle])]
    ends = (picture.ancestor, *picture.later)
    for column, (sources, targets), card in zip(columns, links, ends, strict=False):
        for row, text in _arrows(sources, targets, layout.arrow_width):
            frame.text(column + width, row, text, "accent" if card.values else "faint")


def _arrows(
    sources: Sequence[int], targets: Sequence[int], width: int
) -> Iterator[tuple[int, str]]:
    """Yield each row of the arrows that lead from some rows on the left to others on the right."""
    top, bottom = min(*sources, *targets), max(*sources, *targets)
    tail_width = (width - 1) // 2
    for row in range(top, bottom + 1):
        is_source, is_target = row in sources, row in targets
        if top == bottom:
            joint = "─"
        elif row == top:
            joint = "╮" if is_source else "╭"
        elif row == bottom:
            joint = "╯" if is_source else "╰"
        elif is_source:
            joint = "┼" if is_target else "┤"
        else:
            joint = "├" if is_target else "│"
        tail = ("─" if is_source else " ") * tail_width
        head = "▶".rjust(width - tail_width - 1, "─") if is_target else ""
        yield row, tail + joint + head


def _paint_card(frame: Frame, layout: ForkLayout, card: VersionCard, x: int, y: int) -> None:
    """Draw a card whose value is in row `y`."""
    picture, width = layout.picture, layout.card_width
    row = Box(x, y, width, 1)
    paint_centred(frame, row._replace(y=y - 1), fit(card.title, width), CellStyle("muted"))
    if not card.values:
        paint_centred(frame, row, card.placeholder, _BODY)
        return
    style = _SIBLINGS if len(card.values) > 1 else _VALUE
    paint_centred(frame, row, _value_text(picture, card, width), style)
    for line, actors in enumerate(layout.vector_rows, y + 1):
        entries = {actor: _entry(picture, card, actor) for actor in actors}
        paint_centred(frame, row._replace(y=line), "", _BODY)
        left = x + (width - text_width(" ".join(entries.values()))) // 2
        for actor, entry in entries.items():
            ink = _AHEAD if actor in card.ahead else _BODY
            left = frame.text(left, line, entry, ink.fg, bg=ink.bg, bold=ink.bold) + 1


def _value_text(picture: ForkPicture, card: VersionCard, width: int) -> str:
    if len(card.values) == 1:
        known = tuple(value for each in picture.cards for value in each.values)
        return shortened(card.values[0], known, width)
    texts = " / ".join(card.values), "/".join(card.values), f"{len(card.values)} values"
    return first_fitting(texts, width)
