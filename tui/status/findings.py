"""Collects all findings about a cluster into one list."""

from __future__ import annotations

from typing import Final, cast

from cluster.findings import Finding, FindingCode
from tui.status.alarms import alarms
from tui.view.model import ClusterView, Memo

_FINDINGS: Final = Memo[tuple[Finding, ...]](8)


def findings(view: ClusterView, now: int) -> tuple[Finding, ...]:
    """Return all findings about the cluster at time `now`, most important first."""
    return _FINDINGS.get(view, now, lambda: _collect(view, now))


def _collect(view: ClusterView, now: int) -> tuple[Finding, ...]:
    reported = {(each.code, each.nodes): each for each in view.troubles if each.alarm}
    urgent = [
        reported.get((code := cast("FindingCode", alarm.word), alarm.nodes))
        or Finding(code, alarm.text, nodes=alarm.nodes)
        for alarm in alarms(view, now)
    ]
    return (*urgent, *(each for each in view.troubles if not each.alarm))
