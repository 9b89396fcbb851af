"""The base class of every Textual app. It also runs in a browser, so it doesn't use the terminal."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from functools import partial
from typing import Final

from textual._keyboard_protocol import MODIFIER_FUNCTIONAL_KEYS
from textual.app import App
from textual.events import Event, Key, Paste
from textual.timer import Timer, TimerCallback

from cluster.util.errors import ExitStatus

MODIFIER_KEYS: Final = frozenset(
    (*MODIFIER_FUNCTIONAL_KEYS, "caps_lock", "num_lock", "scroll_lock")
)
"""Keys that only change other keys. The kitty keyboard protocol reports them as key presses."""


class FullScreenApp(App[int]):
    ENABLE_COMMAND_PALETTE = False

    failure: BaseException | None = None
    """The error that ended the app. `exit_status` raises it after the terminal is restored."""
    is_interrupted = False
    """Whether a signal or Ctrl-C has asked the whole program to end, and not only this app."""

    async def on_event(self, event: Event) -> None:
        """Drop the press of a modifier key, so that no binding, screen or prompt receives it."""
        if isinstance(event, Key) and event.key.rpartition("+")[2] in MODIFIER_KEYS:
            return
        if not (isinstance(event, Key | Paste) and self.try_take_input(event)):
            await super().on_event(event)

    def try_take_input(self, event: Key | Paste) -> bool:  # noqa: ARG002
        """Handle typed input before any binding does, and return whether it was handled."""
        return False

    @property
    def has_successor(self) -> bool:
        """Whether another app follows this one, and reads the input that this one leaves unread."""
        return False

    async def stop_reading_input(self) -> None:
        """Stop reading the terminal, and wait until all input so far is in the message queue."""
        if self._driver is not None:
            self._driver.disable_input()
        # The driver posts its messages in this way, so this coroutine finishes after them.
        last = asyncio.run_coroutine_threadsafe(asyncio.sleep(0), asyncio.get_running_loop())
        await asyncio.wrap_future(last)

    def leave(self) -> None:
        """Stop everything that the app has started, and exit."""
        self.exit(0)

    async def action_quit(self) -> None:
        """Clean up on Textual's own shortcut, Ctrl-Q, too."""
        self.leave()

    def fail(self, error: BaseException) -> None:
        """Exit because of an error. Only the first error is kept."""
        self.failure = self.failure or error
        self.exit(1, return_code=1)

    def start_task(self, work: Coroutine[object, None, None], name: str) -> asyncio.Task[None]:
        """Start a task that the app depends on. If the task fails, the app fails."""

        def check_result(task: asyncio.Task[None]) -> None:
            if not task.cancelled() and (error := task.exception()) is not None:
                self.fail(error)

        task = asyncio.create_task(work, name=name)
        task.add_done_callback(check_result)
        return task

    def set_timer(
        self,
        delay: float,
        callback: TimerCallback | None = None,
        *,
        name: str | None = None,
        pause: bool = False,
    ) -> Timer:
        """Start a one-shot timer that fires even if it is overdue.

        Textual skips its own timer if the process stalls for `delay` seconds while the timer starts.
        It applies a resize from such a timer, and ignores all later resizes if that timer is skipped.
        """
        if callback is not None:
            callback = partial(self.call_next, callback)
        timer = Timer(self, delay, name=name, callback=callback, repeat=0, skip=False, pause=pause)
        timer._start()
        self._timers.add(timer)
        return timer

    def exit_status(self) -> ExitStatus:
        """Return the status of an app that has finished, or raise the error that ended it."""
        if (error := self.failure or self._exception) is not None:
            raise error
        if self.return_code is None:  # Textual stopped the app without a call to `exit`.
            return 1
        return self.return_value or self.return_code

    def _fatal_error(self) -> None:
        """Keep the exception. Textual would print it with all local variables, even passwords."""
        self.failure = self.failure or self._exception
        self._close_messages_no_wait()
