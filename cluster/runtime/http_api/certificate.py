"""The TLS certificate of a node's HTTP API, which is reloaded when its files change.

A certificate expires after weeks or months, and must be renewable without a restart. The
certificate file and the key file are rarely replaced at the same instant, so the node keeps using
the old certificate until the two files match.
"""

from __future__ import annotations

import asyncio
import getpass
import logging
import re
import select
import ssl
import sys
import warnings
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final, Literal, NamedTuple

from cluster.client.network.tls import WEAK_KEY_REASONS
from cluster.util.errors import ErrorText
from cluster.util.input_limits import PEM_FILE_BYTES_MAX, check_regular_file
from cluster.util.text_files import NotUtf8Error, SecretError, SecretFile, read_undecoded
from cluster.values.observer.certificates import WARNING_SHARE

LOG: Final = logging.getLogger("masterless.http")
CHECK_INTERVAL_S: Final = 1.0
FAILURES_BEFORE_WARNING: Final = 10
"""Number of consecutive failed reloads after which a warning is logged."""
EXPIRY_WARNING_PERIOD: Final = timedelta(days=7)
"""Remaining validity at which expiry warnings begin, unless the certificate is short-lived."""
WARNING_INTERVAL: Final = timedelta(days=1)
_PEM_CERTIFICATE: Final = re.compile(
    rb"-----BEGIN (?:X509 )?CERTIFICATE-----[^-]*-----END [^-]*-----"
)
_ENCRYPTED_KEY_HEADERS: Final = (b"BEGIN ENCRYPTED PRIVATE KEY", b"Proc-Type: 4,ENCRYPTED")


_Problem = Literal["not-yet-valid", "expires", "expired"]


class _Validity(NamedTuple):
    """The period of validity of one certificate in a chain."""

    name: str
    """The words for the certificate in a warning."""
    starts: datetime
    ends: datetime

    def problem_at(self, now: datetime) -> _Problem | None:
        if now < self.starts:
            return "not-yet-valid"
        if now >= self.ends:
            return "expired"
        warning_period = min(EXPIRY_WARNING_PERIOD, WARNING_SHARE * (self.ends - self.starts))
        return "expires" if now >= self.ends - warning_period else None


