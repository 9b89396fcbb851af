"""A simulated `majority` cluster with three initial voters. The test starts each node itself."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.config import DEMO, ArchitectureConfig, ArchitectureName
from cluster.sim.disk import Disk
from cluster.sim.simulator import World
from cluster.values.snapshot import VotingState
from tests.cluster.node.masters.small_cluster import Mastered

THREE = ("n1", "n2", "n3")
FIVE = (*THREE, "n4", "n5")


class ThreeVoters(Mastered):
    """A simulated cluster of three voting nodes, which use each other as seed nodes."""

    def __init__(self, *running: str, seed: int = 1) -> None:
        architecture = ArchitectureConfig("majority", THREE)
        ring = replace(DEMO.ring, partitions=4)
        self.world = World(seed, replace(DEMO, architecture=architecture, ring=ring))
        self.facts = []
        self.world.watchers.append(self.facts.append)
        for name in running:
            self.start(name)
        self.wait(3)

    def start(self, name: str, *, restored: bool = False) -> None:
        self.world.start(name, tuple(n for n in THREE if n != name), from_backup=restored)

    def configure(
        self, name: str, founders: tuple[str, ...], kind: ArchitectureName = "majority"
    ) -> None:
        """Set the options for the node's next start."""
        architecture = ArchitectureConfig(kind, founders)
        self.world.host(name).config = replace(self.world.config, architecture=architecture)

    def replace_disk(self, name: str, disk: Disk | None = None) -> None:
        """Kill the node, and replace its disk with `disk`, or with an empty disk by default."""
        self.world.kill(name)
        self.world.host(name).disk = disk or Disk()

    def halt_kind(self, name: str) -> str:
        """Return the reason that the node halted, or an empty string."""
        halt = self.world.host(name).halted
        return halt.kind if halt is not None else ""

    def voting(self, name: str) -> VotingState:
        state = self.node(name).policy.voting_state()
        assert state is not None
        return state

    def serves(self, key: str, value: str) -> bool:
        """Wait until a master is elected, and return whether it stores this value."""
        return self.until(lambda: bool(self.masters()), 10) and (
            self.get(self.masters()[0], key) == value
        )

    def stays_without_master(self) -> bool:
        return not self.until(lambda: bool(self.masters()), 6)
