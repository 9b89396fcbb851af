"""Folds a node's own facts into its row: membership, ring, transfers, hints and faults.

Each function takes the row before a fact and returns the row after it. A node's facts arrive in
order, so the latest one wins. Facts from an earlier epoch are filtered out before they get here.
This module also records when each node was last seen.
"""

from __future__ import annotations

from bisect import insort
from collections.abc import Iterable
from itertools import dropwhile
from statistics import mode
from typing import Final

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import (
    FaultHealed,
    FaultInjected,
    HintsDelivered,
    HintsHandedOver,
    HintStored,
    MemberChanged,
    MessageDropped,
    MetricsReported,
    NodeStarted,
    PartitionFilled,
    RingChanged,
    SnapshotTaken,
    SuspicionConfirmed,
    SuspicionRaised,
    TransferCancelled,
    TransferProgressed,
    TransferResumed,
    TransferStalled,
    TransferStarted,
    TransferWaited,
    TreeCompared,
)
from cluster.observe.fold.older_faults import older_faults_after
from cluster.observe.state.data.placement import partitions_by_node
from cluster.observe.view.model import SAMPLES_US, Belief, NodeView, Sample
from cluster.observe.view.trace import message_counts_by_family
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import FollowedMaster, HintCount, TransferRow, TreeComparison

OTHER_SECRETS_MAX: Final = 64
RING_SETTLED_US: Final = 2_000_000
"""Ring changes that follow each other or a start sooner than this count as one change."""


NEW_BELIEF = Belief(MemberState.ALIVE, 0, 0, 0, NodeId(""), "boot", NodeId(""))


def reset_after_restart(node: NodeView, epoch: int) -> NodeView:
    """Return a fresh view for a restarted node, without the state from before the restart."""
    return NodeView(
        name=node.name,
        epoch=epoch,
        profile=node.profile,
        pid=node.pid,
        gossip=node.gossip,
        window=node.window,
        process=node.process,
        process_since=node.process_since,
        samples=node.samples,
        write_quorum=node.write_quorum,
        read_quorum=node.read_quorum,
        architecture=node.architecture,
        disk=node.disk,
        had_keys=node.had_keys or node.keys > 0,
        emptied=node.emptied,
    )


def apply_node_start(node: NodeView, fact: Fact, payload: NodeStarted) -> NodeView:
    return replace(
        node,
        profile=payload.profile,
        pid=payload.pid,
        started_at=fact.at,
        keys=payload.restored_keys,
    )


def _with_reported_state(
    node: NodeView, fact: Fact, report: SnapshotTaken | MetricsReported
) -> NodeView:
    """Return the row with the fields that both snapshots and periodic reports contain."""
    return replace(
        node,
        incarnation=report.incarnation,
        keys=report.keys,
        waiting_on=node.waiting_on if report.receiving else "",
        hints=report.hints,
        trees=report.trees,
        disk_error_at=fact.at if report.disk_error else node.disk_error_at,
        refusal=report.disk_error or node.refusal,
        disk_full=report.disk_full if report.disk_error else node.disk_full,
        disk_cause=report.disk_cause if report.disk_error else node.disk_cause,
        disk_usage=report.disk_usage,
        protection=report.protection,
        new_disks=report.new_disks,
        unproven=report.unproven,
        lost_partitions=report.lost_partitions,
        other_clusters=report.other_clusters,
        discarded_writes=report.discarded_writes,
        blocked_keys=report.blocked_keys,
        repeated_restarts=report.repeated_restarts,
        returned_empty=report.returned_empty,
        recent=report.recent.later_by(node.clock_correction_us),
        path_problems=report.path_problems,
        room_code=report.room_code,
        voting=report.voting,
        held_timers=report.held_timers,
        hold_expired_at=report.hold_expired_at,
        cluster_options=report.cluster_options,
        has_wrong_options=report.has_wrong_options,
        awaited_members=report.awaited_members,
        refused_nodes=report.refused_nodes,
        unseen_members=report.unseen_members,
        damaged_partitions=report.damaged_partitions,
        rejoin_wait=report.rejoin_wait,
        figures=report.figures,
    )


