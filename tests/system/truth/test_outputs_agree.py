"""Tests that the tabs, `status`, its JSON and the Markdown report give one account of a failure."""

from __future__ import annotations

from collections.abc import Callable, Iterable

import pytest

from cluster.facts.envelope import Fact
from cluster.facts.node import FaultHealed, FaultInjected
from tests.system.truth.comparison import contradictions
from tests.system.truth.runs.adapter_views import ADAPTER_VIEWS
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import (
    EXAMPLES,
    Scenario,
    draw_commands,
    draw_scenario,
    draw_wipes,
    with_packet_loss,
)

NETWORK_FAULTS = {
    "loss": Scenario(("lose 40%", 3), partitions=16),
    "outage": Scenario(("kill n2", 1, "isolate n3", 3), nodes=3, partitions=16),
    "heavy-loss": Scenario(("lose 90%", 12, "lose nothing", 8), seed=2, partitions=16),
    "delay": Scenario(
        (*(f"slow n{n} 2s" for n in (1, 2, 3)), 8, *(f"slow n{n} nothing" for n in (1, 2, 3)), 6),
        nodes=3,
        partitions=16,
    ),
    "rooms": Scenario(("lose 40%", 4, "pause n3", "kill n4", 5), partitions=16, rooms=3),
    "kill-during-loss": Scenario(("lose 40%", 3, "kill n3", 4, "start n3", 3), partitions=16),
}
CUTS_DURING_LOSS = Scenario(("lose 1%", 2, "cut n3,n1", "cut n3,n2", 7), nodes=3, partitions=16)
SIMULATED = NETWORK_FAULTS | EXAMPLES | {"cuts-during-loss": CUTS_DURING_LOSS}
CUT_OFF_N1 = ("cut n1 n2", "cut n1 n3", "cut n1 n4", "cut n1 n5")
HEADLINES = {
    "isolate": Scenario(("isolate n5", 5, "heal", 1), partitions=8),
    "cuts": Scenario((*CUT_OFF_N1, 5, "heal", 2), partitions=8),
    "kill-and-isolate": Scenario(("kill n2", 1, "isolate n4", 5, "start n2", 2), partitions=8),
    "isolate-and-split": Scenario(
        ("isolate n3", 1, "split n2", 5), nodes=3, architecture="single", partitions=8
    ),
}
QUICK = ("loss", "outage", "isolate", "redis/dead_master_loads_data", "rabbitmq/alarms")


def cases(names: Iterable[str]) -> list[object]:
    return [pytest.param(name, marks=() if name in QUICK else pytest.mark.slow) for name in names]


class BadSwitchRun(ScenarioRun):
    """A run in which nothing announces the loss or the delay. The view has the single messages, so
    that the Messages tab has stories.
    """

    def is_observed(self, fact: Fact) -> bool:
        payload = fact.payload
        is_fault = isinstance(payload, FaultInjected | FaultHealed)
        return not (is_fault and payload.kind in ("loss", "delay"))


class TracedRun(ScenarioRun):
    """A run whose view has the single messages, so that the Messages tab has stories."""

    def is_observed(self, fact: Fact) -> bool:
        return True


def contradictions_in(scenario: Scenario, run: type[ScenarioRun] = ScenarioRun) -> list[str]:
    return contradictions([(scene.view, scene.now) for scene in run(scenario).scenes()])


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("name", cases(ADAPTER_VIEWS))
def test_outputs_agree_about_an_external_system(name: str) -> None:
    assert not contradictions(ADAPTER_VIEWS[name]())


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("name", cases(SIMULATED))
def test_outputs_agree_in_an_example(name: str) -> None:
    assert not contradictions_in(SIMULATED[name])


@pytest.mark.slow
@pytest.mark.parametrize("name", cases(HEADLINES))
def test_the_headlines_of_the_tabs_agree(name: str) -> None:
    assert not contradictions_in(HEADLINES[name], TracedRun)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("seed", range(16))
@pytest.mark.parametrize("draw", [draw_scenario, draw_commands, draw_wipes, with_packet_loss])
def test_outputs_agree_under_overlapping_faults(draw: Callable[[int], Scenario], seed: int) -> None:
    assert not contradictions_in(draw(seed))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("name", [name for name in NETWORK_FAULTS if name != "outage"])
def test_outputs_agree_about_an_unannounced_network_fault(name: str) -> None:
    views = [(scene.view, scene.now) for scene in BadSwitchRun(NETWORK_FAULTS[name]).scenes()]
    assert [each.subject for each in views[-1][0].incidents if not each.fault] == [""]
    assert not contradictions(views)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("number", [20, 22, 28, 30, 33, 38, 39, 43, 44])
def test_outputs_agree_about_further_faults_during_loss(number: int) -> None:
    assert not contradictions_in(with_packet_loss(number))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("seed", range(16))
def test_outputs_agree_under_faults_during_unannounced_loss(seed: int) -> None:
    assert not contradictions_in(with_packet_loss(seed), BadSwitchRun)
