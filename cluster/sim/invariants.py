"""Invariants that must hold in a simulated cluster under any faults.

Each invariant is a class that overrides the hooks it needs. Hooks are called for facts, disk writes
and client responses, once per second, and for every key after all faults are healed. The first
violation raises `InvariantBrokenError` and ends the simulation. To add an invariant, write the
class and list it in `INVARIANTS`. The invariants for rooms are in `cluster.sim.room_invariants`.

While the workload runs, the checks look only for impossible results. Missing data is checked at the
end.
"""

from __future__ import annotations

from typing import Final, Literal, Protocol

from msgspec import Struct

from cluster.analysis.history import RunHistory, text_of
from cluster.analysis.incidents.log import IncidentLog, advance
from cluster.analysis.incidents.member_views import OBSERVED_KINDS
from cluster.analysis.incidents.model import Incident
from cluster.analysis.measures import Measures, measure
from cluster.analysis.node_clocks import to_local_time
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
from cluster.messages import ReadResponse, WriteResponse
from cluster.sim.clients import KeyClients, KeyLog, KeyOperation, values_of
from cluster.sim.faults import Episode
from cluster.sim.simulator import FAULT_SOURCE, Host, World
from cluster.store.ring import partition_of
from cluster.values.crdt import TYPE_OF, CounterAdd, SetAdd, Shown, typed
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import RingTable
from cluster.values.versions import Context, Sibling, Versions, was_ever_written


class SimConfig(Struct, frozen=True):
    """Limits for a simulation test. They set how quickly the cluster must recover after its faults
    are healed, and how much work goes into minimizing a failed run (`cluster.sim.trial`).

    The deadlines apply to the demo profile and the named fault schedules. Raising a deadline can
    hide a slow recovery.
    """

    agreed_within_us: int = 20 * SECOND
    """T1: time after healing until all nodes run and agree on the membership and the ring."""
    filled_within_us: int = 30 * SECOND
    """Additional time until all partition transfers have finished."""
    hints_within_us: int = 30 * SECOND
    """T2: additional time until all hints are delivered and removed from disk."""
    named_within_us: int = 20 * SECOND
    """Additional time until every open room runs exactly once, on its home node. The same limit
    applies to any fault-free period.
    """
    equal_within_us: int = 60 * SECOND
    """T3: additional time until all owners of each key have the same versions on disk."""
    closed_within_us: int = 15 * SECOND
    """Additional time until every incident is closed."""
    answered_within_us: int = 20 * SECOND
    """Timeout for a request after healing. It allows for pending TCP retransmissions."""
    crash_known_within_us: int = 1_500 * MS
    """Time until every live node detects a process crash that no other fault overlaps."""
    silence_known_within_us: int = 5 * SECOND
    """Time until every live node detects a power failure, which causes no connection resets."""
    settled_before_us: int = 4 * SECOND
    """Fault-free time that must precede a crash for its detection time to be checked."""
    look_every_us: int = SECOND
    """Interval between checks of the queue sizes."""
    facts_shown: int = 100
    """Number of facts to show before a violation."""
    shrink_tries_max: int = 60
    """Maximum number of runs for shrinking a failure. Each takes about a second."""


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
    "not-linearizable", "term-shared", "founders-differ", "write-repeated",
]  # fmt: skip
"""The way in which an invariant was violated. One invariant can report several codes."""


class InvariantBrokenError(Exception):
    """An invariant was violated. `judge` is the name of the failed check, which is used to
    recognize the same failure when a run is minimized.
    """

    def __init__(
        self, judge: str, sentence: str, code: ViolationCode = "other", **numbers: int
    ) -> None:
        """Create the error. `numbers` contains the measured and permitted values, if the violation
        has any.
        """
        super().__init__(sentence)
        self.judge = judge
        self.sentence = sentence
        self.code: ViolationCode = code
        self.numbers = numbers


class Injected(Protocol):
    """The interface through which the invariant checks find out which faults were injected."""

    def lost_since(self, node: NodeId, since: int, key: bytes) -> bool:
        """Return whether a node's disk has lost its copy of `key` at or after the time `since`."""
        ...

    def clean_kills(self, settled_us: int, within_us: int) -> list[tuple[int, Episode]]:
        """Return the node kills that didn't overlap with any other fault, each with its time."""
        ...


class InvariantContext(Struct, frozen=True):
    """The simulation state that invariants inspect."""

    world: World
    log: KeyLog
    faults: Injected
    write_quorum: int
    gentle: bool = False
    """Whether the schedule has only membership changes and no failures."""
    only_kills: bool = False
    bounds: SimConfig = SIM

    def lost(self, op: KeyOperation) -> list[NodeId]:
        """Return the replicas that acknowledged a write and have since lost it to a disk fault."""
        return [n for n in op.proof if self.faults.lost_since(n, op.invoked, op.key.encode())]

    def excused(self, op: KeyOperation) -> bool:
        """Return whether it is acceptable for this write to be lost. That is the case if injected
        faults destroyed at least as many of its replicas as the write quorum.
        """
        return len(self.lost(op)) >= self.write_quorum


