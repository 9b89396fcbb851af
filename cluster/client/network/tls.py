"""Builds the TLS context of every outgoing connection, to masterless nodes and to external systems."""

from __future__ import annotations

import errno
import os
import ssl
import time
from collections.abc import Generator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from cluster.client.network.connection_log import ConnectionLog, current_connection_log
from cluster.util.input_limits import PEM_FILE_BYTES_MAX, check_regular_file
from cluster.util.text_files import SecretFile, read_undecoded

CERTIFICATE_IS_NOT_YET_VALID: Final = 9
CERTIFICATE_HAS_EXPIRED: Final = 10
"""OpenSSL's verification code for a complete chain in which a certificate has expired."""
UNKNOWN_CA_CODES: Final = (2, 18, 19, 20, 21, 27)
"""OpenSSL's verification codes for a chain that leads to no trusted CA."""
WEAK_KEY_REASONS: Final = ("EE_KEY_TOO_SMALL", "CA_KEY_TOO_SMALL", "CA_MD_TOO_WEAK")
"""OpenSSL's reasons for refusing to load a certificate that is below its security level."""


class MissingCaFileError(ssl.SSLCertVerificationError):
    """A certificate leads to no trusted CA, and the file in `$SSL_CERT_FILE` doesn't exist.

    OpenSSL ignores such a file. The system's CAs can suffice, so only a failed verification reports it.
    """

    ca_file: str


class _ClientContext(ssl.SSLContext):
    missing_ca_file = ""
    """The value of `$SSL_CERT_FILE`, if the context should have loaded it and it didn't exist."""


class _LoggingSslObject(ssl.SSLObject):
    _log: ConnectionLog | None = None

    def do_handshake(self) -> None:
        self._log = self._log or current_connection_log()
        with _log_certificate(self._log, self):
            super().do_handshake()


class _LoggingSslSocket(ssl.SSLSocket):
    def do_handshake(self, block: bool = False) -> None:
        with _log_certificate(current_connection_log(), self):
            super().do_handshake(block)


@contextmanager
def _log_certificate(log: ConnectionLog, connection: Any) -> Generator[None]:
    """Record the expiry and the verification of the server's certificate, even if the block's
    handshake fails.
    """
    tls = connection._sslobj  # The only access to the certificate chain before Python 3.13.
    try:
        yield
    except ssl.SSLError as error:
        has_chain = getattr(error, "verify_code", 0) == CERTIFICATE_HAS_EXPIRED
        record_expiry(log, _read_chain(tls, is_verified=has_chain))
        if isinstance(error, ssl.SSLCertVerificationError):
            log.certificate_rejection = "" if has_chain else error.verify_message
            _raise_if_ca_file_is_missing(error, connection.context)
        raise
    log.was_verified, log.certificate_rejection = True, ""
    is_verified = connection.context.verify_mode != ssl.CERT_NONE
    record_expiry(log, _read_chain(tls, is_verified=is_verified))


def _raise_if_ca_file_is_missing(
    error: ssl.SSLCertVerificationError, context: ssl.SSLContext
) -> None:
    if not isinstance(context, _ClientContext) or not context.missing_ca_file:
        return
    if error.verify_code in UNKNOWN_CA_CODES:
        missing = MissingCaFileError(*error.args)
        vars(missing).update(vars(error))
        missing.ca_file = context.missing_ca_file
        raise missing from None


def _read_chain(tls: Any, *, is_verified: bool) -> list[Mapping[str, Any]]:
    if is_verified:
        chain = tls.get_verified_chain() or []
    else:  # A server can send expired CA certificates that no client needs.
        chain = (tls.get_unverified_chain() or [])[:1]
    try:
        return [certificate.get_info() for certificate in chain]
    except (ValueError, ssl.SSLError):  # A certificate is malformed.
        return []


def record_expiry(log: ConnectionLog, chain: Sequence[Mapping[str, Any]]) -> None:
    """Record the earliest expiry in a chain, which starts with the server's own certificate."""
    try:
        expiries_s = [ssl.cert_time_to_seconds(each["notAfter"]) for each in chain]
        expires_s = min(expiries_s)
        first = expiries_s.index(expires_s)
        starts_s = ssl.cert_time_to_seconds(chain[first]["notBefore"])
    except (KeyError, ValueError):  # No certificate has arrived, or it is malformed.
        return
    log.certificate_expires_s = expires_s
    log.certificate_lifetime_s, log.is_ca_expiring_first = expires_s - starts_s, first > 0
    log.certificate_expired = expires_s < time.time()  # noqa: TID251 (OpenSSL uses this clock.)


