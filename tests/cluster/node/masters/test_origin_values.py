"""Tests that a merge of two origins keeps the updates of typed values, or reports their loss."""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import contextmanager
from random import Random
from unittest.mock import patch

import pytest

from cluster.config import DEMO, MS
from cluster.node.masters.origin_values import OriginRecord, merge_records
from cluster.node.masters.replication import WriteStamp, apply_write
from cluster.protocol.messages import DeleteRequest, PutRequest, UpdateRequest, WriteResponse
from cluster.protocol.records.crdt import (
    CounterAdd,
    LwwSet,
    MapUpdate,
    RegisterSet,
    SetAdd,
    SetRemove,
    Update,
)
from cluster.protocol.records.receipts import WriteId, derive_write_id
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import EMPTY
from cluster.protocol.store.operations import WriteRequest
from cluster.protocol.store.ring import partition_of
from tests.cluster.node.masters.small_cluster import FOUNDERS, Mastered

FOLLOWERS = FOUNDERS[1:]
ONE = CounterAdd(1)
COUNTERS = [f"counter{number}" for number in range(12)]
"""Enough keys that an interrupted merge has merged only some of them."""


@contextmanager
def writer_ids_of(release: str) -> Generator[None]:
    """Make the nodes that become master use the writer IDs of a release."""
    if release == "0.6":
        yield
        return
    with patch("cluster.node.masters.failover.typed_value_writer_id", return_value=None):
        yield


def update(
    cluster: Mastered, node: str, key: str, change: Update, write_id: WriteId | None = None
) -> None:
    response = cluster.ask(node, UpdateRequest(key.encode(), change, write_id=write_id))
    assert isinstance(response, WriteResponse)
    assert response.outcome == "ok"


def value_on_disk(cluster: Mastered, node: str, key: str) -> object:
    partition = partition_of(key.encode(), cluster.world.config.ring.partitions)
    record = cluster.world.host(node).disk.record(partition, key.encode())
    typed = type_and_value(record.versions) if record is not None else None
    return typed[1] if typed is not None else None


def settled_value(cluster: Mastered, key: str) -> object:
    """Return the value that all disks have."""
    first, *others = (value_on_disk(cluster, name, key) for name in FOUNDERS)
    assert others == [first] * len(others)
    return first


def discarded_keys(cluster: Mastered) -> int:
    """Return the number that `status` reports."""
    return max(cluster.node(name).policy.discarded_writes() for name in FOUNDERS)


def start(cluster: Mastered, *names: str) -> None:
    for name in names:
        cluster.world.start(name, tuple(seed for seed in FOUNDERS if seed != name))


def wipe_and_serve_alone(cluster: Mastered, release: str = "0.6", name: str = "n1") -> None:
    cluster.wait(0.3)
    for each in FOUNDERS:
        cluster.world.kill(each)
    cluster.world.wipe_disk(name)
    with writer_ids_of(release):
        start(cluster, name)
        assert cluster.until(lambda: cluster.masters() == [name])


def wipe_and_take_over_despite_the_loss(cluster: Mastered, release: str) -> None:
    """Let n1 learn of its lost disk before it takes over, so that it won't step down for that."""
    cluster.wait(0.3)
    cluster.world.kill("n1")
    cluster.world.wipe_disk("n1")
    start(cluster, "n1")
    cluster.wait(0.3)
    for name in FOLLOWERS:
        cluster.world.kill(name)
    with writer_ids_of(release):
        assert cluster.until(lambda: cluster.masters() == ["n1"])


def start_the_rest(cluster: Mastered) -> None:
    start(cluster, *(name for name in FOUNDERS if cluster.world.host(name).node is None))
    cluster.wait(6)


def counters_of_two_origins(old: str, new: str, next_master: str = "n2") -> Mastered:
    """Return a cluster whose stopped nodes have counted to 5, and whose wiped n1 has counted to 2.
    `next_master` merges the data when n2 returns.
    """
    with writer_ids_of(old):
        cluster = Mastered("failover")
    for key in COUNTERS * 5:
        update(cluster, "n1", key, ONE)
    if next_master == "n1":
        wipe_and_take_over_despite_the_loss(cluster, new)
    else:
        wipe_and_serve_alone(cluster, new)
    for key in COUNTERS * 2:
        update(cluster, "n1", key, ONE)
    return cluster


