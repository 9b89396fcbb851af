"""One member of an etcd cluster: what it is asked over its JSON gateway, and what it answered last.

`ALLOWED` is all that is ever asked. `maintenance/alarm` is not in it: even to list alarms goes through the log as a
write does, and the status has them.
"""

from __future__ import annotations

import asyncio
import os
import ssl
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Final, Literal

from cluster.membership.members import Address
from cluster.runtime import clock
from cluster.snapshot import RingTable
from tui.engines.errors import UNRESPONSIVE, PollError, PollErrorKind, kind_of_errno
from tui.engines.etcd.replies import (
    CALLS_FIGURE,
    COMPACTED_FIGURE,
    QUOTA_FIGURE,
    REVISION_FIGURE,
    SYNC_COUNT_FIGURE,
    SYNC_SECONDS_FIGURE,
    Measured,
    Member,
    MemberList,
    Refusal,
    Status,
    Token,
    measured_in,
    read,
)

if TYPE_CHECKING:
    from aiohttp import ClientSession


NO_PATH: Final = "no such path"  # verbatim
"""So our own nodes answer."""
STATUS: Final = "/v3/maintenance/status"
MEMBERS: Final = "/v3/cluster/member/list"
LOGIN: Final = "/v3/auth/authenticate"
METRICS: Final = "/metrics"
RANGE: Final = "/v3/kv/range"
ALLOWED: Final = frozenset({STATUS, MEMBERS, LOGIN, METRICS, RANGE})
"""Every path that is ever asked: none of them changes a key or a setting."""
ANSWER_MAX: Final = 4 * 1_048_576
"""Bytes of one answer; metrics have some 200 kB."""
MEASURED_S: Final = 1.0
"""How often the list of members and the metrics are asked for while all is well."""
WITHIN_S: Final = 1.5
"""For one answer; a member that takes longer is silent."""
FIRST_S: Final = 5.0
"""For the first answer of a member, with a connection before it."""
CONNECTS_S: Final = 3.0
"""For that connection alone; who takes it and says nothing is paused or stuck."""
WAITED_S: Final = 0.75
"""A member whose answer is overdue for so long is silent already."""
LATE_S: Final = 4.0
"""The same, and for the answer itself, of a member whose answers were late lately: it is slow, and not paused."""
LATELY_S: Final = 15.0
COUNTED: Final = b'{"key":"AA==","count_only":true}'
"""A read that needs a majority, as clients' reads do, and tells only whether there is a key of one zero byte."""
READ_S: Final = 5.0
"""etcdctl waits no longer for an answer either."""
SLOW_S: Final = 0.5
"""A read that takes longer is slow: most take a few milliseconds."""
SETTLES_US: Final = 1_000_000
"""How long after we came it may turn out that a member has died."""


EtcdErrorCode = Literal[
    "common-name", "masterless-node", "wrong-password", "needless-user", "user-required",
    "no-permission", "certificate", "",
]  # fmt: skip
"""The diagnosis of a failed poll, if it is more specific than its kind."""


class EtcdError(PollError):
    """A failed poll of one etcd member."""

    def __init__(
        self, detail: str, kind: PollErrorKind = "other", subcode: EtcdErrorCode = ""
    ) -> None:
        super().__init__(kind, detail)
        self.subcode: EtcdErrorCode = subcode


