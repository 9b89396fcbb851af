"""Tests that TLS doesn't change a diagnosis, and that the expiry of certificates is reported."""

from __future__ import annotations

import asyncio
import ssl
from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace

from cluster.client.network.connection_log import ConnectionLog
from cluster.client.network.connections import open_streams
from cluster.client.network.tls import client_context
from cluster.observe.polling.certificates import read_certificates, with_certificate_checks
from cluster.observe.polling.poll import Poll
from cluster.observe.sources.polled import open_adapter
from cluster.runtime import clock
from cluster.values.observer.evidence import Evidence
from masterless.adapters.etcd.peer_certificates import _unread_log
from tests.cluster.observe.polling.toy import Client, Cluster
from tests.cluster.runtime.http_api.certificates import certificate
from tests.support.loopback import HOST, TcpServer, never_respond


async def close_at_once(_reader: asyncio.StreamReader, _writer: asyncio.StreamWriter) -> None:
    pass


@pytest.mark.parametrize("system", ["redis", "etcd", "couchdb", "cassandra"])
@pytest.mark.parametrize(("serve", "kind"), [(never_respond, "timeout"), (close_at_once, "closed")])
async def test_fault_has_the_same_kind_with_and_without_tls(
    system, serve, kind, tmp_path, monkeypatch
) -> None:
    async def failure_kind(url: str) -> str:
        adapter = open_adapter(url, print)
        if kind == "timeout":
            adapter.poller.schedule = replace(adapter.schedule, first_timeout_s=0.4)
        await adapter.look(100_000)
        await adapter.close()
        return adapter.poller.endpoints[0].error.kind

    if kind == "timeout":
        monkeypatch.setattr("masterless.adapters.http.CONNECT_TIMEOUT_S", 0.3)
    ca, _ = certificate(tmp_path)
    async with TcpServer(serve) as server:
        urls = f"{system}://{server.address}", f"{system}s://{server.address}?cacert={ca}"
        assert await asyncio.gather(*map(failure_kind, urls)) == [kind, kind]


def results(log: ConnectionLog) -> list[str]:
    poll = with_certificate_checks(Poll(clock.now(), 1, {}, evidence=Evidence(())), {"e1": log})
    return [f.code for f in poll.findings if f.alarm] + [c.kind for c in poll.evidence.caveats]


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
@pytest.mark.parametrize(
    ("days", "expected"), [(-1, ["certificate-expired"]), (29, ["certificate-expiring"]), (31, [])]
)
async def test_expiry_is_read_from_a_port_that_requires_a_client_certificate(
    version, days, expected, tmp_path
) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(
        *certificate(tmp_path, datetime.fromtimestamp(clock.now() / 1e6, UTC) + timedelta(days))
    )
    context.verify_mode, context.maximum_version = ssl.CERT_REQUIRED, version

    async def handshake(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        session = context.wrap_bio(incoming, outgoing, server_side=True)
        while data := await reader.read(65_536):
            incoming.write(data)
            with pytest.raises(ssl.SSLError):
                session.do_handshake()
            writer.write(outgoing.read())

    async with TcpServer(handshake) as server:
        log = _unread_log(f"{HOST}:{server.port}")
        await read_certificates([log], clock.now())
        assert results(log) == expected


def test_certificate_that_might_have_been_renewed_since_the_handshake_is_no_alarm() -> None:
    log = ConnectionLog()
    log.certificate_expires_s = clock.now() / 1e6 - 60
    assert results(log) == ["certificate-expiring"]


@pytest.mark.parametrize(
    ("days", "host", "waited_s", "expected"),
    [
        (-1, HOST, 61, ["certificate-expired"]),
        (90, HOST, 61, []),
        (90, HOST, 50, ["certificate-expiring"]),
        (90, "127.0.0.9", 61, ["certificate-rejected"]),
    ],
)
async def test_watch_notices_a_new_certificate_while_its_connection_stays_open(
    days, host, waited_s, expected, tmp_path, monkeypatch
) -> None:
    start, files = clock.now(), []
    for name, valid_days, issued_to in (("old", 1, HOST), ("new", days, host)):
        (tmp_path / name).mkdir()
        ends = datetime.fromtimestamp(start / 1e6, UTC) + timedelta(valid_days)
        files.append(certificate(tmp_path / name, ends, hosts=[issued_to]))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*files[0])
    tls = client_context(str(files[0][0]))
    tls.load_verify_locations(files[1][0])
    fetch, writers = Client.fetch, []

    async def fetch_over_one_connection(client: Client) -> object:
        if not writers:
            writers.append((await open_streams(HOST, server.port, tls))[1])
        return await fetch(client)

    monkeypatch.setattr(Client, "fetch", fetch_over_one_connection)
    async with TcpServer(never_respond, ssl=context) as server:
        cluster = Cluster(1)
        await cluster.look(0)
        log = cluster.poller.endpoints[0].connection_log
        assert results(log) == ["certificate-expiring"]
        context.load_cert_chain(*files[1])
        monkeypatch.setattr(clock, "now", lambda: round((log.handshake_s + waited_s) * 1e6))
        await cluster.look(0)
        await asyncio.gather(*(t for t in asyncio.all_tasks() if t.get_name() == "certificates"))
        writers[0].transport.abort()
        await cluster.close()
    assert results(log) == expected


@pytest.mark.slow
async def test_rejection_is_an_alarm_only_between_verified_certificates(tmp_path) -> None:
    (tmp_path / "other").mkdir()
    trusted, untrusted = certificate(tmp_path), certificate(tmp_path / "other")
    context, log = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ConnectionLog()
    seen = []
    async with TcpServer(never_respond, ssl=context) as server:
        log.handshake = HOST, server.port, client_context(str(trusted[0]))
        for files in (untrusted, trusted, untrusted, trusted):
            context.load_cert_chain(*files)
            await read_certificates([log], clock.now())
            seen.append(results(log))
    assert seen == [[], [], ["certificate-rejected"], []]


async def test_unusable_tls_file_of_redis_is_named(tmp_path) -> None:
    empty = tmp_path / "ca.pem"
    empty.touch()
    async with TcpServer(never_respond) as server:
        adapter = open_adapter(f"rediss://{server.address}?cacert={empty}", print)
        await adapter.look(100_000)
        await adapter.close()
    error = adapter.poller.endpoints[0].error
    assert (error.kind, str(empty) in error.detail) == ("tls", True)
