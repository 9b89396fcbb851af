"""The host names for which the certificates of a cluster's members can be valid.

Members announce numeric addresses, and a connection always goes to that address. If the certificate
there doesn't list the IP address, the client connects again, and verifies the host name that the
cluster has announced with the address. Nothing resolves that name, and no request is sent before a
certificate has passed.

Commands and dashboards read one cluster, and share one table. A call of the public API uses
`private_hostnames`, so that one cluster can't influence the verification of another.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

NAME_MISMATCH_CODES: Final = (62, 64)
"""OpenSSL's verification codes for a wrong host name and a wrong IP address."""
NAMES_MAX: Final = 4
"""Maximum number of names to try at one address, which several members might have used in turn."""

_NamesByAddress = dict[tuple[str, int], tuple[str, ...]]
_shared: Final[_NamesByAddress] = {}
_current: Final[ContextVar[_NamesByAddress]] = ContextVar("hostnames", default=_shared)


def learn_hostname(address: str, hostname: str) -> None:
    """Accept a certificate for `hostname` at a member's address. An empty name changes nothing."""
    host, _, port = address.rpartition(":")
    if not hostname or not port.isdecimal():
        return
    host = host.strip("[]")
    names = names_to_verify(host, int(port))
    if hostname not in names:
        earlier = [name for name in names if name != host]
        _current.get()[host, int(port)] = (host, *earlier[2 - NAMES_MAX :], hostname)


def names_to_verify(host: str, port: int) -> tuple[str, ...]:
    """Return the names to try in turn, for as long as `is_name_mismatch` describes the failure."""
    return _current.get().get((host, port), (host,))


def prefer_name(host: str, port: int, verified: str) -> None:
    """Try a name first from now on, because the server's certificate has passed with it."""
    names = names_to_verify(host, port)
    if names[0] != verified:
        _current.get()[host, port] = (verified, *(name for name in names if name != verified))


def is_name_mismatch(error: BaseException | None) -> bool:
    """Return whether a handshake has failed because a trusted certificate is for another name."""
    return getattr(error, "verify_code", None) in NAME_MISMATCH_CODES


@contextmanager
def private_hostnames() -> Generator[None]:
    """Forget the names that the block learns when it ends, and hide them from other tasks."""
    token = _current.set(dict(_current.get()))
    try:
        yield
    finally:
        _current.reset(token)