def _load_failure_reason(error: ssl.SSLError, *, has_pass_phrase: bool) -> str:
    """Return why OpenSSL rejected a certificate and its key. An unlisted reason is quoted."""
    reason = getattr(error, "reason", None)
    if reason in WEAK_KEY_REASONS:
        return (
            f"a key or a signature is too weak: {reason}; use SHA-256 and an EC key, or an RSA key of "
            "at least 2048 bits"
        )
    if reason in ("KEY_VALUES_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
        return "they must be a matching certificate and key in PEM format"
    if reason not in (None, "PEM_LIB"):
        return f"OpenSSL reports {reason}"
    if has_pass_phrase:
        return "the pass phrase is wrong, or a file is not in PEM format"
    return "they must be a matching certificate and key in PEM format"


class _ReloadableSslContext(ssl.SSLContext):
    """A server context that hands each new connection to the context of the current certificate.

    OpenSSL keeps one certificate per key type in a context. A context that loaded a renewed certificate
    with another key type would therefore continue to serve the old certificate.
    """

    current: ssl.SSLContext

    def wrap_bio(self, *args: Any, **kwargs: Any) -> ssl.SSLObject:
        return self.current.wrap_bio(*args, **kwargs)

    def wrap_socket(self, *args: Any, **kwargs: Any) -> ssl.SSLSocket:
        return self.current.wrap_socket(*args, **kwargs)


def _read_validities(chain_pem: bytes) -> list[_Validity]:
    """Return the validity periods in a chain, starting with that of the node's own certificate.
    Raise ValueError if that certificate can't be parsed.

    OpenSSL has already accepted the chain. `cryptography` is stricter, and objects to some public
    roots, such as those with the serial number 0. Its warnings are therefore ignored, and a CA
    certificate that it rejects is skipped.
    """
    from cryptography import x509

    own_pem, *authority_pems = _PEM_CERTIFICATE.findall(chain_pem)
    with warnings.catch_warnings(action="ignore"):
        own = x509.load_pem_x509_certificate(own_pem)
        validities = [_Validity("certificate", own.not_valid_before_utc, own.not_valid_after_utc)]
        for pem in authority_pems:
            with suppress(ValueError, x509.InvalidVersion):
                authority = x509.load_pem_x509_certificate(pem)
                name = f"CA certificate {authority.subject.rfc4514_string()}"
                starts, ends = authority.not_valid_before_utc, authority.not_valid_after_utc
                validities.append(_Validity(name, starts, ends))
    return validities


def _read_pass_phrase(key: Path) -> str | bytes:
    """Read a key's pass phrase from the terminal, or from standard input if there is no terminal.
    The result is empty at the end of the input.
    """
    prompt = f"Pass phrase for {key}: "
    with suppress(OSError, EOFError), open("/dev/tty", "rb"):
        return getpass.getpass(prompt)
    if sys.stdin is None or sys.stdin.isatty():
        return b""
    has_input, _, _ = select.select([sys.stdin], [], [], 0)
    if not has_input:
        sys.stderr.write(f"{prompt}\n")
    return sys.stdin.buffer.readline().rstrip(b"\n")


class Certificate:
    def __init__(self, chain: Path, key: Path) -> None:
        """Load a certificate chain and its private key from PEM files. Raise SecretError if they
        are invalid.
        """
        self._files = SecretFile(chain), SecretFile(key)
        self._failures = 0
        """Number of consecutive reloads that failed."""
        self._warned_at: dict[tuple[_Validity, _Problem], datetime] = {}
        self.context = _ReloadableSslContext(ssl.PROTOCOL_TLS_SERVER)
        self._load(may_prompt=True)

    def _load(self, *, may_prompt: bool) -> None:
        """Load the certificate and key files, and use them for new connections."""
        chain, key = (file.path for file in self._files)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        pass_phrase: str | bytes = ""
        try:
            for file in (chain, key):
                check_regular_file(file, PEM_FILE_BYTES_MAX)
            chain_pem = read_undecoded(chain, PEM_FILE_BYTES_MAX)
            key_pem = read_undecoded(key, PEM_FILE_BYTES_MAX)
            if any(header in key_pem for header in _ENCRYPTED_KEY_HEADERS):
                pass_phrase = _read_pass_phrase(key) if may_prompt else ""
                if not pass_phrase:
                    raise self._load_error(
                        "the key is encrypted, and no pass phrase was entered",
                        " Start the node in a terminal, or decrypt the key with `openssl pkey`.",
                    )
            context.load_cert_chain(chain, key, pass_phrase)
            validities = _read_validities(chain_pem)
        except SecretError:
            raise
        except NotUtf8Error as error:
            raise SecretError(f"{error}.", kind="file-not-text") from None
        except (OSError, ValueError) as error:
            reason = (isinstance(error, OSError) and error.strerror) or "not in PEM format"
            if isinstance(error, ssl.SSLError):
                reason = _load_failure_reason(error, has_pass_phrase=bool(pass_phrase))
            raise self._load_error(reason) from None
        self._validities = validities
        self.ends = self._validities[0].ends
        self.context.current = context

    def _load_error(self, reason: str, advice: str = "") -> SecretError:
        chain, key = (file.path for file in self._files)
        return SecretError(
            f"cannot load the certificate {chain} with the key {key} ({reason}).{advice}",
            kind="bad-certificate",
        )

    def reload_and_check_expiry(self, now: datetime) -> ErrorText:
        """Reload the certificate if its files have changed. Return a warning for the operator, or
        an empty string if there is none.
        """
        changed = [file.poll_for_change() for file in self._files]
        if any(changed) or self._failures:
            try:
                self._load(may_prompt=False)  # A prompt would block the running node.
            except SecretError as error:
                self._failures += 1
                return (
                    f"{error} The previous certificate remains in use."
                    if self._failures == FAILURES_BEFORE_WARNING
                    else ""
                )
            self._failures = 0
            self._warned_at.clear()
        warnings: list[str] = []
        for validity in self._validities:
            problem = validity.problem_at(now)
            if problem is None:
                continue
            warned_at = self._warned_at.get((validity, problem))
            if warned_at is None or now - warned_at >= WARNING_INTERVAL:
                self._warned_at[validity, problem] = now
                warnings.append(self._warning(validity, problem))
        return " Also, ".join(warnings)

    def _warning(self, validity: _Validity, problem: _Problem) -> ErrorText:
        subject = f"the {validity.name} in {self._files[0].path}"
        if problem == "not-yet-valid":
            return (
                f"{subject} is not valid until {validity.starts:%Y-%m-%d at %H:%M} UTC, so clients "
                "reject it. Check this host's clock, or replace the certificate and key files."
            )
        verb = "expired" if problem == "expired" else "expires"
        return (
            f"{subject} {verb} on {validity.ends:%Y-%m-%d at %H:%M} UTC. "
            "Replace the certificate and key files. The node reloads them automatically."
        )

    async def watch_files(self, wall_ms: Callable[[], int]) -> None:
        """Check the files periodically and log any warnings, until cancelled. `wall_ms` returns the
        Unix time in milliseconds.
        """
        while True:
            if warning := self.reload_and_check_expiry(
                datetime.fromtimestamp(wall_ms() / 1000, UTC)
            ):
                LOG.warning(warning)
            await asyncio.sleep(CHECK_INTERVAL_S)
