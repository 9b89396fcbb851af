"""Reports TLS certificates that have expired, that expire soon, or whose renewal is invalid.

Open connections survive the expiry, so the cluster works until a node restarts. A server can also
replace its certificate while a connection stays open. A certificate therefore counts as expired
only if it had already expired when the server presented it, and the handshake is repeated on a
separate connection that carries no request. A server can log such a connection, so they are rare.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from cluster.client.network.connection_log import ConnectionLog, log_connections
from cluster.client.network.connections import open_streams
from cluster.client.network.routing import current_route
from cluster.config import TimeUs
from cluster.observe.polling.poll import Poll
from cluster.observe.view.certificates import EXPIRES_SOON_S, expired_finding, expiring_caveat
from cluster.runtime.tasks import cancel_and_wait
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Caveat
from cluster.values.observer.findings import Finding

INTERVAL_S: Final = 600.0
"""Seconds between two handshakes with a server whose certificate causes no warning."""
WARNING_INTERVAL_S: Final = 60.0
EXPIRED_INTERVAL_S: Final = 15.0
"""Seconds between two handshakes with a server whose certificate causes an alarm."""
CONCURRENT_HANDSHAKES_MAX: Final = 100
CONNECT_TIMEOUT_S: Final = 1.0
"""Timeout of a direct connection. It is short, because firewalls often hide etcd's peer port."""
TIMEOUT_S: Final = 4.0
"""Timeout of a handshake, and of a connection through a route."""


class CertificateReader:
    """Keeps the certificates in connection logs up to date."""

    def __init__(self) -> None:
        self._task: asyncio.Task[None] | None = None

    def refresh(self, logs: Iterable[ConnectionLog], now: TimeUs) -> None:
        """Repeat the handshakes that are due, in the background."""
        if self._task is not None and not self._task.done():
            return
        due = [log for log in logs if log.handshake and _is_due(log, now / 1e6)]
        if due:
            reads = read_certificates(due[:CONCURRENT_HANDSHAKES_MAX], now)
            self._task = asyncio.create_task(reads, name="certificates")

    async def close(self) -> None:
        await cancel_and_wait(self._task)


def _is_due(log: ConnectionLog, now_s: float) -> bool:
    age_s, expires_s = now_s - log.handshake_s, log.certificate_expires_s
    if _is_renewal_rejected(log) or (expires_s is not None and expires_s < now_s):
        return age_s > EXPIRED_INTERVAL_S
    if expires_s is None or expires_s < now_s + EXPIRES_SOON_S:
        return age_s > WARNING_INTERVAL_S
    return age_s > INTERVAL_S


def _is_renewal_rejected(log: ConnectionLog) -> bool:
    """Return whether a certificate that fails verification has replaced one that passed. A server
    that was never trusted can't be polled, and that has its own error.
    """
    return log.was_verified and bool(log.certificate_rejection)


async def read_certificates(logs: Iterable[ConnectionLog], now: TimeUs) -> None:
    """Repeat the handshake of each log. If no certificate arrives, the previous one remains."""
    await asyncio.gather(*(_read_certificate(log, now) for log in logs))


async def _read_certificate(log: ConnectionLog, now: TimeUs) -> None:
    if log.handshake is None:
        return
    host, port, context = log.handshake
    log.handshake_s, probe = now / 1e6, ConnectionLog()
    with log_connections(probe), suppress(OSError, ValueError, OverflowError):
        async with asyncio.timeout(TIMEOUT_S if current_route() else CONNECT_TIMEOUT_S):
            _, writer = await open_streams(host, port)
        try:
            await writer.start_tls(context, server_hostname=host, ssl_handshake_timeout=TIMEOUT_S)
        finally:
            writer.close()
    if probe.certificate_expires_s is not None:
        log.certificate_expires_s = probe.certificate_expires_s
        log.certificate_expired = probe.certificate_expired
        log.certificate_rejection = probe.certificate_rejection
        log.was_verified |= probe.was_verified


def with_certificate_checks(
    poll: Poll, logs: Mapping[NodeId, ConnectionLog], kind: str = "TLS"
) -> Poll:
    """Add alarms for expired and rejected certificates, and a warning for those that expire soon."""
    rejected: dict[NodeId, str] = {}
    expired: dict[NodeId, float] = {}
    expiring: dict[NodeId, float] = {}
    for name, log in logs.items():
        expires_s = log.certificate_expires_s
        if _is_renewal_rejected(log):
            rejected[name] = log.certificate_rejection
        elif expires_s is not None and expires_s < poll.at / 1e6 + EXPIRES_SOON_S:
            (expired if log.certificate_expired else expiring)[name] = expires_s
    if rejected:
        names = tuple(sorted(rejected))
        alarm = Finding(
            "certificate-rejected",
            f"The new {kind} certificate fails verification on {joined(names)}",
            rejected[names[0]].removesuffix("."),
            names,
            short_step="correct it before any restart",
        ).with_steps(
            [
                "correct it before you restart any node, because open connections still work",
                "if it has a new CA, add that CA to the file of ?cacert=",
            ]
        )
        poll = _with_alarm(poll, alarm)
    if expired:
        alarm = replace(
            expired_finding(expired, kind),
            next_step="renew it before you restart any node, because open connections still work",
            short_step="renew it before any restart",
        )
        poll = _with_alarm(poll, alarm)
    if expiring:
        poll = with_caveat(poll, expiring_caveat(expiring, kind))
    return poll


def _with_alarm(poll: Poll, alarm: Finding) -> Poll:
    findings = sorted((*poll.findings, alarm), key=lambda each: not each.alarm)
    return replace(poll, findings=tuple(findings))


def with_caveat(poll: Poll, caveat: Caveat) -> Poll:
    if poll.evidence is None:
        return poll
    return replace(poll, evidence=replace(poll.evidence, caveats=(*poll.evidence.caveats, caveat)))
