"""Tests of the overlay that shows a node's log."""

from __future__ import annotations

import pytest

from tests.tui.headless import dashboard, see, see_cluster, see_text, shown
from tui.dashboard.options import DashboardOptions


@pytest.mark.slow
async def test_log_shows_its_end_scrolls_back_and_follows_the_selection() -> None:
    def read_log(name: str) -> list[str]:
        return [f"{name} wrote <{number}> \x1b" for number in range(30)]

    app = dashboard(options=DashboardOptions(screen="ring", read_log=read_log))
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        await pilot.press("l")
        await see_text(pilot, "n1 wrote <29>")
        assert "<5>" not in shown(app)
        assert "\x1b" not in shown(app)
        await pilot.press("pageup", "down")
        await see_text(pilot, "n2 wrote <5>")
        await pilot.press("escape")
        await see(pilot, lambda: "wrote <" not in shown(app))
