"""Tests that a node detects an outdated disk from the commit counts that its peers report."""

from __future__ import annotations

import pytest

from cluster.config import DEMO, SECOND
from cluster.protocol.messages import PutRequest
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.simulator import World


@pytest.mark.slow
def test_older_copy_is_detected_after_it_has_accepted_writes_in_isolation() -> None:
    world = World(1, DEMO)
    SimulatedCluster(world).start_initial_nodes(3)

    def write(count: int) -> None:
        for number in range(count):
            world.ask("n2", PutRequest(b"k%d" % number, b"v"), lambda _response: None)
        world.run(world.now + SECOND)

    world.run(world.now + 3 * SECOND)
    host = world.host("n2")
    backup = host.disk.backup()
    write(1)
    world.kill("n2")
    host.disk = backup
    for peer in ("n1", "n3"):
        world.network.cut(host.name, world.host(peer).name)
    world.start("n2")
    write(20)
    assert host.halted is None
    assert len(host.disk.partition_key_pairs()) == 20
    world.network.heal()
    assert world.run_until(lambda: host.halted is not None, 20 * SECOND)
    assert host.halted is not None
    assert host.halted.kind == "older-copy"
