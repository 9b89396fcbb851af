"""Tests that the diagram of a joining node shows or counts every partition that moves."""

from __future__ import annotations

import re

import pytest

from talk.learn.hashing_panels import paint_hashing_panel
from tests.tui.story import QUIET, view_at
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.scene import Scene


@pytest.mark.parametrize("size", [(55, 12), (55, 20), (80, 11), (120, 18)])
def test_marks_add_up_to_the_summaries(size: tuple[int, int]) -> None:
    frame, view = Frame(*size), view_at(QUIET)
    paint_hashing_panel(frame, Scene(view, view.at), Box(0, 0, *size), "moves", {"before": "4"})
    text = "\n".join(frame.lines())
    modulo, scores = map(int, re.findall(r": (\d+) of", text))
    assert text.count("▲") + sum(map(int, re.findall(r"\+(\d+)", text))) == modulo + scores


def test_tall_score_table_lists_each_partition_once() -> None:
    frame, view = Frame(80, 100), view_at(QUIET)
    options = {"key": "bird", "before": "5"}
    paint_hashing_panel(frame, Scene(view, view.at), Box(0, 0, 80, 100), "scores", options)
    partitions = re.findall(r"^│ +(\d+) ", "\n".join(frame.lines()), re.MULTILINE)
    assert sorted(map(int, partitions)) == list(range(64))


@pytest.mark.slow
@pytest.mark.parametrize(("panel", "winners"), [("scores", []), ("ranking", ["n2", "n3", "n5"])])
def test_bars_of_one_key_mark_the_winners_only_in_the_answer(
    panel: str, winners: list[str]
) -> None:
    frame, scene = Frame(60, 7), SimulatedCluster(partitions=16).scene
    paint_hashing_panel(frame, scene, Box(0, 0, 60, 7), panel, {"key": "bird"})
    text = "\n".join(frame.lines())
    assert len(re.findall(r"n\d score +\d+ ─*[●○]", text)) == 5
    assert re.findall(r"(n\d) .*(?:●|replica)", text) == winners
