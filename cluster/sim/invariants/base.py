"""The base class and the limits for invariants, which must hold under any faults.

Each invariant is a class that overrides the hooks it needs. Hooks are called for facts, disk writes
and client responses, once per second, and for every key after all faults are healed. The first
violation raises `InvariantBrokenError` and ends the simulation. To add an invariant, write the
class and list it in `registry.INVARIANTS`. The invariants for rooms are in `rooms`.

While the workload runs, the checks look only for impossible results. Missing data is checked at the
end.
"""

from __future__ import annotations

from typing import Final, Literal, Protocol

from msgspec import Struct

from cluster.config import MS, SECOND, TimeUs
from cluster.facts.envelope import Fact
from cluster.protocol.effects import Persist
from cluster.protocol.messages import ReadResponse, WriteResponse
from cluster.protocol.records.versions import Versions
from cluster.sim.clients.keys import KeyClients, KeyOperation, KeyOperationLog
from cluster.sim.faults import TimedFault
from cluster.sim.hosts import Host
from cluster.sim.simulator import World
from cluster.values.members import NodeId
from cluster.values.replicas import Context


class SimConfig(Struct, frozen=True):
    """Limits for a simulation test. They set how quickly the cluster must recover after its faults
    are healed, and how much work goes into minimizing a failed run (`cluster.sim.trial`).

    The deadlines apply to the demo profile and the named fault schedules. Raising a deadline can
    hide a slow recovery.
    """

    agreed_within_us: int = 20 * SECOND
    """T1: time after healing until all nodes run and agree on the membership and the ring."""
    transferred_within_us: int = 30 * SECOND
    """Additional time until all partition transfers have finished."""
    hints_within_us: int = 30 * SECOND
    """T2: additional time until all hints are delivered and removed from disk."""
    rooms_placed_within_us: int = 20 * SECOND
    """Additional time until every open room runs exactly once, on its home node. The same limit
    applies to any fault-free period.
    """
    converged_within_us: int = 60 * SECOND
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
    check_interval_us: int = SECOND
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
    "not-linearizable", "term-shared", "founders-differ", "write-repeated", "wrong-exit",
    "copy-not-rejected",
]  # fmt: skip
"""The way in which an invariant was violated. One invariant can report several codes."""


class InvariantBrokenError(Exception):
    """An invariant was violated. `check_name` is the name of the failed check, which is used to
    recognize the same failure when a run is minimized.
    """

    def __init__(
        self, check_name: str, message: str, code: ViolationCode = "other", **numbers: int
    ) -> None:
        """Create the error. `numbers` contains the measured and permitted values, if the violation
        has any.
        """
        super().__init__(message)
        self.check = check_name
        self.message = message
        self.code: ViolationCode = code
        self.numbers = numbers


class Injected(Protocol):
    """The interface through which the invariant checks find out which faults were injected."""

    def lost_since(self, node: NodeId, since: TimeUs, key: bytes) -> bool:
        """Return whether a node's disk has lost its copy of `key` at or after the time `since`."""
        ...

    def corrupted_since(self, since: TimeUs, key: bytes) -> bool:
        """Return whether any node's record of `key` was corrupted at or after the time `since`."""
        ...

    def clean_kills(self, settled_us: int, within_us: int) -> list[tuple[int, TimedFault]]:
        """Return the node kills that didn't overlap with any other fault, each with its time."""
        ...


class InvariantContext(Struct, frozen=True):
    """The simulation state that invariants inspect."""

    world: World
    log: KeyOperationLog
    faults: Injected
    write_quorum: int
    failure_free: bool = False
    """Whether the schedule has only membership changes and no failures."""
    only_kills: bool = False
    bounds: SimConfig = SIM

    def replicas_that_lost_write(self, op: KeyOperation) -> list[NodeId]:
        """Return the replicas that acknowledged a write and have since lost it to a disk fault."""
        return [n for n in op.acked_by if self.faults.lost_since(n, op.invoked, op.key.encode())]

    def is_write_loss_allowed(self, op: KeyOperation) -> bool:
        """Return whether it is acceptable for this write to be lost. That is the case if injected
        faults destroyed at least as many of its replicas as the write quorum.
        """
        return len(self.replicas_that_lost_write(op)) >= self.write_quorum


class Invariant:
    """Base class for invariants. A subclass overrides the hooks that it needs."""

    name = ""
    """The name under which this invariant's checks are counted."""

    def __init__(self, context: InvariantContext) -> None:
        self.context = context
        self.world = context.world
        self.log = context.log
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

    def check_key(self, key: str, versions: Versions, location: str) -> None:
        """Check the versions that one node returns for a key after all faults are healed."""

    def check_final_state(self, final: dict[str, Versions]) -> None:
        """Check the final versions of all keys after all faults are healed."""

    def check_counts(self) -> dict[str, int]:
        return {self.name: self.checked}


def context_covers(context: Context, other: Context) -> bool:
    """Return whether the version vector `context` includes every write in `other`."""
    return all(context.get(actor, 0) >= counter for actor, counter in other.items())
