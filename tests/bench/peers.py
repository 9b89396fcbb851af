"""Measures Serf and etcd on this machine, as baselines for `tests.bench.detection`.

    python -m tests.bench.peers [--only serf,etcd] [--repeats 5]

serf: Five agents use the lan profile. The figure is the time from a kill -9 until every other agent
has logged the failure.

etcd: Eight clients write to three nodes. The figure is the longest time without an acknowledged
write after a kill -9 of the leader.

A system is skipped if it isn't installed. The benchmark signals only processes that it started.
"""

from __future__ import annotations

import argparse
import asyncio
import shutil
import sys
import tempfile
from asyncio.subprocess import DEVNULL, PIPE, STDOUT, Process
from base64 import b64encode
from itertools import count, pairwise
from time import monotonic

import aiohttp

from cluster.runtime.process import kill_child
from tests.bench.figures import figure
from tests.support.loopback import free_ports

AGENTS = 5
NODES = 3
WRITERS = 8
WITHIN_S = 60.0
TRY_S = 0.25
"""Seconds after which a client without a response tries the next node."""
WATCHED_S = 6.0
"""Seconds to keep measuring after the kill. etcd elects a leader in 1 to 2 seconds."""


# --- Serf -----------------------------------------------------------------------------------------


class Agent:
    """A Serf agent and its timestamped log."""

    def __init__(self, name: str, gossip: int, rpc: int) -> None:
        self.name, self.gossip, self._rpc = name, gossip, rpc
        self.process: Process | None = None
        self._logged: list[tuple[float, str]] = []
        self._reading: asyncio.Task[None] | None = None

    async def start(self, join: int) -> None:
        command = ["serf", "agent", "-profile", "lan", "-node", self.name]
        command += ["-bind", f"127.0.0.1:{self.gossip}", "-rpc-addr", f"127.0.0.1:{self._rpc}"]
        if join != self.gossip:
            command += ["-join", f"127.0.0.1:{join}"]
        self.process = await asyncio.create_subprocess_exec(*command, stdout=PIPE, stderr=STDOUT)
        self._reading = asyncio.create_task(self._read(self.process))

    async def _read(self, process: Process) -> None:
        assert process.stdout is not None
        async for line in process.stdout:
            self._logged.append((monotonic(), line.decode(errors="replace")))

    async def when(self, event: str, name: str, since: float) -> float:
        """Wait until the Serf agent logs `event` for the member `name`, and return the time of that
        log line. Lines from before the time `since` are ignored.
        """
        while monotonic() < since + WITHIN_S:
            for at, line in self._logged:
                if at >= since and f"{event}: {name} " in line:
                    return at
            await asyncio.sleep(0.005)
        raise SystemExit(f"{self.name} did not log {event} of {name}")

    async def kill(self) -> None:
        if self.process is not None and self._reading is not None:
            await kill_child(self.process)
            await self._reading


async def serf(repeats: int) -> None:
    ports = free_ports(2 * AGENTS)
    agents = [Agent(f"n{i}", *ports[2 * i : 2 * i + 2]) for i in range(AGENTS)]
    took: list[float] = []
    try:
        for agent in agents:
            began = monotonic()
            await agent.start(agents[0].gossip)
            for other in agents[: agents.index(agent)]:
                await other.when("EventMemberJoin", agent.name, began)
        for number in range(repeats):
            victim = agents[1 + number % (AGENTS - 1)]
            others = [agent for agent in agents if agent is not victim]
            killed = monotonic()
            await victim.kill()
            known = [await each.when("EventMemberFailed", victim.name, killed) for each in others]
            took.append(max(known) - killed)
            began = monotonic()
            await victim.start(agents[0].gossip)
            for other in others:
                await other.when("EventMemberJoin", victim.name, began)
    finally:
        for agent in agents:
            await agent.kill()
    figure("Serf, lan profile: kill -9 detected by all agents", took, "s")


# --- etcd -----------------------------------------------------------------------------------------


