"""Invariants: what no fault may ever make untrue of a simulated cluster.

Each is a class with the hooks that it needs: called with facts, with what nodes write to disk, with
clients' answers, every second, and for every key in the end, when all is healed. The first that
finds itself broken raises `InvariantBrokenError` and ends the world. To add one: write the class,
and name it in `INVARIANTS`. Those of rooms are in `cluster.sim.room_invariants`.

While the load runs only what is impossible is judged; what is missing is judged in the end.
"""

from __future__ import annotations

from typing import Final, Literal, Protocol

from msgspec import Struct

from cluster.analysis.beliefs import OBSERVED_KINDS
from cluster.analysis.history import RunHistory, text_of
from cluster.analysis.incident_stages import Incident
from cluster.analysis.incidents import IncidentLog, advance
from cluster.analysis.losses import Measures, measure
from cluster.analysis.node_clocks import in_our_time
from cluster.config import MS, SECOND
from cluster.effects import DropRecord, Persist, PutRecord
from cluster.facts import (
    Fact,
    MemberChanged,
    NodeStarted,
    PulseReported,
    RingChanged,
    SuspicionRefuted,
)
from cluster.membership.members import MemberState, NodeId
from cluster.messages import ReadResponse, WriteResponse
from cluster.sim.clients import KeyClients, KeyLog, KeyOperation, values_of
from cluster.sim.faults import Episode
from cluster.sim.world import FAULT_TELLER, Host, World
from cluster.snapshot import RingTable
from cluster.store.crdt import TYPE_OF, CounterAdd, SetAdd, Shown, typed
from cluster.store.ring import partition_of
from cluster.store.versions import Context, Sibling, Versions, has_past


class SimConfig(Struct, frozen=True):
    """The debts of a healed simulated world, and the limits of a search (`cluster.sim.trial`).

    The bounds hold for the demo profile and the named fault schedules; raising one hides a slow
    recovery, lowering it finds one.
    """

    agreed_within_us: int = 20 * SECOND
    """T1: after heal, every node runs and all hold one view and one ring."""
    filled_within_us: int = 30 * SECOND
    """From then on, every owner is readable."""
    hints_within_us: int = 30 * SECOND
    """T2: from then on, no hint waits anywhere, in memory or on disk."""
    named_within_us: int = 20 * SECOND
    """From then on (and whenever nothing was wrong for this long), every open room runs once, at
    its home."""
    equal_within_us: int = 60 * SECOND
    """T3: from then on, all owners of a key hold the same, on disk."""
    closed_within_us: int = 15 * SECOND
    """From then on, every incident record is closed."""
    answered_within_us: int = 20 * SECOND
    """A client of a healed world has its answer: a stream may still wait for a retransmission."""
    crash_known_within_us: int = 1_500 * MS
    """A crash that nothing else obscures is known to every live node."""
    silence_known_within_us: int = 5 * SECOND
    """So is a machine that is gone with its kernel: nothing but silence tells of it."""
    settled_before_us: int = 4 * SECOND
    """Nothing obscures a crash if nothing else was in force for this long before it."""
    look_every_us: int = SECOND
    """How often the queues are measured."""
    facts_shown: int = 100
    """Facts kept to be shown before a broken promise."""
    shrink_tries_max: int = 60
    """Runs that shrinking may cost; more find shorter traces, each costs about a second."""


SIM: Final = SimConfig()


ViolationCode = Literal[
    "other", "write-not-durable", "unexplained-value", "rejected-write-visible",
    "superseded-sibling", "false-absence", "limit-exceeded", "last-copy-dropped", "dot-reused",
    "counter-out-of-range", "unexplained-element", "element-lost", "element-resurrected",
    "wrong-type", "fact-gap", "epoch-not-rising", "incarnation-fell", "death-from-push-pull",
    "belief-went-back", "incarnation-raised-by-peer", "owners-differ", "write-lost", "no-incident",
    "detection-late", "value-resurrected", "owner-lacks-key", "token-not-rising",
    "token-of-other-epoch", "token-reused", "token-shared", "room-served-twice",
    "stale-token-answered", "room-not-settled", "wrong-player-count", "score-out-of-range",
    "room-unresponsive", "recovery-late", "key-unreadable", "not-formed",
    "not-linearizable", "term-shared", "founders-differ",
]  # fmt: skip
"""The way in which an invariant was violated. One invariant can report several codes."""


