"""A fake cluster that generates, in virtual time, the events (facts) that real nodes report.

It tracks each node's membership view, hint counts and sequence numbers. A scenario in
`tests.tui.story` decides what happens and when.
"""

from __future__ import annotations

import hashlib
from functools import lru_cache
from random import Random
from typing import Final

from msgspec.structs import replace

from cluster.config import DEMO, ArchitectureConfig, ArchitectureName
from cluster.facts.envelope import Fact, FactId, Payload
from cluster.facts.node import (
    FaultInjected,
    HintsDelivered,
    HintStored,
    MemberChanged,
    MessageReceived,
    MessageSent,
    MetricsReported,
    NodeStarted,
    RingChanged,
    SnapshotTaken,
    SuspicionEvidence,
    SuspicionRaised,
    UpdateSource,
)
from cluster.facts.observer import HttpConnectionLost, ProcessObserved, WorkloadCounted
from cluster.observe.view.model import LAB, OBSERVER
from cluster.protocol.store.ring import build_architecture_ring, build_ring
from cluster.values.members import Address, MemberRecord, MemberState, NodeId
from cluster.values.snapshot import (
    NO_MASTER,
    DurationBuckets,
    FollowedMaster,
    HintCount,
    KnownMember,
    OperationRates,
    RingTable,
    TreeComparison,
    duration_bucket_index,
)

MS: Final = 1_000
SECOND: Final = 1_000_000
BOOT_US = 110 * MS
"""Time from the launch of a process until its node starts."""
START: Final = 1_767_269_640_000_000
"""The start time of every scenario, 2026-01-01 12:14:00 UTC. It is divisible by every reporting
interval.
"""

QUIET: Final = START + 62 * SECOND
"""Nodes that start after this time restore keys from their data directories."""
ALIVE, SUSPECT, DEAD_STATE = MemberState.ALIVE, MemberState.SUSPECT, MemberState.DEAD
N4: Final = NodeId("n4")


def names(count: int) -> list[NodeId]:
    """Return the node names n1 to n<count>."""
    return [NodeId(f"n{i}") for i in range(1, count + 1)]


