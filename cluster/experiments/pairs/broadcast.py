"""Do/don't pairs about the cost of a broadcast, in messages and in links."""

from __future__ import annotations

from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND, ObserveConfig
from cluster.experiments.overlay.simulation import PEERS, OverlayRun, run_overlay_experiment
from cluster.experiments.overlay.traces import BroadcastTrace
from cluster.experiments.pairs.harness import NODES, QUIET, ExperimentCluster
from cluster.experiments.pairs.model import (
    DesignVariant,
    ExperimentDefinition,
    ExperimentResult,
    ExperimentRun,
    Metric,
    check_bound,
    in_seconds,
)
from cluster.facts.envelope import Fact
from cluster.facts.node import MetricsReported
from cluster.protocol.effects import DeliverToListeners
from cluster.protocol.inputs import (
    PublishCommand,
    PublishPerSubscriberCommand,
    SetListenerCountCommand,
)
from cluster.sim.hosts import Host
from cluster.values.members import NodeId

# --- pair 6: one broadcast to 300 subscribers on five nodes ---------------------------------------
#
# A message to a remote process is copied over the network once per recipient. The wrong variant
# sends one message per subscriber, and the right variant sends one per node. Both variants use the
# same nodes and subscribers. Deliveries are counted at each node's driver, and network messages
# come from the exact totals in the nodes' metrics reports.
#
# The wrong variant must also query each member for its subscribers, which takes two messages per
# member. Those messages are not counted.

SUBSCRIBERS_PER_NODE: Final = 60
"""Number of subscribers on each node."""
TOPIC: Final = "show"
PAYLOAD: Final = b"question 7: " + b"x" * 500
METRICS_PERIOD_US: Final = 250 * MS
MESSAGES: Final = ("deliver", "spread")
"""Names of the message types that carry a broadcast to one subscriber and to a whole node."""


class BroadcastCost(Struct):
    """The message counts for one broadcast, as reported by the nodes."""

    messages: int
    """Number of messages sent between nodes."""
    messages_max: int
    """Number of messages that the busiest node sent."""
    deliveries: int
    """Number of deliveries to individual subscribers."""


def run_fan_out_experiment(
    run: ExperimentRun, subscribers_per_node: int = SUBSCRIBERS_PER_NODE
) -> ExperimentResult:
    """Compare sending a broadcast once per subscriber with sending it once per node."""
    per_subscriber = _measure_broadcast(run, "wrong", subscribers_per_node)
    per_node = _measure_broadcast(run, "right", subscribers_per_node)
    subscribers = (NODES * subscribers_per_node, "subscribers")
    return ExperimentResult(
        wrong=_cost_metrics(per_subscriber),
        right=_cost_metrics(per_node),
        claims=(
            check_bound(
                "per subscriber: one network message for each remote subscriber",
                (per_subscriber.messages, "==", (NODES - 1) * subscribers_per_node, "messages"),
                of=subscribers,
            ),
            check_bound(
                "per node: one network message for each remote node",
                (per_node.messages, "==", NODES - 1, "messages"),
                of=subscribers,
            ),
            check_bound(
                "per subscriber: every subscriber receives the broadcast once",
                (per_subscriber.deliveries, "==", NODES * subscribers_per_node, "deliveries"),
                of=subscribers,
            ),
            check_bound(
                "per node: every subscriber receives the broadcast once",
                (per_node.deliveries, "==", NODES * subscribers_per_node, "deliveries"),
                of=subscribers,
            ),
        ),
    )


def _cost_metrics(cost: BroadcastCost) -> tuple[Metric, ...]:
    return (
        Metric("network messages", cost.messages, "messages", code="wire-messages"),
        Metric(
            "messages sent by the busiest node",
            cost.messages_max,
            "messages",
            code="busiest-node-messages",
        ),
        Metric("deliveries to subscribers", cost.deliveries, "deliveries", code="deliveries"),
    )


