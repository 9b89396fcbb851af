"""Tests of the `SimulatedCluster` helper."""

from __future__ import annotations

import pytest

from cluster.config import DEMO, SECOND
from cluster.protocol.messages import GetRequest, Packet, PutRequest
from cluster.sim.cluster import NotReachedError, SimulatedCluster
from cluster.sim.hosts import Host
from cluster.sim.simulator import World

pytestmark = pytest.mark.slow


def _cluster(world: World, size: int = 3) -> SimulatedCluster:
    cluster = SimulatedCluster(world)
    cluster.start_initial_nodes(size)
    cluster.wait(cluster.has_converged, 30 * SECOND, "the nodes agree")
    return cluster


def test_written_values_are_readable_and_equal_on_all_owners() -> None:
    cluster = _cluster(World(1, DEMO))
    keys = [b"k%d" % number for number in range(100)]
    assert all(
        answer.is_write_ack
        for answer in cluster.send_requests(("n1", PutRequest(k, k)) for k in keys)
    )
    cluster.run(SECOND)
    assert cluster.divergent_keys(keys) == []
    answers = cluster.send_requests(("n2", GetRequest(key)) for key in keys)
    assert [answer.values for answer in answers] == [(key.decode(),) for key in keys]


def test_cluster_does_not_agree_until_a_killed_node_restarts() -> None:
    cluster = _cluster(World(1, DEMO))
    cluster.world.kill("n3")
    assert not cluster.membership_and_ring_agree()
    with pytest.raises(NotReachedError, match=r" 2 s: n3 is back"):
        cluster.wait(cluster.membership_and_ring_agree, 2 * SECOND, "n3 is back")
    cluster.world.start("n3", ("n1",))
    cluster.wait(cluster.has_converged, 30 * SECOND, "n3 is back")
    assert cluster.hints_delivered()


def test_observer_sees_every_delivered_packet() -> None:
    heard: list[Packet] = []

    def hear(_host: Host, packet: Packet) -> None:
        heard.append(packet)

    world = World(1, DEMO)
    world.packet_watchers.append(hear)
    _cluster(world)
    assert len(heard) == world.delivered