class InvariantBrokenError(Exception):
    """One sentence. `judge` names who found it: a shrunk run must break the same promise."""

    def __init__(
        self, judge: str, sentence: str, code: ViolationCode = "other", **numbers: int
    ) -> None:
        """`numbers` holds the measured and permitted values, for violations that have them."""
        super().__init__(sentence)
        self.judge = judge
        self.sentence = sentence
        self.code: ViolationCode = code
        self.numbers = numbers


class Injected(Protocol):
    """The part of the fault injector that invariants ask."""

    def lost_since(self, node: NodeId, since: int, key: bytes) -> bool:
        """Whether a disk has lost what it had of a key at that time."""
        ...

    def clean_kills(self, settled_us: int, within_us: int) -> list[tuple[int, Episode]]:
        """Kills that nothing else obscures, and when they were made."""
        ...


class Judged(Struct, frozen=True):
    """The part of a world that invariants look at."""

    world: World
    log: KeyLog
    faults: Injected
    write_quorum: int
    gentle: bool = False
    """Nothing fails in this world: members come and go, all else works."""
    only_kills: bool = False
    bounds: SimConfig = SIM

    def lost(self, op: KeyOperation) -> list[NodeId]:
        """Of the nodes that had a write on disk when it was acknowledged, those that have lost it."""
        return [n for n in op.proof if self.faults.lost_since(n, op.invoked, op.key.encode())]

    def excused(self, op: KeyOperation) -> bool:
        """W of the disks that proved a write were lost: the schedule broke the premise."""
        return len(self.lost(op)) >= self.write_quorum


class Invariant:
    """One promise. Override the hooks that say something about it."""

    name = ""
    """Under which its checks are counted."""

    def __init__(self, judged: Judged) -> None:
        self.judged = judged
        self.world = judged.world
        self.log = judged.log
        self.checked = 0

    def attach(self, clients: KeyClients) -> None:
        """Have the hooks called that the world and its clients call."""
        if type(self).on_fact is not Invariant.on_fact:  # there are many: each call costs
            self.world.watchers.append(self.on_fact)
        if type(self).on_persist is not Invariant.on_persist:
            self.world.persist_watchers.append(self.on_persist)
        clients.listeners.append(self)

    def on_fact(self, fact: Fact) -> None:
        """A node or the fault injector tells something."""

    def on_persist(self, host: Host, persist: Persist) -> None:
        """A node asks its disk to store or forget something, which has not been done yet."""

    def wrote(self, op: KeyOperation, response: WriteResponse) -> None:
        """A write was acknowledged."""

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None:
        """A read was answered."""

    def look(self) -> None:
        """Another second of load is over."""

    def before_heal(self) -> None:
        """The load and the faults are over; nothing has been healed yet."""

    def judge_key(self, key: str, versions: Versions, where: str) -> None:
        """All is healed, and a node shows this for a key."""

    def judge_all(self, final: dict[str, Versions]) -> None:
        """All is healed, and this is what every key holds."""

    def counts(self) -> dict[str, int]:
        return {self.name: self.checked}


def covers(context: Context, other: Context) -> bool:
    """Whether a context knows everything that another knows."""
    return all(context.get(actor, 0) >= counter for actor, counter in other.items())


