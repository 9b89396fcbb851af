"""Tests of the commands that the Redis adapter sends and of its reply handling, with a scripted
server.
"""

from __future__ import annotations

import asyncio
import errno
import socket
import ssl
import tracemalloc
from pathlib import Path
from time import monotonic
from typing import cast

import pytest

from cluster.observe.fold.fold import fold
from cluster.observe.sources.polled import EngineError, ExternalClusterSource, open_adapter
from cluster.observe.view.model import ClusterView
from cluster.values.members import Address, NodeId
from masterless.adapters.redis.adapter import SURVEY_INTERVAL_S, RedisAdapter, open_engine
from masterless.adapters.redis.client import ALLOWED, build_connection_options
from masterless.adapters.redis.connection import REPLIES_MAX, ReplyParser
from masterless.adapters.redis.failures import classify_error
from tests.cluster.runtime.http_api.certificates import certificate
from tests.masterless.adapters.redis.errors import first_error
from tests.masterless.adapters.scenario import reschedule
from tests.support.loopback import TcpServer, free_port

CHANGING = {
    "MEET",
    "FORGET",
    "FAILOVER",
    "ADDSLOTS",
    "RESET",
    "REPLICATE",
    "SET",
    "FLUSHALL",
}
A, B = "a" * 40, "b" * 40


def resp(value: object) -> bytes:
    """Encode a value as a RESP reply."""
    if isinstance(value, list):
        parts = cast("list[object]", value)
        return f"*{len(parts)}\r\n".encode() + b"".join(map(resp, parts))
    if isinstance(value, int):
        return f":{value}\r\n".encode()
    return f"${len(str(value))}\r\n{value}\r\n".encode()


POURED_MAX = 256 * 1_048_576


class Scripted:
    """A server that sends scripted replies and records every command."""

    def __init__(self, nodes: str = "") -> None:
        self.orders: list[str] = []
        self.nodes = nodes
        self.info = "redis_version:7.0.15\r\nrun_id:1\r\ntotal_commands_processed:9"
        self.lists: dict[str, object] = {}
        """Replies that are not strings, by command."""
        self.endless = ""
        """The command to which the server replies with an endless stream of data."""
        self.listed = False
        """Whether the reply to the command in `endless` is a RESP array instead of a bulk
        string.
        """
        self.poured = 0
        self._links: list[asyncio.StreamWriter] = []
        self.raw = b""
        """Bytes to send instead of any reply."""

    async def __aenter__(self) -> Scripted:
        self._server = await TcpServer(self._serve).start()
        self.port = self._server.port
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._server.stop()

    def hang_up(self) -> None:
        """Close all client connections."""
        for link in self._links:
            link.close()
        self._links.clear()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._links.append(writer)
        try:
            while line := await reader.readline():
                words: list[str] = []
                for _ in range(int(line[1:])):
                    length = int((await reader.readline())[1:])
                    words.append((await reader.readexactly(length + 2))[:-2].decode())
                if self.endless and " ".join(words).startswith(self.endless):
                    await self._pour(writer)
                writer.write(self.raw or self._answer(words))
        except ValueError:
            pass

    async def _pour(self, writer: asyncio.StreamWriter) -> None:
        """Send a 2 GB string or an array of strings for as long as the client reads."""
        writer.write(b"*1000000000\r\n" if self.listed else b"$2000000000\r\n")
        part = b"$65536\r\n%b\r\n" if self.listed else b"%b"
        while self.poured < POURED_MAX:
            writer.write(part % (b"x" * 65_536))
            self.poured += 65_536
            await writer.drain()

    def _answer(self, words: list[str]) -> bytes:
        has_subcommand = words[0] in ("CLUSTER", "CLIENT", "CONFIG", "ACL", "FUNCTION")
        order = " ".join(words[:2]) if has_subcommand else words[0]
        self.orders.append(order)
        if order in self.lists:
            return resp(self.lists[order])
        responses = {
            "AUTH": "",
            "CLUSTER NODES": self.nodes.replace("PORT", str(self.port)),
            "INFO": self.info,
            "CLUSTER INFO": "cluster_state:ok",
        }.get(order)
        if order == "AUTH":
            return b"+OK\r\n"
        if order == "CLUSTER COUNT-FAILURE-REPORTS":
            return b":1\r\n"
        if responses is None:
            return b"-ERR unknown command\r\n"
        return f"${len(responses.encode())}\r\n{responses}\r\n".encode()


