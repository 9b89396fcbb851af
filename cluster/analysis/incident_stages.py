"""The rules that decide when each stage of an incident begins and ends, and what it waits for.

`advance_stages` applies the rules in order after each fact. A rule examines the combined state that
the nodes have reported (`ObservedCluster`) instead of a single fact, so the arrival order of facts
doesn't matter. A live node is a running node whose facts are being received. The opinions of other
nodes are unknown.

To add a stage, add its name to `model.StageName`, write a rule here, and call the rule from
`advance_stages`. To use a new kind of fact in a stage, see `log`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, Literal, get_args

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.member_views import ObservedCluster, Opinion
from cluster.facts import (
    Fact,
    FactId,
    HintsDelivered,
    HintStored,
    PartitionFilled,
    ProbeMissed,
    PulseReported,
    SuspicionConfirmed,
)
from cluster.faults import FAULTS
from cluster.membership.members import ALIVE, NOBODY, SUSPECT, MemberState, NodeId

StageName = Literal[
    "silent",  # From the fault or the last sign of life until a node suspects the subject.
    "suspected",  # Until a node declares the subject dead.
    "dead",  # Until every live node considers the subject dead.
    "promoted",  # Until a live node reports that a replica has replaced the subject as master.
    "covered",  # Until every live node routes clients to the new master.
    "hints",  # Hints are stored for the subject until it returns or is removed from the ring.
    "rebuilt",  # From the removal from the ring until other owners have the subject's data.
    "back",  # From the subject's return until every live node considers it alive.
    "returned",  # Until the subject has received its hints and partitions.
    "trees clean",  # Until the subject's hash trees match those of the other replicas.
    "one view",  # Until all live nodes agree on the members and the ring. Overlaps "trees clean".
]

ALL_STAGES: Final[tuple[StageName, ...]] = get_args(StageName)
PROMOTION: Final[tuple[StageName, ...]] = ("promoted", "covered")
"""Stages that occur only if partitions have masters (`RingTable.led`), as in Redis Cluster."""
STAGES: Final[tuple[StageName, ...]] = tuple(name for name in ALL_STAGES if name not in PROMOTION)
MASTERED_STAGES: Final[tuple[StageName, ...]] = (
    *("silent", "suspected", "dead", "promoted", "covered", "back", "one view"),
)
"""Stages that are displayed for a cluster with masters, which has no hints or hash trees."""


MilestoneName = Literal[
    "fault",  # The injected fault was reported.
    "missed probe",  # The subject missed its first probe.
    "confirmed",  # A second node confirmed a suspicion for the first time.
    "fallback write",  # Another node stored the first hint for the subject.
]
"""Name of a point in time that is recorded for an incident in addition to its stages."""

MILESTONES: Final[tuple[MilestoneName, ...]] = get_args(MilestoneName)
_STAGE_INDEX: Final = {name: index for index, name in enumerate(STAGES)}
_MILESTONE_INDEX: Final = {name: index for index, name in enumerate(MILESTONES)}


WaitCode = Literal[
    "",  # The stage isn't waiting.
    "detection",  # Waiting for the first node to suspect the subject.
    "refutation",  # Waiting for the subject to refute a suspicion.
    "gossip",  # Waiting for nodes to learn that the subject is dead, or alive again.
    "hints-stored",  # Waiting for the subject to return, while other nodes store its hints.
    "hints-delivered",  # Waiting for the stored hints to reach the subject.
    "ring-removal",  # Waiting for nodes to remove the subject from their rings.
    "same-ring",
    "same-members",
    "transfers",  # Waiting for partitions to be copied.
    "reports",  # Waiting for newer reports from nodes.
    "tree-comparison",
    "tree-repair",
    "election",  # Waiting for a replica to become master.
    "routing",  # Waiting for nodes to route clients to the new master.
    "first-report",  # Waiting for the first report of the subject's new process.
    "reconnection",  # Waiting for the other nodes to reach a subject that is running.
    "response",  # Waiting for a subject that is running to respond.
    "restart",
    "resume",
    "heal",
]
"""The event that a stage is waiting for."""

OPERATOR_WAITS: Final[tuple[WaitCode, ...]] = ("restart", "resume", "heal")
"""Waits that end only when an operator undoes the fault."""


class Milestone(Struct, frozen=True):
    name: MilestoneName
    at: int = 0
    """Time of the milestone in microseconds, or 0 if it didn't occur. For example, a refused
    connection raises a suspicion without a missed probe.
    """
    witness: NodeId = NodeId("")
    """Node that observed the milestone."""
    causes: tuple[FactId, ...] = ()
    """IDs of the fact that reported the milestone and of that fact's cause."""
    count: int = 0
    """Number of missed probes, or the largest number of confirmations that one node received. It is
    0 for other milestones.
    """


