"""Prints a cluster's events as lines of text, for `--plain` and `--log`."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from cluster.runtime.node_log import BoundedLogFile
from tui.cli.text.layout import format_time
from tui.cli.text.status import NUMBERS
from tui.sources.live import now_us
from tui.status.health.verdict import verdict
from tui.view.format import log_source_label
from tui.view.model import ClusterView, EventLine

NUMBERS_PERIOD_US = 5_000_000


class PlainLog:
    """The output of `--plain`: the events of the dashboard's log, and the verdict (the one-line
    health summary).

    The verdict is printed whenever its wording changes. If only its numbers change, it is printed
    at most once every `NUMBERS_PERIOD_US`.
    """

    def __init__(self, print_line: Callable[[str], None]) -> None:
        self._say = print_line
        self._shown: frozenset[EventLine] = frozenset()
        self._template = ""
        self._verdict = ""
        self._verdict_at = 0

    def print_new_events(self, view: ClusterView, now: int) -> None:
        """Print the events that are new since the previous call, and the verdict if it has changed."""
        for event in view.events:
            if event not in self._shown:
                self._say(f"{format_time(event.at)}  {log_source_label(event.node)}  {event.text}")
        self._shown = frozenset(view.events)
        text = verdict(view, now).full_text
        template = NUMBERS.sub("N", text)
        if template != self._template or (
            text != self._verdict and now >= self._verdict_at + NUMBERS_PERIOD_US
        ):
            self._template = template
            self._verdict = text
            self._verdict_at = now
            self._say(f"{format_time(now)}  --  {text}")


PERIOD_S: Final = 0.25


class LogFile:
    """Writes the output of `--plain` to the `--log` file while the dashboard is running."""

    def __init__(self, file: str) -> None:
        """Open the log file. Raises `OSError` if it isn't writable."""
        self.write = BoundedLogFile(file).write
        self._lines = PlainLog(self.write)
        self._last = 0

    def log_new_events(self, view: ClusterView) -> None:
        if now_us() - self._last >= PERIOD_S * 1e6:
            self._last = now_us()
            self._lines.print_new_events(view, max(self._last, view.at))
