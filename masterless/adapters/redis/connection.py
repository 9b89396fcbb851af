"""A connection that speaks RESP2, the Redis protocol.

The adapter doesn't use redis-py, for three reasons. Importing it takes longer than polling a whole
cluster, it buffers a reply of any announced length, and it doesn't report that an idle connection
has closed. A closed connection is the earliest sign that a server has exited.
"""

from __future__ import annotations

import asyncio
import re
import ssl
from collections.abc import Callable, Iterator, Sequence
from errno import ECONNRESET
from typing import Final, cast

from cluster.client.network.connections import open_socket

REPLIES_MAX: Final = 8 * 1_048_576
"""Maximum bytes per poll. A cluster of 1,000 nodes with fully fragmented slots needs about 1 MiB.
"""
LINE_BYTES_MAX: Final = 65_536
DEPTH_MAX: Final = 16
"""Maximum nesting of arrays. `CLUSTER SHARDS` needs four levels."""
_STRING_HEADER: Final = re.compile(rb"\$(\d{1,18})\r\n")
_SHORT_LENGTHS: Final = {f"${length}": length for length in range(64)}
"""The length that the header of a short string announces. A lookup is faster than parsing."""

Command = tuple[str, ...]
"""A command name, which can include a subcommand, followed by the arguments."""


class ErrorReply(Exception):  # noqa: N818
    """An error that the server returned for one command."""


class ReplyTooLongError(ValueError):
    """Raised when a reply from the server would exceed the size limit."""


def encode_commands(commands: Sequence[Command]) -> bytes:
    """Encode a pipeline of commands."""
    parts: list[bytes] = []
    for name, *arguments in commands:
        words = [word.encode(errors="surrogateescape") for word in (*name.split(), *arguments)]
        parts.append(b"*%d\r\n" % len(words))
        parts += (b"$%d\r\n%b\r\n" % (len(word), word) for word in words)
    return b"".join(parts)


class ReplyParser:
    """An incremental parser for Redis replies.

    Each parsed reply is a string, an integer, None, a list or an `ErrorReply`.
    """

    def __init__(self) -> None:
        self.replies: list[object] = []
        """The complete replies that the caller hasn't removed yet."""
        self.bytes_left = REPLIES_MAX
        self._buffer = bytearray()
        self._needed = 0
        """The size that the buffer must reach to hold the string at its start."""
        self._arrays: list[tuple[int, list[object]]] = []
        """The length and the items of each array that is still incomplete, outermost first."""

    def feed(self, data: bytes) -> None:
        """Parse received bytes. Raises ValueError if they are invalid or exceed a limit."""
        self.bytes_left -= len(data)
        if self.bytes_left < 0:
            raise ReplyTooLongError
        self._buffer += data
        if len(self._buffer) < self._needed:
            return
        self._needed = 0
        if not self._arrays:
            self._parse_bulk_strings()
        if self._buffer and not self._needed:
            self._parse_complete_lines()

    def _parse_bulk_strings(self) -> None:
        """Parse the bulk strings at the start of the buffer, such as the reply to `INFO`, without
        splitting them into lines.
        """
        buffer = self._buffer
        while header := _STRING_HEADER.match(buffer):
            start, length = header.end(), int(header[1])
            end = start + length
            if length > REPLIES_MAX:
                raise ReplyTooLongError
            if len(buffer) < end + 2:
                self._needed = end + 2
                return
            if buffer[end : end + 2] != b"\r\n":
                raise ValueError("a string is longer than announced")
            self.replies.append(buffer[start:end].decode(errors="replace"))
            del buffer[: end + 2]

    def _parse_complete_lines(self) -> None:
        """Parse the complete lines in the buffer.

        The buffer is split in a single call, because a reply to `CLUSTER SHARDS` has thousands of
        short items. It is decoded as Latin-1 so that each character corresponds to one byte.
        """
        *complete, rest = self._buffer.decode("latin-1").split("\r\n")
        lines, arrays, is_ascii = iter(complete), self._arrays, self._buffer.isascii()
        size, items = arrays[-1] if arrays else (-1, self.replies)
        for line in lines:
            length = _SHORT_LENGTHS.get(line)
            if length is None and line[:1] == "$" and line != "$-1":
                length = int(line[1:])
            if length is not None:
                text = next(lines, None)
                if text is None or len(text) != length:
                    text = _reassemble_bulk_string(text, lines, length)
                    if text is None or len(text) < length:
                        rest = "\r\n".join((line, rest) if text is None else (line, text, rest))
                        self._needed = len(line) + length + 4
                        break
                items.append(text if is_ascii else _latin1_to_utf8(text))
            elif line[:1] == "*" and int(line[1:]) > 0:
                if len(arrays) >= DEPTH_MAX:
                    raise ReplyTooLongError
                arrays.append((int(line[1:]), []))
                size, items = arrays[-1]
            else:
                items.append(_parse_simple_reply(line))
            while len(items) == size:
                _, array = arrays.pop()
                size, items = arrays[-1] if arrays else (-1, self.replies)
                items.append(array)
        if not self._needed and len(rest) > LINE_BYTES_MAX:
            raise ReplyTooLongError
        self._buffer = bytearray(rest, "latin-1")


