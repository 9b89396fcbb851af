"""Determines the state of each node, and the number of available replicas of each partition.

A node's state is the majority opinion of the live observers, or of its own side during a split. A
single credible suspicion makes the node "suspect". While the peers still consider the node alive,
other evidence takes precedence: a killed process is "gone", and a node whose disk rejects writes is
"refusing". The node's opinion of itself counts only if it is the only observer.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Final, Literal, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import RingTable
from tui.glyphs import SETS, GlyphSet
from tui.status.state.agreement import (
    MemberViews,
    NodeGroups,
    OpinionsAboutNode,
    is_live,
    member_agreement,
)
from tui.status.state.losses import has_restarted_empty, reported_empty
from tui.status.state.system import dead_node_label, engine_info
from tui.view.memo import IdentityCache
from tui.view.model import ClusterView, NodeView

# --- available replicas ---------------------------------------------------------------------------
#
# A replica is unavailable if its process has stopped, if it is still receiving the partition, or if
# most live peers suspect it and there is no evidence that it is running. If partitions have
# masters, a partition is unavailable without its master until a replica is promoted. During a
# split, only the side with the most replicas of a partition counts, and the larger side wins a tie.
# An owner that started the partition empty doesn't count. Hints don't count either,
# because they preserve writes but can't serve a partition.


def most_common_ring(nodes: Mapping[NodeId, NodeView], now: int) -> RingTable | None:
    """Return the hash ring that most live nodes use.

    If no live node has a ring, all known nodes are counted. In a tie, the ring with more members is
    chosen.
    """
    live = [n.ring for n in nodes.values() if n.ring is not None and is_live(n, now)]
    rings = live or [n.ring for n in nodes.values() if n.ring is not None]
    if not rings:
        return None
    if all(ring.digest == rings[0].digest for ring in rings):
        return rings[0]  # This is the usual case, and each frame needs the ring many times.
    votes = Counter(ring.digest for ring in rings)
    return max(rings, key=lambda ring: (votes[ring.digest], len(ring.members), ring.digest))


def ring_of_split_side(
    nodes: Mapping[NodeId, NodeView], side: Sequence[NodeId], now: int
) -> RingTable | None:
    """Return the hash ring that most nodes on one side of a network split use."""
    return most_common_ring({name: nodes[name] for name in side}, now)


def is_serving(node: NodeView, membership: MemberViews) -> bool:
    """Return whether a node is believed to be serving requests."""
    if node.process in ("gone", "paused") or node.mute:
        return False
    if node.name in membership.suspicions:
        return True
    subject = membership.subjects.get(node.name)
    if subject is None or subject.majority is None:
        return node.connected
    return 2 * subject.accusers <= subject.observers and subject.majority.state < MemberState.LEFT


def serving_groups(nodes: Mapping[NodeId, NodeView], membership: MemberViews) -> NodeGroups:
    """Return the serving nodes, grouped by their side of a split. No group is empty."""
    if membership.network_groups:
        return membership.network_groups
    serving = tuple(name for name, node in nodes.items() if is_serving(node, membership))
    return (serving,) if serving else ()


Holders = tuple[tuple[NodeId, ...], ...]
"""For each partition, the nodes that have its data."""
_HOLDERS: Final = IdentityCache[Holders](64)


def partition_holders(
    nodes: Mapping[NodeId, NodeView],
    ring: RingTable,
    group: tuple[NodeId, ...],
    started_empty: frozenset[int],
) -> Holders:
    """Return the owners in `group` that have each partition's data.

    `started_empty` adds to the partitions that the group itself reports as started empty.
    """
    started_empty |= reported_empty(nodes[name] for name in group if nodes[name].connected)
    group = tuple(name for name in group if not has_restarted_empty(nodes[name], nodes))
    lacking = tuple(nodes[name].filling_partitions for name in group)

    def find_holders() -> Holders:
        lacks = dict(zip(group, map(started_empty.union, lacking), strict=True))
        holders: list[tuple[NodeId, ...]] = []
        for partition, owners in enumerate(ring.owners):
            names = [ring.members[owner] for owner in owners]
            if ring.led and names and names[0] not in lacks:
                names = []
            holders.append(tuple(n for n in names if n in lacks and partition not in lacks[n]))
        return tuple(holders)

    return _HOLDERS.get(ring, (group, lacking, started_empty), find_holders)


def replicas_on_best_side(
    nodes: Mapping[NodeId, NodeView],
    membership: MemberViews,
    now: int,
    started_empty: frozenset[int] = frozenset(),
) -> tuple[int, ...]:
    """Return the number of available replicas of each partition."""
    ring = most_common_ring(nodes, now)
    if ring is None:
        return ()
    if ring.led or not membership.network_groups:
        serving = tuple(name for name, node in nodes.items() if is_serving(node, membership))
        return tuple(map(len, partition_holders(nodes, ring, serving, started_empty)))
    best = [0] * len(ring.owners)
    for group in membership.network_groups:
        own_ring = ring_of_split_side(nodes, group, now) or ring
        holders = partition_holders(nodes, own_ring, group, started_empty)
        for partition, names in enumerate(holders[: len(best)]):
            best[partition] = max(best[partition], min(len(names), ring.replicas))
    return tuple(best)


def replica_histogram(ring: RingTable | None, replicas: tuple[int, ...]) -> tuple[int, ...]:
    """Count the partitions for each number of replicas from 0 to N."""
    if ring is None:
        return ()
    return tuple(map(replicas.count, range(ring.replicas + 1)))


def live_replica_histogram(
    nodes: Mapping[NodeId, NodeView], membership: MemberViews, now: int
) -> tuple[int, ...]:
    """Return `Assessment.replica_counts` for nodes that aren't part of a finished view yet."""
    replicas = replicas_on_best_side(nodes, membership, now)
    return replica_histogram(most_common_ring(nodes, now), replicas)


