"""Tests of read-only inspection of a real Redis Cluster, and of connection errors."""

from __future__ import annotations

import asyncio
import json
import re
import shutil
import subprocess
import sys
from collections.abc import Generator
from pathlib import Path

import pytest

from cluster.facts.node import SnapshotTaken
from cluster.observe.health.findings import health_findings
from cluster.observe.recording.reader import Recording
from cluster.observe.sources.polled import EngineError, ExternalClusterSource, open_adapter
from cluster.observe.state.data.coverage import live_replica_histogram, most_common_ring
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.values.members import MemberState, NodeId
from masterless.adapters.redis.health.rejections import NO_ENDPOINT
from masterless.cli.text.status_report import build_status
from tests.cluster.observe.sources.polling import poll_once
from tests.masterless.adapters.redis.errors import first_error
from tests.masterless.adapters.redis.servers import MISSING, SERVER, WATCHER, Servers
from tests.masterless.adapters.watcher import now, watching
from tests.support.loopback import free_port

COMMAND = [sys.executable, str(Path(__file__).parents[4] / "masterless/__main__.py")]
OPENSSL = shutil.which("openssl")
real = pytest.mark.real
needs_redis = pytest.mark.skipif(SERVER is None, reason=MISSING)


@pytest.fixture
def servers(tmp_path: Path) -> Generator[Servers]:
    begun = Servers(tmp_path)
    yield begun
    begun.end()


@pytest.fixture
def six(servers: Servers) -> Servers:
    """Start three masters with one replica each, and create a read-only user."""
    for _ in range(6):
        servers.begin(WATCHER)
    servers.found()
    return servers


# --- a cluster -----------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.smoke
@real
@needs_redis
async def test_killed_master_fails_over_and_returns_as_a_replica(
    six: Servers,
) -> None:
    dead, seed = six.ports[1], six.ports[0]
    async with watching(f"redis://127.0.0.1:{seed}") as watcher:

        def is_replicated() -> bool:
            counts = live_replica_histogram(
                watcher.view.nodes, member_agreement(watcher.view, now()), now()
            )
            return watcher.is_healthy(6) and len(counts) == 3 and not any(counts[:2])

        await watcher.until("all six", is_replicated)
        assert all(len(node.beliefs) == 5 for node in watcher.view.nodes.values())
        assert sum(node.rule.leads for node in watcher.view.nodes.values()) == 3
        six.kill(dead)
        name = f"r{dead}"
        await watcher.until("it dead for all", lambda: watcher.agreed(name) is MemberState.DEAD)
        # The adapter must not report the node as dead before Redis has flagged it as `fail`.
        assert "fail" in next(
            line for line in six.say(seed, "CLUSTER", "NODES").splitlines() if f":{dead}@" in line
        )
        await watcher.until(
            "a successor", lambda: bool(watcher.record(name).stage("covered").ended)
        )
        record = watcher.record(name)
        moments = [
            record.stage(stage).ended for stage in ("silent", "suspected", "dead", "promoted")
        ]
        assert moments == sorted(moments)
        successor = record.stage("promoted").witness
        assert successor in {f"r{port}" for port in six.ports[3:]}
        assert six.say(int(successor[1:]), "ROLE").startswith("master")
        assert watcher.reports("copies-missing/promoted", successor, name)
        judged = member_agreement(watcher.view, now())
        assert live_replica_histogram(watcher.view.nodes, judged, now())[0] == 0, (
            "all slots are covered again"
        )
        six.start(dead)
        await watcher.until("the end", lambda: bool(watcher.record(name).ended))
        news = {(each.code, each.nodes) for each in health_findings(watcher.view, now())}
        assert ("node-recovered", (name,)) in news
        assert watcher.view.nodes[NodeId(name)].rule.master == successor


