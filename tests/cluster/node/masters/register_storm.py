"""A cluster with a master under random faults, with clients that never retry.

The checks treat the cluster as a black box: the history is linearizable, no acknowledged write is
lost, no term has two masters, and the cluster serves again after all faults are healed.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from random import Random

from msgspec.structs import replace

from cluster.analysis.history import ClientOperation
from cluster.config import DEMO, MS, SECOND, ArchitectureConfig, ArchitectureName, ObserveConfig
from cluster.facts.envelope import Fact
from cluster.facts.node import TermBegan
from cluster.protocol.effects import Response
from cluster.protocol.messages import (
    DeleteRequest,
    GetRequest,
    PutRequest,
    ReadResponse,
    Refusal,
    WriteResponse,
)
from cluster.protocol.records.versions import Versions
from cluster.sim.faults import FaultEpisodeInjector, TimedFault
from cluster.sim.options import FaultProfile, SimOptions, options_from_seed
from cluster.sim.schedules import generate_faults
from cluster.sim.simulator import World
from cluster.values.members import NodeId

FOUNDERS = ("n1", "n2", "n3", "n4", "n5")
CLIENTS = 4
KEYS = 3
SERVES_WITHIN_US = 20 * SECOND
STORM: tuple[FaultProfile, ...] = ("kills", "pauses", "partitions", "lossy", "disks", "clocks")
"""The kinds of fault. Only one node's disk is wiped or corrupted, so a majority stays intact."""
EXCLUDED_FAULTS = ("join", "leave")
"""The faults that are never injected, so that the set of members stays fixed."""


@dataclass
class Storm:
    """A simulated cluster under random faults, with the history of its clients' operations."""

    seed: int
    kind: ArchitectureName
    lasting_us: int = 30 * SECOND
    operations: list[ClientOperation] = field(default_factory=list[ClientOperation])
    reigns: list[tuple[NodeId, int]] = field(default_factory=list[tuple[NodeId, int]])
    final: dict[str, tuple[str, ...]] = field(default_factory=dict[str, tuple[str, ...]])

    def __post_init__(self) -> None:
        options = options_from_seed(self.seed, "hell", self.lasting_us, nodes=5)
        architecture = ArchitectureConfig(kind=self.kind, founders=FOUNDERS)
        config = replace(
            DEMO,
            architecture=architecture,
            ring=replace(DEMO.ring, partitions=8),
            observe=ObserveConfig(metrics_period_us=5 * SECOND, traced_messages_per_s=0),
        )
        self.world = World(self.seed, config, options.conditions)
        self.world.watchers.append(self._witness)
        self.faults = FaultEpisodeInjector(self.world, self._episodes(options))
        self._open = 0
        self._stopped = False

    def _episodes(self, options: SimOptions) -> tuple[TimedFault, ...]:
        found = [
            episode
            for name in STORM
            for episode in generate_faults(replace(options, faults=name))
            if episode.kind not in EXCLUDED_FAULTS
        ]
        found.sort(key=lambda e: (e.at, e.kind, e.subject))
        # The merged schedules contain many faults. Depending on the seed, keep all of them, every
        # second fault or every third fault.
        chosen = found[:: 1 + self.seed % 3]
        return tuple(replace(e, number=i) for i, e in enumerate(chosen, 1))

    def _witness(self, fact: Fact) -> None:
        if isinstance(fact.payload, TermBegan):
            self.reigns.append((fact.node, fact.payload.term))

    # --- clients --------------------------------------------------------------------------------

    def _next(self, client: int, rng: Random) -> None:
        if self._stopped:
            return
        self._ask(client, rng, f"k{rng.randrange(KEYS)}")

    def _ask(self, client: int, rng: Random, key: str) -> None:
        chance = rng.random()
        kind = "read" if chance < 0.5 else "delete" if chance > 0.95 else "write"
        node = rng.choice(FOUNDERS)
        number = len(self.operations)
        value = f"w{number}" if kind == "write" else ""
        began = self.world.now
        self.operations.append(
            ClientOperation(number, client, kind, key, began, 0, "maybe", value, (), NodeId(node))
        )
        over = False

        def go_on() -> None:
            nonlocal over
            if not over:
                over = True
                think = int(rng.expovariate(1) * 60 * MS)
                self.world.after(think, lambda: self._next(client, rng))

        def answered(response: Response | None) -> None:
            self._open -= 1
            self.operations[number] = _ended(self.operations[number], response, self.world.now)
            go_on()

        self._open += 1
        self.world.after(3 * SECOND, go_on)
        raw = key.encode()
        match kind:
            case "read":
                self.world.ask(node, GetRequest(raw), answered)
            case "write":
                self.world.ask(node, PutRequest(raw, value.encode()), answered)
            case _:
                self.world.ask(node, DeleteRequest(raw), answered)

    # --- the run --------------------------------------------------------------------------------

    def run(self) -> None:
        """Inject the faults, heal them, and read the final values."""
        world = self.world
        self.faults.start_initial_nodes(list(FOUNDERS))
        world.run(world.now + 3 * SECOND)
        self.faults.schedule_episodes()
        for client in range(CLIENTS):
            self._next(client, world.random.stream(f"client/{client}"))
        world.run(world.now + self.lasting_us)
        self.faults.heal()
        world.run(world.now + 5 * SECOND)
        self._stopped = True
        assert world.run_until(lambda: not self._open, 10 * SECOND), (
            "an operation was never answered"
        )
        self.final = {f"k{k}": self._read(f"k{k}") for k in range(KEYS)}

    def _read(self, key: str) -> tuple[str, ...]:
        """Read the final value of a key after the cluster has recovered."""
        found: list[Versions] = []
        end = self.world.now + SERVES_WITHIN_US
        while not found and self.world.now < end:
            box: list[Response | None] = []
            self.world.ask("n3", GetRequest(key.encode()), box.append)
            self.world.run_until(lambda box=box: bool(box), 3 * SECOND)
            if box and isinstance(box[0], ReadResponse):
                found.append(box[0].versions)
            else:
                self.world.run(self.world.now + 200 * MS)
        assert found, (
            f"seed {self.seed}: {key} cannot be read {SERVES_WITHIN_US / SECOND:g} s after"
        )
        return tuple(s.value.decode() for s in found[0].siblings if s.value is not None)


def _ended(operation: ClientOperation, response: Response | None, now: int) -> ClientOperation:
    match response:
        case ReadResponse(versions):
            values = tuple(s.value.decode() for s in versions.siblings if s.value is not None)
            return replace(operation, ended=now, outcome="ok", read_values=values)
        case WriteResponse(outcome="ok"):
            return replace(operation, ended=now, outcome="ok")
        case Refusal():
            return replace(operation, ended=now, outcome="failed")
        case _:
            return replace(operation, ended=now, outcome="maybe")
