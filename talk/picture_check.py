"""Finds the steps of a talk at which the audience would see no picture.

A slide's claims can hold while its diagram shows only a message such as "waiting for a write to be
traced", so `talk --check` also draws each step.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from talk.pictures.animations import ANIMATED_KINDS
from talk.slideshow.layout.body import render_slide_diagram
from talk.slideshow.layout.scene import SlideScene
from talk.slideshow.performance import RunningTalk
from tui.scene import Scene

DIAGRAM_SIZE: Final = (94, 22)
"""The columns and rows of a diagram that fills a slide of 100x30 cells."""
EMPTY: Final = "an empty picture"


class MissingPicture(Struct, frozen=True):
    """A step that ends without its picture."""

    key_presses: int
    """Number of key presses on the slide that lead to the step."""
    shown: str
    """A description of what the audience sees instead."""


def describe_missing_picture(stage: SlideScene) -> str:
    """Return what a slide shows in place of its diagram, or an empty string if it shows the diagram.

    Animations are simulated in the background and don't depend on a cluster, so they aren't drawn.
    """
    if stage.live is None or stage.live.kind in ANIMATED_KINDS:
        return ""
    picture = render_slide_diagram(stage, stage.live, *DIAGRAM_SIZE)
    if picture.placeholder:
        return f"the message “{picture.placeholder}”"
    return "" if "".join(picture.lines()).strip() else EMPTY


def capture_slide_scene(
    talk: RunningTalk, *, utc_offset_us: int = 0, elapsed_s: int = 0
) -> SlideScene:
    """Return a snapshot of the performance for rendering."""
    view, now = talk.displayed_view_and_time
    scene = Scene(
        view=view,
        now=now,
        frozen=talk.director.frozen,
        motion=False,
        zone_us=utc_offset_us,
        surface="slide",
        source="talk",
    )
    return talk.build_slide_scene(scene, elapsed_s)
