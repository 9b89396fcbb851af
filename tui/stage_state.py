"""The stage of an incident that the user looks at, on the Recovery tab or during a walk."""

from __future__ import annotations

from msgspec import Struct

from cluster.analysis.incidents.model import Incident, StageName
from cluster.observe.details.key_copies import KeyCopies
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.view.model import ClusterView


class StageSelection(Struct, frozen=True):
    """A stage that the user has selected on the Recovery tab."""

    incident_began: int
    """The start of the stage's incident, or 0 before any incident."""
    name: StageName | None
    """None to draw the stage that ran last."""
    chosen: Incident | None = None
    """The incident, if the user chose it from the history. A newer incident doesn't replace it."""


class WalkStop(Struct, frozen=True):
    """The stage whose moment the Overview shows during a walk through an incident."""

    stage: StageName
    index: int
    count: int
    """Number of stages that have happened, each of which has a stop."""
    incident: IncidentAccount
    """The incident at that moment."""
    latest_incident: IncidentAccount
    latest_view: ClusterView
    """A later view, which also has the reports that were still on their way at that moment."""
    cards: KeyCopies | None = None
    """The copies of the followed key at that moment, if later polls can have corrected them."""
