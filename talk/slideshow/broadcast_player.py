"""The app of the `overlay` command, which plays its animation without a deck."""

from __future__ import annotations

from typing import ClassVar, Final

from textual.app import ComposeResult
from textual.binding import Binding, BindingType

from cluster.config import SECOND
from cluster.experiments.overlay.traces import BroadcastTrace
from talk.pictures.overlay import paint_broadcast, playback_length_us, trace_and_time_at_playback
from tui.dashboard.frame_widget import FrameView
from tui.draw.frame import Frame
from tui.draw.themes import Appearance
from tui.fullscreen.app import FullScreenApp

FILM_PER_S: Final = 15
FILM_CALM_PER_S: Final = 1
"""Frames per second with reduced motion."""
FILM_MARGIN: Final = 2


class BroadcastPlayerApp(FullScreenApp):
    """A Textual app that plays the overlay broadcasts in a loop."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("q,escape,ctrl+c", "quit", "quit", priority=True),
        Binding("space", "hold", "pause"),
        Binding("r", "again", "again"),
        *(Binding(str(n), f"part({n})", f"wave {n}") for n in range(1, 5)),
    ]

    def __init__(self, traces: tuple[BroadcastTrace, ...], appearance: Appearance) -> None:
        super().__init__()
        self._film = traces
        self._appearance = appearance
        self._view = FrameView(appearance)
        self._shown_us = 0
        self._paused = False

    def compose(self) -> ComposeResult:
        yield self._view

    def on_mount(self) -> None:
        rate = FILM_PER_S if self._appearance.motion else FILM_CALM_PER_S
        self.set_interval(1 / rate, lambda: self._tick(SECOND // rate))

    def on_frame_view_resized(self) -> None:
        self._paint()

    def _tick(self, elapsed_us: int) -> None:
        if not self._paused:
            self._shown_us += elapsed_us
            self._paint()

    def _paint(self) -> None:
        width, height = self._view.size.width, self._view.size.height
        if width <= 2 * FILM_MARGIN or height < 4:
            return
        wave, at_us = trace_and_time_at_playback(self._film, self._shown_us)
        appearance = self._appearance
        frame = Frame(width, height)
        part = paint_broadcast(
            wave,
            at_us,
            width - 2 * FILM_MARGIN,
            height - 3,
            glyphs=appearance.glyphs,
            colour=appearance.colour_depth != "none",
        )
        frame.paste(part, FILM_MARGIN, 1)
        keys = "space pause   1-4 select wave   r restart   q quit"
        frame.text(FILM_MARGIN, height - 1, keys, "muted")
        self._view.show(frame)

    def action_hold(self) -> None:
        self._paused = not self._paused

    def action_again(self) -> None:
        """Restart the current broadcast."""
        remaining_us = self._shown_us % sum(map(playback_length_us, self._film))
        wave_index = 0
        while remaining_us >= playback_length_us(self._film[wave_index]):
            remaining_us -= playback_length_us(self._film[wave_index])
            wave_index += 1
        self.action_part(wave_index + 1)

    def action_part(self, number: int) -> None:
        if number <= len(self._film):
            self._shown_us = sum(map(playback_length_us, self._film[: number - 1]))
            self._paint()
