"""An operator whose faults concentrate on drains and transfers."""

from __future__ import annotations

from functools import partial
from random import Random

from cluster.config import MS, SECOND
from tests.system.search.faults import Fault, Injection, Target
from tests.system.search.masterless.operator import Operator

POLL_US = 50 * MS
RETIREMENT_US = 3 * SECOND
"""Time for which retired nodes are drained, and stopped once their drains are complete."""


class DrainOperator(Operator):
    def weights(self) -> dict[Fault, float]:
        return {
            self.hold_link: 1,
            self.hold_input: 1,
            self.cut_link: 1,
            self.split: 1.5,
            self.crash: 2,
            self.suspend: 0.5,
            self.stop_node: 2,
            self.stop_all: 0.5,
            self.add_node: 3,
            self.drain_node: 3,
            self.drain_beside_fault: 8,
            self.retire_nodes: 4,
            self.stall_disk: 1,
            self.fill_disk: 1,
            self.fail_disk: 1,
            self.replace_disk: 1.5,
            self.corrupt_record: 0.5,
        }

    def drain_beside_fault(self, target: Target) -> Injection | None:
        """Let a peer miss a write, and then drain the node or make it leave."""
        if self._draining:
            return None
        rng, world = target.rng, self._world
        faults = (self.hold_input, self.split, self.crash, self.stall_disk, self.fill_disk)
        (fault,) = rng.choices(faults, (1, 1, 1, 2, 3))
        obstacle = fault(target._replace(node=target.peer))
        if obstacle is None:
            return None
        world.after(0, partial(self.write_new_key, Random(rng.getrandbits(32))))
        departure = rng.choice((self.drain_node, self.drain_node, self.stop_node))
        begins_in_us = rng.randrange(200 * MS)
        world.after(begins_in_us, lambda: world.after(target.duration_us, departure(target).end))
        world.after(begins_in_us + rng.randrange(target.duration_us), obstacle.end)
        return Injection(f"{target.node}, with {fault.__name__} {obstacle.subject}")

    def retire_nodes(self, target: Target) -> Injection | None:
        """Drain one or two nodes, and stop them as the manual allows. Then restart other nodes, which
        have never seen them running. Those nodes can be down when the drains are undone.
        """
        if self._draining:
            return None
        rng, world = target.rng, self._world
        names = [target.node, target.peer] if len(self.expected) > 3 else [target.node]
        drains = [self.drain_node(target._replace(node=name)) for name in names]
        ends_at = world.now + RETIREMENT_US

        def crash_until(name: str, time: int) -> None:
            world.at(time, self.crash(target._replace(node=name)).end)

        def stop_when_drained() -> None:
            if world.now >= ends_at:
                return
            if not all(map(self._is_drained, names)):
                world.after(POLL_US, stop_when_drained)
                return
            for name in names:
                world.at(ends_at, self._inject_now(self._episode("stop", name)).end)
            for time in range(world.now, ends_at, 6 * POLL_US):
                world.at(time, partial(self.read_missing_key, Random(rng.getrandbits(32))))
            are_down_at_undo = rng.random() < 0.3
            for name in [name for name in self.expected if name not in names]:
                if are_down_at_undo:
                    world.at(ends_at, partial(crash_until, name, ends_at + 2 * SECOND))
                elif rng.random() < 0.5:
                    world.after(POLL_US, partial(crash_until, name, world.now + 2 * POLL_US))

        world.after(POLL_US, stop_when_drained)
        for drain in drains:
            world.at(ends_at, drain.end)
        return Injection(" ".join(names))

    def _is_drained(self, name: str) -> bool:
        node = self._world.host(name).node
        return node is not None and node.members.own_record.is_drain_complete
