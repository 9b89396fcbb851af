"""Regression tests for bugs that the simulator found."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, MS, SECOND
from cluster.protocol.effects import Persist, PutRecord, Response
from cluster.protocol.inputs import DrainCommand
from cluster.protocol.messages import GetRequest, PutRequest, ReadResponse, WriteResponse
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.versions import EMPTY, Record, put
from cluster.protocol.store.progress import PartitionTransfer, SourceSelector
from cluster.protocol.store.ring import partition_of
from cluster.sim.options import options_from_seed
from cluster.sim.simulator import World
from cluster.values.members import NodeId
from tests.cluster.sim.host_faults import heal_link
from tests.cluster.sim.test_world import agreed, asked, formed
from tests.cluster.sim.trials import run_trial

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")


@pytest.mark.slow
def test_delivered_hint_is_eventually_deleted_after_a_full_disk() -> None:
    # From `sim --faults disks --seed 1`: a delivered hint must be deleted from the disk as well as
    # from memory.
    world = formed(4, 1)
    world.kill("n1")
    world.run(world.now + 2 * SECOND)
    for number in range(20):
        asked(world, "n2", PutRequest(b"k%d" % number, b"v"))
    keepers = [host for host in world.hosts.values() if host.disk.durable.hints]
    assert keepers
    for host in keepers:
        host.disk.full = True
    world.start("n1", ("n2",))
    world.run(world.now + 3 * SECOND)
    for host in keepers:
        host.disk.full = False
    world.run(world.now + 3 * SECOND)
    assert [host.name for host in keepers if host.disk.durable.hints] == []


@pytest.mark.slow
def test_write_is_not_acknowledged_empty_when_the_hint_store_is_full() -> None:
    # Found by `sim --faults disks --seed 12`. The first fallback node has no space for hints, so it
    # rejects the write before the value is assigned a version. The next fallback node must not
    # acknowledge a record that has no value.
    config = replace(DEMO, data=replace(DEMO.data, hints_max=1))
    world = World(1, config)
    for index in range(1, 6):
        world.start(f"n{index}", ("n1",) if index > 1 else ())
    world.run(world.now + 3 * SECOND)
    world.kill("n1")
    world.run(world.now + 2 * SECOND)
    ring = world.hosts[N2].node.placement.ring
    acknowledged = 0
    for number in range(200):
        key = b"k%d" % number
        partition = partition_of(key, config.ring.partitions)
        ranked = ring.preference_list(partition)
        if "n1" not in ranked[:3] or ranked[3] != "n5":
            continue  # Use only keys for which n5 is the first fallback node of n1.
        answer = asked(world, "n5", PutRequest(key, b"v", w=3))
        if not isinstance(answer, WriteResponse) or answer.outcome != "ok":
            continue
        acknowledged += 1
        for replica in answer.replicas:
            record = world.hosts[replica].disk.record(partition, key)
            assert record is not None, f"{replica} proved {key!r} and has nothing"
            assert record.versions.siblings
    assert acknowledged


@pytest.mark.slow
def test_node_that_left_rejoins_the_ring_when_restarted_on_its_old_disk() -> None:
    # Found by `sim --faults hell --seed 109`. After a node has left, the ring that is saved on its
    # disk no longer lists that node.
    world = formed(4, 1)
    world.start("n5", ("n1",))
    world.run(world.now + SECOND // 10)
    world.leave("n4")
    assert world.run_until(lambda: world.hosts[NodeId("n4")].node is None, 20 * SECOND)
    world.run(world.now + SECOND)
    world.start("n4", ("n1",))
    assert world.run_until(lambda: agreed(world), 10 * SECOND)


@pytest.mark.slow
def test_two_empty_fallback_nodes_do_not_make_a_key_absent() -> None:
    # Found by `sim --faults hell --seed 5`. All replicas have the key but respond slowly, so
    # fallback nodes without the key respond first.
    world = formed(6, 1)
    node = world.hosts[N2].node
    assert node is not None
    ring = node.placement.ring
    keys = [b"k%d" % number for number in range(50)]
    key = next(k for k in keys if "n2" not in ring.owners[partition_of(k, ring.partitions)])
    assert isinstance(asked(world, "n2", PutRequest(key, b"v")), WriteResponse)
    for owner in ring.owners[partition_of(key, ring.partitions)]:
        world.network.set_link_delay(owner, N2, 600 * MS)
    answer = asked(world, "n2", GetRequest(key))
    assert isinstance(answer, ReadResponse)
    assert [sibling.value for sibling in answer.versions.siblings] == [b"v"]


@pytest.mark.slow
def test_hint_for_a_member_that_has_left_goes_to_the_current_owners() -> None:
    # Found by `sim --faults hell --seed 21`. A write that was routed with an outdated ring stores a
    # hint for a node that has already left.
    world = formed(5, 1)
    world.leave("n4")
    assert world.run_until(lambda: world.hosts[NodeId("n4")].node is None, 20 * SECOND)
    world.run(world.now + SECOND)
    host = world.hosts[N1]
    node = host.node
    assert node is not None
    ring = node.placement.ring
    partition = next(p for p, names in enumerate(ring.owners) if "n1" not in names)
    record = Record(put(EMPTY, {}, "n4.1.1", b"v", "", 0))
    note = node.hints.add(NodeId("n4"), partition, b"late")
    assert note is not None
    host.disk.enqueue_and_check_idle(Persist(999, (PutRecord(partition, b"late", record), note)))
    host.disk.try_begin_commit()
    host.disk.finish_commit()
    world.run(world.now + 10 * SECOND)
    assert node.hints.counts_by_target() == ()
    assert host.disk.durable.hints == {}
    for owner in ring.owners[partition]:
        assert world.hosts[owner].disk.record(partition, b"late") == record, owner


@pytest.mark.slow
def test_undrained_node_is_not_awaited_as_a_draining_transfer_source() -> None:
    # Found by `sim --faults hell --seed 11`. A node must not keep requesting a partition from a
    # source node whose drain was cancelled.
    world = formed(5, 1)
    node = world.hosts[N2].node
    assert node is not None
    out = Outbox(N2, node.epoch, DEMO)
    choice = SourceSelector(out, DEMO.data, node.members, node.placement)
    transfer = PartitionTransfer(0, drainers={NodeId("n4")}, only_drainers=True)
    assert choice.is_complete(transfer)
    assert choice.next_source(transfer) is None
    world.ask("n4", DrainCommand(on=True), lambda _answer: None)
    assert world.run_until(lambda: "n4" not in node.placement.ring.members, 10 * SECOND)
    assert not choice.is_complete(transfer)
    assert choice.next_source(transfer) == "n4"
    world.ask("n4", DrainCommand(on=False), lambda _answer: None)
    assert world.run_until(lambda: "n4" in node.placement.ring.members, 10 * SECOND)
    assert choice.is_complete(transfer)


@pytest.mark.slow
def test_response_to_an_earlier_epoch_does_not_match_a_current_request() -> None:
    # Found by `sim --faults hell --seed 246`. A response to a request from before the coordinator's
    # restart arrives late, and has the same request number as a new read of another key.
    world = formed(4, 1)
    node = world.hosts[N2].node
    assert node is not None
    ring = node.placement.ring
    keys = [b"k%d" % number for number in range(60)]
    away = [k for k in keys if "n2" not in ring.owners[partition_of(k, ring.partitions)]]
    for key in away:
        assert isinstance(asked(world, "n1", PutRequest(key, key)), WriteResponse)
    owners = {o for k in away for o in ring.owners[partition_of(k, ring.partitions)]}
    for owner in owners:
        world.network.set_link_delay(N2, NodeId(owner), 1_500 * MS)
    for key in away:
        world.ask("n2", GetRequest(key), lambda _answer: None)
    world.kill("n2")
    for owner in owners:
        heal_link(world.network, N2, NodeId(owner))
    world.start("n2", ("n1",))
    world.run(world.now + SECOND)
    answers: dict[bytes, Response | None] = {}
    for key in reversed(away):
        world.ask("n2", GetRequest(key), lambda answer, key=key: answers.update({key: answer}))
    for owner in owners:
        world.network.set_link_delay(NodeId(owner), N2, 0)
    assert world.run_until(lambda: len(answers) == len(away), 5 * SECOND)
    for key, answer in answers.items():
        if isinstance(answer, ReadResponse):
            assert [sibling.value for sibling in answer.versions.siblings] == [key]


@pytest.mark.slow
@pytest.mark.long
def test_incident_closes_for_a_node_whose_leave_message_was_lost() -> None:
    # A partition drops the leave message, so the node is declared dead and never returns.
    result = run_trial(options_from_seed(342, "hell", 60 * SECOND))
    assert result.broken is None, result.broken


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("seed", [450, 486])
def test_replica_that_returns_late_in_a_read_does_not_count_as_queried(seed: int) -> None:
    # Two replicas have the write. One doesn't respond, and the other becomes reachable again just
    # before the read completes.
    result = run_trial(options_from_seed(seed, "hangs", 30 * SECOND))
    assert result.broken is None, result.broken.message


@pytest.mark.slow
@pytest.mark.parametrize("seed", [95, 221])
def test_repeat_that_is_delayed_inside_the_cluster_is_not_applied_again(seed: int) -> None:
    # The repeat waits in a paused node, or between two nodes, so its age is too low on arrival.
    result = run_trial(options_from_seed(seed, "repeats", 16 * SECOND))
    assert result.broken is None, result.broken.message


@pytest.mark.slow
def test_node_forgotten_before_it_learns_its_cluster_identity_is_notified() -> None:
    # Found by `sim --faults lost --seed 22`. A new node dies before it has learned its cluster's
    # ID, so it accepts messages only from the cluster of its seed nodes. It must still learn that
    # it was removed.
    result = run_trial(options_from_seed(22, "lost", 12 * SECOND, rooms=0))
    assert result.broken is None, result.broken.message


@pytest.mark.slow
def test_final_reads_advance_the_time_when_a_node_rejects_them_at_once() -> None:
    assert run_trial(options_from_seed(390, "hell", 30 * SECOND, use_majority=True)).broken is None
