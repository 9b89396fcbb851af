"""Replays a recording to find its node failures, and the period of each alarm.

A view keeps only the current findings and the latest incidents. Many outages, such as a full disk,
also involve no failed node. The health checks therefore run on the whole recording, step by step.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.incidents.model import Incident, IncidentStage
from cluster.observe.health.findings import assess_health
from cluster.observe.health.order import rank_of
from cluster.observe.recording.cluster_restart import ClusterRestart
from cluster.observe.recording.failed_requests import FailureRun
from cluster.observe.recording.timeline import FactTimeline
from cluster.observe.recording.unstable_periods import PeriodCollector, UnstablePeriod
from cluster.observe.state.data.client_writes import AUDIT_SUBCODES
from cluster.observe.state.observed import time_to_display
from cluster.observe.state.system import detected_before_first_poll, engine_info, has_suspect_state
from cluster.observe.view.model import ClusterView, EventLine
from cluster.values.members import NodeId
from cluster.values.observer.findings import ROUTE_FAILED, Finding
from cluster.values.observer.observed import NodeRecovery

STEP_US: Final = 250_000
"""Microseconds between two assessments."""
CONNECTING_US: Final = 1_000_000
"""Microseconds at the start of a recording in which the recorder is still finding the nodes."""
IDLE_US: Final = 30_000_000
"""Microseconds without a fact after which the findings no longer change."""
BRIEF_US: Final = 3_000_000
"""Microseconds for which differing or changing member states are a normal part of gossip."""
_EVENT_KINDS: Final = (
    "fault.", "suspect", "dead", "removed", "left", "forgotten", "alive", "rejoined", "follows",
    "slots", "proc.state", "stopped",
)  # fmt: skip
"""Prefixes of the kinds of event that belong in a timeline. None of them names a key or a value."""
_SYMPTOMS: Final = ("member-away", "views-differ", "no-master", "queries-refused")
"""The codes of the alarms that lost contact causes. None of them is about lost data."""


class Impact(Struct, kw_only=True):
    """The period of one alarm. Times are microseconds since the Unix epoch."""

    code: str
    impact: str
    cause: str
    """The latest explanation, which is based on the most evidence."""
    nodes: tuple[NodeId, ...]
    began: int
    ended: int = 0
    """0 if the alarm was still active at the end of the recording."""
    began_earlier: bool = False
    """Whether the alarm was already active at the start of the recording."""
    audit_since: int | None = None
    """The time of the previous audit, if the alarm comes from an audit that followed a fault. Such
    an audit can end long after its fault.
    """
    subcode: str = ""

    @property
    def rank(self) -> int:
        """The position of the alarm in the table of health checks, which starts with the worst."""
        return rank_of(self.code, self.subcode)


class RecordedHistory(Struct):
    """Everything that went wrong during a recording."""

    view: ClusterView
    """The last view."""
    end_us: int
    incidents: list[Incident] = []
    impacts: list[Impact] = []
    problems: list[Impact] = []
    """The impacts that text lists, without those that an adapter or an unstable period explains."""
    leading: Impact | None = None
    """The problem with which `status` leads at the end of the recording."""
    recoveries: dict[tuple[NodeId, int], NodeRecovery] = {}
    events: dict[EventLine, None] = {}
    undated: set[tuple[NodeId, int]] = set()
    """The subject and the start of each incident whose node was down from the first poll."""
    has_alarms: bool = True
    """Whether the source shows alarms. If it doesn't, the impact is unknown."""
    unstable_periods: list[UnstablePeriod] = []
    failure_runs: list[FailureRun] = []
    cluster_restart: ClusterRestart | None = None
    """The restart of all nodes that erased their history. A recording keeps its history."""

    def period_index(self, incident: Incident) -> int | None:
        """Return the index of the unstable period that is listed in place of an incident."""
        periods = enumerate(self.unstable_periods)
        return next((index for index, each in periods if each.explains(incident)), None)


class _AlarmKey(NamedTuple):
    code: str
    subcode: str
    nodes: tuple[NodeId, ...]
    audited_fault: str


