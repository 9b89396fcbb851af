"""A process that no peer admits never displaces the node whose name it uses.

The tests combine the architecture, the age of the clone's data directory and its advertised address
with a seeded series of starts of the clone, restarts of the original and writes.
"""

from __future__ import annotations

from itertools import product
from random import Random
from typing import Literal, get_args

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, ArchitectureConfig, ArchitectureName
from cluster.protocol.membership.moves import MOVE_CHECK_US
from cluster.protocol.messages import PutRequest
from cluster.sim.disk import Disk
from cluster.sim.hosts import Host
from cluster.sim.simulator import World, copy_host_name
from cluster.values.members import NodeId
from tests.cluster.node.masters.small_cluster import Mastered
from tests.cluster.node.masters.three_voters import THREE

Age = Literal["older", "current", "empty"]
ARCHITECTURES = get_args(ArchitectureName)
CLONES = [("older", False), ("older", True), ("current", False), ("current", True), ("empty", True)]
"""The age of the directory, and whether the clone advertises the original's address. An empty
directory at another address is no clone, but a replacement.
"""


class ClonedCluster(Mastered):
    """Three nodes, and a second machine with the name of one of them."""

    def __init__(
        self, kind: ArchitectureName, age: Age, *, shares_address: bool, name: str, seed: int = 1
    ) -> None:
        ring = replace(DEMO.ring, partitions=4)
        config = replace(DEMO, architecture=ArchitectureConfig(kind, THREE), ring=ring)
        self.world = World(seed, config)
        self.name, self.shares_address = NodeId(name), shares_address
        self.peers = tuple(peer for peer in THREE if peer != name)
        self.acknowledged: list[str] = []
        for each in THREE:
            self.start(each)
        self.wait(3)
        self.original = self.world.host(name)
        self.clone = self.world.host(copy_host_name(name))
        self.write()
        directories = {"empty": Disk(), "older": self.original.disk.backup()}
        self.write()
        directories["current"] = self.original.disk.backup()
        self.directory = directories[age]

    def write(self) -> None:
        """Write a new key, and wait until the peers know the resulting commit counts."""
        key = f"key{len(self.acknowledged)}"
        assert self.until(lambda: self.put(self.name, key, "value") == "ok")
        self.acknowledged.append(key)
        self.wait(1)

    def start_clone(self, seeds: tuple[str, ...] = ()) -> None:
        advertises = self.name if self.shares_address else ""
        self.world.start_copy(self.name, self.directory, seeds or self.peers, advertises=advertises)

    def start_rejected_clone(self, seeds: tuple[str, ...] = ()) -> None:
        self.start_clone(seeds)
        assert self.until(lambda: self.clone.halted is not None, 5), "the clone keeps running"
        assert self.clone.halted is not None
        assert self.clone.halted.kind in ("name-taken", "older-copy")
        self.wait(0.1)

    def start_isolated_clone(self) -> None:
        """Run the clone with clients, but without a network."""
        self.cut(self.clone.name)
        self.start_clone()
        self.wait(1.5)
        for number in range(20):
            request = PutRequest(b"stray%d" % number, b"value")
            self.world.ask(self.clone.name, request, lambda _response: None)
        self.wait(0.2)
        self.world.kill(self.clone.name)
        self.wait(0.1)
        self.heal()

    def restart_original(self, *, loses_power: bool) -> None:
        """Restart the original, and start the clone while the original is down. A clone that has
        every key and its own address stays down, because its start would be a valid move.
        """
        self.world.kill(self.name, silent=loses_power)
        self.wait(0.1)
        stored = set(self.original.disk.partition_key_pairs())
        if self.shares_address or not stored <= set(self.directory.partition_key_pairs()):
            self.start_clone()
        self.wait(1.5)
        self.start(self.name)
        self.wait(2)
        self.world.kill(self.clone.name)

    def peers_follow(self, host: Host) -> bool:
        """Return whether all peers have the process of this host as alive."""
        views = [self.node(peer).members for peer in self.peers]
        return host.node is not None and all(
            view.is_alive(self.name) and view.records[self.name].epoch == host.disk.epoch
            for view in views
        )

    def serves_every_key(self) -> bool:
        return all(self.get(self.peers[0], key) == "value" for key in self.acknowledged)


