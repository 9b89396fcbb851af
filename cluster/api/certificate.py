"""The certificate of a node's HTTP interface, read again when its files change: it ends after weeks or months, and
the node runs on.

Both files are seldom replaced in one instant. While they do not belong together, the old certificate stays in force.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final

from cluster.input_limits import PEM_FILE_BYTES_MAX, check_regular_file, read_file
from cluster.text_files import SecretError, SecretFile

LOG: Final = logging.getLogger("masterless.http")
LOOK_S: Final = 1.0
PATIENCE: Final = 10
"""So many looks in a row that find no usable pair of files are told."""
SOON: Final = timedelta(days=7)
"""Whoever renews certificates by a program does it weeks before the end."""
AGAIN: Final = timedelta(days=1)


class _RenewableContext(ssl.SSLContext):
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
        """Both as PEM. Raises SecretError."""
        self._files = SecretFile(chain), SecretFile(key)
        self._failed = 0
        """Looks in a row that found no usable pair."""
        self._warned = datetime.min.replace(tzinfo=UTC)
        self.context = _RenewableContext(ssl.PROTOCOL_TLS_SERVER)
        self._load()

    def _load(self, password: str | None = None) -> None:
        """Use the files for new connections. Without `password`, OpenSSL prompts for an encrypted key."""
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
            why = (isinstance(error, OSError) and error.strerror) or "not PEM"
            raise SecretError(
                f"{chain} and {key} are no certificate and key ({why}).", kind="bad-certificate"
            ) from None
        self.context.current = context

    def look(self, now: datetime) -> str:
        """Take changed files into force. What an operator should know now, mostly nothing."""
        changed = [file.changed() for file in self._files]
        if any(changed) or self._failed:
            try:
                self._load(password="")  # A prompt would block the running node.
            except SecretError as error:
                self._failed += 1
                return f"{error} The old ones stay in force." if self._failed == PATIENCE else ""
            self._failed = 0
            self._warned = datetime.min.replace(tzinfo=UTC)
        if self.ends - now > SOON or now - self._warned < AGAIN:
            return ""
        self._warned = now
        ended = "has ended" if self.ends <= now else "ends"
        return (
            f"the certificate in {self._files[0].path} {ended} on {self.ends:%Y-%m-%d}: replace both files, and this "
            "node uses them at once"
        )

    async def follow(self, wall_ms: Callable[[], int]) -> None:
        """Until cancelled. `wall_ms`: milliseconds since 1970."""
        while True:
            if said := self.look(datetime.fromtimestamp(wall_ms() / 1000, UTC)):
                LOG.warning(said)
            await asyncio.sleep(LOOK_S)
