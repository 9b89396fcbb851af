"""Everything that is drawn from the seed before a simulated world begins: its size, configuration,
network, clients and rooms.

Whatever the caller fixed stays fixed. The options are values: printed first, and enough to build
the same world again. What is done to it is in `cluster.sim.faults`.
"""

from __future__ import annotations

from random import Random
from typing import Final, Literal, get_args

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import (
    DEMO,
    MS,
    SECOND,
    ArchitectureConfig,
    Config,
    DataConfig,
    ObserveConfig,
    RingConfig,
    RoomsConfig,
)
from cluster.rooms.behaviour import Keep
from cluster.sim.network import LinkConditions
from cluster.sim.world import RandomStreams

# --- rooms: from a stream of their own, so that worlds without are what they were before there were any

WITHOUT: Final = 0.4
"""Of the worlds, those without rooms."""
ROOMS: Final = (10, 60)
HEIRS: Final = 7
"""Every so manieth room keeps its state for an heir only, another as many in memory only."""
CLOSING: Final = 9
"""Every so manieth room is closed and opened again."""


class SimulatedRoom(Struct, frozen=True):
    """One room of a world: how it is kept, and whether its host closes and reopens it."""

    name: str
    keep: Keep
    closes: bool

    @property
    def lasting(self) -> bool:
        """Whether everything acknowledged must be there in the end."""
        return self.keep == "checkpoint" and not self.closes


class RoomsDrawn(Struct, frozen=True):
    count: int = 0
    hosts: int = 0
    players: int = 0
    think_us: int = 0
    mailbox_max: int = 0
    claims_parallel: int = 0
    moves_parallel: int = 0

    def rooms(self) -> list[SimulatedRoom]:
        """All of them. Which is kept how follows from its number."""
        found: list[SimulatedRoom] = []
        for number in range(1, self.count + 1):
            special: dict[int, Keep] = {HEIRS - 2: "heir", HEIRS - 1: "memory"}
            kept = special.get(number % HEIRS, "checkpoint")
            closes = number % CLOSING == CLOSING - 1
            found.append(SimulatedRoom(f"room-{number}", kept, closes))
        return found

    def config(self, usual: RoomsConfig) -> RoomsConfig:
        if not self.count:
            return usual
        return replace(
            usual,
            mailbox_max=self.mailbox_max,
            claims_parallel=self.claims_parallel,
            moves_parallel=self.moves_parallel,
        )

    def line(self) -> str:
        return (
            f"{self.count} rooms, {self.hosts} hosts, {self.players} players, "
            f"{self.think_us // MS} ms apart, mailboxes of {self.mailbox_max}, "
            f"{self.claims_parallel} claims and {self.moves_parallel} moves at once"
        )


NO_ROOMS: Final = RoomsDrawn()


def draw_rooms(seed: int, count: int | None, *, always: bool) -> RoomsDrawn:
    """The rooms of a seed; `count` fixes how many, `always` draws no world without."""
    rng = RandomStreams(seed).stream("rooms")
    without, drawn = rng.random() < WITHOUT, rng.randint(*ROOMS)
    count = (0 if without and not always else drawn) if count is None else count
    found = RoomsDrawn(
        count=count,
        hosts=min(count, rng.randint(2, 4)),
        players=rng.randint(4, 9),
        think_us=rng.choice((100, 200, 400)) * MS,
        mailbox_max=rng.choice((256, 256, 4)),
        claims_parallel=rng.choice((32, 32, 2)),
        moves_parallel=rng.choice((8, 8, 1)),
    )
    return found if count else NO_ROOMS


# --- the world

FaultsName = Literal[
    "calm",
    "kills",
    "pauses",
    "partitions",
    "lossy",
    "disks",
    "clocks",
    "churn",
    "swizzle",
    "hell",
    "vanish",
    "multiply",
    "forget",
    "stuck",
    "twins",
    "outage",
    "lost",
    "steps",
    "hangs",
    "voters",
]
NAMES: Final[tuple[FaultsName, ...]] = get_args(FaultsName)
REPORTED_FAILURE_NODES: Final[dict[FaultsName, int]] = {
    "vanish": 4,
    "multiply": 5,
    "forget": 5,
    "stuck": 8,
    "twins": 4,
}
"""Schedules that retell what befell others (`cluster.sim.faults`), and how many nodes each
needs. There are always rooms in them."""
NODES: Final = (5, 9)
"""How many nodes a world has when nobody said."""
VOTER_NODES: Final = (3, 3, 5)
"""The cluster sizes from which the `voters` schedule draws."""
QUORUMS: Final = ((3, 2, 2),) * 6 + ((3, 1, 3), (3, 3, 1), (5, 3, 3))
"""(N, R, W), drawn from these: mostly the default. R + W > N always."""
ROUGH: Final[frozenset[FaultsName]] = frozenset({"lossy", "hell"})


