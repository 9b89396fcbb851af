"""Reads the certificates of the members' peer ports, which the client API doesn't report.

A probe is a TLS handshake that sends no certificate and no request. A member can log it as a
rejected connection, so probes are rare.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from math import inf
from typing import Final

from cluster.client.connection_log import ConnectionLog, log_connections
from cluster.client.connections import open_streams
from cluster.client.routing import current_route
from cluster.client.tls import certificate_reading_context
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.evidence import Caveat
from cluster.values.members import NodeId
from tui.engines.certificates import with_caveat, with_certificate_checks
from tui.engines.etcd.health.poll_result import PollResult
from tui.engines.poll import Poll
from tui.engines.poller import LOOPBACK
from tui.view.format import joined

INTERVAL_S: Final = 600.0
URGENT_INTERVAL_S: Final = 15.0
"""Seconds between two probes after a certificate's last known expiry."""
UNREAD_INTERVAL_S: Final = 60.0
CONNECT_TIMEOUT_S: Final = 1.0
"""Timeout of a direct connection. It is short, because firewalls often hide the peer port."""
TIMEOUT_S: Final = 4.0
"""Timeout of a handshake, and of a connection through a route."""


class PeerCertificateReader:
    def __init__(self) -> None:
        self._logs: dict[NodeId, ConnectionLog] = {}
        self._task: asyncio.Task[None] | None = None
        self._started_at = -inf

    async def add_checks(self, poll: Poll, result: PollResult) -> Poll:
        """Add the state of the peer certificates to a poll. Only the first probes delay it."""
        addresses = _tls_peer_addresses(result)
        if not addresses:
            return poll
        now_s, is_first = asyncio.get_running_loop().time(), self._task is None
        expires_s = min((x.certificate_expires_s or inf for x in self._logs.values()), default=inf)
        interval_s = URGENT_INTERVAL_S if expires_s < poll.at / 1e6 else INTERVAL_S
        if any(log.certificate_expires_s is None for log in self._logs.values()):
            interval_s = min(interval_s, UNREAD_INTERVAL_S)
        is_due = now_s - self._started_at > interval_s or addresses.keys() != self._logs.keys()
        if is_due and (self._task is None or self._task.done()):
            self._started_at = now_s
            self._task = asyncio.create_task(self._probe_all(addresses), name="etcd certificates")
            if is_first:
                await self._task
        logs = {name: self._logs.get(name, ConnectionLog()) for name in addresses}
        if unread := sorted(name for name in logs if logs[name].certificate_expires_s is None):
            text = (
                f"The peer certificate could not be read on {joined(unread)}, and is assumed valid"
            )
            poll = with_caveat(poll, Caveat("assumption", text))
        return with_certificate_checks(poll, logs, "peer")

    async def _probe_all(self, addresses: Mapping[NodeId, str | None]) -> None:
        logs = await asyncio.gather(*map(_probe, addresses.values()))
        self._logs = dict(zip(addresses, logs, strict=True))

    async def close(self) -> None:
        await cancel_and_wait(self._task)


def _tls_peer_addresses(result: PollResult) -> dict[NodeId, str | None]:
    """Return the TLS peer address of each running member, or None if only its host can reach it."""
    is_local = any(member.address.startswith(LOOPBACK) for member in result.answers.values())
    addresses: dict[NodeId, str | None] = {}
    for id_ in result.listed.keys() - (result.down - result.hung):
        for url in result.listed[id_].peers[:1]:
            scheme, _, address = url.partition("://")
            if scheme == "https":
                is_reachable = is_local or not address.startswith(LOOPBACK)
                addresses[result.names[id_]] = address if is_reachable else None
    return addresses


async def _probe(address: str | None) -> ConnectionLog:
    log = ConnectionLog()
    if address is None:
        return log
    host, _, port = address.rpartition(":")
    with log_connections(log), suppress(OSError, ValueError, OverflowError):
        async with asyncio.timeout(TIMEOUT_S if current_route() else CONNECT_TIMEOUT_S):
            _, writer = await open_streams(host, int(port))
        try:
            context, name = certificate_reading_context(), host.strip("[]")
            await writer.start_tls(context, server_hostname=name, ssl_handshake_timeout=TIMEOUT_S)
        finally:
            writer.transport.abort()
    return log
