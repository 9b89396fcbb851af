"""Compares what the screens say about reads, writes and lost data with the disks and with real
requests. Each check yields a message for every false statement in one frame.
"""

from __future__ import annotations

import re
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.model import Incident
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.health.findings import cluster_state
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.state.assessment import assess
from cluster.observe.wording.incident_summary import missing_data_text
from cluster.values.members import NodeId
from tests.system.truth.judges.checks import Faults, hint_counts, node_states, replica_counts
from tests.system.truth.judges.skip_checks import unneeded_stages
from tests.system.truth.judges.value_checks import drawn_values
from tests.system.truth.judges.verdict_checks import (
    can_time_out,
    cause,
    effect,
    mistaken_cause,
    rejecting_sides,
    totals,
)
from tests.system.truth.runs.scenario_run import Observation, ScenarioRun
from tests.system.truth.runs.scenarios import Scenario
from tui.explain.checks import NO_WRITE_LOST, check_guarantees
from tui.explain.forecast import RECONNECTED, upcoming_events
from tui.explain.stages import displayed_incident, stage_state
from tui.panels.ring.summary import summarise_cluster

_ABOUT_DATA: Final = re.compile(r"[Qq]uorum|data|readable")
_WARNS_OF_FAILURES: Final = re.compile(
    r"time out|[Rr]equests[^.]* fail|rejects? all requests|up to \d"
)
_WARNS_OF_MISSING_DATA: Final = re.compile(r"may be missing|at least \d|partitions lost")


def _node_names(text: str) -> set[str]:
    return set(re.findall(r"\bn\d+\b", text))


def _ticked_checks(seen: Observation) -> list[str]:
    return [claim.text for claim in check_guarantees(seen.scene) if claim.mark == "yes"]


def missing_data(run: ScenarioRun, seen: Observation) -> Faults:
    if not seen.missing:
        return
    fact = f"no running node has partitions {sorted(seen.missing)}"
    for text in _ticked_checks(seen):
        if text == NO_WRITE_LOST or _ABOUT_DATA.search(text):
            yield f"{text!r} is ticked, but {fact}"
    if cluster_state(seen.scene.view, seen.scene.now) == "HEALTHY":
        yield f"the badge is HEALTHY, but {fact}"
    summary = summarise_cluster(seen.scene)
    if summary.status_role == "good":
        yield f"the picture's status is green, but {fact}"
    if summary.arcs and any(summary.arcs[p].role != "bad" for p in seen.missing):
        yield f"the ring isn't red, but {fact}"
    if run.scenario.architecture == "primary" and "replicas rebuilt" in seen.recovery_tab:
        yield f"replicas are called rebuilt, but {fact}"


def ticked_stages(run: ScenarioRun, seen: Observation) -> Faults:
    """Check the stages that have ended since the previous frame."""
    previous, incident = run.observations[-2], displayed_incident(seen.scene)
    if incident is None:
        return
    missing = seen.missing & previous.missing
    earlier = [each for each in run.observations if each.scene.now <= incident.began][-1]
    own = {p for p in missing if not earlier.holders[p].isdisjoint(incident.subjects)}
    for stage in incident_stages(seen.scene.view, seen.scene.now, incident):
        if stage.ended <= previous.scene.now or stage_state(stage) != "finished":
            continue
        if stage.name == "back" and incident.is_network_wide:
            if any(fault.kind == incident.fault for fault in run.active_faults()):
                yield f"Rejoin is ticked, but the {incident.fault} continues"
        elif stage.name == "back" and seen.running.isdisjoint(incident.subjects):
            yield f"Rejoin is ticked, but {incident.subjects} don't run"
        if (stage.name == "rebuilt" and own) or (stage.name == "one view" and missing):
            yield f"{stage.name!r} is ticked, but no running node has {sorted(missing)}"
    has_just_ended = incident.ended > previous.scene.now
    if has_just_ended and own and not incident.sides and incident.unrestored == ():
        yield f"the outcome of {incident.subject} omits its missing partitions {sorted(own)}"


