"""The steps that repair the TLS of masterless nodes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.values.certificates import ObservedCertificate
from cluster.values.members import NodeId
from tui.status.details.advice_step import AdviceStep
from tui.status.state.assessment import Assessment
from tui.status.state.certificates import (
    expired_certificates,
    expiring_certificates,
    failed_handshakes,
)
from tui.view.certificates import format_expiry
from tui.view.format import capitalized, joined

_CHECK_ADDRESS: Final = (
    "If the IP address of {} has changed, correct DNS or --advertise, because another host might "
    "be responding. Otherwise,"
)


def certificate_advice(assessment: Assessment) -> Iterator[AdviceStep]:
    """Yield the steps for expired certificates, for those that expire soon, and for failed handshakes."""
    if expired := expired_certificates(assessment.view, assessment.membership):
        yield AdviceStep(f"{capitalized(_renewal_step(expired))}.")
    if expiring := expiring_certificates(assessment.view, assessment.now):
        date = format_expiry(min(each.expires_s for each in expiring))
        names = joined([each.node for each in expiring])
        yield AdviceStep(
            f"Before the certificate expires at {date}, {_renewal_step(expiring)}.",
            (f"Renew the certificate on {names} before {date}.",),
        )
    nodes: dict[str, list[NodeId]] = {}
    for name, each in failed_handshakes(assessment.view, assessment.membership).items():
        if template := _repair_template(each):
            nodes.setdefault(template, []).append(name)
    for template, affected in nodes.items():
        yield AdviceStep(template.format(joined(affected)))


def _renewal_step(certificates: Sequence[ObservedCertificate]) -> str:
    names = joined([each.node for each in certificates])
    step = f"replace the files of --tls-cert and --tls-key on {names}; no restart is needed"
    if any(each.is_ca_expiring_first for each in certificates):
        return f"renew the CA certificate, update SSL_CERT_FILE if it has that CA, and {step}"
    return step


def _repair_template(certificate: ObservedCertificate) -> str:
    """Return the step for a failed handshake, with a placeholder for the names of the nodes."""
    match certificate.failure:
        case "wrong-name" if certificate.hostname:
            return (
                f"{_CHECK_ADDRESS} replace the certificate with one for the advertised hostname, "
                "or set --advertise-http to a name that the certificate lists."
            )
        case "wrong-name":
            return (
                f"{_CHECK_ADDRESS} add the IP address to the certificate, or set --advertise-http to "
                "a name that the certificate lists. Earlier releases drop that name, so finish any "
                "upgrade."
            )
        case "untrusted":
            return (
                "The certificate on {} is not trusted. If it is genuine, add its CA to this "
                "computer's SSL_CERT_FILE, and any intermediate CA to the node's --tls-cert."
            )
        case "not-yet-valid":
            return "Check this computer's clock, and the start date of the certificate on {}."
        case "no-tls":
            return "Restart {} with --tls-cert and --tls-key, because all nodes must use TLS."
        case "unfinished" | "other":
            return "Check the process and the log of {}, and any proxy in front of the HTTP API."
        case "" | "expired":
            return ""
