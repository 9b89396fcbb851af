"""Tests how the screens show the sides of a network partition, their merge after it heals, and
a link that fails in one direction.
"""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.observe.state.assessment import assess
from cluster.observe.state.sides import links_cut_one_way
from cluster.protocol.messages import PutRequest, UpdateRequest
from cluster.protocol.records.crdt import SetAdd
from cluster.protocol.store.ring import partition_of
from cluster.sim.faults import TimedFault
from cluster.sim.interactive.commands import Setup
from cluster.values.fault_actions import parse_fault
from cluster.values.members import NodeId
from tests.system.truth.runs.run import Run
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import Scenario
from tui.explain.ring_state import highlighted_key_location, ring_state
from tui.panels.ring.nodes import node_boxes
from tui.panels.stages.sides import assessed_sides
from tui.pictures.node_box import KEY_MARK
from tui.scene import Scene
from tui.tabs.registry import paint_screen


def assert_screens_use_the_ring_of_each_side(scene: Scene) -> None:
    """Check the screens during a network partition in which n3, n4 and n5 have removed n1 and
    n2 from their ring.
    """
    minority, majority = ({*map(len, side.holders)} for side in assessed_sides(scene))
    assert min(minority) < max(minority) == 2
    assert majority == {3}
    owned = ring_state(scene).owned
    for screen, row in ("overview", r"(n\d) ▇+ +(\d+)"), ("ring", r"(n\d) [·■◆ ]+(\d+) replicas"):
        text = "\n".join(paint_screen(screen, scene, 200, 55).lines())
        counts = dict(re.findall(row, text))
        assert counts == {name: str(len(each)) for name, each in owned.items()}
    key = next(
        k for k in map(str, range(99)) if partition_of(k.encode(), 64) in owned[NodeId("n1")]
    )
    following = replace(scene, followed_key=key)
    location = highlighted_key_location(following)
    boxes = node_boxes(following, ring_state(following), {n: n for n in owned}, location)
    assert boxes[NodeId("n1")].tags[0].symbol == KEY_MARK


@pytest.mark.slow
def test_sides_and_their_merge_match_the_simulation() -> None:
    setup = Setup(1, 5, duration_us=13 * SECOND, rooms=2, answers_per_s=0)
    run = Run(setup, (TimedFault(1, "partition", 0, 0, "n1", ("n2",)),))
    scenes = run.scenes()
    next(scene for scene in scenes if run.elapsed_s > 11.5)
    for name in ("n1", "n3"):
        run.world.ask(name, PutRequest(b"cat", name.encode(), "text/plain", {}), lambda _: None)
        run.world.ask(name, UpdateRequest(b"merged", SetAdd((name,))), lambda _: None)
    scene = next(scene for scene in scenes if run.elapsed_s > 12.5)
    minority, majority = assess(scene.view, scene.now).sides
    assert [len(side.ring.members) for side in (minority, majority) if side.ring] == [5, 3]
    hints = sum(scene.view.nodes[name].hint_count for name in minority.nodes)
    assert hints == sum(run.truth().running[name].hints for name in minority.nodes) > 0
    assert_screens_use_the_ring_of_each_side(scene)
    duplicates = {name for name, room in scene.view.rooms.by_name.items() if room.instances[1:]}

    *_, scene = scenes
    (split,) = scene.view.incidents
    assert split.ended
    assert split.sibling_keys == ("cat",)
    assert {*split.merged_rooms} == duplicates != set()
    assert split.stage("returned").count >= hints


@pytest.mark.slow
def test_one_way_cut_is_drawn_with_its_direction() -> None:
    episode = TimedFault(1, "cut", 0, 0, "n2", ("n1",))
    run = Run(Setup(1, 3, duration_us=SECOND, rooms=0, answers_per_s=0), (episode,))
    scenes = run.scenes()
    scene = next(scenes)
    assert links_cut_one_way(scene.view) == [("n2", "n1")]
    lines = paint_screen("overview", scene, 120, 36).lines()
    assert "n2 cannot send to n1" in lines[1]
    assert any(re.search(r"cut to {15,}n1 {15,}│", line) for line in lines)
    run.simulation.apply_action(parse_fault("cut n1,n2"))
    assert not links_cut_one_way(next(scenes).view)


@pytest.mark.slow
def test_hints_of_a_split_and_of_a_stopped_node_add_up() -> None:
    steps = "kill n5", 1, "split n1,n2", 3
    run = ScenarioRun(Scenario(steps, partitions=16, operations_per_s=20))
    *_, scene = run.scenes()
    counts = [incident.stage("hints").count for incident in scene.view.incidents]
    assert all(counts)
    stored = [sum(node.hints for node in truth.running.values()) for truth in run.last(250 * MS)]
    assert stored[0] <= sum(counts) <= stored[-1]
