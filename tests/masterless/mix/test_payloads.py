"""Tests that the values inside messages reach only the terminal of the user who runs `mix`."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.tui.headless import COLOUR, see_notice, see_text, shown
from tests.tui.observed_application import CART, ObservedApplication
from tui.dashboard.app import MasterlessApp
from tui.dashboard.feed import FactSink, FactSource, RecordedFacts
from tui.dashboard.options import DashboardOptions

pytestmark = pytest.mark.slow


def dashboard(*, remote: bool) -> MasterlessApp:
    cluster = ObservedApplication()
    payloads = {cluster.call(CART).id: '{:add, "[b]secret"}'}
    cluster.poll(2)
    cluster.count()

    async def begin(_sink: FactSink) -> tuple[FactSource, None]:
        return RecordedFacts(cluster.facts), None

    options = DashboardOptions(screen="messages", payloads=payloads, remote=remote)
    return MasterlessApp(begin, options, now=lambda _: cluster.at, environ=COLOUR)


async def test_screenshot_has_no_values(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    async with dashboard(remote=False).run_test(size=(120, 36)) as pilot:
        await see_text(pilot, "[b]secret")
        await pilot.press("S")
        await see_notice(pilot, ".svg")
        await see_text(pilot, "[b]secret")
    svg = saved_screenshot(tmp_path)
    assert "{:add," in svg
    assert "secret" not in svg


def saved_screenshot(folder: Path) -> str:
    return next(folder.glob("*.svg")).read_text()


async def test_browser_viewer_has_no_values() -> None:
    app = dashboard(remote=True)
    async with app.run_test(size=(120, 36)) as pilot:
        await see_text(pilot, "{:add, _}")
        assert "secret" not in shown(app)
        # Every screen is drawn from the scene, so this also covers the other tabs.
        assert "[b]secret" not in repr(app.displayed_scene())
