"""Test data for the ring diagram: the states of masterless clusters of any size and of a Redis
cluster.
"""

from __future__ import annotations

from functools import cache

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import RingChanged
from cluster.observe.fold.nodes import apply_ring_change
from cluster.observe.view.model import ClusterView, NodeView
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import FollowedMaster, RingTable
from tests.cluster.observe.sources.failover import TELLING
from tests.tui.narrator import names, table
from tests.tui.story import QUIET, story, view_at
from tui.scene import Scene

OBSERVERS = 12


def _view(members: list[NodeId], ring: RingTable, dead: tuple[str, ...]) -> ClusterView:
    """Return a view in which only the first `OBSERVERS` members report their state, and all of them
    consider the nodes in `dead` dead.
    """
    template = view_at(QUIET).nodes[NodeId("n1")]
    alive = template.beliefs[NodeId("n2")]
    beliefs = {n: replace(alive, state=MemberState.DEAD) if n in dead else alive for n in members}
    nodes = {name: NodeView(name) for name in members}
    for name in members[:OBSERVERS]:
        if name not in dead:
            others = {other: belief for other, belief in beliefs.items() if other != name}
            nodes[name] = replace(template, name=name, beliefs=others, ring=ring, epoch=alive.epoch)
    return ClusterView(at=QUIET, nodes=nodes)


@cache
def cluster_of(count: int, *dead: str) -> Scene:
    members = names(count)
    return Scene(_view(members, table(tuple(members)), dead), QUIET, followed_key="cat")


def switch(node: NodeView, count: int, at: int) -> NodeView:
    """Return a copy of a node's state after the node has adopted a new hash ring with `count`
    members.
    """
    fact: Fact = replace(story()[0], at=at)
    changed = next(each.payload for each in story() if isinstance(each.payload, RingChanged))
    node = apply_ring_change(node, fact, replace(changed, ring=table(tuple(names(count)))))
    return replace(node, filling=0, filling_partitions=())


def after_join() -> Scene:
    scene = cluster_of(6)
    nodes = {
        name: switch(
            replace(node, ring=table(tuple(names(5))), started_at=0, ring_changed_at=0), 6, QUIET
        )
        for name, node in scene.view.nodes.items()
    }
    return replace(scene, view=replace(scene.view, nodes=nodes))


@cache
def redis(*dead: str) -> Scene:
    """Return the dashboard state of a Redis Cluster. The masters r7001 to r7003 own equal slot
    ranges, and r7004 to r7006 are their replicas.
    """
    members = [NodeId(f"r{port}") for port in range(7001, 7007)]
    owners = tuple((p * 3 // 256, p * 3 // 256 + 3) for p in range(256))
    view = _view(members, RingTable("r", tuple(members), 256, 2, owners, 16_384, led=True), dead)
    nodes = {
        name: replace(
            node,
            engine_info=TELLING,
            rule=FollowedMaster(members[index % 3], 1, index < 3),
        )
        for index, (name, node) in enumerate(view.nodes.items())
    }
    return Scene(replace(view, nodes=nodes), QUIET, followed_key="{user1000}.following")
