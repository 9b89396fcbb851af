"""Finds the failure that the `r` shortcut replays."""

from __future__ import annotations

from typing import Final

from cluster.config import TimeUs
from tui.view.model import ClusterView

FAILURE_MARKS: Final = ("fault", "suspect", "dead")
"""The kinds of timeline marks that show a failure."""
_HARMLESS: Final = ("join", "leave", "drain")


def last_failure_time(view: ClusterView) -> TimeUs | None:
    """Return the start of the latest incident or active injected fault, or None if there is none."""
    starts = [i.began for i in view.incidents if i.fault or i.confirmed or not i.false_alarm]
    starts += [fault.at for fault in view.casebook.lives.faults if fault.kind not in _HARMLESS]
    return max(starts, default=None)
