"""Tests that a split has the sides of the simulator's links, whatever other faults overlap."""

from __future__ import annotations

from random import Random

import pytest

from cluster.facts.envelope import Fact
from cluster.facts.node import FaultHealed, FaultInjected
from cluster.observe.health.findings import cluster_state
from tests.system.truth.judges.sides_checks import sides_match_links
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import ARCHITECTURES, Scenario, Step
from tui.scene import Scene

EXAMPLES = {
    "cut-inside-a-pair": Scenario(("cut n4 n2", 1, "split n2,n4", 5)),
    "cuts-during-loss": Scenario(("lose 1%", 1, "cut n3,n1", "cut n3,n2", 5), nodes=3),
    "one-cut": Scenario(("cut n1 n2", 5), nodes=3),
    "killed-bridge": Scenario(("cut n1 n2", "kill n3", 5), nodes=3),
    "stopped-on-each-side": Scenario(("kill n1", "pause n5", 1, "split n1,n2", 5)),
    "stopped-and-isolated": Scenario(("isolate n5", "kill n5", "split n1,n2", 5)),
    "one-of-three-cuts-undone": Scenario(
        ("cut n1 n2", "cut n1 n3", "split n1,n4", "undo", 5), nodes=4
    ),
    "three-sides-become-two": Scenario(("split n1,n2", "cut n1 n2", 5, "undo", 5)),
    "two-splits-one-undone": Scenario(("split n1,n2", "split n1,n3", 2, "undo", 5)),
}
QUICK = ("cut-inside-a-pair", "cuts-during-loss")


class UnannouncedRun(ScenarioRun):
    """A run in which only the nodes' views of each other reveal the faults of the network."""

    hidden = ("partition", "isolate", "cut", "loss")

    def is_observed(self, fact: Fact) -> bool:
        payload = fact.payload
        if isinstance(payload, FaultInjected | FaultHealed) and payload.kind in self.hidden:
            return False
        return super().is_observed(fact)


class UnannouncedSplitRun(UnannouncedRun):
    hidden = ("partition",)


def draw_cuts(seed: int) -> Scenario:
    """Return a small cluster in which cuts, splits, stopped nodes and light loss overlap."""
    rng = Random(seed)
    names = [f"n{number}" for number in range(1, rng.choice((3, 4, 5, 6)) + 1)]
    steps: list[Step] = [f"lose {rng.choice((1, 5))}%"] if seed % 3 == 0 else []
    one, other, third = rng.sample(names, 3)
    commands = [f"cut {one} {other}", f"cut {one} {third}", f"cut {other} {third}"]
    commands += [f"split {one},{other}", f"isolate {third}", f"kill {other}", f"pause {third}"]
    for command in rng.sample(commands, 4):
        steps += [command, rng.choice((0, 1, 5))]
    steps += [5, rng.choice(("undo", "heal")), 6]
    architecture = ARCHITECTURES[seed // 2 % len(ARCHITECTURES)] if seed % 2 else "masterless"
    return Scenario(tuple(steps), nodes=len(names), architecture=architecture, seed=seed)


def run_of(scenario: Scenario, run: type[ScenarioRun] = ScenarioRun) -> ScenarioRun:
    return run(scenario._replace(partitions=16, operations_per_s=0))


def wrong_sides(run: ScenarioRun) -> list[str]:
    return [
        f"at {run.elapsed_s} s: {text}"
        for scene in run.scenes()
        for text in sides_match_links(run, scene)
    ]


def open_sides(scene: Scene) -> list[object]:
    return [each.sides for each in scene.view.incidents if each.sides and not each.ended]


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", [pytest.param(n, marks=() if n in QUICK else pytest.mark.slow) for n in EXAMPLES]
)
def test_sides_of_an_example_match_the_links(name: str) -> None:
    assert not wrong_sides(run_of(EXAMPLES[name]))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(40))
def test_sides_match_the_links_under_overlapping_faults(seed: int) -> None:
    assert not wrong_sides(run_of(draw_cuts(seed)))


@pytest.mark.slow
def test_incident_keeps_all_its_sides_after_the_heal() -> None:
    *_, scene = run_of(Scenario(("cut n4 n2", "split n2,n4", 4, "heal", 3))).scenes()
    assert [each.sides for each in scene.view.incidents] == [(("n1", "n3", "n5"), ("n2",), ("n4",))]


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("run", [UnannouncedSplitRun, UnannouncedRun])
@pytest.mark.parametrize("percent", [1, 30])
def test_split_that_begins_during_loss_gets_an_incident(
    run: type[ScenarioRun], percent: int
) -> None:
    *_, scene = run_of(Scenario((f"lose {percent}%", 6, "split n1,n2", 14)), run).scenes()
    assert open_sides(scene) == [(("n3", "n4", "n5"), ("n1", "n2"))]
    assert cluster_state(scene.view, scene.now) == "NETWORK SPLIT"


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("run", [UnannouncedSplitRun, UnannouncedRun])
def test_later_loss_keeps_the_incident_of_a_split(run: type[ScenarioRun]) -> None:
    scenes = list(run_of(Scenario(("split n1,n2", 7, "lose 30%", 8)), run).scenes())
    (split,) = scenes[6].view.incidents
    for scene in scenes[7:]:
        open_splits = [each for each in scene.view.incidents if each.sides and not each.ended]
        assert [(each.began, each.sides) for each in open_splits] == [(split.began, split.sides)]


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("percent", [40, 90])
def test_loss_alone_forms_no_sides(percent: int) -> None:
    for scene in run_of(Scenario((f"lose {percent}%", 20, "lose nothing", 6))).scenes():
        assert cluster_state(scene.view, scene.now) != "NETWORK SPLIT"
        assert not open_sides(scene)


# `.ci/run` omits the three tests above, and runs one small case of each.


@pytest.mark.slow
def test_small_split_that_begins_during_loss_gets_an_incident() -> None:
    scenario = Scenario(("lose 1%", 1, "split n3", 6), nodes=3)
    *_, scene = run_of(scenario, UnannouncedSplitRun).scenes()
    assert open_sides(scene) == [(("n1", "n2"), ("n3",))]


@pytest.mark.slow
def test_later_loss_keeps_the_incident_of_a_small_split() -> None:
    scenario = Scenario(("split n3", 7, "lose 30%", 2), nodes=3)
    *_, before, _, after = run_of(scenario, UnannouncedSplitRun).scenes()
    (split,) = before.view.incidents
    open_splits = [each for each in after.view.incidents if each.sides and not each.ended]
    assert [(each.began, each.sides) for each in open_splits] == [(split.began, split.sides)]


@pytest.mark.slow
def test_loss_alone_forms_no_sides_in_a_small_cluster() -> None:
    for scene in run_of(Scenario(("lose 90%", 6), nodes=3)).scenes():
        assert cluster_state(scene.view, scene.now) != "NETWORK SPLIT"
        assert not open_sides(scene)
