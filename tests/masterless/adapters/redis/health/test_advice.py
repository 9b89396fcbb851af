"""Runs the repair commands that the Redis adapter suggests against real servers, and checks the
result.
"""

from __future__ import annotations

import asyncio
import re
import socket
from collections.abc import Generator
from pathlib import Path

import pytest

from tests.masterless.adapters.redis.servers import MISSING, SERVER, Servers
from tests.masterless.adapters.watcher import Watcher, watching

pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(SERVER is None, reason=MISSING),
]
KEYS = 600


@pytest.fixture
def servers(tmp_path: Path) -> Generator[Servers]:
    started = Servers(tmp_path)
    yield started
    started.end()


def form_cluster(servers: Servers, *options: str) -> int:
    """Start a master that owns all slots, and one replica. Write the number of keys given by
    `KEYS`, and return the master's port.
    """
    master, replica = (servers.begin("repl-diskless-sync-delay 0", *options) for _ in range(2))
    servers.say(master, "CLUSTER", "ADDSLOTS", *map(str, range(16_384)))
    servers.say(replica, "CLUSTER", "MEET", "127.0.0.1", str(master))
    servers.until(replica, servers.id(master), "CLUSTER", "NODES")
    servers.say(replica, "CLUSTER", "REPLICATE", servers.id(master))
    servers.until(master, "cluster_state:ok", "CLUSTER", "INFO")
    servers.say(master, "MSET", *(f"{{tag}}{number // 2}" for number in range(2 * KEYS)))
    servers.until(replica, str(KEYS), "DBSIZE")
    servers.until(master, "slave", "CLUSTER", "NODES")
    return master


async def suggested(seen: Watcher, pattern: str) -> re.Match[str]:
    """Wait until the adapter gives advice that matches `pattern`, and return the match."""

    def search() -> re.Match[str] | None:
        return re.search(
            pattern, " ".join(f"{f.cause} {f.next_step}" for f in seen.view.adapter_findings)
        )

    await seen.until(pattern, lambda: search() is not None)
    match = search()
    assert match is not None
    return match


async def test_takeover_on_the_named_replica_serves_the_keys_again(servers: Servers) -> None:
    master = form_cluster(servers)
    async with watching(f"redis://127.0.0.1:{master}") as seen:
        await seen.until("a healthy cluster", lambda: seen.is_healthy(2))
        servers.kill(master)
        replica = int((await suggested(seen, r"TAKEOVER on r(\d+)"))[1])
        assert servers.say(replica, "CLUSTER", "FAILOVER", "TAKEOVER") == "OK"
        await asyncio.to_thread(servers.until, replica, "{tag}7", "GET", "{tag}7")
        assert servers.say(replica, "SET", "new", "value") == "OK"
        await seen.until("no outage", lambda: not seen.reports("queries-refused/"))


@pytest.mark.parametrize("kind", ["SCRIPT", "FUNCTION"])
async def test_suggested_kill_stops_an_endless_script(servers: Servers, kind: str) -> None:
    master = form_cluster(servers, "lua-time-limit 100")
    call = b'EVAL "while true do end" 0\r\n'
    if kind == "FUNCTION":
        code = "#!lua name=test\nredis.register_function('spin', function() while true do end end)"
        if servers.say(master, "FUNCTION", "LOAD", code) != "test":
            pytest.skip("functions need Redis 7")
        call = b"FCALL spin 0\r\n"
    async with watching(f"redis://127.0.0.1:{master}") as seen:
        await seen.until("a healthy cluster", lambda: seen.is_healthy(2))
        with socket.create_connection(("127.0.0.1", master)) as client:
            client.sendall(call)
            command = (await suggested(seen, r"[A-Z]+ KILL"))[0]
            assert servers.say(master, *command.split()) == "OK"
            await seen.until("recovery", lambda: seen.is_healthy(2))


async def test_dashboard_reports_the_loss_after_all_nodes_restart_empty(servers: Servers) -> None:
    master = form_cluster(servers)
    async with watching(f"redis://127.0.0.1:{master}") as seen:
        await seen.until(
            "the keys", lambda: [n.keys for n in seen.view.nodes.values()] == [KEYS] * 2
        )
        for port in servers.ports:
            servers.kill(port)
        for port in servers.ports:
            (servers.folder / str(port) / "dump.rdb").unlink(missing_ok=True)
            await asyncio.to_thread(servers.start, port)
        await asyncio.to_thread(servers.until, master, "cluster_state:ok", "CLUSTER", "INFO")
        servers.say(master, "MSET", *(f"{{new}}{number // 2}" for number in range(60)))
        await seen.until("new keys", lambda: [n.keys for n in seen.view.nodes.values()] == [30] * 2)
        assert seen.reports("data-lost/", f"r{master}")
