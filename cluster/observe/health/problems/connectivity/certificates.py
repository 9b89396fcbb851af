"""Checks the TLS certificates of masterless nodes.

Only an expired certificate is an alarm. Any other failure can be due to this computer's trusted CAs,
so it leaves the node unverified.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.client.failure_table import REPLACE_FILES
from cluster.observe.health.advice_step import AdviceStep, Case
from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import info_finding
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.nodes.certificates import expired_certificates, expiring_certificates
from cluster.observe.view.certificates import expired_finding, expiring_caveat, format_expiry
from cluster.util.grammar import capitalized, joined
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


def certificate_advice(case: Case) -> Iterator[AdviceStep]:
    """Yield the steps for expired certificates, and for those that expire soon."""
    assessment = case.assessment
    if expired := expired_certificates(assessment.view, assessment.membership):
        yield AdviceStep.of_parts(_renewal_steps(expired))
    if expiring := expiring_certificates(assessment.view, assessment.now):
        date = format_expiry(min(each.expires_s for each in expiring))
        names = joined([each.node for each in expiring])
        yield AdviceStep.of_parts(
            _renewal_steps(expiring, deadline=f"before the certificate expires at {date}, "),
            (f"Renew the certificate on {names} before {date}.",),
        )


def _renewal_steps(certificates: Sequence[ObservedCertificate], deadline: str = "") -> list[str]:
    names = joined([each.node for each in certificates])
    steps = [f"{deadline}{REPLACE_FILES.format(nodes=names)}; no restart is needed"]
    if any(each.is_ca_expiring_first for each in certificates):
        renew = f"{deadline}renew the CA certificate"
        steps = [renew, "if SSL_CERT_FILE has the old CA certificate, update that file", *steps]
    return [f"{capitalized(step)}." for step in steps]


RULES: Final = (
    Rule(
        "certificate-expired/http-api",
        check_certificates,
        "critical",
        "The certificate of a masterless node's HTTP API, or of its CA, has expired.",
        explains=Symptom.UNREAD_NODE,
        part="cause",
        advice=(certificate_advice,),
    ),
)
