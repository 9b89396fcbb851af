"""Tests of a node whose start with an empty disk is interrupted."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.config import DEMO, SECOND
from cluster.node.node import SAVED_STATE
from cluster.protocol.messages import PutRequest
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.simulator import World


def three_nodes_with_a_key() -> SimulatedCluster:
    cluster = SimulatedCluster(World(1, replace(DEMO, ring=replace(DEMO.ring, partitions=1))))
    cluster.start_initial_nodes(3)
    cluster.wait(cluster.has_converged, 10 * SECOND, "the cluster forms")
    (written,) = cluster.send_requests([("n1", PutRequest(b"k", b"v", w=3))])
    assert written.is_write_ack
    return cluster


def test_node_that_crashes_while_it_joins_still_fetches_its_partitions() -> None:
    cluster = three_nodes_with_a_key()
    world = cluster.world
    world.kill("n3")
    world.wipe_disk("n3")
    # n3 crashes when it has saved the cluster's identity, but no ring with the other members.
    world.start("n3", ("n1",))
    disk = world.host("n3").disk
    assert world.run_until(lambda: SAVED_STATE in disk.durable.metas, SECOND)
    world.kill("n3")
    world.start("n3", ("n1",))
    assert world.run_until(lambda: not cluster.node("n3").transfers.receiving, 10 * SECOND)
    assert disk.record(0, b"k") is not None


def test_node_that_has_left_exits_if_it_cannot_discard_its_data() -> None:
    cluster = three_nodes_with_a_key()
    world, host = cluster.world, cluster.world.host("n3")
    world.leave("n3")
    cluster.wait(lambda: host.node is None, 10 * SECOND, "n3 leaves")
    # The mark on the disk would make the next restart discard the writes of this process too.
    host.disk.full = True
    world.start("n3", ("n1",))
    cluster.run(SECOND)
    assert host.node is None
    assert host.halted.failed
    host.disk.full = False
    world.start("n3", ("n1",))
    cluster.wait(cluster.has_converged, 10 * SECOND, "n3 joins")
    assert host.disk.record(0, b"k") is not None
