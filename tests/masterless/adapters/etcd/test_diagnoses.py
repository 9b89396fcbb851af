"""Tests of the diagnoses for alarms, slow disks, logins without a leader and unsuitable ports."""

from __future__ import annotations

import asyncio
import json
import re
import shlex
import shutil
import subprocess
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack
from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from cluster.values.members import Address
from masterless.adapters.etcd import adapter as etcd
from masterless.adapters.etcd import client
from masterless.adapters.etcd.client import METRICS, STATUS, EtcdError
from masterless.adapters.etcd.probes import fetch_members
from masterless.adapters.etcd.replies import WAL_FSYNC, Member, parse_peer_scheme_and_port
from masterless.adapters.http import HttpClient
from tests.masterless.adapters.etcd.recorded import Recorded
from tests.masterless.adapters.etcd.scenarios import (
    AT_N1,
    AT_N2,
    AT_N3,
    elect,
    id_of,
    kill,
    part,
    shorten,
)
from tests.masterless.adapters.etcd.servers import SERVER, Members, each_server
from tests.masterless.adapters.scenario import Observation
from tests.masterless.adapters.watcher import watching
from tests.support.loopback import TcpServer

needs_etcdctl = pytest.mark.skipif(
    not (SERVER and shutil.which("etcdctl")), reason="etcd or etcdctl is missing"
)


@pytest.fixture
async def cluster(monkeypatch: pytest.MonkeyPatch) -> AsyncGenerator[Recorded]:
    recorded = Recorded(monkeypatch, "quiet")
    yield recorded
    await recorded.close()


async def observe(cluster: Recorded, seconds: float = 0.25, every: float = 0.25) -> Observation:
    await cluster.look(seconds, every)
    return cluster.observations[-1]


def set_status(cluster: Recorded, port: str, **fields: object) -> None:
    cluster.answers[port][STATUS] = json.dumps(json.loads(cluster.answers[port][STATUS]) | fields)


def set_syncs(cluster: Recorded, port: str, fast: int, slow: int) -> None:
    """Set a member's WAL fsync histogram. `fast` is the number of 1 ms syncs, and `slow` is the
    number of 400 ms syncs.
    """
    lines = [k for k in cluster.answers[port][METRICS].splitlines() if WAL_FSYNC not in k]
    lines.append(f'{WAL_FSYNC}_bucket{{le="0.128"}} {fast}')
    lines += [f"{WAL_FSYNC}_count {fast + slow}", f"{WAL_FSYNC}_sum {fast * 0.001 + slow * 0.4}"]
    cluster.answers[port][METRICS] = "\n".join(lines)


def lose_leader(cluster: Recorded, port: str) -> None:
    cluster.leaderless.add(port)
    cluster.answers[port][METRICS] += f'\netcd_server_id{{server_id="{id_of(cluster, port):x}"}} 1'


def subcode_of(error: Exception | None) -> str:
    assert isinstance(error, EtcdError)
    return error.subcode


@pytest.mark.parametrize(
    ("errors", "subcodes"),
    [
        (["alarm:CORRUPT "], ["corrupt-unknown-member"]),
        (["memberID:99 alarm:CORRUPT"], ["corrupt-unknown-member"]),
        (["alarm:NOSPACE "], ["alarm-still-set"]),
        (
            ["memberID:N3 alarm:NOSPACE", "memberID:N3  alarm:CORRUPT"],
            ["corrupt", "alarm-still-set"],
        ),
        (["memberID:N3 alarm:7 "], ["alarm"]),
        (["alarm:DISK_GONE"], ["alarm"]),
        (["memberID:N3 "], ["alarm"]),
        (["etcdserver: something new"], ["status-error"]),
    ],
)
async def test_every_alarm_is_reported(
    cluster: Recorded, errors: list[str], subcodes: list[str]
) -> None:
    set_status(cluster, AT_N1, errors=[e.replace("N3", str(id_of(cluster, AT_N3))) for e in errors])
    seen = await observe(cluster)
    assert seen.diagnoses == [f"writes-refused/{subcode}" for subcode in subcodes]
    assert not seen.status.fine


