"""Pair 2: a broken link between n1 and n2, with and without indirect probes.

The wrong variant uses only direct probes, and marks a node as dead after one missed probe. An
intermediate variant adds a suspicion period, so the suspect refutes repeatedly while the link
stays broken. The right variant differs from the wrong one only in that it asks three other nodes
to probe the target (SWIM's ping-req). It raises no suspicion at all.

Acks are counted on arrival. An ack is direct if the target itself sent it, and indirect
otherwise.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import SECOND, MembershipConfig
from cluster.experiments.pairs.harness import NODES, QUIET, ExperimentCluster, SuspicionRecorder
from cluster.experiments.pairs.model import (
    DesignVariant,
    ExperimentDefinition,
    ExperimentResult,
    ExperimentRun,
    Metric,
    check_bound,
)
from cluster.facts.envelope import Fact
from cluster.facts.node import ProbeMissed
from cluster.protocol.messages import Ack, Packet
from cluster.sim.hosts import Host
from cluster.values.members import NodeId

ENDS: Final = (NodeId("n1"), NodeId("n2"))
"""The two nodes whose link is broken."""
LASTING_US: Final = 20 * SECOND
ASKING: Final = QUIET.membership
ALONE: Final = replace(ASKING, indirect_probes=0)
AT_ONCE: Final = replace(
    ALONE, suspicion="fixed", suspicion_min_us=0, suspicion_max_us=0, crash_suspicion_us=0
)
INDIRECT: Final = replace(AT_ONCE, indirect_probes=ASKING.indirect_probes)


class BrokenLinkResult(Struct):
    """Counts of the probes and suspicions while a link was broken."""

    missed: int = 0
    """Number of direct pings over the broken link that got no response."""
    direct: int = 0
    indirect: int = 0
    """Number of acks from one end of the link that reached the other end through a third node."""
    suspicions: int = 0
    """Number of suspicions that any node raised."""
    dead_at: int = 0
    """Number of (observer, subject) pairs in which an end of the link was marked as dead."""
    refuted: int = 0
    """Total increase in the incarnation numbers of the two ends."""


def run_broken_link_experiment(run: ExperimentRun) -> ExperimentResult:
    """Run an experiment in which the link between two healthy nodes is broken. It compares pinging
    only directly with also pinging through other nodes. The direct case runs both with and without
    a suspicion period.
    """
    direct = _measure_broken_link(run, "wrong", AT_ONCE)
    with_suspicion = _measure_broken_link(run, "wrong", ALONE)
    indirect = _measure_broken_link(run, "right", INDIRECT)
    possible_deaths = (2 * (NODES - 1), "observer-node pairs")
    missed = (indirect.missed, "pings missed")
    return ExperimentResult(
        wrong=(
            *_broken_link_metrics(direct),
            Metric(
                "suspicions with a refutation period",
                with_suspicion.suspicions,
                "suspicions",
                code="direct-only-suspicions",
            ),
            Metric(
                "refutations with a refutation period",
                with_suspicion.refuted,
                "times",
                code="direct-only-refutations",
            ),
        ),
        right=_broken_link_metrics(indirect),
        claims=(
            check_bound(
                "direct probes: a healthy node is declared dead",
                (direct.dead_at, ">=", 1, "false positives"),
                of=possible_deaths,
            ),
            check_bound(
                "direct probes with suspicion: healthy nodes must refute repeatedly",
                (with_suspicion.refuted, ">=", 2, "refutations"),
                of=(with_suspicion.suspicions, "suspicions"),
            ),
            check_bound(
                "indirect probes: no ack crosses the broken link",
                (indirect.direct, "==", 0, "direct acks"),
                of=missed,
            ),
            check_bound(
                "indirect probes: other nodes relay the acks",
                (indirect.indirect, ">", 0, "indirect acks"),
                of=missed,
            ),
            check_bound(
                "indirect probes: no node is suspected",
                (indirect.suspicions, "==", 0, "suspicions"),
                of=missed,
            ),
            check_bound(
                "indirect probes: no node declares n1 or n2 dead",
                (indirect.dead_at, "==", 0, "false positives"),
                of=possible_deaths,
            ),
        ),
    )


def _broken_link_metrics(result: BrokenLinkResult) -> tuple[Metric, ...]:
    return (
        Metric(
            "healthy nodes marked as dead, per observer",
            result.dead_at,
            "false positives",
            code="false-deaths",
        ),
        Metric(
            "suspicions of healthy nodes", result.suspicions, "suspicions", code="false-suspicions"
        ),
        Metric("pings over the broken link", result.missed, "pings", code="missed-pings"),
        Metric("acks over the broken link", result.direct, "acks", code="direct-acks"),
        Metric("acks relayed by other nodes", result.indirect, "acks", code="indirect-acks"),
    )


def _measure_broken_link(
    run: ExperimentRun, variant: DesignVariant, config: MembershipConfig
) -> BrokenLinkResult:
    cluster = ExperimentCluster(run, variant, NODES, replace(QUIET, membership=config))
    result = BrokenLinkResult()
    cluster.run(SECOND)
    recorder = SuspicionRecorder(cluster.world)

    def on_fact(fact: Fact) -> None:
        if isinstance(fact.payload, ProbeMissed) and {fact.node, fact.payload.target} == set(ENDS):
            result.missed += 1

    def on_packet(host: Host, packet: Packet) -> None:
        body = packet.body
        if not isinstance(body, Ack) or host.name == body.target:
            return
        if {host.name, body.target} == set(ENDS):
            if packet.sender == body.target:
                result.direct += 1
            else:
                result.indirect += 1

    cluster.world.watchers.append(on_fact)
    cluster.world.packet_watchers.append(on_packet)
    before = _sum_incarnations(cluster)
    first, second = ENDS
    cluster.world.network.cut(first, second)
    helpers = config.indirect_probes
    probe_description = f"{helpers} indirect probes" if helpers else "direct probes only"
    suspicion_s = config.suspicion_min_us / SECOND
    grace = f"{suspicion_s:g} s to refute" if suspicion_s else "no suspicion period"
    cluster.log_step(f"the link between {first} and {second} is cut; {probe_description}, {grace}")
    cluster.run(LASTING_US)
    result.suspicions = recorder.accused
    result.dead_at = sum(len(recorder.marked_dead_times(end)) for end in ENDS)
    result.refuted = _sum_incarnations(cluster) - before
    cluster.log_step(
        f"after {LASTING_US / SECOND:g} s: {result.suspicions} suspicions, "
        f"{result.refuted} refutations, {result.dead_at} false positives"
    )
    return result


def _sum_incarnations(cluster: ExperimentCluster) -> int:
    return sum(cluster.node(end).members.own_record.incarnation for end in ENDS)


OWN_LINK: Final = ExperimentDefinition(
    "own-link",
    2,
    "Don't rely on direct probes alone.",
    "Do probe indirectly through other nodes.",
    run_broken_link_experiment,
)
