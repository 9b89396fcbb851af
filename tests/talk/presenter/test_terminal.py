"""Tests of the presenter's terminal view: its frames, and its controls over a real connection."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer
from msgspec.structs import replace

from cluster.config import SECOND
from talk.presenter.server import PresenterViewError
from talk.presenter.terminal.app import PresenterApp
from talk.presenter.terminal.connection import TOKEN_REJECTED, connection_from_url
from talk.presenter.terminal.layout import paint_presenter_view
from talk.presenter.terminal.panels import TerminalState
from talk.rehearsal import RehearsalTiming, TalkTimings
from tests.talk.presenter.served_talk import PresentedTalk, presented, served
from tests.tui.picture import assert_golden, assert_known_roles
from tui.draw.themes import AppearanceOptions

SIZES = ((120, 36), (80, 24))
DIES = "What happens when a node dies?"
REHEARSED = TalkTimings(
    tuple(
        RehearsalTiming({DIES: 50.0}, {"the others notice": wait})
        for wait in (0.78, 0.81, 0.74, 1.02, 0.79)
    )
)
LOOKS = TerminalState("14:34:20")


async def at_work(talk: PresentedTalk) -> None:
    """Advance to the second slide, half a second after n3 was killed."""
    await talk.press("next")
    talk.wait(75)
    await talk.press("next")
    await talk.press("next")
    await talk.pass_time(SECOND // 2)


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), SIZES)
async def test_running_cue_matches_the_golden_frame(width: int, height: int) -> None:
    async with presented(REHEARSED) as talk:
        await at_work(talk)
        frame = paint_presenter_view(talk.programme, talk.moment(), LOOKS, width, height)
        assert_golden(f"notes-{width}x{height}", frame)


@pytest.mark.parametrize(("width", "height"), SIZES)
async def test_text_slide_matches_the_golden_frame(width: int, height: int) -> None:
    async with presented() as talk:
        await talk.press("go", 3)
        talk.wait(20)
        frame = paint_presenter_view(talk.programme, talk.moment(), LOOKS, width, height)
        assert_golden(f"notes-words-{width}x{height}", frame)


@pytest.mark.slow
async def test_view_renders_at_any_size_with_the_key_hint() -> None:
    async with presented(REHEARSED) as talk:
        await at_work(talk)
        moment = talk.moment()
        moment = replace(
            moment, notes=moment.notes * 9, cues=moment.cues * 4, claims=moment.claims * 6
        )
        for width in (1, 20, 39, 40, 60, 80, 99, 100, 120, 200):
            for height in (1, 8, 12, 16, 19, 20, 24, 29, 30, 36, 60):
                frame = paint_presenter_view(talk.programme, moment, LOOKS, width, height)
                assert (frame.width, frame.height) == (width, height)
                assert_known_roles(frame)
                if width >= 40 and height >= 8:
                    assert "no effect during" in "\n".join(frame.lines()), (width, height)


@pytest.mark.slow
async def test_overflowing_notes_are_marked_and_can_be_scrolled() -> None:
    async with presented() as talk:
        await at_work(talk)
        moment = replace(talk.moment(), notes=tuple(f"paragraph {n}" for n in range(40)))
        lines = paint_presenter_view(talk.programme, moment, LOOKS, 80, 24).lines()
        assert any("more, ↓ scrolls" in line for line in lines)
        assert not any("paragraph 39" in line for line in lines)
        scrolled = paint_presenter_view(
            talk.programme, moment, replace(LOOKS, scroll=500), 80, 24
        ).lines()
        assert any("paragraph 39" in line for line in scrolled)


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height", "rows"), [(80, 24, 9), (120, 36, 22)])
async def test_long_notes_fill_most_of_the_view(width: int, height: int, rows: int) -> None:
    async with presented() as talk:
        await at_work(talk)
        moment = replace(talk.moment(), notes=(" ".join(["word"] * 900),))
        lines = paint_presenter_view(talk.programme, moment, LOOKS, width, height).lines()
        assert sum("word word" in line for line in lines) >= rows


@pytest.mark.slow
async def test_ascii_pictures_are_ascii() -> None:
    async with presented() as talk:
        await at_work(talk)
        moment = replace(talk.moment(), caption="", words=(), next_slide=None)
        for width, height in SIZES:
            frame = paint_presenter_view(
                talk.programme, moment, replace(LOOKS, glyphs="ascii"), width, height
            )
            odd = {char for row in frame.chars for char in row if ord(char) > 127}
            assert odd <= set("“”…"), odd


@pytest.mark.parametrize(
    "address",
    [
        *("", "7500", "127.0.0.1:7500", "http://127.0.0.1:7500/notes", "ftp://a/notes?token=b"),
        *("http://[::1/notes?token=a", "127.0.0.1:99999/notes?token=a", "http://:80/notes?token=a"),
    ],
)
def test_url_without_a_token_is_rejected(address: str) -> None:
    with pytest.raises(PresenterViewError, match="token="):
        connection_from_url(address)


async def shown(app: PresenterApp, so: Callable[[str], bool]) -> None:
    """Wait until the displayed text satisfies the condition."""
    async with asyncio.timeout(20):
        while not so("\n".join(app.render_frame(120, 36).lines())):  # noqa: ASYNC110
            await asyncio.sleep(0.02)


@pytest.mark.slow
async def test_terminal_view_shows_and_controls_the_talk() -> None:
    async with served() as (notes, hand):
        app = PresenterApp(
            connection_from_url(notes.address), AppearanceOptions(), {"TERM": "xterm-256color"}
        )
        async with app.run_test(size=(120, 36)) as pilot:
            await shown(app, lambda text: "A small talk" in text)
            await pilot.press("space")
            await shown(app, lambda text: "Do not talk over the matrix" in text)
            await pilot.press("g", "4")
            await shown(app, lambda text: " 4_" in text)
            await pilot.press("enter")
            await shown(app, lambda text: "Thank you." in text and "4 / 4" in text)
            await pilot.press("g", "9", "escape", "left")
            await shown(app, lambda text: " 3 / 4" in text)
            await pilot.press("f5", "escape", "b")
            await shown(app, lambda text: "black, " in text or "black" in text.partition("NEXT")[0])
            assert hand.pressed == [
                ("next", 0),
                ("go", 4),
                ("back", 0),
                ("skip", 0),
                ("skip", 0),
                ("black", 0),
            ]
            await notes.stop()
            await shown(app, lambda _: bool(app._disconnect_reason))
            await pilot.press("q")


async def test_terminal_view_exits_with_an_error_for_another_server() -> None:
    async with TestServer(web.Application()) as other:
        line = connection_from_url(str(other.make_url("/notes?token=a")))
        async with asyncio.timeout(20):
            await line.run(lambda _: None, lambda _: None)
        assert "HTTP 404" in line.refused


@pytest.mark.slow
async def test_terminal_view_exits_with_an_error_for_a_wrong_token() -> None:
    async with served() as (notes, _):
        app = PresenterApp(
            connection_from_url(notes.address[:-4] + "aaaa"), AppearanceOptions(), {"TERM": "xterm"}
        )
        async with app.run_test(size=(80, 24)) as pilot:
            async with asyncio.timeout(20):
                while not app.exit_reason:
                    await pilot.pause(0.02)
        assert app.exit_reason == TOKEN_REJECTED


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), SIZES)
async def test_long_notes_leave_claims_and_cues_visible(width: int, height: int) -> None:
    async with presented() as talk:
        await at_work(talk)
        moment = replace(talk.moment(), notes=("Many words. " * 40,) * 9)
        text = "\n".join(paint_presenter_view(talk.programme, moment, LOOKS, width, height).lines())
        assert moment.claims
        assert all(claim.text in text for claim in moment.claims)
        assert next(cue.text for cue in moment.cues if cue.state == "now") in text
