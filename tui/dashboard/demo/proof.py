"""The measurements of an experiment: the proof of each result, its failed requests, and the live
figures. Each function returns several wordings, longest first.
"""

from __future__ import annotations

from typing import Final

from cluster.config import SECOND
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.state.rates import complete_slots, format_rate, saved_and_failed_writes
from cluster.observe.wording.incident_summary import outage_and_recovery_us, recovery_duration
from cluster.util.grammar import capitalized, counted
from cluster.util.quantities import duration
from tui.dashboard.demo.progress import Run
from tui.dashboard.demo.situation import needed_repairs
from tui.explain.stages import recent_incident
from tui.panels.stages.outcome import audit_after
from tui.scene import Scene

_AUDIT_PASSED: Final = "A spot check found no lost write."


def measured_proof(scene: Scene, run: Run) -> tuple[str, ...]:
    """Return the times and the audit that the verdict adds. Each belongs to the step that caused it."""
    if (join := run.situation(scene.view, scene.now).join_since(run.began)) is not None:
        return (f"The join took {duration(join.ended - join.id.began)}.",)
    incident = recent_incident(scene)
    if incident is None or incident.began < run.began:
        return ()
    if not incident.ended:
        return _detection_texts(incident) if incident.began >= run.step_began else ()
    if incident.ended < run.step_began:  # The usual verdict would repeat an earlier step's times.
        return ("The cluster has recovered.",) if incident.returned else ()
    times = _recovery_texts(incident, run)
    audit = audit_after(scene, incident)
    if audit is None:
        return times
    # The size of the audit's sample hardly changes, so it would look like a frozen figure.
    result = _AUDIT_PASSED if audit.mark == "yes" else f"{capitalized(audit.brief)}."
    return *(f"{time} {result}" for time in times), *times, result


def _detection_texts(incident: IncidentAccount) -> tuple[str, ...]:
    dead_at = incident.stage("dead").began
    if incident.returned or not (incident.fault and dead_at):
        return ()
    took = duration(dead_at - incident.began)
    return f"Detection took {took}.", f"Detected in {took}."


def _recovery_texts(incident: IncidentAccount, run: Run) -> tuple[str, ...]:
    """Give a time without the user's pauses, and say when it starts."""
    if not incident.returned:
        if not incident.removed_at:
            return ()
        took = duration(incident.ended - incident.removed_at)
        return f"Rebuilding took {took} after the removal.", f"Rebuilding took {took}."
    start = "the heal" if incident.sides else f"{incident.subject}'s return"
    if "trees clean" in incident.held_stages:
        return _times_without_hold(incident, run, start)
    if not outage_and_recovery_us([incident])[1]:
        return ()
    took = recovery_duration(incident)
    return f"Recovered {took} after {start}.", f"Recovered in {took}."


def _times_without_hold(incident: IncidentAccount, run: Run, start: str) -> tuple[str, ...]:
    """Measure the part of a recovery that the step shows, before or after the hold of anti-entropy."""
    back_at, delivered_at = incident.stage("back").began, incident.stage("returned").ended
    if back_at >= run.step_began:
        took = duration(delivered_at - back_at)
        texts = f"The hints were delivered {took} after {start}.", f"Hints took {took}."
        return texts if delivered_at >= back_at else ()
    if incident.ended < run.moved_at:
        return ()
    return (f"Repairs took {duration(incident.ended - run.moved_at)}.",)


def failure_texts(scene: Scene, run: Run) -> tuple[str, ...]:
    """Count the requests that have failed since the experiment began. Once the fault has ended, only
    a step with a failure of its own has the count.
    """
    count, has_fault = run.failures.count, bool(needed_repairs(scene.view))
    if not count or not (has_fault or run.failures.latest_at >= run.step_began):
        return ()
    requests = counted(count, "request")
    if run.has_failed_request:
        return f"{requests} failed in this experiment.", f"{requests} failed."
    if run.move_of_step.operation == "heal":
        return (
            f"{requests} by other clients failed in the split.",
            f"{requests} failed in the split.",
        )
    if not run.failures.has_only_reads:
        return f"{requests} by other clients failed.", f"{counted(count, 'other request')} failed."
    reads = counted(count, "read")
    if not run.failures.lacks_only_quorums:
        return f"{reads} by other clients failed.", f"{reads} failed."
    reason = "failed: too few replicas"
    # The count appears while the reader waits. The last wording fits beside the step in 80 columns.
    return (
        f"{reads} by other clients {reason} in reach.",
        f"{reads} {reason}.",
        f"{reads} failed: no quorum.",
    )


def live_figures(scene: Scene, since: int) -> tuple[str, ...]:
    """Return the rate of the clients' writes, and the age of the first fault after `since`."""
    (saved,), _ = saved_and_failed_writes(scene.view, complete_slots(scene.now))
    rate = "" if saved is None else f"{format_rate(saved)} writes/s"
    faults = (each.began for each in scene.view.incidents if each.fault and each.began >= since)
    fault_at = next(faults, None)
    if fault_at is None:
        return (rate,)
    seconds = (scene.now - fault_at) // SECOND
    age = f"{seconds} s" if seconds < 120 else f"{seconds // 60} min"
    return f"{rate}   {age} since the fault", f"{rate}  fault {age} ago", rate