class ReplicaShortfall(NamedTuple):
    """The worst replica shortage in a cluster: how many partitions are affected, how many replicas
    they have, and how many they should have.
    """

    partitions: int
    have: int
    wanted: int


def masters_without_replica(ring: RingTable) -> list[NodeId]:
    """Return the masters that own a partition with no other replica."""
    if not ring.led:
        return []
    return sorted({ring.members[owners[0]] for owners in ring.owners if len(owners) == 1})


def replica_shortfall(ring: RingTable, replicas: tuple[int, ...]) -> ReplicaShortfall | None:
    """Return the worst replica shortage, or None if there is no shortage.

    If partitions have masters, each partition is compared with its own number of owners, because
    masters can have different numbers of replicas.
    """
    wanted_by_have: dict[int, list[int]] = {}
    for have, owners in zip(replicas, ring.owners, strict=True):
        wanted = max(1, len(owners)) if ring.led else ring.replicas
        if have < wanted:
            wanted_by_have.setdefault(have, []).append(wanted)
    if not wanted_by_have:
        return None
    least = min(wanted_by_have)
    return ReplicaShortfall(len(wanted_by_have[least]), least, max(wanted_by_have[least]))


REFUSING_US: Final = 5_000_000
"""Microseconds for which a disk counts as rejecting writes after the node's last report. Current
nodes repeat the report while the cause lasts, but older releases report only individual rejections.
"""


def refuses_writes(node: NodeView, now: int) -> bool:
    """Return whether a live node's disk rejects writes, so that the node can't acknowledge any."""
    return node.refused_at > 0 and now - node.refused_at < REFUSING_US and is_live(node, now)


MIN_SUCCESS_RATE: Final = 0.9
"""Success rate of operations below which a node is reported as failing."""
MIN_FAILED_OPERATIONS: Final = 3
"""Minimum number of failed operations in ten seconds that raises an alarm."""


def nodes_failing_operations(nodes: Mapping[NodeId, NodeView], now: int) -> list[NodeView]:
    """Return the nodes that report persistent failures of client operations.

    Slow or lossy links can cause such failures even if all nodes consider each other alive. A
    single second without failures does not clear the condition.
    """
    failing_nodes = [
        node
        for node in nodes.values()
        if node.recent.failed_lately
        and node.recent.failed > (1 - MIN_SUCCESS_RATE) * node.recent.tried
        and is_live(node, now)
    ]
    failures = sum(node.recent.failed for node in failing_nodes)
    return failing_nodes if failures >= MIN_FAILED_OPERATIONS else []


_OWNERSHIP_CACHE: Final = IdentityCache[Counter[int]](16)


def replicas_per_member(ring: RingTable) -> dict[NodeId, int]:
    """Return the number of partition replicas that each member of the ring owns."""
    counts = _OWNERSHIP_CACHE.get(ring, None, lambda: Counter(chain.from_iterable(ring.owners)))
    return {name: counts[index] for index, name in enumerate(ring.members)}


