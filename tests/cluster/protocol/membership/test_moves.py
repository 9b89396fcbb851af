"""Tests of a node's data directory that starts on another host, as a copy or after a move."""

from __future__ import annotations

import pytest

from cluster.config import DEMO, MS, SECOND
from cluster.protocol.membership.move_phases import TRANSITIONS, Event
from cluster.protocol.membership.moves import MOVE_CHECK_US, MovedMembers
from cluster.protocol.messages import NOWHERE, PutRequest
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.disk import Disk
from cluster.sim.hosts import Host
from cluster.sim.options import options_from_seed
from cluster.sim.simulator import World
from cluster.values.members import MemberRecord, NodeId
from tests.cluster.sim.trials import run_trial

PEERS = ("n1", "n3")


def cluster_with_backup_of_n2() -> tuple[World, Disk]:
    """Return a cluster that has accepted writes since the backup."""
    world = World(1, DEMO)
    SimulatedCluster(world).start_initial_nodes(3)
    world.run(world.now + 3 * SECOND)
    backup = world.host("n2").disk.backup()
    for number in range(20):
        world.ask("n2", PutRequest(b"k%d" % number, b"v"), lambda _response: None)
    world.run(world.now + 2 * SECOND)
    return world, backup


def peers_see(world: World, host: Host) -> bool:
    """Return whether all peers have n2 as alive at the address of this host."""
    nodes = [world.host(name).node for name in PEERS]
    return all(
        node is not None
        and node.members.is_alive(NodeId("n2"))
        and node.members.address(NodeId("n2")) == host.address
        for node in nodes
    )


def assert_only_the_copy_exits(world: World, copy: Host, kind: str = "older-copy") -> None:
    world.run(world.now + 4 * SECOND)
    assert world.host("n2").halted is None
    assert peers_see(world, world.host("n2"))
    assert copy.halted is not None
    assert copy.halted.kind == kind


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [(), ("n2",), ("n1", "n2", "n3")])
def test_older_copy_exits_and_names_the_running_node(seeds: tuple[str, ...]) -> None:
    world, backup = cluster_with_backup_of_n2()
    copy = world.start_copy("n2", backup, seeds)
    assert_only_the_copy_exits(world, copy)
    assert copy.halted is not None
    assert world.host("n2").address in copy.halted.reason


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [(), PEERS, ("n2",)])
def test_current_copy_exits_and_can_start_after_the_node_has_stopped(
    seeds: tuple[str, ...],
) -> None:
    world, _ = cluster_with_backup_of_n2()
    world.run(world.now + 3 * SECOND)
    original = world.host("n2")
    copy = world.start_copy("n2", original.disk.backup(), seeds)
    assert_only_the_copy_exits(world, copy, "name-taken")
    assert copy.halted is not None
    assert original.address in copy.halted.reason
    assert not copy.halted.older_copy
    world.kill("n2")
    world.start_copy("n2", original.disk, seeds)
    assert world.run_until(lambda: peers_see(world, copy), 50 * MS)


@pytest.mark.slow
@pytest.mark.parametrize("advertises", ["n1", "n2", "n3"])
@pytest.mark.parametrize("is_current", [False, True])
def test_copy_that_advertises_a_running_node_stops_no_node(
    advertises: str, is_current: bool
) -> None:
    world, backup = cluster_with_backup_of_n2()
    world.run(world.now + 3 * SECOND)
    disk = world.host("n2").disk.backup() if is_current else backup
    copy = world.start_copy("n2", disk, PEERS, advertises=advertises)
    assert_only_the_copy_exits(world, copy, "name-taken" if is_current else "older-copy")
    assert [world.host(name).halted for name in PEERS] == [None, None]


