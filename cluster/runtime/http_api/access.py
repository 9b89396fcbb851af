"""Access tokens for a node's HTTP API.

A token file has one token per line, preceded by its scope:

    read 3q2-7wEjRkZUdE9uZVRva2Vu       read keys, rooms, topics and the cluster's status
    write 9Yx0c2VjcmV0LXRva2VuLXR3bw    also change keys, rooms and topics
    admin pX1hbm90aGVyLXRva2VuLTMhIQ    also list keys, make nodes leave, drain or join, and inject faults
"""

from __future__ import annotations

import asyncio
import logging
from hmac import compare_digest
from pathlib import Path
from typing import Final

from cluster.runtime.http_api.http import HttpError, HttpRequest, SendMessage, StreamProducer
from cluster.runtime.http_api.token_file import (
    SCOPES,
    TokenScope,
    format_space_warning,
    read_token_lines,
)
from cluster.util.text_files import SecretError, SecretFile

LOG: Final = logging.getLogger("masterless.http")
TOKEN_CHARACTERS_MIN: Final = 16
RECHECK_S: Final = 0.5
"""Seconds between two checks of the token file while a feed is open."""


class AccessTokens:
    """The access tokens in a token file, which is reloaded when it changes."""

    def __init__(self, path: Path) -> None:
        self._file = SecretFile(path)
        self._tokens = self._read_token_file()
        self._unreadable = False
        """Whether the last attempt to read the file failed, for example for lack of file
        descriptors.
        """
        self._feeds: dict[asyncio.Future[None], tuple[HttpRequest, TokenScope]] = {}
        """The task of each open feed, with the request that opened it and the scope that it needs."""
        self._recheck: asyncio.TimerHandle | None = None

    def _read_token_file(self) -> list[tuple[bytes, TokenScope]]:
        """Return each token with its scope."""
        tokens: list[tuple[bytes, TokenScope]] = []
        for line in read_token_lines(self._file):
            if line.scope is None:
                raise SecretError(
                    f"{self._file.path} is not a valid token file. Write each line as SCOPE TOKEN, "
                    "where SCOPE is read, write or admin.",
                    kind="bad-token-list",
                )
            if len(line.token) < TOKEN_CHARACTERS_MIN:
                advice = (
                    f"use at least {TOKEN_CHARACTERS_MIN} characters, so that it can't be guessed"
                )
                raise SecretError(
                    f"{self._file.path} contains a token that is too short: {advice}.",
                    kind="token-too-short",
                )
            if line.has_space:
                LOG.warning("%s", format_space_warning(self._file.path, line))
            tokens.append((line.token, line.scope))
        if not tokens:
            raise SecretError(
                f"{self._file.path} contains no tokens. Add a line such as: read TOKEN",
                kind="no-token",
            )
        return tokens

    def require_scope(self, request: HttpRequest, scope: TokenScope) -> None:
        """Raise HttpError unless the request has a token that includes the scope `scope`."""
        self._reload()
        self._authorize(request, scope)

    def wrap_with_revocation_check(
        self, stream: StreamProducer, request: HttpRequest, scope: TokenScope
    ) -> StreamProducer:
        """Wrap a WebSocket stream with a continuous authorization check. The stream ends as soon as
        the request's token no longer grants the scope `scope`.
        """

        async def stream_while_authorized(send: SendMessage) -> None:
            if not self._has_scope(request, scope):
                return
            task = asyncio.ensure_future(stream(send))
            self._feeds[task] = request, scope
            if self._recheck is None:
                self._schedule_reload()
            try:
                await task
            except asyncio.CancelledError:
                current = asyncio.current_task()
                if current is not None and current.cancelling():
                    raise
            finally:
                del self._feeds[task]
                if not self._feeds and self._recheck is not None:
                    self._recheck.cancel()
                    self._recheck = None

        return stream_while_authorized

    def _schedule_reload(self) -> None:
        self._recheck = asyncio.get_running_loop().call_later(RECHECK_S, self._on_reload_timer)

    def _on_reload_timer(self) -> None:
        self._schedule_reload()
        self._reload()

    def _reload(self) -> None:
        """Reload the token file if it has changed, and close the streams whose tokens are no longer
        valid.
        """
        changed = self._file.poll_for_change()
        if not changed and not self._unreadable:
            return
        try:
            self._tokens = self._read_token_file()
        except SecretError as error:
            self._unreadable = error.kind == "file-unreadable"
            if changed:
                LOG.warning("%s The previous tokens remain valid.", error)
            return
        self._unreadable = False
        for task, (request, scope) in self._feeds.items():
            if not self._has_scope(request, scope):
                task.cancel()

    def _has_scope(self, request: HttpRequest, scope: TokenScope) -> bool:
        try:
            self._authorize(request, scope)
        except HttpError:
            return False
        return True

    def _authorize(self, request: HttpRequest, scope: TokenScope) -> None:
        scheme, _, token = request.headers.get("authorization", "").partition(" ")
        presented = token.strip().encode()
        granted = max(
            (held for known_token, held in self._tokens if compare_digest(known_token, presented)),
            key=SCOPES.index,
            default=None,
        )
        if scheme.lower() != "bearer" or granted is None:
            advice = (
                "the request requires an access token. Send the header Authorization: Bearer "
                "TOKEN, or set MASTERLESS_TOKEN_FILE"
            )
            if presented:
                advice = (
                    "the token is not in this node's --token-file, or the Authorization header "
                    "doesn't use the Bearer scheme"
                )
            raise HttpError(401, "no token", advice, {"WWW-Authenticate": "Bearer"})
        if SCOPES.index(granted) < SCOPES.index(scope):
            detail = (
                f"the request requires the {scope} scope, but the token has the {granted} scope"
            )
            raise HttpError(403, "not allowed", detail)
