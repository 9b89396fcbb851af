"""The rules that all routes share, and the rules of the SOCKS route."""

from __future__ import annotations

import asyncio
import errno
from contextlib import closing
from random import Random

import pytest

from cluster.observe.tunnels.findings import (
    append_tunnel_warning,
    route_failed_finding,
    route_failure,
    tunnel_warning_findings,
)
from cluster.observe.tunnels.logins import LoginSchedule
from cluster.observe.tunnels.options import HostPort, parse_route
from cluster.observe.tunnels.socks import SocksTunnel
from cluster.observe.tunnels.tunnel import DOUBTS_MAX, UNSTEADY_S, RouteError, Tunnel
from tests.cluster.observe.tunnels.support import running, until
from tests.support.loopback import HOST, TcpServer

NODE, LOCAL = HostPort("db.invalid", 7), HostPort("local.invalid", 8)


class ScriptedTunnel(Tunnel):
    """A tunnel whose probes raise `error`, and whose connections only return their target."""

    error: RouteError | None = None
    refusing = False
    probes = 0

    async def _probe(self) -> None:
        self.probes += 1
        if self.error:
            raise self.error

    async def _dial(self, target):
        if self.refusing:
            raise ConnectionRefusedError
        return target

    async def _refuse_if_closed_at_once(self, sock) -> None:
        pass


@pytest.fixture(autouse=True)
def quick_attempts(monkeypatch):
    monkeypatch.setattr("cluster.observe.tunnels.tunnel.RESTORE_EVERY_S", 0.001)


async def test_restored_route_is_stable_only_after_the_adapters_could_reconnect(monkeypatch):
    now = 100.0
    monkeypatch.setattr("cluster.observe.tunnels.tunnel.monotonic", lambda: now)
    async with running(ScriptedTunnel({})) as tunnel:
        assert tunnel.is_stable
        tunnel.error = RouteError("down")
        await tunnel._check_health()
        assert not tunnel.is_stable
        tunnel.error = None
        await until(lambda: tunnel.failure is None)
        now += UNSTEADY_S
        assert not tunnel.is_stable
        now += 0.1
        assert tunnel.is_stable


async def test_failed_route_makes_no_connection_and_no_further_check():
    async with running(ScriptedTunnel({})) as tunnel:
        tunnel._fail(RouteError("first"))
        tunnel._fail(RouteError("second"))
        await tunnel._check_health()
        with pytest.raises(RouteError, match="first"):
            await tunnel._connect(NODE)
        assert tunnel.probes == 0


async def test_concurrent_checks_share_one_probe():
    async with running(ScriptedTunnel({})) as tunnel:
        for probes in (1, 2):
            await asyncio.gather(tunnel._check_health(), tunnel._check_health())
            assert tunnel.probes == probes


@pytest.mark.parametrize(("retryable", "reported"), [(True, "later"), (False, "first")])
async def test_later_error_never_replaces_one_that_forbids_a_retry(retryable, reported):
    async with running(ScriptedTunnel({})) as tunnel:
        tunnel.error = RouteError("later")
        tunnel._fail(RouteError("first", retryable=retryable))
        await until(lambda: tunnel.probes > 1)
        finding = route_failed_finding(tunnel, 0)
        assert (finding.cause, bool(finding.outlook)) == (reported, retryable)


async def test_hung_attempt_is_cancelled_before_the_next_one_starts(monkeypatch):
    monkeypatch.setattr("cluster.observe.tunnels.tunnel.RESTORE_TIMEOUT_S", 0.05)
    hung, was_cancelled = asyncio.get_running_loop().create_future(), []

    async def reconnect() -> None:
        was_cancelled.append(hung.cancelled())
        if len(was_cancelled) == 1:
            await hung

    async with running(ScriptedTunnel({})) as tunnel:
        tunnel._reconnect = reconnect
        tunnel._fail(RouteError("down"))
        await until(lambda: tunnel.failure is None)
    assert was_cancelled == [False, True]


def test_no_period_of_30_seconds_has_six_logins():
    rng, schedule, now, logins = Random(1), LoginSchedule(), 0.0, []
    for _ in range(20_000):
        now += rng.uniform(0, 70 if rng.random() < 0.01 else 1)
        if schedule.try_start(now):
            logins.append(now)
    assert 30 < min(sixth - first for first, sixth in zip(logins, logins[5:], strict=False)) < 40


