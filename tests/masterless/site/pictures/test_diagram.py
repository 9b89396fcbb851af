"""Tests of the cluster picture as SVG."""

from __future__ import annotations

from itertools import combinations
from math import hypot
from xml.etree.ElementTree import fromstring

import pytest

from masterless.site.pictures import geometry
from masterless.site.pictures.diagram import diagram_to_svg
from tests.masterless.site.drawing import drawn_arrows, drawn_client, drawn_values, label_collisions
from tui.pictures.cluster.diagram import Arrow, ClientBox, ClusterDiagram, RingMarker
from tui.pictures.node_box import NodeBox, StoredValue
from tui.pictures.ring.band import Arc


def cluster_with(text: str) -> ClusterDiagram:
    return ClusterDiagram(
        sides=((NodeBox("n1", "n1", stored=StoredValue("current", (text,))), NodeBox("n2", "n2")),),
        arcs=(Arc("band"),) * 8,
        pin=RingMarker(0.3, (text,)),
        arrows=(Arrow("n1", "n2", text, "accent"),),
        client=ClientBox("n1", text, text, "good"),
    )


@pytest.mark.parametrize("text", ["<b>x</b>", '"/><a x="', "&lt;", "'\\", "漢字"])
def test_keys_and_values_stay_text(text: str) -> None:
    svg, plain = diagram_to_svg(cluster_with(text)), diagram_to_svg(cluster_with("milk"))
    assert drawn_values(svg) == {"n1": text}
    assert drawn_client(svg) == (text, text)
    elements, expected = ([(e.tag, *e.keys()) for e in fromstring(s).iter()] for s in (svg, plain))
    assert elements == expected


def test_a_long_value_is_shortened_but_a_screen_reader_gets_all_of_it() -> None:
    value = "a rather long shopping list"
    svg = diagram_to_svg(cluster_with(value))
    assert drawn_values(svg)["n1"].endswith("…")
    assert f"<title>n1, {value}</title>" in svg


@pytest.mark.parametrize("box", [(420, 420), (382, 320), (382, 304)])
@pytest.mark.parametrize("count", range(1, 13))
def test_nodes_fit_inside_the_ring_without_overlapping(count: int, box) -> None:
    canvas = geometry.fit_canvas(cluster_with("milk"), box)
    nodes = [NodeBox(f"n{n}", f"n{n}") for n in range(count)]
    layout = geometry.place_nodes([nodes], canvas, has_ring=True)
    width, height = geometry.CARD_WIDTH * layout.scale, geometry.CARD_HEIGHT * layout.scale
    inner = canvas.beside_band(-geometry.BAND_WIDTH / 2)
    for at in layout.centres.values():
        assert hypot((abs(at.x) + width / 2) / inner.x, (abs(at.y) + height / 2) / inner.y) < 1
    for one, other in combinations(layout.centres.values(), 2):
        assert abs(one.x - other.x) > width or abs(one.y - other.y) > height


@pytest.mark.parametrize("count", range(1, 7))
def test_nodes_without_a_ring_fit_the_lowest_picture(count: int) -> None:
    canvas = geometry.fit_canvas(cluster_with("milk")._replace(arcs=()), (382, 220))
    nodes = [NodeBox(f"n{n}", f"n{n}") for n in range(count)]
    centres = geometry.place_nodes([nodes], canvas, has_ring=False).centres.values()
    for one, other in combinations(centres, 2):
        assert (
            abs(one.x - other.x) > geometry.CARD_WIDTH
            or abs(one.y - other.y) > geometry.CARD_HEIGHT
        )


@pytest.mark.parametrize("box", [(420, 420), (382, 304)])
@pytest.mark.parametrize("count", [5, 6, 9])
def test_a_label_moves_or_is_dropped_before_it_covers_anything(count: int, box) -> None:
    nodes = tuple(NodeBox(f"n{n}", f"n{n}") for n in range(count))
    arrows = tuple(Arrow(node.name, "n0", f"message {node.name}", "accent") for node in nodes[1:])
    svg = diagram_to_svg(cluster_with("milk")._replace(sides=(nodes,), arrows=arrows), box)
    assert label_collisions(svg) == []
    assert len(drawn_arrows(svg)) == len(arrows)
    assert any(drawn_arrows(svg).values())


def test_a_tombstone_among_siblings_is_not_coloured_like_a_value() -> None:
    node = NodeBox("n1", "n1", stored=StoredValue("hint", ("tombstone", "hiss")))
    svg = fromstring(diagram_to_svg(ClusterDiagram(((node,),))))
    pills = [part.get("class") for part in svg.iterfind(".//*[@role='button']/{*}g")]
    assert pills == ["value tombstone", "value hint"]