class IncidentStage(Struct, frozen=True):
    name: StageName
    began: int = 0
    """Start time in microseconds, or 0 if the stage hasn't begun. `ended` is likewise 0 until the
    stage ends.
    """
    ended: int = 0
    witness: NodeId = NodeId("")
    """Node that observed the end of the stage, or its start if the stage is still open."""
    causes: tuple[FactId, ...] = ()
    waiting_on: str = ""
    skipped: bool = False
    """Whether the stage won't occur. For example, nothing is rebuilt after a false alarm."""
    count: int = 0
    """Number of hints stored, hints delivered or partitions rebuilt, depending on the stage. It is
    0 for other stages.
    """
    overtaken: bool = False
    """Whether a later stage ended this one before its own condition was met. For example, the
    member returned before every node considered it dead.
    """
    due: int = 0
    """Time at which the stage times out, such as the earliest deadline of a suspicion, or 0 if
    unknown.
    """
    wait_code: WaitCode = ""
    """The code for the text in `waiting_on`."""
    wait_nodes: tuple[NodeId, ...] = ()
    """The nodes that `waiting_on` lists, apart from the subject."""

    @property
    def open(self) -> bool:
        return bool(self.began) and not self.ended and not self.skipped

    @property
    def settled(self) -> bool:
        return bool(self.ended) or self.skipped


class Incident(Struct, frozen=True):
    """One failure of one member, from its last sign of life until the cluster has recovered.

    `subject` is the member, and `epoch` identifies the boot of its process that failed.
    """

    subject: NodeId
    epoch: int
    began: int
    """Time of the injected fault if it is known, and otherwise of the last sign of life before the
    suspicion.
    """
    fault: str
    """Kind of the injected fault, such as "kill", "pause" or "cut". Empty if the cause is unknown.
    """
    stages: tuple[IncidentStage, ...]
    ended: int = 0
    """Time at which the last stage ended, or 0 while the incident is open. The incident of a
    removed member is reopened if the member returns.
    """
    false_alarm: bool = False
    """Whether the subject responded before any node declared it dead."""
    confirmed: bool = False
    """Whether the fault was injected, or more live nodes accused the subject than trusted it at
    some point.
    """
    milestones: tuple[Milestone, ...] = tuple(Milestone(name) for name in MILESTONES)
    interrupted: bool = False
    """Whether the subject returned and failed again before recovery finished. The second failure is
    a separate incident.
    """
    declarations: tuple[tuple[NodeId, int], ...] = ()
    """In a network partition, each node that declared the subject dead, and when it first did."""

    def stage(self, name: StageName) -> IncidentStage:
        """Return the named stage. A stage that doesn't apply to this cluster is returned as
        skipped.
        """
        if len(self.stages) == len(STAGES) and name in _STAGE_INDEX:
            return self.stages[_STAGE_INDEX[name]]
        return next((s for s in self.stages if s.name == name), IncidentStage(name, skipped=True))

    @property
    def rows(self) -> tuple[StageName, ...]:
        """Names of the stages to display for this incident, in order."""
        names = {stage.name for stage in self.stages}
        if names.isdisjoint(PROMOTION):
            return STAGES
        return tuple(
            n for n in ALL_STAGES if n in MASTERED_STAGES or (n in names and self.stage(n).began)
        )

    def milestone(self, name: MilestoneName) -> Milestone:
        return self.milestones[_MILESTONE_INDEX[name]]

    @property
    def removed(self) -> bool:
        """Whether the failed member has been removed from the ring."""
        return bool(self.stage("rebuilt").began)

    @property
    def returned(self) -> bool:
        """Whether the failed member has returned and every live node considers it alive."""
        back = self.stage("back")
        return bool(back.ended) and not back.overtaken


CAUSES_MAX: Final = 4
REMOVED: Final = MemberState.REMOVED


