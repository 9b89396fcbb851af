"""A drill's cluster that also has rooms, joins, and cuts of single links."""

from __future__ import annotations

from random import Random
from typing import Final, NamedTuple

from cluster.config import DEMO, LAN, LOCAL, SECOND
from cluster.protocol.inputs import FaultChanged
from cluster.sim.network import StalledTcpLinks
from cluster.values.members import NodeId
from tests.system.truth.data import Requests
from tests.system.truth.drill.cluster import DrillCluster
from tests.system.truth.drill.promises.clients import open_rooms
from tests.system.truth.runs.late_observer import Schedule

DETECTION_S: Final = {"local": 10, "demo": 15, "lan": 30}
"""Seconds that each profile gets to detect a fault. The manual gives 9 for dropped packets. `demo` removes
a dead node after up to 12, and a suspicion lasts for up to 24 with `lan`.
"""
HUNG_COMMIT_S: Final = 10
"""Seconds after which `status` must report a commit as hung."""


class Cut(NamedTuple):
    """A rule on one host that drops every packet from some peers."""

    receiver: NodeId
    senders: tuple[NodeId, ...]
    is_announced: bool
    """Whether the node has the rule as an injected fault, and reports it. A firewall's rule is silent."""


class CutCluster(DrillCluster):
    def __init__(self, schedule: Schedule, *, has_traffic: bool, has_rooms: bool) -> None:
        self.cuts: list[Cut] = []
        super().__init__(schedule, has_traffic=has_traffic)
        self.has_rooms = has_rooms
        self.has_lost_disk = False
        self.log[0] += ", busy" if has_traffic else ", idle"
        if has_rooms:
            self.log[0] += ", rooms"
            open_rooms(self.world)
            self.simulation.run(3)

    @classmethod
    def draw_with(cls, seed: int, sizes: tuple[int, ...], *, is_masterless: bool) -> CutCluster:
        rng = Random(f"promises {seed}")
        architecture = rng.choice(("masterless", "masterless", "failover", "majority"))
        schedule = Schedule(
            (),
            nodes=rng.choice(sizes),
            architecture="masterless" if is_masterless else architecture,
            seed=seed,
            config=rng.choice((LOCAL, LOCAL, LOCAL, LAN, DEMO)),
        )
        has_rooms = schedule.architecture == "masterless" and rng.random() < 0.3
        return cls(schedule, has_traffic=rng.random() < 0.4, has_rooms=has_rooms)

    def do(self, verb: str, *names: str) -> None:
        """Inject a fault or repair one. "firewall" and "cut" take the receiver, and then the senders."""
        nodes = tuple(map(NodeId, names))
        if verb in ("firewall", "cut"):
            self.log.append(f"{verb} {' '.join(names[1:])} -> {names[0]}")
            self._add_cut(Cut(nodes[0], nodes[1:], is_announced=verb == "cut"))
        elif verb == "uncut":
            self.log.append(verb)
            self._remove_cuts()
        else:
            super().do(verb, *names)
        if verb in ("kill", "power-off", "restart"):  # An injected fault ends with its process.
            self.cuts = [c for c in self.cuts if not (c.is_announced and c.receiver in nodes)]
        self._apply_cuts()
        if verb == "replace":
            self.has_lost_disk = True

    def _add_cut(self, cut: Cut) -> None:
        self.cuts.append(cut)
        if cut.is_announced:
            rule = f"cut from {' '.join(cut.senders)}"
            change = FaultChanged("cut", cut.senders, "", False, (rule,), direction="in")
            self.world.notify(cut.receiver, change)
        elif self.world._hung is None:
            # A firewall also drops the acknowledgements, so TCP stalls in both directions.
            self.world._hung = StalledTcpLinks(self.world)

    def _remove_cuts(self) -> None:
        for cut in self.cuts:
            if cut.is_announced:
                change = FaultChanged("cut", cut.senders, "", True, (), direction="in")
                self.world.notify(cut.receiver, change)
        self.cuts.clear()

    def _apply_cuts(self) -> None:
        """Set every link, because the simulator forgets the cuts whenever its own faults change."""
        network, hosts = self.world.network, self.world.hosts
        network.heal()
        side = tuple(name for name in hosts if name in self.side)
        network.partition(side, tuple(name for name in hosts if name not in side))
        for cut in self.cuts:
            for sender in cut.senders:
                network.cut(sender, cut.receiver, both=False)

    def begin_join(self, remaining: int) -> NodeId:
        """Add a node, and run until it has initialized its disk, and awaits at most `remaining` partitions."""
        host = self.world.host(self.simulation.add())
        self._apply_cuts()
        self.log.append(f"join {host.name}")

        def has_progressed() -> bool:
            assert host.node is not None
            return host.disk.commits > 0 and len(host.node.transfers.receiving) <= remaining

        self.world.run_until(has_progressed, 10 * SECOND)
        return host.name

    def wait(self, seconds: float) -> None:
        self.log.append(f"{seconds:g} s")
        self.simulation.run(seconds)

    def wait_for_detection(self) -> None:
        self.wait(DETECTION_S[self.world.config.profile])
        if any(map(self._hangs_unnoticed, self.running)):
            # The manual says that `status` can detect a hung disk only while the node is writing.
            self.log.append("writes")
            for name in self.running:
                Requests(self.world, name).write(f"hang {self.now}")
            self.wait(HUNG_COMMIT_S + 3)

    def _hangs_unnoticed(self, name: NodeId) -> bool:
        began_at = self.world.host(name).commit_began_at or self.now
        return self.is_hung(name) and began_at > self.now - HUNG_COMMIT_S * SECOND