class AnswerInvariant(Invariant):
    """The values that a write's acknowledgement and a read's siblings may have.

    - An acknowledged write is on W disks at that moment: durable, not only asked for.
    - What a client was told is not written is never found.
    - Nobody reads a value that nobody wrote.
    - Siblings are pairwise concurrent: none was written by a client that had seen another of them.
    """

    name = "answers"

    def __init__(self, judged: Judged) -> None:
        super().__init__(judged)
        self.found: dict[int, str] = {}
        """Writes that were read, by number, and where."""

    # --- writes --------------------------------------------------------------------------------

    def wrote(self, op: KeyOperation, response: WriteResponse) -> None:
        self.checked += 1
        world = self.world
        key = op.key.encode()
        partition = partition_of(key, world.config.ring.partitions)
        holders = [
            name
            for name, host in world.hosts.items()
            if (record := host.disk.record(partition, key)) is not None
            and covers(record.versions.context, response.context)
        ]
        lost = [n for n in response.replicas if self.judged.faults.lost_since(n, op.invoked, key)]
        needed = self.judged.write_quorum - len(lost)
        if len(holders) < needed:
            have = f"{len(holders)} ({' '.join(holders)})" if holders else "none"
            raise InvariantBrokenError(
                "durability",
                f"write {op.number} of {op.key} was acknowledged for "
                f"{' '.join(response.replicas)} while {have} of {needed} disks had it",
                "write-not-durable",
                copies=len(holders),
                needed=needed,
            )

    # --- reads ---------------------------------------------------------------------------------

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None:
        """A read was answered: look at its siblings."""
        self.judge_key(op.key, response.versions, f"read {op.number}")

    def judge_key(self, key: str, versions: Versions, where: str) -> None:
        """Judge what one replica or read shows of a key. Counters and sets are for `exact`."""
        if self.log.updates(key):
            return
        self.checked += 1
        for sibling in versions.siblings:
            if sibling.value is None:
                continue
            op = self.log.writer(key, text_of(sibling.value))
            if op is None:
                raise InvariantBrokenError(
                    "values",
                    f"{where} shows {text_of(sibling.value)} in {key}: nobody wrote it",
                    "unexplained-value",
                )
            self.found.setdefault(op.number, where)
            if op.outcome == "failed":
                self._unwritten(op)
            if len(versions.siblings) > 1:
                self._concurrent(key, sibling, op, versions, where)

    def judge_all(self, final: dict[str, Versions]) -> None:  # noqa: ARG002
        """Nothing found earlier was answered with "not written" later."""
        for number in self.found:
            op = self.log.operations[number]
            if op.outcome == "failed":
                self._unwritten(op)

    def _unwritten(self, op: KeyOperation) -> None:
        raise InvariantBrokenError(
            "outcome",
            f'write {op.number} of {op.key} was answered with "not written", '
            f"and {self.found[op.number]} shows it",
            "rejected-write-visible",
        )

    def _concurrent(
        self, key: str, sibling: Sibling, op: KeyOperation, versions: Versions, where: str
    ) -> None:
        for other in versions.siblings:
            if other is not sibling and op.context.get(other.actor, 0) >= other.counter:
                old = "a tombstone" if other.value is None else text_of(other.value)
                raise InvariantBrokenError(
                    "siblings",
                    f"{where} shows {old} beside write {op.number} of {key}, whose "
                    "client had read it: one supersedes the other",
                    "superseded-sibling",
                )


class AbsenceInvariant(Invariant):
    """Nobody is told that a key was never written while W of its owners have it on disk, or W members of whom
    the answer names none as out of reach.

    Owners are those of the ring that the answering node follows; members also those that it has yet to put there.
    Where nothing fails no write may be missed.
    """

    name = "absences"

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None:
        node = self.world.host(op.node).node
        if has_past(response.versions) or op.tries != 1 or node is None:
            return
        self.checked += 1
        changes = self.log.changes.get(op.key, [])
        if any(change.kind == "delete" and change.possible for change in changes):
            return
        ring = node.placement.ring
        holders = ring.owners[partition_of(op.key.encode(), ring.partitions)]
        if not response.out_of_reach:
            holders = (*ring.members, *node.members.ring_members())
        for change in changes:
            if change.outcome != "ok" or change.ended >= op.invoked or self.judged.excused(change):
                continue
            have = [n for n in change.proof if n in holders and n not in self.judged.lost(change)]
            if self.judged.gentle or len(have) >= self.judged.write_quorum:
                raise InvariantBrokenError(
                    "absences",
                    f"read {op.number} of {op.key} was told by {op.node} that it was never written; "
                    f"{change.kind} {change.number} had been acknowledged for "
                    f"{' '.join(change.proof)}",
                    "false-absence",
                )


TIMERS_BASE: Final = 64
"""Periodic timers, probes and retries that do not grow with the cluster."""
TIMERS_PER_MEMBER: Final = 8


class QueueInvariant(Invariant):
    """No queue of a node grows past what its configuration says."""

    name = "bounds"

    def look(self) -> None:
        for host in self.world.hosts.values():
            if host.node is not None:
                self._look_at(host)

    def _look_at(self, host: Host) -> None:
        node = host.node
        assert node is not None
        self.checked += 1
        data = self.world.config.data
        operations = len(node.coordinator.operations.open)
        _within(host, "open operations", operations, data.operations_max)
        # A batch that went home makes room; if the disk then refuses to forget it, it is back.
        hints_max = data.hints_max + data.hint_batch
        for depth in node.hints.depths():
            _within(host, f"hints for {depth.target}", depth.count, hints_max)
        members = len(node.members.claims)
        asked = sum(len(process.words) for process in node.rooms.running.values())
        timers_max = TIMERS_BASE + TIMERS_PER_MEMBER * members + asked
        _within(host, "timers", len(host.timers), timers_max)
        rooms = self.world.config.rooms
        _within(host, "rooms", len(node.rooms.running), rooms.rooms_max)
        _within(host, "rumours", len(node.members.rumours), members)
        ring = node.placement.ring
        _within(host, "partitions being filled", len(node.transfers.filling), ring.partitions)


