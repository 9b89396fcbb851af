"""Tests of the rule that a corrupt record makes its partition incomplete until it is fetched again."""

from __future__ import annotations

from itertools import count

import pytest

from cluster.protocol.inputs import AcceptLossCommand
from cluster.protocol.messages import (
    DeleteRequest,
    Fetch,
    FetchPage,
    GetRequest,
    PutRequest,
    ReadResponse,
    Refusal,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
    WriteResponse,
)
from cluster.protocol.store.ring import partition_of
from cluster.values.members import NodeId
from tests.cluster.protocol.store.loss_trials import PARTITIONS, WrittenWorld
from tests.support.scripted import ALIVE, DEAD, KEY, OLD, REMOVED, B, C, D, ScriptedNode

PAYMENT = b"payment"


def with_corrupt_record() -> ScriptedNode:
    """Return an owner of `KEY` that has yet to find that its record is corrupt."""
    node = ScriptedNode()
    node.store(OLD)
    assert node.disk.try_corrupt_record(0, KEY)
    return node


def corrupt(world: WrittenWorld, name: str, key: bytes) -> None:
    assert world.hosts[NodeId(name)].disk.try_corrupt_record(partition_of(key, PARTITIONS), key)


def test_read_that_finds_the_corruption_does_not_count():
    node = with_corrupt_record()
    node.receive(B, ReplicaRead(1, 0, KEY))
    assert node.expect(ReplicaValue, B).receiving


def test_page_that_omits_a_corrupt_record_is_not_complete():
    node = with_corrupt_record()
    node.receive(B, Fetch(1, 0, node.core.placement.ring.digest, b""))
    page = node.expect(FetchPage, B)
    assert (page.complete, page.is_damaged) == (False, True)


def test_partition_stays_incomplete_after_a_repair_and_a_restart_until_it_is_fetched():
    node = with_corrupt_record()
    node.receive(B, ReplicaWrite(0, 0, KEY, OLD))
    node.sends(Fetch)
    node.restart()
    for source in (B, C):
        assert node.core.transfers.receiving == {0}
        number = node.expect(Fetch, source).number
        node.receive(source, FetchPage(number, 0, (), last=True, complete=True))
    node.fire("remember")
    node.restart()
    assert not node.core.transfers.receiving


def test_former_owner_with_only_corrupt_records_has_no_data_to_return():
    node = ScriptedNode(D)
    node.store(OLD)
    assert not node.core.transfers.losses.owner_has_data(0, B, 0)
    assert node.disk.try_corrupt_record(0, KEY)
    node.restart()
    assert node.core.transfers.losses.owner_has_data(0, B, 0)


def test_second_corruption_restarts_the_transfer():
    node = with_corrupt_record()
    node.receive(B, ReplicaRead(1, 0, KEY))
    node.receive(B, FetchPage(node.expect(Fetch, B).number, 0, ((KEY, OLD),), True, True))
    node.now += node.config.data.transfer_retry_us
    node.fire("transfers")
    assert node.recipients(Fetch) == [C]
    assert node.disk.try_corrupt_record(0, KEY)
    node.receive(B, ReplicaRead(2, 0, KEY))
    assert node.recipients(Fetch) == [B]


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("size", [3, 5])
def test_key_is_never_denied_while_its_intact_replica_is_absent(size):
    world = WrittenWorld(size, 3)
    key = PAYMENT
    damaged, intact, stale = world.owners_of(partition_of(key, PARTITIONS))
    world.partition((damaged, intact), tuple(set(world.hosts) - {damaged, intact}))
    world.run(4)
    world.call(damaged, PutRequest(key, b"v"))
    corrupt(world, damaged, key)
    world.kill(intact)
    world.kill(damaged)
    world.heal()
    world.rejoin(damaged)
    for _ in range(20):  # The ring removes the intact replica in this time.
        assert isinstance(world.call(stale, GetRequest(key)), Refusal)
        world.run(1)
    assert world.reported() == {partition_of(key, PARTITIONS)}
    world.rejoin(intact)
    world.until(lambda: not world.states(), 20)
    response = world.call(stale, GetRequest(key))
    assert isinstance(response, ReadResponse)
    assert [sibling.value for sibling in response.versions.siblings] == [b"v"]


def test_former_owner_reports_its_corrupt_record_to_a_new_owner():
    node = ScriptedNode(D)
    node.store(OLD)
    assert node.disk.try_corrupt_record(0, KEY)
    node.receive(B, Fetch(1, 0, node.core.placement.ring.digest, b""))
    assert node.expect(FetchPage, B).is_damaged