class Invariant:
    """Base class for invariants. A subclass overrides the hooks that it needs."""

    name = ""
    """The name under which this invariant's checks are counted."""

    def __init__(self, judged: InvariantContext) -> None:
        self.judged = judged
        self.world = judged.world
        self.log = judged.log
        self.checked = 0

    def attach(self, clients: KeyClients) -> None:
        """Register this invariant's hooks with the simulation and its clients."""
        if type(self).on_fact is not Invariant.on_fact:  # Facts are frequent, so skip no-op hooks.
            self.world.watchers.append(self.on_fact)
        if type(self).on_persist is not Invariant.on_persist:
            self.world.persist_watchers.append(self.on_persist)
        clients.listeners.append(self)

    def on_fact(self, fact: Fact) -> None:
        """Check an event (fact) that a node or the fault injector reported."""

    def on_persist(self, host: Host, persist: Persist) -> None:
        """Check a batch of disk writes before it is applied."""

    def wrote(self, op: KeyOperation, response: WriteResponse) -> None:
        """Check an acknowledged write."""

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None:
        """Check a successful read."""

    def check_periodically(self) -> None:
        """Run the periodic check, once per simulated second of the workload."""

    def before_heal(self) -> None:
        """Check the state after the fault phase, before the faults are healed."""

    def check_key(self, key: str, versions: Versions, where: str) -> None:
        """Check the versions that one node returns for a key after all faults are healed."""

    def check_all(self, final: dict[str, Versions]) -> None:
        """Check the final versions of all keys after all faults are healed."""

    def counts(self) -> dict[str, int]:
        return {self.name: self.checked}


def covers(context: Context, other: Context) -> bool:
    """Return whether the version vector `context` includes every write in `other`."""
    return all(context.get(actor, 0) >= counter for actor, counter in other.items())


class AnswerInvariant(Invariant):
    """Checks that write acknowledgements and read results are valid.

    - An acknowledged write is durable on W disks at the time of the acknowledgement.
    - A rejected write is never visible.
    - Every value that is read was written by a client.
    - Siblings are pairwise concurrent: no sibling's writer had seen another sibling.
    """

    name = "answers"

    def __init__(self, judged: InvariantContext) -> None:
        super().__init__(judged)
        self.found: dict[int, str] = {}
        """Where each write was first read, by operation number."""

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
            holders_text = f"{len(holders)} ({' '.join(holders)})" if holders else "none"
            raise InvariantBrokenError(
                "durability",
                f"write {op.number} of {op.key} was acknowledged by "
                f"{' '.join(response.replicas)}, but only {holders_text} of the required {needed} "
                "disks had it",
                "write-not-durable",
                copies=len(holders),
                needed=needed,
            )

    # --- reads ---------------------------------------------------------------------------------

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None:
        """Check the values that a read returned."""
        self.check_key(op.key, response.versions, f"read {op.number}")

    def check_key(self, key: str, versions: Versions, where: str) -> None:
        """Check that the values returned for a key are valid. Counters and sets are skipped,
        because `TypedValueInvariant` checks them.
        """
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
                    f"{where} shows {text_of(sibling.value)} in {key}, but no client wrote "
                    "that value",
                    "unexplained-value",
                )
            self.found.setdefault(op.number, where)
            if op.outcome == "failed":
                self._check_not_rejected(op)
            if len(versions.siblings) > 1:
                self._check_concurrent(key, sibling, op, versions, where)

    def check_all(self, final: dict[str, Versions]) -> None:  # noqa: ARG002
        """Check that no client read a value from a rejected write. This runs at the end, because a
        write can be rejected after the read.
        """
        for number in self.found:
            op = self.log.operations[number]
            if op.outcome == "failed":
                self._check_not_rejected(op)

    def _check_not_rejected(self, op: KeyOperation) -> None:
        raise InvariantBrokenError(
            "outcome",
            f"write {op.number} of {op.key} was rejected, but {self.found[op.number]} shows "
            "its value",
            "rejected-write-visible",
        )

    def _check_concurrent(
        self, key: str, sibling: Sibling, op: KeyOperation, versions: Versions, where: str
    ) -> None:
        for other in versions.siblings:
            if other is not sibling and op.context.get(other.actor, 0) >= other.counter:
                old = "a tombstone" if other.value is None else text_of(other.value)
                raise InvariantBrokenError(
                    "siblings",
                    f"{where} shows {old} as a sibling of write {op.number} of {key}, although that write should have replaced the older value",
                    "superseded-sibling",
                )


