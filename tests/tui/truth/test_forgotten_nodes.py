"""Tests that a view omits a forgotten node only if the cluster has accepted the `forget`."""

from __future__ import annotations

import pytest

from cluster.inputs import ForgetCommand
from tests.tui.truth.late_observer import LateObserver, Schedule
from tui.scene import Scene
from tui.screens.registry import paint_screen
from tui.status.details.advice import operator_advice
from tui.status.health.findings import assess_health
from tui.status.state.agreement import split_sides

MINORITY, MAJORITY = ("n1", "n2"), ("n3", "n4", "n5")


def forget_during_split(side: tuple[str, ...], forgotten: tuple[str, ...]) -> LateObserver:
    observer = LateObserver(Schedule([("split", *side), 12]))
    observer.world.ask(side[0], ForgetCommand(forgotten), lambda _response: None)
    observer.play([5])
    return observer


@pytest.mark.parametrize("restart", [[], [("kill", "n5"), ("start", "n5"), 10]])
def test_majority_that_a_minority_forgot_stays_in_the_view(restart: list) -> None:
    observer = forget_during_split(MINORITY, MAJORITY)
    observer.play([*restart, ("heal",), 20])
    running = {name for name, host in observer.world.hosts.items() if host.running}
    assert running == {*MINORITY, *MAJORITY}
    for view in (observer.dashboard(3), observer.status()):
        assert set(view.nodes) == running
        assert split_sides(view, observer.now) == (MAJORITY, MINORITY)
        assert any(each.alarm for each in assess_health(view, observer.now).findings)


@pytest.mark.wording
def test_advice_blames_the_forget_and_not_the_network() -> None:
    observer = forget_during_split(MINORITY, MAJORITY)
    observer.play([("heal",), 20])
    advice = operator_advice(observer.status(), observer.now)[0]
    assert advice.startswith("n1 and n2 have forgotten n3, n4 and n5")
    assert "firewall" not in advice
    frame = paint_screen("home", Scene(observer.dashboard(3), observer.now), 120, 36)
    assert "exchange their writes" not in "\n".join(frame.lines())


def test_minority_that_the_majority_forgot_leaves_the_view() -> None:
    observer = forget_during_split(MAJORITY, MINORITY)
    assert tuple(observer.status().nodes) == MAJORITY
