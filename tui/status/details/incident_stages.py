"""Derives the stages of an incident that every screen and command reports.

The times come from the incident record (`cluster.analysis.incidents.model`). Stages can therefore overlap,
and a later stage can finish before an earlier one, except that Converged is last. This module selects the
stages that the cluster's architecture has, and adds what the record lacks, such as an election.
"""

from __future__ import annotations

from itertools import takewhile
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.model import (
    MASTERED_STAGES,
    PROMOTION,
    STAGES,
    Incident,
    IncidentStage,
    StageName,
)
from cluster.values.members import NodeId
from cluster.values.snapshot import ReportedFigure
from tui.status.health.incidents import (
    detected_before_first_poll,
)
from tui.status.state.agreement import DEAD, REMOVED, member_agreement
from tui.status.state.assessment import assess
from tui.status.state.masters import architecture_of
from tui.status.state.system import engine_info
from tui.status.text.external_systems import with_operator_advice
from tui.view.episodes.model import START, episode_id_of
from tui.view.memo import IdentityCache
from tui.view.model import ClusterView

REPLACED: Final = "skipped"
"""The `waiting_on` of the stages that didn't happen because the ring replaced the failed node."""
_RETURN_STAGES: Final[tuple[StageName, ...]] = ("back", "returned", "trees clean")
REQUIRED_FIGURE: Final[dict[StageName, ReportedFigure]] = {
    "hints": "hints",
    "rebuilt": "ring",
    "returned": "hints",
    "trees clean": "copies",
}
"""The stages that repair replicas, each with the figure that an external system must report for it."""
_DECLARED: Final = IdentityCache[dict[NodeId, int]](8)


def incident_stage_names(view: ClusterView, incident: Incident | None) -> tuple[StageName, ...]:
    """Return the names of the recovery stages to show for an incident. Stages that this kind of
    cluster can't report are left out.
    """
    engine, nodes = engine_info(view), view.nodes.values()
    has_masters = engine is not None and any(node.rule.leads for node in nodes)
    names = incident.rows if incident is not None else MASTERED_STAGES if has_masters else STAGES
    if engine is None:
        return names
    begun = {stage.name for stage in incident.stages if stage.began} if incident else ()
    if incident is not None and incident.sides:
        begun = ()  # The record of a split runs its merge stage whether or not the system has one.
    # An adapter can estimate a suspicion even if the system has no such state.
    suspected = incident.stage("suspected") if incident else None
    has_suspicion = suspected is not None and 0 < suspected.began != suspected.ended
    if incident is not None and incident.kept_responding:
        names = tuple(name for name in names if name != "silent")
    return tuple(
        name
        for name in names
        if (name in begun or name not in REQUIRED_FIGURE or REQUIRED_FIGURE[name] in engine.metrics)
        and (engine.suspects or name != "suspected" or has_suspicion)
    )


def incident_stages(view: ClusterView, now: int, incident: Incident | None) -> list[IncidentStage]:
    """Return the recovery stages to draw, in order. If there is no incident, all stages are
    returned as not started.
    """
    names = incident_stage_names(view, incident)
    if incident is None:
        stages = [IncidentStage(name) for name in names]
    else:
        advised = with_operator_advice(view, incident)
        stages = [advised.stage(name) for name in names]
        if not incident.sides and (incident.fault == "partition" or engine_info(view)):
            stages = [
                _adjust_stage_end_for_netsplit(view, now, incident, s) if s.name == "dead" else s
                for s in stages
            ]
    architecture = architecture_of(view)
    if architecture != "masterless" and engine_info(view) is None:
        stages = [stage for stage in stages if stage.name not in REQUIRED_FIGURE]
        if architecture in ("failover", "majority") and "dead" in names:
            stages.insert(names.index("dead") + 1, _failover_stage(view, now, incident))
    if incident is None:
        return stages
    corrected = _unobserved_failover_stages(view, incident, stages)
    if _too_few_nodes_to_rebuild(view, now, incident):
        corrected["rebuilt"] = IncidentStage("rebuilt", skipped=True, waiting_on="too few nodes")
    corrected |= _stages_skipped_by_replacement(view, incident)
    corrected |= _abandoned_stages(incident, stages)
    for name in ("rebuilt", "one view"):
        stage = incident.stage(name)
        if stage.ended and stage.missing is None:  # Earlier releases didn't assess the stages.
            stage = replace(stage, missing=incident.missing_partitions)
        if stage.missing:
            corrected[name] = stage
    # An election and the stages that an adapter measures are not a part of the incident record.
    measured = [r.stages for r in view.observed.recoveries if r.subject == incident.subject]
    if incident.stage("one view").ended and (
        any(stage.open for stage in stages)
        or any(stage.state == "running" for each in measured for stage in each)
    ):
        corrected["one view"] = IncidentStage("one view")
    return [corrected.get(stage.name, stage) for stage in stages]


