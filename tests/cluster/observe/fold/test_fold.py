"""Tests that `fold`, which builds the cluster view, handles every type of node event (fact),
regardless of order, duplicates and batching.
"""

from __future__ import annotations

from random import Random
from typing import get_args

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import (
    FactsLost,
    FaultHealed,
    FaultInjected,
    HealthChanged,
    MemberChanged,
    MemberFlapped,
    MessageDropped,
    MessageReceived,
    MessageSent,
    NodeStarted,
    StallNoticed,
    SuspicionRaised,
)
from cluster.facts.observer import HttpConnectionLost
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import (
    EVENTS_MAX,
    LAB,
    MESSAGES_MAX,
    OBSERVER,
    SAMPLES_US,
    ClusterView,
)
from cluster.observe.wording.event_log import member_status_text
from cluster.values.members import MemberState, NodeId
from tests.support.world import World
from tests.tui.every_fact import CLAIM, EVERY
from tests.tui.story import (
    BACK,
    DEAD,
    END,
    KILLED,
    N4,
    QUIET,
    RECOVERED,
    SECOND,
    START,
    Teller,
    removed_story,
    story,
    view_at,
)

N1, N2 = NodeId("n1"), NodeId("n2")
UNSHRUNK = (Phase.explicit, Phase.reuse, Phase.generate)
"""The Hypothesis phases to run. Shrinking is omitted, because the input is a random seed, and a
smaller seed doesn't give a simpler test case.
"""


def fact(seq: int, payload: Payload, node: NodeId = N1, epoch: int = 7, at: int = START) -> Fact:
    return Fact(node, epoch, seq, at + seq, at + seq, payload)


def view_after(*payloads: Payload, node: NodeId = N1) -> ClusterView:
    """Return the cluster view after one node has reported these events."""
    return fold(ClusterView(), [fact(seq, p, node) for seq, p in enumerate(payloads, 1)])


def test_every_kind_of_fact_has_an_example() -> None:
    missing = set(get_args(Payload)) - {type(payload) for payload in EVERY}
    assert not missing, "add an example of each to EVERY in tests/tui/every_fact.py"


@pytest.mark.slow
@pytest.mark.parametrize("payload", EVERY, ids=lambda p: type(p).__name__)
def test_any_fact_can_be_the_first_one(payload: Payload) -> None:
    view = view_after(payload)
    assert view.facts == 1
    assert view.at == START + 1
    fold(view, [fact(seq, p) for seq, p in enumerate(EVERY, 2)])


@pytest.mark.slow
def test_fold_does_not_mutate_its_input_view() -> None:
    before = view_at(DEAD)
    kept = (dict(before.nodes), dict(before.messages), before.events, dict(before.heads))
    fold(before, [f for f in story() if DEAD < f.at <= BACK])
    assert (before.nodes, before.messages, before.events, before.heads) == kept


@pytest.mark.slow
def test_node_row_reflects_the_reports_of_its_node() -> None:
    node = view_at(QUIET).nodes[N1]
    assert node.profile == "demo"
    assert node.process == "running"
    assert node.connected
    assert set(node.beliefs) == {"n2", "n3", "n4", "n5"}
    assert node.ring is not None
    assert len(node.ring.members) == 5
    assert node.samples[-1].rates.puts > 0
    assert QUIET - node.reported_at < SECOND


def test_nodes_are_sorted_in_natural_order() -> None:
    records = [replace(CLAIM, name=NodeId(f"n{i}")) for i in (10, 9, 2)]
    view = view_after(*(MemberChanged(c, None, "gossip", N1) for c in records))
    assert list(view.nodes) == ["n1", "n2", "n9", "n10"]


# --- order, repetition, batches -----------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("batch", [1, 7, 5_000])
def test_view_does_not_depend_on_batch_size(batch: int) -> None:
    assert view_at(RECOVERED, story, batch) == view_at(RECOVERED, story, 40)


@pytest.mark.slow
@settings(max_examples=8, phases=UNSHRUNK)
@given(seed=st.integers(0, 2**32), again=st.floats(0.0, 0.3))
def test_duplicate_facts_are_ignored(seed: int, again: float) -> None:
    """After a reconnection, a node can resend its latest events in their original order."""
    random = Random(seed)
    start = view_at(KILLED - SECOND)
    facts = [f for f in story() if start.at < f.at <= DEAD]
    view = start
    facts_by_node: dict[NodeId, list[Fact]] = {}
    for new in facts:
        view = fold(view, [new])
        facts_by_node.setdefault(new.node, []).append(new)
        if random.random() < again:
            view = fold(view, facts_by_node[new.node][-random.randrange(1, 9) :])
    assert view == fold(start, facts)


