"""Tests of the dashboard's web server: origin checks, the token, limits and shutdown."""

from __future__ import annotations

import asyncio
import os
import socket
from argparse import Namespace
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest
from aiohttp import ClientConnectionError, ClientSession, WSServerHandshakeError

from masterless.cli.options import create_browser_page
from tests.tui.web.served_dashboard import Pages, served, viewer
from tui.web.dashboard_page import DashboardPage, WebServerProcess
from tui.web.options import TOKEN_REQUIRED_NOTICE, ServeError, SiteOptions
from tui.web.server import VIEWERS_MAX

RECORDING = Path(__file__).parents[2] / "cluster/observe/recording/killed-n3.rec"
WORLD = ("sim", "--nodes", "3", "--seed", "7", "--rooms", "0")
MEANINGLESS = (
    '["stdin", "\\u0000M\\u0000\\u0000\\u0000\\u0010{\\"type\\": \\"kill\\"}"]',
    '["stdin", "\\u001b[200~:kill n1\\r\\u001b[201~"]',
    '["stdin", "\\u001b[48;36;120;0;0t"]',
    '["resize", {"width": 120, "height": 36, "acts": true}]',
    '["resize", {"width": 999999999, "height": 999999999}]',
)
"""Unknown messages that a viewer ignores."""
REFUSED = ('["act", "kill", "n1"]', '["quit"]', "{", '["stdin", "' + "k" * 5_000 + '"]')
"""Messages that close the viewer's connection."""


@asynccontextmanager
async def page(
    host: str = "127.0.0.1", token: str = ""
) -> AsyncGenerator[tuple[Pages, WebServerProcess]]:
    """Yield a web server whose viewers receive no cluster events."""
    ends: list[socket.socket] = []
    server = WebServerProcess(
        SiteOptions(0, host, "demo", token), lambda end, _acts: ends.append(end)
    )
    await server.start()
    port = server.address.rsplit(":", 1)[1]
    try:
        yield Pages(f"http://127.0.0.1:{port}/", ""), server
    finally:
        await server.stop()
        for end in ends:
            end.close()


@pytest.mark.slow
async def test_page_loads_and_allows_no_external_resources() -> None:
    async with page() as (pages, _), ClientSession() as session:
        async with session.get(pages.looks) as answer:
            text = await answer.text()
            policy = answer.headers["Content-Security-Policy"]
            assert answer.headers["Referrer-Policy"] == "no-referrer"
        assert "textual-terminal" in text
        assert "kill" not in text, "who only looks is offered no fault"
        assert "https://" not in text
        assert policy.startswith("default-src 'none'")
        for path in ("static/js/textual.js", "static/css/xterm.css", "page.js", "page.css"):
            async with session.get(pages.looks + path) as asset:
                assert asset.status == 200, path


@pytest.mark.slow
@pytest.mark.parametrize(
    "origin", [None, "null", "http://elsewhere.example", "http://127.0.0.1:1", "file://"]
)
async def test_websocket_from_another_origin_is_rejected(origin: str | None) -> None:
    async with page() as (pages, _), ClientSession() as session:
        headers = {"Origin": origin} if origin else {}
        with pytest.raises(WSServerHandshakeError) as refused:
            await session.ws_connect(f"{pages.looks}ws", headers=headers)
        assert refused.value.status == 403


@pytest.mark.slow
@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0"])
async def test_dns_rebinding_host_is_rejected(host: str) -> None:
    async with page(host) as (pages, _), ClientSession() as session:
        port = pages.origin.rsplit(":", 1)[1]
        headers = {"Host": f"evil.example:{port}", "Origin": f"http://evil.example:{port}"}
        async with session.get(pages.looks, headers=headers) as answer:
            assert answer.status == 403
        with pytest.raises(WSServerHandshakeError) as refused:
            await session.ws_connect(f"{pages.looks}ws", headers=headers)
        assert refused.value.status == 403


@pytest.mark.slow
async def test_printed_ipv6_address_serves_the_page() -> None:
    with socket.socket(socket.AF_INET6) as tried:
        try:
            tried.bind(("::1", 0))
        except OSError:
            pytest.skip("no IPv6 here")
    shown = DashboardPage("::1", 0, "demo")
    await shown.start()
    try:
        async with ClientSession() as session, session.get(shown.read_only_url) as answer:
            assert answer.status == 200
    finally:
        await shown.stop()


@pytest.mark.slow
async def test_wrong_token_is_rejected() -> None:
    async with page(token="right") as (pages, _), ClientSession() as session:
        for wrong in ("righ", "rightt", "RIGHT", "ä", "%00"):
            async with session.get(pages.looks, params={"token": wrong}) as answer:
                assert answer.status == 403, wrong
            with pytest.raises(WSServerHandshakeError):
                async with viewer(session, pages, wrong):
                    pass
        async with session.get(pages.looks, params={"token": "right"}) as answer:
            assert answer.status == 200


