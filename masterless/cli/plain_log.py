"""Prints a cluster's events as lines of text, for `--plain` and `--log`."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Final

from cluster.observe.health.advice import printed_advice
from cluster.observe.health.findings import cluster_state
from cluster.observe.health.verdict import verdict
from cluster.observe.sources.live import now_us
from cluster.observe.view.model import ClusterView, EventLine
from cluster.observe.view.node_labels import log_source_label
from cluster.observe.wording.layout import format_time
from cluster.runtime.background_writer import BackgroundWriter
from cluster.runtime.node_log import BoundedLogFile
from cluster.values.members import NodeId
from masterless.cli.text.status import NUMBERS
from tui.explain.lasting import lasting_advice
from tui.scene import Scene

NUMBERS_PERIOD_US = 5_000_000
ROUTINE_KINDS: Final = ("rooms.opened", "upkeep.equal", "upkeep.dropped")
"""The kinds of the events that only `--log` shows."""
_ROUTINE_AT_START: Final = (
    "met",
    "owner.filled",
    "xfer.wait",
    "xfer.stall",
    "xfer.resume",
    "xfer.cancel",
)
_START_REPORTS_US: Final = 3_000_000
"""Time that the nodes get to report a healthy cluster after the demo has started its workload."""


class PlainLog:
    """Prints every event of the dashboard's log, and the verdict (the one-line health summary).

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
                self._print_event(event)
        self._shown = frozenset(view.events)
        self.print_verdict(view, now)

    def _print_event(self, event: EventLine) -> None:
        self._say(event_line(event.at, event.node, event.text))

    def print_verdict(self, view: ClusterView, now: int) -> None:
        """Print the verdict if it has changed."""
        text = verdict(view, now).full_text
        template = NUMBERS.sub("N", text)
        if template != self._template or (
            text != self._verdict and now >= self._verdict_at + NUMBERS_PERIOD_US
        ):
            self._template = template
            self._verdict = text
            self._verdict_at = now
            self._say(note_line(now, text))


class PlainStream(PlainLog):
    """The output of `demo --plain`, which passes routine lines to `log_line` instead of printing them.

    The nodes of a demo that `is_starting` don't serve every key yet, which is no reason for an alarm.
    """

    def __init__(
        self,
        print_line: Callable[[str], None],
        log_line: Callable[[str], None],
        *,
        is_starting: bool = False,
    ) -> None:
        super().__init__(print_line)
        self._omitted = PlainLog(log_line)
        self._start_ends_at: float = math.inf if is_starting else 0

    def _print_event(self, event: EventLine) -> None:
        is_at_start = event.at < self._start_ends_at
        if event.kind in ROUTINE_KINDS or (is_at_start and event.kind in _ROUTINE_AT_START):
            self._omitted._print_event(event)
        else:
            super()._print_event(event)

    def print_verdict(self, view: ClusterView, now: int) -> None:
        self._start_ends_at = min(self._start_ends_at, _end_of_start(view, now))
        if now < self._start_ends_at and cluster_state(view, now) not in ("STARTING", "HEALTHY"):
            self._omitted.print_verdict(view, now)
        else:
            super().print_verdict(view, now)


class AdviceLog:
    """Prints the steps that an operator can take, whenever one of them is new. All steps are then
    repeated, because one can be the warning for another.
    """

    def __init__(self, print_note: Callable[[str], None]) -> None:
        self._print_note = print_note
        self._previous: set[tuple[str, frozenset[NodeId]]] = set()

    def print_changes(self, view: ClusterView, now: int) -> None:
        steps = printed_advice(view, now, lasting_advice(Scene(view, now)))
        current = {(NUMBERS.sub("N", step.text), frozenset(step.nodes)) for step in steps}
        if not current <= self._previous:
            for step in steps:
                for action in step.actions:
                    self._print_note(action)
        self._previous = current


def _end_of_start(view: ClusterView, now: int) -> float:
    """Return the time by which a demo's start has succeeded or failed, or infinity if that is open.
    The workload starts when all nodes serve clients, or when the demo's wait for them times out.
    """
    has_exit = any(node.process == "gone" for node in view.nodes.values())
    if has_exit or any(incident.stage("dead").began for incident in view.incidents):
        return now
    if view.load is None:
        return math.inf
    return now if cluster_state(view, now) == "HEALTHY" else now + _START_REPORTS_US


def event_line(at: int, node: NodeId, text: str) -> str:
    """Format a line that a node or the observer has reported."""
    return f"{format_time(at)}  {log_source_label(node)}  {text}"


def note_line(at: int, text: str) -> str:
    """Format a line that no node has reported."""
    return f"{format_time(at)}  --  {text}"


PERIOD_S: Final = 0.25


class LogFile:
    """Writes every event and verdict to the `--log` file while the dashboard is running."""

    def __init__(self, file: str) -> None:
        """Open the log file. Raises `OSError` if it isn't writable."""
        self.write = BackgroundWriter(BoundedLogFile(file).write).write
        self._lines = PlainLog(self.write)
        self._last = 0

    def log_new_events(self, view: ClusterView) -> None:
        if now_us() - self._last >= PERIOD_S * 1e6:
            self._last = now_us()
            self._lines.print_new_events(view, max(self._last, view.at))