def read_history(
    timeline: FactTimeline, on_progress: Callable[[int], None] = lambda _time_us: None
) -> RecordedHistory:
    history = RecordedHistory(ClusterView(), timeline.end_us)
    active: dict[_AlarmKey, Impact] = {}
    listed: set[int] = set()
    previous_audit_at = 0
    collector, position = PeriodCollector(), timeline.first
    for step, now in enumerate(_assessment_times(timeline)):
        view = timeline.view_at(now)
        if view.clients.audited_at != history.view.clients.audited_at:
            previous_audit_at = history.view.clients.audited_at
        health = assess_health(view, time_to_display(view, now))
        alarms = _alarms_by_identity(view, health.alarms)
        subcodes = {alarm.subcode for alarm in alarms.values()}
        for key in active.keys() - alarms.keys():
            # A loss doesn't end when a later fault adds to it.
            if not (key.audited_fault and key.subcode in subcodes):
                active.pop(key).ended = now
        for key, alarm in alarms.items():
            if key not in active:
                active[key] = Impact(
                    code=alarm.code,
                    impact=alarm.impact,
                    cause="",
                    nodes=alarm.nodes,
                    began=now,
                    began_earlier=step == 0,
                    audit_since=previous_audit_at if key.audited_fault else None,
                    subcode=alarm.subcode,
                )
                history.impacts.append(active[key])
            if alarm in health.problems:
                listed.add(id(active[key]))
            # The messages of a login program can contain one-time codes.
            if alarm.cause and alarm.subcode != ROUTE_FAILED:
                active[key].cause = alarm.cause
                if key.audited_fault:
                    active[key].cause += f" (found after: {key.audited_fault})"
        history.leading = next((active[key] for key in alarms), None)
        _add_view(history, view)
        previous, position = position, timeline.seq_at_time(now)
        collector.add(timeline.facts_between(previous, position), view.casebook.lives, now)
        on_progress(now)
    periods = collector.periods(history.view, history.end_us, history.incidents)
    # The first snapshots also show the periods that ended before the recording.
    history.unstable_periods = [p for p in periods if p.instability.last_at >= timeline.begin_us]
    listed_periods = [each.instability for each in history.unstable_periods]
    history.failure_runs = collector.failures.runs(history.end_us, listed_periods)
    problems = (impact for impact in history.impacts if id(impact) in listed)
    history.problems = [impact for impact in problems if not _is_symptom(history, impact)]
    return history


def _is_symptom(history: RecordedHistory, impact: Impact) -> bool:
    """Return whether an alarm came and went within an unstable period, and no other incident did."""
    if not impact.ended or impact.code not in _SYMPTOMS:
        return False
    spans = (each.instability for each in history.unstable_periods)
    if not any(p.was_active_at(impact.began) and p.was_active_at(impact.ended) for p in spans):
        return False
    for incident in history.incidents:
        is_concurrent = incident.began <= impact.ended and not 0 < incident.ended < impact.began
        if is_concurrent and history.period_index(incident) is None:
            return False
    return True


def _assessment_times(timeline: FactTimeline) -> Iterator[int]:
    first = min(max(timeline.first_drawable_seq(), timeline.first + 1), timeline.count)
    changed_at = max(timeline.fact_and_time_us(first)[1], timeline.begin_us)
    now, position = changed_at + CONNECTING_US, first
    while now < timeline.end_us:
        yield now
        now += STEP_US
        if (reached := timeline.seq_at_time(now)) > position:
            position, changed_at = reached, now
        elif now - changed_at > IDLE_US:
            if position >= timeline.count:
                break
            now = max(now, timeline.fact_and_time_us(position + 1)[1])
    yield timeline.end_us


def _alarms_by_identity(view: ClusterView, findings: Sequence[Finding]) -> dict[_AlarmKey, Finding]:
    alarms: dict[_AlarmKey, Finding] = {}
    audit = view.clients.audit
    for alarm in findings:
        fault = audit.after if audit and alarm.subcode in AUDIT_SUBCODES else ""
        alarms[_AlarmKey(alarm.code, alarm.subcode, alarm.nodes, fault)] = alarm
    return alarms