def apply_snapshot(node: NodeView, fact: Fact, payload: SnapshotTaken) -> NodeView:
    beliefs: dict[NodeId, Belief] = {}
    heard: dict[NodeId, int] = {}
    forgotten_peers: dict[NodeId, int] = {}
    departed, stopped_epoch = False, None
    ringless = not payload.ring.partitions or payload.ring.is_single_shard
    for member in payload.members:
        record = member.record
        if record.name == node.name:
            departed = record.state is MemberState.LEFT
            stopped_epoch = fact.epoch if record.has_stopped else None
            continue
        if record.is_forcibly_removed:
            forgotten_peers[record.name] = record.epoch
            continue
        heard[record.name] = member.last_contact
        old = node.beliefs.get(record.name)
        if old is not None and (old.state, old.epoch) == (record.state, record.epoch):
            beliefs[record.name] = replace(
                old,
                incarnation=record.incarnation,
                is_draining=record.draining,
                is_drain_complete=record.is_drain_complete,
                might_have_unique_writes=record.might_have_unique_writes,
            )
            continue
        since = member.since or fact.at
        beliefs[record.name] = Belief(
            state=record.state,
            epoch=record.epoch,
            incarnation=record.incarnation,
            since=since,
            accuser=record.accuser,
            via="boot",
            learned_from=NodeId(""),
            is_draining=record.draining,
            is_drain_complete=record.is_drain_complete,
            might_have_unique_writes=record.might_have_unique_writes,
        )
    return replace(
        _with_reported_state(node, fact, payload),
        profile=payload.profile,
        pid=payload.pid,
        gossip=payload.gossip,
        window=payload.http_address,
        started_at=payload.started_at,
        version=payload.version,
        restarts=payload.restarts,
        is_joining=payload.is_joining,
        founders=payload.founders,
        configured_replicas=payload.replicas,
        beliefs=beliefs,
        heard=heard,
        forgotten_peers=forgotten_peers,
        ring=None if ringless else payload.ring,
        ringless=ringless,
        filling=len(payload.receiving),
        filling_partitions=payload.receiving,
        transfers={item.partition: item for item in payload.transfers},
        waiting_on=_leading_wait(payload.transfers),
        drain=payload.drain,
        stock=payload.keys_by_partition,
        faults=payload.faults,
        faults_allowed=payload.faults_allowed,
        write_quorum=payload.write_quorum,
        read_quorum=payload.read_quorum,
        departed=departed,
        stopped_epoch=stopped_epoch,
        architecture=payload.architecture,
        rule=payload.followed_master,
        engine_info=payload.engine_info,
        snapshot_at=fact.at,
        other_secrets=payload.other_secrets,
    )


def _leading_wait(transfers: Iterable[TransferRow]) -> str:
    """Return what most of the blocked transfers wait for, or an empty string if none is blocked."""
    reasons = [row.waiting_on for row in transfers if row.waiting_on and row.state != "cancelled"]
    return mode(reasons) if reasons else ""


def apply_dropped_message(node: NodeView, fact: Fact, payload: MessageDropped) -> NodeView:
    if not payload.is_secret_mismatch:
        return node
    latest = [item for item in node.other_secrets.items() if item[0] != payload.peer]
    latest = [*latest[1 - OTHER_SECRETS_MAX :], (payload.peer, fact.at)]
    return replace(node, other_secrets=dict(latest))


def apply_metrics_report(node: NodeView, fact: Fact, payload: MetricsReported) -> NodeView:
    sample = Sample(
        at=fact.at,
        interval_us=payload.interval_us,
        rates=payload.rates,
        sent=payload.sent,
        bytes_out=payload.bytes_out,
        bytes_in=payload.bytes_in,
        dropped=sum(payload.dropped.values()),
        hints=sum(depth.count for depth in payload.hints),
        lag_us=payload.lag_us,
        resident_bytes=payload.resident_bytes,
        bytes_by_family=message_counts_by_family(payload.bytes_by_kind),
        disk_bytes=payload.disk_bytes,
    )
    samples = list(dropwhile(lambda each: each.at < fact.at - SAMPLES_US, node.samples))
    insort(samples, sample, key=lambda each: each.at)  # The node's clock can be set back.
    return replace(
        _with_reported_state(node, fact, payload),
        filling=payload.receiving,
        filling_partitions=node.filling_partitions if payload.receiving else (),
        transfers=node.transfers if payload.receiving else {},
        heard={**node.heard, **payload.last_contact},
        view_digest=payload.view,
        health=payload.health,
        samples=tuple(samples),
        queue=payload.queue,
        rooms=payload.rooms,
        topics=payload.topics,
        rooms_us=payload.interval_us,
        round_trips={**node.round_trips, **payload.round_trips},
        extras=payload.extras,
        processes=payload.processes or node.processes,
        applications=payload.applications or node.applications,
    )