class AbsenceInvariant(Invariant):
    """Checks that a read doesn't return "not found" for a key that a write quorum of nodes has on
    disk.

    Normally, only the nodes that own the key count, according to the responding node's hash ring.
    If the response lists no unreachable nodes, all members count, including those not yet on the
    ring. In a simulation without failures, a read must not miss any write.
    """

    name = "absences"

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None:
        node = self.world.host(op.node).node
        if was_ever_written(response.versions) or op.tries != 1 or node is None:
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
            durable_owners = [
                n for n in change.proof if n in holders and n not in self.judged.lost(change)
            ]
            if self.judged.gentle or len(durable_owners) >= self.judged.write_quorum:
                raise InvariantBrokenError(
                    "absences",
                    f"{op.node} reported {op.key} as absent to read {op.number}, but "
                    f"{change.kind} {change.number} had been acknowledged by "
                    f"{' '.join(change.proof)}",
                    "false-absence",
                )


TIMERS_BASE: Final = 64
"""Allowance for the timers whose number doesn't depend on the cluster size."""
TIMERS_PER_MEMBER: Final = 8


class QueueInvariant(Invariant):
    """Checks that no queue in a node exceeds its configured limit."""

    name = "bounds"

    def check_periodically(self) -> None:
        for host in self.world.hosts.values():
            if host.node is not None:
                self._check_host(host)

    def _check_host(self, host: Host) -> None:
        node = host.node
        assert node is not None
        self.checked += 1
        data = self.world.config.data
        operations = len(node.coordinator.operations.open)
        _check_range(host, "open operations", operations, data.operations_max)
        # A delivered batch frees capacity, but it returns if the disk rejects its deletion.
        hints_max = data.hints_max + data.hint_batch
        for depth in node.hints.depths():
            _check_range(host, f"hints for {depth.target}", depth.count, hints_max)
        members = len(node.members.claims)
        room_timers = sum(len(process.words) for process in node.rooms.running.values())
        timers_max = TIMERS_BASE + TIMERS_PER_MEMBER * members + room_timers
        _check_range(host, "timers", len(host.timers), timers_max)
        rooms = self.world.config.rooms
        _check_range(host, "rooms", len(node.rooms.running), rooms.rooms_max)
        _check_range(host, "rumours", len(node.members.rumours), members)
        ring = node.placement.ring
        _check_range(host, "partition transfers", len(node.transfers.filling), ring.partitions)


def _check_range(host: Host, what: str, count: int, limit: int) -> None:
    if count > limit:
        raise InvariantBrokenError(
            "bounds",
            f"{host.name} has {count} {what}, which exceeds the limit of {limit}",
            "limit-exceeded",
        )


class DeletionInvariant(Invariant):
    """Checks that a node deletes a record only when another disk has all its versions.

    The other disk may belong to an owner or to a fallback node. A record that contains only
    tombstones may be removed. `SurvivalInvariant` checks that no value reappears afterwards, and
    also covers a drained node that drops all its data on restart.
    """

    name = "deletions"

    def on_persist(self, host: Host, persist: Persist) -> None:
        for write in persist.writes:
            if isinstance(write, DropRecord):
                self._check_drop(host, write)

    def _check_drop(self, host: Host, drop: DropRecord) -> None:
        partition, key = drop.partition, drop.key
        stored = host.disk.load(partition, key)
        if stored is None:
            return
        if all(sibling.value is None for sibling in stored.versions.siblings):
            return
        self.checked += 1
        others = [name for name in self.world.hosts if name != host.name]
        if any(self._has_versions(name, drop, stored.versions) for name in others):
            return
        raise InvariantBrokenError(
            "deletion",
            f"{host.name} deleted {text_of(key)} in partition {partition}, but no other "
            "disk has all its versions",
            "last-copy-dropped",
        )

    def _has_versions(self, name: NodeId, drop: DropRecord, versions: Versions) -> bool:
        """Return whether a node's disk stores the given versions of a key. Also return True if the
        node has lost data to a fault, because it might have stored them before that.
        """
        host = self.world.hosts[name]
        record = host.disk.record(drop.partition, drop.key)
        if record is None or not covers(record.versions.context, versions.context):
            return self.judged.faults.lost_since(name, 0, drop.key)
        return True


Dot = tuple[str, int]


