"""Tests of the Members tab: the matrix of how each node sees its peers, its statistics, the gossip
tree and the list of disagreements.
"""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.observe.view.node_labels import abbreviate_names
from cluster.util.glyphs import ascii_only
from cluster.values.members import NodeId
from tests.tui.picture import assert_golden_body, assert_known_roles, target_at
from tests.tui.story import (
    BACK,
    DEAD,
    KILLED,
    MS,
    QUIET,
    SECOND,
    START,
    SUSPECTED,
    Teller,
    opening,
    scene_at,
    split_story,
)
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.draw.frame import Frame, ScreenLink, style_by_id
from tui.draw.panel import Box
from tui.scene import Scene
from tui.tabs.members.disagreements import paint_disagreements_panel
from tui.tabs.members.gossip_tree import latest_membership_change
from tui.tabs.members.screen import paint

SIZES = [(120, 36), (80, 24)]
MOMENTS = {"quiet": QUIET, "suspected": SUSPECTED, "dead": DEAD}


def text(frame: Frame) -> str:
    return "\n".join(frame.lines())


@pytest.mark.parametrize(("width", "height"), SIZES)
@pytest.mark.parametrize("moment", MOMENTS)
def test_matrix_matches_golden_file(moment: str, width: int, height: int) -> None:
    assert_golden_body(
        f"matrix-{moment}-{width}x{height}", paint(scene_at(MOMENTS[moment]), width, height)
    )


@pytest.mark.slow
@pytest.mark.parametrize("width", [40, 60, 80, 100, 120, 200])
@pytest.mark.parametrize("height", [8, 12, 24, 36, 60])
def test_matrix_paints_at_any_size(width: int, height: int) -> None:
    assert_known_roles(paint(scene_at(SUSPECTED), width, height))


@pytest.mark.parametrize("size", [(1, 1), (20, 4), (300, 2), (0, 0)])
def test_extreme_sizes_do_not_raise(size: tuple[int, int]) -> None:
    paint(scene_at(DEAD), *size)
    paint(Scene(ClusterView(), START), *size)


def crowd(count: int) -> Scene:
    teller = Teller(count)
    opening(teller, START + 3 * SECOND)
    return Scene(fold(ClusterView(), teller.sorted()), START + 3 * SECOND)


@pytest.mark.slow
@pytest.mark.parametrize("count", [1, 2, 12, 40])
def test_matrix_paints_any_number_of_nodes(count: int) -> None:
    scene = crowd(count)
    for width, height in (*SIZES, (200, 60)):
        assert "n1" in text(paint(scene, width, height))


def test_the_news_is_the_latest_change() -> None:
    news = latest_membership_change(scene_at(BACK))
    assert news is not None
    assert (news.subject, next(iter(news.holders.values())).state.label) == ("n4", "alive")


def disagreements_text(scene: Scene) -> str:
    frame = Frame(72, 14)
    paint_disagreements_panel(frame, scene, Box(0, 0, 72, 14))
    return text(frame)


def test_join_is_labelled_with_the_joining_nodes() -> None:
    shown = disagreements_text(scene_at(QUIET))
    assert "n3 n4 n5 join" in shown
    assert replace(scene_at(QUIET), selected=None).selected is None


def test_long_names_are_shortened_to_their_distinct_part() -> None:
    hosted = ["n1@127.0.0.1", "n2@127.0.0.1"]
    assert abbreviate_names(hosted, 4) == dict(zip(hosted, ("n1", "n2"), strict=True))
    replicas = ["app@10.0.0.1", "app@10.0.0.2"]
    assert abbreviate_names(replicas, 8) == dict(
        zip(replicas, ("10.0.0.1", "10.0.0.2"), strict=True)
    )
    ports = ["127.0.0.1:7001", "127.0.0.1:7002"]
    assert abbreviate_names(ports, 4) == dict(zip(ports, ("7001", "7002"), strict=True))
    assert abbreviate_names(["n1", "n2"], 4) == {"n1": "n1", "n2": "n2"}
    assert abbreviate_names(["alpha-1@h", "alpha-2@h"], 3) == {
        "alpha-1@h": "a1",
        "alpha-2@h": "a2",
    }
    assert abbreviate_names(["alpha-1x", "aorta-1x"], 2) == {}


def matrix_rows(scene: Scene) -> dict[str, str]:
    """Draw the membership matrix on a 120x36 screen, and return the text of each row, keyed by the
    row's label.
    """
    frame = paint(scene, 120, 36)
    rows = (re.match(r"│[ ▸]+(n\d) (.*?)│", line) for line in frame.lines())
    return {row[1]: row[2] for row in reversed([*filter(None, rows)])}


