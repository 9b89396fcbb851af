"""Reads the facts that running nodes retain, and then those that keep arriving, into one history."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.log import log_before_history
from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import (
    HintsDelivered,
    HintStored,
    MetricsReported,
    ProbeMissed,
    SnapshotTaken,
)
from cluster.observe.fold.fold import fold
from cluster.observe.recording.cluster_restart import find_cluster_restart
from cluster.observe.recording.history import HistoryLog, RecordedHistory
from cluster.observe.sources.history import with_former_masters
from cluster.observe.sources.own_clusters import with_launcher
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId

STEP_US: Final = SECOND
STRIDE: Final = 6
"""Steps between two checks of a calm past, because a check costs as much as four folded steps. The steps in
between are checked only if the alarms have changed, so a shorter alarm without an event or an error can be missed.
"""
_ROUTINE: Final = (MetricsReported, SnapshotTaken, HintStored, HintsDelivered, ProbeMissed)


class HistoryReader:
    def __init__(self, past: Sequence[Fact]) -> None:
        """Analyze the retained facts, which are in causal order and end with each node's present state."""
        self._log = HistoryLog()
        self._restart = find_cluster_restart(past)
        latest = {each.node: each for each in past if isinstance(each.payload, SnapshotTaken)}
        launcher = with_launcher(fold(ClusterView(), list(latest.values()))).launcher
        self._view = ClusterView(incident_log=log_before_history(past), launcher=launcher)
        self._read_past(past)
        if past:
            self._view = with_former_masters(self._view, past)
            self.add((), self._view.at)

    def _read_past(self, past: Sequence[Fact]) -> None:
        unchecked: list[ClusterView] = []
        with_errors: set[NodeId] = set()
        for facts in _steps(past):
            view = self._view = fold(self._view, facts)
            self._log.add(facts, view, view.at)
            if not _can_check(view, view.at):
                continue
            unchecked.append(view)
            earlier, with_errors = with_errors, {each.node for each in facts if _has_errors(each)}
            is_calm = with_errors <= earlier and all(isinstance(f.payload, _ROUTINE) for f in facts)
            if len(unchecked) >= STRIDE or not is_calm or not self._log.alarms.checked_at:
                self._check(unchecked)
                unchecked = []
        if unchecked:
            self._check(unchecked)

    def _check(self, views: Sequence[ClusterView]) -> None:
        has_changed = self._log.alarms.would_change(views[-1], views[-1].at)
        for view in views if has_changed else views[-1:]:
            self._log.check(view, view.at)

    def add(self, facts: Sequence[Fact], now: int) -> None:
        """Take the facts that have arrived since the previous call."""
        if 0 < self._log.alarms.checked_at < now - STRIDE * STEP_US:  # The observer was suspended.
            self._read_past(sorted(facts, key=lambda fact: (fact.hlc, fact.node, fact.seq)))
            facts = ()
        self._view = fold(self._view, facts)
        now = max(now, self._view.at)
        self._log.add(facts, self._view, now)
        if self._view.nodes:
            self._log.check(self._view, now)

    def check_present(self, view: ClusterView, now: int) -> None:
        """End the alarms with the view of `status`, which has also probed the nodes."""
        known = len(self._log.alarms.impacts)
        self._log.check(view, now)
        for impact in self._log.alarms.impacts[known:]:
            impact.began_earlier = True

    def history(self, now: int) -> RecordedHistory:
        return replace(self._log.history(now), cluster_restart=self._restart)


def _steps(facts: Sequence[Fact]) -> Iterator[Sequence[Fact]]:
    start, due = 0, 0
    for index, fact in enumerate(facts):
        if fact.at >= due:
            if index:
                yield facts[start:index]
            start, due = index, (fact.at // STEP_US + 1) * STEP_US
    if facts:
        yield facts[start:]


def _has_errors(fact: Fact) -> bool:
    report = fact.payload
    if not isinstance(report, MetricsReported):
        return False
    return bool(report.disk_error or report.path_problems or report.rates.key_requests.failed)


def _can_check(view: ClusterView, now: int) -> bool:
    """Return whether each reporting node has had a snapshot. Without one, the checks would find false
    disagreements.
    """
    reporting = [node for node in view.nodes.values() if is_live(node, now)]
    return bool(reporting) and all(node.snapshot_at for node in reporting)
