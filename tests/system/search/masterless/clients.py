"""Clients whose keys live for a short time, so that their tombstones are reaped during the faults."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from random import Random

from cluster.protocol.messages import DeleteRequest
from cluster.sim.clients.keys import KeyOperation, MixedWorkloadClients
from cluster.sim.clients.public import PublicClient
from cluster.sim.options import SimOptions
from tests.system.search.world import SearchWorld

SINGLE_USE = 0
"""The number of the clients that don't continue with another operation."""


class DeletingClients(MixedWorkloadClients):
    """The simulator's mixed workload, and further keys that are written, deleted and left alone."""

    def __init__(self, world: SearchWorld, options: SimOptions, names: list[str]) -> None:
        super().__init__(world, options, names)
        rng = self._rng = world.random.stream("clients")
        self._grace_us = world.config.reap.tombstone_grace_us
        self._period_us = options.duration_us // rng.choice((6, 15))
        self.on_start: Callable[[], None] = lambda: None
        if rng.random() < 0.25:
            self.public_client = PublicClient(self, world.config).run

    def start(self) -> None:
        super().start()
        self._create_key(0)
        self.on_start()

    def request(self, _node: str, rng: Random) -> None:
        """Run one random operation."""
        self._start_operation(SINGLE_USE, rng)

    def write_new_key(self, rng: Random) -> None:
        """Write a key that no client changes again, so that no later write hides its loss."""
        self._write(SINGLE_USE, f"k{len(self.history.changes)}", rng, None)

    def read_missing_key(self, rng: Random) -> None:
        self._read_unless_stopped(f"missing{rng.randrange(9)}", rng, lambda _op: None)

    def _schedule_next(self, client_id: int, rng: Random) -> None:
        if client_id != SINGLE_USE:
            super()._schedule_next(client_id, rng)

    def _create_key(self, number: int) -> None:
        if self.stopped:
            return
        key, rng = f"t{number}", Random(self._rng.getrandbits(32))
        self._write(SINGLE_USE, key, rng, None)
        delete = partial(self._delete, key, rng)
        lifetime_us = rng.randrange(self._options.duration_us // 4)
        self.nodes.after(lifetime_us, partial(self._read_unless_stopped, key, rng, delete))
        self.nodes.after(self._period_us, partial(self._create_key, number + 1))

    def _read_unless_stopped(
        self, key: str, rng: Random, then: Callable[[KeyOperation], None]
    ) -> None:
        if not self.stopped:
            self._read(SINGLE_USE, key, rng, then)

    def _delete(self, key: str, rng: Random, read: KeyOperation) -> None:
        """Delete a key. Some keys are written again at about the time when they are reaped."""
        if self.stopped or not read.read_values:
            return
        op = self.history.begin_operation(SINGLE_USE, "delete", key, self.now, read=read.read)
        self.send_with_retries(op, DeleteRequest(key.encode(), op.context), rng, lambda _op: None)
        if rng.random() < 0.4:
            pause_us = rng.randint(self._grace_us, 2 * self._grace_us)
            self.nodes.after(pause_us, partial(self._write, SINGLE_USE, key, rng, None))