@pytest.mark.slow
@pytest.mark.parametrize("allow_faults", [False, True])
async def test_page_needs_its_viewing_token_by_default(allow_faults: bool) -> None:
    args = Namespace(serve=0, host=None, theme=None, glyphs=None, reduced_motion=False)
    shown = create_browser_page(args, "cluster-title", allow_faults=allow_faults)
    assert shown is not None
    await shown.start()
    pages = Pages(shown.read_only_url, shown.control_url)
    try:
        async with ClientSession() as session:
            for wrong in ("", pages.viewing_token[:-1], "ä"):
                async with session.get(pages.origin, params={"token": wrong}) as answer:
                    assert answer.status == 403
                    assert "cluster-title" not in await answer.text()
                with pytest.raises(WSServerHandshakeError) as refused:
                    async with viewer(session, pages, wrong):
                        pass
                assert refused.value.status == 403
            async with session.get(pages.looks) as answer:
                text = await answer.text()
            assert f"/ws/{pages.viewing_token}" in text
            assert "kill" not in text
            if allow_faults:
                assert pages.token not in text
                async with session.get(pages.acts) as answer:
                    assert "kill" in await answer.text()
        assert pages.viewing_token not in shown.startup_notice
    finally:
        await shown.stop()


@pytest.mark.slow
@pytest.mark.long
async def test_port_in_use_raises_an_error_with_the_address() -> None:
    async with page() as (pages, _):
        port = int(pages.origin.rsplit(":", 1)[1])
        second = WebServerProcess(SiteOptions(port), lambda end, _acts: end.close())
        with pytest.raises(ServeError, match=f"127.0.0.1:{port}"):
            await second.start()


@pytest.mark.slow
@pytest.mark.long
async def test_number_of_viewers_is_limited() -> None:
    async with page() as (pages, _), ClientSession() as session:
        sockets = [
            await session.ws_connect(f"{pages.looks}ws", headers={"Origin": pages.origin})
            for _ in range(VIEWERS_MAX)
        ]
        with pytest.raises(WSServerHandshakeError) as refused:
            async with viewer(session, pages):
                pass
        assert refused.value.status == 503
        for each in sockets:
            await each.close()


@pytest.mark.slow
@pytest.mark.long
async def test_only_a_viewer_with_the_token_can_inject_faults() -> None:
    async with served(*WORLD) as pages, ClientSession() as session:
        assert pages.token
        assert not pages.viewing_token
        async with viewer(session, pages) as read_only:
            await read_only.until_alive(3)
            for keys in (
                "\x1b[B",
                "k",
                "p",
                "i",
                "a",
                "u",
                ":kill n1\r",
                ":add\r",
                ":isolate n2\r",
            ):
                await read_only.press(keys)
            await read_only.until(TOKEN_REQUIRED_NOTICE)
            await read_only.press(">")
            await read_only.press("b")
            for crafted in MEANINGLESS:
                await read_only.socket.send_str(crafted)
            await read_only.press(":kill n1\r")
            with suppress(ClientConnectionError):
                await read_only.socket.send_bytes(b"D\x00\x00\x00\x01k")
            while await read_only.read():
                pass  # The server closes the connection after a binary message.
        for crafted in REFUSED:
            async with viewer(session, pages) as sender:
                await sender.socket.send_str(crafted)
                while await sender.read():
                    pass
        async with viewer(session, pages, pages.token) as controlling:
            # No fault was injected: all three nodes agree, and n1 is still running.
            await controlling.until_alive(3)
            await controlling.press("\x1b[B")
            await controlling.press("k")
            await controlling.until_alive(2)
            await controlling.press(":start n1\r")
            await controlling.until_alive(3)


@pytest.mark.slow
@pytest.mark.long
async def test_viewers_are_disconnected_when_the_dashboard_exits() -> None:
    async with ClientSession() as session:
        async with served(*WORLD) as pages:
            entered = viewer(session, pages)
            read_only = await entered.__aenter__()
            await read_only.until_alive(3)
        async with asyncio.timeout(20):
            while await read_only.read():
                pass
        await entered.__aexit__(None, None, None)


@pytest.mark.slow
@pytest.mark.long
async def test_recording_with_a_non_utf8_name_is_served(tmp_path: Path) -> None:
    strange = tmp_path / os.fsdecode(b"100% caf\xe9.rec")
    strange.write_bytes(RECORDING.read_bytes())
    async with (
        served("replay", str(strange)) as pages,
        ClientSession() as session,
        viewer(session, pages, pages.viewing_token) as read_only,
    ):
        await read_only.until("REPLAY")
