"""The stages of an incident: when each begins and ends, and what it waits for.

An incident is one failure of one member, from its last sign of life until the cluster is whole again.
`advance_stages` applies the rules below in order, after each fact. A rule looks at everything that the
nodes have said (`beliefs.ObservedCluster`), never at one fact alone, so it does not matter whose word
arrived first. "Every live view" means the nodes that run and whose facts reach us: what silent nodes
believe, nobody knows.

To add a stage: a name in `StageName`, a rule here, and its place in `advance_stages`. To let a stage
use a new kind of fact: see `incidents`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, Literal, get_args

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.beliefs import ObservedCluster, Opinion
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
from cluster.membership.members import MemberState, NodeId

StageName = Literal[
    "silent",  # from the fault, or the last sign of life, until somebody suspects it
    "suspected",  # until somebody declares it dead
    "dead",  # until every live view has it dead
    "promoted",  # until a replica is master of what it led, in some live view
    "covered",  # until every live view sends clients there
    "hints",  # writes are kept for it, until it is back or removed from the ring
    "rebuilt",  # removed from the ring, until other owners have its copies
    "back",  # its process has returned, until every live view has it alive
    "returned",  # until it has been given its hints, and has filled its partitions again
    "trees clean",  # until its hash tree equals that of each node it shares partitions with
    "one view",  # until all live nodes agree on members and ring; goes on beside "trees clean"
]

ALL_STAGES: Final[tuple[StageName, ...]] = get_args(StageName)
PROMOTION: Final[tuple[StageName, ...]] = ("promoted", "covered")
"""Only where partitions have masters (`RingTable.led`), as in Redis Cluster."""
STAGES: Final[tuple[StageName, ...]] = tuple(name for name in ALL_STAGES if name not in PROMOTION)
MASTERED_STAGES: Final[tuple[StageName, ...]] = (
    *("silent", "suspected", "dead", "promoted", "covered", "back", "one view"),
)
"""The stages shown for such a cluster: it keeps no hints and compares no trees."""


MilestoneName = Literal[
    "fault",  # somebody told of the injected fault
    "missed probe",  # the first probe that it did not answer
    "confirmed",  # the first time that a second accuser confirmed a suspicion
    "fallback write",  # the first write that another node kept for it
]
"""Single moments, beside the stages."""

MILESTONES: Final[tuple[MilestoneName, ...]] = get_args(MilestoneName)
_STAGE_INDEX: Final = {name: index for index, name in enumerate(STAGES)}
_MILESTONE_INDEX: Final = {name: index for index, name in enumerate(MILESTONES)}


WaitCode = Literal[
    "",  # the stage is not waiting
    "detection",  # for the first node to suspect the subject
    "refutation",  # for the subject to answer a suspicion
    "gossip",  # for nodes to learn that the subject is dead, or alive again
    "hints-stored",  # for the subject to return, while other nodes store hints for it
    "hints-delivered",  # for the stored hints to reach the subject
    "ring-removal",  # for nodes to remove the subject from their rings
    "same-ring",
    "same-members",
    "transfers",  # for partitions to be copied
    "reports",  # for newer reports from nodes
    "tree-comparison",
    "tree-repair",
    "election",  # for a replica to become master
    "routing",  # for nodes to send clients to the new master
    "first-report",  # for the first report of the subject's new process
    "reconnection",  # for the other nodes to reach a subject that is running
    "response",  # for a subject that is running to respond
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
    """0: it did not happen. A refused connection, for example, needs no missed probe."""
    witness: NodeId = NodeId("")
    """Who noticed it."""
    causes: tuple[FactId, ...] = ()
    """The fact that told of it, and what caused that."""
    count: int = 0
    """Probes missed, confirmations heard by one node at most; 0 where nothing is counted."""


class IncidentStage(Struct, frozen=True):
    name: StageName
    began: int = 0
    """0: not yet; the same for `ended`."""
    ended: int = 0
    witness: NodeId = NodeId("")
    """Who noticed its end (or its begin, while open)."""
    causes: tuple[FactId, ...] = ()
    waiting_on: str = ""
    skipped: bool = False
    """It will not happen: nothing is rebuilt after a false alarm."""
    count: int = 0
    """Hints collected or returned, partitions rebuilt; 0 where nothing is counted."""
    overtaken: bool = False
    """A later stage ended it, not what it waited for: the member came back before everybody had it
    dead."""
    due: int = 0
    """When it ends by itself, where that is known: a suspicion's first deadline."""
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
    """One failure of `subject` in its life `epoch`."""

    subject: NodeId
    epoch: int
    began: int
    """The injected fault's time when known, else the last sign of life before the suspicion."""
    fault: str
    """"kill", "pause", "cut" ... or "" when nobody told us why."""
    stages: tuple[IncidentStage, ...]
    ended: int = 0
    """When the last stage ended; 0 while open. The incident of a removed member opens again when the
    member comes back."""
    false_alarm: bool = False
    """The subject answered before anyone declared it dead."""
    confirmed: bool = False
    """The fault was injected, or at some time more live nodes accused the subject than trusted it."""
    milestones: tuple[Milestone, ...] = tuple(Milestone(name) for name in MILESTONES)
    interrupted: bool = False
    """The subject had come back and failed again before all was whole. That is the next incident."""

    def stage(self, name: StageName) -> IncidentStage:
        """One of its stages. One that this cluster does not have counts as skipped."""
        if len(self.stages) == len(STAGES) and name in _STAGE_INDEX:
            return self.stages[_STAGE_INDEX[name]]
        return next((s for s in self.stages if s.name == name), IncidentStage(name, skipped=True))

    @property
    def rows(self) -> tuple[StageName, ...]:
        """The stages that are shown of it, in order."""
        held = {stage.name for stage in self.stages}
        if held.isdisjoint(PROMOTION):
            return STAGES
        return tuple(
            n for n in ALL_STAGES if n in MASTERED_STAGES or (n in held and self.stage(n).began)
        )

    def milestone(self, name: MilestoneName) -> Milestone:
        return self.milestones[_MILESTONE_INDEX[name]]

    @property
    def removed(self) -> bool:
        """The ring goes on without the subject."""
        return bool(self.stage("rebuilt").began)

    @property
    def returned(self) -> bool:
        """The subject is back, and every live view knows it."""
        back = self.stage("back")
        return bool(back.ended) and not back.overtaken


