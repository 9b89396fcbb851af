"""Tests that the Overview tab's panels fill the screen at every terminal size."""

import pytest

from cluster.observe.view.model import ClusterView
from tests.tui.picture import assert_golden_body, assert_known_roles
from tests.tui.story import BACK, DEAD, KILLED, QUIET, SECOND, START, scene_at, split_story
from tui.chrome.layout import body_box
from tui.draw.frame import Button
from tui.scene import Scene
from tui.tabs.overview.screen import arrange_panels, paint

SIZES = [(80, 24), (120, 36), (200, 55)]


def scene_of(moment):
    if moment == "split":
        return scene_at(KILLED + 5 * SECOND, split_story, selected=None)
    return scene_at({"quiet": QUIET, "dead": DEAD, "back": BACK}[moment], selected=None)


@pytest.mark.parametrize(("width", "height"), SIZES)
@pytest.mark.parametrize("moment", ["quiet", "dead", "split"])
def test_overview_matches_golden_file(moment, width, height):
    assert_golden_body(f"home-{moment}-{width}x{height}", paint(scene_of(moment), width, height))


@pytest.mark.parametrize(("width", "height"), SIZES)
def test_ring_membership_messages_and_recovery_are_shown_together(width, height):
    body = body_box(width, height)
    hits = paint(scene_of("dead"), width, height).hits
    tabs = {
        hit.target.action
        for hit in hits
        if isinstance(hit.target, Button) and body.y <= hit.y < body.bottom
    }
    assert {"ring", "members", "messages", "recovery"} <= tabs


def test_panels_cover_the_body_without_overlapping():
    scene = scene_of("quiet")
    for width in range(1, 260, 7):
        for height in range(1, 70, 3):
            body = body_box(width, height)
            boxes = [box for _, box in arrange_panels(scene, body)]
            assert sum(box.width * box.height for box in boxes) == body.width * body.height
            for index, one in enumerate(boxes):
                assert not any(
                    max(one.x, other.x) < min(one.right, other.right)
                    and max(one.y, other.y) < min(one.bottom, other.bottom)
                    for other in boxes[:index]
                )


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), SIZES)
@pytest.mark.parametrize("moment", ["quiet", "dead", "split", "back"])
def test_no_panel_draws_over_the_side_of_a_border(moment, width, height):
    scene = scene_of(moment)
    frame = paint(scene, width, height)
    for _, box in arrange_panels(scene, body_box(width, height)):
        sides = [
            frame.chars[y][box.x] + frame.chars[y][box.right - 1] for y in range(box.y, box.bottom)
        ]
        assert (sides[0], sides[-1]) == ("╭╮", "╰╯")
        assert set(sides[1:-1]) <= {"││", "├┤"}


@pytest.mark.parametrize("size", [(40, 8), (60, 18), (79, 23), (100, 30), (140, 12), (260, 70)])
def test_failed_node_is_shown_at_unusual_sizes(size):
    frame = paint(scene_of("dead"), *size)
    assert_known_roles(frame)
    assert any(hit.target == "n4" for hit in frame.hits)


@pytest.mark.parametrize("size", [(0, 0), (1, 1), (5, 3), (20, 4), (300, 2), (3, 60), (80, 24)])
def test_tiny_screens_and_an_empty_cluster_can_be_painted(size):
    for scene in (scene_of("dead"), Scene(ClusterView(), START)):
        assert len(paint(scene, *size).lines()) == size[1]