def _stages_skipped_by_replacement(
    view: ClusterView, incident: Incident
) -> dict[StageName, IncidentStage]:
    """Mark the stages of a return as skipped if the cluster converges without the failed node. The
    record keeps those stages pending, because a return reopens the incident. Hinted handoff is
    skipped too if no write was addressed to the node.
    """
    is_replaced = incident.removed and incident.stage("one view").began
    if not is_replaced or incident.stage("back").began or engine_info(view) is not None:
        return {}
    skipped: dict[StageName, IncidentStage] = {
        name: IncidentStage(name, skipped=True, waiting_on=REPLACED) for name in _RETURN_STAGES
    }
    if not incident.stage("hints").began:
        skipped["hints"] = IncidentStage("hints", skipped=True)
    return skipped


def _abandoned_stages(
    incident: Incident, stages: list[IncidentStage]
) -> dict[StageName, IncidentStage]:
    """Relabel the last stages of an incident that a further failure has ended. Their work still
    waits, and belongs to the incident of that failure.
    """
    if not incident.ended or incident.false_alarm:
        return {}
    unreached = takewhile(lambda stage: stage.skipped, reversed(stages))
    return {stage.name: replace(stage, waiting_on="interrupted") for stage in unreached}


def _unobserved_failover_stages(
    view: ClusterView, incident: Incident, stages: list[IncidentStage]
) -> dict[StageName, IncidentStage]:
    """Relabel the skipped stages of a failover that might have ended before the first poll."""
    skipped = [stage for stage in stages if stage.name in PROMOTION and stage.skipped]
    if not skipped or not detected_before_first_poll(view, incident):
        return {}
    return {stage.name: replace(stage, waiting_on="not measured") for stage in skipped}


def _too_few_nodes_to_rebuild(view: ClusterView, now: int, incident: Incident) -> bool:
    """Return whether too few nodes remain to take over any replica of the incident's nodes."""
    stage, assessment = incident.stage("rebuilt"), assess(view, now)
    if stage.count or assessment.is_external:
        return False
    if stage.settled:  # The present cluster says nothing about a stage that is over.
        return bool(stage.ended) and not stage.overtaken and not _owned_nothing(view, incident)
    rings = {n.ring.digest: n.ring for n in view.nodes.values() if n.ring is not None}.values()
    remaining = {name for ring in rings for name in ring.members}.difference(incident.subjects)
    shared = {name for ring in rings if len(ring.members) > 1 for name in ring.members}
    if rings and not incident.removed and shared.isdisjoint(incident.subjects):
        return True  # The other nodes' ring has already shrunk, and with it its replica count.
    remaining.difference_update(assessment.down)
    return len(remaining) < max((ring.replicas for ring in rings), default=0)


def _owned_nothing(view: ClusterView, incident: Incident) -> bool:
    """Return whether the incident's nodes are known to have had no partitions when it began."""
    episode = view.episodes.find(episode_id_of(incident))
    snapshot = episode.snapshots.get(START) if episode is not None else None
    if snapshot is None:
        return False
    owners = {node.name for node in snapshot.nodes if node.partitions}
    return bool(owners) and owners.isdisjoint(incident.subjects)


