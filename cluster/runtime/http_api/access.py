"""Access tokens for a node's HTTP API.

A token file has one token per line, preceded by its scope:

    read 3q2-7wEjRkZUdE9uZVRva2Vu       read keys, rooms, topics and the cluster's status
    write 9Yx0c2VjcmV0LXRva2VuLXR3bw    also change keys, rooms and topics
    admin pX1hbm90aGVyLXRva2VuLTMhIQ    also list keys, make nodes leave, drain or join, and inject faults

A token that a readable file no longer contains is revoked. An editor can empty the file before it
writes the new content, so such a token is first *suspended* for `SAVE_S`. Its requests and streams
wait during that time, and continue if the token returns.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable
from hmac import compare_digest
from pathlib import Path
from time import monotonic
from typing import Final, NamedTuple

from cluster.runtime.http_api.http import HttpError, HttpRequest, SendMessage, StreamProducer
from cluster.runtime.http_api.token_file import (
    SCOPES,
    TokenLine,
    TokenScope,
    format_space_warning,
    read_token_lines,
)
from cluster.util.text_files import SecretError, SecretFile
from cluster.values.protection import TokenFileProblem

LOG: Final = logging.getLogger("masterless.http")
TOKEN_CHARACTERS_MIN: Final = 16
RECHECK_S: Final = 0.25
"""Seconds between two checks of the token file while a feed is open or a request waits."""
SAVE_S: Final = 1.0
"""Seconds for which an editor may leave the token file missing or incomplete."""


class _Grant(NamedTuple):
    token: bytes
    scope: TokenScope


class _Fault(NamedTuple):
    """A fault of the token file, for the operator's log and for `status`."""

    error: SecretError
    problem: TokenFileProblem


def _read_token_file(file: SecretFile) -> tuple[set[_Grant] | None, _Fault | None]:
    """Return the valid tokens, or None if the file can't be read, and the file's first fault."""
    try:
        lines = read_token_lines(file)
    except SecretError as error:
        if error.kind == "file-unreadable":
            return None, _Fault(error, TokenFileProblem("unreadable"))
        return set(), _Fault(error, TokenFileProblem("not-text"))
    if not lines:
        message = f"{file.path} contains no tokens. Add a line such as: read TOKEN"
        return set(), _Fault(SecretError(message, kind="no-token"), TokenFileProblem("no-token"))
    grants: set[_Grant] = set()
    fault = None
    for line in lines:
        if line.scope is None or len(line.token) < TOKEN_CHARACTERS_MIN:
            fault = fault or _invalid_line_fault(file.path, line)
            continue
        if line.has_space:
            LOG.warning("%s", format_space_warning(file.path, line))
        grants.add(_Grant(line.token, line.scope))
    return grants, fault


def _invalid_line_fault(path: Path, line: TokenLine) -> _Fault:
    if line.scope is None:
        error = SecretError(
            f"{path}, line {line.number}: the line has no scope. Write each line as SCOPE TOKEN, "
            "where SCOPE is read, write or admin.",
            kind="bad-token-list",
        )
    else:
        error = SecretError(
            f"{path}, line {line.number}: the token is too short. Use at least "
            f"{TOKEN_CHARACTERS_MIN} characters, so that it can't be guessed.",
            kind="token-too-short",
        )
    return _Fault(error, TokenFileProblem("invalid-line", line.number))


