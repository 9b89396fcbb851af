"""Opens all asynchronous connections. `open_socket` is the only function that does so.

Callers pass the host that a node announces, and never resolve it, because the name might be valid
only at the far end of the route (see `cluster.client.network.routing`). TLS verifies that same name.
"""

from __future__ import annotations

import asyncio
import errno
import os
import socket
from concurrent.futures import Future
from contextlib import suppress
from ssl import SSLContext
from threading import Thread
from typing import Any, Final

from cluster.client.network.connection_log import current_connection_log
from cluster.client.network.routing import cancel_connect, current_route, most_informative_error

NEXT_ADDRESS_S: Final = 1.0
"""Seconds after which the next address of a host is tried, if the host has another."""


async def open_socket(host: str, port: int) -> socket.socket:
    """Open a TCP connection over the current route, and return its non-blocking socket.

    An IPv6 address can be in brackets. Raises OSError, or UnicodeError for an invalid host name.
    """
    host, route = host.strip("[]"), current_route()
    log = current_connection_log()
    log.accepted, log.address = False, (host, port)
    if route is None:
        sock = await open_direct_socket(host, port)
        with suppress(OSError):  # The node might have reset the connection already.
            log.ip = sock.getpeername()[0]
    else:
        attempt = route.connect(host, port)
        try:
            sock = await asyncio.wrap_future(attempt)
        except asyncio.CancelledError:
            cancel_connect(attempt)
            raise
    log.accepted = True
    return sock


async def open_streams(
    host: str, port: int, tls: SSLContext | None = None
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Open a connection with `open_socket`, and return it as a pair of streams."""
    name = host.strip("[]") if tls else None
    sock = await open_socket(host, port)
    return await asyncio.open_connection(sock=sock, ssl=tls, server_hostname=name)


def connects_without_remapping() -> bool:
    """Return whether every connection goes to the address that the caller names. If not, a refused
    connection doesn't show what other clients experience.
    """
    route = current_route()
    return route is None or not route.maps_addresses


async def resolve_host(host: str) -> frozenset[str]:
    """Return the host and its IP addresses. Return only the host if a route resolves names."""
    infos = [] if current_route() else await _getaddrinfo(host, 0)
    return frozenset((host, *(str(info[4][0]) for info in infos)))


async def look_up_detached(host: str) -> None:
    """Look up a name on this machine, and raise OSError or UnicodeError if it doesn't resolve.

    The lookup has a daemon thread of its own, because a process that exits waits for the threads of
    its event loop, and an unresponsive resolver blocks those for ten seconds or more.
    """
    result: Future[None] = Future()
    result.set_running_or_notify_cancel()

    def look_up() -> None:
        try:
            socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM)
        except (OSError, UnicodeError) as error:
            result.set_exception(error)
        else:
            result.set_result(None)

    Thread(target=look_up, name="name lookup", daemon=True).start()
    await asyncio.wrap_future(result)


async def open_direct_socket(host: str, port: int) -> socket.socket:
    """Connect from this machine to the first address of the host that accepts the connection."""
    infos = await _getaddrinfo(host, port)
    errors: list[OSError] = []
    for info in infos:
        try:
            async with asyncio.timeout(None if info is infos[-1] else NEXT_ADDRESS_S):
                return await _connect(info[0], info[4])
        except OSError as error:
            errors.append(error)
    raise most_informative_error(errors)


async def _getaddrinfo(host: str, port: int) -> list[Any]:
    if not 0 <= port < 65_536:  # The resolver would truncate the number to another port.
        raise OSError(errno.EINVAL, "invalid port")
    try:  # An IP address needs no resolver thread and no IDNA encoding.
        ip = host.encode(errors="replace")
        return socket.getaddrinfo(ip, port, 0, socket.SOCK_STREAM, 0, socket.AI_NUMERICHOST)
    except socket.gaierror:
        return await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)


async def _connect(family: int, address: tuple[Any, ...]) -> socket.socket:
    """Connect to an IP address. uvloop's `sock_connect` would wait for a resolver thread."""
    loop, sock = asyncio.get_running_loop(), socket.socket(family, socket.SOCK_STREAM)
    try:
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if (code := sock.connect_ex(address)) == errno.EINPROGRESS:
            writable = asyncio.Event()
            loop.add_writer(sock.fileno(), writable.set)
            try:
                await writable.wait()
            finally:
                loop.remove_writer(sock.fileno())
            code = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if code:
            raise OSError(code, os.strerror(code))
    except BaseException:
        sock.close()
        raise
    return sock
