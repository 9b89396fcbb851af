"""Derives the account of each incident, which every screen and command reads.

The record (`ClusterView.incidents`) has the same stages for every architecture, and its format is stored. The
account selects the stages that the cluster has, and adds what the record lacks, such as an election.
Stages can overlap, and a later stage can finish before an earlier one, except that Converged is last.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile
from typing import Final

from msgspec.structs import asdict, replace

from cluster.analysis.incidents.log import INCIDENTS_MAX
from cluster.analysis.incidents.model import (
    MASTERED_STAGES,
    PROMOTION,
    STAGES,
    Incident,
    IncidentStage,
    StageName,
)
from cluster.observe.state.assessment import assess
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import DEAD, REMOVED, member_agreement
from cluster.observe.state.nodes.removal import will_be_removed
from cluster.observe.state.requirements import outdated_replicas
from cluster.observe.state.system import detected_before_first_poll, engine_info
from cluster.observe.view.episodes.model import START, episode_id_of
from cluster.observe.view.model import ClusterView
from cluster.util.memo import IdentityCache, cached
from cluster.values.members import NodeId
from cluster.values.snapshot import ReportedFigure

REPLACED: Final = "skipped"
"""The `waiting_on` of the stages that didn't happen because the ring replaced the failed node."""
NOT_MEASURED: Final = "not measured"
"""The `waiting_on` of a skipped stage that might have happened, but whose events are missing."""
_RETURN_STAGES: Final[tuple[StageName, ...]] = ("back", "returned", "trees clean")
REQUIRED_FIGURE: Final[dict[StageName, ReportedFigure]] = {
    "hints": "hints",
    "rebuilt": "ring",
    "returned": "hints",
    "trees clean": "copies",
}
"""The stages that repair replicas, each with the figure that an external system must report for it."""
_DISAGREEMENTS: Final = ("views-differ", "owners-disagree", "data-diverges", "links-missing")
_AFTERMATH_US: Final = 5_000_000
"""Time after the end of an incident in which a new disagreement still counts as a part of it."""


class IncidentAccount(Incident, frozen=True, kw_only=True):
    """An incident whose `stages` are those that the dashboard shows, in order."""

    record: Incident

    def stage(self, name: StageName) -> IncidentStage:
        """Return the named stage. One that isn't shown counts as skipped, unless it has begun."""
        for stage in self.stages:
            if stage.name == name:
                return stage
        recorded = self.record.stage(name)
        return recorded if recorded.began else IncidentStage(name, skipped=True)

    @property
    def rows(self) -> tuple[StageName, ...]:
        return tuple(stage.name for stage in self.stages)

    @property
    def removed_at(self) -> int:
        return self.record.removed_at

    @property
    def awaits_operator(self) -> bool:
        return self.record.awaits_operator


_DECLARED: Final = IdentityCache[dict[NodeId, int]](8)
_FINISHED: Final = IdentityCache[IncidentAccount](4 * INCIDENTS_MAX)
_UNCHANGED: Final = IdentityCache[IncidentAccount](4 * INCIDENTS_MAX)


@cached()
def incident_accounts(view: ClusterView, now: int) -> tuple[IncidentAccount, ...]:
    """Return the accounts of a view's incidents, oldest first."""
    return tuple(_account(view, now, i) for i in view.incidents)


def account_of(view: ClusterView, now: int, incident: Incident) -> IncidentAccount:
    """Return the account of one incident, even if the view has dropped its record."""
    if isinstance(incident, IncidentAccount):
        return incident
    for account in incident_accounts(view, now):
        if account.record is incident:
            return account
    return _account(view, now, incident)


@cached()
def unresolved_incidents(view: ClusterView, now: int) -> Sequence[IncidentAccount]:
    """Return the open incidents, and those whose node the ring has replaced. The stages of such an
    incident have ended, but the cluster stays degraded until the node returns or is forgotten.
    """
    accounts = incident_accounts(view, now)
    latest = {each.subject: each for each in accounts if not each.sides}

    def is_still_absent(account: IncidentAccount) -> bool:
        node = view.nodes.get(account.subject)
        if node is None or node.departed or latest.get(account.subject) is not account:
            return False
        return _is_replaced(view, account.record)

    return [each for each in accounts if not each.ended or is_still_absent(each)]


def _account(view: ClusterView, now: int, record: Incident) -> IncidentAccount:
    def derive() -> IncidentAccount:
        incident = _reopen_if_diverged(view, with_operator_advice(view, record))
        stages = _corrected_stages(view, now, incident)
        # The caches of the pictures need an unchanged account to keep its identity.
        return _UNCHANGED.get(
            record,
            stages,
            lambda: IncidentAccount(**asdict(replace(incident, stages=stages)), record=record),
        )

    if not record.ended or engine_info(view) is not None:
        return derive()
    sources = record, view.masters.terms, view.episodes.packed
    return _FINISHED.get_for_all(sources, architecture_of(view), derive)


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


def _skip_if_impossible(
    view: ClusterView, incident: Incident, stage: IncidentStage
) -> IncidentStage:
    """Skip the detection of a stop that was announced, and a removal that no timer will start."""
    if incident.is_announced and stage.name in ("silent", "suspected"):
        return IncidentStage(stage.name, skipped=True, waiting_on="not needed after a stop")
    if stage.name != "rebuilt" or stage.began or stage.skipped or engine_info(view) is not None:
        return stage
    if incident.is_announced or not will_be_removed(view, incident.subject):
        return IncidentStage(stage.name, skipped=True, waiting_on="only after `forget`")
    return stage


