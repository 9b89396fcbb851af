"""The HTTP client that adapters share. It handles TLS, passwords, size limits and the allow-list.

The client sets no timeout on a response, because the poller does that. It follows no redirect, so
credentials go only to the address that the adapter specifies.
"""

from __future__ import annotations

import asyncio
import re
import ssl
from base64 import b64encode
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Final, NamedTuple, TypeVar

from msgspec import Struct
from msgspec.json import decode

from cluster.client.network.connection_log import current_connection_log
from cluster.observe.polling.errors import ErrorMessageTerms, PollError, classify_connection_error
from cluster.values.members import Address

if TYPE_CHECKING:
    from aiohttp import ClientSession

Decoded = TypeVar("Decoded")

RESPONSE_BYTES_MAX: Final = 4 * 1_048_576
"""Default limit on the size of a response, in bytes."""
CONNECT_TIMEOUT_S: Final = 3.0
"""Seconds after which a host that doesn't accept a connection counts as unreachable."""
CONNECTIONS_PER_NODE: Final = 4
REASON_CHARS_MAX: Final = 120


class _ErrorBody(Struct):
    error: str = ""
    reason: str = ""


class HttpResponse(NamedTuple):
    status: int
    body: bytes

    @property
    def reason(self) -> str:
        """The start of the server's explanation of an error in parentheses, or an empty string."""
        try:
            body = decode(self.body, type=_ErrorBody)
        except (ValueError, RecursionError):
            return ""
        text = " ".join(": ".join(filter(None, (body.error, body.reason))).split())
        return f" ({text[:REASON_CHARS_MAX]})" if text else ""


class ForbiddenRequestError(AssertionError):
    """Raised when an adapter attempts a request that is not on its allow-list."""