StateName = Literal[
    "alive", "refusing", "suspect", "dead", "removed", "left", "gone", "paused", "joining",
    "starting", "silent",
]  # fmt: skip

_STATE_NAMES: Final[dict[MemberState, StateName]] = {
    MemberState.ALIVE: "alive",
    MemberState.SUSPECT: "suspect",
    MemberState.DEAD: "dead",
    MemberState.REMOVED: "removed",
    MemberState.LEFT: "left",
}
_ROLE: Final[dict[StateName, str]] = {
    "alive": "alive",
    "refusing": "suspect",
    "suspect": "suspect",
    "dead": "dead",
    "removed": "dead",
    "left": "muted",
    "gone": "dead",
    "paused": "suspect",
    "joining": "joining",
    "starting": "joining",
    "silent": "muted",
}
NO_REPLY: Final = "no reply"
"""The label of a node whose port accepts connections. It names no cause, because several fit."""
NOT_READY: Final = "not ready"
"""The label of a node that responds only with an error, for example while it loads its data."""


class NodeState(Struct, frozen=True):
    """The state of one node, as the dashboard displays it."""

    word: StateName
    agreeing: int
    """Number of live observers that share the majority opinion."""
    observers: int
    """Number of live observers that have an opinion, on all sides of a split."""
    cut_off: bool = False
    """Whether the node is running but can't reach any peer. `word` then reflects the opinion of the
    peers.
    """
    hung: bool = False
    """Whether a node of an external system is marked as dead, but still accepts connections."""
    replica: str = ""
    """The `Replica.label` of an otherwise healthy node whose data isn't current."""
    unready: bool = False
    """Whether the node is running, but responds that it can't serve requests."""

    @property
    def label(self) -> str:
        """The label that the dashboard shows for this state."""
        if self.unready:
            return NOT_READY
        return "cut off" if self.cut_off else NO_REPLY if self.hung else self.replica or self.word

    @property
    def theme_role(self) -> str:
        """The theme role that determines the colour of the state's label."""
        return _ROLE[self._drawn_as]

    @property
    def healthy(self) -> bool:
        """Whether the node is alive, can reach its peers, and isn't known to lack data."""
        return self._drawn_as == "alive"

    @property
    def _drawn_as(self) -> StateName:
        is_impaired = self.cut_off or self.unready or bool(self.replica)
        return "suspect" if is_impaired and self.word == "alive" else self.word

    def glyph(self, name: GlyphSet) -> str:
        """Return the symbol for this state from the named glyph set."""
        glyphs = SETS[name]
        match self._drawn_as:
            case "alive":
                return glyphs.alive
            case "suspect" | "refusing":
                return glyphs.suspect
            case "dead" | "removed":
                return glyphs.dead
            case "left":
                return glyphs.left
            case "gone" | "paused" | "silent":
                return glyphs.silent
            case "joining" | "starting":
                return glyphs.joining


def node_state(view: ClusterView, name: NodeId, now: int) -> NodeState:
    return state_of(view.nodes[name], member_agreement(view, now), now)


def node_states(view: ClusterView, now: int) -> dict[NodeId, NodeState]:
    """Return the state of every node, in the order of the cluster view."""
    membership = member_agreement(view, now)
    return {name: state_of(node, membership, now) for name, node in view.nodes.items()}


def state_of(node: NodeView, membership: MemberViews, now: int) -> NodeState:
    """Return the state to display for one node. `membership` is the precomputed comparison of all
    nodes' member lists.
    """
    state = _observed_state(node, membership, now)
    if state.word == "dead" and node.name not in membership.observers:
        state = replace(state, word=dead_node_label(node))
    if state.word == "dead" and node.poll_failure == "timeout" and not is_live(node, now):
        state = replace(state, hung=True)
    alone = (node.name,) in membership.network_groups and node.name not in membership.isolated
    return replace(state, cut_off=True) if alone else state


