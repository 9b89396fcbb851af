"""A client for the JSON gateway of one etcd member, which keeps the member's latest responses.

The client requests only the paths in `ALLOWED`. It doesn't use `maintenance/alarm`, because even
listing alarms goes through the Raft log. The status response contains the alarms.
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
    Member,
    MemberList,
    MemberMetrics,
    Refusal,
    Status,
    Token,
    parse_metrics,
    read,
)

if TYPE_CHECKING:
    from aiohttp import ClientSession


NO_PATH: Final = "no such path"  # verbatim
"""The error with which a masterless node responds to etcd's paths."""
STATUS: Final = "/v3/maintenance/status"
MEMBERS: Final = "/v3/cluster/member/list"
LOGIN: Final = "/v3/auth/authenticate"
METRICS: Final = "/metrics"
RANGE: Final = "/v3/kv/range"
ALLOWED: Final = frozenset({STATUS, MEMBERS, LOGIN, METRICS, RANGE})
"""All paths that the client may request. None of them changes a key or a setting."""
RESPONSE_BYTES_MAX: Final = 4 * 1_048_576
"""Maximum size of a response, in bytes. The metrics take about 200 kB."""
METRICS_INTERVAL_S: Final = 1.0
"""Seconds between requests for the member list and the metrics of a healthy member."""
REQUEST_TIMEOUT_S: Final = 1.5
"""Timeout of one request, in seconds."""
FIRST_REQUEST_TIMEOUT_S: Final = 5.0
"""Timeout of the first request to a member, including the connection."""
CONNECT_TIMEOUT_S: Final = 3.0
"""Timeout for connecting. A member that accepts the connection but doesn't respond is paused or
hung.
"""
WAITED_S: Final = 0.75
"""Seconds after which a member with a pending request counts as silent."""
LATE_S: Final = 4.0
"""Replaces `WAITED_S` and the request timeout for a member that recently responded late, so that a
slow member isn't reported as paused.
"""
LATELY_S: Final = 15.0
PROBE_READ: Final = b'{"key":"AA==","count_only":true}'
"""A linearizable read, which needs a quorum. It only counts the keys that consist of one zero byte.
"""
READ_S: Final = 5.0
"""Timeout of that read, which is also the default timeout of etcdctl."""
SLOW_S: Final = 0.5
"""Seconds above which a read counts as slow. Most reads take a few milliseconds."""
SETTLES_US: Final = 1_000_000
"""How long a finding must last before it is reported, so that a member's death can be detected
first.
"""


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


class EtcdSession:
    """The TLS settings, the credentials and the HTTP session for all members. One token is valid on
    every member.
    """

    def __init__(self, user: str, password: str, tls: ssl.SSLContext | None) -> None:
        self.scheme = "https" if tls is not None else "http"
        self._user, self._password, self._tls = user, password, tls
        self._token = ""
        self._session: ClientSession | None = None
        self._login_lock = asyncio.Lock()

    async def ask(self, at: Address, path: str, body: bytes | None = None) -> bytes:
        """Send a request and return the body, logging in if necessary. Raises EtcdError or a
        connection error.
        """
        token = self._token
        code, response = await self._send(at, path, body, token)
        if code != 200 and self._user and _wants_login(response):
            async with self._login_lock:
                if self._token == token:
                    self._token = await self._log_in(at)
            code, response = await self._send(at, path, body, self._token)
        if code != 200:
            raise self._refusal(at, code, response)
        return response

    async def _log_in(self, at: Address) -> str:
        from msgspec.json import encode

        login = encode({"name": self._user, "password": self._password})
        code, response = await self._send(at, LOGIN, login, "")
        if code != 200:
            raise self._refusal(at, code, response)
        return read(response, Token).token

    async def _send(
        self, at: Address, path: str, body: bytes | None, token: str
    ) -> tuple[int, bytes]:
        assert path in ALLOWED, f"{path} is not a read-only path"
        if self._session is None:
            from aiohttp import ClientSession, ClientTimeout, DummyCookieJar, TCPConnector

            self._session = ClientSession(
                connector=TCPConnector(limit=0, ssl=self._tls or True),
                cookie_jar=DummyCookieJar(),
                headers={"Accept-Encoding": "identity"},
                auto_decompress=False,
                timeout=ClientTimeout(sock_connect=CONNECT_TIMEOUT_S),
            )
        headers = {"Authorization": token} if token else {}
        async with self._session.request(
            "GET" if body is None else "POST",
            f"{self.scheme}://{at}{path}",
            data=body,
            headers=headers,
            allow_redirects=False,
        ) as response:
            content = bytearray()
            async for part in response.content.iter_chunked(65_536):
                content += part
                if len(content) > RESPONSE_BYTES_MAX:
                    raise EtcdError(
                        f"the response from {at} is too large for an etcd member", "wrong-protocol"
                    )
            return response.status, bytes(content)

    def _refusal(self, at: Address, code: int, response: bytes) -> EtcdError:
        """Convert an error response to an `EtcdError` with advice."""
        try:
            refusal = read(response, Refusal)
        except ValueError:
            refusal = Refusal()
        text = (refusal.error or refusal.message).removeprefix("etcdserver: ")
        if b"CommonName" in response:
            detail = (
                f"{at} rejects client certificates with a common name on this API; use a "
                "certificate without one, and specify a user"
            )
            return EtcdError(detail, "auth", "common-name")
        if not text or code == 404:
            detail = f"{at} responded, but not as an etcd member (HTTP {code})"
            if text == NO_PATH:
                detail += "; for a masterless node, omit etcd://"
                return EtcdError(detail, "wrong-protocol", "masterless-node")
            return EtcdError(detail, "wrong-protocol")
        if "invalid user ID or password" in text:
            return EtcdError(f"{at} rejected the user name or password", "auth", "wrong-password")
        if "authentication is not enabled" in text:
            detail = (
                f"{at} has authentication disabled, but a user was given; omit the user (check "
                "$ETCDCTL_USER too)"
            )
            return EtcdError(detail, "auth", "needless-user")
        if _wants_login(response):
            detail = (
                f"{at} requires a user; use "
                f"{self.scheme.replace('http', 'etcd')}://USER@HOST:PORT with --password-file FILE"
            )
            return EtcdError(detail, "auth", "user-required")
        if "permission denied" in text:
            detail = f"the user lacks permission on {at}; it needs the root role"
            return EtcdError(detail, "auth", "no-permission")
        if "no leader" in text or "timed out" in text:
            detail = (
                f"{at} cannot verify passwords now because it has no leader, and it rejects all "
                "writes"
            )
            return EtcdError(detail, "not-ready")
        return EtcdError(f"{at} rejected the request: {text}")

    async def close(self) -> None:
        session, self._session = self._session, None
        if session is not None:
            await session.close()


