"""Pairs about telling everybody: what one broadcast costs, at subscribers and at links."""

from __future__ import annotations

from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND, ObserveConfig
from cluster.effects import DeliverToListeners
from cluster.experiments.overlay_world import PEERS, BroadcastTrace, OverlayRun, play_overlay
from cluster.experiments.pair_cluster import QUIET, PairCluster
from cluster.experiments.pair_record import (
    Figure,
    Pair,
    PairOutcome,
    PairRun,
    Way,
    check,
    in_seconds,
)
from cluster.facts import Fact, PulseReported
from cluster.inputs import ListenCommand, PublishCommand, ScatterCommand
from cluster.membership.members import NodeId
from cluster.sim.world import Host

# --- pair 6: one broadcast for 300 subscribers on five nodes, sent once a subscriber and once a node ---
#
# The deck's own problem: what is sent to a remote process is copied over the network, once for each.
# Both ways are really sent, by the same nodes to the same subscribers: those who listen through the
# driver of each node, so that a delivery is one that arrived there. What went over the wire is what
# the nodes say themselves, in the exact totals of their pulses. That the naive way must first ask who
# has how many subscribers (two messages a member) is left out of its count: it is bad enough without.

NODES: Final = 5
EACH: Final = 60
"""Subscribers at each node."""
TOPIC: Final = "show"
PAYLOAD: Final = b"question 7: " + b"x" * 500
PULSE_US: Final = 250 * MS
MESSAGES: Final = ("deliver", "spread")
"""What carries a broadcast, as pulses call it: for one subscriber, and for a whole node."""


class BroadcastCost(Struct):
    """The messages of one broadcast, as the nodes counted them."""

    wire: int
    """Messages sent from node to node."""
    most_wire: int
    """Of them, by the busiest node."""
    handed: int
    """Messages that subscribers were handed, one by one."""


def play_per_subscriber(run: PairRun, each: int = EACH) -> PairOutcome:
    """The same broadcast both ways."""
    apart = _broadcast(run, "wrong", each)
    grouped = _broadcast(run, "right", each)
    subscribers = (NODES * each, "subscribers")
    return PairOutcome(
        wrong=_cost_figures(apart),
        right=_cost_figures(grouped),
        claims=(
            check(
                "to each subscriber: a message for everybody who is elsewhere",
                (apart.wire, "==", (NODES - 1) * each, "messages"),
                of=subscribers,
            ),
            check(
                "to each node: one message for each other node",
                (grouped.wire, "==", NODES - 1, "messages"),
                of=subscribers,
            ),
            check(
                "to each subscriber: everybody gets it once",
                (apart.handed, "==", NODES * each, "deliveries"),
                of=subscribers,
            ),
            check(
                "to each node: everybody gets it once",
                (grouped.handed, "==", NODES * each, "deliveries"),
                of=subscribers,
            ),
        ),
    )


def _cost_figures(cost: BroadcastCost) -> tuple[Figure, ...]:
    return (
        Figure("messages on the wire", cost.wire, "messages", code="wire-messages"),
        Figure(
            "sent by the busiest node", cost.most_wire, "messages", code="busiest-node-messages"
        ),
        Figure("deliveries to subscribers", cost.handed, "deliveries", code="deliveries"),
    )


def _broadcast(run: PairRun, way: Way, each: int) -> BroadcastCost:
    observe = ObserveConfig(pulse_period_us=PULSE_US, traced_messages_per_s=0)
    cluster = PairCluster(run, way, NODES, replace(QUIET, observe=observe))
    for name in cluster.expected:
        cluster.order(name, ListenCommand(TOPIC, each))
    cluster.note(f"{each} subscribers at each node, {NODES * each} together")
    publisher = Random(f"{run.seed}/publisher").choice(cluster.expected)
    sent: dict[NodeId, int] = {}
    handed = 0

    def hear(fact: Fact) -> None:
        if isinstance(fact.payload, PulseReported):
            wire = sum(fact.payload.sent.get(kind, 0) for kind in MESSAGES)
            sent[fact.node] = sent.get(fact.node, 0) + wire

    def hand(_host: Host, effect: DeliverToListeners) -> None:
        nonlocal handed
        handed += 1 if effect.listener else each

    cluster.world.watchers.append(hear)
    cluster.world.handover_watchers.append(hand)
    apart = way == "wrong"
    command = ScatterCommand(TOPIC, PAYLOAD) if apart else PublishCommand(TOPIC, PAYLOAD)
    cluster.order(publisher, command)
    how = "one message for each subscriber" if apart else "one message for each node"
    cluster.note(f"{publisher} publishes one broadcast, {how}")
    cluster.run(2 * SECOND + 2 * PULSE_US)
    wire = sum(sent.values())
    cluster.note(f"the nodes have sent {wire} messages, {handed} deliveries were made")
    return BroadcastCost(wire, max(sent.values(), default=0), handed)


PER_SUBSCRIBER: Final = Pair(
    "per-subscriber",
    6,
    "Don't send a message to every subscriber.",
    "Do send one to every node, and hand it out there.",
    play_per_subscriber,
)


# --- pair 15: a thousand peers, all linked with all, and each linked with a few -------------------
#
# The wrong way is the full mesh, with n(n-1)/2 links to keep alive; and, once links are few, flooding
# them all, and reading letters as they come. The right way is a partial view of few links (HyParView),
# broadcast along a tree that mends itself (Plumtree), and causal order.
#
# Simulated from end to end (`cluster.experiments.overlay_world`): the nodes of the bundled cluster know
# all members, and do not run these protocols.

