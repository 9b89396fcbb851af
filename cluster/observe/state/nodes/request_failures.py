"""Selects the running masterless nodes to which this observer's requests fail."""

from __future__ import annotations

from cluster.observe.state.nodes.agreement import MemberViews
from cluster.observe.view.model import ClusterView
from cluster.observe.view.request_failures import observed_failures
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.request_failures import RequestFailure


def member_failures(view: ClusterView, membership: MemberViews) -> dict[NodeId, RequestFailure]:
    """Return the failures of the nodes that report, or that their peers consider alive."""
    failures: dict[NodeId, RequestFailure] = {}
    for name, failure in observed_failures(view.observed).items():
        node = view.nodes.get(name)
        if node is None:
            continue
        if membership.majority_state(name) is MemberState.ALIVE or name in membership.observers:
            failures[name] = failure._replace(address=failure.address or node.window or name)
    return failures