def applicable_stages(
    view: ClusterView, now: int, incident: Incident | None
) -> list[IncidentStage]:
    """Return the stages that the cluster has, in order. Without an incident, none has begun."""
    names = incident_stage_names(view, incident)
    if incident is None:
        stages = [IncidentStage(name) for name in names]
    else:
        stages = [incident.stage(name) for name in names]
        if not incident.sides and (incident.fault == "partition" or engine_info(view)):
            stages = [
                _adjust_stage_end_for_netsplit(view, now, incident, s) if s.name == "dead" else s
                for s in stages
            ]
        stages = [_skip_if_impossible(view, incident, stage) for stage in stages]
    architecture = architecture_of(view)
    if architecture != "masterless" and engine_info(view) is None:
        stages = [stage for stage in stages if stage.name not in REQUIRED_FIGURE]
        if architecture in ("failover", "majority") and "dead" in names:
            stages.insert(names.index("dead") + 1, _failover_stage(view, now, incident))
    return stages


def _corrected_stages(view: ClusterView, now: int, incident: Incident) -> tuple[IncidentStage, ...]:
    stages = applicable_stages(view, now, incident)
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
    return tuple(corrected.get(stage.name, stage) for stage in stages)


def with_operator_advice(view: ClusterView, incident: Incident) -> Incident:
    """Return the incident, with advice added if an operator must act. If no replica can replace the
    failed node, the result is marked as needing a restart of that node.
    """
    findings = [
        finding for finding in view.adapter_findings if incident.subject in finding.must_start
    ]
    if not findings:
        return incident
    awaited, code = f"{incident.subject} to be restarted", "restart"
    if any(finding.outlook for finding in findings):
        # The process is hung, so it might still recover.
        awaited, code = f"{incident.subject} or one of its replicas", ""
    stages = tuple(
        replace(stage, waiting_on=awaited, wait_code=code)
        if stage.name == "promoted" and stage.waiting_on
        else stage
        for stage in incident.stages
    )
    return replace(incident, stages=stages)


def _reopen_if_diverged(view: ClusterView, incident: Incident) -> Incident:
    """Return a finished incident as still converging if it has left a disagreement behind.

    The incident record follows only the membership of an external system. The adapter also compares
    other state, such as the members of a Horde supervisor. A problem that the adapter is still
    confirming counts too, because its alarm would follow the end of the incident.
    """
    if not incident.ended or not incident.stage("one view").ended:
        return incident
    alarms = (each for each in view.adapter_findings if each.alarm and each.code in _DISAGREEMENTS)
    starts = (*(each.since or incident.began for each in alarms), view.observed.confirming_since)
    is_diverged = any(
        incident.began <= since <= incident.ended + _AFTERMATH_US for since in starts if since
    )
    is_diverged |= incident.subject in outdated_replicas(view)
    if not is_diverged or any(each.began > incident.ended for each in view.incidents):
        return incident
    last = IncidentStage(
        "one view", incident.stage("one view").began, waiting_on="all nodes to agree"
    )
    stages = tuple(last if stage.name == last.name else stage for stage in incident.stages)
    return replace(incident, stages=stages, ended=0)


def _is_replaced(view: ClusterView, incident: Incident) -> bool:
    """Return whether masterless nodes converge, or have converged, without the failed node."""
    if not incident.removed or incident.stage("back").began or engine_info(view) is not None:
        return False
    return bool(incident.stage("one view").began)


def _stages_skipped_by_replacement(
    view: ClusterView, incident: Incident
) -> dict[StageName, IncidentStage]:
    """Mark the stages of a return as skipped if the cluster converges without the failed node. The
    record keeps those stages pending, because a return reopens the incident. Keep hints is
    skipped too if no write was addressed to the node.
    """
    if not _is_replaced(view, incident):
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
    return {stage.name: replace(stage, waiting_on=NOT_MEASURED) for stage in skipped}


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
        opinions = view.incident_log.cluster.status_by_observer(incident.subject)
        if not all(n in opinions and DEAD <= opinions[n].state <= REMOVED for n in others):
            return stage
        if any(opinions[name].state is not DEAD for name in others):
            return IncidentStage("dead", stage.began, stage.began)  # See `is_end_time_unknown`.
        declared = {name: opinions[name].since for name in others}
    last = max(others, key=declared.__getitem__)
    return IncidentStage("dead", stage.began, max(stage.began, declared[last]), last)


def _failover_stage(view: ClusterView, now: int, incident: Incident | None) -> IncidentStage:
    """Return the failover stage of an incident, which lasts from the failure until the next
    master's term begins.

    A network split needs a failover if it cuts off the master, or if the nodes that are cut off
    elect their own master.
    """
    if incident is None:
        return IncidentStage("promoted")
    terms, began = view.masters.terms, incident.began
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
        if not successors and not incident.ended and _has_lost_its_master(view):
            return IncidentStage("promoted", wait_code="election")
        if not successors:
            return IncidentStage("promoted", skipped=True)
    if successors:
        first = min(successors, key=lambda term: term.began)
        if (
            first.is_inferred
        ):  # A follower can learn of a term before it begins, or long afterwards.
            return IncidentStage(
                "promoted", witness=first.node, waiting_on=NOT_MEASURED, skipped=True
            )
        return IncidentStage("promoted", began, first.began, first.node)
    if returned:
        return IncidentStage("promoted", began, returned, overtaken=True)
    return IncidentStage("promoted", began, wait_code="election")


def _has_lost_its_master(view: ClusterView) -> bool:
    """Return whether every term has ended. The term of an unread master only seems to have."""
    terms = view.masters.terms
    if not terms or view.incident_log.cluster.runs_unobserved(terms[-1].node):
        return False
    return all(term.ended for term in terms)
