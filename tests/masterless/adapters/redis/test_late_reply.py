"""Tests of a Redis node that replies late, as after a TLS handshake or behind a slow command."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from cluster.observe.polling.poller import Endpoint
from masterless.adapters.redis.client import RedisServer
from masterless.adapters.redis.failures import classify_error
from masterless.adapters.redis.reachability import ReachabilityChecker
from masterless.adapters.redis.replies import parse_cluster_nodes
from tests.masterless.adapters.redis.recorded import Recorded

NODE_ID, ADDRESS = "a" * 40, "10.0.0.1:6379"


@pytest.mark.parametrize(("flags", "is_awaited"), [("master", True), ("master,fail", False)])
def test_late_node_is_polled_again_while_its_peers_consider_it_alive(flags, is_awaited) -> None:
    lines = parse_cluster_nodes(
        f"{NODE_ID} {ADDRESS}@16379 {flags} - 0 0 1 connected 0-99\n"
        f"{'b' * 40} 10.0.0.2:6379@16379 myself,master - 0 0 2 connected 100-199\n"
    )
    peer = SimpleNamespace(address="10.0.0.2:6379", lines=lines, own_entry=lines[1])
    endpoint = Endpoint([ADDRESS], print, is_seed=False)
    endpoint.id, endpoint.connected = NODE_ID, True
    endpoint.error = classify_error(
        ADDRESS, TimeoutError(), tls=True, has_responded=False, connected=True
    )
    assert ReachabilityChecker().diagnose({"r1": endpoint}, [peer], 0.0).pending == is_awaited


def hold_replies(patch: pytest.MonkeyPatch, address: str) -> None:
    """Make one node's requests stay pending."""
    execute = RedisServer._execute

    async def execute_late(server: RedisServer, commands):
        if server.address == address:
            await asyncio.Event().wait()
        return await execute(server, commands)

    patch.setattr(RedisServer, "_execute", execute_late)


@pytest.mark.slow
async def test_late_master_keeps_its_alarm(monkeypatch) -> None:
    cluster = Recorded(monkeypatch, "filled")
    await cluster.look(2)
    address, answers = next(
        (address, answers)
        for address, answers in cluster.answers.items()
        if any("myself,master" in line for line in answers.nodes)
    )
    answers.info |= {"maxmemory": "1", "used_memory": "999999", "maxmemory_policy": "noeviction"}
    before = [reason.subcode for reason in (await cluster.look(5)).reasons]
    assert "oom" in before
    hold_replies(monkeypatch, address)
    assert [reason.subcode for reason in (await cluster.look(1)).reasons] == before
    await cluster.adapter.close()


@pytest.mark.slow
async def test_node_is_unverified_when_its_last_reply_is_too_old(monkeypatch) -> None:
    cluster = Recorded(monkeypatch, "filled")
    assert (await cluster.look(2)).verdict.startswith("Healthy")
    hold_replies(monkeypatch, next(iter(cluster.answers)))
    assert (await cluster.look()).verdict.startswith("Healthy")
    cluster.at += 3_000_000
    assert not (await cluster.look()).verdict.startswith("Healthy")
    await cluster.adapter.close()
