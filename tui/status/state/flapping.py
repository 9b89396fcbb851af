"""Recognizes a node whose suspicions come and go, as they do behind a slow link.

Each suspicion is an incident of its own, and ends before a sentence about it can be read.
"""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import Incident
from cluster.config import SECOND
from tui.status.state.system import engine_info
from tui.view.model import ClusterView

RELAPSE_US: Final = 3 * SECOND
"""Longest time from the end of a false alarm to a silence that counts as its repetition."""


def is_mere_suspicion(incident: Incident) -> bool:
    """Return whether a suspicion is the only evidence that a node has failed."""
    if incident.fault or incident.sides or incident.restarted or incident.stage("dead").began:
        return False
    return bool(incident.stage("suspected").began)


def is_flapping(view: ClusterView, incident: Incident) -> bool:
    """Return whether an incident is a mere suspicion that follows a false alarm about its node."""
    if not is_mere_suspicion(incident) or engine_info(view) is not None:
        return False
    return any(
        each.false_alarm and each.began < incident.began < each.ended + RELAPSE_US
        for each in view.incidents
        if each.is_failure_of(incident.subject)
    )


def flapping_text(incident: Incident) -> str:
    return f"{incident.subject} went silent repeatedly"