class IncidentUpdate:
    """A mutable copy of an incident, which is used while the incident's stages are updated.
    `stages` lists the stages in order.
    """

    def __init__(self, incident: Incident, cluster: ObservedCluster, fact: Fact) -> None:
        self.incident = incident
        self.cluster = cluster
        self.fact = fact
        self.subject = incident.subject
        self.stages: dict[StageName, IncidentStage] = {
            stage.name: stage for stage in incident.stages
        }
        self.views = cluster.observers(incident.subject)
        self.ended = incident.ended
        self.false_alarm = incident.false_alarm
        self.declarations = incident.declarations
        self.accusing = {n: o for n, o in self.views.items() if SUSPECT <= o.state <= REMOVED}
        """Opinions that consider the subject suspect, dead or removed, in any epoch."""
        accusers = len(self.accusing)
        self.confirmed = incident.confirmed or accusers > len(self.views) - accusers + 1

    def __getitem__(self, name: StageName) -> IncidentStage:
        return self.stages[name]

    def begin(
        self, name: StageName, at: int, witness: NodeId, causes: tuple[FactId, ...] = ()
    ) -> None:
        """Begin a stage, unless it has already begun or was skipped.

        `witness` is the node that observed the start. If `causes` is empty and that node reported
        the current fact, the fact is recorded as the cause.
        """
        if not self.stages[name].began and not self.stages[name].skipped:
            causes = causes or self._causes(witness)
            self._put(replace(self.stages[name], began=at, witness=witness, causes=causes))

    def end(
        self, name: StageName, at: int, witness: NodeId = NOBODY, *, overtaken: bool = False
    ) -> None:
        stage = self.stages[name]
        if not stage.open:
            return
        self._put(
            replace(
                stage,
                ended=max(at, stage.began),
                witness=witness or stage.witness,
                causes=self._causes(witness) or stage.causes,
                waiting_on="",
                wait_code="",
                wait_nodes=(),
                overtaken=overtaken,
                due=0,
            )
        )

    def restart(self, name: StageName) -> None:
        """Reset a stage to its initial state, discarding its progress."""
        self._put(IncidentStage(name))

    def move_transition_earlier(
        self, before: StageName, name: StageName, at: int, witness: NodeId
    ) -> None:
        """Move the boundary between two consecutive stages back to the time `at`. The stage
        `before` then ends at that time, and the open stage `name` starts.

        This is necessary because events from different nodes can arrive slightly out of order.
        """
        old, stage = self.stages[before], self.stages[name]
        if stage.open and old.began <= at < stage.began:
            causes = self._causes(witness)
            self._put(replace(old, ended=at, witness=witness, causes=causes or old.causes))
            self._put(replace(stage, began=at, witness=witness, causes=causes or stage.causes))

    def skip(self, *names: StageName) -> None:
        """Mark the named stages as skipped, except those that have already begun."""
        for name in names:
            if not self.stages[name].began:
                self._put(
                    replace(
                        self.stages[name], skipped=True, waiting_on="", wait_code="", wait_nodes=()
                    )
                )

    def wait(
        self,
        name: StageName,
        sentence: str,
        due: int = 0,
        *,
        code: WaitCode = "",
        nodes: Iterable[NodeId] = (),
    ) -> None:
        """Record what a stage is waiting for, unless the stage has ended or was skipped."""
        stage = self.stages[name]
        if stage.settled:
            return
        wait_nodes = tuple(sorted(nodes))
        waiting = replace(
            stage, waiting_on=sentence, due=due, wait_code=code, wait_nodes=wait_nodes
        )
        if waiting != stage:
            self._put(waiting)

    def count(self, name: StageName, number: int) -> None:
        if self.stages[name].count != number:
            self._put(replace(self.stages[name], count=number))

    def record_declarations(self, opinions: Mapping[NodeId, Opinion]) -> None:
        """Record the time at which each node declared the failed member dead. The times must be
        saved now, because a node overwrites them when the member's state changes again.
        """
        known = dict(self.declarations)
        self.declarations += tuple(
            (name, opinion.since)
            for name, opinion in sorted(opinions.items())
            if opinion.state is MemberState.DEAD and name not in known
        )

    def finish(self, at: int, *, false_alarm: bool = False) -> None:
        """Close the incident by ending its open stages and skipping those that haven't begun."""
        for name in list(self.stages):
            self.end(name, at, overtaken=True)
            self.skip(name)
        self.ended = at
        self.false_alarm = false_alarm

    def result(self) -> Incident:
        """Return the updated incident, or the original object if nothing has changed."""
        stages = tuple(self.stages.values())
        old = self.incident
        state = stages, self.ended, self.confirmed, self.declarations
        if state == (old.stages, old.ended, old.confirmed, old.declarations):
            return old
        return replace(
            old,
            stages=stages,
            ended=self.ended,
            false_alarm=self.false_alarm,
            confirmed=self.confirmed,
            declarations=self.declarations,
        )

    def _put(self, stage: IncidentStage) -> None:
        self.stages[stage.name] = stage

    def _causes(self, witness: NodeId) -> tuple[FactId, ...]:
        if witness != self.fact.node:
            return ()
        return (self.fact.id, *self.fact.causes)[:CAUSES_MAX]


def with_milestones(incident: Incident, cluster: ObservedCluster, fact: Fact) -> Incident:
    """Return the incident with updated milestones. A milestone is a notable moment, such as the
    first missed probe.

    The milestones come from this fact and from events before the incident was opened. Facts from
    different nodes can arrive slightly out of order, so an earlier time replaces a later one.
    """
    payload = fact.payload
    incident = _record_fault(incident, cluster)
    match payload:
        case PulseReported():
            return _record_oldest_hint(incident, fact, payload)
        case HintStored() if payload.target == incident.subject:
            return _record_earliest(incident, "fallback write", fact.at, fact.id, fact.causes)
        case SuspicionConfirmed() if payload.subject == incident.subject:
            incident = _record_earliest(incident, "confirmed", fact.at, fact.id, fact.causes)
            return _raise_count(incident, "confirmed", payload.confirmations)
        case ProbeMissed() if payload.target == incident.subject:
            known = incident.milestone("missed probe").count
            return _raise_count(_record_missed_probes(incident, cluster), "missed probe", known + 1)
        case _:
            if incident.milestone("missed probe").at:
                return incident
            return _record_missed_probes(incident, cluster)


