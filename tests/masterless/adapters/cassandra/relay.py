"""A loopback relay for the traffic between Cassandra nodes, which can isolate a node."""

from __future__ import annotations

import asyncio
import socket
import threading
from contextlib import suppress
from functools import partial

from tests.support.loopback import TcpServer

HANDSHAKE_BYTES = 13
"""Length of the start of an internode handshake. Its last four bytes are the sender's address."""


class Relay:
    """A TCP proxy that forwards connections from each node's broadcast address to its listen
    address.
    """

    def __init__(self, port: int) -> None:
        self.port = port
        self.isolated: set[str] = set()
        """Broadcast addresses whose traffic is held back until they are removed from the set."""
        self._servers: list[TcpServer] = []
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()

    def add(self, broadcast: str, listen: str) -> None:
        forward = partial(self._forward, target=broadcast, listen=listen)
        start = TcpServer(forward, broadcast, self.port).start()
        self._servers.append(asyncio.run_coroutine_threadsafe(start, self._loop).result())

    async def _forward(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, target: str, listen: str
    ) -> None:
        async def copy(
            source: asyncio.StreamReader, sink: asyncio.StreamWriter, data: bytes
        ) -> None:
            with suppress(OSError):
                while data or (data := await source.read(65_536)):
                    while ends & self.isolated:  # noqa: ASYNC110
                        await asyncio.sleep(0.2)
                    sink.write(data)
                    data = b""
                    await sink.drain()
            sink.close()

        first = await reader.readexactly(HANDSHAKE_BYTES)
        ends = {target, socket.inet_ntoa(first[-4:])}
        node_reader, node_writer = await asyncio.open_connection(listen, self.port)
        try:
            await asyncio.gather(copy(reader, node_writer, first), copy(node_reader, writer, b""))
        finally:
            node_writer.transport.abort()

    def close(self) -> None:
        async def stop() -> None:
            for server in self._servers:
                await server.stop()
            await asyncio.sleep(0)

        asyncio.run_coroutine_threadsafe(stop(), self._loop).result()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()
