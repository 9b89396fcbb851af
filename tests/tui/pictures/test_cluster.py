"""Tests that the nodes and labels of the cluster diagram are drawn without overlapping."""

from __future__ import annotations

from itertools import combinations

import pytest

from tui.draw.frame import Frame, style_by_id
from tui.draw.panel import Box
from tui.pictures.cluster.diagram import Arrow, ClusterDiagram, RingMarker
from tui.pictures.cluster.node_layout import overlaps_any
from tui.pictures.cluster.painter import draw_cluster
from tui.pictures.node_box import NodeBadge, NodeBox, StoredValue, paint_node
from tui.pictures.ring.band import Arc, RingGeometry, draw_ring

SIZES = [(36, 15), (56, 25), (92, 44)]
ARCS = (Arc("band"),) * 64
TAG = NodeBadge("+", ("t",), "warn")


def nodes(count: int, first: int = 1) -> tuple[NodeBox, ...]:
    """Return `count` nodes that take the most space in the diagram: each has a badge, and every
    third node is down.
    """
    return tuple(
        NodeBox(f"m{n}", f"m{n}", "up" if n % 3 else "down", "" if n % 3 else "✕", "", (TAG,))
        for n in range(first, first + count)
    )


def named_boxes(drawing: ClusterDiagram, size: tuple[int, int]) -> dict[str, Box]:
    """Return the rectangle of each labelled node, after checking that it is fully drawn and
    overlaps no other node.
    """
    frame = draw_cluster(drawing, *size)
    boxes = {str(h.target): Box(h.x, h.y, h.width, h.height) for h in frame.hits if h.width > 1}
    for name, box in boxes.items():
        rows = frame.chars[box.y : box.bottom]
        assert name in " ".join("".join(row[box.x : box.right]) for row in rows)
    assert not any(overlaps_any(one, [other]) for one, other in combinations(boxes.values(), 2))
    return boxes


@pytest.mark.parametrize(
    ("version", "rows"),
    [("v1", ["v1", ""]), ("working tree", ["working", "tree"]), ("origin/main", ["origin/…", ""])],
)
def test_version_that_is_wider_than_the_card_is_still_shown(version: str, rows: list[str]) -> None:
    frame = Frame(8, 3)
    paint_node(frame, NodeBox("n1", "n1", caption=version), Box(0, 0, 8, 3), use_colour=True)
    assert ["".join(row).strip() for row in frame.chars[1:]] == rows


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("count", [1, 2, 5, 6, 7, 13, 100])
def test_key_is_on_the_band_and_covers_no_node(size: tuple[int, int], count: int) -> None:
    members = (nodes(count),)
    for partition in range(count % 3, 64, 3):
        turn = (partition + 0.5) / 64
        drawing = ClusterDiagram(members, ARCS, pin=RingMarker(turn, ("a-long-key", "…key")))
        frame, (x, y) = draw_cluster(drawing, *size), RingGeometry(*size).cell_at(turn)
        boxes = named_boxes(drawing, size)
        assert len(boxes) == count or count == 100
        assert frame.chars[y][x] == "◆"
        assert not overlaps_any(Box(x, y, 1, 1), boxes.values())
        assert any("key" in line for line in frame.lines())


@pytest.mark.parametrize("size", [(36, 11), *SIZES])
@pytest.mark.parametrize(("left", "right"), [(2, 3), (1, 4), (3, 3)])
def test_wall_separates_the_sides(size: tuple[int, int], left: int, right: int) -> None:
    drawing = ClusterDiagram((nodes(left), nodes(right, left + 1)), ARCS)
    boxes, wall = list(named_boxes(drawing, size).items()), size[0] // 2
    assert [box.right <= wall for _, box in boxes] == [True] * left + [False] * right
    assert all(box.x > wall for _, box in boxes[left:])
    assert any("SPLIT" in line for line in draw_cluster(drawing, *size).lines())


@pytest.mark.parametrize("size", SIZES[1:])
def test_every_arrow_has_a_head_and_a_label(size: tuple[int, int]) -> None:
    ends = [("m2", "m4"), ("m4", "m5"), ("m4", "m1"), ("m1", "m2")]
    arrows = tuple(Arrow(a, b, f"say{index}", "accent") for index, (a, b) in enumerate(ends))
    drawing = ClusterDiagram((nodes(5),), ARCS, arrows=arrows)
    text = "\n".join(draw_cluster(drawing, *size).lines())
    assert len(named_boxes(drawing, size)) == 5
    assert sum(text.count(head) for head in "▶◢▼◣◀◤▲◥") == 4
    assert all(arrow.label in text for arrow in arrows)


@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("count", [13, 30, 100])
def test_crowded_picture_keeps_every_value(size: tuple[int, int], count: int) -> None:
    members = [NodeBox(f"m{n}", f"m{n}", stored=StoredValue("none")) for n in range(count)]
    for index in (1, 2, 7, 11):
        members[index] = members[index]._replace(stored=StoredValue("current", ("tea",)))
    drawing = ClusterDiagram((tuple(members),), ARCS)
    named_boxes(drawing, size)
    assert "".join(draw_cluster(drawing, *size).lines()).count("tea") == 4


def test_lost_message_ends_before_the_wall() -> None:
    sides = (nodes(1), nodes(1, 2))
    frame = draw_cluster(
        ClusterDiagram(sides, ARCS, arrows=(Arrow("m1", "m2", "", "bad", True),)), 56, 25
    )
    (column,) = [line.index("✕") for line in frame.lines() if "✕" in line]
    assert column < 28


@pytest.mark.slow
def test_small_band_shows_every_single_unhealthy_partition() -> None:
    for partition in range(256):
        arcs = tuple(Arc("bad", "full", 2) if p == partition else Arc("band") for p in range(256))
        frame = draw_ring(RingGeometry(36, 11), arcs, "braille")
        assert "bad" in {style_by_id(ink).fg for ink in set().union(*frame.inks)}


def test_small_picture_of_a_split_names_every_node() -> None:
    assert len(named_boxes(ClusterDiagram((nodes(2), nodes(3, 3)), ARCS), (34, 9))) == 5
