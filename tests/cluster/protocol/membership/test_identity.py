"""Tests that cluster IDs keep two clusters separate when one reuses an address of the other, and
that data directories from older releases get an ID during an upgrade.
"""

from __future__ import annotations

from collections.abc import Iterable
from random import Random

import msgspec
import pytest
from msgspec.structs import replace

import cluster.node.node
from cluster.config import DEMO, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import MessageDropped
from cluster.protocol.effects import Halt, Records, Send
from cluster.protocol.inputs import Booted, JoinCommand, PacketReceived
from cluster.protocol.membership.identity import SAVED_IDENTITY, ClusterIdentity, SavedIdentity
from cluster.protocol.messages import PROTOCOL, Gossip, Packet, Ping, PushPull
from cluster.sim.disk import Disk
from cluster.sim.simulator import World
from cluster.values.members import Address, MemberState, NodeId
from tests.cluster.protocol.membership.lone_node import EPOCH, Lone, member_record, packet
from tests.cluster.sim.host_faults import reuse_address

A, B = ("a1", "a2", "a3"), ("b1", "b2", "b3")


class ReleaseWithoutIdentities(ClusterIdentity):
    """Simulates old releases (up to commit 04459d9), which neither send nor check a cluster ID."""

    def load_or_create(self, event: Booted, records: Records, **_: bool) -> None:
        pass

    def accepts_other_cluster_id(self, packet: Packet) -> bool:
        return True


def identities(world: World, names: Iterable[str]) -> set[str]:
    nodes = (world.host(name).node for name in names)
    return {node.identity.cluster_id for node in nodes if node is not None}


def view(world: World, name: str) -> set[str]:
    """Return the members that a node considers alive."""
    node = world.host(name).node
    assert node is not None, f"{name} ended"
    return {n for n, c in node.members.records.items() if c.state is MemberState.ALIVE}


def whole(world: World, names: tuple[str, ...]) -> bool:
    return (
        all(view(world, name) == set(names) for name in names)
        and len(identities(world, names)) == 1
    )


def found(world: World, names: tuple[str, ...]) -> None:
    for name in names:
        world.start(name, () if name == names[0] else names[:1])
    assert world.run_until(lambda: whole(world, names), 20 * SECOND)
    world.run(world.now + SECOND)  # Wait until every node has stored the member list.


def stop(world: World, names: tuple[str, ...], *, forget: bool = True) -> None:
    """Stop the nodes. With `forget`, also delete the cluster ID from their disks."""
    for name in names:
        world.kill(name)
        if forget:
            world.host(name).disk.durable.metas.pop(SAVED_IDENTITY, None)


def test_member_whose_disk_missed_the_adopted_identity_rejoins() -> None:
    world = World(1, DEMO)
    found(world, A)
    stop(world, A, forget=False)
    own = SavedIdentity("0fffffffffff-12345678", before=0)
    world.host("a3").disk.durable.metas[SAVED_IDENTITY] = msgspec.msgpack.encode(own)
    world.run(world.now + SECOND)
    for name in A:
        world.start(name)
    assert world.run_until(lambda: whole(world, A), 20 * SECOND)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
