"""Folds a node's own facts into its row: membership, ring, transfers, hints and faults.

Each function takes the row before a fact and returns the row after it. A node's facts arrive in
order, so the latest one wins. Facts from an earlier epoch are filtered out before they get here.
This module also counts membership opinions, and records when each node was last seen.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from cluster.analysis.member_views import changed_names
from cluster.facts import (
    Fact,
    FaultHealed,
    FaultInjected,
    HintsDelivered,
    HintsHandedOver,
    HintStored,
    MemberChanged,
    MessageDropped,
    NodeStarted,
    PartitionFilled,
    PulseReported,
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
from cluster.membership.members import MemberState, NodeId
from cluster.snapshot import HintCount, RingTable, TransferRow, TreeComparison
from tui.status.state.agreement import (
    RECENT_US,
    connected_components,
    considered_dead_by,
    is_live,
    summarize_opinions,
)
from tui.view.model import SAMPLES_US, Belief, NodeView, Sample
from tui.view.trace import family_totals

Value = tuple[int, MemberState]
"""The epoch and the state of a member, as one observer sees them."""
SUSPECT: Final = MemberState.SUSPECT
DEAD: Final = MemberState.DEAD
REMOVED: Final = MemberState.REMOVED
NOTHING: Final[Mapping[NodeId, Belief]] = {}
OTHER_SECRETS_MAX: Final = 64


class NodeRows(dict[NodeId, NodeView]):
    """A dictionary of node views that records which entries were written during a batch of facts."""

    def __init__(self, rows: Mapping[NodeId, NodeView]) -> None:
        super().__init__(rows)
        self.written: set[NodeId] = set()

    def __setitem__(self, name: NodeId, row: NodeView) -> None:
        self.written.add(name)
        super().__setitem__(name, row)


class OpinionCounts:
    """Counts how many live nodes see each member in each state. The counts are computed on demand
    during one call of `fold`.
    """

    def __init__(self, rows: NodeRows) -> None:
        self._rows = rows
        self._live: dict[NodeId, Mapping[NodeId, Belief]] = {}
        """The membership row of each live observer, as it was last counted."""
        self._epochs: dict[NodeId, int] = {}
        """The epoch of each live observer."""
        self._columns: dict[NodeId, Counter[Value]] = {}
        self._dissenting: set[NodeId] = set()
        self._accused: set[NodeId] = set()
        """Members that most of the observers who know them consider suspect, dead or removed."""
        self._partial: set[NodeId] = set()
        """Members that some live observers know and others don't."""
        self._partial_dissent: tuple[frozenset[NodeId], dict[NodeId, bool]] = frozenset(), {}
        """A cache of whether nodes disagree about each member that only some nodes know, with the
        set of `outcasts` for which the cache is valid.
        """
        self._dead: dict[NodeId, set[NodeId]] = {}
        """The members that each live observer considers dead."""
        self._mutual: set[tuple[NodeId, NodeId]] = set()
        """Pairs of live observers that consider each other dead."""
        self._split: bool | None = False
        """Whether the cluster is split, or None if that must be recomputed."""
        self._silent_at = 0
        """The earliest time at which a live observer can have been silent for too long."""

    def count(self, at: int) -> None:
        """Update the counts for all nodes whose views have changed."""
        rows, stale = self._rows, self._rows.written
        if at > self._silent_at:
            all_names = set(rows)
            stale = all_names if not self._columns else stale | set(self._live)
        changed: set[NodeId] = set()
        for name in stale & rows.keys():
            row = rows[name]
            if is_live(row, at):
                self._add_observer(name, row, changed)
            elif name in self._live:
                self._remove_observer(name, changed)
            if name not in self._columns:
                self._columns[name] = self._count_column(name)
                changed.add(name)
        self._rows.written = set()
        if at > self._silent_at:
            last = min((rows[name].reported_at for name in self._live), default=at)
            self._silent_at = last + RECENT_US
        for name in changed:
            self._classify_column(name)

    @property
    def outcasts(self) -> frozenset[NodeId]:
        """The running nodes that most of their peers consider suspect, dead or removed."""
        accused = self._accused & self._live.keys()
        return frozenset(accused) if len(accused) < len(self._live) else frozenset()

    @property
    def dissent(self) -> bool:
        """Whether any reporting node disagrees with the majority about the state of a member."""
        if self._dissenting:
            return True
        if not self._partial:
            return False
        outcasts = self.outcasts
        if self._partial_dissent[0] != outcasts:
            self._partial_dissent = outcasts, {}
        known = self._partial_dissent[1]
        observers = tuple(name for name in self._rows if name in self._live)
        for name in self._partial:
            if name not in known:
                known[name] = summarize_opinions(name, self._rows, observers, outcasts).dissent > 0
            if known[name]:
                return True
        return False

    @property
    def split(self) -> bool:
        """Whether the cluster is split into two or more groups, as in `agreement.divided`."""
        if self._split is None:
            self._split = self._divided()
        return self._split

    def _divided(self) -> bool:
        rows = self._rows
        if not any(
            a in considered_dead_by(rows, b, (a,)) and b in considered_dead_by(rows, a, (b,))
            for a, b in self._mutual
        ):
            return False
        live = [name for name, row in self._live.items() if row]
        cut = {
            name: considered_dead_by(rows, name, self._dead[name] & self._live.keys())
            for name in live
        }
        return len(connected_components(cut)) > 1

    # --- Rows ------------------------------------------------------------------------------------

    def _add_observer(self, name: NodeId, row: NodeView, changed: set[NodeId]) -> None:
        """Add the current member list of a live node to the counts."""
        before = self._live.get(name)
        if before is row.beliefs and self._epochs[name] == row.epoch:
            return
        if before is None:
            changed.update(self._columns)  # A new observer affects every column.
            before = self._live[name] = NOTHING
            self._dead[name] = set()
            self._split = None
        if self._epochs.get(name) != row.epoch:
            self._epochs[name] = row.epoch
            self._split = None
        self._live[name] = row.beliefs
        self._count_changes(name, before, row.beliefs, changed)

    def _remove_observer(self, name: NodeId, changed: set[NodeId]) -> None:
        self._count_changes(name, self._live[name], NOTHING, changed)
        del self._live[name], self._dead[name], self._epochs[name]
        changed.update(self._columns)
        self._split = None

    def _count_changes(
        self,
        observer: NodeId,
        before: Mapping[NodeId, Belief],
        after: Mapping[NodeId, Belief],
        changed: set[NodeId],
    ) -> None:
        """Update the counts for the entries that differ between two versions of a node's member
        list.
        """
        for name in changed_names(before, after):
            old, new = before.get(name), after.get(name)
            column = self._columns.get(name)
            if column is not None:
                if old is not None:
                    _decrement(column, (old.epoch, old.state))
                if new is not None:
                    column[new.epoch, new.state] += 1
                changed.add(name)
            dead = new is not None and DEAD <= new.state <= REMOVED
            if dead or (old is not None and DEAD <= old.state <= REMOVED):
                self._set_dead(observer, name, dead=dead)

    def _set_dead(self, observer: NodeId, subject: NodeId, *, dead: bool) -> None:
        """Record whether an observer considers a member dead."""
        pair = (observer, subject) if observer < subject else (subject, observer)
        if not dead:
            self._dead[observer].discard(subject)
            self._mutual.discard(pair)
            self._split = None if self._split else self._split
            return
        self._dead[observer].add(subject)
        if subject in self._live and observer in self._dead[subject]:
            self._mutual.add(pair)
        if self._mutual and not self._split:
            self._split = None

    # --- Columns ---------------------------------------------------------------------------------

    def _count_column(self, name: NodeId) -> Counter[Value]:
        """Recount how many live nodes see a member in each state."""
        beliefs = (row.get(name) for row in self._live.values())
        return Counter([(b.epoch, b.state) for b in beliefs if b is not None])

    def _classify_column(self, name: NodeId) -> None:
        """Recompute three flags for one member: the nodes disagree about its state, most nodes
        consider it suspect or dead, and some nodes don't know it.
        """
        column = self._columns[name]
        others = len(self._live) - (name in self._live)
        known = column.total()
        voters = known and others
        if known and known < others:
            self._partial.add(name)
            self._partial_dissent[1].pop(name, None)
            voters = known if max(column)[1] >= REMOVED else others
        else:
            self._partial.discard(name)
        dissents = known == others and len(column) > 1
        (self._dissenting.add if dissents else self._dissenting.discard)(name)
        accusers = sum(n for (_, state), n in column.items() if SUSPECT <= state <= REMOVED)
        (self._accused.add if 2 * accusers > voters else self._accused.discard)(name)