class Access:
    """The way to speak to members: over TLS or not, and as which user. One token is good at all of them."""

    def __init__(self, user: str, password: str, tls: ssl.SSLContext | None) -> None:
        self.scheme = "https" if tls is not None else "http"
        self._user, self._password, self._tls = user, password, tls
        self._token = ""
        self._session: ClientSession | None = None
        self._turn = asyncio.Lock()

    async def ask(self, at: Address, path: str, body: bytes | None = None) -> bytes:
        """Raises EtcdError, and what a connection raises."""
        token = self._token
        code, answer = await self._send(at, path, body, token)
        if code != 200 and self._user and _wants_login(answer):
            async with self._turn:
                if self._token == token:
                    self._token = await self._log_in(at)
            code, answer = await self._send(at, path, body, self._token)
        if code != 200:
            raise self._refusal(at, code, answer)
        return answer

    async def _log_in(self, at: Address) -> str:
        from msgspec.json import encode

        login = encode({"name": self._user, "password": self._password})
        code, answer = await self._send(at, LOGIN, login, "")
        if code != 200:
            raise self._refusal(at, code, answer)
        return read(answer, Token).token

    async def _send(
        self, at: Address, path: str, body: bytes | None, token: str
    ) -> tuple[int, bytes]:
        assert path in ALLOWED, f"{path} is nothing that a reader asks for"
        if self._session is None:
            from aiohttp import ClientSession, ClientTimeout, DummyCookieJar, TCPConnector

            self._session = ClientSession(
                connector=TCPConnector(limit=0, ssl=self._tls or True),
                cookie_jar=DummyCookieJar(),
                headers={"Accept-Encoding": "identity"},
                auto_decompress=False,
                timeout=ClientTimeout(sock_connect=CONNECTS_S),
            )
        headers = {"Authorization": token} if token else {}
        async with self._session.request(
            "GET" if body is None else "POST",
            f"{self.scheme}://{at}{path}",
            data=body,
            headers=headers,
            allow_redirects=False,
        ) as answer:
            said = bytearray()
            async for part in answer.content.iter_chunked(65_536):
                said += part
                if len(said) > ANSWER_MAX:
                    raise EtcdError(
                        f"the response from {at} is too large for an etcd member", "wrong-protocol"
                    )
            return answer.status, bytes(said)

    def _refusal(self, at: Address, code: int, answer: bytes) -> EtcdError:
        """The reason a member does not answer what was asked, and what to do."""
        try:
            refusal = read(answer, Refusal)
        except ValueError:
            refusal = Refusal()
        said = (refusal.error or refusal.message).removeprefix("etcdserver: ")
        if b"CommonName" in answer:
            detail = (
                f"{at} rejects client certificates with a common name on this API; use a "
                "certificate without one, and specify a user"
            )
            return EtcdError(detail, "auth", "common-name")
        if not said or code == 404:
            detail = f"{at} responded, but not as an etcd member (HTTP {code})"
            if said == NO_PATH:
                detail += "; for a masterless node, omit etcd://"
                return EtcdError(detail, "wrong-protocol", "masterless-node")
            return EtcdError(detail, "wrong-protocol")
        if "invalid user ID or password" in said:
            return EtcdError(f"{at} rejected the user name or password", "auth", "wrong-password")
        if "authentication is not enabled" in said:
            detail = (
                f"{at} has authentication disabled, but a user was given; omit the user (check "
                "$ETCDCTL_USER too)"
            )
            return EtcdError(detail, "auth", "needless-user")
        if _wants_login(answer):
            detail = (
                f"{at} requires a user; use "
                f"{self.scheme.replace('http', 'etcd')}://USER@HOST:PORT with --password-file FILE"
            )
            return EtcdError(detail, "auth", "user-required")
        if "permission denied" in said:
            detail = f"the user lacks permission on {at}; it needs the root role"
            return EtcdError(detail, "auth", "no-permission")
        if "no leader" in said or "timed out" in said:
            detail = (
                f"{at} cannot verify passwords now because it has no leader, and it rejects all "
                "writes"
            )
            return EtcdError(detail, "not-ready")
        return EtcdError(f"{at} rejected the request: {said}")

    async def close(self) -> None:
        session, self._session = self._session, None
        if session is not None:
            await session.close()


def _wants_login(answer: bytes) -> bool:
    return any(said in answer for said in (b"user name is empty", b"invalid auth token"))


