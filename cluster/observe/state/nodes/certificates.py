"""Selects the masterless nodes whose certificates have expired, or expire soon."""

from __future__ import annotations

from cluster.config import SECOND
from cluster.observe.state.nodes.agreement import MemberViews
from cluster.observe.state.nodes.request_failures import member_failures
from cluster.observe.view.certificates import EXPIRES_SOON_S
from cluster.observe.view.model import ClusterView
from cluster.values.observer.certificates import WARNING_SHARE, ObservedCertificate


def expired_certificates(view: ClusterView, membership: MemberViews) -> list[ObservedCertificate]:
    failing = member_failures(view, membership)
    expired = (each for each in view.observed.certificates if each.failure == "expired")
    return [each for each in expired if each.node in failing]


def expiring_certificates(view: ClusterView, now: int) -> list[ObservedCertificate]:
    """Return the valid certificates whose renewal is overdue."""
    expiring: list[ObservedCertificate] = []
    for each in view.observed.certificates:
        warning_s = min(EXPIRES_SOON_S, WARNING_SHARE * each.lifetime_s)
        if each.expires_s and not each.failure and each.expires_s - now / SECOND < warning_s:
            expiring.append(each)
    return expiring
