"""The histories whose clients read, write and list keys."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from random import Random

from cluster.config import SECOND
from cluster.sim.clients.keys import KeyClients
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.interactive.key_listing import SimulatedKeyScan
from cluster.sim.invariants.base import SIM, Invariant, InvariantContext
from cluster.sim.invariants.rooms import RoomsUnderTest
from cluster.sim.trial import LivenessPhase
from tests.system.search.history import History

ListCheck = Callable[[list[bytes]], None]
"""A function that checks the keys of a complete list."""


class KeyHistory(History):
    """A history that is checked by the simulator's invariants for keys."""

    clients: KeyClients
    _is_listing = False

    def add_invariants(self, classes: Iterable[type[Invariant]]) -> None:
        log, write_quorum = self.clients.history, self.options.write_quorum
        context = InvariantContext(self.world, log, self.faults, write_quorum)
        for invariant_class in classes:
            invariant = invariant_class(context)
            invariant.attach(self.clients)
            self.invariants.append(invariant)

    def check_recovery(self, cluster: SimulatedCluster) -> None:
        rooms = RoomsUnderTest(self.world, self.options, self.faults.expected, SIM)
        LivenessPhase(cluster, self.faults, self.clients, rooms, self.invariants, SIM).verify()

    def begin_list(self) -> ListCheck:
        """Note what a list of keys that begins now must contain, and return the check for it."""
        raise NotImplementedError

    def list_keys(self, _node: str, rng: Random) -> None:
        """List the keys with the real client's scan, either at once or while the nodes keep running."""
        if self._is_listing:
            return
        self._is_listing = True
        scan, check = SimulatedKeyScan(self.world), self.begin_list()
        pause_us = rng.choice((0, 0, SECOND // 100, SECOND // 20))

        def send_next_request() -> None:
            status = scan.advance(0)
            if status.keys is None and not status.error:
                self.world.after(rng.randint(0, pause_us), send_next_request)
                return
            self._is_listing = False
            if status.keys is not None and status.gap is None:
                check(status.keys)

        send_next_request()