def apply_member_change(node: NodeView, fact: Fact, payload: MemberChanged) -> NodeView:
    record = payload.record
    if record.name == node.name:
        return replace(node, departed=record.state is MemberState.LEFT)
    if record.is_forcibly_removed:
        beliefs = {name: belief for name, belief in node.beliefs.items() if name != record.name}
        forgotten_peers = {**node.forgotten_peers, record.name: record.epoch}
        return replace(node, beliefs=beliefs, forgotten_peers=forgotten_peers)
    old = node.beliefs.get(record.name, NEW_BELIEF)
    same = (old.state, old.epoch) == (record.state, record.epoch)
    same_suspicion = same and old.incarnation == record.incarnation
    new = Belief(
        state=record.state,
        epoch=record.epoch,
        incarnation=record.incarnation,
        since=old.since if same else fact.at,
        accuser=record.accuser,
        via=payload.via,
        learned_from=payload.reporter,
        deadline=old.deadline if same_suspicion else 0,
        confirmations=old.confirmations if same_suspicion else 0,
        is_draining=record.draining,
        is_drain_complete=record.is_drain_complete,
        might_have_unique_writes=record.might_have_unique_writes,
    )
    return replace(node, beliefs={**node.beliefs, record.name: new})


def apply_suspicion_raised(node: NodeView, fact: Fact, payload: SuspicionRaised) -> NodeView:
    old = node.beliefs.get(payload.subject, NEW_BELIEF)
    known = old.state is MemberState.SUSPECT and old.epoch == payload.subject_epoch
    new = replace(
        old,
        state=MemberState.SUSPECT,
        epoch=payload.subject_epoch,
        incarnation=payload.incarnation,
        since=old.since if known else fact.at,
        accuser=payload.accuser,
        deadline=payload.deadline,
        confirmations=0,
    )
    return replace(node, beliefs={**node.beliefs, payload.subject: new})


def apply_suspicion_confirmed(node: NodeView, _: Fact, payload: SuspicionConfirmed) -> NodeView:
    belief = node.beliefs.get(payload.subject)
    if belief is None or belief.state is not MemberState.SUSPECT:
        return node
    new = replace(belief, deadline=payload.deadline, confirmations=payload.confirmations)
    return replace(node, beliefs={**node.beliefs, payload.subject: new})


def apply_ring_change(node: NodeView, fact: Fact, payload: RingChanged) -> NodeView:
    if payload.ring.is_single_shard:
        return node
    owned = partitions_by_node(payload.ring).get(node.name, frozenset())
    waiting = owned.intersection(node.filling_partitions)
    # A history can lack the previous ring. Only the number of gained partitions is known then.
    is_unknown = node.ring is None and 0 < payload.gained < len(owned)
    if payload.gained and not is_unknown:
        before = partitions_by_node(node.ring) if node.ring is not None else {}
        waiting |= owned.difference(before.get(node.name, ()))
    settled = fact.at - max(node.ring_changed_at, node.started_at) >= RING_SETTLED_US
    return replace(
        node,
        ring=payload.ring,
        previous_ring=node.ring if settled else node.previous_ring,
        ring_changed_at=fact.at,
        filling_partitions=tuple(sorted(waiting)),
        filling=payload.gained if is_unknown else len(waiting),
        transfers={p: item for p, item in node.transfers.items() if p in waiting},
    )


def apply_master_change(node: NodeView, rule: FollowedMaster) -> NodeView:
    """Return the row with another master, and without the failures that it reported before."""
    return replace(node, rule=rule, figures=node.figures.without_failures())


def apply_partition_received(node: NodeView, _: Fact, payload: PartitionFilled) -> NodeView:
    if payload.lost_partitions and node.lost_partitions is not None:
        node = replace(node, lost_partitions=payload.lost_partitions)
    if not payload.remaining:
        return replace(node, filling=0, filling_partitions=(), waiting_on="", transfers={})
    return replace(
        node,
        filling=payload.remaining,
        filling_partitions=tuple(p for p in node.filling_partitions if p != payload.partition),
        transfers={p: item for p, item in node.transfers.items() if p != payload.partition},
    )


TransferEvent = (
    TransferStarted
    | TransferProgressed
    | TransferWaited
    | TransferStalled
    | TransferCancelled
    | TransferResumed
)


