"""The test environment (rig) for fault injection: one network namespace and one small in-memory
disk for each node.

`run_isolated` starts a command in new user, network, mount and process namespaces, and a `Rig` is
created inside them. Nothing is reachable from there except the nodes, and the kernel removes all
processes, links and disks when the command ends.

Node N has the address 10.0.0.(10+N) and the host name nN, so all nodes can use their default ports.
If the layout shares hosts, each even node runs in the preceding node's namespace, on other ports.
The drill itself has the address 10.0.0.1, and reaches every node regardless of blocked links.
"""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from time import monotonic, sleep
from typing import Final, NamedTuple, TypeVar

Item = TypeVar("Item")
Result = TypeVar("Result")
Command = Sequence[str | Path]

ROOT: Final = Path(__file__).parents[3]
WORK: Final = Path("/run/drill")
"""The directory for all files of a test run. It exists only in the run's mount namespace."""
MISSING: Final = "the drills need Linux with user namespaces, util-linux, iproute2 and nftables"
EXIT_NO_CLUSTER: Final = 2
"""The exit status of a run that could not start its servers."""
_UNSHARE: Final = (
    "setpriv", "--pdeathsig", "KILL", "unshare", "--map-root-user", "--net", "--mount", "--pid",
    "--fork", "--kill-child", "--mount-proc",
)  # fmt: skip
_PATH: Final = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"


class RigError(Exception):
    """A step of the test harness itself failed, so the test round is inconclusive."""


class Layout(NamedTuple):
    """The properties of a cluster that are fixed when it is created."""

    shares_hosts: bool = False
    uses_tls: bool = False


def is_supported() -> bool:
    """Return whether this machine can create the namespaces."""
    tools = ("setpriv", "unshare", "nsenter", "ip", "tc", "nft")
    if sys.platform != "linux" or not all(shutil.which(tool, path=_PATH) for tool in tools):
        return False
    return subprocess.run([*_UNSHARE, "true"], capture_output=True).returncode == 0


def run_isolated(command: Command) -> int:
    """Run a command in new namespaces, and return its exit status."""
    # The shell is process 1 of the namespace, and reaps the orphans of killed servers.
    shell = ("sh", "-c", '"$@"; exit $?', "sh")
    environment = {k: v for k, v in os.environ.items() if not k.lower().endswith("_proxy")}
    # Allow bytecode caching. Otherwise, every `status` command would recompile the project.
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    with subprocess.Popen(
        [*_UNSHARE, *shell, *command],
        stdin=subprocess.DEVNULL,
        env=environment | {"PATH": _PATH, "PYTHONPATH": str(ROOT)},
        process_group=0,
    ) as process:
        try:
            return process.wait()
        finally:
            process.kill()


def until(condition: Callable[[], object], what: str, within_s: float = 120.0) -> None:
    """Poll until the condition is true. A failed command or connection counts as false."""
    deadline, pause_s, last_error = monotonic() + within_s, 0.1, ""
    while True:
        try:
            if condition():
                return
        except (RigError, OSError) as error:
            last_error = f" ({error})"
        if monotonic() > deadline:
            raise RigError(f"timed out waiting for {what}{last_error}")
        sleep(pause_s)
        pause_s = min(pause_s * 1.5, 1.0)


def in_parallel(function: Callable[[Item], Result], items: Iterable[Item]) -> dict[Item, Result]:
    """Call a function on all items concurrently, so that slow calls don't delay each other. Return
    the result for each item.
    """
    listed = list(items)
    with ThreadPoolExecutor(max(len(listed), 1)) as pool:
        return dict(zip(listed, pool.map(function, listed), strict=True))


