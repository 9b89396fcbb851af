"""A stage isn't called "not needed" while the simulator's nodes have work for it."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import HintStored, MetricsReported
from tests.system.truth.judges.skip_checks import unneeded_stages
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import Scenario
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

KILL_ALL = tuple(step for n in (4, 5, 1, 2, 3) for step in (f"kill n{n}", 1))
EXAMPLES = {
    "every-node-killed": Scenario((*KILL_ALL, "add", 1, "start n3", 5), partitions=8),
    "other-replicas-down": Scenario(
        ("kill n1", "kill n2", "kill n3", "kill n4", 1, "start n1", "start n3", 4),
        nodes=4, replicas=2, partitions=2,
    ),
}  # fmt: skip


@pytest.mark.parametrize("name", EXAMPLES)
def test_no_stage_is_unneeded_while_its_work_waits(name: str) -> None:
    run = ScenarioRun(EXAMPLES[name])
    assert not [text for scene in run.scenes() for text in unneeded_stages(run, scene)]


def test_wiped_node_catches_up_although_it_has_no_hints() -> None:
    run = ScenarioRun(Scenario(("wipe n3", "start n3", 2), partitions=8, operations_per_s=0))
    *_, scene = run.scenes()
    assert any("n3" in holders for holders in run.observations[-1].holders.values())
    assert scene.view.incidents[0].stage("returned").ended


@pytest.mark.parametrize(("fault", "repair"), [("kill n4", "start n4"), ("split n4,n5", "heal")])
def test_hints_count_although_they_are_reported_after_the_return(fault: str, repair: str) -> None:
    class LateHints(ScenarioRun):
        def take_facts(self) -> list[Fact]:
            return [
                _without_hints(f)
                for f in super().take_facts()
                if not isinstance(f.payload, HintStored)
            ]

    run = LateHints(Scenario((fault, 2, repair, 3), partitions=8, operations_per_s=10))
    *_, scene = run.scenes()
    assert any(node.hints for truth in run.truths for node in truth.running.values())
    incident = scene.view.incidents[0]
    assert incident.stage("hints").ended
    assert incident.stage("returned").ended
    assert incident.stage("hints").count == incident.stage("returned").count > 0


def _without_hints(fact: Fact) -> Fact:
    if isinstance(fact.payload, MetricsReported):
        return replace(fact, payload=replace(fact.payload, hints=()))
    return fact


def test_strip_names_its_node_while_another_node_might_need_the_stage() -> None:
    run = ScenarioRun(Scenario(("pause n2", "kill n3", 2, "start n3", 1), partitions=8))
    *_, scene = run.scenes()
    text = "\n".join(paint_screen("overview", scene, 120, 36).lines())
    assert re.search("not (needed )?for n3", text)
