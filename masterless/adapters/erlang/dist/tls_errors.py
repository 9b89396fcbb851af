"""Explains why a TLS connection to an Erlang node failed."""

from __future__ import annotations

import ssl
from typing import Final

from cluster.observe.polling.errors import untrusted_certificate_advice
from masterless.adapters.erlang.dist.handshake import PersistentError
from masterless.adapters.erlang.dist.transport import CHECK_HOSTNAME, host_of

_HOST_MISMATCHES: Final = (62, 64)
"""OpenSSL's verification codes for a certificate of another host name or IP address."""
_CERTIFICATE_REQUIRED: Final = "TLSV13_ALERT_CERTIFICATE_REQUIRED"
_CERTIFICATE_REJECTED: Final = frozenset(
    {
        "TLSV1_ALERT_UNKNOWN_CA",
        "SSLV3_ALERT_BAD_CERTIFICATE",
        "SSLV3_ALERT_CERTIFICATE_EXPIRED",
        "SSLV3_ALERT_CERTIFICATE_REVOKED",
        "SSLV3_ALERT_CERTIFICATE_UNKNOWN",
        "SSLV3_ALERT_UNSUPPORTED_CERTIFICATE",
    }
)
"""OpenSSL's reason codes for the alerts with which a server rejects a client certificate."""
_SPECIFY_CERTIFICATE: Final = "with ?cert=FILE&key=FILE"


def tls_required_error(node: str) -> PersistentError:
    """Return the error for a node that responded to an unencrypted connection with a TLS alert."""
    cause = f"{node} uses TLS distribution (-proto_dist inet_tls)"
    return _tls_error(cause, "use the scheme erlangs://, and specify its CA with ?cacert=FILE")


def tls_handshake_error(node: str, error: ssl.SSLError) -> PersistentError:
    """Return the error for a failed TLS handshake."""
    if isinstance(error, ssl.SSLCertVerificationError):
        if error.verify_code in _HOST_MISMATCHES:
            cause = f"the TLS certificate of {node} is not valid for the host {host_of(node)}"
            return _tls_error(
                cause, f"to verify only its CA, add {CHECK_HOSTNAME}=false to the address"
            )
        cause = f"the TLS certificate of {node} is not trusted ({error.verify_message})"
        return _tls_error(cause, untrusted_certificate_advice(error))
    if error.reason == _CERTIFICATE_REQUIRED:
        cause = f"{node} requires a TLS client certificate"
        return _tls_error(cause, f"specify one {_SPECIFY_CERTIFICATE}")
    alert = (error.reason or "unknown error").lower().replace("_", " ")
    if error.reason in _CERTIFICATE_REJECTED:
        cause = f"{node} rejected the TLS client certificate ({alert})"
        return _tls_error(cause, f"specify one that the node trusts {_SPECIFY_CERTIFICATE}")
    cause = f"the TLS handshake with {node} failed ({alert})"
    return _tls_error(
        cause, f"if it requires a client certificate, specify one {_SPECIFY_CERTIFICATE}"
    )


def _tls_error(cause: str, advice: str) -> PersistentError:
    return PersistentError(f"{cause}; {advice}", "tls", cause)
