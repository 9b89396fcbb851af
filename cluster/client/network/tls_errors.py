"""The classification of the errors with which a TLS handshake fails."""

from __future__ import annotations

import ssl
from typing import Final

from cluster.client.network.gossip_port import is_plaintext_response
from cluster.client.network.hostnames import NAME_MISMATCH_CODES
from cluster.client.network.tls import (
    CERTIFICATE_HAS_EXPIRED,
    CERTIFICATE_IS_NOT_YET_VALID,
    UNKNOWN_CA_CODES,
    MissingCaFileError,
)
from cluster.client.protocol import error_reason
from cluster.values.observer.request_failures import HandshakeFailure

_INVALID_PURPOSE: Final = 26
_WEAK_KEY_OR_DIGEST: Final = (66, 67, 68)
_FAILURE_OF_CODE: Final[dict[int, HandshakeFailure]] = {
    CERTIFICATE_HAS_EXPIRED: "expired",
    CERTIFICATE_IS_NOT_YET_VALID: "not-yet-valid",
    _INVALID_PURPOSE: "wrong-purpose",
    **dict.fromkeys(NAME_MISMATCH_CODES, "wrong-name"),
    **dict.fromkeys(UNKNOWN_CA_CODES, "untrusted"),
    **dict.fromkeys(_WEAK_KEY_OR_DIGEST, "weak-key"),
}
"""The failure for each of OpenSSL's verification codes that has advice of its own."""


def classify_tls_error(error: BaseException) -> HandshakeFailure:
    if isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError):
        return "unfinished"
    if isinstance(error, MissingCaFileError):
        return "no-ca-file"
    if isinstance(error, ssl.SSLCertVerificationError):
        return _FAILURE_OF_CODE.get(error.verify_code, "other")
    return "no-tls" if is_plaintext_response(error) else "other"


def tls_error_detail(error: BaseException | None) -> str:
    """Return OpenSSL's description of an error, or the name of the CA file that doesn't exist."""
    if error is None:
        return ""
    if isinstance(error, MissingCaFileError):
        return error.ca_file
    reason = getattr(error, "verify_message", "") or getattr(error, "reason", "")
    return reason or error_reason(error)
