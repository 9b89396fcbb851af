"""Tests of the read that distinguishes a truncated shard file from a copied attachment."""

import asyncio
import json
from unittest.mock import AsyncMock

import pytest

from cluster.values.members import Address
from tests.tui.engines.couchdb.fake import RECORDED
from tui.engines.couchdb import client
from tui.engines.couchdb.copies import Shard
from tui.engines.errors import PollError


async def read_small_file(read_changes):
    """Read the state of a shard whose file is smaller than its data."""
    info = RECORDED["copy"] | {"doc_count": 2, "sizes": {"file": 323_934, "active": 601_483}}
    http = AsyncMock()
    http.request.return_value = 200, json.dumps(info).encode()
    http.get_json.side_effect = read_changes
    shard = Shard("shop", ".1", "00000000-ffffffff")
    return await client.read_replica_state(http, Address("127.0.0.1:5984"), shard)


async def test_readable_file_is_intact():
    replica = await read_small_file([client.ChangeFeed([])])
    assert replica.documents == 2
    assert not replica.error


async def test_unreadable_file_is_damaged():
    replica = await read_small_file(PollError("not-ready", "read_beyond_eof"))
    assert replica.error == "read_beyond_eof"


async def test_read_that_hangs_leaves_the_file_unverified(monkeypatch):
    async def hang(*_):
        await asyncio.Event().wait()

    monkeypatch.setattr(client, "REQUEST_TIMEOUT_S", 0.01)
    with pytest.raises(PollError):
        await read_small_file(hang)
