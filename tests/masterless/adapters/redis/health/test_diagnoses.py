"""Tests of the diagnoses for sync loops, write pauses, empty restarts and other kinds of servers."""

from __future__ import annotations

import asyncio
import re
import ssl
import subprocess
from collections.abc import AsyncGenerator, Generator
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from cluster.observe.sources.polled import read_cluster
from cluster.values.members import Address
from masterless.adapters.redis.connection import ErrorReply
from masterless.adapters.redis.failures import classify_error, not_a_cluster_error
from tests.masterless.adapters.redis.recorded import Recorded, play
from tests.masterless.adapters.redis.servers import SERVER, Servers
from tests.masterless.adapters.scenario import Observation, Session
from tests.masterless.adapters.watcher import Watcher, watching

AT = Address("127.0.0.1:7000")
DISABLED = "ERR This instance has cluster support disabled"
UNKNOWN = "ERR unknown command 'CLUSTER', with args beginning with: 'NODES'"
SYNCING = {
    "master_link_status": "down", "master_sync_in_progress": "1", "master_sync_read_bytes": "900",
    "master_link_down_since_seconds": "-1",
}  # fmt: skip
needs_redis = pytest.mark.skipif(SERVER is None, reason="redis-server is not installed")


@pytest.fixture
async def session(monkeypatch: pytest.MonkeyPatch) -> AsyncGenerator[Session]:
    async with AsyncExitStack() as cleanup:
        yield Session(monkeypatch, cleanup)


def info_of(cluster: Recorded, port: int) -> dict[str, str]:
    return cluster.answers[f"127.0.0.1:{port}"].info


async def observe(cluster: Recorded, seconds: float = 0.1) -> Observation:
    await cluster.look(seconds)
    return cluster.observations[-1]


@pytest.mark.parametrize(
    ("syncs", "master_age_s", "replica_age_s", "is_loop"),
    [
        (1, 60, 60, False),
        (3, 60, 60, True),
        (3, 60, 15, False),
        (9, 10**6, 15, False),
        (9, 10**6, 900, True),
    ],
)
async def test_first_poll_distinguishes_a_sync_loop_from_one_sync(
    session: Session, syncs: int, master_age_s: int, replica_age_s: int, is_loop: bool
) -> None:
    cluster = play(session, "filled")
    info_of(cluster, 7801).update(sync_full=str(syncs), uptime_in_seconds=str(master_age_s))
    info_of(cluster, 7804).update(SYNCING, uptime_in_seconds=str(replica_age_s))
    assert (await observe(cluster)).diagnoses == ["copies-missing/resync-loop"] * is_loop


@pytest.mark.slow
async def test_sync_loop_is_reported_until_the_link_stays_up(session: Session) -> None:
    cluster = play(session, "filled")
    master, replica = info_of(cluster, 7801), info_of(cluster, 7804)
    for syncs in ("7", "8", "9"):
        master.update(sync_full=syncs, uptime_in_seconds="1000000")
        replica.update(SYNCING, uptime_in_seconds="15")
        await cluster.look()
    replica.update(master_link_status="up", master_sync_in_progress="0")
    (await observe(cluster, 1)).expect("copies-missing/resync-loop", "r7801 r7804")
    assert (await observe(cluster, 5)).diagnoses == []


@pytest.mark.slow
async def test_pause_is_found_without_a_waiting_client(session: Session) -> None:
    cluster = play(session, "filled")
    session.cleanup.push_async_callback(cluster.adapter.close)
    cluster.write_paused = {7801}
    info_of(cluster, 7801).update({"cmdstat_client|pause": "calls=1", "blocked_clients": "1"})
    (await observe(cluster, 2.2)).expect("writes-refused/client-pause", "r7801")
    cluster.pause_ended.set()
    assert (await observe(cluster, 1)).diagnoses == []
    assert cluster.probes == ["127.0.0.1:7801"]


async def test_denied_commands_are_skipped_checks(session: Session) -> None:
    cluster = play(session, "filled")
    cluster.probe_reply = ErrorReply("NOPERM this user has no permissions")
    info_of(cluster, 7801)["cmdstat_client|pause"] = "calls=1"
    del info_of(cluster, 7802)["run_id"]
    checks = (await observe(cluster, 0.3)).poll.skipped_checks
    assert sorted(check.nodes for check in checks) == [("r7801",), ("r7802",)]


async def test_note_about_an_empty_restart_outlasts_new_writes(session: Session) -> None:
    cluster = play(session, "all_emptied")
    for node in cluster.answers.values():
        node.info |= {"total_net_repl_input_bytes": "0", "cmdstat_cluster|nodes": "calls=1"}
        node.info["db0"] = "keys=5000,expires=0"
    assert (await observe(cluster)).diagnoses == ["began-empty/all-masters"]


async def test_recent_start_does_not_displace_the_note_about_an_empty_restart(
    session: Session,
) -> None:
    cluster = play(session, "all_emptied")
    for number, node in enumerate(cluster.answers.values()):
        node.info |= {"total_net_repl_input_bytes": "0", "cmdstat_cluster|nodes": "calls=1"}
        node.info["uptime_in_seconds"] = "5" if number >= 3 else "15"
    seen = await observe(cluster)
    assert seen.diagnoses == ["began-empty/all-masters"]
    assert seen.finding.impact in seen.status.verdict
    assert (seen.status.reasons, seen.status.verified) == ([], False)


