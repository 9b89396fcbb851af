"""A minimal quorum store, which gives an upper bound for the throughput of three replicas in Python.

    python -m tests.bench.bare.store [--seconds 2] [--outstanding 32]

Three replicas (N=3, W=2, R=2) and a client run in four processes. They exchange MessagePack frames
over TCP, use only callbacks, and write to each socket once per iteration of the event loop. The
store has no membership, hints, repair, versions or checksums.

A write goes to both other replicas, and is acknowledged when two of the three have persisted it.
Each replica persists all pending writes with one append and one fdatasync. A read queries one other
replica, and values are served from memory.
"""

from __future__ import annotations

import argparse
import asyncio
import multiprocessing
import os
import socket
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from multiprocessing.connection import Connection as Pipe
from multiprocessing.synchronize import Barrier
from pathlib import Path
from struct import Struct as Layout
from time import perf_counter, process_time
from typing import Any, Literal

import msgpack
import msgspec
import uvloop

from tests.bench.node_cost import cpu_s

PUT, COPY, COPIED, DONE, GET, READ, FOUND = range(7)
"""Message types. The type is the first item of a message, and the request number is the second."""
KEYS = 10_000
VALUE = b"x" * 200
WARM_S = 0.5
Kind = Literal["put", "get"]
Message = Any
"""A message, which is a tuple when it is sent and a list when it is received."""
_pack = msgpack.Packer().pack
_LENGTH = Layout(">I")


class Rate(msgspec.Struct, frozen=True):
    per_s: float
    cpu_us: float
    """CPU time per operation in microseconds, summed over all four processes."""


class Link(asyncio.Protocol):
    """A TCP connection that buffers outgoing messages, and writes them once per iteration of the
    event loop.
    """

    def __init__(self, heard: Callable[[Link, Message], None]) -> None:
        self._heard = heard
        self._held = b""
        self._out: list[bytes] = []
        self._transport: Any = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport

    def data_received(self, data: bytes) -> None:
        data = self._held + data if self._held else data
        at, end = 0, len(data)
        while end - at >= 4:
            (length,) = _LENGTH.unpack_from(data, at)
            if end - at - 4 < length:
                break
            self._heard(self, msgpack.unpackb(data[at + 4 : at + 4 + length]))
            at += 4 + length
        self._held = data[at:]

    def send(self, message: Message) -> None:
        if not self._out:
            asyncio.get_running_loop().call_soon(self._flush)
        packed = _pack(message)
        self._out.append(_LENGTH.pack(len(packed)) + packed)

    def _flush(self) -> None:
        if not self._transport.is_closing():
            self._transport.write(b"".join(self._out))
        self._out.clear()


class Replica:
    """A server that stores one of the three replicas of this benchmark's key-value data."""

    def __init__(self, index: int, log: Path) -> None:
        self._index = index
        self._held: dict[str, tuple[bytes, list[int]]] = {}
        self._pending: dict[int, list[Any]] = {}
        self._numbers = count()
        self._peers: list[Link] = []
        self._log = os.open(log, os.O_CREAT | os.O_WRONLY | os.O_APPEND)
        self._queue: list[tuple[bytes, Callable[[], None]]] = []
        self._syncing = False
        self._thread = ThreadPoolExecutor(1)

    async def serve(self, sockets: list[socket.socket], linked: Callable[[], object]) -> None:
        """Serve requests. Call `linked` when this replica has connected to the other replicas."""
        loop = asyncio.get_running_loop()
        await loop.create_server(lambda: Link(self._heard), sock=sockets[self._index])
        for index, peer in enumerate(sockets):
            if index != self._index:
                address = peer.getsockname()
                _, link = await loop.create_connection(lambda: Link(self._heard), *address)
                self._peers.append(link)
        linked()
        await asyncio.Event().wait()

    def _store(self, key: str, value: bytes, version: list[int], then: Callable[[], None]) -> None:
        held = self._held.get(key)
        if held is None or held[1] < version:
            self._held[key] = (value, version)
        self._queue.append((_pack((key, value, version)), then))
        if not self._syncing:
            self._sync()

    def _sync(self) -> None:
        self._syncing = True
        batch, self._queue = self._queue, []

        def write() -> None:
            os.write(self._log, b"".join(row for row, _ in batch))
            os.fdatasync(self._log)

        def written(_: object) -> None:
            for _, then in batch:
                then()
            self._syncing = False
            if self._queue:
                self._sync()

        loop = asyncio.get_running_loop()
        loop.run_in_executor(self._thread, write).add_done_callback(written)

    def _copied(self, number: int) -> None:
        pending = self._pending.get(number)
        if pending is None:
            return
        pending[2] -= 1
        if pending[2] == 0:
            del self._pending[number]
            pending[0].send((DONE, pending[1]))

    def _heard(self, link: Link, message: Message) -> None:
        kind, asked = message[0], message[1]
        if kind == PUT:
            number = next(self._numbers)
            version = [number, self._index]
            self._pending[number] = [link, asked, 2]
            for peer in self._peers:
                peer.send((COPY, number, message[2], message[3], version))
            self._store(message[2], message[3], version, lambda: self._copied(number))
        elif kind == COPY:
            then = lambda: link.send((COPIED, asked))  # noqa: E731
            self._store(message[2], message[3], message[4], then)
        elif kind == COPIED:
            self._copied(asked)
        elif kind == GET:
            number = next(self._numbers)
            self._pending[number] = [link, asked, message[2]]
            self._peers[number & 1].send((READ, number, message[2]))
        elif kind == READ:
            link.send((FOUND, asked, self._held.get(message[2])))
        elif kind == FOUND:
            client, number, key = self._pending.pop(asked)
            mine, theirs = self._held.get(key), message[2]
            newer = theirs if theirs and (not mine or theirs[1] > mine[1]) else mine
            client.send((DONE, number, newer))


