"""Tests that the verdict and Recovery neither overstate nor omit the effect of a failure."""

from __future__ import annotations

import pytest

from cluster.observe.health.findings import assess_health
from cluster.observe.health.verdict import brief_verdict
from tests.masterless.adapters.redis.scenarios import outages
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import Scenario

pytestmark = pytest.mark.slow


def test_verdict_says_that_requests_fail_when_every_node_is_killed() -> None:
    *_, scene = ScenarioRun(Scenario(("kill n1", "kill n2", 4), nodes=2, replicas=1)).scenes()
    assert "All reads and writes fail" in brief_verdict(scene.view, scene.now, 66).text


def test_shortest_effect_says_that_only_some_reads_fail() -> None:
    *_, scene = ScenarioRun(Scenario(("kill n1", "kill n2", "kill n5", 4))).scenes()
    assert assess_health(scene.view, scene.now).effect.shortest == "Only some reads fail"


def test_killed_master_is_down_after_its_peers_remove_it() -> None:
    *_, scene = ScenarioRun(Scenario(("kill n1", 14), nodes=4, architecture="primary")).scenes()
    assert brief_verdict(scene.view, scene.now, 100).text.startswith("n1 is down")


async def test_failover_without_a_candidate_is_blocked() -> None:
    seen = await outages.dead_master_with_stopped_replica.last()
    assert "blocked" in "".join(seen.home(120))
