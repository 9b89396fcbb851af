"""Tests of comparing the nodes' member lists: whether the lists agree, which nodes are included in
the comparison, and how a network partition is detected.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.analysis.incidents.log import IncidentLog
from cluster.facts.node import FaultInjected
from cluster.observe.fold.fold import fold
from cluster.observe.state.data.coverage import (
    live_replica_histogram,
    most_common_ring,
    replicas_per_member,
)
from cluster.observe.state.nodes.agreement import (
    disagrees_with_majority,
    is_live,
    member_agreement,
    split_sides,
)
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.view.model import LAB, ClusterView
from cluster.observe.wording.event_log import isolated_nodes_text
from cluster.values.members import MemberState, NodeId
from tests.tui.story import (
    ALIVE,
    DEAD,
    DEAD_STATE,
    KILLED,
    MS,
    N4,
    QUIET,
    SECOND,
    START,
    STARTED,
    SUSPECT,
    SUSPECTED,
    Teller,
    lively,
    paused_story,
    split_story,
    story,
    view_at,
)
from tui.scene import Scene
from tui.tabs.members.gossip_tree import latest_membership_change
from tui.tabs.members.screen import paint

N3 = NodeId("n3")


def test_a_quiet_cluster_agrees() -> None:
    judged = member_agreement(view_at(QUIET), QUIET)
    assert judged.all_agree
    assert judged.agreeing_node_count == len(judged.observers) == 5
    assert not any(subject.since for subject in judged.subjects.values())
    assert judged.majority_state(N4) is MemberState.ALIVE


@pytest.mark.slow
def test_only_live_observers_count() -> None:
    judged = member_agreement(view_at(SUSPECTED), SUSPECTED)
    assert judged.observers == ("n1", "n2", "n3", "n5")
    nodes = view_at(QUIET).nodes
    assert is_live(nodes[N4], QUIET)
    assert not is_live(replace(nodes[N4], process="paused"), QUIET)
    assert not is_live(replace(nodes[N4], connected=False), QUIET)
    assert not is_live(nodes[N4], QUIET + 4 * SECOND)


def test_lagging_node_is_named_with_its_delay() -> None:
    judged = member_agreement(view_at(SUSPECTED), SUSPECTED)
    assert not judged.all_agree
    assert judged.agreeing_node_count == 3
    assert judged.differing[N3] == (N4,)
    assert judged.subjects[N4].late == (N3,)
    assert judged.stale_since(N3) == judged.subjects[N4].since == KILLED + 310 * MS
    assert judged.stale_opinion_counts[N3] == 1
    assert judged.stale_opinion_counts[NodeId("n1")] == 0


@pytest.mark.slow
def test_the_first_to_know_differs_from_the_majority_but_is_not_behind() -> None:
    at = KILLED + 330 * MS
    judged = member_agreement(view_at(at), at)
    assert judged.differing[NodeId("n2")] == (N4,)
    assert judged.stale_opinion_counts[NodeId("n2")] == 0
    assert judged.majority_state(N4) is MemberState.ALIVE


@pytest.mark.slow
def test_a_refutation_is_newer_than_the_suspicion() -> None:
    at = KILLED + 2_080 * MS
    subject = member_agreement(view_at(at, paused_story), at).subjects[N4]
    assert subject.newest is not None
    assert subject.newest.state is MemberState.ALIVE
    assert set(subject.late) == {"n1", "n5"}


@pytest.mark.slow
def test_new_epoch_supersedes_a_death() -> None:
    at = STARTED + 330 * MS
    subject = member_agreement(view_at(at), at).subjects[N4]
    assert subject.newest is not None
    assert subject.newest.state is MemberState.ALIVE


@pytest.mark.slow
def test_groups_that_mark_each_other_dead_are_two_sides() -> None:
    at = KILLED + 5 * SECOND
    assert split_sides(view_at(at, split_story), at) == (("n3", "n4", "n5"), ("n1", "n2"))
    assert split_sides(view_at(QUIET), QUIET) == ()


@pytest.mark.slow
def test_node_state_in_a_split_comes_from_its_own_side() -> None:
    at = KILLED + 5 * SECOND
    view = view_at(at, split_story)
    held = node_states(view, at)
    assert {name: standing.word for name, standing in held.items()} == dict.fromkeys(
        view.nodes, "alive"
    )
    assert [(held[n].agreeing, held[n].observers) for n in view.nodes] == [
        (1, 4), (1, 4), (2, 4), (2, 4), (2, 4),
    ]  # fmt: skip


def test_views_in_a_split_agree_only_within_each_side() -> None:
    at = KILLED + 5 * SECOND
    view = view_at(at, split_story)
    judged = member_agreement(view, at)
    for name in judged.observers:
        columns = judged.opinions_on_netsplit_side_of(name)
        assert not any(
            disagrees_with_majority(view.nodes[name], columns[other]) for other in view.nodes
        )
        assert judged.stale_opinion_counts[name] == judged.stale_since(name) == 0
    assert not judged.all_agree
    lines = "\n".join(paint(Scene(view, at), 120, 36).lines())
    assert "▐" not in lines


def test_suspicion_within_a_side_still_counts() -> None:
    at = KILLED + 5 * SECOND
    view = view_at(at, split_story)
    n4 = view.nodes[N4]
    doubt = replace(n4.beliefs[NodeId("n5")], state=SUSPECT)
    nodes = view.nodes | {N4: replace(n4, beliefs=n4.beliefs | {NodeId("n5"): doubt})}
    held = node_states(replace(view, nodes=nodes), at)
    assert held[NodeId("n5")].word == "suspect"
    assert held[N3].word == held[NodeId("n1")].word == "alive"


def test_isolated_node_takes_the_state_that_other_nodes_report() -> None:
    at = KILLED + 5 * SECOND
    view = view_at(at, split_story)
    n1, n2 = NodeId("n1"), NodeId("n2")
    apart = replace(view.nodes[n1].beliefs[N3], epoch=view.nodes[n2].epoch)
    back = replace(apart, epoch=view.nodes[n1].epoch)
    cut = {
        n1: replace(view.nodes[n1], beliefs=view.nodes[n1].beliefs | {n2: apart}),
        n2: replace(view.nodes[n2], beliefs=view.nodes[n2].beliefs | {n1: back}),
    }
    lonely = replace(view, nodes=view.nodes | cut, incident_log=IncidentLog())
    assert split_sides(lonely, at) == (("n3", "n4", "n5"), ("n1",), ("n2",))
    assert [s.word for s in node_states(lonely, at).values()] == ["dead", "dead"] + ["alive"] * 3


@pytest.mark.slow
@pytest.mark.long
def test_late_news_of_a_return_is_not_a_split() -> None:
    for delay in range(0, 600, 75):
        at = STARTED + delay * MS
        assert split_sides(view_at(at), at) == ()


# --- owners ----------------------------------------------------------------------------------------


def test_every_partition_replica_is_counted() -> None:
    ring = most_common_ring(view_at(QUIET).nodes, QUIET)
    assert ring is not None
    assert sum(replicas_per_member(ring).values()) == 192
    assert max(replicas_per_member(ring).values()) == 41


@pytest.mark.slow
def test_dead_owner_does_not_serve_and_one_suspicion_changes_nothing() -> None:
    view = view_at(DEAD)
    counts = live_replica_histogram(view.nodes, member_agreement(view, DEAD), DEAD)
    assert counts == (0, 0, 41, 23)
    doubt = {
        n: replace(node, process="running") if n == N4 else node for n, node in view.nodes.items()
    }
    at = KILLED + 330 * MS
    early = {**view_at(at).nodes, N4: replace(view_at(at).nodes[N4], process="running")}
    judged = member_agreement(replace(view, nodes=early), at)
    assert live_replica_histogram(early, judged, at) == (0, 0, 0, 64)
    assert live_replica_histogram(
        doubt, member_agreement(replace(view, nodes=doubt), DEAD), DEAD
    ) == (0, 0, 41, 23)


def test_replica_in_transfer_does_not_serve() -> None:
    view = view_at(QUIET)
    ring = most_common_ring(view.nodes, QUIET)
    assert ring is not None
    owned = next(p for p, o in enumerate(ring.owners) if ring.members.index(N3) in o)
    nodes = {**view.nodes, N3: replace(view.nodes[N3], filling=1, filling_partitions=(owned,))}
    assert live_replica_histogram(nodes, member_agreement(view, QUIET), QUIET) == (0, 0, 1, 63)


def test_story_extends_past_the_death() -> None:
    assert story()[-1].at > DEAD


def isolated() -> ClusterView:
    n2 = NodeId("n2")

    def cut(teller: Teller) -> None:
        at = START + 5 * SECOND
        teller.say(LAB, at, FaultInjected("isolate", n2))
        others = [n for n in teller.names if n != n2]
        for delay, state in ((500, SUSPECT), (1_600, DEAD_STATE)):
            record = teller.member_record(n2, state, "n1")
            teller.spread(at + delay * MS, record, [(i * 20, n, "") for i, n in enumerate(others)])
            for i, other in enumerate(others):
                mine = teller.member_record(other, state, n2)
                teller.believe(n2, at + (delay + 400 + i * 50) * MS, mine, "timer", n2)
        teller.beat(at, at + 3 * SECOND)

    return fold(ClusterView(), lively(cut))


@pytest.mark.slow
def test_beliefs_of_an_isolated_node_are_not_news() -> None:
    view = isolated()
    news = latest_membership_change(Scene(view, view.at))
    assert news is not None
    assert news.subject == "n2"
    assert news.unaware == ()
    assert {d.text for d in view.disagreements if d.began > START + 5 * SECOND} == {
        isolated_nodes_text([NodeId("n2")])
    }
    judged = member_agreement(view, view.at)
    assert not any(judged.stale_opinion_counts[NodeId(n)] for n in ("n1", "n3", "n4", "n5"))


def test_a_join_names_the_joiner() -> None:
    def late(teller: Teller) -> None:
        n6, at = NodeId("n6"), START + 5 * SECOND
        teller.epoch[n6] = teller.incarnation[n6] = 0
        teller.start(n6, at)
        for index, other in enumerate(teller.names):
            teller.believe(
                n6, at + (200 + index) * MS, teller.member_record(other, ALIVE), "pushpull"
            )
            teller.believe(other, at + (300 + index) * MS, teller.member_record(n6, ALIVE))

    view = fold(ClusterView(), lively(late))
    assert view.disagreements[-1].text == "n6 joins"
