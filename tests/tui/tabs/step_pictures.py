"""Puts a scene into a made-up step of the guided demo, so that a test doesn't depend on the script."""

from __future__ import annotations

from itertools import product

from msgspec.structs import replace

from cluster.observe.view.screen_names import ScreenName
from cluster.util.glyphs import ascii_only
from tests.tui.picture import assert_known_roles
from tui.guided import STEP_OMISSIONS, Narration, StepCaption, StepPicture
from tui.scene import Scene
from tui.tabs.registry import paint_screen

LARGE, SMALL, LOW = (120, 36), (80, 24), (170, 16)


def in_step(scene: Scene, picture: StepPicture) -> Scene:
    narration = Narration(
        ("",), heading=("",), caption=StepCaption(), picture=picture, omits=STEP_OMISSIONS
    )
    return replace(scene, narration=narration)


def assert_paints_at_any_size(screen: ScreenName, scene: Scene) -> None:
    """Paint a screen at many sizes, in colour and in plain ASCII."""
    plain = replace(scene, glyphs="ascii", colour=False)
    for size in product((1, 21, 44, 60, 80, 170), (1, 9, 13, 16, 24, 50)):
        assert_known_roles(paint_screen(screen, scene, *size))
        text = "".join(paint_screen(screen, plain, *size).lines())
        assert ascii_only(text).count("?") == text.count("?"), size