@pytest.mark.slow
@real
@needs_redis
async def test_slots_of_a_dead_master_without_replicas_stay_uncovered(six: Servers) -> None:
    dead = six.ports[1]
    async with watching(f"redis://127.0.0.1:{six.ports[2]}") as watcher:
        await watcher.until(
            "all six", lambda: len(member_agreement(watcher.view, now()).observers) == 6
        )
        ring = most_common_ring(watcher.view.nodes, now())
        assert ring is not None
        assert (ring.slots, ring.led) == (16_384, True)
        pairs = {tuple(ring.members[o] for o in owners) for owners in ring.owners}
        lost = next(copy for first, copy in pairs if first == f"r{dead}")
        six.kill(int(lost[1:]))
        await watcher.until("the replica dead", lambda: watcher.agreed(lost) is MemberState.DEAD)
        assert watcher.record(lost).stage("promoted").skipped, "it led nothing"
        six.kill(dead)
        await watcher.until(
            "its master too", lambda: watcher.agreed(f"r{dead}") is MemberState.DEAD
        )
        diagnosis = "queries-refused/cluster-down-no-candidate-start-with-data"
        await watcher.until("slots of nobody", lambda: watcher.reports(diagnosis, f"r{dead}"))
        assert lost in watcher.view.adapter_findings[0].first_step
        assert watcher.record(f"r{dead}").stage("promoted").open


@pytest.mark.slow
@real
@needs_redis
async def test_joining_and_forgotten_members_are_tracked(six: Servers) -> None:
    async with watching(f"redis://127.0.0.1:{six.ports[0]}") as watcher:
        await watcher.until(
            "all six", lambda: len(member_agreement(watcher.view, now()).observers) == 6
        )
        new = six.begin(WATCHER)
        six.say(six.ports[0], "CLUSTER", "MEET", "127.0.0.1", str(new))
        await watcher.until(
            "a seventh", lambda: len(member_agreement(watcher.view, now()).observers) == 7
        )
        name, id_ = f"r{new}", six.id(new)
        await watcher.until("it alive", lambda: watcher.agreed(name) is MemberState.ALIVE)
        six.kill(new)
        for port in six.ports[:6]:
            six.say(port, "CLUSTER", "FORGET", id_)
        await watcher.until("it forgotten", lambda: watcher.agreed(name) is MemberState.LEFT)


@pytest.mark.slow
@real
@needs_redis
async def test_read_only_user_has_all_required_permissions(
    six: Servers,
) -> None:
    seed = six.ports[5]
    async with watching(f"redis://watcher:secret@127.0.0.1:{seed}") as watcher:
        await watcher.until(
            "all six", lambda: len(member_agreement(watcher.view, now()).observers) == 6
        )
        replica = watcher.view.nodes[NodeId(f"r{seed}")]
        assert not replica.rule.leads
        await watcher.until("memory", lambda: bool(watcher.view.nodes[NodeId(f"r{seed}")].samples))
        assert watcher.view.nodes[NodeId(f"r{seed}")].samples[-1].resident_bytes > 1_000_000
        _, *figures = watcher.view.nodes[NodeId(f"r{seed}")].extras
        sizes = [value for _, value in figures if value.endswith("B")]
        assert len(sizes) >= 2, "Redis 7 reports the replica's lag as well as its memory"
        # Send SIGSTOP. A paused node must not delay the polls of the other nodes.
        six.process(six.ports[0]).send_signal(19)
        name = f"r{six.ports[0]}"
        await watcher.until("it dead", lambda: watcher.agreed(name) is MemberState.DEAD)
        six.process(six.ports[0]).send_signal(18)
        await watcher.until("it alive", lambda: watcher.agreed(name) is MemberState.ALIVE)
    for port in six.ports:
        assert six.say(port, "ACL", "LOG") == "", "something was asked that a watcher may not"