def _decrement(column: Counter[Value], value: Value) -> None:
    left = column[value] - 1
    if left:
        column[value] = left
    else:
        del column[value]


NEW_BELIEF = Belief(MemberState.ALIVE, 0, 0, 0, NodeId(""), "boot", NodeId(""))


def restarted_row(node: NodeView, epoch: int) -> NodeView:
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
    )


def started(node: NodeView, fact: Fact, payload: NodeStarted) -> NodeView:
    return replace(
        node,
        profile=payload.profile,
        pid=payload.pid,
        started_at=fact.at,
        keys=payload.restored_keys,
    )


def snapshot(node: NodeView, fact: Fact, payload: SnapshotTaken) -> NodeView:
    beliefs: dict[NodeId, Belief] = {}
    heard: dict[NodeId, int] = {}
    departed = False
    ringless = not payload.ring.partitions or payload.ring.undivided
    for member in payload.members:
        claim = member.claim
        if claim.name == node.name:
            departed = claim.state is MemberState.LEFT
            continue
        if claim.forgotten:
            continue
        heard[claim.name] = member.heard
        old = node.beliefs.get(claim.name)
        if old is not None and (old.state, old.epoch) == (claim.state, claim.epoch):
            beliefs[claim.name] = replace(old, incarnation=claim.incarnation)
            continue
        beliefs[claim.name] = Belief(
            claim.state,
            claim.epoch,
            claim.incarnation,
            member.since or fact.at,
            claim.accuser,
            "boot",
            NodeId(""),
        )
    return replace(
        node,
        incarnation=payload.incarnation,
        profile=payload.profile,
        pid=payload.pid,
        gossip=payload.gossip,
        window=payload.window,
        started_at=payload.started_at,
        beliefs=beliefs,
        heard=heard,
        ring=None if ringless else payload.ring,
        ringless=ringless,
        keys=payload.keys,
        filling=len(payload.filling),
        filling_partitions=payload.filling,
        waiting_on=node.waiting_on if payload.filling else "",
        transfers={item.partition: item for item in payload.transfers},
        drain=payload.drain,
        stock=payload.stock,
        hints=payload.hints,
        faults=payload.faults,
        faults_allowed=payload.faults_allowed,
        write_quorum=payload.write_quorum,
        read_quorum=payload.read_quorum,
        departed=departed,
        trees=payload.trees,
        architecture=payload.architecture,
        rule=payload.rule,
        telling=payload.telling,
        refused_at=fact.at if payload.trouble else node.refused_at,
        refusal=payload.trouble or node.refusal,
        disk_full=payload.disk_full if payload.trouble else node.disk_full,
        new_disks=payload.new_disks,
        unproven=payload.unproven,
        told_from=fact.at,
        other_secrets=payload.other_secrets,
        recent=payload.recent,
        path_problems=payload.path_problems,
        room_code=payload.room_code,
        voting=payload.voting,
    )


