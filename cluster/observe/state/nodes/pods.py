"""The rules for Kubernetes pods that are about to stop or have not started."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.observe.view.model import ClusterView
from cluster.util.grammar import joined, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Evidence, Requirement

POD_TERMINATING: Final = "pod-terminating"
POD_PENDING: Final = "pod-pending"


def terminating_nodes(view: ClusterView) -> list[NodeId]:
    """Return the members whose pods are being deleted. A prediction counts them as stopped."""
    return [name for f in view.adapter_findings if f.code == POD_TERMINATING for name in f.nodes]


def reason_to_wait_for_pods(view: ClusterView) -> str:
    """Return why a rolling restart must wait for Kubernetes, or an empty string."""
    notices = (f for f in view.adapter_findings if f.code in (POD_TERMINATING, POD_PENDING))
    return " ".join(f"{notice.impact}." for notice in notices)


def with_terminations(view: ClusterView, evidence: Evidence) -> Evidence:
    """Add the deletion of pods as an operation, so that no verdict says that any node can fail."""
    if not (leaving := terminating_nodes(view)):
        return evidence
    requirements = [Requirement("operation", f"the shutdown of {joined(leaving)}", (), needed=0)]
    for each in evidence.requirements:
        if names := [name for name in leaving if name in each.nodes]:
            note = f"{with_verb(names, 'is', 'are')} terminating, and counted as stopped"
            each = replace(each, notes=(note, *each.notes))
        requirements.append(each)
    return replace(evidence, requirements=tuple(requirements))
