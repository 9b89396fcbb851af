"""Old functions that describe keys, next steps and external systems."""

from __future__ import annotations

from typing import Final

from cluster.values.findings import Finding
from cluster.values.snapshot import EngineInfo, ReportedFigure
from cluster.values.versions import Context, ReplicaJson
from tui.status.details.next_steps import required_action_texts
from tui.status.text.finding_text import describe_finding
from tui.view.model import ClusterView


def replica_version(held: ReplicaJson) -> tuple[Context, frozenset[tuple[str, int]]]:
    """Return the version of a key on one replica: its causal context, and the (actor, counter) ID
    of each stored value.
    """
    return held.context, frozenset((s.actor, s.counter) for s in held.siblings)


def required_action_text(view: ClusterView, now: int) -> str:
    """Return the longest description of what must happen next for the cluster to recover.

    Return an empty string if `required_action_texts` returns no descriptions.
    """
    return next(iter(required_action_texts(view, now)), "")


HOME_METRICS: Final[tuple[ReportedFigure, ...]] = (
    "ring",
    "keys",
    "messages",
    "operations",
    "latencies",
    "hints",
    "rooms",
)
"""The metrics that the home screen shows if the cluster reports them."""


def missing_metrics_text(engine: EngineInfo, view: ClusterView | None = None) -> str:
    """Return a sentence that lists the home screen's unavailable metrics, or an empty string if
    there are none.
    """
    observed = (view or ClusterView()).observed
    equivalents = {
        "ring": observed.rings,
        "messages": observed.links,
        "hints": any(link.hints for link in observed.links),
        "rooms": observed.processes,
    }
    missing = [m for m in HOME_METRICS if m not in engine.metrics and not equivalents.get(m)]
    if not missing:
        return ""
    *first, last = missing
    return f"{engine.engine} doesn't report {', '.join(first) + ' or ' if first else ''}{last}."


def polling_precision_text(engine: EngineInfo) -> str:
    """Describe the polling interval, which limits the precision of timestamps."""
    interval = f"{engine.every_us / 1e6:g} s"
    return f"polled every {interval}: times ± {interval}"


def problem_text(finding: Finding, age: str = "") -> str:
    """Describe a finding without a final period, such as "Every query is refused (12 s): slot 7 has
    no owner".
    """
    return describe_finding(finding, age)