LINKS_EACH: Final = 3
"""Links for each peer that the views may add up to: six ends each."""
TICK_S: Final = 15
"""A silent link is ticked this often by Erlang's default (net_ticktime 60 s, intensity 4)."""
DUPLICATES_MOST: Final = 0.3
DUPLICATES_FLOODED: Final = 2


def play_full_mesh(run: PairRun, peers: int = PEERS) -> PairOutcome:
    seen = play_overlay(run, peers)
    flooded, formed = _wasted((seen.flood,)), _wasted(seen.judged)
    survivors = seen.after.living
    missed = sum(trace.living - trace.had_by(trace.lasts_us) for trace in seen.repaired)
    arrival, cause = seen.by_arrival, seen.by_cause
    return PairOutcome(
        wrong=_mesh_figures(seen, flooded),
        right=_overlay_figures(seen, formed),
        claims=(
            check(
                "a full mesh needs a link for every pair of peers",
                (seen.mesh.links, "==", peers * (peers - 1) // 2, "links"),
                of=(peers, "peers"),
            ),
            check(
                "partial views need at most three a peer",
                (seen.links, "<=", LINKS_EACH * peers, "links"),
                of=(peers, "peers"),
            ),
            check(
                "flooding these links, every delivery brings two copies for nothing, or more",
                (flooded, ">=", DUPLICATES_FLOODED, "duplicates a delivery"),
                of=(seen.flood.deliveries, "deliveries"),
            ),
            check(
                "along the tree, once it has formed, hardly any",
                (formed, "<", DUPLICATES_MOST, "duplicates a delivery"),
                of=(sum(trace.deliveries for trace in seen.judged), "deliveries"),
            ),
            check(
                "after 30 % have died and links are repaired, a broadcast misses nobody who lives",
                (missed, "==", 0, "missed"),
                of=(survivors * len(seen.repaired), "survivors, all broadcasts"),
            ),
            check(
                "read as they arrive, some answers come before their question",
                (arrival.too_early, ">", 0, "answers"),
                of=(arrival.read, "answers read"),
            ),
            check(
                "in causal order, none does",
                (cause.too_early, "==", 0, "answers"),
                of=(cause.read, "answers read"),
            ),
            check(
                "and everybody reads every answer",
                (cause.unread, "==", 0, "unread"),
                of=(cause.answers * survivors, "answers and readers"),
            ),
        ),
    )


def _mesh_figures(seen: OverlayRun, flooded: float) -> tuple[Figure, ...]:
    mesh = seen.mesh
    return (
        Figure("links", mesh.links, "links", code="links"),
        Figure("links of the busiest peer", mesh.links_each, "links", code="busiest-peer-links"),
        Figure(
            "ticks of one peer, at one a link in 15 s",
            _ticks(mesh.links_each),
            "a second",
            code="ticks",
        ),
        Figure(
            "copies sent by the busiest peer, one broadcast",
            mesh.sent_by_author,
            "copies",
            code="busiest-peer-copies",
        ),
        Figure("duplicates a delivery", flooded, code="duplicates"),
        Figure(
            "answers read before their question",
            seen.by_arrival.too_early,
            "answers",
            code="causality-violations",
        ),
    )


def _overlay_figures(seen: OverlayRun, formed: float) -> tuple[Figure, ...]:
    calm, disaster = seen.calm, seen.disaster
    return (
        Figure("links", seen.links, "links", code="links"),
        Figure("links of the busiest peer", seen.most_links, "links", code="busiest-peer-links"),
        Figure(
            "ticks of one peer, at one a link in 15 s",
            _ticks(seen.most_links),
            "a second",
            code="ticks",
        ),
        Figure(
            "copies sent by the busiest peer, one broadcast",
            calm.most_sent,
            "copies",
            code="busiest-peer-copies",
        ),
        Figure("duplicates a delivery", formed, code="duplicates"),
        Figure(
            "answers read before their question",
            seen.by_cause.too_early,
            "answers",
            code="causality-violations",
        ),
        Figure("the farthest peer", max(calm.hops()), "hops", code="max-hops"),
        Figure("until the last peer has it", in_seconds(calm.lasts_us), "s", code="broadcast-time"),
        Figure(
            "until links are whole after the deaths",
            in_seconds(seen.repair_us),
            "s",
            code="repair-time",
        ),
        Figure(
            "reached by the broadcast that began as they died",
            disaster.had_by(disaster.lasts_us),
            f"of {disaster.living} who live",
            code="reached-during-failure",
        ),
        Figure(
            "of them, over links that were none of the tree's",
            len(disaster.mended),
            "peers",
            code="reached-off-tree",
        ),
        Figure(
            "letters held back until their turn",
            seen.by_cause.held_back,
            "letters",
            code="held-back",
        ),
        Figure(
            "most that waited at one peer",
            seen.by_cause.waiting_most,
            "letters",
            code="max-held-back",
        ),
    )


def _wasted(traces: tuple[BroadcastTrace, ...]) -> float:
    """Copies that came for nothing, for each delivery."""
    delivered = sum(trace.deliveries for trace in traces)
    return round(sum(len(trace.again) for trace in traces) / delivered, 2) if delivered else 0.0


def _ticks(links: int) -> float:
    return round(links / TICK_S, 1)


FULL_MESH: Final = Pair(
    "full-mesh",
    15,
    "Don't link everybody with everybody for ever.",
    "Do know few and reach all: a partial view, a broadcast tree, causal order.",
    play_full_mesh,
)
