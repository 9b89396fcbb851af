"""Tests how the ring diagram and the Ring tab draw each state of a cluster."""

from __future__ import annotations

import re
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.observe.view.model import ClusterView
from cluster.util.glyphs import GlyphSet, ascii_only
from cluster.values.members import NodeId
from tests.cluster.observe.mastered import two_masters
from tests.cluster.observe.sources.pictured import scene_of as serf
from tests.tui.narrator import names, table
from tests.tui.picture import assert_golden, assert_golden_body, assert_known_roles
from tests.tui.story import (
    DEAD,
    KILLED,
    QUIET,
    SECOND,
    SUSPECTED,
    removed_story,
    scene_at,
    split_story,
    with_selection,
)
from tests.tui.tabs.ring_scenes import cluster_of, redis
from tui.draw.frame import Frame, style_by_id
from tui.draw.panel import Box
from tui.panels.ownership.table import paint_ownership_panel
from tui.panels.ring.cluster_panel import paint_ring_panel
from tui.pictures.cluster.diagram import ClusterDiagram, RingMarker
from tui.pictures.cluster.node_layout import overlaps_any
from tui.pictures.cluster.painter import draw_cluster
from tui.pictures.node_box import NodeBox
from tui.pictures.ring.band import Arc
from tui.scene import Scene
from tui.tabs.ring.screen import paint

SPLIT = KILLED + 5 * SECOND
FIVE = table(tuple(names(5)))


def moment(name: str) -> Scene:
    match name:
        case "redis":
            return redis("r7002")
        case "serf":
            return serf(20, 10)
        case "masters":
            return scene_at(KILLED + 3 * SECOND, two_masters)
        case "crowd":
            return cluster_of(100, "n30")
        case "empty":
            return Scene(ClusterView(), 1)
        case "split":
            return scene_at(SPLIT, split_story, selected=None, followed_key="cat")
        case _:
            at = {"quiet": QUIET, "suspected": SUSPECTED, "dead": DEAD}[name]
            return scene_at(at, selected=None, followed_key="cat")


def panel(scene: Scene, width: int = 58, height: int = 27) -> Frame:
    frame = Frame(width, height)
    paint_ring_panel(frame, scene, Box(0, 0, width, height))
    return frame


def text(frame: Frame) -> str:
    return "\n".join(frame.lines())


def band_dots(frame: Frame) -> Counter[str]:
    """Count the braille dots in the ring diagram by colour role, excluding the legend."""
    dots: Counter[str] = Counter()
    for chars, inks in zip(frame.chars[:-1], frame.inks, strict=False):
        for char, ink in zip(chars, inks, strict=True):
            if "⠀" < char <= "⣿":
                dots[style_by_id(ink).fg] += (ord(char) - 0x2800).bit_count()
    return dots


def node_text(frame: Frame, name: str) -> str:
    hit = next(hit for hit in frame.hits if hit.target == name)
    rows = frame.chars[hit.y : hit.y + hit.height]
    return "\n".join("".join(row[hit.x : hit.x + hit.width]) for row in rows)


def share_of(name: str) -> float:
    return sum(FIVE.members.index(NodeId(name)) in owners for owners in FIVE.owners) / 64


# --- the picture --------------------------------------------------------------------------------


def test_band_is_amber_where_a_replica_is_down() -> None:
    assert set(band_dots(panel(cluster_of(5)))) == {"band"}
    dots = band_dots(panel(cluster_of(5, "n3")))
    assert set(dots) == {"band", "warn"}
    healthy = band_dots(panel(cluster_of(5)))["band"]
    assert 1 - dots["band"] / healthy == pytest.approx(share_of("n3"), abs=0.04)


@pytest.mark.parametrize("colour", [True, False])
def test_degraded_partitions_are_thinner(colour: bool) -> None:
    dots = band_dots(panel(replace(cluster_of(5, "n3"), colour=colour)))
    full_thickness = band_dots(panel(cluster_of(5)))["band"] - dots["band"]
    assert dots["warn"] / full_thickness == pytest.approx(2 / 3, abs=0.08)