def classify_error(at: Address, error: Exception, *, tls: bool) -> EtcdError:
    """Convert an exception of aiohttp or the operating system to an `EtcdError`."""
    from aiohttp import (
        ClientConnectorCertificateError,
        ClientSSLError,
        ConnectionTimeoutError,
        InvalidURL,
    )

    if isinstance(error, ConnectionTimeoutError):
        return EtcdError(f"no etcd member responds at {at} (connection timed out)", "unreachable")
    if isinstance(error, TimeoutError):
        return EtcdError(f"{at} {UNRESPONSIVE}", "timeout")
    if isinstance(error, ClientConnectorCertificateError):
        why = str(error.certificate_error).rpartition("verify failed:")[2].partition(" (_")[0]
        detail = (
            f"the TLS certificate of {at} is not trusted ({why.strip()}); specify its CA with "
            "?cacert=FILE"
        )
        return EtcdError(detail, "tls", "certificate")
    if isinstance(error, ClientSSLError) or "SSL" in (getattr(error, "strerror", None) or ""):
        detail = f"the TLS handshake with {at} failed; use etcd://, or specify ?cert=FILE&key=FILE"
        return EtcdError(detail, "tls")
    if isinstance(error, InvalidURL | UnicodeError):
        detail = f"no etcd member responds at {at} (invalid host name)"
        return EtcdError(detail, "unreachable")
    if isinstance(error, OSError) and error.errno:
        why = os.strerror(error.errno) if error.errno > 0 else error.strerror
        return EtcdError(f"no etcd member responds at {at} ({why})", kind_of_errno(error.errno))
    hint = "" if tls else "; if it requires TLS, use etcds://"
    return EtcdError(f"{at} responded, but not as an etcd member{hint}", "wrong-protocol")


def connection_trouble(at: Address, error: Exception, *, tls: bool) -> str:
    """Return only the message of `classify_error`."""
    return classify_error(at, error, tls=tls).detail


