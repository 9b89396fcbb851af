"""Compares the losses that nodes report with the keys that are on the simulated disks.

Run `python -m tests.cluster.protocol.store.loss_trials FIRST LAST` to check a range of seeds.
"""

from __future__ import annotations

import sys
from itertools import count
from random import Random

from msgspec.structs import replace

from cluster.config import DEMO
from cluster.protocol.inputs import LeaveCommand
from cluster.protocol.messages import PutRequest, WriteResponse
from cluster.protocol.store.ring import partition_of
from tests.support.world import World

PARTITIONS = 8


class WrittenWorld(World):
    """A simulated cluster that has keys in every partition."""

    def __init__(self, size: int, replicas: int, seed: int = 1) -> None:
        quorum = replicas // 2 + 1
        config = replace(
            DEMO,
            ring=replace(DEMO.ring, partitions=PARTITIONS, replicas=replicas),
            data=replace(DEMO.data, write_quorum=quorum, read_quorum=quorum),
        )
        super().__init__(size, seed, config)
        self.keys: list[tuple[int, bytes]] = []
        self._names = (b"key%d" % number for number in count())
        self.settle()
        self.write_everywhere()

    def write_everywhere(self) -> None:
        """Write a new key to each partition, and remember it if all replicas acknowledge it."""
        for partition in range(PARTITIONS):
            key = next(k for k in self._names if partition_of(k, PARTITIONS) == partition)
            request = PutRequest(key, b"v", w=self.config.ring.replicas)
            response = self.call(self.live()[0].name, request, 10)
            if isinstance(response, WriteResponse) and response.outcome == "ok":
                self.keys.append((partition, key))

    def settle(self) -> None:
        """Wait until the running nodes form the ring, and all data has reached its owners."""
        for _ in range(120):
            self.run(0.5)
            names = tuple(sorted(node.name for node in self.live()))
            is_ring_current = self.live()[0].placement.ring.members == names
            if is_ring_current and self.agreed() and "returning" not in self.states():
                self.run(3)
                return
        raise AssertionError("the cluster did not settle")

    def rejoin(self, *names: str, wipe: bool = False) -> None:
        seeds = tuple(node.name for node in self.live())
        for name in names:
            self.start(name, seeds, wipe=wipe)

    def owners_of(self, partition: int) -> tuple[str, ...]:
        return self.live()[0].placement.ring.owners[partition]

    def kill_owners(self, partition: int = 0) -> tuple[str, ...]:
        owners = self.owners_of(partition)
        for name in owners:
            self.kill(name)
        return owners

    def missing(self) -> set[int]:
        """Return the partitions with an acknowledged key that is on no running node's disk."""
        disks = [self.hosts[node.name].disk for node in self.live()]
        return {p for p, key in self.keys if not any(disk.record(p, key) for disk in disks)}

    def states(self) -> set[str]:
        return {row.state for node in self.live() for row in node.transfers.losses.status_rows()}

    def certainly_lost(self) -> set[int]:
        """Return the partitions that any node reports as certainly lost."""
        rows = [row for node in self.live() for row in node.transfers.losses.status_rows()]
        return {p for row in rows if row.is_certain for p in row.partitions}

    def check_reports(self) -> None:
        """Check that every missing key is reported. Only an erased disk justifies a further report."""
        reported, missing = self.reported(), self.missing()
        assert self.certainly_lost() <= missing <= reported, (reported, missing)
        losses = self.live()[0].transfers.losses
        for loss in losses.records:
            if loss.is_open and loss.partition not in missing:
                assert any(map(losses.is_erased, loss.holders)), loss

    def reported(self) -> set[int]:
        """Return the partitions that the nodes report as lost. All nodes must agree."""
        reports = [
            {p for row in node.transfers.losses.status_rows() for p in row.partitions}
            for node in self.live()
        ]
        assert all(report == reports[0] for report in reports), reports
        return reports[0]


def run_trial(seed: int) -> int:
    """Run three rounds of random faults, and return how many of them ended with missing keys."""
    rng = Random(seed)
    replicas = 1 + seed % 5
    world = WrittenWorld(2 * replicas + rng.choice((1, 2)), replicas, seed)
    lossy_rounds = 0
    for _ in range(3):
        victims = list(world.owners_of(rng.randrange(PARTITIONS)))
        rng.shuffle(victims)
        if rng.random() < 0.25:
            victims.pop()
        _fail(world, rng, victims)
        for name in victims:
            if all(node.name != name for node in world.live()):
                world.rejoin(name, wipe=rng.random() < 0.6)
                world.run(rng.choice((0, 0.1, 2)))
        world.settle()
        _change_ring(world, rng)
        world.check_reports()
        lossy_rounds += bool(world.missing())
    return lossy_rounds


def _fail(world: WrittenWorld, rng: Random, victims: list[str]) -> None:
    if rng.random() < 0.25:
        others = tuple(node.name for node in world.live() if node.name not in victims)
        world.partition(tuple(victims), others)
        world.run(rng.choice((5, 20)))
        world.heal()
        return
    for name in victims:
        world.kill(name)
        world.run(rng.choice((0, 0, 1, 4)))
    if rng.random() < 0.3:
        world.rejoin(f"n{len(world.hosts) + 1}")
    world.run(0.1)
    if rng.random() < 0.6:
        world.settle()
        world.check_reports()
        world.write_everywhere()


def _change_ring(world: WrittenWorld, rng: Random) -> None:
    names = [node.name for node in world.live()]
    match rng.choice(("replace", "restart", "nothing")):
        case "replace":
            world.rejoin(f"n{len(world.hosts) + 1}")
            world.call(rng.choice(names), LeaveCommand(), 60)
        case "restart":
            for name in names:
                world.kill(name)
            world.rejoin(*names)
        case _:
            pass
    world.settle()
    world.write_everywhere()


if __name__ == "__main__":
    for number in range(int(sys.argv[1]), int(sys.argv[2]) + 1):
        print(f"seed {number}: {run_trial(number)} rounds with missing keys", flush=True)