def _record_fault(incident: Incident, cluster: ObservedCluster) -> Incident:
    if not incident.fault or incident.milestone("fault").at:
        return incident
    fault = cluster.fault_on(incident.subject)
    if fault is None or fault.kind != incident.fault:
        return incident
    return _record_earliest(incident, "fault", fault.at, fault.id)


def _record_missed_probes(incident: Incident, cluster: ObservedCluster) -> Incident:
    """Store the time of the failed member's first missed probe in the incident. All probes since
    the incident began are considered, including those before the first suspicion.
    """
    for miss in cluster.missed(incident.subject):
        if miss.at >= incident.began:
            incident = _record_earliest(incident, "missed probe", miss.at, miss.id)
            incident = _raise_count(incident, "missed probe", 1)
    return incident


def _record_oldest_hint(incident: Incident, fact: Fact, pulse: PulseReported) -> Incident:
    """Record in the incident when the first write for the failed member was stored on a fallback
    node.

    The time comes from the oldest hint in a node's periodic report, because nodes don't emit an
    event for every hint.
    """
    for depth in pulse.hints:
        if depth.target == incident.subject and depth.count:
            if depth.oldest_at < incident.began:
                return incident  # The hint is left over from an earlier failure.
            return _record_earliest(incident, "fallback write", depth.oldest_at, fact.id)
    return incident


def _record_earliest(
    incident: Incident,
    name: MilestoneName,
    at: int,
    cause: FactId,
    further_causes: tuple[FactId, ...] = (),
) -> Incident:
    old = incident.milestone(name)
    if old.at and old.at <= at:
        return incident
    witness = NodeId(cause.node)
    return _put(incident, replace(old, at=at, witness=witness, causes=(cause, *further_causes[:1])))


def _raise_count(incident: Incident, name: MilestoneName, count: int) -> Incident:
    old = incident.milestone(name)
    return _put(incident, replace(old, count=count)) if old.at and count > old.count else incident


def _put(incident: Incident, new: Milestone) -> Incident:
    changed = tuple(
        new if milestone.name == new.name else milestone for milestone in incident.milestones
    )
    return replace(incident, milestones=changed)


UNNOTICED_US: Final = 1_000_000
"""Microseconds after the end of an undetected fault at which its incident is closed as a false
alarm.
"""


def advance_stages(incident: Incident, cluster: ObservedCluster, fact: Fact) -> Incident:
    """Update the stages of an incident for one new event, `fact`, and return the updated incident.
    The event must already have been applied to `cluster`.
    """
    update = IncidentUpdate(with_milestones(incident, cluster, fact), cluster, fact)
    _update_recovery(update)
    after = update.result()
    if not cluster.by_subject.tables:
        return after
    promotion = IncidentUpdate(after, cluster, fact)
    update_promotion(promotion)
    return promotion.result()


def _update_recovery(update: IncidentUpdate) -> None:
    _update_counts(update)
    _update_detection(update)
    _update_hints(update)
    _update_rebuilt(update)
    if _close_if_departed(update):
        return
    _update_back(update)
    if _handle_false_alarm(update):
        return
    _update_returned(update)
    _update_trees_clean(update)
    _update_one_view(update)


def name_list(who: list[NodeId] | set[NodeId] | dict[NodeId, int]) -> str:
    """Format node names as "n1 n2 n5", or as a count such as "8 nodes" if there are more than five."""
    if len(who) > 5:
        return f"{len(who)} nodes"
    return " ".join(sorted(who, key=lambda name: (len(name), name)))


def names_with_verb(nodes: list[NodeId], singular: str, plural: str) -> str:
    return f"{name_list(nodes)} {singular if len(nodes) == 1 else plural}"


def format_partition_count(count: int) -> str:
    return "1 partition" if count == 1 else f"{count} partitions"


def _update_counts(update: IncidentUpdate) -> None:
    payload = update.fact.payload
    if isinstance(payload, PartitionFilled) and update["rebuilt"].open:
        update.count("rebuilt", update["rebuilt"].count + 1)
    elif (
        isinstance(payload, HintsDelivered)
        and payload.target == update.subject
        and payload.delivered
    ):
        if update["back"].began:  # Otherwise, the links work and the return is reported soon.
            update.begin("returned", update.fact.at, update.fact.node)
        update.count("returned", update["returned"].count + payload.delivered)


