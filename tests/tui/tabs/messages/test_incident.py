"""Tests that the Messages tab gives the incident's account of a failure."""

from __future__ import annotations

import re
from functools import cache

import pytest

from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.traces.trace_list import BACKGROUND, trace_list_entries
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.explain.listed_pictures import picture_entries
from tui.scene import Scene
from tui.tabs.messages.screen import paint

pytestmark = pytest.mark.slow

CUT_OFF_N1 = ("cut n1 n2", "cut n1 n3", "cut n1 n4", "cut n1 n5")


@cache
def scene_after(*steps: str | int) -> Scene:
    return SimulatedCluster(partitions=8).run(*steps).scene


@pytest.mark.parametrize(
    ("steps", "subject"),
    [
        (("isolate n5", 5), "n5"),
        (("isolate n5", 5, "heal", 2), "n5"),
        ((*CUT_OFF_N1, 5), "n1"),
        (("kill n2", 1, "isolate n4", 4), "n4"),
    ],
)
def test_the_detection_is_about_the_subject_of_the_incident(steps: tuple, subject: str) -> None:
    detection = scene_after(*steps).trace_selection.kept.detection
    assert detection is not None
    assert detection.about == subject


def test_the_detection_omits_an_earlier_failure_of_the_same_node() -> None:
    cluster = SimulatedCluster(partitions=8, profile="interactive")
    scene = cluster.run("pause n2", 3, "resume n2", 1, "isolate n2", 2).scene
    detection = scene.trace_selection.kept.detection
    assert detection is not None
    assert detection.began >= scene.view.incidents[-1].began


def test_a_failure_is_listed_under_one_heading_and_each_stage_once() -> None:
    scene = scene_after("kill n4", 4)
    saved, index = scene.trace_selection.kept, TraceIndex(scene.view.trace)
    entries = trace_list_entries(index, saved, scene.now, None, picture_entries(scene))
    failure = [entry for entry in entries if entry.group != BACKGROUND]
    assert len({entry.group for entry in failure}) == 1
    assert [entry.picture[1] if entry.picture else entry.id for entry in failure] == [
        "detection",
        "hints",
    ]


def test_probes_have_the_labels_of_the_overview() -> None:
    text = "\n".join(paint(scene_after("kill n4", 4), 120, 36).lines())
    assert "ping n4 for me" in text
    assert "ping n4, no reply" in text
    assert not re.search("ping-req|no ack", text)


@pytest.mark.parametrize("steps", [("isolate n5", 5), (*CUT_OFF_N1, 5)])
def test_a_lost_message_ends_at_the_wall(steps: tuple) -> None:
    lines = [line[24:] for line in paint(scene_after(*steps), 120, 50).lines()[:-2]]
    lost = [line for line in lines if re.search("─✕|✕─", line)]
    assert lost
    assert [line for line in lost if not re.search("✕╏|╏✕", line)] == []
