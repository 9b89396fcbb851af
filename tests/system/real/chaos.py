"""A seeded fault schedule and a counter workload for chaos runs.

The schedule is printed before the run, so that a failure can be reproduced. Faults never overlap,
because acknowledged writes are guaranteed to survive only while fewer than W disks are lost.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from random import Random
from typing import Final, Literal

from msgspec import Struct

from cluster.lab.processes import NodeAddresses
from cluster.protocol.messages import ReadResponse, Refusal
from cluster.protocol.records.crdt import CounterAdd
from cluster.protocol.records.typed_records import type_and_value
from cluster.runtime.http_api.client import PeerClient
from cluster.values.members import NodeId

Kind = Literal["kill", "pause", "cut", "partition", "isolate", "wipe"]
LASTS_S: Final[dict[Kind, tuple[float, float]]] = {
    "kill": (1.0, 11.0),  # The longest outages make the cluster remove the node from the ring.
    "pause": (0.5, 6.0),
    "cut": (2.0, 6.0),
    "partition": (2.0, 11.0),
    "isolate": (2.0, 9.0),
    "wipe": (0.5, 4.0),
}
COUNTERS: Final = 8
PATIENCE_S: Final = 1.5


class Act(Struct, frozen=True):
    """One fault with its targets and duration."""

    kind: Kind
    whom: tuple[NodeId, ...]
    lasts_s: float

    def __str__(self) -> str:
        return f"{self.kind} {' '.join(self.whom)} for {self.lasts_s:.1f} s"


def schedule(random: Random, names: Sequence[NodeId], acts: int) -> list[Act]:
    """Return a random fault schedule. It consists of rounds, and each round contains every kind of
    fault in random order.
    """
    drawn: list[Act] = []
    while len(drawn) < acts:
        kinds = list(LASTS_S)
        random.shuffle(kinds)
        for kind in kinds:
            count = {"cut": 2, "partition": random.choice((1, 2))}.get(kind, 1)
            whom = tuple(sorted(random.sample(list(names), count)))
            drawn.append(Act(kind, whom, random.uniform(*LASTS_S[kind])))
    return drawn[:acts]


class Counting:
    """A workload that increments counters through any node.

    An increment with an unknown outcome is not retried. A counter must therefore end between the
    number of acknowledged increments and that number plus the unknown ones.
    """

    def __init__(self, cluster: str, per_s: float, random: Random) -> None:
        self.acknowledged = [0] * COUNTERS
        self.maybe = [0] * COUNTERS
        self.refused = 0
        self._cluster = cluster
        self._period_s = 1 / per_s
        self._random = random
        self._clients: dict[str, PeerClient] = {}
        self._presses: set[asyncio.Task[None]] = set()

    async def run(self, nodes: Sequence[NodeAddresses]) -> None:
        """Send increments until cancelled."""
        while True:
            node = nodes[self._random.randrange(len(nodes))]
            press = asyncio.create_task(self._press(node, self._random.randrange(COUNTERS)))
            self._presses.add(press)
            press.add_done_callback(self._presses.discard)
            await asyncio.sleep(self._period_s)

    async def settle(self) -> None:
        """Wait for the requests in flight."""
        while self._presses:
            await asyncio.wait(self._presses)

    async def close(self) -> None:
        """Close all connections."""
        for press in self._presses:
            press.cancel()
        await asyncio.gather(*self._presses, return_exceptions=True)
        for client in self._clients.values():
            await client.close()

    async def read(self, node: NodeAddresses, which: int) -> int:
        """Read a counter with a quorum of R replicas."""
        answer = await self._client(node).get(_key(which))
        assert isinstance(answer, ReadResponse), f"{node.name} does not read {which}: {answer}"
        found = type_and_value(answer.versions)
        if found is None:
            return 0
        kind, value = found
        assert kind == "counter"
        assert isinstance(value, int)
        return value

    async def _press(self, node: NodeAddresses, which: int) -> None:
        answer = await self._client(node).update(_key(which), CounterAdd(1))
        if isinstance(answer, Refusal) or answer.outcome == "not written":
            self.refused += 1
        elif answer.outcome == "ok":
            self.acknowledged[which] += 1
        else:
            self.maybe[which] += 1

    def _client(self, node: NodeAddresses) -> PeerClient:
        client = self._clients.get(node.gossip)
        if client is None:
            client = PeerClient(node.gossip, cluster=self._cluster, timeout_s=PATIENCE_S)
            self._clients[node.gossip] = client
        return client


def _key(which: int) -> bytes:
    return f"button/{which}".encode()
