"""Combines an observer's evidence about its failed requests to masterless nodes."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.client.failure_table import describe_failure
from cluster.observe.view.model import ObservedState
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.observer.request_failures import FailureKind, RequestFailure


def observed_failures(observed: ObservedState) -> dict[NodeId, RequestFailure]:
    """Return the cause for each node to which requests fail, ordered by node.

    A failed handshake has priority, because a dashboard repeats it as soon as a stream fails. It is
    also the only evidence in the recordings of earlier releases.
    """
    failures = dict(observed.failures)
    for each in observed.certificates:
        if not each.failure:
            continue
        kind: FailureKind = each.failure
        if kind == "wrong-name" and not each.hostname:
            kind = "wrong-ip"
        known = failures.get(each.node, RequestFailure(kind))
        if known.kind != "gossip-port":  # A handshake shows only that this port has no TLS.
            failures[each.node] = RequestFailure(kind, known.address, each.detail)
    return {name: failures[name] for name in sorted(failures, key=natural_sort_key)}


def nodes_by_cause(failures: Mapping[NodeId, RequestFailure]) -> dict[str, list[NodeId]]:
    """Group nodes by the clause that describes their failure."""
    nodes: dict[str, list[NodeId]] = {}
    for name, failure in failures.items():
        nodes.setdefault(describe_failure(failure), []).append(name)
    return nodes
