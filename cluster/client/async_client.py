"""The asynchronous client."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from os import getpid
from time import monotonic
from typing import TYPE_CHECKING, Any, Final, Self, TypeVar

from cluster.client import operations
from cluster.client.arguments import check_client_options, check_seconds
from cluster.client.failover import (
    FIRST_PAUSE_S,
    RETRY_FOR_S,
    TIMEOUT_S,
    Failover,
    Operation,
    SendAttempt,
    parse_addresses,
)
from cluster.client.network.async_transport import CONNECTIONS_MAX, AsyncLineStream, AsyncTransport
from cluster.client.network.heartbeat import HEARTBEAT_LINE, deadline_after
from cluster.client.network.hostnames import private_hostnames
from cluster.client.operations import (
    SUCCESS,
    Durability,
    Element,
    Key,
    OnProgress,
    TopicReader,
    ValueType,
)
from cluster.client.protocol import HttpReply, Request, TransportError
from cluster.client.results import KeyList, Message, ReadResult, RoomResult, WriteResult

if TYPE_CHECKING:
    from ssl import SSLContext

T = TypeVar("T")
_inherited: Final[list[object]] = []
"""Connections of the parent process. Only the parent's event loop could close them, and aiohttp warns
about an open connection when it is garbage-collected.
"""


class AsyncClient:
    """The asyncio counterpart of `Client`, with the same arguments, methods and errors.

    If you cancel a write, its outcome is unknown. A client belongs to the event loop of its first
    request, and a forked child can use it in a new event loop.

    The client runs up to 100 calls at a time. Further calls wait for their turn, and `timeout` and
    `retry_for` don't include that wait.
    """

    def __init__(
        self,
        addresses: str | Iterable[str],
        *,
        token: str = "",
        tls: bool | SSLContext = False,
        timeout: float = TIMEOUT_S,
        retry_for: float = RETRY_FOR_S,
    ) -> None:
        check_client_options(token, timeout, retry_for)
        self.addresses, self._tls = parse_addresses(addresses, tls)
        self._token = token
        self._timeout_s = timeout
        self._transport: AsyncTransport | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._turns = asyncio.Semaphore(CONNECTIONS_MAX)
        self._pid = getpid()
        self._closed = False
        self._nodes = Failover(self.addresses, retry_for, monotonic)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_exception: object) -> None:
        await self.close()

    def __repr__(self) -> str:
        return f"AsyncClient({list(self.addresses)})"

    async def close(self) -> None:
        """Close the client's connections. Close its subscriptions first."""
        self._closed = True
        self._reset_after_fork()
        if self._transport is not None:
            await self._transport.close()

    # --- keys ------------------------------------------------------------------------------------

    async def get(self, key: Key, *, r: int | None = None) -> ReadResult:
        """Read a key from `r` replicas (default: the cluster's read quorum)."""
        return await self._run(operations.get(self._nodes, key, r))

    async def keys(
        self,
        prefix: Key = "",
        *,
        here: bool = False,
        partial: bool = False,
        on_progress: OnProgress | None = None,
    ) -> KeyList:
        """List the keys that start with `prefix`. See `Client.keys`."""
        scan = operations.keys(
            self._nodes, prefix, here=here, partial=partial, on_progress=on_progress
        )
        with private_hostnames():
            return await self._run(scan)

    async def put(
        self,
        key: Key,
        value: bytes | str,
        *,
        context: str | None = None,
        if_unchanged: bool = False,
        if_absent: bool = False,
        replace: bool = False,
        content_type: str | None = None,
        w: int | None = None,
    ) -> WriteResult:
        """Write a value to `w` replicas (default: the cluster's write quorum). See `Client.put`."""
        return await self._run(
            operations.put(
                self._nodes,
                key,
                value,
                context=context,
                if_unchanged=if_unchanged,
                if_absent=if_absent,
                replace=replace,
                content_type=content_type,
                w=w,
            )
        )

    async def delete(
        self,
        key: Key,
        *,
        context: str | None = None,
        if_unchanged: bool = False,
        w: int | None = None,
    ) -> WriteResult:
        """Delete a key. The arguments have the same meaning as for `put`.

        If `w` is given and the read quorum stays unavailable, the client reads only `w` replicas,
        and sets `missed_read_quorum` in the result. If that read fails too, the delete fails.
        """
        return await self._run(operations.delete(self._nodes, key, context, if_unchanged, w))

    # --- typed values ----------------------------------------------------------------------------

    async def increment(self, key: Key, amount: int = 1, *, w: int | None = None) -> WriteResult:
        """Add `amount`, which can be negative, to a counter."""
        return await self.update(key, "counter", {"add": amount}, w=w)

    async def add_to_set(self, key: Key, *elements: Element, w: int | None = None) -> WriteResult:
        """Add elements to a set."""
        return await self.update(key, "set", {"add": elements}, w=w)

    async def remove_from_set(
        self, key: Key, *elements: Element, w: int | None = None
    ) -> WriteResult:
        """Remove elements from a set. A concurrent addition wins over the removal."""
        return await self.update(key, "set", {"remove": elements}, w=w)

    async def update(
        self, key: Key, value_type: ValueType, change: Mapping[str, Any], *, w: int | None = None
    ) -> WriteResult:
        """Update a typed value, such as a counter or a set. `change` is the JSON body that the HTTP
        API expects, such as {"set": "a"}.
        """
        return await self._run(operations.update(self._nodes, key, value_type, change, w))

    # --- rooms -----------------------------------------------------------------------------------

    async def open_room(
        self,
        name: str,
        behaviour: str | None = None,
        argument: object = None,
        *,
        keep: Durability | None = None,
    ) -> RoomResult:
        """Open a room unless it is already open. See `Client.open_room`."""
        return await self._run(operations.open_room(self._nodes, name, behaviour, argument, keep))

    async def call_room(
        self, name: str, message: object, *, idempotent: bool = False
    ) -> RoomResult:
        """Send a message to a room and wait for its reply. See `Client.call_room`."""
        return await self._run(
            operations.send_to_room(self._nodes, name, "call", message, idempotent)
        )

    async def cast_room(
        self, name: str, message: object, *, idempotent: bool = False
    ) -> RoomResult:
        """Send a message to a room without waiting for the room to handle it."""
        return await self._run(
            operations.send_to_room(self._nodes, name, "cast", message, idempotent)
        )

    async def close_room(self, name: str) -> RoomResult:
        """Stop a room and delete its state."""
        return await self._run(operations.close_room(self._nodes, name))

    async def room_states(self, name: str) -> RoomResult:
        """List the states of a diverged room. Each item of `value["states"]` has an `id` and a `state`."""
        return await self._run(operations.room_states(self._nodes, name))

    async def resolve_room(self, name: str, state_id: str) -> RoomResult:
        """Continue a diverged room with one of its states, and discard its other states."""
        return await self._run(operations.resolve_room(self._nodes, name, state_id))

    # --- topics ----------------------------------------------------------------------------------

    async def publish(self, topic: str, payload: bytes | str) -> None:
        """Send a message to the subscribers of a topic on all nodes."""
        await self._run(operations.publish(self._nodes, topic, payload))

    def subscribe(
        self, topic: str, *, history: bool = False, timeout: float | None = None
    ) -> AsyncSubscription:
        """Subscribe to a topic. A room publishes on the topic "room/NAME". See `Client.subscribe`."""
        return AsyncSubscription(
            self._get_transport, TopicReader(self._nodes, topic, history), timeout
        )

    # --- other endpoints -------------------------------------------------------------------------

    async def request(
        self,
        method: str,
        path: str,
        body: bytes = b"",
        headers: dict[str, str] | None = None,
        *,
        accept: Collection[int] = SUCCESS,
    ) -> HttpReply:
        """Send any request of the HTTP API. See `Client.request`."""
        return await self._run(
            operations.request(self._nodes, Request(method, path, body, headers), accept)
        )

    async def _run(self, operation: Operation[T]) -> T:
        transport = self._get_transport()
        # A call chooses its node after the wait, so that it avoids a node that has failed meanwhile.
        async with self._turns:
            return await _run_operation(operation, transport.send)

    def _reset_after_fork(self) -> None:
        if self._pid != getpid():
            _inherited.append((self._transport, self._loop))
            self._pid, self._transport, self._loop = getpid(), None, None
            self._turns = asyncio.Semaphore(CONNECTIONS_MAX)

    def _get_transport(self) -> AsyncTransport:
        """Create the transport on first use, because it needs a running event loop."""
        if self._closed:
            raise RuntimeError("the client is closed")
        loop = asyncio.get_running_loop()
        self._reset_after_fork()
        if self._loop not in (None, loop):
            raise RuntimeError(
                "the client belongs to another event loop. "
                "Create an AsyncClient inside each call of asyncio.run."
            )
        if self._transport is None:
            self._loop = loop
            self._transport = AsyncTransport(self._timeout_s, token=self._token, tls=self._tls)
        return self._transport