@pytest.mark.slow
@pytest.mark.parametrize(("old", "new"), [("0.6", "0.6"), ("0.5", "0.6"), ("0.6", "0.5")])
def test_typed_values_keep_the_updates_of_both_origins(old: str, new: str) -> None:
    def update_all(amount: int, element: str) -> None:
        update(cluster, "n1", "counter", CounterAdd(amount))
        update(cluster, "n1", "set", SetAdd((element,)))
        update(cluster, "n1", "map", MapUpdate("score", CounterAdd(amount)))
        update(cluster, "n1", "map", MapUpdate("tags", SetAdd((element,))))
        update(cluster, "n1", "register", RegisterSet(element))

    with writer_ids_of(old):
        cluster = Mastered("failover")
    update_all(20, "removed")
    update_all(30, "old")
    update(cluster, "n1", "set", SetRemove(("removed",)))
    wipe_and_serve_alone(cluster, new)
    update_all(1, "new")
    update_all(2, "newer")
    start_the_rest(cluster)
    assert settled_value(cluster, "counter") == 53
    assert settled_value(cluster, "set") == ["new", "newer", "old"]
    assert settled_value(cluster, "map") == {
        "score": 53,
        "tags": ["new", "newer", "old", "removed"],
    }
    assert settled_value(cluster, "register") == ["newer", "old"]
    assert discarded_keys(cluster) == 0


@pytest.mark.slow
def test_colliding_writer_ids_keep_the_older_origin_and_report_the_keys() -> None:
    cluster = counters_of_two_origins("0.5", "0.5")
    start_the_rest(cluster)
    assert {settled_value(cluster, key) for key in COUNTERS} == {5}
    assert discarded_keys(cluster) == len(COUNTERS)


@pytest.mark.slow
def test_equal_updates_under_a_colliding_writer_id_are_reported() -> None:
    with writer_ids_of("0.5"):
        cluster = Mastered("failover")
    update(cluster, "n1", "k", ONE)
    wipe_and_serve_alone(cluster, "0.5")
    update(cluster, "n1", "k", ONE)
    start_the_rest(cluster)
    assert (settled_value(cluster, "k"), discarded_keys(cluster)) == (1, 1)


KINDS: dict[str, Callable[[bytes, str], WriteRequest]] = {
    "counter": lambda key, text: UpdateRequest(key, CounterAdd(len(text))),
    "set": lambda key, text: UpdateRequest(key, SetAdd((text,))),
    "lww": lambda key, text: UpdateRequest(key, LwwSet(text)),
    "plain": lambda key, text: PutRequest(key, text.encode()),
    "deletion": lambda key, _text: DeleteRequest(key),
}
TYPED = ("counter", "set", "lww")


def write(cluster: Mastered, key: str, kind: str, text: str) -> None:
    assert cluster.ask("n1", KINDS[kind](key.encode(), text)).outcome == "ok"


def content(cluster: Mastered, node: str, key: str) -> object:
    typed = value_on_disk(cluster, node, key)
    return cluster.get(node, key) if typed is None else typed


