"""One test for each rule of `cluster.protocol.store.reads`."""

from __future__ import annotations

import pytest

from cluster.config import MS
from cluster.facts.node import ReadRepaired
from cluster.protocol.messages import (
    GetRequest,
    ReadResponse,
    Refusal,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
    UpdateRequest,
)
from cluster.protocol.records.crdt import SetAdd, SetRemove
from cluster.protocol.records.versions import EMPTY, Versions
from tests.support.scripted import (
    ALIVE,
    DEAD,
    DELETED,
    KEY,
    LEFT,
    NEW,
    OLD,
    REMOVED,
    SUSPECT,
    A,
    B,
    C,
    D,
    E,
    ScriptedNode,
    version,
)


def respond(node: ScriptedNode, read: ReplicaRead, versions: Versions, *replicas, **flags) -> None:
    for replica in replicas:
        node.receive(replica, ReplicaValue(read.number, versions, **flags))


@pytest.fixture
def node() -> ScriptedNode:
    """Return the first owner, which has the old value."""
    owner = ScriptedNode()
    owner.store(OLD)
    return owner


def test_read_queries_r_replicas_starting_with_this_node(node):
    node.ask(GetRequest(KEY))
    respond(node, node.expect(ReplicaRead, B), OLD, B)
    assert node.reply() == ReadResponse(OLD, (A, B), 2)
    assert node.recipients(ReplicaRead) == []


def test_live_owners_are_queried_from_the_next_name_and_before_suspects():
    node = ScriptedNode(B)
    assert node.core.placement.read_targets(0) == (B, C, A, D, E)
    node.mark(C, SUSPECT)
    node.mark(D, SUSPECT)
    assert node.core.placement.read_targets(0) == (B, A, C, E)


def test_read_waits_for_the_primary_quorum(node):
    node.ask(GetRequest(KEY, r=1, pr=3))
    read = node.expect(ReplicaRead, B, C)
    respond(node, read, OLD, B)
    assert node.replies == []
    respond(node, read, NEW, C)
    assert node.reply() == ReadResponse(NEW, (A, B, C), 3)


def test_read_fails_when_no_node_is_left_to_complete_the_primary_quorum(node):
    node.mark(B, DEAD)
    node.mark(C, DEAD)
    node.ask(GetRequest(KEY, pr=2))
    respond(node, node.expect(ReplicaRead, D), OLD, D)
    respond(node, node.expect(ReplicaRead, E), OLD, E)
    assert node.reply().error == "no quorum"


def test_read_fails_at_once_if_too_few_replicas_are_reachable():
    node = ScriptedNode(members=(A, B))
    node.ask(GetRequest(KEY, r=3))
    assert node.reply().error == "no quorum"
    assert node.recipients(ReplicaRead) == []


def test_incomplete_replica_is_merged_but_not_counted(node):
    node.ask(GetRequest(KEY))
    respond(node, node.expect(ReplicaRead, B), NEW, B, receiving=True)
    respond(node, node.expect(ReplicaRead, C), OLD, C)
    assert node.reply() == ReadResponse(NEW, (A, C), 2)


def test_read_that_met_an_incomplete_replica_waits_for_every_queried_node():
    node = ScriptedNode(E)
    node.ask(GetRequest(KEY, r=1))
    node.fire("ops")
    read = node.expect(ReplicaRead, A, B)
    respond(node, read, EMPTY, A, receiving=True)
    respond(node, read, OLD, B)
    respond(node, read, NEW, C)
    assert node.reply().versions == NEW


def test_lost_connection_ends_the_wait_for_that_node_only():
    node = ScriptedNode(E)
    node.ask(GetRequest(KEY, r=1))
    node.time_out_replicas()
    read = node.expect(ReplicaRead, A, B, C, D)
    respond(node, read, EMPTY, A, receiving=True)
    respond(node, read, OLD, B)
    node.disconnect(D)
    assert node.replies == []
    node.disconnect(C)
    assert node.reply().versions == OLD


def test_duplicate_or_unrequested_response_does_not_count(node):
    node.ask(GetRequest(KEY, r=3))
    respond(node, node.expect(ReplicaRead, B, C), OLD, B, B, D)
    assert node.replies == []