def _within(host: Host, what: str, count: int, limit: int) -> None:
    if count > limit:
        raise InvariantBrokenError(
            "bounds",
            f"{host.name} has {count} {what}, and at most {limit} may be",
            "limit-exceeded",
        )


class DeletionInvariant(Invariant):
    """A record leaves a disk only when another disk has all of it.

    Which one may differ where rings differ: an owner's, or that of a keeper, who in turn keeps it
    until an owner has it. A record of tombstones only may also be reaped; that nothing comes back
    then is for `SurvivalInvariant` to see, and so is what a drained node forgets as a whole when it
    starts again.
    """

    name = "deletions"

    def on_persist(self, host: Host, persist: Persist) -> None:
        for write in persist.writes:
            if isinstance(write, DropRecord):
                self._drop(host, write)

    def _drop(self, host: Host, drop: DropRecord) -> None:
        partition, key = drop.partition, drop.key
        held = host.disk.load(partition, key)
        if held is None:
            return
        if all(sibling.value is None for sibling in held.versions.siblings):
            return
        self.checked += 1
        others = [name for name in self.world.hosts if name != host.name]
        if any(self._has(name, drop, held.versions) for name in others):
            return
        raise InvariantBrokenError(
            "deletion",
            f"{host.name} drops {text_of(key)} of partition {partition} while no other disk has all "
            "of it",
            "last-copy-dropped",
        )

    def _has(self, name: NodeId, drop: DropRecord, versions: Versions) -> bool:
        """Whether a disk has all of a record, or had before it was lost."""
        host = self.world.hosts[name]
        record = host.disk.record(drop.partition, drop.key)
        if record is None or not covers(record.versions.context, versions.context):
            return self.judged.faults.lost_since(name, 0, drop.key)
        return True


Dot = tuple[str, int]


class DotInvariant(Invariant):
    """No (actor, counter) of a key ever names two different writes, anywhere in the world.

    This is what makes version vectors sound: a replica that lost its disk, restarted or was refused
    a write must never mint a dot again that somebody may hold (Riak's kv679).
    """

    name = "dots"

    def __init__(self, judged: Judged) -> None:
        super().__init__(judged)
        self._known: dict[bytes, dict[Dot, Sibling]] = {}

    def on_persist(self, host: Host, persist: Persist) -> None:
        for write in persist.writes:
            if isinstance(write, PutRecord):
                known = self._known.setdefault(write.key, {})
                for sibling in write.record.versions.siblings:
                    self._check(host, write.key, known, sibling)

    def _check(self, host: Host, key: bytes, known: dict[Dot, Sibling], sibling: Sibling) -> None:
        self.checked += 1
        dot = (sibling.actor, sibling.counter)
        before = known.setdefault(dot, sibling)
        if before is not sibling and before != sibling:
            a, b = _text(before), _text(sibling)
            raise InvariantBrokenError(
                "dots",
                f"{host.name} stores {b} under {sibling.actor}:{sibling.counter} of "
                f"{text_of(key)}, which already stood for {a}: one of them will be taken as seen",
                "dot-reused",
            )


def _text(sibling: Sibling) -> str:
    return "a tombstone" if sibling.value is None else text_of(sibling.value[:40])


COUNTER: Final = TYPE_OF[CounterAdd]
SET: Final = TYPE_OF[SetAdd]


