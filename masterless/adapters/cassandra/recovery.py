"""The recovery stages of failed nodes, and the repairs that follow. This module does no I/O.

The shared code derives the stages for hints. No table shows that a node needs a repair, so `Recovery`
remembers the outages that hints didn't cover, the hints that a crash might have lost, and the
replacements. A repair leaves a trace only if it streams data, so the reminder also expires.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.observe.polling.grouping import sort_nodes
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import RecoveryStage
from masterless.adapters.cassandra.availability import AWAIT_REPLACEMENT, recovery_action_of
from masterless.adapters.cassandra.delivery import DeliveryTracker
from masterless.adapters.cassandra.health import exceeded_hint_windows_us
from masterless.adapters.cassandra.state import REMINDER_US, ClusterState

UNWRITTEN_HINTS_US: Final = 45_000_000
"""Time that covers a write's timeout, `hints_flush_period` and the detection of a crash."""


class _PendingRepair(NamedTuple):
    node: NodeId
    """The node to repair, which is the failed node or its replacement."""
    down_at: int
    """The last time at which the failed node was a member and down."""
    is_done: bool = False


class RepairTracker:
    """Follows each failed node until it, or its replacement, is back and repaired."""

    def __init__(self) -> None:
        self._repairs: dict[NodeId, _PendingRepair] = {}
        """The repair that each failed node makes necessary."""
        self._stalled_at: dict[tuple[NodeId, NodeId], int] = {}
        """The last time at which each link, given as its sender and receiver, was stalled."""

    def track_unwritten_hints(self, state: ClusterState, delivery: DeliveryTracker) -> None:
        """Require a repair of each stalled replica whose coordinator fails. The coordinator keeps
        its latest hints only in memory.
        """
        for receiver in state.reports:
            for sender in delivery.senders(receiver, "behind"):
                self._stalled_at[sender, receiver] = state.at
        for (sender, receiver), at in list(self._stalled_at.items()):
            if state.at - at > UNWRITTEN_HINTS_US:
                del self._stalled_at[sender, receiver]
            elif sender in state.down:
                self._repairs[receiver] = _PendingRepair(receiver, state.at)

    def update(self, state: ClusterState) -> None:
        """Record the state of one poll."""
        expired = exceeded_hint_windows_us(state)
        self._repairs = {
            name: repair
            for name, repair in self._repairs.items()
            if repair.node in state.members
            and state.at - repair.down_at < REMINDER_US
            and not (repair.is_done and name in state.down)
        }
        for name in state.down.intersection(state.owners):
            known = self._repairs.get(name)
            if node := state.replacement_of(name) or (known and known.node):
                self._repairs[name] = _PendingRepair(node, state.at)
            elif name in expired or state.hints_disabled_for(name):
                self._repairs[name] = _PendingRepair(name, state.at)
        for name, repair in self._repairs.items():
            if repair.node in state.repaired_since(repair.down_at):
                self._repairs[name] = repair._replace(is_done=True)

    def check_pending_repairs(self, state: ClusterState) -> Iterator[CandidateFinding]:
        """Report the nodes that are up again, and that haven't been repaired."""
        for name, (node, _, is_done) in sorted(self._repairs.items()):
            if is_done or name in state.down or node in state.down:
                continue
            impact = f"{node} might lack writes" if node == name else f"{node} replaced {name}"
            finding = Finding(
                "recovery-progress", impact, "", (node,), alarm=False, subcode="repair-due",
                next_step=f"run nodetool repair --full on {node} once",
            )  # fmt: skip
            yield CandidateFinding(finding)

    def recovery_stages(self, state: ClusterState) -> Iterator[RecoveryStage]:
        for name in sort_nodes(state.down.intersection(state.owners)):
            action = recovery_action_of(state, name)
            if action is not AWAIT_REPLACEMENT:
                detail = f"No node takes over the tokens of {name} automatically."
                yield RecoveryStage(name, action.stage, "manual", detail)
                continue
            new = state.replacement_of(name)
            rows = [row for _, peers, row in state.streams() if new in peers and not row.failed]
            yield RecoveryStage(
                name, action.stage, "running", f"{'A new node' if new == name else new} takes over the tokens of {name}.",
                sum(row.done_bytes for row in rows), sum(row.total_bytes for row in rows), "bytes",
            )  # fmt: skip
        for name, (node, _, is_done) in sorted(self._repairs.items()):
            detail = (
                f"Run nodetool repair --full on {node}. If the repair finds no differences, this "
                "reminder stays for an hour."
            )
            if is_done:
                detail = f"A repair has streamed data to or from {node}."
            elif name in state.down:
                event = "is back" if node == name else "has joined"
                detail = f"When {node} {event}, run nodetool repair --full there."
            yield RecoveryStage(
                name, "Repair", "done" if is_done else "manual", detail, after_return=True
            )


DIAGNOSES: Final = (
    Diagnosis(
        "recovery-progress",
        ("repair-due",),
        "none",
        "A node needs a repair, because hints didn't cover its absence, or because it has become "
        "a replica of a keyspace.",
    ),
)
