"""The operations with which a rule begins, ends or skips the stages of an incident."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.analysis.incidents.model import (
    Incident,
    IncidentStage,
    Milestone,
    StageName,
    WaitCode,
)
from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.analysis.incidents.wait_text import format_names_with_verb, format_transfer_count
from cluster.config import TimeUs
from cluster.facts.envelope import Fact, FactId
from cluster.facts.node import MemberChanged
from cluster.values.members import NOBODY, SUSPECT, MemberState, NodeId

CAUSES_MAX: Final = 4
REMOVED: Final = MemberState.REMOVED
UNNOTICED_US: Final = 1_000_000
"""Microseconds after the end of an undetected fault at which its incident is closed as a false
alarm.
"""


class Wait(NamedTuple):
    """What a stage is waiting for."""

    text: str
    code: WaitCode
    nodes: Collection[NodeId] = ()


def wait_for_transfers(pending: Mapping[NodeId, int]) -> Wait:
    """Describe the wait for the given number of partitions on each node."""
    subject = format_names_with_verb(list(pending), "is", "are")
    amount = format_transfer_count(sum(pending.values()), len(pending))
    return Wait(f"{subject} still receiving {amount}", "transfers", pending)


def clear_wait_reason(stage: IncidentStage) -> IncidentStage:
    return replace(stage, waiting_on="", due=0, wait_code="", wait_nodes=())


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
        self.views = cluster.status_by_observer(incident.subject)
        self.ended = incident.ended
        self.false_alarm = incident.false_alarm
        self.seen_again_at = incident.seen_again_at
        self.accusing = {n: o for n, o in self.views.items() if SUSPECT <= o.state <= REMOVED}
        """Opinions that consider the subject suspect, dead or removed, in any epoch."""
        accusers = len(self.accusing)
        # The subject considers itself alive, unless it belongs to an external system and fails polls.
        is_polled = any(cluster.node(name).external for name in self.accusing)
        own_vote = 0 if is_polled and not cluster.node(self.subject).reachable else 1
        self.confirmed = incident.confirmed or accusers > len(self.views) - accusers + own_vote

    def __getitem__(self, name: StageName) -> IncidentStage:
        return self.stages[name]

    @property
    def latest_epoch(self) -> int:
        """The epoch of the subject's newest known process.

        Peers can report a new process before its own first report arrives, and a process that has
        exited again is known only to them. For an external system, only the node's polls count.
        """
        node = self.cluster.node(self.subject)
        if node.external:
            return node.epoch
        return max([node.epoch, *(opinion.epoch for opinion in self.views.values())])

    @property
    def has_restarted(self) -> bool:
        """Whether a new process has replaced the one that failed."""
        return self.latest_epoch > self.incident.epoch

    def begin_stage(
        self, name: StageName, at: TimeUs, observer: NodeId, causes: tuple[FactId, ...] = ()
    ) -> None:
        """Begin a stage, unless it has already begun or was skipped.

        `observer` is the node that observed the start. If `causes` is empty and that node reported
        the current fact, the fact is recorded as the cause.
        """
        stage = self.stages[name]
        if not stage.began and not stage.skipped:
            causes = causes or self._causing_fact_ids(observer)
            self.stages[name] = replace(stage, began=at, witness=observer, causes=causes)

    def end_stage(
        self, name: StageName, at: TimeUs, observer: NodeId = NOBODY, *, cut_short: bool = False
    ) -> None:
        stage = self.stages[name]
        if not stage.open:
            return
        self.stages[name] = replace(
            clear_wait_reason(stage),
            ended=max(at, stage.began),
            witness=observer or stage.witness,
            causes=self._causing_fact_ids(observer) or stage.causes,
            overtaken=cut_short,
        )

    def reset_stage(self, name: StageName) -> None:
        """Reset a stage to its initial state, discarding its progress."""
        self.stages[name] = IncidentStage(name)

    def reopen_stage(self, name: StageName) -> None:
        """Take back the end of a stage, or the decision to skip it."""
        self.stages[name] = replace(self.stages[name], ended=0, skipped=False)

    def backdate_stage_start(
        self, previous_stage: StageName, name: StageName, at: TimeUs, observer: NodeId
    ) -> None:
        """Move the boundary between two consecutive stages back to the time `at`. The stage
        `previous_stage` then ends at that time, and the open stage `name` starts.

        This is necessary because events from different nodes can arrive slightly out of order.
        """
        old, stage = self.stages[previous_stage], self.stages[name]
        if stage.open and old.began <= at < stage.began:
            causes = self._causing_fact_ids(observer)
            self.stages[previous_stage] = replace(
                old, ended=at, witness=observer, causes=causes or old.causes
            )
            self.stages[name] = replace(
                stage, began=at, witness=observer, causes=causes or stage.causes
            )

    def record_late_hints(self) -> None:
        """Add the "hints" stage if the first hint is reported only after the return."""
        back = self.stages["back"]
        if self.stages["hints"].began or not back.began:
            return
        first = self.incident.milestone("fallback write")
        self.reopen_stage("hints")
        self.begin_stage("hints", min(first.at or back.began, back.began), self.fact.node)
        if ended := (back.began if self.incident.sides else back.ended):
            self.end_stage("hints", ended)

    def skip_stages(self, *names: StageName, reason: str = "") -> None:
        """Mark the named stages as skipped, except those that have already begun. Without a
        `reason`, they are shown as not needed.
        """
        for name in names:
            if not self.stages[name].began and not self.stages[name].skipped:
                stage = clear_wait_reason(self.stages[name])
                self.stages[name] = replace(stage, skipped=True, waiting_on=reason)

    def set_wait_reason(
        self,
        name: StageName,
        waiting_on: str,
        due: TimeUs = 0,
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
            stage, waiting_on=waiting_on, due=due, wait_code=code, wait_nodes=wait_nodes
        )
        if waiting != stage:
            self.stages[name] = waiting

    def wait_for(self, name: StageName, wait: Wait) -> None:
        self.set_wait_reason(name, wait.text, code=wait.code, nodes=wait.nodes)

    def set_stage_count(self, name: StageName, item_count: int) -> None:
        if self.stages[name].count != item_count:
            self.stages[name] = replace(self.stages[name], count=item_count)

    def record_rebuilt_replica(self) -> None:
        """Count the transfer that the current fact reports, up to the number of replicas that the
        subjects had. A ring change also moves a few replicas only to balance the load.

        In a split, the subjects keep their own ring, which tells that number.
        """
        lost = 0
        for name in self.incident.subjects:
            reporter = name if self.incident.sides else self.fact.node
            lost += self.cluster.node(reporter).replica_counts.get(name, 0)
        if not 0 < lost <= self.stages["rebuilt"].count + len(self.incident.stranded):
            self.set_stage_count("rebuilt", self.stages["rebuilt"].count + 1)

    def mark_awaiting_transfers(self, name: StageName, receivers: Collection[NodeId]) -> None:
        pending = {node: self.cluster.node(node).pending_partitions for node in receivers}
        self.wait_for(name, wait_for_transfers(pending))

    def end_rebuild(self, side: Collection[NodeId]) -> None:
        """End the "rebuilt" stage. Its witness stays on the side that has rebuilt the replicas."""
        if self.fact.node in side:
            self.end_stage("rebuilt", self.fact.at, self.fact.node)
        else:
            self.end_stage("rebuilt", self.fact.at)

    def finish(self, at: TimeUs, *, false_alarm: bool = False) -> None:
        """Close the incident by ending its open stages and skipping those that haven't begun."""
        for name in list(self.stages):
            self.end_stage(name, at, cut_short=True)
            self.skip_stages(name)
        self.ended = at
        self.false_alarm = false_alarm

    def to_incident(self) -> Incident:
        """Return the updated incident, or the original object if nothing has changed."""
        stages = tuple(self.stages.values())
        old = self.incident
        if not old.returned_empty and self._reports_new_disk():
            old = replace(old, returned_empty=True)
        if self.seen_again_at != old.seen_again_at:
            old = replace(old, seen_again_at=self.seen_again_at)
        if (stages, self.ended, self.confirmed) == (old.stages, old.ended, old.confirmed):
            return old
        return replace(
            old,
            stages=stages,
            ended=self.ended,
            false_alarm=self.false_alarm,
            confirmed=self.confirmed,
            restarted=old.restarted or self._returns_as_new_process(),
            lacks_witnesses=old.lacks_witnesses or self._lacks_witnesses(),
        )

    def _lacks_witnesses(self) -> bool:
        unobserved = set(self.cluster.unobserved_members())
        if not self.ended:
            # The reports of a node that was just launched are still to come, and a failed node
            # is no witness of its own failure.
            unobserved.difference_update(self.cluster.nodes)
            if not self.incident.sides:
                unobserved.discard(self.subject)
        return any(map(self.cluster.runs_unobserved, unobserved))

    def _reports_new_disk(self) -> bool:
        """Return whether a peer sees the subject return with a disk that is newer than its failure."""
        old, change = self.incident, self.fact.payload
        if not isinstance(change, MemberChanged) or not old.is_failure_of(change.record.name):
            return False
        if change.record.is_forcibly_removed:
            return False  # `forget` raises the disk's number, so that the old disk can't return.
        return not old.returned and 0 < old.epoch < change.record.directory_epoch

    def _returns_as_new_process(self) -> bool:
        old, node = self.incident, self.cluster.node(self.subject)
        if (
            old.sides
            or old.is_network_wide
            or node.external
            or old.returned
            or not self["back"].began
        ):
            return False
        return self.has_restarted

    def _causing_fact_ids(self, observer: NodeId) -> tuple[FactId, ...]:
        if observer != self.fact.node:
            return ()
        return (self.fact.id, *self.fact.causes)[:CAUSES_MAX]


def close_previous_incident(
    incident: Incident, cluster: ObservedCluster, fact: Fact, boot_epoch: int
) -> Incident:
    """Close a member's previous incident, because the member has failed again. `boot_epoch` identifies
    the boot in which the new failure occurred.
    """
    update = IncidentUpdate(incident, cluster, fact)
    back = incident.stage("back")
    if back.open and incident.epoch < boot_epoch > cluster.node(incident.subject).epoch:
        # Nodes keep their facts in memory, so the only trace of the intermediate epoch is that
        # other nodes saw it alive.
        update.end_stage("back", back.began)
        update.finish(back.began)
        closed = update.to_incident()
        # The counts include events of the next failure, so reset them.
        milestones = (
            replace(milestone, count=0)
            if milestone.at <= closed.ended
            else Milestone(milestone.name)
            for milestone in closed.milestones
        )
        return replace(closed, milestones=tuple(milestones))
    update.finish(fact.at, false_alarm=incident.false_alarm)
    closed = update.to_incident()
    return replace(closed, interrupted=True) if incident.stage("back").began else closed
