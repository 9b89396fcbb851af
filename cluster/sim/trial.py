"""A trial: the world of one seed under faults and load, judged in two phases (TigerBeetle's VOPR).

Safety: anything fails, and no invariant may break. Liveness: everything is healed, the load stops, and
progress is demanded in order, each step within its bound of `SimConfig`: one view, every owner readable,
every room at its home, no hint waiting, equal replicas, every key readable from every node, all incidents
ended. The first broken invariant ends the world. The result is a function of the options (and of the code).

`Sweep` plays many seeds over several processes, each twice to prove that a seed always gives one world;
`Shrink` looks for a shorter schedule that fails alike.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.effects import Response
from cluster.facts import Fact
from cluster.membership.members import NodeId
from cluster.messages import GetRequest, ReadResponse
from cluster.rooms.behaviour import room_key
from cluster.sim.clients import KeyClients, KeyLog, MixedClients
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.faults import Episode, EpisodeInjector, node_names
from cluster.sim.invariants import (
    INVARIANTS,
    SIM,
    IncidentInvariant,
    Invariant,
    InvariantBrokenError,
    Judged,
    SimConfig,
    ViolationCode,
)
from cluster.sim.majority_invariants import MAJORITY_INVARIANTS, RegisterClients
from cluster.sim.options import FaultsName, WorldOptions, draw_options
from cluster.sim.room_invariants import RoomsUnderTest
from cluster.sim.schedules import draw_episodes
from cluster.sim.workers import WorkerPool, WorkerProcess
from cluster.sim.world import World
from cluster.store.versions import Versions

FORMED_WITHIN_US = 20 * SECOND
"""The first nodes find each other before anything is hurt."""


class Broken(Struct, frozen=True):
    judge: str
    sentence: str
    at_us: int
    """Since the world began."""
    facts: tuple[Fact, ...]
    """The last facts before it."""
    code: ViolationCode = "other"


class Result(Struct, frozen=True):
    options: WorldOptions
    digest: str
    virtual_us: int
    messages: int
    inputs: int
    episodes: tuple[Episode, ...]
    operations: dict[str, int]
    """How many ended how."""
    checked: dict[str, int]
    """How many times each judge judged."""
    recovered_us: dict[str, int]
    """How long each demand of the liveness phase took."""
    spoken: dict[str, int] = {}
    """How many calls of rooms ended how."""
    broken: Broken | None = None


Progress = Callable[[int, int, int], None]
"""(virtual microseconds so far, of how many about, messages)."""


LOOK_US: Final = 100 * MS
"""A demand is looked at this often: each look costs a step for every key."""
Place = tuple[NodeId, str]
"""A node that is asked for a key."""


class LivenessPhase:
    """Heals one world and waits for it."""

    def __init__(
        self,
        cluster: SimulatedCluster,
        faults: EpisodeInjector,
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
        """How long each demand took."""

    def judge(self) -> None:
        """Heal everything, then demand one thing after the other. Raises InvariantBrokenError."""
        bounds, cluster = self._bounds, self._cluster
        self._clients.stop()
        self._rooms.clients.stop()
        self._faults.heal()
        self._demand("answered", self._unanswered, bounds.answered_within_us)
        self._demand("one view", self._disagreement, bounds.agreed_within_us)
        if cluster.world.config.architecture.kind == "majority":
            self._demand("one master", self._missing_master, bounds.agreed_within_us)
        self._demand("readable", self._filling, bounds.filled_within_us)
        self._demand(
            "named", lambda: self._rooms.trouble(cluster.running()), bounds.named_within_us
        )
        self._rooms.judge(cluster.running())
        self._demand("no hints", self._hints, bounds.hints_within_us)
        self._demand("equal", self._differing, bounds.equal_within_us)
        self._read_all()
        for invariant in self._invariants:
            if isinstance(invariant, IncidentInvariant):
                within = bounds.closed_within_us
                self._demand("closed", invariant.trouble, within, invariant.name)

    def _demand(
        self, what: str, trouble: Callable[[], str], within_us: int, judge: str = "liveness"
    ) -> None:
        """Wait until there is no trouble of a kind."""
        world = self._cluster.world
        start = world.now
        while why := trouble():
            if world.now - start >= within_us:
                done = list(self.took)
                after = f"the cluster had reached {done[-1]!r}" if done else "everything was healed"
                raise InvariantBrokenError(
                    judge, f"{within_us / SECOND:g} s after {after}: {why}", "recovery-late"
                )
            world.run(world.now + LOOK_US)
        self.took[what] = world.now - start

    # --- what may be wrong; each a sentence, or nothing --------------------------------------------

    def _unanswered(self) -> str:
        keys, rooms = self._clients.unanswered, self._rooms.clients.unanswered
        return f"{keys} requests and {rooms} calls of rooms have no answer" if keys or rooms else ""

    def _disagreement(self) -> str:
        if self._cluster.agreed():
            return ""
        nodes = self._cluster.running()
        missing = set(self._cluster.expected) - {node.name for node in nodes}
        if missing:
            return f"{' '.join(sorted(missing))} does not run"
        rows = [
            f"{node.name}: view {node.members.digest()}, ring of {len(node.placement.ring.members)}"
            for node in nodes
        ]
        return f"there is no one view of all; {'; '.join(rows)}"

    def _missing_master(self) -> str:
        return "" if self._cluster.one_master() else "the nodes don't follow one serving master"

    def _filling(self) -> str:
        filling = [
            f"{node.name} still fills {len(node.transfers.filling)} partitions"
            for node in self._cluster.running()
            if node.transfers.filling
        ]
        return self._disagreement() or "; ".join(filling)

    def _hints(self) -> str:
        rows: list[str] = []
        for node in self._cluster.running():
            on_disk = self._cluster.world.hosts[node.name].disk.durable.hints
            kept = {depth.target: depth.count for depth in node.hints.depths()}
            if kept or on_disk:
                rows.append(f"{node.name} keeps {kept or 0}, {len(on_disk)} on disk")
        return f"hints wait: {'; '.join(rows)}" if rows else ""

    def _differing(self) -> str:
        keys = [key.encode() for key in self._clients.log.changes]
        keys += [room_key(room) for room in self._rooms.clients.rooms]
        different = self._cluster.differing(keys)
        if not different:
            return ""
        rows = [
            f"{name} has {len(v.siblings) if v is not None else 'no'} siblings"
            for name, v in self._cluster.copies(different[0]).items()
        ]
        first = different[0].decode("latin-1")
        return f"{len(different)} keys differ between their owners, as {first}: {'; '.join(rows)}"

    # --- reading everything --------------------------------------------------------------------

    def _read_all(self) -> None:
        """Every key from every node; the answers are judged. Who cannot answer is asked again."""
        world = self._cluster.world
        start = world.now
        told: dict[Place, Response | None] = {}
        names = [node.name for node in self._cluster.running()]
        wanted = [(name, key) for name in names for key in self._clients.log.changes]
        while wanted and world.now - start < self._bounds.answered_within_us:
            told.update(self._read(wanted))
            wanted = [place for place in wanted if not isinstance(told.get(place), ReadResponse)]
        final: dict[str, Versions] = {}
        for (name, key), response in told.items():
            if not isinstance(response, ReadResponse):
                raise InvariantBrokenError(
                    "liveness",
                    f"{name} cannot read {key} although all is healed: {response}",
                    "key-unreadable",
                )
            final[key] = response.versions
            for invariant in self._invariants:
                invariant.judge_key(key, response.versions, f"the last read at {name}")
        for invariant in self._invariants:
            invariant.judge_all(final)
        self.took["read"] = world.now - start

    def _read(self, wanted: list[Place]) -> dict[Place, Response | None]:
        """Ask for all of them at once, and wait until every one is answered."""
        world = self._cluster.world
        heard: dict[Place, Response | None] = {}

        def ask(place: Place) -> None:
            request = GetRequest(place[1].encode())
            world.ask(place[0], request, lambda response: heard.update({place: response}))

        for place in wanted:
            ask(place)
        world.until(lambda: len(heard) == len(wanted), self._bounds.answered_within_us)
        return heard


class Trial:
    """One world under judgement."""

    def __init__(self, options: WorldOptions, bounds: SimConfig = SIM) -> None:
        self.options = options
        self._bounds = bounds
        self.world = World(options.seed, options.config(), options.conditions)
        self.faults = EpisodeInjector(self.world, draw_episodes(options))
        self.cluster = SimulatedCluster(self.world, self.faults.expected)
        self.recent: deque[Fact] = deque(maxlen=bounds.facts_shown)
        self.world.watchers.append(self.recent.append)
        majority = options.architecture.kind == "majority"
        clients = RegisterClients if majority else MixedClients
        self.clients = clients(self.world, options, self.faults.expected)
        self.rooms = RoomsUnderTest(self.world, options, self.faults.expected, bounds)
        judged = Judged(
            self.world,
            self.clients.history,
            self.faults,
            options.write_quorum,
            gentle=options.gentle,
            only_kills=options.faults == "kills",
            bounds=bounds,
        )
        self.invariants = [
            make(judged) for make in (MAJORITY_INVARIANTS if majority else INVARIANTS)
        ]
        for invariant in self.invariants:
            invariant.attach(self.clients)
        if self.rooms.any:
            self.world.watchers.append(self.rooms.on_fact)
        self.liveness = LivenessPhase(
            self.cluster, self.faults, self.clients, self.rooms, self.invariants, bounds
        )
        self._start = self.world.now

    @property
    def history(self) -> KeyLog:
        return self.clients.history

    def run(self, progress: Progress | None = None) -> Result:
        """Play it to its end, or to the first broken promise."""
        broken: Broken | None = None
        try:
            self._safety(progress)
            self.liveness.judge()
        except InvariantBrokenError as error:
            at = self.world.now - self._start
            broken = Broken(error.judge, error.sentence, at, tuple(self.recent), error.code)
        return self._result(broken)

    def _safety(self, progress: Progress | None) -> None:
        world, options, agreed = self.world, self.options, self.cluster.agreed
        self.faults.found(node_names(options.nodes))
        if not world.until(agreed, FORMED_WITHIN_US):
            raise InvariantBrokenError(
                "formed", f"{options.nodes} nodes did not find each other", "not-formed"
            )
        self.faults.play()
        self.clients.start()
        self.rooms.start()
        end = world.now + options.lasting_us
        while world.now < end:
            world.run(min(end, world.now + self._bounds.look_every_us))
            for invariant in self.invariants:
                invariant.look()
            self.rooms.look(calm=self.faults.idle and agreed())
            if progress is not None:
                progress(world.now - self._start, options.lasting_us, world.delivered)
        for invariant in self.invariants:
            invariant.before_heal()

    def _result(self, broken: Broken | None) -> Result:
        checked: dict[str, int] = {}
        for invariant in self.invariants:
            checked |= invariant.counts()
        return Result(
            options=self.options,
            digest=self.world.digest(),
            virtual_us=self.world.now - self._start,
            messages=self.world.delivered,
            inputs=self.world.handled,
            episodes=tuple(episode for _, episode in self.faults.begun),
            operations=self.history.counts(),
            checked=dict(sorted(checked.items())) | self.rooms.checked(),
            recovered_us=self.liveness.took,
            spoken=self.rooms.clients.log.counts(),
            broken=broken,
        )


def run_trial(options: WorldOptions, progress: Progress | None = None) -> Result:
    """One seed, from its options to its verdict."""
    return Trial(options).run(progress)


class TrialOrder(Struct, frozen=True):
    """One seed to play."""

    seed: int
    faults: FaultsName
    lasting_us: int = 60 * SECOND
    nodes: int | None = None
    only: tuple[int, ...] | None = None
    rooms: int | None = None
    """How many rooms; None: drawn."""
    between: tuple[int, int] = (0, 0)
    """The inputs to write down, from and to; none when equal."""


class TrialAnswer(Struct, frozen=True):
    result: Result
    marks: tuple[int, ...]
    """The state of the digest after every thousand inputs."""
    journal: tuple[str, ...] = ()


def options_of(order: TrialOrder) -> WorldOptions:
    return draw_options(
        order.seed, order.faults, order.lasting_us, order.nodes, order.only, rooms=order.rooms
    )


def play_trial(order: TrialOrder) -> TrialAnswer:
    trial = Trial(options_of(order))
    first, last = order.between
    if last > first:
        trial.world.journal = []
    result = trial.run()
    journal = tuple((trial.world.journal or [])[first:last])
    return TrialAnswer(result, tuple(trial.world.marks), journal)


NODES_LEAST = 3

Run = Callable[[TrialOrder], Result]
Told = Callable[[int, Result], None]
"""(tries so far, the shortest failing run so far)."""


class Shrink:
    """Looks for the shortest schedule that still breaks the same invariant.

    Delta debugging (Zeller and Hildebrandt 2002) over the episodes, after shortening the time and trying
    fewer nodes (which draws another world, so it comes first). Bounded by a number of runs: the result is
    short, not minimal.
    """

    def __init__(
        self,
        order: TrialOrder,
        failed: Result,
        run: Run,
        told: Told,
        tries_max: int = SIM.shrink_tries_max,
    ) -> None:
        self.order = order
        self.best = failed
        self._run = run
        self._told = told
        self._left = tries_max
        self.tries = 0

    def search(self) -> tuple[TrialOrder, Result]:
        """The shortest order found, and what it comes to."""
        self._fewer_nodes()
        self._fewer_rooms()
        self._less_time()
        self._fewer_episodes()
        self._less_time()
        return self.order, self.best

    def _fails(self, order: TrialOrder) -> bool:
        """Try it; keep it if the same judge still finds a broken promise."""
        if self._left <= 0 or self.best.broken is None:
            return False
        self._left -= 1
        self.tries += 1
        result = self._run(order)
        same = result.broken is not None and result.broken.judge == self.best.broken.judge
        if same:
            self.order, self.best = order, result
        self._told(self.tries, self.best)
        return same

    def _fewer_nodes(self) -> None:
        for nodes in range(NODES_LEAST, self.best.options.nodes):
            if self._fails(replace(self.order, nodes=nodes)):
                return

    def _fewer_rooms(self) -> None:
        rooms = self.best.options.rooms.count
        while rooms:
            rooms //= 2
            if not self._fails(replace(self.order, rooms=rooms)):
                return

    def _less_time(self) -> None:
        broken = self.best.broken
        if broken is not None and broken.at_us < self.order.lasting_us:
            seconds = -(-broken.at_us // SECOND)
            self._fails(replace(self.order, lasting_us=seconds * SECOND))
        while self.order.lasting_us >= 2 * SECOND:
            shorter = self.order.lasting_us // 2 // SECOND * SECOND
            if not self._fails(replace(self.order, lasting_us=max(SECOND, shorter))):
                return

    def _fewer_episodes(self) -> None:
        kept = [episode.number for episode in self.best.episodes]
        if kept and self._fails(replace(self.order, only=())):
            return
        size = len(kept) // 2
        while size and self._left > 0:
            start = 0
            while start < len(kept):
                fewer = kept[:start] + kept[start + size :]
                if fewer and self._fails(replace(self.order, only=tuple(fewer))):
                    kept = fewer
                else:
                    start += size
            size //= 2


FUNCTION: Final = "cluster.sim.trial:play_trial"
HASH_SEEDS: Final = ("1", "20231")
TrialWorker = WorkerProcess[TrialOrder, TrialAnswer]


def trial_worker(hash_seed: str) -> TrialWorker:
    """A worker that plays trials under this hash seed."""
    return WorkerProcess(FUNCTION, TrialAnswer, env={"PYTHONHASHSEED": hash_seed})


class RunDifference(Struct, frozen=True):
    """Two runs of one seed that differ."""

    digests: tuple[str, str]
    index: int
    """The number of the first input that differs."""
    lines: tuple[str, str]


Play = Callable[[TrialOrder], TrialAnswer]


def first_difference(
    order: TrialOrder, first: TrialAnswer, second: TrialAnswer, again: tuple[Play, Play]
) -> RunDifference | None:
    """The place where two answers to one order differ; plays both again to find the very input."""
    if first.result.digest == second.result.digest and first.marks == second.marks:
        return None
    pairs = enumerate(zip(first.marks, second.marks, strict=False))
    block = next((i for i, (a, b) in pairs if a != b), min(len(first.marks), len(second.marks)))
    window = replace(order, between=(block * 1_000, (block + 1) * 1_000))
    told = (again[0](window).journal, again[1](window).journal)
    for offset, (a, b) in enumerate(zip(*told, strict=False)):
        if a != b:
            return RunDifference(
                (first.result.digest, second.result.digest), block * 1_000 + offset + 1, (a, b)
            )
    nothing = "the same inputs, and other effects or another disk"
    digests = (first.result.digest, second.result.digest)
    return RunDifference(digests, (block + 1) * 1_000, (nothing, nothing))


class Sweep:
    """Many orders over several workers. Use as a context: the workers end with it.

    The two runs of a seed go to processes that differ in `PYTHONHASHSEED`, so that an order taken from a set
    or a hash shows. Different digests are a failure that names the first input at which the two runs parted.
    """

    def __init__(self, jobs: int, *, twice: bool) -> None:
        self._runs = 2 if twice else 1
        envs = [{"PYTHONHASHSEED": HASH_SEEDS[i % 2]} for i in range(max(self._runs, jobs))]
        self._pool = WorkerPool[TrialOrder, TrialAnswer](FUNCTION, TrialAnswer, envs)

    def __enter__(self) -> Sweep:
        self._pool.__enter__()
        return self

    def __exit__(self, *exception: object) -> None:
        self._pool.__exit__(*exception)

    def play(
        self, orders: list[TrialOrder]
    ) -> Iterator[tuple[TrialOrder, TrialAnswer, RunDifference | None]]:
        """Answers as they come; each order twice if asked for, compared."""
        first: dict[int, TrialAnswer] = {}
        for order, answer in self._pool.play(*[orders] * self._runs):
            if self._runs == 1:
                yield order, answer, None
            elif order.seed not in first:
                first[order.seed] = answer
            else:
                yield order, answer, self._compare(order, answer, first.pop(order.seed))

    def _compare(self, order: TrialOrder, a: TrialAnswer, b: TrialAnswer) -> RunDifference | None:
        if a.result.digest == b.result.digest and a.marks == b.marks:
            return None
        pair = [trial_worker(seed) for seed in HASH_SEEDS]
        try:
            return first_difference(order, a, b, (pair[0].ask, pair[1].ask))
        finally:
            for worker in pair:
                worker.stop()
