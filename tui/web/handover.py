"""Opens a connection from a web server's process to the dashboard or the stage that started it."""

from __future__ import annotations

import asyncio
import socket
from typing import Final

RECEIPT_TIMEOUT_S: Final = 5.0
"""Longest wait for the first data. A receiver that rejects the connection sends none."""


async def hand_over_connection(channel: socket.socket, permission: bytes) -> socket.socket:
    """Send one end of a new socket pair over `channel`, and return the other end.

    This process keeps its copy of the sent end until data arrives, because macOS can shut down a socket
    whose only reference is in transit.
    """
    own_end, sent_end = socket.socketpair()
    with sent_end:
        try:
            socket.send_fds(channel, [permission], [sent_end.fileno()])
            await _wait_for_data(own_end)
        except BaseException:
            own_end.close()
            raise
    return own_end


async def _wait_for_data(connection: socket.socket) -> None:
    loop, readable = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(connection.fileno(), readable.set)
    timer = loop.call_later(RECEIPT_TIMEOUT_S, readable.set)
    try:
        await readable.wait()
    finally:
        timer.cancel()
        loop.remove_reader(connection.fileno())