class TypedValueInvariant(Invariant):
    """Counters and sets show what was done to them, no more and no less.

    - A counter shows every acknowledged addition once, and any of those that nobody knows the end
      of.
    - An element that was acknowledged is there, unless a removal may have seen it.
    - Nothing is there that nobody added, nor what an acknowledged removal has seen. (Elements are
      unique: nobody adds one again.)

    A removal has seen an addition if its context covers the addition's, as their acknowledgements
    told it: a replica's change replaces what its record covered at that moment, and nothing else.
    Who was not acknowledged may have seen anything. Additions that lost W of the disks that proved
    them become additions that nobody knows the end of.
    """

    name = "exact"

    def __init__(self, judged: Judged) -> None:
        super().__init__(judged)
        self._found: dict[int, str] = {}
        """Additions to sets that were read, by number, and where."""
        self.excused = 0
        """Acknowledged updates that lost W of their disks, once for each time they were judged."""

    # --- as answers are given ------------------------------------------------------------------

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None:
        """A read was answered: it shows nothing that cannot be."""
        changes = self.log.updates(op.key)
        if not changes:
            return
        self.checked += 1
        where = f"read {op.number}"
        if changes[0].kind == "count":
            total = _total(op.key, response.versions, where)
            self._within(op.key, total, [c for c in changes if c.possible], [], where)
        else:
            self._only_added(op.key, _elements(op.key, response.versions, where), changes, where)

    # --- in the end ----------------------------------------------------------------------------

    def judge_key(self, key: str, versions: Versions, where: str) -> None:
        changes = self.log.updates(key)
        if not changes:
            return
        self.checked += 1
        certain = [op for op in changes if op.outcome == "ok" and not self._lost(op)]
        sure = {op.number for op in certain}
        unknown = [op for op in changes if op.possible and op.number not in sure]
        if changes[0].kind == "count":
            self._within(key, _total(key, versions, where), unknown, certain, where)
            return
        present = _elements(key, versions, where)
        self._only_added(key, present, changes, where)
        for number, seen_at in self._found.items():
            self._unwritten(self.log.operations[number], seen_at)
        self._members(present, changes, sure, where)

    def _lost(self, op: KeyOperation) -> bool:
        excused = self.judged.excused(op)
        self.excused += excused
        return excused

    # --- counters ------------------------------------------------------------------------------

    def _within(
        self,
        key: str,
        total: int,
        unknown: list[KeyOperation],
        certain: list[KeyOperation],
        where: str,
    ) -> None:
        """Amounts may have either sign: those of unknown outcome widen both ends."""
        known = sum(op.amount for op in certain)
        low = known + sum(min(op.amount, 0) for op in unknown)
        high = known + sum(max(op.amount, 0) for op in unknown)
        if not low <= total <= high:
            raise InvariantBrokenError(
                "exact",
                f"{where} shows {total} in the counter {key}: {len(certain)} acknowledged "
                f"additions make {known}, with {len(unknown)} more that may have happened it is "
                f"from {low} to {high}",
                "counter-out-of-range",
                low=low,
                high=high,
            )

    # --- sets ----------------------------------------------------------------------------------

    def _only_added(
        self, key: str, present: frozenset[str], changes: list[KeyOperation], where: str
    ) -> None:
        """All that is there was put there by an addition that may have happened."""
        by = {e: op for op in changes if op.kind == "add" for e in op.elements}
        for element in sorted(present):
            op = by.get(element)
            if op is None:
                raise InvariantBrokenError(
                    "exact",
                    f"{where} shows {element} in the set {key}: nobody added it",
                    "unexplained-element",
                )
            self._found.setdefault(op.number, where)
            self._unwritten(op, where)

    def _unwritten(self, op: KeyOperation, where: str) -> None:
        if not op.possible:
            raise InvariantBrokenError(
                "exact",
                f'addition {op.number} to the set {op.key} was answered with "not '
                f'written", and {where} shows it',
                "rejected-write-visible",
            )

    def _members(
        self, present: frozenset[str], changes: list[KeyOperation], sure: set[int], where: str
    ) -> None:
        takers: dict[str, list[KeyOperation]] = {}
        for op in changes:
            if op.kind == "remove" and op.possible:
                takers.setdefault(op.elements[0], []).append(op)
        for op in changes:
            if op.kind != "add":
                continue
            for element in op.elements:
                if element in present:
                    self._stays(op, element, takers.get(element, []), sure, where)
                elif op.number in sure and not any(
                    self._may_have_seen(taker, op) for taker in takers.get(element, [])
                ):
                    raise InvariantBrokenError(
                        "exact",
                        f"addition {op.number} of {element} to the set {op.key} was "
                        f"acknowledged and is gone at {where}: no removal that may have happened "
                        f"had seen it",
                        "element-lost",
                    )

    def _stays(
        self, op: KeyOperation, element: str, takers: list[KeyOperation], sure: set[int], where: str
    ) -> None:
        for taker in takers:
            acknowledged = taker.number in sure and op.after is not None
            if acknowledged and self._may_have_seen(taker, op):
                raise InvariantBrokenError(
                    "exact",
                    f"{element} is back in the set {op.key} at {where}: removal "
                    f"{taker.number}, which was acknowledged, had seen addition {op.number}",
                    "element-resurrected",
                )

    def _may_have_seen(self, taker: KeyOperation, added: KeyOperation) -> bool:
        """Certain where both were acknowledged; else yes."""
        after, before = taker.after, added.after
        return after is None or before is None or covers(after, before)


# --- what a read shows -----------------------------------------------------------------------------


def _total(key: str, versions: Versions, where: str) -> int:
    value = _value(key, versions, COUNTER, where)
    assert value is None or isinstance(value, int)
    return value or 0


