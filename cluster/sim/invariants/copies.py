"""The invariant of the `copies` schedule, which starts copies of a running node's disk.

A copy advertises its own address, the original's address or a peer's address. Each copy must exit, and
no other node may exit.
"""

from __future__ import annotations

from typing import Final

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.observer import ProcessObserved
from cluster.protocol.effects import Halt
from cluster.sim.hosts import Host
from cluster.sim.invariants.base import Invariant, InvariantBrokenError
from cluster.sim.simulator import EPOCH_US

REJECTED_WITHIN_US: Final = 3 * SECOND
"""Time after its start in which a copy must exit."""


class RejectedCopyInvariant(Invariant):
    """Checks that each copy exits with its cause, and that no member exits."""

    name = "copies"

    def on_fact(self, fact: Fact) -> None:
        if isinstance(fact.payload, ProcessObserved):
            host = self.world.hosts[fact.payload.subject]
            if host.halted is not None:
                raise self._wrong_exit(host, host.halted)

    def check_periodically(self) -> None:
        copies = [host for host in self.world.hosts.values() if host.is_copy]
        for host in copies:
            if host.halted is not None and host.halted.kind not in ("older-copy", "name-taken"):
                raise self._wrong_exit(host, host.halted)
            if host.running and self.world.now - host.disk.epoch * EPOCH_US > REJECTED_WITHIN_US:
                message = f"{host.name} is still running with a copy of the data"
                raise InvariantBrokenError(self.name, message, "copy-not-rejected")
        self.checked = sum(host.boots - host.running for host in copies)

    def _wrong_exit(self, host: Host, halt: Halt) -> InvariantBrokenError:
        return InvariantBrokenError(self.name, f"{host.name} exited: {halt.reason}", "wrong-exit")
