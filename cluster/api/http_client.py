"""The operator's requests to one node, and the credentials that commands take from the environment.

`HttpApiClient` is for dashboards, tools and tests, and uses the asynchronous transport of
`cluster.client`. `LocalApiClient` is for the lab, and uses the synchronous transport in a thread,
because importing aiohttp would delay the start of the nodes. One-shot commands import this module, so
it imports nothing heavy at the top.

A command reads its token from the environment or from a file, because every user of a machine can read
its arguments. The clients of the public API don't read the environment.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Final

from cluster.client.protocol import HttpReply, Request, TransportError
from cluster.text_files import SecretError, SecretFile

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator
    from ssl import SSLContext
    from types import TracebackType

    from cluster.facts import Fact, SnapshotTaken
    from cluster.membership.members import Address

# --- credentials ----------------------------------------------------------------------------------

TOKEN: Final = "MASTERLESS_TOKEN"
TOKEN_FILE: Final = "MASTERLESS_TOKEN_FILE"
TLS: Final = "MASTERLESS_TLS"
"""Set once somebody named an address with https://: then all windows of its cluster speak it."""


def own_token() -> str:
    """Empty if there is none. Of a file with several it is the last, which may do most in a node's own.

    Raises SecretError."""
    token, source = os.environ.get(TOKEN, "").strip(), TOKEN
    path = os.environ.get(TOKEN_FILE, "")
    if not token and path:
        from pathlib import Path

        lines = SecretFile(Path(path)).lines()
        if not lines:
            raise SecretError(f"{path} holds no token.", kind="no-token")
        token, source = lines[-1].split()[-1].decode("utf-8", "replace"), path
    if not (token.isascii() and token.isprintable()):
        raise SecretError(
            f"{source} holds no token: one is made of ASCII characters, on one line.",
            kind="bad-token",
        )
    return token


def token_header() -> dict[str, str]:
    token = own_token()
    return {"Authorization": f"Bearer {token}"} if token else {}  # verbatim


def speak_tls() -> None:
    os.environ[TLS] = "1"


def speaks_tls() -> bool:
    return bool(os.environ.get(TLS))


REFUSES: Final = "refuses connections"  # verbatim
HANGS: Final = "takes connections and does not answer"  # verbatim
"""The two ways in which a node's HTTP API fails. Facts store these values, so they never change."""


def origin(window: str) -> str:
    """A window's address as URLs begin."""
    return f"https://{window}" if speaks_tls() else f"http://{window}"


# --- clients --------------------------------------------------------------------------------------

TIMEOUT_S: Final = 10.0
MESSAGE_PACK: Final = "application/msgpack"


class HttpApiError(Exception):
    """The node refused, or nothing answered there. Its text is one sentence."""

    def __init__(self, status: int, detail: str) -> None:
        super().__init__(detail)
        self.status = status


class NodeRequests:
    """The requests that a node takes over HTTP. How a request is sent is a subclass's."""

    def __init__(self, window: Address) -> None:
        self._window = window

    async def send(
        self,
        method: str,
        path: str,
        *,
        body: bytes | None = None,
        headers: dict[str, str] | None = None,
    ) -> HttpReply:
        """Any request; `path` is percent-encoded already. Only silence is an error."""
        raise NotImplementedError

    async def snapshot(self) -> tuple[Fact, SnapshotTaken]:
        from cluster.facts import SnapshotTaken, read_fact

        reply = _fine(await self.send("GET", "/snapshot", headers={"Accept": MESSAGE_PACK}))
        fact = read_fact(reply.body)
        if not isinstance(fact.payload, SnapshotTaken):
            raise HttpApiError(502, f"{self._window} is not a node's window.")
        return fact, fact.payload

    async def join(self, address: Address) -> None:
        """Tell the node to join the cluster of another."""
        await self._order("/command", {"command": "join", "address": address})

    async def leave(self) -> None:
        """Tell the node to leave its cluster and end."""
        await self._order("/command", {"command": "leave"})

    async def drain(self, *, on: bool = True) -> None:
        """Tell the node to give up its partitions and stay, or to take some again."""
        await self._order("/command", {"command": "drain" if on else "undrain"})

    async def forget(self, *nodes: str) -> None:
        """Tell the cluster that these members are lost for good."""
        await self._order("/command", {"command": "forget", "nodes": nodes})

    async def transfer(self, partition: int, do: str) -> None:
        """Cancel the filling of one partition at this node, or resume it."""
        await self._order("/command", {"command": "transfer", "partition": partition, "do": do})

    async def fault(self, kind: str, **what: object) -> tuple[str, ...]:
        """Hurt or heal the node's transport; returns what is in force."""
        reply = await self._order("/fault", {"kind": kind, **what})
        return tuple(reply.json()["in_force"])

    async def put(self, key: str, value: bytes, *, context: str = "", query: str = "") -> HttpReply:
        headers = {"Content-Type": "application/octet-stream"}
        if context:
            headers["X-Masterless-Context"] = context
        return await self.send("PUT", key_path(key) + query, body=value, headers=headers)

    async def get(self, key: str, *, query: str = "") -> HttpReply:
        return await self.send("GET", key_path(key) + query)

    async def _order(self, path: str, order: dict[str, object]) -> HttpReply:
        import msgspec

        return _fine(await self.send("POST", path, body=msgspec.json.encode(order)))


