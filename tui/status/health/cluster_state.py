"""Reduces the findings about a cluster to a short status label, such as HEALTHY or DEGRADED."""

from __future__ import annotations

from typing import Final, Literal

from tui.status.health.findings import assess_health
from tui.status.health.incidents import reopen_if_diverged
from tui.status.state.system import traits_of
from tui.view.model import ClusterView

ClusterState = Literal[
    "HEALTHY", "STARTING", "RECOVERING", "DEGRADED", "NETWORK SPLIT", "SPLIT BRAIN", "UNAVAILABLE",
    "DATA LOSS", "NO DATA", "UNVERIFIED", "NO QUORUM", "DATA AT RISK",
]  # fmt: skip

_CRITICAL_STATES: Final[dict[ClusterState, tuple[str, ...]]] = {
    "DATA LOSS": ("data-lost/audit-failed", "writes-discarded/acknowledged"),
    "SPLIT BRAIN": ("several-masters/all-write",),
    "NETWORK SPLIT": (
        "split", "split-sides", "several-failed/cut-off", "several-failed/split", "links-cut/partition",
    ),
    "UNAVAILABLE": (
        "queries-refused", "writes-refused", "too-few-owners", "master-missing/irreplaceable",
        "master-missing/no-majority", "master-missing/electing",
        "no-master/founders-not-started", "no-master/voters-down", "no-master/voters-lost-data",
    ),
}  # fmt: skip
"""The codes, or codes with a subcode, that imply each state. The first state that applies wins."""
_REPORTED_STATES: Final[dict[str, ClusterState]] = {
    "data-lost": "DATA AT RISK", "data-diverges": "DATA AT RISK", "too-few-owners": "NO QUORUM",
}  # fmt: skip
"""The state for each code of an adapter's alarm, if no critical state applies. An adapter reports
`too-few-owners` only if requests still succeed without a quorum.
"""
_RETURNING: Final = ("node-returning", "node-back", "several-failed/all-back")


def cluster_state(view: ClusterView, now: int) -> ClusterState:
    """Return the state of the cluster at time `now`."""
    assessment = assess_health(view, now)
    present: set[str] = {finding.code for finding in assessment.findings}
    present |= {f"{finding.code}/{finding.subcode}" for finding in assessment.findings}
    if "nobody-reports" in present:
        launched = any(node.process in ("starting", "running") for node in view.nodes.values())
        return "STARTING" if launched and assessment.tone == "plain" else "NO DATA"
    if assessment.tone == "plain":
        return "STARTING"
    if assessment.tone == "good":
        stages = (stage for each in view.observed.recoveries for stage in each.stages)
        is_reopened = any(
            reopen_if_diverged(view, last) is not last for last in view.incidents[-1:]
        )
        is_recovering = is_reopened or any(stage.state == "running" for stage in stages)
        return "RECOVERING" if is_recovering else "HEALTHY"
    reported = [finding for finding in view.adapter_findings if finding.alarm]
    codes = {finding.code for finding in reported}
    traits = traits_of(view.nodes)
    if any(finding.subcode in traits.split_subcodes for finding in reported):
        present.add("split")
    for state, keys in _CRITICAL_STATES.items():
        if present.difference(codes & _REPORTED_STATES.keys()).intersection(keys):
            return state
    for code, state in _REPORTED_STATES.items():
        if code in codes:
            return state
    if reported and reported[0].subcode in traits.recovering_subcodes:
        return "RECOVERING"
    if assessment.unverified and not assessment.alarms:
        return "UNVERIFIED"
    returning = present.intersection(_RETURNING) and not assessment.gone
    return "RECOVERING" if returning and assessment.tone == "warn" else "DEGRADED"
