"""The findings and sentences about TLS certificates, for masterless nodes and external systems."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Final

from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Caveat
from cluster.values.observer.findings import Finding

EXPIRES_SOON_S: Final = 30 * 86_400


def expired_finding(expiries_s: Mapping[NodeId, float], kind: str = "TLS") -> Finding:
    """Return the alarm about expired certificates, without a next step. An unknown time is 0."""
    names = tuple(sorted(expiries_s))
    since_s = min(expiries_s.values())
    since = f" since {format_expiry(since_s)}" if since_s else ""
    return Finding(
        "certificate-expired",
        f"The {kind} certificate has expired on {joined(names)}",
        f"new connections that verify it fail{since}",
        names,
    )


def expiring_caveat(expiries_s: Mapping[NodeId, float], kind: str = "TLS") -> Caveat:
    where, date = joined(sorted(expiries_s)), format_expiry(min(expiries_s.values()))
    text = f"The {kind} certificate expires soon on {where}; renew it before {date}"
    return Caveat("certificate-expiring", text)


def format_expiry(time_s: float) -> str:
    return f"{datetime.fromtimestamp(time_s, UTC):%Y-%m-%d %H:%M} UTC"
