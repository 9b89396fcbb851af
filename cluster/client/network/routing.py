"""The route that connections take, such as an SSH tunnel. Without a route, they are direct.

`cluster.client.network.connections.open_socket` consults this module. Blocking code calls
`open_blocking_socket` instead, because importing asyncio would slow down one-shot commands.
"""

from __future__ import annotations

import errno
import socket
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING, Final, Protocol

if TYPE_CHECKING:
    from concurrent.futures import Future

NO_ROUTE_CODES: Final = (errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EHOSTDOWN, errno.ENETDOWN)


class RouteBlockedError(OSError):
    """A failure of the route itself, which says nothing about the node behind it."""


class Route(Protocol):
    """A way to reach the hosts of a cluster. Any thread can use it."""

    maps_addresses: bool
    """Whether some announced addresses are replaced by others."""

    def connect(self, host: str, port: int) -> Future[socket.socket]:
        """Start to connect to a host, which the route resolves. The future fails with the OSError
        that a direct connection would raise, as far as the route can determine it.
        """
        ...

    def canonical_host(self, host: str) -> str:
        """Return the IP address of a host if the route knows it, and otherwise the host."""
        ...


_context_route: Final[ContextVar[Route | None]] = ContextVar("route", default=None)
_process_routes: Final[list[Route]] = []


def current_route() -> Route | None:
    """Return the route that new connections take, or None if they are direct."""
    return _context_route.get() or (_process_routes[-1] if _process_routes else None)


def canonical_host(host: str) -> str:
    """Return the same value for all names that the current route knows to be one host."""
    route = current_route()
    return host if route is None else route.canonical_host(host)


def silence_causes(direct_causes: str = "paused or hung") -> str:
    """Return the possible states of a node that accepts a connection but doesn't respond. A
    forwarded port accepts connections even if the node's host is down.
    """
    route = current_route()
    is_forwarded = route is not None and route.maps_addresses
    return f"down, {direct_causes}" if is_forwarded else direct_causes


@contextmanager
def use_route(route: Route, *, all_threads: bool = False) -> Generator[None]:
    """Send the connections of the current context through `route`. With `all_threads`, the route
    applies to the whole process.
    """
    token = _context_route.set(route)
    if all_threads:
        _process_routes.append(route)
    try:
        yield
    finally:
        _context_route.reset(token)
        if all_threads:
            _process_routes.remove(route)


def cancel_connect(attempt: Future[socket.socket]) -> None:
    """Cancel a connection attempt, or close its socket if the attempt has already succeeded."""
    if not attempt.cancel():
        attempt.add_done_callback(lambda done: done.exception() or done.result().close())


def most_informative_error(errors: Sequence[Exception]) -> Exception:
    """Return the error that stands for a host, given the errors of all its addresses.

    A refusal shows that the host is up, and a timeout that this computer has a route. The other
    errors often mean only that this computer lacks IPv6.
    """

    def rank(error: Exception) -> tuple[bool, bool, bool]:
        lacks_route = isinstance(error, OSError) and error.errno in NO_ROUTE_CODES
        is_refusal = isinstance(error, ConnectionRefusedError)
        return is_refusal, isinstance(error, TimeoutError), lacks_route

    return max(reversed(errors), key=rank)


def open_blocking_socket(host: str, port: int, timeout_s: float) -> socket.socket:
    """Open a TCP connection over the current route, and return a socket with this timeout."""
    route = current_route()
    if route is None:
        try:
            return socket.create_connection((host, port), timeout_s, all_errors=True)
        except ExceptionGroup as group:
            errors = group.exceptions
        # Inside the handler, the error would get the group that contains it as its context.
        raise most_informative_error(errors)
    attempt = route.connect(host, port)
    try:
        sock = attempt.result(timeout_s)
    except BaseException as error:
        cancel_connect(attempt)
        raise TimeoutError("timed out") if isinstance(error, TimeoutError) else error from None
    sock.settimeout(timeout_s)
    return sock