class DotInvariant(Invariant):
    """Checks that two different writes to a key never get the same version identifier. The
    identifier is a dot, which is a pair of actor and counter.

    Version vectors depend on this. A replica must not reuse a dot after a disk loss, a restart or a
    rejected write (Riak's kv679).
    """

    name = "dots"

    def __init__(self, judged: InvariantContext) -> None:
        super().__init__(judged)
        self._siblings_by_dot: dict[bytes, dict[Dot, Sibling]] = {}

    def on_persist(self, host: Host, persist: Persist) -> None:
        for write in persist.writes:
            if isinstance(write, PutRecord):
                known = self._siblings_by_dot.setdefault(write.key, {})
                for sibling in write.record.versions.siblings:
                    self._check(host, write.key, known, sibling)

    def _check(self, host: Host, key: bytes, known: dict[Dot, Sibling], sibling: Sibling) -> None:
        self.checked += 1
        dot = (sibling.actor, sibling.counter)
        before = known.setdefault(dot, sibling)
        if before is not sibling and before != sibling:
            a, b = _describe_sibling(before), _describe_sibling(sibling)
            raise InvariantBrokenError(
                "dots",
                f"{host.name} stored {b} in {text_of(key)} with version {sibling.actor}:{sibling.counter}, but that version already belongs to {a}",
                "dot-reused",
            )


def _describe_sibling(sibling: Sibling) -> str:
    return "a tombstone" if sibling.value is None else text_of(sibling.value[:40])


COUNTER: Final = TYPE_OF[CounterAdd]
SET: Final = TYPE_OF[SetAdd]


class TypedValueInvariant(Invariant):
    """Checks that counters and sets reflect exactly the updates that were applied.

    - A counter includes every acknowledged increment once, and any subset of those with an unknown
      outcome.
    - An acknowledged set element is present, unless a removal may have seen it.
    - A set contains no element that was never added, or that an acknowledged removal had seen.
      Elements are never added twice.

    A removal has seen an addition if the context in its acknowledgement covers the addition's
    context. An unacknowledged removal may have seen anything. An addition that lost W of its
    replicas counts as having an unknown outcome.
    """

    name = "exact"

    def __init__(self, judged: InvariantContext) -> None:
        super().__init__(judged)
        self._first_read_at: dict[int, str] = {}
        """Where each set addition was first read, by operation number."""
        self.excused = 0
        """Number of times that a check skipped an acknowledged update because it lost W replicas.
        """

    # --- checks during the workload ------------------------------------------------------------

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None:
        """Check that the value read from a counter or a set is consistent with the updates that
        clients sent.
        """
        changes = self.log.updates(op.key)
        if not changes:
            return
        self.checked += 1
        where = f"read {op.number}"
        if changes[0].kind == "count":
            total = _counter_value(op.key, response.versions, where)
            self._check_range(op.key, total, [c for c in changes if c.possible], [], where)
        else:
            self._check_elements_were_added(
                op.key, _set_elements(op.key, response.versions, where), changes, where
            )

    # --- final checks --------------------------------------------------------------------------

    def check_key(self, key: str, versions: Versions, where: str) -> None:
        changes = self.log.updates(key)
        if not changes:
            return
        self.checked += 1
        certain = [op for op in changes if op.outcome == "ok" and not self._is_excused(op)]
        certain_numbers = {op.number for op in certain}
        unknown = [op for op in changes if op.possible and op.number not in certain_numbers]
        if changes[0].kind == "count":
            self._check_range(key, _counter_value(key, versions, where), unknown, certain, where)
            return
        present = _set_elements(key, versions, where)
        self._check_elements_were_added(key, present, changes, where)
        for number, seen_at in self._first_read_at.items():
            self._check_not_rejected(self.log.operations[number], seen_at)
        self._check_set_membership(present, changes, certain_numbers, where)

    def _is_excused(self, op: KeyOperation) -> bool:
        excused = self.judged.excused(op)
        self.excused += excused
        return excused

    # --- counters ------------------------------------------------------------------------------

    def _check_range(
        self,
        key: str,
        total: int,
        unknown: list[KeyOperation],
        certain: list[KeyOperation],
        where: str,
    ) -> None:
        """Check that a counter's total is within the possible range. The total must include all
        increments in `certain`, and may include any of those in `unknown`.
        """
        known = sum(op.amount for op in certain)
        low = known + sum(min(op.amount, 0) for op in unknown)
        high = known + sum(max(op.amount, 0) for op in unknown)
        if not low <= total <= high:
            raise InvariantBrokenError(
                "exact",
                f"{where} shows {total} in the counter {key}, but it must be from {low} to "
                f"{high}: {len(certain)} acknowledged increments total {known}, and "
                f"{len(unknown)} more have an unknown outcome",
                "counter-out-of-range",
                low=low,
                high=high,
            )

    # --- sets ----------------------------------------------------------------------------------

    def _check_elements_were_added(
        self, key: str, present: frozenset[str], changes: list[KeyOperation], where: str
    ) -> None:
        """Check that a set contains only elements that a client added. An addition with an unknown
        outcome counts too.
        """
        adder_by_element = {e: op for op in changes if op.kind == "add" for e in op.elements}
        for element in sorted(present):
            op = adder_by_element.get(element)
            if op is None:
                raise InvariantBrokenError(
                    "exact",
                    f"{where} shows {element} in the set {key}, but no client added it",
                    "unexplained-element",
                )
            self._first_read_at.setdefault(op.number, where)
            self._check_not_rejected(op, where)

    def _check_not_rejected(self, op: KeyOperation, where: str) -> None:
        if not op.possible:
            raise InvariantBrokenError(
                "exact",
                f"addition {op.number} to the set {op.key} was rejected, but {where} shows "
                "its element",
                "rejected-write-visible",
            )

    def _check_set_membership(
        self,
        present: frozenset[str],
        changes: list[KeyOperation],
        certain_numbers: set[int],
        where: str,
    ) -> None:
        removals: dict[str, list[KeyOperation]] = {}
        for op in changes:
            if op.kind == "remove" and op.possible:
                removals.setdefault(op.elements[0], []).append(op)
        for op in changes:
            if op.kind != "add":
                continue
            for element in op.elements:
                if element in present:
                    self._check_not_resurrected(
                        op, element, removals.get(element, []), certain_numbers, where
                    )
                elif op.number in certain_numbers and not any(
                    # An acknowledgement describes only one attempt of a repeated request.
                    max(op.unsure, removal.unsure) > 1 or self._may_have_seen(removal, op)
                    for removal in removals.get(element, [])
                ):
                    raise InvariantBrokenError(
                        "exact",
                        f"addition {op.number} of {element} to the set {op.key} was acknowledged, but the element is missing at {where}, although no client could have removed it",
                        "element-lost",
                    )

    def _check_not_resurrected(
        self,
        op: KeyOperation,
        element: str,
        removals: list[KeyOperation],
        certain_numbers: set[int],
        where: str,
    ) -> None:
        for removal in removals:
            acknowledged = removal.number in certain_numbers and op.after is not None
            if acknowledged and self._may_have_seen(removal, op):
                raise InvariantBrokenError(
                    "exact",
                    f"{element} reappeared in the set {op.key} at {where}, although the "
                    f"acknowledged removal {removal.number} should have cancelled addition {op.number}",
                    "element-resurrected",
                )

    def _may_have_seen(self, removal: KeyOperation, added: KeyOperation) -> bool:
        """Return whether a request to remove a set element might have seen the request that added
        it. If either request was not acknowledged, the answer is always True.
        """
        after, before = removal.after, added.after
        return after is None or before is None or covers(after, before)


