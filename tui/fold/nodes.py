"""Folds a node's own facts into its row: beliefs, ring, transfers, hints, faults.

Each function takes the row as it was and returns it as it is after the fact. Facts of one node come in their order, so the
latest word wins; what an earlier life said never gets here. Also: signs of life, written into the rows in batches.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from cluster.analysis.beliefs import changed_names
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
from tui.status.agreement import RECENT_US, cut_by, is_live, judge, together
from tui.view.model import SAMPLES_US, Belief, NodeView, Sample
from tui.view.trace import weigh

# What live observers hold of each member, counted: who dissents, who is accused, whether all are split.
#
# The same that `tui.status.agreement` finds by going through the whole matrix, which after each fact of a cluster
# of hundreds took seconds. A fact changes a cell or a row, so the counts are brought up to date by what changed:
# `NodeRows` notes which rows were written. Only a column that somebody lacks is judged itself. With this, and with
# incidents at rest left alone (`cluster.analysis.incidents`), a poll of 200 observers of 300 members, 12 of which
# come or go each second, is folded in 0.2 s instead of 1.5 s.

Value = tuple[int, MemberState]
"""The life and state that an observer holds, as far as it is compared."""
SUSPECT: Final = MemberState.SUSPECT
DEAD: Final = MemberState.DEAD
REMOVED: Final = MemberState.REMOVED
NOTHING: Final[Mapping[NodeId, Belief]] = {}
OTHER_SECRETS_MAX: Final = 64


class NodeRows(dict[NodeId, NodeView]):
    """The rows of a batch, which notes which of them were written."""

    def __init__(self, rows: Mapping[NodeId, NodeView]) -> None:
        super().__init__(rows)
        self.written: set[NodeId] = set()

    def __setitem__(self, name: NodeId, row: NodeView) -> None:
        self.written.add(name)
        super().__setitem__(name, row)


class OpinionCounts:
    """Counts the opinions of one batch, when it is first asked. Lives inside one call of `fold`."""

    def __init__(self, rows: NodeRows) -> None:
        self._rows = rows
        self._live: dict[NodeId, Mapping[NodeId, Belief]] = {}
        """The row of each live observer, as it is counted."""
        self._epochs: dict[NodeId, int] = {}
        """Of the live observers."""
        self._columns: dict[NodeId, Counter[Value]] = {}
        self._dissenting: set[NodeId] = set()
        self._accused: set[NodeId] = set()
        """Whom most who hold anything of it accuse."""
        self._partial: set[NodeId] = set()
        """Members of whom some live observers hold nothing, but not all."""
        self._judged: tuple[frozenset[NodeId], dict[NodeId, bool]] = frozenset(), {}
        """Who was an outcast, and then whether each of those few columns dissents."""
        self._dead: dict[NodeId, set[NodeId]] = {}
        """Whom each live observer holds dead, whether it is live or not."""
        self._mutual: set[tuple[NodeId, NodeId]] = set()
        """Live observers that hold each other so."""
        self._split: bool | None = False
        """None: not known any more."""
        self._silent_at = 0
        """From when on somebody may have been silent for too long."""

    def count(self, at: int) -> None:
        """Bring all up to date with the rows."""
        rows, stale = self._rows, self._rows.written
        if at > self._silent_at:
            everybody = set(rows)
            stale = everybody if not self._columns else stale | set(self._live)
        changed: set[NodeId] = set()
        for name in stale & rows.keys():
            row = rows[name]
            if is_live(row, at):
                self._come(name, row, changed)
            elif name in self._live:
                self._go(name, changed)
            if name not in self._columns:
                self._columns[name] = self._counted(name)
                changed.add(name)
        self._rows.written = set()
        if at > self._silent_at:
            last = min((rows[name].reported_at for name in self._live), default=at)
            self._silent_at = last + RECENT_US
        for name in changed:
            self._weigh(name)

    @property
    def outcasts(self) -> frozenset[NodeId]:
        """As `agreement.outcasts`."""
        accused = self._accused & self._live.keys()
        return frozenset(accused) if len(accused) < len(self._live) else frozenset()

    @property
    def dissent(self) -> bool:
        """Whether any live observer differs from the majority about anybody."""
        if self._dissenting:
            return True
        if not self._partial:
            return False
        out = self.outcasts
        if self._judged[0] != out:
            self._judged = out, {}
        known = self._judged[1]
        observers = tuple(name for name in self._rows if name in self._live)
        for name in self._partial:
            if name not in known:
                known[name] = judge(name, self._rows, observers, out).dissent > 0
            if known[name]:
                return True
        return False

    @property
    def split(self) -> bool:
        """As `agreement.divided`, whether there is more than one side."""
        if self._split is None:
            self._split = self._divided()
        return self._split

    def _divided(self) -> bool:
        rows = self._rows
        if not any(
            a in cut_by(rows, b, (a,)) and b in cut_by(rows, a, (b,)) for a, b in self._mutual
        ):
            return False
        live = [name for name, row in self._live.items() if row]
        cut = {name: cut_by(rows, name, self._dead[name] & self._live.keys()) for name in live}
        return len(together(cut)) > 1

    # --- rows ------------------------------------------------------------------------------------

    def _come(self, name: NodeId, row: NodeView, changed: set[NodeId]) -> None:
        """A live observer's row, new or not."""
        before = self._live.get(name)
        if before is row.beliefs and self._epochs[name] == row.epoch:
            return
        if before is None:
            changed.update(self._columns)  # there is one more who might know of each
            before = self._live[name] = NOTHING
            self._dead[name] = set()
            self._split = None
        if self._epochs.get(name) != row.epoch:
            self._epochs[name] = row.epoch
            self._split = None
        self._live[name] = row.beliefs
        self._cells(name, before, row.beliefs, changed)

    def _go(self, name: NodeId, changed: set[NodeId]) -> None:
        self._cells(name, self._live[name], NOTHING, changed)
        del self._live[name], self._dead[name], self._epochs[name]
        changed.update(self._columns)
        self._split = None

    def _cells(
        self,
        observer: NodeId,
        before: Mapping[NodeId, Belief],
        after: Mapping[NodeId, Belief],
        changed: set[NodeId],
    ) -> None:
        """Counts the cells that differ between two states of a row."""
        for name in changed_names(before, after):
            old, new = before.get(name), after.get(name)
            column = self._columns.get(name)
            if column is not None:
                if old is not None:
                    _take(column, (old.epoch, old.state))
                if new is not None:
                    column[new.epoch, new.state] += 1
                changed.add(name)
            dead = new is not None and DEAD <= new.state <= REMOVED
            if dead or (old is not None and DEAD <= old.state <= REMOVED):
                self._cut(observer, name, dead=dead)

    def _cut(self, observer: NodeId, subject: NodeId, *, dead: bool) -> None:
        """An observer holds somebody dead, or does so no more, or of another life."""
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

    # --- columns ---------------------------------------------------------------------------------

    def _counted(self, name: NodeId) -> Counter[Value]:
        """A column from nothing."""
        held = (row.get(name) for row in self._live.values())
        return Counter([(b.epoch, b.state) for b in held if b is not None])

    def _weigh(self, name: NodeId) -> None:
        """Sums up a column anew."""
        column = self._columns[name]
        others = len(self._live) - (name in self._live)
        known = column.total()
        asked = known and others
        if known and known < others:
            self._partial.add(name)
            self._judged[1].pop(name, None)
            asked = known if max(column)[1] >= REMOVED else others
        else:
            self._partial.discard(name)
        dissents = known == others and len(column) > 1
        (self._dissenting.add if dissents else self._dissenting.discard)(name)
        accusers = sum(n for (_, state), n in column.items() if SUSPECT <= state <= REMOVED)
        (self._accused.add if 2 * accusers > asked else self._accused.discard)(name)