def test_cluster_that_reuses_a_dead_members_address_stays_separate(seed: int) -> None:
    world = World(seed, DEMO)
    reported: list[str] = []

    def watch(fact: Fact) -> None:
        if isinstance(fact.payload, MessageDropped) and fact.payload.reason == "foreign":
            reported.append(fact.payload.detail)

    world.watchers.append(watch)
    found(world, A)
    world.kill("a3", silent=True)
    successor = B[seed % 3]
    reuse_address(world, successor, "a3")
    found(world, B)
    world.run(world.now + 30 * SECOND)
    assert whole(world, B)
    assert view(world, "a1") == view(world, "a2") == {"a1", "a2"}
    a, b = (identities(world, names).pop()[-8:] for names in (A, B))
    assert any(a in each and b in each for each in reported), "a refusal names both clusters"


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_cluster_that_reuses_a_seed_address_stays_separate(seed: int) -> None:
    world = World(seed, DEMO)
    found(world, A)  # The other nodes use a1 as their seed.
    world.kill("a1")
    reuse_address(world, "b1", "a1")
    reuse_address(world, "a1", "a machine that never ran")
    world.start("a1", ("a2",))
    world.start("b1")
    world.run(world.now + 30 * SECOND)
    assert whole(world, A)
    assert whole(world, B[:1])


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("size", [2, 3])
def test_old_disks_get_one_identity_when_all_nodes_start_at_once(size: int, seed: int) -> None:
    world = World(seed, DEMO)
    found(world, A[:size])
    stop(world, A[:size])
    for name in A[:size]:
        world.start(name)
    assert world.run_until(lambda: whole(world, A[:size]), 20 * SECOND)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_old_disks_converge_on_one_identity_after_starting_in_a_partition(seed: int) -> None:
    world = World(seed, DEMO)
    names = (*A, "a4", "a5")
    found(world, names)
    stop(world, names)
    world.network.partition(tuple(map(NodeId, A)), (NodeId("a4"), NodeId("a5")))
    for boot in range(3):
        if boot:
            stop(world, names, forget=False)
        for name in names:
            world.start(name)
        world.run(world.now + 10 * SECOND)
    assert len(identities(world, names)) == 2
    world.network.heal()
    assert world.run_until(lambda: whole(world, names), 30 * SECOND)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_rolling_upgrade_loses_no_members(monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
    world = World(seed, DEMO)
    with monkeypatch.context() as old:
        old.setattr(cluster.node.node, "ClusterIdentity", ReleaseWithoutIdentities)
        found(world, A)
    for index, name in enumerate(A):
        world.kill(name)
        world.run(world.now + SECOND)
        world.start(name)
        assert world.run_until(lambda: all(view(world, n) == set(A) for n in A), 20 * SECOND), name
        if index == 0:
            # During the upgrade, a node of the old release crashes and a new node joins.
            with monkeypatch.context() as old:
                old.setattr(cluster.node.node, "ClusterIdentity", ReleaseWithoutIdentities)
                world.kill("a3")
                world.start("a3")
                world.start("a4", ("a1",))
            assert world.run_until(
                lambda: all(view(world, n) == {*A, "a4"} for n in A), 20 * SECOND
            )
            world.run(world.now + 2 * SECOND)  # An empty node first hears from every member.
            world.leave("a4")
            world.run(world.now + 10 * SECOND)
    assert world.run_until(lambda: whole(world, A), 20 * SECOND)


@pytest.mark.slow
def test_two_old_clusters_stay_separate_after_their_first_start() -> None:
    world = World(1, DEMO)
    found(world, A)
    found(world, B)
    stop(world, A)
    stop(world, B)
    # A node of cluster B gets the former address of a node of cluster A.
    reuse_address(world, "b2", "a3")
    for name in (*A[:2], *B):
        world.start(name)
    world.run(world.now + 30 * SECOND)
    assert whole(world, B)
    assert view(world, "a1") == view(world, "a2") == {"a1", "a2"}


@pytest.mark.slow
def test_wiped_founder_rejoins_without_seeds() -> None:
    world = World(1, DEMO)
    found(world, A)
    before = identities(world, A)
    world.kill("a1")
    world.wipe_disk("a1")
    world.run(world.now + SECOND)
    world.start("a1")
    assert world.run_until(lambda: whole(world, A), 20 * SECOND)
    assert identities(world, A) == before


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_mutually_seeded_nodes_form_one_cluster_even_after_a_power_cut(
    seed: int,
) -> None:
    world = World(seed, DEMO)
    for _ in range(3):
        for name in A:
            world.start(name, tuple(n for n in A if n != name))
        assert world.run_until(lambda: whole(world, A), 20 * SECOND)
        world.run(world.now + SECOND)
        stop(world, A, forget=False)


@pytest.mark.slow
def test_joining_two_clusters_keeps_the_older_identity() -> None:
    world = World(1, DEMO)
    found(world, A)
    older = identities(world, A)
    found(world, B)
    world.ask("b2", JoinCommand(world.host("a2").address), lambda _done: None)
    assert world.run_until(lambda: whole(world, (*A, *B)), 20 * SECOND)
    assert identities(world, A) == older


def test_process_superseded_by_a_later_epoch_is_notified_and_halts() -> None:
    one, twin = Lone("n2"), Lone("n1")
    later = member_record("n2", epoch=EPOCH + 5)
    one.hear(packet("n3", Gossip(), later))
    # An outdated process of n2 sends a ping. Instead of an ack, n1 responds with the membership
    # record of the process that has replaced it.
    (sent,) = [e for e in one.hear(packet("n2", Ping(1, NodeId("n1")))) if isinstance(e, Send)]
    assert (sent.address, sent.packet.records) == (Address("10.0.0.2:7000"), (later,))
    ours = member_record("n1", epoch=EPOCH + 5)
    (end,) = [e for e in twin.hear(packet("n1", Gossip(), ours)) if isinstance(e, Halt)]
    assert end.failed
    assert end.kind == "name-taken"
    assert ours.gossip in end.reason


def test_node_with_a_different_partition_count_is_rejected_and_halts() -> None:
    member = Lone("n2")
    records = (member_record("n4"),)
    asks = Packet(
        "masterless", NodeId("n4"), EPOCH, 1, 0, False, PushPull(records, False, True, partitions=32),
        (), "1fresh-4", protocol=PROTOCOL)  # fmt: skip
    place = Address("10.0.0.4:7000")
    effects = member.node.handle(PacketReceived(asks, place, 100), member.now)
    assert NodeId("n4") not in member.node.members.records
    (answer,) = (e.packet for e in effects if isinstance(e, Send) and e.address == place)

    config = replace(DEMO, ring=replace(DEMO.ring, partitions=32))
    at = Address("10.0.0.4:7000"), Address("10.0.0.4:8000")
    joiner = cluster.node.node.Node(NodeId("n4"), EPOCH, *at, config, Disk(), Random(1))
    joiner.handle(Booted((Address("10.0.0.1:7000"),), 1, "4", joins=True), member.now)
    identity = joiner.identity.cluster_id
    effects = joiner.handle(PacketReceived(answer, Address("10.0.0.1:7000"), 100), member.now)
    (halt,) = (e for e in effects if isinstance(e, Halt))
    assert halt.failed
    assert halt.kind == "partitions-differ"
    assert "--partitions 64" in halt.reason
    assert joiner.identity.cluster_id == identity


def test_node_stays_in_its_cluster_although_its_disk_rejected_the_identity() -> None:
    world = World(1, DEMO)
    found(world, A[:2])

    # The disk fills after the first commit, before any peer has responded.
    world.pause("a1")
    world.start("a3", ("a1",))
    world.run(world.now + SECOND // 10)
    world.host("a3").disk.full = True
    world.resume("a1")
    assert world.run_until(lambda: whole(world, A), 20 * SECOND)

    # Later writes succeed, such as the list of members.
    world.host("a3").disk.full = False
    world.run(world.now + 2 * SECOND)
    assert world.host("a3").disk.meta(cluster.node.node.SAVED_STATE)

    world.kill("a3")
    world.start("a3", ("a1",))
    assert len(identities(world, A)) == 1
