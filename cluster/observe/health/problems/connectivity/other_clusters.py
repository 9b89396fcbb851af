"""Checks for nodes that stay separate from a cluster, because each side might have data."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.health.advice_step import own_steps
from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import diagnosed_finding, info_finding, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.view.model import NodeView
from cluster.observe.wording.commands import PLACEHOLDER, own_command
from cluster.util.grammar import joined, with_verb
from cluster.values.members import Address, NodeId, natural_sort_key
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import OtherClusterNode, OtherClusterRelation

_MANUAL: Final = own_command("help", "rescue")
_ACCEPT_LOSS: Final = own_command("forget", "--accept-loss", "--at", PLACEHOLDER)


class _Separation(NamedTuple):
    """The nodes of one cluster that report another cluster, and the nodes that they report."""

    reporters: list[NodeView]
    others: list[OtherClusterNode]

    @property
    def other_names(self) -> tuple[NodeId, ...]:
        return sorted_nodes(node.name for node in self.others)

    @property
    def reporter_names(self) -> tuple[NodeId, ...]:
        return sorted_nodes(node.name for node in self.reporters)


def check_other_clusters(assessment: Assessment) -> Iterator[Finding]:
    """Report the nodes of other clusters that this cluster's nodes have met."""
    if separation := _find_separation(assessment, "member"):
        yield _same_members(separation, can_merge=assessment.architecture != "majority")
    if separation := _find_separation(assessment, "history"):
        yield _founded_twice(separation)
    yield from check_seeds(assessment)


def check_seeds(assessment: Assessment) -> Iterator[Finding]:
    """Report the `--join` options that connect two clusters. The address of a former member often
    remains in that option, and an unrelated node can reuse it.
    """
    separation = _find_separation(assessment, "seed")
    if separation is None:
        return
    other = min(separation.others, key=lambda each: each.has_former_address)
    reporter = next(node for node in separation.reporters if other in node.other_clusters)
    impact = f"{other.name} at {other.http_address} is in a different cluster from {reporter.name}"
    finding = info_finding(
        "other-cluster",
        f"{impact}, although one of them lists the other in --join",
        f"{other.name} is in another cluster",
        subcode="former-seed" if other.has_former_address else "seed",
    )
    steps = [
        "to keep the clusters separate, restart that node without the address in --join",
        f"if they stay separate, run {_ACCEPT_LOSS} on each cluster",
    ]
    if assessment.architecture in ("masterless", "primary"):
        steps.insert(0, f"to merge the clusters and their data, {_join_step(other, reporter)}")
    yield replace(finding.with_steps(steps), summary=finding.impact)


def _join_step(other: OtherClusterNode, reporter: NodeView) -> str:
    body = f'{{"command": "join", "address": "{other.gossip}"}}'
    return f"send `{body}` to POST /command at {reporter.window}"


def _find_separation(assessment: Assessment, relation: OtherClusterRelation) -> _Separation | None:
    """Return the reports of one side. A view can contain both sides, because a survivor lists the
    addresses of the other cluster's nodes as those of its members.
    """
    reporters: dict[tuple[NodeId, Address], NodeView] = {}
    others: dict[tuple[NodeId, Address], OtherClusterNode] = {}
    for node in sorted(assessment.live_nodes, key=lambda node: natural_sort_key(node.name)):
        reported = {(o.name, o.gossip): o for o in node.other_clusters if o.relation == relation}
        is_other_side = (node.name, node.gossip) in others or reported.keys() & reporters.keys()
        if reported and not is_other_side:
            reporters[node.name, node.gossip] = node
            others.update(reported)
    if not reporters:
        return None
    return _Separation(list(reporters.values()), [others[key] for key in sorted(others)])


def _same_members(separation: _Separation, *, can_merge: bool) -> Finding:
    names, other = separation.other_names, separation.others[0]
    subject = with_verb(names, "is", "are")
    impact = f"{subject} in a different cluster from {joined(separation.reporter_names)}"
    cause = "both clusters use the same node names and addresses, and each lacks the other's writes"
    steps = ["keep all data directories", f"check {other.name} at {other.http_address}"]
    if can_merge:
        steps.append(f"to merge the data, {_join_step(other, separation.reporters[0])}")
    else:
        steps.append(f"to keep the data of both clusters, follow {_MANUAL}")
    steps += [
        "to keep only one cluster's data instead, stop the other cluster",
        f"if you give up the stopped cluster's data, run {_ACCEPT_LOSS} on the remaining one",
    ]
    if can_merge:
        steps += [
            "to reuse a node of the stopped cluster, give it a new data directory",
            "once it has a new data directory, --join it to a running node",
        ]
    return diagnosed_finding(
        "other-cluster",
        impact,
        cause,
        nodes=names,
        subcode="same-members",
        short=f"{subject} in another cluster",
        short_step="keep all data directories",
    ).with_steps(steps)


def _founded_twice(separation: _Separation) -> Finding:
    names = separation.other_names
    impact = f"The writes on {joined(names)} are missing on {joined(separation.reporter_names)}"
    cause = "the cluster was founded a second time, with empty data directories"
    return diagnosed_finding(
        "other-cluster",
        impact,
        cause,
        nodes=names,
        subcode="founded-twice",
        short_step="keep all data directories",
    ).with_steps(["keep all data directories", f"choose a history as {_MANUAL} describes"])


RULES: Final = (
    Rule(
        "other-cluster",
        check_other_clusters,
        "critical",
        "Two clusters expect to have the same members, and each lacks the other's writes.",
        explains=Symptom.ABSENCE | Symptom.SEPARATION | Symptom.CLIENT_EFFECT,
        replaces=("data-lost/new-cluster", "data-lost/empty-side"),
        subcodes={
            "same-members": "A node of one cluster lists a node of the other cluster as a member, "
            "by its name and address. The clusters don't merge until an operator requests it.",
            "founded-twice": "The first founders of a `majority` cluster lost their data and "
            "founded it again. Another node still has the earlier data.",
        },
        state="DATA AT RISK",
        keeps_summary=True,
    ),
    Rule(
        "other-cluster/seed",
        check_other_clusters,
        "warning",
        "The `--join` option of a node lists the address of a node in another cluster.",
        outlasts_wait=True,
        advice=(own_steps,),
    ),
    Rule(
        "other-cluster/former-seed",
        check_other_clusters,
        "info",
        "As for `seed`, but the node of the other cluster has the address of a former member.",
        shown="always",
        advice=(own_steps,),
    ),
)
