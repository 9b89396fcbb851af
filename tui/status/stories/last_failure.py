"""Finds the incident that the tabs describe, and the failure that the `r` shortcut replays."""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import Incident
from cluster.config import TimeUs
from cluster.values.members import NodeId
from tui.view.model import ClusterView

FAILURE_MARKS: Final = ("fault", "suspect", "dead")
"""The kinds of timeline marks that show a failure."""
_HARMLESS: Final = ("join", "leave", "drain")


def last_failure_time(view: ClusterView) -> TimeUs | None:
    """Return the start of the latest incident or active injected fault, or None if there is none."""
    starts = [i.began for i in view.incidents if i.fault or i.confirmed or not i.false_alarm]
    starts += [fault.at for fault in view.casebook.lives.faults if fault.kind not in _HARMLESS]
    return max(starts, default=None)


def leading_incident(view: ClusterView, selected: NodeId | None = None) -> Incident | None:
    """Return the incident that the tabs describe.

    The first choice is the selected node's ongoing incident. The second is the latest ongoing
    incident, preferably one about nodes, and the third is the latest finished one.
    """
    ongoing = [each for each in view.incidents if not each.ended]
    of_selected = [each for each in ongoing if selected in each.subjects]
    of_nodes = [each for each in ongoing if each.subjects]
    candidates = of_selected or of_nodes or ongoing or view.incidents
    return candidates[-1] if candidates else None
