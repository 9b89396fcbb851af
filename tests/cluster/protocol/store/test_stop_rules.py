"""Tests of the rules for stopping a node, for refusing a leave, and for the wait of an empty node."""

import pytest
from msgspec.structs import replace

from cluster.config import LAN, LOCAL, STOP_MAX_US, ArchitectureConfig, apply_architecture_quorums
from cluster.protocol.inputs import DrainCommand, LeaveCommand, StopCommand
from cluster.protocol.membership.departures import reason_to_stay
from cluster.protocol.messages import GetRequest, PushPull, PutRequest, ReplicaWrite, ReplicaWritten
from masterless import RequestError, Simulation
from tests.cluster.protocol.membership.lone_node import member_record
from tests.support.scripted import ALIVE, DEAD, KEY, OLD, REMOVED, A, B, C, D, ScriptedNode
from tests.support.world import World
from tests.system.procedures.shutdowns import Shutdown

# --- a stop ------------------------------------------------------------------------------------------


def test_stopping_node_stays_on_the_ring_with_its_data_and_rejects_new_requests():
    node = ScriptedNode()
    node.store(OLD)
    node.ask(StopCommand())
    assert node.reply() is None
    node.ask(PutRequest(KEY, b"late"))
    assert node.reply().status == 503
    node.fire("stop")
    own = node.members.own_record
    assert (node.halts, own.has_stopped, own.on_ring) == (["stopped"], True, True)
    node.restart()
    assert node.stored() == OLD


@pytest.mark.parametrize("is_answered", [True, False])
def test_stop_waits_for_an_open_write_but_not_forever(is_answered):
    node = ScriptedNode()
    node.ask(PutRequest(KEY, b"value"))
    node.ask(StopCommand())
    node.fire("stop")
    assert node.halts == []
    if is_answered:
        node.receive(B, ReplicaWritten(node.messages(ReplicaWrite)[0].number))
    else:
        node.now += STOP_MAX_US
    node.fire("stop")
    assert node.halts == ["stopped"]


def test_stop_cancels_an_unfinished_leave():
    node = ScriptedNode()
    node.ask(LeaveCommand())
    node.ask(StopCommand())
    own = node.members.own_record
    assert (node.replies[0].error, own.has_stopped, own.on_ring) == ("undone", True, True)


@pytest.mark.parametrize(("accuser", "state"), [(B, DEAD), (C, REMOVED)], ids=["stop", "crash"])
def test_teaching_profile_removes_a_crashed_member_but_no_stopped_one(accuser, state):
    node = ScriptedNode()
    node.mark(B, DEAD, accuser=accuser)
    node.fire("evict", B)
    assert node.members.records[B].state is state


@pytest.mark.parametrize("profile", [LOCAL, LAN], ids=["local", "lan"])
def test_default_profiles_schedule_no_removal(profile):
    node = ScriptedNode(membership={"evict_after_us": profile.membership.evict_after_us})
    node.mark(B, DEAD)
    assert ("evict", B) not in node.timers


# --- the refusal of a leave --------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("architecture", "quorum", "departing", "running", "may_leave"),
    [
        ("masterless", 2, A, (A, B, D), True),
        ("masterless", 2, A, (A, B), False),
        ("majority", 2, A, (A, B, C), True),
        ("majority", 2, A, (A, B, D), False),
        ("failover", 1, A, (A, B), True),
        ("failover", 1, A, (A,), False),
        ("single", 1, B, (A, B), True),
        ("single", 1, A, (A, B, C), False),
        ("primary", 1, B, (B, C), False),
    ],
)
def test_remaining_members_must_be_able_to_write(
    architecture, quorum, departing, running, may_leave
):
    reason = reason_to_stay(architecture, (A, B, C), quorum, departing=[departing], running=running)
    assert (reason == "") == may_leave


@pytest.mark.parametrize("command", [LeaveCommand(), DrainCommand(True)], ids=["leave", "drain"])
def test_dead_members_do_not_count_towards_the_remaining_quorum(command):
    node = ScriptedNode(members=(A, B, C, D))
    for name in (C, D):
        node.mark(name, DEAD)
    node.ask(command)
    assert (node.reply().error, node.members.own_record.on_ring) == ("too few members", True)


