"""Tests of reconnection: unreachable members are retried indefinitely, with backoff and a rate
limit.
"""

from __future__ import annotations

from collections import Counter
from itertools import pairwise
from random import Random
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from cluster.config import DEMO, LAN, MS, SECOND, Config, MembershipConfig
from cluster.facts.node import MemberFlapped
from cluster.node.node import Node, SavedState
from cluster.protocol.effects import Send
from cluster.protocol.inputs import Booted, DnsChanged, JoinCommand, RequestId, RequestReceived
from cluster.protocol.messages import Gossip, PushPull
from cluster.sim.disk import Disk
from cluster.values.members import Address, MemberState, NodeId
from tests.cluster.protocol.membership.lone_node import EPOCH, Lone, facts, member_record, packet
from tests.support.world import START, World

ALIVE, DEAD, REMOVED = MemberState.ALIVE, MemberState.DEAD, MemberState.REMOVED
SWIM = DEMO.membership


def heal_bound_us(config: MembershipConfig, members: int) -> int:
    """Return the maximum time for all nodes to agree after a network partition heals, in
    microseconds.

    Every node retries each dead member within the longest reconnection delay plus one interval.
    If many members are dead, the node instead needs enough intervals to try them all at
    `reconnect_tries` per interval. One successful attempt reconnects the two sides, and gossip
    spreads the change. A node that gossip misses needs two push/pull exchanges: one for the
    suspicion and one for its refutation.

    The bound assumes that the healed network loses no packets.
    """
    period_count = -(-members // config.reconnect_tries)
    retry_us = max(config.reconnect_max_us, period_count * config.reconnect_period_us)
    return retry_us + config.reconnect_period_us + 2 * config.push_pull_us(members)


def tuned(config: Config = DEMO, **changes: Any) -> Config:
    return replace(config, membership=replace(config.membership, **changes))


def tries(one: Lone, periods: int) -> list[tuple[int, str]]:
    """Run the node, and return the time and target address of each reconnection attempt. `periods`
    is the number of protocol periods to run.
    """
    made: list[tuple[int, str]] = []
    for _ in range(periods):
        one.now += SWIM.reconnect_period_us
        pushes = [e for e in one.fire("reconnect") if isinstance(e, Send)]
        made += [(one.now, e.address) for e in pushes if isinstance(e.packet.body, PushPull)]
    return made


def gone(*names: str, state: MemberState = DEAD) -> Lone:
    one = Lone("n2", *names)
    one.hear(
        packet("n2", Gossip(), *(member_record(n, state, accuser=NodeId("n2")) for n in names))
    )
    return one


@pytest.mark.parametrize("state", [DEAD, REMOVED])
def test_dead_members_are_retried_indefinitely_with_bounded_backoff(state: MemberState) -> None:
    made = [at for at, _ in tries(gone("n3", state=state), 400)]
    waits = [b - a for a, b in pairwise(made)]
    assert waits[0] <= 2 * SWIM.reconnect_period_us
    assert max(waits) <= SWIM.reconnect_max_us + SWIM.reconnect_period_us
    later = waits[5:]
    assert sum(later) / len(later) > 2 * SWIM.reconnect_period_us
    assert made[-1] > made[0] + 390 * SWIM.reconnect_period_us
    assert len(set(waits)) > 1, "the waits must not march in step"


def test_member_that_left_is_not_retried() -> None:
    assert tries(gone("n3", state=MemberState.LEFT), 50) == []


def test_unreached_seed_is_retried_indefinitely() -> None:
    one = Lone("n2")
    seed = Address("10.0.0.9:7000")
    one.node.handle(RequestReceived(RequestId(1), JoinCommand(seed)), one.now)
    made = tries(one, 100)
    assert {address for _, address in made} == {seed}
    assert made[-1][0] > one.now - SWIM.reconnect_max_us - SWIM.reconnect_period_us
    one.hear(packet("n9", Gossip(), member_record("n9")))
    assert tries(one, 20) == []


def test_reconnect_attempts_are_rate_limited_and_fair() -> None:
    names = [f"n{i}" for i in range(3, 33)]
    made = tries(gone(*names), 200)
    assert max(Counter(at for at, _ in made).values()) == SWIM.reconnect_tries
    last = {address: at for at, address in made}
    assert len(last) == len(names)
    turn = -(-len(names) // SWIM.reconnect_tries) + 1
    assert min(last.values()) >= made[-1][0] - turn * SWIM.reconnect_period_us


def test_packet_from_a_dead_member_resets_the_backoff() -> None:
    one = gone("n3")
    tries(one, 40)
    one.hear(packet("n3", Gossip()))
    assert one.belief("n3").state is DEAD, "only a refutation makes it alive"
    soon = [at - one.now for at, _ in tries(one, 3)]
    assert soon
    assert len(soon) >= 2


def test_refutation_of_a_repeated_accusation_is_rate_limited() -> None:
    one = Lone("n2", "n3")
    accused = packet("n2", Gossip(), member_record("n1", DEAD, accuser=NodeId("n2")))

    def answered() -> list[tuple[str, int]]:
        sent = [e for e in one.hear(accused) if isinstance(e, Send)]
        return [(e.to, e.packet.records[0].incarnation) for e in sent]

    assert answered() == [("n2", 1)]
    assert answered() == []
    one.now += SECOND
    assert answered() == [("n2", 1)]


def test_restarted_node_contacts_a_bounded_number_of_known_members() -> None:
    def greeted(members: int) -> int:
        member_records = tuple(member_record(f"n{i}") for i in range(2, members + 2))
        blob = msgspec.msgpack.encode(SavedState(member_records, (NodeId("n1"),), ()))
        records = Disk()
        records.durable.metas["memory"] = blob
        addresses = (Address("10.0.0.1:7000"), Address("10.0.0.1:8000"))
        node = Node(NodeId("n1"), EPOCH, *addresses, DEMO, records, Random(1))
        effects = node.handle(Booted((), 1), START)
        return len({e.to for e in effects if isinstance(e, Send)})

    assert greeted(5) == 5
    assert greeted(100) == SWIM.greetings_max


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize(
    "sides", [(("n1",), ("n2", "n3", "n4", "n5")), (("n1", "n2"), ("n3", "n4"), ("n5",))]
)
def test_partition_of_several_hours_heals_within_the_configured_bound(
    seed: int, sides: tuple[tuple[str, ...], ...]
) -> None:
    config = tuned(LAN, suspicion_min_us=SECOND, suspicion_max_us=2 * SECOND)
    world = World(5, seed=seed, config=config)
    world.until(world.agreed, 10)
    world.partition(*sides)
    world.run(1_800)
    assert world.sees("n1", "n5") in (DEAD, REMOVED)
    world.heal()

    def one_view() -> bool:
        return all(len(n.members.peers(ALIVE)) == 4 for n in world.live()) and world.agreed()

    world.until(one_view, heal_bound_us(config.membership, 5) / SECOND, f"one view, seed {seed}")


def test_heal_bound_follows_from_the_maximum_backoff() -> None:
    assert heal_bound_us(DEMO.membership, 5) == (2_800 + 700 + 2 * 2_000) * MS
    assert heal_bound_us(LAN.membership, 5) == (4 + 2 + 2 * 30) * SECOND
    longer = tuned(reconnect_max_us=10 * SECOND).membership
    assert heal_bound_us(longer, 5) > heal_bound_us(DEMO.membership, 5)
    assert heal_bound_us(DEMO.membership, 300) >= 100 * SWIM.reconnect_period_us


# --- flapping members --------------------------------------------------------------------------------


def test_second_return_from_dead_is_reported_as_a_flap() -> None:
    one = Lone("n2", "n3")
    reported: list[MemberFlapped] = []
    for incarnation in range(3):
        one.hear(packet("n3", Gossip(), member_record("n2", DEAD, incarnation, NodeId("n3"))))
        one.now += SECOND
        effects = one.hear(packet("n3", Gossip(), member_record("n2", ALIVE, incarnation + 1)))
        reported += [f for f in facts(effects) if isinstance(f, MemberFlapped)]
    window = SWIM.flap_window_us
    assert reported == [
        MemberFlapped(NodeId("n2"), 2, window),
        MemberFlapped(NodeId("n2"), 3, window),
    ]


def test_widely_spaced_returns_are_not_a_flap() -> None:
    one = Lone("n2", "n3")
    for life in range(3):
        epoch = EPOCH + life
        one.hear(
            packet("n3", Gossip(), member_record("n2", DEAD, accuser=NodeId("n3"), epoch=epoch))
        )
        one.now += SWIM.flap_window_us
        effects = one.hear(packet("n3", Gossip(), member_record("n2", epoch=epoch + 1)))
        assert one.belief("n2").state is ALIVE
        assert not [f for f in facts(effects) if isinstance(f, MemberFlapped)]
        one.now += 1


@pytest.mark.slow
def test_return_after_a_graceful_leave_is_not_a_flap() -> None:
    one = Lone("n2", "n3")
    for life in range(3):
        epoch = EPOCH + life
        one.hear(packet("n3", Gossip(), member_record("n2", MemberState.LEFT, epoch=epoch)))
        effects = one.hear(packet("n3", Gossip(), member_record("n2", epoch=epoch + 1)))
        assert not [f for f in facts(effects) if isinstance(f, MemberFlapped)]


# --- address aliases and DNS changes -------------------------------------------------------------------


def test_seed_counts_as_reached_even_if_the_member_advertises_another_address() -> None:
    one = Lone("n2")
    service = Address("10.9.9.9:7000")
    effects = one.node.handle(DnsChanged((service,), *own_addresses(one)), one.now)
    (asked,) = [e.packet.body for e in effects if isinstance(e, Send) and e.address == service]
    assert isinstance(asked, PushPull)
    assert asked.at == service
    one.hear(packet("n2", PushPull((member_record("n2"),), answer=True, at=asked.at)))
    one.now += SWIM.reconnect_max_us
    assert [s for s in one.fire("reconnect") if isinstance(s, Send)] == []


def test_former_addresses_of_a_hostname_are_not_retried() -> None:
    one = Lone("n2")
    old, new = Address("10.9.9.1:7000"), Address("10.9.9.2:7000")
    for seed in (old, new):
        one.node.handle(DnsChanged((seed,), *own_addresses(one)), one.now)
    one.now += SWIM.reconnect_max_us
    assert {s.address for s in one.fire("reconnect") if isinstance(s, Send)} == {new}


def test_changed_address_is_gossiped_and_accepted() -> None:
    one, moved = Lone("n2"), Address("10.9.9.9:7000")
    one.node.handle(DnsChanged((), moved, one.belief("n1").http_address), one.now)
    reported = [c for e in one.fire("gossip") if isinstance(e, Send) for c in e.packet.records]
    assert [c.gossip for c in reported if c.name == "n1"] == [moved]
    one.hear(packet("n2", Gossip(), replace(member_record("n2", incarnation=1), gossip=moved)))
    assert one.belief("n2").gossip == moved


def own_addresses(one: Lone) -> tuple[Address, Address]:
    own = one.belief("n1")
    return own.gossip, own.http_address
