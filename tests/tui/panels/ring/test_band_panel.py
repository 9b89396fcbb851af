"""Tests the Ring panel: its band, the list in its centre, and its legend."""

from __future__ import annotations

import re
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.observe.state.data.placement import locate_partition
from cluster.protocol.store.ring import partition_of
from cluster.util.glyphs import SETS, GlyphSet, ascii_only
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tests.tui.narrator import names, table
from tests.tui.picture import assert_known_roles
from tests.tui.story import KILLED, SECOND, scene_at, split_story
from tests.tui.tabs.ring_scenes import after_join, cluster_of
from tui.draw.frame import Frame, style_by_id
from tui.draw.panel import Box
from tui.panels.ring.band_panel import paint_band_panel
from tui.scene import Scene

SMALL, MEDIUM, LARGE = SIZES = (24, 17), (38, 22), (64, 36)
FIVE, SIX = (table(tuple(names(count))) for count in (5, 6))
CAT = partition_of(b"cat", 64)
ROW = re.compile(r"(?<![n\d])(\d+)((?:[ │]*[✕+]?n\d+){3})")


def panel(scene: Scene, size: tuple[int, int] = MEDIUM) -> Frame:
    frame = Frame(*size)
    paint_band_panel(frame, scene, Box(0, 0, *size))
    return frame


def listed(frame: Frame) -> dict[int, list[str]]:
    """Return the replicas of each listed partition, with their marks."""
    rows = ROW.findall("\n".join(frame.lines()))
    return {int(number): re.findall(r"[✕+]?n\d+|│", replicas) for number, replicas in rows}


def owners(ring: RingTable, partition: int) -> list[str]:
    return [ring.members[index] for index in ring.owners[partition]]


def cells_by_role(frame: Frame) -> Counter[str]:
    """Count the cells above the legend."""
    rows = zip(frame.chars[1:-4], frame.inks[1:-4], strict=True)
    cells = (cell for row in rows for cell in zip(*row, strict=True))
    return Counter(style_by_id(ink).fg for char, ink in cells if char != " ")


def with_partitions(scene: Scene, count: int) -> Scene:
    ring = replace(FIVE, partitions=count, owners=FIVE.owners[:count])
    nodes = {n: replace(node, ring=node.ring and ring) for n, node in scene.view.nodes.items()}
    return replace(scene, view=replace(scene.view, nodes=nodes))


@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("nodes", [3, 5, 9, 30])
def test_centre_lists_the_followed_partition_and_its_neighbours(
    size: tuple[int, int], nodes: int
) -> None:
    frame, ring = panel(cluster_of(nodes, "n3"), size), table(tuple(names(nodes)))
    rows = listed(frame)
    assert rows.keys() >= {CAT - 1, CAT, CAT + 1}
    for partition, replicas in rows.items():
        assert replicas == [f"✕{n}" if n == "n3" else n for n in owners(ring, partition)]
    assert {hit.target for hit in frame.hits if hit.y} >= set(owners(ring, CAT))


@pytest.mark.parametrize("size", SIZES)
def test_mark_of_a_partition_never_covers_its_replicas(size: tuple[int, int]) -> None:
    ring = table(tuple(names(30)))
    for partition in range(0, 64, 2):
        frame = Frame(*size)
        location = locate_partition(ring, partition)
        paint_band_panel(frame, cluster_of(30), Box(0, 0, *size), location=location)
        rows = listed(frame)
        assert partition in rows
        assert rows == {number: owners(ring, number) for number in rows}


def test_band_has_no_loose_digits() -> None:
    picture = "\n".join(panel(cluster_of(5, "n3"), LARGE).lines()[1:-4])
    assert re.findall(r"\d+", ROW.sub("", picture)) in (["64", str(CAT)], [str(CAT), "64"])


def test_replicas_that_a_join_has_moved_are_marked() -> None:
    rows = listed(panel(after_join(), LARGE))
    for partition, replicas in rows.items():
        before = owners(FIVE, partition)
        assert replicas == [n if n in before else f"+{n}" for n in owners(SIX, partition)]
    assert any("+n6" in replicas for replicas in rows.values())


def test_wall_separates_the_replicas_on_different_sides() -> None:
    scene = scene_at(KILLED + 5 * SECOND, split_story, selected=None, followed_key="cat")
    for partition, replicas in listed(panel(scene, LARGE)).items():
        left = [name for name in owners(FIVE, partition) if name in ("n1", "n2")]
        right = [name for name in owners(FIVE, partition) if name not in left]
        assert replicas == [*left, *["│"] * bool(left), *right]


