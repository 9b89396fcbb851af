"""Test hosts in network namespaces on one bridge, with packet drops in the kernel.

The bridge is also in a namespace, so no traffic leaves the test. Requires root, `ip` and `nft`.
"""

from __future__ import annotations

import asyncio
import ctypes
import os
import subprocess
import sys
from collections.abc import Callable, Coroutine, Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from shutil import rmtree, which
from time import monotonic
from types import TracebackType
from typing import Any, Final, Self, TypeVar

import pytest

from cluster.runtime.http_api.http_client import HttpApiClient, HttpApiError
from cluster.values.members import Address, MemberState

T = TypeVar("T")
CLONE_NEWNET: Final = 0x40000000

needs_hosts = pytest.mark.skipif(
    os.geteuid() != 0 or not which("ip") or not which("nft"),
    reason="NOT TESTED: real partitions need root, ip (iproute2) and nft (nftables)",
)


def run(*command: str) -> None:
    """Run a command, which must succeed."""
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{' '.join(command)}: {done.stderr}"


def _enter_namespace(descriptor: int) -> None:
    if ctypes.CDLL(None, use_errno=True).setns(descriptor, CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


class Hosts:
    """A virtual network of Linux network namespaces that act as hosts. Host hN has the address
    10.99.0.N, and a test reaches the hosts through a shared bridge.
    """

    def __init__(self, count: int) -> None:
        self._prefix = f"ml{os.getpid()}"
        self.hub = f"{self._prefix}-hub"
        self.names = [f"{self._prefix}-{number}" for number in range(1, count + 1)]
        self._inner: list[str] = []
        self.addresses = [f"10.99.0.{number}" for number in range(1, count + 1)]

    def __enter__(self) -> Hosts:
        try:
            run("ip", "netns", "add", self.hub)
            run("ip", "-n", self.hub, "link", "add", "bridge", "type", "bridge")
            run("ip", "-n", self.hub, "address", "add", "10.99.0.254/24", "dev", "bridge")
            run("ip", "-n", self.hub, "link", "set", "bridge", "up")
            for number, (name, address) in enumerate(
                zip(self.names, self.addresses, strict=True), start=1
            ):
                run("ip", "netns", "add", name)
                port = ("name", f"port{number}", "netns", self.hub)
                run("ip", "-n", name, "link", "add", "eth0", "type", "veth", "peer", *port)
                run("ip", "-n", self.hub, "link", "set", f"port{number}", "master", "bridge", "up")
                run("ip", "-n", name, "address", "add", f"{address}/24", "dev", "eth0")
                run("ip", "-n", name, "link", "set", "eth0", "up")
                run("ip", "-n", name, "link", "set", "lo", "up")
        except BaseException:
            self._remove()
            raise
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        at: TracebackType | None,
    ) -> None:
        self._remove()

    def _remove(self) -> None:
        for name in (*self._inner, *self.names, self.hub):
            if Path("/run/netns", name).exists():
                run("ip", "netns", "delete", name)
            rmtree(Path("/etc/netns", name), ignore_errors=True)

    def start(self, name: str, *command: str, log: Path) -> subprocess.Popen[bytes]:
        """Start a program in a namespace."""
        with log.open("ab") as output:
            return subprocess.Popen(
                ("ip", "netns", "exec", name, *command),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )

    def container(self, host: int, ports: dict[int, int]) -> str:
        """Simulate a container on a host by creating a network namespace. The host forwards `ports`
        to the container, as `docker run -p` does.
        """
        outer, inner = self.names[host], f"{self.names[host]}-in"
        self._inner.append(inner)
        run("ip", "netns", "add", inner)
        run(
            "ip",
            "-n",
            outer,
            "link",
            "add",
            "inside",
            "type",
            "veth",
            "peer",
            "eth0",
            "netns",
            inner,
        )
        run("ip", "-n", outer, "address", "add", "172.31.0.1/24", "dev", "inside")
        run("ip", "-n", outer, "link", "set", "inside", "up")
        run("ip", "-n", inner, "address", "add", "172.31.0.2/24", "dev", "eth0")
        run("ip", "-n", inner, "link", "set", "eth0", "up")
        run("ip", "-n", inner, "link", "set", "lo", "up")
        run("ip", "-n", inner, "route", "add", "default", "via", "172.31.0.1")
        run("ip", "netns", "exec", outer, "sysctl", "-qw", "net.ipv4.ip_forward=1")
        to = [
            f"{protocol} dport {outside} dnat to 172.31.0.2:{inside}"
            for outside, inside in ports.items()
            for protocol in ("udp", "tcp")
        ]
        chains = (
            ("chain arriving", "type nat hook prerouting priority -100", *to),
            ("chain leaving", "type nat hook postrouting priority 100", "oifname eth0 masquerade"),
        )
        rules = [f"{name} {{\n{'; '.join(lines)};\n}}" for name, *lines in chains]
        run("ip", "netns", "exec", outer, "nft", "table ip mapped {\n" + "\n".join(rules) + "\n}")
        return inner

    def move(self, host: int, address: str) -> None:
        """Change the address of a host."""
        name, old = self.names[host], self.addresses[host]
        self.addresses[host] = address
        run("ip", "-n", name, "address", "delete", f"{old}/24", "dev", "eth0")
        run("ip", "-n", name, "address", "add", f"{address}/24", "dev", "eth0")

    def name(self, **hosts: str) -> None:
        """Make each host name in `hosts` resolve to its given IP address on every test host,
        including in programs that start later.
        """
        text = "".join(f"{address} {name}\n" for name, address in hosts.items())
        for namespace in self.names:
            Path("/etc/netns", namespace).mkdir(parents=True, exist_ok=True)
            Path("/etc/netns", namespace, "hosts").write_text(text, "utf-8")

    def partition(self, *groups: tuple[int, ...]) -> None:
        """Silently drop packets between hosts of different groups."""
        for group in groups:
            others = [self.addresses[h] for each in groups if each is not group for h in each]
            for host in group:
                rule = f"ip saddr {{ {', '.join(others)} }} drop"
                chain = f"chain arriving {{ type filter hook input priority 0; {rule}; }}"
                rules = f"table ip cut {{\n{chain}\n}}"
                run("ip", "netns", "exec", self.names[host], "nft", rules)

    def heal(self) -> None:
        """Stop dropping packets."""
        for name in self.names:
            run("ip", "netns", "exec", name, "nft", "table ip cut; delete table ip cut")

    def enter_hub(self) -> None:
        """Move this thread to the bridge's namespace, from which it can reach every host."""
        with Path("/run/netns", self.hub).open() as namespace:
            _enter_namespace(namespace.fileno())

    @contextmanager
    def in_hub(self) -> Generator[None]:
        """Keep this thread in the bridge's namespace until the block ends."""
        with Path("/proc/thread-self/ns/net").open() as original:
            self.enter_hub()
            try:
                yield
            finally:
                _enter_namespace(original.fileno())

    def from_hub(self, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Run a coroutine whose sockets are in the bridge's namespace."""

        def entered() -> T:
            return asyncio.run(work())

        # Only the calling thread changes its namespace, and this thread exits with the pool.
        with ThreadPoolExecutor(1, initializer=self.enter_hub) as pool:
            return pool.submit(entered).result()


STARTED_WITHIN_S: Final = 90.0
"""Seconds to wait for a node to start, which can take half a minute on a busy machine."""
READS: Final = 30
"""Maximum number of attempts to read a key, one per second, while the cluster is rebalancing."""


class Clients:
    """Clients for every node of a cluster, with a record of the acknowledged writes."""

    def __init__(self, windows: list[Address]) -> None:
        self.windows = windows
        self.acknowledged: dict[str, bytes] = {}
        self.clients: list[HttpApiClient] = []

    async def __aenter__(self) -> Self:
        self.clients = [HttpApiClient(window, timeout_s=4) for window in self.windows]
        return self

    async def __aexit__(self, *_: object) -> None:
        for client in self.clients:
            await client.close()

    async def alive(self) -> list[int]:
        """Return the number of live members in each node's view, or 0 if the node doesn't respond."""

        async def count(client: HttpApiClient) -> int:
            try:
                _, snapshot = await client.snapshot()
            except HttpApiError:
                return 0
            return sum(known.record.state is MemberState.ALIVE for known in snapshot.members)

        return list(await asyncio.gather(*map(count, self.clients)))

    async def whole(self) -> bool:
        """Return whether every node sees all members as alive and can write to all three replicas."""
        if await self.alive() != [len(self.windows)] * len(self.windows):
            return False
        written = [
            self._put(host, f"whole-{monotonic()}", "?w=3") for host in range(len(self.windows))
        ]
        return all(await asyncio.gather(*written))

    async def _put(self, host: int, key: str, query: str = "") -> bool:
        try:
            reply = await self.clients[host].put(key, key.encode(), query=query)
        except HttpApiError:
            return False
        if reply.status in (200, 201):
            self.acknowledged[key] = key.encode()
            return True
        return False

    async def write(self) -> None:
        """Send writes through every node until cancelled, so that every link carries traffic."""
        turn = 0
        while True:
            turn += 1
            await asyncio.gather(
                *(self._put(host, f"{turn}-{host}") for host in range(len(self.windows)))
            )
            await asyncio.sleep(0.1)

    async def lost(self) -> list[str]:
        """Return the acknowledged writes that are unreadable after the replicas have been repaired."""
        missing = list(self.acknowledged)
        for _ in range(READS):
            replies = {key: await self.clients[0].get(key) for key in missing}
            missing = [k for k in missing if replies[k].body != self.acknowledged[k]]
            if all(replies[key].status != 503 for key in missing):
                break
            await asyncio.sleep(1)
        return missing


class HostedCluster(Clients):
    """A cluster with one node in each network namespace, and clients that write to every node."""

    def __init__(self, hosts: Hosts, data: Path, profile: str) -> None:
        super().__init__([Address(f"{address}:7500") for address in hosts.addresses])
        self.hosts = hosts
        self._data = data
        self._profile = profile

    def program(self, host: int) -> tuple[str, ...]:
        """The command that runs a host's node, without the node's arguments."""
        return (sys.executable, "-m", "cluster")

    def start(self, host: int, *options: str, where: str = "") -> subprocess.Popen[bytes]:
        """Start the node on a host. The command-line `options` override the default options."""
        here = self.hosts.addresses[host]
        return self.hosts.start(
            where or self.hosts.names[host],
            *(*self.program(host), "--name", f"n{host + 1}", "--public"),
            *("--data", str(self._data / str(host)), "--profile", self._profile),
            *("--gossip", f"{here}:7400", "--http", f"{here}:7500"),
            *(options or ("--join", f"{self.hosts.addresses[0]}:7400")),
            log=self._data / f"{host}.log",
        )


async def until_whole(cluster: Clients, within_s: float) -> float:
    """Wait until the cluster is fully connected, and return the elapsed seconds."""
    began = monotonic()
    while not await cluster.whole():
        seen = await cluster.alive()
        assert monotonic() - began < within_s, f"after {within_s} s each node sees alive: {seen}"
        await asyncio.sleep(0.2)
    return monotonic() - began
