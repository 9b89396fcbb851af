"""Selects the masterless nodes whose TLS handshakes fail, or whose certificates expire soon."""

from __future__ import annotations

from cluster.config import SECOND
from cluster.values.certificates import WARNING_SHARE, ObservedCertificate
from cluster.values.members import MemberState, NodeId
from tui.status.state.agreement import MemberViews
from tui.view.certificates import EXPIRES_SOON_S
from tui.view.model import ClusterView


def failed_handshakes(
    view: ClusterView, membership: MemberViews
) -> dict[NodeId, ObservedCertificate]:
    """Return the failures of the nodes that report, or that their peers consider alive."""
    failures: dict[NodeId, ObservedCertificate] = {}
    for each in view.observed.certificates:
        if not each.failure or each.node not in view.nodes:
            continue
        is_alive = membership.majority_state(each.node) is MemberState.ALIVE
        if is_alive or each.node in membership.observers:
            failures[each.node] = each
    return failures


def expired_certificates(view: ClusterView, membership: MemberViews) -> list[ObservedCertificate]:
    failures = failed_handshakes(view, membership).values()
    return [each for each in failures if each.failure == "expired"]


def expiring_certificates(view: ClusterView, now: int) -> list[ObservedCertificate]:
    """Return the valid certificates whose renewal is overdue."""
    expiring: list[ObservedCertificate] = []
    for each in view.observed.certificates:
        warning_s = min(EXPIRES_SOON_S, WARNING_SHARE * each.lifetime_s)
        if each.expires_s and not each.failure and each.expires_s - now / SECOND < warning_s:
            expiring.append(each)
    return expiring
