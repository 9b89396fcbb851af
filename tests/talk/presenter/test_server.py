"""Tests of the presenter server: authentication, input validation and limits."""

from __future__ import annotations

import asyncio
import socket
from typing import Any

import pytest
from aiohttp import ClientSession, ClientWebSocketResponse, WSMsgType, WSServerHandshakeError
from msgspec.structs import replace

from talk.presenter.server import (
    CONNECTIONS_MAX,
    KEYS_PER_SECOND_MAX,
    VIEWS_MAX,
    PresenterViewError,
    PresenterViewServer,
    generate_token,
)
from talk.slideshow.app import SlideshowApp, SlideshowOptions
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.performance import NO_RECORDING, RunningTalk
from tests.talk.presenter.served_talk import Hand, served, small

WITHIN_S = 20.0


def socket_of(notes: PresenterViewServer) -> str:
    return notes.address.replace("/notes?", "/ws?")


def port_of(notes: PresenterViewServer) -> int:
    return int(notes.address.split(":")[2].split("/")[0])


async def until(line: ClientWebSocketResponse, kind: str, **wanted: Any) -> dict[str, Any]:
    """Return the first message of this kind that has these fields."""
    async with asyncio.timeout(WITHIN_S):
        while True:
            message = await line.receive_json()
            if message["type"] == kind and all(message[k] == v for k, v in wanted.items()):
                return message


async def closed(line: ClientWebSocketResponse) -> int:
    """Return the close code of the WebSocket."""
    async with asyncio.timeout(WITHIN_S):
        while True:
            message = await line.receive()
            if message.type in (WSMsgType.CLOSE, WSMsgType.CLOSED, WSMsgType.CLOSING):
                return int(message.data or line.close_code or 0)


async def pressed(hand: Hand, many: int) -> None:
    async with asyncio.timeout(WITHIN_S):
        while len(hand.pressed) < many:  # noqa: ASYNC110
            await asyncio.sleep(0.01)


@pytest.mark.slow
async def test_client_with_the_token_can_view_and_control_the_talk() -> None:
    async with served() as (notes, hand), ClientSession() as session:
        async with session.get(notes.address) as answer:
            assert answer.status == 200
            assert answer.headers["Content-Security-Policy"].startswith("default-src 'none'")
            assert answer.headers["Referrer-Policy"] == "no-referrer"
            page = await answer.text()
        assert "http://" not in page
        assert "https://" not in page
        async with session.ws_connect(socket_of(notes)) as line:
            programme = await until(line, "programme")
            assert programme["title"] == "A small talk"
            await until(line, "desk", number=1)
            await line.send_json({"do": "next"})
            await until(line, "desk", number=2)
            await line.send_json({"do": "go", "slide": 4})
            await until(line, "desk", title="The end")
            await line.send_json({"do": "black"})
            await until(line, "desk", states=["black"])
        assert hand.pressed == [("next", 0), ("go", 4), ("black", 0)]


@pytest.mark.slow
async def test_idle_connections_are_evicted_for_the_presenter() -> None:
    async with served() as (notes, _), ClientSession() as session:
        async with session.ws_connect(socket_of(notes)) as line:
            await until(line, "programme")
            crowd = [
                await asyncio.open_connection("127.0.0.1", port_of(notes))
                for _ in range(3 * CONNECTIONS_MAX)
            ]
            for _, writer in crowd:
                writer.write(b"G")
            async with session.get(notes.address) as answer:
                assert answer.status == 200
            async with asyncio.timeout(WITHIN_S):
                for reader, _ in crowd[:CONNECTIONS_MAX]:
                    assert await reader.read() == b"", "the oldest connection is closed"
            await line.send_json({"do": "next"})
            await until(line, "desk", number=2)
        for _, writer in crowd:
            writer.close()


@pytest.mark.parametrize(
    "token", ["", "?token=", "?token=aaaa-bbbb-cccc", "?token=%F0%9F%A6%86%00"]
)
async def test_request_without_the_token_is_rejected(token: str) -> None:
    async with served() as (notes, hand), ClientSession() as session:
        base = notes.address.partition("/notes")[0]
        async with session.get(f"{base}/notes{token}") as answer:
            assert answer.status == 403
            assert "rumour" not in await answer.text()
        with pytest.raises(WSServerHandshakeError) as refused:
            await session.ws_connect(f"{base}/ws{token}")
        assert refused.value.status == 403
        assert not hand.pressed


@pytest.mark.parametrize(
    "origin", ["null", "http://elsewhere.example", "http://127.0.0.1:1", "file://"]
)
async def test_foreign_origin_is_rejected_even_with_the_token(origin: str) -> None:
    async with served() as (notes, _), ClientSession() as session:
        with pytest.raises(WSServerHandshakeError) as refused:
            await session.ws_connect(socket_of(notes), headers={"Origin": origin})
        assert refused.value.status == 403


