"""The options of a simulation that are derived from its seed: size, configuration, network and
load.

Values that the caller specifies are kept. The options are printed before a run, and are sufficient
to reproduce it. Faults are defined in `cluster.sim.faults`.
"""

from __future__ import annotations

from random import Random
from typing import Final, Literal, get_args

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.config import (
    DEMO,
    MS,
    SECOND,
    ArchitectureConfig,
    ArchitectureName,
    Config,
    DataConfig,
    ObserveConfig,
    RingConfig,
    RoomsConfig,
)
from cluster.sim.network import LinkConditions
from cluster.sim.simulator import RandomStreams
from cluster.values.rooms import Durability

# --- rooms, which use their own random stream so that they don't affect other options -----------------

NO_ROOMS_FRACTION: Final = 0.4
"""Fraction of simulations that have no rooms."""
ROOMS: Final = (10, 60)
HEIR_ROOM_PERIOD: Final = 7
"""One room in this many uses the `heir` retention mode, and another uses `memory`."""
CLOSING_ROOM_PERIOD: Final = 9
"""One room in this many is closed and reopened during the run."""


class SimulatedRoom(Struct, frozen=True):
    """The settings of one quiz room in a simulation. They specify how the room's state is
    preserved, and whether a client closes and reopens the room.
    """

    name: str
    keep: Durability
    closes: bool

    @property
    def must_keep_acked_updates(self) -> bool:
        """Whether the room must retain every acknowledged update until the end of the run."""
        return self.keep == "checkpoint" and not self.closes


class RoomWorkload(Struct, frozen=True):
    """The numbers of quiz rooms and of their clients in a simulation, and related settings. The
    values are chosen at random.
    """

    count: int = 0
    hosts: int = 0
    players: int = 0
    think_us: int = 0
    mailbox_max: int = 0
    acquisitions_parallel: int = 0
    moves_parallel: int = 0

    def rooms(self) -> list[SimulatedRoom]:
        """Return the settings of every simulated quiz room. A room's position in the list
        determines how its state is preserved.
        """
        rooms: list[SimulatedRoom] = []
        special: dict[int, Durability] = {
            HEIR_ROOM_PERIOD - 2: "heir",
            HEIR_ROOM_PERIOD - 1: "memory",
        }
        for number in range(1, self.count + 1):
            retention = special.get(number % HEIR_ROOM_PERIOD, "checkpoint")
            closes = number % CLOSING_ROOM_PERIOD == CLOSING_ROOM_PERIOD - 1
            rooms.append(SimulatedRoom(f"room-{number}", retention, closes))
        return rooms

    def config(self, defaults: RoomsConfig) -> RoomsConfig:
        if not self.count:
            return defaults
        return replace(
            defaults,
            mailbox_max=self.mailbox_max,
            acquisitions_parallel=self.acquisitions_parallel,
            moves_parallel=self.moves_parallel,
        )

    def format_line(self) -> str:
        return (
            f"{self.count} rooms, {self.hosts} hosts, {self.players} players, think time "
            f"{self.think_us // MS} ms, mailbox size {self.mailbox_max}, "
            f"{self.acquisitions_parallel} concurrent claims, {self.moves_parallel} concurrent "
            "moves"
        )


NO_ROOMS: Final = RoomWorkload()


def random_room_workload(seed: int, count: int | None, *, nonempty: bool) -> RoomWorkload:
    """Generate the parameters of the room workload from a random seed.

    `count` overrides the number of rooms. If `nonempty` is true, the randomly chosen number of rooms
    is at least 1.
    """
    rng = RandomStreams(seed).stream("rooms")
    without, drawn = rng.random() < NO_ROOMS_FRACTION, rng.randint(*ROOMS)
    count = (0 if without and not nonempty else drawn) if count is None else count
    workload = RoomWorkload(
        count=count,
        hosts=min(count, rng.randint(2, 4)),
        players=rng.randint(4, 9),
        think_us=rng.choice((100, 200, 400)) * MS,
        mailbox_max=rng.choice((256, 256, 4)),
        acquisitions_parallel=rng.choice((32, 32, 2)),
        moves_parallel=rng.choice((8, 8, 1)),
    )
    return workload if count else NO_ROOMS