def message_dropped(node: NodeView, fact: Fact, payload: MessageDropped) -> NodeView:
    if not payload.other_secret:
        return node
    latest = [item for item in node.other_secrets.items() if item[0] != payload.peer]
    latest = [*latest[1 - OTHER_SECRETS_MAX :], (payload.peer, fact.at)]
    return replace(node, other_secrets=dict(latest))


def pulse(node: NodeView, fact: Fact, payload: PulseReported) -> NodeView:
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
        weights=family_totals(payload.weights),
        disk_bytes=payload.disk_bytes,
    )
    samples = node.samples
    oldest = fact.at - SAMPLES_US
    first = 0
    while first < len(samples) and samples[first].at < oldest:
        first += 1
    return replace(
        node,
        incarnation=payload.incarnation,
        keys=payload.keys,
        filling=payload.filling,
        filling_partitions=node.filling_partitions if payload.filling else (),
        waiting_on=node.waiting_on if payload.filling else "",
        transfers=node.transfers if payload.filling else {},
        hints=payload.hints,
        heard={**node.heard, **payload.heard},
        view_digest=payload.view,
        health=payload.health,
        samples=(*samples[first:], sample),
        trees=payload.trees,
        queue=payload.queue,
        rooms=payload.rooms,
        topics=payload.topics,
        rooms_us=payload.interval_us,
        round_trips={**node.round_trips, **payload.round_trips},
        extras=payload.extras,
        processes=payload.processes or node.processes,
        applications=payload.applications or node.applications,
        refused_at=fact.at if payload.trouble else node.refused_at,
        refusal=payload.trouble or node.refusal,
        disk_full=payload.disk_full if payload.trouble else node.disk_full,
        new_disks=payload.new_disks,
        unproven=payload.unproven,
        recent=payload.recent,
        path_problems=payload.path_problems,
        room_code=payload.room_code,
        voting=payload.voting,
    )


