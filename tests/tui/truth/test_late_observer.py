"""An observer that opens late may know less than one that watched, but says nothing false."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

import pytest

from cluster.analysis.incidents.model import Incident
from cluster.config import SECOND
from cluster.inputs import FaultChanged
from cluster.values.members import MemberState
from tests.tui.truth.late_observer import LateObserver, Schedule, draw_schedule
from tui.cli.text.incidents import (
    build_incidents_document,
    history_of_running_nodes,
    incidents_text,
)
from tui.cli.text.status_report import build_status
from tui.scene import Scene
from tui.screens.registry import paint_screen
from tui.sources.history import history_start
from tui.status.health.findings import assess_health
from tui.view.format import duration
from tui.view.model import ClusterView

RETURN_CODES = ("node-returning", "node-back", "node-recovered", "false-alarm")
FAILURE_CODES = ("node-failed", "node-dead", "node-removed", "node-gone-again", "member-away")
SPLIT_MARGIN_US = 2 * SECOND
EXAMPLES = {
    "kill-after-split": Schedule(
        [("kill", "n3"), 3, ("start", "n3"), 4, ("split", "n4"), 4, ("heal",), ("kill", "n3"), 4]
    ),
    "kill-long-after-split": Schedule([("split", "n4"), 4, ("heal",), 4, ("kill", "n3"), 3]),
    "kill-in-split": Schedule([("split", "n4", "n5"), 4, ("kill", "n3"), 4]),
    "pause-in-split": Schedule([("split", "n4", "n5"), 4, ("pause", "n5"), 4, ("heal",), 3]),
    "kills-before-the-history": draw_schedule(138),
    "resume-after-heal": draw_schedule(254),
}


def incident_errors(
    observer: LateObserver, incidents: Sequence[Incident], history_begins_at: int
) -> Iterator[str]:
    for name in observer.declared_dead():
        own = [incident for incident in incidents if incident.is_failure_of(name)]
        if not own and observer.silent_since(name) > history_begins_at:
            yield f"{name} is down, but has no incident"
        if own and own[-1].stage("back").began:
            yield f"{name} is down, but has returned according to its incident"
    splits = [incident for incident in incidents if incident.sides]
    for split in splits:
        sides = [set(side) for side in split.sides]
        if not any(
            all(s <= t.nodes or not s & t.nodes for s in sides) for t in observer.split_sides
        ):
            yield f"the network was never split into {split.sides}"
    for incident in incidents:
        name, ended = incident.subject, incident.ended or observer.now
        if not incident.is_failure_of(name) or not name or observer.had_stopped(name, ended):
            continue
        # A split that ends before the sides have declared each other dead only shows silent nodes.
        is_in_split = any(s.began <= incident.began <= (s.ended or observer.now) for s in splits)
        is_near_split = any(
            began - SPLIT_MARGIN_US <= incident.began <= (healed or observer.now) + SPLIT_MARGIN_US
            for began, healed, _ in observer.split_sides
        )
        if is_in_split or not is_near_split:
            yield f"{name} has an incident, but hadn't failed"


def verdict_errors(observer: LateObserver, view: ClusterView) -> Iterator[str]:
    report = assess_health(view, observer.now)
    dead = observer.declared_dead()
    if dead and report.state in ("HEALTHY", "RECOVERING"):
        yield f"the badge is {report.state}, although {dead} are down"
    for finding in report.findings:
        if finding.code in RETURN_CODES and dead.intersection(finding.nodes):
            yield f"{finding.impact}, although {dead} are down"
        for name in finding.nodes if finding.code in FAILURE_CODES else ():
            is_trusted = set(observer.states_of(name)) == {MemberState.ALIVE}
            if is_trusted and name not in observer.stopped_at:
                yield f"{finding.impact}, although {name} is up"


def screen_text(view: ClusterView, now: int, screen: str, size=(120, 36)) -> str:
    return "\n".join(paint_screen(screen, Scene(view, now), *size).lines())


def screen_errors(observer: LateObserver, view: ClusterView) -> Iterator[str]:
    for screen in ("home", "recovery", "events") if observer.declared_dead() else ():
        text = screen_text(view, observer.now, screen)
        for claim in ("Nothing has failed", "No events yet", "all up"):
            if claim in text:
                yield f"{screen} says {claim!r}, although {observer.declared_dead()} are down"


def differences_from_status(observer: LateObserver, view: ClusterView) -> Iterator[str]:
    now = observer.now
    status = observer.status()
    late, cold = build_status(view, now), build_status(status, observer.now)
    if late.fine != cold.fine:
        yield f"the verdicts differ: {late.verdict} | {cold.verdict}"
    if late.advice != cold.advice:
        yield f"the steps differ: {late.advice} | {cold.advice}"
    for mine, theirs in zip(late.nodes, cold.nodes, strict=True):
        if mine.name in observer.stopped_at and mine.label != theirs.label:
            yield f"{mine.name} is {mine.label}, but {theirs.label} in status"
        if mine.name in observer.declared_dead() and mine.stuck != (mine.name in observer.paused):
            yield f"{mine.name} is {mine.label}, and {observer.paused} are paused"


def errors_of(schedule: Schedule) -> list[str]:
    observer = LateObserver(schedule)
    view = observer.dashboard(watched_s=schedule.seed % 2)
    errors = list(incident_errors(observer, view.incidents, view.history_begins_at))
    errors += verdict_errors(observer, view)
    errors += screen_errors(observer, view)
    errors += differences_from_status(observer, view)
    history = observer.failure_history()
    listed = history_of_running_nodes(history, observer.now).incidents
    for error in incident_errors(observer, listed, history_start(history.facts)):
        errors.append(f"incidents: {error}")
    return errors


@pytest.mark.slow
@pytest.mark.parametrize("name", EXAMPLES)
def test_a_failure_during_or_after_a_split_has_its_own_incident(name) -> None:
    assert not errors_of(EXAMPLES[name])


def test_a_restart_during_a_split_does_not_refute_the_failure() -> None:
    # The last kill erases the history of n3, so only its peers report its return.
    steps = [("split", "n4", "n5"), 3, ("kill", "n3"), 3, ("start", "n3"), 2, ("kill", "n3"), 3]
    observer = LateObserver(Schedule(steps))
    incidents = history_of_running_nodes(observer.failure_history(), observer.now).incidents
    assert len({each.epoch for each in incidents if each.is_failure_of("n3")}) == 2


def test_reported_cuts_do_not_explain_a_node_that_has_stopped() -> None:
    observer = LateObserver(Schedule([("split", "n1", "n2")]))
    sides = ("n1", "n2"), ("n3", "n4", "n5")
    for side, others in (sides, sides[::-1]):
        for name in side:  # A real node reports the cuts that `fault split` gives it.
            cut = FaultChanged("cut", others, "", healed=False, active_faults=())
            observer.world._deliver_input(observer.world.host(name), cut)
    observer.play([3, ("kill", "n4"), 4])
    incidents = observer.dashboard().incidents
    assert [each.fault for each in incidents if each.is_failure_of("n4")] == [""]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(60))
def test_a_late_observer_agrees_with_the_simulator_and_with_status(seed) -> None:
    schedule = draw_schedule(seed)
    assert not errors_of(schedule), schedule


@pytest.mark.slow
@pytest.mark.wording
@pytest.mark.parametrize("size", [(120, 36), (80, 24)])
def test_a_failure_that_has_left_the_history_is_called_older(size) -> None:
    observer = LateObserver(Schedule([("kill", "n3"), 20], nodes=4, facts_max=12))
    view = observer.dashboard()
    assert not view.incidents
    assert observer.stopped_at["n3"] < view.history_begins_at < observer.now - SECOND
    age = duration(observer.now - view.history_begins_at)
    for screen in ("home", "recovery", "events"):
        text = screen_text(view, observer.now, screen, size)
        assert re.search(rf"n3 .*history.*{age} ago", text), text
        assert "✓ idle" not in text
    lines = incidents_text(build_incidents_document(observer.failure_history(), observer.now))
    assert re.search("n3 .*history.* ago", " ".join(lines))