@pytest.mark.slow
@pytest.mark.long
@settings(max_examples=12, phases=UNSHRUNK)
@given(seed=st.integers(0, 2**32), jitter_ms=st.integers(1, 80))
def test_view_tolerates_reordering_between_nodes(seed: int, jitter_ms: int) -> None:
    """Delay each event by up to `jitter_ms`, but keep the events of each node in order."""
    start = view_at(KILLED - SECOND)
    facts = [f for f in story() if start.at < f.at <= RECOVERED]
    mixed = shuffled(facts, Random(seed), jitter_ms * 1_000)
    view, other = fold(start, facts), fold(start, mixed)
    assert other.nodes == view.nodes
    assert other.messages == view.messages
    assert set(other.events) == set(view.events)
    assert [(m.kind, m.label) for m in other.marks] == [(m.kind, m.label) for m in view.marks]
    ours, theirs = view.incidents[0], other.incidents[0]
    for mine, its in zip(ours.stages, theirs.stages, strict=True):
        assert (mine.name, mine.skipped, mine.count) == (its.name, its.skipped, its.count)
        assert abs(mine.began - its.began) <= 2 * jitter_ms * 1_000 + 250_000
        assert abs(mine.ended - its.ended) <= 2 * jitter_ms * 1_000 + 250_000


def shuffled(facts: list[Fact], random: Random, jitter_us: int) -> list[Fact]:
    """Reorder events as if each node's events arrived over a separate connection. The event that
    reports a closed connection stays in order with the events of that connection's node.
    """
    lag: dict[NodeId, int] = {}
    arrival: list[tuple[int, int, Fact]] = []
    for index, f in enumerate(facts):
        stream = f.payload.subject if isinstance(f.payload, HttpConnectionLost) else f.node
        due = max(lag.get(stream, 0), f.at + random.randrange(jitter_us))
        lag[stream] = due
        arrival.append((due, index, f))
    return [f for _, _, f in sorted(arrival, key=lambda a: a[:2])]


def test_snapshot_is_applied_although_it_repeats_a_sequence_number() -> None:
    view = view_after(NodeStarted("demo", 1, 0), EVERY[2])
    again = replace(fact(2, EVERY[2]), payload=replace(EVERY[2], keys=99))
    assert fold(view, [again]).nodes[N1].keys == 99
    assert fold(view, [again]).facts == view.facts


def test_fact_from_an_earlier_epoch_is_ignored() -> None:
    view = fold(ClusterView(), [fact(1, NodeStarted("demo", 5, 0), epoch=9)])
    late = fact(800, MemberChanged(CLAIM, None, "gossip", N2), epoch=8)
    assert fold(view, [late]).nodes[N1].beliefs == {}


@pytest.mark.slow
def test_restart_clears_beliefs_and_keeps_samples() -> None:
    view = view_at(DEAD)
    born = fold(view, [fact(1, NodeStarted("demo", 9, 0), N1, epoch=DEAD, at=DEAD)])
    assert born.nodes[N1].beliefs == {}
    assert born.nodes[N1].hints == ()
    assert born.nodes[N1].samples == view.nodes[N1].samples


# --- messages -----------------------------------------------------------------------------------


def test_send_and_receive_facts_are_joined_in_either_order() -> None:
    near = fact(5, MessageSent(3, N2, "ping", 0, "k"))
    far = Fact(N2, 4, 1, START + 900, 0, MessageReceived(N1, 7, 3, "ping"))
    for facts in ([near, far], [far, near]):
        view = ClusterView()
        for one in facts:
            view = fold(view, [one])
        (message,) = view.messages.values()
        assert (message.to, message.sent_at, message.received_at) == (N2, START + 5, START + 900)
        assert view.arrivals == {}


def test_unreceived_message_stays_open() -> None:
    view = view_after(MessageSent(3, N2, "ping", 0))
    assert next(iter(view.messages.values())).received_at == 0