def test_tile_that_differs_is_marked() -> None:
    rows = matrix_rows(scene_at(SUSPECTED))
    assert [name for name, row in rows.items() if "▐" in row] == ["n3"]


def test_node_without_reports_has_no_view() -> None:
    row = matrix_rows(scene_at(SUSPECTED))["n4"]
    assert (row.count("○"), row.count("●")) == (4, 0)


def test_each_side_of_a_split_marks_the_other_side_as_dead() -> None:
    rows = matrix_rows(scene_at(KILLED + 5 * SECOND, split_story))
    assert sum(row.count("✕") for row in rows.values()) == 12
    assert not any("▐" in row for row in rows.values())


@pytest.mark.parametrize(
    ("moment", "fills"), [(QUIET, set()), (SUSPECTED, {"warn"}), (DEAD, {"bad"})]
)
def test_tiles_are_filled_by_state(moment: int, fills: set[str]) -> None:
    frame = paint(scene_at(moment), 120, 36)
    used = {style_by_id(index).bg for row in frame.inks[3:24] for index in row[:70]}
    assert used & {"node.bg", "warn", "bad"} == {"node.bg", *fills}


def test_gossip_tree_indents_each_node_under_its_source() -> None:
    frame = paint(scene_at(DEAD), 120, 36)
    columns = {
        hit.target.node: hit.x
        for hit in frame.link_regions()
        if isinstance(hit.target, ScreenLink) and hit.y > 2 and hit.target.screen == "node"
    }
    assert columns[NodeId("n2")] < columns[NodeId("n3")] < columns[NodeId("n5")]


def test_selected_row_is_marked_and_rows_are_clickable() -> None:
    frame = paint(scene_at(QUIET, selected=NodeId("n2")), 80, 24)
    rows = [y for y, line in enumerate(frame.lines()) if "▸n2" in line]
    assert [target_at(frame, 10, y) for y in rows] == ["n2", "n2"]  # The matrix and the table


def test_every_symbol_has_an_ascii_form() -> None:
    frame = paint(scene_at(KILLED + 420 * MS, glyphs="ascii"), 120, 36)
    assert not {c for row in frame.chars for c in row if c != "?" and ascii_only(c) == "?"}


@pytest.mark.slow
def test_nodes_share_cells_only_if_tiles_do_not_fit() -> None:
    assert "1 node per column, 5 views per row" in text(paint(crowd(30), 80, 24))
    assert "per column" not in text(paint(crowd(13), 80, 24))


def test_a_disagreement_in_a_split_is_named_after_the_split() -> None:
    scene = scene_at(KILLED + 5 * SECOND, split_story)
    accused = tuple(scene.view.nodes)[:4]
    period = replace(scene.view.disagreements[-1], text="n1 n2 n3 n4 are cut off", cut_off=accused)
    shown = disagreements_text(replace(scene, view=replace(scene.view, disagreements=(period,))))
    assert re.search(r"\d\d:\d\d network split ", shown)
    assert "are cut off" not in shown


@pytest.mark.slow
@pytest.mark.parametrize("count", [3, 5, 9, 15, 30])
def test_table_has_the_figures_of_any_selected_node_on_a_small_screen(count: int) -> None:
    scene = crowd(count)
    for name in scene.view.nodes:
        table = text(paint(replace(scene, selected=name), 80, 24)).partition("│ node  state")[2]
        assert re.search(f"hints.*▸{name} ", table, re.DOTALL)


def test_the_table_does_not_repeat_the_matrix() -> None:
    table = text(paint(scene_at(DEAD), 120, 36)).partition("│ node  state")[2]
    rows = [row for row in table.splitlines() if re.match(r"│[ ▸]n\d", row)]
    assert [row.count("●") + row.count("✕") for row in rows] == [1] * 5


@pytest.mark.slow
def test_nodes_that_decide_by_themselves_are_not_drawn_as_a_tree() -> None:
    scene = SimulatedCluster().run("kill n4", 3).scene
    change = latest_membership_change(scene)
    assert change is not None
    assert {belief.via for belief in change.holders.values()} == {"timer"}
    panel = " ".join(line[77:].strip("│ ") for line in paint(scene, 120, 36).lines())
    assert "Gossip tree" not in panel
    assert "predicted" not in panel
    assert re.search("Suspicion.*Verdict.*n1, n2, n3 and n5 declared n4 dead when their own", panel)