def false_losses(run: ScenarioRun, seen: Observation) -> Faults:
    """Check that data isn't called missing while all of it has been on running nodes. It may be
    missing only if a write quorum of its owners was absent.
    """
    if any(each.missing for each in run.observations):
        return
    for incident in seen.scene.view.incidents:
        if not (incident.ended and incident.missing_partitions):
            continue
        if "may be" not in missing_data_text(incident) or not run.has_lost_a_write_quorum():
            yield f"no data was ever missing, but the incident of {incident.subject} says so"


def unreadable_writes(_run: ScenarioRun, seen: Observation) -> Faults:
    claims = check_guarantees(seen.scene)
    if any(claim.text == NO_WRITE_LOST and claim.mark == "no" for claim in claims):
        for text in filter(_ABOUT_DATA.search, _ticked_checks(seen)):
            yield f"{text!r} is ticked, but acknowledged writes are unreadable"


def narrow_verdict(_run: ScenarioRun, seen: Observation) -> Faults:
    view, now = seen.scene.view, seen.scene.now
    if cluster_state(view, now) in ("DATA LOSS", "DATA AT RISK"):
        text = brief_verdict(view, now, 35).text
        if len(text) > 35:
            yield f"the verdict is cut off in a terminal of 40 columns: {text}"


def _identity(incident: Incident) -> tuple[NodeId, int, str, int]:
    """Identify an incident. Packet loss can cause several that begin with the same fault."""
    return incident.subject, incident.began, incident.fault, incident.stage("suspected").began


def finished_incidents(run: ScenarioRun, seen: Observation) -> Faults:
    """Check that only the return of its node, or a late report of discarded writes, changes a finished incident."""
    before = run.observations[-2].scene
    current = {_identity(i): i for i in seen.scene.view.incidents}
    for old in before.view.incidents:
        new = current.get(_identity(old))
        if not old.ended:
            continue
        if new is not None and new.discarded > old.discarded:
            old = replace(old, discarded=new.discarded)
        if new is not None and not old.stage("back").began and old.subject in seen.running:
            for stage in old.stages:
                if stage.ended and stage.name != "one view" and stage != new.stage(stage.name):
                    yield f"the return of {old.subject} has changed the stage {stage.name!r}"
        elif old != new or incident_stages(before.view, before.now, old) != incident_stages(
            seen.scene.view, seen.scene.now, new
        ):
            yield f"the finished incident of {old.subject} has changed"


def explanations(run: ScenarioRun, seen: Observation) -> Faults:
    if (
        "Fallback nodes store" in seen.recovery_tab
        and len(run.world.hosts) <= run.scenario.replicas
    ):
        yield "fallback nodes are said to store writes, but every node is a replica"
    for event in upcoming_events(seen.scene):
        if event.when == RECONNECTED and _node_names(event.what) - seen.running:
            yield f"a reconnection doesn't help a stopped node, but: {event.text}"
    for line in seen.recovery_tab.splitlines():
        if re.search(r"\w…", line):
            yield f"a word is cut off: {' '.join(line.split())}"


def one_value_per_quantity(_run: ScenarioRun, seen: Observation) -> Faults:
    incident, text = displayed_incident(seen.scene), seen.recovery_tab.replace(",", "")
    total = re.search(r"(\d+) hints? held", text)
    held = [int(count) for count in re.findall(r"(?:writes|time out) (\d+) hints?\b", text)]
    is_complete = len(held) == len(assess(seen.scene.view, seen.scene.now).sides)
    if incident and incident.sides and total and is_complete and int(total[1]) != sum(held):
        yield f"the sides hold {held} hints, but the stage says {total[0]}"
    if len(stored := set(re.findall(r"(\d+) (?:hints? )?stored\b", text))) > 1:
        yield f"the stage and its graph count {sorted(stored)} stored hints"
    summary = summarise_cluster(seen.scene)
    for entry in summary.entries:
        title = re.fullmatch(rf"\S (\d+) {entry.short}", summary.status[-1])
        if title and int(title[1]) != entry.partitions:
            yield f"the ring's title says {title[0]}, but its legend says {entry.partitions}"