def test_received_message_updates_last_heard_time() -> None:
    view = view_after(MessageReceived(N2, 4, 3, "ping"))
    assert view.nodes[N1].heard == {N2: START + 1}


@pytest.mark.slow
def test_view_collections_are_bounded() -> None:
    many = [fact(i, MessageSent(i, N2, "ping", 0)) for i in range(1, 2 * MESSAGES_MAX)]
    assert len(fold(ClusterView(), many).messages) == MESSAGES_MAX
    lonely = [fact(i, MessageReceived(N2, 4, i, "ping")) for i in range(1, 2 * MESSAGES_MAX)]
    assert len(fold(ClusterView(), lonely).arrivals) <= MESSAGES_MAX
    lines = [fact(i, StallNoticed(i * SECOND)) for i in range(1, 2 * EVENTS_MAX)]
    assert len(fold(ClusterView(), lines).events) == EVENTS_MAX
    end = view_at(END)
    assert len(end.nodes[N1].samples) == SAMPLES_US // 250_000 + 1
    assert all(s.at >= end.nodes[N1].samples[-1].at - SAMPLES_US for s in end.nodes[N1].samples)


# --- membership views ---------------------------------------------------------------------------


def test_a_suspicion_has_its_deadline_whichever_fact_comes_first() -> None:
    changed = MemberChanged(CLAIM, MemberState.ALIVE, "probe", N1)
    raised = SuspicionRaised(N2, 7, 1, N1, "silent", START + SECOND)
    for order in ([changed, raised], [raised, changed]):
        belief = view_after(*order).nodes[N1].beliefs[N2]
        assert belief.state is MemberState.SUSPECT
        assert belief.deadline == START + SECOND


def test_higher_incarnation_keeps_the_start_time_of_a_belief() -> None:
    first = view_after(MemberChanged(CLAIM, None, "probe", N1))
    again = MemberChanged(replace(CLAIM, incarnation=2), MemberState.SUSPECT, "gossip", N2)
    belief = fold(first, [fact(9, again)]).nodes[N1].beliefs[N2]
    assert (belief.since, belief.incarnation) == (START + 1, 2)


# --- external observations ----------------------------------------------------------------------


@pytest.mark.slow
def test_observed_process_exit_does_not_change_beliefs() -> None:
    view = view_at(KILLED + 20_000)
    assert view.nodes[N4].process == "gone"
    assert not view.nodes[N4].connected
    assert all(
        n.beliefs[N4].state is MemberState.ALIVE for n in view.nodes.values() if n.name != N4
    )


@pytest.mark.slow
def test_neither_the_lab_nor_the_observer_is_a_node() -> None:
    assert LAB not in view_at(END).nodes
    assert OBSERVER not in view_at(END).nodes


def test_local_health_degradation_and_recovery_are_each_logged_once() -> None:
    view = view_after(
        HealthChanged(0, 1, "late"), HealthChanged(1, 3, "unheard"), HealthChanged(3, 2, "answered")
    )
    assert view.nodes[N1].health == 2
    assert [e.tone for e in view.events] == ["warn"]
    view = view_after(HealthChanged(0, 1, "late"), HealthChanged(1, 0, "answered"))
    assert view.nodes[N1].health == 0
    assert [e.tone for e in view.events] == ["warn", "good"]


def test_flapping_member_is_logged() -> None:
    (line,) = view_after(MemberFlapped(N2, 3, 30 * SECOND)).events
    assert "n2" in line.text.split()


def test_next_fact_marks_a_disconnected_node_as_connected() -> None:
    view = view_after(NodeStarted("demo", 1, 0))
    closed = fold(view, [Fact(OBSERVER, 1, 1, START + 50, 0, HttpConnectionLost(N1))])
    assert not closed.nodes[N1].connected
    assert fold(closed, [fact(2, StallNoticed(1))]).nodes[N1].connected


def test_lost_facts_are_counted_and_logged() -> None:
    view = view_after(FactsLost(12))
    assert view.lost == 12
    assert [line.tone for line in view.events] == ["warn"]
    assert view_after(FactsLost(0)).events == ()


@pytest.mark.slow
def test_successful_audit_is_logged() -> None:
    view = view_at(END)
    assert view.load is not None
    audited = f" {view.load.audited:,} "
    assert [e.tone for e in view.events if e.node == LAB and audited in e.text] == ["good"]


