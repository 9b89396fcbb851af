"""Groups the rows of the event log under the recovery stages of their incidents.

Stages overlap, so a row's kind decides its stage, and its time decides only if the kind doesn't. The
groups of an incident are in the order of the Recovery strip. Overlapping incidents are listed one
after the other, and the one with the latest injected fault or repair comes last.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple

from cluster.analysis.incidents.model import IncidentStage, StageName
from cluster.observe.state.incident_accounts import IncidentAccount, incident_accounts
from cluster.observe.wording.event_rows import (
    MERGE_US,
    SUSPICION_KINDS,
    EventRow,
    collapse_similar_rows,
    merge_repeated_suspicions,
)
from cluster.values.faults import CUTTING, IMPAIRING
from tui.scene import Scene

_STAGE_OF_KIND: Final[dict[str, StageName]] = {
    **dict.fromkeys(("probe", "window.close", "proc.state"), "silent"),
    "suspect": "suspected",
    **dict.fromkeys(("dead", "stopped", "rooms.died", "rooms.recovered"), "dead"),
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
_ACCUSATIONS: Final = (*SUSPICION_KINDS, "dead", "removed")


class StageGroup(NamedTuple):
    """Rows of the log, and the stage to which they belong."""

    incident: int | None
    """The index in `ClusterView.incidents`, or None for rows outside every incident."""
    stage: StageName | None
    rows: list[EventRow]


def group_by_stage(scene: Scene, rows: Sequence[EventRow]) -> list[StageGroup]:
    """Return the groups of chronologically ordered rows."""
    incidents = incident_accounts(scene.view, scene.now)
    oldest = rows[0].at if rows else scene.now
    current = [index for index, each in enumerate(incidents) if not 0 < each.ended < oldest]
    outside: list[EventRow] = []
    by_incident: dict[int, list[EventRow]] = {}
    for row in rows:
        index = _incident_of(row, incidents, current)
        if index is None:
            outside.append(row)
        elif row.kind != "load.count" or row.tone != "good":  # A routine audit has no stage.
            by_incident.setdefault(_first_of_series(incidents, index), []).append(row)
    timed = [(row.at, StageGroup(None, None, [row])) for row in outside]
    for index, own in by_incident.items():
        at = _latest_fault_time(own)
        timed += [(at, group) for group in _groups_of_incident(scene, index, own)]
    groups: list[StageGroup] = []
    for _, group in sorted(timed, key=itemgetter(0)):
        if groups and group.incident is None and groups[-1].incident is None:
            groups[-1].rows.extend(group.rows)
        else:
            groups.append(group)
    return groups


def _first_of_series(incidents: Sequence[IncidentAccount], index: int) -> int:
    """Return the first of the consecutive suspicions of a node that one fault of its links caused."""
    for earlier in reversed(range(index)):
        incident, previous = incidents[index], incidents[earlier]
        if not _has_unreliable_links(incident) or incident.stage("dead").began:
            break
        if previous.subject == incident.subject and previous.ended >= incident.began:
            index = earlier
    return index


def without_other_incidents(
    scene: Scene, rows: Sequence[EventRow], incident: IncidentAccount
) -> list[EventRow]:
    """Return the rows of one incident, and those outside every incident that aren't routine."""
    incidents = incident_accounts(scene.view, scene.now)
    indexes, own = list(range(len(incidents))), incidents.index(incident)

    def belongs(row: EventRow) -> bool:
        index = _incident_of(row, incidents, indexes)
        if index is None:
            return not row.lines[0].upkeep
        if row.kind == "removed":  # A node that returns learns of earlier removals.
            return index == own and any(line.subject in incident.subjects for line in row.lines)
        if row.kind in _ACCUSATIONS and index != own:  # One row can report several failures.
            times = [line.at for line in row.lines if line.subject == incident.subject]
            return any(incident.began <= at <= (incident.ended or at) for at in times)
        return index == own

    return list(filter(belongs, rows))


def _latest_fault_time(rows: Sequence[EventRow]) -> int:
    """Return the time of the latest injected fault or repair, or else that of the first row."""
    return max((row.at for row in rows if row.kind.startswith("fault.")), default=rows[0].at)


