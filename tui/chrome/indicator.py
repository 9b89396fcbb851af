"""The indicator that says which time is shown: live, frozen, replayed or simulated."""

from __future__ import annotations

from typing import NamedTuple

from cluster.observe.state.nodes.connection import is_disconnected
from cluster.util.glyphs import SETS, convert_for_glyph_set
from tui.draw.frame import Button, Frame
from tui.explain.time_of_day import format_clock
from tui.scene import Scene

"""Prefixes of the playback speeds below real time."""


class PlaybackIndicator(NamedTuple):
    label: str
    role: str
    time: str
    """The clock time that is shown, or empty."""
    frozen: bool

    @property
    def width(self) -> int:
        return len(self.label) + (len(self.time) + 1 if self.time else 0)


def playback_indicator(scene: Scene, *, is_brief: bool = False) -> PlaybackIndicator:
    """Return the label that says whether the screen is live, frozen, replayed or simulated. A brief
    label omits the clock time and the state of a simulation's clock.
    """
    glyphs, line = SETS[scene.glyphs], scene.timeline
    if scene.frozen and line is not None and line.playing:
        slow = "SLOW " if line.is_slow else ""
        pace = f" {convert_for_glyph_set(line.pace, scene.glyphs)}" if line.pace else ""
        label, role = f" {slow}REPLAY{pace} ", "frozen"
    elif scene.narration is not None and scene.narration.steps_back:
        label, role = " EARLIER ", "frozen"
    elif scene.frozen:
        label, role = " FROZEN ", "frozen"
    elif scene.is_recorded:
        label, role = "RECORDED", "warn"
    elif scene.simulated is not None and not is_brief:
        label, role = scene.simulated.label, "notice"
    elif scene.simulated is not None or scene.simulated_nodes:
        label, role = "SIMULATED", "notice"
    elif scene.live and not is_disconnected(scene.view, scene.now):
        label, role = f"{glyphs.alive} LIVE", "good"
    else:
        label, role = f"{glyphs.silent} NOT LIVE", "warn"
    has_time = scene.now and not is_brief and not scene.omits.clock
    time = format_clock(scene, scene.now, 1 if scene.frozen else 0) if has_time else ""
    return PlaybackIndicator(label, role, time, scene.frozen)


def paint_indicator_and_get_left_x(
    frame: Frame, y: int, indicator: PlaybackIndicator, bg: str = ""
) -> int:
    """Draw the indicator at the right edge of a row, and return its first column."""
    x = frame.width - 1 - indicator.width
    end = frame.text(
        x, y, indicator.label, indicator.role, bg="frozen.bg" if indicator.frozen else bg, bold=True
    )
    frame.add_hitbox(
        x, y, len(indicator.label), 1, Button("live" if indicator.frozen else "freeze")
    )
    frame.text(end + 1, y, indicator.time, "warn" if indicator.frozen else "muted", bg=bg)
    return x
