"""Decides whether a new view must be painted promptly, or can wait for the next routine frame."""

from __future__ import annotations

from cluster.analysis.incident_stages import Incident
from tui.view.model import ClusterView


def only_figures_changed(painted: ClusterView, view: ClusterView) -> bool:
    """Return whether `view` differs from the `painted` view only in counters and rates.

    New log lines count as figures during an incident, because hints and repairs then add lines
    constantly. The result is False while a failure is being detected, because its countdown shows
    tenths of a second.
    """
    return (
        (view.events is painted.events or not all(each.ended for each in view.incidents))
        and view.marks == painted.marks
        and view.disagreements is painted.disagreements
        and view.troubles is painted.troubles
        and view.load_failed == painted.load_failed
        and not any(map(_is_being_detected, view.incidents))
        and (view.incidents is painted.incidents or _stage_times(view) == _stage_times(painted))
    )


def _is_being_detected(incident: Incident) -> bool:
    return not incident.ended and (
        incident.stage("silent").open or incident.stage("suspected").open
    )


def _stage_times(view: ClusterView) -> list[tuple[int, int, bool]]:
    return [
        (stage.began, stage.ended, stage.skipped)
        for incident in view.incidents
        for stage in incident.stages
    ]
