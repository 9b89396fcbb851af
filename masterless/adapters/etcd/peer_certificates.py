"""Reads the certificates of the members' peer ports, which the client API doesn't report."""

from __future__ import annotations

from contextlib import suppress

from cluster.client.network.connection_log import ConnectionLog
from cluster.client.network.tls import certificate_reading_context
from cluster.observe.polling.certificates import (
    CertificateReader,
    read_certificates,
    with_caveat,
    with_certificate_checks,
)
from cluster.observe.polling.poll import Poll
from cluster.observe.polling.poller import LOOPBACK
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Caveat
from masterless.adapters.etcd.health.poll_result import PollResult


class PeerCertificateReader(CertificateReader):
    def __init__(self) -> None:
        super().__init__()
        self._logs: dict[str | None, ConnectionLog] = {}
        """The log of each peer address."""

    async def add_checks(self, poll: Poll, result: PollResult) -> Poll:
        """Add the state of the peer certificates to a poll. Only the first handshakes delay it."""
        addresses = _tls_peer_addresses(result)
        if not addresses:
            return poll
        known = self._logs
        self._logs = {each: known.get(each) or _unread_log(each) for each in addresses.values()}
        if not known:
            await read_certificates(self._logs.values(), poll.at)
        self.refresh(self._logs.values(), poll.at)
        logs = {name: self._logs[address] for name, address in addresses.items()}
        if unread := sorted(name for name in logs if logs[name].certificate_expires_s is None):
            text = (
                f"The peer certificate could not be read on {joined(unread)}, and is assumed valid"
            )
            poll = with_caveat(poll, Caveat("assumption", text))
        return with_certificate_checks(poll, logs, "peer")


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


def _unread_log(address: str | None) -> ConnectionLog:
    log = ConnectionLog()
    host, _, port = (address or "").rpartition(":")
    with suppress(ValueError):
        log.handshake = host.strip("[]"), int(port), certificate_reading_context()
    return log