def _update_detection(update: IncidentUpdate) -> None:
    """Update the stages of an incident that track failure detection: "silent", "suspected" and
    "dead". They depend on the state that the other nodes report for the failed process.
    """
    if update["dead"].settled and update["suspected"].settled and update["silent"].settled:
        return
    epoch = update.incident.epoch
    fault_causes = update.incident.milestone("fault").causes
    update.begin("silent", update.incident.began, NOBODY, fault_causes)
    update.wait("silent", "a node to detect the failure", code="detection")
    accused = {n: o for n, o in update.accusing.items() if o.epoch == epoch}
    if not accused or (
        len(accused) < len(update.views) and not _current_accusations(update, accused)
    ):
        return
    first, since = _first_accusation(_current_accusations(update, accused) or accused)
    update.move_transition_earlier("silent", "suspected", since, first)
    if update["silent"].open or not update["suspected"].began:
        update.end("silent", since, first)
        update.begin("suspected", max(since, update.incident.began), first)
    suspected = update["suspected"]
    dead = {n: o for n, o in accused.items() if o.state >= MemberState.DEAD}
    if not dead:
        due = min((o.due for o in accused.values() if o.due), default=0)
        waiting = f"{update.subject} to respond; {names_with_verb(list(accused), 'suspects', 'suspect')} it"
        update.wait("suspected", waiting, due, code="refutation", nodes=accused)
        return
    declarer = min(_current_accusations(update, dead) or dead, key=lambda n: (dead[n].since, n))
    update.move_transition_earlier("suspected", "dead", dead[declarer].since, declarer)
    if suspected.open or not update["dead"].began:
        update.end("suspected", dead[declarer].since, declarer)
        update.begin("dead", max(dead[declarer].since, suspected.began), declarer)
    if update.incident.fault == "partition":
        update.record_declarations(_current_accusations(update, dead))
    unaware = [n for n in update.views if n not in dead]
    if unaware:
        update.wait(
            "dead",
            f"{names_with_verb(unaware, 'has', 'have')} not received the update yet",
            code="gossip",
            nodes=unaware,
        )
    elif not update["dead"].settled:
        last = max(dead, key=lambda n: (dead[n].since, n))
        update.end("dead", dead[last].since, last)


def _current_accusations(
    update: IncidentUpdate, accused: dict[NodeId, Opinion]
) -> dict[NodeId, Opinion]:
    """Return the reports that marked the member as suspect or dead during this incident.

    Older reports are omitted, because they can be left over from an earlier failure of the same
    process.
    """
    return {n: o for n, o in accused.items() if o.since >= update.incident.began}


def _first_accusation(opinions: Mapping[NodeId, Opinion]) -> tuple[NodeId, int]:
    """Return the node that first suspected the member or declared it dead, and the time at which
    that happened.
    """
    since, name = min(
        (opinion.doubted or opinion.since, name) for name, opinion in opinions.items()
    )
    return name, since


def _update_hints(update: IncidentUpdate) -> None:
    """Update the "hints" stage, which lasts from the first hint for the failed member until that
    member returns or is removed from the ring.

    The stage's count includes every hint that was stored. After a removal, the hints go to the
    partitions' new owners, and later hints are counted only by the "returned" stage.
    """
    if update["rebuilt"].began:
        return
    hint_counts = update.cluster.hints_for(update.subject)
    total = sum(hint_counts.values())
    if total and not update["back"].began:
        first = update.incident.milestone("fallback write")
        largest_holder = max(hint_counts, key=lambda n: hint_counts[n])
        update.begin(
            "hints", first.at or update.fact.at, first.witness or largest_holder, first.causes
        )
    if update["hints"].began:
        update.count("hints", max(update["hints"].count, total + update["returned"].count))
    if total:
        update.wait(
            "hints",
            f"{total:,} stored for {update.subject} on {name_list(hint_counts)}",
            code="hints-stored",
            nodes=hint_counts,
        )


def total_hints_to_deliver(
    hints: IncidentStage, returned: IncidentStage, left: int, *, removed: bool
) -> int:
    """Return the total number of hints (stored writes) for a member that has come back. The total
    includes the hints that were already delivered and the `left` hints that are still pending.
    """
    total = left + returned.count
    return total if removed else max(hints.count, total)


def _update_rebuilt(update: IncidentUpdate) -> None:
    """Update the "rebuilt" stage of an incident. This stage follows the removal of the failed
    member from the ring, and lasts while other nodes take over its partitions.
    """
    if update["rebuilt"].settled and not update["hints"].open:
        return
    # Ignore earlier epochs, which a node that hasn't learned of this epoch might still list as
    # removed.
    removed = {n: o for n, o in update.accusing.items() if o.state is MemberState.REMOVED}
    removed_in_epoch = {n: o for n, o in removed.items() if o.epoch >= update.incident.epoch}
    if removed_in_epoch:
        first = min(removed_in_epoch, key=lambda n: (removed_in_epoch[n].since, n))
        update.end("hints", removed_in_epoch[first].since, first)
        update.begin("rebuilt", removed_in_epoch[first].since, first)
    if not update["rebuilt"].open:
        return
    cluster = update.cluster
    lagging = [n for n in update.views if n not in removed_in_epoch]
    filling = {n: cluster.node(n).filling for n in update.views if cluster.node(n).filling}
    rings = {cluster.node(n).ring for n in update.views}
    stale = [n for n in update.views if cluster.node(n).pulsed <= update["rebuilt"].began]
    if lagging:
        update.wait(
            "rebuilt",
            f"{name_list(lagging)} to remove {update.subject} from the ring",
            code="ring-removal",
            nodes=lagging,
        )
    elif filling:
        remaining = sum(filling.values())
        update.wait(
            "rebuilt",
            f"{names_with_verb(list(filling), 'is', 'are')} still receiving {format_partition_count(remaining)}",
            code="transfers",
            nodes=filling,
        )
    elif len(rings) > 1 or stale:
        update.wait("rebuilt", "all nodes to use the new ring", code="same-ring")
    else:
        update.end("rebuilt", update.fact.at, update.fact.node)


