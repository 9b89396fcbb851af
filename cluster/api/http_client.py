"""HTTP from this process to nodes: its credentials, and clients of a node's HTTP API.

`HttpApiClient` is for dashboards, tools and tests. `LocalApiClient` is for the lab, which starts nodes while its own
process has no time to import aiohttp. Finding is one error with one sentence and the status that came with it (0:
nothing answered). A command that prints and ends has no event loop either and asks by itself (`tui.cli.asking`), with
the credentials from here; for its sake nothing heavy is imported at the top.

A token comes from the environment or from a file that the environment names, never from an argument, which every user
of a computer can read.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from cluster.text_files import SecretError, SecretFile

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator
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
            raise SecretError(f"{path} holds no token.")
        token, source = lines[-1].split()[-1].decode("utf-8", "replace"), path
    if not (token.isascii() and token.isprintable()):
        raise SecretError(f"{source} holds no token: one is made of ASCII characters, on one line.")
    return token


def token_header() -> dict[str, str]:
    token = own_token()
    return {"Authorization": f"Bearer {token}"} if token else {}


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


class HttpReply(NamedTuple):
    status: int
    headers: dict[str, str]
    body: bytes

    def json(self) -> Any:
        import msgspec

        return msgspec.json.decode(self.body)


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
    """Sends with this process's credentials, over connections that it keeps."""

    def __init__(self, window: Address, *, timeout_s: float = TIMEOUT_S) -> None:
        import aiohttp

        super().__init__(window)
        self._root = origin(window)
        timeout = aiohttp.ClientTimeout(total=timeout_s)
        self._session = aiohttp.ClientSession(timeout=timeout, headers=token_header())
        self._trouble = (aiohttp.ClientError, TimeoutError, OSError)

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
        await self._session.close()

    async def send(
        self,
        method: str,
        path: str,
        *,
        body: bytes | None = None,
        headers: dict[str, str] | None = None,
    ) -> HttpReply:
        from yarl import URL

        url = URL(self._root + path, encoded=True)
        try:
            async with self._session.request(method, url, data=body, headers=headers) as got:
                return HttpReply(got.status, dict(got.headers), await got.read())
        except self._trouble as error:
            raise HttpApiError(0, f"Nothing answers at {self._window}: {error}.") from None

    async def facts(self, since: tuple[int, int] | None = None) -> AsyncGenerator[list[Fact]]:
        """Facts as they happen, after a snapshot, or after fact `since` (epoch, seq)."""
        from cluster.facts import read_facts

        query = "" if since is None else f"?since={since[0]}.{since[1]}"
        try:
            async with self._session.ws_connect(
                f"{self._root}/facts{query}", max_msg_size=0
            ) as socket:
                async for message in socket:
                    if isinstance(message.data, bytes):
                        yield read_facts(message.data)
        except self._trouble as error:
            raise HttpApiError(0, f"Nothing answers at {self._window}: {error}.") from None


LOCAL_TIMEOUT_S: Final = 3.0
ANSWER_BYTES_MAX: Final = 8 * 1_048_576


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

        given = {"Host": self._window, "Content-Length": len(body or b""), "Connection": "close"}
        lines = [f"{name}: {value}" for name, value in {**given, **(headers or {})}.items()]
        head = "\r\n".join((f"{method} {path} HTTP/1.1", *lines, "", ""))
        host, _, port = self._window.rpartition(":")
        answer = bytearray()
        try:
            async with asyncio.timeout(LOCAL_TIMEOUT_S):
                reader, writer = await asyncio.open_connection(host, int(port))
                try:
                    writer.write(head.encode() + (body or b""))
                    while len(answer) < ANSWER_BYTES_MAX and (more := await reader.read(65_536)):
                        answer += more
                finally:
                    writer.close()
        except OSError as error:
            raise HttpApiError(0, f"Nothing answers at {self._window}: {error}.") from None
        return _reply(bytes(answer))


def _reply(answer: bytes) -> HttpReply:
    """An answer that was read to its end."""
    top, _, body = answer.partition(b"\r\n\r\n")
    first, *lines = top.decode("latin-1").split("\r\n")
    status = first.split()[1:2]
    headers = dict(line.split(": ", 1) for line in lines if ": " in line)
    return HttpReply(int(status[0]) if status and status[0].isdecimal() else 0, headers, body)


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