# --- decoding typed values -------------------------------------------------------------------------


def _counter_value(key: str, versions: Versions, where: str) -> int:
    value = _typed_value(key, versions, COUNTER, where)
    assert value is None or isinstance(value, int)
    return value or 0


def _set_elements(key: str, versions: Versions, where: str) -> frozenset[str]:
    value = _typed_value(key, versions, SET, where)
    return frozenset(map(str, value)) if isinstance(value, list) else frozenset()


def _typed_value(key: str, versions: Versions, expected_type: str, where: str) -> Shown | None:
    decoded = typed(versions)
    if decoded is None and not any(s.value is not None for s in versions.siblings):
        return None
    if decoded is None or decoded[0] != expected_type:
        kind = "conflicting values" if decoded is None else f"a {decoded[0]}"
        raise InvariantBrokenError(
            "exact",
            f"{where} shows {kind} in {key}, which was only ever used as a {expected_type}",
            "wrong-type",
        )
    return decoded[1]


Life = tuple[NodeId, int]


class FactInvariant(Invariant):
    """Checks that the events (facts) that the nodes report are consistent with each other.

    - Boot epochs increase, and facts are numbered without gaps.
    - A node's incarnation never decreases within a boot, and only that node raises it.
    - A node's view of a member never moves backwards.
    - A push/pull exchange never marks a member as dead.
    - Equal member sets produce equal partition owners.
    """

    name = "facts"
    kinds: Final = frozenset(
        {NodeStarted, MemberChanged, PulseReported, SuspicionRefuted, RingChanged}
    )
    """The fact types that are checked beyond their sequence number."""

    def __init__(self, judged: InvariantContext) -> None:
        super().__init__(judged)
        self._epochs: dict[NodeId, int] = {}
        self._seqs: dict[Life, int] = {}
        self._incarnations: dict[Life, int] = {}
        self._beliefs: dict[tuple[NodeId, int, NodeId], tuple[int, int, int]] = {}
        self._rings: dict[tuple[tuple[NodeId, ...], int, int], RingTable] = {}

    def own_incarnation(self, name: NodeId, epoch: int) -> int | None:
        """Return the incarnation number that a node currently uses for itself. `epoch` identifies
        one start of the node. Return None if the node has since stopped or restarted.
        """
        host = self.world.hosts.get(name)
        if host is None or host.node is None or host.node.epoch != epoch:
            return None
        return host.node.members.own.incarnation

    def on_fact(self, fact: Fact) -> None:
        if fact.node == FAULT_SOURCE:
            return
        self.checked += 1
        payload = fact.payload
        if type(payload) not in self.kinds:  # Fast path for most facts.
            self._check_sequence(fact)
            return
        if not isinstance(payload, NodeStarted):
            self._check_sequence(fact)
        match payload:
            case NodeStarted():
                self._check_start(fact)
            case MemberChanged():
                self._check_member_change(fact, payload)
            case PulseReported():
                self._check_incarnation(fact, payload.incarnation)
            case SuspicionRefuted():
                self._check_incarnation(fact, payload.incarnation)
            case RingChanged():
                self._check_ring(fact, payload.ring)
            case _:
                pass

    def _check_sequence(self, fact: Fact) -> None:
        boot = (fact.node, fact.epoch)
        expected = self._seqs.get(boot, 0) + 1
        self._seqs[boot] = fact.seq
        if fact.seq != expected:
            raise InvariantBrokenError(
                "facts",
                f"{fact.node} emitted fact number {fact.seq}, but {expected} was expected",
                "fact-gap",
            )

    def _check_start(self, fact: Fact) -> None:
        before = self._epochs.get(fact.node, 0)
        self._epochs[fact.node] = fact.epoch
        self._seqs[fact.node, fact.epoch] = fact.seq
        if fact.epoch <= before:
            raise InvariantBrokenError(
                "epochs",
                f"{fact.node} started with boot epoch {fact.epoch}, which is not higher "
                f"than its previous epoch {before}",
                "epoch-not-rising",
            )

    def _check_incarnation(self, fact: Fact, incarnation: int) -> None:
        boot = (fact.node, fact.epoch)
        before = self._incarnations.get(boot, 0)
        self._incarnations[boot] = incarnation
        if incarnation < before:
            raise InvariantBrokenError(
                "incarnations",
                f"the incarnation of {fact.node} decreased from {before} to {incarnation}",
                "incarnation-fell",
            )

    def _check_member_change(self, fact: Fact, payload: MemberChanged) -> None:
        claim = payload.claim
        if claim.state is MemberState.DEAD and payload.via == "pushpull":
            raise InvariantBrokenError(
                "membership",
                f"{fact.node} marked {claim.name} as dead after a push/pull with {payload.teller}; push/pull data can be stale, so the node should only have become suspect",
                "death-from-push-pull",
            )
        key = (fact.node, fact.epoch, claim.name)
        before = self._beliefs.get(key)
        if before is not None and claim.order < before:
            raise InvariantBrokenError(
                "membership",
                f"{fact.node}'s view of {claim.name} moved backwards from {before} to "
                f"{claim.order} (epoch, incarnation, state)",
                "belief-went-back",
            )
        self._beliefs[key] = claim.order
        own = self.own_incarnation(claim.name, claim.epoch)
        if own is not None and claim.incarnation > own:
            raise InvariantBrokenError(
                "incarnations",
                f"another node raised the incarnation of {claim.name}: {fact.node} received {claim.incarnation}, but {claim.name} itself is at {own}",
                "incarnation-raised-by-peer",
            )

    def _check_ring(self, fact: Fact, ring: RingTable) -> None:
        key = (ring.members, ring.partitions, ring.replicas)
        known = self._rings.setdefault(key, ring)
        if known.owners != ring.owners or known.digest != ring.digest:
            raise InvariantBrokenError(
                "ring",
                f"{fact.node} computed different partition owners for the same members: "
                f"{' '.join(ring.members)}",
                "owners-differ",
            )


