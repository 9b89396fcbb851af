"""Tests of the read that distinguishes a truncated shard file from a copied attachment."""

import asyncio
import json
from functools import partial
from unittest.mock import AsyncMock

import pytest

from cluster.values.members import Address
from tests.tui.engines.couchdb.fake import C1, RECORDED
from tui.engines.couchdb import client
from tui.engines.couchdb.copies import ReplicaState, ReplicaTracker, Shard
from tui.engines.errors import PollError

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
    with pytest.raises(PollError):
        await read_small_file(partial(hang, 2))
