"""A simulation of a thousand overlay peers that measures the cost and reliability of broadcasts.

`run_overlay_experiment` traces the broadcasts and runs the questions in one simulation, so the talk shows the
same data that the `full-mesh` pair checks. The results depend only on the seed, because all
randomness comes from named streams and peers are named in order of creation.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from cluster.config import MS, SECOND, PlumtreeConfig
from cluster.experiments.overlay.broadcast import Flooding
from cluster.experiments.overlay.messages import (
    BroadcastId,
    BroadcastMessage,
    DeliverBroadcast,
    FloodCopy,
    PeerId,
    SendToPeer,
)
from cluster.experiments.overlay.questions import CausalOrderExperiment, CausalOrderResult
from cluster.experiments.overlay.traces import BroadcastRecorder, BroadcastTrace
from cluster.experiments.overlay.world import EVEN_DELAYS, REORDERING, OverlaySimulation
from cluster.experiments.pairs.model import DesignVariant, ExperimentRun

PEERS: Final = 1_000
SETTLE_US: Final = 30 * SECOND
"""Microseconds to run after all peers have joined, which allows three shuffles per peer."""
BROADCAST_US: Final = 2_500 * MS
"""Microseconds to run after each broadcast, so that it and its announcements can spread."""
WARM_UP_BROADCASTS: Final = 4
"""Number of warm-up broadcasts that form the tree before measurements start. One comes from the
measured source.
"""
MEASURED_BROADCASTS: Final = 8
KILLED: Final = 0.3
REPAIR_US: Final = 15 * SECOND
"""Microseconds allowed for repair, which covers one shuffle and three promotion checks per peer."""
POLL_INTERVAL_US: Final = 100 * MS


class FullMeshBroadcastCost(Struct, frozen=True):
    links: int
    links_each: int
    sent_by_author: int
    reached: int
    """Number of peers that received the broadcast, including its author."""


class OverlayRun(Struct, frozen=True):
    """All measurements from one run of the overlay experiment."""

    mesh: FullMeshBroadcastCost
    links: int
    most_links: int
    """Largest number of links at any one peer."""
    flood: BroadcastTrace
    healthy: BroadcastTrace
    """Trace of a tree broadcast without failures."""
    during_failure: BroadcastTrace
    """Trace of the broadcast that was published at the moment when the peers were killed."""
    after_repair: BroadcastTrace
    """Trace of a broadcast along the repaired tree."""
    measured: tuple[BroadcastTrace, ...]
    """Traces of the measured broadcasts before the failures."""
    repaired: tuple[BroadcastTrace, ...]
    """Traces of the measured broadcasts after the repair."""
    repair_us: int
    """Microseconds from the failures until the overlay was connected and had no links to dead
    peers.
    """
    by_arrival: CausalOrderResult
    by_cause: CausalOrderResult


def run_overlay_experiment(run: ExperimentRun, peers: int = PEERS) -> OverlayRun:
    """Run the overlay experiment, which measures a full mesh, flooding, tree broadcast, recovery
    from failures and causal ordering.
    """
    mesh = _measure_full_mesh(peers)
    run.log_step("wrong", 0, f"a full mesh of {peers:,} peers has {mesh.links:,} links")
    run.log_step("wrong", 0, f"one broadcast costs its sender {mesh.sent_by_author} messages")
    world = OverlaySimulation(run.seed)
    recorder = BroadcastRecorder(world)
    rng = world.random.stream("authors")
    source = PeerId("p0000")

    def log_step(variant: DesignVariant, text: str) -> None:
        run.log_step(variant, world.now, text)

    world.add_peers(peers)
    log_step("right", f"{peers:,} peers have joined, one every 5 ms")
    world.run(SETTLE_US)
    links = len(world.links())
    most_links = max(len(peer.view.active) for peer in world.peers.values())
    log_step("right", f"the overlay has {links:,} links, at most {most_links} per peer")

    recorder.begin()
    log_step("wrong", "one broadcast floods every link of the overlay")
    world.flood(source, 1)
    world.run(BROADCAST_US)
    flood = recorder.finish("Flooding every link")

    for author in (source, *rng.sample(list(world.peers), WARM_UP_BROADCASTS - 1)):
        world.publish(author)
        world.run(BROADCAST_US)
    authors = [source, *rng.sample(list(world.peers), MEASURED_BROADCASTS - 1)]
    measured = [_trace_broadcast(world, recorder, author, "Broadcast tree") for author in authors]
    log_step(
        "right",
        f"{WARM_UP_BROADCASTS} broadcasts form a tree, and {MEASURED_BROADCASTS} more are measured",
    )

    # Keep the source alive, so that the same peer can broadcast before and after the failures.
    victims = rng.sample([n for n in world.peers if n != source], round(KILLED * peers))
    recorder.begin()
    world.kill(victims)
    killed_at = world.now
    log_step("right", f"{len(victims)} peers fail just as a broadcast starts")
    world.publish(source)
    repair_us = 0
    while world.now < killed_at + REPAIR_US:
        world.run(POLL_INTERVAL_US)
        if (
            not repair_us
            and not world.count_one_sided_links()
            and world.count_connected_components() == 1
        ):
            repair_us = world.now - killed_at
            log_step("right", "the overlay is connected and has no links to failed peers")
    disaster = recorder.finish(f"{len(victims)} peers fail at the start", layout_from=measured[0])

    authors = [source, *rng.sample(list(world.peers), MEASURED_BROADCASTS - 1)]
    repaired = [_trace_broadcast(world, recorder, author, "After the repair") for author in authors]
    after_repair = _trace_broadcast(world, recorder, source, "After the repair")
    log_step("right", f"{MEASURED_BROADCASTS} more broadcasts from different peers are measured")

    world.air = REORDERING
    by_arrival = CausalOrderExperiment(world, causal_delivery=False).run()
    log_step("wrong", "messages are delivered in arrival order (4 channels, jitter up to 0.4 s)")
    by_cause = CausalOrderExperiment(world, causal_delivery=True).run()
    log_step("right", "messages are delivered in causal order over the same links")
    world.air = EVEN_DELAYS
    return OverlayRun(
        mesh=mesh,
        links=links,
        most_links=most_links,
        flood=flood,
        healthy=measured[0],
        during_failure=disaster,
        after_repair=after_repair,
        measured=tuple(measured),
        repaired=tuple(repaired),
        repair_us=repair_us,
        by_arrival=by_arrival,
        by_cause=by_cause,
    )


def record_broadcast_traces(seed: int, peer_count: int = PEERS) -> tuple[BroadcastTrace, ...]:
    """Run the overlay experiment, and return traces of how four broadcasts spread. The first
    broadcast uses flooding. The others use the broadcast tree before, during and after the failure
    of many peers.
    """
    result = run_overlay_experiment(ExperimentRun(seed), peer_count)
    return result.flood, result.healthy, result.during_failure, result.after_repair


def _trace_broadcast(
    world: OverlaySimulation, recorder: BroadcastRecorder, author: PeerId, title: str
) -> BroadcastTrace:
    recorder.begin()
    world.publish(author)
    world.run(BROADCAST_US)
    return recorder.finish(title)


def _measure_full_mesh(peer_count: int) -> FullMeshBroadcastCost:
    """Measure one broadcast in a full mesh of `peer_count` peers."""
    names = [PeerId(f"p{number:04}") for number in range(peer_count)]
    floods = {name: Flooding(name, PlumtreeConfig(), forward_received=False) for name in names}
    author, *others = names
    links = peer_count * len(others) // 2
    effects = floods[author].publish(BroadcastMessage(BroadcastId(author, 1)), others)
    copies = [
        (effect.to, effect.message)
        for effect in effects
        if isinstance(effect, SendToPeer) and isinstance(effect.message, FloodCopy)
    ]
    reached = sum(isinstance(effect, DeliverBroadcast) for effect in effects)
    for to, copy in copies:
        peer_effects = floods[to].receive(copy, author, [name for name in names if name != to])
        reached += sum(isinstance(effect, DeliverBroadcast) for effect in peer_effects)
    return FullMeshBroadcastCost(links, len(others), len(copies), reached)