def test_repeated_malformed_messages_are_logged_once() -> None:
    junk = [fact(i, MessageDropped("malformed", "h:9", "?")) for i in range(1, 100)]
    assert len(fold(ClusterView(), junk).events) == 1


# --- history ------------------------------------------------------------------------------------


def test_history_counts_partitions_by_serving_replicas() -> None:
    served = {m.at: m.served for m in view_at(END).history}
    assert served[QUIET] == (0, 0, 0, 64)
    lost = served[DEAD // 250_000 * 250_000]
    assert lost[2] > 0
    assert lost[:2] == (0, 0)


def test_disagreement_ends_when_the_last_node_learns_of_the_change() -> None:
    news = {d.text: d.ended - d.began for d in view_at(END).disagreements}
    assert news[member_status_text(N4, MemberState.SUSPECT)] == 151_000
    assert news[member_status_text(N4, MemberState.DEAD)] == 122_000


@pytest.mark.slow
def test_disagreement_has_the_same_times_if_the_facts_arrive_out_of_order() -> None:
    facts = [each for each in story() if each.at <= END]
    deaths = [
        index
        for index, each in enumerate(facts)
        if isinstance(change := each.payload, MemberChanged)
        and (change.record.name, change.record.state) == (N4, MemberState.DEAD)
    ]
    reports = [facts[index] for index in deaths]
    facts = [each for index, each in enumerate(facts) if index not in deaths]
    facts[deaths[0] : deaths[0]] = reversed(reports)
    news = {d.text: d.ended - d.began for d in fold(ClusterView(), facts).disagreements}
    assert news[member_status_text(N4, MemberState.DEAD)] == 122_000


def test_marks_label_the_stages_of_a_failure() -> None:
    labels = [mark.label for mark in view_at(END).marks]
    assert labels == ["n4 killed", "n4 suspected", "n4 dead", "n4 started again", "n4 back"]


@pytest.mark.slow
def test_partitions_are_transferred_gradually() -> None:
    off = KILLED + 9 * SECOND + 700_000
    node = view_at(off, removed_story).nodes[N1]
    assert 0 < node.filling < 9
    assert node.ring is not None
    assert "n4" not in node.ring.members


def test_generated_facts_have_consecutive_sequence_numbers() -> None:
    seen: dict[tuple[NodeId, int], int] = {}
    for f in story():
        assert f.seq == seen.get((f.node, f.epoch), 0) + 1
        seen[f.node, f.epoch] = f.seq
    assert Teller().names == ["n1", "n2", "n3", "n4", "n5"]


def test_log_lines_about_nodes_have_this_wording() -> None:
    view = view_after(
        HealthChanged(0, 1, "late"),
        HealthChanged(1, 0, "answered"),
        MemberFlapped(N2, 3, 30 * SECOND),
    )
    assert [line.text for line in view.events] == [
        "extended its probe timeouts: its event loop is running late",
        "reset its probe timeouts",
        "saw n2 flap repeatedly",
    ]
    assert any("read back all" in line.text for line in view_at(END).events)
    assert {"n4 is suspect", "n4 is dead"} <= {d.text for d in view_at(END).disagreements}


@pytest.mark.slow
def test_node_that_restarts_after_its_removal_is_not_called_cut_off() -> None:
    world = World(5)
    world.until(world.agreed, 20, "one view")
    world.kill("n3")
    world.run(12)
    restarted_at = world.now
    world.start("n3")
    world.run(2)
    view = fold(ClusterView(), sorted(world.facts, key=lambda fact: fact.at))
    later = [each for each in view.disagreements if each.ended >= restarted_at]
    assert later
    assert not any(each.cut_off for each in later)


def test_the_end_of_an_injected_split_has_one_mark() -> None:
    """The nodes report that their links are healed before the fault injector does."""
    reports = [
        fact(1, FaultInjected("partition", N1, (N2,)), LAB),
        fact(1, FaultHealed("cut", N2, (N1,)), N2, at=START + 5 * SECOND),
        fact(2, FaultHealed("partition", N1, (N2,)), LAB, at=START + 5 * SECOND),
    ]
    marks = fold(ClusterView(), reports).marks
    assert [mark.at for mark in marks if mark.kind == "heal"] == [reports[-1].at]
