"""The classification of the errors with which a TLS handshake fails."""

from __future__ import annotations

import ssl
from typing import TYPE_CHECKING

from cluster.client.gossip_port import is_plaintext_response
from cluster.client.hostnames import is_name_mismatch
from cluster.client.protocol import describe_tls_failure
from cluster.client.tls import CERTIFICATE_HAS_EXPIRED, CERTIFICATE_IS_NOT_YET_VALID

if TYPE_CHECKING:
    from cluster.values.certificates import TlsFailure


def classify_tls_error(error: BaseException) -> TlsFailure:
    if isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError):
        return "unfinished"
    if not isinstance(error, ssl.SSLCertVerificationError):
        return "no-tls" if is_plaintext_response(error) else "other"
    if error.verify_code == CERTIFICATE_HAS_EXPIRED:
        return "expired"
    if error.verify_code == CERTIFICATE_IS_NOT_YET_VALID:
        return "not-yet-valid"
    return "wrong-name" if is_name_mismatch(error) else "untrusted"


def tls_error_detail(error: BaseException | None) -> str:
    """Return OpenSSL's description of an error, without its source location."""
    return getattr(error, "verify_message", "") or getattr(error, "reason", "") or ""


def describe_tls_error(error: BaseException) -> str:
    """Return a clause with the cause of a failed handshake."""
    return describe_tls_failure(classify_tls_error(error), tls_error_detail(error))