def _elements(key: str, versions: Versions, where: str) -> frozenset[str]:
    value = _value(key, versions, SET, where)
    return frozenset(map(str, value)) if isinstance(value, list) else frozenset()


def _value(key: str, versions: Versions, wanted: str, where: str) -> Shown | None:
    found = typed(versions)
    if found is None and not any(s.value is not None for s in versions.siblings):
        return None
    if found is None or found[0] != wanted:
        kind = "values in conflict" if found is None else f"a {found[0]}"
        raise InvariantBrokenError(
            "exact",
            f"{where} shows {kind} in {key}, which was only ever used as a {wanted}",
            "wrong-type",
        )
    return found[1]


Life = tuple[NodeId, int]


class FactInvariant(Invariant):
    """The rule that no node's facts contradict themselves or another's.

    Boot epochs rise, facts are numbered without gaps, incarnations of one life never fall, beliefs
    only move forward, only the accused raises its incarnation, no death is taken from a push/pull,
    and equal member sets give equal owners.
    """

    name = "facts"
    kinds: Final = frozenset(
        {NodeStarted, MemberChanged, PulseReported, SuspicionRefuted, RingChanged}
    )
    """Facts of which more than the number is judged."""

    def __init__(self, judged: Judged) -> None:
        super().__init__(judged)
        self._epochs: dict[NodeId, int] = {}
        self._seqs: dict[Life, int] = {}
        self._incarnations: dict[Life, int] = {}
        self._beliefs: dict[tuple[NodeId, int, NodeId], tuple[int, int, int]] = {}
        self._rings: dict[tuple[tuple[NodeId, ...], int, int], RingTable] = {}

    def own_incarnation(self, name: NodeId, epoch: int) -> int | None:
        """The incarnation that this life itself claims now; None when it does not run."""
        host = self.world.hosts.get(name)
        if host is None or host.node is None or host.node.epoch != epoch:
            return None
        return host.node.members.own.incarnation

    def on_fact(self, fact: Fact) -> None:
        if fact.node == FAULT_TELLER:
            return
        self.checked += 1
        payload = fact.payload
        if type(payload) not in self.kinds:  # most facts: no pattern needs to be tried
            self._number(fact)
            return
        if not isinstance(payload, NodeStarted):
            self._number(fact)
        match payload:
            case NodeStarted():
                self._started(fact)
            case MemberChanged():
                self._believed(fact, payload)
            case PulseReported():
                self._incarnation(fact, payload.incarnation)
            case SuspicionRefuted():
                self._incarnation(fact, payload.incarnation)
            case RingChanged():
                self._ring(fact, payload.ring)
            case _:
                pass

    def _number(self, fact: Fact) -> None:
        life = (fact.node, fact.epoch)
        expected = self._seqs.get(life, 0) + 1
        self._seqs[life] = fact.seq
        if fact.seq != expected:
            raise InvariantBrokenError(
                "facts",
                f"{fact.node} numbered a fact {fact.seq} where {expected} was next",
                "fact-gap",
            )

    def _started(self, fact: Fact) -> None:
        before = self._epochs.get(fact.node, 0)
        self._epochs[fact.node] = fact.epoch
        self._seqs[fact.node, fact.epoch] = fact.seq
        if fact.epoch <= before:
            raise InvariantBrokenError(
                "epochs",
                f"{fact.node} began a life with boot epoch {fact.epoch} after one with {before}: "
                "the two can be taken for each other",
                "epoch-not-rising",
            )

    def _incarnation(self, fact: Fact, incarnation: int) -> None:
        life = (fact.node, fact.epoch)
        before = self._incarnations.get(life, 0)
        self._incarnations[life] = incarnation
        if incarnation < before:
            raise InvariantBrokenError(
                "incarnations",
                f"{fact.node} fell from incarnation {before} to {incarnation}",
                "incarnation-fell",
            )

    def _believed(self, fact: Fact, payload: MemberChanged) -> None:
        claim = payload.claim
        if claim.state is MemberState.DEAD and payload.via == "pushpull":
            raise InvariantBrokenError(
                "membership",
                f"{fact.node} took from {payload.teller}'s push/pull that {claim.name} is dead; "
                "a whole view may be stale and is only reason to suspect",
                "death-from-push-pull",
            )
        key = (fact.node, fact.epoch, claim.name)
        before = self._beliefs.get(key)
        if before is not None and claim.order < before:
            raise InvariantBrokenError(
                "membership",
                f"{fact.node} went back from {before} to {claim.order} in what it holds of "
                f"{claim.name} (epoch, incarnation, state)",
                "belief-went-back",
            )
        self._beliefs[key] = claim.order
        own = self.own_incarnation(claim.name, claim.epoch)
        if own is not None and claim.incarnation > own:
            raise InvariantBrokenError(
                "incarnations",
                f"{fact.node} heard of incarnation {claim.incarnation} of {claim.name}, which "
                f"itself is only at {own}: somebody else raised it",
                "incarnation-raised-by-peer",
            )

    def _ring(self, fact: Fact, ring: RingTable) -> None:
        key = (ring.members, ring.partitions, ring.replicas)
        known = self._rings.setdefault(key, ring)
        if known.owners != ring.owners or known.digest != ring.digest:
            raise InvariantBrokenError(
                "ring",
                f"{fact.node} has other owners for the same members: {' '.join(ring.members)}",
                "owners-differ",
            )


