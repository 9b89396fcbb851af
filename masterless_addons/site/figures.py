"""Draws the steps that show something else than the cluster: tables, and the comparison of the designs.

The figures are as large as the cluster's picture, so one unit is about one pixel on a phone.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from cluster.config import ArchitectureName
from cluster.experiments.compare.results import ArchitectureResult, Comparison, NodeRequestCounts
from masterless_addons.site.svg import Markup, Point, centred_text, element, rectangle
from tui.guided import COMPARED_DESIGNS
from tui.view.format import counted

_WIDTH: Final = 420
_HEIGHT: Final = 316
"""A phone's picture is wider than it is high."""
_ROW_PITCH_MAX: Final = 62
_NODE_PITCH: Final = 80
_WALL_WIDTH: Final = 12


class Row(NamedTuple):
    name: str
    detail: str
    role: str


def table_figure(title: str, rows: Sequence[Row]) -> Markup:
    """Return rows that have a coloured name on the left, and its detail on the right."""
    pitch = min(_ROW_PITCH_MAX, _HEIGHT / max(1, len(rows)))
    top = (_HEIGHT - pitch * (len(rows) - 1)) / 2
    parts: list[Markup] = []
    for index, row in enumerate(rows):
        y, height = top + index * pitch, pitch * 0.84
        group = element(
            "g",
            rectangle(Point(_WIDTH / 2, y), _WIDTH, height, corner=8, style="card"),
            rectangle(Point(85, y), 170, height, corner=8, style="badge"),
            centred_text(row.name, Point(85, y), size=17, width=180, style="badge"),
            centred_text(row.detail, Point(295, y), size=17, width=270),
            class_=row.role,
        )
        parts.append(group)
    return _figure(parts, " ".join((f"{title}.", *(f"{row.name}: {row.detail}." for row in rows))))


def designs_figure(comparison: Comparison, designs: Sequence[ArchitectureName]) -> Markup:
    """Return a row of nodes for each design. A node counts the writes that it saved during the split."""
    results = {row.architecture: row for row in comparison.rows}
    pitch = _HEIGHT / len(COMPARED_DESIGNS)
    parts: list[Markup] = []
    descriptions: list[str] = []
    for index, name in enumerate(designs):
        result = results[name]
        harms = _harms(result)
        title = centred_text(name, Point(60, 14), size=18, width=120, style="design")
        labels = (
            centred_text(text, Point(x, 14), size=15, width=150, style=f"note {role}")
            for x, (text, role) in zip((200, 345), harms, strict=True)
        )
        nodes = _nodes(result, masters=result.masters_at(comparison.hurt_us[1] - 1))
        parts.append(
            element("g", title, *labels, *nodes, transform=f"translate(0 {index * pitch:.0f})")
        )
        writers = f"{result.writer_count} of {len(result.asked)} nodes saved writes"
        descriptions.append(f"{name}: {writers}, {', '.join(text for text, _ in harms)}.")
    return _figure(parts, " ".join(descriptions))


def _harms(result: ArchitectureResult) -> list[tuple[str, str]]:
    """Return the text and the colour role of the lost writes and of the stale reads."""
    lost, stale = result.measures.lost_count, result.measures.stale_count
    return [
        (counted(lost, "lost write"), "bad" if lost else "good"),
        (counted(stale, "stale read"), "warn" if stale else "good"),
    ]


def _nodes(result: ArchitectureResult, masters: Sequence[str]) -> Iterator[Markup]:
    x = 4.0
    for index, side in enumerate(result.sides):
        if index:
            yield element("path", class_="wall", d=f"M{x + _WALL_WIDTH / 2} 32v60")
            x += _WALL_WIDTH
        for counts in result.asked:
            if counts.node in side:
                yield _node(counts, x + _NODE_PITCH / 2, is_master=counts.node in masters)
                x += _NODE_PITCH


def _node(counts: NodeRequestCounts, x: float, *, is_master: bool) -> Markup:
    width = _NODE_PITCH - 4
    name = f"{counts.node} master" if is_master else counts.node
    saved = f"{counts.written} saved" if counts.written else "no writes"
    return element(
        "g",
        rectangle(Point(x, 62), width, 58, corner=8, style="card"),
        rectangle(Point(x, 44), width, 22, corner=8, style="header"),
        centred_text(name, Point(x, 44), size=14, width=width, style="name"),
        centred_text(
            saved,
            Point(x, 73),
            size=15,
            width=width - 2,
            style="" if counts.written else "note bad",
        ),
        class_="new up" if is_master else "",
    )


def _figure(parts: Sequence[Markup], description: str) -> Markup:
    return element(
        "svg",
        *parts,
        xmlns="http://www.w3.org/2000/svg",
        viewBox=f"0 0 {_WIDTH} {_HEIGHT}",
        role="img",
        aria_label=description,
        data_id=description,
    )