def test_leave_is_cancelled_if_concurrent_drains_leave_too_few():
    node = ScriptedNode(members=(A, B, C))
    node.ask(LeaveCommand())
    node.mark(B, ALIVE, draining=True)
    node.fire("drain")
    assert (node.reply().error, node.members.own_record.on_ring) == ("undone", True)


def test_drained_node_stays_drained_if_it_restarts_before_its_peers():
    node = ScriptedNode(members=(A, B, C))
    node.ask(DrainCommand(True))
    node.restart()
    for name in (B, C):
        node.mark(name, DEAD)
    node.fire("drain")
    assert node.members.own_record.draining


# --- an empty node -----------------------------------------------------------------------------------

SEEDS = (member_record(B).gossip, member_record(C).gossip)


def empty_node() -> ScriptedNode:
    node = ScriptedNode(members=(A,))
    node.restart(seeds=SEEDS)
    return node


def respond(node: ScriptedNode, peer, *, has_data: bool) -> None:
    view = PushPull(
        (member_record(peer),), True, True, member_record(peer).gossip, 1, has_data=has_data
    )
    node.receive(peer, view)


def test_empty_node_names_the_addresses_that_it_awaits_even_after_a_restart():
    node = empty_node()
    respond(node, B, has_data=False)
    refusal = node.core.coordinator.admission.refusal()
    assert (refusal.status, [seed in refusal.detail for seed in SEEDS]) == (503, [False, True])
    node.restart(seeds=SEEDS)
    assert node.members.is_waiting


def test_waiting_node_stores_no_replica():
    node = empty_node()
    respond(node, B, has_data=False)
    node.receive(B, ReplicaWrite(1, 0, KEY, OLD))
    assert node.expect(ReplicaWritten, B).refused
    assert not node.stored().siblings


def test_wait_ends_when_a_peer_has_data():
    node = empty_node()
    respond(node, B, has_data=True)
    assert not node.members.is_waiting


@pytest.mark.parametrize("unresolved", [(), ("n4.example:7400",)])
def test_wait_ends_when_every_seed_has_responded_without_data(unresolved):
    node = ScriptedNode(members=(A,))
    node.restart(seeds=SEEDS, unresolved_seeds=unresolved)
    for peer in (B, C):
        respond(node, peer, has_data=False)
    assert node.members.is_waiting == bool(unresolved)


def test_write_for_a_stopped_worker_is_refused_and_blocks_no_other_request():
    with Simulation(4, architecture="primary") as cluster:
        cluster.stop("n3")
        client, kinds = cluster.client("n1", retry_for=0), []
        for number in range(24):
            try:
                client.put(f"key{number}", "value")
            except RequestError as error:
                kinds.append(error.kind)
        assert set(kinds) == {"unavailable"}
        assert len(kinds) < 24


@pytest.mark.slow
def test_undone_drain_leaves_keys_readable_while_other_owners_are_stopped():
    cluster = Shutdown(size=5, profile="local")
    cluster.shut_down("in-turn", "n4", "n5")
    cluster.sleep(2)
    assert cluster.are_all_keys_readable()
    for options in ((), ("--undo",)):
        cluster.command("drain", cluster.address("n3"), *options)
        cluster.sleep(5)
        assert cluster.are_all_keys_readable()
    assert cluster.snapshot_of("n3").receiving


@pytest.mark.slow
def test_worker_that_is_cut_off_as_it_joins_reports_no_key_as_missing():
    founders = ("n1", "n2", "n3")
    config = replace(LOCAL, architecture=ArchitectureConfig("primary", founders))
    world = World(3, config=apply_architecture_quorums(config))
    world.run(5)
    keys = [b"k%d" % number for number in range(40)]
    assert {world.call("n1", PutRequest(key, b"v")).outcome for key in keys} == {"ok"}
    world.start("n4", ("n1",))
    world.until(lambda: len(world.node("n4").members.records) == 4, 1)
    world.partition(founders, ("n4",))
    world.run(10)
    world.kill("n2")
    world.kill("n3")
    world.heal()
    world.run(3)
    responses = [world.call("n1", GetRequest(key)) for key in keys]
    assert {getattr(each, "error", "missing") for each in responses} == {"no quorum", "not known"}
