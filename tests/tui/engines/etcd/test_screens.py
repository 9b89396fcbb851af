"""Tests of the dashboard's screens for etcd clusters."""

from __future__ import annotations

import re

import pytest

from tests.tui.engines.etcd import scenarios
from tui.screens.observed.picture import is_diagram_worth_showing
from tui.screens.registry import paint_screen


async def screen_text(screen, case):
    seen = await scenarios.recording.last(case)
    return "\n".join("".join(row) for row in paint_screen(screen, seen.scene, 120, 36).chars)


@pytest.mark.parametrize("screen", ["home", "recovery"])
async def test_failure_before_the_first_poll_has_no_detection_times(screen):
    text = await screen_text(screen, "dead")
    assert "found down" in text
    assert not re.search(r"went silent|< 0\.\d+ s", text)


async def test_keys_tab_does_not_offer_traces():
    assert "trace" not in await screen_text("key", "quiet")


@pytest.mark.parametrize("case", ["dead", "lost"])
async def test_picture_yields_its_space_without_a_quorum(case):
    seen = await scenarios.recording.last(case)
    assert is_diagram_worth_showing(seen.scene) == (case == "dead")
