"""The Textual app of the terminal presenter view, and its keyboard shortcuts."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Mapping
from time import localtime, strftime
from typing import ClassVar, Final

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType

from talk.presenter.model import DeckOutline, PresenterSnapshot, SlideshowMessage
from talk.presenter.terminal.connection import PresenterConnection
from talk.presenter.terminal.layout import paint_presenter_view
from talk.presenter.terminal.panels import TerminalState
from talk.slideshow.commands import PresenterCommand
from tui.dashboard.frame_widget import FrameView
from tui.draw.frame import Frame
from tui.draw.themes import AppearanceOptions, initial_appearance
from tui.fullscreen.app import FullScreenApp

CLOCK_S: Final = 0.5
TYPED_MAX: Final = 4
KEY_COMMANDS: Final[dict[str, PresenterCommand]] = {
    "space,right,enter,pagedown,l,n": "next",
    "left,backspace,pageup,h,p": "back",
    "tab,f5,escape": "skip",
    "N": "again",
    "R": "recording",
    "S": "still",
    "b,B,full_stop": "black",
}


class PresenterApp(FullScreenApp):
    CSS = "Screen { background: #121212; overflow: hidden; }"
    BINDINGS: ClassVar[list[BindingType]] = [
        *(
            Binding(keys, f"ask('{do}')", show=False, priority=True)
            for keys, do in KEY_COMMANDS.items()
        ),
        Binding("g", "type", show=False, priority=True),
        Binding("up,k", "scroll(-1)", show=False, priority=True),
        Binding("down,j", "scroll(1)", show=False, priority=True),
        Binding("q,ctrl+c", "leave", show=False, priority=True),
    ]

    def __init__(
        self,
        connection: PresenterConnection,
        appearance: AppearanceOptions,
        environ: Mapping[str, str] = os.environ,
    ) -> None:
        super().__init__(ansi_color=True)
        self.appearance = initial_appearance(appearance, environ)
        self.exit_reason = ""
        """The error that made the view exit, or an empty string."""
        self._connection = connection
        self._canvas = FrameView(self.appearance)
        self._programme: DeckOutline | None = None
        self._moment: PresenterSnapshot | None = None
        self._disconnect_reason = "waiting for the stage"
        self._scroll = 0
        self._typed: str | None = None
        self._listener_task: asyncio.Task[None] | None = None
        self._send_tasks: set[asyncio.Task[bool]] = set()

    def compose(self) -> ComposeResult:
        yield self._canvas

    def on_mount(self) -> None:
        self._listener_task = self.start_task(self._listen(), name="listen")
        self.set_interval(CLOCK_S, self.repaint)

    async def _listen(self) -> None:
        await self._connection.run(self._on_slideshow_message, self._on_disconnected)
        self.exit_reason = self._connection.refused
        self.exit(1)

    def _on_slideshow_message(self, message: SlideshowMessage) -> None:
        self._disconnect_reason = ""
        if isinstance(message, DeckOutline):
            self._programme = message
            return
        shown = self._moment
        if shown is None or (message.number, message.passage) != (shown.number, shown.passage):
            self._scroll = 0
        self._moment = message
        self.repaint()

    def _on_disconnected(self, reason: str) -> None:
        self._disconnect_reason = reason
        self.repaint()

    # --- keys ------------------------------------------------------------------------------------

    def action_ask(self, command: PresenterCommand) -> None:
        """Send a key press to the stage, unless a slide number is being typed."""
        if self._typed is None:
            self._send_key(command)

    def action_type(self) -> None:
        self._typed = ""
        self.repaint()

    def action_scroll(self, rows: int) -> None:
        self._scroll = max(0, self._scroll + rows)
        self.repaint()

    def action_leave(self) -> None:
        self.leave()

    def leave(self) -> None:
        if self._listener_task is not None:
            self._listener_task.cancel()
        self.exit(0)

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:  # noqa: ARG002
        """Disable every action except quitting while a slide number is being typed."""
        return action == "leave" or self._typed is None

    def on_key(self, event: events.Key) -> None:
        if self._typed is None:
            return
        event.stop()
        if event.key == "enter":
            typed, self._typed = self._typed, None
            if typed and self._programme and 1 <= int(typed) <= len(self._programme.cards):
                self._send_key("go", int(typed))
        elif event.key == "escape":
            self._typed = None
        elif event.key == "backspace":
            self._typed = self._typed[:-1]
        elif (event.character or "") in "0123456789" and event.character:
            self._typed = (self._typed + event.character)[:TYPED_MAX]
        self.repaint()

    def _send_key(self, command: PresenterCommand, slide: int = 0) -> None:
        task = asyncio.create_task(self._connection.try_send_key(command, slide))
        self._send_tasks.add(task)
        task.add_done_callback(self._send_tasks.discard)

    # --- rendering -------------------------------------------------------------------------------

    def repaint(self) -> None:
        width, height = self._canvas.size
        if width and height:
            self._canvas.show(self.render_frame(width, height))

    def render_frame(self, width: int, height: int) -> Frame:
        if self._programme is None or self._moment is None:
            frame = Frame(width, height)
            frame.text(
                2, 1, (self._disconnect_reason or "waiting for the stage")[: width - 4], "muted"
            )
            frame.text(2, 3, "q quits"[: width - 4], "muted")
            return frame
        state = TerminalState(
            time=strftime("%H:%M:%S", localtime()),
            scroll=self._scroll,
            typed=self._typed,
            disconnect_reason=self._disconnect_reason,
            glyphs=self.appearance.glyphs,
        )
        return paint_presenter_view(self._programme, self._moment, state, width, height)

    def on_frame_view_resized(self) -> None:
        self.repaint()