@pytest.mark.parametrize("glyphs", SETS)
@pytest.mark.parametrize("colour", [True, False])
def test_selection_leaves_a_band_with_a_failure_unchanged(glyphs: GlyphSet, colour: bool) -> None:
    scene = replace(cluster_of(5, "n3"), glyphs=glyphs, colour=colour)
    plain, lit = panel(scene), panel(replace(scene, selected=NodeId("n2")))
    assert lit.lines() == plain.lines()
    for role in ("warn", "band"):
        assert cells_by_role(lit)[role] == cells_by_role(plain)[role] > 0


def test_selection_colours_a_healthy_band_and_draws_nothing_inside_it() -> None:
    scene = cluster_of(5)
    plain, lit = panel(scene), panel(replace(scene, selected=NodeId("n2")))
    assert lit.lines()[1:-4] == plain.lines()[1:-4]
    assert cells_by_role(lit)["selection"] > 20


def test_selecting_the_only_failed_node_adds_nothing_to_the_band() -> None:
    scene = cluster_of(5, "n3")
    assert cells_by_role(panel(replace(scene, selected=NodeId("n3")))) == cells_by_role(
        panel(scene)
    )


@pytest.mark.parametrize("glyphs", SETS)
def test_selection_is_visible_without_colour(glyphs: GlyphSet) -> None:
    scene = replace(cluster_of(5), glyphs=glyphs, colour=False)
    lit = panel(replace(scene, selected=NodeId("n2")))
    assert lit.lines()[1:-4] != panel(scene).lines()[1:-4]


def test_legend_counts_unreachable_partitions_apart_from_those_below_quorum() -> None:
    up = Counter(len({"n4", "n5"}.intersection(owners(FIVE, p))) for p in range(64))
    text = "\n".join(panel(cluster_of(5, "n1", "n2", "n3")).lines())
    assert re.search(f"{up[0]} of 64 unreachable.* {up[1]} .*below quorum", text, re.DOTALL)
    assert re.search(f"×× +{up[0]} are unreachable", text)


def test_ring_without_room_for_names_lists_partitions_instead_of_numbering_the_nodes() -> None:
    frame = panel(with_partitions(cluster_of(5), 16), (32, 20))
    assert len(listed(frame)) >= 3
    assert not re.search(r"\b\d \d \d\b", "\n".join(frame.lines()))


@pytest.mark.parametrize(("partitions", "size"), [(16, LARGE)])
def test_small_ring_labels_every_segment(partitions: int, size: tuple[int, int]) -> None:
    frame = panel(with_partitions(replace(cluster_of(5, "n3"), followed_key=""), partitions), size)
    labels = re.findall(r"(?:[ ✕]n\d){3}", "\n".join(frame.lines()[1:-4]))
    expected = ["".join(n[1] for n in owners(FIVE, p)) for p in range(partitions)]
    assert sorted(re.sub(r"\D", "", label) for label in labels) == sorted(expected)


@pytest.mark.parametrize("size", SIZES)
def test_compared_key_is_listed_with_the_followed_key(size: tuple[int, int]) -> None:
    frame = panel(replace(cluster_of(5), compared_key="dog"), size)
    assert listed(frame).keys() == {CAT, partition_of(b"dog", 64)}


@pytest.mark.slow
@given(
    st.integers(1, 90),
    st.integers(1, 50),
    st.sampled_from([4, 16, 64]),
    st.sampled_from(list(SETS)),
    st.sampled_from(["", "cat", "a-very-long-key/" * 5]),
)
def test_panel_stays_inside_its_box(
    width: int, height: int, partitions: int, glyphs: GlyphSet, key: str
) -> None:
    scene = with_partitions(cluster_of(5, "n3"), partitions)
    scene = replace(scene, glyphs=glyphs, followed_key=key, selected=NodeId("n2"))
    frame = Frame(width + 2, height + 2)
    paint_band_panel(frame, scene, Box(1, 1, width, height))
    assert_known_roles(frame)
    assert not "".join(frame.chars[0] + frame.chars[-1]).strip()
    assert not "".join(row[0] + row[-1] for row in frame.chars).strip()
    if width >= 4:
        assert {row[-2] for row in frame.chars[2:-2]} <= {"│"}
    if glyphs == "ascii":
        assert "?" not in ascii_only("".join(frame.lines()).replace("?", ""))


@pytest.mark.parametrize("size", [SMALL, (20, 17), (24, 12)])
def test_narrow_legend_keeps_its_counts(size: tuple[int, int]) -> None:
    degraded = sum("n3" in owners(FIVE, partition) for partition in range(64))
    legend = "\n".join(panel(cluster_of(5, "n3"), size).lines()[9:])
    assert re.search(f"⠿ {degraded}[ :]", legend)