OWN = f"{A} 127.0.0.1:PORT@1 myself,master - 0 0 1 connected 0-16383\n"


async def test_only_allowed_commands_are_sent() -> None:
    doubted = f"{B} 127.0.0.1:1@2 slave,fail? {A} 1 1 1 connected\n"
    async with Scripted(OWN + doubted) as server:
        server.info += "\r\nrole:master\r\nblocked_clients:1\r\ncmdstat_client|pause:calls=1"
        server.info += "\r\nmin_slaves_good_slaves:1\r\nnumber_of_libraries:1"
        source = ExternalClusterSource(f"redis://user:word@127.0.0.1:{server.port}")
        for _ in range(3):
            await source.poll_once()
        await source.close()
        assert set(server.orders) == ALLOWED - {"ACL DRYRUN"}  # A named user skips DRYRUN.
        assert not {word for order in ALLOWED for word in order.split()} & CHANGING


@pytest.mark.parametrize(
    "raw",
    [
        b"HTTP/1.1 400 Bad Request\r\n\r\n",
        b"$99999999999999999999\r\n",
        b"\x00\xff\r\n",
        b":7\r\n",
        b"*-1\r\n",
    ],
)
async def test_other_protocol_is_reported_as_an_error(raw: bytes) -> None:
    async with Scripted() as server:
        server.raw = raw * 8
        error = await first_error(f"redis://127.0.0.1:{server.port}")
        assert f"127.0.0.1:{server.port}" in error.detail
        assert "Traceback" not in error.detail


@pytest.mark.parametrize(
    "raw",
    [b"$2000000000\r\n" + b"x" * 1_000, b"+" + b"x" * 100_000, b"*1\r\n" * 20_000],
)
async def test_oversized_reply_is_rejected_at_once(raw: bytes) -> None:
    async with Scripted() as server:
        server.raw = raw
        error = await first_error(f"redis://127.0.0.1:{server.port}")
        assert (error.kind, error.subcode) == ("wrong-protocol", "not-redis")


@pytest.mark.parametrize(
    ("refusal", "subcode"),
    [
        (
            "ERR max number of clients + cluster connections reached",
            "max-clients",
        ),
        (
            "DENIED Redis is running in protected mode because protected mode is enabled and no password",
            "protected-mode",
        ),
        ("ERR Client sent AUTH, but no password is set.", "needless-password"),
        (
            "ERR AUTH <password> called without any password configured for the default user. Are you sure",
            "needless-password",
        ),
        ("BUSY Redis is busy running a script.", "busy-script"),
    ],
)
async def test_login_refusal_is_classified_by_subcode(refusal: str, subcode: str) -> None:
    async with Scripted() as server:
        server.raw = f"-{refusal}\r\n".encode()
        assert (await first_error(f"redis://:word@127.0.0.1:{server.port}")).subcode == subcode


@pytest.mark.parametrize(
    ("cause", "kind", "subcode"),
    [
        (ConnectionRefusedError(errno.ECONNREFUSED, ""), "refused", "connect-failed"),
        (ConnectionResetError(errno.ECONNRESET, ""), "closed", "closed"),
        (OSError(errno.EHOSTUNREACH, ""), "unreachable", "connect-failed"),
        (socket.gaierror(socket.EAI_NONAME, ""), "unreachable", "connect-failed"),
        (ssl.SSLCertVerificationError(1, "certificate verify failed"), "tls", "certificate"),
        (ssl.SSLError(1, "wrong version number"), "tls", "tls-handshake"),
    ],
)
def test_socket_error_decides_the_kind(cause: OSError, kind: str, subcode: str) -> None:
    error = classify_error(Address("h:1"), cause, tls=True, has_responded=False)
    assert (error.kind, error.subcode) == (kind, subcode)


async def test_a_password_is_read_from_a_file_or_the_environment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "word").write_text("open sesame\n")
    assert (
        build_connection_options("", {"password-file": str(tmp_path / "word")}, tls=False)[
            "password"
        ]
        == "open sesame"
    )
    monkeypatch.setenv("REDISCLI_AUTH", "from the shell")
    assert build_connection_options("", {}, tls=False)["password"] == "from the shell"
    assert build_connection_options(":given", {}, tls=False)["password"] == "given"
    with pytest.raises(EngineError, match="No such file"):
        open_adapter(f"redis://h:1?password-file={tmp_path}/none", lambda _word: None)


