"""Tests of the evidence that a node needs before it reports that a key doesn't exist."""

from __future__ import annotations

from contextlib import suppress

import pytest

import masterless
from cluster.config import DEMO, SECOND
from cluster.protocol.messages import (
    DeleteRequest,
    GetRequest,
    PushPull,
    ReadResponse,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
)
from cluster.protocol.records.versions import EMPTY
from cluster.sim.simulator import World
from cluster.values.losses import Loss
from cluster.values.members import NodeId
from tests.cluster.protocol.membership.lone_node import member_record
from tests.support.scripted import (
    ALIVE,
    DEAD,
    DELETED,
    KEY,
    OLD,
    A,
    B,
    C,
    D,
    E,
    ScriptedNode,
    version,
)
from tests.system.procedures.simulated import commands_in

LOSS = Loss(0, (("n7", 1), ("n8", 1), ("n9", 1)), serial=1, needed=1)
KEYS = [f"k{number}" for number in range(30)]


def restarted_node() -> ScriptedNode:
    """Return a node that knows its peers only from its disk."""
    node = ScriptedNode()
    node.core._save_state()
    node.mark(B, ALIVE)
    node.restart()
    assert node.members.unverified_members() == (B, C, D, E)
    return node


def respond_without_key(node: ScriptedNode) -> None:
    """Make B and C respond to the pending read without a record."""
    number = node.messages(ReplicaRead)[0].number
    for replica in (B, C):
        node.receive(replica, ReplicaValue(number, EMPTY))


def read_without_d_and_e(node: ScriptedNode, r: int = 0):
    node.mark(D, DEAD)
    node.mark(E, DEAD)
    node.ask(GetRequest(KEY, r=r))
    respond_without_key(node)
    return node.reply()


def send_member_list(node: ScriptedNode, *more, unverified: tuple[NodeId, ...] = ()) -> None:
    records = (*node.members.all_records(), *more)
    node.receive(B, PushPull(records, answer=True, partitions=1, unverified=unverified))


@pytest.mark.parametrize("r", [0, 1])
def test_members_known_only_from_the_disk_prevent_a_404(r):
    response = read_without_d_and_e(restarted_node(), r)
    assert (response.status, response.error) == (503, "not known")
    assert f"{D} {E}" in response.detail


def test_contact_with_only_some_unreachable_members_is_no_evidence():
    node = restarted_node()
    node.mark(D, ALIVE)
    assert read_without_d_and_e(node).error == "not known"


def test_delete_of_a_key_that_never_existed_is_no_evidence():
    node = restarted_node()
    node.store(version(1, None))
    assert read_without_d_and_e(node).error == "not known"


@pytest.mark.slow
def test_gossip_is_evidence_of_contact():
    node = ScriptedNode()
    assert node.members.last_heard == {}
    assert read_without_d_and_e(node).out_of_reach == (D, E)


def test_member_list_of_a_peer_is_evidence_of_contact():
    node = restarted_node()
    send_member_list(node)
    assert read_without_d_and_e(node).out_of_reach == (D, E)


def test_records_that_a_peer_has_restored_are_no_evidence_of_contact():
    node = restarted_node()
    send_member_list(node, unverified=(D, E))
    assert read_without_d_and_e(node).error == "not known"


def test_node_reports_its_restored_records_as_unverified():
    node = restarted_node()
    node.mark(D, ALIVE)
    node.receive(B, PushPull(node.members.all_records(), answer=False, partitions=1))
    assert node.messages(PushPull)[-1].unverified == (C, E)


@pytest.mark.parametrize("is_verified", [True, False])
def test_only_a_verified_record_is_gossiped(is_verified):
    node, newcomer = restarted_node(), member_record(NodeId("n50"))
    send_member_list(node, newcomer, unverified=() if is_verified else (newcomer.name,))
    assert node.members.is_alive(newcomer.name)
    assert (newcomer in node.members.rumours.take_updates(10_000, 6)) == is_verified


def test_lost_partition_has_no_404_until_the_loss_is_accepted():
    node = ScriptedNode(members=(A, B, C))
    node.core.transfers.losses.merge((LOSS,))
    node.ask(GetRequest(KEY))
    respond_without_key(node)
    assert node.reply().error == "not known"
    node.core.transfers.losses.accept([0])
    node.ask(GetRequest(KEY))
    respond_without_key(node)
    assert node.reply() == ReadResponse(EMPTY, (A, B, C), 3)


