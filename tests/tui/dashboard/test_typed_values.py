"""What a user sees of counters, sets, last-write-wins and equal siblings, on every screen."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.system.truth.runs.curious_user import SteppedSource
from tests.tui.dashboard.simulated_user import FIVE_NODES, SimulatedUser, simulated_user
from tests.tui.headless import see
from tui.dashboard.simulated_source import SimSource
from tui.tabs.registry import paint_screen

pytestmark = [pytest.mark.slow, pytest.mark.long]

IDLE = replace(FIVE_NODES, answers_per_s=0)


async def send(user: SimulatedUser, request: str) -> None:
    await user.press(*f":{request}", "enter", seconds=2)
    await see(
        user.pilot, lambda: user.app.displayed_scene().own_requests.latest.outcome != "pending"
    )


async def send_across_split(user: SimulatedUser, first: str, second: str) -> None:
    await user.inject("split n1,n2", seconds=8)
    await send(user, f"{first} via n1")
    await send(user, f"{second} via n4")
    await user.inject("heal", seconds=8)


def text_of(user: SimulatedUser, screen="overview") -> str:
    """Return a screen at 120x36, without large letters or an animation."""
    user.screen()
    scene = replace(user.app.displayed_scene(), glyphs="ascii", motion=False)
    return "\n".join(paint_screen(screen, scene, 120, 36).lines())


async def test_read_shows_both_of_two_equal_siblings() -> None:
    async with simulated_user(setup=IDLE) as user:
        await user.press("z", seconds=0)
        await send_across_split(user, "put cart 1", "put cart 1")
        assert "SIBLINGS" in text_of(user)
        assert "KEPT" not in text_of(user)
        await send(user, "get cart via n3")
        assert 'cart has 2 siblings: "1", "1"' in user.screen()
        assert "got 1, 1" in text_of(user)
        await user.press("z", seconds=0)
        assert "got 1, 1" in text_of(user)
        assert "got 1, 1" in text_of(user, "messages")
        assert "2 siblings" in text_of(user, "key")


async def test_discarded_write_is_not_drawn_as_kept() -> None:
    async with simulated_user(setup=IDLE) as user:
        await user.press("z", seconds=0)
        await user.inject("clock n1 +1h", seconds=1)
        await send_across_split(user, "lww cart A", "lww cart B")
        text = text_of(user)
        assert (text.count("KEPT"), text.count("LOST")) == (1, 1)
        assert "last-write-wins discarded B" in text
        assert "HEALTHY  Last-write-wins discarded a write to cart." in user.screen()
        await send(user, "get cart via n3")
        assert 'cart = "A"' in user.screen()


async def test_equal_write_that_a_split_brain_discards_is_lost() -> None:
    async with simulated_user(setup=replace(IDLE, architecture="failover")) as user:
        await user.press("z", seconds=0)
        await send_across_split(user, "put cart 1", "put cart 1")
        assert (text_of(user).count("KEPT"), text_of(user).count("LOST")) == (1, 1)


async def test_arrow_of_an_update_names_its_amount_or_element() -> None:
    async with simulated_user(setup=IDLE) as user:
        await send(user, "increment cart 3 via n1")
        await send(user, "increment cart 5 via n4")
        assert "increment cart 5" in text_of(user)
        assert "forward 8" not in text_of(user)
        await send(user, "insert box tea via n4")
        await send(user, "insert box milk via n4")
        assert "insert box milk" in text_of(user)
        await send(user, "get box via n4")
        assert 'box = "milk, tea"' in user.screen()


async def test_rejected_update_shows_its_reason_in_80_columns() -> None:
    async with simulated_user(setup=IDLE) as user:
        await send(user, "put cart tea via n1")
        await send(user, "increment cart via n1")
        assert "Increment failed: the key contains a plain value" in user.screen()
        assert "put refused" not in text_of(user)


async def test_step_mode_names_the_amount_of_an_update() -> None:
    async with simulated_user(setup=IDLE) as user:
        await user.press("d", *":increment cart 5 via n1", "enter", seconds=0)
        await see(user.pilot, lambda: "increment cart 5" in user.screen())


async def test_first_update_of_a_key_is_audited(monkeypatch: pytest.MonkeyPatch) -> None:
    """The real source reports a chosen key only with its next request."""
    monkeypatch.setattr(SteppedSource, "observe_key", SimSource.observe_key)
    async with simulated_user(setup=IDLE) as user:
        await send(user, "increment likes 5 via n1")
        assert [write.fate for write in user.app.feed.view.clients.own_writes] == ["stored"]