def test_selecting_a_node_lights_up_its_partitions() -> None:
    dots = band_dots(panel(replace(cluster_of(5), selected=NodeId("n4"))))
    assert dots["selection"] / dots.total() == pytest.approx(share_of("n4"), abs=0.04)


@pytest.mark.parametrize("selected", ["n3", "n4"])
def test_selection_does_not_hide_degraded_partitions(selected: str) -> None:
    scene = cluster_of(5, "n3")
    lit = band_dots(panel(replace(scene, selected=NodeId(selected))))
    assert lit["warn"] > band_dots(panel(scene))["warn"] / 2


def test_the_name_of_a_node_has_the_colour_of_its_state() -> None:
    def fills(frame: Frame, name: str) -> set[str]:
        hit = next(hit for hit in frame.hits if hit.target == name)
        return {style_by_id(ink).bg for ink in frame.inks[hit.y][hit.x : hit.x + hit.width]}

    assert fills(panel(moment("quiet")), "n4") == {"node.bg"}
    assert fills(panel(moment("suspected")), "n4") == {"warn"}
    assert fills(panel(moment("dead")), "n4") == {"bad"}
    assert fills(panel(replace(moment("dead"), colour=False)), "n4") == {""}


def test_without_values_the_running_owners_of_a_key_are_tagged() -> None:
    frame = panel(cluster_of(5, "n3"))
    assert [name for name in names(5) if "◆ replica" in node_text(frame, name)] == ["n4", "n5"]


def test_nodes_regroup_by_side_in_a_split() -> None:
    frame = panel(moment("split"))
    assert {hit.target for hit in frame.hits if hit.y and hit.x < 29} == {"n1", "n2"}


def test_large_cluster_names_the_dead_node_and_the_replicas() -> None:
    frame = panel(moment("crowd"))
    named = [str(hit.target) for hit in frame.hits if hit.y and hit.width > 1]
    assert "n30" in named
    assert sum("◆" in node_text(frame, name) for name in named) == 3


def test_redis_arcs_carry_the_names_of_their_masters() -> None:
    frame = panel(replace(redis(), followed_key=""))
    counts = Counter(re.findall(r"r700\d", text(frame)))
    assert [counts[f"r700{n}"] for n in range(1, 7)] == [2, 2, 2, 1, 1, 1]


@pytest.mark.slow
def test_clusters_without_a_ring_show_members_and_masters() -> None:
    masters = panel(moment("masters"))
    assert [name for name in names(5) if "♛" in node_text(masters, name)] == ["n1", "n3"]
    assert re.search("Cluster .* 2 masters", masters.lines()[0])
    assert re.search("Cluster .* Serf .* 4 of 5 up", panel(moment("serf")).lines()[0])


def test_nodes_that_use_another_ring_are_counted() -> None:
    scene = cluster_of(5)
    n2 = replace(scene.view.nodes[NodeId("n2")], ring=table(tuple(names(4))))
    view = replace(scene.view, nodes=scene.view.nodes | {n2.name: n2})
    assert "1 of 5 nodes uses another ring" in text(paint(replace(scene, view=view), 120, 36))
    assert "another ring" not in text(paint(scene, 120, 36))


# --- the Ownership table ------------------------------------------------------------------------


def ownership_rows(scene: Scene, width: int) -> list[str]:
    frame = Frame(width, 8)
    paint_ownership_panel(frame, scene, Box(0, 0, width, 8))
    return [line[5:] for line in frame.lines()[2:7]]


def test_ownership_marks_exactly_the_replicas() -> None:
    for index, row in enumerate(ownership_rows(cluster_of(5, "n3"), 70)):
        assert [mark != "·" for mark in row[:64]] == [index in owners for owners in FIVE.owners]
        assert ("✕" in row) == (index == 2)


def test_narrow_ownership_table_marks_partly_owned_columns() -> None:
    for index, row in enumerate(
        ownership_rows(replace(cluster_of(5), followed_key="", colour=False), 40)
    ):
        pairs = zip(FIVE.owners[::2], FIVE.owners[1::2], strict=True)
        assert row[:32] == "".join("·▒■"[(index in a) + (index in b)] for a, b in pairs)