class Teller:
    """A fake cluster that generates the events that real nodes would report, and stores them in
    `facts`.
    """

    succeeding = True
    """Whether the workload's operations succeed."""

    def __init__(self, nodes: int = 5) -> None:
        self.names = names(nodes)
        self.architecture: ArchitectureName = "masterless"
        self.rules: dict[NodeId, FollowedMaster] = {}
        """Maps each node to the master that it follows. See `tests.cluster.observe.mastered`."""
        self.random = Random(4)
        self.facts: list[Fact] = []
        self.epoch: dict[NodeId, int] = dict.fromkeys(self.names, 0)
        self.incarnation: dict[NodeId, int] = dict.fromkeys(self.names, 0)
        self.pid: dict[NodeId, int] = {}
        self.beliefs: dict[NodeId, dict[NodeId, MemberRecord]] = {}
        self.since: dict[tuple[NodeId, NodeId], int] = {}
        self.hints: dict[NodeId, dict[NodeId, int]] = {}
        self.oldest: dict[tuple[NodeId, NodeId], int] = {}
        self.filling: dict[NodeId, int] = {}
        self.deaf: dict[NodeId, int] = {}
        """The time at which each node became unreachable."""
        self.down: set[NodeId] = set()
        self.load = 36.0
        self.chatter = 4
        """Number of sample messages between nodes to generate every 250 ms, for the whole
        cluster.
        """
        self.acknowledged = 0
        self.refused = 0
        self.audited = 0
        self._seq: dict[tuple[NodeId, int], int] = {}
        self._number: dict[NodeId, int] = {}

    # --- fact metadata ---------------------------------------------------------------------------

    def say(
        self, node: NodeId, at: int, payload: Payload, causes: tuple[FactId, ...] = ()
    ) -> FactId:
        """Record an event that a node reports. The method `sorted` later assigns its sequence
        number.
        """
        epoch = self.epoch.get(node, START)
        seq = self._seq[node, epoch] = self._seq.get((node, epoch), 0) + 1
        basis = "inferred" if node == OBSERVER else "reported"
        self.facts.append(Fact(node, epoch, seq, at, at, payload, causes, basis))
        return FactId(node, epoch, seq)

    def sorted(self) -> tuple[Fact, ...]:
        """Return all events in time order, with consecutive sequence numbers for each node."""
        ordered = sorted(self.facts, key=lambda fact: fact.at)
        seq: dict[tuple[NodeId, int], int] = {}
        renamed: dict[FactId, FactId] = {}
        for fact in ordered:
            number = seq[fact.node, fact.epoch] = seq.get((fact.node, fact.epoch), 0) + 1
            renamed[fact.id] = FactId(fact.node, fact.epoch, number)
        return tuple(
            replace(f, seq=renamed[f.id].seq, causes=tuple(renamed[c] for c in f.causes))
            for f in ordered
        )

    def member_record(
        self, name: NodeId, state: MemberState, accuser: NodeId | str = ""
    ) -> MemberRecord:
        """Return a SWIM membership record that assigns `state` to a node's current process."""
        port = 7400 + int(name[1:])
        return MemberRecord(
            name,
            self.epoch[name],
            self.incarnation[name],
            state,
            Address(f"127.0.0.1:{port}"),
            Address(f"127.0.0.1:{port + 100}"),
            NodeId(accuser),
        )

    def ring(self, node: NodeId) -> RingTable:
        """Return the ring that a node derives from its member list."""
        members = [n for n, c in self.beliefs[node].items() if c.on_ring]
        everybody = (*members, node)
        return table(everybody) if self.architecture == "masterless" else whole(everybody)

    # --- process starts and exits ----------------------------------------------------------------

    def start(self, name: NodeId, at: int) -> None:
        """Start a node."""
        self.down.discard(name)
        self.deaf.pop(name, None)
        self.epoch[name] = at
        self.incarnation[name] = 0
        self.beliefs[name] = {}
        self.hints[name] = {}
        self.filling[name] = 0
        window = self.member_record(name, ALIVE).http_address
        pid = self.pid[name] = 4100 + int(name[1:]) + (at - START) // SECOND
        self.say(LAB, at, ProcessObserved(name, "starting", pid, Address("")))
        self.say(LAB, at + 120 * MS, ProcessObserved(name, "running", pid, window))
        self.say(name, at + BOOT_US, NodeStarted("demo", pid, 0 if at < QUIET else 1_508))
        self.snapshot(name, at + 130 * MS)

    def snapshot(self, name: NodeId, at: int) -> None:
        """Record an event in which a node reports its full state."""
        own = self.member_record(name, ALIVE)
        fates = [KnownMember(own, self.epoch[name], 0)]
        fates += [
            KnownMember(c, self.since.get((name, n), at), at) for n, c in self.beliefs[name].items()
        ]
        quorum = 3 if self.architecture == "majority" else 2
        payload = SnapshotTaken(
            name, self.incarnation[name], "demo", self.pid[name], own.gossip, own.http_address,
            self.epoch[name] + BOOT_US, quorum, quorum, tuple(fates), self.ring(name), self.keys(name, at),
            tuple(range(self.filling[name])), self.depths(name), (), True,
            architecture=self.architecture, followed_master=self.rules.get(name, NO_MASTER),
        )  # fmt: skip
        self.say(name, at, payload)

    def kill(self, name: NodeId, at: int) -> None:
        """Kill a node, and record the events that report the kill."""
        self.say(LAB, at, FaultInjected("kill", name))
        self.say(LAB, at + 4 * MS, ProcessObserved(name, "gone", 0, Address("")))
        self.say(OBSERVER, at + 9 * MS, HttpConnectionLost(name))
        self.down.add(name)
        self.deaf[name] = at

    # --- membership views ------------------------------------------------------------------------

    def believe(
        self,
        node: NodeId,
        at: int,
        record: MemberRecord,
        via: UpdateSource = "gossip",
        teller: NodeId | str = "",
    ) -> FactId:
        """Update one node's member list with a new membership state for another node."""
        old = self.beliefs[node].get(record.name)
        self.beliefs[node][record.name] = record
        self.since[node, record.name] = at
        reporter = NodeId(teller) if teller else node
        state = old.state if old is not None else None
        changed = self.say(node, at, MemberChanged(record, state, via, reporter))
        if record.state is SUSPECT:
            crashed = record.name in self.down
            evidence: SuspicionEvidence = "refused" if crashed else "silent"
            wait = DEMO.membership.crash_suspicion_us if crashed else 3_100 * MS
            raised = SuspicionRaised(
                record.name, record.epoch, record.incarnation, record.accuser, evidence, at + wait
            )
            self.say(node, at, raised, (changed,))
        return changed

    def meet_all(self, at: int) -> None:
        """Let all nodes discover each other and adopt one ring."""
        for index, node in enumerate(self.names):
            for other in self.names:
                if other != node and node not in self.down:
                    late = at + (index * 37 + int(other[1:]) * 23) * MS
                    seed = NodeId("n1")
                    reporter = seed if node != seed and other != seed else other
                    self.believe(node, late, self.member_record(other, ALIVE), "pushpull", reporter)
        for index, node in enumerate(self.names):
            self.say(node, at + (420 + index * 11) * MS, RingChanged(self.ring(node), 38, 0))

    def spread(
        self,
        at: int,
        record: MemberRecord,
        steps: list[tuple[int, str, str]],
        via: UpdateSource = "gossip",
    ) -> None:
        """Spread a membership update. Each step is (delay in ms, receiver, sender). An empty sender
        means that the receiver detected the change itself.
        """
        own: UpdateSource = "probe" if record.state is SUSPECT else "timer"
        for delay, node, teller in steps:
            self.believe(
                NodeId(node), at + delay * MS, record, via if teller else own, teller or node
            )

    # --- hints and key counts --------------------------------------------------------------------

    def keep_hints(self, node: NodeId, target: NodeId, at: int, more: int) -> None:
        """Store hints for an unreachable replica."""
        depth = self.hints[node].get(target, 0)
        self.oldest.setdefault((node, target), at)
        for new in range(depth + 1, depth + more + 1):
            if new in (1, 10, 100):
                key = f"room:{self.random.randrange(12)}/a{self.random.randrange(9000)}"
                self.say(node, at, HintStored(target, key, new))
        self.hints[node][target] = depth + more

    def give_back(self, node: NodeId, target: NodeId, at: int, some: int) -> None:
        """Deliver hints that `node` stores for `target`. The parameter `some` is the maximum number
        of hints to deliver.
        """
        depth = self.hints[node].get(target, 0)
        given = min(some, depth)
        if given:
            self.hints[node][target] = depth - given
            self.say(node, at, HintsDelivered(target, given, depth - given))

    def depths(self, node: NodeId) -> tuple[HintCount, ...]:
        """Return the numbers of pending hints, as a node includes them in its periodic report."""
        held = self.hints[node].items()
        return tuple(HintCount(t, c, self.oldest[node, t]) for t, c in sorted(held) if c)

    def keys(self, node: NodeId, at: int) -> int:
        """Return the number of keys that a node stores."""
        ring = self.ring(node)
        index = ring.members.index(node)
        owned = sum(index in owners for owners in ring.owners)
        return self.acknowledged * owned // 64

    # --- periodic facts --------------------------------------------------------------------------

    def beat(self, since: int, until: int) -> None:
        """Generate the routine events between the times `since` and `until`: node metrics, messages
        between nodes, and the numbers of client operations.
        """
        period = 250 * MS
        for at in range(since, until, period):
            for index, node in enumerate(self.names):
                if node not in self.down and self.epoch[node]:
                    self.metrics_report(node, at + index * 7 * MS, period)
            for index in range(self.chatter):
                self._chatter(at + 12 * MS + index * 236 * MS // self.chatter)
            if at % (500 * MS) == 0:
                self._count(at + 3 * MS)

    def metrics_report(self, node: NodeId, at: int, period: int) -> None:
        """Add one periodic report of a node's metrics."""
        up = len(self.names) - len(self.down)
        waiting = bool(self.down) and not self._settled(at)
        puts = round(self.load / up * period / SECOND + self.random.random() - 0.5)
        p99 = self.random.randrange(240, 262) * MS if waiting else self.random.randrange(5, 12) * MS
        beliefs = self.beliefs[node]
        rows = sorted((n, c.epoch, c.incarnation, c.state) for n, c in beliefs.items())
        rows = sorted([*rows, (node, self.epoch[node], self.incarnation[node], ALIVE)])
        digest = hashlib.blake2b(repr(rows).encode(), digest_size=4).hexdigest()
        last = {n: self.random.randrange(5, 140) * MS for n in beliefs}
        payload = MetricsReported(
            interval_us=period,
            incarnation=self.incarnation[node],
            rates=OperationRates(
                puts, puts * 2, 0, 2_100, p99, 900, p99 // 2, 0, times(puts, 2_100, p99),
                times(puts * 2, 900, p99 // 2),
            ),
            sent={"ping": 1, "ack": 1, "gossip": 6 if waiting else 2, "replicawrite": puts * 2,
                  "replicaread": puts * 3, "pushpull": int(at // period % 8 == 0)},
            received={"ping": 1, "ack": 1, "gossip": 2, "replicawrite": puts * 2},
            dropped={},
            bytes_out=puts * 900 + 700,
            bytes_in=puts * 880 + 690,
            untraced=3,
            keys=self.keys(node, at),
            receiving=self.filling[node],
            hints=self.depths(node),
            last_contact={n: min(at - last[n], self.deaf.get(n, at)) for n in beliefs},
            view=digest,
            ring=self.ring(node).digest,
            lag_us=self.random.randrange(200, 1_900),
            resident_bytes=33_000_000 + int(node[1:]) * 210_000,
            trees=self.trees(node, at),
            bytes_by_kind={"ping": 90, "ack": 80, "gossip": 900 if waiting else 260,
                     "replicawrite": puts * 560, "replicaread": puts * 300,
                     "pushpull": 700 * int(at // period % 8 == 0)},
            round_trips={n: 400 + 60 * int(n[1:]) for n in beliefs if n not in self.down},
            disk_bytes=puts * 420,
        )  # fmt: skip
        self.say(node, at, payload)

    def trees(self, node: NodeId, at: int) -> tuple[TreeComparison, ...]:
        """Return the results of a node's Merkle tree comparisons with its peers. Replicas
        differ while hints are undelivered.
        """
        compared = at - at % (2 * SECOND)
        differ = {n: int(any(held.get(n) for held in self.hints.values())) for n in self.names}
        return tuple(
            TreeComparison(peer, compared, 38, differ[peer] or differ[node])
            for peer in sorted(self.beliefs[node])
            if peer not in self.down and self.epoch[peer] < compared
        )

    def _settled(self, at: int) -> bool:
        """Return whether all nodes consider the stopped nodes dead."""
        return all(
            self.beliefs[n][d].state >= DEAD_STATE
            for n in self.names if n not in self.down
            for d in self.down if d in self.beliefs[n]
        )  # fmt: skip

    def _chatter(self, at: int) -> None:
        """Record sample messages between nodes. Each has a send event, and also a receive event
        if the receiver is running.
        """
        alive = [n for n in self.names if n not in self.down and self.epoch[n]]
        if len(alive) < 2:
            return
        sender = self.random.choice(alive)
        others = [n for n in self.names if n != sender and self.epoch[n]]
        to = others[self.random.randrange(len(others))]
        kind = ("ping", "gossip", "replicawrite", "replicaread")[self.random.randrange(4)]
        number = self._number[sender] = self._number.get(sender, 0) + 3
        key = f"room:{number % 12}/a{number}" if kind.startswith("replica") else ""
        sent = self.say(sender, at, MessageSent(number, to, kind, 0, key))
        if to not in self.down:
            took = self.random.randrange(300, 1_800)
            arrived = MessageReceived(sender, self.epoch[sender], number, kind)
            self.say(to, at + took, arrived, (sent,))

    def _count(self, at: int) -> None:
        """Add a report of the workload's operation counts."""
        tried = round(self.load / 2)
        made = tried if self.succeeding else 0
        self.acknowledged += made
        self.refused += tried - made
        counted = WorkloadCounted(
            self.acknowledged,
            0,
            self.refused,
            0 if self.audited else -1,
            self.audited,
            500 * MS,
            tried,
            made,
        )
        self.say(LAB, at, counted)


def times(count: int, most_us: int, last_us: int) -> DurationBuckets:
    """Return a latency histogram of `count` requests, of which one takes `last_us` and the rest
    take `most_us`. The histogram is empty for fewer than two requests.
    """
    return (
        {duration_bucket_index(most_us): count - 1, duration_bucket_index(last_us): 1}
        if count > 1
        else {}
    )


@lru_cache(maxsize=32)
def whole(members: tuple[NodeId, ...]) -> RingTable:
    """Return the partition table of a cluster in which every node stores every partition."""
    kind = ArchitectureConfig(kind="failover", founders=members)
    ring = build_architecture_ring(kind, DEMO.ring, members)
    everybody = tuple(range(len(ring.members)))
    return RingTable(ring.digest, ring.members, 64, ring.replicas, (everybody,) * 64)


@lru_cache(maxsize=32)
def table(members: tuple[NodeId, ...]) -> RingTable:
    """Return the ring table for a set of members."""
    ring = build_ring(members, 64, 3, DEMO.ring.load_slack)
    index = {name: i for i, name in enumerate(ring.members)}
    owners = tuple(tuple(index[o] for o in held) for held in ring.owners)
    return RingTable(ring.digest, ring.members, 64, ring.replicas, owners)
