"""Tests of which requests the CouchDB adapter sends, how many, and with which credentials."""

from __future__ import annotations

import asyncio
import re
import ssl
import sys
from pathlib import Path

import pytest

from cluster.observe.polling.registry import EngineError, with_secret_file, without_secrets
from masterless.adapters.couchdb import adapter, client, copies, copy_reader
from masterless.adapters.couchdb.adapter import CouchAdapter
from masterless.adapters.couchdb.client import ALLOWED
from masterless.adapters.couchdb.copies import FIRST_ROUND_RANGES, ROUND_RANGES
from tests.cluster.runtime.http_api.certificates import certificate
from tests.masterless.adapters.couchdb.fake import (
    C1,
    C2,
    C3,
    C4,
    PASSWORD,
    FakeCluster,
    fake_cluster,
    shard_map,
)
from tests.masterless.adapters.couchdb.inspector import Inspector, inspecting
from tests.masterless.adapters.scenario import reschedule


@pytest.mark.slow
async def test_only_allowed_get_requests_reach_the_nodes(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.nodes[C1].config["cluster"] = {"placement": "a:1"}
    cluster.nodes[C1].responses["_nodes/"] = 200, {"rows": [{"doc": {"zone": "a"}}]}
    cluster.put(shard_map("a/b+c$(d)?x=../_config", {"00000000-ffffffff": [C1, C2, C3]}))
    await inspector.until(lambda _: any("shard-sync" in r for r in cluster.nodes[C1].requests))
    sent = {request for node in cluster.nodes.values() for request in node.requests}
    used = {next(p for p in ALLOWED if re.fullmatch(p, request)) for request in sent}
    assert used == {*ALLOWED}
    assert all(request.startswith("GET ") for request in sent)


@pytest.mark.slow
@pytest.mark.long
async def test_ten_thousand_databases_are_judged_with_few_requests(
    cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Each poll starts one round and waits for it, so the counts don't depend on the machine's speed.
    reschedule(monkeypatch, CouchAdapter, patience_s=60.0, timeout_s=60.0)
    monkeypatch.setattr(adapter, "FIRST_ROUND_WAIT_S", 60.0)
    monkeypatch.setattr(adapter, "ROUND_WAIT_S", 60.0)
    monkeypatch.setattr(copies, "ROUND_INTERVAL_US", 0)
    monkeypatch.setattr(client, "STATS_INTERVAL_US", 0)
    monkeypatch.setattr(client, "SETTINGS_INTERVAL_US", 3_600_000_000)
    ranges = {"00000000-7fffffff": [C1, C2, C3], "80000000-ffffffff": [C1, C2, C4]}
    template = shard_map("", ranges)
    for number in range(9_998):
        cluster.put(template | {"_id": f"db{number}"})
    cluster.put(shard_map("last", {"00000000-ffffffff": [C4]}))
    await cluster.kill(C3, C4)
    requests = cluster.nodes[C1].requests
    async with inspecting(cluster.address(), 0.25) as inspector:
        await inspector.after_rounds(1)
        assert sum("shards%2F" in r for r in requests) <= FIRST_ROUND_RANGES + ROUND_RANGES
        assert len(requests) < FIRST_ROUND_RANGES + 200
        seen = await inspector.finds("no-live-copy", "copies-sampled", within_s=120)
        assert "100% of database last" in seen.finding.impact
        assert seen.view.observed.ring_total == 10_000
        assert sum("_dbs/_changes" in request for request in requests) == 20
        for _ in range(5):
            requests.clear()
            await inspector.poll()
            assert len(requests) == 5 + 3 * ROUND_RANGES
            assert not any("_dbs/_changes" in request for request in requests)


@pytest.mark.slow
async def test_node_that_is_slow_to_send_its_maps_is_not_hung(
    cluster: FakeCluster, inspector: Inspector, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client, "PAGE_TIMEOUT_S", 0.2)
    cluster.nodes[C3].page_size_max = client.MAPS_PER_PAGE_MIN
    seen = await inspector.until(
        lambda s: s.poll.failures or (C3 in s.poll.rows and s.poll.rows[C3].rings)
    )
    assert seen.poll.failures == {}


@pytest.mark.slow
async def test_database_option_limits_the_rings_but_not_the_checks(cluster: FakeCluster) -> None:
    cluster.put(shard_map("a/b", {"00000000-ffffffff": [C1, C2, C3]}))
    await cluster.kill(C4)
    async with inspecting(f"{cluster.address()}?database=a%2Fb") as inspector:
        seen = await inspector.finds("copies-down")
    assert [ring.names for ring in seen.view.observed.rings] == [("a/b",)]


@pytest.mark.slow
async def test_unknown_database_is_an_error_until_it_is_created(cluster: FakeCluster) -> None:
    async with inspecting(f"{cluster.address()}?database=qiuz") as inspector:
        seen = await inspector.settled()
        assert (seen.poll.rows, "Choose from: quiz" in str(seen.failure)) == ({}, True)
        cluster.put(shard_map("qiuz", {"00000000-ffffffff": [C1, C2, C3]}))
        await inspector.until(lambda seen: seen.failure is None and seen.view.observed.rings)


async def test_unknown_option_lists_the_database_option(cluster: FakeCluster) -> None:
    with pytest.raises(EngineError, match="database="):
        Inspector(f"{cluster.address()}?databse=quiz", 0)


@pytest.mark.slow
async def test_slow_first_comparison_is_reported_only_when_it_is_late(
    inspector: Inspector, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(adapter, "FIRST_ROUND_WAIT_S", 0.0)
    monkeypatch.setattr(copy_reader, "read_replica_state", lambda *_: asyncio.Event().wait())
    seen = await inspector.until(lambda seen: len(seen.poll.rows) == 4)
    assert (seen.poll.unsettled, seen.poll.skipped_checks) == (True, ())
    monkeypatch.setattr(adapter, "STARTUP_US", 0)
    assert len((await inspector.poll()).poll.skipped_checks) == 1


@pytest.mark.parametrize(
    ("user", "password", "count"), [("admin", "bad", 1), ("reader", PASSWORD, 2)]
)
async def test_rejected_login_is_not_repeated(
    cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, user: str, password: str, count: int
) -> None:
    monkeypatch.setenv("COUCHDB_PASSWORD", password)
    async with inspecting(cluster.address(user=user)) as inspector:
        failures = [(await inspector.poll()).failure for _ in range(5)]
    assert {(f.kind, f.retry) for f in failures if f} == {("auth", False)}
    assert ("server admin" in str(failures[-1])) == (user == "reader")
    assert sum(len(node.requests) for node in cluster.nodes.values()) == count


async def test_locked_account_is_explained_by_the_server(cluster: FakeCluster) -> None:
    reason = "Account is temporarily locked due to multiple authentication failures"
    cluster.nodes[C1].responses["/"] = 403, {"error": "forbidden", "reason": reason}
    async with inspecting(cluster.address()) as inspector:
        assert reason in str((await inspector.poll()).failure)


@pytest.mark.slow
async def test_unknown_database_is_a_usage_error(cluster: FakeCluster) -> None:
    script = Path(__file__).parents[4] / "masterless/__main__.py"
    address = f"{cluster.address()}?database=nope"
    process = await asyncio.create_subprocess_exec(sys.executable, script, "status", address)
    assert await process.wait() == 2


@pytest.mark.slow
@pytest.mark.long
async def test_traffic_excludes_the_logins_of_the_inspector(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    idle = await inspector.after_rounds()
    idle.append(await inspector.until(lambda s: s.view.observed.links[0].messages_per_s >= 0))
    assert len(idle[-1].view.observed.links) == 12
    assert max(link.messages_per_s for seen in idle for link in seen.view.observed.links) == 0
    cluster.nodes[C1].packets += 10_000
    seen = await inspector.until(lambda s: any(k.messages_per_s > 0 for k in s.view.observed.links))
    assert {link.source for link in seen.view.observed.links if link.messages_per_s > 0} == {C1}
    assert 9_000 < seen.poll.rows[C1].traffic[C2].messages_sent <= 10_000


async def test_missing_user_is_explained(cluster: FakeCluster) -> None:
    async with inspecting(cluster.address(user="")) as inspector:
        assert "couchdb://USER@HOST:PORT" in str((await inspector.poll()).failure)


@pytest.mark.slow
async def test_password_comes_from_a_file_and_never_from_the_address(
    cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.delenv("COUCHDB_PASSWORD")
    (tmp_path / "password").write_text(f"{PASSWORD}\n")
    address = with_secret_file(f"{cluster.address()}?database=quiz", str(tmp_path / "password"))
    assert without_secrets(address) == cluster.address()
    async with inspecting(address) as inspector:
        assert (await inspector.settled()).status.fine
    with pytest.raises(EngineError, match="COUCHDB_PASSWORD"):
        Inspector(cluster.address(user=f"admin:{PASSWORD}"), 0)


@pytest.mark.slow
async def test_password_is_sent_only_to_nodes_with_a_trusted_certificate(tmp_path: Path) -> None:
    cert, key = certificate(tmp_path, hosts=["127.0.0.11"])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(cert, key)
    async with fake_cluster(context) as cluster:
        async with inspecting(cluster.address()) as inspector:
            failure = (await inspector.poll()).failure
        assert failure is not None
        assert failure.kind == "tls"
        async with inspecting(f"{cluster.address()}?cacert={cert}") as inspector:
            seen = await inspector.settled()
        assert seen.poll.failures == dict.fromkeys((C2, C3, C4), "tls")
        assert [name for name, node in cluster.nodes.items() if node.requests] == [C1]


@pytest.mark.slow
async def test_each_password_in_the_file_is_tried_once(
    cluster: FakeCluster, tmp_path: Path
) -> None:
    file = tmp_path / "password"
    file.write_text("old")
    async with inspecting(with_secret_file(cluster.address(), str(file))) as inspector:
        for content, logins in (("old", 1), ("", 1), ("old\r\n", 1), ("mistyped", 2)):
            file.write_text(content)
            for _ in range(5):
                assert (await inspector.poll()).failure
                await asyncio.sleep(inspector.adapter.poller.schedule.retry_max_s)
            assert sum(len(node.requests) for node in cluster.nodes.values()) == logins
        file.write_text(PASSWORD)
        await inspector.until(lambda seen: seen.status.fine)
        file.write_text("not yet valid")
        for _ in range(5):
            assert not (await inspector.poll()).poll.failures
