"""Tests of the tab row of a short terminal, which also has the live or simulated indicator."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.observe.view.screen_names import TAB_DIGITS
from tests.tui.story import QUIET, scene_at
from tui.chrome.painter import paint_tab_row
from tui.chrome.tabs import BAR
from tui.draw.frame import Frame, style_by_id


@pytest.mark.slow
@pytest.mark.parametrize("changes", [{}, {"frozen": True}, {"simulated_nodes": True}])
def test_open_tab_never_touches_the_text_after_it(changes: dict[str, bool]) -> None:
    scene = replace(scene_at(QUIET), **changes)
    for screen in TAB_DIGITS:
        for width in range(40, 140):
            frame = Frame(width, 24)
            paint_tab_row(frame, scene, screen)
            backgrounds = [style_by_id(style).bg for style in frame.inks[0]]
            after = backgrounds.index("accent") + backgrounds.count("accent")
            assert (frame.chars[0][after], backgrounds[after]) == (" ", BAR), frame.lines()[0]
