"""Clients over the nodes' TCP ports: `PeerClient` calls one node, `RingClient` the owners of a key.

Many calls are outstanding on one connection and are answered in any order. Finding is a value, and
says whether it is definite: a call that never left is "not written", one whose connection broke
is "maybe written".
"""

from __future__ import annotations

import asyncio
from collections import deque
from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING, Final, cast

from cluster.membership.members import Address, NodeId
from cluster.messages import (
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
from cluster.snapshot import RingTable
from cluster.store.crdt import Update
from cluster.store.ring import partition_of
from cluster.store.versions import Context
from cluster.wire import Deframer, MalformedMessageError, decode, encode_call, encode_calls

TIMEOUT_S: Final = 6.0
"""Longer than a node's own deadline, which says more about what happened (5 s for a room's)."""
CONNECT_S: Final = 1.0
CALLS_OPEN_MAX: Final = 1_024
"""As many as a node takes on one connection."""

Call = PutRequest | DeleteRequest | GetRequest | UpdateRequest
Answer = WriteResponse | ReadResponse | Refusal | RoomResponse

if TYPE_CHECKING:
    from cluster.sealing import Keyring, LinkSeal


class _Line(asyncio.Protocol):
    """One connection. Calls leave together once per turn of the event loop."""

    def __init__(self, cluster: str, ring: Keyring | None, timeout_s: float) -> None:
        self.greeted = asyncio.get_running_loop().create_future()
        """Done when calls can be sent: at once, unless the cluster has a secret."""
        self._cluster = cluster
        self._ring = ring
        self._seal: LinkSeal | None = None
        self._compound = False
        """The node has said that it takes `Compound`."""
        self.open: dict[int, asyncio.Future[Answer | None]] = {}
        """Calls without an answer. None is: the connection broke, or time is up."""
        self.closed = False
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None
        self._deframer = Deframer()
        self._out: list[bytes] = []
        """Encoded calls."""
        self._timeout_s = timeout_s
        self._last = 0
        """The number of the latest call."""
        self._deadlines: deque[tuple[float, int]] = deque()
        """When to give up the calls up to a number: one for all that left together."""
        self._watch: asyncio.TimerHandle | None = None

    def call(self, number: int, request: Call | RoomRequest) -> asyncio.Future[Answer | None]:
        call = encode_call(ClientCall(number, request, compound=True))
        answer: asyncio.Future[Answer | None] = self._loop.create_future()
        self.open[number] = answer
        self._last = number
        if not self._out:
            self._loop.call_soon(self._flush)
        self._out.append(call)
        return answer

    def close(self) -> None:
        self.closed = True
        if self._transport is not None:
            self._transport.abort()

    def _flush(self) -> None:
        if self._transport is not None and not self.closed:
            calls = encode_calls(self._cluster, self._out, compound=self._compound)
            self._transport.write(calls if self._seal is None else self._seal.seal(calls))
            self._deadlines.append((self._loop.time() + self._timeout_s, self._last))
            if self._watch is None:
                self._watch = self._loop.call_later(self._timeout_s, self._give_up)
        self._out.clear()

    def _give_up(self) -> None:
        # All calls have the same patience, so the oldest is always the next to give up: one timer
        # does for all of them.
        self._watch = None
        now = self._loop.time()
        while self._deadlines:
            due, last = self._deadlines[0]
            if next(iter(self.open), last + 1) <= last:  # some of them wait still
                if due > now:
                    self._watch = self._loop.call_at(due, self._give_up)
                    return
                for number, answer in self.open.items():
                    if number <= last and not answer.done():
                        answer.set_result(None)
            self._deadlines.popleft()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        if self._ring is None:
            self.greeted.set_result(None)
        else:
            self._seal = self._ring.link(self._transport.write, dialled=True)
            self._seal.begin()
            if self._seal.ready:
                self.greeted.set_result(None)

    def data_received(self, data: bytes) -> None:
        try:
            if self._seal is not None:
                data = self._seal.open(data)
                if self._seal.ready and not self.greeted.done():
                    self.greeted.set_result(None)
            for frame in self._deframer.feed(data):
                body = decode(frame).body
                for answer in body.messages if type(body) is Compound else (body,):
                    if type(answer) is ClientAnswer:
                        self._compound = answer.compound
                        waiting = self.open.pop(answer.number, None)
                        if waiting is not None and not waiting.done():
                            waiting.set_result(answer.response)
        except MalformedMessageError:
            self.close()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002
        self.closed = True
        if self._watch is not None:
            self._watch.cancel()
        if not self.greeted.done():
            self.greeted.set_result(None)
        broken, self.open = self.open, {}
        for waiting in broken.values():
            if not waiting.done():
                waiting.set_result(None)


class PeerClient:
    """Calls one node over its peer port; connects when needed, and again when it broke."""

    def __init__(
        self,
        address: Address,
        *,
        cluster: str = "",
        timeout_s: float = TIMEOUT_S,
        ring: Keyring | None = None,
    ) -> None:
        """`ring`: the cluster's secrets, if it has any."""
        self.address = address
        self._ring = ring
        self._cluster = cluster
        self._timeout_s = timeout_s
        self._line: _Line | None = None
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
        answer = await self.call(PutRequest(key, value, content_type, context or {}, w, pw))
        return _expect_write(answer)

    async def delete(
        self, key: bytes, *, context: Context | None = None, w: int = 0, pw: int = 0
    ) -> WriteResponse | Refusal:
        """Write a tombstone."""
        return _expect_write(await self.call(DeleteRequest(key, context or {}, w, pw)))

    async def update(
        self, key: bytes, update: Update, *, w: int = 0, pw: int = 0
    ) -> WriteResponse | Refusal:
        """Change a typed value. After "maybe written", asking again may change it twice."""
        return _expect_write(await self.call(UpdateRequest(key, update, w, pw)))

    async def get(self, key: bytes, *, r: int = 0, pr: int = 0) -> ReadResponse | Refusal:
        return _expect_read(await self.call(GetRequest(key, r, pr)))

    async def room(self, request: RoomRequest) -> RoomResponse | Refusal:
        """Speak to a room. This node finds it, wherever it runs."""
        answer = await self.call(request)
        return answer if isinstance(answer, RoomResponse | Refusal) else _NONSENSE

    async def call(self, request: Call | RoomRequest) -> Answer:
        """Never raises for trouble on the way."""
        line = self._line
        if line is None or line.closed:
            line = await self._connected()
            if line is None:
                detail = f"nothing answers at {self.address}: nothing was written"
                return Refusal(503, "unreachable", detail)
        if len(line.open) >= CALLS_OPEN_MAX:
            return Refusal(503, "overload", "too many calls are open: nothing was written")
        number = next(self._numbers)
        waiting = line.call(number, request)
        try:
            answer = await waiting
        finally:
            line.open.pop(number, None)
        if answer is not None:
            return answer
        detail = f"no answer from {self.address}"
        if isinstance(request, GetRequest):
            return Refusal(503, "no answer", detail)
        if isinstance(request, RoomRequest):
            return Refusal(504, "unknown", f"nobody knows whether it was done: {detail}")
        return WriteResponse("maybe written", (), 0, {}, 0, detail)

    async def close(self) -> None:
        """Hang up. Open calls end as if the connection had broken."""
        if self._line is not None:
            self._line.close()
            # The loop tells the line in its next turn, which answers what is open.
            await asyncio.sleep(0)

    async def _connected(self) -> _Line | None:
        async with self._connecting:
            if self._line is not None and not self._line.closed:
                return self._line
            if self._ring is not None:
                with suppress(
                    ValueError
                ):  # somebody is writing the file: the old secrets stay in force
                    self._ring.refresh()
            host, _, port = self.address.rpartition(":")
            loop = asyncio.get_running_loop()
            line: _Line | None = None
            try:
                async with asyncio.timeout(CONNECT_S):
                    _, line = await loop.create_connection(
                        lambda: _Line(self._cluster, self._ring, self._timeout_s),
                        host.strip("[]"),
                        int(port),
                    )
                    await line.greeted
                    if not line.closed:
                        self._line = line
            except (OSError, ValueError):
                pass
            finally:
                if line is not None and line is not self._line:
                    line.close()
            return line if line is self._line else None


class RingClient:
    """Asks a node that owns the key, and another one when that fails."""

    def __init__(
        self,
        table: RingTable,
        addresses: dict[NodeId, Address],
        *,
        cluster: str = "",
        ring: Keyring | None = None,
    ) -> None:
        self._clients = {
            name: PeerClient(address, cluster=cluster, ring=ring)
            for name, address in addresses.items()
        }
        self._partitions = table.partitions
        members = table.members
        self._owners = [
            [self._clients[members[i]] for i in owners if members[i] in self._clients]
            for owners in table.owners
        ]

    async def call(self, request: Call) -> Answer:
        """Make one call, at each owner in turn until one could be asked."""
        owners = self._owners[partition_of(request.key, self._partitions)]
        answer: Answer = Refusal(503, "unreachable", "no owner of this key is known")
        for client in owners or self._clients.values():
            answer = await client.call(request)
            if type(answer) is not Refusal or answer.status != 503:
                return answer
        return answer

    async def put(
        self, key: bytes, value: bytes, *, context: Context | None = None, w: int = 0
    ) -> WriteResponse | Refusal:
        return _expect_write(await self.call(PutRequest(key, value, context=context or {}, w=w)))

    async def update(self, key: bytes, update: Update, *, w: int = 0) -> WriteResponse | Refusal:
        return _expect_write(await self.call(UpdateRequest(key, update, w)))

    async def get(self, key: bytes, *, r: int = 0) -> ReadResponse | Refusal:
        answer = await self.call(GetRequest(key, r))
        return _expect_read(answer)

    async def close(self) -> None:
        for client in self._clients.values():
            await client.close()


_NONSENSE: Final = Refusal(502, "nonsense", "the node answered something else")


def _expect_write(answer: Answer) -> WriteResponse | Refusal:
    return answer if isinstance(answer, (WriteResponse, Refusal)) else _NONSENSE


def _expect_read(answer: Answer) -> ReadResponse | Refusal:
    return answer if isinstance(answer, (ReadResponse, Refusal)) else _NONSENSE
