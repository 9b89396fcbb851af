"""A node n1 on loopback that lists a member n2, and a server at n2's address for each kind of failure."""

from __future__ import annotations

import asyncio
import errno
import json
import socket
import ssl
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import NamedTuple

import msgspec
import pytest
from aiohttp import web
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from cluster.client.network.hostnames import private_hostnames
from cluster.facts.envelope import Fact
from cluster.facts.node import SnapshotTaken
from cluster.runtime.clock import now
from cluster.runtime.http_api.http_client import TLS
from cluster.values.members import MemberRecord, MemberState
from cluster.values.snapshot import KnownMember
from cluster.version import VERSION
from tests.cluster.runtime.http_api.certificates import IP, Authority
from tests.support.loopback import TcpServer, never_respond
from tests.tui.story import table

CA = Authority("the CA")
Handler = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


def respond_with(response: bytes) -> Handler:
    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(65_536)
        writer.write(response)

    return respond


def http_response(status: int, body: bytes, server: str = "nginx") -> Handler:
    head = f"HTTP/1.1 {status} -\r\nServer: {server}\r\nContent-Length: {len(body)}\r\n\r\n"
    return respond_with(head.encode() + body)


def node_error(status: int, code: str) -> Handler:
    return http_response(status, json.dumps({"error": code, "detail": "-"}).encode(), "masterless")


class Member(NamedTuple):
    """The behaviour of n2."""

    handler: Handler = never_respond
    pem: bytes = b""
    """The certificate and the key, if n2 uses TLS."""
    uses_https: bool = False
    """Whether the observer and n1 use TLS."""
    hostname: str = ""


def presenting(pem: bytes, hostname: str = "") -> Member:
    return Member(pem=pem, uses_https=True, hostname=hostname)


OTHER_NAME = x509.DNSName("other.example")
MEMBERS = {
    "refused": Member(),
    "unreachable": Member(),
    "unresolved": Member(),
    "unlisted": Member(),
    "wrong-node": Member(),
    "old-version": Member(),
    "timeout": Member(),
    "closed": Member(respond_with(b"")),
    "unfinished": Member(uses_https=True),
    "expired": presenting(CA.issue(IP, days=(-9, -1))),
    "not-yet-valid": presenting(CA.issue(IP, days=(1, 9))),
    "wrong-name": presenting(CA.issue(OTHER_NAME), hostname="n2.example"),
    "wrong-ip": presenting(CA.issue(OTHER_NAME)),
    "untrusted": presenting(Authority("another CA").issue(IP)),
    "no-ca-file": presenting(Authority("another CA").issue(IP)),
    "wrong-purpose": presenting(CA.issue(IP, usage=ExtendedKeyUsageOID.CLIENT_AUTH)),
    "weak-key": presenting(CA.issue(IP, is_weak=True)),
    "other": presenting(Authority("the CA").issue(IP)),  # The name matches, but not the signature.
    "no-tls": Member(http_response(400, b""), uses_https=True),
    "requires-tls": Member(pem=CA.issue(IP)),
    "gossip-port": Member(node_error(400, "gossip port")),
    "token-rejected": Member(node_error(401, "no token")),
    "token-scope": Member(node_error(403, "not allowed")),
    "overloaded": Member(node_error(503, "overload")),
    "http-status": Member(http_response(502, b"<html>")),
    "unreadable": Member(http_response(200, b"<html>")),
}
_RESOLVER_ERRORS = {
    "unresolved": socket.gaierror(socket.EAI_NONAME, "Name or service not known"),
    "unlisted": OSError(errno.ENOBUFS, "No buffer space available"),
}


def _server_context(folder: Path, pem: bytes) -> ssl.SSLContext:
    (folder / "server.pem").write_bytes(pem)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.set_ciphers("DEFAULT:@SECLEVEL=0")  # A proxy can present a weak key.
    context.load_cert_chain(folder / "server.pem")
    return context


def _bound_socket(stack: AsyncExitStack) -> tuple[socket.socket, str]:
    sock = stack.enter_context(socket.socket())
    sock.bind(("127.0.0.1", 0))
    return sock, f"127.0.0.1:{sock.getsockname()[1]}"


def _trust_ca(folder: Path, monkeypatch: pytest.MonkeyPatch, *, has_ca_file: bool) -> None:
    """Without the CA file, the directory of system CAs still verifies n1."""
    (folder / "ca.pem").write_bytes(CA.pem)
    monkeypatch.setenv(TLS, "1")
    monkeypatch.setenv("SSL_CERT_FILE", str(folder / ("ca.pem" if has_ca_file else "missing.pem")))
    monkeypatch.setattr(
        ssl.SSLContext,
        "set_default_verify_paths",
        lambda context: context.load_verify_locations(folder / "ca.pem"),
    )


