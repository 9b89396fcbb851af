"""Helpers that break a loopback TCP connection at a chosen moment, and record any exception that
reaches the event loop unhandled.
"""

from __future__ import annotations

import asyncio
import gc
import socket
import struct
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, Final, Literal, get_args

from cluster.runtime.network import addresses
from cluster.runtime.process import new_event_loop
from cluster.values.members import Address

Break = Literal["reset", "half-close", "close"]
BREAKS: Final[tuple[Break, ...]] = get_args(Break)
LOOPS: Final = {"node": new_event_loop, "asyncio": asyncio.new_event_loop}
"""The event loops to test: the node's loop, which is uvloop if it is installed, and asyncio's."""


def escaped_exceptions(loop: str, scenario: Callable[[], Coroutine[Any, Any, None]]) -> list[str]:
    """Run a scenario, and return the exceptions other than `OSError` that reached the event loop."""
    escaped: list[str] = []

    def record(_loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        if error is not None and not isinstance(error, OSError):
            escaped.append(f"{context['message']}: {error!r}")

    with asyncio.Runner(loop_factory=LOOPS[loop]) as runner:
        runner.get_loop().set_exception_handler(record)
        runner.run(scenario())
        gc.collect()  # The exception of a task is reported when the task is freed.
    return escaped


def break_connection(connection: socket.socket, how: Break) -> None:
    """Break a connection. After a half-close, the caller still has to close the socket."""
    with suppress(OSError):
        if how == "half-close":
            connection.shutdown(socket.SHUT_WR)
            return
        if how == "reset":
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


def connect(address: Address) -> socket.socket:
    """Connect without yielding to the event loop, and return a non-blocking socket."""
    place = addresses.parse_address(address)
    assert place is not None
    connection = socket.create_connection(place)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.setblocking(False)
    return connection


async def turns(count: int) -> None:
    """Let the event loop run this many iterations."""
    for _ in range(count):
        await asyncio.sleep(0)


class Relay:
    """A TCP proxy that forwards one connection to `target`. It forwards bytes only when the test
    calls `step`, so the test controls the timing.
    """

    def __init__(self, target: Address) -> None:
        self._listener = addresses.bind_listener("127.0.0.1:0")
        self.address = addresses.bound_address(self._listener)
        self._target = target
        self.ends: list[socket.socket] = []
        """The proxy's sockets to the client and to the server. Empty until a client connects."""

    def step(self, bytes_max: int) -> None:
        """Accept the connection, or forward up to `bytes_max` bytes in each direction."""
        if not self.ends:
            with suppress(BlockingIOError):
                accepted, _ = self._listener.accept()
                accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                accepted.setblocking(False)
                self.ends = [accepted, connect(self._target)]
            return
        for source, sink in (self.ends, self.ends[::-1]):
            with suppress(OSError):
                sink.send(source.recv(bytes_max))

    def close(self) -> None:
        for each in (self._listener, *self.ends):
            each.close()