@pytest.mark.slow
@pytest.mark.parametrize("original", ["n1", "n2", "n3"])
def test_older_copy_at_the_address_of_a_paused_original_exits(original: str) -> None:
    """The order of the addresses decides whether the peers' connections reach the copy."""
    world, _ = cluster_with_backup_of_n2()
    backup = world.host(original).disk.backup()
    world.ask(original, PutRequest(b"later", b"v", w=3), lambda _response: None)
    world.run(world.now + 2 * SECOND)
    world.pause(original)
    copy = world.start_copy(original, backup, advertises=original)
    world.run(world.now + 2 * SECOND)
    world.resume(original)
    world.run(world.now + 4 * SECOND)
    assert world.host(original).halted is None
    assert copy.halted is not None
    assert copy.halted.kind == "older-copy"


@pytest.mark.slow
def test_peer_that_missed_a_restart_does_not_admit_the_copy_that_it_rejects() -> None:
    world, backup = cluster_with_backup_of_n2()
    world.kill("n2")
    world.run(world.now + 100 * MS)
    world.network.cut(NodeId("n2"), NodeId("n1"))
    world.network.cut(NodeId("n3"), NodeId("n1"))
    world.start("n2")
    world.run(world.now + 100 * MS)
    copy = world.start_copy("n2", backup, advertises="n2")
    world.run(world.now + 100 * MS)
    world.network.heal()
    assert_only_the_copy_exits(world, copy)


@pytest.mark.slow
def test_write_that_only_a_copy_has_stored_is_not_acknowledged() -> None:
    """n3 sends to n2's address on the connection that the copy has opened."""
    world, _ = cluster_with_backup_of_n2()
    world.run(world.now + 3 * SECOND)
    world.pause("n2")
    copy = world.start_copy("n2", world.host("n2").disk.backup(), advertises="n2")
    world.run(world.now + 20 * MS)
    responses: list[object] = []
    world.ask("n3", PutRequest(b"late", b"v", w=3), responses.append)
    world.run(world.now + 100 * MS)
    assert b"late" in [key for _, key in copy.disk.partition_key_pairs()]
    assert responses == []


@pytest.mark.slow
@pytest.mark.parametrize("silent", [False, True])
def test_restart_at_the_same_address_is_admitted_without_waiting(silent: bool) -> None:
    world, _ = cluster_with_backup_of_n2()
    world.kill("n2", silent=silent)
    world.run(world.now + 10 * MS)
    world.start("n2")
    cluster, epoch = SimulatedCluster(world), world.host("n2").disk.epoch

    def is_admitted() -> bool:
        return all(
            cluster.node(name).members.records[NodeId("n2")].epoch == epoch for name in PEERS
        )

    assert world.run_until(is_admitted, 50 * MS)


def test_only_node_of_a_cluster_rejects_its_own_current_copy() -> None:
    world = World(1, DEMO)
    original = world.host("n1")
    world.start("n1")
    world.ask("n1", PutRequest(b"k", b"v", w=1), lambda _response: None)
    world.run(world.now + 3 * SECOND)
    copy = world.start_copy("n1", original.disk.backup(), ("n1",))
    world.run(world.now + SECOND)
    assert original.halted is None
    assert copy.halted is not None
    assert copy.halted.kind == "name-taken"


@pytest.mark.slow
def test_admitted_copy_is_not_stopped_by_an_original_that_resumes() -> None:
    world, _ = cluster_with_backup_of_n2()
    world.run(world.now + 3 * SECOND)
    world.pause("n2")
    copy = world.start_copy("n2", world.host("n2").disk.backup(), ("n2",))
    world.run(world.now + 2 * SECOND)
    assert peers_see(world, copy)
    world.resume("n2")
    world.run(world.now + 4 * SECOND)
    assert copy.halted is None
    assert world.host("n2").halted is not None


