"""A journal in a quorum queue or a stream of RabbitMQ, with one message per value."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from time import time_ns
from typing import Any

from pika.exceptions import AMQPError

from tests.bench.drills.amqp import RequestError, Session
from tests.bench.drills.journals.connection import READ_TIMEOUT_S, TIMEOUT_S, Connection, Values
from tests.bench.drills.rig import RigError


class RabbitConnection(Connection):
    def __init__(
        self, endpoint: str, disk: Path, queue: str, label: str, *, is_stream: bool
    ) -> None:
        self._endpoint, self._disk, self._queue = endpoint, disk, queue
        self._prefix = f"journal {label} {queue}"
        self._consumer_arguments: dict[str, object] = {}
        if is_stream:
            began = datetime.fromtimestamp(int(label) // 1_000 - 2, UTC)
            self._consumer_arguments["x-stream-offset"] = began
        self._runner = asyncio.Runner()
        self._session = Session()

    def write(self, values: Values, padding: str) -> None:
        bodies = [f"{self._prefix} {number} {value};".encode() for number, value in values.items()]
        bodies[0] += padding.encode()
        self._request(lambda: self._session.publish(self._queue, bodies), TIMEOUT_S)

    def read(self) -> Values:
        """Publish a marker, and consume all messages up to it."""

        async def consume() -> list[bytes]:
            marker = f"end {time_ns()}".encode()
            await self._session.publish(self._queue, [marker])
            return await self._session.consume_until(self._queue, marker, self._consumer_arguments)

        return self._find_values(self._request(consume, READ_TIMEOUT_S))

    def read_replica(self) -> Values:
        """Search the broker's log files, because AMQP can't read a follower of a quorum queue."""
        contents = []
        # Ra moves entries from the write-ahead log to segments, so this order misses none.
        for pattern in ("*.wal", "*.segment"):
            for path in self._disk.rglob(pattern):
                with suppress(FileNotFoundError):
                    contents.append(path.read_bytes())
        return self._find_values(contents)

    def close(self) -> None:
        if self._session.connection is not None:
            self._runner.run(self._session.close())
        self._runner.close()

    def _find_values(self, contents: Iterable[bytes]) -> Values:
        pattern = re.compile(rf"{self._prefix} (\d+) ([\w-]+);".encode())
        return {int(n): value.decode() for each in contents for n, value in pattern.findall(each)}

    def _request(self, request: Callable[[], Awaitable[object]], timeout_s: float) -> Any:
        async def send() -> object:
            async with asyncio.timeout(timeout_s):
                if self._session.connection is None:
                    await self._session.open(self._endpoint)
                return await request()

        try:
            return self._runner.run(send())
        except (RequestError, AMQPError, TimeoutError) as error:
            raise RigError(repr(error)) from None
