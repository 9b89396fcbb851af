"""The faults of a `failover` history, and an operator who accepts losses."""

from __future__ import annotations

from functools import partial

from msgspec.structs import replace

from cluster.protocol.inputs import AcceptLossCommand
from cluster.sim.disk import Disk
from tests.system.search.faults import RESTART_US, Fault, Injection, Target
from tests.system.search.masterless.operator import Operator
from tests.system.search.world import SearchWorld


class FailoverOperator(Operator):
    def __init__(self, world: SearchWorld, victims: list[str]) -> None:
        super().__init__(world, victims, is_reckless=False)
        self.accepting_disks: set[Disk] = set()
        """The disks whose node has been asked to accept a loss."""

    def weights(self) -> dict[Fault, float]:
        return {
            self.hold_link: 1.5,
            self.hold_reply: 1,
            self.hold_output: 3,
            self.hold_input: 1.5,
            self.cut_link: 1.5,
            self.split: 4,
            self.crash: 3,
            self.suspend: 2,
            self.stop_node: 0.7,
            self.stop_all: 0.7,
            self.add_node: 0.3,
            self.skew: 0.7,
            self.stall_disk: 2,
            self.fill_disk: 1,
            self.fail_disk: 1.5,
            self.replace_disk: 1,
            self.replace_disk_during_split: 1.5,
            self.corrupt_record: 2,
            self.accept_loss: 0.3,
        }

    def replace_disk_during_split(self, target: Target) -> Injection:
        """Restart a node with an empty disk while it can't reach the nodes that have the data."""
        name = self._victim(target)
        wipe = replace(self._episode("wipe", name), duration_us=RESTART_US)
        self._world.after(0, partial(self.inject, wipe))
        return self._inject_now(self._episode("partition", name))

    def accept_loss(self, target: Target) -> Injection:
        self._world.after(0, partial(self.send_acceptance, target.node))
        return Injection(target.node)

    def send_acceptance(self, name: str) -> None:
        self.accepting_disks.add(self._world.host(name).disk)
        self._world.ask(name, AcceptLossCommand(), lambda _response: None)

    def last_wipe_at(self, name: str) -> int:
        """Return the time at which a node last lost its disk, or 0 if it never has."""
        losses = (loss for loss in self.losses if loss.node == name and loss.cause != "rot")
        return max((loss.at for loss in losses), default=0)