class HistoryInvariant(Invariant):
    """The whole history, by the judge whose figures are shown live and compared
    (`cluster.analysis.history`).

    Siblings are kept, so every acknowledged write of a plain key must still be there, or have been
    seen by what is there or was deleted; and nobody found a value from nowhere. Stale reads are
    counted and no promise: sloppy quorums need not meet.
    """

    name = "judged"

    def __init__(self, judged: Judged) -> None:
        super().__init__(judged)
        self.excused = 0
        self.measures: Measures | None = None
        """What it found; None: it has not judged yet."""

    def judge_all(self, final: dict[str, Versions]) -> None:
        log = self.log
        plain = tuple(op for op in log.operations.values() if not log.updates(op.key))
        held = {key: values_of(versions) for key, versions in final.items()}
        found = measure(RunHistory(plain, final=held, siblings=True))
        self.measures = found
        self.checked += found.acknowledged + found.reads
        for loss in found.lost:
            op = log.operations[loss.write.number]
            if not self.judged.excused(op):
                raise InvariantBrokenError(
                    "judged",
                    f"write {op.number} of {op.key} was acknowledged and is lost: what is there, "
                    f"{list(loss.found)}, does not come from anybody who had seen it",
                    "write-lost",
                )
            self.excused += 1
        if found.nowhere:
            first = found.nowhere[0]
            raise InvariantBrokenError(
                "judged",
                f"{first.value!r} was found in {first.key!r}, but {first.why}",
                "unexplained-value",
            )


class IncidentInvariant(Invariant):
    """The incidents that the recovery screen draws: folded from the very facts that a dashboard is
    told, so that picture and test cannot disagree.

    A crash that nothing else obscures is noticed within its bound, and once the world is healed
    every incident ends. Wrong clocks are ignored: facts are judged by the moment at which they were
    told in this world.
    """

    name = "incidents"

    def __init__(self, judged: Judged) -> None:
        super().__init__(judged)
        self.incident_log = IncidentLog()

    def on_fact(self, fact: Fact) -> None:
        if type(fact.payload) not in OBSERVED_KINDS:
            return
        ahead_us = fact.at - self.world.now
        self.incident_log = advance(self.incident_log, in_our_time([fact], ahead_us)[0])

    def open(self) -> list[Incident]:
        return [i for i in self.incident_log.incidents if not i.ended]

    def trouble(self) -> str:
        """The reason one has not ended, or nothing."""
        for incident in self.open():
            waits = [f"{s.name} waits for {s.waiting_on}" for s in incident.stages if s.open]
            return (
                f"the incident of {incident.subject} ({incident.fault or 'nobody said why'}) is "
                f"still open: {'; '.join(waits) or 'no stage is open'}"
            )
        return ""

    def before_heal(self) -> None:
        """Crashes that nothing obscured were known everywhere in time."""
        if not self.judged.only_kills:
            return
        bounds = self.judged.bounds
        for silent, within in (
            (False, bounds.crash_known_within_us),
            (True, bounds.silence_known_within_us),
        ):
            for at, kill in self.judged.faults.clean_kills(bounds.settled_before_us, within):
                if bool(kill.amount) == silent:
                    self.noticed(kill.subject, at, within)

    def counts(self) -> dict[str, int]:
        return {"crashes": self.checked, "incidents": len(self.incident_log.incidents)}

    def noticed(self, subject: str, killed_at: int, within_us: int) -> None:
        """A crash was suspected, declared and known to everybody in time."""
        found = [
            i for i in self.incident_log.incidents if i.subject == subject and i.began == killed_at
        ]
        if not found:
            raise InvariantBrokenError(
                "detection", f"the crash of {subject} left no incident", "no-incident"
            )
        self.checked += 1
        dead = found[-1].stage("dead")
        took = (dead.ended or killed_at + within_us + 1) - killed_at
        if took > within_us:
            raise InvariantBrokenError(
                "detection",
                f"after the crash of {subject} it took more than {within_us / SECOND:g} s "
                f"until every live view had it dead",
                "detection-late",
            )


