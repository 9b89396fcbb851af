"""Tests of the shared poller, with an in-memory system and a virtual clock."""

from __future__ import annotations

import asyncio
import errno
import selectors
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from functools import wraps
from itertools import pairwise
from typing import Any, NamedTuple

import pytest

from cluster.runtime import clock
from cluster.values.members import Address, MemberState, NodeId
from cluster.values.snapshot import EngineInfo
from tui.engines.base import PollingAdapter
from tui.engines.errors import ErrorMessageTerms, PollError
from tui.engines.poll import Poll, PolledNode, PolledState
from tui.engines.poller import Endpoint, Peer, Schedule

REFUSED = ConnectionRefusedError(errno.ECONNREFUSED, "")


class VirtualSelector(selectors.DefaultSelector):
    now = 1_000.0

    def select(self, timeout: float | None = None) -> list[Any]:
        self.now += timeout or 0
        return []


def in_virtual_time(test: Callable[[], Awaitable[None]]) -> Callable[[], None]:
    @wraps(test)
    def run() -> None:
        selector = VirtualSelector()
        loop = asyncio.SelectorEventLoop(selector)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(loop, "time", lambda: selector.now)
            patch.setattr(clock, "now", lambda: round(selector.now * 1e6))
            try:
                loop.run_until_complete(test())
            finally:
                loop.close()

    return run


def now() -> float:
    return asyncio.get_running_loop().time()


class Reply(NamedTuple):
    name: str
    members: tuple[str, ...]
    version: str


class Client(NamedTuple):
    cluster: Cluster
    name: str

    async def fetch(self) -> Reply:
        cluster = self.cluster
        cluster.requests.append((now(), self.name))
        cluster.open.add(self.name)
        cluster.open_max = max(cluster.open_max, len(cluster.open))
        await asyncio.sleep(cluster.delays.get(self.name, 0.001))
        if self.name in cluster.errors:
            raise cluster.errors[self.name]
        return Reply(self.name, cluster.members, cluster.versions.get(self.name, "1"))

    async def close(self) -> None:
        self.cluster.open.discard(self.name)


class Cluster(PollingAdapter[Reply]):
    """A fake adapter that polls its own in-memory cluster. Node n0 has the address n0:1."""

    info = EngineInfo("Toy", 0, ())
    terms = ErrorMessageTerms("toy node", "toy")

    def __init__(self, size: int, *listed: str, **schedule: Any) -> None:
        self.schedule = Schedule(**schedule)
        super().__init__(Address(f"{name}:1") for name in listed or ("n0",))
        self.members = tuple(f"n{number}" for number in range(size))
        self.errors: dict[str, Exception] = {}
        self.delays: dict[str, float] = {}
        self.versions: dict[str, str] = {}
        self.requests: list[tuple[float, str]] = []
        self.open: set[str] = set()
        self.open_max = 0

    def connect(self, endpoint: Endpoint[Reply]) -> Client:
        return Client(self, endpoint.address.partition(":")[0])

    def identify(self, reply: Reply) -> str:
        return reply.name

    def peers(self, reply: Reply) -> Iterator[Peer]:
        return (Peer(name, (Address(f"{name}:1"),)) for name in reply.members)

    def describe(self, reply: Reply) -> PolledNode:
        opinions = dict.fromkeys(map(NodeId, reply.members), PolledState(MemberState.ALIVE))
        return PolledNode(NodeId(reply.name), opinions, engine=reply.version)

    async def run(self, seconds: float) -> list[Poll]:
        """Poll for `seconds` as a dashboard does, and return the results. Afterwards,
        `self.requests` contains only the requests that were sent during this call.
        """
        self.requests.clear()
        polls, end = list[Poll](), now() + seconds
        while now() < end:
            await self.wait()
            polls.append(await self.look(0))
        return polls

    def gaps(self, name: str) -> list[float]:
        times = [at for at, node in self.requests if node == name]
        return [round(later - earlier, 2) for earlier, later in pairwise(times)]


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
