"""Tests for what the screens show of a split's sides, of their merge, and of a one-way cut."""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from cluster.messages import PutRequest
from cluster.sim.faults import Episode
from cluster.sim.interactive.commands import ManualFault, Setup
from tests.tui.truth.run import Run
from tui.screens.registry import paint_screen
from tui.status.state.sides import network_sides, one_way_cuts


@pytest.mark.slow
def test_sides_and_their_merge_match_the_simulation() -> None:
    setup = Setup(1, 5, duration_us=13 * SECOND, rooms=2, answers_per_s=0)
    run = Run(setup, (Episode(1, "partition", 0, 0, "n1", ("n2",)),))
    scenes = run.scenes()
    next(scene for scene in scenes if run.elapsed_s > 11.5)
    for name in ("n1", "n3"):
        run.world.ask(name, PutRequest(b"cat", name.encode(), "text/plain", {}), lambda _: None)
    scene = next(scene for scene in scenes if run.elapsed_s > 12.5)
    minority, majority = network_sides(scene.view, scene.now)
    assert [len(side.ring.members) for side in (minority, majority) if side.ring] == [5, 3]
    assert minority.hints == sum(run.truth().running[name].hints for name in minority.nodes) > 0
    duplicates = {name for name, room in scene.view.rooms.by_name.items() if room.instances[1:]}

    *_, scene = scenes
    (split,) = scene.view.incidents
    assert split.ended
    assert split.sibling_keys == ("cat",)
    assert {*split.merged_rooms} == duplicates != set()
    assert split.stage("returned").count >= minority.hints


@pytest.mark.wording
def test_one_way_cut_is_drawn_with_its_direction() -> None:
    episode = Episode(1, "cut", 0, 0, "n2", ("n1",))
    run = Run(Setup(1, 3, duration_us=SECOND, rooms=0, answers_per_s=0), (episode,))
    scenes = run.scenes()
    scene = next(scenes)
    assert one_way_cuts(scene.view) == [("n2", "n1")]
    lines = paint_screen("home", scene, 120, 36).lines()
    assert "n2 cannot send to n1" in lines[1]
    assert any("✕" in line[:58] for line in lines[3:28])
    run.simulation.act(ManualFault("cut", "n1,n2"))
    assert not one_way_cuts(next(scenes).view)