@pytest.mark.parametrize("versions", [OLD, DELETED])
def test_lost_partition_returns_the_records_that_it_has(versions):
    node = ScriptedNode()
    node.core.transfers.losses.merge((LOSS,))
    node.store(versions)
    node.ask(GetRequest(KEY, r=1))
    assert node.reply().versions == versions


def test_owner_of_a_lost_partition_does_not_vouch_for_an_absence():
    node = ScriptedNode()
    node.core.transfers.losses.merge((LOSS,))
    node.receive(B, ReplicaRead(7, 0, KEY))
    assert not node.expect(ReplicaValue, B).owner


def test_delete_without_a_context_is_rejected_if_unreachable_members_might_have_the_key():
    node = ScriptedNode()
    node.mark(D, DEAD)
    node.mark(E, DEAD)
    node.ask(DeleteRequest(KEY, {}))
    respond_without_key(node)
    assert node.reply().error == "not known"
    assert node.stored() == EMPTY


def test_delete_without_a_context_proceeds_if_the_key_is_proven_absent():
    node = ScriptedNode(members=(A, B, C))
    node.ask(DeleteRequest(KEY, {}))
    respond_without_key(node)
    node.expect(ReplicaWrite, B, C)


def unknown_keys(client: masterless.Client) -> list[str]:
    """Return the keys whose reads fail for lack of evidence. No key may be reported as missing."""
    unknown = []
    for key in KEYS:
        try:
            assert client.get(key), key
        except masterless.RequestError as error:
            if error.code == "not known":
                unknown.append(key)
    return unknown


@pytest.mark.slow
def test_reassigned_partitions_of_a_dead_worker_accept_writes_but_report_no_absence():
    simulation = masterless.Simulation(4, seed=1, architecture="primary")
    client = simulation.client("n1")
    rooms = [f"room-{number}" for number in range(8)]
    for key in KEYS:
        client.put(key, "v")
    simulation.kill("n3")
    simulation.run(25)
    written, kept, *_ = unknown_keys(client)
    for request in (
        lambda: client.delete(kept),
        lambda: client.delete(kept, context=""),
        lambda: client.update(kept, "set", {"remove": ["a"]}),
    ):
        with pytest.raises(masterless.RequestError, match="not known"):
            request()
    assert client.put(written, "new").missed_read_quorum
    assert client.get(written).text == "new"
    codes = set()
    for room in rooms:
        with pytest.raises(masterless.RequestError) as failure:
            client.call_room(room, {"get": {}})
        codes.add(failure.value.code)
        client.open_room(room)
    assert "not known" in codes
    simulation.start("n3")
    simulation.run(15)
    assert client.get(kept).text == "v"
    assert not any(client.get(f"missing-{key}") for key in KEYS)


@pytest.mark.slow
def test_missing_key_names_two_dead_nodes_of_a_large_cluster_soon_after_a_restart():
    simulation = masterless.Simulation(24, seed=1)
    simulation.kill("n1")
    simulation.start("n1")
    simulation.run(1)
    for name in ("n8", "n9"):
        simulation.kill(name)
    simulation.run(4)
    results = []
    for key in KEYS:
        with suppress(masterless.RequestError):  # Both nodes might own the key.
            results.append(simulation.client("n1").get(key))
    assert len(results) >= len(KEYS) - 2
    assert {result.out_of_reach for result in results} == {("n8", "n9")}


@pytest.mark.slow
def test_kv_get_names_the_unreachable_nodes_of_a_404(capsys):
    world = World(1, DEMO)
    names = [f"n{number}" for number in range(1, 8)]
    for name in names:
        world.start(name, ("n1",))
    world.run(world.now + 3 * SECOND)
    for name in ("n6", "n7"):
        world.kill(name)
    world.run(world.now + 3 * SECOND)
    with commands_in(world):
        exit_status = masterless.main(["kv", "get", "cat", "--at", world.host("n1").http_address])
    assert exit_status == 4
    assert "unreachable member: n6 n7" in capsys.readouterr().err
