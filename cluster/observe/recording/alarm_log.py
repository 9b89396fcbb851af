"""The period of each alarm, in a recording, in the nodes' history and in a running dashboard.

The log has no rules of its own. It runs the health checks of `status` on successive views.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from cluster.observe.health.findings import assess_health
from cluster.observe.health.order import rank_of
from cluster.observe.state.data.client_writes import AUDIT_SUBCODES
from cluster.observe.state.observed import time_to_display
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId
from cluster.values.observer.findings import ROUTE_FAILED, Finding

BRIEF_US: Final = 3_000_000
"""Microseconds for which differing or changing member states are a normal part of gossip."""


class Impact(Struct, kw_only=True):
    """The period of one alarm. Times are microseconds since the Unix epoch."""

    code: str
    impact: str
    cause: str
    """The latest explanation, which is based on the most evidence."""
    nodes: tuple[NodeId, ...]
    began: int
    ended: int = 0
    """0 if the alarm was still active at the end of the history."""
    began_earlier: bool = False
    """Whether the alarm was already active at the start of the history."""
    audit_since: int | None = None
    """The time of the previous audit, if the alarm comes from an audit that followed a fault. Such
    an audit can end long after its fault.
    """
    subcode: str = ""
    short: str = ""
    """A short form of `impact`. Empty if there is none."""

    @property
    def rank(self) -> int:
        """The position of the alarm in the table of health checks, which starts with the worst."""
        return rank_of(self.code, self.subcode)


class _AlarmKey(NamedTuple):
    code: str
    subcode: str
    nodes: tuple[NodeId, ...]
    audited_fault: str


class AlarmLog:
    def __init__(self) -> None:
        self.impacts: list[Impact] = []
        self.leading: Impact | None = None
        """The problem with which `status` leads at the latest check."""
        self.checked_at = 0
        self._active: dict[_AlarmKey, Impact] = {}
        self._listed: set[int] = set()
        self._audited_at = self._previous_audit_at = 0

    @property
    def problems(self) -> list[Impact]:
        """The impacts without those that an adapter explains."""
        return [impact for impact in self.impacts if id(impact) in self._listed]

    def would_change(self, view: ClusterView, now: int) -> bool:
        """Return whether an alarm has begun or ended since the latest check."""
        health = assess_health(view, time_to_display(view, now))
        return _alarms_by_identity(view, health.alarms).keys() != self._active.keys()

    def check(self, view: ClusterView, now: int) -> None:
        """Run the health checks on the next view."""
        if view.clients.audited_at != self._audited_at:
            self._previous_audit_at, self._audited_at = self._audited_at, view.clients.audited_at
        health, active = assess_health(view, time_to_display(view, now)), self._active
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
                    began_earlier=not self.checked_at,
                    audit_since=self._previous_audit_at if key.audited_fault else None,
                    subcode=alarm.subcode,
                    short=alarm.short,
                )
                self.impacts.append(active[key])
            if alarm in health.problems:
                self._listed.add(id(active[key]))
            # The messages of a login program can contain one-time codes.
            if alarm.cause and alarm.subcode != ROUTE_FAILED:
                active[key].cause = alarm.cause
                if key.audited_fault:
                    active[key].cause += f" (found after: {key.audited_fault})"
        self.leading = next((active[key] for key in alarms), None)
        self.checked_at = now


def _alarms_by_identity(view: ClusterView, findings: Sequence[Finding]) -> dict[_AlarmKey, Finding]:
    alarms: dict[_AlarmKey, Finding] = {}
    audit = view.clients.audit
    for alarm in findings:
        fault = audit.after if audit and alarm.subcode in AUDIT_SUBCODES else ""
        alarms[_AlarmKey(alarm.code, alarm.subcode, alarm.nodes, fault)] = alarm
    return alarms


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
