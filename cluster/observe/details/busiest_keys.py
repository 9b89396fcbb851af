"""Estimates each key's share of the clients' requests from the traced operations.

Every node traces about the same number of operations per second, however busy it is. A sampled trace
therefore stands for its node's requests divided by that node's traces. A trace that the client
requested stands only for itself.

One trace can stand for a tenth of all requests, so chance alone would rank some keys first. A key is
listed only if it has several traces, and its share stays notable after allowing for the sampling error.
"""

from __future__ import annotations

from collections import defaultdict
from math import sqrt
from typing import Final

from cluster.config import SECOND
from cluster.facts.node import OperationStarted
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.data.placement import locate_partition
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.key_inspection import KeyRanking, ListedKey
from cluster.observe.view.model import ClusterView, NodeView
from cluster.values.key_names import KeyName, reported_name
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable

PERIOD_US: Final = 10 * SECOND
"""Maximum age of the traces that are counted. The view of a busy cluster keeps fewer."""
RANKED_MAX: Final = 30
"""Maximum number of keys in a ranking."""
TRACES_MIN: Final = 5
SHARE_MIN: Final = 0.03
"""The number of traces and the share of the requests from which a key stands out."""


def rank_keys(view: ClusterView, now: int, *, suggests: bool = False) -> KeyRanking:
    """Return the keys that stand out among the requests of the last seconds, busiest first.

    If no key stands out and `suggests` is set, return the latest traced keys, without shares.
    """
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

    weights: dict[KeyName, list[float]] = defaultdict(list)
    for name, traces in by_node.items():
        weight = _requests_per_sampled_trace(view.nodes.get(name), traces, since)
        for started in traces:
            weights[reported_name(started)].append(weight if started.is_sampled else 1)
    ring = most_common_ring(view.nodes, now)
    total = sum(map(sum, weights.values()))
    shares = {key: sum(each) / total for key, each in weights.items() if _stands_out(each, total)}
    is_suggestion = suggests and not shares
    listed = sorted(shares, key=lambda key: (-shares[key], key.text))
    if is_suggestion:
        listed = list(by_key)
    return KeyRanking(
        keys=tuple(_listed_key(by_key[key], shares.get(key), ring) for key in listed[:RANKED_MAX]),
        at=now,
        is_suggestion=is_suggestion,
    )


def _stands_out(weights: list[float], total: float) -> bool:
    """Return whether a key is busy. `weights` has the requests that each of its traces stands for."""
    standard_error = sqrt(sum(weight * (weight - 1) for weight in weights))
    return len(weights) >= TRACES_MIN and sum(weights) - 2 * standard_error >= SHARE_MIN * total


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


def _listed_key(
    traces: list[OperationStarted], share: float | None, ring: RingTable | None
) -> ListedKey:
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
