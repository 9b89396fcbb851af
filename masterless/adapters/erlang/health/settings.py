"""Compares the settings that must be equal on all nodes.

A node sends a tick on an idle connection `net_tickintensity` times per `net_ticktime`, and drops a
peer that has been silent for about its own `net_ticktime`. Different values are an alarm if one
member ticks too rarely for another member. Any other difference is a notice, because a rolling
change of a setting passes through that state.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import permutations
from typing import Final, TypeVar

from cluster.observe.polling.grouping import group_pairs
from cluster.observe.view.format import joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.commands import shell_language_of
from masterless.adapters.erlang.rabbitmq.cluster import BrokerCluster
from masterless.adapters.erlang.replies import NodeStates

TICKS_TOO_RARE: Final = "ticks-too-rare"
_Value = TypeVar("_Value", int, str)


def find_different_settings(cluster: BrokerCluster) -> Iterator[Finding]:
    """Yield a finding for each setting that differs between the nodes that report it."""
    yield from _check_tick_times(cluster)
    yield from _check_overlap_prevention(cluster.nodes)
    yield from _check_partition_handling(cluster)


def _nodes_by_value(values: Mapping[NodeId, _Value]) -> dict[_Value, list[NodeId]]:
    """Group the nodes by value, the most common value first. In a tie, the larger value is first."""
    groups = group_pairs((value, name) for name, value in sorted(values.items()))
    return dict(sorted(groups.items(), key=lambda group: (len(group[1]), group[0]), reverse=True))


def _describe(setting: str, groups: Mapping[_Value, list[NodeId]]) -> str:
    clauses = [f"{value} on {joined(nodes)}" for value, nodes in reversed(list(groups.items()))]
    return f"{setting} is {', '.join(clauses[:-1])}, but {clauses[-1]}"


def _deviating_nodes(groups: Mapping[_Value, list[NodeId]]) -> tuple[NodeId, ...]:
    _, *others = groups.values()
    return tuple(sorted(name for nodes in others for name in nodes))


def _tick_time_advice(cluster: BrokerCluster, nodes: tuple[NodeId, ...], time_s: int) -> str:
    if nodes[0] in cluster.brokers:
        action = f"eval 'net_kernel:set_net_ticktime({time_s}).'"
        command = " && ".join(cluster.format_command("rabbitmqctl", name, action) for name in nodes)
        return f"run {command}, and configure the same value there"
    shell = shell_language_of(cluster.nodes[nodes[0]])
    call = shell.format_call("net_kernel", "set_net_ticktime", str(time_s))
    return f"run {call} on {joined(nodes)}, and configure the same value there"


def _check_tick_times(cluster: BrokerCluster) -> Iterator[Finding]:
    ticks = {name: state.ticks for name, state in cluster.nodes.items() if state.ticks}
    groups = _nodes_by_value({name: each.time_s for name, each in ticks.items()})
    if len(groups) < 2:
        return
    usual, deviating = next(iter(groups)), _deviating_nodes(groups)
    step = _tick_time_advice(cluster, deviating, usual)
    members = [name for name in ticks if cluster.nodes[name].is_expected]
    dropping = {
        observer
        for observer, peer in permutations(members, 2)
        if ticks[peer].interval_s >= ticks[observer].tolerated_silence_s
    }
    if not dropping:
        yield Finding(
            "views-differ",
            _describe("net_ticktime", groups),
            nodes=deviating,
            alarm=False,
            next_step=step,
            short="net_ticktime differs",
            subcode="tick-times-differ",
        )
        return
    yield Finding(
        "views-differ",
        f"Idle connections time out on {joined(sorted(dropping))}",
        _describe("net_ticktime", groups),
        tuple(sorted(dropping.union(deviating))),
        next_step=step,
        short_cause="net_ticktime differs",
        short_step="set the same value on all nodes",
        subcode=TICKS_TOO_RARE,
    )


def _check_overlap_prevention(states: NodeStates) -> Iterator[Finding]:
    values = {
        name: str(state.prevents_overlaps).lower()
        for name, state in states.items()
        if state.is_expected and state.connects_all and state.prevents_overlaps is not None
    }
    groups = _nodes_by_value(values)
    if len(groups) > 1:
        yield Finding(
            "views-differ",
            _describe("prevent_overlapping_partitions", groups),
            "it works only if all nodes enable it",
            _deviating_nodes(groups),
            alarm=False,
            next_step="configure the same value on all nodes",
            short="prevent_overlapping_partitions differs",
            subcode="overlap-prevention-differs",
        )


def _check_partition_handling(cluster: BrokerCluster) -> Iterator[Finding]:
    """Compare the brokers that use Mnesia. The setting has no effect with Khepri."""
    values: dict[NodeId, str] = {}
    for name in cluster.serving:
        broker = cluster.brokers[name]
        if broker.store == "mnesia":
            values[name] = broker.partition_handling
            if broker.preferred_nodes:
                values[name] += f" ({', '.join(sorted(broker.preferred_nodes))})"
    groups = _nodes_by_value(values)
    if len(groups) > 1:
        yield Finding(
            "views-differ",
            _describe("cluster_partition_handling", groups),
            "both sides of a network split might keep running",
            _deviating_nodes(groups),
            alarm=False,
            next_step="configure the same value on all brokers",
            short="cluster_partition_handling differs",
            subcode="rabbitmq-partition-handling-differs",
        )
