"""Finds the failure that the `r` shortcut replays."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from tui.view.model import ClusterView

FAILURE_MARKS: Final = ("fault", "suspect", "dead")
"""The kinds of timeline marks that show a failure."""
_HARMLESS: Final = ("join", "leave", "drain")


def failure_times(view: ClusterView) -> Iterable[int]:
    """Yield the start of each incident, and of each injected fault that is still in force."""
    for incident in view.incidents:
        if incident.fault or incident.confirmed or not incident.false_alarm:
            yield incident.began
    for fault in view.casebook.lives.faults:
        if fault.kind not in _HARMLESS:
            yield fault.at


def last_failure(view: ClusterView) -> int | None:
    """Return the start of the latest failure in microseconds, or None if there was no failure."""
    return max(failure_times(view), default=None)