class HttpClient:
    """An HTTP client for all nodes of one cluster.

    `allowed` contains a regular expression for each permitted request, such as `GET /_up`. An
    expression must match the method, the path and the query in full.

    `basic_auth` is a pair of user name and password. After a node rejects these credentials, the
    client never sends them to that node again.
    """

    def __init__(
        self,
        terms: ErrorMessageTerms,
        allowed: Iterable[str],
        tls: ssl.SSLContext | None = None,
        basic_auth: tuple[str, str] | None = None,
        response_bytes_max: int = RESPONSE_BYTES_MAX,
    ) -> None:
        # aiohttp is imported before any request, because the import could exceed a timeout.
        import aiohttp

        self.scheme = "http" if tls is None else "https"
        self.request_counts: Counter[Address] = Counter()
        """Number of requests that have been sent to each node."""
        self._aiohttp = aiohttp
        self._terms = terms._replace(tls=tls is not None)
        self._allowed = re.compile("|".join(f"(?:{pattern})" for pattern in allowed))
        self._tls = tls
        self._basic_auth = basic_auth
        self._passwords: dict[Address, str] = {}
        """The passwords that replace the one in `basic_auth` for single nodes."""
        self._response_bytes_max = response_bytes_max
        self._session: ClientSession | None = None
        self._accepted: dict[Address, bool] = {}
        """Whether each node accepted the password in the last request that contained it."""
        self._responding: set[Address] = set()
        """The nodes that have sent an HTTP response since a connection to them last failed."""
        self._login_locks: defaultdict[Address, asyncio.Lock] = defaultdict(asyncio.Lock)

    def use_password(self, address: Address, password: str) -> None:
        """Set the password for one node. If it has changed, an earlier rejection no longer counts."""
        if self._passwords.get(address) != password:
            self._passwords[address] = password
            self._accepted.pop(address, None)

    async def get_json(self, address: Address, path: str, kind: type[Decoded]) -> Decoded:
        """Send a GET request, and decode the response. Raises PollError unless the status is 200."""
        status, body = response = await self.request(address, path)
        if status == 401:
            form = f"{self._terms.scheme}{'s' if self._terms.tls else ''}://USER@HOST:PORT"
            detail = (
                f"{address} requires a user and a password; use {form} with --password-file FILE"
            )
            raise PollError("auth", detail, retry=True)
        if status == 403:
            reason = response.reason or "; check the user's permissions"
            raise PollError("auth", f"{address} denied access to {path}{reason}")
        if status >= 500:
            detail = f"{address} returned HTTP {status} for {path.partition('?')[0]}"
            raise PollError("not-ready", detail + response.reason)
        detail = f"{address} responded, but not as {self._terms.server_with_article}"
        if status != 200:
            raise PollError("wrong-protocol", f"{detail} (HTTP {status})")
        try:
            return decode(body, type=kind, strict=False)
        except (ValueError, RecursionError):
            raise PollError("wrong-protocol", detail) from None

    async def request(
        self,
        address: Address,
        path: str,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        *,
        anonymous: bool = False,
    ) -> HttpResponse:
        """Send a GET request, or a POST request if there is a body. `path` must be percent-encoded.
        An anonymous request contains no password.

        Raises PollError if there is no complete response, or if the node rejects the password.
        """
        method = "GET" if body is None else "POST"
        if not self._allowed.fullmatch(f"{method} {path}"):
            raise ForbiddenRequestError(f"{method} {path} is not on the allow-list")
        self.request_counts[address] += 1
        if anonymous or self._basic_auth is None:
            return await self._send(method, address, path, body, headers or {})
        user, password = self._basic_auth
        login = f"{user}:{self._passwords.get(address, password)}"
        headers = {
            **(headers or {}),
            "Authorization": f"Basic {b64encode(login.encode()).decode()}",
        }
        # Until a node has accepted the password, only one request at a time may try it.
        async with self._login_locks[address]:
            if address not in self._accepted:
                response = await self._send(method, address, path, body, headers)
                return self._check_login(address, response)
        if not self._accepted[address]:
            raise _wrong_password_error(address)
        return self._check_login(address, await self._send(method, address, path, body, headers))

    def _check_login(self, address: Address, response: HttpResponse) -> HttpResponse:
        if response.status == 401:
            self._accepted[address] = False
            raise _wrong_password_error(address)
        self._accepted.setdefault(address, True)
        return response

    async def _send(
        self,
        method: str,
        address: Address,
        path: str,
        body: bytes | None,
        headers: Mapping[str, str],
    ) -> HttpResponse:
        from yarl import URL

        from cluster.client.network.connector import RoutedConnector

        aiohttp = self._aiohttp
        if self._session is None:
            self._session = aiohttp.ClientSession(
                connector=RoutedConnector(self._tls, limit=0, limit_per_host=CONNECTIONS_PER_NODE),
                cookie_jar=aiohttp.DummyCookieJar(),
                headers={"Accept-Encoding": "identity"},
                auto_decompress=False,
                timeout=aiohttp.ClientTimeout(sock_connect=CONNECT_TIMEOUT_S),
            )
        try:
            # The path is sent unchanged, so that the server receives what the allow-list matched.
            url = URL(f"{URL(f'{self.scheme}://{address}').origin()}{path}", encoded=True)
            async with self._session.request(
                method, url, data=body, headers=headers, allow_redirects=False
            ) as response:
                self._responding.add(address)
                content = bytearray()
                async for chunk in response.content.iter_chunked(65_536):
                    content += chunk
                    if len(content) > self._response_bytes_max:
                        detail = f"the response from {address} is too large for "
                        raise PollError("wrong-protocol", detail + self._terms.server_with_article)
                return HttpResponse(response.status, bytes(content))
        except (aiohttp.ClientError, OSError, ValueError) as error:
            raise self._classify(address, path, error) from None

    def _classify(self, address: Address, path: str, error: Exception) -> PollError:
        """Convert an exception to a `PollError`. If the node has responded before, a broken response
        is a failure of that request, and not a sign of another protocol.
        """
        aiohttp = self._aiohttp
        if isinstance(error, aiohttp.ClientConnectorError):
            self._responding.discard(address)
        is_broken = isinstance(error, aiohttp.ClientPayloadError | aiohttp.ClientResponseError)
        if is_broken and address in self._responding:
            detail = f"{address} sent an incomplete response for {path.partition('?')[0]}"
            return PollError("not-ready", detail)
        return classify_http_error(address, error, self._terms)

    async def close(self) -> None:
        session, self._session = self._session, None
        if session is not None:
            await session.close()


def _wrong_password_error(address: Address) -> PollError:
    return PollError("auth", f"{address} rejected the user name or password")


def classify_http_error(address: Address, error: Exception, terms: ErrorMessageTerms) -> PollError:
    """Convert an exception of aiohttp or the operating system to a `PollError`."""
    import aiohttp

    if isinstance(error, aiohttp.ConnectionTimeoutError):
        # This timeout includes the TLS handshake, which a paused node leaves unanswered.
        connected = bool(current_connection_log().accepted)
        return classify_connection_error(address, error, terms, connected=connected)
    cause: Exception = error
    if isinstance(error, aiohttp.ClientConnectorCertificateError):
        cause = error.certificate_error
    elif isinstance(error, aiohttp.InvalidURL):
        cause = UnicodeError()
    elif isinstance(error, aiohttp.ClientConnectorError):
        cause = error.os_error
    elif isinstance(error.__cause__, ssl.SSLError):
        cause = error.__cause__
    elif isinstance(error, aiohttp.ServerDisconnectedError):
        cause = ConnectionResetError()
    return classify_connection_error(address, cause, terms)