@pytest.mark.parametrize(
    ("has_alarm", "size", "diagnosis"),
    [
        (True, 0.99, "writes-refused/full-defragment"),
        (False, 0.99, "space-short/nearly-full-defragment"),
        (False, 0.9, "quota-used/filling-defragment"),
    ],
)
async def test_advice_covers_every_full_member(
    cluster: Recorded, has_alarm: bool, size: float, diagnosis: str
) -> None:
    if has_alarm:  # The member that raised the alarm has been defragmented.
        set_status(cluster, AT_N1, errors=[f"memberID:{id_of(cluster, AT_N1)} alarm:NOSPACE"])
    for port in (AT_N2, AT_N3):
        set_status(cluster, port, dbSize=str(int(size * 2**24)), dbSizeInUse="1000")
    (await observe(cluster)).expect(diagnosis, "n2 n3", "n2 and n3", "defrag --cluster")


@pytest.mark.slow
async def test_disk_that_became_slow_is_measured_and_recovers(cluster: Recorded) -> None:
    set_syncs(cluster, AT_N2, 9_000, 20)
    first = await observe(cluster)
    assert (first.status.fine, first.poll.measuring, first.poll.unsettled) == (True, True, True)
    set_syncs(cluster, AT_N2, 9_000, 23)
    (await observe(cluster, 1)).expect("answers-slow/slow-disk", "n2", "0.4")
    set_syncs(cluster, AT_N2, 9_010, 24)
    recovered = await observe(cluster, 1)
    assert (recovered.diagnoses, recovered.poll.unsettled) == ([], False)


async def test_idle_member_is_judged_by_all_its_syncs(cluster: Recorded) -> None:
    set_syncs(cluster, AT_N3, 0, 9)
    (await observe(cluster)).expect("answers-slow/slow-disk", "n3")


async def test_missing_metrics_are_a_skipped_check(cluster: Recorded) -> None:
    del cluster.answers[AT_N3][METRICS]
    assert [check.nodes for check in (await observe(cluster)).poll.skipped_checks] == [("n3",)]


async def test_learner_is_named_if_it_is_the_only_address(cluster: Recorded) -> None:
    set_status(cluster, AT_N1, isLearner=True)
    assert subcode_of((await observe(cluster)).failure) == "learner"


async def test_learner_without_a_member_list_reports_its_alarms(cluster: Recorded) -> None:
    set_status(cluster, AT_N1, isLearner=True, errors=["memberID:7 alarm:NOSPACE "])
    assert "NOSPACE" in str((await observe(cluster)).failure)


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["--listen-peer-urls", "http://0.0.0.0:2380"], ("http", 2380)),
        (["-listen-peer-urls=https://[::1]:7,https://[::2]:8", "--name=a"], ("https", 7)),
        (["--listen-client-urls=http://127.0.0.1:2379"], None),
        (["--config-file", "etcd.yml"], None),
    ],
)
def test_peer_port_is_read_from_the_command_line(arguments: list[str], expected: object) -> None:
    assert (
        parse_peer_scheme_and_port(json.dumps({"cmdline": ["etcd", *arguments]}).encode())
        == expected
    )


async def test_member_list_of_another_cluster_is_ignored() -> None:
    async def respond(_: web.Request) -> web.Response:
        body = '[{"id":7,"name":"n1","clientURLs":["http://127.0.0.1:1"],"isLearner":true}]\n'
        return web.Response(text=body, headers={"X-Etcd-Cluster-Id": "1f"})

    app = web.Application()
    app.add_routes([web.get("/members", respond)])
    async with TestServer(app, host="127.0.0.1") as server:
        address = Address(f"127.0.0.1:{server.port}")
        expected = Member(7, "n1", [], ["http://127.0.0.1:1"], learner=True)
        assert await fetch_members(address, None, 0x1F) == [expected]
        assert await fetch_members(address, None, 0x20) == []