CAUSES_MAX: Final = 4
NOBODY: Final = NodeId("")
ALIVE: Final = MemberState.ALIVE
SUSPECT: Final = MemberState.SUSPECT
REMOVED: Final = MemberState.REMOVED


class IncidentUpdate:
    """An incident while the rules bring it up to date. `stages` keeps their order."""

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
        self.accusing = {n: o for n, o in self.views.items() if SUSPECT <= o.state <= REMOVED}
        """The views that hold it suspect, dead or removed, of whichever life."""
        accusers = len(self.accusing)
        self.confirmed = incident.confirmed or accusers > len(self.views) - accusers + 1

    def __getitem__(self, name: StageName) -> IncidentStage:
        return self.stages[name]

    def begin(
        self, name: StageName, at: int, witness: NodeId, causes: tuple[FactId, ...] = ()
    ) -> None:
        """Begin a stage that has not begun. Without `causes`, this fact is the cause if the witness told it."""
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
        """Resets the stage as if it had not begun: what it waited for no longer counts."""
        self._put(IncidentStage(name))

    def turned_earlier(self, before: StageName, name: StageName, at: int, witness: NodeId) -> None:
        """An open stage began earlier than was heard first, and so the one before it ended then: facts of
        different nodes arrive slightly out of order."""
        old, stage = self.stages[before], self.stages[name]
        if stage.open and old.began <= at < stage.began:
            causes = self._causes(witness)
            self._put(replace(old, ended=at, witness=witness, causes=causes or old.causes))
            self._put(replace(stage, began=at, witness=witness, causes=causes or stage.causes))

    def skip(self, *names: StageName) -> None:
        """Marks those of these stages that have not begun: they will not happen."""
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

    def finish(self, at: int, *, false_alarm: bool = False) -> None:
        """Close the incident: open stages end, the others are skipped."""
        for name in list(self.stages):
            self.end(name, at, overtaken=True)
            self.skip(name)
        self.ended = at
        self.false_alarm = false_alarm

    def result(self) -> Incident:
        """The incident as it is now; the same object if nothing changed."""
        stages = tuple(self.stages.values())
        old = self.incident
        if (stages, self.ended, self.confirmed) == (old.stages, old.ended, old.confirmed):
            return old
        return replace(
            old,
            stages=stages,
            ended=self.ended,
            false_alarm=self.false_alarm,
            confirmed=self.confirmed,
        )

    def _put(self, stage: IncidentStage) -> None:
        self.stages[stage.name] = stage

    def _causes(self, witness: NodeId) -> tuple[FactId, ...]:
        if witness != self.fact.node:
            return ()
        return (self.fact.id, *self.fact.causes)[:CAUSES_MAX]


