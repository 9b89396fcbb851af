"""The quorums of the user's own reads and writes, and what they guarantee."""

from __future__ import annotations

from typing import NamedTuple

from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.data.placement import write_and_read_quorums
from cluster.observe.state.masters import architecture_of
from cluster.observe.view.model import ClusterView
from cluster.util.errors import ErrorText
from cluster.values.key_requests import Quorums


class QuorumRule(NamedTuple):
    """The number of replicas, and the quorums that apply to the user's reads and writes."""

    n: int
    r: int
    w: int

    @property
    def quorums_overlap(self) -> bool:
        """Whether every read quorum of replicas shares a node with every write quorum."""
        return self.r + self.w > self.n

    @property
    def label(self) -> str:
        """The three numbers and their relation, such as "R=1 + W=1 ≤ N=3"."""
        return f"R={self.r} + W={self.w} {'>' if self.quorums_overlap else '≤'} N={self.n}"

    @property
    def summary(self) -> str:
        """One sentence that fits in the footer of a narrow screen."""
        if self.quorums_overlap:
            return f"{self.label}: reads see the last write, unless a fallback node counted."
        return f"{self.label}: a read can miss an acknowledged write."

    @property
    def explanation(self) -> str:
        if self.quorums_overlap:
            return (
                "Every read quorum shares a replica with every write quorum. But a fallback node "
                "counts in place of an unreachable replica, so during a failure a read can still "
                "be stale."
            )
        return (
            "A read and a write needn't share a replica, so a read can miss an acknowledged write "
            "even if every node is up and no fallback node counts."
        )


def quorum_rule(view: ClusterView, chosen: Quorums) -> QuorumRule | None:
    """Return the quorums that apply, or None unless the cluster is masterless and has a ring."""
    ring, (write, read) = most_common_ring(view.nodes, view.at), write_and_read_quorums(view)
    if ring is None or not write or architecture_of(view) != "masterless":
        return None
    return QuorumRule(ring.replicas, chosen.r or read, chosen.w or write)


def quorum_error(view: ClusterView, chosen: Quorums) -> ErrorText:
    """Return the reason why the nodes would reject these quorums, or an empty string."""
    if (kind := architecture_of(view)) != "masterless":
        return f"The quorums of a {kind} cluster are fixed."
    if (rule := quorum_rule(view, chosen)) is None:
        return "The cluster has not reported its quorums yet."
    if max(rule.r, rule.w) > rule.n:
        return f"A quorum can't exceed the number of replicas, N={rule.n}."
    return ""
