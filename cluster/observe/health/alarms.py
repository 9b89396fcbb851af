"""The findings that need an operator's action.

`status` exits with 1 if there is any, and its `--json` lists them as `reasons`.
"""

from __future__ import annotations

from cluster.observe.health.findings import assess_health
from cluster.observe.health.order import rule_for
from cluster.observe.health.problems.nodes.absent_nodes import check_member_states
from cluster.observe.view.model import ClusterView
from cluster.values.observer.findings import Finding


def alarms(view: ClusterView, now: int) -> tuple[Finding, ...]:
    """Return the findings that need an operator's action, the worst first."""
    return assess_health(view, now).alarms


def is_member_state(alarm: Finding) -> bool:
    """Return whether an alarm only gives the state of some absent members."""
    return rule_for(alarm.code, alarm.subcode).check is check_member_states
