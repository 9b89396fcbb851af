"""The RabbitMQ client for fault injection tests. It sends AMQP requests with pika."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from itertools import count
from typing import Any, Final

import pika
from pika.adapters.asyncio_connection import AsyncioConnection
from pika.exceptions import AMQPError

TIMEOUT_S: Final = 5.0
_EXCHANGE_NUMBERS: Final = count()


class RequestError(Exception):
    """The error raised when the broker rejects a request, or closes the channel or connection."""


class Session:
    """An asyncio wrapper around one AMQP channel, which turns pika's callbacks into awaitable
    calls.
    """

    def __init__(self) -> None:
        self._events: asyncio.Queue[Any] = asyncio.Queue()
        self.connection: Any = None
        self.channel: Any = None
        self._published = 0

    def _done(self, *results: Any) -> None:
        self._events.put_nowait(results)

    def _fail(self, _source: object, error: BaseException) -> None:
        self._events.put_nowait(RequestError(repr(error)[:200]))

    def _returned(self, *_results: object) -> None:
        self._events.put_nowait(RequestError("the message was returned"))

    async def _next(self) -> Any:
        event = await self._events.get()
        if isinstance(event, RequestError):
            raise event
        return event

    async def _call(self, method: Callable[..., object], *arguments: Any, **options: Any) -> Any:
        method(*arguments, callback=self._done, **options)
        return await self._next()

    async def open(self, endpoint: str) -> None:
        host, port = endpoint.split(":")
        parameters = pika.ConnectionParameters(host, int(port), heartbeat=10)
        self.connection = AsyncioConnection(parameters, self._done, self._fail, self._fail)
        await self._next()
        self.channel = self.connection.channel(on_open_callback=self._done)
        self.channel.add_on_close_callback(self._fail)
        await self._next()

    async def close(self) -> None:
        if self.connection.is_open:
            self.connection.close()
            with suppress(TimeoutError):
                async with asyncio.timeout(0.5):
                    while not self.connection.is_closed:
                        await self._events.get()

    async def declare_queue(self, queue: str, arguments: dict[str, str]) -> None:
        await self._call(self.channel.queue_declare, queue, durable=True, arguments=arguments)

    async def publish(self, queue: str, bodies: Sequence[bytes] = (b"x",)) -> None:
        """Publish persistent messages, and wait until the broker has confirmed all of them."""
        if not self._published:
            await self._call(self.channel.confirm_delivery, self._done)
            self.channel.add_on_return_callback(self._returned)
        for body in bodies:
            self.channel.basic_publish("", queue, body, pika.BasicProperties(delivery_mode=2), True)
        self._published += len(bodies)
        confirmed = 0
        while confirmed < self._published:
            (frame,) = await self._next()
            if not isinstance(frame.method, pika.spec.Basic.Ack):
                raise RequestError("the message was not acknowledged")
            confirmed = frame.method.delivery_tag

    async def get(self, queue: str) -> None:
        """Take one message from a queue. An empty queue counts as a timeout."""
        await self._call(self.channel.basic_get, queue, auto_ack=True)

    async def read_stream(self, stream: str) -> None:
        await self._call(self.channel.basic_qos, prefetch_count=1)
        self.channel.basic_consume(stream, self._done, arguments={"x-stream-offset": "first"})
        await self._next()

    async def consume_until(
        self, queue: str, last: bytes, arguments: Mapping[str, object]
    ) -> list[bytes]:
        """Return the messages of a queue or stream up to `last`. A queue keeps them, because they
        aren't acknowledged.
        """
        await self._call(self.channel.basic_qos, prefetch_count=2**16 - 1)
        self.channel.basic_consume(queue, self._done, arguments=arguments)
        bodies: list[bytes] = []
        while bodies[-1:] != [last]:
            *_, body = await self._next()
            bodies.append(body)
        return bodies

    async def purge(self, queue: str) -> None:
        await self._call(self.channel.queue_purge, queue)

    async def change_metadata(self) -> None:
        exchange = f"probe-{next(_EXCHANGE_NUMBERS)}"
        await self._call(self.channel.exchange_declare, exchange, durable=True)
        await self._call(self.channel.exchange_delete, exchange)


async def attempt(
    endpoint: str, request: Callable[[Session], Awaitable[None]], timeout_s: float = TIMEOUT_S
) -> str:
    """Send a request through a broker. Return the error, or an empty string if it succeeded."""
    session = Session()
    try:
        async with asyncio.timeout(timeout_s):
            await session.open(endpoint)
            await request(session)
    except (RequestError, AMQPError) as error:
        return str(error) or repr(error)
    except TimeoutError:
        return "timed out"
    finally:
        await session.close()
    return ""
