"""Reports TLS certificates that have expired or expire soon. This module does no I/O.

Open connections survive the expiry, so the cluster works until a node restarts. A server can also
replace its certificate while a connection stays open. A certificate therefore counts as expired
only if it had already expired when the server presented it.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Final

from msgspec.structs import replace

from cluster.client.connection_log import ConnectionLog
from cluster.values.evidence import Caveat
from cluster.values.findings import Finding
from cluster.values.members import NodeId
from tui.engines.poll import Poll
from tui.view.format import joined

EXPIRES_SOON_S: Final = 30 * 86_400


def with_certificate_checks(
    poll: Poll, logs: Mapping[NodeId, ConnectionLog], kind: str = "TLS"
) -> Poll:
    """Add an alarm for expired certificates, and a warning for those that expire soon."""
    expired: dict[NodeId, float] = {}
    expiring: dict[NodeId, float] = {}
    for name, log in logs.items():
        expires_s = log.certificate_expires_s
        if expires_s is not None and expires_s < poll.at / 1e6 + EXPIRES_SOON_S:
            (expired if log.certificate_expired else expiring)[name] = expires_s
    if expired:
        names = tuple(sorted(expired))
        alarm = Finding(
            "certificate-expired",
            f"The {kind} certificate has expired on {joined(names)}",
            f"new connections that verify it fail since {_format_date(min(expired.values()))}",
            names,
            next_step="renew it before you restart any node, because open connections still work",
            short_step="renew it before any restart",
        )
        findings = sorted((*poll.findings, alarm), key=lambda each: not each.alarm)
        poll = replace(poll, findings=tuple(findings))
    if expiring:
        where, date = joined(sorted(expiring)), _format_date(min(expiring.values()))
        text = f"The {kind} certificate expires soon on {where}; renew it before {date}"
        poll = with_caveat(poll, Caveat("certificate-expiring", text))
    return poll


def with_caveat(poll: Poll, caveat: Caveat) -> Poll:
    if poll.evidence is None:
        return poll
    return replace(poll, evidence=replace(poll.evidence, caveats=(*poll.evidence.caveats, caveat)))


def _format_date(time_s: float) -> str:
    return f"{datetime.fromtimestamp(time_s, UTC):%Y-%m-%d %H:%M} UTC"