@pytest.mark.slow
@pytest.mark.long
def test_key_is_never_denied_after_a_join_takes_the_partition_from_its_corrupt_replica():
    world = WrittenWorld(3, 3)
    larger_ring = WrittenWorld(4, 3).live()[0].placement.ring
    partition = next(p for p, owners in enumerate(larger_ring.owners) if "n4" in owners)
    key = next(k for n in count() if partition_of(k := b"payment%d" % n, PARTITIONS) == partition)
    (damaged,) = set(world.hosts) - set(larger_ring.owners[partition])
    intact, stale = sorted(set(world.hosts) - {damaged})
    world.kill(stale)
    assert world.call(damaged, PutRequest(key, b"v")).outcome == "ok"
    world.run(0.1)
    corrupt(world, damaged, key)
    world.kill(intact)
    world.kill(damaged)
    world.start(damaged, (stale,))
    world.rejoin(stale, "n4")
    for _ in range(20):  # The ring removes the intact replica in this time.
        world.run(1)
        response = world.call(stale, GetRequest(key))
        assert isinstance(response, Refusal) or response.out_of_reach
    assert world.reported() == {partition}


@pytest.mark.slow
@pytest.mark.parametrize("is_delete", [False, True])
def test_key_whose_replicas_are_all_corrupt_can_be_written_and_deleted(is_delete):
    world = WrittenWorld(3, 3)
    _, key = world.keys[0]
    for name in world.hosts:
        corrupt(world, name, key)
    world.call("n1", GetRequest(key))
    world.run(1)
    response = world.call("n1", DeleteRequest(key, {}) if is_delete else PutRequest(key, b"new"))
    assert isinstance(response, WriteResponse)
    assert response.outcome == "ok"
    assert not world.reported()


def with_fallback_write(damaged_role: str) -> tuple[WrittenWorld, str, str]:
    """Return five nodes, of which one owner and one fallback node have stored `PAYMENT` while the
    others are down. Also return the node with `damaged_role`, and then the other one.
    """
    world = WrittenWorld(5, 3)
    owners = world.owners_of(partition_of(PAYMENT, PARTITIONS))
    owner, fallback = owners[0], min(set(world.hosts) - set(owners))
    for name in sorted(set(world.hosts) - {owner, fallback}):
        world.kill(name)
    world.run(4)
    assert world.call(owner, PutRequest(PAYMENT, b"v")).outcome == "ok"
    return (world, owner, fallback) if damaged_role == "owner" else (world, fallback, owner)


def start_stopped_nodes(world: WrittenWorld) -> None:
    world.rejoin(*sorted(set(world.hosts) - {node.name for node in world.live()}))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("first_known", ["both", "corruption", "erasure"])
@pytest.mark.parametrize("damaged_role", ["owner", "fallback"])
def test_corrupt_record_and_erased_disk_are_a_loss_of_a_fallback_write(damaged_role, first_known):
    world, damaged, erased = with_fallback_write(damaged_role)
    world.kill(erased)
    if first_known == "erasure":
        world.rejoin(erased, wipe=True)
        world.run(2)
        world.kill(erased)
    corrupt(world, damaged, PAYMENT)
    world.kill(damaged)
    if first_known == "corruption":
        world.rejoin(damaged)
        world.run(2)
        world.kill(damaged)
    world.rejoin(damaged)
    world.rejoin(erased, wipe=first_known != "erasure")
    start_stopped_nodes(world)
    world.settle()
    assert world.reported() == {partition_of(PAYMENT, PARTITIONS)}
    for name in world.hosts:
        response = world.call(name, GetRequest(PAYMENT))  # A new owner can have fetched it in time.
        assert isinstance(response, Refusal) or response.versions.siblings
    world.call(damaged, AcceptLossCommand())
    world.run(5)
    assert not world.reported()


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("damaged_role", ["owner", "fallback"])
def test_corrupt_record_and_erased_disk_record_nothing_after_a_repair_in_between(damaged_role):
    world, damaged, erased = with_fallback_write(damaged_role)
    corrupt(world, damaged, PAYMENT)
    world.kill(damaged)
    start_stopped_nodes(world)
    world.settle()
    world.kill(erased)
    world.rejoin(erased, wipe=True)
    world.settle()
    owner = world.owners_of(partition_of(PAYMENT, PARTITIONS))[1]
    corrupt(world, owner, PAYMENT)
    assert isinstance(world.call(owner, GetRequest(PAYMENT)), ReadResponse)
    world.settle()
    assert not any(node.transfers.losses.records for node in world.live())


def test_loss_awaits_the_successors_of_a_holder_that_has_left_and_returned():
    node = with_corrupt_record()
    node.mark(C, DEAD)
    node.mark(B, ALIVE, disk=2_000, first_disk=1)
    node.core.transfers.holders.restore((((B, 1), (0,)),))
    node.receive(D, ReplicaRead(1, 0, KEY))
    node.mark(C, REMOVED)
    node.update_ring()
    for _ in range(20):
        for send in node.sends(Fetch):
            fetch = send.packet.body
            page = FetchPage(fetch.number, fetch.partition, (), last=True, complete=False)
            node.receive(send.to, page)
        if node.core.transfers.receiving:
            node.now += node.config.data.transfer_retry_us
            node.fire("transfers")
    (loss,) = node.core.transfers.losses.of(0)
    assert [name for name, _ in loss.holders] == [C]
