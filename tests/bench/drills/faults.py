"""Chooses the layout of the cluster and the faults of one test round from the round's seed.

- `load`: Nothing fails. The clients write batches of 25 values almost without a pause, except while
  the drill reads the replicas.
- `stall`: A replica answers heartbeats, but stores no writes. Redis loses the packets of the
  replication link, and etcd and Cassandra lose all large packets. On CouchDB and RabbitMQ, the
  processes that write to disk are suspended.
- `slow`: A replica's link carries 512 kbit/s, and each write grows to 60 kB. On RabbitMQ, that
  replica can be the leader.
- `restore`: A node restarts from an older copy of its disk. All etcd members are restored from
  snapshots, and one snapshot is older.
- `new-address`, `new-addresses`: The nodes of one host, or of all hosts, restart with their data at
  other IP addresses.
- `kill`, `kill-host`, `pause`: One node or all nodes of a host are killed, or one node is paused.
- `link`, `split`: All packets between two hosts, or between two groups of hosts, are dropped.
- `empty-disk`, `full-disk`: A node restarts without its data, or its disk fills up.
- `switch`: One of the system's own settings or commands, such as maintenance mode, takes a node out
  of service.

The layout changes every five seeds. In `plain`, each node has its own host. In `shared`, two nodes
share each IP address. `tls` and `shared-tls` add TLS for `status`. Redis, etcd and RabbitMQ then
also use TLS between their nodes.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import TYPE_CHECKING, Final, NamedTuple

from tests.bench.drills.rig import Layout, Rig

if TYPE_CHECKING:
    from tests.bench.drills.system import DataStore

KINDS: Final = (
    "load", "restore", "new-address", "new-addresses", "switch", "stall", "slow", "empty-disk",
    "full-disk", "link", "split", "pause", "kill", "kill-host",
)  # fmt: skip
"""The kinds of fault, in the order of injection. The first kinds need a working cluster. Kills come
last, because `status --without` predicts their effect beforehand. "load" only raises the write rate.
"""
KILLS: Final = ("kill", "kill-host")
LAGS: Final = ("stall", "slow")
MOVES: Final = ("new-address", "new-addresses")
SHORT_FORM: Final = ((), *((kind,) for kind in KINDS), ("kill", "kill"))
"""The faults to inject in each round of a short test run. The first round has no fault, each
following round has one kind of fault, and the last round kills two nodes.
"""
LAYOUTS: Final = {
    "plain": Layout(),
    "shared-tls": Layout(shares_hosts=True, uses_tls=True),
    "tls": Layout(uses_tls=True),
    "shared": Layout(shares_hosts=True),
}
_SEEDS_PER_LAYOUT: Final = 5
_SEEDS_PER_CYCLE: Final = 10
_REQUIRED_ROUNDS: Final = (
    [("load",), ("load", "kill")],
    [("stall",), ("slow",)],
    [("stall", "kill")],
    [("slow", "kill")],
    [("restore",), ("restore", "kill")],
    [("new-address",), ("new-addresses",)],
    [("kill-host",)],
)
"""Each cycle of ten seeds contains one round from each of these lists."""
_WEIGHTS: Final = {
    "kill": 3, "switch": 2, "pause": 1, "link": 1, "split": 1, "empty-disk": 1, "full-disk": 1,
}  # fmt: skip
"""The relative frequency of each kind of fault in the other rounds of a cycle."""


class Fault(NamedTuple):
    kind: str
    nodes: tuple[int, ...]
    """The nodes that the fault targets: a single node, the nodes of a host, the two ends of a
    blocked link, or one side of a network partition.
    """
    switch: str = ""
    """The name of the setting or command (`Switch`) to apply, if `kind` is "switch"."""

    def __str__(self) -> str:
        return f"{self.switch or self.kind} {','.join(f'n{node}' for node in self.nodes)}".strip()


def targets(faults: Sequence[Fault], *kinds: str) -> list[int]:
    """Return the nodes that the faults of the given kinds target."""
    return sorted({node for fault in faults if fault.kind in kinds for node in fault.nodes})


def layout_of(seed: int) -> str:
    """Return the name of a seed's layout. Consecutive seeds share one, and so reuse a cluster."""
    return list(LAYOUTS)[(seed - 1) // _SEEDS_PER_LAYOUT % len(LAYOUTS)]


def kinds_of(seed: int) -> Sequence[str]:
    """Return the kinds of the faults in a seed's round."""
    cycle, position = divmod(seed - 1, _SEEDS_PER_CYCLE)
    index = Random(cycle).sample(range(_SEEDS_PER_CYCLE), _SEEDS_PER_CYCLE)[position]
    if index < len(_REQUIRED_ROUNDS):
        variants = _REQUIRED_ROUNDS[index]
        return variants[(cycle + index) % len(variants)]
    random = Random(f"kinds {seed}")
    (count,) = random.choices((0, 1, 2), (1, 5, 6))
    return random.choices(list(_WEIGHTS), list(_WEIGHTS.values()), k=count)


def draw(random: Random, system: DataStore, kinds: Sequence[str]) -> list[Fault]:
    """Choose the targets of one fault for each entry of `kinds`.

    An entry is a fault kind or the name of a `Switch`. The fault that follows a slow or stalled
    replica targets a node whose loss makes the cluster depend on that replica.
    """
    rig, switches = system.rig, sorted(system.switches())
    unaffected = random.sample(rig.nodes, len(rig.nodes))
    faults = []
    for kind in kinds:
        if kind == "load":
            faults.append(Fault(kind, ()))
        elif kind in ("link", "split"):
            faults.append(Fault(kind, _network_targets(random, rig, kind)))
        elif kind in LAGS:
            replica, partner = system.replica_and_partner(unaffected)
            unaffected = [partner]
            faults.append(Fault(kind, (replica,)))
        elif kind == "new-addresses":
            faults.append(Fault(kind, rig.nodes))
        elif kind in ("new-address", "kill-host"):
            faults.append(Fault(kind, rig.with_neighbours([unaffected.pop()])))
        elif kind == "switch":
            faults.append(Fault(kind, (unaffected.pop(),), random.choice(switches)))
        elif kind in switches:
            faults.append(Fault("switch", (unaffected.pop(),), kind))
        else:
            faults.append(Fault(kind, (unaffected.pop(),)))
    return sorted(faults, key=lambda fault: KINDS.index(fault.kind))


def _network_targets(random: Random, rig: Rig, kind: str) -> tuple[int, ...]:
    """Choose the ends of a link or one side of a split. Network faults separate whole hosts."""
    machines = sorted({rig.machine(node) for node in rig.nodes})
    if kind == "link":
        return tuple(sorted(random.sample(machines, 2)))
    return rig.with_neighbours(random.sample(machines, random.randint(1, len(machines) // 2)))
