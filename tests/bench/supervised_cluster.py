"""The node processes of a soak run, which are killed on purpose and restarted if they exit unexpectedly."""

from __future__ import annotations

import asyncio
import subprocess
from abc import ABC, abstractmethod
from pathlib import Path
from typing import Final

from cluster.runtime.http_api.http_client import HttpApiError
from cluster.sim.faults import TimedFault, node_names
from cluster.values.members import Address
from tests.system.real.hosts import Clients

LOG_LINES: Final = 25
"""Number of log lines to report for a node that exited unexpectedly. It is enough for a traceback.
"""


class SupervisedCluster(Clients, ABC):
    """Base class for a cluster of real node processes. A subclass decides where the nodes run and
    how faults are injected.
    """

    def __init__(self, windows: list[Address]) -> None:
        super().__init__(windows)
        self.names = node_names(len(windows))
        self.ended: list[str] = []
        """One entry for each node that exited unexpectedly, with its exit status and the end of its log."""
        self._running: dict[str, subprocess.Popen[bytes]] = {}

    @abstractmethod
    def boot(self, name: str) -> None:
        """Start a node, and add its process to `_running`."""

    @abstractmethod
    def log(self, name: str) -> Path:
        """Return the file that receives a node's output."""

    @abstractmethod
    def address(self, name: str) -> Address:
        """Return the address at which a node accepts clients' calls."""

    @abstractmethod
    def begin(self, fault: TimedFault) -> None:
        """Inject a fault."""

    @abstractmethod
    def end(self, fault: TimedFault) -> None:
        """Heal a fault."""

    def figures(self) -> dict[str, int]:
        """Return additional counters to print in the summary of the run."""
        return {}

    def running(self, name: str) -> bool:
        return name in self._running and self._running[name].poll() is None

    def stop(self, name: str) -> None:
        """Kill a node with SIGKILL, even if it is paused. If the node had already exited, record
        that as an unexpected exit.
        """
        process = self._running.pop(name)
        if process.poll() is not None:
            lines = self.log(name).read_text("utf-8", "replace").strip().splitlines()
            last_lines = "\n    ".join(lines[-LOG_LINES:])
            self.ended.append(f"{name} ({process.returncode}):\n    {last_lines}")
        process.kill()
        process.wait()

    def stop_all(self) -> None:
        for name in list(self._running):
            self.stop(name)

    async def supervise(self) -> None:
        """Restart every node that exits unexpectedly, until cancelled."""
        while True:
            for name in list(self._running):
                if not self.running(name):
                    self.stop(name)
                    self.boot(name)
            await asyncio.sleep(0.5)

    async def settled(self) -> bool:
        """Return whether every node reports that it has no hints and no pending transfers."""
        try:
            snapshots = [(await client.snapshot())[1] for client in self.clients]
        except HttpApiError:
            return False
        return not any(each.receiving or any(d.count for d in each.hints) for each in snapshots)