class HttpApiClient(NodeRequests):
    """Sends requests over connections that it reuses."""

    def __init__(
        self,
        window: Address,
        *,
        timeout_s: float = TIMEOUT_S,
        token: str | None = None,
        tls: bool | SSLContext | None = None,
    ) -> None:
        """`token` and `tls` default to the settings in the environment."""
        from cluster.client.async_transport import AsyncTransport

        super().__init__(window)
        self._transport = AsyncTransport(
            timeout_s,
            token=own_token() if token is None else token,
            tls=speaks_tls() if tls is None else tls,
        )

    async def __aenter__(self) -> HttpApiClient:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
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
            return await self._transport.send(self._window, request, once=False)
        except TransportError as error:
            raise _no_response(self._window, error.cause) from None

    async def facts(self, since: tuple[int, int] | None = None) -> AsyncGenerator[list[Fact]]:
        """Facts as they happen, after a snapshot, or after fact `since` (epoch, seq)."""
        from cluster.client.async_transport import FAILURES
        from cluster.client.transport import ANSWER_BYTES_MAX
        from cluster.facts import read_facts

        query = "" if since is None else f"?since={since[0]}.{since[1]}"
        try:
            async with self._transport.session.ws_connect(
                self._transport.url(self._window, f"/facts{query}"), max_msg_size=ANSWER_BYTES_MAX
            ) as socket:
                async for message in socket:
                    if isinstance(message.data, bytes):
                        yield read_facts(message.data)
        except FAILURES as error:
            raise _no_response(self._window, error) from None


LOCAL_TIMEOUT_S: Final = 3.0


class LocalApiClient(NodeRequests):
    """Sends to a node of this machine that this process started: without credentials, which are another
    cluster's, and over a connection for each request."""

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

        from cluster.client.transport import Transport

        transport = Transport(LOCAL_TIMEOUT_S)
        request = Request(method, path, body or b"", {"Connection": "close", **(headers or {})})
        # In a shared pool, requests to paused nodes would delay the requests to other nodes.
        thread = ThreadPoolExecutor(1)
        try:
            return await asyncio.wrap_future(thread.submit(transport.send, self._window, request))
        except TransportError as error:
            raise _no_response(self._window, error.cause) from None
        finally:
            transport.close()
            thread.shutdown(wait=False)


def _no_response(address: Address, cause: BaseException) -> HttpApiError:
    return HttpApiError(0, f"Nothing answers at {address}: {cause}.")


def key_path(key: str) -> str:
    from urllib.parse import quote

    return "/kv/" + quote(key, safe="")


def _fine(reply: HttpReply) -> HttpReply:
    if reply.status != 200:
        from cluster.undecodable import UNDECODABLE

        try:
            said = reply.json()
            detail = f"{said['error']}: {said['detail']}"
        except (KeyError, TypeError, *UNDECODABLE):
            detail = f"status {reply.status}"
        raise HttpApiError(reply.status, detail)
    return reply
