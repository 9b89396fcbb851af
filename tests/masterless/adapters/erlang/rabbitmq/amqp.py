"""A minimal AMQP 0-9-1 client, with which tests see what a real broker does with a client."""

import asyncio
import struct

from tests.masterless.adapters.erlang.beams import HOST

CONNECTION, CHANNEL, EXCHANGE, QUEUE, BASIC, CONFIRM = 10, 20, 40, 50, 60, 85
ACK, NACK, GET_OK = (BASIC, 80), (BASIC, 120), (BASIC, 71)


def frame(kind, channel, payload):
    return struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce"


def method(class_id, number, arguments):
    channel = 0 if class_id == CONNECTION else 1
    return frame(1, channel, struct.pack(">HH", class_id, number) + arguments)


def short_string(text):
    return bytes([len(text)]) + text.encode()


def table(fields):
    encoded = b""
    for name, value in fields.items():
        encoded += short_string(name)
        if isinstance(value, int):
            encoded += b"I" + struct.pack(">i", value)
        else:
            encoded += b"S" + struct.pack(">I", len(value)) + value.encode()
    return struct.pack(">I", len(encoded)) + encoded


HANDSHAKE = (
    b"AMQP\0\0\x09\x01",
    method(CONNECTION, 11, b"\0\0\0\0\x05PLAIN\0\0\0\x0c\0guest\0guest\x05en_US"),
    method(CONNECTION, 31, struct.pack(">HIH", 100, 131_072, 0))
    + method(CONNECTION, 40, b"\x01/\0\0"),
)


class Client:
    def __init__(self, reader, writer):
        self._reader, self._writer = reader, writer

    @classmethod
    async def open(cls, port):
        return cls(*await asyncio.open_connection(HOST, port))

    def close(self):
        self._writer.close()

    async def _request(self, message):
        """Send a message, and return the class and the number of the next method that arrives."""
        self._writer.write(message)
        while True:
            kind, _, size = struct.unpack(">BHI", await self._reader.readexactly(7))
            payload = await self._reader.readexactly(size + 1)
            if kind == 1:
                return struct.unpack(">HH", payload[:4])

    async def log_in(self):
        """Return whether the broker has accepted the connection."""
        responses = [await self._request(message) for message in HANDSHAKE]
        return responses[-1] == (CONNECTION, 41)

    async def open_channel(self):
        """Open the only channel, with publisher confirms."""
        assert await self._request(method(CHANNEL, 10, b"\0")) == (CHANNEL, 11)
        assert await self._request(method(CONFIRM, 10, b"\0")) == (CONFIRM, 11)

    async def declare(self, queue, arguments):
        """Declare a durable queue."""
        request = method(QUEUE, 10, b"\0\0" + short_string(queue) + b"\2" + table(arguments))
        assert await self._request(request) == (QUEUE, 11)

    async def route(self, exchange, queue):
        """Declare a fanout exchange, and bind a queue to it."""
        name = short_string(exchange)
        request = method(EXCHANGE, 10, b"\0\0" + name + short_string("fanout") + b"\2" + table({}))
        assert await self._request(request) == (EXCHANGE, 11)
        request = method(QUEUE, 20, b"\0\0" + short_string(queue) + name + b"\0\0" + table({}))
        assert await self._request(request) == (QUEUE, 21)

    async def publish(self, queue):
        """Publish an empty message, and return whether the broker has confirmed it."""
        request = method(BASIC, 40, b"\0\0\0" + short_string(queue) + b"\0")
        response = await self._request(request + frame(2, 1, struct.pack(">HHQH", BASIC, 0, 0, 0)))
        assert response in (ACK, NACK)
        return response == ACK

    async def consume(self, queue):
        """Remove one message, and return whether the queue had any."""
        request = method(BASIC, 70, b"\0\0" + short_string(queue) + b"\1")
        return await self._request(request) == GET_OK