@pytest.mark.slow
@real
@needs_redis
def test_commands_work_against_a_real_cluster(six: Servers, tmp_path: Path) -> None:
    (password_file := tmp_path / "password").write_text("secret")
    address = f"redis://watcher@127.0.0.1:{six.ports[0]}?password-file={password_file}"

    def run(*words: str, code: int = 0) -> str:
        done = subprocess.run([*COMMAND, *words], capture_output=True, text=True, timeout=100)
        assert done.returncode == code, done.stdout + done.stderr
        assert not re.search(r"\bsecret\b", done.stdout + done.stderr)
        return done.stdout + done.stderr

    report = json.loads(run("status", address, "--json"))
    assert (report["fine"], report["agree"], report["ring"]["n"]) == (True, True, 2)
    assert report["ring"]["partitions"] == 256
    assert len(json.loads(run("members", address, "--json"))) == 6
    assert "256" in run("ring", address)
    kept = tmp_path / "redis.rec"
    run("record", address, str(kept), "--for", "2")
    assert b"secret" not in kept.read_bytes()
    with Recording(kept) as timeline:
        view = timeline.view_at(timeline.end_us)
        assert build_status(view, view.at).verdict == report["verdict"]
        assert sum(node.rule.leads for node in view.nodes.values()) == 3
    run("incidents", address, code=2)
    password_file.write_text("wrong")
    assert "--password-file" in run("status", address, code=3)


@pytest.mark.slow
@real
@needs_redis
async def test_effect_on_clients_is_reported_first_for_real_servers(six: Servers) -> None:
    """Each fault is repaired before the next fault is injected."""
    first, second, third = six.ports[:3]
    replica = next(
        port
        for port in six.ports[3:]
        if f"master_port:{third}" in six.say(port, "INFO", "replication")
    )
    async with watching(f"redis://127.0.0.1:{first}") as watcher:

        async def reported(diagnosis: str, *ports: int) -> None:
            nodes = [f"r{port}" for port in ports]
            await watcher.until(diagnosis, lambda: watcher.reports(diagnosis, *nodes))

        async def healthy() -> None:
            await watcher.until("six healthy nodes", lambda: watcher.is_healthy(6))

        await healthy()
        six.say(first, "CLUSTER", "SETSLOT", "300", "NODE", six.id(second))
        await reported("owners-disagree/redirect-loop", first, second)
        six.say(second, "CLUSTER", "SETSLOT", "300", "NODE", six.id(second))
        six.say(second, "CLUSTER", "BUMPEPOCH")
        await healthy()
        (six.folder / str(third) / "dump.rdb").mkdir()
        six.say(third, "CONFIG", "SET", "save", "3600 1")
        six.say(third, "BGSAVE")
        await reported("writes-refused/save-failed", third)
        assert "MISCONF" in six.say(third, "SET", "{a}1", "x")
        await reported("writes-refused/misconf", third)
        (six.folder / str(third) / "dump.rdb").rmdir()
        six.say(third, "BGSAVE")
        await healthy()
        six.say(third, "CONFIG", "SET", "save", "")
        (six.folder / str(third) / "dump.rdb").unlink(missing_ok=True)
        six.say(third, "SET", "{a}1", "x")
        six.say(third, "CLIENT", "PAUSE", "60000", "WRITE")
        write = asyncio.create_task(asyncio.to_thread(six.say, third, "SET", "{a}1", "x"))
        await reported("writes-refused/client-pause", third)
        six.say(third, "CLIENT", "UNPAUSE")
        assert await write == "OK"
        await healthy()
        six.say(replica, "CONFIG", "SET", "masteruser", "nobody")
        six.say(replica, "CONFIG", "SET", "masterauth", "wrong")
        six.say(third, "CLIENT", "KILL", "TYPE", "replica")
        await reported("copies-missing/replica-link-down", third, replica)
        names = [NodeId(f"r{port}") for port in (third, replica)]
        await watcher.until(
            "the key counts", lambda: all(watcher.view.nodes[name].keys for name in names)
        )
        six.kill(third)
        six.start(third)
        await reported("data-lost/replica-has-keys", third)
        six.kill(replica)
        six.kill(third)
        await reported("queries-refused/cluster-down-no-candidate-start", third)


