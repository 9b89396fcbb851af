"""Compares an observer that opens late, and reads every node, with the simulator and with `status`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from cluster.analysis.incidents.model import Incident
from cluster.config import SECOND
from cluster.observe.health.findings import assess_health
from cluster.observe.sources.history import history_start
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState
from masterless.cli.text.incidents import history_of_running_nodes
from masterless.cli.text.status_report import build_status
from tests.system.truth.runs.late_observer import LateObserver
from tui.scene import Scene
from tui.tabs.registry import paint_screen

RETURN_CODES = ("node-returning", "node-back", "node-recovered", "false-alarm")
FAILURE_CODES = ("node-failed", "node-dead", "node-removed", "node-gone-again", "member-away")
SPLIT_MARGIN_US = 2 * SECOND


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
    # An incident begins at the last contact, which can be a round of probes before the split.
    round_us = len(observer.world.hosts) * observer.world.config.membership.probe_period_us
    lead_us = max(SPLIT_MARGIN_US, round_us)
    for incident in incidents:
        name, ended = incident.subject, incident.ended or observer.now
        if not incident.is_failure_of(name) or not name or observer.had_stopped(name, ended):
            continue
        # A split that ends before the sides have declared each other dead only shows silent nodes.
        is_in_split = any(s.began <= incident.began <= (s.ended or observer.now) for s in splits)
        is_near_split = any(
            began - lead_us <= incident.began <= (healed or observer.now) + SPLIT_MARGIN_US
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
    for screen in ("overview", "recovery", "events") if observer.declared_dead() else ():
        text = screen_text(view, observer.now, screen)
        for claim in ("Nothing has failed", "No events yet", "all up"):
            if claim in text:
                yield f"{screen} says {claim!r}, although {observer.declared_dead()} are down"


def differences_from_status(observer: LateObserver, view: ClusterView) -> Iterator[str]:
    now = observer.now
    status = observer.status()
    late, cold = build_status(view, now), build_status(status, observer.now)
    if bool(late.reasons) != bool(cold.reasons):
        yield f"the verdicts differ: {late.verdict} | {cold.verdict}"
    if late.advice != cold.advice:
        yield f"the steps differ: {late.advice} | {cold.advice}"
    for mine, theirs in zip(late.nodes, cold.nodes, strict=True):
        if mine.name in observer.stopped_at and mine.label != theirs.label:
            yield f"{mine.name} is {mine.label}, but {theirs.label} in status"
        if mine.name in observer.declared_dead() and mine.stuck != (mine.name in observer.paused):
            yield f"{mine.name} is {mine.label}, and {observer.paused} are paused"


def late_observer_errors(observer: LateObserver, watched_s: float) -> list[str]:
    view = observer.dashboard(watched_s)
    errors = list(incident_errors(observer, view.incidents, view.history_begins_at))
    errors += verdict_errors(observer, view)
    errors += screen_errors(observer, view)
    errors += differences_from_status(observer, view)
    history = observer.failure_history()
    listed = history_of_running_nodes(history, observer.now).incidents
    for error in incident_errors(observer, listed, history_start(history.facts)):
        errors.append(f"incidents: {error}")
    return errors