class SurvivalInvariant(Invariant):
    """The rule that acknowledged writes survive, by the final siblings of each key.

    - An acknowledged write survives while fewer than W of the disks that proved it were lost: its
      value is readable, or a write that may have happened had seen it (told by the clients' own
      reads, not by the nodes' contexts: a context that covers too much is the bug to find).
    - Nothing that an acknowledged write or delete had seen comes back: no tombstone is outlived.
    """

    name = "outcomes"

    def __init__(self, judged: Judged) -> None:
        super().__init__(judged)
        self.excused = 0
        """Acknowledged writes that lost W of their disks: the schedule broke the premise."""

    def judge_key(self, key: str, versions: Versions, where: str) -> None:
        changes = self.log.changes.get(key, [])
        present = {text_of(s.value) for s in versions.siblings if s.value is not None}
        superseded = _superseded(changes)
        for op in changes:
            if op.outcome != "ok":
                continue
            self.checked += 1
            if op.kind == "write" and op.value not in present and op.number not in superseded:
                self._missing(op, where)
            self._outlived(op, versions, where)

    def _missing(self, op: KeyOperation, where: str) -> None:
        lost = self.judged.lost(op)
        if self.judged.excused(op):
            self.excused += 1
            return
        disks = f"it was proved by {' '.join(op.proof)}"
        disks += f", of whom only {' '.join(lost)} lost a disk" if lost else ", who lost no disk"
        raise InvariantBrokenError(
            "survival",
            f"write {op.number} of {op.key} was acknowledged and is gone at {where}: "
            f"nobody who could have replaced it had seen it; {disks}",
            "write-lost",
        )

    def _outlived(self, op: KeyOperation, final: Versions, where: str) -> None:
        for sibling in final.siblings:
            if op.context.get(sibling.actor, 0) >= sibling.counter:
                what = "a tombstone" if sibling.value is None else text_of(sibling.value)
                verb = "deleted" if op.kind == "delete" else "replaced"
                raise InvariantBrokenError(
                    "resurrection",
                    f"{what} of {op.key} was {verb} by acknowledged write {op.number}, "
                    f"whose client had read it, and is back at {where}",
                    "value-resurrected",
                )


def _superseded(changes: list[KeyOperation]) -> set[int]:
    """Numbers of all that was seen by a change that may have happened, or by what that had seen."""
    found: set[int] = set()
    for op in reversed(changes):  # what an operation saw began before it
        if op.possible or op.number in found:
            found.update(op.saw)
    return found


MOMENT_US: Final = SECOND
"""The last of the owners is given this long to store an acknowledged write."""


class OwnerInvariant(Invariant):
    """The rule that a new owner of a partition does not answer for what it does not have yet.

    Only where members come and go and nothing fails: a sloppy quorum may leave an owner without a
    write while something does, and promises no more. Judged when a node follows a new ring: every
    key of a partition that it now answers for, and that has an acknowledged write a moment old, is
    on its disk.
    """

    name = "readable"

    def on_fact(self, fact: Fact) -> None:
        if type(fact.payload) is not RingChanged or not self.judged.gentle:
            return
        host = self.world.hosts[fact.node]
        node = host.node
        if node is None:
            return
        self.checked += 1
        for key, writes in self.log.changes.items():
            raw = key.encode()
            partition = partition_of(raw, node.placement.ring.partitions)
            if not node.placement.owns(partition) or partition in node.transfers.filling:
                continue
            old = self.world.now - MOMENT_US
            known = next((op for op in writes if op.outcome == "ok" and op.ended < old), None)
            if known is not None and host.disk.load(partition, raw) is None:
                raise InvariantBrokenError(
                    "readable",
                    f"{fact.node} answers for partition {partition} and has nothing of "
                    f"{key}, where write {known.number} was acknowledged",
                    "owner-lacks-key",
                )


INVARIANTS: Final[tuple[type[Invariant], ...]] = (
    AnswerInvariant,
    AbsenceInvariant,
    QueueInvariant,
    DeletionInvariant,
    DotInvariant,
    TypedValueInvariant,
    FactInvariant,
    IncidentInvariant,
    HistoryInvariant,
    SurvivalInvariant,
    OwnerInvariant,
)
"""In the order in which they are asked."""