async def ask(
    addresses: list[tuple[str, int]], kind: Kind, outstanding: int, seconds: float
) -> tuple[float, int]:
    """Generate load with a fixed number of requests in flight. Return the number of operations per
    second and the total number of operations.
    """
    loop = asyncio.get_running_loop()
    numbers = count()
    done = 0

    def next_one(link: Link) -> None:
        number = next(numbers)
        key = f"user:{number % KEYS:010d}"
        link.send((PUT, number, key, VALUE) if kind == "put" else (GET, number, key))

    def answered(link: Link, _message: Message) -> None:
        nonlocal done
        done += 1
        next_one(link)

    links = [(await loop.create_connection(lambda: Link(answered), *a))[1] for a in addresses]
    for number in range(outstanding):
        next_one(links[number % len(links)])
    await asyncio.sleep(WARM_S)
    before, began = done, perf_counter()
    await asyncio.sleep(seconds)
    return (done - before) / (perf_counter() - began), done


def _replica(index: int, sockets: list[socket.socket], log: Path, linked: Barrier) -> None:
    uvloop.run(Replica(index, log).serve(sockets, linked.wait))


def _client(
    pipe: Pipe, addresses: list[tuple[str, int]], kind: Kind, outstanding: int, seconds: float
) -> None:
    began = process_time()
    found = uvloop.run(ask(addresses, kind, outstanding, seconds))
    pipe.send((*found, process_time() - began))


def rates(outstanding: int, seconds: float) -> dict[Kind, Rate]:
    """Measure the throughput of durable writes and of quorum reads, in operations per second."""
    context = multiprocessing.get_context("fork")
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
    addresses = [each.getsockname() for each in sockets]
    found: dict[Kind, Rate] = {}
    linked = context.Barrier(4)
    with tempfile.TemporaryDirectory() as directory:
        replicas = [
            context.Process(target=_replica, args=(i, sockets, Path(directory, str(i)), linked))
            for i in range(3)
        ]
        for replica in replicas:
            replica.start()
        try:
            linked.wait()
            for kind in ("put", "get"):
                ours, theirs = context.Pipe()
                arguments = (theirs, addresses, kind, outstanding, seconds)
                client = context.Process(target=_client, args=arguments)
                before = sum(cpu_s(replica.pid or 0) for replica in replicas)
                client.start()
                per_s, done, spent = ours.recv()
                client.join()
                spent += sum(cpu_s(replica.pid or 0) for replica in replicas) - before
                found[kind] = Rate(per_s, spent * 1e6 / done)
        finally:
            for replica in replicas:
                replica.kill()
                replica.join()
            for each in sockets:
                each.close()
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else "")
    parser.add_argument("--seconds", type=float, default=2.0)
    parser.add_argument("--outstanding", type=int, default=32)
    args = parser.parse_args()
    print(msgspec.json.encode(rates(args.outstanding, args.seconds)).decode())


if __name__ == "__main__":
    main()
