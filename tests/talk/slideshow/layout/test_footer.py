"""Tests of a slide's footer at the smallest recommended size."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.observe.view.model import ClusterView
from talk.deck.model import Slide
from talk.slideshow.painting import SlideScene, paint_slide
from tui.scene import Scene

SCENE = SlideScene(
    Slide(18),
    0,
    31,
    Scene(view=ClusterView(), now=0),
    label="Python model · live cluster, 5 processes",
    parts=("How the architecture evolved in light of the lessons learnt",) * 7,
    part=4,
)


def test_long_part_is_named() -> None:
    rule, footer = paint_slide(SCENE, 80, 24).lines()[-2:]
    assert f"Part 4: {SCENE.parts[3]}" in rule
    assert "…" not in footer
    assert "live cluster" in footer


@pytest.mark.parametrize("notes_page", [None, 0])
def test_long_notice_is_whole_beside_the_label_of_a_recording(notes_page: int | None) -> None:
    scene = replace(SCENE, label="Python model · recorded", recorded=True, notice="x" * 62)
    footer = "".join(paint_slide(replace(scene, notes_page=notes_page), 80, 24).lines()[-2:])
    assert scene.notice in footer
    assert "recorded" in footer


def test_long_notice_leaves_the_part_and_the_position_visible() -> None:
    rule, footer = paint_slide(replace(SCENE, notice="x" * 50), 80, 24).lines()[-2:]
    assert "x" * 50 in rule
    assert "●─●─●─●─○─○─○" in footer
    assert "18 / 31" in footer
