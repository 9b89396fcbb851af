"""Pair 17: the load of failure detection per node, with 8 and with 16 nodes.

In the wrong variant, every node pings every other node in each period, so each new member adds a
ping and an ack to every node's load. In the right variant, SWIM, each node pings one member per
period, so its load doesn't depend on the cluster size.

Both variants also gossip, exchange membership views and run anti-entropy, and all messages are
counted on arrival. At the end, one machine loses power, to show that one ping per period still
detects a failure.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.experiments.pairs.harness import QUIET, ExperimentCluster, SuspicionRecorder
from cluster.experiments.pairs.model import (
    DesignVariant,
    ExperimentDefinition,
    ExperimentResult,
    ExperimentRun,
    Metric,
    check_bound,
)
from cluster.protocol.messages import Packet, Ping
from cluster.sim.hosts import Host
from cluster.values.members import NodeId

FEW: Final = 8
MANY: Final = 16
COUNTED_US: Final = 30 * SECOND
CALM_US: Final = 5 * SECOND
"""Microseconds to wait before counting, so that gossip and anti-entropy from startup have finished.
"""
FOUND_WITHIN_US: Final = 30 * SECOND
"""Timeout in microseconds for detecting the final failure, which is far longer than it normally
takes.
"""
PERIOD_US: Final = QUIET.membership.probe_period_us
NEVER_US: Final = 100_000 * SECOND
NO_PROBES: Final = replace(
    QUIET, membership=replace(QUIET.membership, probe_period_us=NEVER_US, health_max=0)
)
"""Configuration that disables the nodes' own probes, because the all-to-all pings replace them."""
FIRST_NUMBER: Final = 1_000_000
"""Initial sequence number of the all-to-all pings, chosen not to collide with a node's own numbers.
"""


class ProbeLoad(Struct):
    """Numbers of messages and pings that all nodes received during the measurement."""

    nodes: int
    messages: int = 0
    pings: int = 0

    @property
    def messages_per_node_per_s(self) -> float:
        """Average number of messages that one node received per second."""
        return self.messages * SECOND / COUNTED_US / self.nodes


def compare_failure_detector_load(run: ExperimentRun) -> ExperimentResult:
    """Compare the network load of two failure detectors, in clusters of 8 and 16 nodes. In the
    first, every node pings all others in each period. In the second (SWIM), every node pings only
    one.
    """
    mesh = [_measure_probe_traffic(run, "wrong", nodes)[1] for nodes in (FEW, MANY)]
    few = _measure_probe_traffic(run, "right", FEW)[1]
    cluster, many = _measure_probe_traffic(run, "right", MANY)
    swim = [few, many]
    detected_by = _count_nodes_detecting_power_loss(cluster)
    return ExperimentResult(
        wrong=_probe_traffic_metrics(*mesh),
        right=_probe_traffic_metrics(*swim),
        claims=(
            check_bound(
                "all-to-all: doubling the cluster doubles the load per node",
                (_load_growth_factor(*mesh), ">=", 2, "times as many"),
                of=(sum(load.messages for load in mesh), "messages"),
            ),
            check_bound(
                "SWIM: doubling the cluster barely changes the load per node",
                (_load_growth_factor(*swim), "<=", 1.3, "times as many"),
                of=(sum(load.messages for load in swim), "messages"),
            ),
            check_bound(
                "SWIM: all other nodes detect a host that loses power",
                (detected_by, "==", MANY - 1, "nodes mark it as dead"),
                of=(MANY - 1, "other nodes"),
            ),
        ),
    )


def _load_growth_factor(small_cluster: ProbeLoad, large_cluster: ProbeLoad) -> float:
    if not small_cluster.messages:
        return 0.0
    return round(large_cluster.messages_per_node_per_s / small_cluster.messages_per_node_per_s, 2)


def _probe_traffic_metrics(
    small_cluster: ProbeLoad, large_cluster: ProbeLoad
) -> tuple[Metric, ...]:
    return (
        Metric(
            f"load per node with {FEW} nodes",
            round(small_cluster.messages_per_node_per_s, 1),
            "messages/s",
            code="small-cluster-rate",
        ),
        Metric(
            f"load per node with {MANY} nodes",
            round(large_cluster.messages_per_node_per_s, 1),
            "messages/s",
            code="large-cluster-rate",
        ),
        Metric(
            "growth in load per node",
            _load_growth_factor(small_cluster, large_cluster),
            "times as many",
            code="growth",
        ),
        Metric(
            f"total pings with {MANY} nodes",
            round(large_cluster.pings * SECOND / COUNTED_US),
            "pings/s",
            code="total-pings",
        ),
    )


def _measure_probe_traffic(
    run: ExperimentRun, variant: DesignVariant, node_count: int
) -> tuple[ExperimentCluster, ProbeLoad]:
    cluster = ExperimentCluster(
        run, variant, node_count, NO_PROBES if variant == "wrong" else QUIET
    )
    load = ProbeLoad(node_count)
    targets = "one random member"
    if variant == "wrong":
        targets = f"all {node_count - 1} other nodes"
        _start_all_to_all_pings(cluster)
    cluster.run(CALM_US)
    cluster.log_step(f"each node pings {targets} every {PERIOD_US / SECOND:g} s")

    def count_packet(_host: Host, packet: Packet) -> None:
        load.messages += 1
        load.pings += isinstance(packet.body, Ping)

    cluster.world.packet_watchers.append(count_packet)
    cluster.run(COUNTED_US)
    cluster.world.packet_watchers.remove(count_packet)
    cluster.log_step(f"each node receives {load.messages_per_node_per_s:.1f} messages/s")
    return cluster, load


def _start_all_to_all_pings(cluster: ExperimentCluster) -> None:
    """Make every node ping all other nodes once per probe period."""
    world, names = cluster.world, tuple(cluster.expected)
    ping_number = FIRST_NUMBER

    def ping(name: str) -> None:
        nonlocal ping_number
        world.after(PERIOD_US, lambda: ping(name))
        for other in names:
            if other != name:
                ping_number += 1
                world.send_as(name, other, Ping(ping_number, NodeId(other)))

    for index, name in enumerate(names):
        # Stagger the pings over the period, as if the nodes had started at different times.
        world.after(PERIOD_US * index // len(names), lambda name=name: ping(name))


def _count_nodes_detecting_power_loss(cluster: ExperimentCluster) -> int:
    """Cut the power of the last node, and return the number of nodes that detect the failure."""
    recorder = SuspicionRecorder(cluster.world)
    lost = NodeId(cluster.expected[-1])
    cluster.kill(lost, silent=True)
    cluster.log_step(f"the host of {lost} loses power")
    others = len(cluster.expected)
    elapsed_us = cluster.wait(
        lambda: len(recorder.marked_dead_times(lost)) >= others,
        FOUND_WITHIN_US,
        "all nodes detect the failure",
    )
    cluster.log_step(
        f"all {others} other nodes detect the failure within {elapsed_us / SECOND:.1f} s"
    )
    return len(recorder.marked_dead_times(lost))


ASKING_ALL: Final = ExperimentDefinition(
    "asking-all",
    17,
    "Don't make every node ping every other node.",
    "Do ping one random node, and piggyback the gossip.",
    compare_failure_detector_load,
)