@pytest.mark.slow
@real
@needs_redis
async def test_unresolvable_announced_hostnames_are_not_a_failure(six: Servers) -> None:
    first = six.ports[0]
    for port in six.ports:
        six.say(port, "CONFIG", "SET", "cluster-announce-hostname", f"redis-{port}.example.invalid")
    six.until(first, ".example.invalid", "CLUSTER", "NODES", times=6)
    view, at, _ = await poll_once(f"redis://127.0.0.1:{first}")
    assert build_status(view, at).fine
    assert len(member_agreement(view, at).observers) == 6, "their IPs answer"


# --- connection errors ---------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.smoke
@real
@needs_redis
async def test_server_without_cluster_mode_is_reported(servers: Servers) -> None:
    port = servers.begin(cluster=False)
    assert (await first_error(f"redis://127.0.0.1:{port}")).subcode == "cluster-disabled"


@pytest.mark.slow
@real
@needs_redis
async def test_password_is_required_and_never_echoed(servers: Servers) -> None:
    port = servers.begin("requirepass open-sesame")
    assert (await first_error(f"redis://127.0.0.1:{port}")).subcode == "password-required"
    error = await first_error(f"redis://:guessed@127.0.0.1:{port}")
    assert (error.kind, error.subcode) == ("auth", "wrong-password")
    assert "guessed" not in error.detail
    source = ExternalClusterSource(f"redis://:open%2Dsesame@127.0.0.1:{port}")
    assert any(isinstance(fact.payload, SnapshotTaken) for fact in await source.poll_once())
    await source.close()


@real
@needs_redis
@pytest.mark.parametrize("user", ["", "default"])
async def test_password_is_not_sent_to_an_open_node(servers: Servers, user: str) -> None:
    port = servers.begin()
    source = ExternalClusterSource(f"redis://{user}:secret@127.0.0.1:{port}")
    assert any(isinstance(fact.payload, SnapshotTaken) for fact in await source.poll_once())
    await source.close()
    assert "cmdstat_auth" not in servers.say(port, "INFO", "commandstats")


@real
@needs_redis
async def test_user_without_permissions_gets_an_auth_error(servers: Servers) -> None:
    port = servers.begin("user blind on >secret -@all +ping")
    error = await first_error(f"redis://blind:secret@127.0.0.1:{port}")
    assert (error.kind, error.subcode) == ("auth", "no-permission")


@pytest.mark.slow
@real
@needs_redis
@pytest.mark.skipif(OPENSSL is None, reason="openssl is not installed")
async def test_tls_certificate_is_verified(servers: Servers, tmp_path: Path) -> None:
    key, certificate = tmp_path / "key.pem", tmp_path / "certificate.pem"
    made = ["-newkey", "rsa:2048", "-nodes", "-keyout", str(key), "-out", str(certificate)]
    named = ["-days", "2", "-subj", "/CN=localhost", "-addext", "subjectAltName=IP:127.0.0.1"]
    assert OPENSSL is not None
    done = await asyncio.create_subprocess_exec(
        *(OPENSSL, "req", "-x509", *made, *named), stderr=asyncio.subprocess.DEVNULL
    )
    assert await done.wait() == 0
    files = (
        f"tls-cert-file {certificate}",
        f"tls-key-file {key}",
        f"tls-ca-cert-file {certificate}",
    )
    port = servers.begin(*files, "tls-auth-clients no", tls=True)
    source = ExternalClusterSource(f"rediss://127.0.0.1:{port}?ssl_ca_certs={certificate}")
    assert any(isinstance(fact.payload, SnapshotTaken) for fact in await source.poll_once())
    await source.close()
    assert (await first_error(f"rediss://127.0.0.1:{port}")).subcode == "certificate"
    assert "rediss://" in (await first_error(f"redis://127.0.0.1:{port}")).detail
    plain = servers.begin()
    assert "redis://" in (await first_error(f"rediss://127.0.0.1:{plain}")).detail