def _observed_state(node: NodeView, membership: MemberViews, now: int) -> NodeState:
    subject = membership.opinions_on_netsplit_side_of(node.name)[node.name]
    observer_count = membership.subjects[node.name].observers
    if node.name in membership.isolated:
        return NodeState("alive", 0, observer_count)
    if subject.majority is None:
        return NodeState(_state_if_unknown_to_peers(node, membership, now), 0, 0)
    state = subject.majority.state
    label, count = _STATE_NAMES[state], subject.holders
    if (override := _state_if_wrongly_suspected(node, membership)) is not None:
        count = subject.accusers if override == "suspect" else subject.observers - subject.accusers
        return NodeState(override, count, observer_count)
    newest = subject.newest
    if newest is not None and newest.epoch > subject.majority.epoch:
        return NodeState("joining", subject.observers - len(subject.late), observer_count)
    if state is MemberState.ALIVE:
        suspicions = _count_unsuspected_accusers(subject, membership)
        suspects = node.engine_info is None or node.engine_info.suspects
        if suspicions and (suspects or not is_live(node, now)):
            return NodeState("suspect", suspicions, observer_count)
        if node.process in ("gone", "paused"):
            label = node.process
        elif node.mute or node.window_fails:
            label = "silent"  # Clients can't reach the node, regardless of what its peers report.
        elif refuses_writes(node, now):
            # The node reports this itself, so no observers are counted.
            return NodeState("refusing", 0, 0)
    elif state is not MemberState.SUSPECT and node.process == "starting":
        label = "starting"
    return NodeState(label, count, observer_count)


def _state_if_wrongly_suspected(node: NodeView, membership: MemberViews) -> StateName | None:
    """Return the state to display for a node that is running although its peers still consider it
    failed. Return None for any other node.
    """
    if is_rejoining(node, membership):
        return "joining"
    accusers = membership.suspicions.get(node.name)
    column = membership.opinions_on_netsplit_side_of(node.name)[node.name]
    if accusers is None or column.majority is None:
        return None
    if not accusers:
        return "alive"
    # The node is not dead while some peers can still reach it.
    partly_reachable = column.majority.state > MemberState.SUSPECT and not column.is_unanimous
    is_alone = (node.name,) in membership.network_groups
    return "suspect" if partly_reachable and not is_alone else None


def is_rejoining(node: NodeView, membership: MemberViews) -> bool:
    """Return whether a node has restarted while its peers still report the failure of its previous
    process.
    """
    majority = membership.opinions_on_netsplit_side_of(node.name)[node.name].majority
    return (
        node.engine_info is None
        and node.name in membership.observers
        and node.name not in membership.suspicions
        and majority is not None
        and majority.epoch < node.epoch
        and MemberState.SUSPECT <= majority.state <= MemberState.REMOVED
    )


def has_left(node: NodeView, membership: MemberViews) -> bool:
    """Return whether a node has left the cluster gracefully and has not rejoined."""
    if node.departed:
        return True
    subject = membership.subjects.get(node.name)
    majority = subject.majority if subject else None
    return (
        majority is not None and majority.state is MemberState.LEFT and majority.epoch >= node.epoch
    )


def _count_unsuspected_accusers(subject: OpinionsAboutNode, membership: MemberViews) -> int:
    """Return the number of observers that consider a node suspect or dead.

    Observers that are themselves suspected by the majority don't count, because an isolated node
    suspects all its peers.
    """
    newest = subject.newest
    if newest is None or newest.state not in (MemberState.SUSPECT, MemberState.DEAD):
        return 0
    return sum(
        1
        for other in membership.nodes_on_netsplit_side_of(subject.name)
        if other != subject.name
        and other not in subject.late
        and membership.majority_state(other) is MemberState.ALIVE
    )


def _state_if_unknown_to_peers(node: NodeView, membership: MemberViews, now: int) -> StateName:
    """Return the state of a node that is in no live node's member list. The state is derived from
    the node's process status and its own reports.
    """
    if node.process in ("gone", "starting", "paused"):
        return node.process
    if node.departed:
        return "left"
    if not is_live(node, now):
        return "silent"
    return "alive" if membership.observers == (node.name,) else "joining"


def failed_nodes(view: ClusterView, membership: MemberViews) -> tuple[NodeId, ...]:
    """Return the nodes that are marked as dead or removed, or whose process has exited.

    Running nodes and nodes that left gracefully are excluded. The process state of an external node
    is ignored, because it only shows that the node refuses the dashboard's connection.
    """
    is_external = engine_info(view) is not None
    names: list[NodeId] = []
    for name, node in view.nodes.items():
        state = membership.majority_state(name)
        exited = node.process == "gone" and node.epoch and not node.departed and not is_external
        if name in membership.suspicions or is_rejoining(node, membership):
            # The node is running, so its accusers either can't reach it or are out of date.
            continue
        if state in (MemberState.DEAD, MemberState.REMOVED) or (
            exited and state is not MemberState.LEFT
        ):
            names.append(name)
    return tuple(names)
