"""All incidents of a cluster, kept up to date fact by fact: which open, go on, are merged or closed.

An incident opens with an injected kill, pause or isolation, with a process seen gone without a farewell,
or with the first accusation. The incident of a removed member opens again when the member comes back. A
member that is back and fails again before the cluster is whole has failed a second time: its first
incident ends there, interrupted. What happens within one incident is in `incident_stages`.

An *echo* is an accusation that is no failure: an isolated node soon accuses everybody, and when it is
back, others hear of that. Those accused by nobody else have not failed, and get no incident.

To let incidents use a new kind of fact:
1. `beliefs`: name it in `FromNode` or `ObservedPayload`, and take it into the `ObservedCluster` in `observe`.
2. `scope_of`: say whose incidents it may change. Without a line there it may change them all, which is
   right, and slow where facts of the kind are many.
3. `incident_stages`: let the rule of a stage, or `with_milestones`, read it.
4. Only if it may open an incident: name it in `_OPENING`, and say when in `_opened`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple, cast

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.beliefs import (
    OBSERVED_KINDS,
    ObservedCluster,
    ObservedNode,
    ObservedPayload,
    Opinion,
    observe,
)
from cluster.analysis.incident_stages import (
    STAGES,
    UNNOTICED_US,
    Incident,
    IncidentStage,
    IncidentUpdate,
    Milestone,
    advance_stages,
)
from cluster.facts import (
    Fact,
    FaultInjected,
    HintsDelivered,
    HintStored,
    MemberChanged,
    NodeStarted,
    ProbeMissed,
    ProcessObserved,
    PulseReported,
    SnapshotTaken,
    SuspicionConfirmed,
    SuspicionRaised,
)
from cluster.membership.members import MemberState, NodeId

INCIDENTS_MAX: Final = 50
INJECTED: Final = ("kill", "pause", "isolate")
"""Injected faults of one node: it has certainly failed."""
SUSPECT: Final = MemberState.SUSPECT
REMOVED: Final = MemberState.REMOVED
LOOK_US: Final = 250_000
"""A pulse that says nothing new makes the rules run again only this often: at most, somebody has been
silent for too long meanwhile."""


class OpenSubjects(NamedTuple):
    """The subjects with an open incident: what it takes to tell whether another one is an echo."""

    failed: frozenset[NodeId] = frozenset()
    certain: frozenset[NodeId] = frozenset()
    """Those whose incident is confirmed."""


def open_subjects(incidents: Sequence[Incident]) -> OpenSubjects:
    open_ = [incident for incident in incidents if not incident.ended]
    failed = frozenset([incident.subject for incident in open_])
    return OpenSubjects(failed, frozenset([i.subject for i in open_ if i.confirmed]))


class IncidentLog(Struct, frozen=True):
    """All incidents, oldest first, and what they are derived from."""

    incidents: tuple[Incident, ...] = ()
    lives: ObservedCluster = ObservedCluster()
    looked: int = 0
    """When the rules were last applied to all open incidents."""
    restless: frozenset[NodeId] = frozenset()
    """Subjects of the incidents that the last fact changed: the next one may change them again."""
    weights: OpenSubjects = OpenSubjects()
    """The open subjects when echoes were last looked for."""

    def open_for(self, subject: NodeId) -> Incident | None:
        return next((i for i in self.incidents if i.subject == subject and not i.ended), None)


def advance(log: IncidentLog, fact: Fact) -> IncidentLog:
    """The log after one more fact: as if the rules were applied to every open incident."""
    payload = fact.payload
    if type(payload) not in OBSERVED_KINDS:
        return log
    cluster = observe(log.lives, fact, cast("ObservedPayload", payload))
    incidents = log.incidents
    if type(payload) in _OPENING:
        incidents = _opened(incidents, cluster, fact)
    open_ = [incident for incident in incidents if not incident.ended]
    if not open_:
        return IncidentLog(_last(incidents), cluster, log.looked)
    brief = (
        isinstance(payload, PulseReported)
        and fact.at < log.looked + LOOK_US
        and not _news(log.lives.node(fact.node), cluster.node(fact.node))
    )
    reached, restless = scope_of(log.lives, cluster, fact), log.restless
    due = [i for i in open_ if i.subject in restless or reached.concerns(i)]
    if incidents is not log.incidents:
        known = set(map(id, log.incidents))
        due += [i for i in open_ if id(i) not in known]
    looked = log.looked if brief else fact.at
    if not due and open_subjects(incidents) == log.weights:
        return IncidentLog(_last(incidents), cluster, looked, frozenset(), log.weights)
    names = {incident.subject for incident in due}
    seen = tuple(
        i
        if i.ended or i.subject not in names or (brief and not _timely(i))
        else advance_stages(i, cluster, fact)
        for i in incidents
    )
    restless = {
        new.subject for old, new in zip(incidents, seen, strict=True) if progressed(old, new)
    }
    if brief:  # what was left out is for the next fact
        return IncidentLog(_last(seen), cluster, looked, frozenset(restless | names), log.weights)
    weights = open_subjects(seen)
    every = weights != log.weights
    left = tuple(
        i
        for i in seen
        if i.ended
        or not (every or i.subject in names)
        or not _is_no_incident(i, seen, weights, cluster)
    )
    return IncidentLog(_last(left), cluster, looked, frozenset(restless), weights)


def _last(incidents: tuple[Incident, ...]) -> tuple[Incident, ...]:
    return incidents[-INCIDENTS_MAX:] if len(incidents) > INCIDENTS_MAX else incidents


_OPENING: Final = frozenset((
    FaultInjected, MemberChanged, NodeStarted, ProcessObserved, SnapshotTaken, SuspicionRaised,
))  # fmt: skip
"""What may open an incident, or open one again."""


def _news(before: ObservedNode, after: ObservedNode) -> bool:
    """Whether a pulse said more than that the node is alive."""
    return (
        before.hints != after.hints
        or before.filling != after.filling
        or before.view != after.view
        or before.ring != after.ring
        or before.epoch != after.epoch
        or before.reachable != after.reachable
    )


def _timely(incident: Incident) -> bool:
    """Whether a stage waits for fresh reports, so that each pulse counts."""
    return bool(incident.stage("back").began) or incident.stage("rebuilt").open


def _opened(
    incidents: tuple[Incident, ...], cluster: ObservedCluster, fact: Fact
) -> tuple[Incident, ...]:
    incidents = _reopened(incidents, cluster)
    payload = fact.payload
    match payload:
        case FaultInjected(kind="kill" | "pause" | "isolate"):
            return _by_fault(incidents, cluster, fact, payload.subject, payload.kind)
        case FaultInjected(kind="partition"):
            for subject in _smaller_side(cluster, payload.peers):
                incidents = _by_fault(incidents, cluster, fact, subject, payload.kind)
            return incidents
        case ProcessObserved(state="gone" | "paused"):
            return _by_fault(incidents, cluster, fact, payload.subject, "")
        case SuspicionRaised():
            return _by_accusation(incidents, cluster, fact, payload.subject)
        case MemberChanged(claim=claim) if claim.name != fact.node and payload.via != "boot":
            return _by_accusation(incidents, cluster, fact, claim.name)
        case SnapshotTaken():
            for fate in payload.members:
                if fate.claim.state in (MemberState.SUSPECT, MemberState.DEAD):
                    incidents = _by_accusation(incidents, cluster, fact, fate.claim.name)
            return incidents
        case _:
            return incidents


def _smaller_side(cluster: ObservedCluster, side: tuple[NodeId, ...]) -> list[NodeId]:
    """Whom a partition cuts off from most of the others; nobody where the sides are equal."""
    here = [name for name in cluster.living if name in side]
    there = [name for name in cluster.living if name not in side]
    if len(here) == len(there):
        return []
    return sorted(min(here, there, key=len))


def _by_fault(
    incidents: tuple[Incident, ...],
    cluster: ObservedCluster,
    fact: Fact,
    subject: NodeId,
    fault: str,
) -> tuple[Incident, ...]:
    node = cluster.node(subject)
    for index, incident in enumerate(incidents):
        if (
            incident.subject == subject
            and not incident.ended
            and incident.epoch >= node.epoch
            and not incident.stage("back").began  # else it fails again
        ):
            if not fault or incident.fault == fault:
                return incidents
            began = min(incident.began, fact.at)
            told = replace(incident, fault=fault, began=began, confirmed=True)
            return (*incidents[:index], told, *incidents[index + 1 :])
    said_farewell = any(
        opinion.state is MemberState.LEFT for opinion in cluster.observers(subject).values()
    )
    if not node.epoch or node.departed or (said_farewell and not fault):
        return incidents
    # Where an observer asks time and again, what it found gone fell silent after its last answer.
    began = node.answered if not fault and not node.reachable and node.answered else fact.at
    certain = bool(fault)  # somebody did it
    return _new(incidents, cluster, fact, subject, node.epoch, began, fault, certain=certain)


def _by_accusation(
    incidents: tuple[Incident, ...], cluster: ObservedCluster, fact: Fact, subject: NodeId
) -> tuple[Incident, ...]:
    opinion = cluster.node(fact.node).opinions.get(subject)
    if (
        opinion is None
        or opinion.state not in (MemberState.SUSPECT, MemberState.DEAD)
        or opinion.epoch < cluster.node(subject).epoch
        or not cluster.live(fact.node)
    ):
        return incidents
    views = cluster.observers(subject)
    known = next((i for i in incidents if i.subject == subject and not i.ended), None)
    again = known is not None and _returned_at_least(known)
    if known is not None and not (again and _fails_again(known, fact, opinion, views)):
        return incidents
    cause = cluster.fault_on(subject)
    began = cluster.last_sign(subject, fact.node, opinion.since)
    if cause is not None and cause.at <= opinion.since:
        began = cause.at
    began = min([began, *[o.doubted or o.since for o in views.values() if o.accuses]])
    if known is not None:
        began = max(began, _returned_at_least(known))
    fault = cause.kind if cause is not None else ""
    certain = fault in INJECTED
    return _new(incidents, cluster, fact, subject, opinion.epoch, began, fault, certain=certain)


def _returned_at_least(incident: Incident) -> int:
    """The time at which everybody had it back, or else the first; 0 if it is not back."""
    back = incident.stage("back")
    return back.ended or back.began


def _fails_again(
    incident: Incident, fact: Fact, opinion: Opinion, views: Mapping[NodeId, Opinion]
) -> bool:
    """Whether this accusation is of a later failure than the one the member is back from.

    Not a mere suspicion, which may pass while the recovery goes on. Not what a node that just joined
    remembers, nor an old belief that some still hold while others see the member alive.
    """
    return (
        opinion.state is MemberState.DEAD
        and opinion.since > _returned_at_least(incident)
        and not isinstance(fact.payload, SnapshotTaken)
        and (incident.returned or all(held.accuses for held in views.values()))
    )


def _new(
    incidents: tuple[Incident, ...],
    cluster: ObservedCluster,
    fact: Fact,
    subject: NodeId,
    epoch: int,
    began: int,
    fault: str,
    *,
    certain: bool,
) -> tuple[Incident, ...]:
    """Open an incident, which ends an earlier one of the same member."""
    stages = tuple(IncidentStage(name) for name in STAGES)
    incident = Incident(subject, epoch, began, fault, stages, confirmed=certain)
    if _echo(incident, incidents, open_subjects(incidents), cluster.observers(subject)):
        return incidents
    closed = tuple(
        _superseded(i, cluster, fact, epoch) if i.subject == subject and not i.ended else i
        for i in incidents
    )
    return (*closed, incident)


def _superseded(incident: Incident, cluster: ObservedCluster, fact: Fact, epoch: int) -> Incident:
    """`epoch`: the life that fails now."""
    case = IncidentUpdate(incident, cluster, fact)
    back = incident.stage("back")
    if back.open and incident.epoch < epoch > cluster.node(incident.subject).epoch:
        # Nodes keep their records in memory: of the life between nothing is left but that others saw it alive.
        case.end("back", back.began)
        case.finish(back.began)
        over = case.result()
        # What was counted since is of the next failure, too.
        kept = (
            replace(each, count=0) if each.at <= over.ended else Milestone(each.name)
            for each in over.milestones
        )
        return replace(over, milestones=tuple(kept))
    case.finish(fact.at, false_alarm=incident.false_alarm)
    over = case.result()
    return replace(over, interrupted=True) if incident.stage("back").began else over


def _reopened(incidents: tuple[Incident, ...], cluster: ObservedCluster) -> tuple[Incident, ...]:
    """A removed member that comes back goes on with its last incident."""
    for index in range(len(incidents) - 1, -1, -1):
        old = incidents[index]
        if not old.ended or old.stage("back").settled or not old.removed:
            continue
        if any(i.subject == old.subject for i in incidents[index + 1 :]):
            continue
        reborn = cluster.node(old.subject).epoch > old.epoch
        again = [
            o
            for o in cluster.observers(old.subject).values()
            if o.state is MemberState.ALIVE and o.since > old.began
        ]
        if reborn or again:
            stages = tuple(
                IncidentStage("one view") if s.name == "one view" else s for s in old.stages
            )
            back = replace(old, ended=0, stages=stages)
            return (*incidents[:index], back, *incidents[index + 1 :])
    return incidents


def _is_no_incident(
    incident: Incident,
    incidents: tuple[Incident, ...],
    weights: OpenSubjects,
    cluster: ObservedCluster,
) -> bool:
    """Whether this is no incident after all: an echo, or a departure on purpose."""
    if incident.fault in INJECTED:
        return False
    views = cluster.observers(incident.subject)
    left = MemberState.LEFT in [opinion.state for opinion in views.values()]
    return left or _echo(incident, incidents, weights, views)


def _echo(
    incident: Incident,
    incidents: tuple[Incident, ...],
    weights: OpenSubjects,
    views: Mapping[NodeId, Opinion],
) -> bool:
    """Accused only by nodes that have failed themselves, or on their word."""
    if incident.confirmed:
        return False
    accusing = {n: o for n, o in views.items() if SUSPECT <= o.state <= REMOVED}
    if not accusing:
        return False
    sources: dict[NodeId, int] = {}
    for name, opinion in accusing.items():
        accuser = opinion.accuser or name
        sources[accuser] = min(opinion.since, sources.get(accuser, opinion.since))
    if incident.subject not in sources and all(
        accuser in weights.certain or _was_failing(accuser, since, incidents)
        for accuser, since in sources.items()
    ):
        return True
    trusting = len(views) - len(accusing) + 1
    return trusting > len(accusing) and accusing.keys() <= weights.failed


def _was_failing(name: NodeId, at: int, incidents: tuple[Incident, ...]) -> bool:
    """Whether an accuser had failed itself at that time: what it said then still travels when it is back.

    The failure of a member that is off the ring is over for the cluster, but not for the member.
    """
    return any(
        i.subject == name
        and i.confirmed
        and i.began <= at
        and (not i.stage("back").began or at <= i.ended + UNNOTICED_US)
        for i in incidents
        if i.ended
    )


# Which incidents does a fact concern? In a large cluster seldom more than one, and to apply the rules to
# all open ones after each fact would make hundreds of members that come and go impossible to follow. An
# incident is at rest when the rules last left it as it was; it stays so until something changes that one
# of its stages reads.


class FactScope(NamedTuple):
    """The subjects whose incidents a fact may change."""

    all: bool = False
    subjects: frozenset[NodeId] = frozenset()
    pulsed: bool = False
    """Those that wait for fresh reports."""
    views: bool = False
    """Those that wait for one view."""
    before: int = 0
    """When the fact before this one happened."""

    def concerns(self, incident: Incident) -> bool:
        """Whether the rules have to be applied to this incident, at rest until now."""
        if self.all or incident.subject in self.subjects:
            return True
        back = incident.stage("back")
        if back.open:  # once enough time has passed, it ends as unnoticed
            return self.before < back.began + UNNOTICED_US
        if self.views and incident.stage("one view").open:
            return True
        return self.pulsed and _waits_for_reports(incident)


EVERY_INCIDENT: Final = FactScope(all=True)


def scope_of(before: ObservedCluster, after: ObservedCluster, fact: Fact) -> FactScope:
    """The subjects whose incidents a fact may change, given what was known before it and after."""
    if after.living is not before.living or after.faults is not before.faults:
        return EVERY_INCIDENT
    old, new = before.node(fact.node), after.node(fact.node)
    if new.epoch != old.epoch:
        return EVERY_INCIDENT
    at = before.at
    match fact.payload:
        case MemberChanged(claim=claim):
            return FactScope(subjects=frozenset((claim.name, fact.node)), before=at)
        case SuspicionRaised(subject=subject) | SuspicionConfirmed(subject=subject):
            return FactScope(subjects=frozenset((subject, fact.node)), before=at)
        case ProbeMissed(target=target):
            return FactScope(subjects=frozenset((target, fact.node)), before=at)
        case HintStored(target=target) | HintsDelivered(target=target):
            return FactScope(subjects=frozenset((target, fact.node)), before=at)
        case PulseReported(hints=hints) if _says_the_same(old, new):
            views = _views(after)
            same = old.view == new.view or (views > 1 and _views(before) == views)
            # A pulse may be the first to tell since when the oldest hint waits.
            subjects = frozenset((fact.node, *[depth.target for depth in hints]))
            return FactScope(
                subjects=subjects, pulsed=True, views=not same or views <= 1, before=at
            )
        case _:
            return EVERY_INCIDENT


def progressed(old: Incident, new: Incident) -> bool:
    """Whether anything changed that a rule reads: the text of what a stage waits for is only shown."""
    if old is new:
        return False
    if replace(new, stages=old.stages) != old or len(new.stages) != len(old.stages):
        return True
    pairs = zip(old.stages, new.stages, strict=True)
    return any(a is not b and _without_wait(a) != _without_wait(b) for a, b in pairs)


def _without_wait(stage: IncidentStage) -> IncidentStage:
    return replace(stage, waiting_on="", due=0, wait_code="", wait_nodes=())


def _says_the_same(old: ObservedNode, new: ObservedNode) -> bool:
    """Whether a pulse told the same hints, partitions to fill, ring and trees as the one before."""
    return (
        old.hints == new.hints
        and old.filling == new.filling
        and old.ring == new.ring
        and old.trees == new.trees
    )


def _views(cluster: ObservedCluster) -> int:
    """The number of different views that the live nodes hold."""
    return len({cluster.nodes[name].view for name in cluster.living})


def _waits_for_reports(incident: Incident) -> bool:
    if incident.stage("rebuilt").open:
        return True
    settled = incident.stage("returned").settled and incident.stage("trees clean").settled
    return bool(incident.stage("back").ended) and not settled