def with_milestones(incident: Incident, cluster: ObservedCluster, fact: Fact) -> Incident:
    """The incident with the milestones that this fact adds, or that were observed before it opened.

    Facts of different nodes arrive slightly out of order, so an earlier moment replaces a later one.
    """
    payload = fact.payload
    incident = _fault(incident, cluster)
    match payload:
        case PulseReported():
            return _held(incident, fact, payload)
        case HintStored() if payload.target == incident.subject:
            return _earliest(incident, "fallback write", fact.at, fact.id, fact.causes)
        case SuspicionConfirmed() if payload.subject == incident.subject:
            incident = _earliest(incident, "confirmed", fact.at, fact.id, fact.causes)
            return _counted(incident, "confirmed", payload.confirmations)
        case ProbeMissed() if payload.target == incident.subject:
            known = incident.milestone("missed probe").count
            return _counted(_missed(incident, cluster), "missed probe", known + 1)
        case _:
            if incident.milestone("missed probe").at:
                return incident
            return _missed(incident, cluster)


def _fault(incident: Incident, cluster: ObservedCluster) -> Incident:
    if not incident.fault or incident.milestone("fault").at:
        return incident
    fault = cluster.fault_on(incident.subject)
    if fault is None or fault.kind != incident.fault:
        return incident
    return _earliest(incident, "fault", fault.at, fault.id)


def _missed(incident: Incident, cluster: ObservedCluster) -> Incident:
    """Probes missed before somebody suspected it count too, from the incident's beginning."""
    for miss in cluster.missed(incident.subject):
        if miss.at >= incident.began:
            incident = _earliest(incident, "missed probe", miss.at, miss.id)
            incident = _counted(incident, "missed probe", 1)
    return incident


def _held(incident: Incident, fact: Fact, pulse: PulseReported) -> Incident:
    """Not every hint is told as a fact; a pulse says since when the oldest one waits."""
    for depth in pulse.hints:
        if depth.target == incident.subject and depth.count:
            if depth.oldest_at < incident.began:
                return incident  # kept since an earlier failure
            return _earliest(incident, "fallback write", depth.oldest_at, fact.id)
    return incident


def _earliest(
    incident: Incident,
    name: MilestoneName,
    at: int,
    cause: FactId,
    more: tuple[FactId, ...] = (),
) -> Incident:
    old = incident.milestone(name)
    if old.at and old.at <= at:
        return incident
    witness = NodeId(cause.node)
    return _put(incident, replace(old, at=at, witness=witness, causes=(cause, *more[:1])))


def _counted(incident: Incident, name: MilestoneName, count: int) -> Incident:
    old = incident.milestone(name)
    return _put(incident, replace(old, count=count)) if old.at and count > old.count else incident


def _put(incident: Incident, new: Milestone) -> Incident:
    changed = tuple(new if each.name == new.name else each for each in incident.milestones)
    return replace(incident, milestones=changed)


UNNOTICED_US: Final = 1_000_000
"""A fault that has ended and that nobody noticed for this long was never an alarm."""


def advance_stages(incident: Incident, cluster: ObservedCluster, fact: Fact) -> Incident:
    """The incident after this fact, which `cluster` already contains."""
    update = IncidentUpdate(with_milestones(incident, cluster, fact), cluster, fact)
    _recovery(update)
    after = update.result()
    if not cluster.by_subject.tables:
        return after
    promotion = IncidentUpdate(after, cluster, fact)
    _promotion(promotion)
    return promotion.result()


def _recovery(update: IncidentUpdate) -> None:
    _counts(update)
    _noticed(update)
    _hints(update)
    _rebuilt(update)
    if _gone_for_good(update):
        return
    _back(update)
    if _false_alarm(update):
        return
    _returned(update)
    _trees(update)
    _one_view(update)


def name_list(who: list[NodeId] | set[NodeId] | dict[NodeId, int]) -> str:
    """Names for a sentence: "n1 n2 n5", or "8 nodes" if there are more than five."""
    if len(who) > 5:
        return f"{len(who)} nodes"
    return " ".join(sorted(who, key=lambda name: (len(name), name)))


