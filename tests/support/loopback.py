"""TCP ports and fake servers for tests that run in parallel on one machine."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from itertools import cycle, islice
from random import Random
from typing import Any, Self

from cluster.runtime.tasks import TaskSet, cancel_and_wait

HOST = "127.0.0.1"
PORT_BLOCKS = range(10_000, 20_000, 400)
"""The first port of each block. The blocks are below the ephemeral port range, so the kernel never
assigns their ports to another socket."""
BUS_PORT_OFFSET = 10_000
"""The distance from a client port to the Redis cluster bus port or the etcd peer port."""

Handler = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[object]]


@cache
def _reserved_ports() -> Iterator[int]:
    """Reserve a block for this process by binding its first port, and cycle through the block."""
    for first in PORT_BLOCKS:
        with suppress(OSError), socket.socket() as lock:
            lock.bind((HOST, first))
            lock.detach()  # The port stays bound until the process exits.
            ports = range(first + 1, first + PORT_BLOCKS.step)
            return cycle(Random(first).sample(ports, len(ports)))
    raise OSError("other test processes have reserved all blocks of ports")


def free_port() -> int:
    """Return an unused port that no other test process will use. Its bus port is also unused.

    A test can therefore start a server on the port later, or rely on it to refuse connections.
    """
    for port in islice(_reserved_ports(), PORT_BLOCKS.step):
        with (
            suppress(OSError),
            socket.create_server((HOST, port)),
            socket.create_server((HOST, port + BUS_PORT_OFFSET)),
        ):
            return port
    raise OSError("all ports of this test process are in use")


def free_ports(count: int) -> list[int]:
    return [free_port() for _ in range(count)]


def free_address() -> str:
    """Return an address for a server that restarts or is replaced during a test.

    Port 0 is unsuitable for such a server. While the server is down, the kernel can assign its port
    to another process's connection, and the next start then fails.
    """
    return f"{HOST}:{free_port()}"


class TcpServer:
    """A server that closes each connection when its handler ends or when the server stops.

    `asyncio.Server` leaves its connections open. The garbage collector reports them much later,
    and the warning then fails an unrelated test.
    """

    def __init__(
        self, handler: Handler, host: str | Sequence[str] = HOST, port: int = 0, **options: Any
    ) -> None:
        self._handler, self._host, self.port, self._options = handler, host, port, options
        self._tasks = TaskSet()
        self._writers: list[asyncio.StreamWriter] = []
        self._stopped = False

    @property
    def address(self) -> str:
        return f"{self._host}:{self.port}"

    async def start(self) -> Self:
        self._listener = await asyncio.start_server(  # noqa: TID251
            self._accept, self._host, self.port, **self._options
        )
        self.port = self._listener.sockets[0].getsockname()[1]
        return self

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self._stopped:
            writer.transport.abort()
        else:
            self._writers.append(writer)
            self._tasks.spawn(self._serve(reader, writer))

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            with suppress(OSError, asyncio.IncompleteReadError):
                await self._handler(reader, writer)
        finally:
            if not writer.is_closing():
                writer.close()

    def disconnect_clients(self) -> None:
        """Close all connections, and discard their unsent data."""
        while self._writers:
            transport = self._writers.pop().transport
            if transport.get_protocol() is not None:
                transport.abort()

    async def stop(self) -> None:
        self._stopped = True
        # asyncio leaks a socket if the listener closes just after accepting it. Stop accepting
        # first, and let the event loop create the transports of the accepted sockets.
        for listening in self._listener.sockets:
            asyncio.get_running_loop().remove_reader(listening)
        await asyncio.sleep(0)
        self._listener.close()
        self.disconnect_clients()
        await cancel_and_wait(*self._tasks)

    async def __aenter__(self) -> Self:
        return await self.start()

    async def __aexit__(self, *_: object) -> None:
        await self.stop()


async def never_respond(reader: asyncio.StreamReader, _writer: asyncio.StreamWriter) -> None:
    """Read and discard a client's data until the client disconnects."""
    while await reader.read(65_536):
        pass
