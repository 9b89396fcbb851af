"""Addresses as text (`host:port`), and sockets bound to them.

A node has one number for both its UDP and its TCP port, so that one address names it.
"""

from __future__ import annotations

import errno
import re
import socket
from functools import lru_cache
from typing import Final, Literal

from cluster.errors import ClassifiedError
from cluster.membership.members import Address

PORT_MAX: Final = 65_535
_HOST: Final = re.compile(r"[A-Za-z0-9_:.-]{1,253}\Z")
BIND_TRIES: Final = 20
BACKLOG: Final = 512
RECEIVE_BUFFER_BYTES: Final = 1 << 20
"""Room for a burst of gossip while the node is busy with something else."""


BindErrorKind = Literal[
    "address-in-use", "bad-address", "cannot-listen", "foreign-address", "local-address",
    "no-free-port", "port-not-permitted", "unknown-host",
]  # fmt: skip


class BindError(ClassifiedError[BindErrorKind]):
    """A port cannot be had. Its text is one sentence that says what to do."""


@lru_cache(maxsize=4_096)
def parse_address(address: str) -> tuple[str, int] | None:
    """Host and port of `127.0.0.1:7400` or `[::1]:7400`; None for anything else.

    Hosts are numeric: whoever takes names from people resolves them first (`resolve`), because a
    look-up in the middle of the protocol would stop the whole node.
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


_MAPPED: Final = "::ffff:"
"""How a socket of both families names what came over IPv4 (RFC 4291, 2.5.5.2)."""


@lru_cache(maxsize=4_096)
def format_address(host: str, port: int) -> Address:
    host = plain_host(host)
    return Address(f"[{host}]:{port}" if ":" in host else f"{host}:{port}")


def plain_host(host: str) -> str:
    """A host as others know it, whichever socket it reached."""
    return host.removeprefix(_MAPPED) if "." in host else host


def mapped_host(host: str) -> str:
    """A host as a socket of both families sends to it."""
    return host if ":" in host else _MAPPED + host


def split_name(address: str) -> tuple[str, int] | None:
    """Host, be it a name, and port; None if it cannot be that."""
    host, colon, digits = address.rpartition(":")
    host = host.removeprefix("[").removesuffix("]")
    if not colon or not _HOST.match(host) or not (digits.isascii() and digits.isdigit()):
        return None
    return (host, int(digits)) if len(digits) <= 5 and int(digits) <= PORT_MAX else None


def resolve_address(address: str, known: str = "") -> Address | None:
    """The numeric address of `localhost:7400` and the like, or None: `known` if it is still one of several.
    Blocks: not for the protocol."""
    found = resolve_all(address)
    return Address(known) if known in found else next(iter(found), None)


def resolve_all(address: str) -> tuple[Address, ...]:
    """All numeric addresses that a name stands for, the system's favourite first; none if nobody knows it.
    Blocks."""
    if parse_address(address) is not None:
        return (Address(address),)
    place = split_name(address)
    if place is None:
        return ()
    try:
        found = socket.getaddrinfo(*place, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError, OverflowError):
        return ()
    families = (socket.AF_INET, socket.AF_INET6)
    places = (format_address(str(p[0]), int(p[1])) for f, *_, p in found if f in families)
    return tuple(dict.fromkeys(places))


def is_loopback(host: str) -> bool:
    """Whether only this computer can reach it."""
    return host.startswith("127.") or host == "::1"


def is_local(host: str) -> bool:
    """Whether no other computer can dial it as it is: also an IPv6 address that holds on one cable only."""
    return is_loopback(host) or re.match("fe[89ab]", host) is not None


def is_wildcard(host: str) -> bool:
    """Whether it means every address of this computer, and so cannot be told to others."""
    return host in ("0.0.0.0", "::", "")


def bind_pair(address: str) -> tuple[socket.socket, socket.socket]:
    """A UDP socket and a listening TCP socket of the same number."""
    numeric = resolve_address(address)
    place = None if numeric is None else parse_address(numeric)
    if place is None:
        raise BindError(
            f"{address} is not an address; write it as 127.0.0.1:7400.", kind="bad-address"
        )
    host, wanted = place
    for _ in range(BIND_TRIES):
        datagrams = _bound(host, wanted, socket.SOCK_DGRAM)
        try:
            port: int = datagrams.getsockname()[1]
            return datagrams, _bound(host, port, socket.SOCK_STREAM)
        except BindError:
            datagrams.close()
            # The same number was taken for TCP: another one will do, if any will.
            if wanted:
                raise
    raise BindError(
        f"No port on {host} is free for both UDP and TCP; try again.", kind="no-free-port"
    )


def bind_listener(address: str) -> socket.socket:
    numeric = resolve_address(address)
    place = None if numeric is None else parse_address(numeric)
    if place is None:
        raise BindError(
            f"{address} is not an address; write it as 127.0.0.1:7500.", kind="bad-address"
        )
    return _bound(*place, socket.SOCK_STREAM)


def bound_address(bound: socket.socket) -> Address:
    host, port = bound.getsockname()[:2]
    return format_address(host, port)


def _bound(host: str, port: int, kind: socket.SocketKind) -> socket.socket:
    fresh = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, kind)
    try:
        fresh.setblocking(False)
        if kind == socket.SOCK_STREAM:
            # A port whose last connections are still in TIME_WAIT may be taken again at once.
            fresh.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        else:
            fresh.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
        if host == "::":
            fresh.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        fresh.bind((host, port))
        if kind == socket.SOCK_STREAM:
            fresh.listen(BACKLOG)
    except OSError as error:
        fresh.close()
        raise _bind_error(format_address(host, port), error) from None
    return fresh


def _bind_error(address: Address, error: OSError) -> BindError:
    match error.errno:
        case errno.EADDRINUSE:
            return BindError(
                f"{address} is in use by another program; if that is this node already, stop it first, "
                "else choose another port, or 0 for any.",
                kind="address-in-use",
            )
        case errno.EADDRNOTAVAIL:
            message = f"{address} is not an address of this computer; choose one that is."
            return BindError(message, kind="foreign-address")
        case errno.EACCES | errno.EPERM:
            message = f"This user may not listen at {address}; choose a port above 1023."
            return BindError(message, kind="port-not-permitted")
        case _:
            message = f"Cannot listen at {address} ({error.strerror}); choose another address."
            return BindError(message, kind="cannot-listen")
