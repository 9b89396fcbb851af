"""Trials: seeded simulations under faults and load, checked in two phases like TigerBeetle's VOPR.

In the safety phase, faults are injected and no invariant may be violated. In the liveness phase,
the load stops, all faults are healed, and the cluster must recover step by step within the
deadlines in `SimConfig`: the nodes agree on the membership, partition transfers finish, rooms run
on their home nodes, hints are delivered, replicas converge, every key is readable from every node,
and all incidents close. The first violation ends the trial. The result depends only on the options
and the code.

`SeedSweep` runs many seeds in several processes, and can run each twice to verify determinism. `FailureShrinker`
searches for a shorter schedule that fails in the same way.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.protocol.effects import Response
from cluster.protocol.messages import GetRequest, ReadResponse
from cluster.protocol.records.versions import EMPTY, Versions
from cluster.sim.clients.keys import KeyClients, KeyOperationLog, MixedWorkloadClients
from cluster.sim.clients.public import PublicClient
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.faults import FaultEpisodeInjector, TimedFault, node_names
from cluster.sim.invariants.base import (
    SIM,
    Invariant,
    InvariantBrokenError,
    InvariantContext,
    SimConfig,
    ViolationCode,
)
from cluster.sim.invariants.copies import RejectedCopyInvariant
from cluster.sim.invariants.majority import MAJORITY_INVARIANTS, RegisterClients
from cluster.sim.invariants.nodes import IncidentInvariant
from cluster.sim.invariants.registry import INVARIANTS
from cluster.sim.invariants.repeats import RepeatedUpdateInvariant
from cluster.sim.invariants.rooms import RoomsUnderTest
from cluster.sim.options import PUBLIC_CLIENT_SCHEDULES, FaultProfile, SimOptions, options_from_seed
from cluster.sim.restarts import RestartTrial
from cluster.sim.schedules import generate_faults
from cluster.sim.simulator import World
from cluster.sim.workers import WorkerPool, WorkerProcess
from cluster.values.members import NodeId
from cluster.values.rooms import room_key

FORMED_WITHIN_US = 20 * SECOND
"""Deadline for the initial nodes to form a cluster, before any fault is injected."""


class InvariantViolation(Struct, frozen=True):
    """An invariant violation. `check` names the check that failed, and `message` is the message."""

    check: str = msgspec.field(name="judge")
    message: str = msgspec.field(name="sentence")
    at_us: int
    """Time of the violation since the start of the simulation."""
    facts: tuple[Fact, ...]
    """The facts that immediately preceded the violation."""
    code: ViolationCode = "other"


class TrialResult(Struct, frozen=True):
    """The outcome and statistics of one simulation test."""

    options: SimOptions
    digest: str
    virtual_us: int
    messages: int
    inputs: int
    episodes: tuple[TimedFault, ...]
    operations: dict[str, int]
    """Number of key operations, by outcome."""
    checked: dict[str, int]
    """Number of checks, by invariant."""
    recovered_us: dict[str, int]
    """Duration of each step of the liveness phase."""
    room_operations: dict[str, int] = msgspec.field(name="spoken", default={})
    """Number of room operations, by outcome."""
    broken: InvariantViolation | None = None


Progress = Callable[[int, int, int], None]
"""Callback that receives the simulated time, the approximate total time and the message count."""


POLL_INTERVAL_US: Final = 100 * MS
"""Simulated time between checks of a recovery step. Some checks visit every key."""
ReadTarget = tuple[NodeId, str]
"""A (node, key) pair for the final reads."""


class LivenessPhase:
    """The last phase of a simulation test. It heals all faults and checks that the cluster
    recovers.
    """

    def __init__(
        self,
        cluster: SimulatedCluster,
        faults: FaultEpisodeInjector,
        clients: KeyClients,
        rooms: RoomsUnderTest,
        invariants: list[Invariant],
        bounds: SimConfig,
    ) -> None:
        self._cluster = cluster
        self._faults = faults
        self._clients = clients
        self._rooms = rooms
        self._invariants = invariants
        self._bounds = bounds
        self.took: dict[str, int] = {}
        """Duration of each recovery step, in microseconds."""

    def verify(self) -> None:
        """Heal all faults and wait for each recovery step. Raise `InvariantBrokenError` on failure."""
        bounds, cluster = self._bounds, self._cluster
        self._clients.stop()
        self._rooms.clients.stop()
        self._faults.heal()
        self._await_recovery_step(
            "answered", self._describe_pending_requests, bounds.answered_within_us
        )
        self._await_recovery_step("one view", self._describe_view_mismatch, bounds.agreed_within_us)
        if cluster.world.config.architecture.kind == "majority":
            self._await_recovery_step(
                "one master", self._describe_missing_master, bounds.agreed_within_us
            )
        self._await_recovery_step(
            "readable", self._describe_pending_transfers, bounds.transferred_within_us
        )
        self._await_recovery_step(
            "named",
            lambda: self._rooms.describe_problem(cluster.running_nodes()),
            bounds.rooms_placed_within_us,
        )
        self._rooms.verify(cluster.running_nodes())
        self._await_recovery_step("no hints", self._describe_pending_hints, bounds.hints_within_us)
        self._await_recovery_step(
            "equal", self._describe_divergent_keys, bounds.converged_within_us
        )
        self._verify_final_reads()
        for invariant in self._invariants:
            if isinstance(invariant, IncidentInvariant):
                within = bounds.closed_within_us
                self._await_recovery_step(
                    "closed", invariant.describe_problem, within, invariant.name
                )

    def _await_recovery_step(
        self,
        step: str,
        find_problem: Callable[[], str],
        within_us: int,
        invariant: str = "liveness",
    ) -> None:
        """Run the simulation until one step of the recovery is complete. `find_problem` describes what
        is still wrong, and returns "" when the step is complete. Raise `InvariantBrokenError` if
        that takes longer than `within_us`.
        """
        world = self._cluster.world
        start = world.now
        while description := find_problem():
            if world.now - start >= within_us:
                done = list(self.took)
                after = f"recovery step {done[-1]!r}" if done else "all faults were healed"
                raise InvariantBrokenError(
                    invariant,
                    f"{within_us / SECOND:g} s after {after}: {description}",
                    "recovery-late",
                )
            world.run(world.now + POLL_INTERVAL_US)
        self.took[step] = world.now - start

    # --- recovery checks, which describe a problem or return "" ------------------------------------

    def _describe_pending_requests(self) -> str:
        keys, rooms = self._clients.unanswered, self._rooms.clients.unanswered
        if not keys and not rooms:
            return ""
        return f"{keys} key requests and {rooms} room requests have no response"

    def _describe_view_mismatch(self) -> str:
        if self._cluster.membership_and_ring_agree():
            return ""
        nodes = self._cluster.running_nodes()
        missing = set(self._cluster.expected) - {node.name for node in nodes}
        if missing:
            return f"not running: {' '.join(sorted(missing))}"
        rows = [
            f"{node.name}: view {node.members.digest()}, ring of {len(node.placement.ring.members)}"
            for node in nodes
        ]
        return f"the nodes disagree on the membership; {'; '.join(rows)}"

    def _describe_missing_master(self) -> str:
        if self._cluster.has_one_master():
            return ""
        return "the nodes do not all follow one active master"

    def _describe_pending_transfers(self) -> str:
        receiving = [
            f"{node.name} is still receiving {len(node.transfers.receiving)} partitions"
            for node in self._cluster.running_nodes()
            if node.transfers.receiving
        ]
        return self._describe_view_mismatch() or "; ".join(receiving)

    def _describe_pending_hints(self) -> str:
        rows: list[str] = []
        for node in self._cluster.running_nodes():
            on_disk = self._cluster.world.hosts[node.name].disk.durable.hints
            in_memory = {depth.target: depth.count for depth in node.hints.counts_by_target()}
            if in_memory or on_disk:
                rows.append(
                    f"{node.name} has {in_memory or 0} in memory and {len(on_disk)} on disk"
                )
        return f"hints are undelivered: {'; '.join(rows)}" if rows else ""

    def _describe_divergent_keys(self) -> str:
        keys = [key.encode() for key in self._clients.log.changes]
        keys += [room_key(room) for room in self._rooms.clients.rooms]
        different = self._cluster.divergent_keys(keys)
        if not different:
            return self._describe_misplaced_writes(keys)
        rows = [
            f"{name} has {len(v.siblings) if v is not None else 'no'} siblings"
            for name, v in self._cluster.stored_versions(different[0]).items()
        ]
        first = different[0].decode("latin-1")
        return (
            f"{len(different)} keys differ between their owners, for example {first}: "
            f"{'; '.join(rows)}"
        )

    def _describe_misplaced_writes(self, keys: list[bytes]) -> str:
        """Describe a write that anti-entropy still has to copy from a former owner."""
        if self._cluster.world.config.architecture.kind != "masterless":
            return ""
        for key in keys:
            if names := self._cluster.nodes_ahead_of_owners(key):
                return f"the owners of {key.decode('latin-1')} lack a version on {' '.join(names)}"
        return ""

    # --- final reads ---------------------------------------------------------------------------

    def _verify_final_reads(self) -> None:
        """Read every key from every node, retrying failed reads, and check the results."""
        world = self._cluster.world
        start = world.now
        responses: dict[ReadTarget, Response | None] = {}
        names = [node.name for node in self._cluster.running_nodes()]
        pending = [(name, key) for name in names for key in self._clients.log.changes]
        while pending and world.now - start < self._bounds.answered_within_us:
            responses.update(self._read_concurrently(pending))
            pending = [
                target for target in pending if not isinstance(responses.get(target), ReadResponse)
            ]
            # A node can reject a read at once, so a retry alone doesn't advance the time.
            if pending:
                world.run(world.now + POLL_INTERVAL_US)
        final: dict[str, Versions] = {}
        for (name, key), response in responses.items():
            if not isinstance(response, ReadResponse):
                raise InvariantBrokenError(
                    "liveness",
                    f"{name} cannot read {key} after all faults were healed: {response}",
                    "key-unreadable",
                )
            final[key] = response.versions
            for invariant in self._invariants:
                invariant.check_key(key, response.versions, f"the final read on {name}")
        for invariant in self._invariants:
            invariant.check_final_state(final)
        self.took["read"] = world.now - start

    def _read_concurrently(self, pending: list[ReadTarget]) -> dict[ReadTarget, Response | None]:
        """Send all reads concurrently, and return the responses that arrive before the timeout."""
        world = self._cluster.world
        responses: dict[ReadTarget, Response | None] = {}
        for name, key in pending:
            world.ask(name, GetRequest(key.encode()), partial(responses.__setitem__, (name, key)))
        world.run_until(lambda: len(responses) == len(pending), self._bounds.answered_within_us)
        for (name, key), response in responses.items():
            if self._cluster.is_reported_lost(key.encode(), response):
                # The invariants decide whether the faults excuse the absence of the key.
                responses[name, key] = ReadResponse(EMPTY, replicas=(), primaries=0)
        return responses


class Trial:
    """One simulation with its faults, clients and invariants."""

    def __init__(self, options: SimOptions, bounds: SimConfig = SIM) -> None:
        self.options = options
        self._bounds = bounds
        self.world = World(options.seed, options.config(), options.conditions)
        self.faults = FaultEpisodeInjector(self.world, generate_faults(options))
        self.cluster = SimulatedCluster(self.world, self.faults.expected)
        self.recent: deque[Fact] = deque(maxlen=bounds.facts_shown)
        self.world.watchers.append(self.recent.append)
        majority = options.architecture.kind == "majority"
        clients = RegisterClients if majority else MixedWorkloadClients
        self.clients = clients(self.world, options, self.faults.expected)
        if options.faults in PUBLIC_CLIENT_SCHEDULES:
            self.clients.public_client = PublicClient(self.clients, self.world.config).run
        self.rooms = RoomsUnderTest(self.world, options, self.faults.expected, bounds)
        context = InvariantContext(
            self.world,
            self.clients.history,
            self.faults,
            options.write_quorum,
            failure_free=options.failure_free,
            only_kills=options.faults == "kills",
            bounds=bounds,
        )
        classes = MAJORITY_INVARIANTS if majority else INVARIANTS
        self.invariants = [invariant_class(context) for invariant_class in classes]
        if options.faults == "repeats":
            self.invariants.append(RepeatedUpdateInvariant(context))
        if options.faults == "copies":
            self.invariants.append(RejectedCopyInvariant(context))
        for invariant in self.invariants:
            invariant.attach(self.clients)
        if self.rooms.any:
            self.world.watchers.append(self.rooms.on_fact)
        self.liveness = LivenessPhase(
            self.cluster, self.faults, self.clients, self.rooms, self.invariants, bounds
        )
        self._start = self.world.now

    @property
    def history(self) -> KeyOperationLog:
        return self.clients.history

    def run(self, progress: Progress | None = None) -> TrialResult:
        """Run the trial until it finishes or an invariant is violated, and return the result."""
        broken: InvariantViolation | None = None
        try:
            self._run_safety_phase(progress)
            self.liveness.verify()
        except InvariantBrokenError as error:
            at = self.world.now - self._start
            broken = InvariantViolation(
                error.check, error.message, at, tuple(self.recent), error.code
            )
        return self._build_result(broken)

    def _run_safety_phase(self, progress: Progress | None) -> None:
        world, options, agreed = self.world, self.options, self.cluster.membership_and_ring_agree
        self.faults.start_initial_nodes(node_names(options.nodes))
        if not world.run_until(agreed, FORMED_WITHIN_US):
            raise InvariantBrokenError(
                "formed", f"the {options.nodes} nodes did not form a cluster", "not-formed"
            )
        self.faults.schedule_episodes()
        self.clients.start()
        self.rooms.start()
        end = world.now + options.duration_us
        while world.now < end:
            world.run(min(end, world.now + self._bounds.check_interval_us))
            for invariant in self.invariants:
                invariant.check_periodically()
            self.rooms.check_periodically(
                cluster_stable=self.faults.has_no_active_faults and agreed()
            )
            if progress is not None:
                progress(world.now - self._start, options.duration_us, world.delivered)
        for invariant in self.invariants:
            invariant.before_heal()

    def _build_result(self, violation: InvariantViolation | None) -> TrialResult:
        checked: dict[str, int] = {}
        for invariant in self.invariants:
            checked |= invariant.check_counts()
        return TrialResult(
            options=self.options,
            digest=self.world.state_digest(),
            virtual_us=self.world.now - self._start,
            messages=self.world.delivered,
            inputs=self.world.handled,
            episodes=tuple(episode for _, episode in self.faults.begun),
            operations=self.history.counts_by_outcome(),
            checked=dict(sorted(checked.items())) | self.rooms.checks_per_invariant(),
            recovered_us=self.liveness.took,
            room_operations=self.rooms.clients.log.counts_by_outcome(),
            broken=violation,
        )


class WholeClusterTrial:
    """A `RestartTrial` with the interface of `Trial`."""

    def __init__(self, options: SimOptions) -> None:
        self._options = options
        self._episodes = generate_faults(options)
        self._trial = RestartTrial(options, self._episodes)
        self.world = self._trial.world

    def run(self, progress: Progress | None = None) -> TrialResult:
        """Run the trial, and return the result."""
        world, start = self.world, self.world.now
        recent: deque[Fact] = deque(maxlen=SIM.facts_shown)
        world.watchers.append(recent.append)

        def report_progress() -> None:
            if progress is not None:
                progress(world.now - start, self._options.duration_us, world.delivered)

        broken: InvariantViolation | None = None
        try:
            self._trial.run(report_progress)
        except InvariantBrokenError as error:
            at = world.now - start
            broken = InvariantViolation(error.check, error.message, at, tuple(recent), error.code)
        return TrialResult(
            options=self._options,
            digest=world.state_digest(),
            virtual_us=world.now - start,
            messages=world.delivered,
            inputs=world.handled,
            episodes=self._episodes,
            operations=dict(self._trial.writes),
            checked=dict(sorted(self._trial.results.items())),
            recovered_us={},
            broken=broken,
        )


def create_trial(options: SimOptions) -> Trial | WholeClusterTrial:
    """Return the trial that runs the schedule of these options."""
    if options.faults == "restarts":
        return WholeClusterTrial(options)
    return Trial(options)


class TrialSpec(Struct, frozen=True):
    """The parameters for running one simulation test, such as the random seed and the fault
    schedule.
    """

    seed: int
    faults: FaultProfile
    duration_us: int = msgspec.field(name="lasting_us", default=60 * SECOND)
    nodes: int | None = None
    only: tuple[int, ...] | None = None
    rooms: int | None = None
    """Number of rooms, or None to derive it from the seed."""
    journal_range: tuple[int, int] = msgspec.field(name="between", default=(0, 0))
    """Start and end index of the inputs to record in the journal. An empty range records none."""
    majority: bool = False
    """Whether to test the `majority` architecture."""


class TracedResult(Struct, frozen=True):
    result: TrialResult
    hashes: tuple[int, ...] = msgspec.field(name="marks")
    """The running hash after every thousand inputs."""
    journal: tuple[str, ...] = ()


def options_from_spec(spec: TrialSpec) -> SimOptions:
    return options_from_seed(
        spec.seed,
        spec.faults,
        spec.duration_us,
        spec.nodes,
        spec.only,
        rooms=spec.rooms,
        use_majority=spec.majority,
    )


def execute_trial_order(spec: TrialSpec) -> TracedResult:
    trial = create_trial(options_from_spec(spec))
    first, last = spec.journal_range
    if last > first:
        trial.world.journal = []
    result = trial.run()
    journal = tuple((trial.world.journal or [])[first:last])
    return TracedResult(result, tuple(trial.world.marks), journal)


NODES_MIN = 3

TrialRunner = Callable[[TrialSpec], TrialResult]
ShrinkProgress = Callable[[int, TrialResult], None]
"""Callback that receives the number of runs so far and the shortest failing result."""


class FailureShrinker:
    """Minimizes a failed simulation, by searching for a smaller one that violates the same
    invariant.

    The search first tries fewer nodes, because that generates a different simulation, and then
    fewer rooms and a shorter time. It then removes faults by delta debugging (Zeller and
    Hildebrandt 2002). The number of runs is limited, so the result may not be minimal.
    """

    def __init__(
        self,
        spec: TrialSpec,
        failed: TrialResult,
        run: TrialRunner,
        on_progress: ShrinkProgress,
        tries_max: int = SIM.shrink_tries_max,
    ) -> None:
        self.order = spec
        self.best = failed
        self._run = run
        self._on_progress = on_progress
        self._tries_max = tries_max
        self.tries = 0

    def find_smallest_failure(self) -> tuple[TrialSpec, TrialResult]:
        """Run the search, and return the parameters and the result of the smallest simulation that
        still fails.
        """
        self._try_fewer_nodes()
        self._try_fewer_rooms()
        self._try_shorter_duration()
        self._try_fewer_faults()
        self._try_shorter_duration()
        return self.order, self.best

    def _reproduces_failure(self, spec: TrialSpec) -> bool:
        """Run a smaller simulation, and return whether it violates the same invariant as the
        original. If it does, it is saved as the smallest failing case so far.
        """
        if self.tries >= self._tries_max or self.best.broken is None:
            return False
        self.tries += 1
        result = self._run(spec)
        same = result.broken is not None and result.broken.check == self.best.broken.check
        if same:
            self.order, self.best = spec, result
        self._on_progress(self.tries, self.best)
        return same

    def _try_fewer_nodes(self) -> None:
        for nodes in range(NODES_MIN, self.best.options.nodes):
            if self._reproduces_failure(replace(self.order, nodes=nodes)):
                return

    def _try_fewer_rooms(self) -> None:
        rooms = self.best.options.rooms.count
        while rooms:
            rooms //= 2
            if not self._reproduces_failure(replace(self.order, rooms=rooms)):
                return

    def _try_shorter_duration(self) -> None:
        broken = self.best.broken
        if broken is not None and broken.at_us < self.order.duration_us:
            seconds = -(-broken.at_us // SECOND)
            self._reproduces_failure(replace(self.order, duration_us=seconds * SECOND))
        while self.order.duration_us >= 2 * SECOND:
            shorter = self.order.duration_us // 2 // SECOND * SECOND
            if not self._reproduces_failure(replace(self.order, duration_us=max(SECOND, shorter))):
                return

    def _try_fewer_faults(self) -> None:
        kept = [episode.number for episode in self.best.episodes]
        if kept and self._reproduces_failure(replace(self.order, only=())):
            return
        size = len(kept) // 2
        while size and self.tries < self._tries_max:
            start = 0
            while start < len(kept):
                fewer = kept[:start] + kept[start + size :]
                if fewer and self._reproduces_failure(replace(self.order, only=tuple(fewer))):
                    kept = fewer
                else:
                    start += size
            size //= 2


FUNCTION: Final = "cluster.sim.trial:execute_trial_order"
HASH_SEEDS: Final = ("1", "20231")
TrialWorker = WorkerProcess[TrialSpec, TracedResult]


def start_trial_worker(hash_seed: str) -> TrialWorker:
    """Start a worker process that runs trials with the given `PYTHONHASHSEED`."""
    return WorkerProcess(FUNCTION, TracedResult, env={"PYTHONHASHSEED": hash_seed})


class RunDifference(Struct, frozen=True):
    """The first point at which two simulations diverged, although they used the same random seed."""

    digests: tuple[str, str]
    index: int
    """The number of the first input that differs."""
    lines: tuple[str, str]


TraceRunner = Callable[[TrialSpec], TracedResult]


def first_difference(
    spec: TrialSpec,
    first: TracedResult,
    second: TracedResult,
    runners: tuple[TraceRunner, TraceRunner],
) -> RunDifference | None:
    """Return the first difference between two runs of the same simulation, or None if they are
    identical.

    If the runs differ, both are repeated with input logging to identify the exact input.
    """
    if first.result.digest == second.result.digest and first.hashes == second.hashes:
        return None
    pairs = enumerate(zip(first.hashes, second.hashes, strict=False))
    block = next((i for i, (a, b) in pairs if a != b), min(len(first.hashes), len(second.hashes)))
    journal_spec = replace(spec, journal_range=(block * 1_000, (block + 1) * 1_000))
    journals = (runners[0](journal_spec).journal, runners[1](journal_spec).journal)
    digests = (first.result.digest, second.result.digest)
    for offset, (a, b) in enumerate(zip(*journals, strict=False)):
        if a != b:
            return RunDifference(digests, block * 1_000 + offset + 1, (a, b))
    explanation = "the inputs are the same, but the effects or the disk contents differ"
    return RunDifference(digests, (block + 1) * 1_000, (explanation, explanation))


class SeedSweep:
    """A context manager that runs many simulation tests on a pool of worker processes.

    Each seed can be run twice to check that the simulation is deterministic. The two runs use
    different `PYTHONHASHSEED` values, which exposes any dependence on hash order. If their
    checksums differ, the first input at which they diverge is reported.
    """

    def __init__(self, jobs: int, *, check_determinism: bool) -> None:
        self._runs = 2 if check_determinism else 1
        envs = [{"PYTHONHASHSEED": HASH_SEEDS[i % 2]} for i in range(max(self._runs, jobs))]
        self._pool = WorkerPool[TrialSpec, TracedResult](FUNCTION, TracedResult, envs)

    def __enter__(self) -> SeedSweep:
        self._pool.__enter__()
        return self

    def __exit__(self, *exception: object) -> None:
        self._pool.__exit__(*exception)

    def run_all(
        self, specs: list[TrialSpec]
    ) -> Iterator[tuple[TrialSpec, TracedResult, RunDifference | None]]:
        """Run the requested simulations, and yield a tuple as each one finishes. The tuple contains
        the parameters, the result, and the first difference between two runs of the same seed. The
        difference is None if none was found.
        """
        first: dict[int, TracedResult] = {}
        for spec, answer in self._pool.run_all(*[specs] * self._runs):
            if self._runs == 1:
                yield spec, answer, None
            elif spec.seed not in first:
                first[spec.seed] = answer
            else:
                yield spec, answer, self._find_nondeterminism(spec, answer, first.pop(spec.seed))

    def _find_nondeterminism(
        self, spec: TrialSpec, a: TracedResult, b: TracedResult
    ) -> RunDifference | None:
        if a.result.digest == b.result.digest and a.hashes == b.hashes:
            return None
        workers = [start_trial_worker(seed) for seed in HASH_SEEDS]
        try:
            return first_difference(spec, a, b, (workers[0].request, workers[1].request))
        finally:
            for worker in workers:
                worker.stop()