class WorldOptions(Struct, frozen=True):
    """One world. Times are microseconds."""

    seed: int
    faults: FaultsName
    nodes: int
    lasting_us: int
    """Of the safety phase, in which anything may fail."""
    only: tuple[int, ...] | None
    """The numbers of the episodes that are played; None plays all."""
    replicas: int
    read_quorum: int
    write_quorum: int
    partitions: int
    evict_after_us: int
    hints_max: int
    hint_batch: int
    page_bytes: int
    clients: int
    keys: int
    """Of plain values."""
    counters: int
    sets: int
    think_us: int
    """A client waits this long on average between two operations."""
    conditions: LinkConditions
    rooms: RoomsDrawn = NO_ROOMS

    @property
    def gentle(self) -> bool:
        """Nothing fails in this world: members come and go, all else works."""
        return self.faults in ("calm", "churn", "multiply")

    @property
    def architecture(self) -> ArchitectureConfig:
        """The `voters` schedule runs the `majority` architecture. All others run `masterless`."""
        if self.faults != "voters":
            return DEMO.architecture
        return ArchitectureConfig("majority", tuple(f"n{i}" for i in range(1, self.nodes + 1)))

    def config(self) -> Config:
        data = DataConfig(
            read_quorum=self.read_quorum,
            write_quorum=self.write_quorum,
            hints_max=self.hints_max,
            hint_batch=self.hint_batch,
            transfer_page_bytes=self.page_bytes,
        )
        return replace(
            DEMO,
            membership=replace(DEMO.membership, evict_after_us=self.evict_after_us),
            ring=RingConfig(partitions=self.partitions, replicas=self.replicas),
            data=data,
            architecture=self.architecture,
            rooms=self.rooms.config(DEMO.rooms),
            # Messages one by one would cost more than the messages; pulses state all totals.
            observe=ObserveConfig(pulse_period_us=SECOND, traced_messages_per_s=0),
        )

    def lines(self) -> list[str]:
        """Every option, for people: printed before anything happens."""
        conditions = self.conditions
        return [
            f"seed {self.seed}, faults {self.faults}, {self.nodes} nodes, "
            f"{self.lasting_us / SECOND:g} s of faults"
            + (f", only episodes {','.join(map(str, self.only))}" if self.only is not None else ""),
            ("architecture majority, " if self.faults == "voters" else "")
            + f"N={self.replicas} R={self.read_quorum} W={self.write_quorum}, "
            f"{self.partitions} partitions, evicted after {self.evict_after_us / SECOND:g} s",
            f"at most {self.hints_max} hints a member, {self.hint_batch} a batch, "
            f"pages of {self.page_bytes} bytes",
            f"{self.clients} clients on {self.keys} keys, {self.counters} counters and "
            f"{self.sets} sets, {self.think_us / MS:g} ms apart",
            f"latency {conditions.latency_us[0] / MS:g} to {conditions.latency_us[1] / MS:g} ms, "
            f"loss {conditions.loss:.1%}, doubled {conditions.duplicate:.1%}, "
            f"reordered {conditions.reorder:.1%}",
            *([self.rooms.line()] if self.rooms.count else []),
        ]


def draw_options(
    seed: int,
    faults: FaultsName,
    lasting_us: int,
    nodes: int | None = None,
    only: tuple[int, ...] | None = None,
    rooms: int | None = None,
) -> WorldOptions:
    """The options of a seed. Equal arguments give equal options. `rooms`: how many, if not drawn."""
    rng = RandomStreams(seed).stream("options")
    drawn_nodes = rng.randint(*NODES)
    size = nodes or REPORTED_FAILURE_NODES.get(faults, drawn_nodes)
    replicas, read_quorum, write_quorum = rng.choice(QUORUMS)
    if size < replicas + 2:  # somebody must be left to stand in
        replicas, read_quorum, write_quorum = 3, 2, 2
    options = WorldOptions(
        seed=seed,
        faults=faults,
        nodes=size,
        lasting_us=lasting_us,
        only=only,
        replicas=replicas,
        read_quorum=read_quorum,
        write_quorum=write_quorum,
        partitions=rng.choice((8, 16, 16, 32)),
        evict_after_us=rng.choice((2, 4, 8, 8, 30)) * SECOND,
        hints_max=rng.choice((20_000, 20_000, 20_000, 4)),
        hint_batch=rng.choice((2, 16, 64)),
        page_bytes=rng.choice((64, 1_024, 262_144)),
        clients=rng.randint(2, 5),
        keys=rng.randint(6, 24),
        think_us=rng.choice((100, 200, 400)) * MS,
        conditions=replace(_conditions(rng, rough=faults in ROUGH), hangs=faults == "hangs"),
        counters=rng.randint(1, 3),
        sets=rng.randint(1, 3),
        rooms=draw_rooms(seed, rooms, always=faults in REPORTED_FAILURE_NODES),
    )
    if faults != "voters":
        return options
    size = nodes or rng.choice(VOTER_NODES)
    return replace(
        options,
        nodes=size,
        replicas=size,
        read_quorum=size // 2 + 1,
        write_quorum=size // 2 + 1,
        partitions=4,
        think_us=100 * MS,
        counters=0,
        sets=0,
        rooms=NO_ROOMS,
    )


def _conditions(rng: Random, *, rough: bool) -> LinkConditions:
    slowest = rng.choice((1_500, 1_500, 5_000, 20_000))
    loss, duplicate, reorder = rng.random() * 0.08, rng.random() * 0.05, rng.random() * 0.1
    if not rough:
        return LinkConditions(latency_us=(150, slowest))
    return LinkConditions((150, slowest), loss=loss, duplicate=duplicate, reorder=reorder)