def member_changed(node: NodeView, fact: Fact, payload: MemberChanged) -> NodeView:
    claim = payload.claim
    if claim.name == node.name:
        return replace(node, departed=claim.state is MemberState.LEFT)
    if claim.forgotten:
        beliefs = {name: belief for name, belief in node.beliefs.items() if name != claim.name}
        return replace(node, beliefs=beliefs)
    old = node.beliefs.get(claim.name, NEW_BELIEF)
    same = (old.state, old.epoch) == (claim.state, claim.epoch)
    same_suspicion = same and old.incarnation == claim.incarnation
    new = Belief(
        state=claim.state,
        epoch=claim.epoch,
        incarnation=claim.incarnation,
        since=old.since if same else fact.at,
        accuser=claim.accuser,
        via=payload.via,
        teller=payload.teller,
        deadline=old.deadline if same_suspicion else 0,
        confirmations=old.confirmations if same_suspicion else 0,
    )
    return replace(node, beliefs={**node.beliefs, claim.name: new})


def suspicion_raised(node: NodeView, fact: Fact, payload: SuspicionRaised) -> NodeView:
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


def suspicion_confirmed(node: NodeView, _: Fact, payload: SuspicionConfirmed) -> NodeView:
    belief = node.beliefs.get(payload.subject)
    if belief is None or belief.state is not MemberState.SUSPECT:
        return node
    new = replace(belief, deadline=payload.deadline, confirmations=payload.confirmations)
    return replace(node, beliefs={**node.beliefs, payload.subject: new})


def ring_changed(node: NodeView, _: Fact, payload: RingChanged) -> NodeView:
    if payload.ring.undivided:
        return node
    gained = _owned(payload.ring, node.name) - _owned(node.ring, node.name)
    waiting = {*node.filling_partitions, *gained} & _owned(payload.ring, node.name)
    if not payload.gained:
        waiting &= set(node.filling_partitions)
    return replace(
        node,
        ring=payload.ring,
        filling_partitions=tuple(sorted(waiting)),
        filling=len(waiting),
        transfers={p: item for p, item in node.transfers.items() if p in waiting},
    )


def partition_filled(node: NodeView, _: Fact, payload: PartitionFilled) -> NodeView:
    if not payload.remaining:
        return replace(node, filling=0, filling_partitions=(), waiting_on="", transfers={})
    return replace(
        node,
        filling=payload.remaining,
        filling_partitions=tuple(p for p in node.filling_partitions if p != payload.partition),
        transfers={p: item for p, item in node.transfers.items() if p != payload.partition},
    )