def apply_transfer_progress(node: NodeView, _: Fact, payload: TransferEvent) -> NodeView:
    partition = payload.partition
    old = node.transfers.get(partition)
    if old is None:
        old = TransferRow(partition, "queued", NodeId(""), (), 0, 0, 0, 0, None, "")
    wait = payload if isinstance(payload, TransferWaited) else TransferWaited(partition, "")
    old = replace(old, has_full_copy=wait.has_full_copy, awaited=wait.awaited)
    idle = replace(old, source=NodeId(""), rate=0, eta_us=None)
    match payload:
        case TransferStarted():
            new = replace(idle, state="running", source=payload.source, waiting_on="")
        case TransferProgressed():
            new = replace(
                old,
                state="running",
                source=payload.source,
                keys=payload.keys,
                size=payload.size,
                rate=payload.rate,
                eta_us=payload.eta_us,
                waiting_on="",
            )
        case TransferWaited():
            node = replace(node, waiting_on=payload.waiting_on)
            new = replace(idle, state="waiting", waiting_on=payload.waiting_on)
        case TransferStalled() | TransferResumed():
            new = replace(idle, state="queued", waiting_on="")
        case TransferCancelled():
            new = replace(idle, state="cancelled", waiting_on="cancelled by the operator")
    return replace(node, transfers={**node.transfers, partition: new})


def apply_hint_change(
    node: NodeView, fact: Fact, payload: HintStored | HintsDelivered | HintsHandedOver
) -> NodeView:
    depth = payload.depth if isinstance(payload, HintStored) else payload.remaining
    old = next((d for d in node.hints if d.target == payload.target), None)
    others = [d for d in node.hints if d.target != payload.target]
    if depth:
        others.append(HintCount(payload.target, depth, old.oldest_at if old else fact.at))
    return replace(node, hints=tuple(sorted(others, key=lambda d: d.target)))


def apply_merkle_comparison(node: NodeView, fact: Fact, payload: TreeCompared) -> NodeView:
    others = [comparison for comparison in node.trees if comparison.peer != payload.peer]
    old = next((comparison for comparison in node.trees if comparison.peer == payload.peer), None)
    shared = old.shared if old is not None else payload.partitions
    others.append(TreeComparison(payload.peer, fact.at, shared, payload.left))
    return replace(node, trees=tuple(sorted(others, key=lambda comparison: comparison.peer)))


def apply_fault_change(node: NodeView, _: Fact, payload: FaultInjected | FaultHealed) -> NodeView:
    if payload.active_faults is None:
        return replace(node, faults=older_faults_after(node.faults, payload))
    return replace(node, faults=payload.active_faults)


class LastSeenTracker:
    """Collects the times at which nodes last reported and last heard from their peers.

    Most facts are messages, and rebuilding a row for each would take a third of the fold's time.
    The times are therefore collected here, and are written before a row is read. An instance exists
    only during one call of `fold`.
    """

    def __init__(self, nodes: dict[NodeId, NodeView]) -> None:
        self._nodes = nodes
        self._reported_at: dict[NodeId, int] = {}
        self._heard: dict[NodeId, dict[NodeId, int]] = {}

    def try_record_report(self, fact: Fact) -> bool:
        """Record the time at which a node last reported an event. Return False if the node is
        unknown, is disconnected or has restarted.
        """
        name = fact.node
        node = self._nodes.get(name)
        if node is None or fact.epoch > node.epoch or not node.connected:
            return False
        if fact.at > self._reported_at.get(name, 0):
            self._reported_at[name] = fact.at
        return True

    def record_message(self, receiver: NodeId, sender: NodeId, time_us: int) -> None:
        """Record when a node last received a message from `sender`. A time that is older than the
        recorded one is ignored.
        """
        heard = self._heard.get(receiver)
        if heard is None:
            heard = self._heard[receiver] = {}
        if time_us > heard.get(sender, 0):
            heard[sender] = time_us

    def flush(self) -> None:
        """Write all collected times into the node views."""
        self.flush_report_times()
        for name in list(self._heard):
            self.flush_contacts(name)

    def flush_report_times(self) -> None:
        """Write the times of the nodes' last reports, which decide which nodes are live."""
        for name, at in self._reported_at.items():
            node = self._nodes[name]
            if at > node.reported_at:
                self._nodes[name] = replace(node, reported_at=at)
        self._reported_at.clear()

    def flush_contacts(self, name: NodeId) -> None:
        """Write the times at which one node heard from its peers. In the fold, only the facts of
        that node depend on them.
        """
        collected = self._heard.pop(name, None)
        if collected is None:
            return
        node = self._nodes[name]
        newer = {peer: at for peer, at in collected.items() if at > node.heard.get(peer, 0)}
        if newer:
            self._nodes[name] = replace(node, heard=node.heard | newer)