class HistoryInvariant(Invariant):
    """Checks the whole history with `cluster.analysis.history`, which live measurements also use.

    Every acknowledged write of a plain key must still be present, or be superseded by a write or
    delete that had seen it. Every value that is read must have been written. Stale reads are
    counted but allowed, because sloppy quorums need not overlap.
    """

    name = "judged"

    def __init__(self, judged: InvariantContext) -> None:
        super().__init__(judged)
        self.excused = 0
        self.measures: Measures | None = None
        """The result of the check, or None before it has run."""

    def check_all(self, final: dict[str, Versions]) -> None:
        log = self.log
        plain = tuple(op for op in log.operations.values() if not log.updates(op.key))
        final_values = {key: values_of(versions) for key, versions in final.items()}
        measures = measure(RunHistory(plain, final=final_values, siblings=True))
        self.measures = measures
        self.checked += measures.acknowledged + measures.reads
        for loss in measures.lost:
            op = log.operations[loss.write.number]
            if not self.judged.excused(op):
                raise InvariantBrokenError(
                    "judged",
                    f"acknowledged write {op.number} of {op.key} was lost: none of the "
                    f"remaining values {list(loss.found)} supersedes it",
                    "write-lost",
                )
            self.excused += 1
        if measures.nowhere:
            first = measures.nowhere[0]
            raise InvariantBrokenError(
                "judged",
                f"{first.value!r} was found in {first.key!r}, but {first.why}",
                "unexplained-value",
            )