async def test_closed_port_is_a_refused_connection() -> None:
    address = f"127.0.0.1:{free_port()}"
    error = await first_error(f"redis://{address}")
    assert error.kind == "refused"
    assert address in error.detail


@pytest.mark.parametrize(
    "address",
    [
        "redis://",
        "redis://h:x",
        "redis://h?ssl_ca_certs=f",
        "rediss://h?colour=blue",
        "redis://:pw@",
        "redis://h:0",
    ],
)
def test_invalid_address_reports_the_expected_format(address: str) -> None:
    with pytest.raises(EngineError, match=r"rediss?://\[USER@\]HOST:PORT"):
        open_adapter(address, lambda _word: None)


@pytest.mark.slow
@real
@needs_redis
async def test_discovered_node_lists_the_shards_only_if_it_redirects_by_name(six: Servers) -> None:
    seed, by_name = six.ports[0], six.ports[-1]
    six.say(by_name, "CONFIG", "SET", "cluster-preferred-endpoint-type", "hostname")
    async with watching(f"redis://127.0.0.1:{seed}") as watcher:
        await watcher.until(
            "the wrong redirect",
            lambda: NO_ENDPOINT in [finding.subcode for finding in watcher.view.adapter_findings],
        )
    asked = [p for p in six.ports if "cluster|shards" in six.say(p, "INFO", "commandstats")]
    assert asked == [seed, by_name]


@pytest.mark.slow
@pytest.mark.smoke
@real
@needs_redis
async def test_watch_logs_in_again_with_a_renewed_password(
    servers: Servers, tmp_path: Path
) -> None:
    port = servers.begin("user monitor on >old +@all")
    file = tmp_path / "password"
    file.write_text("old")
    async with watching(f"redis://monitor@127.0.0.1:{port}?password-file={file}") as watcher:
        source = watcher.source
        await watcher.until("a reply", lambda: bool(source.last_poll.rows))
        file.unlink()
        servers.say(port, "ACL", "SETUSER", "monitor", "resetpass", ">new")
        servers.say(port, "CLIENT", "KILL", "USER", "monitor")
        await watcher.until("the rejection", lambda: "auth" in source.last_poll.failures.values())
        file.write_text("new")
        await watcher.until("a new login", lambda: source.failure is None, within_s=15)
    assert servers.say(port, "ACL", "LOG").split()[:4] == ["count", "1", "reason", "auth"]


@pytest.mark.slow
@pytest.mark.smoke
@real
@needs_redis
async def test_half_finished_password_rotation_is_unverified(
    servers: Servers, tmp_path: Path
) -> None:
    ports = [
        servers.begin("user admin on >admin +@all", "repl-diskless-sync-delay 0") for _ in range(6)
    ]
    servers.found()

    def require(password: str, port: int) -> None:
        login = "--user", "admin", "--pass", "admin"
        servers.say(port, *login, "CONFIG", "SET", "requirepass", password)
        servers.say(port, *login, "CLIENT", "KILL", "TYPE", "normal")

    file = tmp_path / "password"
    file.write_text("old")
    for port in ports:
        require("old", port)
    async with watching(f"redis://127.0.0.1:{ports[0]}?password-file={file}") as watcher:

        def unverified_nodes() -> set[str]:
            return {
                n for check in build_status(watcher.view, now()).unverified for n in check.nodes
            }

        await watcher.until("health", lambda: watcher.is_healthy(6))
        file.write_text("new")
        require("new", ports[0])
        remaining = {f"r{port}" for port in ports[1:]}
        await watcher.until("the old logins", lambda: unverified_nodes() == remaining, within_s=30)
        for port in ports[1:]:
            require("new", port)
        await watcher.until("health", lambda: watcher.is_healthy(6) and not unverified_nodes())