def _take(column: Counter[Value], value: Value) -> None:
    left = column[value] - 1
    if left:
        column[value] = left
    else:
        del column[value]


NEW_BELIEF = Belief(MemberState.ALIVE, 0, 0, 0, NodeId(""), "boot", NodeId(""))


def new_life(node: NodeView, epoch: int) -> NodeView:
    """A node that was born again: what it believed and held must be told anew."""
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
    for fate in payload.members:
        claim = fate.claim
        if claim.name == node.name:
            departed = claim.state is MemberState.LEFT
            continue
        if claim.forgotten:
            continue
        heard[claim.name] = fate.heard
        old = node.beliefs.get(claim.name)
        if old is not None and (old.state, old.epoch) == (claim.state, claim.epoch):
            beliefs[claim.name] = replace(old, incarnation=claim.incarnation)
            continue
        beliefs[claim.name] = Belief(
            claim.state,
            claim.epoch,
            claim.incarnation,
            fate.since or fact.at,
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
        transfers={each.partition: each for each in payload.transfers},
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
    latest = [each for each in node.other_secrets.items() if each[0] != payload.peer]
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
        weights=weigh(payload.weights),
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
        beliefs = {name: held for name, held in node.beliefs.items() if name != claim.name}
        return replace(node, beliefs=beliefs)
    old = node.beliefs.get(claim.name, NEW_BELIEF)
    same = (old.state, old.epoch) == (claim.state, claim.epoch)
    running = same and old.incarnation == claim.incarnation
    new = Belief(
        state=claim.state,
        epoch=claim.epoch,
        incarnation=claim.incarnation,
        since=old.since if same else fact.at,
        accuser=claim.accuser,
        via=payload.via,
        teller=payload.teller,
        deadline=old.deadline if running else 0,
        confirmations=old.confirmations if running else 0,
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
    held = node.beliefs.get(payload.subject)
    if held is None or held.state is not MemberState.SUSPECT:
        return node
    new = replace(held, deadline=payload.deadline, confirmations=payload.confirmations)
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
        transfers={p: each for p, each in node.transfers.items() if p in waiting},
    )


def partition_filled(node: NodeView, _: Fact, payload: PartitionFilled) -> NodeView:
    if not payload.remaining:
        return replace(node, filling=0, filling_partitions=(), waiting_on="", transfers={})
    return replace(
        node,
        filling=payload.remaining,
        filling_partitions=tuple(p for p in node.filling_partitions if p != payload.partition),
        transfers={p: each for p, each in node.transfers.items() if p != payload.partition},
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
    still = replace(old, source=NodeId(""), rate=0, eta_us=None)
    match payload:
        case TransferStarted():
            new = replace(still, state="running", source=payload.source, waiting_on="")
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
            new = replace(still, state="waiting", waiting_on=payload.waiting_on)
        case TransferStalled():
            new = replace(still, state="queued", waiting_on="")
        case TransferCancelled():
            new = replace(still, state="cancelled", waiting_on="cancelled by the operator")
        case TransferResumed():
            new = replace(still, state="queued", waiting_on="")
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
    others = [like for like in node.trees if like.peer != payload.peer]
    old = next((like for like in node.trees if like.peer == payload.peer), None)
    shared = old.shared if old is not None else payload.partitions
    others.append(TreeComparison(payload.peer, fact.at, shared, payload.left))
    return replace(node, trees=tuple(sorted(others, key=lambda like: like.peer)))


def fault_injected(node: NodeView, _: Fact, payload: FaultInjected) -> NodeView:
    """A fault in its own transport, in words."""
    word = f"{payload.kind} {' '.join(payload.peers) or payload.detail}".strip()
    return node if word in node.faults else replace(node, faults=(*node.faults, word))


def fault_healed(node: NodeView, _: Fact, payload: FaultHealed) -> NodeView:
    every = payload.kind == "heal"
    kept = () if every else tuple(f for f in node.faults if not f.startswith(payload.kind))
    return replace(node, faults=kept)


class LastSeen:
    """The signs of life that rows gain from facts that are not about them, and whom the node heard.

    Most facts are messages. To make a row anew for each of them was a third of what a fold cost, so they
    are gathered here and written into the rows before anybody reads one (`settle`). Lives inside one call
    of `fold`.
    """

    def __init__(self, nodes: dict[NodeId, NodeView]) -> None:
        self._nodes = nodes
        self._spoke: dict[NodeId, int] = {}
        self._heard: dict[NodeId, dict[NodeId, int]] = {}

    def spoke(self, fact: Fact) -> bool:
        """A node made a fact. False: of one unknown, unheard or born again, so look at its row."""
        name = fact.node
        node = self._nodes.get(name)
        if node is None or fact.epoch > node.epoch or not node.connected:
            return False
        if fact.at > self._spoke.get(name, 0):
            self._spoke[name] = fact.at
        return True

    def heard(self, node: NodeId, sender: NodeId, at: int) -> None:
        """A node that is known had a message. What it heard later than that stands."""
        heard = self._heard.get(node)
        if heard is None:
            heard = self._heard[node] = {}
            self._spoke.setdefault(node, 0)
        if at > heard.get(sender, 0):
            heard[sender] = at

    def settle(self) -> None:
        """Write it all into the rows."""
        for name, at in self._spoke.items():
            node = self._nodes[name]
            heard = node.heard
            if name in self._heard:
                news = {s: t for s, t in self._heard[name].items() if t > heard.get(s, 0)}
                heard = {**heard, **news} if news else heard
            if at > node.reported_at or heard is not node.heard:
                reported = max(at, node.reported_at)
                self._nodes[name] = replace(node, reported_at=reported, heard=heard)
        self._spoke.clear()
        self._heard.clear()
