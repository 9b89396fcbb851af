"""Tests that an absent member with a complete drain blocks nothing but the removal of tombstones."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND
from cluster.protocol.inputs import DrainCommand
from cluster.protocol.messages import (
    GetRequest,
    PushPull,
    PutRequest,
    ReapAsk,
    Refusal,
    ReplicaRead,
    ReplicaValue,
    WriteResponse,
)
from cluster.protocol.records.versions import EMPTY
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.simulator import World
from cluster.values.members import MemberState
from tests.cluster.protocol.store.loss_trials import WrittenWorld
from tests.support.scripted import ALIVE, DEAD, DELETED, KEY, REMOVED, B, C, D, E, ScriptedNode


def restarted_owner(state: MemberState = DEAD, *, guards_undo: bool = True) -> ScriptedNode:
    """Return an owner that has restarted since D and E finished their drains and disappeared."""
    node = ScriptedNode()
    for name in (D, E):
        node.mark(name, ALIVE, draining=True)
        node.update_ring()
        node.mark(name, ALIVE, is_drain_complete=True, guards_undo=guards_undo)
    node.restart()
    for name in (D, E):
        if state is not ALIVE:
            node.mark(name, state)
    return node


def is_absence_proven(node: ScriptedNode) -> bool:
    node.ask(GetRequest(KEY))
    for send in node.sends(ReplicaRead):
        node.receive(send.to, ReplicaValue(send.packet.body.number, EMPTY, False, owner=True))
    return not isinstance(node.reply(), Refusal)


@pytest.mark.parametrize("state", [ALIVE, DEAD, REMOVED])
@pytest.mark.parametrize("guards_undo", [True, False], ids=["current", "0.16"])
def test_drained_members_block_missing_keys_only_without_the_guard(state, guards_undo):
    node = restarted_owner(state, guards_undo=guards_undo)
    assert is_absence_proven(node) == guards_undo
    assert node.core.coordinator.reads.unseen_members() == (() if guards_undo else (D, E))


def test_drained_members_block_nothing_while_an_outdated_ring_lists_them():
    node = ScriptedNode()
    node.restart()
    for name in (D, E):
        node.mark(name, DEAD, draining=True, is_drain_complete=True, guards_undo=True)
    assert D in node.core.placement.ring.members
    assert is_absence_proven(node)


def test_drained_members_block_again_after_their_rollback():
    node = restarted_owner()
    for name in (D, E):
        node.mark(name, DEAD, epoch=node.members.records[name].epoch + 1, guards_undo=False)
    node.restart()
    assert not is_absence_proven(node)


def test_guard_that_an_older_peer_has_dropped_is_learned_from_the_same_incarnation():
    node = restarted_owner(ALIVE, guards_undo=False)
    for name in (D, E):
        node.mark(name, ALIVE, incarnation=node.members.records[name].incarnation, guards_undo=True)
    node.restart()
    assert is_absence_proven(node)


def test_removal_of_tombstones_waits_for_drained_members():
    node = restarted_owner()
    node.store(DELETED)
    node.fire("reap", late_us=node.config.reap.tombstone_grace_us)
    assert node.recipients(ReapAsk) == []


@pytest.mark.parametrize("guards_undo", [True, False], ids=["current", "0.16"])
def test_empty_node_waits_for_drained_members_only_without_the_guard(guards_undo):
    node = restarted_owner(guards_undo=guards_undo)
    node.members.is_waiting = True
    for name in (B, C):
        node.receive(
            name, PushPull(node.members.all_records(), answer=True, partitions=1, has_data=False)
        )
    assert node.members.is_waiting != guards_undo


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("is_erased", [False, True], ids=["stopped", "erased"])
@pytest.mark.parametrize("absent", [("n3",), ("n2", "n3")], ids=["one", "two"])
def test_owners_that_missed_an_undo_deny_no_acknowledged_write(absent, is_erased):
    world = WrittenWorld(4, 3)
    world.call("n4", DrainCommand(True))
    world.run(10)
    assert world.live()[0].members.records["n4"].is_drain_complete
    for name in absent:
        world.kill(name)
    world.run(3)
    refusal = world.call("n4", DrainCommand(False))
    world.run(2)
    if "n2" not in absent:
        world.kill("n2")
        world.run(3)
    response = world.call("n1", PutRequest(b"late", b"v"), 10)
    for name in ("n1", "n4"):
        world.kill(name)
    world.rejoin("n2", "n3")
    if is_erased:
        world.rejoin("n1", "n4", wipe=True)
    world.run(8)
    if isinstance(response, WriteResponse) and response.outcome == "ok":
        for name in ("n2", "n3"):
            assert isinstance(world.call(name, GetRequest(b"late")), Refusal)
    assert (refusal is None) == (len(absent) == 1)


@pytest.mark.slow
def test_only_owner_that_returns_empty_beside_a_drained_member_finishes_its_transfers():
    data = replace(DEMO.data, read_quorum=1, write_quorum=1)
    world = World(1, replace(DEMO, ring=replace(DEMO.ring, replicas=1), data=data))
    cluster = SimulatedCluster(world)
    cluster.start_initial_nodes(2)
    assert world.run_until(cluster.has_converged, 10 * SECOND)
    assert cluster.send_requests([("n1", PutRequest(KEY, b"tea"))])[0].is_write_ack
    assert world.command("n2", DrainCommand(on=True)) is None
    assert world.run_until(lambda: cluster.node("n2").drain.progress().done, 10 * SECOND)
    world.kill("n1")
    world.wipe_disk("n1")
    world.start("n1", ("n2",))
    world.run(world.now + 10 * SECOND)
    assert not cluster.node("n1").transfers.receiving
    (read,) = cluster.send_requests([("n1", GetRequest(KEY))])
    assert cluster.is_reported_lost(KEY, read.response)