class IncidentInvariant(Invariant):
    """Checks that failures are detected and resolved in time, using the same incident analysis as
    the dashboard's recovery screen.

    A crash that no other fault overlaps must be detected within its deadline, and every incident
    must close after healing. Timestamps are converted to simulation time, so clock skew has no
    effect.
    """

    name = "incidents"

    def __init__(self, judged: InvariantContext) -> None:
        super().__init__(judged)
        self.incident_log = IncidentLog()

    def on_fact(self, fact: Fact) -> None:
        if type(fact.payload) not in OBSERVED_KINDS:
            return
        ahead_us = fact.at - self.world.now
        self.incident_log = advance(self.incident_log, to_local_time([fact], ahead_us)[0])

    def open(self) -> list[Incident]:
        return [i for i in self.incident_log.incidents if not i.ended]

    def describe_problem(self) -> str:
        """Return a description of the first failure from which the cluster has not yet recovered.
        Return "" if there is none.
        """
        for incident in self.open():
            waits = [f"{s.name} is waiting for {s.waiting_on}" for s in incident.stages if s.open]
            return (
                f"the incident of {incident.subject} ({incident.fault or 'unknown cause'}) "
                f"is still open: {'; '.join(waits) or 'no stage is open'}"
            )
        return ""

    def before_heal(self) -> None:
        """Check that all nodes detected each crash in time. Crashes that overlapped with another
        fault are skipped.
        """
        if not self.judged.only_kills:
            return
        bounds = self.judged.bounds
        for silent, within in (
            (False, bounds.crash_known_within_us),
            (True, bounds.silence_known_within_us),
        ):
            for at, kill in self.judged.faults.clean_kills(bounds.settled_before_us, within):
                if bool(kill.amount) == silent:
                    self.check_detection(kill.subject, at, within)

    def counts(self) -> dict[str, int]:
        return {"crashes": self.checked, "incidents": len(self.incident_log.incidents)}

    def check_detection(self, subject: str, killed_at: int, within_us: int) -> None:
        """Check that every live node marked `subject` as dead within `within_us` of its crash."""
        incidents = [
            i for i in self.incident_log.incidents if i.subject == subject and i.began == killed_at
        ]
        if not incidents:
            raise InvariantBrokenError(
                "detection", f"no incident was recorded for the crash of {subject}", "no-incident"
            )
        self.checked += 1
        dead = incidents[-1].stage("dead")
        elapsed_us = (dead.ended or killed_at + within_us + 1) - killed_at
        if elapsed_us > within_us:
            raise InvariantBrokenError(
                "detection",
                f"the live nodes took more than {within_us / SECOND:g} s to mark {subject} "
                "as dead after it crashed",
                "detection-late",
            )


class SurvivalInvariant(Invariant):
    """Checks that acknowledged writes survive, based on the final siblings of each key.

    - Unless W of its replicas were lost, an acknowledged write is either readable or superseded by
      a write that had seen it. "Seen" is based on the clients' reads and not on the nodes'
      contexts, because an overly broad context is the bug to detect.
    - A value that an acknowledged write or delete had seen never reappears.
    """

    name = "outcomes"

    def __init__(self, judged: InvariantContext) -> None:
        super().__init__(judged)
        self.excused = 0
        """Number of acknowledged writes that were skipped because they lost W replicas."""

    def check_key(self, key: str, versions: Versions, where: str) -> None:
        changes = self.log.changes.get(key, [])
        present = {text_of(s.value) for s in versions.siblings if s.value is not None}
        superseded = _superseded(changes)
        for op in changes:
            if op.outcome != "ok":
                continue
            self.checked += 1
            if op.kind == "write" and op.value not in present and op.number not in superseded:
                self._report_missing(op, where)
            self._check_no_resurrection(op, versions, where)

    def _report_missing(self, op: KeyOperation, where: str) -> None:
        lost = self.judged.lost(op)
        if self.judged.excused(op):
            self.excused += 1
            return
        disks = f"it was persisted by {' '.join(op.proof)}"
        disks += (
            f", of which only {' '.join(lost)} lost a disk"
            if lost
            else ", none of which lost a disk"
        )
        raise InvariantBrokenError(
            "survival",
            f"acknowledged write {op.number} of {op.key} is missing at {where}, and no "
            f"later write superseded it; {disks}",
            "write-lost",
        )

    def _check_no_resurrection(self, op: KeyOperation, final: Versions, where: str) -> None:
        for sibling in final.siblings:
            if op.context.get(sibling.actor, 0) >= sibling.counter:
                what = "a tombstone" if sibling.value is None else text_of(sibling.value)
                verb = "deleted" if op.kind == "delete" else "replaced"
                raise InvariantBrokenError(
                    "resurrection",
                    f"{what} of {op.key} reappeared at {where}, although the acknowledged "
                    f"write {op.number} had read and {verb} that value",
                    "value-resurrected",
                )