def _measure_broadcast(
    run: ExperimentRun, variant: DesignVariant, subscribers_per_node: int
) -> BroadcastCost:
    observe = ObserveConfig(metrics_period_us=METRICS_PERIOD_US, traced_messages_per_s=0)
    cluster = ExperimentCluster(run, variant, NODES, replace(QUIET, observe=observe))
    for name in cluster.expected:
        cluster.send_or_raise(name, SetListenerCountCommand(TOPIC, subscribers_per_node))
    cluster.log_step(
        f"{subscribers_per_node} subscribers per node, {NODES * subscribers_per_node} in total"
    )
    publisher = Random(f"{run.seed}/publisher").choice(cluster.expected)
    sent: dict[NodeId, int] = {}
    deliveries = 0

    def on_fact(fact: Fact) -> None:
        if isinstance(fact.payload, MetricsReported):
            wire = sum(fact.payload.sent.get(kind, 0) for kind in MESSAGES)
            sent[fact.node] = sent.get(fact.node, 0) + wire

    def on_delivery(_host: Host, effect: DeliverToListeners) -> None:
        nonlocal deliveries
        deliveries += 1 if effect.listener else subscribers_per_node

    cluster.world.watchers.append(on_fact)
    cluster.world.handover_watchers.append(on_delivery)
    per_subscriber = variant == "wrong"
    command = (
        PublishPerSubscriberCommand(TOPIC, PAYLOAD)
        if per_subscriber
        else PublishCommand(TOPIC, PAYLOAD)
    )
    cluster.send_or_raise(publisher, command)
    description = "one message per subscriber" if per_subscriber else "one message per node"
    cluster.log_step(f"{publisher} broadcasts with {description}")
    cluster.run(2 * SECOND + 2 * METRICS_PERIOD_US)
    wire = sum(sent.values())
    cluster.log_step(f"{wire} network messages produced {deliveries} deliveries")
    return BroadcastCost(wire, max(sent.values(), default=0), deliveries)


PER_SUBSCRIBER: Final = ExperimentDefinition(
    "per-subscriber",
    6,
    "Don't send one message per subscriber.",
    "Do send one message per node, and fan out locally.",
    run_fan_out_experiment,
)


# --- pair 15: a full mesh of a thousand peers compared with a partial view ------------------------
#
# The wrong variant is a full mesh, which has to keep n(n-1)/2 links alive. It also covers flooding
# over a sparse overlay, and reading broadcasts in order of arrival. The right variant uses a
# partial view (HyParView), a self-healing broadcast tree (Plumtree) and causal order.
#
# This pair runs in `cluster.experiments.overlay.simulation`, because cluster nodes know all members and
# don't use these protocols.

LINKS_EACH: Final = 3
"""Maximum ratio of links to peers. Each link has two ends, so a peer has up to six links."""
TICK_S: Final = 15
"""Seconds between Erlang's keepalive ticks on an idle link by default (net_ticktime 60 s, intensity
4).
"""
DUPLICATES_MOST: Final = 0.3
DUPLICATES_FLOODED: Final = 2