class EtcdMember:
    """One member, asked at one of its addresses."""

    def __init__(self, places: Sequence[Address], access: Access, known: int = 0) -> None:
        self.address = places[0]
        self.id = known
        """0: it was named by its address, and has not told yet."""
        self.error: EtcdError | None = None
        """The failure of the last poll, or None if it succeeded."""
        self.met = False
        """It answered once."""
        self.starts = True
        """It has not answered since it was last seen to have ended, or since we came."""
        self.answered_at = 0
        self.retry_at = 0.0
        self.pending: asyncio.Task[None] | None = None
        self.pending_since = 0.0
        self.told = False
        """Its status has come, though `pending` still waits for more."""
        self._late_at = -LATELY_S
        """When an answer last came that had been overdue."""
        self.status = Status()
        self.members: list[Member] = []
        self.measured = Measured()
        self.per_s = 0.0
        """Requests of clients."""
        self.sync_us = 0
        """How long a write of its log took on the disk, on average of the last second."""
        self.table: RingTable | None = None
        """By the last leader that it knew: this one is replaced when the next is known."""
        self.reading: asyncio.Task[None] | None = None
        self._read_began = 0
        self._slow_since = 0
        """When the first of the last reads began that were all slow; 0: the last one was not."""
        self._slowest_us = 0
        """Of these."""
        self._reads = 0
        """That were answered and are not in `_asked_at`'s metrics yet."""
        self._reads_at = 0.0
        """No read before that: the last one was refused."""
        self._places = places
        self._access = access
        self._asked_at = -MEASURED_S

    def due(self, now: float) -> bool:
        return not self.error or now >= self.retry_at

    def silence(self, now: float) -> EtcdError | None:
        """Return the failure for which the member counts as silent, including an overdue reply."""
        patience = LATE_S if now - self._late_at < LATELY_S else WAITED_S
        waits = self.pending and not self.told and now - self.pending_since > patience
        return self.error or (
            EtcdError(f"{self.address} {UNRESPONSIVE}", "timeout") if waits else None
        )

    def try_elsewhere(self) -> None:
        """Ask at the next of its addresses, if it never answered."""
        if not self.met:
            self.address = self._places[(self._places.index(self.address) + 1) % len(self._places)]

    async def ask(self, *, whole: bool) -> None:
        """Bring all of this up to date; `whole`: what is asked for once a second too. Raises EtcdError.

        Who tells its status answers, though the rest may not come.
        """
        now, at, ask = asyncio.get_running_loop().time(), self.address, self._access.ask
        self.told = False
        late = now - self._late_at < LATELY_S
        try:
            async with asyncio.timeout((LATE_S if late else WITHIN_S) if self.met else FIRST_S):
                status = read(await ask(at, STATUS, b"{}"), Status)
            if not status.header.member_id:
                raise EtcdError(f"{at} responded, but not as an etcd member", "wrong-protocol")
            self.status, self.id, self.met = status, status.header.member_id, True
            self.answered_at, self.told, self.starts = clock.now(), True, False
            took = asyncio.get_running_loop().time() - now
            if took > WAITED_S or (self.error and self.error.kind == "timeout"):
                self._late_at = now + took
            if whole or now - self._asked_at >= MEASURED_S:
                with suppress(TimeoutError):
                    async with asyncio.timeout(WITHIN_S if self.members else FIRST_S):
                        if not status.is_learner:  # they are not allowed to tell
                            self.members = read(await ask(at, MEMBERS, b"{}"), MemberList).members
                with suppress(TimeoutError):
                    async with asyncio.timeout(WITHIN_S):
                        self._count(await self._metrics(), now)
                reads = status.leader and not status.is_learner and now >= self._reads_at
                if reads and self.reading is None:
                    self.reading = asyncio.create_task(self.try_read(), name=f"etcd read {at}")
        except EtcdError:
            raise
        except Exception as error:
            tls = self._access.scheme == "https"
            raise classify_error(at, error, tls=tls) from None

    async def try_read(self) -> None:
        """Read as clients do, for how long it takes."""
        began, refused = clock.now(), False
        self._read_began = began
        try:
            async with asyncio.timeout(READ_S):
                await self._access.ask(self.address, RANGE, COUNTED)
            self._reads += 1
        except TimeoutError:
            pass
        except Exception as error:  # of a lost connection the status tells
            refused = isinstance(error, EtcdError)
        took = clock.now() - began
        if took >= SLOW_S * 1e6:
            self._slow_since = self._slow_since or began
            self._slowest_us = max(self._slowest_us, took)
        else:
            self._slow_since = self._slowest_us = 0
            if refused:  # who may not read does not ask again at once
                self._reads_at = asyncio.get_running_loop().time() + LATELY_S
        self.reading = None

    def slowness(self, at: int) -> tuple[int, int]:
        """(for how long every read has been slow, how long the slowest took or takes), in microseconds."""
        runs = at - self._read_began if self.reading is not None else 0
        if runs < SLOW_S * 1e6:
            runs = 0
        since = self._slow_since or (self._read_began if runs else at)
        return at - since, max(self._slowest_us, runs)

    async def _metrics(self) -> Measured:
        """Nothing, where they are kept from us."""
        try:
            return measured_in((await self._access.ask(self.address, METRICS)).decode())
        except (EtcdError, ValueError):
            return Measured()

    def _count(self, new: Measured, now: float) -> None:
        old, passed = self.measured.figures, max(now - self._asked_at, 0.001)

        def more(name: str) -> float:
            return max(0.0, new.figures.get(name, 0.0) - old.get(name, 0.0)) if old else 0.0

        self.per_s = max(0.0, more(CALLS_FIGURE) - self._reads) / passed
        self._reads = 0
        syncs = more(SYNC_COUNT_FIGURE)
        self.sync_us = round(more(SYNC_SECONDS_FIGURE) / syncs * 1e6) if syncs else 0
        self.measured, self._asked_at = new, now

    @property
    def quota(self) -> int:
        return self.status.db_size_quota or int(self.measured.figures.get(QUOTA_FIGURE, 0))

    @property
    def compacted(self) -> bool:
        """It keeps no old revisions: another compaction frees nothing."""
        revision = self.measured.figures.get(REVISION_FIGURE, 0)
        return 0 < revision <= self.measured.figures.get(COMPACTED_FIGURE, 0)