@pytest.mark.slow
def test_delayed_response_of_a_stopped_node_does_not_prevent_its_move() -> None:
    world, _ = cluster_with_backup_of_n2()
    peer, n2 = SimulatedCluster(world).node("n1"), NodeId("n2")
    old = peer.members.records[n2]
    world.kill("n2", silent=True)
    moved = world.start_copy("n2", world.host("n2").disk)
    world.run(world.now + 100 * MS)
    rejected: list[MemberRecord] = []
    peer.members.moves.reject = rejected.append
    peer.members.moves.on_response(old, NOWHERE)
    assert not rejected
    assert world.run_until(lambda: peers_see(world, moved), MOVE_CHECK_US)


@pytest.mark.slow
def test_peers_that_have_restarted_ask_the_running_node_for_its_count() -> None:
    world, backup = cluster_with_backup_of_n2()
    world.pause("n2")
    for name in PEERS:
        world.kill(name)
        world.start(name)
    copy = world.start_copy("n2", backup)
    world.after(200 * MS, lambda: world.resume("n2"))
    assert_only_the_copy_exits(world, copy)


@pytest.mark.slow
def test_copy_that_has_accepted_more_writes_does_not_stop_the_running_node() -> None:
    world, backup = cluster_with_backup_of_n2()
    copy = world.host("n2-copy")
    for name in PEERS:
        world.network.cut(copy.name, NodeId(name))
    world.start_copy("n2", backup)
    for number in range(100):
        world.ask(copy.name, PutRequest(b"k%d" % number, b"v"), lambda _response: None)
    world.run(world.now + 2 * SECOND)
    assert len(copy.disk.partition_key_pairs()) == 100
    world.network.heal()
    assert world.run_until(lambda: copy.halted is not None, 20 * SECOND)
    assert_only_the_copy_exits(world, copy)


def test_only_node_of_a_cluster_rejects_its_own_older_copy() -> None:
    world = World(1, DEMO)
    world.start("n1")
    world.ask("n1", PutRequest(b"old", b"v", w=1), lambda _response: None)
    world.run(world.now + SECOND)
    backup = world.host("n1").disk.backup()
    world.ask("n1", PutRequest(b"k", b"v", w=1), lambda _response: None)
    world.run(world.now + SECOND)
    copy = world.start_copy("n1", backup, ("n1",))
    world.run(world.now + SECOND)
    assert world.host("n1").halted is None
    assert copy.halted is not None
    assert copy.halted.kind == "older-copy"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("silent", "within_us"), [(False, 50 * MS), (True, MOVE_CHECK_US + 50 * MS)]
)
def test_stopped_node_moves_to_another_address(silent: bool, within_us: int) -> None:
    world, _ = cluster_with_backup_of_n2()
    world.kill("n2", silent=silent)
    moved = world.start_copy("n2", world.host("n2").disk)
    assert world.run_until(lambda: peers_see(world, moved), within_us)
    world.run(world.now + 3 * SECOND)
    assert moved.halted is None


@pytest.mark.slow
@pytest.mark.parametrize("use_majority", [False, True])
def test_schedule_rejects_copies_and_detects_an_unchecked_one(
    use_majority: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    options = options_from_seed(1, "copies", 20 * SECOND, use_majority=use_majority)
    result = run_trial(options)
    assert result.broken is None
    assert result.checked["copies"] > 0
    monkeypatch.setattr(MovedMembers, "withholds", lambda *_arguments, **_options: False)
    broken = run_trial(options).broken
    assert broken is not None
    assert broken.code == "wrong-exit"


@pytest.mark.slow
@pytest.mark.long
def test_schedule_detects_a_current_copy_that_is_admitted(monkeypatch: pytest.MonkeyPatch) -> None:
    """With this seed, the original commits nothing between the copy and its check."""
    options = options_from_seed(19, "copies", 4 * SECOND)
    assert run_trial(options).broken is None
    for transitions in TRANSITIONS.values():
        monkeypatch.delitem(transitions, Event.ORIGINAL_RESPONDED, raising=False)
    broken = run_trial(options).broken
    assert broken is not None
    assert broken.code == "wrong-exit"