def test_slow_read_sends_one_speculative_request_and_takes_the_first_response(node):
    node.ask(GetRequest(KEY))
    started = node.now
    node.fire("ops")
    assert node.now - started == node.config.data.speculate_after_us
    respond(node, node.expect(ReplicaRead, B, C), OLD, C)
    assert node.reply().replicas == (A, C)


def test_younger_read_does_not_speculate_with_an_older_one(node):
    node.ask(GetRequest(KEY))
    node.now += MS
    node.ask(GetRequest(KEY))
    node.fire("ops")
    assert node.recipients(ReplicaRead) == [B, B, C]
    assert node.timers["ops",] == node.now + MS


def test_read_without_another_replica_does_not_speculate():
    node = ScriptedNode(members=(A, B))
    node.ask(GetRequest(KEY))
    node.fire("ops")
    assert node.core.coordinator.operations.latencies.speculated == 0


@pytest.mark.parametrize(("usual_ms", "delay_ms"), [(1, 30), (100, 100), (900, 250)])
def test_speculation_delay_follows_the_usual_latency_within_limits(node, usual_ms, delay_ms):
    node.core.coordinator.operations.latencies.get_p99_us = usual_ms * MS
    node.ask(GetRequest(KEY))
    assert node.timers["ops",] == node.now + delay_ms * MS


def test_disconnected_replica_is_replaced_but_its_late_response_counts(node):
    node.ask(GetRequest(KEY))
    node.disconnect(E)
    node.disconnect(B)
    respond(node, node.expect(ReplicaRead, B, C), OLD, B)
    assert node.reply().replicas == (A, B)


def test_fallback_node_does_not_count_for_an_owner_that_is_only_slow(node):
    node.ask(GetRequest(KEY))
    node.time_out_replicas()
    respond(node, node.expect(ReplicaRead, B, C, D, E), OLD, D, E)
    node.time_out_operations()
    assert node.reply().error == "no quorum"


def test_fallback_node_counts_for_a_dead_owner(node):
    node.mark(B, DEAD)
    node.mark(C, DEAD)
    node.ask(GetRequest(KEY))
    respond(node, node.expect(ReplicaRead, D), EMPTY, D)
    assert node.reply() == ReadResponse(OLD, (A, D), 1)
    assert node.facts(ReadRepaired) == [], "only owners are repaired"


@pytest.mark.parametrize(("state", "response"), [(SUSPECT, Refusal), (DEAD, ReadResponse)])
def test_fallback_nodes_alone_are_a_quorum_only_if_all_owners_are_dead(state, response):
    node = ScriptedNode(D)
    node.mark(A, state)
    node.mark(B, DEAD)
    node.mark(C, DEAD)
    node.ask(GetRequest(KEY))
    respond(node, node.messages(ReplicaRead)[0], OLD, E)
    node.time_out_operations()
    assert isinstance(node.reply(), response)


def test_key_is_absent_only_after_every_reachable_member_has_responded():
    node = ScriptedNode()
    node.ask(GetRequest(KEY))
    read = node.expect(ReplicaRead, B, C, D, E)
    respond(node, read, EMPTY, B, C, D)
    assert node.replies == []
    respond(node, read, NEW, E)
    assert node.reply().versions == NEW


@pytest.mark.parametrize(("owner", "response"), [(True, ReadResponse), (False, Refusal)])
def test_only_an_owner_in_its_own_ring_can_prove_absence(owner, response):
    node = ScriptedNode(members=(A, B, C))
    node.ask(GetRequest(KEY))
    respond(node, node.expect(ReplicaRead, B, C), EMPTY, B, C, owner=owner)
    assert isinstance(node.reply(), response)


@pytest.mark.parametrize(("responding", "listed"), [((B, C), (D, E)), ((B, C, D), ())])
def test_absent_key_lists_silent_members_if_they_are_a_write_quorum(responding, listed):
    node = ScriptedNode()
    node.ask(GetRequest(KEY))
    respond(node, node.messages(ReplicaRead)[0], EMPTY, *responding)
    node.time_out_replicas()
    assert node.reply().out_of_reach == listed


def test_absent_key_lists_members_that_were_removed_from_the_ring():
    node = ScriptedNode()
    node.mark(D, REMOVED)
    node.mark(E, REMOVED)
    node.update_ring()
    node.ask(GetRequest(KEY))
    respond(node, node.expect(ReplicaRead, B, C), EMPTY, B, C)
    assert node.reply().out_of_reach == (D, E)