async def test_dns_rebinding_is_rejected() -> None:
    async with served() as (notes, _), ClientSession() as session:
        headers = {"Host": f"evil.example:{port_of(notes)}"}
        async with session.get(notes.address, headers=headers) as answer:
            assert answer.status == 403


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    ["", "next", "{", '{"do": "kill"}', '{"do": "next", "more": 1}', "[" * 200, "x" * 10_000],
)
async def test_invalid_message_closes_only_its_own_connection(text: str) -> None:
    async with served() as (notes, hand), ClientSession() as session:
        async with (
            session.ws_connect(socket_of(notes)) as good,
            session.ws_connect(socket_of(notes)) as bad,
        ):
            await until(good, "desk", viewers=2)
            await bad.send_str(text)
            assert await closed(bad) in (1008, 1009)
            await until(good, "desk", viewers=1)
            await good.send_json({"do": "next"})
            await until(good, "desk", number=2)
        assert hand.pressed == [("next", 0)]


async def test_binary_message_is_rejected() -> None:
    async with served() as (notes, hand), ClientSession() as session:
        async with session.ws_connect(socket_of(notes)) as line:
            await line.send_bytes(b'{"do": "next"}')
            assert await closed(line) == 1008
        assert not hand.pressed


async def test_view_that_exceeds_the_key_rate_is_disconnected() -> None:
    async with served() as (notes, hand), ClientSession() as session:
        async with session.ws_connect(socket_of(notes)) as line:
            for _ in range(KEYS_PER_SECOND_MAX + 10):
                await line.send_json({"do": "black"})
            assert await closed(line) == 1008
        assert len(hand.pressed) <= KEYS_PER_SECOND_MAX


@pytest.mark.slow
async def test_view_limit_is_enforced_and_slots_are_released() -> None:
    async with served() as (notes, _), ClientSession() as session:
        lines = [await session.ws_connect(socket_of(notes)) for _ in range(VIEWS_MAX)]
        await until(lines[0], "desk", viewers=VIEWS_MAX)
        with pytest.raises(WSServerHandshakeError) as refused:
            await session.ws_connect(socket_of(notes))
        assert refused.value.status == 503
        await lines.pop().close()
        await until(lines[0], "desk", viewers=VIEWS_MAX - 1)
        async with session.ws_connect(socket_of(notes)) as late:
            await until(late, "desk", viewers=VIEWS_MAX)
        for line in lines:
            await line.close()


@pytest.mark.slow
async def test_view_that_never_reads_blocks_no_other() -> None:
    async with served() as (notes, hand), ClientSession() as session:
        deaf = socket.create_connection(("127.0.0.1", port_of(notes)))
        path = socket_of(notes).partition(str(port_of(notes)))[2]
        deaf.sendall(
            f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1:{port_of(notes)}\r\nUpgrade: websocket\r\n"
            "Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
            "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n".encode()
        )
        try:
            async with session.ws_connect(socket_of(notes)) as line:
                await until(line, "desk", viewers=2)
                for number in (2, 3, 4):
                    await line.send_json({"do": "go", "slide": number})
                    await until(line, "desk", number=number)
        finally:
            deaf.close()
        await pressed(hand, 3)


async def test_views_are_closed_when_the_talk_ends() -> None:
    async with ClientSession() as session, served() as (notes, _):
        line = await session.ws_connect(socket_of(notes))
        await until(line, "desk")
        await notes.stop()
        assert await closed(line) == 1001
        assert notes.viewer_count == 0


async def test_port_in_use_raises_a_notes_error() -> None:
    async with served() as (notes, hand):
        with pytest.raises(
            PresenterViewError, match=f"cannot serve the notes at 127.0.0.1:{port_of(notes)}"
        ):
            await PresenterViewServer(hand.performance, hand).start("127.0.0.1", port_of(notes))
        with pytest.raises(PresenterViewError, match="out of range"):
            await PresenterViewServer(hand.performance, hand).start("127.0.0.1", 70_000)


@pytest.mark.slow
async def test_stage_executes_the_commands_of_a_view() -> None:
    performance = RunningTalk(small(), SimulatedBackend(7))
    app = SlideshowApp(performance, SlideshowOptions(), {"TERM": "xterm-256color"})
    async with app.run_test(size=(80, 24)) as pilot:
        app.press("next")
        assert performance.director.place == 1
        app.press("go", 4)
        app.press("black")
        app.press("still")
        assert (performance.director.place, app.black) == (3, False), (
            "a key press ends the black screen"
        )
        assert app.stilled
        app.press("recording")
        assert performance.director.notice == NO_RECORDING
        app.press("back")
        app.press("go", 99)
        assert performance.director.place == 3, "the deck has four slides"
        await pilot.pause()
    await performance.stop()


def test_tokens_differ_and_can_be_typed() -> None:
    tokens = {generate_token() for _ in range(100)}
    assert len(tokens) == 100
    assert all(len(token) == 14 and token.replace("-", "").isalnum() for token in tokens)


async def test_connected_and_new_views_receive_a_reloaded_deck() -> None:
    async with served() as (notes, hand), ClientSession() as session:
        connected = await session.ws_connect(socket_of(notes))
        await until(connected, "desk", number=1)
        deck = hand.performance.deck
        first = replace(deck.slides[0], title="Edited")
        hand.performance.replace_deck(replace(deck, title="New", slides=(first, deck.slides[1])), 0)
        notes.reload_deck()
        for view in (connected, await session.ws_connect(socket_of(notes))):
            assert len((await until(view, "programme", title="New"))["cards"]) == 2
            assert (await until(view, "desk", title="Edited"))["position"] == "1 / 2"
