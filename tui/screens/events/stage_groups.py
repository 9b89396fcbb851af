"""Groups the rows of the event log under the recovery stages of their incidents.

Stages overlap, so a row's kind decides its stage, and its time decides only if the kind doesn't. The
groups of an incident are in the order of their first rows. An injected fault ends the groups of its
incident, so that no row is listed before its cause. Overlapping incidents are listed one after the
other, and the one with the latest injected fault or repair comes last.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby
from typing import Final, NamedTuple

from cluster.analysis.incidents.model import Incident, IncidentStage, StageName
from tui.scene import Scene
from tui.status.details.incident_stages import incident_stages
from tui.status.text.event_rows import EventRow, collapse_similar_rows

_STAGE_OF_KIND: Final[dict[str, StageName]] = {
    **dict.fromkeys(("fault.begin", "link.begin", "probe", "window.close", "proc.state"), "silent"),
    "suspect": "suspected",
    **dict.fromkeys(("dead", "rooms.died", "rooms.recovered"), "dead"),
    **dict.fromkeys(("follows", "master.chosen", "reign.begin", "reign.end", "slots"), "promoted"),
    "hints.stored": "hints",
    **dict.fromkeys(("removed", "ring", "owner.filled", "hints.delivered", "hint.over"), "rebuilt"),
    **dict.fromkeys(("fault.end", "link.end", "node.start", "rejoined"), "back"),
}
_STAGE_AFTER_RETURN: Final[dict[str, StageName]] = {
    **dict.fromkeys(("ring", "owner.filled", "hints.delivered", "hints.stored"), "returned"),
    **dict.fromkeys(("rr.repair", "rooms.moved", "rooms.spread"), "returned"),
    **dict.fromkeys(("rooms.won", "rooms.lost"), "returned"),
    "aae.repair": "trees clean",
}
"""The stages of the rows that follow the node's return or the heal. All other rows belong to Rejoin."""
_REPAIRS: Final = ("fault.begin.start", "fault.begin.resume", "fault.begin.heal")
_ACCUSATIONS: Final = ("probe", "suspect", "dead", "removed")


class StageGroup(NamedTuple):
    """Rows of the log, and the stage to which they belong."""

    incident: int | None
    """The index in `ClusterView.incidents`, or None for rows outside every incident."""
    stage: StageName | None
    rows: list[EventRow]
    """Empty for Converged, which no node reports."""


def group_by_stage(scene: Scene, rows: Sequence[EventRow]) -> list[StageGroup]:
    """Return the groups of chronologically ordered rows."""
    incidents = scene.view.incidents
    oldest = rows[0].at if rows else scene.now
    stages = {
        index: incident_stages(scene.view, scene.now, incident)
        for index, incident in enumerate(incidents)
        if not incident.ended or incident.ended >= oldest
    }
    groups: list[StageGroup] = []
    growing: dict[tuple[int | None, StageName | None], StageGroup] = {}
    previous = None
    for row in rows:
        index = _incident_of(row, incidents, list(stages))
        if index is not None and row.kind == "load.count" and row.tone == "good":
            continue  # A routine audit of the workload belongs to no stage.
        stage = None if index is None else _stage_of(row, incidents[index], stages[index])
        if index is None and (index, stage) != previous:
            growing.clear()
        elif row.kind.startswith("fault.") and (index, stage) != previous:
            growing = {key: group for key, group in growing.items() if key[0] not in (index, None)}
        previous = index, stage
        if previous not in growing:
            growing[previous] = StageGroup(index, stage, [])
            groups.append(growing[previous])
        growing[previous].rows.append(row)
    groups = _with_incidents_apart(groups)
    for index, shown in stages.items():
        _insert_convergence(groups, index, shown[-1])
    return [_with_collapsed_rows(group, incidents) for group in groups]


def _with_incidents_apart(groups: list[StageGroup]) -> list[StageGroup]:
    """Reorder each run of incidents, so that the groups of each incident are adjacent."""
    ordered: list[StageGroup] = []
    for _, run in groupby(groups, key=lambda group: group.incident is None):
        by_incident: dict[int | None, list[StageGroup]] = {}
        for group in run:
            by_incident.setdefault(group.incident, []).append(group)
        for own_groups in sorted(by_incident.values(), key=_latest_fault_time):
            ordered += own_groups
    return ordered


def _latest_fault_time(groups: Sequence[StageGroup]) -> int:
    """Return the time of the latest injected fault or repair, or else that of the first row."""
    times = [row.at for group in groups for row in group.rows if row.kind.startswith("fault.")]
    return max(times, default=groups[0].rows[0].at)


def _with_collapsed_rows(group: StageGroup, incidents: Sequence[Incident]) -> StageGroup:
    if group.incident is None:
        return group
    rows = collapse_similar_rows(group.rows, incidents[group.incident].sides)
    return group._replace(rows=sorted(rows, key=lambda row: row.at))


def _incident_of(row: EventRow, incidents: Sequence[Incident], indexes: list[int]) -> int | None:
    """Return the incident of the row's subject or reporter, or otherwise the latest open one."""
    ongoing = [i for i in indexes if incidents[i].began <= row.at <= (incidents[i].ended or row.at)]
    line = row.lines[0]
    if row.kind.startswith("fault.begin.") and row.kind not in _REPAIRS:
        ongoing = [i for i in ongoing if incidents[i].began == row.at] or [
            i for i in ongoing if line.subject in incidents[i].subjects
        ]
    for name in (line.subject, line.node):
        for index in reversed(ongoing):
            if name in incidents[index].subjects:
                return index
    if row.kind in _ACCUSATIONS:  # The failure of a third node doesn't explain an accusation.
        ongoing = [i for i in ongoing if incidents[i].sides or incidents[i].is_network_wide]
    return ongoing[-1] if ongoing else None


def _stage_of(row: EventRow, incident: Incident, stages: list[IncidentStage]) -> StageName:
    """Return one of `stages`. Converged has no rows of its own."""
    begun = [stage for stage in stages[:-1] if stage.began and not stage.skipped] or stages[:1]
    kind = row.kind.rpartition(".")[0] if row.kind.startswith(("fault.", "link.")) else row.kind
    name = _STAGE_OF_KIND.get(kind)
    returned_at = incident.stage("back").began
    is_electing = any(s.name == name == "promoted" and not 0 < s.ended < returned_at for s in begun)
    if 0 < returned_at <= row.at and not is_electing:
        name = _STAGE_AFTER_RETURN.get(kind, "back")
    for stage in begun:
        if stage.name == name:
            return stage.name
    earlier = [stage for stage in begun if stage.began <= row.at] or begun[:1]
    return max(reversed(earlier), key=lambda stage: stage.began).name


def _insert_convergence(groups: list[StageGroup], incident: int, last: IncidentStage) -> None:
    """Add an incident's last stage after its other groups, if that stage has ended."""
    positions = [place for place, group in enumerate(groups) if group.incident == incident]
    if positions and last.ended:
        groups.insert(positions[-1] + 1, StageGroup(incident, last.name, []))
