"""Tests that a `failover` node counts exactly the keys that lose writes."""

from __future__ import annotations

import pytest

from cluster.config import DEMO, SECOND
from cluster.node.masters.failover_terms import _TRACKED_TERM_KEY
from cluster.node.masters.lost_writes import loses_writes
from cluster.node.masters.replication import WriteStamp, apply_write, make_stamped_record
from cluster.node.masters.stored_history import _HISTORY_KEY
from cluster.protocol.inputs import Request
from cluster.protocol.messages import Accept, DeleteRequest, Heartbeat, PutRequest, UpdateRequest
from cluster.protocol.records.crdt import CounterAdd, LwwSet, MapUpdate, RegisterSet, SetAdd, Update
from cluster.protocol.records.receipts import WriteId
from cluster.protocol.records.versions import EMPTY
from cluster.protocol.store.ring import partition_of
from cluster.values.master_history import WriteHistory
from tests.cluster.node.masters.failover_support import discard_counts, strict_status, write
from tests.cluster.node.masters.small_cluster import Mastered

ADD = UpdateRequest(b"k", CounterAdd(1))
PUT = PutRequest(b"k", b"plain")
DELETE = DeleteRequest(b"k")
LWW = UpdateRequest(b"k", LwwSet("a"))
COUNTED = [0, 1, 1, 1, 1]
NOT_COUNTED = [0, 0, 0, 0, 0]


def with_two_masters(first: Request) -> Mastered:
    """Return a cluster in which n1, whose writes will remain, is separated from n2 and the rest."""
    cluster = Mastered("failover")
    write(cluster, "n1", first)
    cluster.cut("n1")
    assert cluster.until(lambda: cluster.masters() == ["n1", "n2"])
    cluster.wait(0.5)
    return cluster


def heal(cluster: Mastered) -> None:
    cluster.heal()
    assert cluster.until(lambda: cluster.masters() == ["n1"])
    cluster.wait(5)


@pytest.mark.slow
@pytest.mark.parametrize(
    "update",
    [CounterAdd(1), SetAdd(("a",)), RegisterSet("a"), MapUpdate("f", CounterAdd(1))],
    ids=["counter", "set", "register", "map"],
)
def test_update_is_counted_although_the_remaining_master_updated_later(update: Update) -> None:
    request = UpdateRequest(b"k", update)
    cluster = with_two_masters(request)
    write(cluster, "n2", request)
    write(cluster, "n1", request)
    heal(cluster)
    assert discard_counts(cluster) == COUNTED
    assert strict_status(cluster)[0] == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("first", "losing", "remaining", "expected"),
    [
        pytest.param(ADD, DELETE, [ADD], COUNTED, id="deletion-before-update"),
        pytest.param(ADD, PUT, [ADD], COUNTED, id="put-before-update"),
        pytest.param(ADD, ADD, [DELETE, ADD], COUNTED, id="update-before-recreation"),
        pytest.param(ADD, ADD, [PUT], COUNTED, id="update-before-put"),
        pytest.param(PUT, PUT, [PUT], COUNTED, id="put-before-put"),
        pytest.param(PUT, PUT, [DELETE], COUNTED, id="put-before-deletion"),
        pytest.param(LWW, LWW, [LWW], NOT_COUNTED, id="lww-before-lww"),
        pytest.param(LWW, LWW, [], COUNTED, id="last-lww"),
    ],
)
def test_write_is_counted_unless_it_is_an_earlier_lww_value(
    first: Request, losing: Request, remaining: list[Request], expected: list[int]
) -> None:
    cluster = with_two_masters(first)
    write(cluster, "n2", losing)
    for request in remaining:
        write(cluster, "n1", request)
    heal(cluster)
    assert discard_counts(cluster) == expected


@pytest.mark.slow
@pytest.mark.parametrize("restarts", [False, True], ids=["running", "restarted"])
def test_write_of_the_old_master_is_counted_if_the_new_master_remains(restarts: bool) -> None:
    cluster = Mastered("failover")
    cluster.world.kill("n1")
    assert cluster.until(lambda: cluster.masters() == ["n2"])
    cluster.start("n1")
    cluster.wait(2)
    write(cluster, "n2", PUT)
    cluster.cut("n1")
    if restarts:
        cluster.world.kill("n1")
        cluster.start("n1")
    assert cluster.until(lambda: cluster.masters() == ["n1", "n2"])
    write(cluster, "n2", PutRequest(b"k", b"tea"))
    write(cluster, "n1", PutRequest(b"k", b"jam"))
    heal(cluster)
    assert discard_counts(cluster) == COUNTED


