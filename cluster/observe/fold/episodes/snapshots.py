"""Saves what the cards of the nodes show at one moment of an episode."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.observe.details.key_detail import key_hash_partition_and_owners
from cluster.observe.fold.episodes.scope import Scope
from cluster.observe.health.statements import sorted_nodes
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.data.placement import partitions_by_node
from cluster.observe.state.masters import master_role
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.state.nodes.liveness import liveness
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.view.episodes.model import ClusterSnapshot, NodeSnapshot
from cluster.observe.view.followed_key import FollowedKey
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.wording.sees import NAMED_MAX
from cluster.values.members import MemberState, NodeId, natural_sort_key

_WRITES_MAX: Final = 4
"""Number of the followed key's latest writes whose outcomes a snapshot keeps."""


def are_states_known(view: ClusterView) -> bool:
    """Return False while a node only seems to be joining. That happens in a history from which the
    node's start and its discovery by the peers have been evicted.
    """
    states = node_states(view, view.at)
    joining = [node for name, node in view.nodes.items() if states[name].word == "joining"]
    return not any(node.reported_at and not node.started_at for node in joining)


def take_snapshot(view: ClusterView, scope: Scope) -> ClusterSnapshot:
    ring = most_common_ring(view.nodes, view.at)
    _, _, owners = key_hash_partition_and_owners(view.followed.key, ring)
    nodes: list[NodeSnapshot] = []
    for name, state in node_states(view, view.at).items():
        if state.word == "left" and name != scope.id.subject:
            continue
        node = view.nodes[name]
        is_reporting = is_live(node, view.at)
        own_ring = node.ring if is_reporting and node.ring is not None else ring
        owned = partitions_by_node(own_ring).get(name, ()) if own_ring is not None else ()
        snapshot = NodeSnapshot(
            name=name,
            word=state.word,
            cause=state.cause,
            cut_off=state.is_separated,
            process=node.process,
            role=master_role(view, node, view.at),
            partitions=len(owned),
            is_replica=name in owners,
            sees=_count_opinions(node, scope) if is_reporting else (),
            hints=node.hint_count if is_reporting else 0,
            streamed_since=node.snapshot_at,
            liveness=liveness(view, name, view.at),
        )
        nodes.append(_with_accused(snapshot, node, scope))
    nodes.sort(key=lambda node: natural_sort_key(node.name))  # A view is unsorted during a fold.
    return ClusterSnapshot(view.at, tuple(nodes), _open_sides(view), latest_writes_only(view.followed))  # fmt: skip


def latest_writes_only(followed: FollowedKey) -> FollowedKey:
    writes, versions = followed.writes[-_WRITES_MAX:], followed.versions[-_WRITES_MAX:]
    return replace(followed, writes=writes, versions=versions, records=(), fork=None)


def _count_opinions(node: NodeView, scope: Scope) -> tuple[int, ...]:
    counts = [0] * len(MemberState)
    for name, belief in node.beliefs.items():
        if scope.concerns(node.name, NodeId(name)):
            counts[belief.state] += 1
    return tuple(counts)


def _with_accused(snapshot: NodeSnapshot, node: NodeView, scope: Scope) -> NodeSnapshot:
    worst = snapshot.worst_state
    if worst is None or worst is MemberState.ALIVE or snapshot.count_seen_as(worst) > NAMED_MAX:
        return snapshot
    peers = (NodeId(name) for name, belief in node.beliefs.items() if belief.state is worst)
    accused = sorted_nodes(name for name in peers if scope.concerns(node.name, name))
    return replace(snapshot, accused=accused)


def _open_sides(view: ClusterView) -> tuple[tuple[NodeId, ...], ...]:
    for incident in reversed(view.incidents):
        if incident.sides and not incident.ended and not incident.stage("back").began:
            return incident.sides
    return ()