def _fail_resolver(error: OSError, monkeypatch: pytest.MonkeyPatch) -> str:
    """Return an address whose lookup fails, without a query to any name server."""
    resolve = socket.getaddrinfo

    def getaddrinfo(host, *arguments, **options):
        if host == "n2.invalid":
            raise error
        return resolve(host, *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    return "n2.invalid:7500"


async def _start_member(kind: str, folder: Path, stack: AsyncExitStack) -> str:
    member = MEMBERS[kind]
    if kind in ("refused", "unreachable"):
        sock, address = _bound_socket(stack)
        if kind == "unreachable":  # Linux drops new connections while the accept queue is full.
            sock.listen(0)
            stack.enter_context(socket.create_connection(sock.getsockname()))
        return address
    tls = _server_context(folder, member.pem) if member.pem else None
    server = await stack.enter_async_context(TcpServer(member.handler, ssl=tls))
    return server.address


def _snapshot(
    name: str, addresses: dict[str, str], hostname: str, state: MemberState = MemberState.ALIVE
) -> Fact:
    members = []
    for each, address in addresses.items():
        record = MemberRecord(each, 1, 0, MemberState.ALIVE, "127.0.0.1:1", address)
        if each == "n2":
            record = msgspec.structs.replace(record, http_hostname=hostname, state=state)
        members.append(KnownMember(record, now(), now()))
    ring = table(tuple(addresses))
    identity = (name, 0, "demo", 1, "127.0.0.1:1", addresses[name], 1, 2, 2)
    payload = SnapshotTaken(*identity, tuple(members), ring, 0, (), (), (), False, version=VERSION)
    return Fact(name, 1, 1, now(), now(), payload)


def _old_snapshot(addresses: dict[str, str]) -> Fact:
    """Return the snapshot of n2 as from a release that doesn't report its version."""
    fact = _snapshot("n2", addresses, "")
    return msgspec.structs.replace(fact, payload=msgspec.structs.replace(fact.payload, version=""))


async def start_node(
    snapshot: Callable[[], Fact],
    sock: socket.socket,
    tls: ssl.SSLContext | None,
    stack: AsyncExitStack,
) -> web.SockSite:
    async def serve(request: web.Request) -> web.StreamResponse:
        if request.path == "/facts":
            stream = web.WebSocketResponse()
            await stream.prepare(request)
            await stream.send_bytes(msgspec.msgpack.encode([snapshot()]))
            await stream.receive()
            return stream
        if request.path == "/flows":
            return web.json_response({"flows": [], "stages": []})
        body = snapshot() if request.path == "/snapshot" else []
        return web.Response(body=msgspec.msgpack.encode(body))

    runner = web.ServerRunner(web.Server(serve), shutdown_timeout=0.1)
    await runner.setup()
    stack.push_async_callback(runner.cleanup)
    site = web.SockSite(runner, sock, ssl_context=tls)
    await site.start()
    return site


@asynccontextmanager
async def cluster_with(
    kind: str, folder: Path, monkeypatch: pytest.MonkeyPatch, state: MemberState = MemberState.ALIVE
) -> AsyncGenerator[dict[str, str]]:
    """Yield the addresses of n1, which works, and of n2, to which requests fail with `kind`."""
    member, tls = MEMBERS[kind], None
    if member.uses_https:
        _trust_ca(folder, monkeypatch, has_ca_file=kind != "no-ca-file")
        tls = _server_context(folder, CA.issue(IP))
    async with AsyncExitStack() as stack:
        stack.enter_context(private_hostnames())
        sock, seed = _bound_socket(stack)
        addresses = {"n1": seed, "n2": seed}
        if kind in _RESOLVER_ERRORS:
            addresses["n2"] = _fail_resolver(_RESOLVER_ERRORS[kind], monkeypatch)
        elif kind == "old-version":
            old_sock, addresses["n2"] = _bound_socket(stack)
            await start_node(lambda: _old_snapshot(addresses), old_sock, None, stack)
        elif kind != "wrong-node":
            addresses["n2"] = await _start_member(kind, folder, stack)
        await start_node(
            lambda: _snapshot("n1", addresses, member.hostname, state), sock, tls, stack
        )
        yield addresses


@asynccontextmanager
async def node_that_stops_accepting(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncGenerator[tuple[str, Callable[[], Awaitable[None]]]]:
    """Yield the address of a node with TLS, and a function after which its open connections work,
    but new ones never finish their handshake.
    """
    _trust_ca(folder, monkeypatch, has_ca_file=True)
    async with AsyncExitStack() as stack:
        sock, address = _bound_socket(stack)
        stack.enter_context(sock.dup())  # The kernel keeps accepting connections.
        tls = _server_context(folder, CA.issue(IP))
        site = await start_node(lambda: _snapshot("n1", {"n1": address}, ""), sock, tls, stack)
        yield address, site.stop
