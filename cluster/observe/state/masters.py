"""The architecture of a cluster, and the nodes that act as its master."""

from __future__ import annotations

from typing import Literal

from cluster.analysis.masters import MasterSpan, find_current_master_span
from cluster.config import ArchitectureName, TimeUs
from cluster.observe.state.nodes.agreement import is_live, member_agreement
from cluster.observe.state.nodes.diagnoses import diagnose_nodes
from cluster.observe.state.nodes.service import has_wrong_options
from cluster.observe.view.episodes.model import MasterRole
from cluster.observe.view.model import ClusterView, NodeView
from cluster.util.memo import cached
from cluster.values.members import NOBODY, MemberState, NodeId

Mastership = Literal["acting", "silent", ""]
"""A node's status as master. `acting` means that the node is live and acts as master, which several
nodes can do at once. `silent` means that it is paused or unresponsive, and will act as master when
it resumes.
"""


@cached()
def architecture_of(view: ClusterView) -> ArchitectureName:
    """Return the architecture that most nodes in service report. In a tie, one with a master wins."""
    serving = [node for node in view.nodes.values() if not has_wrong_options(node)]
    nodes = serving or view.nodes.values()
    others = [node.architecture for node in nodes if node.architecture != "masterless"]
    if not others:
        return "masterless"
    kind = max(dict.fromkeys(others), key=others.count)
    # A node that hasn't reported its quorums has only the default architecture.
    masterless = [node for node in nodes if node.architecture == "masterless" and node.write_quorum]
    return "masterless" if len(masterless) > others.count(kind) else kind


def claims_to_lead(node: NodeView) -> bool:
    """Return whether a node reports that it is master, and its options allow it to serve."""
    return node.rule.leads and not has_wrong_options(node)


def master_status_of(view: ClusterView, node: NodeView, now: int) -> Mastership:
    if not claims_to_lead(node) or node.has_closed_port or node.departed:
        return ""
    if is_live(node, now):
        return "acting"
    state = member_agreement(view, now).majority_state(node.name)
    stopped = node.process == "paused" or state in (MemberState.ALIVE, MemberState.SUSPECT)
    return "silent" if stopped else ""


def master_role(view: ClusterView, node: NodeView, now: int) -> MasterRole:
    """Return the role that a node's card shows."""
    if node.architecture == "masterless" and architecture_of(view) == "masterless":
        return ""
    if status := master_status_of(view, node, now):
        return "master" if status == "acting" else "silent master"
    if node.name in acting_masters(view, now):
        return "master"
    if claims_to_lead(node):
        return "former master"
    if not node.reported_at and any(span.node == node.name for span in view.masters.terms):
        return "former master"  # The node failed before the dashboard connected.
    return "former member" if node.has_closed_port else "member"


def leaders(view: ClusterView, now: int) -> tuple[NodeId, ...]:
    """Return the live nodes that act as master."""
    return tuple(n.name for n in view.nodes.values() if claims_to_lead(n) and is_live(n, now))


def acting_masters(view: ClusterView, now: int) -> tuple[NodeId, ...]:
    """Return the `leaders`, and the unread members that a live node reaches and follows."""
    masters = set(leaders(view, now))
    for name in member_agreement(view, now).observers:
        followed = view.nodes[name].rule.master
        if diagnose_nodes(view, now).get(followed) == "unread":
            masters.add(followed)
    return tuple(name for name in view.nodes if name in masters)


def fixed_master(view: ClusterView) -> NodeId:
    """Return the master of a `single` or `primary` cluster, or `NOBODY` if no node has named it."""
    return next((node.rule.master for node in view.nodes.values() if node.rule.master), NOBODY)


def followers(view: ClusterView, now: int, master: NodeId) -> list[NodeId]:
    """Return the other live nodes that recognize `master` as their master."""
    return [
        n.name for n in view.nodes.values()
        if n.name != master and n.rule.master == master and is_live(n, now)
    ]  # fmt: skip


def leading_since(view: ClusterView, name: NodeId) -> TimeUs:
    """Return the time at which a node's current term as master began, or 0 if it is unknown."""
    span = find_current_master_span(view.masters.terms, name)
    return span.began if span is not None else 0


def last_ended_master_term(view: ClusterView) -> MasterSpan | None:
    """Return the most recently ended period in which a node was master, or None if there is none."""
    ended_spans = [span for span in view.masters.terms if span.ended]
    return max(ended_spans, key=lambda span: span.ended, default=None)
