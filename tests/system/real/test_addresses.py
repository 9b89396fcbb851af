"""Tests of real nodes with mapped ports, changing host names and IPv6."""

from __future__ import annotations

import asyncio
import signal
import socket
import sys
from collections.abc import Generator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from subprocess import PIPE, Popen

import msgspec
import pytest

from cluster.runtime.process import StartedNode
from cluster.values.members import Address
from tests.system.real.hosts import (
    STARTED_WITHIN_S,
    Clients,
    HostedCluster,
    Hosts,
    needs_hosts,
    run,
    until_whole,
)

pytestmark = [pytest.mark.slow, pytest.mark.real]

ANYWHERE = ("--gossip", "0.0.0.0:7400", "--http", "0.0.0.0:7500")


@contextmanager
def ended(*nodes: Popen[bytes]) -> Generator[None]:
    with ExitStack() as ending:
        for node in nodes:
            ending.callback(node.wait)
            ending.callback(node.send_signal, signal.SIGKILL)
        yield


@needs_hosts
def test_node_behind_mapped_ports_is_a_normal_member(tmp_path: Path) -> None:
    async def play() -> None:
        async with cluster:
            await until_whole(cluster, STARTED_WITHIN_S)
            hosts.partition((0, 1), (2,))
            await asyncio.sleep(6)
            hosts.heal()
            await until_whole(cluster, 30)

    with Hosts(3) as hosts:
        cluster = HostedCluster(hosts, tmp_path, "demo")
        inner = hosts.container(2, {17_400: 7_400, 17_500: 7_500})
        outside = hosts.addresses[2]
        advertise = ("--advertise", f"{outside}:17400", "--advertise-http", f"{outside}:17500")
        seed = ("--join", f"{hosts.addresses[0]}:7400")
        cluster.windows[2] = Address(f"{outside}:17500")
        with ended(
            cluster.start(0),
            cluster.start(1),
            cluster.start(2, *ANYWHERE, *advertise, *seed, where=inner),
        ):
            hosts.from_hub(play)


@needs_hosts
def test_host_names_can_resolve_late_and_change_their_addresses(tmp_path: Path) -> None:
    def set_names(**more: str) -> None:
        hosts.name(**{f"h{n}": address for n, address in enumerate(hosts.addresses, 1)}, **more)

    async def play() -> None:
        async with cluster:
            await asyncio.sleep(2)
            set_names(all=hosts.addresses[0])
            await until_whole(cluster, STARTED_WITHIN_S)
        hosts.move(1, "10.99.0.22")
        set_names(all=hosts.addresses[0])
        cluster.windows[1] = Address("10.99.0.22:7500")
        async with cluster:
            await until_whole(cluster, STARTED_WITHIN_S)

    with Hosts(3) as hosts:
        cluster = HostedCluster(hosts, tmp_path, "demo")
        set_names()
        nodes = [
            cluster.start(host, *ANYWHERE, "--advertise", f"h{host + 1}:7400", "--join", "all:7400")
            for host in range(3)
        ]
        with ended(*nodes):
            hosts.from_hub(play)


@pytest.mark.skipif(not socket.has_ipv6, reason="NOT TESTED: no IPv6 here")
def test_cluster_runs_on_ipv6(tmp_path: Path) -> None:
    async def play() -> None:
        async with Clients(windows) as cluster:
            await until_whole(cluster, STARTED_WITHIN_S)
            assert await cluster.lost() == []

    with ExitStack() as ending:
        seeds: list[str] = []
        windows: list[Address] = []
        for name in ("n1", "n2", "n3"):
            command = [
                sys.executable,
                "-m",
                "cluster",
                "--name",
                name,
                "--data",
                str(tmp_path / name),
            ]
            places = ["--gossip", "[::1]:0", "--http", "[::1]:0", *seeds]
            node = ending.enter_context(Popen([*command, *places], stdout=PIPE))
            ending.callback(node.kill)
            assert node.stdout is not None
            ready = msgspec.json.decode(node.stdout.readline(), type=StartedNode)
            seeds = ["--join", ready.gossip]
            windows.append(ready.http_address)
        asyncio.run(play())


@needs_hosts
@pytest.mark.parametrize("wildcard", ["0.0.0.0", "[::]"])
@pytest.mark.parametrize("seeds", ["primary", "secondary"])
def test_node_that_advertises_a_secondary_address_survives_a_restart(
    tmp_path: Path, wildcard: str, seeds: str
) -> None:
    def start(host: int) -> Popen[bytes]:
        listed = secondary if seeds == "secondary" else hosts.addresses
        node = cluster.start(
            host,
            *("--gossip", f"{wildcard}:7400", "--advertise", f"{secondary[host]}:7400"),
            *("--secret-file", str(secret), "--join", *(f"{each}:7400" for each in listed)),
        )
        running.enter_context(ended(node))
        return node

    async def play() -> None:
        async with cluster:
            await until_whole(cluster, STARTED_WITHIN_S)
            for host, node in enumerate(nodes):
                node.kill()
                node.wait()
                start(host)
                await until_whole(cluster, STARTED_WITHIN_S)

    secret = tmp_path / "secret"
    secret.write_text("a secret that is used only in this test")
    secondary = [f"10.99.0.{number}" for number in (101, 102, 103)]
    with Hosts(3) as hosts, ExitStack() as running:
        for name, address in zip(hosts.names, secondary, strict=True):
            run("ip", "-n", name, "address", "add", f"{address}/24", "dev", "eth0")
        cluster = HostedCluster(hosts, tmp_path, "demo")
        nodes = [start(host) for host in range(3)]
        hosts.from_hub(play)