def _close_if_departed(update: IncidentUpdate) -> bool:
    """Close the incident if the member turns out to have left gracefully. Such an incident arises
    when the other nodes miss the member's announcement. Return whether the incident was closed.
    """
    node = update.cluster.node(update.subject)
    if not node.departed or node.epoch != update.incident.epoch or not update["rebuilt"].ended:
        return False
    update.finish(update.fact.at)
    return True


def _update_back(update: IncidentUpdate) -> None:
    """Update the "back" stage of an incident. This stage begins when the failed process returns,
    and ends when every live node considers the member alive.
    """
    incident, cluster = update.incident, update.cluster
    node = cluster.node(update.subject)
    restarted = node.epoch > incident.epoch
    if not update["back"].began:
        at = _returned_at(update, restarted)
        if not at:
            code, text = _describe_return_wait(update)
            update.wait("back", text, code=code)
            return
        update.begin("back", at, update.subject)
    required_epoch = node.epoch if restarted else incident.epoch
    alive_opinions = {
        n: o
        for n, o in update.views.items()
        if o.state is MemberState.ALIVE and o.epoch >= required_epoch
    }
    missing = [n for n in update.views if n not in alive_opinions]
    if not cluster.live(update.subject):
        update.wait("back", f"{update.subject} to report", code="reports")
    elif missing:
        update.wait(
            "back",
            f"{names_with_verb(missing, 'does', 'do')} not report it as alive yet",
            code="gossip",
            nodes=missing,
        )
    elif alive_opinions and update["back"].open and _is_detected_or_expired(update):
        last = max(alive_opinions, key=lambda n: (alive_opinions[n].since, n))
        at = max(update["back"].began, alive_opinions[last].since)
        if restarted or update["dead"].began or not update["suspected"].began:
            for name in ("silent", "suspected", "dead"):
                update.end(name, min(at, update["back"].began), overtaken=True)
        update.end("hints", at)
        update.skip("suspected", "dead", "hints", "rebuilt")
        update.end("back", at, last)


def _is_detected_or_expired(update: IncidentUpdate) -> bool:
    """Return whether to stop waiting for the other nodes to detect a failure.

    The wait ends when a node suspects the member, when the member restarts, or when the member has
    been back for `UNNOTICED_US`. Until then, a probe might still be about to fail.
    """
    return bool(
        update["suspected"].began
        or update.cluster.node(update.subject).epoch > update.incident.epoch
        or update.cluster.at >= update["back"].began + UNNOTICED_US
    )


def _returned_at(update: IncidentUpdate, restarted: bool) -> int:
    """Return the time at which the failed member came back, or 0 if it is still down."""
    cluster, incident = update.cluster, update.incident
    node = cluster.node(update.subject)
    accused = bool(update.accusing)
    alive_opinions = [
        opinion
        for name, opinion in update.views.items()
        if opinion.state is MemberState.ALIVE
        # A node that started after the failure considers the subject alive until gossip corrects
        # it.
        and not (
            accused
            and opinion.epoch <= incident.epoch
            and cluster.node(name).started_at > incident.began
        )
    ]
    alive_times = [o.since for o in alive_opinions if o.epoch > incident.epoch]
    if update["suspected"].began:
        alive_times += [o.since for o in alive_opinions if o.since > update["suspected"].began]
    return_times = [at for at in alive_times if at > incident.began]
    if restarted:
        return_times.append(node.started_at)
    if node.present and node.present_since > incident.began:
        return_times.append(node.present_since)
    if (
        not return_times
        and incident.fault
        and node.present
        and cluster.fault_on(update.subject) is None
    ):
        return_times.append(update.fact.at)
    if not node.present or not return_times:
        return 0
    return max(incident.began, min(return_times))