def _verb(who: list[NodeId], one: str, many: str) -> str:
    return f"{name_list(who)} {one if len(who) == 1 else many}"


def partitions(count: int) -> str:
    return "1 partition" if count == 1 else f"{count} partitions"


def _counts(update: IncidentUpdate) -> None:
    payload = update.fact.payload
    if isinstance(payload, PartitionFilled) and update["rebuilt"].open:
        update.count("rebuilt", update["rebuilt"].count + 1)
    elif (
        isinstance(payload, HintsDelivered)
        and payload.target == update.subject
        and payload.delivered
    ):
        if update["back"].began:  # else it is heard of in a moment: the links work again
            update.begin("returned", update.fact.at, update.fact.node)
        update.count("returned", update["returned"].count + payload.delivered)


def _noticed(update: IncidentUpdate) -> None:
    """silent, suspected, dead: from what the others hold of this life of the subject."""
    if update["dead"].settled and update["suspected"].settled and update["silent"].settled:
        return
    epoch = update.incident.epoch
    told = update.incident.milestone("fault").causes
    update.begin("silent", update.incident.began, NOBODY, told)
    update.wait("silent", "a node to detect the failure", code="detection")
    accused = {n: o for n, o in update.accusing.items() if o.epoch == epoch}
    if not accused or (len(accused) < len(update.views) and not _fresh(update, accused)):
        return
    first, since = _first(_fresh(update, accused) or accused)
    update.turned_earlier("silent", "suspected", since, first)
    if update["silent"].open or not update["suspected"].began:
        update.end("silent", since, first)
        update.begin("suspected", max(since, update.incident.began), first)
    suspected = update["suspected"]
    dead = {n: o for n, o in accused.items() if o.state >= MemberState.DEAD}
    if not dead:
        due = min((o.due for o in accused.values() if o.due), default=0)
        waiting = f"{update.subject} to respond; {_verb(list(accused), 'suspects', 'suspect')} it"
        update.wait("suspected", waiting, due, code="refutation", nodes=accused)
        return
    killer = min(_fresh(update, dead) or dead, key=lambda n: (dead[n].since, n))
    update.turned_earlier("suspected", "dead", dead[killer].since, killer)
    if suspected.open or not update["dead"].began:
        update.end("suspected", dead[killer].since, killer)
        update.begin("dead", max(dead[killer].since, suspected.began), killer)
    unaware = [n for n in update.views if n not in dead]
    if unaware:
        update.wait(
            "dead",
            f"{_verb(unaware, 'has', 'have')} not received the update yet",
            code="gossip",
            nodes=unaware,
        )
    elif not update["dead"].settled:
        last = max(dead, key=lambda n: (dead[n].since, n))
        update.end("dead", dead[last].since, last)


def _fresh(update: IncidentUpdate, accused: dict[NodeId, Opinion]) -> dict[NodeId, Opinion]:
    """Without accusations of an earlier failure in the same life, which some may still hold."""
    return {n: o for n, o in accused.items() if o.since >= update.incident.began}


def _first(who: Mapping[NodeId, Opinion]) -> tuple[NodeId, int]:
    """The holder of the oldest opinion, and since when it is held or was doubted before."""
    since, name = min((opinion.doubted or opinion.since, name) for name, opinion in who.items())
    return name, since


def _hints(update: IncidentUpdate) -> None:
    """hints: from the first write kept for the subject until it is back or off the ring.

    Counted are all that were ever kept. Once it is off the ring they go to the partitions' new owners, and
    what is kept for it later is counted by `returned` alone.
    """
    if update["rebuilt"].began:
        return
    keepers = update.cluster.hints_for(update.subject)
    total = sum(keepers.values())
    if total and not update["back"].began:
        first = update.incident.milestone("fallback write")
        most = max(keepers, key=lambda n: keepers[n])
        update.begin("hints", first.at or update.fact.at, first.witness or most, first.causes)
    if update["hints"].began:
        update.count("hints", max(update["hints"].count, total + update["returned"].count))
    if total:
        update.wait(
            "hints",
            f"{total:,} stored for {update.subject} on {name_list(keepers)}",
            code="hints-stored",
            nodes=keepers,
        )


