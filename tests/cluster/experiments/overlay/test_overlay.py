"""Tests of the simulated overlay: symmetry, connectivity after failures and determinism."""

from __future__ import annotations

import pytest

from cluster.config import MS, SECOND, CausalConfig
from cluster.experiments.overlay.messages import PeerId
from cluster.experiments.overlay.questions import CausalOrderExperiment
from cluster.experiments.overlay.simulation import record_broadcast_traces
from cluster.experiments.overlay.traces import (
    NEVER,
    NOBODY,
    BroadcastRecorder,
    BroadcastTrace,
    tree_depths,
)
from cluster.experiments.overlay.world import REORDERING, LinkDelays, OverlaySimulation

SMALL = 120


def grown(seed: int, air: LinkDelays | None = None, count: int = SMALL) -> OverlaySimulation:
    world = OverlaySimulation(seed, delays=air or LinkDelays())
    world.add_peers(count)
    world.run(30 * SECOND)
    return world


def wave(world: OverlaySimulation, author: PeerId, us: int = 4 * SECOND) -> BroadcastTrace:
    recorder = BroadcastRecorder(world)
    recorder.begin()
    world.publish(author)
    world.run(us)
    world.watchers.pop()
    return recorder.finish("one")


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
def test_overlay_stays_symmetric_and_connected_after_30_percent_of_peers_die(seed: int) -> None:
    print("seed", seed)
    world = grown(seed)
    assert (world.count_one_sided_links(), world.count_connected_components()) == (0, 1)
    assert len(world.links()) <= 3 * SMALL
    doomed = world.random.stream("doomed").sample(list(world.peers), SMALL * 3 // 10)
    world.kill(doomed)
    assert world.count_one_sided_links() > 0
    world.run(15 * SECOND)
    assert (world.count_one_sided_links(), world.count_connected_components()) == (0, 1)
    author = next(iter(world.peers))
    seen = wave(world, author)
    assert (
        seen.count_peers_reached_by(seen.duration_us) == seen.live_peer_count == SMALL - len(doomed)
    )


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_broadcast_during_a_mass_failure_reaches_all_survivors(seed: int) -> None:
    print("seed", seed)
    world = grown(seed)
    author = PeerId("p0000")
    for _ in range(2):
        wave(world, author)
    recorder = BroadcastRecorder(world)
    recorder.begin()
    others = [name for name in world.peers if name != author]
    world.kill(world.random.stream("doomed").sample(others, SMALL * 3 // 10))
    world.publish(author)
    world.run(15 * SECOND)
    seen = recorder.finish("as they die")
    assert seen.count_peers_reached_by(seen.duration_us) == seen.live_peer_count
    assert seen.grafted
    assert all(seen.reached[peer] == NEVER for peer in seen.dead)


@pytest.mark.slow
def test_dead_peers_are_gradually_evicted_from_passive_views() -> None:
    world = grown(3)
    world.kill(list(world.peers)[10:46])

    def remembered() -> int:
        return sum(n in world.dead for peer in world.peers.values() for n in peer.view.passive)

    before = remembered()
    world.run(300 * SECOND)
    assert before > 500
    assert remembered() < 0.6 * before


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_first_broadcast_builds_a_tree_that_serves_every_author(seed: int) -> None:
    world = grown(seed)
    first = wave(world, PeerId("p0000"))
    assert len(first.duplicates_us) > first.delivery_count
    for number in (0, 17, 60, 111):
        seen = wave(world, PeerId(f"p{number:04}"))
        assert seen.count_peers_reached_by(seen.duration_us) == SMALL
        assert len(seen.duplicates_us) < 0.3 * seen.delivery_count
        assert seen.parent.count(NOBODY) == 1
        assert seen.most_sent <= 6


@pytest.mark.slow
@pytest.mark.long
def test_order_is_violated_only_with_jitter_and_without_causal_delivery() -> None:
    early: dict[tuple[bool, bool], int] = {}
    for jitter in (False, True):
        for ordered in (False, True):
            world = grown(5)
            for _ in range(3):
                wave(world, PeerId("p0000"))
            world.air = REORDERING if jitter else LinkDelays()
            readings = CausalOrderExperiment(world, causal_delivery=ordered).run()
            assert readings.answers == 3 * readings.questions > 0
            assert readings.waiting_most <= CausalConfig().waiting_max
            assert (readings.unread, readings.refused) == (0, 0)
            early[jitter, ordered] = readings.too_early
    # A reply overtakes its question only with network jitter and without causal delivery. Without
    # jitter, FIFO links and a stable tree already preserve the order.
    assert early.pop((True, False)) > 0
    assert set(early.values()) == {0}


@pytest.mark.slow
def test_broadcast_traces_are_determined_by_the_seed() -> None:
    first, again, other = (record_broadcast_traces(seed, 60) for seed in (1, 1, 2))
    assert first == again
    assert first != other
    assert [wave.title for wave in first] == [wave.title for wave in other]


@pytest.mark.slow
def test_broadcast_trace_has_consistent_counts() -> None:
    flood, calm, disaster, after = record_broadcast_traces(4, 60)
    assert calm.count_peers_reached_by(NEVER) == 0
    assert calm.count_peers_reached_by(0) == 1
    assert calm.count_peers_reached_by(calm.duration_us) == calm.live_peer_count == 60
    assert len(flood.duplicates_us) > 2 * len(calm.duplicates_us)
    assert disaster.tree == calm.parent
    assert after.live_peer_count == 42
    hops = calm.hops_per_peer()
    assert hops[calm.source] == 0
    assert all(hops[peer] == hops[calm.parent[peer]] + 1 for peer in range(60) if hops[peer])


def test_depth_calculation_terminates_on_a_parent_cycle() -> None:
    assert tree_depths((NOBODY, 0, 1, 4, 3), 0) == (0, 1, 2, NEVER, NEVER)


@pytest.mark.slow
def test_death_is_not_detected_before_the_connection_breaks() -> None:
    world = grown(2)
    victim = PeerId("p0050")
    neighbours = list(world.peers[victim].view.active)
    assert neighbours
    world.kill([victim])
    world.run(20 * MS - 1)
    assert all(victim in world.peers[name].view.active for name in neighbours)
    world.run(400 * MS)
    assert not any(victim in world.peers[name].view.active for name in neighbours)