def timeline_events(view: ClusterView) -> dict[EventLine, None]:
    return dict.fromkeys(event for event in view.events if event.kind.startswith(_EVENT_KINDS))


def dropped_incidents(before: Sequence[Incident], after: Sequence[Incident]) -> list[Incident]:
    """Return the finished incidents that a full log has dropped to make room for newer ones."""
    oldest = min((each.began for each in after if each.ended), default=0)
    current = {(each.subject, each.began) for each in after}
    ended = (each for each in before if each.ended and each.began <= oldest)
    return [each for each in ended if (each.subject, each.began) not in current]


def _add_view(history: RecordedHistory, view: ClusterView) -> None:
    if view.incidents is not history.view.incidents:
        history.incidents = [*dropped_incidents(history.incidents, view.incidents), *view.incidents]
        undated = (each for each in view.incidents if detected_before_first_poll(view, each))
        history.undated.update((each.subject, each.began) for each in undated)
    for recovery in view.observed.recoveries:
        history.recoveries[recovery.subject, recovery.began] = recovery
    if view.events is not history.view.events:
        history.events |= timeline_events(view)
    history.view = view


def joined_periods(impacts: Sequence[Impact]) -> list[Impact]:
    """Join the alarms that overlap or touch, and return the resulting periods in order."""
    periods: list[Impact] = []
    for impact in sorted(impacts, key=lambda each: each.began):
        if not periods or 0 < periods[-1].ended < impact.began:
            periods.append(replace(impact))
        elif periods[-1].ended:
            periods[-1].ended = impact.ended and max(impact.ended, periods[-1].ended)
    return periods


def notable_impacts(impacts: Sequence[Impact]) -> list[Impact]:
    """Omit the brief alarms that only show the news of a failure spreading: a disagreement, and a
    state that a node passes through. `impacts` is sorted by start.
    """
    # One period can have many alarms, as nodes change sides.
    disagreements = joined_periods([each for each in impacts if each.code == "views-differ"])
    brief = [each for each in disagreements if _is_brief(each)]
    absences = {(n, i.began) for i in impacts if i.code == "member-away" for n in i.nodes}

    def is_transient(impact: Impact) -> bool:
        if impact.code == "views-differ":
            return any(each.began <= impact.began < each.ended for each in brief)
        if impact.code == "member-away" and impact.nodes and not impact.cause:
            return _is_brief(impact) and all((n, impact.ended) in absences for n in impact.nodes)
        return False

    return [impact for impact in impacts if not is_transient(impact)]


def _is_brief(impact: Impact) -> bool:
    return not impact.began_earlier and 0 < impact.ended < impact.began + BRIEF_US


def merged_impacts(impacts: Sequence[Impact]) -> list[Impact]:
    """Join consecutive alarms that would be printed alike, because only their diagnosis changed."""
    merged: list[Impact] = []
    latest: dict[str, Impact] = {}
    for impact in impacts:
        previous = latest.get(impact.impact)
        if previous is not None and previous.ended == impact.began:
            previous.ended = impact.ended
        else:
            latest[impact.impact] = replace(impact)
            merged.append(latest[impact.impact])
    return merged


def observed_stages(history: RecordedHistory, incident: Incident) -> list[IncidentStage]:
    """Return the stages that have begun, without those that the system doesn't have."""
    hidden: set[str] = set()
    if engine_info(history.view) is not None:
        hidden |= {"hints", "rebuilt", "returned", "trees clean"}
    if not has_suspect_state(history.view):
        hidden.add("suspected")
    if incident.kept_responding:
        hidden.add("silent")
    if (incident.subject, incident.began) in history.undated:
        hidden |= {"silent", "suspected", "dead"}
    stages = (each for each in incident.stages if each.name not in hidden)
    return sorted(
        (each for each in stages if each.began and not each.skipped), key=lambda s: s.began
    )