def _superseded(changes: list[KeyOperation]) -> set[int]:
    """Return the operation numbers of the writes that might have been overwritten. A write counts
    if a later write or delete had seen it, either directly or through a chain of other writes.
    """
    superseded: set[int] = set()
    for op in reversed(changes):  # An operation can only have seen earlier ones.
        if op.possible or op.number in superseded:
            superseded.update(op.saw)
    return superseded


def _covers_write(change: KeyOperation, write: KeyOperation) -> bool:
    """Return whether the context of `change` covers the acknowledged attempt of `write`."""
    return write.after is not None and covers(change.context, write.after)


class OnceInvariant(Invariant):
    """Checks that no attempt of an acknowledged write survives a change that had read its value.

    The attempts of a write can have different dots, so the check compares values, which are unique.
    It applies to the final reads. It also applies to every read from a replica that has both writes,
    if the change had read the acknowledged attempt. It needs clients that identify their writes, as
    the public client does.
    """

    name = "once"
    _applies = False

    def attach(self, clients: KeyClients) -> None:
        super().attach(clients)
        self._applies = clients.public_client is not None

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None:
        seen = response.versions.context
        for write, change in self._replaced(op.key, response.versions):
            holders = set(write.proof).intersection(response.replicas) - {*self.judged.lost(write)}
            has_both = bool(holders) and covers(seen, change.after or {})
            if has_both and write.ended < change.invoked and _covers_write(change, write):
                self._report(write, change, f"read {op.number}")

    def check_key(self, key: str, versions: Versions, where: str) -> None:
        for write, change in self._replaced(key, versions):
            if self.judged.excused(write) or self.judged.excused(change):
                continue
            # The receipt of an unacknowledged attempt might have been on a single disk.
            lost_since = self.judged.faults.lost_since
            lost_a_disk = any(lost_since(n, write.invoked, key.encode()) for n in self.world.hosts)
            if _covers_write(change, write) or not lost_a_disk:
                self._report(write, change, where)

    def _replaced(self, key: str, versions: Versions) -> list[tuple[KeyOperation, KeyOperation]]:
        """Return the acknowledged writes in `versions` that an acknowledged change had read, each
        with that change.
        """
        if not self._applies or self.log.updates(key):
            return []
        self.checked += 1
        writes = (self.log.writer(key, value) for value in values_of(versions))
        return [
            (write, change)
            for write in writes
            if write is not None and write.outcome == "ok"
            for change in self.log.changes[key]
            if change.outcome == "ok" and write.number in change.saw
        ]

    def _report(self, write: KeyOperation, change: KeyOperation, where: str) -> None:
        raise InvariantBrokenError(
            self.name,
            f"{where} shows {write.value} in {write.key}, although the acknowledged {change.kind} "
            f"{change.number} had read that value; write {write.number} took effect twice",
            "write-repeated",
        )


REPLICATION_GRACE_US: Final = SECOND
"""Time for the last owner to store a write after it was acknowledged."""


class OwnerInvariant(Invariant):
    """Checks that a new owner doesn't serve a partition before it has the data.

    When a node adopts a new ring, its disk must contain every key in the partitions that it serves
    whose write was acknowledged at least `REPLICATION_GRACE_US` ago. The check applies only to
    schedules without failures, because a sloppy quorum can otherwise leave an owner without a
    write.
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
            old = self.world.now - REPLICATION_GRACE_US
            known = next((op for op in writes if op.outcome == "ok" and op.ended < old), None)
            if known is not None and host.disk.load(partition, raw) is None:
                raise InvariantBrokenError(
                    "readable",
                    f"{fact.node} serves partition {partition} but lacks {key}, although "
                    f"write {known.number} was acknowledged",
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
    OnceInvariant,
    OwnerInvariant,
)
"""All invariants, in the order in which they are checked."""