@pytest.mark.parametrize("greeting", [b"", b"-ERR max number of clients"])
async def test_mapped_port_that_closes_without_a_reply_counts_as_refused(greeting):
    async def serve(_reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(greeting)

    async with (
        TcpServer(serve) as server,
        running(Tunnel({NODE: HostPort(HOST, server.port)})) as tunnel,
    ):
        if greeting:
            with await tunnel._connect(NODE) as sock:
                assert sock.recv(100) == greeting
        else:
            with pytest.raises(ConnectionRefusedError):
                await tunnel._connect(NODE)


async def test_mapping_of_a_port_precedes_the_mapping_of_its_host():
    mapped = {HostPort(NODE.host): HostPort("other.invalid"), NODE: LOCAL}
    async with running(ScriptedTunnel(mapped)) as tunnel:
        assert await tunnel._connect(HostPort("DB.invalid", 7)) == LOCAL
        assert await tunnel._connect(HostPort("db.invalid", 9)) == ("other.invalid", 9)
        assert await tunnel._connect(LOCAL) == LOCAL


@pytest.mark.parametrize(("mapped", "subcodes"), [({NODE: LOCAL}, ["node-or-route"]), ({}, [])])
async def test_refusal_at_a_mapped_port_is_in_doubt_until_a_connection_works(mapped, subcodes):
    async with running(ScriptedTunnel(mapped)) as tunnel:
        tunnel.refusing = True
        with pytest.raises(ConnectionRefusedError):
            await tunnel._connect(NODE)
        assert [finding.subcode for finding in tunnel_warning_findings(tunnel)] == subcodes
        assert route_failure(tunnel) is None
        tunnel.refusing = False
        await tunnel._connect(NODE)
        assert append_tunnel_warning("failed", tunnel) == "failed"


def test_doubts_are_bounded_and_summarized_in_one_finding():
    with closing(Tunnel({})) as tunnel:
        tunnel._record_warning(NODE, "denied", tunnel_at_fault=True)
        assert tunnel_warning_findings(tunnel)[0].impact == "Denied"
        for port in range(DOUBTS_MAX):
            tunnel._record_warning(HostPort(LOCAL.host, port), "denied", tunnel_at_fault=True)
        (finding,) = tunnel_warning_findings(tunnel)
        assert str(DOUBTS_MAX - 1) in finding.impact
        assert "denied" in route_failure(tunnel)


def rejecting_proxy(reply_code: int, method: int = 0) -> TcpServer:
    """Return a SOCKS5 server that selects a login method and then rejects every request."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(3)
        writer.write(bytes([5, method]))
        if await reader.read(1_024):
            writer.write(bytes([5, reply_code, 0, 1]) + bytes(6))

    return TcpServer(serve)


@pytest.mark.parametrize(("method", "works"), [(0, True), (255, False)])
async def test_proxy_works_if_it_needs_no_password_although_it_rejects_the_probe(method, works):
    async with rejecting_proxy(5, method) as proxy:
        with closing(SocksTunnel(HostPort(HOST, proxy.port), {})) as tunnel:
            tunnel._reconnect = asyncio.Event().wait
            await asyncio.to_thread(tunnel.open)
            assert (tunnel.failure is None) == works


@pytest.mark.parametrize(
    ("reply_code", "number", "subcodes"),
    [
        (4, errno.EHOSTUNREACH, []),
        (5, errno.ECONNREFUSED, []),
        (2, -1, ["blocked"]),
        (1, errno.ECONNREFUSED, ["node-or-route"]),
    ],
)
async def test_reply_of_a_proxy_blames_the_node_the_route_or_either(reply_code, number, subcodes):
    async with (
        rejecting_proxy(reply_code) as proxy,
        running(SocksTunnel(HostPort(HOST, proxy.port), {})) as tunnel,
    ):
        with pytest.raises(OSError, match=f"Errno {number}"):
            await tunnel._connect(HostPort(HOST, proxy.port))
        assert [finding.subcode for finding in tunnel_warning_findings(tunnel)] == subcodes


def test_local_address_of_digits_is_a_loopback_port_and_ipv6_keeps_its_brackets():
    mapped = parse_route(None, ["a:1=7", "a:1=7", "b=[::1]:8"]).mapped
    assert list(map(str, mapped.values())) == ["127.0.0.1:7", "[::1]:8"]
