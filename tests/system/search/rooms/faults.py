"""The operator's faults, and further ones that are aimed at the node that runs a room."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from random import Random

from cluster.config import MS
from cluster.protocol.store.ring import partition_of
from cluster.values.rooms import room_key
from tests.system.search.faults import Fault, Injection, Target
from tests.system.search.masterless.operator import Operator
from tests.system.search.world import SearchWorld

LONG_SPLIT_US = 2_500 * MS
"""A time in which both sides of a split can declare the other dead, and remove it from their rings."""


class RoomFaults(Operator):
    def __init__(self, world: SearchWorld, victims: list[str]) -> None:
        super().__init__(world, victims, is_reckless=False)
        self.use_rooms: Callable[[str, Random], None] = lambda _node, _rng: None
        """Callback that sends a request to each room through a node."""

    def weights(self) -> dict[Fault, float]:
        omitted = [self.mistype_architecture, self.forget_running_nodes]
        if self._world.config.architecture.kind != "masterless":  # A key has only one replica.
            omitted += [self.forget_lost_nodes, self.replace_disk]
            omitted += [self.corrupt_record, self.corrupt_latest_change]
        weights = super().weights() | {
            self.suspend_home: 4,
            self.split_home: 6,
            self.split_clients: 8,
            self.cut_one_way: 5,
            self.crash_home: 2,
            self.drain_home: 4,
            self.fail_other_disks: 3,
            self.corrupt_latest_change: 6,
        }
        return {fault: weight for fault, weight in weights.items() if fault not in omitted}

    def _at_home(self, target: Target) -> Target:
        """Return the target with a node that runs or starts a room, if there is one."""
        nodes = self._running_nodes()
        homes = [
            n
            for n, node in nodes.items()
            if node.rooms.running_processes or node.rooms.acquirer.open
        ]
        if not homes or target.node in homes:
            return target
        return target._replace(node=target.rng.choice(homes))

    def corrupt_latest_change(self, target: Target) -> Injection | None:
        """Change the rooms while one replica receives nothing. Then corrupt the record of a second
        replica, and use the rooms while the third one is down.
        """
        world, rng, victim = self._world, target.rng, self._victims[0]
        nodes = self._running_nodes()
        rooms = [(name, room) for name in nodes for room in nodes[name].rooms.running_processes]
        if not rooms or len(nodes) < len(self.expected):
            return None
        home, room = rng.choice(rooms)
        key, ring = room_key(room), nodes[home].placement.ring
        partition = partition_of(key, ring.partitions)
        others = [name for name in ring.owners[partition] if name != victim]
        if len(others) != 2:
            return None
        stale, intact = others if others[0] != home else reversed(others)
        hold = self.hold_input(target._replace(node=stale))

        def corrupt() -> None:
            self._corrupt(victim, partition, key)
            for name in self.expected:  # A running room or a hint would restore the record.
                down_us = LONG_SPLIT_US if name == intact else 50 * MS
                world.after(down_us, self.crash(target._replace(node=name)).end)
            world.after(MS, hold.end)

        world.after(0, partial(self.use_rooms, home, Random(rng.getrandbits(32))))
        world.after(rng.randint(10, 100) * MS, corrupt)
        used_in_us = rng.randrange(200 * MS, LONG_SPLIT_US)
        world.after(used_in_us, partial(self.use_rooms, stale, Random(rng.getrandbits(32))))
        return Injection(f"on {victim}, without {stale} and then {intact}")

    def suspend_home(self, target: Target) -> Injection:
        return self.suspend(self._at_home(target))

    def split_home(self, target: Target) -> Injection:
        return self.split(self._at_home(target))

    def split_clients(self, target: Target) -> Injection:
        """Split the network for a long time, and change the rooms through every node meanwhile."""
        return self._prolong_with_requests(self.split_home(target), target)

    def cut_one_way(self, target: Target) -> Injection:
        """Drop the packets from some nodes to the others for a long time, so that only replies are lost."""
        rng = target.rng
        muted = rng.sample(self.expected, rng.randrange(1, len(self.expected)))
        others = [name for name in self.expected if name not in muted]
        cuts = [self._inject_now(self._episode("cut", a, [b])) for a in muted for b in others]
        self._world.after(
            0, partial(self.use_rooms, rng.choice(others), Random(rng.getrandbits(32)))
        )
        cut = Injection(f"from {' '.join(muted)}", lambda: [each.end() for each in cuts])
        return self._prolong_with_requests(cut, target)

    def _prolong_with_requests(self, fault: Injection, target: Target) -> Injection:
        world = self._world
        ends_at = world.now + LONG_SPLIT_US
        for node in self.expected:
            request = partial(self.use_rooms, node, Random(target.rng.getrandbits(32)))
            world.after(target.rng.randrange(LONG_SPLIT_US // 2, LONG_SPLIT_US), request)
        return fault._replace(end=lambda: world.after(max(0, ends_at - world.now), fault.end))

    def crash_home(self, target: Target) -> Injection:
        return self.crash(self._at_home(target))

    def drain_home(self, target: Target) -> Injection:
        return self.drain_node(self._at_home(target))

    def fail_other_disks(self, target: Target) -> Injection:
        """Let every disk but one reject commits, so that writes have an unknown outcome."""
        spared = self._at_home(target).node if target.rng.random() < 0.7 else target.peer
        failures = [self._inject_now(self._episode("full disk", n)) for n in self._others(spared)]
        return Injection(f"except on {spared}", lambda: [failure.end() for failure in failures])
