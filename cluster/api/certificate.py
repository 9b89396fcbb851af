"""The TLS certificate of a node's HTTP API, which is reloaded when its files change.

A certificate expires after weeks or months, and must be renewable without a restart. The
certificate file and the key file are rarely replaced at the same instant, so the node keeps using
the old certificate until the two files match.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final

from cluster.errors import ErrorText
from cluster.input_limits import PEM_FILE_BYTES_MAX, check_regular_file, read_file
from cluster.text_files import SecretError, SecretFile

LOG: Final = logging.getLogger("masterless.http")
CHECK_INTERVAL_S: Final = 1.0
FAILURES_BEFORE_WARNING: Final = 10
"""Number of consecutive failed reloads after which a warning is logged."""
EXPIRY_WARNING_PERIOD: Final = timedelta(days=7)
"""Remaining validity at which expiry warnings begin. Automatic renewal normally happens weeks
earlier.
"""
WARNING_INTERVAL: Final = timedelta(days=1)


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


class Certificate:
    def __init__(self, chain: Path, key: Path) -> None:
        """Load a certificate chain and its private key from PEM files. Raise SecretError if they
        are invalid.
        """
        self._files = SecretFile(chain), SecretFile(key)
        self._failures = 0
        """Number of consecutive reloads that failed."""
        self._warned_at = datetime.min.replace(tzinfo=UTC)
        self.context = _ReloadableSslContext(ssl.PROTOCOL_TLS_SERVER)
        self._load()

    def _load(self, password: str | None = None) -> None:
        """Load the certificate and key files, and use them for new connections. If the key is
        encrypted and `password` is None, OpenSSL prompts for the password.
        """
        from cryptography import x509

        chain, key = (file.path for file in self._files)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        try:
            for file in (chain, key):
                check_regular_file(file, PEM_FILE_BYTES_MAX)
            context.load_cert_chain(chain, key, password)
            pem = read_file(chain, PEM_FILE_BYTES_MAX)
            self.ends = x509.load_pem_x509_certificate(pem).not_valid_after_utc
        except (OSError, ValueError) as error:
            reason = (isinstance(error, OSError) and error.strerror) or "not in PEM format"
            if isinstance(error, ssl.SSLError):
                reason = "they must be a matching certificate and key in PEM format"
            raise SecretError(
                f"cannot load the certificate {chain} with the key {key} ({reason}).",
                kind="bad-certificate",
            ) from None
        self.context.current = context

    def reload_and_check_expiry(self, now: datetime) -> ErrorText:
        """Reload the certificate if its files have changed. Return a warning for the operator, or
        an empty string if there is none.
        """
        changed = [file.poll_for_change() for file in self._files]
        if any(changed) or self._failures:
            try:
                self._load(password="")  # A prompt would block the running node.
            except SecretError as error:
                self._failures += 1
                return (
                    f"{error} The previous certificate remains in use."
                    if self._failures == FAILURES_BEFORE_WARNING
                    else ""
                )
            self._failures = 0
            self._warned_at = datetime.min.replace(tzinfo=UTC)
        if self.ends - now > EXPIRY_WARNING_PERIOD or now - self._warned_at < WARNING_INTERVAL:
            return ""
        self._warned_at = now
        verb = "expired" if self.ends <= now else "expires"
        return (
            f"the certificate in {self._files[0].path} {verb} on {self.ends:%Y-%m-%d at %H:%M} UTC. "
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
