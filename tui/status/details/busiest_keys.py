"""Estimates each key's share of the clients' requests from the traced operations.

Every node traces about the same number of operations per second, however busy it is. A sampled trace
therefore stands for its node's requests divided by that node's traces. A trace that the client
requested stands only for itself.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Final

from cluster.config import SECOND
from cluster.facts import OperationStarted
from cluster.values.key_names import KeyName, reported_name
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tui.status.state.coverage import most_common_ring
from tui.status.state.placement import locate_partition
from tui.status.stories.trace_index import TraceIndex
from tui.view.key_inspection import KeyRanking, ListedKey
from tui.view.model import ClusterView, NodeView

PERIOD_US: Final = 10 * SECOND
"""Maximum age of the traces that are counted. The view of a busy cluster keeps fewer."""
RANKED_MAX: Final = 30
"""Maximum number of keys in a ranking."""


def rank_keys(view: ClusterView, now: int) -> KeyRanking:
    """Return the keys with the most requests in the last seconds, busiest first."""
    index = TraceIndex(view.trace, now - PERIOD_US)
    by_node: dict[NodeId, list[OperationStarted]] = defaultdict(list)
    by_key: dict[KeyName, list[OperationStarted]] = defaultdict(list)
    since = now
    for fact in index.operation_starts():
        started = fact.payload
        if not isinstance(started, OperationStarted) or not now - PERIOD_US <= fact.at <= now:
            continue
        # On nodes of earlier releases, only its cause reveals a forwarded operation.
        if started.from_client and not fact.causes:
            by_node[fact.node].append(started)
            by_key[reported_name(started)].append(started)
            since = min(since, fact.at)

    requests = dict.fromkeys(by_key, 0.0)
    for name, traces in by_node.items():
        weight = _requests_per_sampled_trace(view.nodes.get(name), traces, since)
        for started in traces:
            requests[reported_name(started)] += weight if started.is_sampled else 1
    ring = most_common_ring(view.nodes, now)
    total = sum(requests.values())
    busiest = sorted(requests, key=lambda key: (-requests[key], key.text))[:RANKED_MAX]
    return KeyRanking(
        keys=tuple(_listed_key(by_key[key], requests[key] / total, ring) for key in busiest),
        at=now,
    )


def _requests_per_sampled_trace(
    node: NodeView | None, traces: list[OperationStarted], since: int
) -> float:
    sampled = sum(started.is_sampled for started in traces)
    if node is None or not sampled:
        return 1
    served = sum(
        report.rates.puts + report.rates.gets for report in node.samples if report.at > since
    )
    requested = len(traces) - sampled
    return max(1, (served - requested) / sampled)


def _listed_key(traces: list[OperationStarted], share: float, ring: RingTable | None) -> ListedKey:
    """Describe the traces of one label, which are ordered newest first.

    The partition is the one that the node reported, because a shortened key has another hash.
    """
    latest = traces[0]
    replicas = latest.owners
    if any(started.partition != latest.partition for started in traces):
        replicas = ()
    elif ring is not None and latest.partition < ring.partitions:
        replicas = locate_partition(ring, latest.partition).replicas
    name = reported_name(latest)
    if name.is_cut or name.is_binary:
        return ListedKey(name.label, "prefix" if name.is_cut else "masked", share, replicas)
    return ListedKey(name.text, "whole", share, replicas)
