"""Tests that the pictures of a recovery stay readable in the smallest terminal."""

from __future__ import annotations

import re

import pytest

from cluster.config import MS
from tests.tui.story import RECOVERED, scene_at, with_selection
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.explain.stage_selection import selection_of
from tui.tabs.registry import paint_screen


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_no_word_is_cut_during_a_split_and_its_heal(seed) -> None:
    cluster = SimulatedCluster(seed=seed, answers_per_s=10)
    for command in ("split n1 n2", "heal"):
        cluster.run(command)
        for _ in range(14):
            cluster.advance(400 * MS)
            lines = paint_screen("overview", cluster.scene, 80, 24).lines()
            assert [line for line in lines[2:] if re.search(r"\w…", line)] == []


@pytest.mark.parametrize("size", [(80, 24), (120, 36)])
def test_a_skipped_stage_is_not_described_as_a_fact(size) -> None:
    scene = scene_at(RECOVERED)
    scene = with_selection(scene, stage=selection_of(scene.view.incidents[0], "rebuilt"))
    assert "If this stage runs:" in "".join(paint_screen("recovery", scene, *size).lines())
