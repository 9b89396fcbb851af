"""Compares the settings that must be equal on all nodes.

A node sends a tick on an idle connection `net_tickintensity` times per `net_ticktime`, and drops a
peer that has been silent for about its own `net_ticktime`. Different values are an alarm if one
member can be silent for longer than that. Any other difference is a notice, because a rolling
change of a setting passes through that state.

A node that is changing its `net_ticktime` reports only the new value, which isn't in effect yet. It
also ignores another change until its transition ends.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import permutations
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.grouping import sort_nodes
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.equal_settings import find_differences
from masterless.adapters.erlang.commands import shell_language_of
from masterless.adapters.erlang.rabbitmq.cluster import BrokerCluster
from masterless.adapters.erlang.rabbitmq.settings import check_partition_handling
from masterless.adapters.erlang.replies import NodeStates

TICKS_TOO_RARE: Final = "ticks-too-rare"


def find_different_settings(cluster: BrokerCluster) -> Iterator[Finding]:
    """Yield a finding for each setting that differs between the nodes that report it."""
    yield from _check_tick_times(cluster)
    yield from _check_overlap_prevention(cluster.nodes)
    yield from check_partition_handling(cluster)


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
    settings = {name: {"net_ticktime": str(each.time_s)} for name, each in ticks.items()}
    difference = next(find_differences(settings), None)
    if difference is None:
        return
    changing = sort_nodes(name for name in ticks if ticks[name].is_changing)
    # A change in progress shows the intended time. In a tie, the longer time is the safer one.
    counts = Counter(ticks[name].time_s for name in changing or ticks)
    intended_s = max(counts, key=lambda time_s: (counts[time_s], time_s))
    deviating = sort_nodes(name for name in ticks if ticks[name].time_s != intended_s)
    step = _tick_time_advice(cluster, deviating, intended_s)
    if len(counts) > 1 and changing:
        step = f"when the changes have ended, {step}"
    elif changing:
        step = f"before the change on {joined(changing)} ends, {step}"
    members = [name for name in ticks.keys() - changing if cluster.nodes[name].is_expected]
    dropping = {
        observer
        for observer, peer in permutations(members, 2)
        if ticks[peer].longest_silence_s > ticks[observer].time_s
    }
    if not dropping:
        yield Finding(
            "views-differ",
            difference.describe(),
            nodes=deviating,
            alarm=False,
            next_step=step,
            short="net_ticktime differs",
            subcode="tick-times-differ",
        )
        return
    yield Finding(
        "views-differ",
        f"Quiet connections can time out on {joined(sort_nodes(dropping))}",
        difference.describe(),
        sort_nodes(dropping.union(deviating)),
        next_step=step,
        short_cause="net_ticktime differs",
        short_step="set the same value on all nodes",
        subcode=TICKS_TOO_RARE,
    )


def _check_overlap_prevention(states: NodeStates) -> Iterator[Finding]:
    settings = {
        name: {"prevent_overlapping_partitions": str(state.prevents_overlaps).lower()}
        for name, state in states.items()
        if state.is_expected and state.connects_all and state.prevents_overlaps is not None
    }
    for difference in find_differences(settings):
        yield Finding(
            "views-differ",
            difference.describe(),
            "it works only if all nodes enable it",
            difference.deviating_nodes,
            alarm=False,
            next_step="configure the same value on all nodes",
            short=f"{difference.name} differs",
            subcode="overlap-prevention-differs",
        )


DIAGNOSES: Final = (
    Diagnosis(
        "views-differ",
        ("ticks-too-rare",),
        "affected",
        "`net_ticktime` differs so much that a member can drop a quiet connection.",
    ),
    Diagnosis(
        "views-differ",
        ("tick-times-differ", "overlap-prevention-differs"),
        "none",
        "`net_ticktime` or `prevent_overlapping_partitions` differs between nodes.",
    ),
)