async def test_error_reply_is_stripped_of_control_characters() -> None:
    async with Scripted() as server:
        server.raw = b"-ERR \x1b]0;pwned\x07\x1b[2JBOO\r\n"
        source = ExternalClusterSource(f"redis://127.0.0.1:{server.port}")
        assert await source.poll_once() == []
        responses = source.error
        await source.close()
    assert "BOO" in responses
    assert responses.isprintable()


async def test_invalid_host_name_is_unreachable() -> None:
    error = await first_error(f"redis://{'a' * 80}:7")
    assert (error.kind, error.subcode) == ("unreachable", "connect-failed")


async def test_dead_seed_and_unreachable_member_do_not_block_other_nodes() -> None:
    gone = free_port()
    away = f"{B} 127.0.0.1:{gone}@1 slave {A} 0 1795389318793 1 connected\n"
    async with Scripted(OWN + away) as server:
        source = ExternalClusterSource(f"redis://127.0.0.1:{free_port()},127.0.0.1:{server.port}")
        view = fold(ClusterView(), await source.poll_once())
        view = fold(view, await source.poll_once())
        await source.close()
        assert source.error == ""
        assert set(view.nodes) == {f"r{server.port}", f"r{gone}"}
        assert view.nodes[NodeId(f"r{server.port}")].connected
        assert not view.nodes[NodeId(f"r{gone}")].connected


@pytest.mark.slow
async def test_forgotten_node_is_no_longer_polled() -> None:
    async with Scripted() as removed, Scripted() as remaining:
        old = f"{B} 127.0.0.1:{removed.port}@1 slave {A} 0 1795389318793 1 connected\n"
        removed.nodes = OWN.replace(A, B)
        remaining.nodes = OWN + old
        source = ExternalClusterSource(f"redis://127.0.0.1:{remaining.port}")
        await source.poll_once()
        assert "CLUSTER NODES" in removed.orders
        remaining.nodes, removed.raw = OWN, b"-LOADING for ever\r\n"
        await source.poll_once()  # The removed node now fails, and no other node lists it.
        asked = remaining.orders.count("CLUSTER NODES")
        removed.orders.clear()
        removed.raw = b""
        await asyncio.sleep(0)
        deadline = monotonic() + RedisAdapter.schedule.retry_s + 0.5
        while monotonic() < deadline:
            await source.poll_once()
            await asyncio.sleep(0.05)
        assert remaining.orders.count("CLUSTER NODES") > asked
        assert not removed.orders
        await source.close()


REPLICA = "redis_version:7.0.15\r\nrun_id:{}\r\nrole:slave\r\nmaster_link_status:{}\r\nmaster_sync_in_progress:{}"


async def test_replica_is_an_owner_once_its_link_has_been_up_since_it_started() -> None:
    gone = free_port()
    lines = (
        f"{A} 127.0.0.1:PORT@1 myself,slave {B} 0 0 1 connected\n"
        f"{B} 127.0.0.1:{gone}@1 master - 0 1 1 connected 0-16383\n"
    )
    async with Scripted(lines) as server:
        source = ExternalClusterSource(f"redis://127.0.0.1:{server.port}")
        view, name = ClusterView(), NodeId(f"r{server.port}")

        async def filling(*said: object) -> int:
            nonlocal view
            server.info = REPLICA.format(*said)
            view = fold(view, await source.poll_once())
            return view.nodes[name].filling

        assert await filling("1", "down", 1) == 256
        assert view.nodes[name].extras[0][1] == f"r{gone}"
        assert await filling("1", "down", 0) == 256, "connecting anew is not holding"
        assert await filling("1", "up", 0) == 0, "asked in each look, not once a second"
        assert await filling("1", "down", 0) == 0, "a link that breaks leaves a copy"
        server.hang_up()
        deadline = monotonic() + 30
        while not await filling("2", "down", 0):
            assert monotonic() < deadline, "another process has nothing yet"
            await asyncio.sleep(0.02)
        await source.close()