def certificate_reading_context() -> ssl.SSLContext:
    """Return a context that accepts any certificate. Use it only for a handshake without data."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.sslobject_class = _LoggingSslObject
    return context


class _RenewingContext(_ClientContext):
    """A client context that uses the current content of its files for each new connection.

    OpenSSL can't remove a CA or a certificate from a context, so changed files are loaded into a new
    context. The files are rarely replaced at the same instant. The previous context therefore stays
    in use until all of them are valid.
    """

    def load(self, ca_file: str, cert_file: str, key_file: str) -> None:
        """Load the files for the first time. Raises `OSError`."""
        self._names = ca_file, cert_file, key_file
        watched = (ca_file or os.environ.get("SSL_CERT_FILE"), cert_file, key_file)
        self._files = [SecretFile(Path(name)) for name in watched if name]
        self._renewed: ssl.SSLContext | None = None
        _load_files(self, *self._names)

    def _renewed_context(self) -> ssl.SSLContext | None:
        """Return the context of the latest valid files, or None if they haven't changed."""
        changes = [file.poll_for_change() for file in self._files]
        if any(changes):
            context = _ClientContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname = self.check_hostname
            context.verify_mode = self.verify_mode
            with suppress(OSError):
                _load_files(context, *self._names, pass_phrase="")  # A prompt would block polling.
                self._renewed = context
        return self._renewed

    def wrap_bio(self, *args: Any, **kwargs: Any) -> ssl.SSLObject:
        log = current_connection_log()
        log.handshake, log.handshake_s = (*log.address, self), time.time()  # noqa: TID251
        return (self._renewed_context() or super()).wrap_bio(*args, **kwargs)

    def wrap_socket(self, *args: Any, **kwargs: Any) -> ssl.SSLSocket:
        return (self._renewed_context() or super()).wrap_socket(*args, **kwargs)


def client_context(ca_file: str = "", cert_file: str = "", key_file: str = "") -> ssl.SSLContext:
    """Return a context that verifies the server's certificate chain and host name. Raises `OSError`.

    Without `ca_file`, the context trusts the system's CAs, or those in `$SSL_CERT_FILE`.
    """
    context = _RenewingContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load(ca_file, cert_file, key_file)
    return context


def _load_files(
    context: _ClientContext,
    ca_file: str,
    cert_file: str,
    key_file: str,
    pass_phrase: str | None = None,
) -> None:
    default_ca_file = "" if ca_file else os.environ.get("SSL_CERT_FILE", "")
    if not os.path.exists(default_ca_file):
        context.missing_ca_file = default_ca_file
    if default_ca_file in (context.missing_ca_file, os.devnull):
        default_ca_file = ""  # OpenSSL finds no CAs there, and continues.
    if default_ca_file:
        _check_default_ca_file(default_ca_file)
    for file in (ca_file, cert_file, key_file):
        if file:
            _check_pem_file(file)
    try:
        if ca_file:
            context.load_verify_locations(ca_file)
        else:
            context.load_default_certs()
    except ssl.SSLError as error:
        reason = "the file contains no CA certificate in PEM format"
        raise ssl.SSLError(error.errno, reason, ca_file) from None
    # An intermediate CA can be trusted alone, as in the default context of Python 3.13. That context
    # also sets VERIFY_X509_STRICT, which rejects a CA without the key usage extension. However,
    # `openssl req -x509` omits the extension, and curl, redis-cli and etcdctl don't require it.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if key_log := os.environ.get("SSLKEYLOGFILE"):
        context.keylog_filename = key_log
    context.sslobject_class = _LoggingSslObject
    context.sslsocket_class = _LoggingSslSocket
    if cert_file:
        _load_client_certificate(context, cert_file, key_file, pass_phrase)


def _check_pem_file(file: str) -> None:
    check_regular_file(file, PEM_FILE_BYTES_MAX)
    read_undecoded(file, PEM_FILE_BYTES_MAX)  # OpenSSL's error wouldn't name the encoding.


def _check_default_ca_file(file: str) -> None:
    """Check the file in `$SSL_CERT_FILE`. An error names the variable, which no command line shows."""
    try:
        _check_pem_file(file)
    except OSError as error:
        step = "Set SSL_CERT_FILE to a readable PEM file"
        if os.path.isdir(file):
            step += ", or use SSL_CERT_DIR for a directory"
        error.strerror = f"{error.strerror}. {step}"
        raise


def _load_client_certificate(
    context: ssl.SSLContext, cert_file: str, key_file: str, pass_phrase: str | None
) -> None:
    try:
        context.load_cert_chain(cert_file, key_file or None, pass_phrase)
    except ssl.SSLError as error:
        if error.reason == "KEY_VALUES_MISMATCH":
            reason = "the key doesn't belong to the certificate"
            raise ssl.SSLError(error.errno, reason, key_file) from None
        if error.reason in WEAK_KEY_REASONS:
            reason = f"the certificate is too weak ({error.reason})"
            raise ssl.SSLError(error.errno, reason, cert_file) from None
        try:
            ssl.create_default_context(cafile=cert_file)
        except ssl.SSLError:
            reason = "the file contains no certificate in PEM format"
            raise ssl.SSLError(error.errno, reason, cert_file) from None
        reason = "the file contains no usable private key in PEM format"
        raise ssl.SSLError(error.errno, reason, key_file or cert_file) from None
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ENOTTY, errno.ENXIO):
            raise
        reason = "the private key is encrypted, and no pass phrase was entered"
        raise OSError(error.errno, reason, key_file or cert_file) from None