def check_series(kind: ArchitectureName, age: Age, shares_address: bool, seed: int) -> None:
    rng = Random(f"{kind}/{age}/{shares_address}/{seed}")
    cluster = ClonedCluster(
        kind, age, shares_address=shares_address, name=rng.choice(THREE), seed=seed
    )
    commits = cluster.directory.commits
    for _ in range(2):
        for _ in range(rng.randint(1, 4)):
            if rng.random() < 0.3:
                cluster.start_isolated_clone()
            else:
                cluster.start_rejected_clone(tuple(rng.sample(cluster.peers, rng.randint(1, 2))))
            assert cluster.original.halted is None
        if rng.random() < 0.7:
            cluster.write()
        cluster.restart_original(loses_power=rng.random() < 0.5)
        assert cluster.original.halted is None
        assert cluster.until(lambda: cluster.peers_follow(cluster.original), 5)
    assert age == "empty" or cluster.directory.commits == commits
    assert cluster.until(cluster.serves_every_key)


@pytest.mark.slow
@pytest.mark.parametrize(("age", "shares_address"), CLONES)
@pytest.mark.parametrize("kind", ARCHITECTURES)
def test_clone_never_displaces_its_original(
    kind: ArchitectureName, age: Age, shares_address: bool
) -> None:
    check_series(kind, age, shares_address, 1)


@pytest.mark.slow
@pytest.mark.sweep
@pytest.mark.parametrize("seed", range(2, 10))
def test_clone_never_displaces_its_original_on_more_seeds(seed: int) -> None:
    for kind, (age, shares_address) in product(ARCHITECTURES, CLONES):
        check_series(kind, age, shares_address, seed)


@pytest.mark.slow
def test_rejected_voter_cannot_elect_a_master_that_lacks_a_write() -> None:
    cluster = ClonedCluster("majority", "current", shares_address=False, name="n2")
    assert cluster.masters() == ["n1"]
    for _ in range(8):
        cluster.start_rejected_clone()
    cluster.world.network.cut(NodeId("n1"), NodeId("n3"))
    cluster.write()
    cluster.world.kill("n1")
    cluster.world.kill("n2")
    cluster.start_clone()
    assert not cluster.until(lambda: bool(cluster.masters()), 4)
    cluster.start("n2")
    assert cluster.until(lambda: cluster.get("n3", cluster.acknowledged[-1]) == "value")


@pytest.mark.parametrize("loses_power", [False, True])
def test_first_write_after_a_restart_makes_a_copy_outdated(loses_power: bool) -> None:
    """A voter must count its commits before its master counts its acknowledgements."""
    cluster = ClonedCluster("majority", "current", shares_address=False, name="n2")
    cluster.world.kill("n2", silent=loses_power)
    cluster.wait(0.01)
    cluster.world.network.cut(NodeId("n1"), NodeId("n3"))
    cluster.start("n2")
    assert cluster.until(lambda: cluster.node("n2").policy.rule().master == "n1")
    cluster.wait(0.005)
    assert cluster.put("n1", "late", "value") == "ok"
    cluster.world.kill("n2")
    cluster.start_rejected_clone()


@pytest.mark.parametrize("name", THREE)
def test_empty_clone_exits_after_a_paused_original_resumes(name: str) -> None:
    cluster = ClonedCluster("masterless", "empty", shares_address=True, name=name)
    cluster.world.pause(name)
    cluster.start_clone()
    cluster.world.run(cluster.world.now + 2 * MOVE_CHECK_US)
    cluster.world.resume(name)
    assert cluster.until(lambda: cluster.clone.halted is not None, 10)
    assert cluster.clone.halted is not None
    assert cluster.clone.halted.kind == "name-taken"
    assert cluster.until(lambda: cluster.peers_follow(cluster.original), 5)


@pytest.mark.parametrize("kind", ["masterless", "majority"])
def test_empty_directory_at_another_address_replaces_a_running_node(kind: ArchitectureName) -> None:
    cluster = ClonedCluster(kind, "empty", shares_address=False, name="n2")
    cluster.start_clone()
    assert cluster.until(lambda: cluster.original.halted is not None, 2)
    assert cluster.until(lambda: cluster.peers_follow(cluster.clone), 2)
    assert cluster.until(cluster.serves_every_key)


@pytest.mark.parametrize("is_empty", [False, True])
@pytest.mark.parametrize("loses_power", [False, True])
def test_stopped_node_restarts_behind_a_forwarded_address(
    is_empty: bool, loses_power: bool
) -> None:
    cluster = ClonedCluster("masterless", "empty", shares_address=True, name="n2")
    cluster.start_rejected_clone()
    cluster.world.kill("n2", silent=loses_power)
    cluster.wait(0.1)
    if is_empty:
        cluster.world.wipe_disk("n2")
    cluster.original.advertised = cluster.original.address
    cluster.start("n2")
    assert cluster.until(lambda: cluster.peers_follow(cluster.original), 0.3)
    assert cluster.until(cluster.serves_every_key)
