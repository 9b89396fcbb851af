"""Turns the TLS handshakes with masterless nodes into facts about their certificates.

`status` reads them from the connections of its own requests. A dashboard's streams outlive a
certificate, so `CertificateWatcher` opens new connections, which carry no token.

If the handshake fails at the address that the user gave, no node is read, so `status` exits with 3.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from cluster.client.network.connection_log import ConnectionLog, log_connections
from cluster.client.network.routing import current_route
from cluster.client.network.tls_errors import classify_tls_error, tls_error_detail
from cluster.facts.observer import CertificatesObserved
from cluster.values.members import Address, MemberRecord, NodeId
from cluster.values.observer.certificates import ObservedCertificate, TlsFailure

INTERVAL_S: Final = 5.0
"""Seconds between two handshakes with a node."""
PAUSE_MIN_S: Final = 0.25
"""Minimum number of seconds between two rounds of handshakes."""


def observed_certificate(member: MemberRecord, log: ConnectionLog) -> ObservedCertificate | None:
    """Return what the log of one request shows, or None if no handshake with the member began."""
    if not log.server_name:
        return None
    failure = _classify_handshake(log)
    if failure == "unfinished" and current_route() is not None:
        return None  # A forwarded port accepts connections even if its target doesn't.
    hostname = member.http_hostname if log.server_name == member.http_hostname else ""
    if failure not in ("", "expired"):
        return ObservedCertificate(member.name, failure, tls_error_detail(log.tls_error), hostname)
    return ObservedCertificate(
        member.name,
        failure,
        hostname=hostname,
        expires_s=int(log.certificate_expires_s or 0),
        lifetime_s=int(log.certificate_lifetime_s),
        is_ca_expiring_first=log.is_ca_expiring_first,
    )


def _classify_handshake(log: ConnectionLog) -> TlsFailure:
    error = log.tls_error
    if error is None:
        return "" if log.was_verified else "unfinished"
    return classify_tls_error(error)


class WatchedNode(NamedTuple):
    """A member whose certificate a dashboard checks."""

    member: MemberRecord
    advertised: Address | None
    """The member's own address, unless it is of no use from here."""
    connected: Address | None
    """The address of the member's open stream, if it has one."""


class CertificateWatcher:
    """Reports each change of the certificates that the nodes present to new connections."""

    def __init__(
        self,
        nodes: Callable[[], Iterable[WatchedNode]],
        request: Callable[[Address], Awaitable[object]],
        emit: Callable[[CertificatesObserved], None],
    ) -> None:
        """`request` sends a request over a new connection, and ignores its failure."""
        self._nodes, self._request, self._emit = nodes, request, emit
        self._reported: Mapping[NodeId, ObservedCertificate] = {}
        self._checking = asyncio.Lock()
        self.wake = asyncio.Event()
        """Event that starts the next round early, because a stream has opened or failed."""

    @property
    def reached(self) -> Iterable[NodeId]:
        """The nodes whose hosts have accepted a connection."""
        return self._reported.keys()

    async def run(self) -> None:
        """Check all nodes periodically, until the task is cancelled."""
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(INTERVAL_S):
                    await self.wake.wait()
            await self.check_all()
            await asyncio.sleep(PAUSE_MIN_S)

    async def check_all(self) -> None:
        async with self._checking:
            self.wake.clear()
            nodes = sorted(self._nodes(), key=lambda node: node.member.name)
            results = await asyncio.gather(*map(self._check, nodes))
            current = {each.node: each for each in results if each is not None}
            if current != self._reported:
                self._reported = current
                self._emit(CertificatesObserved(tuple(current.values())))

    async def _check(self, node: WatchedNode) -> ObservedCertificate | None:
        """Prefer the member's own address, because the user's address can be a load balancer. The
        user's address decides if the other one fails, as it does for `status`.
        """
        result = await self._handshake(node.member, node.advertised)
        if node.connected != node.advertised and (result is None or result.failure):
            result = await self._handshake(node.member, node.connected) or result
        if node.connected and (result is None or result.failure == "unfinished"):
            earlier = self._reported.get(node.member.name)  # No certificate has replaced it.
            return None if earlier is None or earlier.failure == "unfinished" else earlier
        return result

    async def _handshake(
        self, member: MemberRecord, address: Address | None
    ) -> ObservedCertificate | None:
        if address is None:
            return None
        log = ConnectionLog()
        with log_connections(log):
            await self._request(address)
        return observed_certificate(member, log)