def compare_mesh_and_overlay(run: ExperimentRun, peer_count: int = PEERS) -> ExperimentResult:
    """Run an experiment that compares ways to broadcast to many peers. The naive ways are a full
    mesh and flooding. The scalable way gives each peer a few neighbours, sends along a tree and
    delivers in causal order.
    """
    result = run_overlay_experiment(run, peer_count)
    flood_duplicates = _duplicates_per_delivery((result.flood,))
    tree_duplicates = _duplicates_per_delivery(result.measured)
    survivors = result.after_repair.live_peer_count
    missed = sum(
        trace.live_peer_count - trace.count_peers_reached_by(trace.duration_us)
        for trace in result.repaired
    )
    mesh, arrival, cause = result.mesh, result.by_arrival, result.by_cause
    return ExperimentResult(
        wrong=_topology_metrics(
            mesh.links, mesh.links_each, mesh.sent_by_author, flood_duplicates, arrival.too_early
        ),
        right=_overlay_metrics(result, tree_duplicates),
        claims=(
            check_bound(
                "a full mesh needs a link for every pair of peers",
                (mesh.links, "==", peer_count * (peer_count - 1) // 2, "links"),
                of=(peer_count, "peers"),
            ),
            check_bound(
                "with partial views, a peer has at most six links on average",
                (round(2 * result.links / peer_count, 1), "<=", 2 * LINKS_EACH, "links per peer"),
                of=(peer_count, "peers"),
            ),
            check_bound(
                "flooding sends at least two duplicates per delivery",
                (flood_duplicates, ">=", DUPLICATES_FLOODED, "duplicates per delivery"),
                of=(result.flood.delivery_count, "deliveries"),
            ),
            check_bound(
                "an established broadcast tree sends few duplicates",
                (tree_duplicates, "<", DUPLICATES_MOST, "duplicates per delivery"),
                of=(sum(trace.delivery_count for trace in result.measured), "deliveries"),
            ),
            check_bound(
                "after 30% of peers fail, the repaired overlay reaches every survivor",
                (missed, "==", 0, "missed deliveries"),
                of=(survivors * len(result.repaired), "expected deliveries"),
            ),
            check_bound(
                "in arrival order, some replies are delivered before their question",
                (arrival.too_early, ">", 0, "replies"),
                of=(arrival.read, "replies delivered"),
            ),
            check_bound(
                "in causal order, no reply is delivered before its question",
                (cause.too_early, "==", 0, "replies"),
                of=(cause.read, "replies delivered"),
            ),
            check_bound(
                "in causal order, every peer receives every reply",
                (cause.unread, "==", 0, "undelivered"),
                of=(cause.answers * survivors, "expected deliveries"),
            ),
        ),
    )


def _topology_metrics(
    links: int, max_links: int, max_sent: int, duplicate_ratio: float, early_replies: int
) -> tuple[Metric, ...]:
    return (
        Metric("links", links, "links", code="links"),
        Metric("links of the busiest peer", max_links, "links", code="busiest-peer-links"),
        Metric(
            "keepalives per peer (one per link every 15 s)",
            round(max_links / TICK_S, 1),
            "per second",
            code="ticks",
        ),
        Metric(
            "messages per broadcast from the busiest peer",
            max_sent,
            "messages",
            code="busiest-peer-copies",
        ),
        Metric("duplicates per delivery", duplicate_ratio, code="duplicates"),
        Metric(
            "replies delivered before their question",
            early_replies,
            "replies",
            code="causality-violations",
        ),
    )


def _overlay_metrics(result: OverlayRun, duplicate_ratio: float) -> tuple[Metric, ...]:
    calm, disaster = result.healthy, result.during_failure
    return (
        *_topology_metrics(
            result.links,
            result.most_links,
            calm.most_sent,
            duplicate_ratio,
            result.by_cause.too_early,
        ),
        Metric("longest broadcast path", max(calm.hops_per_peer()), "hops", code="max-hops"),
        Metric(
            "time to reach every peer", in_seconds(calm.duration_us), "s", code="broadcast-time"
        ),
        Metric("time to repair the overlay", in_seconds(result.repair_us), "s", code="repair-time"),
        Metric(
            "peers reached during the failure",
            disaster.count_peers_reached_by(disaster.duration_us),
            f"of {disaster.live_peer_count} survivors",
            code="reached-during-failure",
        ),
        Metric(
            "peers reached over non-tree links",
            len(disaster.grafted),
            "peers",
            code="reached-off-tree",
        ),
        Metric(
            "messages delayed for causal order",
            result.by_cause.held_back,
            "messages",
            code="held-back",
        ),
        Metric(
            "largest causal buffer on one peer",
            result.by_cause.waiting_most,
            "messages",
            code="max-held-back",
        ),
    )


def _duplicates_per_delivery(traces: tuple[BroadcastTrace, ...]) -> float:
    """Return how many redundant copies of a broadcast a peer received, on average."""
    delivered = sum(trace.delivery_count for trace in traces)
    duplicates = sum(len(trace.duplicates_us) for trace in traces)
    return round(duplicates / delivered, 2) if delivered else 0.0


FULL_MESH: Final = ExperimentDefinition(
    "full-mesh",
    15,
    "Don't keep a full mesh at a thousand nodes.",
    "Do use partial views, a broadcast tree and causal delivery.",
    compare_mesh_and_overlay,
)
