"""Checks the TLS certificates of masterless nodes.

Only an expired certificate is an alarm. Any other failure can be due to this computer's trusted CAs,
so it leaves the node unverified.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import info_finding
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.nodes.certificates import expired_certificates, expiring_certificates
from cluster.observe.view.certificates import expired_finding, expiring_caveat
from cluster.observe.view.format import joined
from cluster.values.observer.certificates import ObservedCertificate
from cluster.values.observer.findings import Finding


def check_certificates(assessment: Assessment) -> Iterator[Finding]:
    """Report the expired certificates, and those whose renewal is overdue."""
    if expired := expired_certificates(assessment.view, assessment.membership):
        alarm = expired_finding({each.node: each.expires_s for each in expired}, _kind(expired))
        short = f"The certificate has expired on {joined(alarm.nodes, 3)}"
        yield replace(alarm, subcode="http-api", short=short)
    if expiring := expiring_certificates(assessment.view, assessment.now):
        caveat = expiring_caveat({each.node: each.expires_s for each in expiring}, _kind(expiring))
        names = [each.node for each in expiring]
        yield info_finding("caveat", caveat.text, subcode=caveat.kind, nodes=names)


def _kind(certificates: Sequence[ObservedCertificate]) -> str:
    return "CA" if all(each.is_ca_expiring_first for each in certificates) else "TLS"


RULES: Final = (
    Rule(
        "certificate-expired/http-api",
        check_certificates,
        "critical",
        "The certificate of a masterless node's HTTP API, or of its CA, has expired.",
        explains=Symptom.UNREAD_NODE,
        part="cause",
    ),
)