@pytest.mark.parametrize(
    ("tombstone", "queried"), [(DELETED, [B]), (version(1, None), [B, C, D, E])]
)
def test_tombstone_proves_absence_only_if_it_replaced_a_value(tombstone, queried):
    node = ScriptedNode()
    node.store(tombstone)
    node.ask(GetRequest(KEY))
    assert node.recipients(ReplicaRead) == queried


def test_read_repairs_exactly_the_stale_owners(node):
    node.ask(GetRequest(KEY, r=3))
    read = node.expect(ReplicaRead, B, C)
    respond(node, read, NEW, B)
    respond(node, read, OLD, C)
    assert node.expect(ReplicaWrite, C).versions == node.stored() == NEW


def test_read_repair_skips_a_fallback_node_and_expects_no_response(node):
    node.mark(C, DEAD)
    node.ask(GetRequest(KEY, r=3))
    read = node.expect(ReplicaRead, B, D)
    respond(node, read, EMPTY, B, D)
    assert node.expect(ReplicaWrite, B).number == 0


def test_removal_reads_every_responsive_owner_although_another_node_disconnects():
    node = ScriptedNode()
    node.ask(UpdateRequest(KEY, SetAdd(("x",))))
    respond(node, node.expect(ReplicaRead, B, C, D, E), EMPTY, B, C, D, E)
    write = node.expect(ReplicaWrite, B, C)
    node.ask(UpdateRequest(KEY, SetRemove(("x",))))
    node.fire("ops")
    read = node.expect(ReplicaRead, B, C, D)
    respond(node, read, write.versions, B)
    node.disconnect(D)
    assert node.recipients(ReplicaWrite) == []
    respond(node, read, write.versions, C)
    assert node.recipients(ReplicaWrite) == [B, C]


@pytest.mark.parametrize(
    ("versions", "owner", "response"),
    [(OLD, False, ReadResponse), (EMPTY, True, ReadResponse), (EMPTY, False, Refusal)],
)
def test_quorum_at_the_deadline_returns_a_value_or_a_proven_absence(versions, owner, response):
    node = ScriptedNode(E)
    node.ask(GetRequest(KEY))
    node.time_out_replicas()
    read = node.expect(ReplicaRead, A, B, C, D)
    respond(node, read, EMPTY, A, receiving=True)
    respond(node, read, versions, B, C, owner=owner)
    assert node.replies == []
    node.time_out_operations()
    assert isinstance(node.reply(), response)


@pytest.mark.parametrize(("name", "owner"), [(A, True), (E, False)])
def test_replica_reports_whether_it_is_an_owner(name, owner):
    node = ScriptedNode(name)
    node.receive(B, ReplicaRead(7, 0, KEY))
    assert node.expect(ReplicaValue, B).owner == owner


def test_late_quorum_after_an_incomplete_replica_also_waits_for_a_slow_owner():
    node = ScriptedNode(E)
    node.ask(GetRequest(KEY, r=1))
    node.time_out_replicas()
    read = node.expect(ReplicaRead, A, B, C, D)
    respond(node, read, EMPTY, A, receiving=True)
    respond(node, read, OLD, D, C)
    respond(node, read, NEW, B)
    assert node.reply().versions == NEW


def test_ring_that_shrinks_during_a_read_does_not_weaken_the_proof_of_absence():
    node = ScriptedNode(members=(A, B, C, D))
    node.ask(GetRequest(KEY))
    respond(node, node.expect(ReplicaRead, B, C, D), EMPTY, D)
    for name in (C, D):
        node.mark(name, LEFT, draining=True)
    node.update_ring()
    node.mark(B, DEAD)
    node.time_out_operations()
    assert isinstance(node.reply(), Refusal)


@pytest.mark.parametrize(("is_complete", "response"), [(False, Refusal), (True, ReadResponse)])
def test_unfinished_drain_does_not_weaken_the_proof_of_absence(is_complete, response):
    node = ScriptedNode(members=(A, B, C))
    node.mark(C, ALIVE, draining=True, is_drain_complete=is_complete, guards_undo=True)
    node.update_ring()
    node.ask(GetRequest(KEY))
    respond(node, node.expect(ReplicaRead, B), EMPTY, B, owner=False)
    assert isinstance(node.reply(), response)