async def test_replica_keeps_its_copy_if_its_master_died_before_the_first_poll() -> None:
    lines = (
        f"{A} 127.0.0.1:PORT@1 myself,slave {B} 0 0 1 connected\n"
        f"{B} 127.0.0.1:{free_port()}@1 master - 0 1 1 connected 0-16383\n"
    )
    for since, filling in (("3", 0), ("-1", 256)):
        async with Scripted(lines) as server:
            down = REPLICA.format("1", "down", 0)
            server.info = f"{down}\r\nmaster_link_down_since_seconds:{since}"
            source = ExternalClusterSource(f"redis://127.0.0.1:{server.port}")
            view = fold(ClusterView(), await source.poll_once())
            await source.close()
            assert view.nodes[NodeId(f"r{server.port}")].filling == filling


def shards(**offsets: int) -> list[object]:
    """Return a `CLUSTER SHARDS` reply with one shard. For example, `a=5` adds a node with the ID
    "aaa..." and the replication offset 5.
    """
    nodes: list[object] = [
        ["id", letter * 40, "role", "", "replication-offset", offset, "health", "online"]
        for letter, offset in offsets.items()
    ]
    return [["slots", [0, 16_383], "nodes", nodes]]


async def test_replica_lag_uses_the_offsets_that_each_node_reports_for_itself() -> None:
    async with Scripted() as master, Scripted() as replica:
        at = f"{A} 127.0.0.1:{master.port}@1 {{}}master - 0 0 1 connected 0-16383\n"
        copy = f"{B} 127.0.0.1:{replica.port}@1 {{}}slave {A} 0 0 1 connected\n"
        master.nodes = at.format("myself,") + copy.format("")
        replica.nodes = at.format("") + copy.format("myself,")
        master.lists = {"CLUSTER SHARDS": shards(a=9_000_000, b=10)}
        replica.lists = {"CLUSTER SHARDS": shards(a=20, b=5_500_000)}
        link = ["direction", "to", "node", B, "events", "rw", "send-buffer-allocated", 70_000]
        master.lists["CLUSTER LINKS"] = [link, [*link[:5], "r", "send-buffer-allocated", 48]]
        source = ExternalClusterSource(f"redis://127.0.0.1:{master.port}")
        view, deadline = ClusterView(), monotonic() + 30
        lag = successor = backlog = ""
        while lag != "3.5 MB" or "3.5 MB" not in successor:
            assert monotonic() < deadline, (lag, successor)
            view = fold(view, await source.poll_once())  # The metrics are reported once per second.
            lag = view.nodes[NodeId(f"r{replica.port}")].extras[-1][1]
            (_, successor), *_, (_, backlog) = view.nodes[NodeId(f"r{master.port}")].extras
            await asyncio.sleep(0.01)
        await source.close()
    assert successor.startswith(f"r{replica.port}, ")
    assert backlog.startswith("70 kB")
    assert backlog.endswith(f"r{replica.port}")


@pytest.mark.parametrize(("link_bytes", "requests"), [(2_000, 0), (5_000_000, 1)])
async def test_links_are_requested_only_if_they_use_much_memory(link_bytes, requests) -> None:
    async with Scripted(
        f"{A} 127.0.0.1:PORT@1 myself,master - 0 0 1 connected 0-16383\n"
    ) as server:
        server.info = f"mem_cluster_links:{link_bytes}\r\n"
        source = ExternalClusterSource(f"redis://127.0.0.1:{server.port}")
        await source.poll_once()
        await source.close()
    assert server.orders.count("CLUSTER LINKS") == requests


