"""Checks that a browser viewer is offered only the actions that it may perform."""

import pytest
from msgspec.structs import replace

from tests.tui.draw.every_screen import SCREENS, paint
from tests.tui.story import DEAD, scene_at
from tui.actions.commands import completions
from tui.draw.frame import Button
from tui.keymap import KEYS


@pytest.mark.slow
@pytest.mark.parametrize("screen", SCREENS)
@pytest.mark.parametrize("size", [(120, 36), (55, 43)])
def test_viewer_has_no_button_for_a_local_action(screen, size):
    frame = paint(screen, replace(scene_at(DEAD), surface="browser viewer"), *size)
    local = {Button(key.action) for key in KEYS if not key.remote}
    assert not local & {hit.target for hit in frame.hits}


@pytest.mark.parametrize("is_browser_viewer", [True, False])
@pytest.mark.parametrize("name", ["picture", "play", "put", "quorum"])
def test_viewer_without_the_token_gets_no_completion_that_fails(name, is_browser_viewer):
    surface = "browser viewer" if is_browser_viewer else "terminal"
    scene = replace(scene_at(DEAD), capabilities=frozenset(), surface=surface)
    offered = completions(name[:2], scene.view, can_inject_faults=False, scene=scene)
    assert (name in offered) != is_browser_viewer
