"""Finds the unstable periods of a whole history, with the incidents that they explain.

A node keeps its lapses for minutes, so they are collected while the history is replayed.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from cluster.analysis.incidents.model import Incident
from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.observe.health.problems.nodes.instability import instability_text
from cluster.observe.recording.failed_requests import FailureCollector
from cluster.observe.state.incident_accounts import account_of
from cluster.observe.state.nodes.stability import (
    Instability,
    Lapse,
    involves,
    lapses_of,
    unstable_periods,
    with_early_end,
)
from cluster.observe.view.model import ClusterView
from cluster.util.grammar import counted
from cluster.values.link_evidence import GAP_US
from cluster.values.members import NodeId

_SETTLED_US: Final = 5 * SECOND
"""Microseconds after a lapse by which its nodes have reported any stall that excuses it."""
_Lapses = dict[tuple[int, int, tuple[NodeId, ...]], Lapse]


class UnstablePeriod(Struct, frozen=True):
    """An unstable period of a history, with its effects."""

    instability: Instability
    is_over: bool
    failed_requests: int
    """Number of reads and writes that failed meanwhile. A node that restarts loses its count."""
    symptoms: list[Incident]
    """The false alarms and brief outages that need no entry of their own."""

    @property
    def began(self) -> int:
        return self.instability.began

    @property
    def ended(self) -> int:
        return self.instability.last_at if self.is_over else 0

    @property
    def title(self) -> str:
        return instability_text(self.instability.kind, self.instability.nodes, is_over=self.is_over)

    def explains(self, incident: Incident) -> bool:
        identity = incident.subjects, incident.began
        return any((each.subjects, each.began) == identity for each in self.symptoms)


def effects_text(failed_requests: int, symptoms: int = 0) -> str:
    text = f"The nodes recorded {counted(failed_requests, 'failed request')}, not counting clients' timeouts."
    if symptoms:
        noun = "false alarm or brief outage" if symptoms == 1 else "false alarms or brief outages"
        text += f" The period includes {symptoms:,} {noun}, which --json lists."
    return text


class PeriodCollector:
    def __init__(self) -> None:
        self._lapses: _Lapses = {}
        self.failures = FailureCollector()
        self._collected_at = 0

    def add(self, facts: Iterable[Fact], cluster: ObservedCluster, now: int) -> None:
        """Take the next facts, and the state of the cluster after them."""
        self.failures.add(facts, cluster)
        if now >= self._collected_at + _SETTLED_US:
            self._collected_at = now
            settled = (each for each in lapses_of(cluster) if each.ended < now - _SETTLED_US)
            _add_lapses(self._lapses, settled)

    def periods(
        self, view: ClusterView, now: int, incidents: Sequence[Incident]
    ) -> list[UnstablePeriod]:
        """Return the periods at the end of the history. An injected fault causes none."""
        known = dict(self._lapses)
        _add_lapses(known, lapses_of(view.incident_log.cluster))
        lapses = list(known.values())
        for fault in (each for each in incidents if each.fault):
            lapses = [e for e in lapses if e.ended < fault.began or e.began > (fault.ended or now)]
        remaining = [each for each in incidents if _is_minor(account_of(view, now, each))]
        periods: list[UnstablePeriod] = []
        for found in unstable_periods(view, lapses):
            failed = self.failures.count_during(found)
            symptoms = [each for each in remaining if _is_symptom(found, each, lapses)]
            remaining = [each for each in remaining if each not in symptoms]
            is_over = with_early_end(view, now, found).held_until <= now
            periods.append(UnstablePeriod(found, is_over, failed, symptoms))
        return periods


def _add_lapses(known: _Lapses, lapses: Iterable[Lapse]) -> None:
    for lapse in lapses:  # The first cause stays, because a restart erases a node's stalls.
        known.setdefault((lapse.ended, lapse.began, lapse.nodes), lapse)


def _is_minor(incident: Incident) -> bool:
    """Return whether an incident is over, was brief, and has lost no data."""
    if incident.fault or not incident.ended:
        return False
    if incident.discarded or incident.returned_empty or incident.missing_partitions:
        return False
    if incident.false_alarm or incident.is_network_wide:
        return True
    return 0 < incident.stage("back").began <= incident.began + GAP_US


def _is_symptom(period: Instability, incident: Incident, lapses: Sequence[Lapse]) -> bool:
    """Return whether the period's subject is involved in every lapse of an incident's nodes."""
    until = incident.stage("back").began or incident.ended
    if not period.was_active_at(incident.began):
        return False
    if incident.restarted:
        return period.kind == "crashes" and incident.subject in period.nodes
    if incident.is_network_wide:
        return period.kind != "crashes"
    for lapse in lapses:
        is_concurrent = lapse.began < until and lapse.ended > incident.began
        if is_concurrent and not set(lapse.nodes).isdisjoint(incident.subjects):
            is_own = involves(lapse.nodes, period.kind, period.nodes)
            if not (is_own if period.nodes else len(lapse.nodes) > 1):
                return False
    return True