class Etcd:
    """A cluster of three etcd nodes, which is accessed through their JSON gateways."""

    def __init__(self, data: str, session: aiohttp.ClientSession) -> None:
        ports = free_ports(2 * NODES)
        self._clients = [f"http://127.0.0.1:{port}" for port in ports[:NODES]]
        self._peers = [f"http://127.0.0.1:{port}" for port in ports[NODES:]]
        self._data = data
        self._session = session
        self.nodes: list[Process] = []

    async def start(self) -> None:
        together = ",".join(f"e{i}={peer}" for i, peer in enumerate(self._peers))
        for i in range(NODES):
            client, peer = self._clients[i], self._peers[i]
            command = ["etcd", "--name", f"e{i}", "--data-dir", f"{self._data}/e{i}"]
            command += ["--listen-client-urls", client, "--advertise-client-urls", client]
            command += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]
            command += ["--initial-cluster", together, "--log-level", "error"]
            started = await asyncio.create_subprocess_exec(*command, stdout=DEVNULL, stderr=DEVNULL)
            self.nodes.append(started)
        deadline = monotonic() + WITHIN_S
        while not await self.put(0, "up"):
            if monotonic() > deadline:
                raise SystemExit("etcd doesn't accept writes")
            await asyncio.sleep(0.05)

    async def _ask(
        self, node: int, path: str, body: dict[str, str], within: float
    ) -> dict[str, str]:
        """Send a request and return the response, which is empty after a timeout."""
        timeout = aiohttp.ClientTimeout(total=within)
        try:
            async with self._session.post(
                self._clients[node] + path, json=body, timeout=timeout
            ) as answer:
                return await answer.json() if answer.status == 200 else {}
        except (aiohttp.ClientError, TimeoutError):
            return {}

    async def put(self, node: int, key: str) -> bool:
        body = {"key": b64encode(key.encode()).decode(), "value": "eA=="}
        return bool(await self._ask(node, "/v3/kv/put", body, TRY_S))

    async def leader(self) -> int:
        """Return the index of the etcd leader, which is the node that reports its own member ID as
        the leader's ID.
        """
        for node in range(NODES):
            said = await self._ask(node, "/v3/maintenance/status", {}, 5.0)
            header = said.get("header")
            if isinstance(header, dict) and header["member_id"] == said.get("leader"):
                return node
        raise SystemExit("etcd has no leader")


async def outage(etcd: Etcd) -> float:
    """Kill the leader, and return the longest time without an acknowledged write."""
    acknowledged: list[float] = []

    async def write(writer: int) -> None:
        node = writer % NODES
        for number in count():
            if await etcd.put(node, f"w{writer}:{number}"):
                acknowledged.append(monotonic())
            else:
                node = (node + 1) % NODES
                await asyncio.sleep(0.005)

    writers = [asyncio.create_task(write(number)) for number in range(WRITERS)]
    await asyncio.sleep(2)
    leader = await etcd.leader()
    killed = monotonic()
    etcd.nodes[leader].kill()
    await asyncio.sleep(WATCHED_S)
    for writer in writers:
        writer.cancel()
    await asyncio.gather(*writers, return_exceptions=True)
    since = [at for at in acknowledged if at > killed - 0.2]
    return max(b - a for a, b in pairwise([*since, monotonic()]))


async def etcd(repeats: int) -> None:
    gaps: list[float] = []
    async with aiohttp.ClientSession() as session:
        for _ in range(repeats):
            with tempfile.TemporaryDirectory() as data:
                cluster = Etcd(data, session)
                try:
                    await cluster.start()
                    gaps.append(await outage(cluster))
                finally:
                    for node in cluster.nodes:
                        await kill_child(node)
    figure("etcd: no acknowledged write after kill -9 of the leader", gaps, "s")


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="serf,etcd")
    parser.add_argument("--repeats", type=int, default=5)
    args = parser.parse_args()
    for name, measure in (("serf", serf), ("etcd", etcd)):
        if name not in args.only.split(","):
            continue
        if shutil.which(name) is None:
            print(f"{name} is not installed", file=sys.stderr)
        else:
            await measure(args.repeats)


if __name__ == "__main__":
    asyncio.run(main())
