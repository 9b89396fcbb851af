"""Tests of changes to the token file, for new requests and for open streams."""

from __future__ import annotations

import asyncio
import errno
import os
from pathlib import Path

import aiohttp
import pytest

from cluster.protocol.messages import BroadcastItem
from cluster.runtime.http_api import access
from cluster.runtime.http_api.access import AccessTokens
from cluster.runtime.http_api.http import HttpError, HttpRequest, SendMessage
from cluster.util.text_files import SecretError, SecretFile
from cluster.values.members import NodeId
from cluster.values.protection import TokenFileProblem
from tests.cluster.runtime.http_api.fake_node import FakeNode, window

REVOKED, KEPT = "a-token-to-be-revoked", "a-token-that-is-kept"


def bearer(token: str) -> dict[str, str]:
    return {"authorization": f"Bearer {token}"}


@pytest.fixture
def token_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(access, "RECHECK_S", 0.01)
    monkeypatch.setattr(access, "monotonic", lambda: asyncio.get_running_loop().time())
    (tmp_path / "tokens").write_text(f"admin {REVOKED}\nadmin {KEPT}\n")
    return tmp_path / "tokens"


def rewrite(path: Path, content: str | bytes | None) -> None:
    """Replace the content of a file, or remove the file if the content is None."""
    if content is None:
        path.unlink()
    else:
        path.write_bytes(content.encode() if isinstance(content, str) else content)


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


async def is_accepted(tokens: AccessTokens, token: str) -> bool:
    request = HttpRequest("GET", "/", "", bearer(token))
    await tokens.wait_while_suspended(request, "read")
    try:
        tokens.require_scope(request, "read")
    except HttpError:
        return False
    return True


@pytest.mark.parametrize(
    ("content", "keeps_other", "problem"),
    [
        (f"read {KEPT}\n".encode(), True, None),
        (f"read short\nread {KEPT}\n".encode(), True, TokenFileProblem("invalid-line", 1)),
        (f"read {KEPT}\n\n{REVOKED}\n".encode(), True, TokenFileProblem("invalid-line", 3)),
        (b"", False, TokenFileProblem("no-token")),
        (f"# admin {REVOKED}\n".encode(), False, TokenFileProblem("no-token")),
        (f"read {KEPT}\n".encode("utf-16"), False, TokenFileProblem("not-text")),
    ],
)
async def test_token_that_a_readable_file_lacks_is_revoked(
    token_file: Path,
    caplog: pytest.LogCaptureFixture,
    content: bytes,
    keeps_other: bool,
    problem: TokenFileProblem | None,
) -> None:
    async with (
        window(FakeNode(), tokens := AccessTokens(token_file)) as address,
        aiohttp.ClientSession(f"http://{address}", headers=bearer(REVOKED)) as session,
        session.get("/topics/news") as stream,
    ):
        rewrite(token_file, content)
        for headers in (bearer(REVOKED), bearer("")):
            async with session.get("/record", headers=headers) as response:
                assert response.status == 401
        assert await stream.read() == b""
    assert await is_accepted(tokens, KEPT) == keeps_other
    assert tokens.check_file() == problem
    assert len(caplog.messages) == (problem is not None)
    assert REVOKED not in caplog.text
    rewrite(token_file, f"write {REVOKED}\n")
    assert await is_accepted(tokens, REVOKED)
    assert tokens.check_file() is None


@pytest.mark.parametrize("interim", [None, "", "admin a-tok", f"admin {REVOKED}\n"])
async def test_saving_the_file_interrupts_no_client(
    token_file: Path, interim: str | None, caplog: pytest.LogCaptureFixture
) -> None:
    node, text = FakeNode(), f"admin {REVOKED}\nadmin {KEPT}\n"
    async with (
        window(node, AccessTokens(token_file)) as address,
        aiohttp.ClientSession(f"http://{address}", headers=bearer(KEPT)) as session,
        session.ws_connect("/topics/news") as stream,
    ):
        rewrite(token_file, interim)
        asyncio.get_running_loop().call_later(access.SAVE_S / 2, rewrite, token_file, text)
        async with session.get("/record") as response:
            assert response.status == 200
        await asyncio.sleep(2 * access.SAVE_S)
        node.listeners.deliver(BroadcastItem("news", NodeId("n3"), 1, 1, b"later", 1), 0)
        assert (await stream.receive_json())["payload"] == "later"
    assert not caplog.messages


async def test_stream_of_a_suspended_token_receives_nothing(token_file: Path) -> None:
    node = FakeNode()
    async with (
        window(node, tokens := AccessTokens(token_file)) as address,
        aiohttp.ClientSession(f"http://{address}", headers=bearer(REVOKED)) as session,
        session.get("/topics/news") as stream,
    ):
        rewrite(token_file, "")
        tokens.check_file()
        node.listeners.deliver(BroadcastItem("news", NodeId("n3"), 1, 1, b"later", 1), 0)
        assert await stream.read() == b""


async def test_missing_file_keeps_its_tokens_and_is_reported(token_file: Path) -> None:
    tokens = AccessTokens(token_file)
    rewrite(token_file, None)
    assert tokens.check_file() is None
    await asyncio.sleep(2 * access.SAVE_S)
    assert tokens.check_file() == TokenFileProblem("unreadable")
    assert await is_accepted(tokens, KEPT)


async def test_tokens_from_a_pipe_stay_valid(monkeypatch: pytest.MonkeyPatch) -> None:
    read_end, write_end = os.pipe()
    with open(read_end, "rb"):  # noqa: ASYNC230
        os.write(write_end, f"read {KEPT}\n".encode())
        os.close(write_end)
        tokens = AccessTokens(Path(f"/dev/fd/{read_end}"))
        monkeypatch.setattr(SecretFile, "poll_for_change", lambda _file: True)
        assert await is_accepted(tokens, KEPT)


async def test_revocation_survives_a_failed_read_of_the_file(
    token_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def unreadable(_file: SecretFile) -> list[tuple[int, bytes]]:
        raise SecretError(errno.errorcode[errno.EMFILE], kind="file-unreadable")

    tokens = AccessTokens(token_file)
    rewrite(token_file, f"read {KEPT}\n")
    with monkeypatch.context() as patch:
        patch.setattr(SecretFile, "numbered_lines", unreadable)
        assert await is_accepted(tokens, REVOKED)
    assert not await is_accepted(tokens, REVOKED)


def rewrite_with_same_time(path: Path, content: str) -> None:
    before = path.stat()
    while path.stat().st_ctime_ns == before.st_ctime_ns:  # The file system's clock is coarse.
        rewrite(path, content)
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


async def test_copy_with_the_same_size_and_time_revokes_a_token(token_file: Path) -> None:
    tokens = AccessTokens(token_file)
    rewrite_with_same_time(token_file, f"admin {REVOKED.upper()}\nadmin {KEPT}\n")
    assert not await is_accepted(tokens, REVOKED)
