"""Tests that a view omits a forgotten node only if the cluster has accepted the `forget`."""

from __future__ import annotations

import pytest

from cluster.observe.fold.fold import fold
from cluster.observe.health.advice import operator_advice
from cluster.observe.health.findings import assess_health
from cluster.observe.state.nodes.agreement import split_sides
from cluster.observe.state.nodes.forgotten import find_forget_conflict
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import ForgetCommand
from tests.system.truth.runs.late_observer import LateObserver, Schedule
from tui.explain.forecast import RECONNECTED, upcoming_events
from tui.scene import Scene
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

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


def test_advice_blames_the_forget_and_not_the_network() -> None:
    observer = forget_during_split(MINORITY, MAJORITY)
    observer.play([("heal",), 20])
    advice = operator_advice(observer.status(), observer.now)[0]
    assert advice.startswith("n1 and n2 have forgotten n3, n4 and n5")
    assert "firewall" not in advice
    frame = paint_screen("overview", Scene(observer.dashboard(3), observer.now), 120, 36)
    assert "exchange their writes" not in "\n".join(frame.lines())


def test_minority_that_the_majority_forgot_leaves_the_view() -> None:
    observer = forget_during_split(MAJORITY, MINORITY)
    assert tuple(observer.status().nodes) == MAJORITY


def restarts(*names: str) -> list:
    return [*((step, name) for name in names for step in ("kill", "start")), 10]


@pytest.mark.parametrize(
    ("side", "forgotten", "restarted"),
    [
        (MINORITY, MAJORITY, ("n4", "n5")),
        (MINORITY, MAJORITY, MAJORITY),
        (MINORITY, ("n5",), MAJORITY),
        (MAJORITY, MINORITY, MINORITY),
    ],
)
def test_view_knows_whether_restarted_nodes_will_overrule_a_forget(
    side: tuple[str, ...], forgotten: tuple[str, ...], restarted: tuple[str, ...]
) -> None:
    observer = forget_during_split(side, forgotten)
    observer.play(restarts(*restarted))
    conflict = find_forget_conflict(observer.status(), observer.now)
    assert (conflict.forgetters, conflict.rejected) == (side, forgotten)
    forecasts = upcoming_events(Scene(observer.dashboard(1), observer.now))
    assert RECONNECTED not in [each.when for each in forecasts]
    observer.play([("heal",), 20])
    has_survived = all(observer.world.hosts[name].running for name in forgotten)
    assert bool(conflict.overruling) == has_survived


@pytest.mark.parametrize(
    ("forgotten", "steps"),
    [(MAJORITY, restarts(*MAJORITY)), (("n5",), [("heal",), 25])],
    ids=["restarted-majority", "one-member"],
)
def test_no_advice_blames_a_firewall_for_a_forget(forgotten: tuple[str, ...], steps: list) -> None:
    observer = forget_during_split(MINORITY, forgotten)
    observer.play(steps)
    view = observer.status()
    advice = " ".join(operator_advice(view, observer.now))
    assert "n1 and n2 have forgotten" in advice
    assert "firewall" not in advice
    codes = [each.code for each in assess_health(view, observer.now).findings]
    assert "news-spreading" not in codes


def test_last_node_is_told_how_to_recover_the_nodes_that_it_forgot() -> None:
    observer = LateObserver(Schedule([("kill", "n2"), ("kill", "n3"), 12], nodes=3))
    observer.world.ask("n1", ForgetCommand(("n2", "n3")), lambda _response: None)
    observer.play([5])
    _, advice = operator_advice(observer.status(), observer.now)
    assert "Recover a forgotten majority" in advice


def test_forgotten_name_with_an_empty_directory_is_no_conflict() -> None:
    observer = forget_during_split(MAJORITY, MINORITY)
    observer.play([("kill", "n1"), ("kill", "n2")])
    observer.world.wipe_disk("n1")
    observer.play([("start", "n1"), 5])
    view = observer.status()
    assert "n1" in view.nodes
    assert find_forget_conflict(view, observer.now) is None


@pytest.mark.parametrize("unread", [(), ("n4", "n5")])
def test_nodes_that_joined_the_forgetter_are_on_its_side(unread: tuple[str, ...]) -> None:
    observer = LateObserver(Schedule([("split", "n1"), 12], nodes=3))
    observer.world.ask("n1", ForgetCommand(("n2", "n3")), lambda _response: None)
    observer.play([2, ("heal",), 10])
    for name in ("n4", "n5"):
        observer.world.start(name, ("n1",))
    observer.play([10])
    view = fold(ClusterView(), [each for each in observer._snapshots() if each.node not in unread])
    conflict = find_forget_conflict(view, observer.now)
    assert (conflict.forgetters, conflict.rejected) == (("n1", "n4", "n5"), ("n2", "n3"))
    assert not conflict.overruling