Transferring = (
    TransferStarted
    | TransferProgressed
    | TransferWaited
    | TransferStalled
    | TransferCancelled
    | TransferResumed
)


def transfer_changed(node: NodeView, _: Fact, payload: Transferring) -> NodeView:
    partition = payload.partition
    old = node.transfers.get(partition)
    if old is None:
        old = TransferRow(partition, "queued", NodeId(""), (), 0, 0, 0, 0, None, "")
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
        case TransferStalled():
            new = replace(idle, state="queued", waiting_on="")
        case TransferCancelled():
            new = replace(idle, state="cancelled", waiting_on="cancelled by the operator")
        case TransferResumed():
            new = replace(idle, state="queued", waiting_on="")
    return replace(node, transfers={**node.transfers, partition: new})


def _owned(ring: RingTable | None, name: NodeId) -> set[int]:
    if ring is None or name not in ring.members:
        return set()
    index = ring.members.index(name)
    return {partition for partition, owners in enumerate(ring.owners) if index in owners}


def hints_changed(
    node: NodeView, fact: Fact, payload: HintStored | HintsDelivered | HintsHandedOver
) -> NodeView:
    depth = payload.depth if isinstance(payload, HintStored) else payload.remaining
    old = next((d for d in node.hints if d.target == payload.target), None)
    others = [d for d in node.hints if d.target != payload.target]
    if depth:
        others.append(HintCount(payload.target, depth, old.oldest_at if old else fact.at))
    return replace(node, hints=tuple(sorted(others, key=lambda d: d.target)))


def tree_compared(node: NodeView, fact: Fact, payload: TreeCompared) -> NodeView:
    others = [comparison for comparison in node.trees if comparison.peer != payload.peer]
    old = next((comparison for comparison in node.trees if comparison.peer == payload.peer), None)
    shared = old.shared if old is not None else payload.partitions
    others.append(TreeComparison(payload.peer, fact.at, shared, payload.left))
    return replace(node, trees=tuple(sorted(others, key=lambda comparison: comparison.peer)))


def fault_injected(node: NodeView, _: Fact, payload: FaultInjected) -> NodeView:
    """Add the description of an injected network fault to the node's view."""
    description = f"{payload.kind} {' '.join(payload.peers) or payload.detail}".strip()
    return node if description in node.faults else replace(node, faults=(*node.faults, description))


def fault_healed(node: NodeView, _: Fact, payload: FaultHealed) -> NodeView:
    heals_all = payload.kind == "heal"
    kept = () if heals_all else tuple(f for f in node.faults if not f.startswith(payload.kind))
    return replace(node, faults=kept)


class LastSeen:
    """Collects the times at which nodes last reported and last heard from their peers.

    Most facts are messages, and rebuilding a row for each would take a third of the fold's time.
    The times are therefore collected here, and `flush` writes them before any row is read. An
    instance exists only during one call of `fold`.
    """

    def __init__(self, nodes: dict[NodeId, NodeView]) -> None:
        self._nodes = nodes
        self._reported_at: dict[NodeId, int] = {}
        self._heard: dict[NodeId, dict[NodeId, int]] = {}

    def record_report(self, fact: Fact) -> bool:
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

    def record_message(self, node: NodeId, sender: NodeId, at: int) -> None:
        """Record when a node last received a message from `sender`. A time that is older than the
        recorded one is ignored.
        """
        heard = self._heard.get(node)
        if heard is None:
            heard = self._heard[node] = {}
            self._reported_at.setdefault(node, 0)
        if at > heard.get(sender, 0):
            heard[sender] = at

    def flush(self) -> None:
        """Write the collected times into the node views."""
        for name, at in self._reported_at.items():
            node = self._nodes[name]
            heard = node.heard
            if name in self._heard:
                newer = {s: t for s, t in self._heard[name].items() if t > heard.get(s, 0)}
                heard = {**heard, **newer} if newer else heard
            if at > node.reported_at or heard is not node.heard:
                reported = max(at, node.reported_at)
                self._nodes[name] = replace(node, reported_at=reported, heard=heard)
        self._reported_at.clear()
        self._heard.clear()
