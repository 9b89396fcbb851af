"""The operator's faults, and further ones that are aimed at the node that runs a room."""

from __future__ import annotations

from tests.search.faults import Fault, Injection, Target
from tests.search.masterless.operator import Operator
from tests.search.world import SearchWorld


class RoomFaults(Operator):
    def __init__(self, world: SearchWorld, victims: list[str]) -> None:
        super().__init__(world, victims, is_reckless=False)

    def weights(self) -> dict[Fault, float]:
        omitted = [self.mistype_architecture, self.forget_running_nodes]
        if self._world.config.architecture.kind != "masterless":  # A key has only one replica.
            omitted += [self.forget_lost_nodes, self.replace_disk, self.corrupt_record]
        shared = {fault: w for fault, w in super().weights().items() if fault not in omitted}
        return shared | {
            self.suspend_home: 4,
            self.split_home: 6,
            self.crash_home: 2,
            self.drain_home: 4,
            self.fail_other_disks: 3,
        }

    def _at_home(self, target: Target) -> Target:
        """Return the target with a node that runs or starts a room, if there is one."""
        nodes = self._running_nodes()
        homes = [
            n for n, node in nodes.items() if node.rooms.running_processes or node.rooms.claims.open
        ]
        if not homes or target.node in homes:
            return target
        return target._replace(node=target.rng.choice(homes))

    def suspend_home(self, target: Target) -> Injection:
        return self.suspend(self._at_home(target))

    def split_home(self, target: Target) -> Injection:
        return self.split(self._at_home(target))

    def crash_home(self, target: Target) -> Injection:
        return self.crash(self._at_home(target))

    def drain_home(self, target: Target) -> Injection:
        return self.drain_node(self._at_home(target))

    def fail_other_disks(self, target: Target) -> Injection:
        """Let every disk but one reject commits, so that writes have an unknown outcome."""
        spared = self._at_home(target).node if target.rng.random() < 0.7 else target.peer
        failures = [self._inject_now(self._episode("full disk", n)) for n in self._others(spared)]
        return Injection(f"except on {spared}", lambda: [failure.end() for failure in failures])
