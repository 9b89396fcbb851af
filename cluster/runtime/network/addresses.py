"""Parse, resolve and bind `host:port` addresses.

A node uses the same port number for UDP and TCP, so one address identifies both sockets.
"""

from __future__ import annotations

import errno
import re
import socket
from functools import lru_cache
from typing import Final, Literal

from cluster.runtime.exhaustion import ADVICE
from cluster.util.errors import ClassifiedError
from cluster.values.members import Address

PORT_MAX: Final = 65_535
_HOST: Final = re.compile(r"[A-Za-z0-9_:.-]{1,253}\Z")
BIND_TRIES: Final = 20
BACKLOG: Final = 512
RECEIVE_BUFFER_BYTES: Final = 1 << 20
"""Size of the UDP receive buffer, which must absorb a burst of gossip while the node is busy."""


HostAndPort = tuple[str, int]
BindErrorKind = Literal[
    "address-in-use", "bad-address", "cannot-listen", "foreign-address", "local-address",
    "no-free-port", "port-not-permitted", "unknown-host",
]  # fmt: skip


class BindError(ClassifiedError[BindErrorKind]):
    """A socket cannot be bound to the requested address. The message suggests a fix."""


@lru_cache(maxsize=4_096)
def parse_address(address: str) -> HostAndPort | None:
    """Parse a numeric address such as `127.0.0.1:7400` or `[::1]:7400` into its host and port.

    Return None for any other input, including a host name. Resolve names beforehand with
    `resolve_address`, because a DNS lookup during protocol handling would block the whole node.
    """
    host, colon, digits = address.rpartition(":")
    host = host.removeprefix("[").removesuffix("]")
    if not colon or not (digits.isascii() and digits.isdigit()) or len(digits) > 5:
        return None
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        socket.inet_pton(family, host)
    except (OSError, ValueError):
        return None
    port = int(digits)
    return (host, port) if port <= PORT_MAX else None


_IPV4_MAPPED_PREFIX: Final = "::ffff:"
"""Prefix of an IPv4-mapped IPv6 address, as used by dual-stack sockets (RFC 4291, 2.5.5.2)."""


@lru_cache(maxsize=4_096)
def format_address(host: str, port: int) -> Address:
    host = unmap_ipv4_host(host)
    return Address(f"[{host}]:{port}" if ":" in host else f"{host}:{port}")


def unmap_ipv4_host(host: str) -> str:
    """Convert an IPv4-mapped IPv6 address to plain IPv4, and return any other host unchanged."""
    return host.removeprefix(_IPV4_MAPPED_PREFIX) if "." in host else host


def to_ipv4_mapped_host(host: str) -> str:
    """Convert an IPv4 address to the IPv4-mapped form that a dual-stack socket requires."""
    return host if ":" in host else _IPV4_MAPPED_PREFIX + host


def split_host_port(address: str) -> HostAndPort | None:
    """Split an address into its host, which may be a name, and its port. Return None if it is
    invalid.
    """
    host, colon, digits = address.rpartition(":")
    host = host.removeprefix("[").removesuffix("]")
    if not colon or not _HOST.match(host) or not (digits.isascii() and digits.isdigit()):
        return None
    return (host, int(digits)) if len(digits) <= 5 and int(digits) <= PORT_MAX else None


def resolve_address(address: str, preferred: str = "") -> Address | None:
    """Resolve an address such as `localhost:7400` to a numeric address, or return None on failure.

    Prefer `preferred` if it is among the results. This call blocks, so don't use it on the event loop.
    """
    results = resolve_all(address)
    return Address(preferred) if preferred in results else next(iter(results), None)


def resolve_all(address: str) -> tuple[Address, ...]:
    """Return all numeric addresses of `host:port`, in the resolver's order of preference.

    The result is empty if the name cannot be resolved. This call blocks.
    """
    if parse_address(address) is not None:
        return (Address(address),)
    endpoint = split_host_port(address)
    if endpoint is None:
        return ()
    try:
        results = socket.getaddrinfo(*endpoint, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError, OverflowError):
        return ()
    families = (socket.AF_INET, socket.AF_INET6)
    addresses = (format_address(str(p[0]), int(p[1])) for f, *_, p in results if f in families)
    return tuple(dict.fromkeys(addresses))


