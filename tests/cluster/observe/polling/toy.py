"""An in-memory system, for tests of the code that all adapters share."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from itertools import pairwise
from typing import Any, NamedTuple

from cluster.observe.polling.base import PollingAdapter
from cluster.observe.polling.errors import ErrorMessageTerms
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.polling.poller import Endpoint, Peer, Schedule
from cluster.values.members import Address, MemberState, NodeId
from cluster.values.snapshot import EngineInfo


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
