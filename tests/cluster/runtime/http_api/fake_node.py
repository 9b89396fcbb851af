"""An HTTP API backed by a fake node whose responses the test controls."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from ssl import SSLContext

from msgspec.structs import replace

from cluster.config import DEMO, Config
from cluster.facts.envelope import Fact
from cluster.facts.node import NodeStopped
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request, RequestRefused
from cluster.protocol.messages import Refusal
from cluster.runtime.feeds import FactLog, FactLogReader, TopicListener, TopicListeners
from cluster.runtime.http_api.access import AccessTokens
from cluster.runtime.http_api.http import Direction
from cluster.runtime.http_api.server import HttpApi
from cluster.runtime.network import addresses
from cluster.runtime.totals import NodeTotals
from cluster.values.faults import FaultKind
from cluster.values.members import Address, NodeId

N1 = NodeId("n1")
EPOCH = 17


def fact(seq: int) -> Fact:
    return Fact(N1, EPOCH, seq, seq * 10, seq * 10, NodeStopped(f"fact {seq}"))


class FakeNode:
    """A fake node behind the HTTP server, which returns the responses that a test has set."""

    def __init__(self, **spread: int) -> None:
        """Create the fake node. Keyword arguments override its publish/subscribe settings."""
        self.name = N1
        self.epoch = EPOCH
        self.config: Config = replace(DEMO, faults_allowed=True)
        self.log = FactLog(50)
        self.totals = NodeTotals()
        self.seq = 0
        self.asked: list[Request] = []
        self.refused: list[RequestRefused] = []
        self.cancelled = 0
        self.faults: list[tuple[FaultKind, tuple[NodeId, ...], Direction, float, int]] = []
        self.answer: Callable[[Request], Response] = lambda _: Refusal(418, "teapot", "short")
        self.silent = False
        self.listening: list[tuple[str, int]] = []
        """A log of unsubscriptions. Each entry is (topic, number of remaining subscribers)."""
        self.listeners = TopicListeners(
            replace(self.config.spread, **spread),
            lambda topic, count: self.listening.append((topic, count)),
        )

    def say(self, count: int) -> None:
        for _ in range(count):
            self.seq += 1
            self.log.append(fact(self.seq))

    async def request(self, request: Request, /) -> Response:
        self.asked.append(request)
        if self.silent:
            try:
                await asyncio.Event().wait()
            except asyncio.CancelledError:
                self.cancelled += 1
                raise
        return self.answer(request)

    async def snapshot(self) -> tuple[Fact, int]:
        return fact(self.seq), self.log.end_position

    def observe(self, since: tuple[int, int] | None, /) -> FactLogReader:
        return FactLogReader(self, since)

    async def listen(self, topic: str, /, *, with_history: bool = False) -> TopicListener | Refusal:
        if topic == "refused":
            return Refusal(503, "too many topics", "as the test has it")
        return self.listeners.subscribe(topic, with_history=with_history)[0]

    def record(self) -> list[Fact]:
        return self.log.read(self.log.start_position, 50)

    def fault(
        self,
        kind: FaultKind,
        peers: tuple[NodeId, ...],
        direction: Direction,
        fraction: float,
        delay_ms: int,
    ) -> tuple[str, ...]:
        if kind == "loss" and fraction == 0.5:
            raise ValueError("not that much")
        self.faults.append((kind, peers, direction, fraction, delay_ms))
        return ("in force",)

    def describe_corrupt_record(self, _key: bytes) -> None:
        return None

    def faults_for_all_peers(self) -> tuple[FaultKind, ...]:
        return ()


@asynccontextmanager
async def window(
    node: FakeNode, tokens: AccessTokens | None = None, tls: SSLContext | None = None
) -> AsyncGenerator[Address]:
    """Serve the node's HTTP API on a free port."""
    listener = addresses.bind_listener("127.0.0.1:0")
    address = addresses.bound_address(listener)
    opened = HttpApi(node, tokens, tls, node.refused.append)
    await opened.open(listener)
    try:
        yield address
    finally:
        node.log.close()
        node.listeners.close_all()
        await opened.close()
        await asyncio.sleep(0.01)


async def exchange(address: Address, sent: bytes) -> bytes:
    """Send bytes, and read until the server closes the connection."""
    host, _, port = address.rpartition(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    writer.write(sent)
    answer = await asyncio.wait_for(reader.read(), 30)
    writer.close()
    return answer


def http(
    method: str, path: str, body: bytes = b"", *, host: str = "127.0.0.1", **headers: str
) -> bytes:
    """Build a request with `Connection: close`."""
    connection = "close, Upgrade" if "Upgrade" in headers else "close"
    lines = [f"{method} {path} HTTP/1.1", f"Host: {host}", f"Connection: {connection}"]
    if body:
        lines.append(f"Content-Length: {len(body)}")
    lines += [f"{name.replace('_', '-')}: {value}" for name, value in headers.items()]
    return "\r\n".join((*lines, "", "")).encode() + body


def parse(answer: bytes) -> tuple[int, dict[str, str], bytes]:
    """Parse an HTTP response into its status code, headers and body. Header names are converted to
    lowercase.
    """
    head, _, body = answer.partition(b"\r\n\r\n")
    first, *lines = head.decode().split("\r\n")
    pairs = (line.split(": ", 1) for line in lines)
    return int(first.split(" ")[1]), {name.lower(): value for name, value in pairs}, body
