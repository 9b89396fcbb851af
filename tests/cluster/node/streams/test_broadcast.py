"""Tests of broadcast: delivery without duplicates, repair after partitions, and message counts."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.config import MS, SECOND, SpreadConfig
from cluster.facts.node import MessagesMissed
from cluster.node.streams.topics import MessageLog, tree_neighbours
from cluster.protocol.inputs import PublishCommand, SetBroadcastPeersCommand
from cluster.protocol.messages import BroadcastDigest, BroadcastItem, BroadcastItems, Refusal
from cluster.values.members import NodeId
from tests.cluster.node.streams.topic_world import all_have, carried, cluster, publish, seen

# --- the tree ------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.long
@given(st.integers(1, 200), st.integers(1, 8), st.text(min_size=1, max_size=5))
def test_member_links_form_a_spanning_tree(count: int, branches: int, topic: str) -> None:
    names = [NodeId(f"n{i:03}") for i in range(count)]
    links = {name: tree_neighbours(names, name, topic, branches) for name in names}
    assert all(a in links[b] for a in names for b in links[a])
    assert sum(map(len, links.values())) == 2 * (count - 1)
    assert all(len(near) <= branches + 1 for near in links.values())
    reached, edge = {names[0]}, [names[0]]
    while edge:
        edge = [n for at in edge for n in links[at] if n not in reached]
        reached.update(edge)
    assert len(reached) == count


def test_topics_have_different_tree_roots() -> None:
    names = [NodeId(f"n{i:02}") for i in range(25)]
    degrees = [
        next(n for n in names if len(tree_neighbours(names, n, f"topic {i}", 5)) == 5)
        for i in range(20)
    ]
    assert len(set(degrees)) > 8


# --- pushing -------------------------------------------------------------------------------------


@pytest.mark.slow
def test_broadcast_reaches_all_nodes_with_one_message_per_link() -> None:
    world = cluster(9)
    publish(world, "n3", "hello")
    world.until(lambda: all_have(world, 1), 0.2, "everywhere")
    assert carried(world) == 8
    assert all(seen(world, f"n{i}") == ["hello"] for i in range(1, 10))


@pytest.mark.slow
def test_messages_within_a_flush_period_are_batched() -> None:
    world = cluster(7, spread=SpreadConfig(flush_period_us=100 * MS))
    publish(world, "n2", *(f"m{i}" for i in range(50)))
    world.until(lambda: all_have(world, 50), 1.0, "everywhere")
    # Each link sends the first message immediately and the other 49 in one batch.
    assert carried(world) <= 3 * 6


@pytest.mark.slow
def test_messages_of_one_publisher_arrive_in_order() -> None:
    world = cluster(5)
    publish(world, "n1", *(f"m{i}" for i in range(20)))
    world.until(lambda: all_have(world, 20), 1.0, "everywhere")
    assert all(seen(world, f"n{i}") == [f"m{k}" for k in range(20)] for i in range(1, 6))


@pytest.mark.slow
def test_explicit_links_with_cycles_are_flooded_without_duplicate_delivery() -> None:
    world = cluster(4)
    ring = {"n1": ("n2", "n4"), "n2": ("n1", "n3"), "n3": ("n2", "n4"), "n4": ("n3", "n1")}
    for name, links in ring.items():
        world.call(name, SetBroadcastPeersCommand(tuple(map(NodeId, links))))
    publish(world, "n1", "round")
    world.until(lambda: all_have(world, 1), 0.2, "everywhere")
    world.run(0.1)
    # Four sends cover the four links. The fifth occurs because n3 forwards the message to a
    # neighbour that already has it.
    assert carried(world) == 5
    assert all(seen(world, name) == ["round"] for name in ring)


# --- missed messages -----------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_messages_from_both_sides_of_a_partition_are_delivered_after_it_heals(seed: int) -> None:
    world = cluster(6, seed=seed)
    world.partition(("n1", "n2", "n3"), ("n4", "n5", "n6"))
    for i in range(60):
        publish(world, f"n{i % 6 + 1}", f"m{i}")
        world.run(0.1)
    assert not all_have(world, 60)
    world.heal()
    took = world.until(lambda: all_have(world, 60), 8.0, "everything everywhere")
    print(f"healed in {took:.2f} s")
    everything = {f"m{i}" for i in range(60)}
    assert all(set(seen(world, f"n{i}")) == everything for i in range(1, 7))


@pytest.mark.slow
def test_broadcast_continues_within_each_side_of_a_partition() -> None:
    world = cluster(6)
    world.partition(("n1", "n2", "n3"), ("n4", "n5", "n6"))
    publish(world, "n5", "here")
    world.until(lambda: all(seen(world, n) == ["here"] for n in ("n4", "n5", "n6")), 8.0, "a side")
    assert seen(world, "n1") == []


@pytest.mark.slow
def test_paused_member_receives_a_long_backlog_in_pages() -> None:
    world = cluster(3, spread=SpreadConfig(page_bytes=2_000))
    world.pause("n3")
    publish(world, "n1", *(f"message {i}" for i in range(400)))
    world.run(1.5)
    world.resume("n3")
    world.until(lambda: all_have(world, 400), 8.0, "the backlog")


@pytest.mark.slow
def test_new_member_receives_the_retained_messages() -> None:
    world = cluster(3)
    publish(world, "n1", "old", "older")
    world.run(2)
    world.start("n4", seeds=("n1",))
    world.until(lambda: all_have(world, 2), 8.0, "the newcomer has it")


@pytest.mark.slow
def test_restarted_member_receives_only_the_retained_messages() -> None:
    world = cluster(3, spread=SpreadConfig(kept_max=10))
    publish(world, "n1", "a")
    world.run(2)
    world.kill("n3")
    publish(world, "n1", *(f"m{i}" for i in range(30)))
    world.run(1)
    world.start("n3", seeds=("n1",))
    world.until(lambda: len(seen(world, "n3")) == 10, 8.0, "what is kept")
    assert seen(world, "n3") == [f"m{i}" for i in range(20, 30)]


@pytest.mark.slow
def test_unrecoverable_gap_is_reported_with_its_size() -> None:
    world = cluster(3, spread=SpreadConfig(kept_max=10))
    publish(world, "n1", "a")
    world.run(2)
    world.partition(("n1", "n2"), ("n3",))
    publish(world, "n1", *(f"m{i}" for i in range(30)))
    world.run(1)
    world.heal()
    world.until(lambda: "m29" in seen(world, "n3"), 8.0, "what is kept")
    missed = world.told(MessagesMissed, by="n3")
    assert missed == [MessagesMissed(NodeId("n1"), 20)]


@pytest.mark.slow
def test_recovered_messages_are_not_forwarded() -> None:
    world = cluster(5, spread=SpreadConfig(page_bytes=500))
    for number in range(100):
        publish(world, f"n{number % 5 + 1}", "x", topic=f"topic {number}")
    world.run(1)
    world.kill("n4")
    world.sent.clear()
    world.start("n4", seeds=("n1",))
    world.until(lambda: len(world.node("n4").topics.ledger) == 100, 8.0, "the history")
    world.run(1)
    reached = {to for _, to, packet in world.sent if isinstance(packet.body, BroadcastItems)}
    assert reached == {"n4"}


@pytest.mark.slow
def test_short_history_neither_evicts_nor_skips_messages_of_other_topics() -> None:
    spread = SpreadConfig(
        kept_max=20, page_bytes=200, short_history_topics=("feed",), short_history_max=3
    )
    world = cluster(3, spread=spread)
    world.partition(("n1", "n2"), ("n3",))
    for number in range(20):
        publish(world, "n1", f"m{number}")
        publish(world, "n1", f"event {number}", topic="feed")
    world.run(1)
    world.heal()
    world.until(lambda: all_have(world, 20), 8.0, "the other topic")
    world.run(1)
    assert seen(world, "n3", "feed") == ["event 17", "event 18", "event 19"]


def test_node_with_a_gap_reports_only_the_messages_that_it_evicted() -> None:
    sender, receiver = MessageLog(SpreadConfig(kept_max=1)), MessageLog(SpreadConfig())
    items = [BroadcastItem("t", NodeId("n1"), 1, number, b"") for number in range(1, 5)]
    for item in (items[0], *items[2:]):
        sender.add_if_new(item, 0)
    (gone,) = sender.evicted_positions_peer_lacks(())
    assert receiver.count_missing(gone) == 2
    receiver.skip_evicted_messages(gone)
    assert [item.number for item in items if receiver.add_if_new(item, 0)] == [2, 4]


@pytest.mark.slow
def test_synchronized_nodes_exchange_only_digests_and_unused_ones_nothing() -> None:
    world = cluster(4)
    world.run(5)
    assert not any(isinstance(p.body, BroadcastDigest) for _, _, p in world.sent)
    publish(world, "n1", "x")
    world.run(3)
    world.sent.clear()
    world.run(10)
    assert carried(world) == 0
    digests = [p.body for _, _, p in world.sent if isinstance(p.body, BroadcastDigest)]
    assert 30 <= len(digests) <= 50
    assert not any(digest.answer for digest in digests)


# --- bounds --------------------------------------------------------------------------------------


def test_oversized_messages_and_invalid_topics_are_rejected() -> None:
    world = cluster(1, spread=SpreadConfig(payload_bytes_max=10))
    for request, status in (
        (PublishCommand("t", b"x" * 11), 413),
        (PublishCommand("", b"x"), 400),
        (PublishCommand("t" * 129, b"x"), 400),
    ):
        refusal = world.call("n1", request)
        assert isinstance(refusal, Refusal)
        assert refusal.status == status


@pytest.mark.slow
def test_digest_size_does_not_grow_with_the_number_of_topics() -> None:
    world = cluster(3)
    for number in range(1_000):
        publish(world, f"n{number % 3 + 1}", "x", topic=f"room/{number}")
    world.run(3)
    assert all(len(node.topics.ledger) == 1_000 for node in world.live())
    world.sent.clear()
    world.run(5)
    digests = [p.body for _, _, p in world.sent if isinstance(p.body, BroadcastDigest)]
    assert digests
    assert {len(digest.heads) for digest in digests} == {3}
    assert carried(world) == 0


@pytest.mark.slow
def test_new_member_does_not_report_earlier_messages_as_missed() -> None:
    world = cluster(3, spread=SpreadConfig(kept_max=10))
    publish(world, "n1", *(f"m{i}" for i in range(50)))
    world.run(2)
    world.start("n4", seeds=("n1",))
    world.until(world.agreed, 10, "four are one")
    publish(world, "n1", "pushed to it before any digest told it more")
    world.until(lambda: len(seen(world, "n4")) == 10, 8.0, "what is kept")
    assert world.told(MessagesMissed) == []


@pytest.mark.slow
@given(st.randoms(use_true_random=False), st.integers(1, 40))
def test_two_message_logs_converge_after_exchanging_heads(rng: Random, count: int) -> None:
    """Two nodes' message logs become equal after each node sends the other a digest, regardless of
    the order in which the messages arrived.
    """
    items = [
        BroadcastItem("t", NodeId(rng.choice("ab")), 1, number, b"")
        for number in range(1, count + 1)
        if rng.random() < 0.9
    ]
    ledgers = (MessageLog(SpreadConfig()), MessageLog(SpreadConfig()))
    for ledger in ledgers:
        for item in rng.sample(items, len(items)):
            if rng.random() < 0.6:
                assert ledger.add_if_new(item, 0) != ledger.add_if_new(item, 0)
    left, right = ledgers
    for teller, requester in ((left, right), (right, left)):
        wanted = teller.is_behind_peer(requester.stream_positions())
        news = [
            requester.add_if_new(item, 0)
            for item in teller.messages_missing_from(requester.stream_positions(), 0)
        ]
        assert all(news)
        assert wanted == any(
            teller.add_if_new(i, 0)
            for i in list(requester.messages_missing_from(teller.stream_positions(), 0))
        )
    assert not left.is_behind_peer(right.stream_positions())
    assert not right.is_behind_peer(left.stream_positions())
    assert {i.number for i in left.history("t")} == {i.number for i in right.history("t")}


def test_message_log_is_bounded_and_ignores_duplicates() -> None:
    ledger = MessageLog(SpreadConfig(kept_max=100, early_max=50, streams_max=20))
    for epoch in range(40):
        for number in range(1, 30):
            item = BroadcastItem("t", NodeId("n1"), epoch, number, b"x")
            ledger.add_if_new(item, 0)
            assert not ledger.add_if_new(item, 0)
    assert len(ledger) == 100
    assert len(ledger.stream_positions()) <= 20
    for number in range(1_000, 2_000):
        ledger.add_if_new(BroadcastItem("t", NodeId("n2"), 1, number, b"x"), 0)
    assert max(len(head.above) for head in ledger.stream_positions()) <= 50


@pytest.mark.slow
def test_digest_exchange_does_not_resend_in_flight_messages() -> None:
    world = cluster(5, spread=SpreadConfig(exchange_period_us=50 * MS, exchange_settle_us=SECOND))
    for i in range(20):
        publish(world, "n1", f"m{i}")
        world.run(0.03)
    assert carried(world) == 20 * 4