class AsyncSubscription:
    """An asynchronous iterator over the messages of a topic. Entering an `async with` block opens
    the connection. Failover and forks work as for `Subscription`.
    """

    def __init__(
        self,
        get_transport: Callable[[], AsyncTransport],
        reader: TopicReader,
        timeout_s: float | None,
    ) -> None:
        if timeout_s is not None:
            check_seconds("timeout", timeout_s)
        self._get_transport = get_transport
        self._reader = reader
        self._timeout_s = timeout_s
        self._stream: AsyncLineStream | None = None
        self._address = ""
        self._pid = getpid()
        self._closed = False

    async def __aenter__(self) -> Self:
        await self._get_stream()
        return self

    async def __aexit__(self, *_exception: object) -> None:
        await self.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Message:
        while not self._closed:
            if message := await self._read(await self._get_stream()):
                return message
            self._disconnect()
            await asyncio.sleep(FIRST_PAUSE_S)
        raise StopAsyncIteration

    async def _read(self, stream: AsyncLineStream) -> Message | None:
        """Return the next message, or None if the stream is no longer usable."""
        deadline = deadline_after(self._timeout_s)
        # Another task might have closed the subscription while this one connected.
        while not self._closed and (line := await stream.read_line(deadline)):
            if line != HEARTBEAT_LINE and (message := self._reader.decode(line)):
                return message
        if not self._closed:
            self._reader.deprioritize_node(self._address)
        return None

    async def close(self) -> None:
        """End the subscription."""
        self._closed = True
        self._disconnect()

    async def _get_stream(self) -> AsyncLineStream:
        """Return the stream, and connect if this process has none."""

        async def open_stream(address: str, request: Request) -> HttpReply:
            self._address, self._pid = address, getpid()
            reply, self._stream = await self._get_transport().open_stream(address, request)
            return reply

        if self._pid != getpid():
            self._disconnect()
        if self._stream is None:
            await _run_operation(self._reader.connect(), open_stream)
        assert self._stream is not None
        return self._stream

    def _disconnect(self) -> None:
        stream, self._stream = self._stream, None
        if stream is None:
            return
        if self._pid == getpid():
            stream.close()
        else:
            _inherited.append(stream)
        self._reader.on_disconnected()


async def _run_operation(
    operation: Operation[T], send: Callable[[str, Request], Awaitable[HttpReply]]
) -> T:
    """Run a client operation to completion and return its result. The operation is a generator that
    yields the requests to send and the pauses between them.
    """
    result: HttpReply | TransportError | None = None
    while True:
        try:
            step = operation.send(result)
        except StopIteration as end:
            return end.value
        if isinstance(step, SendAttempt):
            try:
                result = await send(step.address, step.request)
            except TransportError as error:
                result = error
        else:
            await asyncio.sleep(step)
            result = None
