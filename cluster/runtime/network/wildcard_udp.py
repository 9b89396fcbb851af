"""A UDP socket that listens on all addresses of a host, and can respond from any one of them.

The kernel normally chooses the source address of such a socket's datagrams by their route. A peer
that has sent a datagram to a secondary address would then get the response from another address,
and couldn't match the two. The event loop's own transport doesn't report the address at which a
datagram arrived, so this one reads it from the packet information (RFC 3542, section 6).
"""

from __future__ import annotations

import asyncio
import socket
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from cluster.runtime.network.addresses import HostAndPort

DATAGRAM_BYTES_MAX: Final = 65_536
READS_MAX: Final = 32
"""Maximum number of datagrams that are read before the event loop continues with other work."""
_INFO_BYTES_MAX: Final = 64
_ANY_INTERFACE: Final = bytes(4)
# Python 3.11 lacks this constant.
_IP_PKTINFO: Final[int] = getattr(socket, "IP_PKTINFO", 26 if sys.platform == "darwin" else 8)

ControlMessage = tuple[int, int, bytes]


class WildcardUdpSocket:
    """Reads and writes a non-blocking UDP socket that is bound to a wildcard address."""

    def __init__(self, sock: socket.socket, receive: Callable[[bytes, HostAndPort], None]) -> None:
        self._socket = sock
        self._receive = receive
        self._arrival: list[ControlMessage] = []
        """The packet information of the latest datagram."""
        # On a system without these options, the kernel chooses every source address.
        with suppress(OSError, AttributeError):
            if sock.family == socket.AF_INET6:
                sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
            else:
                sock.setsockopt(socket.IPPROTO_IP, _IP_PKTINFO, 1)
        self._loop = asyncio.get_running_loop()
        self._loop.add_reader(sock.fileno(), self._read)

    def sendto(self, data: bytes, destination: HostAndPort) -> None:
        """Send a datagram. A failure counts as packet loss, which the protocol detects itself."""
        with suppress(OSError):
            self._socket.sendto(data, destination)

    def respond(self, data: bytes, destination: HostAndPort) -> None:
        """Send a datagram from the address at which the latest datagram arrived."""
        try:
            self._socket.sendmsg([data], map(_as_source, self._arrival), 0, destination)
        except OSError:
            self.sendto(data, destination)

    def is_closing(self) -> bool:
        return self._socket.fileno() < 0

    def close(self) -> None:
        if not self.is_closing():
            self._loop.remove_reader(self._socket.fileno())
            self._socket.close()

    def _read(self) -> None:
        for _ in range(READS_MAX):
            try:
                received = self._socket.recvmsg(DATAGRAM_BYTES_MAX, _INFO_BYTES_MAX)
            except OSError:
                return
            data, self._arrival, _flags, source = received
            self._receive(data, source)


def _as_source(arrival: ControlMessage) -> ControlMessage:
    """Make the destination of a received datagram a source, and leave the interface to the route."""
    level, kind, info = arrival
    if level == socket.IPPROTO_IPV6:
        return level, kind, info[:16] + _ANY_INTERFACE  # struct in6_pktinfo
    destination = info[8:12]
    return level, kind, _ANY_INTERFACE + destination + destination  # struct in_pktinfo