def _groups_of_incident(scene: Scene, index: int, rows: Sequence[EventRow]) -> list[StageGroup]:
    incident = incident_accounts(scene.view, scene.now)[index]
    stages = incident.stages
    by_stage: dict[StageName, list[EventRow]] = {stage.name: [] for stage in stages}
    if _has_unreliable_links(incident):
        rows = merge_repeated_suspicions(rows)
    for row in rows:
        if not _is_outdated_suspicion(row, incident):
            by_stage[_stage_of(row, incident, stages)].append(row)
    groups: list[StageGroup] = []
    for stage in stages:
        collapsed = collapse_similar_rows(by_stage[stage.name], incident.sides)
        if collapsed:
            groups.append(StageGroup(index, stage.name, sorted(collapsed, key=attrgetter("at"))))
    return groups


def _is_outdated_suspicion(row: EventRow, incident: IncidentAccount) -> bool:
    """Return whether a suspicion follows the heal of a split. Gossip then carries each side's old
    verdicts to the other side, whose nodes refute them at once.
    """
    healed_at = incident.stage("back").began
    return row.kind == "suspect" and bool(incident.sides) and 0 < healed_at <= row.at


def _has_unreliable_links(incident: IncidentAccount) -> bool:
    """Return whether lost or late packets make running nodes suspect each other again and again."""
    return incident.is_network_wide or (incident.fault in IMPAIRING and not incident.sides)


def _incident_of(
    row: EventRow, incidents: Sequence[IncidentAccount], indexes: list[int]
) -> int | None:
    """Return the incident of the row's subject or reporter, or otherwise the latest open one."""
    unfinished = [i for i in reversed(indexes) if not 0 < incidents[i].ended < row.at]
    if _is_injection(row):
        caused = [i for i in unfinished if _can_cause(row, incidents[i])]
        return min(caused, key=lambda i: abs(incidents[i].began - row.at), default=None)
    ongoing = [i for i in unfinished if incidents[i].began <= row.at]
    line = row.lines[0]
    of_subject = [i for i in ongoing if line.subject in incidents[i].subjects]
    of_reporter = [i for i in ongoing if line.node in incidents[i].subjects]
    of_links = [i for i in ongoing if _has_unreliable_links(incidents[i])]
    if row.kind in _ACCUSATIONS:  # The failure of a third node doesn't explain an accusation.
        splits = [i for i in ongoing if incidents[i].sides]
        candidates = of_subject or splits or of_links or of_reporter
    elif row.kind.startswith("fault.end."):
        candidates = [i for i in ongoing if _can_cause(row, incidents[i])] or of_subject or ongoing
    else:
        candidates = of_subject or of_reporter or ongoing
    return candidates[0] if candidates else None


def _is_injection(row: EventRow) -> bool:
    return row.kind.startswith("fault.begin.") and row.kind not in _REPAIRS


def _can_cause(fault: EventRow, incident: IncidentAccount) -> bool:
    """Return whether a fault fits an incident. A command can inject several faults in turn, and the
    incident then begins with the last one.
    """
    kind = fault.kind.rpartition(".")[2]
    if incident.began > fault.at + MERGE_US:
        return False
    if incident.sides:
        return kind in (*CUTTING, incident.fault)
    if incident.is_network_wide:
        return kind == incident.fault
    return fault.lines[0].subject == incident.subject


def _stage_of(
    row: EventRow, incident: IncidentAccount, stages: Sequence[IncidentStage]
) -> StageName:
    """Return one of `stages`. Converged has no rows of its own."""
    begun = [stage for stage in stages[:-1] if stage.began and not stage.skipped] or stages[:1]
    kind = row.kind.rpartition(".")[0] if row.kind.startswith(("fault.", "link.")) else row.kind
    name = _STAGE_OF_KIND.get(kind)
    if kind in ("fault.begin", "link.begin") and not 0 < incident.stage("silent").ended < row.at:
        name = "silent"  # A further fault belongs to the stage that it interrupts.
    returned_at = incident.stage("back").began
    is_electing = any(s.name == name == "promoted" and not 0 < s.ended < returned_at for s in begun)
    recurs = kind == "suspect" and _has_unreliable_links(incident)
    if 0 < returned_at <= row.at and not (is_electing or recurs):
        name = _STAGE_AFTER_RETURN.get(kind, "back")
    for stage in begun:
        if stage.name == name:
            return stage.name
    earlier = [stage for stage in begun if stage.began <= row.at] or begun[:1]
    return max(reversed(earlier), key=lambda stage: stage.began).name
