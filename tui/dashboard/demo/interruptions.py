"""Notices the changes of a cluster that an experiment hasn't caused, such as a `kill -9`."""

from __future__ import annotations

from cluster.util.grammar import joined
from cluster.values.fault_actions import FaultAction
from tui.dashboard.demo.situation import Situation, needed_repairs


class FaultWatch:
    """Compares the active faults with the experiment's own. A fault is known by its repair."""

    def __init__(self) -> None:
        self._active: set[FaultAction] = set()
        self._expected: set[FaultAction] = set()
        """The faults that the current move causes or ends."""
        self._has_split = False

    @property
    def has_faults(self) -> bool:
        """Whether a fault of the experiment is active, or the current move causes or ends one."""
        return bool(self._active or self._expected)

    def expect(self, fault: FaultAction) -> None:
        """Announce an action that the experiment is about to perform."""
        if fault.order in ("split", "heal"):
            self._expected.add(FaultAction("heal"))
            self._has_split = True
        elif fault.nodes:
            self._expected.add(FaultAction("start", fault.nodes))

    def end_move(self) -> None:
        self._expected.clear()

    def foreign_change(self, at: Situation, *, since: int) -> str:
        """Return a clause about an unannounced change since the last call, or an empty string."""
        if at.unresponsive:
            return f"{joined(at.unresponsive)} stopped responding"
        active = set(needed_repairs(at.view))
        if self._active - active - self._expected:
            return "its fault was repaired early"
        # The demo can't see the process of a node that it didn't start, but it sees the incident.
        failed = {each.subject for each in at.open_incidents if each.began >= since}
        failed -= {at.victim, at.wiped}
        if active - self._active - self._expected or (failed and not self._has_split):
            return "another fault occurred"
        self._active = active
        return ""