def discarded_writes(_run: ScenarioRun, seen: Observation) -> Faults:
    counts = re.findall(
        r"acknowledged writes to (\d+) key|(\d+) keys? lost (?:acknowledged )?writes",
        seen.recovery_tab,
    )
    values = {"".join(match) for match in counts}
    if len(values) > 1 and "lost writes in all" not in seen.recovery_tab:
        yield f"one screen counts {sorted(values)} keys with discarded writes"


def reads(run: ScenarioRun, seen: Observation) -> Faults:
    unread = run.partitions.difference(*(each.read for each in run.requests.values()))
    for text in filter(_ABOUT_DATA.search, _ticked_checks(seen)):
        if unread:
            yield f"{text!r} is ticked, but no side can read {sorted(unread)}"


def green_ring(run: ScenarioRun, seen: Observation) -> Faults:
    if summarise_cluster(seen.scene).status_role == "good":
        for requests in run.requests.values():
            if requests.read != run.partitions:
                yield f"the picture's status is green, but reads through {requests.node} fail"


def sides(run: ScenarioRun, seen: Observation) -> Faults:
    """Check the partitions that the Sides and Checks panels call readable and writable.

    A difference needs both a reason in the simulator and a warning on the screen.
    """
    figures = [f"{claim.text}: {claim.figure}" for claim in check_guarantees(seen.scene)]
    screen = " ".join((seen.verdict, *figures))
    for side in assess(seen.scene.view, seen.scene.now).sides:
        requests = run.requests.get(frozenset(side.nodes))
        if requests is None:
            yield f"the side {side.nodes} doesn't exist"
            continue
        may_fail = can_time_out(run, side.nodes) and _WARNS_OF_FAILURES.search(screen)
        read = requests.read - side.readable - run.partly_received(side.nodes)
        if _WARNS_OF_MISSING_DATA.search(screen):
            read = {p for p in read if not run.was_owned_by_absent_node(p, side.nodes)}
        for verb, failed, unexpected in (
            ("read", side.readable - requests.read, read),
            ("write", side.writable - requests.written, requests.written - side.writable),
        ):
            if failed and not may_fail:
                yield f"failed to {verb} {sorted(failed)} through {requests.node}: {screen}"
            if unexpected:
                yield f"unexpectedly able to {verb} {sorted(unexpected)} through {requests.node}: {screen}"


FRAME_CHECKS: Final = (
    missing_data,
    ticked_stages,
    unreadable_writes,
    false_losses,
    narrow_verdict,
    finished_incidents,
    explanations,
    one_value_per_quantity,
    discarded_writes,
    drawn_values,
    cause,
    mistaken_cause,
    totals,
)
REQUEST_CHECKS: Final = (reads, green_ring, sides, effect, rejecting_sides)


def _check_frame(run: ScenarioRun) -> Faults:
    before, seen = run.observations[-2:]
    for check in (node_states, replica_counts, hint_counts, unneeded_stages):
        yield from check(run, seen.scene)
    for check in FRAME_CHECKS:
        yield from check(run, seen)
    if run.requests:
        for check in REQUEST_CHECKS:
            # The requests ran between two frames, so either frame may describe them.
            if any(check(run, before)):
                yield from check(run, seen)


def false_statements_in(scenario: Scenario) -> list[str]:
    """Play a scenario, and return the first false statement of each kind."""
    run = ScenarioRun(scenario)
    found: dict[str, str] = {}
    for _ in run.scenes():
        for text in _check_frame(run):
            found.setdefault(re.sub(r"\d+", "", text)[:30], f"at {run.elapsed_s} s: {text}")
    if not run.cards_checked and scenario.nodes <= 5:
        found["values"] = "no value was drawn"
    verdict = run.end_all_faults()
    if "HEALTHY" not in verdict and not run.can_have_lost_data():
        found["healing"] = f"all faults have ended without a loss, but the verdict says: {verdict}"
    return list(found.values())
