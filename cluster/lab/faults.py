"""The lab's active faults. `cluster.values.fault_state` has the rules.

Each change of a link, a disk or a clock is emitted as a fact before the nodes receive it. If they can't
be updated, a second fact reports the earlier state again.
"""

from __future__ import annotations

from collections.abc import Generator, Sequence
from contextlib import contextmanager

from cluster.facts.node import FaultHealed, FaultInjected
from cluster.lab.lab_facts import LabError, LabFactEmitter
from cluster.lab.processes import LabNode, LabNodes
from cluster.values.fault_actions import FaultRequest, ToggledFault
from cluster.values.fault_state import (
    Change,
    Cluster,
    FaultRefusedError,
    FaultState,
    InjectedFault,
    ProcessState,
)
from cluster.values.faults import CUTTING, FaultBackend
from cluster.values.members import NOBODY, NodeId, natural_sort_key


def _process_state(node: LabNode) -> ProcessState:
    if node.process is None:
        return "starting" if node.starting else "gone"
    return "paused" if node.process.paused else "running"


class LabFaults:
    def __init__(self, nodes: LabNodes, facts: LabFactEmitter, backend: FaultBackend) -> None:
        self._nodes = nodes
        self._facts = facts
        self._backend: FaultBackend = backend
        self.state = FaultState()

    def _cluster(self) -> Cluster:
        processes = {node.name: _process_state(node) for node in self._nodes.all()}
        return Cluster(self._backend, processes, self._nodes.names())

    def is_toggled(self, kind: ToggledFault, name: NodeId) -> bool:
        return self.state.is_toggled(self._cluster(), kind, name)

    def plan(self, request: FaultRequest) -> Change:
        """Return the change that a command makes. Raise `LabError` if it is refused."""
        try:
            return self.state.plan(request, self._cluster())
        except FaultRefusedError as refusal:
            raise LabError(str(refusal), kind=refusal.code) from None

    def apply(self, change: Change) -> None:
        self.state = self.state.after(change)

    def revert(self, change: Change) -> None:
        self.state = self.state.before(change)

    @contextmanager
    def changing_setting(self, change: Change) -> Generator[None]:
        """Apply and report a change of a link, a disk or a clock. Revert it if the body can't update
        the nodes.
        """
        begins = (change.begins,) if change.begins else ()
        self.apply(change)
        self._report(ended=change.ends, begun=begins)
        try:
            yield
        except LabError:
            self.revert(change)
            self._report(ended=begins, begun=change.ends)
            raise

    def _report(self, *, ended: Sequence[InjectedFault], begun: Sequence[InjectedFault]) -> None:
        for fault in () if begun else ended:  # A new amount replaces the old one without an end.
            for subject, peers in self._subjects_and_peers(fault):
                self._facts.emit(FaultHealed(fault.kind, subject, peers))
        for fault in begun:
            amounts = ((NOBODY, fault.amount),) if fault.amount else ()
            direction = "out" if fault.one_way else "both"
            for subject, peers in self._subjects_and_peers(fault):
                self._facts.emit(
                    FaultInjected(fault.kind, subject, peers, amounts=amounts, direction=direction)
                )

    def _subjects_and_peers(self, fault: InjectedFault) -> list[tuple[NodeId, tuple[NodeId, ...]]]:
        """Return the nodes of each fact of a fault. A split has the first node of its listed side, and
        all nodes of the other side.
        """
        if fault.kind == "cut":
            return [(fault.nodes[0], fault.nodes[1:])]
        names = self._nodes.names()
        if fault.kind in CUTTING:
            others = tuple(name for name in names if name not in fault.nodes)
            return [(min(fault.nodes, key=natural_sort_key), others)]
        return [(name, ()) for name in fault.nodes or names]
