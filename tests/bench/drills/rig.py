"""The test environment (rig) for fault injection: one network namespace and one small in-memory
disk for each node.

`run_isolated` starts a command in new user, network, mount and process namespaces, and a `Rig` is
created inside them. Nothing is reachable from there except the nodes, and the kernel removes all
processes, links and disks when the command ends.

Node N has the address 10.0.0.(10+N) and the host name nN, so all nodes can use their default ports.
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
from typing import Final, TypeVar

Item = TypeVar("Item")
Result = TypeVar("Result")
Command = Sequence[str | Path]

ROOT: Final = Path(__file__).parents[3]
WORK: Final = Path("/run/drill")
"""The directory for all files of a test run. It exists only in the run's mount namespace."""
MISSING: Final = "the drills need Linux with user namespaces, util-linux, iproute2 and nftables"
_UNSHARE: Final = (
    "setpriv", "--pdeathsig", "KILL", "unshare", "--map-root-user", "--net", "--mount", "--pid",
    "--fork", "--kill-child", "--mount-proc",
)  # fmt: skip
_PATH: Final = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"


class RigError(Exception):
    """A step of the test harness itself failed, so the test round is inconclusive."""


def is_supported() -> bool:
    """Return whether this machine can create the namespaces."""
    tools = ("setpriv", "unshare", "nsenter", "ip", "nft")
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
        self._disk_mb = disk_mb
        self._filtered: set[int] = set()
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        self.run(["mount", "-t", "tmpfs", "drill", "/run"])
        WORK.mkdir()
        names = [f"127.0.0.1 localhost {socket.gethostname()}"]
        names += [f"{self.host(node)} n{node}" for node in self.nodes]
        (WORK / "hosts").write_text("\n".join(names) + "\n")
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

    def host(self, node: int) -> str:
        """Return the IP address of a node."""
        return f"10.0.0.{10 + node}"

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
        alive = (node for node, process in self._processes.items() if process.poll() is None)
        return sorted(set(alive) - self.paused)

    def listens(self, node: int, port: int) -> bool:
        """Return whether a node accepts connections on a port."""
        with suppress(OSError), socket.create_connection((self.host(node), port), timeout=2):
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
        """Silently drop all packets between two groups of nodes, in both directions."""
        for nodes, peers in ((side, other_side), (other_side, side)):
            rule = f"ip saddr {{ {', '.join(map(self.host, peers))} }} drop"
            table = f"table ip drill {{\nchain input {{\ntype filter hook input priority 0\n{rule}\n}}\n}}\n"
            for node in nodes:
                self._filtered.add(node)
                self.run(["nft", "-f", "-"], on=node, stdin=table)

    def unblock(self) -> None:
        """Restore all links."""
        while self._filtered:
            self.run(["nft", "flush", "ruleset"], on=self._filtered.pop())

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

    def reset(self) -> None:
        """Kill all servers, and restore all links and disks to their initial state."""
        self.unblock()
        for node in self.nodes:
            self.empty_disk(node)
            self.free_disk(node)

    def _resize(self, node: int, size_mb: int) -> None:
        options = f"remount,size={size_mb}m"
        self.run(["mount", "--options-mode", "ignore", "-o", options, self.disk(node)])

    def _signal(self, node: int, number: int) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self._processes[node].pid, number)

    def _enter(self, node: int | None) -> tuple[str, ...]:
        return () if node is None else ("nsenter", f"--net=/run/netns/n{node}")