class Rig:
    """The test environment, which manages a network namespace, a disk and a server process for each
    node. Nodes are numbered from 1.
    """

    def __init__(self, count: int, disk_mb: int) -> None:
        self.nodes = tuple(range(1, count + 1))
        self.paused: set[int] = set()
        self.layout = Layout()
        self._disk_mb = disk_mb
        self._moved: set[int] = set()
        self._throttled: set[int] = set()
        self._blocked: set[tuple[int, int]] = set()
        self._filtered: set[int] = set()
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        self.run(["mount", "-t", "tmpfs", "drill", "/run"])
        WORK.mkdir()
        self._write_host_names()
        script = [
            f"mount --bind {WORK}/hosts /etc/hosts",
            "ip link set lo up",
            "ip link add name hub type bridge",
            "ip address add 10.0.0.1/24 dev hub",
            "ip link set hub up",
        ]
        for node in self.nodes:
            script += [
                f"ip netns add n{node}",
                f"ip link add name v{node} type veth peer name eth0 netns n{node}",
                f"ip link set v{node} master hub up",
                f"ip -n n{node} address add {self.host(node)}/24 dev eth0",
                f"ip -n n{node} link set eth0 up",
                f"ip -n n{node} link set lo up",
                f"mkdir -p {self.disk(node)}",
                f"mount -t tmpfs -o size={disk_mb}m disk {self.disk(node)}",
            ]
        self.run(["sh", "-ec", "\n".join(script)])

    def machine(self, node: int) -> int:
        """Return the number of a node's host, which is that of the host's first node."""
        return node - 1 if self.layout.shares_hosts and node % 2 == 0 else node

    def with_neighbours(self, nodes: Iterable[int]) -> tuple[int, ...]:
        """Return all nodes on the hosts of the given nodes."""
        machines = set(map(self.machine, nodes))
        return tuple(node for node in self.nodes if self.machine(node) in machines)

    def possible_addresses(self, machine: int) -> tuple[str, str]:
        """Return the initial IP address of a host, and its address after `change_address`."""
        return f"10.0.0.{10 + machine}", f"10.0.0.{210 + machine}"

    def host(self, node: int) -> str:
        """Return the IP address of a node."""
        initial, changed = self.possible_addresses(self.machine(node))
        return changed if self.machine(node) in self._moved else initial

    def port(self, node: int, default: int) -> int:
        """Return the port that a node uses in place of a default port."""
        return default + 100 * (node - self.machine(node))

    def endpoint(self, node: int, default_port: int) -> str:
        return f"{self.host(node)}:{self.port(node, default_port)}"

    def home(self, node: int) -> Path:
        """Return the directory for a node's configuration, which no fault affects."""
        return WORK / f"n{node}"

    def disk(self, node: int) -> Path:
        """Return the directory for a node's data, which a fault can empty or fill."""
        return self.home(node) / "disk"

    def log(self, node: int) -> Path:
        """Return the file that receives the output of a node's server."""
        return WORK / f"n{node}.log"

    def run(
        self,
        command: Command,
        *,
        on: int | None = None,
        env: Mapping[str, str] | None = None,
        stdin: str = "",
        timeout_s: float = 120.0,
    ) -> str:
        """Run a command and return its output. If `on` is a node number, the command runs in that
        node's network namespace.

        Raises:
            RigError: The command failed or timed out.
        """
        words = " ".join(map(str, command))[-200:]
        try:
            result = subprocess.run(
                [*self._enter(on), *command],
                input=stdin,
                capture_output=True,
                text=True,
                timeout=timeout_s,
                env={**os.environ, **(env or {})},
            )
        except subprocess.TimeoutExpired:
            raise RigError(f"{words}: timed out") from None
        if result.returncode:
            raise RigError(f"{words}: {(result.stdout + result.stderr).strip()[-500:]}")
        return result.stdout

    def spawn(self, node: int, command: Command, env: Mapping[str, str] | None = None) -> None:
        """Start the server of a node, which must stay in the foreground."""
        self.kill(node)
        with self.log(node).open("ab") as log:
            self._processes[node] = subprocess.Popen(
                [*self._enter(node), *command],
                cwd=self.home(node),
                env={**os.environ, **(env or {})},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=0,
            )

    def running(self) -> list[int]:
        """Return the nodes whose server has neither exited nor been paused."""
        alive = (node for node, process in self._processes.copy().items() if process.poll() is None)
        return sorted(set(alive) - self.paused)

    def listens(self, node: int, port: int) -> bool:
        """Return whether a node accepts connections on its equivalent of a default port."""
        address = self.host(node), self.port(node, port)
        with suppress(OSError), socket.create_connection(address, timeout=2):
            return True
        return False

    def kill(self, node: int) -> None:
        """Kill the server of a node with its process group, if it was started."""
        if node in self._processes:
            self._signal(node, signal.SIGKILL)
            self._processes.pop(node).wait()
            self.paused.discard(node)

    def pause(self, node: int) -> None:
        self._signal(node, signal.SIGSTOP)
        self.paused.add(node)

    def resume(self, node: int) -> None:
        self._signal(node, signal.SIGCONT)
        self.paused.discard(node)

    def block(self, side: Sequence[int], other_side: Sequence[int]) -> None:
        """Silently drop all packets between the hosts of two groups of nodes, in both directions."""
        for nodes, peers in ((side, other_side), (other_side, side)):
            for node in nodes:
                self.drop(node, peers)
                self._blocked.update((self.machine(node), self.machine(peer)) for peer in peers)

    def is_blocked(self, node: int, peer: int) -> bool:
        return (self.machine(node), self.machine(peer)) in self._blocked

    def drop(self, node: int, peers: Sequence[int], condition: str = "") -> None:
        """Drop the packets from some peers to a node's host that meet an nftables condition."""
        rule = f"ip saddr {{ {', '.join({*map(self.host, peers)})} }} {condition} drop"
        table = f"table ip drill {{\nchain input {{\ntype filter hook input priority 0\n{rule}\n}}\n}}\n"
        self._filtered.add(node)
        self.run(["nft", "-f", "-"], on=node, stdin=table)

    def throttle(self, node: int, peers: Sequence[int], source_port: int | None = None) -> None:
        """Limit the traffic from peers on other hosts to a node's host to 512 kbit/s."""
        device = f"dev v{self.machine(node)}"
        script = [
            f"qdisc add {device} root handle 1: htb",
            f"class add {device} parent 1: classid 1:1 htb rate 512kbit",
            # A short queue keeps the delay below the heartbeat timeouts.
            f"qdisc add {device} parent 1:1 tbf rate 512kbit burst 4k limit 16k",
        ]
        for peer in peers:
            match = f"match ip src {self.host(peer)}"
            if source_port is not None:
                match += f" match ip sport {source_port} 0xffff"
            script.append(f"filter add {device} parent 1: protocol ip u32 {match} flowid 1:1")
        self._throttled.add(self.machine(node))
        self.run(["tc", "-batch", "-"], stdin="\n".join(script) + "\n")

    def unblock(self) -> None:
        """Restore all links."""
        self._blocked.clear()
        while self._filtered:
            self.run(["nft", "flush", "ruleset"], on=self._filtered.pop())
        while self._throttled:
            self.run(["tc", "qdisc", "delete", "dev", f"v{self._throttled.pop()}", "root"])

    def change_address(self, machine: int) -> None:
        """Give a host the other of its two IP addresses, and make its name resolve to that."""
        self.run(["ip", "address", "delete", f"{self.host(machine)}/24", "dev", "eth0"], on=machine)
        self._moved ^= {machine}
        self.run(["ip", "address", "add", f"{self.host(machine)}/24", "dev", "eth0"], on=machine)
        self._write_host_names()

    def back_up(self, node: int) -> None:
        """Copy the disk of a running node atomically, as a snapshot of its volume would."""
        shutil.rmtree(self.home(node) / "backup", ignore_errors=True)
        self.pause(node)
        try:
            self.run(["cp", "-a", self.disk(node), self.home(node) / "backup"])
        finally:
            self.resume(node)

    def restore(self, node: int) -> None:
        """Kill a node's server, and replace its data with the copy from `back_up`."""
        self.empty_disk(node)
        self.run(["cp", "-aT", self.home(node) / "backup", self.disk(node)])

    def empty_disk(self, node: int) -> None:
        """Kill a node's server, and delete all of its data."""
        self.kill(node)
        self.run(["find", self.disk(node), "-mindepth", "1", "-delete"])

    def fill_disk(self, node: int) -> None:
        """Fill a node's disk. The disk is a tmpfs, so it is shrunk first to save memory."""
        with suppress(RigError):  # Shrinking fails if the server has just written more data.
            self._resize(node, shutil.disk_usage(self.disk(node)).used // 2**20 + 2)
        with suppress(OSError), (self.disk(node) / "filler").open("wb", buffering=0) as filler:
            while True:
                filler.write(bytes(2**16))

    def free_disk(self, node: int) -> None:
        (self.disk(node) / "filler").unlink(missing_ok=True)
        self._resize(node, self._disk_mb)

    def reset(self, layout: Layout | None = None) -> None:
        """Kill all servers, and restore all links, disks and addresses to their initial state."""
        self.unblock()
        for node in self.nodes:
            self.empty_disk(node)
            self.free_disk(node)
        for machine in sorted(self._moved):
            self.change_address(machine)
        if layout is not None:
            self.layout = layout
            self._write_host_names()

    def _write_host_names(self) -> None:
        names = [f"127.0.0.1 localhost {socket.gethostname()}"]
        names += [f"{self.host(node)} n{node}" for node in self.nodes if self.machine(node) == node]
        (WORK / "hosts").write_text("\n".join(names) + "\n")

    def _resize(self, node: int, size_mb: int) -> None:
        options = f"remount,size={size_mb}m"
        self.run(["mount", "--options-mode", "ignore", "-o", options, self.disk(node)])

    def _signal(self, node: int, number: int) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self._processes[node].pid, number)

    def _enter(self, node: int | None) -> tuple[str, ...]:
        return () if node is None else ("nsenter", f"--net=/run/netns/n{self.machine(node)}")