class AccessTokens:
    """The access tokens in a token file, which is reloaded when it changes."""

    def __init__(self, path: Path) -> None:
        """Read the file. Raise SecretError if it has any fault."""
        self._file = SecretFile(path)
        self._can_reload = path.is_file()
        """False for a pipe, whose content can be read only once."""
        grants, fault = _read_token_file(self._file)
        if fault is not None:
            raise fault.error
        self._grants = grants or set()
        self._suspended: dict[_Grant, float] = {}
        """The tokens that have just disappeared from the file, each with the time of its revocation."""
        self._fault: _Fault | None = None
        self._fault_since = 0.0
        self._reported: TokenFileProblem | None = None
        self._feeds: dict[asyncio.Future[None], tuple[HttpRequest, TokenScope]] = {}
        """The task of each open feed, with the request that opened it and the scope that it needs."""
        self._recheck: asyncio.TimerHandle | None = None

    def check_file(self) -> TokenFileProblem | None:
        """Reload the file if it has changed, and return its lasting problem, if it has one."""
        self._reload()
        return self._reported

    async def wait_while_suspended(self, request: HttpRequest, scope: TokenScope) -> None:
        """Wait until the request's token has returned to the file or is revoked, if it is suspended."""
        self._reload()
        while self._is_suspended(request, scope):
            await asyncio.sleep(RECHECK_S)
            self._reload()

    def require_scope(self, request: HttpRequest, scope: TokenScope) -> None:
        """Raise HttpError unless the request has a token that includes the scope `scope`."""
        _authorize(self._grants, request, scope)

    def wrap_with_revocation_check(
        self, stream: StreamProducer, request: HttpRequest, scope: TokenScope
    ) -> StreamProducer:
        """Wrap a WebSocket stream with a continuous authorization check. The stream ends as soon as
        the request's token no longer grants the scope `scope`.
        """

        async def stream_while_authorized(send: SendMessage) -> None:
            async def send_unless_suspended(message: bytes | str) -> None:
                # A revocation cancels this task.
                while self._is_suspended(request, scope):  # noqa: ASYNC110
                    await asyncio.sleep(RECHECK_S)
                await send(message)

            if self._is_revoked(request, scope):
                return
            task = asyncio.ensure_future(stream(send_unless_suspended))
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
        """Reload the token file if it has changed, and revoke the tokens whose suspension is over."""
        if not self._can_reload:
            return
        now = monotonic()
        # A read can fail without any change of the file, for example for lack of file descriptors.
        was_unreadable = self._fault is not None and self._fault.problem.kind == "unreadable"
        if self._file.poll_for_change() or was_unreadable:
            self._read_changed_file(now)
        self._revoke_missing_tokens(now)
        self._report_lasting_fault(now)

    def _read_changed_file(self, now: float) -> None:
        grants, fault = _read_token_file(self._file)
        if self._fault is None:
            self._fault_since = now
        self._fault = fault
        if grants is None:
            return
        for grant in self._grants - grants:
            self._suspended[grant] = now + SAVE_S
        for grant in grants:
            self._suspended.pop(grant, None)
        self._grants = grants

    def _revoke_missing_tokens(self, now: float) -> None:
        revoked = [grant for grant, revoke_at in self._suspended.items() if revoke_at <= now]
        if not revoked:
            return
        for grant in revoked:
            del self._suspended[grant]
        for task, (request, scope) in self._feeds.items():
            if self._is_revoked(request, scope):
                task.cancel()

    def _report_lasting_fault(self, now: float) -> None:
        fault = self._fault
        if fault is None:
            self._reported = None
        elif fault.problem != self._reported and now >= self._fault_since + SAVE_S:
            self._reported = fault.problem
            LOG.warning("%s: %s", fault.problem.effect, fault.error)

    def _is_suspended(self, request: HttpRequest, scope: TokenScope) -> bool:
        if not self._suspended or _has_scope(self._grants, request, scope):
            return False
        return _has_scope(self._suspended, request, scope)

    def _is_revoked(self, request: HttpRequest, scope: TokenScope) -> bool:
        return not _has_scope((*self._grants, *self._suspended), request, scope)


def _has_scope(grants: Iterable[_Grant], request: HttpRequest, scope: TokenScope) -> bool:
    try:
        _authorize(grants, request, scope)
    except HttpError:
        return False
    return True


def _authorize(grants: Iterable[_Grant], request: HttpRequest, scope: TokenScope) -> None:
    scheme, _, token = request.headers.get("authorization", "").partition(" ")
    presented = token.strip().encode()
    granted = max(
        (held for known_token, held in grants if compare_digest(known_token, presented)),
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
        detail = f"the request requires the {scope} scope, but the token has the {granted} scope"
        raise HttpError(403, "not allowed", detail)