# --- the tab ------------------------------------------------------------------------------------


def test_lookup_leads_from_the_key_to_its_replicas_and_fallbacks() -> None:
    shown = text(paint(cluster_of(5, "n3"), 120, 36))
    assert re.search(r"◆ cat .* 6a8b12bb .* 26 .* n4 +n5 +✕n3 +n1 +n2", shown)
    assert "n3 is unreachable; n1 keeps hints." in shown
    assert re.findall(r"[NWR] = \d", shown) == ["N = 3", "W = 2", "R = 2"]


def test_selected_partition_takes_the_place_of_the_key() -> None:
    frame = paint(with_selection(cluster_of(5), partition=7), 120, 36)
    replicas = " +".join(FIVE.members[owner] for owner in FIVE.owners[7])
    assert re.search(f"◆ 7 +{replicas}", text(frame))
    assert not re.search(r"\bcat\b", text(frame))


def test_redis_lookup_shows_the_slot_and_admits_doubt_where_ranges_meet() -> None:
    shown = text(paint(replace(redis(), followed_key="a{foo}b"), 120, 36))
    assert re.search(r"12182 .* r7003 +r7006", shown)
    assert "hash tag {foo}" in shown
    assert "may belong" not in shown
    assert "may belong to r7002" in text(paint(replace(redis(), followed_key="key267"), 120, 36))


@pytest.mark.slow
def test_notes_show_transfers() -> None:
    assert "n1 is receiving" in text(paint(scene_at(KILLED + 9_600_000, removed_story), 120, 36))


@pytest.mark.parametrize(
    ("name", "width", "height"),
    [("dead", 120, 36), ("split", 80, 24), ("redis", 120, 36), ("crowd", 120, 36)],
)
def test_tab_matches_its_golden_frame(name: str, width: int, height: int) -> None:
    assert_golden_body(f"ring-{name}-{width}x{height}", paint(moment(name), width, height))


def test_large_picture_matches_its_golden_frame() -> None:
    assert_golden("ring-panel-large", panel(replace(cluster_of(5, "n3"), colour=False), 94, 46))


@pytest.mark.parametrize("name", ["dead", "split", "redis", "masters", "crowd"])
def test_every_character_has_an_ascii_form(name: str) -> None:
    scene = replace(moment(name), glyphs="ascii")
    shown = text(paint(scene, 120, 36)) + text(panel(scene))
    assert not {char for char in shown if char != "?" and ascii_only(char) == "?"}


@pytest.mark.slow
@given(
    st.integers(1, 220),
    st.integers(1, 70),
    st.sampled_from(["quiet", "dead", "split", "redis", "serf", "masters", "crowd", "empty"]),
    st.sampled_from(["braille", "block", "ascii"]),
    st.booleans(),
)
def test_any_size_gives_a_frame_of_that_size(
    width: int, height: int, name: str, glyphs: GlyphSet, colour: bool
) -> None:
    scene = replace(moment(name), glyphs=glyphs, colour=colour)
    for frame in (paint(scene, width, height), panel(scene, width, height)):
        assert [len(row) for row in frame.chars] == [width] * height
        assert_known_roles(frame)


@pytest.mark.slow
def test_the_label_of_a_key_never_touches_a_tall_node() -> None:
    nodes = tuple(NodeBox(name, name) for name in names(5))
    for partition in range(64):
        pin = RingMarker((partition + 0.5) / 64, ("cat meow",))
        frame = draw_cluster(ClusterDiagram((nodes,), (Arc("band"),) * 64, pin=pin), 94, 44)
        ((y, line),) = ((y, line) for y, line in enumerate(frame.lines()) if "cat meow" in line)
        surroundings = Box(line.index("cat meow"), y - 1, len("cat meow"), 3)
        assert not overlaps_any(surroundings, (Box(*hit[:4]) for hit in frame.hits)), partition
