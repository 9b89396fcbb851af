"""The Membership panel shows each node's state, and how the other nodes see it."""

import pytest
from msgspec.structs import replace

from cluster.facts.observer import WatchSampled
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from tests.cluster.observe.mastered import two_masters
from tests.tui.picture import target_at
from tests.tui.story import (
    DEAD,
    DEAD_STATE,
    KILLED,
    N4,
    QUIET,
    RECOVERED,
    SECOND,
    START,
    SUSPECTED,
    lively,
    scene_at,
    split_story,
)
from tui.draw.frame import Frame, ScreenLink, style_by_id
from tui.draw.panel import Box
from tui.panels.members.membership_panel import paint_membership_panel
from tui.scene import Scene

NARROW, WIDE = (42, 7), (62, 8)


def draw(scene, size=WIDE):
    frame = Frame(*size)
    paint_membership_panel(frame, scene, Box(0, 0, *size))
    return frame


def row_of(frame, name):
    (y,) = {hit.y for hit in frame.hits if hit.target == name}
    return frame.lines()[y]


@pytest.fixture(scope="module")
def forty_nodes():
    def accuse(teller):
        for name in teller.names[:30]:
            record = teller.member_record("n40", DEAD_STATE, name)
            teller.believe(name, START + 5 * SECOND, record, "timer", name)

    return Scene(fold(ClusterView(), lively(accuse, 40)), START + 5 * SECOND)


def test_row_shows_what_one_node_believes():
    frame = draw(scene_at(SUSPECTED))
    assert "· ● ● ◐ ●" in row_of(frame, "n1")
    assert "● ● · ● ●" in row_of(frame, "n3")


def test_dead_observer_has_no_opinion():
    assert "– – – · –" in row_of(draw(scene_at(DEAD)), N4)


def test_narrow_panel_shows_a_split():
    scene = scene_at(KILLED + 5 * SECOND, split_story)
    assert "cut off from n3 n4 n5" in row_of(draw(scene, NARROW), "n1")
    assert "one side: n1 n2" in "".join(draw(scene, (42, 6)).lines())


def test_split_shows_both_sides_and_no_count_of_agreement():
    frame = draw(scene_at(KILLED + 5 * SECOND, split_story))
    assert "· ● ✕ ✕ ✕" in row_of(frame, "n1")
    assert "✕ ✕ ● ● ·" in row_of(frame, "n5")
    assert "5 of 5" not in frame.lines()[0]


@pytest.mark.parametrize("size", [NARROW, WIDE])
def test_hints_and_replicas_are_those_that_the_nodes_report(size):
    scene = scene_at(DEAD)
    frame = draw(scene, size)
    for name in ("n1", "n2", "n3", "n5"):
        hints = sum(depth.count for depth in scene.view.nodes[name].hints)
        assert not hints or str(hints) in row_of(frame, name).split()
    assert "41" in row_of(frame, N4).split()


def test_selected_row_is_marked_without_colour():
    frame = draw(scene_at(QUIET, selected="n2"))
    assert [line[1:4] for line in frame.lines() if "▸" in line] == ["▸n2"]


def test_click_selects_the_node_and_its_figures_lead_to_their_tabs():
    frame = draw(scene_at(QUIET))
    assert [target_at(frame, 10, y) for y in range(2, 7)] == ["n1", "n2", "n3", "n4", "n5"]
    assert {ScreenLink("members", "n1"), ScreenLink("ring", "n1")} <= {
        hit.target for hit in frame.hits
    }


@pytest.mark.slow
@pytest.mark.parametrize("size", [NARROW, WIDE])
def test_large_cluster_lists_problem_nodes_first(forty_nodes, size):
    assert "n40 ◐" in draw(forty_nodes, size).lines()[1]


@pytest.mark.slow
@pytest.mark.parametrize("size", [NARROW, WIDE])
def test_large_cluster_always_shows_the_selected_node(forty_nodes, size):
    assert "▸n39" in row_of(draw(replace(forty_nodes, selected="n39"), size), "n39")


@pytest.mark.slow
@pytest.mark.parametrize("size", [NARROW, WIDE])
def test_lost_write_is_never_hidden(size):
    scene = scene_at(RECOVERED)
    view = replace(scene.view, load=replace(scene.view.load, unreadable=3))
    legend = draw(replace(scene, view=view), size).lines()[-1]
    assert legend.startswith("╰ ✕")
    assert {"3", "2,700"} <= set(legend.split())


@pytest.mark.slow
def test_two_masters_at_once_are_drawn_as_full_blocks():
    frame = draw(scene_at(KILLED + 3 * SECOND, two_masters))
    names = ("n1", "n2", "n3", "n4", "n5")
    assert [name for name in names if "█" in row_of(frame, name)] == ["n1", "n3"]


def test_node_outside_the_sample_has_no_history():
    scene = scene_at(QUIET)
    sample = WatchSampled(5, tuple(name for name in scene.view.nodes if name != N4), 1, 5)
    frame = draw(replace(scene, view=replace(scene.view, sample=sample)))
    with_history = [
        y for y, inks in enumerate(frame.inks) if any(style_by_id(i).fg == "band" for i in inks)
    ]
    assert with_history == [2, 3, 4, 6]


def test_history_of_a_young_cluster_fills_its_column():
    assert "╌╌╌" not in row_of(draw(scene_at(START + 6 * SECOND)), "n2")


@pytest.mark.slow
def test_right_border_survives_at_every_width():
    for scene in (scene_at(DEAD), scene_at(KILLED + 3 * SECOND, two_masters)):
        for width in range(30, 130, 3):
            lines = draw(scene, (width, 8)).lines()
            assert {line[-2:] for line in lines[1:-1]} == {" │"}, width
