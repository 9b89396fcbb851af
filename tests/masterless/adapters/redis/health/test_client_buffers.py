"""Tests of the notice that client buffers, and not data, fill the memory of a Redis master."""

from __future__ import annotations

import json
import re
import socket
from pathlib import Path

import pytest

from tests.compat.support import masterless
from tests.masterless.adapters.redis.recorded import Recorded
from tests.masterless.adapters.redis.servers import MISSING, SERVER, Servers

MB = 1_000_000
FULL_CACHE = {
    "maxmemory": 100 * MB,
    "maxmemory_policy": "allkeys-lru",
    "used_memory": 99 * MB,
    "mem_clients_normal": MB,
    "evicted_keys": 2_998,
}
BUFFERS = {"mem_clients_normal": 70 * MB}
NO_EVICTION = {"maxmemory_policy": "noeviction", "used_memory": 120 * MB, "evicted_keys": 0}
REPLICA_BUFFERS = {
    "used_memory": 169 * MB,
    "mem_clients_slaves": 70 * MB,
    "mem_not_counted_for_evict": 70 * MB,
}


async def findings_with(cluster: Recorded, fields: dict[str, object], port: int = 7801):
    """Poll a full cache whose `INFO` also has `fields`. None removes a field."""
    info = cluster.answers[f"127.0.0.1:{port}"].info
    info |= {name: str(value) for name, value in (FULL_CACHE | fields).items() if value is not None}
    await cluster.look(1)
    return cluster.view.adapter_findings


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Recorded:
    return Recorded(monkeypatch, "filled")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fields", "port"),
    [
        pytest.param({}, 7801, id="ordinary eviction"),
        pytest.param(REPLICA_BUFFERS, 7801, id="buffers of replicas"),
        pytest.param(BUFFERS, 7804, id="on a replica"),
        pytest.param({"mem_clients_normal": 24 * MB}, 7801, id="small buffers"),
        pytest.param(BUFFERS | {"maxmemory": 0}, 7801, id="no limit"),
        pytest.param({"mem_clients_normal": None}, 7801, id="not reported"),
    ],
)
async def test_no_notice_unless_client_buffers_fill_a_master(cluster, fields, port) -> None:
    assert not await findings_with(cluster, fields, port)


@pytest.mark.slow
async def test_notice_gives_the_buffers_and_the_evicted_keys(cluster) -> None:
    (notice,) = await findings_with(cluster, BUFFERS)
    assert (notice.subcode, notice.nodes, notice.alarm) == ("client-buffers", ("r7801",), False)
    assert re.findall(r"\b\d[\d,.]+\d", notice.cause) == ["70.0", "100.0", "2,998"]


@pytest.mark.slow
async def test_notice_stays_after_evictions_have_freed_some_memory(cluster) -> None:
    (notice,) = await findings_with(cluster, BUFFERS | {"used_memory": 80 * MB})
    assert notice.subcode == "client-buffers"


@pytest.mark.slow
async def test_buffers_are_not_blamed_if_the_data_alone_exceeds_the_limit(cluster) -> None:
    (alarm,) = await findings_with(cluster, NO_EVICTION | BUFFERS | {"used_memory": 171 * MB})
    assert "delete" in alarm.next_step


@pytest.mark.slow
@pytest.mark.parametrize(("overhead_mb", "size"), [(70, "29.0 MB"), (100, "0.0 MB")])
async def test_buffers_are_not_shown_as_data(cluster, overhead_mb, size) -> None:
    await findings_with(cluster, BUFFERS | {"used_memory_overhead": overhead_mb * MB})
    assert ("data", size) in cluster.observations[-1].poll.rows["r7801"].extras


