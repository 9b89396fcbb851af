"""The steps that renew the certificates of masterless nodes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from cluster.client.failure_table import REPLACE_FILES
from cluster.observe.health.advice.advice_step import AdviceStep
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.nodes.certificates import expired_certificates, expiring_certificates
from cluster.observe.view.certificates import format_expiry
from cluster.observe.view.format import capitalized, joined
from cluster.values.observer.certificates import ObservedCertificate


def certificate_advice(assessment: Assessment) -> Iterator[AdviceStep]:
    """Yield the steps for expired certificates, and for those that expire soon."""
    if expired := expired_certificates(assessment.view, assessment.membership):
        yield AdviceStep(f"{capitalized(_renewal_step(expired))}.")
    if expiring := expiring_certificates(assessment.view, assessment.now):
        date = format_expiry(min(each.expires_s for each in expiring))
        names = joined([each.node for each in expiring])
        yield AdviceStep(
            f"Before the certificate expires at {date}, {_renewal_step(expiring)}.",
            (f"Renew the certificate on {names} before {date}.",),
        )


def _renewal_step(certificates: Sequence[ObservedCertificate]) -> str:
    names = joined([each.node for each in certificates])
    step = f"{REPLACE_FILES.format(nodes=names)}; no restart is needed"
    if any(each.is_ca_expiring_first for each in certificates):
        return f"renew the CA certificate, update SSL_CERT_FILE if it has that CA, and {step}"
    return step
