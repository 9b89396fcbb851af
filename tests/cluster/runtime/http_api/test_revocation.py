"""Tests that the server closes an open event stream when the client's access token is revoked."""

from __future__ import annotations

import asyncio
import errno
from pathlib import Path

import aiohttp
import pytest

from cluster.protocol.messages import BroadcastItem
from cluster.runtime.http_api import access
from cluster.runtime.http_api.access import AccessTokens
from cluster.runtime.http_api.http import HttpError, HttpRequest, SendMessage
from cluster.util.text_files import SecretError, SecretFile
from cluster.values.members import NodeId
from tests.cluster.runtime.http_api.fake_node import FakeNode, window

REVOKED, KEPT = "a-token-to-be-revoked", "a-token-that-is-kept"


def bearer(token: str) -> dict[str, str]:
    return {"authorization": f"Bearer {token}"}


@pytest.fixture
def token_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(access, "RECHECK_S", 0.01)
    (tmp_path / "tokens").write_text(f"admin {REVOKED}\nadmin {KEPT}\n")
    return tmp_path / "tokens"


def rewrite(path: Path, text: str) -> None:
    path.write_text(text)


async def test_removing_a_token_ends_its_feeds_and_no_others(token_file: Path) -> None:
    node = FakeNode()
    async with (
        asyncio.timeout(20),
        window(node, AccessTokens(token_file)) as address,
        aiohttp.ClientSession(f"http://{address}", headers=bearer(REVOKED)) as session,
    ):
        paths = ("/topics/news", "/rooms/lobby/feed")
        sockets = [await session.ws_connect(path) for path in (*paths, "/facts")]
        streams = [await session.get(path) for path in paths]
        assert [stream.status for stream in streams] == [200, 200]
        kept = await session.ws_connect("/topics/news", headers=bearer(KEPT))
        rewrite(token_file, f"read {KEPT}\n")
        for socket in sockets:
            async for _ in socket:
                pass
            assert socket.closed
        assert [await stream.read() for stream in streams] == [b"", b""]
        node.listeners.deliver(BroadcastItem("news", NodeId("n3"), 1, 1, b"later", 1), 0)
        assert (await kept.receive_json())["payload"] == "later"
        await kept.close()


async def test_reducing_a_scope_ends_a_feed_that_needs_it(token_file: Path) -> None:
    opened = asyncio.Event()

    async def endless(_send: SendMessage) -> None:
        opened.set()
        await asyncio.Event().wait()

    async def send(_message: bytes | str) -> None:
        pytest.fail("the feed sends nothing")

    request = HttpRequest("GET", "/", "", bearer(REVOKED))
    feed = asyncio.ensure_future(
        AccessTokens(token_file).wrap_with_revocation_check(endless, request, "write")(send)
    )
    await opened.wait()
    rewrite(token_file, f"read {REVOKED}\n")
    done, _ = await asyncio.wait((feed,), timeout=20)
    assert [task.result() for task in done] == [None]


def test_revocation_survives_a_failed_read_of_the_file(
    token_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def unreadable(_file: SecretFile) -> list[tuple[int, bytes]]:
        raise SecretError(errno.errorcode[errno.EMFILE], kind="file-unreadable")

    tokens, request = AccessTokens(token_file), HttpRequest("GET", "/", "", bearer(REVOKED))
    rewrite(token_file, f"read {KEPT}\n")
    with monkeypatch.context() as patch:
        patch.setattr(SecretFile, "numbered_lines", unreadable)
        tokens.require_scope(request, "read")
    with pytest.raises(HttpError) as rejected:
        tokens.require_scope(request, "read")
    assert rejected.value.status == 401
