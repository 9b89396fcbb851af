"""Tests of the shared poller, with an in-memory system and a virtual clock."""

from __future__ import annotations

import asyncio
import errno
import selectors
from collections import Counter
from collections.abc import Callable, Coroutine
from functools import wraps
from typing import Any
from unittest.mock import AsyncMock, Mock, patch

import pytest

from cluster.observe.polling.errors import PollError
from cluster.observe.polling.poll import Poll
from cluster.runtime import clock
from tests.cluster.observe.polling.toy import Cluster, now

REFUSED = ConnectionRefusedError(errno.ECONNREFUSED, "")


class VirtualSelector(selectors.DefaultSelector):
    now = 1_000.0

    def select(self, timeout: float | None = None) -> list[Any]:
        self.now += timeout or 0
        return []


def in_virtual_time(test: Callable[[], Coroutine[Any, Any, None]]) -> Callable[[], None]:
    @wraps(test)
    def run() -> None:
        selector = VirtualSelector()
        loop = asyncio.SelectorEventLoop(selector)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(loop, "time", lambda: selector.now)
            patch.setattr(clock, "now", lambda: round(selector.now * 1e6))
            # Unlike `loop.close`, a runner first cancels the requests that are still pending.
            with asyncio.Runner(loop_factory=lambda: loop) as runner:
                runner.run(test())

    return run


def subcodes(poll: Poll) -> list[str]:
    return [finding.subcode for finding in poll.findings]


@in_virtual_time
async def test_first_poll_discovers_all_members() -> None:
    poll = await Cluster(5).look(0)
    assert (sorted(poll.rows), poll.findings) == (["n0", "n1", "n2", "n3", "n4"], ())


@in_virtual_time
async def test_polling_is_fast_only_after_a_change() -> None:
    cluster = Cluster(3)
    await cluster.run(3)
    assert set(cluster.gaps("n1")) == {0.5}
    cluster.members += ("n3",)
    await cluster.run(4)
    assert max(cluster.gaps("n1")) == 0.25
    await cluster.run(2)
    await cluster.run(3)
    assert set(cluster.gaps("n3")) == {0.5}


@in_virtual_time
async def test_nodes_take_turns_until_one_of_them_shows_a_change() -> None:
    cluster = Cluster(8, refresh_s=2.0)
    await cluster.run(3)
    assert {len(poll.rows) for poll in await cluster.run(8)} == {2}
    assert {gap for name in cluster.members for gap in cluster.gaps(name)} == {2.0}
    cluster.members = cluster.members[:-1]
    assert len((await cluster.run(0.1))[0].rows) == 8


@in_virtual_time
async def test_nodes_keep_their_turns_after_a_poll_of_all_nodes() -> None:
    cluster = Cluster(8, refresh_s=2.0)
    await cluster.run(3)
    turns = [set(poll.rows) for poll in await cluster.run(2)]
    cluster.poller.poll_all_primaries_next()
    everyone, *later = await cluster.run(2)
    assert len(everyone.rows) == 8
    assert [set(poll.rows) for poll in later] == turns[1:]


@in_virtual_time
async def test_nodes_that_missed_their_turn_are_polled_at_once() -> None:
    cluster = Cluster(8, refresh_s=2.0)
    await cluster.run(5)
    await asyncio.sleep(3)
    assert len((await cluster.run(0.1))[0].rows) == 8


@in_virtual_time
async def test_closed_connection_ends_the_slow_interval() -> None:
    cluster = Cluster(3, slow_s=60.0)
    await cluster.look(0)
    began = now()
    asyncio.get_running_loop().call_later(1, cluster.poller.endpoints[1].report_change)
    await cluster.wait()
    assert now() - began == pytest.approx(1)


@in_virtual_time
async def test_retries_back_off_to_a_limit() -> None:
    cluster = Cluster(3)
    cluster.errors["n1"] = REFUSED
    polls = await cluster.run(30)
    gaps = cluster.gaps("n1")
    assert (gaps == sorted(gaps), gaps[0] <= 1, 4 <= gaps[-1] <= 4.5) == (True, True, True)
    assert polls[-1].failures == {"n1": "refused"}
    cluster.errors.clear()
    assert not (await cluster.run(5))[-1].silent


@in_virtual_time
async def test_rejected_password_is_never_retried() -> None:
    cluster = Cluster(3)
    cluster.errors["n1"] = PollError("auth", "rejected")
    polls = await cluster.run(60)
    assert Counter(name for _, name in cluster.requests)["n1"] == 1
    assert (polls[-1].failures, subcodes(polls[-1])) == ({"n1": "auth"}, ["auth"])