def to_deliver(hints: IncidentStage, returned: IncidentStage, left: int, *, removed: bool) -> int:
    """The number of kept writes that a member gets in all, of which `left` still wait."""
    all_ = left + returned.count
    return all_ if removed else max(hints.count, all_)


def _rebuilt(update: IncidentUpdate) -> None:
    """rebuilt: the ring goes on without the subject, and others fill its partitions."""
    if update["rebuilt"].settled and not update["hints"].open:
        return
    # Of this life: whoever has not heard of it yet may still hold an earlier one removed.
    removed = {n: o for n, o in update.accusing.items() if o.state is MemberState.REMOVED}
    off = {n: o for n, o in removed.items() if o.epoch >= update.incident.epoch}
    if off:
        first = min(off, key=lambda n: (off[n].since, n))
        update.end("hints", off[first].since, first)
        update.begin("rebuilt", off[first].since, first)
    if not update["rebuilt"].open:
        return
    cluster = update.cluster
    late = [n for n in update.views if n not in off]
    filling = {n: cluster.node(n).filling for n in update.views if cluster.node(n).filling}
    rings = {cluster.node(n).ring for n in update.views}
    stale = [n for n in update.views if cluster.node(n).pulsed <= update["rebuilt"].began]
    if late:
        update.wait(
            "rebuilt",
            f"{name_list(late)} to remove {update.subject} from the ring",
            code="ring-removal",
            nodes=late,
        )
    elif filling:
        left = sum(filling.values())
        update.wait(
            "rebuilt",
            f"{_verb(list(filling), 'is', 'are')} still receiving {partitions(left)}",
            code="transfers",
            nodes=filling,
        )
    elif len(rings) > 1 or stale:
        update.wait("rebuilt", "all nodes to use the new ring", code="same-ring")
    else:
        update.end("rebuilt", update.fact.at, update.fact.node)


def _gone_for_good(update: IncidentUpdate) -> bool:
    """It left on purpose and nobody heard its farewell: it will not return."""
    node = update.cluster.node(update.subject)
    if not node.departed or node.epoch != update.incident.epoch or not update["rebuilt"].ended:
        return False
    update.finish(update.fact.at)
    return True


def _back(update: IncidentUpdate) -> None:
    """back: from the return of its process until every live view has it alive."""
    incident, cluster = update.incident, update.cluster
    node = cluster.node(update.subject)
    reborn = node.epoch > incident.epoch
    if not update["back"].began:
        at = _returned_at(update, reborn)
        if not at:
            code, text = _missing(update)
            update.wait("back", text, code=code)
            return
        update.begin("back", at, update.subject)
    wanted = node.epoch if reborn else incident.epoch
    well = {
        n: o for n, o in update.views.items() if o.state is MemberState.ALIVE and o.epoch >= wanted
    }
    missing = [n for n in update.views if n not in well]
    if not cluster.live(update.subject):
        update.wait("back", f"{update.subject} to report", code="reports")
    elif missing:
        update.wait(
            "back",
            f"{_verb(missing, 'does', 'do')} not report it as alive yet",
            code="gossip",
            nodes=missing,
        )
    elif well and update["back"].open and _noticed_or_old(update):
        last = max(well, key=lambda n: (well[n].since, n))
        at = max(update["back"].began, well[last].since)
        if reborn or update["dead"].began or not update["suspected"].began:
            for name in ("silent", "suspected", "dead"):
                update.end(name, min(at, update["back"].began), overtaken=True)
        update.end("hints", at)
        update.skip("suspected", "dead", "hints", "rebuilt")
        update.end("back", at, last)


def _noticed_or_old(update: IncidentUpdate) -> bool:
    """A fault that nobody noticed is given a moment: a probe may still be about to fail."""
    return bool(
        update["suspected"].began
        or update.cluster.node(update.subject).epoch > update.incident.epoch
        or update.cluster.at >= update["back"].began + UNNOTICED_US
    )


def _returned_at(update: IncidentUpdate, reborn: bool) -> int:
    """The time at which the subject came back, 0 if it has not."""
    cluster, incident = update.cluster, update.incident
    node = cluster.node(update.subject)
    accused = bool(update.accusing)
    seen = [
        opinion
        for name, opinion in update.views.items()
        if opinion.state is MemberState.ALIVE
        # Who started since then remembers it alive, until it hears from those who saw it fail.
        and not (
            accused
            and opinion.epoch <= incident.epoch
            and cluster.node(name).started_at > incident.began
        )
    ]
    again = [o.since for o in seen if o.epoch > incident.epoch]
    if update["suspected"].began:
        again += [o.since for o in seen if o.since > update["suspected"].began]
    moments = [at for at in again if at > incident.began]
    if reborn:
        moments.append(node.started_at)
    if node.present and node.present_since > incident.began:
        moments.append(node.present_since)
    if not moments and incident.fault and node.present and cluster.fault_on(update.subject) is None:
        moments.append(update.fact.at)
    if not node.present or not moments:
        return 0
    return max(incident.began, min(moments))