def _wants_login(response: bytes) -> bool:
    return any(fragment in response for fragment in (b"user name is empty", b"invalid auth token"))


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
        reason = str(error.certificate_error).rpartition("verify failed:")[2].partition(" (_")[0]
        detail = (
            f"the TLS certificate of {at} is not trusted ({reason.strip()}); specify its CA with "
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
        reason = os.strerror(error.errno) if error.errno > 0 else error.strerror
        return EtcdError(f"no etcd member responds at {at} ({reason})", kind_of_errno(error.errno))
    hint = "" if tls else "; if it requires TLS, use etcds://"
    return EtcdError(f"{at} responded, but not as an etcd member{hint}", "wrong-protocol")


def connection_trouble(at: Address, error: Exception, *, tls: bool) -> str:
    """Return a message for the user that explains a failed request to an etcd member."""
    return classify_error(at, error, tls=tls).detail


class EtcdMember:
    """One etcd member, which is polled at one of its addresses."""

    def __init__(self, places: Sequence[Address], access: EtcdSession, known: int = 0) -> None:
        self.address = places[0]
        self.id = known
        """The member ID, or 0 if only the address is known so far."""
        self.error: EtcdError | None = None
        """The failure of the last poll, or None if it succeeded."""
        self.met = False
        """Whether the member has ever responded."""
        self.starts = True
        """Whether the member hasn't responded since it last exited or since polling began."""
        self.answered_at = 0
        self.retry_at = 0.0
        self.pending: asyncio.Task[None] | None = None
        self.pending_since = 0.0
        self.told = False
        """Whether the status has arrived, although `pending` is still waiting for other responses.
        """
        self._late_at = -LATELY_S
        """The time at which an overdue response last arrived."""
        self.status = Status()
        self.members: list[Member] = []
        self.measured = MemberMetrics()
        self.per_s = 0.0
        """Client requests per second."""
        self.sync_us = 0
        """The mean duration of a WAL fsync in the last second, in microseconds."""
        self.table: RingTable | None = None
        """The ring table for the last leader that the member knew."""
        self.reading: asyncio.Task[None] | None = None
        self._read_began = 0
        self._slow_since = 0
        """The start of the current series of slow reads, or 0 if the last read was fast."""
        self._slowest_us = 0
        """The duration of the slowest read in that series."""
        self._reads = 0
        """Number of this client's own reads since the last metrics, which are subtracted from the
        request rate.
        """
        self._reads_at = 0.0
        """The earliest time for the next read, after a read was rejected."""
        self._addresses = places
        self._access = access
        self._asked_at = -METRICS_INTERVAL_S

    def due(self, now: float) -> bool:
        return not self.error or now >= self.retry_at

    def silence(self, now: float) -> EtcdError | None:
        """Return the error that explains why the member isn't responding, or None if there is none.
        An overdue reply counts as a timeout.
        """
        timeout_s = LATE_S if now - self._late_at < LATELY_S else WAITED_S
        is_overdue = self.pending and not self.told and now - self.pending_since > timeout_s
        return self.error or (
            EtcdError(f"{self.address} {UNRESPONSIVE}", "timeout") if is_overdue else None
        )

    def try_elsewhere(self) -> None:
        """Switch to the member's next address, if the member has never responded."""
        if not self.met:
            self.address = self._addresses[
                (self._addresses.index(self.address) + 1) % len(self._addresses)
            ]

    async def ask(self, *, whole: bool) -> None:
        """Poll the member. With `whole`, also fetch the member list and the metrics now. Raises
        EtcdError.

        A member that returns its status counts as responsive, even if the other requests time out.
        """
        now, at, ask = asyncio.get_running_loop().time(), self.address, self._access.ask
        self.told = False
        late = now - self._late_at < LATELY_S
        try:
            async with asyncio.timeout(
                (LATE_S if late else REQUEST_TIMEOUT_S) if self.met else FIRST_REQUEST_TIMEOUT_S
            ):
                status = read(await ask(at, STATUS, b"{}"), Status)
            if not status.header.member_id:
                raise EtcdError(f"{at} responded, but not as an etcd member", "wrong-protocol")
            self.status, self.id, self.met = status, status.header.member_id, True
            self.answered_at, self.told, self.starts = clock.now(), True, False
            took = asyncio.get_running_loop().time() - now
            if took > WAITED_S or (self.error and self.error.kind == "timeout"):
                self._late_at = now + took
            if whole or now - self._asked_at >= METRICS_INTERVAL_S:
                with suppress(TimeoutError):
                    async with asyncio.timeout(
                        REQUEST_TIMEOUT_S if self.members else FIRST_REQUEST_TIMEOUT_S
                    ):
                        if not status.is_learner:  # A learner rejects this request.
                            self.members = read(await ask(at, MEMBERS, b"{}"), MemberList).members
                with suppress(TimeoutError):
                    async with asyncio.timeout(REQUEST_TIMEOUT_S):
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
        """Make one linearizable read and record how long it takes."""
        began, refused = clock.now(), False
        self._read_began = began
        try:
            async with asyncio.timeout(READ_S):
                await self._access.ask(self.address, RANGE, PROBE_READ)
            self._reads += 1
        except TimeoutError:
            pass
        except Exception as error:  # The status request reports a lost connection.
            refused = isinstance(error, EtcdError)
        took = clock.now() - began
        if took >= SLOW_S * 1e6:
            self._slow_since = self._slow_since or began
            self._slowest_us = max(self._slowest_us, took)
        else:
            self._slow_since = self._slowest_us = 0
            if refused:  # The user may lack permission to read, so wait before retrying.
                self._reads_at = asyncio.get_running_loop().time() + LATELY_S
        self.reading = None

    def slowness(self, at: int) -> tuple[int, int]:
        """Return two durations in microseconds: the time since reads became slow, and the latency
        of the slowest read.
        """
        running_us = at - self._read_began if self.reading is not None else 0
        if running_us < SLOW_S * 1e6:
            running_us = 0
        since = self._slow_since or (self._read_began if running_us else at)
        return at - since, max(self._slowest_us, running_us)

    async def _metrics(self) -> MemberMetrics:
        """Fetch the metrics, or return an empty result if they aren't accessible."""
        try:
            return parse_metrics((await self._access.ask(self.address, METRICS)).decode())
        except (EtcdError, ValueError):
            return MemberMetrics()

    def _count(self, new: MemberMetrics, now: float) -> None:
        old, elapsed_s = self.measured.figures, max(now - self._asked_at, 0.001)

        def increase(name: str) -> float:
            return max(0.0, new.figures.get(name, 0.0) - old.get(name, 0.0)) if old else 0.0

        self.per_s = max(0.0, increase(CALLS_FIGURE) - self._reads) / elapsed_s
        self._reads = 0
        syncs = increase(SYNC_COUNT_FIGURE)
        self.sync_us = round(increase(SYNC_SECONDS_FIGURE) / syncs * 1e6) if syncs else 0
        self.measured, self._asked_at = new, now

    @property
    def quota(self) -> int:
        return self.status.db_size_quota or int(self.measured.figures.get(QUOTA_FIGURE, 0))

    @property
    def compacted(self) -> bool:
        """Whether no old revisions remain, so that another compaction would free nothing."""
        revision = self.measured.figures.get(REVISION_FIGURE, 0)
        return 0 < revision <= self.measured.figures.get(COMPACTED_FIGURE, 0)
