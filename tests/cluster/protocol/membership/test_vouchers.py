"""Stories about nodes that restart after a `forget`, and meet the forgetting side only later."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, ArchitectureConfig, ArchitectureName, Config
from cluster.protocol.inputs import ForgetCommand
from cluster.protocol.messages import DeleteRequest, GetRequest, Gossip, PushPull, PutRequest
from cluster.sim.disk import Disk
from cluster.values.members import MemberRecord, MemberState, NodeId
from tests.cluster.protocol.membership.lone_node import EPOCH, member_record
from tests.support.scripted import LEFT, STRANGER, A, B, C, D, E, ScriptedNode
from tests.support.world import World

FOUNDERS = ("n1", "n2", "n3")


def formed(size: int, seed: int = 1, config: Config = DEMO) -> World:
    world = World(size, seed, config)
    world.until(world.agreed, 10, "a ring")
    world.run(3)
    return world


def forget(world: World, *names: str) -> None:
    """Forget the nodes at n1, as soon as n1 has marked them as dead."""
    world.until(lambda: all(world.sees("n1", name) >= MemberState.DEAD for name in names), 20)
    assert world.call("n1", ForgetCommand(tuple(map(NodeId, names)))) is None
    world.run(1)


def kill(world: World, *names: str) -> None:
    for name in names:
        world.kill(name)


def restart(world: World, *names: str) -> None:
    """Restart the nodes, and give them time to accept each other."""
    for name in names:
        if world.hosts[NodeId(name)].running:
            world.kill(name)
        world.start(name)
    world.run(5)


def exits_after_healing(world: World) -> dict[str, str]:
    """Heal the network, and return the reason code of each node that has then exited."""
    world.heal()
    world.run(10)
    return {name: host.halted.kind for name, host in world.hosts.items() if host.halted}


def forgotten(*names: str) -> dict[str, str]:
    return dict.fromkeys(names, "forgotten")


def values(world: World, at: str, key: bytes) -> set[bytes | None]:
    return {sibling.value for sibling in world.call(at, GetRequest(key)).versions.siblings}


@pytest.mark.slow
@pytest.mark.parametrize("seconds_apart", [0.1, 5, 30])
def test_lost_nodes_that_return_together_exit(seconds_apart: float) -> None:
    world = formed(3)
    written = world.call("n1", PutRequest(b"cart", b"milk"))
    # Two machines are lost. The operator replaces one of them, and a client deletes the key.
    kill(world, "n2", "n3")
    forget(world, "n2", "n3")
    world.start("n4", ("n1",))
    world.until(world.agreed, 10, "n4 to join")
    assert world.call("n1", DeleteRequest(b"cart", written.context)).outcome == "ok"
    # Both machines boot before their link to the cluster works.
    world.partition(("n1", "n4"), ("n2", "n3"))
    world.start("n2")
    world.start("n3")
    world.run(seconds_apart)
    assert exits_after_healing(world) == forgotten("n2", "n3")
    assert b"milk" not in values(world, "n1", b"cart")


@pytest.mark.slow
@pytest.mark.parametrize("restarted", [("n3",), ("n2", "n3")])
def test_peer_that_the_minority_still_lists_vouches(restarted: tuple[str, ...]) -> None:
    world = formed(3)
    world.partition(("n1",), ("n2", "n3"))
    forget(world, "n3")
    restart(world, *restarted)
    assert exits_after_healing(world) == {}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 5))
def test_forgotten_peer_that_never_stopped_vouches(seed: int) -> None:
    world = formed(5, seed)
    world.partition(("n1", "n2"), ("n3", "n4", "n5"))
    forget(world, "n3", "n4", "n5")
    restart(world, "n4", "n5")
    assert exits_after_healing(world) == {}
    # The last original process restarts too, so the evidence is gone.
    world.partition(("n1", "n2"), ("n3", "n4", "n5"))
    restart(world, "n3")
    assert exits_after_healing(world) == forgotten("n3", "n4", "n5")


@pytest.mark.slow
def test_old_process_does_not_vouch_under_a_name_that_was_reused() -> None:
    world = formed(3)
    kill(world, "n2", "n3")
    forget(world, "n2", "n3")
    # The cluster lists n2 again, but with another data directory.
    old_disk = world.hosts[NodeId("n2")].disk
    world.hosts[NodeId("n2")].disk = Disk()
    world.start("n2", ("n1",))
    world.until(world.agreed, 10, "the new n2 to join")
    world.kill("n2")
    world.hosts[NodeId("n2")].disk = old_disk
    world.partition(("n1",), ("n2", "n3"))
    restart(world, "n2", "n3")
    # Only n3 reaches the cluster.
    world.heal()
    world.cut("n1", "n2")
    world.cut("n2", "n1")
    world.until(lambda: not world.hosts[NodeId("n3")].running, 10, "n3 to exit")
    assert world.hosts[NodeId("n2")].running


@pytest.mark.slow
def test_empty_replacement_does_not_vouch() -> None:
    world = formed(3)
    kill(world, "n2", "n3")
    forget(world, "n2", "n3")
    # n2 returns with an empty directory, as it should, but first meets the outdated n3.
    world.partition(("n1",), ("n2", "n3"))
    world.start("n3")
    world.start("n2", ("n3",), wipe=True)
    world.run(5)
    # n2 reaches the cluster before n3 does, and becomes a member.
    world.heal()
    world.cut("n1", "n3")
    world.cut("n3", "n1")
    world.until(lambda: world.sees("n1", "n2") is MemberState.ALIVE, 10, "n1 to admit n2")
    assert exits_after_healing(world) == forgotten("n3")


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "exits"), [("majority", ()), ("failover", ("n4",))])
def test_voucher_helps_no_node_that_could_become_master(
    kind: ArchitectureName, exits: tuple[str, ...]
) -> None:
    world = formed(4, config=replace(DEMO, architecture=ArchitectureConfig(kind, FOUNDERS)))
    world.partition(("n1",), ("n2", "n3", "n4"))
    forget(world, "n4")
    restart(world, "n4")
    assert exits_after_healing(world) == forgotten(*exits)


@pytest.mark.slow
def test_lost_non_voters_that_outnumber_the_founders_exit() -> None:
    added = ("n4", "n5", "n6", "n7")
    world = formed(7, config=replace(DEMO, architecture=ArchitectureConfig("majority", FOUNDERS)))
    kill(world, *added)
    forget(world, *added)
    world.partition(FOUNDERS, added)
    restart(world, *added)
    assert exits_after_healing(world) == forgotten(*added)


# --- one restarted node, A, whose earlier process E has forgotten ---------------------------------

NOTICE = replace(member_record(A, LEFT, accuser=E), draining=True, disk=EPOCH + 1)


def restarted_and_accepted_by(*peers: NodeId) -> ScriptedNode:
    node = ScriptedNode()
    node.restart()
    for peer in peers:
        node.receive(peer, PushPull((member_record(peer),), answer=True))
    node.sends(PushPull)
    return node


def rejection(*listed: MemberRecord) -> PushPull:
    return PushPull((NOTICE,), answer=True, rejecter_records=listed)


@pytest.mark.parametrize(
    ("accepting", "listed", "halts"),
    [
        ((B, C), [member_record(B)], []),
        ((B,), [member_record(B)], ["forgotten"]),
        ((B, C), [member_record(D)], ["forgotten"]),
        ((B, C), [member_record(B, LEFT)], ["forgotten"]),
        ((B, C, E), [member_record(E)], ["forgotten"]),
        ((B, C), [], ["forgotten"]),
    ],
    ids=["vouched", "no-majority", "silent-peer", "departed-peer", "rejecter", "earlier-release"],
)
def test_node_needs_a_majority_and_a_voucher_that_have_accepted_it(
    accepting: tuple[NodeId, ...], listed: list[MemberRecord], halts: list[str]
) -> None:
    node = restarted_and_accepted_by(*accepting)
    node.receive(E, rejection(*listed))
    assert node.halts == halts


def test_notice_in_a_datagram_makes_an_accepted_node_request_the_list() -> None:
    node = restarted_and_accepted_by(B, C)
    node.receive(E, Gossip(), records=(NOTICE,))
    assert (node.halts, node.recipients(PushPull)) == ([], [E])
    # The node has no address at which it could ask an unknown sender.
    node.receive(STRANGER, Gossip(), records=(NOTICE,))
    assert node.halts == ["forgotten"]
