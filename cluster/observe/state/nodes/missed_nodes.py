"""The nodes that a change needed, but couldn't read or change.

A change succeeds only if it misses no node. It has failed if a node is known to lack the change, and
otherwise its outcome is unknown.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Literal

from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.liveness import has_exited
from cluster.observe.state.system import has_left
from cluster.observe.view.model import ClusterView
from cluster.runtime.http_api.http_client import REFUSES
from cluster.values.members import MemberState, NodeId

Outcome = Literal["failed", "outcome-unknown"]
UNREAD: Final = "no state could be read"


class MissedNodes:
    """Collects the nodes that one change has missed, with a reason for each node."""

    def __init__(self) -> None:
        self.reasons: dict[str, str] = {}
        self.outcome: Outcome = "outcome-unknown"

    def add(self, names: Iterable[str], reason: str, outcome: Outcome) -> None:
        for name in names:
            self.reasons[name] = reason.rstrip(".")
            if outcome == "failed":
                self.outcome = outcome

    def add_unread(self, names: Iterable[str]) -> None:
        self.add(names, UNREAD, "outcome-unknown")

    def describe(self) -> str:
        """Return a clause such as "n1, n2 (a reason) and n3 (another reason)"."""
        names_by_reason: dict[str, list[str]] = {}
        for name, reason in self.reasons.items():
            names_by_reason.setdefault(reason, []).append(name)
        return " and ".join(
            f"{', '.join(names)} ({reason})" for reason, names in names_by_reason.items()
        )


def unread_members(view: ClusterView) -> list[NodeId]:
    """Return the members whose state the observer lacks, whether they are running or not."""
    return [
        name
        for name, node in view.nodes.items()
        if not (node.connected or has_left(view, name) or name in view.forgotten)
    ]


def has_no_process(view: ClusterView, name: NodeId, now: int) -> bool:
    """Return whether a node has lost what it keeps in memory, such as faults and pipelines. Its peers'
    verdict alone is no evidence, because they also declare a paused or an isolated node dead.
    """
    if has_left(view, name) or name in view.forgotten or has_exited(view, name, now):
        return True
    node = view.nodes.get(name)
    if node is None or node.connected or node.http_failure != REFUSES:
        return False
    opinion = member_agreement(view, now).majority_state(name)
    return opinion in (MemberState.DEAD, MemberState.REMOVED)


def unread_processes(view: ClusterView, now: int) -> list[NodeId]:
    """Return the unread members that might be running."""
    return [name for name in unread_members(view) if not has_no_process(view, name, now)]