@pytest.mark.slow
@pytest.mark.parametrize("master", ["n1", "n2"])
@pytest.mark.parametrize(
    ("pairs", "survivor", "is_reported"),
    [
        ([(old, new) for old in TYPED for new in KINDS if old != new], "old", True),
        ([("plain", new) for new in TYPED], "newer", True),
        (
            [
                *(("deletion", new) for new in KINDS),
                *(("plain", "plain"), ("plain", "deletion"), ("lww", "lww")),
            ],
            "newer",
            False,
        ),
    ],
    ids=["older typed value", "only typed value", "later write"],
)
def test_merge_of_values_that_cannot_be_joined(
    master: str, pairs: list[tuple[str, str]], survivor: str, is_reported: bool
) -> None:
    def write_all(side: int, text: str) -> dict[str, object]:
        for key, kinds in keys.items():
            if kinds[side] == "deletion":  # A master with a recorded loss deletes no missing key.
                write(cluster, key, "plain", text)
            write(cluster, key, kinds[side], text)
        return {key: content(cluster, "n1", key) for key in keys}

    keys = {f"{old}-{new}": (old, new) for old, new in pairs}
    cluster = Mastered("failover")
    written = {"old": write_all(0, "old")}
    if master == "n1":
        wipe_and_take_over_despite_the_loss(cluster, "0.6")
    else:
        wipe_and_serve_alone(cluster)
    written["newer"] = write_all(1, "newer")
    start_the_rest(cluster)
    for name in FOUNDERS:
        assert {key: content(cluster, name, key) for key in keys} == written[survivor]
    assert discarded_keys(cluster) == len(keys) * is_reported


@pytest.mark.parametrize("kind", ["plain", "deletion"])
@pytest.mark.parametrize("typed_at", [1, 3], ids=["earlier", "later"])
@pytest.mark.parametrize("change", [ONE, LwwSet("old")], ids=["counter", "lww"])
def test_repeated_merge_reports_a_discarded_write_once(
    change: Update, typed_at: int, kind: str
) -> None:
    def record(request: WriteRequest, at: int, origin: int) -> OriginRecord:
        versions = apply_write(EMPTY, request, WriteStamp(1, 2, "n1"), at, DEMO.data, "n1.1.1")
        return OriginRecord(versions, ((origin, "n1"),))

    typed, other = (
        record(UpdateRequest(b"k", change), typed_at, 1),
        record(KINDS[kind](b"k", ""), 2, 2),
    )
    for first in (merge_records(typed, other), merge_records(other, typed)):
        assert type_and_value(first.versions) == type_and_value(typed.versions)
        assert first.discards_writes
        assert merge_records(typed._replace(versions=first.versions), other) == (
            first.versions,
            False,
        )


@pytest.mark.slow
@pytest.mark.parametrize("new", ["plain", "deletion", "lww"])
def test_typed_value_that_the_merged_follower_had_missed_is_reported(new: str) -> None:
    cluster = Mastered("failover")
    write(cluster, "common", "plain", "old")
    cluster.wait(0.3)
    cluster.world.kill("n2")
    write(cluster, "k", "counter", "old")
    wipe_and_serve_alone(cluster)
    write(cluster, "k", new, "new")
    start(cluster, "n2")
    cluster.wait(6)
    assert cluster.get("n1", "common") == "old"
    start_the_rest(cluster)
    assert discarded_keys(cluster) == 1


@pytest.mark.slow
def test_deletion_after_a_merge_removes_a_typed_value_without_a_report() -> None:
    cluster = counters_of_two_origins("0.6", "0.6")
    start_the_rest(cluster)
    write(cluster, COUNTERS[0], "deletion", "")
    cluster.wait(1)
    assert (settled_value(cluster, COUNTERS[0]), discarded_keys(cluster)) == (None, 0)


@pytest.mark.slow
def test_updates_that_the_merged_follower_had_missed_are_reported() -> None:
    cluster = Mastered("failover")
    update(cluster, "n1", "k", CounterAdd(40))
    cluster.wait(0.3)
    cluster.world.kill("n2")
    update(cluster, "n1", "k", CounterAdd(10))
    wipe_and_serve_alone(cluster)
    update(cluster, "n1", "k", ONE)
    start(cluster, "n2")
    assert cluster.until(lambda: value_on_disk(cluster, "n2", "k") == 41)
    start_the_rest(cluster)
    assert (settled_value(cluster, "k"), discarded_keys(cluster)) == (41, 1)


@pytest.mark.slow
def test_update_that_is_repeated_after_the_merge_counts_once() -> None:
    cluster = Mastered("failover")
    for number in range(30):
        update(cluster, "n1", "k", ONE, derive_write_id(number))
    wipe_and_serve_alone(cluster)
    began = cluster.world.now
    update(cluster, "n1", "k", ONE, derive_write_id("new"))
    start_the_rest(cluster)
    for write in ("new", 29):
        update(cluster, "n1", "k", ONE, derive_write_id(write).for_retry(cluster.world.now - began))
    assert value_on_disk(cluster, "n1", "k") == 31


