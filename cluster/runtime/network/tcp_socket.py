"""Queries and options of the socket under a TCP transport.

The peer can reset a connection at any moment, and the event loop then closes the socket before it notifies
the protocol. asyncio reports the use of such a socket with `OSError`, and uvloop also with `ValueError`.
The functions here tolerate both.
"""

from __future__ import annotations

import asyncio
import fcntl
import socket
import struct
import sys
import termios
from contextlib import suppress
from typing import Final, Literal, NamedTuple

from cluster.runtime.network.addresses import HostAndPort

_SOCKET_GONE: Final = (OSError, ValueError)
KEEPALIVE: Final = {"TCP_KEEPIDLE": 2, "TCP_KEEPALIVE": 2, "TCP_KEEPINTVL": 1, "TCP_KEEPCNT": 3}
"""Socket options with which the kernel closes an idle connection 5 seconds after the last packet from the
peer. `TCP_KEEPALIVE` is the name of `TCP_KEEPIDLE` on macOS."""
_TCP_INFO: Final = struct.Struct("=2xB13xI")
"""`tcpi_retransmits` and `tcpi_snd_mss` of Linux's `struct tcp_info`."""


class SendQueueState(NamedTuple):
    """The state of the kernel's send queue of one connection."""

    unacknowledged_bytes: int
    retransmissions: int
    """Consecutive retransmissions of the oldest unacknowledged segment."""
    segment_bytes_max: int


def endpoint_address(
    transport: asyncio.BaseTransport, which: Literal["sockname", "peername"]
) -> HostAndPort | None:
    """Return the host and port of one end of a connection, or None if the connection is gone."""
    with suppress(*_SOCKET_GONE):
        if address := transport.get_extra_info(which):
            return address[0], address[1]
    return None


def enable_keepalive(transport: asyncio.BaseTransport) -> None:
    """Enable TCP keepalive, so that the kernel detects a network failure while the connection is
    idle.
    """
    if transport.is_closing():
        return
    with suppress(*_SOCKET_GONE):
        if (connection := transport.get_extra_info("socket")) is not None:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for name, value in KEEPALIVE.items():
                if hasattr(socket, name):
                    connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


def read_send_queue(transport: asyncio.BaseTransport) -> SendQueueState | None:
    """Return the state of the send queue, or None if the connection is gone or the system is not Linux."""
    if sys.platform != "linux" or transport.is_closing():
        return None
    with suppress(*_SOCKET_GONE):
        if (connection := transport.get_extra_info("socket")) is not None:
            info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)
            queued = fcntl.ioctl(connection.fileno(), termios.TIOCOUTQ, bytes(4))
            return SendQueueState(int.from_bytes(queued, sys.byteorder), *_TCP_INFO.unpack(info))
    return None