async def test_unsupported_command_is_sent_once_per_connection(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    reschedule(monkeypatch, RedisAdapter, patience_s=5)
    monkeypatch.setattr("masterless.adapters.redis.adapter.SURVEY_INTERVAL_S", 1e-6)
    lines = (
        f"{A} 127.0.0.1:PORT@1 myself,slave {B} 0 0 1 connected\n"
        f"{B} 127.0.0.1:{free_port()}@1 master - 0 1 1 connected 0-16383\n"
    )
    async with Scripted(lines) as server:
        source = ExternalClusterSource(f"redis://127.0.0.1:{server.port}")
        view = fold(ClusterView(), await source.poll_once())
        for _ in range(5):
            await source.poll_once()
        await source.close()
    assert source.error == ""
    assert server.orders.count("CLUSTER NODES") > 5
    assert server.orders.count("CLUSTER SHARDS") == 1
    assert server.orders.count("CLUSTER LINKS") == 1
    assert not any(map(str.isdigit, view.nodes[NodeId(f"r{server.port}")].extras[-1][1])), "no lag"


@pytest.mark.slow
async def test_replication_offsets_are_polled_less_often(monkeypatch: pytest.MonkeyPatch) -> None:
    reschedule(monkeypatch, RedisAdapter, patience_s=5)
    async with Scripted(OWN) as server:
        source = ExternalClusterSource(f"redis://127.0.0.1:{server.port}")
        began = monotonic()
        for _ in range(60):
            await source.poll_once()
        turns = (monotonic() - began) // SURVEY_INTERVAL_S + 2
        await source.close()
    assert server.orders.count("CLUSTER NODES") == 60
    assert server.orders.count("CLUSTER SHARDS") <= turns


@pytest.mark.slow
@pytest.mark.parametrize("listed", [False, True])
@pytest.mark.parametrize("order", ["AUTH", "CLUSTER NODES", "CLUSTER SHARDS"])
async def test_endless_reply_fails_with_bounded_memory(order: str, *, listed: bool) -> None:
    async with Scripted(OWN) as server:
        server.endless, server.listed = order, listed
        tracemalloc.start()
        try:
            error = await first_error(f"redis://user:word@127.0.0.1:{server.port}")
            _, most = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    assert error.subcode == "not-redis"
    assert most < 3 * REPLIES_MAX
    assert server.poured < POURED_MAX, "it was hung up on"


@pytest.mark.slow
async def test_hung_member_is_reported_as_a_timeout() -> None:
    async with Scripted(OWN) as server, Scripted() as stuck:
        stuck.raw = b"$9999\r\n"  # The reply starts and never ends.
        server.nodes += f"{B} 127.0.0.1:{stuck.port}@1 slave {A} 0 1795389318793 1 connected\n"
        adapter = open_engine("redis", f"127.0.0.1:{server.port}", None)
        deadline = monotonic() + 30
        while not (poll := await adapter.look(100_000)).silent:
            assert monotonic() < deadline
        await adapter.close()
    assert poll.failures == {f"r{stuck.port}": "timeout"}
    assert "out-of-reach" not in [finding.code for finding in poll.findings]


@pytest.mark.parametrize("size", [1, 2, 7, 1_000])
def test_replies_are_parsed_from_chunks_of_any_size(size: int) -> None:
    replies: list[object] = ["a\r\nb", "", -7, [], ["", [1, ["x" * 70, "c\r\nd"]], 2], ""]
    data, parser = b"".join(map(resp, replies)) + b"$-1\r\n+OK\r\n", ReplyParser()
    for start in range(0, len(data), size):
        parser.feed(data[start : start + size])
    assert parser.replies == [*replies, None, "OK"]


async def test_rejected_password_is_sent_once(monkeypatch: pytest.MonkeyPatch) -> None:
    reschedule(monkeypatch, RedisAdapter, retry_s=0)
    async with Scripted() as server:
        server.raw = b"-WRONGPASS invalid username-password pair\r\n"
        adapter = open_engine("redis", f":old@127.0.0.1:{server.port}", None)
        polls = [await adapter.look(100_000) for _ in range(5)]
        await adapter.close()
        assert len(server._links) == 1
    assert list(polls[-1].failures.values()) == ["auth"]


async def test_member_that_drops_tls_handshakes_is_an_alarm(tmp_path: Path) -> None:
    """A server at `maxclients` closes a TLS connection before the handshake."""
    cert, key = certificate(tmp_path)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(cert, key)
    script = Scripted()
    async with (
        TcpServer(script._serve, ssl=context) as serving,
        TcpServer(lambda *_: asyncio.sleep(0)) as full,
    ):
        script.port, port = serving.port, full.port
        script.nodes = OWN.replace("0-16383", "1-16383")
        script.nodes += f"{B} 127.0.0.1:{port}@1 master - 0 1795389318793 2 connected 0\n"
        adapter = open_engine("rediss", f"127.0.0.1:{script.port}?ssl_ca_certs={cert}", None)
        poll = await adapter.look(100_000)
        await adapter.close()
        error = await first_error(f"rediss://127.0.0.1:{port}?ssl_ca_certs={cert}")
    (finding,) = (*poll.findings, *poll.pending)
    assert (finding.subcode, finding.nodes) == ("master-drops", (f"r{port}",))
    assert error.subcode == "closed-in-handshake"
