"""Tests that the analysis of a split reuses the summaries of unchanged nodes, and only those."""

from __future__ import annotations

from itertools import product
from random import Random

import pytest
from msgspec.structs import replace

from cluster.analysis.incidents.crossings import current_crossings
from cluster.analysis.incidents.log import LOGGED_KINDS, IncidentLog, update_incident_log
from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.analysis.incidents.observed.node import ObservedNode, PeerStatus
from cluster.analysis.incidents.sides import find_split
from cluster.config import SECOND
from cluster.facts.node import FaultHealed, FaultInjected
from cluster.values.members import ALIVE, DEAD, SUSPECT, MemberState, NodeId
from tests.cluster.analysis.incidents.simulated import facts_of

N1, N2, N3, N4 = (NodeId(f"n{number}") for number in range(1, 5))
NOW = 60 * SECOND
SIDES = ((N1, N2), (N3, N4))
STEPS = ("split n1,n2", 5, "kill n5", 2, "start n5", 3, "heal", 6)


def node_with(opinions: dict[NodeId, tuple[MemberState, int]]) -> ObservedNode:
    statuses = {name: PeerStatus(state, 1, since) for name, (state, since) in opinions.items()}
    return ObservedNode(epoch=1, at=NOW, opinions=statuses)


def split_cluster() -> ObservedCluster:
    nodes = {
        N1: node_with({N2: (ALIVE, 1), N3: (DEAD, 90), N4: (DEAD, 20)}),
        N2: node_with({N1: (ALIVE, 1), N3: (DEAD, 50), N4: (DEAD, 80)}),
        N3: node_with({N4: (ALIVE, 1), N1: (DEAD, 30), N2: (DEAD, 40)}),
        N4: node_with({N3: (ALIVE, 1), N1: (DEAD, 70), N2: (SUSPECT, 60)}),
    }
    return ObservedCluster(NOW, nodes, live_nodes=frozenset(nodes))


@pytest.mark.slow
@pytest.mark.parametrize("is_announced", [True, False])
def test_reused_summaries_give_the_same_incidents_as_new_ones(is_announced: bool) -> None:
    kinds = LOGGED_KINDS if is_announced else LOGGED_KINDS - {FaultInjected, FaultHealed}
    log = IncidentLog()
    for fact in facts_of(*STEPS):
        if type(fact.payload) not in kinds:
            continue
        without_summaries = replace(log, cluster=replace(log.cluster))
        log = update_incident_log(log, fact)
        assert log.incidents == update_incident_log(without_summaries, fact).incidents, fact
    assert any(each.sides and each.stage("back").ended for each in log.incidents)


def test_a_change_of_one_node_renews_only_its_summary() -> None:
    cluster = split_cluster()
    before = current_crossings(cluster, SIDES)
    after = current_crossings(cluster.with_node(N4, node_with({N1: (DEAD, 10)})), SIDES)
    assert [name for name in after if after[name] is not before[name]] == [N4]
    assert after[N4].declared == (10, 10)


def test_a_stopped_peer_leaves_the_summaries_of_the_other_side() -> None:
    cluster = split_cluster()
    assert current_crossings(cluster, SIDES)[N1].declared == (20, 90)
    cluster = cluster.with_node(N3, replace(cluster.node(N3), present=False))
    assert current_crossings(cluster, SIDES)[N1].declared == (20, 20)


@pytest.mark.parametrize("seed", range(10))
def test_declared_at_is_the_latest_of_all_pairs(seed: int) -> None:
    random, names = Random(seed), [NodeId(f"n{number}") for number in range(1, 9)]
    left, right = tuple(names[:4]), tuple(names[4:])
    links = [*product(left, right), *product(right, left)]
    since = {link: random.randrange(1, NOW) for link in links}
    nodes = {
        name: node_with({peer: (DEAD, since[one, peer]) for one, peer in links if one == name})
        for name in names
    }
    split = find_split(ObservedCluster(NOW, nodes, live_nodes=frozenset(nodes)))
    assert split.sides == (left, right)
    assert split.declared_at == max(min(since[a, b], since[b, a]) for a, b in links)
