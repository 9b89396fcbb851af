"""Clients for administrative requests to one node, and the credentials that commands read from the
environment.

`HttpApiClient` is for dashboards, tools and tests, and uses the asynchronous transport of
`cluster.client`. `LocalApiClient` is for the lab, and uses the synchronous transport in a thread,
because importing aiohttp would delay the start of the nodes. One-shot commands import this module,
so it defers slow imports.

A command reads its token from the environment or from a file, because every user of a machine can
read command-line arguments. The clients of the public API don't read the environment.
"""

from __future__ import annotations

import os
import sys
from functools import cache
from typing import TYPE_CHECKING, Final

from cluster.client.protocol import REQUIRES_TLS, HttpReply, Request, TransportError
from cluster.runtime.http_api.token_file import format_space_warning, read_token_lines
from cluster.util.text_files import SecretError, SecretFile
from cluster.values.observer.request_failures import FailureKind, RequestFailure

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator
    from ssl import SSLContext

    from cluster.facts.envelope import Fact
    from cluster.facts.node import SnapshotTaken
    from cluster.values.faults import ActiveFaultDescriptions
    from cluster.values.members import Address, EpochAndSeq

# --- credentials ----------------------------------------------------------------------------------

TOKEN: Final = "MASTERLESS_TOKEN"
TOKEN_FILE: Final = "MASTERLESS_TOKEN_FILE"
TLS: Final = "MASTERLESS_TLS"
"""Environment variable that is set when the user gives an https:// address. All HTTP addresses of
that cluster then use TLS.
"""


def read_env_token() -> str:
    """Return the access token from the environment, or an empty string if none is set.

    If the token file has several tokens, the last one is used. In a node's own token file, that
    token has the most privileges. Raise SecretError if the file or the token is invalid.
    """
    token, source = os.environ.get(TOKEN, "").strip(), TOKEN
    path = os.environ.get(TOKEN_FILE, "")
    if not token and path:
        from pathlib import Path

        lines = read_token_lines(SecretFile(Path(path)))
        if not lines:
            raise SecretError(f"{path} contains no tokens.", kind="no-token")
        if lines[-1].has_space:
            _warn_once(format_space_warning(Path(path), lines[-1]))
        token, source = lines[-1].token.decode("utf-8", "replace"), path
    if not (token.isascii() and token.isprintable()):
        raise SecretError(
            f"{source} contains an invalid token. A token is one line of printable ASCII "
            "characters.",
            kind="bad-token",
        )
    return token


@cache
def _warn_once(message: str) -> None:
    """Print a warning on standard error, unless this process has already printed it."""
    sys.stderr.write(f"warning: {message}\n")


def token_header() -> dict[str, str]:
    token = read_env_token()
    return {"Authorization": f"Bearer {token}"} if token else {}


def enable_tls() -> None:
    os.environ[TLS] = "1"


def is_tls_enabled() -> bool:
    return bool(os.environ.get(TLS))


REFUSES: Final = "refuses connections"
HANGS: Final = "takes connections and does not answer"
OVERLOADED: Final = "is overloaded with connections"
"""The ways in which a node's HTTP API fails. Facts store these values, so they never change."""
_API_FAILURE_OF_KIND: Final[dict[FailureKind, str]] = {
    "refused": REFUSES,
    "timeout": HANGS,
    "closed": HANGS,
    "overloaded": OVERLOADED,
    "requires-tls": REQUIRES_TLS,
}


def api_failure(failure: RequestFailure | None, *, is_dead: bool = False) -> str:
    """Return the way in which a node's HTTP API fails for all clients, such as `REFUSES`. The result
    is empty if the cause can be specific to this computer, such as its token, its CAs or its route.

    A hung process doesn't finish a TLS handshake either. That counts as `HANGS` only with `is_dead`,
    which means that the node's peers get no response either.
    """
    if failure is None:
        return ""
    if is_dead and failure.kind == "unfinished":
        return HANGS
    return _API_FAILURE_OF_KIND.get(failure.kind, "")


def base_url(address: str) -> str:
    """Return the URL scheme and authority for a node's HTTP address."""
    return f"https://{address}" if is_tls_enabled() else f"http://{address}"


# --- clients --------------------------------------------------------------------------------------

TIMEOUT_S: Final = 10.0
MESSAGE_PACK: Final = "application/msgpack"


class HttpApiError(Exception):
    """An error response from a node's HTTP API, or a failure to reach it. In the latter case,
    `status` is 0.
    """

    def __init__(self, status: int, detail: str, failure: RequestFailure | None = None) -> None:
        super().__init__(detail)
        self.status = status
        self.failure = failure
        """The cause, if a request received no HTTP response."""