def _reassemble_bulk_string(first: str | None, lines: Iterator[str], length: int) -> str | None:
    """Reassemble a string that contains line breaks.

    If the string is incomplete, return the part received so far, which is shorter than `length`.
    Return None if `first` is None.
    """
    if not 0 <= length <= REPLIES_MAX:
        raise ReplyTooLongError
    if first is None:
        return None
    parts, size = [first], len(first)
    while size < length and (line := next(lines, None)) is not None:
        parts.append(line)
        size += len(line) + 2
    if size > length:
        raise ValueError("a string is longer than announced")
    return "\r\n".join(parts)


def _latin1_to_utf8(text: str) -> str:
    return text.encode("latin-1").decode(errors="replace")


def _parse_simple_reply(line: str) -> object:
    kind, text = line[:1], line[1:]
    if kind == ":":
        return int(text)
    if kind in ("$", "*"):
        return [] if line == "*0" else None
    if kind not in ("+", "-"):
        raise ValueError("unknown reply type")
    return _latin1_to_utf8(text) if kind == "+" else ErrorReply(_latin1_to_utf8(text))


class RedisConnection(asyncio.Protocol):
    """A connection to a Redis server.

    `on_idle_close` is called if the connection is lost between two requests.
    """

    def __init__(self, on_idle_close: Callable[[], None]) -> None:
        self.error: Exception | None = None
        """The reason why the connection is closed, or None while it is open."""
        self._on_idle_close = on_idle_close
        self._parser = ReplyParser()
        self._transport: asyncio.Transport | None = None
        self._waiter: asyncio.Future[None] | None = None
        self._expected = 0

    async def open(self, host: str, port: int, tls: ssl.SSLContext | None) -> None:
        await asyncio.get_running_loop().create_connection(
            lambda: self,
            sock=await open_socket(host, port),
            ssl=tls,
            server_hostname=host if tls else None,
        )

    async def execute(self, commands: Sequence[Command]) -> list[object]:
        """Send a pipeline of commands, and return one reply for each."""
        parser = self._parser
        if self._transport is not None and self.error is None:
            parser.bytes_left, self._expected = REPLIES_MAX, len(commands)
            self._transport.write(encode_commands(commands))
            if len(parser.replies) < len(commands):
                self._waiter = asyncio.get_running_loop().create_future()
                try:
                    await self._waiter
                finally:
                    self._waiter = None
        replies, parser.replies = parser.replies, []
        if len(replies) == len(commands):
            return replies
        # A server that rejects a client sends one error and closes the connection.
        if replies and isinstance(replies[0], ErrorReply):
            raise replies[0]
        raise self.error or ValueError("more replies than commands")

    def close(self) -> None:
        self._on_idle_close = lambda: None
        if self._transport is not None:
            self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        try:
            self._parser.feed(data)
        except ValueError as error:
            self.error = self.error or error
            self.close()
        if len(self._parser.replies) >= self._expected:
            self._wake_waiter()

    def connection_lost(self, exc: Exception | None) -> None:
        self.error = self.error or exc or ConnectionResetError(ECONNRESET, "connection closed")
        if self._waiter is None:
            self._on_idle_close()
        self._wake_waiter()

    def _wake_waiter(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)