def _missing(update: IncidentUpdate) -> tuple[WaitCode, str]:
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
            return (
                "reconnection",
                "the other nodes to reach it again",
            )  # it speaks, and not with them
        case _ if node.present:
            return "response", f"{update.subject} to respond"
        case _:
            return "restart", f"{update.subject} to be restarted"


def _false_alarm(update: IncidentUpdate) -> bool:
    """The subject answered in the same life before anyone declared it dead."""
    node = update.cluster.node(update.subject)
    doubted = bool(update.accusing)
    if (
        not update["suspected"].began
        or update["dead"].began
        or doubted
        or not update.views
        or not node.present
        or node.epoch > update.incident.epoch
        or (update.incident.fault and not update["back"].began)
    ):
        unnoticed = update["back"].ended and update["suspected"].skipped
        if unnoticed and node.epoch == update.incident.epoch:
            return _alarm_over(update, update["back"].ended)
        if update.false_alarm:  # suspected again, or gone: that is another incident
            update.finish(update.fact.at, false_alarm=True)
            return True
        return False
    last = max(update.views, key=lambda n: (update.views[n].since, n))
    at = max(update.views[last].since, update["suspected"].began)
    update.end("suspected", at, last)
    if update["hints"].began:
        update.begin("back", at, last)
    update.end("back", at, last)
    return _alarm_over(update, at)


def _alarm_over(update: IncidentUpdate, at: int) -> bool:
    """End a false alarm once the writes that were kept meanwhile have been handed over."""
    update.false_alarm = True
    if update["hints"].began:
        update.end("hints", max(at, update["hints"].began))
        _returned(update)
        if not update["returned"].settled:
            return True
        at = update["returned"].ended
    update.finish(at, false_alarm=True)
    return True


def _returned(update: IncidentUpdate) -> None:
    """returned: the subject gets its hints and fills its partitions again."""
    if not update["back"].ended or update["returned"].settled:
        return
    cluster, subject = update.cluster, update.subject
    if not update["hints"].began and not update["rebuilt"].began and not update["returned"].began:
        update.skip("returned")
        return
    update.begin("returned", update["back"].ended, update["back"].witness)
    keepers = cluster.hints_for(subject)
    left = sum(keepers.values())
    removed = bool(update["rebuilt"].began)
    total = to_deliver(update["hints"], update["returned"], left, removed=removed)
    own = cluster.node(subject).filling
    fresh = all(
        cluster.node(n).pulsed > update["back"].ended
        for n in (*update.views, subject)
        if cluster.live(n)
    )
    if left:
        update.wait(
            "returned",
            f"hints: {left:,} of {total:,} on {name_list(keepers)}",
            code="hints-delivered",
            nodes=keepers,
        )
    elif own:
        update.wait("returned", f"{subject} is still receiving {partitions(own)}", code="transfers")
    elif not fresh:
        update.wait("returned", "fresh reports", code="reports")
    else:
        update.end("returned", update.fact.at, update.fact.node)