def interrupt_merge(cluster: Mastered, master: str, how: str) -> None:
    """Start n2, and interrupt the merge when the master's disk has a third of the merged keys."""
    follower = "n2" if master == "n1" else "n1"
    before = cluster.copies(master)

    def merged_keys() -> int:
        now = cluster.copies(master)
        return sum(now[key] != before[key] for key in before)

    start(cluster, "n2")
    assert cluster.until(lambda: merged_keys() >= len(COUNTERS) // 3)
    assert cluster.masters() == [master]
    if how == "follower":
        cluster.world.kill(follower)
        cluster.wait(2)
    elif how == "disk":
        cluster.world.host(master).disk.full = True
        cluster.wait(1)
        cluster.world.host(master).disk.full = False
    else:
        cluster.world.kill(master)
    assert merged_keys() < len(COUNTERS)
    if how == "roles":  # The follower takes over, and later merges the half-merged data.
        assert cluster.until(lambda: cluster.masters() == [follower])


@pytest.mark.slow
@pytest.mark.parametrize("master", ["n1", "n2"])
@pytest.mark.parametrize("how", ["master", "follower", "disk", "roles"])
@pytest.mark.parametrize(
    ("old", "new", "total", "discarded"),
    [("0.6", "0.6", 7, 0), ("0.5", "0.6", 7, 0), ("0.5", "0.5", 5, len(COUNTERS))],
)
def test_interrupted_merge_counts_nothing_twice(
    master: str, how: str, old: str, new: str, total: int, discarded: int
) -> None:
    cluster = counters_of_two_origins(old, new, master)
    interrupt_merge(cluster, master, how)
    start_the_rest(cluster)
    assert {settled_value(cluster, key) for key in COUNTERS} == {total}
    counts = [cluster.node(name).policy.discarded_writes() for name in ("n1", "n2")]
    assert max(counts) <= discarded <= sum(counts)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(12))
def test_random_wipes_and_crashes_keep_or_report_the_updates_on_the_disks(seed: int) -> None:
    """Each update adds a distinct power of 4, so a total shows how often it was counted."""
    rng = Random(seed)
    releases = ("0.5", "0.6")
    with writer_ids_of(rng.choice(releases)):
        cluster = Mastered("failover", seed)
    amounts = (4**exponent for exponent in range(26))
    keys = COUNTERS[:6]

    def update_all(master: str) -> None:
        amount = next(amounts)
        for key in keys:
            update(cluster, master, key, CounterAdd(amount))

    update_all("n1")
    for name in rng.sample(FOUNDERS, rng.randint(1, 3)):
        wipe_and_serve_alone(cluster, rng.choice(releases), name)
        update_all(name)
        update_all(name)
    cluster.wait(0.3)
    survived = dict.fromkeys(keys, 0)
    for key in keys:
        for name in FOUNDERS:
            total = value_on_disk(cluster, name, key)
            assert isinstance(total, int)
            survived[key] |= total
    for _ in range(rng.randint(5, 25)):
        name = rng.choice(FOUNDERS)
        if cluster.world.host(name).node is None:
            start(cluster, name)
        else:
            cluster.world.kill(name)
        cluster.world.run(cluster.world.now + rng.choice((20, 60, 150, 1_500)) * MS)
    start_the_rest(cluster)
    cluster.wait(6)
    totals = {key: value_on_disk(cluster, "n1", key) for key in keys}
    for key, total in totals.items():
        assert isinstance(total, int)
        assert total & ~survived[key] == 0, "an update was counted twice"
    has_two_clusters = len({cluster.node(name).identity.cluster_id for name in FOUNDERS}) > 1
    if not has_two_clusters:  # Wiped nodes that meet each other first stay separate.
        assert {key: settled_value(cluster, key) for key in keys} == totals
        assert (totals != survived) == (discarded_keys(cluster) > 0)