# --- simulation options

FaultProfile = Literal[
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
    "repeats",
    "restarts",
    "copies",
    "stops",
]
"""The name of a fault schedule.

- calm: no faults are injected.
- kills, stops, pauses: nodes are killed, stopped gracefully or paused, and then return.
- partitions: the network splits, single links break, and single nodes are isolated.
- lossy: packets are dropped or delayed.
- disks: disks become slow, full, empty or corrupt, and nodes are killed.
- clocks: clocks are skewed, and nodes are killed.
- churn: nodes join and leave.
- swizzle: nodes are isolated one by one, and then reconnected in a different order.
- lost: nodes are permanently lost and forgotten, and their old disks reappear later.
- hell: the faults of all the schedules above, except `stops`, occur together and overlap.
- outage: all nodes lose power. Some restart soon, and the other nodes restart much later.
- hangs: network splits silently drop packets, so connections hang until they time out.
- steps: clocks jump by minutes or weeks, nodes start with the wrong time, and machines sleep.
- voters: in a `majority` cluster, founders start late or with different options, one disk is wiped
  or restored, and masters are isolated.
- repeats: clients send updates and room messages twice, during splits, kills and pauses.
- restarts: all nodes stop, any of their disks are wiped, and they start in any order. Consecutive
  seeds cycle through the five architectures.
- copies: copies of running nodes start on other hosts, while peers restart.
- vanish, multiply, forget, stuck, twins: the conditions of bugs in Horde and Swarm are reproduced.
"""
REPORTED_FAILURE_NODES: Final[dict[FaultProfile, int]] = {
    "vanish": 4,
    "multiply": 5,
    "forget": 5,
    "stuck": 8,
    "twins": 4,
}
"""Number of nodes for each schedule that reproduces a failure reported for another system. These
schedules always include rooms.
"""
NODES: Final = (5, 9)
"""Range of the default number of nodes."""
VOTER_NODES: Final = (3, 3, 5)
"""The cluster sizes that the `voters` schedule chooses from."""
RESTART_NODES: Final = (3, 5)
"""Range of the cluster size in the `restarts` schedule."""
ARCHITECTURES: Final[tuple[ArchitectureName, ...]] = get_args(ArchitectureName)
QUORUMS: Final = ((3, 2, 2),) * 6 + ((3, 1, 3), (3, 3, 1), (5, 3, 3))
"""The (N, R, W) settings to choose from, weighted towards the default. All have R + W > N."""
LOSSY_SCHEDULES: Final[frozenset[FaultProfile]] = frozenset({"lossy", "hell"})
PUBLIC_CLIENT_SCHEDULES: Final[frozenset[FaultProfile]] = frozenset(
    {"pauses", "hangs", "hell", "voters", "repeats"}
)
"""The schedules whose clients use the failover logic of the public client."""