@pytest.mark.slow
def test_write_that_its_client_repeated_at_the_remaining_master_is_not_counted() -> None:
    cluster = with_two_masters(PUT)
    write(cluster, "n2", PutRequest(b"k", b"tea", write_id=WriteId(b"12345678")))
    write(cluster, "n1", PutRequest(b"k", b"tea", write_id=WriteId(b"12345678", age_us=SECOND)))
    heal(cluster)
    assert discard_counts(cluster) == NOT_COUNTED


@pytest.mark.slow
def test_master_whose_data_has_no_history_raises_no_alarm() -> None:
    cluster = Mastered("failover")
    write(cluster, "n1", PUT)
    for name in cluster.world.hosts:
        cluster.world.kill(name)
        metas = cluster.world.host(name).disk.durable.metas
        del metas[_HISTORY_KEY], metas[_TRACKED_TERM_KEY]
    cluster.start("n2")
    assert cluster.until(lambda: cluster.masters() == ["n2"])
    write(cluster, "n2", PutRequest(b"k", b"later"))
    for name in ("n1", "n3", "n4", "n5"):
        cluster.start(name)
    cluster.wait(5)
    assert cluster.copies("n5") == cluster.copies("n2")
    assert discard_counts(cluster) == NOT_COUNTED


@pytest.mark.slow
@pytest.mark.parametrize(
    ("seen", "missed"),
    [([ADD], [ADD]), ([ADD], [DELETE, ADD]), ([ADD, DELETE], [ADD]), ([PUT], [PUT])],
    ids=["update", "recreation", "creation", "put"],
)
@pytest.mark.parametrize("offset_s", [0, -30], ids=["same-clock", "slow-clock"])
def test_follower_that_was_down_during_a_failover_counts_nothing(
    seen: list[Request], missed: list[Request], offset_s: int
) -> None:
    cluster = Mastered("failover")
    for request in seen:
        write(cluster, "n1", request)
    cluster.world.kill("n5")
    cluster.world.kill("n1")
    assert cluster.until(lambda: cluster.masters() == ["n2"])
    cluster.world.kill("n2")
    cluster.world.host("n2").clock.offset_us = offset_s * SECOND
    cluster.start("n2")
    assert cluster.until(lambda: cluster.masters() == ["n2"])
    for request in missed:
        write(cluster, "n2", request)
    cluster.start("n1")
    cluster.start("n5")
    cluster.wait(3)
    assert cluster.copies("n5") == cluster.copies("n2")
    assert discard_counts(cluster) == NOT_COUNTED


@pytest.mark.slow
@pytest.mark.parametrize("term", [1, 9], ids=["lower-term", "higher-term"])
def test_replicated_write_that_overtakes_the_copy_is_stored_and_counted(term: int) -> None:
    cluster = with_two_masters(PUT)
    earlier = make_stamped_record(WriteStamp(term, 7, "n1"), b"earlier", "", cluster.world.now - 1)
    write(cluster, "n2", PutRequest(b"k", b"later"))
    # n3 receives a heartbeat and a delayed write of n1, but no page of its data.
    cluster.cut("n3")
    partition = partition_of(b"k", cluster.world.config.ring.partitions)
    policy = cluster.node("n3").policy
    policy.on_message(Heartbeat(term, 6, 1, origins=policy._origins.complete), "n1")
    policy.on_message(Accept(1, term, 7, partition, b"k", earlier), "n1")
    cluster.wait(0.3)
    assert cluster.world.host("n3").disk.record(partition, b"k").versions == earlier
    assert policy.discarded_writes() == 1


def test_update_at_the_time_of_the_deletion_is_counted() -> None:
    deleted = apply_write(EMPTY, DELETE, WriteStamp(1, 2, "n1"), 5, DEMO.data, "n1.1.1")
    recreated = apply_write(deleted, ADD, WriteStamp(3, 2, "n1"), 6, DEMO.data, "n1.1.3")
    updated = apply_write(EMPTY, ADD, WriteStamp(2, 2, "n2"), 5, DEMO.data, "n2.1.2")
    assert loses_writes(updated, recreated, WriteHistory(2), is_merged_data=False)
    assert not loses_writes(deleted, recreated, WriteHistory(2), is_merged_data=False)
