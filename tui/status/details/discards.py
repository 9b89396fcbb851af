"""The advice about writes that a `failover` cluster is about to discard, or has discarded.

When two masters meet, the one whose name sorts first stays (`cluster.masters.failover`). Healing a
split, or resuming a paused master, therefore loses the other master's writes.
"""

from __future__ import annotations

from collections.abc import Iterator

from cluster.values.findings import Finding
from cluster.values.members import NodeId
from tui.status.health.findings import assess_health
from tui.status.health.statements import ACCEPT_LOSS, sorted_nodes
from tui.status.state.assessment import Assessment, assess
from tui.status.state.masters import followers
from tui.status.state.node_states import node_states
from tui.view.format import joined
from tui.view.model import ClusterView


def discard_findings(view: ClusterView, now: int) -> list[Finding]:
    """Return the notices about discarded writes that a master had acknowledged."""
    entries = assess_health(view, now).entries
    losses = (entry.finding for entry in entries if entry.rule.state == "DATA LOSS")
    return [finding for finding in losses if finding.code == "writes-discarded"]


def discard_advice(view: ClusterView, now: int) -> Iterator[str]:
    """Yield the warnings that must precede a repair, and the step that follows a loss."""
    assessment = assess(view, now)
    if assessment.architecture != "failover":
        return
    if len(assessment.masters) > 1:
        yield _several_masters_warning(assessment)
    elif assessment.is_split:
        yield (
            "Before you heal the network, stop the clients that write. Each side chooses a master, "
            "and the writes of all but one will be discarded."
        )
    elif assessment.masters:
        yield from _absent_master_warning(assessment, assessment.masters[0])
    if discard_findings(view, now):
        yield (
            "The discarded writes can't be recovered from the cluster. Have the clients repeat them, "
            f"and then run {ACCEPT_LOSS}."
        )


def _several_masters_warning(assessment: Assessment) -> str:
    winner, *others = sorted(assessment.masters)
    losers: list[NodeId] = []
    for master in others:
        losers += [master, *followers(assessment.view, assessment.now, master)]
    names = joined(sorted_nodes(losers), len(losers))
    if assessment.view.nodes[winner].new_disks or assessment.view.nodes[winner].lost_partitions:
        # A master that started without the data merges that of its followers.
        return "Healing the network can discard acknowledged writes. First stop all clients."
    return (
        f"Healing the network discards the writes made through {names} since the split, because "
        f"{winner} stays master. First stop the clients of {names}, or send them to {winner}, and "
        f"copy the keys that you need from {others[0]}."
    )


def _absent_master_warning(assessment: Assessment, master: NodeId) -> Iterator[str]:
    """Warn about the nodes that don't report, and that would replace the master if they were one."""
    states = node_states(assessment.view, assessment.now)
    rivals = [n for n, state in states.items() if n < master and state.word in ("dead", "removed")]
    if rivals:
        names = " or ".join(rivals)
        yield (
            f"If {names} is only paused or cut off, it can return as master and discard the writes "
            f"that {master} has accepted since. To keep those writes, stop that node with kill -9 "
            f"instead of resuming it, and restart it when it can reach {master}."
        )