def _trees(update: IncidentUpdate) -> None:
    """trees clean: its copies were compared with those of every other owner, and nothing differs."""
    if not update["back"].ended or not update["returned"].settled or update["trees clean"].settled:
        return
    cluster, subject = update.cluster, update.subject
    since = max(update["back"].ended, update["returned"].ended)
    live = [name for name in cluster.nodes if name in cluster.living]
    stale = [n for n in live if cluster.node(n).pulsed <= since]
    pairs = [
        (name, like)
        for name in live
        for like in cluster.node(name).trees
        if like.shared and subject in (name, like.peer) and cluster.live(like.peer)
    ]
    if not pairs:
        if stale:
            update.wait(
                "trees clean",
                f"the next report from {name_list(stale)}",
                code="reports",
                nodes=stale,
            )
        else:
            update.skip("trees clean")  # nobody compares copies with it
        return
    update.begin("trees clean", since, update["back"].witness)
    late = {n if n != subject else like.peer for n, like in pairs if like.at <= since}
    unlike = {n if n != subject else like.peer for n, like in pairs if not like.clean}
    if late:
        update.wait(
            "trees clean",
            f"{name_list(late)} to compare its replicas with {subject}'s"
            if len(late) == 1
            else f"{name_list(late)} to compare their replicas with {subject}'s",
            code="tree-comparison",
            nodes=late,
        )
    elif unlike:
        update.wait(
            "trees clean",
            f"{subject} to repair replicas that differ from {name_list(unlike)}",
            code="tree-repair",
            nodes=unlike,
        )
    elif stale:
        update.wait(
            "trees clean", f"the next report from {name_list(stale)}", code="reports", nodes=stale
        )
    else:
        update.end("trees clean", update.fact.at, update.fact.node)


def _one_view(update: IncidentUpdate) -> None:
    """one view: all live nodes agree on members and ring."""
    cluster = update.cluster
    home = bool(update["back"].ended) and update["returned"].settled
    alone = (
        bool(update["rebuilt"].ended)
        and not update["back"].began
        and all(opinion.state is not ALIVE for opinion in update.views.values())
    )
    if not home and not alone:
        if update["one view"].open:  # of the ring without the subject, which is returning
            update.restart("one view")
        return
    since = update["back"].ended if home else update["rebuilt"].ended
    update.begin("one view", max(since, update["returned"].ended), update.fact.node)
    live = [name for name in cluster.nodes if name in cluster.living]
    views = {cluster.node(name).view for name in live}
    rings = {cluster.node(name).ring for name in live}
    stale = [n for n in live if cluster.node(n).pulsed < update["one view"].began]
    own = cluster.node(update.subject)
    if len(views) > 1:
        update.wait("one view", f"{len(live)} nodes to agree on the members", code="same-members")
    elif len(rings) > 1:
        update.wait("one view", f"{len(live)} nodes to use the same ring", code="same-ring")
    elif home and own.table is not None and own.filling:  # it follows a master, and lacks its data
        update.wait(
            "one view",
            f"{update.subject} to replicate {partitions(own.filling)} from its master",
            code="transfers",
        )
    elif stale:
        update.wait(
            "one view", f"the next report from {name_list(stale)}", code="reports", nodes=stale
        )
    elif live:
        update.end("one view", update.fact.at, update.fact.node)
    if not update["one view"].ended:
        return
    if not home:
        update.ended = update["one view"].ended
    elif update["trees clean"].settled:
        update.finish(max(update["one view"].ended, update["trees clean"].ended))


def _promotion(update: IncidentUpdate) -> None:
    """promoted, covered: a replica takes over what the subject led, and every table follows.

    Who was promoted is read off the tables that the observers hold. One whose table is old keeps the
    last stage open: it still sends clients to the dead.
    """
    _insert_promotion(update)
    cluster, subject = update.cluster, update.subject
    over = update.ended or update["back"].ended
    if over:  # it leads them still, or another does and nobody had asked
        for name in PROMOTION:
            update.end(name, over, overtaken=True)
        update.skip(*PROMOTION)
        return
    views = [n for n in cluster.nodes if n in update.views]
    held = {n: cluster.node(n).leads for n in views if cluster.node(n).table is not None}
    if not held or update["covered"].settled:
        return
    led = max(leads.get(subject, 0) for leads in held.values())
    if led and not update["promoted"].settled:
        update.count("promoted", max(update["promoted"].count, led))
    if not update["dead"].began:
        return
    if not update["promoted"].count:
        update.skip(*PROMOTION)
        return
    update.begin("promoted", update["dead"].began, update["dead"].witness)
    late = [n for n, leads in held.items() if leads.get(subject)]
    heirs = {n: cluster.node(n).heirs.get(subject) for n in held if n not in late}
    heir = next((heir for heir in heirs.values() if heir is not None), None)
    if heir is None:
        update.wait("promoted", f"a replica of {subject} to be elected", code="election")
        return
    update.end("promoted", update.fact.at, heir)
    update.begin("covered", update["promoted"].ended, heir)
    if late:
        verb = "routes" if len(late) == 1 else "route"
        update.wait(
            "covered",
            f"{name_list(late)} still {verb} clients to {subject}",
            code="routing",
            nodes=late,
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