def is_loopback(host: str) -> bool:
    """Return whether `host` is an IPv4 or IPv6 loopback address."""
    return host.startswith("127.") or host == "::1"


def is_loopback_or_link_local(host: str) -> bool:
    """Return whether `host` is a loopback address or an IPv6 link-local address."""
    return is_loopback(host) or re.match("fe[89ab]", host) is not None


def is_wildcard(host: str) -> bool:
    """Return whether `host` is a wildcard address, which cannot be advertised to peers."""
    return host in ("0.0.0.0", "::", "")


def bind_udp_and_tcp(address: str, *, listens: bool = True) -> tuple[socket.socket, socket.socket]:
    """Return a UDP socket and a TCP socket that are bound to the same port. If `listens` is false,
    the TCP socket refuses connections until `start_listening`.
    """
    host, requested_port = _resolve_bind_address(address, example_port=7400)
    for _ in range(BIND_TRIES):
        udp_socket = _bind_socket(host, requested_port, socket.SOCK_DGRAM)
        try:
            port: int = udp_socket.getsockname()[1]
            return udp_socket, _bind_socket(host, port, socket.SOCK_STREAM, listens=listens)
        except BindError:
            udp_socket.close()
            # The port is in use for TCP. Retry with another port unless the caller chose this one.
            if requested_port:
                raise
    raise BindError(
        f"Cannot find a port on {host} that is free for both UDP and TCP. {ADVICE['no-free-port']}",
        kind="no-free-port",
    )


def bind_listener(address: str, *, listens: bool = True) -> socket.socket:
    host, port = _resolve_bind_address(address, example_port=7500)
    return _bind_socket(host, port, socket.SOCK_STREAM, listens=listens)


def start_listening(*sockets: socket.socket) -> None:
    """Accept connections on bound sockets. Another program can take their ports until then."""
    for sock in sockets:
        try:
            sock.listen(BACKLOG)
        except OSError as error:
            raise _bind_error(bound_address(sock), error) from None


def _resolve_bind_address(address: str, example_port: int) -> HostAndPort:
    endpoint = parse_address(resolve_address(address) or "")
    if endpoint is None:
        raise BindError(
            f"{address} is not a valid address. Use HOST:PORT, for example 127.0.0.1:{example_port}.",
            kind="bad-address",
        )
    return endpoint


def bound_address(sock: socket.socket) -> Address:
    host, port = sock.getsockname()[:2]
    return format_address(host, port)


def _bind_socket(
    host: str, port: int, kind: socket.SocketKind, *, listens: bool = False
) -> socket.socket:
    sock = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, kind)
    try:
        sock.setblocking(False)
        if kind == socket.SOCK_STREAM:
            # Allow the port to be reused while earlier connections are still in TIME_WAIT.
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        else:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
        if host == "::":
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        sock.bind((host, port))
        if listens:
            sock.listen(BACKLOG)
    except OSError as error:
        sock.close()
        if port == 0 and error.errno == errno.EADDRINUSE:
            message = f"No port is free on {host}. {ADVICE['no-free-port']}"
            raise BindError(message, kind="no-free-port") from None
        raise _bind_error(format_address(host, port), error) from None
    return sock


def _bind_error(address: Address, error: OSError) -> BindError:
    match error.errno:
        case errno.EADDRINUSE:
            return BindError(
                f"{address} is in use by another program. Stop that program, choose another "
                "port, or use port 0 to select a free one.",
                kind="address-in-use",
            )
        case errno.EADDRNOTAVAIL:
            message = (
                f"{address} is not an address of this computer. Use the address of a local "
                "network interface."
            )
            return BindError(message, kind="foreign-address")
        case errno.EACCES | errno.EPERM:
            message = f"Cannot listen on {address}: permission denied. Choose a port above 1023."
            return BindError(message, kind="port-not-permitted")
        case _:
            message = f"Cannot listen on {address}: {error.strerror}. Choose another address."
            return BindError(message, kind="cannot-listen")
