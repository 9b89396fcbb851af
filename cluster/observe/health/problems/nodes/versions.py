"""Checks whether the members refuse a node because of its version."""

from __future__ import annotations

from typing import Final

from cluster.observe.health.problems.nodes.unread_nodes import failure_steps
from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import SHORT_NAMES_MAX, build_alarm, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.util.grammar import joined, with_verb
from cluster.values.observer.findings import Finding
from cluster.version import OLDEST_PEER_VERSION


def check_versions(assessment: Assessment) -> list[Finding]:
    """Return an alarm for the nodes that any live member refuses."""
    names = sorted_nodes({name for node in assessment.live_nodes for name in node.refused_nodes})
    if not names:
        return []
    version = f"a version before {OLDEST_PEER_VERSION}"
    alarm = build_alarm(
        "views-differ",
        "old-version",
        names,
        impact=f"{joined(names)} cannot take part in the cluster",
        cause=f"{with_verb(names, 'runs', 'run')} {version}",
        short_text=f"{with_verb(names, 'runs', 'run', SHORT_NAMES_MAX)} {version}",
        short_step=f"upgrade {joined(names, SHORT_NAMES_MAX)}",
    )
    return [alarm.with_steps(failure_steps("old-version", names))]


RULES: Final = (
    Rule(
        "views-differ/old-version",
        check_versions,
        "critical",
        "The members refuse the listed nodes, whose version is too old for a rolling upgrade.",
        explains=Symptom.LOST_CONTACT | Symptom.ALL_WELL,
        keeps_summary=True,
    ),
)
