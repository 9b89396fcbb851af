"""Clients that delete often, and leave keys alone for long enough to be reaped."""

from __future__ import annotations

from random import Random

from cluster.messages import DeleteRequest
from cluster.sim.clients.keys import KeyOperation, MixedWorkloadClients
from cluster.sim.clients.public import PublicClient
from cluster.sim.options import SimOptions
from tests.search.world import SearchWorld

PROBE_CLIENT = 0
"""The number of the client whose single operations the nemesis starts."""


class DeletingClients(MixedWorkloadClients):
    def __init__(self, world: SearchWorld, options: SimOptions, names: list[str]) -> None:
        super().__init__(world, options, names)
        rng = world.random.stream("clients")
        self._delete_share = rng.choice((0, 0.5, 1))
        if rng.random() < 0.25:
            self.public_client = PublicClient(self, world.config).run

    def request(self, _node: str, rng: Random) -> None:
        """Run one random operation."""
        self._start_operation(PROBE_CLIENT, rng)

    def _schedule_next(self, client_id: int, rng: Random) -> None:
        if client_id != PROBE_CLIENT:
            super()._schedule_next(client_id, rng)

    def _write(
        self, client_id: int, key: str, rng: Random, prior_read: KeyOperation | None
    ) -> None:
        has_value = prior_read is not None and bool(prior_read.read_values)
        if self.stopped or not has_value or rng.random() >= self._delete_share:
            super()._write(client_id, key, rng, prior_read)
            return
        op = self.history.begin_operation(client_id, "delete", key, self.now, read=prior_read.read)
        request = DeleteRequest(key.encode(), op.context)
        self.send_with_retries(op, request, rng, lambda _op: self._schedule_next(client_id, rng))