def _describe_return_wait(update: IncidentUpdate) -> tuple[WaitCode, str]:
    node = update.cluster.node(update.subject)
    match update.incident.fault:
        case "kill" if not node.present and update.cluster.fault_on(update.subject) is None:
            return "first-report", f"the first report from {update.subject}'s new process"
        case "kill":
            return "restart", f"{update.subject} to be restarted"
        case "pause":
            return "resume", f"{update.subject} to be resumed"
        case kind if kind in FAULTS and FAULTS[kind].on_links:
            return "heal", "the network to be healed"
        case _ if node.present and node.reachable and node.at > update.incident.began:
            # The subject reports facts, but its peers can't reach it.
            return "reconnection", "the other nodes to reach it again"
        case _ if node.present:
            return "response", f"{update.subject} to respond"
        case _:
            return "restart", f"{update.subject} to be restarted"


def _handle_false_alarm(update: IncidentUpdate) -> bool:
    """Check whether the incident is a false alarm, and update it if so. Return True for a false
    alarm.

    In a false alarm, the member responds again before any node declares it dead, and without having
    restarted.
    """
    node = update.cluster.node(update.subject)
    accused = bool(update.accusing)
    if (
        not update["suspected"].began
        or update["dead"].began
        or accused
        or not update.views
        or not node.present
        or node.epoch > update.incident.epoch
        or (update.incident.fault and not update["back"].began)
    ):
        unnoticed = update["back"].ended and update["suspected"].skipped
        if unnoticed and node.epoch == update.incident.epoch:
            return _close_false_alarm(update, update["back"].ended)
        if update.false_alarm:  # A new suspicion or an exit belongs to a separate incident.
            update.finish(update.fact.at, false_alarm=True)
            return True
        return False
    last = max(update.views, key=lambda n: (update.views[n].since, n))
    at = max(update.views[last].since, update["suspected"].began)
    update.end("suspected", at, last)
    if update["hints"].began:
        update.begin("back", at, last)
    update.end("back", at, last)
    return _close_false_alarm(update, at)


def _close_false_alarm(update: IncidentUpdate, at: int) -> bool:
    """Close an incident that was a false alarm. If hints were stored for the member, the incident
    stays open until they have been delivered. Always return True.
    """
    update.false_alarm = True
    if update["hints"].began:
        update.end("hints", max(at, update["hints"].began))
        _update_returned(update)
        if not update["returned"].settled:
            return True
        at = update["returned"].ended
    update.finish(at, false_alarm=True)
    return True


def _update_returned(update: IncidentUpdate) -> None:
    """Update the "returned" stage of an incident. In this stage, the recovered member receives its
    partitions and the writes that were stored for it (hints).
    """
    if not update["back"].ended or update["returned"].settled:
        return
    cluster, subject = update.cluster, update.subject
    if not update["hints"].began and not update["rebuilt"].began and not update["returned"].began:
        update.skip("returned")
        return
    update.begin("returned", update["back"].ended, update["back"].witness)
    hint_counts = cluster.hints_for(subject)
    remaining = sum(hint_counts.values())
    removed = bool(update["rebuilt"].began)
    total = total_hints_to_deliver(update["hints"], update["returned"], remaining, removed=removed)
    pending_partitions = cluster.node(subject).filling
    fresh = all(
        cluster.node(n).pulsed > update["back"].ended
        for n in (*update.views, subject)
        if cluster.live(n)
    )
    if remaining:
        update.wait(
            "returned",
            f"hints: {remaining:,} of {total:,} on {name_list(hint_counts)}",
            code="hints-delivered",
            nodes=hint_counts,
        )
    elif pending_partitions:
        update.wait(
            "returned",
            f"{subject} is still receiving {format_partition_count(pending_partitions)}",
            code="transfers",
        )
    elif not fresh:
        update.wait("returned", "fresh reports", code="reports")
    else:
        update.end("returned", update.fact.at, update.fact.node)


def _update_trees_clean(update: IncidentUpdate) -> None:
    """Update the "trees clean" stage of an incident, which tracks anti-entropy repair. The stage
    ends when the recovered member has compared its data with every other owner and no differences
    remain.
    """
    if not update["back"].ended or not update["returned"].settled or update["trees clean"].settled:
        return
    cluster, subject = update.cluster, update.subject
    since = max(update["back"].ended, update["returned"].ended)
    live = [name for name in cluster.nodes if name in cluster.living]
    stale = [n for n in live if cluster.node(n).pulsed <= since]
    pairs = [
        (name, comparison)
        for name in live
        for comparison in cluster.node(name).trees
        if comparison.shared
        and subject in (name, comparison.peer)
        and cluster.live(comparison.peer)
    ]
    if not pairs:
        if stale:
            _wait_for_reports(update, "trees clean", stale)
        else:
            update.skip("trees clean")  # No live node shares a hash tree with the subject.
        return
    update.begin("trees clean", since, update["back"].witness)
    lagging = {
        n if n != subject else comparison.peer for n, comparison in pairs if comparison.at <= since
    }
    differing = {
        n if n != subject else comparison.peer for n, comparison in pairs if not comparison.clean
    }
    if lagging:
        possessive = "its" if len(lagging) == 1 else "their"
        update.wait(
            "trees clean",
            f"{name_list(lagging)} to compare {possessive} replicas with {subject}'s",
            code="tree-comparison",
            nodes=lagging,
        )
    elif differing:
        update.wait(
            "trees clean",
            f"{subject} to repair replicas that differ from {name_list(differing)}",
            code="tree-repair",
            nodes=differing,
        )
    elif stale:
        _wait_for_reports(update, "trees clean", stale)
    else:
        update.end("trees clean", update.fact.at, update.fact.node)