@pytest.mark.slow
async def test_deleting_keys_is_advised_only_if_data_fills_the_memory(cluster) -> None:
    (alarm,) = await findings_with(cluster, NO_EVICTION)
    assert "delete" in alarm.next_step
    alarm, notice = await findings_with(cluster, NO_EVICTION | BUFFERS)
    assert (alarm.subcode, alarm.next_step) == ("oom", notice.next_step)
    assert "evicted" not in notice.cause
    (alarm,) = await findings_with(cluster, {"used_memory": 50 * MB, "errorstat_OOM": "count=1"})
    assert "delete" not in alarm.next_step


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.skipif(SERVER is None, reason=MISSING)
@pytest.mark.parametrize("policy", ["volatile-ttl", "noeviction"])
def test_advice_frees_the_memory_of_a_real_master(tmp_path: Path, policy: str) -> None:
    def findings(kind: str, status: int) -> list[dict[str, str]]:
        output = masterless("status", f"redis://127.0.0.1:{port}", "--json", status=status)
        return [
            each
            for each in json.loads(output)[kind]
            if each["subcode"] in ("client-buffers", "oom")
        ]

    servers = Servers(tmp_path)
    try:
        port = servers.begin("maxmemory 10mb", f"maxmemory-policy {policy}")
        servers.say(port, "CLUSTER", "ADDSLOTS", *map(str, range(16_384)))
        servers.until(port, "cluster_state:ok", "CLUSTER", "INFO")
        for number in range(17):
            servers.say(port, "SET", f"session{number}", "value", "EX", "3600")
        # Redis 8 sends much larger values without copying them into a buffer.
        servers.say(port, "SETRANGE", "large", "10000", "x")
        with socket.create_connection(("127.0.0.1", port)) as client:
            client.sendall(b"GET large\r\n" * 5_000)  # The client never reads the replies.
            servers.until(port, "OOM", "SET", "key", "value")
            (alarm,), (notice,) = findings("reasons", 1), findings("notices", 1)
            evicted = 17 if policy == "volatile-ttl" else 0
            assert f"evicted_keys:{evicted}" in servers.say(port, "INFO", "stats").split()
            assert ("evicted 17 keys" in json.dumps(notice)) == bool(evicted)
            assert re.search("CLIENT KILL ID .*tot-mem .*CLIENT LIST", alarm["next_step"])
            clients = re.findall(
                r"(?m)^id=(\d+) .* tot-mem=(\d+)", servers.say(port, "CLIENT", "LIST")
            )
            largest, _ = max(clients, key=lambda each: int(each[1]))
            assert servers.say(port, "CLIENT", "KILL", "ID", largest) == "1"
            assert servers.say(port, "SET", "key", "value") == "OK"
            assert not findings("notices", 0)
    finally:
        servers.end()


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.skipif(SERVER is None, reason=MISSING)
def test_replication_backlog_of_a_real_master_is_not_shown_as_data(tmp_path: Path) -> None:
    servers = Servers(tmp_path)
    try:
        settings = ("repl-backlog-size 16mb", "repl-diskless-sync-delay 0")
        master, replica = servers.begin(*settings), servers.begin(*settings)
        servers.say(master, "CLUSTER", "ADDSLOTS", *map(str, range(16_384)))
        servers.say(replica, "CLUSTER", "MEET", "127.0.0.1", str(master))
        servers.until(replica, "OK", "CLUSTER", "REPLICATE", servers.id(master))
        servers.until(replica, "master_link_status:up", "INFO", "replication")
        servers.until(master, "cluster_state:ok", "CLUSTER", "INFO")
        servers.say(master, "-r", "200", "SET", "small", "x" * 100_000)
        servers.say(master, "SETRANGE", "large", str(5 * MB), "x")
        servers.until(replica, "2", "DBSIZE")
        memory = dict(re.findall(r"(\w+):(\d+)", servers.say(master, "INFO", "memory")))
        assert int(memory["mem_replication_backlog"]) > 15 * MB
        stored = int(servers.say(master, "MEMORY", "USAGE", "large"))
        output = masterless("status", f"redis://127.0.0.1:{master}", "--json")
        sizes_mb = [float(size) for size in re.findall(r'"data": *"([\d.]+) MB"', output)]
        assert sizes_mb == [pytest.approx(stored / MB, abs=2)] * 2
    finally:
        servers.end()
