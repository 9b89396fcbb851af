"""Tests of a dashboard that has lost its connection to every node."""

from __future__ import annotations

from functools import cache

import pytest
from msgspec.structs import replace

from cluster.config import SECOND, ArchitectureName
from cluster.facts.envelope import Fact
from cluster.facts.observer import HttpConnectionLost, ServiceObserved
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.state.observed import ROUTE_FAILED
from cluster.observe.view.model import OBSERVER
from cluster.util.quantities import duration
from cluster.values.observer.findings import Finding
from tests.system.truth.runs.late_observer import LateObserver, Schedule
from tui.draw.frame import Frame, style_by_id
from tui.draw.themes import DARK
from tui.explain.checks import check_guarantees
from tui.panels.ring.summary import summarise_cluster
from tui.scene import Scene
from tui.tabs.registry import PAINTERS, paint_screen


@cache
def connected(architecture: ArchitectureName) -> Scene:
    observer = LateObserver(Schedule([], nodes=3, architecture=architecture))
    observer.simulation.client().put("cart", b"tea")
    return Scene(view=observer.dashboard(1), now=observer.now)


def disconnected(architecture: ArchitectureName, cause: str) -> Scene:
    scene = connected(architecture)
    if cause == "silence":
        return replace(scene, now=scene.now + 20 * SECOND)
    events = [HttpConnectionLost(name) for name in scene.view.nodes]
    if cause == "route":
        events = [
            ServiceObserved((Finding("nobody-reports", "No route", subcode=ROUTE_FAILED),), 0)
        ]
    facts = [
        Fact(OBSERVER, 1, number, scene.now, scene.now, event, (), "inferred")
        for number, event in enumerate(events, start=1)
    ]
    return replace(scene, view=fold(scene.view, facts))


def green_roles(frame: Frame) -> set[str]:
    used = {role for ink in set().union(*frame.inks) for role in style_by_id(ink)[:2]}
    colours = {role: bytes.fromhex(DARK.roles[role][0][1:]) for role in used & DARK.roles.keys()}
    return {role for role, (red, green, blue) in colours.items() if green > max(red, blue)}


@pytest.mark.slow
@pytest.mark.parametrize("cause", ["silence", "closed", "route"])
@pytest.mark.parametrize("architecture", ["masterless", "majority"])
def test_no_screen_is_green_or_confirms_health(architecture, cause):
    assert green_roles(paint_screen("overview", connected(architecture), 120, 36))
    scene = disconnected(architecture, cause)
    for screen in PAINTERS:
        for size in ((120, 36), (80, 24), (40, 12)):
            assert not green_roles(paint_screen(screen, scene, *size)), (screen, size)
    assert summarise_cluster(scene).status_role == "muted"
    assert all(claim.mark != "yes" for claim in check_guarantees(scene))


@pytest.mark.slow
@pytest.mark.parametrize("screen", ["overview", "recovery"])
def test_running_stage_lasts_only_until_the_last_report(screen):
    observer = LateObserver(Schedule([("pause", "n3"), 0.7]))
    view = observer.dashboard()
    (running,) = [each for each in view.incidents[-1].stages if each.open]
    known = duration(max(node.reported_at for node in view.nodes.values()) - running.began)
    for silent_s in (20, 40):
        lines = paint_screen(screen, Scene(view, observer.now + silent_s * SECOND), 120, 36).lines()
        assert any(f" {known} " in line for line in lines), "\n".join(lines)


@pytest.mark.parametrize("cause", ["silence", "closed"])
@pytest.mark.parametrize("size", [(120, 36), (80, 24)])
def test_overview_shows_a_step(cause, size):
    scene = disconnected("masterless", cause)
    (alarm,) = assess_health(scene.view, scene.now).alarms
    assert alarm.next_step
    assert alarm.next_step[1:30] in "".join(paint_screen("overview", scene, *size).lines())
