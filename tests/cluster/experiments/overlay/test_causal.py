"""Tests of causal delivery under any arrival order, with bounded buffers."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.config import CausalConfig
from cluster.experiments.overlay.causal_order import CausalDeliveryBuffer
from cluster.experiments.overlay.messages import BroadcastId, BroadcastMessage, PeerId

AUTHORS = [PeerId(name) for name in ("ann", "bob", "cy", "dee")]
READER = PeerId("reader")


def history(
    turns: list[tuple[int, int]],
) -> tuple[list[BroadcastMessage], dict[BroadcastId, frozenset[BroadcastId]]]:
    """Return broadcasts and, for each, the full set of its causal predecessors.

    In a step (a, k), author a first receives the k-th broadcast so far, if any, and then writes.
    """
    orders = {name: CausalDeliveryBuffer(name, CausalConfig()) for name in AUTHORS}
    seen: dict[PeerId, set[BroadcastId]] = {name: set() for name in AUTHORS}
    broadcasts: list[BroadcastMessage] = []
    before: dict[BroadcastId, frozenset[BroadcastId]] = {}
    for who, which in turns:
        name = AUTHORS[who % len(AUTHORS)]
        if broadcasts:
            wanted = broadcasts[which % len(broadcasts)]
            # Deliver the chosen broadcast and every broadcast that it depends on.
            for broadcast in broadcasts:
                if broadcast.dot == wanted.dot or broadcast.dot in before[wanted.dot]:
                    orders[name].receive(broadcast)
                    seen[name].add(broadcast.dot)
        dot = BroadcastId(name, sum(broadcast.dot.author == name for broadcast in broadcasts) + 1)
        broadcast = orders[name].try_create_broadcast(dot, b"")
        assert broadcast is not None
        before[dot] = frozenset(seen[name])
        seen[name].add(dot)
        broadcasts.append(broadcast)
    return broadcasts, before


turns = st.lists(st.tuples(st.integers(0, 3), st.integers(0, 99)), min_size=1, max_size=24)


@pytest.mark.slow
@given(turns, st.data())
def test_causal_order_survives_reordering_and_duplication(
    deeds_: list[tuple[int, int]], data: st.DataObject
) -> None:
    broadcasts, before = history(deeds_)
    arriving = data.draw(st.permutations(broadcasts * 2))
    order = CausalDeliveryBuffer(READER, CausalConfig())
    read: list[BroadcastId] = []
    for broadcast in arriving:
        taken = order.receive(broadcast)
        if isinstance(taken, list):
            for free in taken:
                assert before[free.dot] <= set(read)
                read.append(free.dot)
    assert sorted(read) == sorted(broadcast.dot for broadcast in broadcasts)
    assert order.buffered_count == 0


@pytest.mark.slow
@given(turns)
def test_broadcast_lists_only_its_direct_dependencies(
    deeds_: list[tuple[int, int]],
) -> None:
    broadcasts, before = history(deeds_)
    for broadcast in broadcasts:
        for named in broadcast.after:
            assert not any(named in before[other] for other in broadcast.after)
        reached = set(broadcast.after).union(*(before[named] for named in broadcast.after))
        assert reached == before[broadcast.dot]


def test_reply_is_held_until_its_question_is_delivered() -> None:
    asker, answerer = (CausalDeliveryBuffer(name, CausalConfig()) for name in AUTHORS[:2])
    question = asker.try_create_broadcast(BroadcastId(AUTHORS[0], 1), b"why?")
    assert question is not None
    answerer.receive(question)
    answer = answerer.try_create_broadcast(BroadcastId(AUTHORS[1], 1), b"because")
    assert answer is not None
    reader = CausalDeliveryBuffer(READER, CausalConfig())
    assert reader.receive(answer) == []
    assert reader.buffered_count == 1
    assert reader.receive(question) == [question, answer]
    assert reader.receive(answer) == "known"


def test_independent_broadcasts_are_delivered_immediately() -> None:
    reader = CausalDeliveryBuffer(READER, CausalConfig())
    broadcasts = [BroadcastMessage(BroadcastId(name, 1)) for name in AUTHORS]
    assert [reader.receive(broadcast) for broadcast in broadcasts] == [
        [broadcast] for broadcast in broadcasts
    ]


def test_buffer_is_bounded_and_a_rejected_broadcast_can_be_resent() -> None:
    reader = CausalDeliveryBuffer(READER, CausalConfig(waiting_max=2))
    broadcasts = [BroadcastMessage(BroadcastId(AUTHORS[0], number)) for number in range(1, 5)]
    assert [reader.receive(broadcast) for broadcast in reversed(broadcasts[1:])] == [[], [], "full"]
    assert (reader.buffered_count, reader.refused) == (2, 1)
    assert reader.receive(broadcasts[0]) == [broadcasts[0]]
    assert reader.receive(broadcasts[1]) == broadcasts[1:]


def test_numbers_of_authors_and_dependencies_are_bounded() -> None:
    reader = CausalDeliveryBuffer(READER, CausalConfig(authors_max=1, after_max=1))
    reader.receive(BroadcastMessage(BroadcastId(AUTHORS[0], 1)))
    assert reader.receive(BroadcastMessage(BroadcastId(AUTHORS[1], 1))) == "stranger"
    long = BroadcastMessage(
        BroadcastId(AUTHORS[0], 2), (BroadcastId(AUTHORS[1], 1), BroadcastId(AUTHORS[2], 1))
    )
    assert reader.receive(long) == "long"
    writer = CausalDeliveryBuffer(AUTHORS[3], CausalConfig(after_max=1))
    for name in AUTHORS[:2]:
        writer.receive(BroadcastMessage(BroadcastId(name, 1)))
    assert writer.try_create_broadcast(BroadcastId(AUTHORS[3], 1), b"") is None


def test_late_joiner_starts_from_the_given_version_vector() -> None:
    reader = CausalDeliveryBuffer(READER, CausalConfig(), {AUTHORS[0]: 6})
    broadcast = BroadcastMessage(BroadcastId(AUTHORS[0], 7))
    assert reader.receive(broadcast) == [broadcast]
    assert reader.receive(BroadcastMessage(BroadcastId(AUTHORS[0], 6))) == "known"
