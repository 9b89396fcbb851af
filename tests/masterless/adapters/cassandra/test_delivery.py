"""Tests the comparison of a link's counters against a model that knows when each message arrives."""

from __future__ import annotations

from random import Random

import pytest

from cluster.config import SECOND
from masterless.adapters.cassandra.delivery import ByteCount, LinkTracker

GOSSIP = [(second + 0.3, 400, 0.0) for second in range(40)]
"""Messages as (time of sending in seconds, size in bytes, delay in seconds)."""


def poll_link(messages, random, *, offset, latency_s=0.01):
    """Return the state after each poll, by its time. `offset` is the effect of earlier restarts."""

    def read(*, at_receiver):
        read_s, response_s = sorted(now + random.uniform(0, latency_s) for _ in range(2))
        total = sum(size for at, size, delay in messages if at + delay * at_receiver <= read_s)
        total += 10**9 + offset * at_receiver
        return ByteCount(total, round(now * SECOND), round(response_s * SECOND))

    link, states, now = LinkTracker(), {}, 0.0
    while now < 40:
        states[now] = link.update(read(at_receiver=False), read(at_receiver=True))
        now += max(0.5, latency_s)
    return states


@pytest.mark.slow
@pytest.mark.parametrize("latency_s", [0.01, 3.0])
def test_bursts_and_late_replies_raise_no_alarm(latency_s):
    for seed in range(40):
        random = Random(seed)
        bursts = [(random.uniform(0, 30), 10**7, random.uniform(0, 4)) for _ in range(8)]
        offset = random.randint(-(10**6), 10**6)
        states = poll_link(GOSSIP + bursts, random, offset=offset, latency_s=latency_s)
        assert "behind" not in states.values(), seed
        assert states[max(states)] == "current", seed


@pytest.mark.parametrize("offset", [-(10**6), 10**6])
@pytest.mark.parametrize("delay_s", [1_000.0, 12.0])
def test_stalled_writes_are_found_although_gossip_arrives(offset, delay_s):
    stalled = [(tick / 4, 2_000, delay_s) for tick in range(60)]
    states = poll_link(GOSSIP + stalled, Random(1), offset=offset)
    assert "current" not in [state for second, state in states.items() if second <= 15]
    assert states[8] == "behind"
    assert states[35] == "current"


def test_equal_totals_need_only_one_poll():
    assert poll_link(GOSSIP, Random(1), offset=0)[0] == "current"
