"""Starts and stops real Redis or Valkey servers for tests, if they are installed."""

from __future__ import annotations

import re
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path
from time import monotonic, sleep
from typing import Final

from tests.support.loopback import free_port
from tests.support.setup_errors import setting_up, wait_until_listening

SERVER: Final = shutil.which("redis-server") or shutil.which("valkey-server")
CLI: Final = shutil.which("redis-cli") or shutil.which("valkey-cli")
MISSING: Final = "Debian's redis-server is not installed"
WATCHER: Final = (
    "user watcher on >secret resetkeys resetchannels -@all +info "
    "+cluster|nodes +cluster|info +cluster|count-failure-reports +cluster|shards +cluster|links +client|list"
)
"""An ACL user that may run only the commands that the adapter sends."""
PATIENCE_S: Final = 60.0


class Servers:
    """A group of real Redis or Valkey processes that keep their files under one directory."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.ports: list[int] = []
        self._processes: dict[int, subprocess.Popen[bytes]] = {}

    def begin(self, *lines: str, cluster: bool = True, tls: bool = False) -> int:
        """Start an empty server, and return its port."""
        port = free_port()
        home = self.folder / str(port)
        home.mkdir()
        own = [
            f"{'tls-port' if tls else 'port'} {port}",
            *(["port 0", "tls-cluster yes", "tls-replication yes"] if tls else []),
            "bind 127.0.0.1",
            'save ""',
            f"dir {home}",
            *(["cluster-enabled yes", "cluster-node-timeout 2000"] if cluster else []),
            *lines,
        ]
        (home / "redis.conf").write_text("\n".join(own) + "\n")
        self.ports.append(port)
        self.start(port)
        return port

    def start(self, port: int) -> None:
        """Start or restart a server, and wait until it listens."""
        assert SERVER is not None
        home = self.folder / str(port)
        with (home / "log").open("ab") as log:
            self._processes[port] = subprocess.Popen(
                [SERVER, str(home / "redis.conf")], stdout=log, stderr=log, cwd=home
            )
        wait_until_listening(self._processes[port], port, log=home / "log")

    def process(self, port: int) -> subprocess.Popen[bytes]:
        """Return the process of a server."""
        return self._processes[port]

    def kill(self, port: int) -> None:
        """Kill a server without a clean shutdown."""
        self._processes[port].kill()
        self._processes[port].wait()

    def say(self, port: int, *words: str) -> str:
        """Send a command to a server."""
        assert CLI is not None
        result = subprocess.run(
            [CLI, "-p", str(port), *words], capture_output=True, text=True, timeout=PATIENCE_S
        )
        return result.stdout.strip()

    def id(self, port: int) -> str:
        """Return the cluster node ID of a server."""
        return self.say(port, "CLUSTER", "MYID")

    def until(self, port: int, what: str, *words: str, times: int = 1) -> None:
        """Repeat the command in `words` until its reply contains the text `what`. `times` is the
        required number of occurrences.
        """
        deadline = monotonic() + PATIENCE_S
        while self.say(port, *words).count(what) < times:
            assert monotonic() < deadline, f"{port} never said {what}: {self.say(port, *words)}"
            sleep(0.05)

    @setting_up("a Redis cluster")
    def found(self) -> None:
        """Create a cluster from the first six servers, with three masters and one replica each."""
        assert CLI is not None
        hosts = [f"127.0.0.1:{port}" for port in self.ports[:6]]
        made = subprocess.run(
            [CLI, "--cluster", "create", *hosts, "--cluster-replicas", "1", "--cluster-yes"],
            capture_output=True,
            text=True,
            timeout=2 * PATIENCE_S,
        )
        assert made.returncode == 0, made.stdout + made.stderr
        for port in self.ports[:6]:
            self.until(port, "cluster_known_nodes:6", "CLUSTER", "INFO")
            self.until(port, "cluster_state:ok", "CLUSTER", "INFO")
            self.until(port, "slave", "CLUSTER", "NODES", times=3)
        for port in self.ports[3:6]:
            self.until(port, "master_link_status:up", "INFO", "replication")

    def end(self) -> None:
        """Stop all servers."""
        for process in self._processes.values():
            with suppress(ProcessLookupError):
                process.kill()
        for process in self._processes.values():
            process.wait()


def polling_commands(servers: Servers) -> int:
    """Return how many commands the servers have executed, apart from those of replication.

    Each call adds one command per server to the result of the next call.
    """
    statistics = "\n".join(servers.say(port, "INFO", "commandstats") for port in servers.ports)
    counts = re.findall(r"cmdstat_(?!replconf|ping|psync)[^:]+:calls=(\d+)", statistics)
    return sum(map(int, counts))