class BaseApiClient:
    """Base class with the requests of a node's HTTP API. Subclasses implement `send`."""

    def __init__(self, address: Address) -> None:
        self._address = address

    async def send(
        self,
        method: str,
        path: str,
        *,
        body: bytes | None = None,
        headers: dict[str, str] | None = None,
    ) -> HttpReply:
        """Send a request and return the response, whatever its status. `path` must already be
        percent-encoded. Raise HttpApiError if the node doesn't respond.
        """
        raise NotImplementedError

    async def snapshot(self) -> tuple[Fact, SnapshotTaken]:
        from cluster.facts.envelope import decode_fact
        from cluster.facts.node import SnapshotTaken

        reply = _require_ok(await self.send("GET", "/snapshot", headers={"Accept": MESSAGE_PACK}))
        fact = decode_fact(reply.body)
        if not isinstance(fact.payload, SnapshotTaken):
            raise HttpApiError(
                502, f"{self._address} is not the HTTP address of a masterless node."
            )
        return fact, fact.payload

    async def join(self, address: Address) -> None:
        """Make the node join the cluster of the node at the gossip address `address`."""
        await self._post_json("/command", {"command": "join", "address": address})

    async def leave(self) -> None:
        """Make the node leave its cluster and exit."""
        await self._post_json("/command", {"command": "leave"})

    async def set_draining(self, *, on: bool = True) -> None:
        """Make the node transfer its partitions to other nodes and keep running. If `on` is false,
        let it own partitions again.
        """
        await self._post_json("/command", {"command": "drain" if on else "undrain"})

    async def forget(self, *nodes: str) -> None:
        """Declare that the named members are permanently lost, so that the cluster stops waiting
        for them.
        """
        await self._post_json("/command", {"command": "forget", "nodes": nodes})

    async def hold_timers(self, timers: tuple[str, ...]) -> None:
        """Start or renew a hold of the node's timers. An empty tuple ends the hold."""
        await self._post_json("/command", {"command": "hold", "timers": timers})

    async def inject_fault(self, kind: str, **fields: object) -> ActiveFaultDescriptions:
        """Inject or heal a fault in the node's transport, and return the active faults."""
        reply = await self._post_json("/fault", {"kind": kind, **fields})
        return tuple(reply.json()["in_force"])

    async def put(self, key: str, value: bytes, *, context: str = "", query: str = "") -> HttpReply:
        headers = {"Content-Type": "application/octet-stream"}
        if context:
            headers["X-Masterless-Context"] = context
        return await self.send("PUT", key_url_path(key) + query, body=value, headers=headers)

    async def get(self, key: str, *, query: str = "") -> HttpReply:
        return await self.send("GET", key_url_path(key) + query)

    async def _post_json(self, path: str, body: dict[str, object]) -> HttpReply:
        import msgspec

        return _require_ok(await self.send("POST", path, body=msgspec.json.encode(body)))


class HttpApiClient(BaseApiClient):
    """An asynchronous client for one node's HTTP API, which reuses its connections."""

    def __init__(
        self,
        address: Address,
        *,
        timeout_s: float = TIMEOUT_S,
        token: str | None = None,
        tls: bool | SSLContext | None = None,
    ) -> None:
        """Create a client. `token` and `tls` default to the settings in the environment."""
        from cluster.client.network.async_transport import AsyncTransport

        super().__init__(address)
        self._transport = AsyncTransport(
            timeout_s,
            token=read_env_token() if token is None else token,
            tls=is_tls_enabled() if tls is None else tls,
        )

    async def __aenter__(self) -> HttpApiClient:
        return self

    async def __aexit__(self, *_exception: object) -> None:
        await self.close()

    async def close(self) -> None:
        await self._transport.close()

    async def send(
        self,
        method: str,
        path: str,
        *,
        body: bytes | None = None,
        headers: dict[str, str] | None = None,
    ) -> HttpReply:
        request = Request(method, path, body or b"", headers)
        try:
            return await self._transport.send(self._address, request, at_most_once=False)
        except TransportError as error:
            raise _no_response_error(self._address, error.cause, error.failure) from None

    async def stream_facts(self, since: EpochAndSeq | None = None) -> AsyncGenerator[list[Fact]]:
        """Yield batches of the node's events as they occur. To resume a stream, pass the (epoch,
        seq) of the last received event as `since`. Otherwise, the stream starts with a snapshot.
        """
        from cluster.client.network.async_transport import FAILURES
        from cluster.client.network.transport import ANSWER_BYTES_MAX
        from cluster.facts.envelope import decode_facts

        query = "" if since is None else f"?since={since[0]}.{since[1]}"
        try:
            async with self._transport.session.ws_connect(
                self._transport.url(self._address, f"/facts{query}"), max_msg_size=ANSWER_BYTES_MAX
            ) as socket:
                async for message in socket:
                    if isinstance(message.data, bytes):
                        yield decode_facts(message.data)
        except FAILURES as error:
            raise _no_response_error(self._address, error) from None


LOCAL_TIMEOUT_S: Final = 3.0


class LocalApiClient(BaseApiClient):
    """A client for a local node that this process started. It opens a connection for each request,
    and ignores the credentials in the environment because they belong to another cluster.
    """

    async def send(
        self,
        method: str,
        path: str,
        *,
        body: bytes | None = None,
        headers: dict[str, str] | None = None,
    ) -> HttpReply:
        import asyncio
        from concurrent.futures import ThreadPoolExecutor

        from cluster.client.network.transport import Transport

        transport = Transport(LOCAL_TIMEOUT_S)
        request = Request(method, path, body or b"", {"Connection": "close", **(headers or {})})
        # In a shared pool, requests to paused nodes would delay the requests to other nodes.
        thread = ThreadPoolExecutor(1)
        try:
            return await asyncio.wrap_future(thread.submit(transport.send, self._address, request))
        except TransportError as error:
            raise _no_response_error(self._address, error.cause, error.failure) from None
        finally:
            transport.close()
            thread.shutdown(wait=False)


def _no_response_error(
    address: Address, cause: BaseException, failure: RequestFailure | None = None
) -> HttpApiError:
    return HttpApiError(0, f"No response from {address}: {cause}.", failure)


def key_url_path(key: str) -> str:
    from urllib.parse import quote

    return "/kv/" + quote(key, safe="")


def _require_ok(reply: HttpReply) -> HttpReply:
    if reply.status != 200:
        from cluster.util.undecodable import UNDECODABLE

        try:
            error_body = reply.json()
            detail = f"{error_body['error']}: {error_body['detail']}"
        except (KeyError, TypeError, *UNDECODABLE):
            detail = f"status {reply.status}"
        raise HttpApiError(reply.status, detail)
    return reply
