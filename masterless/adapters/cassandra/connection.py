"""One connection to a Cassandra node, in version 4 of the native protocol.

The driver encodes and decodes all messages. Its `Cluster` class is not used, because that class sends
queries of its own, reports usage, and repeats a rejected password on each reconnection.

The package `cassandra` comes from cassandra-driver, or from its fork scylla-driver on the versions
of Python for which cassandra-driver has no wheel.
"""

from __future__ import annotations

import asyncio
import errno
import ssl
import struct
from collections.abc import Callable
from importlib import import_module
from importlib.util import find_spec
from typing import Any, Final, NamedTuple

from cluster.client.network.connections import open_streams
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.registry import EngineError
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.members import Address

if find_spec("cassandra") is None:
    raise EngineError("cassandra:// requires a driver; install the package cassandra-driver")

# The driver's message classes have no type annotations.
protocol: Any = import_module("cassandra.protocol")
_FORK_MODULE: Final = "cassandra.protocol_features"
FEATURES: Final[tuple[object, ...]] = (
    (import_module(_FORK_MODULE).ProtocolFeatures(),) if find_spec(_FORK_MODULE) else ()
)
"""The additional argument that scylla-driver requires. It turns all protocol extensions off."""

VERSION: Final = 4
HEADER: Final = struct.Struct(">BBhBI")
"""The header of a frame: version, flags, stream, opcode and length of the body."""
RESPONSE_BIT: Final = 0x80
FRAME_BYTES_MAX: Final = 32 * 1_048_576
STREAMS: Final = 2**15
LEVELS: Final = (1, 10, 6, 4, 5)
"""The consistency levels ONE, LOCAL_ONE, LOCAL_QUORUM, QUORUM and ALL. A guardrail can disallow any
of them, but the level has no effect on a local table.
"""
EVENTS: Final = ("STATUS_CHANGE", "TOPOLOGY_CHANGE")
CONNECT_TIMEOUT_S: Final = 3.0
BAD_CREDENTIALS: Final = 0x0100
UNAUTHORIZED: Final = 0x2100
INVALID_QUERY: Final = 0x2200
MINIMUM: Final = "masterless requires Cassandra 4.1 or later"
StreamIdAndMessage = tuple[int, Any]


class Credentials(NamedTuple):
    """The credentials and TLS settings for all nodes."""

    user: str = ""
    password: str = ""
    tls: ssl.SSLContext | None = None


class QueryError(Exception):
    """An error response from a Cassandra node. `code` is the error code that the native protocol
    defines.
    """

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.lacks_auth_replicas = message.startswith("Unable to perform auth")
        """Whether the node couldn't read system_auth. It then uses the code of a wrong password or
        a missing permission, so only the server's text distinguishes this case.
        """


