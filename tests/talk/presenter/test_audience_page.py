"""Tests of the audience page: updates, read-only access, origin checks and shutdown."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack

import pytest
from aiohttp import ClientSession, TCPConnector, WSServerHandshakeError

from talk.presenter.audience_page import AudiencePage
from talk.presenter.audience_server import VIEWS_MAX
from tests.talk.presenter.served_audience import WITHIN_S, Easel, local, looking, shown
from tui.web.options import ServeError


async def watched(page_server: AudiencePage, *, by_anybody: bool) -> None:
    async with asyncio.timeout(WITHIN_S):
        while bool(page_server._viewers) != by_anybody:  # noqa: ASYNC110
            await asyncio.sleep(0.01)


@pytest.mark.slow
async def test_all_viewers_see_the_current_frame() -> None:
    async with (
        shown() as (page_server, easel),
        ClientSession() as session,
        AsyncExitStack() as pages,
    ):
        many = [
            await pages.enter_async_context(looking(session, local(page_server))) for _ in range(12)
        ]
        for page in many:
            await page.until("nobody is in charge")
        easel.paint("so nobody can announce it")
        easel.paint("1 of 2 claims hold", y=9)
        for page in many:
            await page.until("so nobody can announce it")
            await page.until("1 of 2 claims hold")
            assert "nobody is in charge" not in page.text
        late = await pages.enter_async_context(looking(session, local(page_server)))
        await late.until("1 of 2 claims hold")
        assert late.pictures == 1, "a late viewer gets one complete frame"
        assert len(late.rows) == easel.frame.height


@pytest.mark.slow
async def test_updates_pause_without_viewers_and_resume_on_reconnect() -> None:
    async with shown() as (page_server, easel), ClientSession() as session:
        assert not page_server._viewers
        for text in ("first", "second"):
            async with looking(session, local(page_server)) as page:
                easel.paint(text)
                await page.until(text)
                assert page_server._viewers
            await watched(page_server, by_anybody=False)


@pytest.mark.slow
async def test_viewer_that_sends_a_message_is_disconnected() -> None:
    async with (
        shown() as (page_server, easel),
        ClientSession() as session,
        looking(session, local(page_server)) as good,
        looking(session, local(page_server)) as bad,
        looking(session, local(page_server)) as loud,
    ):
        await bad.line.send_str('{"do": "next"}')
        await bad.ends()
        await loud.line.send_str("x" * 100_000)
        await loud.ends()
        easel.paint("goes on")
        await good.until("goes on")


@pytest.mark.slow
@pytest.mark.parametrize("origin", [None, "null", "http://elsewhere.example", "file://"])
async def test_foreign_origin_is_rejected(origin: str | None) -> None:
    async with shown() as (page_server, _), ClientSession() as session:
        headers = {"Origin": origin} if origin else {}
        with pytest.raises(WSServerHandshakeError) as refused:
            await session.ws_connect(f"{local(page_server)}ws", headers=headers)
        assert refused.value.status == 403


@pytest.mark.slow
@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0"])
async def test_dns_rebinding_is_rejected(host: str) -> None:
    async with shown(host) as (page_server, _), ClientSession() as session:
        port = page_server.address.rsplit(":", 1)[1].removesuffix("/")
        headers = {"Host": f"evil.example:{port}", "Origin": f"http://evil.example:{port}"}
        for path in ("", "audience.js", "ws"):
            async with session.get(local(page_server) + path, headers=headers) as answer:
                assert answer.status == 403


@pytest.mark.slow
async def test_page_is_served_with_a_strict_content_security_policy() -> None:
    async with shown() as (page_server, _), ClientSession() as session:
        async with session.get(local(page_server)) as answer:
            assert answer.headers["Content-Security-Policy"].startswith("default-src 'none'")
            assert "audience.js" in await answer.text()
        async with session.get(local(page_server), params={"token": "guessed"}) as answer:
            assert answer.status == 403, "no token grants control"
        assert page_server.address in page_server.startup_message


@pytest.mark.slow
@pytest.mark.long
async def test_number_of_viewers_is_limited() -> None:
    async with (
        shown() as (page_server, _),
        ClientSession(connector=TCPConnector(limit=0)) as session,
        AsyncExitStack() as pages,
    ):
        for _ in range(VIEWS_MAX):
            await pages.enter_async_context(looking(session, local(page_server)))
        with pytest.raises(WSServerHandshakeError) as refused:
            await pages.enter_async_context(looking(session, local(page_server)))
        assert refused.value.status == 503


@pytest.mark.slow
async def test_viewers_are_disconnected_when_the_stage_stops() -> None:
    async with ClientSession() as session:
        async with shown() as (page_server, _):
            entered = looking(session, local(page_server))
            page = await entered.__aenter__()
            await page.until("nobody is in charge")
        await page.ends()
        await entered.__aexit__(None, None, None)


@pytest.mark.slow
async def test_port_in_use_raises_a_serve_error() -> None:
    async with shown() as (page_server, _):
        port = int(page_server.address.rsplit(":", 1)[1].removesuffix("/"))
        second = AudiencePage(Easel(), "127.0.0.1", port)
        with pytest.raises(ServeError, match=f"127.0.0.1:{port}"):
            await second.start()


@pytest.mark.slow
async def test_announcement_and_bind_error_have_this_wording() -> None:
    async with shown() as (page_server, _):
        assert page_server.startup_message.startswith("anyone on this machine can watch at http://")
        port = int(page_server.address.rsplit(":", 1)[1].removesuffix("/"))
        with pytest.raises(ServeError, match="cannot start the web server at"):
            await AudiencePage(Easel(), "127.0.0.1", port).start()
