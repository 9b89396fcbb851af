"""Tests of the read that distinguishes a truncated shard file from a copied attachment."""

import asyncio
import json
from functools import partial
from unittest.mock import AsyncMock

import pytest

from cluster.observe.polling.errors import PollError
from cluster.values.members import Address
from masterless.adapters.couchdb import client
from masterless.adapters.couchdb.copies import ReplicaState, ReplicaTracker, Shard
from tests.masterless.adapters.couchdb.fake import C1, RECORDED, shard_map
from tests.masterless.adapters.couchdb.inspector import alarms

SHARD = Shard("shop", ".1", "00000000-ffffffff")


async def read_small_file(read_changes):
    """Read the state of a shard whose file is smaller than its data."""
    sizes = {"file": 323_934, "active": 601_483}
    info = RECORDED["copy"] | {"doc_count": 2, "update_seq": 2, "sizes": sizes}
    http = AsyncMock()
    http.request.return_value = 200, json.dumps(info).encode()
    http.get_json.side_effect = read_changes
    return await client.read_replica_state(http, Address("127.0.0.1:5984"), SHARD)


async def test_readable_file_is_intact():
    replica = await read_small_file([client.ChangeFeed([])])
    assert replica.documents == 2
    assert not replica.error


async def test_damage_is_reported_until_the_lost_writes_are_back():
    damaged = await read_small_file(PollError("not-ready", "read_beyond_eof"))
    rolled_back, restored = ReplicaState("a", 1, 1), ReplicaState("a", 2, 2)
    tracker, has_faults = ReplicaTracker(), []
    for now, replica in enumerate((damaged, rolled_back, rolled_back, restored), 1):
        tracker.record_shard_reads({SHARD: {C1: (SHARD.range,)}}, {SHARD: {C1: replica}}, now)
        has_faults.append(SHARD in tracker.faults)
    assert has_faults == [True, True, True, False]


async def test_read_that_hangs_shows_damage_only_if_the_file_rolls_back(monkeypatch):
    async def hang(update_seq, _address, path, _type):
        if "_changes" in path:
            await asyncio.Event().wait()
        return client.FileInfo(update_seq, "a", doc_count=update_seq, doc_del_count=0)

    monkeypatch.setattr(client, "REQUEST_TIMEOUT_S", 0.01)
    assert (await read_small_file(partial(hang, 1))).error
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(read_small_file(partial(hang, 2)), 1)

    http = AsyncMock()  # The file's size needn't reveal the truncation.
    http.get_json.side_effect = partial(hang, 1)
    read = client.with_last_change_seq(http, Address("c1:5984"), SHARD, ReplicaState("a", 2, 2))
    assert (await asyncio.wait_for(read, 1)).is_rolled_back


@pytest.fixture
async def failed_node(cluster, inspector):
    """Return a node that has failed to read the only copy of a shard, and now responds again."""
    cluster.put(shard_map("quiz", {SHARD.range: [C1]}, shard_suffix=[*b".56"]))
    node = cluster.nodes[C1]
    node.responses["56/_changes"] = 500, {"error": "read_beyond_eof"}
    await inspector.until(lambda seen: "no-writable-copy" in alarms(seen))
    node.responses.clear()
    return node


@pytest.mark.slow
async def test_file_that_rolls_back_after_a_failed_read_stays_an_alarm(failed_node, inspector):
    failed_node.responses["56/_changes"] = 200, {"results": []}
    failed_node.responses["shards%2F"] = 200, RECORDED["copy"] | {"update_seq": 3}
    seen = await inspector.until(lambda seen: "no-writable-copy" not in alarms(seen))
    assert alarms(seen) == ["copy-unreadable"]


@pytest.mark.slow
async def test_transient_failure_is_unverified_for_a_limited_time(failed_node, inspector):
    seen = await inspector.until(lambda _: not inspector.adapter.copies.faults)
    assert [check.nodes for check in seen.poll.skipped_checks] == [(failed_node.name,)]
    await inspector.until(lambda seen: not (seen.poll.skipped_checks or alarms(seen)))