def _adjust_stage_end_for_netsplit(
    view: ClusterView, now: int, incident: Incident, stage: IncidentStage
) -> IncidentStage:
    """Return an incident's Dead stage with its end time corrected for a network split. Only
    external systems and earlier releases record a split as one incident for each node.

    The corrected stage ends when the last node on the other side declared the affected node dead.
    The recorded stage also waits for the nodes on the affected node's own side, which never declare
    it dead.
    """
    if not stage.began:
        return stage
    membership = member_agreement(view, now)
    side = next((side for side in membership.sides if stage.open and incident.subject in side), ())
    others = [name for name in membership.observers if name not in side]
    if len(side) < 2 or not others:
        return stage

    def death_log_times() -> dict[NodeId, int]:
        return {
            line.node: line.at
            for line in reversed(view.events)
            if line.evicted == incident.subject
            and line.kind != "removed"
            and stage.began <= line.at <= (stage.ended or line.at)
        }

    declared = dict(incident.declarations)
    if not all(name in declared for name in others):  # Earlier releases recorded no declarations.
        period = incident.subject, stage.began, stage.ended
        declared = _DECLARED.get(view.events, period, death_log_times) | declared
    if not all(name in declared for name in others):
        opinions = view.casebook.lives.status_by_observer(incident.subject)
        if not all(n in opinions and DEAD <= opinions[n].state <= REMOVED for n in others):
            return stage
        if any(opinions[name].state is not DEAD for name in others):
            return IncidentStage("dead", stage.began, stage.began)  # See `is_end_time_unknown`.
        declared = {name: opinions[name].since for name in others}
    last = max(others, key=declared.__getitem__)
    return IncidentStage("dead", stage.began, max(stage.began, declared[last]), last)


def is_end_time_unknown(stage: IncidentStage) -> bool:
    """Return whether a recovery stage has finished but its end time is unknown.

    This happens only to the Dead stage of a network split, in recordings from earlier releases.
    After the affected node is removed, only the event log has that time, and the log drops old
    entries.
    """
    return stage.name == "dead" and 0 < stage.began == stage.ended and not stage.witness


def _failover_stage(view: ClusterView, now: int, incident: Incident | None) -> IncidentStage:
    """Return the failover stage of an incident, which lasts from the failure until the next
    master's term begins.

    A network split needs a failover if it cuts off the master, or if the nodes that are cut off
    elect their own master.
    """
    if incident is None:
        return IncidentStage("promoted")
    terms, began = view.court.terms, incident.began
    previous = max((r for r in terms if r.began <= began), key=lambda r: r.began, default=None)
    returned = incident.stage("back").ended
    if not any(r.began <= returned <= (r.ended or returned) for r in terms):
        returned = incident.ended  # The election outlasts the fault.
    successors = [r for r in terms if began < r.began <= (returned or now)]
    affected = incident.subjects
    acting = {r.node for r in terms if r.began <= began <= (r.ended or began)}  # Two in a split.
    healed = incident.stage("back").began or incident.ended or now
    lost_master = not acting.isdisjoint(affected)
    if previous is not None:
        stepped_down = bool(incident.sides) and 0 < previous.ended < healed
        lost_master = lost_master or stepped_down or previous.node in affected
    if not lost_master:
        successors = [r for r in successors if r.node in affected and r.began < healed]
        if not successors and not incident.ended and terms and all(r.ended for r in terms):
            return IncidentStage("promoted", wait_code="election")  # No node is the master now.
        if not successors:
            return IncidentStage("promoted", skipped=True)
    if successors:
        first = min(successors, key=lambda term: term.began)
        return IncidentStage("promoted", began, first.began, first.node)
    if returned:
        return IncidentStage("promoted", began, returned, overtaken=True)
    return IncidentStage("promoted", began, wait_code="election")