def _wait_for_reports(update: IncidentUpdate, stage: StageName, nodes: list[NodeId]) -> None:
    update.wait(stage, f"the next report from {name_list(nodes)}", code="reports", nodes=nodes)


def _update_one_view(update: IncidentUpdate) -> None:
    """Update the "one view" stage of an incident. The stage ends when all live nodes agree on the
    members and the ring.
    """
    cluster = update.cluster
    rejoined = bool(update["back"].ended) and update["returned"].settled
    replaced = (
        bool(update["rebuilt"].ended)
        and not update["back"].began
        and all(opinion.state is not ALIVE for opinion in update.views.values())
    )
    if not rejoined and not replaced:
        if update["one view"].open:  # The subject is returning, so the ring will change again.
            update.restart("one view")
        return
    since = update["back"].ended if rejoined else update["rebuilt"].ended
    update.begin("one view", max(since, update["returned"].ended), update.fact.node)
    live = [name for name in cluster.nodes if name in cluster.living]
    views = {cluster.node(name).view for name in live}
    rings = {cluster.node(name).ring for name in live}
    stale = [n for n in live if cluster.node(n).pulsed < update["one view"].began]
    subject_node = cluster.node(update.subject)
    if len(views) > 1:
        update.wait("one view", f"{len(live)} nodes to agree on the members", code="same-members")
    elif len(rings) > 1:
        update.wait("one view", f"{len(live)} nodes to use the same ring", code="same-ring")
    # The subject is a replica that is still syncing.
    elif rejoined and subject_node.table is not None and subject_node.filling:
        update.wait(
            "one view",
            f"{update.subject} to replicate {format_partition_count(subject_node.filling)} from its master",
            code="transfers",
        )
    elif stale:
        _wait_for_reports(update, "one view", stale)
    elif live:
        update.end("one view", update.fact.at, update.fact.node)
    if not update["one view"].ended:
        return
    if not rejoined:
        update.ended = update["one view"].ended
    elif update["trees clean"].settled:
        update.finish(max(update["one view"].ended, update["trees clean"].ended))


def update_promotion(update: IncidentUpdate) -> None:
    """Update the "promoted" and "covered" stages, in which a replica replaces the failed master and
    every node learns of the change.

    The new master is determined from the other nodes' partition tables. A node with an outdated
    table keeps "covered" open, because it still routes clients to the failed master.
    """
    _insert_promotion(update)
    cluster, subject = update.cluster, update.subject
    ended_at = update.ended or update["back"].ended
    if ended_at:  # The subject is still the master, or its replacement wasn't observed.
        for name in PROMOTION:
            update.end(name, ended_at, overtaken=True)
        update.skip(*PROMOTION)
        return
    views = [n for n in cluster.nodes if n in update.views]
    leads_by_observer = {
        n: cluster.node(n).leads for n in views if cluster.node(n).table is not None
    }
    if not leads_by_observer or update["covered"].settled:
        return
    led = max(leads.get(subject, 0) for leads in leads_by_observer.values())
    if led and not update["promoted"].settled:
        update.count("promoted", max(update["promoted"].count, led))
    if not update["dead"].began:
        return
    if not update["promoted"].count:
        update.skip(*PROMOTION)
        return
    update.begin("promoted", update["dead"].began, update["dead"].witness)
    lagging = [n for n, leads in leads_by_observer.items() if leads.get(subject)]
    successors = {
        n: cluster.node(n).heirs.get(subject) for n in leads_by_observer if n not in lagging
    }
    successor = next(
        (successor for successor in successors.values() if successor is not None), None
    )
    if successor is None:
        update.wait("promoted", f"a replica of {subject} to be elected", code="election")
        return
    update.end("promoted", update.fact.at, successor)
    update.begin("covered", update["promoted"].ended, successor)
    if lagging:
        verb = "routes" if len(lagging) == 1 else "route"
        update.wait(
            "covered",
            f"{name_list(lagging)} still {verb} clients to {subject}",
            code="routing",
            nodes=lagging,
        )
    else:
        update.end("covered", update.fact.at, update.fact.node)


def _insert_promotion(update: IncidentUpdate) -> None:
    if PROMOTION[0] in update.stages:
        return
    known, update.stages = update.stages, {}
    for name, stage in known.items():
        update.stages[name] = stage
        if name == "dead":
            update.stages.update({new: IncidentStage(new) for new in PROMOTION})
