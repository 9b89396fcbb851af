"""The behaviour that every Textual app gets from `FullScreenApp`."""

from __future__ import annotations

from itertools import count

import pytest
from textual import _time

from tests.tui.headless import dashboard, see_cluster, see_text


@pytest.mark.slow
async def test_resize_is_applied_although_the_process_stalls(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    app = dashboard()
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        real_time, stalls = _time.get_time, count()
        with monkeypatch.context() as patch:
            # Each reading of the clock takes 10 ms, which is longer than Textual's resize delay.
            patch.setattr(_time, "get_time", lambda: real_time() + next(stalls) * 0.01)
            await pilot.resize_terminal(39, 11)
        await see_text(pilot, "40x12")
        await pilot.resize_terminal(80, 24)
        await see_text(pilot, "q quit")
