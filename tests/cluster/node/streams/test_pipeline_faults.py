"""Tests of pipeline invariants under kills, pauses, cut links and slow stages."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.config import DEMO, SECOND
from cluster.node.streams.links import LinkReceiver, LinkSender
from cluster.node.streams.pipeline import ConstantRateSource, TokenBucket
from cluster.protocol.messages import FlowDemand, FlowItem
from cluster.values.members import NodeId
from cluster.values.pipelines import Way
from tests.cluster.node.streams.pipeline_world import (
    N1,
    N2,
    N3,
    Books,
    asked_and_sent,
    declare,
    three,
    world_of,
)

WAYS: list[Way] = ["unbounded", "shed", "demand"]
STORMS = 6


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("seed", range(STORMS))
def test_queues_stay_bounded_and_every_lost_item_is_counted_under_faults(
    way: Way, seed: int
) -> None:
    print(f"seed {seed}")
    rng = Random(f"{seed}/{way}")
    world = world_of(4, seed)
    world.lose(rng.choice([0.0, 0.05]))
    counters = Books(world)
    bound = rng.choice([8, 64, 100])
    nodes = rng.choice([(N1, N2, N3), (N2, N3, N2), (N3, N1, NodeId("n4"))])
    spec = three(way, rate=500, lasting_s=8, demand=bound, queue=bound, nodes=nodes)
    declare(world, spec, at=rng.choice(["n1", "n2", "n4"]))
    for _ in range(3):
        world.run(rng.uniform(0.3, 2))
        victim = rng.choice(nodes[1:])
        match rng.choice(["kill", "pause", "cut", "reset"]):
            case "kill":
                counters.kill(victim)
                world.run(rng.uniform(0.2, 5))
                world.start(victim, tuple(n for n in ("n1", "n2") if n != victim)[:1])
            case "pause":
                world.pause(victim)
                world.run(rng.uniform(0.2, 6))
                world.resume(victim)
            case "cut":
                others = tuple(n for n in world.hosts if n != victim)
                world.partition((victim,), others)
                world.run(rng.uniform(0.2, 6))
                world.heal()
            case _:
                pass
        for node in world.live():
            for stage in node.flows.stages.values():
                limit = DEMO.flow.unbounded_max if way == "unbounded" else bound
                assert stage.item_count <= stage.limit == limit
    world.run(12)
    world.until(counters.quiet, 90, "everything that was let in has come out")
    world.run(1)
    found = counters.balance()
    missing = counters.missing(found)
    print(dict(found), "missing", missing)
    assert found["arrived"] >= 500 * 8
    # Items whose delivery was unconfirmed when a node died can't be counted exactly.
    assert 0 <= missing <= found["lost"] + found["unsure"]
    assert found["delivered"] > 0
    asked_and_sent(world)


# --- the two ends of a link ----------------------------------------------------------------------


@pytest.mark.slow
@given(
    st.lists(
        st.tuples(
            st.sampled_from(["ask", "make", "send", "drop", "relink", "rebirth", "dead", "cut"]),
            st.integers(0, 50),
        ),
        max_size=60,
    )
)
def test_link_never_exceeds_demand_and_its_sender_counts_losses(
    steps: list[tuple[str, int]],
) -> None:
    inlet, outlet = LinkReceiver(DEMO.flow), LinkSender()
    link, life = 1, 5
    inlet.start_new_link(link, 9)
    made = had_before = 0
    last = FlowDemand("f", 1, 0, 9, link, 0, 0, 0)

    def ask() -> None:
        outlet.try_apply_demand(
            FlowDemand(
                "f",
                1,
                0,
                9,
                inlet.link,
                inlet.requested,
                inlet.received_total,
                inlet.received_total,
            ),
            life,
        )

    for what, number in steps:
        match what:
            case "ask":
                inlet.requested += number
                ask()
                # A delayed, outdated request for more items has no effect.
                outlet.try_apply_demand(last, life)
            case "make":
                count = min(number, outlet.remaining_demand)
                outlet.pending += [FlowItem(made + i, 0) for i in range(count)]
                made += count
            case "send" | "drop":
                for items in outlet.take_sendable_batches(7):
                    if what == "send":
                        assert inlet.try_accept_batch(
                            outlet.link, outlet.batch, outlet.sent, len(items)
                        )
                        again = inlet.try_accept_batch(
                            outlet.link, outlet.batch, outlet.sent, len(items)
                        )
                        assert not again
            case "relink":
                link += 1
                inlet.start_new_link(link, 9)
                ask()
            case "rebirth":
                had_before += inlet.received_total
                life, link = life + 1, link + 1
                inlet = LinkReceiver(DEMO.flow)
                inlet.start_new_link(link, 9)
                ask()
            case "dead":
                outlet.close()
                assert outlet.remaining_demand == 0
            case _:
                outlet.on_connection_lost()
                assert outlet.remaining_demand == 0
        assert outlet.sent <= outlet.requested
        assert outlet.requested <= inlet.requested or outlet.link < inlet.link
    link += 1
    inlet.start_new_link(link, 9)
    ask()
    # Every sent item either reached the receiver, possibly before a restart, or is counted as lost.
    sent = made - len(outlet.pending)
    assert (
        sent - had_before - inlet.received_total <= outlet.lost_count <= sent - inlet.received_total
    )


@given(st.integers(1, 20_000), st.integers(0, 10**15), st.integers(0, 10 * SECOND))
def test_source_items_arrive_exactly_on_schedule(rate: int, began: int, span: int) -> None:
    source = ConstantRateSource(rate, began, 0)
    count = source.produced_count(began + span)
    assert count == 0 or source.arrival_time(count) <= began + span
    assert source.arrival_time(count + 1) > began + span
    source.taken = count
    assert source.next_arrival_time() == source.arrival_time(count + 1)
    assert source.oldest_wait_us(began + span) == 0


@pytest.mark.slow
@given(st.integers(1, 20_000), st.lists(st.integers(0, SECOND // 4), max_size=80))
def test_token_bucket_allows_its_rate_plus_one_burst(rate: int, rests: list[int]) -> None:
    bucket = TokenBucket(rate, DEMO.flow, 0)
    now = taken = 0
    for rest in rests:
        now += rest
        while bucket.next_token_time() <= now:
            bucket.take(now)
            taken += 1
            if taken > 50_000:
                return
        burst = max(1, rate * DEMO.flow.burst_us // SECOND)
        assert taken <= now * rate // SECOND + burst + 1
    if rests and sum(rests) >= SECOND // rate + 1:
        assert taken >= 1
