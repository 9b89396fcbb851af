"""A simulation whose acknowledged writes can be audited while one node is down.

The simulator normally reports an audit only if no fault is active, because a failed read doesn't
show whether the write is lost. A masterless cluster still has a read quorum for every key after one
node is killed, so a slide can audit it in that state too.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager

from cluster.sim.interactive.session import HARMLESS, InteractiveSim


class AuditedSimulation(InteractiveSim):
    """The simulation of a slide's cluster."""

    _auditing = False

    @contextmanager
    def tolerate_one_node_down(self) -> Generator[None]:
        """Treat the cluster as stable during the `with` block even if one node is down."""
        self._auditing = True
        try:
            yield
        finally:
            self._auditing = False

    def is_stable(self) -> bool:
        return super().is_stable() or (self._auditing and self._is_stable_without_one_node())

    def _is_stable_without_one_node(self) -> bool:
        """Return whether the only fault is one killed node, and the other nodes have finished their
        partition transfers and keep hints only for that node.
        """
        faults = [
            episode for episode in self.faults.active_episodes() if episode.kind not in HARMLESS
        ]
        if self.setup.architecture != "masterless" or [fault.kind for fault in faults] != ["kill"]:
            return False
        hosts = (self.world.host(name) for name in self.faults.expected)
        nodes = [host.node for host in hosts if host.node is not None]
        return len(nodes) >= self.world.config.data.read_quorum and all(
            not node.transfers.receiving
            and all(hints.target == faults[0].subject for hints in node.hints.counts_by_target())
            for node in nodes
        )