class Connection:
    """A connection to one node that supports concurrent requests and receives the node's events.

    `on_event` is called with the kind of event, such as "DOWN", and the client address of the
    affected member. `on_close` is called if the node closes the connection.
    """

    def __init__(
        self,
        address: Address,
        on_event: Callable[[str, str, int], None],
        on_close: Callable[[], None],
    ) -> None:
        self.address = address
        self.authenticated = False
        """Whether the node required a password."""
        self._on_event = on_event
        self._on_close = on_close
        self._writer: asyncio.StreamWriter | None = None
        self._receiver: asyncio.Task[None] | None = None
        self._pending: dict[int, asyncio.Future[Any]] = {}
        self._stream = 0
        self._levels: tuple[int, ...] = LEVELS
        self._failure: Exception | None = None

    async def open(self, access: Credentials) -> None:
        """Connect, log in and subscribe to events."""
        host, _, port = self.address.rpartition(":")
        host = host.strip("[]")
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            reader, self._writer = await open_streams(host, int(port))
        if access.tls is not None:
            await self._writer.start_tls(access.tls, server_hostname=host)
        self._receiver = asyncio.create_task(self._receive_loop(reader))
        startup = protocol.StartupMessage("3.0.0", {"DRIVER_NAME": "masterless"})
        try:
            response = await self._request(startup)
        except ConnectionError:
            if access.tls is None:
                raise
            # In TLS 1.3, the client finishes its handshake before the node checks its certificate.
            closed = f"{self.address} closed the connection after the TLS handshake"
            causes = "require a client certificate (?cert=FILE&key=FILE), or be down behind a proxy"
            raise PollError("tls", f"{closed}; it might {causes}") from None
        if isinstance(response, protocol.AuthenticateMessage):
            await self._log_in(access)
        await self._request(protocol.RegisterMessage(EVENTS))

    async def _log_in(self, access: Credentials) -> None:
        if not access.user:
            form = f"cassandra{'s' if access.tls else ''}://USER@HOST:PORT"
            detail = f"{self.address} requires a user; use {form} with --password-file FILE"
            raise PollError("auth", detail)
        if not access.password:
            step = "use --password-file FILE, or set $CASSANDRA_PASSWORD"
            raise PollError("auth", f"{self.address} requires a password; {step}")
        token = f"\0{access.user}\0{access.password}".encode()
        try:
            response = await self._request(protocol.AuthResponseMessage(token))
        except QueryError as error:
            if error.code != BAD_CREDENTIALS or error.lacks_auth_replicas:
                raise
            raise PollError("auth", f"{self.address} rejected the login: {error}") from None
        if not isinstance(response, protocol.AuthSuccessMessage):
            raise PollError("auth", f"{self.address} requires a login method other than a password")
        self.authenticated = True

    async def query(self, statement: str) -> list[str]:
        """Run a `SELECT JSON` statement, and return its rows. Raises QueryError if it fails.

        The first statement also finds a consistency level that the node allows.
        """
        while True:
            try:
                result = await self._request(protocol.QueryMessage(statement, self._levels[0]))
                break
            except QueryError as error:
                if error.code != INVALID_QUERY or len(self._levels) == 1:
                    raise
                self._levels = self._levels[1:]
        self._levels = self._levels[:1]
        return [text for (text,) in result.parsed_rows or ()]

    async def _request(self, message: object) -> Any:
        if self._failure is not None or self._writer is None:
            raise self._failure or _connection_reset_error()
        stream = self._stream = (self._stream + 1) % STREAMS
        future = self._pending[stream] = asyncio.get_running_loop().create_future()
        encode = protocol.ProtocolHandler.encode_message
        self._writer.write(encode(message, stream, VERSION, None, False, *FEATURES))
        response = await future
        if isinstance(response, protocol.ErrorMessage):
            raise QueryError(response.code, response.message)
        if response is None:
            raise self._failure or _connection_reset_error()
        return response

    async def _receive_loop(self, reader: asyncio.StreamReader) -> None:
        try:
            while True:
                stream, message = await _read_message(reader)
                if stream < 0:
                    change = message.event_args
                    self._on_event(change["change_type"], *change["address"])
                elif (future := self._pending.pop(stream, None)) and not future.done():
                    future.set_result(message)
        except Exception as error:
            self._fail_pending_requests(
                _connection_reset_error()
                if isinstance(error, asyncio.IncompleteReadError)
                else error
            )
            self._on_close()

    def _fail_pending_requests(self, error: Exception) -> None:
        self._failure = self._failure or error
        for future in self._pending.values():
            if not future.done():
                future.set_result(None)
        self._pending.clear()

    async def close(self) -> None:
        self._fail_pending_requests(_connection_reset_error())
        if self._writer is not None:
            self._writer.transport.abort()
        await cancel_and_wait(self._receiver)


async def _read_message(reader: asyncio.StreamReader) -> StreamIdAndMessage:
    """Read one frame, and return its stream ID and its decoded message. Raises ValueError if the
    frame is invalid.
    """
    version, flags, stream, opcode, length = HEADER.unpack(await reader.readexactly(HEADER.size))
    if RESPONSE_BIT < version < VERSION | RESPONSE_BIT:
        raise PollError("wrong-protocol", f"the server is Cassandra 2.1 or older; {MINIMUM}")
    if version != VERSION | RESPONSE_BIT or length > FRAME_BYTES_MAX:
        raise ValueError("not a response in the native protocol")
    body = await reader.readexactly(length)
    decode = protocol.ProtocolHandler.decode_message
    return stream, decode(VERSION, *FEATURES, {}, stream, flags, opcode, body, None, None)


def _connection_reset_error() -> ConnectionResetError:
    return ConnectionResetError(errno.ECONNRESET, "connection closed")
