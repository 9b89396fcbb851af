"""Tests of building rings from CouchDB shard maps and of comparing shard replicas, without I/O."""

from __future__ import annotations

import json

import pytest

from cluster.observe.rings.key_hashes import KEY_HASHES, document_id_error
from cluster.observe.rings.ring_ranges import degraded_ranges, owners_of
from cluster.observe.state.observed import place_key, range_bounds
from masterless.adapters.couchdb.copies import (
    COUNT_GRACE_US,
    ReplicaState,
    ReplicaTracker,
    Shard,
    ShardReadPlan,
)
from masterless.adapters.couchdb.shard_maps import ShardMap, parse_shard_map, to_ring_layout
from tests.masterless.adapters.couchdb.fake import C1, C2, C3, C4, RECORDED, Document, shard_map


def parsed(document: Document) -> ShardMap:
    return parse_shard_map(json.dumps(document).encode())


def test_ring_equals_the_recorded_shards() -> None:
    layout = to_ring_layout(parsed(RECORDED["shard_map"]).placement)
    ranges = {
        "{:08x}-{:08x}".format(*range_bounds(layout, index)): [*owners_of(layout, index)]
        for index in range(len(layout.ends))
    }
    assert ranges == {name: sorted(nodes) for name, nodes in RECORDED["shards"]["shards"].items()}


def test_partly_split_shard_keeps_all_its_copies() -> None:
    halves = {"00000000-3fffffff": [C1], "40000000-7fffffff": [C1], "00000000-7fffffff": [C2, C3]}
    layout = to_ring_layout(parsed(shard_map("db", halves)).placement)
    assert [owners_of(layout, index) for index in range(3)] == [(C1, C2, C3), (C1, C2, C3), ()]
    assert degraded_ranges(layout, frozenset(), 1)[:2] == (1, 0.5)


def test_partitioned_database_hashes_only_the_partition() -> None:
    plain = to_ring_layout(parsed(RECORDED["shard_map"]).placement)
    props = {"partitioned": True, "hash": ["couch_partition", "hash", []]}
    layout = to_ring_layout(parsed(RECORDED["shard_map"] | {"props": props}).placement)
    assert place_key(layout, "ada:1:2") == place_key(plain, "ada")
    assert place_key(layout, "_design/a:b") == place_key(plain, "_design/a:b")
    custom = parsed(RECORDED["shard_map"] | {"props": {"hash": ["my", "hash", []]}})
    assert place_key(to_ring_layout(custom.placement), "ada") is None


def test_copy_that_trails_a_stream_of_writes_is_not_behind() -> None:
    tracker, shard = ReplicaTracker(), Shard("db", ".1", "00000000-ffffffff")
    plan: ShardReadPlan = {shard: dict.fromkeys((C1, C2), (shard.range,))}

    def read(step: int, ahead: int, trailing: int) -> list[int]:
        copies = {C1: ReplicaState("a", ahead), C2: ReplicaState("b", trailing)}
        tracker.record_shard_reads(plan, {shard: copies}, step * COUNT_GRACE_US)
        return [lag.documents for lag in tracker.lags]

    assert [read(step, 100 * step, 100 * step - 5) for step in (1, 2, 3)] == [[], [], []]
    assert tracker.is_first_result_pending, "no checkpoint has confirmed the copy"
    assert read(4, 400, 296) == [104]
    # The counts are equal again, because the extra documents were purged.
    assert read(5, 296, 296) == []


def test_illegal_document_ids_are_rejected() -> None:
    plain, partitioned = document_id_error, KEY_HASHES["crc32-partition"].rejects
    ids = [
        b"a:b",
        b"_design/a",
        b"_local/a",
        b"a",
        b"a:",
        b":b",
        b"",
        b"_bad",
        b"_a:b",
        b"_design/",
    ]
    assert [id_ for id_ in ids if not plain(id_)] == ids[:6]
    assert [id_ for id_ in ids if not partitioned(id_)] == ids[:3]


def test_the_quorum_follows_the_range_that_couchdb_counts() -> None:
    low, high, three = "00000000-bfffffff", "c0000000-ffffffff", [C1, C2, C3]
    for extended, quorum in ((low, 2), (high, 3)):
        ranges = {low: three, high: three} | {extended: [*three, C4]}
        assert to_ring_layout(parsed(shard_map("shop", ranges)).placement).quorum == quorum


def test_a_copy_that_lacks_updates_is_undecided_until_it_receives_writes() -> None:
    tracker, shard = ReplicaTracker(), Shard("shop", ".1", "00000000-ffffffff")
    plan = {shard: dict.fromkeys((C1, C2), (shard.range,))}
    ahead = ReplicaState("a", documents=5, update_seq=90, last_change=90, received={"b": 99})
    for at, sequence, undecided in ((1, 5, {C2}), (2, 5, {C2}), (3, 90, set())):
        readings = {shard: {C1: ahead, C2: ReplicaState("b", 5, sequence, sequence, {"a": 5})}}
        assert tracker.most_uneven_shards(readings) == [shard] * (at == 1)
        tracker.record_shard_reads(plan, readings, at)
        assert tracker.undecided_nodes == undecided


@pytest.mark.parametrize("missing_documents", [0, 6])
@pytest.mark.parametrize(("checkpoint_step", "undecided"), [(0, {C2}), (1, set())])
def test_new_writes_do_not_clear_a_trailing_copy(missing_documents, checkpoint_step, undecided):
    tracker, shard = ReplicaTracker(), Shard("shop", ".1", "00000000-ffffffff")
    plan = {shard: dict.fromkeys((C1, C2), (shard.range,))}
    for second in range(1, 6):
        total = 100 + 10 * second
        ahead = ReplicaState("a", total, total + 50, total + 50, {"b": 5})
        received = {"a": 5 + checkpoint_step * second}
        trailing = ReplicaState("b", total - missing_documents, total, total, received)
        tracker.record_shard_reads(plan, {shard: {C1: ahead, C2: trailing}}, second * 10**6)
    assert tracker.undecided_nodes == undecided
