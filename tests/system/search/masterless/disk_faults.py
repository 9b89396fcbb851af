"""An operator whose faults destroy more data than the guarantees allow. A loss must then be reported."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from random import Random

from cluster.config import MS, SECOND
from cluster.protocol.records.versions import has_value
from cluster.sim.simulator import EPOCH_US
from tests.system.search.disk import SmallDisk
from tests.system.search.faults import Fault, Injection, Target
from tests.system.search.masterless.operator import Operator
from tests.system.search.world import SearchWorld

POLL_US = 100 * MS
BACKUP_AGE_MAX_US = 3 * SECOND
ABSENCE_US = 2_500 * MS
"""A time in which the other nodes can remove a dead node from their rings."""


class DiskOperator(Operator):
    def __init__(self, world: SearchWorld, victims: list[str], *, is_reckless: bool) -> None:
        super().__init__(world, victims, is_reckless=is_reckless)
        self._is_busy = False

    def weights(self) -> dict[Fault, float]:
        return {
            self.hold_input: 1,
            self.split: 1,
            self.crash: 2,
            self.stop_node: 1,
            self.stop_all: 2,
            self.add_node: 1,
            self.drain_node: 1,
            self.fail_disk: 0.5,
            self.replace_disk: 1,
            self.lose_both_copies: 5,
            self.corrupt_record: 2,
            self.corrupt_replicas: 2,
            self.restore_older_copy: 4,
        }

    def _victim(self, target: Target) -> str:
        return target.node

    def _begin_alone(self, duration_us: int) -> bool:
        """Return whether a fault with several stages may begin. Two of them would spoil each other."""
        if self._is_busy:
            return False
        self._is_busy = True
        self._world.after(duration_us, partial(setattr, self, "_is_busy", False))
        return True

    def lose_both_copies(self, target: Target) -> Injection | None:
        """Write keys while a peer is down. Then erase two other nodes, or keep them down."""
        if not self._begin_alone(ABSENCE_US):
            return None
        rng, world = target.rng, self._world
        absence = self.crash(target._replace(node=target.peer))
        for _ in range(3):
            world.after(MS, partial(self.write_new_key, Random(rng.getrandbits(32))))
        names = rng.sample(self._others(target.peer) * 2, 2)  # One node can be hit twice.
        faults = rng.choices((self.replace_disk, self.crash), k=2)

        def lose_copy(name: str, fault: Callable[[Target], Injection]) -> None:
            down_us = ABSENCE_US if fault == self.crash else rng.randrange(SECOND)
            world.after(down_us, fault(target._replace(node=name)).end)

        begins_in_us = rng.randint(20, 300) * MS
        world.after(begins_in_us + rng.randrange(SECOND), absence.end)
        for name, fault in zip(names, faults, strict=True):
            world.after(begins_in_us, partial(lose_copy, name, fault))
        subjects = (f"{fault.__name__} {name}" for name, fault in zip(names, faults, strict=True))
        return Injection(f"without {target.peer}, by {' and '.join(subjects)}")

    def corrupt_replicas(self, target: Target) -> Injection | None:
        """Corrupt the records of one key on every disk."""
        records = self._world.host(target.node).disk.partition_key_pairs()
        if not records:
            return None
        partition, key = target.rng.choice(records)
        for name in self.expected:
            self._world.after(0, partial(self._corrupt, name, partition, key))
        return Injection(key.decode())

    # --- older copies --------------------------------------------------------------------------

    def restore_older_copy(self, target: Target) -> Injection | None:
        """Back up a disk, and start its node from the copy once a key in it has been deleted and
        reaped. In most cases, all other nodes restart too.
        """
        world, name = self._world, target.node
        original = world.host(name).disk
        if not self._begin_alone(BACKUP_AGE_MAX_US):
            return None
        copy, restored_by = original.backup(), world.now + BACKUP_AGE_MAX_US
        self.older_copies.add(copy)
        for callback in self.on_backup:
            callback(name, copy)

        def restore_when_outdated() -> None:
            if world.host(name).disk is not original or name not in self.expected:
                return
            # Only the clock tells the boot of a copy from the previous boot.
            has_just_booted = world.now < (original.epoch + 1) * EPOCH_US
            is_due = world.now >= restored_by or self._has_reaped_key_of(copy)
            if has_just_booted or not is_due:
                world.after(POLL_US, restore_when_outdated)
                return
            if target.rng.random() < 0.7:
                for peer in self._others(name):
                    kill = self._inject_now(self._episode("kill", peer))
                    world.after(target.rng.randint(1, 300) * MS, kill.end)
            rollback = self._episode("rollback", name)
            if not self._finished:
                self._active[rollback.number] = rollback
                self._restore_backup(rollback, copy)
                world.after(
                    target.rng.randint(1, 600) * MS, partial(self.try_heal_fault, rollback.number)
                )

        world.after(POLL_US, restore_when_outdated)
        return Injection(name)

    def _has_reaped_key_of(self, copy: SmallDisk) -> bool:
        """Return whether a copy has the value of a key that no disk has any more."""
        disks = [host.disk for host in self._world.hosts.values()]
        return any(
            has_value(copy.committed(partition, key))
            and not any(disk.committed(partition, key).context for disk in disks)
            for partition, key in copy.partition_key_pairs()
        )

    def _restart_exited_nodes(self) -> None:
        """Start a node empty if it has refused an older copy, as the manual says."""
        for name in self.expected:
            host = self._world.host(name)
            if host.node is None and host.halted is not None and host.halted.older_copy:
                self._erase_disk(name, "wipe")
                host.halted = None
        super()._restart_exited_nodes()