@pytest.mark.slow
async def test_member_that_blocks_tokens_without_a_leader_is_cut_off(
    cluster: Recorded, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ETCDCTL_USER", "root:secret")
    monkeypatch.setattr(client, "TOKEN_WAIT_S", 0.02)
    cluster.token = "one"
    for port in (AT_N1, AT_N2):
        part(cluster, port, AT_N3)
    lose_leader(cluster, AT_N3)
    seen = await observe(cluster, 5, 1)
    seen.expect("queries-refused/cut-off", "n3")
    assert [check.nodes for check in seen.poll.skipped_checks] == [("n3",)]


@pytest.mark.parametrize("was_healthy", [True, False])
async def test_lost_quorum_is_reported_although_no_login_is_possible(
    cluster: Recorded, monkeypatch: pytest.MonkeyPatch, was_healthy: bool
) -> None:
    monkeypatch.setenv("ETCDCTL_USER", "root:secret")
    cluster.token = "one"
    if was_healthy:
        await cluster.look()
    kill(cluster, AT_N2)
    kill(cluster, AT_N3)
    lose_leader(cluster, AT_N1)
    await cluster.play()
    seen = await observe(cluster, 2, 1)
    if was_healthy:
        seen.expect("queries-refused/no-majority", "n2 n3", must_start="n2 n3")
    else:
        assert subcode_of(seen.failure) == "no-leader"


@pytest.mark.slow
async def test_hung_member_with_another_cluster_id_is_not_called_paused(
    cluster: Recorded, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def members(_: web.Request) -> web.Response:
        return web.json_response([], headers={"X-Etcd-Cluster-ID": "abc"})

    shorten(monkeypatch, 0.5, "REQUEST_TIMEOUT_S", "FIRST_REQUEST_TIMEOUT_S")
    for port in (AT_N1, AT_N2):
        part(cluster, port, AT_N3)
    cluster.paused = {AT_N3}
    app = web.Application()
    app.router.add_get("/members", members)
    async with TestServer(app, host="127.0.0.1", port=cluster.port("32380")):
        seen = await observe(cluster, 1)
    assert seen.diagnoses == ["member-away/cluster-id-mismatch", "no-spare/member-down"]


@pytest.mark.parametrize(
    ("paths", "subcode"),
    [
        (["/version", "/metrics"], "no-gateway"),
        (["/version"], "peer-port"),
        (["/metrics"], "metrics-port"),
        (None, "grpc-only"),
        ([], ""),
    ],
)
async def test_port_without_the_gateway_is_identified(
    paths: list[str] | None, subcode: str
) -> None:
    async def respond(request: web.Request) -> web.Response:
        is_version = request.path == "/version"
        return web.Response(text='{"etcdserver":"3.5.36"}' if is_version else "etcd_server_id 1")

    async def send_settings(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"\0\0\6\4\0\0\0\0\0\0\5\0\0\x40\0")
        await reader.read(4_096)

    async with AsyncExitStack() as stack:
        if paths is None:
            port = (await stack.enter_async_context(TcpServer(send_settings))).port
        else:
            app = web.Application()
            app.add_routes([web.get(path, respond) for path in paths])
            port = (await stack.enter_async_context(TestServer(app, host="127.0.0.1"))).port
        adapter = etcd.open_engine("etcd", f"127.0.0.1:{port}", None)
        stack.push_async_callback(adapter.close)
        await adapter.look(250_000)
    assert subcode_of(adapter.failure) == subcode


@pytest.mark.slow
@pytest.mark.real
@needs_etcdctl
@each_server
@pytest.mark.parametrize("alarm", ["CORRUPT", "NOSPACE", 7])
async def test_suggested_commands_run(tmp_path: Path, server: str, alarm: str | int) -> None:
    members = Members(tmp_path, 1, server=server)
    session = HttpClient(client.TERMS, ["POST /v3/maintenance/alarm"])
    try:
        async with watching(f"etcd://{members.address()}") as seen:
            await seen.until(
                "a leader", lambda: any(n.rule.leads for n in seen.view.nodes.values())
            )
            body = json.dumps({"action": "ACTIVATE", "alarm": alarm}).encode()
            await session.request(Address(members.address()), "/v3/maintenance/alarm", body)
            await seen.until("the alarm", lambda: seen.reports("writes-refused/"))
            (command,) = re.findall(r"`(.+?)`", seen.view.adapter_findings[0].next_step)
            await asyncio.to_thread(
                subprocess.run, shlex.split(command), check=True, capture_output=True, timeout=30
            )
            if alarm != "CORRUPT":
                await seen.until("no alarm", lambda: not seen.reports("writes-refused/"))
    finally:
        await session.close()
        members.end()


@pytest.mark.slow
@pytest.mark.real
@needs_etcdctl
@each_server
async def test_cluster_is_discovered_through_a_learner(tmp_path: Path, server: str) -> None:
    members = Members(tmp_path, 1, server=server)
    try:
        async with watching(f"etcd://{members.address()}") as seen:
            await seen.until("a leader", lambda: seen.is_healthy(1))
            await asyncio.to_thread(members.add_learner)
            await seen.until("the learner", lambda: seen.is_healthy(2))
        async with watching(f"etcd://{members.address(1)}") as seen:
            await seen.until("both members", lambda: seen.is_healthy(2))
            members.kill(0)
            await seen.until("the outage", lambda: seen.reports("queries-refused/", "n1"))
    finally:
        members.end()


@pytest.mark.slow
@pytest.mark.real
@needs_etcdctl
@each_server
async def test_compaction_advice_restores_writes(tmp_path: Path, server: str) -> None:
    members = Members(tmp_path, 1, "--quota-backend-bytes=1000000", server=server)

    def fill() -> None:
        for _ in range(200):
            members.etcdctl("put", "key", "x" * 30_000)

    def follow_advice(defragment: str) -> None:
        fields = members.etcdctl("endpoint", "status", "--write-out=fields")
        (revision,) = re.findall(r'"Revision" : (\d+)', fields)
        members.etcdctl("compact", "--physical", revision)
        subprocess.run(shlex.split(defragment), check=True, timeout=30)

    try:
        async with watching(f"etcd://{members.address()}") as seen:
            await seen.until("a leader", lambda: seen.is_healthy(1))
            with pytest.raises(subprocess.CalledProcessError):
                await asyncio.to_thread(fill)
            await seen.until("the alarm", lambda: seen.reports("writes-refused/full-"))
            defragment, disarm = re.findall(r"`(.+?)`", seen.view.adapter_findings[0].next_step)
            await asyncio.to_thread(follow_advice, defragment)
            await seen.until("space", lambda: seen.reports("writes-refused/alarm-still-set"))
            await asyncio.to_thread(subprocess.run, shlex.split(disarm), check=True, timeout=30)
            await seen.until("no alarm", lambda: seen.is_healthy(1))
            assert members.etcdctl("put", "key", "value") == "OK\n"
    finally:
        members.end()


@pytest.mark.slow
@pytest.mark.parametrize("applied_index", [1, 10_000], ids=["behind", "ahead"])
@pytest.mark.parametrize("term", [1, 99])
@pytest.mark.parametrize("has_own_list", [True, False], ids=["forced-cluster", "former-leader"])
async def test_two_leaders_with_different_member_lists_are_two_clusters(
    cluster: Recorded, applied_index: int, term: int, has_own_list: bool
) -> None:
    cluster.named = [AT_N1, AT_N2, AT_N3]
    elect(cluster, AT_N2, 5)
    own_id = str(id_of(cluster, AT_N1))
    set_status(
        cluster, AT_N1, leader=own_id, raftTerm=str(term), raftAppliedIndex=str(applied_index)
    )
    if has_own_list:
        listing = json.loads(cluster.answers[AT_N1][client.MEMBERS])
        listing["members"] = [member for member in listing["members"] if member["ID"] == own_id]
        cluster.answers[AT_N1][client.MEMBERS] = json.dumps(listing)
    assert "data-diverges" not in (await observe(cluster)).codes
    seen = await observe(cluster, 4, 1)
    if has_own_list:
        assert (seen.finding.subcode, seen.finding.alarm) == ("two-clusters", True)
        assert sorted(seen.finding.nodes) == ["n1", "n2", "n3"]
    else:
        assert "data-diverges" not in seen.codes
