"""Tests that a ring which a failure has shrunk lacks a replica, unlike one that is small on purpose."""

from __future__ import annotations

import pytest

from cluster.observe.health.findings import assess_health
from cluster.observe.health.verdict import verdict
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.placement import Health
from cluster.protocol.inputs import DrainCommand, ForgetCommand, LeaveCommand
from tests.system.truth.runs.late_observer import WHOLE_HISTORY, LateObserver, Schedule
from tui.scene import Scene
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

REMOVAL = [("kill", "n3"), 25]


@pytest.mark.parametrize(
    ("opened_s", "facts_max"), [(2, WHOLE_HISTORY), (25, WHOLE_HISTORY), (25, 5)]
)
def test_every_view_says_2_of_3_after_a_removal(opened_s: int, facts_max: int) -> None:
    observer = LateObserver(Schedule([("kill", "n3"), opened_s], nodes=3, facts_max=facts_max))
    for view in (observer.dashboard(27 - opened_s), observer.status()):
        assessment = assess(view, observer.now)
        assert set(assessment.health.partitions) == {Health.DEGRADED}
        assert assessment.replica_counts == (0, 0, 64, 0)
        assert assess_health(view, observer.now).state == "DEGRADED"
        assert "2 of 3 replicas" in verdict(view, observer.now).full_text
        for size in ((120, 36), (80, 24)):
            text = "\n".join(paint_screen("overview", Scene(view, observer.now), *size).lines())
            assert "2 of 3 replicas" in text.partition("╭ 5 Recovery")[2], text
            assert "✓ Converged" not in text


def test_the_death_of_a_drained_node_takes_no_replica_away() -> None:
    observer = LateObserver(Schedule([], nodes=3))
    observer.world.ask("n3", DrainCommand(on=True), lambda _response: None)
    observer.play([5, *REMOVAL])
    for view in (observer.dashboard(), observer.status()):
        assert assess(view, observer.now).health.wanted == 2


@pytest.mark.parametrize(
    ("schedule", "commands", "replicas"),
    [
        (Schedule([], nodes=2), {}, 2),
        (Schedule([], nodes=3), {"n3": LeaveCommand()}, 2),
        (Schedule([], nodes=3), {"n3": DrainCommand(on=True)}, 2),
        (Schedule(REMOVAL, nodes=3), {"n1": ForgetCommand(("n3",))}, 2),
        (Schedule([*REMOVAL, ("start", "n3")], nodes=3), {}, 3),
        (Schedule([*REMOVAL, ("add",)], nodes=3), {}, 3),
    ],
    ids=["two nodes", "leave", "drain", "forget", "return", "replacement"],
)
def test_ring_without_a_missing_owner_is_complete(
    schedule: Schedule, commands: dict, replicas: int
) -> None:
    observer = LateObserver(schedule)
    observer.simulation.client("n1").put("cart", "milk")  # A new node waits for a peer with data.
    for name, command in commands.items():
        observer.world.ask(name, command, lambda _response: None)
    observer.play([15])
    assert observer.world.hosts["n1"].node.placement.ring.replicas == replicas
    for view in (observer.dashboard(), observer.status()):
        health = assess(view, observer.now).health
        assert (health.wanted, set(health.partitions)) == (replicas, {Health.FULL})
        codes = {each.code for each in assess_health(view, observer.now).findings}
        assert "replicas-reduced" not in codes
