"""`PeerClient`, which calls one node through its TCP port.

One connection carries many concurrent calls, whose responses can arrive in any order. A failure is
returned as a value that indicates whether the outcome is known. A call that was never sent is "not
written", and a call whose connection broke is "maybe written".
"""

from __future__ import annotations

import asyncio
from collections import deque
from itertools import count
from typing import TYPE_CHECKING, Final, cast

from cluster.protocol.messages import (
    ClientAnswer,
    ClientCall,
    Compound,
    DeleteRequest,
    GetRequest,
    PutRequest,
    ReadResponse,
    Refusal,
    RoomRequest,
    RoomResponse,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.records.crdt import Update
from cluster.protocol.wire import (
    Deframer,
    MalformedMessageError,
    decode,
    encode_call,
    frame_client_calls,
)
from cluster.values.members import Address
from cluster.values.replicas import Context

TIMEOUT_S: Final = 6.0
"""Default timeout of a call, in seconds. It is longer than the node's own timeouts (5 seconds for a
room), because the node's error is more informative.
"""
CONNECT_S: Final = 1.0
CALLS_OPEN_MAX: Final = 1_024
"""Maximum number of concurrent calls, which equals the node's limit for one connection."""

KeyRequest = PutRequest | DeleteRequest | GetRequest | UpdateRequest
CallResponse = WriteResponse | ReadResponse | Refusal | RoomResponse

if TYPE_CHECKING:
    from cluster.runtime.encryption import Keyring, StreamCipher


class _Connection(asyncio.Protocol):
    """A connection to one node. Calls are sent in one batch per iteration of the event loop."""

    def __init__(self, cluster: str, keyring: Keyring | None, timeout_s: float) -> None:
        self.greeted = asyncio.get_running_loop().create_future()
        """A future that completes when calls can be sent. That is immediate unless the cluster has
        a secret.
        """
        self._cluster = cluster
        self._keyring = keyring
        self._cipher: StreamCipher | None = None
        self._has_responded = False
        """Whether calls may share a frame. The node recognizes a client by a first, single call."""
        self.open: dict[int, asyncio.Future[CallResponse | None]] = {}
        """Pending calls by number. A result of None means that the connection broke or the call
        timed out.
        """
        self.closed = False
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None
        self._deframer = Deframer()
        self._outbox: list[bytes] = []
        """Encoded calls that are waiting to be sent."""
        self._timeout_s = timeout_s
        self._last_number = 0
        """Number of the most recent call."""
        self._deadlines: deque[tuple[float, int]] = deque()
        """One entry per batch: its deadline, and the number of its last call."""
        self._timer: asyncio.TimerHandle | None = None

    def call(
        self, call_id: int, request: KeyRequest | RoomRequest
    ) -> asyncio.Future[CallResponse | None]:
        call = encode_call(ClientCall(call_id, request))
        response: asyncio.Future[CallResponse | None] = self._loop.create_future()
        self.open[call_id] = response
        self._last_number = call_id
        if not self._outbox:
            self._loop.call_soon(self._flush)
        self._outbox.append(call)
        return response

    def close(self) -> None:
        self.closed = True
        if self._transport is not None:
            self._transport.abort()

    def _flush(self) -> None:
        if self._transport is not None and not self.closed:
            calls = frame_client_calls(self._cluster, self._outbox, batch=self._has_responded)
            self._transport.write(calls if self._cipher is None else self._cipher.encrypt(calls))
            self._deadlines.append((self._loop.time() + self._timeout_s, self._last_number))
            if self._timer is None:
                self._timer = self._loop.call_later(self._timeout_s, self._expire_calls)
        self._outbox.clear()

    def _expire_calls(self) -> None:
        # All calls have the same timeout, so the oldest call always expires first and one timer is
        # enough.
        self._timer = None
        now = self._loop.time()
        while self._deadlines:
            deadline, last = self._deadlines[0]
            if next(iter(self.open), last + 1) <= last:  # The batch still has pending calls.
                if deadline > now:
                    self._timer = self._loop.call_at(deadline, self._expire_calls)
                    return
                for number, response in self.open.items():
                    if number <= last and not response.done():
                        response.set_result(None)
            self._deadlines.popleft()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        if self._keyring is None:
            self.greeted.set_result(None)
        else:
            self._cipher = self._keyring.link(self._transport.write, dialled=True)
            self._cipher.start_handshake()
            if self._cipher.can_send:
                self.greeted.set_result(None)

    def data_received(self, data: bytes) -> None:
        try:
            if self._cipher is not None:
                data = self._cipher.decrypt(data)
                if self._cipher.can_send and not self.greeted.done():
                    self.greeted.set_result(None)
            for frame in self._deframer.feed(data):
                body = decode(frame).body
                for response in body.messages if type(body) is Compound else (body,):
                    if type(response) is ClientAnswer:
                        self._has_responded = True
                        future = self.open.pop(response.number, None)
                        if future is not None and not future.done():
                            future.set_result(response.response)
        except MalformedMessageError:
            self.close()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002
        self.closed = True
        if self._timer is not None:
            self._timer.cancel()
        if not self.greeted.done():
            self.greeted.set_result(None)
        pending, self.open = self.open, {}
        for future in pending.values():
            if not future.done():
                future.set_result(None)


class PeerClient:
    """A client for one node's gossip port. It connects on first use, and reconnects after a
    failure.
    """

    def __init__(
        self,
        address: Address,
        *,
        cluster: str = "",
        timeout_s: float = TIMEOUT_S,
        ring: Keyring | None = None,
    ) -> None:
        """Create a client. `ring` is the keyring with the cluster's secrets, or None if the cluster
        has no secret.
        """
        self.address = address
        self._keyring = ring
        self._cluster = cluster
        self._timeout_s = timeout_s
        self._connection: _Connection | None = None
        self._connecting = asyncio.Lock()
        self._numbers = count(1)

    async def put(
        self,
        key: bytes,
        value: bytes,
        *,
        context: Context | None = None,
        content_type: str = "application/octet-stream",
        w: int = 0,
        pw: int = 0,
    ) -> WriteResponse | Refusal:
        response = await self.call(PutRequest(key, value, content_type, context or {}, w, pw))
        return _expect_write(response)

    async def delete(
        self, key: bytes, *, context: Context | None = None, w: int = 0, pw: int = 0
    ) -> WriteResponse | Refusal:
        """Delete a key by writing a tombstone."""
        return _expect_write(await self.call(DeleteRequest(key, context or {}, w, pw)))

    async def update(
        self, key: bytes, update: Update, *, w: int = 0, pw: int = 0
    ) -> WriteResponse | Refusal:
        """Update a typed value, such as a counter or a set. If the result is "maybe written", a
        retry can apply the update twice.
        """
        return _expect_write(await self.call(UpdateRequest(key, update, w, pw)))

    async def get(self, key: bytes, *, r: int = 0, pr: int = 0) -> ReadResponse | Refusal:
        return _expect_read(await self.call(GetRequest(key, r, pr)))

    async def send_room_request(self, request: RoomRequest) -> RoomResponse | Refusal:
        """Send a request to a room. The connected node forwards it to the node on which the room
        runs.
        """
        response = await self.call(request)
        return response if isinstance(response, RoomResponse | Refusal) else _UNEXPECTED_RESPONSE

    async def call(self, request: KeyRequest | RoomRequest) -> CallResponse:
        """Send a request and return its response. Network failures are returned as values instead
        of being raised.
        """
        connection = self._connection
        if connection is None or connection.closed:
            connection = await self._connect()
            if connection is None:
                detail = f"cannot connect to {self.address}, so nothing was written"
                return Refusal(503, "unreachable", detail)
        if len(connection.open) >= CALLS_OPEN_MAX:
            return Refusal(503, "overload", "too many calls are pending, so nothing was written")
        number = next(self._numbers)
        future = connection.call(number, request)
        try:
            response = await future
        finally:
            connection.open.pop(number, None)
        if response is not None:
            return response
        detail = f"no response from {self.address}"
        if isinstance(request, GetRequest):
            return Refusal(503, "no answer", detail)
        if isinstance(request, RoomRequest):
            return Refusal(504, "unknown", f"the outcome is unknown: {detail}")
        return WriteResponse("maybe written", (), 0, {}, 0, detail)

    async def close(self) -> None:
        """Close the connection. Pending calls fail in the same way as after a connection loss."""
        if self._connection is not None:
            self._connection.close()
            # The event loop calls `connection_lost` in its next iteration, which fails the pending
            # calls.
            await asyncio.sleep(0)

    async def _connect(self) -> _Connection | None:
        async with self._connecting:
            if self._connection is not None and not self._connection.closed:
                return self._connection
            if self._keyring is not None:
                self._keyring.refresh()
            host, _, port = self.address.rpartition(":")
            connection: _Connection | None = None
            try:
                async with asyncio.timeout(CONNECT_S):
                    _, connection = await asyncio.get_running_loop().create_connection(
                        lambda: _Connection(self._cluster, self._keyring, self._timeout_s),
                        host.strip("[]"),
                        int(port),
                    )
                    await connection.greeted
                    if not connection.closed:
                        self._connection = connection
            except (OSError, ValueError):
                pass
            finally:
                if connection is not None and connection is not self._connection:
                    connection.close()
            return connection if connection is self._connection else None


_UNEXPECTED_RESPONSE: Final = Refusal(
    502, "nonsense", "the node returned a response of an unexpected type"
)


def _expect_write(response: CallResponse) -> WriteResponse | Refusal:
    return response if isinstance(response, (WriteResponse, Refusal)) else _UNEXPECTED_RESPONSE


def _expect_read(response: CallResponse) -> ReadResponse | Refusal:
    return response if isinstance(response, (ReadResponse, Refusal)) else _UNEXPECTED_RESPONSE
