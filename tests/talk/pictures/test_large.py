"""Tests of the slide diagrams that show a live cluster: its nodes, its quiz rooms, its request
totals and the dashboard's panels.
"""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.facts.node import FaultInjected
from cluster.facts.observer import WorkloadCounted
from cluster.observe.view.model import LAB, ClusterView
from cluster.values.members import NodeId
from talk.pictures.answers import paint_kill_counts, paint_workload_totals
from talk.pictures.nodes import chart_maximum, paint_nodes
from talk.pictures.panels import paint_cluster, paint_membership, paint_recovery_timeline
from tests.tui.picture import assert_known_roles
from tests.tui.rooms_story import CALM, EMPTYING, HOME_AGAIN, TWINS, fallen, thousand, twins
from tests.tui.rooms_story import scene_at as rooms_at
from tests.tui.story import (
    DEAD,
    KILLED,
    MS,
    RECOVERED,
    SECOND,
    START,
    STARTED,
    Teller,
    lively,
    scene_at,
)
from tui.draw.frame import Frame, style_by_id
from tui.panels.room_tiles import paint_room_tiles
from tui.scene import Scene


def on(frame: Frame, background: str) -> str:
    """Return the text of the cells that have the given background colour, row by row."""
    rows = (
        "".join(
            c if style_by_id(i).bg == background else " " for c, i in zip(chars, inks, strict=True)
        )
        for chars, inks in zip(frame.chars, frame.inks, strict=True)
    )
    return " ".join(" ".join(rows).split())


def tiles(scene: Scene, width: int = 114, height: int = 18) -> Frame:
    frame = paint_room_tiles(scene, width, height)
    assert frame is not None
    return frame


def test_spike_does_not_flatten_the_chart_scale() -> None:
    usual = [10.0] * 30
    assert chart_maximum([usual, usual]) == 10.0
    assert chart_maximum([[*usual, 900.0], [None, 0.0]]) == 20.0
    assert chart_maximum([[None], []]) == 1.0


@pytest.mark.slow
def test_dead_node_has_a_dashed_curve_and_no_rate() -> None:
    for width, height in ((62, 32), (74, 11), (74, 7)):
        frame = paint_nodes(scene_at(STARTED - SECOND), width, height)
        rows = frame.lines()
        assert any("✕ n4" in row and "dead" in row for row in rows)
        assert len([row for row in rows if "╌╌╌" in row]) == 1
        rates = [row.split()[-1] for row in rows if row.split() and row.split()[-1].isdecimal()]
        assert len(rates) == 4, "only the four live nodes have a rate"
        assert any("hint" in row for row in rows), "hints are shown at any size"
    assert "╌" not in "".join(paint_nodes(scene_at(KILLED - SECOND), 62, 32).lines())


@pytest.mark.slow
def test_newly_opened_room_is_highlighted_briefly() -> None:
    assert not on(tiles(rooms_at(CALM, fallen)), "accent")
    assert on(tiles(rooms_at(EMPTYING, fallen)), "accent")
    assert "restarted here" in "".join(tiles(rooms_at(EMPTYING, fallen)).lines())
    assert not on(tiles(rooms_at(HOME_AGAIN + 7 * SECOND, fallen)), "accent")


@pytest.mark.slow
def test_duplicate_room_has_two_marked_tiles_and_a_legend() -> None:
    frame = tiles(rooms_at(TWINS, twins))
    doubled = re.findall(r"= ?(?:room-)?\d+", on(frame, "warn"))
    assert len(doubled) == 2 * len({*doubled}) > 0
    assert "= runs twice" in "".join(frame.lines())


@pytest.mark.slow
def test_tiles_are_omitted_for_a_thousand_rooms() -> None:
    assert paint_room_tiles(rooms_at(CALM, thousand), 114, 18) is None


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), [(114, 18), (114, 12), (74, 9)])
def test_every_room_has_one_tile(width: int, height: int) -> None:
    running = on(tiles(rooms_at(CALM, fallen), width, height), "done.bg")
    assert sorted(map(int, re.findall(r"\d+", running))) == list(range(1, 41))


@pytest.mark.slow
def test_matrix_names_a_cut_link() -> None:
    def cut(teller: Teller) -> None:
        teller.say(LAB, START + 3 * SECOND, FaultInjected("cut", NodeId("n1"), (NodeId("n3"),)))

    frame = paint_membership(scene_at(START + 4 * SECOND, lambda: lively(cut)), 74, 14)
    assert "n1 – n3" in on(frame, "bad")
    assert not on(paint_membership(scene_at(KILLED - SECOND), 74, 14), "bad")


@pytest.mark.slow
def test_tally_counts_the_kills_of_each_node() -> None:
    before, after = (
        paint_kill_counts(scene_at(at), 74, 1).lines()[0] for at in (KILLED - MS, RECOVERED)
    )
    assert "×1" not in before
    assert re.findall(r"(n\d) ×1", after) == ["n4"]


def test_outage_clock_runs_until_an_operation_succeeds() -> None:
    def strip(current_s: int) -> str:
        outages = {"outage_us": 7 * SECOND, "current_outage_us": current_s * SECOND}
        view = ClusterView(load=WorkloadCounted(120, 3, 4, -1, 0, 1, 5, 0, **outages))
        return paint_workload_totals(Scene(view=view, now=SECOND), 100, 1).lines()[0].strip()

    assert strip(2) == "120 acknowledged   7 refused or timed out   2.0 s without an answer"
    assert strip(0).endswith("7.0 s longest outage")


@pytest.mark.slow
@pytest.mark.parametrize("glyphs", ["braille", "ascii"])
def test_pictures_render_at_any_size_and_glyph_set(glyphs: str) -> None:
    painters = (
        paint_nodes,
        paint_room_tiles,
        paint_cluster,
        paint_membership,
        paint_recovery_timeline,
    )
    for scene in (scene_at(DEAD), rooms_at(EMPTYING, fallen), rooms_at(TWINS, twins)):
        for width, height in ((36, 6), (44, 13), (62, 32), (74, 9), (114, 18), (200, 60)):
            for paint in painters:
                frame = paint(replace(scene, glyphs=glyphs), width, height)
                if frame is not None:
                    assert_known_roles(frame)
                    assert {len(row) for row in frame.chars} == {width}
