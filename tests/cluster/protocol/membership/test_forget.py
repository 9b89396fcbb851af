"""Tests of the `forget` command, which permanently removes a member, even if that member returns."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, LAN, ArchitectureConfig
from cluster.protocol.inputs import ForgetCommand
from cluster.protocol.membership import membership
from cluster.protocol.messages import (
    DeleteRequest,
    GetRequest,
    Gossip,
    PushPull,
    PutRequest,
    ReadResponse,
    Refusal,
    WriteResponse,
)
from cluster.protocol.records.versions import EMPTY
from cluster.protocol.store.ring import partition_of
from cluster.sim.disk import Disk
from cluster.values.members import MemberState, NodeId
from tests.cluster.protocol.membership.lone_node import Lone, member_record, packet
from tests.support.world import World


def formed(size: int) -> World:
    world = World(size)
    world.until(world.agreed, 10, "a ring")
    return world


def lose(world: World, *names: str) -> None:
    """Kill the nodes, and wait until the other nodes have detected it."""
    for name in names:
        world.kill(name)
    world.until(lambda: all(world.all_see(name, MemberState.DEAD) for name in names), 8)


def forget(world: World, at: str, *names: str) -> object:
    return world.call(at, ForgetCommand(tuple(map(NodeId, names))))


def halt_kind(world: World, name: str) -> str:
    """Return the reason code that a node reported when it shut itself down."""
    halted = world.hosts[NodeId(name)].halted
    return halted.kind if halted is not None else ""


def put(world: World, at: str, key: bytes, value: bytes = b"v") -> WriteResponse:
    response = world.call(at, PutRequest(key, value))
    assert isinstance(response, WriteResponse)
    assert response.outcome == "ok"
    return response


def read(world: World, at: str, key: bytes) -> set[bytes | None] | str:
    response = world.call(at, GetRequest(key))
    if isinstance(response, Refusal):
        return response.error
    assert isinstance(response, ReadResponse)
    return {sibling.value for sibling in response.versions.siblings}


@pytest.mark.slow
def test_surviving_half_serves_every_key_after_the_lost_half_is_forgotten() -> None:
    world = formed(6)
    for i in range(120):
        put(world, "n1", b"key%d" % i)
    world.run(0.2)
    lose(world, "n4", "n5", "n6")
    world.run(15)
    assert "no quorum" in [read(world, "n1", b"none%d" % i) for i in range(60)]
    assert forget(world, "n2", "n4", "n5", "n6") is None
    world.until(world.agreed, 10, "the half to be filled")
    for node in world.live():
        assert node.placement.ring.members == ("n1", "n2", "n3")
    kept = [i for i in range(120) if read(world, "n3", b"key%d" % i) == {b"v"}]
    lost = [i for i in range(120) if i not in kept]
    assert all(read(world, "n1", b"key%d" % i) == set() for i in lost)
    assert len(kept) > 100


@pytest.mark.slow
def test_tombstones_do_not_wait_for_a_forgotten_member() -> None:
    world = formed(4)
    lose(world, "n4")
    written = put(world, "n1", b"key")
    world.call("n1", DeleteRequest(b"key", written.context))
    partition = partition_of(b"key", 64)

    def held() -> list[str]:
        return [n.name for n in world.live() if world.hosts[n.name].disk.record(partition, b"key")]

    world.run(60)
    assert held()
    forget(world, "n1", "n4")
    world.until(lambda: not held(), 60, "the tombstone to go")


@pytest.mark.slow
@pytest.mark.parametrize("restarted", [False, True])
def test_forgotten_node_halts_on_return_and_resurrects_no_data(
    restarted: bool,
) -> None:
    """If `restarted` is true, the other nodes restart first, so they must remember the member's
    permanent removal from their disks.
    """
    world = formed(4)
    written = put(world, "n1", b"key")
    world.run(0.2)
    lose(world, "n4")
    world.call("n1", DeleteRequest(b"key", written.context))
    forget(world, "n1", "n4")
    world.run(70)
    for name in ("n1", "n2", "n3") if restarted else ():
        world.kill(name)
        world.run(0.1)
        world.start(name)
    world.start("n4")
    world.until(lambda: world.hosts[NodeId("n4")].node is None, 5, "n4 to end")
    assert halt_kind(world, "n4") == "forgotten"
    for _ in range(20):
        assert read(world, "n1", b"key") == set()
        world.run(0.2)
    assert all(node.placement.ring.members == ("n1", "n2", "n3") for node in world.live())


@pytest.mark.slow
def test_forgotten_name_can_rejoin_with_a_new_disk_but_not_the_old_one() -> None:
    world = formed(4)
    for i in range(50):
        put(world, "n1", b"key%d" % i)
    lose(world, "n4")
    old = world.hosts[NodeId("n4")].disk
    forget(world, "n1", "n4")
    world.start("n4", ("n2",), wipe=True)
    world.until(lambda: world.agreed() and len(world.live()) == 4, 10, "n4 to join as new")
    assert all(read(world, "n4", b"key%d" % i) == {b"v"} for i in range(50))
    world.kill("n4")
    world.hosts[NodeId("n4")].disk = old
    world.start("n4")
    world.until(lambda: world.hosts[NodeId("n4")].node is None, 5, "the old disk to be refused")
    assert halt_kind(world, "n4") == "newer-disk"


@pytest.mark.slow
def test_live_or_unknown_member_cannot_be_forgotten() -> None:
    world = formed(3)
    for name, obstacle in (("n2", "alive"), ("n1", "self"), ("n9", "unknown")):
        response = forget(world, "n1", name)
        assert isinstance(response, Refusal)
        assert (response.status, response.error) == (409, "not forgotten")
        assert name in response.detail
        assert world.node("n1").members.reason_cannot_forget(NodeId(name)) == obstacle
    lose(world, "n3")
    assert isinstance(forget(world, "n1", "n3", "n2"), Refusal)
    assert world.node("n1").members.state(NodeId("n3")) is MemberState.DEAD


@pytest.mark.slow
def test_minority_that_forgets_the_majority_affects_only_itself() -> None:
    """During a network partition, an operator on the minority side declares the nodes on the
    majority side permanently lost.
    """
    world = formed(5)
    world.partition(("n1",), ("n2", "n3", "n4", "n5"))
    others = ("n2", "n3", "n4", "n5")
    known = world.node("n1").members.state
    world.until(lambda: all(known(NodeId(n)) is MemberState.DEAD for n in others), 20)
    assert forget(world, "n1", *others) is None
    put(world, "n2", b"key")
    world.run(5)
    world.heal()
    world.run(20)
    assert {node.name for node in world.live()} >= {"n2", "n3", "n4", "n5"}
    assert read(world, "n3", b"key") == {b"v"}
    assert world.node("n1").replica.read(partition_of(b"key", 64), b"key") == EMPTY


@pytest.mark.slow
@pytest.mark.parametrize("is_restart", [False, True])
def test_new_process_drops_a_forgotten_member_as_soon_as_its_peers(is_restart: bool) -> None:
    world = World(4, config=LAN)
    world.until(world.agreed, 10, "a ring")
    world.kill("n3")
    world.until(lambda: world.all_see("n3", MemberState.DEAD), 40)
    name = "n4" if is_restart else "n5"
    if is_restart:
        world.kill(name)
    world.start(name, ("n1",))
    world.run(1)
    assert forget(world, "n1", "n3") is None
    world.run(2)
    assert all("n3" not in node.placement.ring.members for node in world.live())


@pytest.mark.parametrize("has_heard", [False, True])
@pytest.mark.parametrize("reported", [MemberState.SUSPECT, MemberState.DEAD])
def test_only_an_unheard_suspect_that_a_peer_calls_dead_can_be_forgotten(
    reported: MemberState, has_heard: bool
) -> None:
    one = Lone("n2", "n3")
    if has_heard:
        one.hear(packet("n3", Gossip()))
    members = PushPull(
        (member_record("n2"), member_record("n3", reported)), answer=True, partitions=64
    )
    one.hear(packet("n2", members))
    assert one.belief("n3").state is MemberState.SUSPECT
    one.hear(packet("n2", Gossip(), member_record("n3", MemberState.LEFT, accuser=NodeId("n2"))))
    is_accepted = reported is MemberState.DEAD and not has_heard
    assert one.belief("n3").is_forcibly_removed == is_accepted


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 7))
def test_restarted_node_does_not_adopt_a_minoritys_forget_of_a_live_member(seed: int) -> None:
    world = World(5, seed=seed)
    world.until(world.agreed, 10, "a ring")
    world.partition(("n1",), ("n2", "n3", "n4", "n5"))
    world.until(lambda: world.sees("n1", "n3") is MemberState.DEAD, 20)
    assert forget(world, "n1", "n3") is None
    world.kill("n4")
    world.heal()
    world.start("n4", ("n1",))
    world.run(10)
    for name in ("n2", "n3", "n4", "n5"):
        assert "n3" in world.node(name).placement.ring.members


@pytest.mark.slow
def test_number_of_forgotten_members_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(membership, "FORGOTTEN_MAX", 3)
    world = formed(3)
    for i in range(4, 12):
        world.start(f"n{i}", ("n1",))
        world.run(0.5)
        lose(world, f"n{i}")
        forget(world, f"n{i % 3 + 1}", f"n{i}")
    world.until(world.agreed, 10, "one view")
    world.run(3)
    for node in world.live():
        assert sorted(node.members.records) == ["n1", "n10", "n11", "n2", "n3", "n9"]
    assert len({node.members.digest() for node in world.live()}) == 1


def test_full_member_table_replaces_members_that_have_left(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(membership, "MEMBERS_MAX", 5)
    one = Lone("n2", "n3", "n4", "n5")

    def met(name: str) -> bool:
        one.hear(packet("n2", Gossip(), member_record(name)))
        return NodeId(name) in one.node.members.records

    assert not met("n6")
    one.hear(packet("n2", Gossip(), replace(member_record("n3", MemberState.LEFT), draining=True)))
    one.hear(packet("n2", Gossip(), member_record("n4", MemberState.LEFT)))
    assert not met("n6"), "somebody may not have heard yet that n3 has left"
    one.now += membership.LEFT_RETENTION_US
    assert met("n6")
    assert not met("n7"), "n4 may still hold what nobody else has"
    assert NodeId("n3") not in one.node.members.records


@pytest.mark.slow
def test_node_that_crashes_right_after_its_first_start_can_restart() -> None:
    """The node announces the creation time of its data directory to its peers, and crashes before
    it has saved that time to disk.
    """
    world = formed(3)
    world.start("n4", ("n1",))
    world.until(lambda: "n4" in world.node("n1").members.records, 1, "n1 to meet n4")
    host = world.hosts[NodeId("n4")]
    world.kill("n4")
    epoch, host.disk = host.disk.epoch, Disk()
    host.disk.epoch = epoch
    world.run(1)
    world.start("n4", ("n1",))
    world.until(lambda: world.agreed() and len(world.live()) == 4, 10, "n4 to be back")


def test_cluster_with_a_master_keeps_its_founders() -> None:
    kind = ArchitectureConfig("majority", ("n1", "n2", "n3"))
    world = World(3, config=replace(DEMO, architecture=kind))
    world.run(3)
    lose(world, "n3")
    response = forget(world, "n1", "n3")
    assert isinstance(response, Refusal)
    assert (response.status, response.error) == (409, "not forgotten")
    assert world.node("n1").members.reason_cannot_forget(NodeId("n3")) is None


@pytest.mark.slow
def test_paused_master_that_was_forgotten_halts_when_it_resumes() -> None:
    """The master still sees a majority. While it runs, it acknowledges writes that no peer accepts."""
    founders = ("n1", "n2", "n3")
    world = World(4, config=replace(DEMO, architecture=ArchitectureConfig("failover", founders)))
    world.run(3)
    for name in founders:
        world.kill(name)
    world.until(lambda: world.node("n4").policy.rule().leads, 10)
    for name in founders:
        world.start(name)
    world.run(3)
    assert world.node("n1").policy.rule().master == "n4"
    world.pause("n4")
    world.until(lambda: all(world.sees(name, "n4") is MemberState.DEAD for name in founders), 10)
    assert forget(world, "n1", "n4") is None
    world.run(3)
    world.resume("n4")
    world.run(0.2)
    assert halt_kind(world, "n4") == "forgotten"
