"""Tests that a late report or a poll's timeout never becomes a statement about a node's process."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import FaultInjected
from cluster.facts.observer import ProcessObserved
from cluster.observe.state.nodes.liveness import liveness
from cluster.runtime.http_api.http_client import HANGS, REFUSES
from tests.system.truth.judges.liveness_checks import LATE_MAX_US, Observer, OverloadedRun
from tests.system.truth.runs.scenarios import Scenario
from tests.system.truth.runs.schedules import Schedule, draw_schedule

OBSERVERS: tuple[Observer, ...] = ("demo", "inspect", "inspect of the demo")
EVERY_NODE = "n1", "n2", "n3", "n4", "n5"


def run_of(observer: Observer = "demo", **options) -> OverloadedRun:
    scenario = Scenario((), partitions=8, operations_per_s=0, **options)
    return OverloadedRun(Schedule(scenario), observer)


def false_sentences_during(run: OverloadedRun, seconds: int) -> set[str]:
    return {text for _ in range(seconds) for text in run.run(1).false_sentences()}


@pytest.mark.slow
@pytest.mark.parametrize("observer", OBSERVERS)
@pytest.mark.parametrize("seed", range(12))
def test_sentences_of_a_random_schedule_are_true(seed: int, observer: Observer) -> None:
    assert not OverloadedRun(draw_schedule(seed), observer).false_sentences_under_load()


@pytest.mark.slow
def test_one_killed_node_and_late_reports_are_no_outage() -> None:
    run = run_of().run("kill n4", 2)
    run.delivery.overload(dict.fromkeys(EVERY_NODE, LATE_MAX_US), ())
    assert not false_sentences_during(run, 5)
    assert run.judged["are_stopped"]


@pytest.mark.slow
def test_replicas_whose_polls_time_out_are_not_called_stopped() -> None:
    run = run_of().run("split n1,n2", 2)
    run.delivery.overload({}, EVERY_NODE)
    assert not false_sentences_during(run, 3)


@pytest.mark.slow
@pytest.mark.parametrize("observer", OBSERVERS)
@pytest.mark.parametrize("architecture", ["masterless", "single", "majority"])
def test_late_side_of_a_split_is_not_called_stopped(architecture: str, observer: Observer) -> None:
    run = run_of(observer, architecture=architecture).run("split n1,n2")
    run.delivery.overload({"n1": LATE_MAX_US, "n2": LATE_MAX_US}, ("n1", "n2"))
    assert not false_sentences_during(run, 9)


@pytest.mark.slow
def test_rooms_of_a_late_node_are_not_called_down() -> None:
    run = run_of(rooms=5)
    run.delivery.overload({"n1": LATE_MAX_US, "n2": LATE_MAX_US}, ())
    assert not false_sentences_during(run, 6)


@pytest.mark.slow
def test_stopped_cluster_is_called_stopped() -> None:
    run = run_of(nodes=2).run("kill n1", "pause n2")
    assert not false_sentences_during(run, 2)
    assert run.judged["all_are_stopped"]


def is_pause(fact: Fact) -> bool:
    match fact.payload:
        case ProcessObserved(state="paused") | FaultInjected(kind="pause"):
            return True
    return False


@pytest.mark.slow
def test_node_that_hung_during_a_split_is_not_back_after_the_heal() -> None:
    run = run_of()
    run.hidden = is_pause  # Another program has sent the signal.
    assert not false_sentences_during(run.run("split n1,n2", 6, "pause n1", 4, "heal"), 3)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("launcher", "probe", "expected"),
    [
        ("up", REFUSES, "stopped"),
        ("up", HANGS, "unread"),
        ("up", "", "unread"),
        ("", REFUSES, "unread"),
    ],
)
def test_only_a_closed_local_port_proves_an_exit(launcher: str, probe: str, expected: str) -> None:
    run = run_of("inspect", nodes=3).run("kill n3", 2)
    nodes = run.view.nodes | {"n3": replace(run.view.nodes["n3"], http_failure=probe)}
    assert liveness(replace(run.view, nodes=nodes, launcher=launcher), "n3", run.now) == expected
