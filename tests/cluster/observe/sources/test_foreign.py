"""Tests that a node's first poll result becomes a snapshot event, and that later results become
change events.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.facts.node import MemberChanged, SnapshotTaken, SuspicionRaised
from cluster.facts.observer import HttpConnectionLost
from cluster.facts.pack import pack_facts, unpack_facts
from cluster.observe.fold.fold import fold
from cluster.observe.polling.addresses import parse_hosts_and_options
from cluster.observe.polling.poll import LoggedFact, Poll, PolledNode, PolledState
from cluster.observe.recording.history import timeline_events
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.sources.polled import PollIntervalEstimator
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.node_states import node_state
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import EngineInfo
from tests.cluster.observe.sources.diagnosis import all_agree

NAMES = tuple(NodeId(f"n{number}") for number in range(1, 4))
ALIVE, DEAD = MemberState.ALIVE, MemberState.DEAD


def look(at_s: float, held: dict[str, dict[str, MemberState]], *silent: str) -> Poll:
    """Return a poll result in which `held[observer][member]` is the state that an observer reports
    for a member. The default state is alive.
    """
    rows = {
        name: PolledNode(
            name,
            {other: PolledState(held.get(name, {}).get(other, ALIVE)) for other in NAMES},
            engine="test",
        )
        for name in NAMES
        if name not in silent
    }
    return Poll(int(at_s * 1e6), 250_000, rows, {NodeId(name): "no answer" for name in silent})


def test_reported_polling_interval_is_the_measured_interval() -> None:
    pace = PollIntervalEstimator(100_000)
    assert [pace.update_estimate_us(0.11 * turn) for turn in range(20)][-1] == 100_000, (
        "near enough"
    )
    slower = [pace.update_estimate_us(10 + 0.34 * turn) for turn in range(20)][-1]
    assert 270_000 < slower < 430_000


def test_first_poll_produces_a_snapshot_of_every_node() -> None:
    facts = PollDiffer(1).diff(look(1, {}))
    assert [type(fact.payload) for fact in facts] == [SnapshotTaken] * 3
    assert {fact.basis for fact in facts} == {"polled"}
    view = fold(ClusterView(), facts)
    assert all_agree(view, 1_000_000, 3)
    assert all(node.ringless and node.ring is None for node in view.nodes.values())


def test_polled_facts_round_trip_through_a_recording() -> None:
    differ = PollDiffer(1)
    facts = differ.diff(look(1, {}))
    facts += differ.diff(look(1.5, {"n1": {"n3": DEAD}}, "n2"))
    facts += differ.diff(look(3, {}))
    assert unpack_facts(pack_facts(facts, [fact.at for fact in facts])).facts == facts


def test_later_poll_produces_only_changes() -> None:
    differ = PollDiffer(1)
    differ.diff(look(1, {}))
    assert differ.diff(look(1.25, {})) == []
    facts = differ.diff(look(1.5, {"n1": {"n3": DEAD}}))
    changes = [fact.payload for fact in facts if isinstance(fact.payload, MemberChanged)]
    assert [(c.record.name, c.record.state, c.old) for c in changes] == [("n3", DEAD, ALIVE)]


def test_silent_node_is_reported_once() -> None:
    differ = PollDiffer(1)
    differ.diff(look(1, {}))
    (fact,) = differ.diff(look(1.5, {}, "n3"))
    assert fact.payload == HttpConnectionLost(NodeId("n3"), "no answer", 1_000_000)
    assert differ.diff(look(1.75, {}, "n3")) == []
    again = differ.diff(look(2, {}))
    assert any(isinstance(f.payload, SnapshotTaken) and f.node == "n3" for f in again)


@pytest.mark.parametrize("suspects", [False, True])
def test_paused_node_that_is_killed_is_dead(*, suspects: bool) -> None:
    differ, view, seen = PollDiffer(1), ClusterView(), []
    info, n3 = EngineInfo("test", 0, (), suspects=suspects), NAMES[2]
    view = fold(view, differ.diff(replace(look(1, {}), engine_info=info)))
    for at_s, kind in enumerate(("timeout", "closed", "refused", "timeout"), 2):
        poll = look(at_s, {"n1": {"n3": DEAD}, "n2": {"n3": DEAD}}, n3)
        poll = replace(poll, engine_info=info, silent={n3: kind}, failures={n3: kind})
        view = fold(view, differ.diff(poll))
        seen.append(node_state(view, n3, poll.at).label)
    assert seen == ["no reply", "dead", "dead", "no reply"]
    logged = [event.text for event in view.events if event.kind == "window.close"]
    assert logged == ["timeout", "closed", "timeout"]
    assert "n3 refuses connections" in [event.text for event in timeline_events(view)]


def test_node_that_missed_a_return_is_late_and_does_not_disagree() -> None:
    differ = PollDiffer(1)
    facts = differ.diff(look(1, {}))
    both = {"n1": {"n3": DEAD}, "n2": {"n3": DEAD}}
    facts += differ.diff(look(2, both, "n3"))
    facts += differ.diff(look(3, {"n2": {"n3": DEAD}}))
    view = fold(ClusterView(), facts)
    judged = member_agreement(view, 3_000_000)
    assert judged.subjects[NodeId("n3")].late == ("n2",)
    assert differ.incarnation(NodeId("n3")) == 1
    facts = differ.diff(look(4, {}))
    view = fold(view, facts)
    assert member_agreement(view, 4_000_000).all_agree
    assert differ.incarnation(NodeId("n3")) == 1, "n2 heard of the same return"


def test_replayed_suspicion_in_a_log_is_ignored() -> None:
    differ = PollDiffer(1)
    differ.diff(look(1, {}))
    raised = SuspicionRaised(NodeId("n3"), 1, 0, NodeId("n1"), "silent", 0)
    word = LoggedFact(1_500_000, NodeId("n1"), raised, "inferred")
    fact = differ.fact_from_log(word)
    assert fact is not None
    assert fact.basis == "inferred"
    differ.diff(look(2, {"n1": {"n3": DEAD}}))
    assert differ.fact_from_log(word) is None


def test_alive_belief_carries_over_to_a_restarted_node() -> None:
    def born(at_s: float, looked: Poll) -> Poll:
        rows = {
            name: replace(row, started_at=round(at_s * 1e6) if name == "n3" else 1_000_000)
            for name, row in looked.rows.items()
        }
        return replace(looked, rows=rows)

    differ = PollDiffer(1)
    both = {"n1": {"n3": DEAD}, "n2": {"n3": DEAD}}
    facts = differ.diff(born(1, look(10, {})))
    facts += differ.diff(born(1, look(20, both, "n3")))
    facts += differ.diff(born(1, look(30, {}, "n3")))  # n3 is back, but polls still fail.
    facts += differ.diff(born(30, look(31, {})))
    assert differ.diff(born(30, look(31.25, {}))) == []
    facts += differ.diff(born(30, look(32, {})))
    view = fold(ClusterView(), facts)
    assert view.nodes[NodeId("n3")].epoch == 2
    assert member_agreement(view, 32_000_000).all_agree


def test_node_that_never_responded_is_reported_once_with_the_reason() -> None:
    differ = PollDiffer(1)
    facts = differ.diff(look(1, {}, "n9"))
    assert facts[-1].payload == HttpConnectionLost(NodeId("n9"), "no answer")
    view = fold(ClusterView(), facts)
    assert "n9" not in view.nodes
    assert view.events[-1].text == "no answer"
    assert differ.diff(look(1.25, {}, "n9")) == []


def test_bare_port_uses_the_preceding_host() -> None:
    assert parse_hosts_and_options("10.0.0.1:7101,7102,b", 6379)[0] == [
        "10.0.0.1:7101",
        "10.0.0.1:7102",
        "b:6379",
    ]