class SimOptions(Struct, frozen=True):
    """The options of one simulation. Times are in microseconds."""

    seed: int
    faults: FaultProfile
    nodes: int
    duration_us: int = msgspec.field(name="lasting_us")
    """Duration of the phase in which faults are injected."""
    only: tuple[int, ...] | None
    """Numbers of the episodes to run, or None to run all of them."""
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
    """Number of keys with plain values."""
    counters: int
    sets: int
    think_us: int
    """Average pause between two operations of one client."""
    conditions: LinkConditions
    rooms: RoomWorkload = NO_ROOMS
    majority: bool = False
    """Whether to test the `majority` architecture. The `voters` schedule always does."""

    @property
    def failure_free(self) -> bool:
        """Whether the simulation is free of failures. Nodes may still join and leave."""
        return self.faults in ("calm", "churn", "multiply")

    @property
    def architecture(self) -> ArchitectureConfig:
        """The architecture of the simulated cluster. It is `masterless` or `majority`, except in
        the `restarts` schedule, whose consecutive seeds cycle through all architectures.
        """
        kind: ArchitectureName = "masterless"
        if self.faults == "voters" or self.majority:
            kind = "majority"
        elif self.faults == "restarts":
            kind = ARCHITECTURES[self.seed % len(ARCHITECTURES)]
        if kind == "masterless":
            return DEMO.architecture
        return ArchitectureConfig(kind, tuple(f"n{i}" for i in range(1, self.nodes + 1)))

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
            # Tracing each message would cost more than sending it, and the metrics reports report the
            # totals.
            observe=ObserveConfig(metrics_period_us=SECOND, traced_messages_per_s=0),
        )

    def _format_load(self) -> str:
        if self.faults == "restarts":
            return "1 client that writes a new key each time"
        return (
            f"{self.clients} clients on {self.keys} keys, {self.counters} counters and "
            f"{self.sets} sets, think time {self.think_us / MS:g} ms"
        )

    def format_lines(self) -> list[str]:
        """Format all options as lines of text, which are printed before the run."""
        conditions, kind = self.conditions, self.architecture.kind
        return [
            f"seed {self.seed}, faults {self.faults}, {self.nodes} nodes, "
            f"{self.duration_us / SECOND:g} s of faults"
            + (f", only episodes {','.join(map(str, self.only))}" if self.only is not None else ""),
            ("" if kind == "masterless" else f"architecture {kind}, ")
            + f"N={self.replicas} R={self.read_quorum} W={self.write_quorum}, "
            f"{self.partitions} partitions, evicted after {self.evict_after_us / SECOND:g} s",
            f"at most {self.hints_max} hints per member, {self.hint_batch} per batch, pages "
            f"of {self.page_bytes} bytes",
            self._format_load(),
            f"latency {conditions.latency_us[0] / MS:g} to "
            f"{conditions.latency_us[1] / MS:g} ms, loss {conditions.loss:.1%}, duplicated "
            f"{conditions.duplicate:.1%}, reordered {conditions.reorder:.1%}",
            *([self.rooms.format_line()] if self.rooms.count else []),
        ]


def options_from_seed(
    seed: int,
    faults: FaultProfile,
    duration_us: int,
    nodes: int | None = None,
    only_fault_ids: tuple[int, ...] | None = None,
    rooms: int | None = None,
    *,
    use_majority: bool = False,
) -> SimOptions:
    """Derive a simulation's options from its seed. The same arguments always give the same options.

    `nodes` and `rooms` override the randomly chosen numbers.
    """
    rng = RandomStreams(seed).stream("options")
    drawn_nodes = rng.randint(*NODES)
    size = nodes or REPORTED_FAILURE_NODES.get(faults, drawn_nodes)
    replicas, read_quorum, write_quorum = rng.choice(QUORUMS)
    if size < replicas + 2:  # Leave enough nodes to act as fallbacks.
        replicas, read_quorum, write_quorum = 3, 2, 2
    options = SimOptions(
        seed=seed,
        faults=faults,
        nodes=size,
        duration_us=duration_us,
        only=only_fault_ids,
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
        conditions=replace(
            _random_link_conditions(rng, lossy=faults in LOSSY_SCHEDULES), hangs=faults == "hangs"
        ),
        counters=rng.randint(1, 3),
        sets=rng.randint(1, 3),
        rooms=random_room_workload(seed, rooms, nonempty=faults in REPORTED_FAILURE_NODES),
    )
    if faults == "repeats":
        # `RepeatedUpdateInvariant` supplies most of the load, and opens its own rooms.
        quiz_rooms = options.rooms if rooms else NO_ROOMS
        options = replace(options, clients=2, hints_max=DEMO.data.hints_max, rooms=quiz_rooms)
    if faults == "restarts":
        return replace(
            options,
            nodes=nodes or rng.randint(*RESTART_NODES),
            replicas=3,
            read_quorum=2,
            write_quorum=2,
            partitions=8,
            clients=1,
            counters=0,
            sets=0,
            rooms=NO_ROOMS,
            majority=use_majority,
        )
    if faults != "voters" and not use_majority:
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
        majority=True,
    )


def _random_link_conditions(rng: Random, *, lossy: bool) -> LinkConditions:
    slowest = rng.choice((1_500, 1_500, 5_000, 20_000))
    loss, duplicate, reorder = rng.random() * 0.08, rng.random() * 0.05, rng.random() * 0.1
    if not lossy:
        return LinkConditions(latency_us=(150, slowest))
    return LinkConditions((150, slowest), loss=loss, duplicate=duplicate, reorder=reorder)
