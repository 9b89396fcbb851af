"""Finds everything that went wrong in a sequence of views, from a recording or a running cluster.

A view keeps only the current findings and the latest incidents. Many outages, such as a full disk,
also involve no failed node. The health checks therefore run on the whole history, step by step.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.incidents.model import Incident, IncidentStage
from cluster.facts.envelope import Fact
from cluster.observe.recording.alarm_log import AlarmLog, Impact
from cluster.observe.recording.cluster_restart import ClusterRestart
from cluster.observe.recording.cluster_start import ClusterStart
from cluster.observe.recording.failed_requests import FailureReport, FailureRun
from cluster.observe.recording.node_memories import NodeMemories
from cluster.observe.recording.timeline import FactTimeline
from cluster.observe.recording.unstable_periods import PeriodCollector, UnstablePeriod
from cluster.observe.state.system import detected_before_first_poll, engine_info, has_suspect_state
from cluster.observe.view.model import ClusterView, EventLine
from cluster.observe.view.trouble import TroubleList
from cluster.values.members import NodeId
from cluster.values.observer.observed import NodeRecovery

STEP_US: Final = 250_000
"""Microseconds between two assessments."""
CONNECTING_US: Final = 1_000_000
"""Microseconds at the start of a recording in which the recorder is still finding the nodes."""
IDLE_US: Final = 30_000_000
"""Microseconds without a fact after which the findings no longer change."""
_EVENT_KINDS: Final = (
    "fault.", "suspect", "dead", "removed", "left", "forgotten", "alive", "rejoined", "follows",
    "slots", "proc.state", "stopped",
)  # fmt: skip
"""Prefixes of the kinds of event that belong in a timeline. None of them names a key or a value."""
SYMPTOMS: Final = ("member-away", "views-differ", "no-master", "queries-refused")
"""The codes of the alarms that lost contact causes. None of them is about lost data."""


class RecordedHistory(Struct):
    """Everything that went wrong during a history."""

    view: ClusterView
    """The last view."""
    end_us: int
    incidents: list[Incident] = []
    impacts: list[Impact] = []
    problems: list[Impact] = []
    """The impacts that text lists, without those that an adapter, an unstable period or the
    cluster's start explains.
    """
    leading: Impact | None = None
    """The problem with which `status` leads at the end."""
    recoveries: dict[tuple[NodeId, int], NodeRecovery] = {}
    events: dict[EventLine, None] = {}
    undated: set[tuple[NodeId, int]] = set()
    """The subject and the start of each incident whose node was down from the first poll."""
    coverage: TroubleList = TroubleList()
    """The limits of the history, as a list without rows."""
    unstable_periods: list[UnstablePeriod] = []
    failure_runs: list[FailureRun] = []
    failure_reports: list[FailureReport] = []
    cluster_restart: ClusterRestart | None = None
    """The restart of all nodes that erased their history. A recording keeps its history."""

    def period_index(self, incident: Incident) -> int | None:
        """Return the index of the unstable period that is listed in place of an incident."""
        periods = enumerate(self.unstable_periods)
        return next((index for index, each in periods if each.explains(incident)), None)

    def is_in_crash_loop(self, name: NodeId, at: int) -> bool:
        """Return whether an unstable period has the restarts of a node at this time."""
        spans = (each.instability for each in self.unstable_periods)
        return any(p.kind == "crashes" and name in p.nodes and p.was_active_at(at) for p in spans)

    def repeats_period(self, impact: Impact) -> bool:
        """Return whether an alarm only says what an unstable period says."""
        if impact.code != "crash-loop":
            return False
        return all(self.is_in_crash_loop(name, impact.began) for name in impact.nodes)


class HistoryLog:
    """Collects a history step by step. The caller decides which steps get a health check."""

    def __init__(self, begin_us: int = 0) -> None:
        self.alarms = AlarmLog()
        self._begin_us = begin_us
        self._history = RecordedHistory(ClusterView(), begin_us)
        self._periods = PeriodCollector()
        self._memories = NodeMemories(begin_us)
        self._start = ClusterStart()

    def add(self, facts: Sequence[Fact], view: ClusterView, now: int) -> None:
        """Take the next facts, and the view after them."""
        _add_view(self._history, view)
        self._periods.add(facts, view.incident_log.cluster, now)
        self._memories.add(facts, view, now)

    def check(self, view: ClusterView, now: int) -> None:
        """Run the health checks on a view that has been added."""
        self.alarms.check(view, now)
        self._start.add(view, now, has_alarm=self.alarms.leading is not None)

    def history(self, end_us: int) -> RecordedHistory:
        """Return the history so far."""
        history, failures = replace(self._history, end_us=end_us), self._periods.failures
        history.impacts, history.leading = self.alarms.impacts, self.alarms.leading
        periods = self._periods.periods(history.view, end_us, history.incidents)
        # The first snapshots also show the periods that ended before a recording.
        history.unstable_periods = [p for p in periods if p.instability.last_at >= self._begin_us]
        listed_periods = [each.instability for each in history.unstable_periods]
        history.failure_runs = failures.runs(end_us, listed_periods)
        history.failure_reports = sorted(failures.reports)
        later = (each for each in self.alarms.problems if not 0 < each.ended <= self._start.ends_at)
        history.problems = [each for each in later if not _is_symptom(history, each)]
        history.coverage = self._memories.coverage(history.view)
        return history


def read_history(
    timeline: FactTimeline, on_progress: Callable[[int], None] = lambda _time_us: None
) -> RecordedHistory:
    log, position = HistoryLog(timeline.begin_us), timeline.first
    for now in _assessment_times(timeline):
        view = timeline.view_at(now)
        previous, position = position, timeline.seq_at_time(now)
        log.add(timeline.facts_between(previous, position), view, now)
        log.check(view, now)
        on_progress(now)
    history = log.history(timeline.end_us)
    if timeline.error:
        history.coverage = TroubleList()
    return history


def _is_symptom(history: RecordedHistory, impact: Impact) -> bool:
    """Return whether an alarm came and went within an unstable period, and no other incident did."""
    if not impact.ended or impact.code not in SYMPTOMS:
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
