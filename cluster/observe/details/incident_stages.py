"""The stages that the screens draw, with or without an incident."""

from __future__ import annotations

from cluster.analysis.incidents.model import Incident, IncidentStage
from cluster.observe.state.incident_accounts import account_of, applicable_stages
from cluster.observe.view.model import ClusterView


def incident_stages(view: ClusterView, now: int, incident: Incident | None) -> list[IncidentStage]:
    """Return the stages of an incident's account. Without an incident, no stage has begun."""
    if incident is None:
        return applicable_stages(view, now, None)
    return list(account_of(view, now, incident).stages)


def is_end_time_unknown(stage: IncidentStage) -> bool:
    """Return whether a recovery stage has finished but its end time is unknown.

    This happens only to the Dead stage of a network split, in recordings from earlier releases.
    After the affected node is removed, only the event log has that time, and the log drops old
    entries.
    """
    return stage.name == "dead" and 0 < stage.began == stage.ended and not stage.witness