@pytest.mark.slow
@pytest.mark.parametrize("keys", ["keys=900,expires=0", "keys=900,expires=900,avg_ttl=86400000"])
async def test_loss_is_reported_after_all_nodes_were_down(session: Session, keys: str) -> None:
    cluster = play(session, "all_filled")
    for node in cluster.answers.values():
        node.info["db0"] = keys
    await cluster.look()
    cluster.answers.clear()
    await cluster.look(0.5)
    cluster.play("all_emptied")
    for node in cluster.answers.values():
        node.info |= {"db0": "keys=10,expires=0", "rdb_last_load_keys_expired": "0"}
    assert (await observe(cluster, 0.5)).diagnoses == 3 * ["data-lost/lost-in-restart"]


@pytest.mark.parametrize(
    ("reply", "info", "subcode"),
    [
        (UNKNOWN, {"redis_mode": "sentinel"}, "sentinel"),
        (UNKNOWN, {"server_mode": "sentinel", "valkey_version": "8.1.0"}, "sentinel"),
        (DISABLED, {"role": "master", "connected_slaves": "2"}, "replication-master"),
        (DISABLED, {"role": "slave", "master_host": "a"}, "replication-replica"),
        (DISABLED, {}, "cluster-disabled"),
        ("NOPERM no permissions", {"redis_mode": "standalone"}, "cluster-disabled"),
        (UNKNOWN, {"redis_mode": "cluster"}, "cluster-command-rejected"),
        ("ERR unsupported command", {}, "cluster-command-rejected"),
        ("NOPERM no permissions", {"redis_mode": "cluster"}, None),
        ("NOAUTH Authentication required.", {}, None),
    ],
)
def test_server_outside_a_cluster_is_identified(
    reply: str, info: dict[str, str], subcode: str | None
) -> None:
    error = not_a_cluster_error(AT, ErrorReply(reply), info)
    assert (error and error.subcode) == subcode


@pytest.mark.parametrize(
    ("reason", "subcode"),
    [
        ("TLSV13_ALERT_CERTIFICATE_REQUIRED", "client-certificate-required"),
        ("TLSV1_ALERT_UNKNOWN_CA", "client-certificate-rejected"),
        ("SSLV3_ALERT_CERTIFICATE_EXPIRED", "client-certificate-rejected"),
        ("SSLV3_ALERT_HANDSHAKE_FAILURE", "tls-handshake"),
    ],
)
def test_tls_alert_asks_for_a_client_certificate(reason: str, subcode: str) -> None:
    alert = ssl.SSLError()
    alert.reason = reason
    error = classify_error(AT, alert, tls=True, has_responded=False)
    assert (error.subcode, "ssl_certfile" in error.detail) == (subcode, True)


@pytest.fixture
def servers(tmp_path: Path) -> Generator[Servers]:
    group = Servers(tmp_path)
    yield group
    group.end()


async def advice_for(seen: Watcher, diagnosis: str) -> str:
    await seen.until(diagnosis, lambda: seen.reports(diagnosis))
    matches = (
        f for f in seen.view.adapter_findings if f"{f.code}/{f.subcode}".startswith(diagnosis)
    )
    return next(matches).next_step


@pytest.mark.slow
@pytest.mark.real
@needs_redis
async def test_suggested_commands_repair_a_real_cluster(servers: Servers) -> None:
    first, second = (servers.begin("cluster-node-timeout 15000") for _ in range(2))
    servers.say(first, "CLUSTER", "ADDSLOTSRANGE", "0", "8000")
    servers.say(second, "CLUSTER", "ADDSLOTSRANGE", "8001", "16383")
    servers.say(first, "CLUSTER", "MEET", "127.0.0.1", str(second))
    for port in (first, second):
        servers.until(port, "cluster_state:ok", "CLUSTER", "INFO")
    async with watching(f"redis://127.0.0.1:{first},127.0.0.1:{second}") as seen:

        async def healthy() -> None:
            await seen.until("health", lambda: seen.is_healthy(2))

        await healthy()
        servers.say(first, "CLIENT", "PAUSE", "60000", "WRITE")
        advice = await advice_for(seen, "writes-refused/client-pause")
        assert servers.say(first, *re.findall(r"[A-Z]+", advice)) == "OK"
        await healthy()

        servers.say(first, "CLUSTER", "SETSLOT", "7", "MIGRATING", servers.id(second))
        command = (await advice_for(seen, "move-stuck/")).removeprefix("run ").split()
        await asyncio.to_thread(
            subprocess.run, command, check=True, capture_output=True, timeout=30
        )
        await healthy()

        servers.say(first, "CLUSTER", "RESET")
        commands = re.findall(
            r"CLUSTER [A-Z]+[\d. ]+", await advice_for(seen, "queries-refused/reset")
        )
        assert [servers.say(first, *command.split()) for command in commands] == ["OK", "OK"]
        await healthy()


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.real
@needs_redis
async def test_real_replica_without_cluster_mode_names_its_master(servers: Servers) -> None:
    master = servers.begin(cluster=False)
    replica = servers.begin(f"replicaof 127.0.0.1 {master}", cluster=False)
    failure = (await read_cluster(f"redis://127.0.0.1:{replica}")).failure
    assert failure is not None
    assert (failure.kind, f"127.0.0.1:{master}" in failure.detail) == ("wrong-protocol", True)