CONNECT = AsyncMock(return_value=Mock())


@in_virtual_time
@patch("cluster.observe.polling.poller.open_socket", CONNECT)
async def test_stop_is_noticed_after_a_rejected_login() -> None:
    cluster = Cluster(3)
    await cluster.run(1)
    cluster.errors["n1"] = PollError("auth", "rejected")
    await cluster.run(2)
    cluster.requests.clear()
    assert (await cluster.run(20))[-1].failures == {"n1": "auth"}
    assert "n1" not in {name for _, name in cluster.requests}
    cluster.errors["n1"], CONNECT.side_effect = REFUSED, ConnectionRefusedError()
    assert (await cluster.run(5))[-1].failures == {"n1": "refused"}


@in_virtual_time
async def test_hung_node_is_reported_and_does_not_delay_the_others() -> None:
    cluster = Cluster(3)
    await cluster.run(1)
    cluster.delays["n1"] = 3_600
    polls = await cluster.run(10)
    assert max(cluster.gaps("n2")) <= 0.5
    assert (polls[-1].failures, subcodes(polls[-1])) == ({"n1": "timeout"}, ["member-hung"])
    await cluster.close()
    assert not cluster.open


@in_virtual_time
async def test_failed_node_is_dropped_when_no_peer_lists_it() -> None:
    cluster = Cluster(3)
    await cluster.run(1)
    cluster.errors["n2"], cluster.members = REFUSED, ("n0", "n1")
    await cluster.run(1)
    assert not (await cluster.run(5))[-1].silent
    assert "n2" not in {name for _, name in cluster.requests}


@pytest.mark.slow
@pytest.mark.long
@in_virtual_time
async def test_thousand_nodes_need_bounded_requests_and_connections() -> None:
    cluster = Cluster(1_000, secondaries_per_poll=10)
    first = await cluster.look(0)
    assert (len(first.rows), subcodes(first)) == (1_000, ["large-cluster"])
    assert cluster.open_max <= 16 + cluster.schedule.concurrency
    cluster.check = lambda *_: ()  # type: ignore[method-assign]
    assert {len(poll.rows) for poll in await cluster.run(3)} == {26}
    assert len(cluster.open) == 16


@in_virtual_time
async def test_shared_checks_report_unknown_addresses_and_versions() -> None:
    cluster = Cluster(2, "n0", "typo")
    cluster.errors["typo"], cluster.versions["n1"] = REFUSED, "2"
    assert subcodes((await cluster.run(3))[-1]) == ["unknown-address", "members"]
    assert cluster.failure is None


@in_virtual_time
async def test_failure_is_the_error_of_the_listed_address() -> None:
    cluster = Cluster(2)
    cluster.errors["n0"] = REFUSED
    await cluster.look(0)
    assert cluster.failure is not None
    assert cluster.failure.kind == "refused"


@pytest.mark.parametrize(
    ("delays", "slow"),
    [
        ({"n1": 1.1}, ["n1"]),
        ({"n1": 1.1, "n2": 0.6}, ["n1", "n2"]),
        ({"n1": 0.3}, []),
        ({"n0": 0.5, "n1": 1.1, "n2": 0.6}, []),
    ],
)
def test_node_is_slow_only_in_comparison_with_its_peers(delays, slow) -> None:
    @in_virtual_time
    async def run() -> None:
        cluster = Cluster(3)
        await cluster.run(10)
        cluster.delays = delays
        polls = await cluster.run(20)
        assert [name for finding in polls[-1].findings for name in finding.nodes] == slow
        assert not any(finding.alarm for poll in polls for finding in poll.findings)
        assert slow or not any(poll.findings for poll in polls)
        cluster.delays = {}
        assert (await cluster.run(10))[-1].findings == ()

    run()


@in_virtual_time
async def test_one_slow_response_is_measured_again_but_not_reported() -> None:
    cluster = Cluster(3, "n0", "n1", "n2")
    cluster.delays["n1"] = 1.1
    first = await cluster.look(0)
    assert (first.unsettled, first.measuring, first.findings) == (True, True, ())
    cluster.delays.clear()
    polls = await cluster.run(5)
    assert not any(poll.findings for poll in polls)
    assert [poll.unsettled for poll in polls[:4]] == [True, True, False, False]


@in_virtual_time
async def test_node_that_becomes_slower_than_the_timeout_is_slow_and_not_hung() -> None:
    cluster = Cluster(3)
    await cluster.run(10)
    cluster.delays["n1"] = 2.2
    assert subcodes((await cluster.run(15))[-1]) == ["member-slow"]
