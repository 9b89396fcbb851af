"""Clusters of fake Serf agents, and the result of polling each of them once."""

from contextlib import AsyncExitStack
from functools import cache
from unittest.mock import patch

from cluster.observe.sources.polled import read_cluster
from masterless.adapters.serf import adapter, client
from tests.masterless.adapters.serf.fake import Agent, Deaf
from tests.support.idle_clock import run_on_idle_clock
from tests.support.loopback import free_ports


class HttpServer(Agent):
    async def _serve(self, reader, writer):
        await reader.read(64)
        writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n" * 50)
        await writer.drain()
        writer.close()


def _agent(name, *members, **attributes):
    agent = Agent(name, *members)
    vars(agent).update(attributes)
    return agent


def _pair(*others, **attributes):
    """Return two fake agents, s1 and s2, whose member lists contain both agents and the names in
    `others`.
    """
    return [_agent(name, "s1", "s2", *others, **attributes) for name in ("s1", "s2")]


async def _poll(*agents, closed_ports=0, query=""):
    within_s = (
        1.0 if any(isinstance(agent, Deaf) for agent in agents) else client.RESPONSE_TIMEOUT_S
    )
    async with AsyncExitStack() as stack:
        stack.enter_context(patch.object(client, "RESPONSE_TIMEOUT_S", within_s))
        stack.enter_context(patch.object(adapter, "JOINS_US", 300_000))
        urls = [await stack.enter_async_context(agent.up()) for agent in agents]
        addresses = [url.removeprefix("serf://") for url in urls]
        addresses += [f"127.0.0.1:{port}" for port in free_ports(closed_ports)]
        return await read_cluster(f"serf://{','.join(addresses)}{query}")


async def _poll_only_s1(*others, closed_ports, left=(), identifiable=()):
    """Poll the agent s1 and some closed RPC ports.

    The adapter can attribute the first closed ports to the members in `identifiable`, because the
    offset between each member's RPC port and gossip port is the same as for s1.
    """
    agent = _agent("s1", "s1", *others, states=dict.fromkeys(left, "left"))
    agent.ports = {"s1": 60_000} | {name: port for port, name in enumerate(others, 2)}
    async with agent.up() as url:
        ports, own = free_ports(closed_ports), int(url.rpartition(":")[2])
        agent.ports |= {
            n: 60_000 + port - own for n, port in zip(identifiable, ports, strict=False)
        }
        return await read_cluster(",".join([url, *(f"127.0.0.1:{port}" for port in ports)]))


_NEEDS_KEY = "Authentication required"
FAILURES = {
    "port closed": lambda: _poll(closed_ports=1),
    "invalid host": lambda: read_cluster("serf://a..b:7"),
    "HTTP server": lambda: _poll(HttpServer("")),
    "no response": lambda: _poll(Deaf("s1")),
    "no name": lambda: _poll(Agent("", "s2")),
    "key missing": lambda: _poll(Agent("s1", error=_NEEDS_KEY)),
    "key wrong": lambda: _poll(Agent("s1", error=_NEEDS_KEY), query="?auth=old"),
    "other error": lambda: _poll(Agent("s1", error="BOO")),
}
"""Scenarios in which polling fails for every Serf agent."""
CLUSTERS = {
    "stopped, identified by port": lambda: _poll_only_s1(
        "s2", "s3", "s4", closed_ports=2, left=("s3",), identifiable=("s2", "s3")
    ),
    "stopped, identified by count": lambda: _poll_only_s1("s2", "s3", closed_ports=2, left=("s3",)),
    "stopped or left": lambda: _poll_only_s1("s2", "s3", closed_ports=1, left=("s3",)),
    "stopped, two candidates": lambda: _poll_only_s1("s2", "s3", closed_ports=1),
    "address of no member": lambda: _poll(*_pair(), closed_ports=1),
    "paused": lambda: _poll(Agent("s1", "s1", "s2"), Deaf("s2")),
    "member needs a key": lambda: _poll(Agent("s1", "s1", "s2"), Agent("s2", error=_NEEDS_KEY)),
    "never joined": lambda: _poll(*_pair(), Agent("s3", "s3")),
    "separate clusters": lambda: _poll(Agent("s1", "s1", "s2", "s5"), Agent("s3", "s3", "s4")),
    "restarted alone": lambda: _poll(*_pair("s3", states={"s3": "failed"}), Agent("s3", "s3")),
    "only one encrypts": lambda: _poll(*_pair(), _agent("s3", "s3", encrypted=True)),
    "renamed": lambda: _poll(
        *_pair("s3", states={"s3": "failed"}, ports={"s2": 7_947, "s3": 7_947})
    ),
    "failed": lambda: _poll(*_pair("s3", states={"s3": "failed"}, ports={"s3": 7_947})),
    "duplicate name": lambda: _poll(*_pair(), _agent("s2", "s1", "s2", ports={"s2": 7_947})),
}
"""Scenarios in which polling succeeds for at least one Serf agent."""


@cache
def result_of(scenario):
    """Return the `PollResult` of a scenario in `FAILURES` or `CLUSTERS`."""
    return run_on_idle_clock((FAILURES | CLUSTERS)[scenario]())
