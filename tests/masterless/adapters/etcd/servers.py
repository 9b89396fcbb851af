"""Starts and stops real etcd members for tests, if etcd is installed."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Final

import pytest

from tests.support.loopback import free_port
from tests.support.setup_errors import SetupError, wait_until_listening

SERVER: Final = shutil.which("etcd")
MISSING: Final = "Debian's etcd-server is not installed"
NEW_SERVER: Final = shutil.which(os.environ.get("NEW_ETCD", "/nonexistent"))
each_server = pytest.mark.parametrize(
    "server",
    [
        pytest.param(SERVER, id="debian", marks=pytest.mark.skipif(not SERVER, reason=MISSING)),
        pytest.param(
            NEW_SERVER,
            id="new",
            marks=[
                pytest.mark.sweep,
                pytest.mark.skipif(not NEW_SERVER, reason="NEW_ETCD names no program"),
            ],
        ),
    ],
)
"""Runs a test with Debian's etcd, and again with a current version."""


class Members:
    """A cluster of etcd members named n1, n2 and so on, with their data in one directory."""

    def __init__(
        self, folder: Path, count: int, *options: str, server: str | None = SERVER
    ) -> None:
        self._server = server
        self.folder = folder
        self.clients = [free_port() for _ in range(count)]
        """The client port of each member. A member's peer port is 10,000 higher."""
        self._options = options
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        for place in range(count):
            self.start(place)
        try:
            for place, port in enumerate(self.clients):
                wait_until_listening(self._processes[place], port, log=folder / f"{place}.log")
        except SetupError:
            self.end()
            raise

    def address(self, place: int = 0) -> str:
        return f"127.0.0.1:{self.clients[place]}"

    def etcdctl(self, *arguments: str) -> str:
        """Run etcdctl against the first member, and return its output."""
        command = ["etcdctl", f"--endpoints={self.address()}", "--command-timeout=30s", *arguments]
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout

    def add_learner(self) -> None:
        """Add a learner to the running cluster, and start it."""
        self.clients.append(free_port())
        url = f"http://127.0.0.1:{self.clients[-1] + 10_000}"
        self.etcdctl("member", "add", f"n{len(self.clients)}", "--learner", f"--peer-urls={url}")
        self.start(len(self.clients) - 1, "--initial-cluster-state=existing")

    def start(self, place: int, *options: str) -> None:
        """Start or restart a member."""
        assert self._server is not None
        port = self.clients[place]
        peers = [f"n{n}=http://127.0.0.1:{p + 10_000}" for n, p in enumerate(self.clients, 1)]
        own = peers[place].partition("=")[2]
        with (self.folder / f"{place}.log").open("ab") as log:
            self._processes[place] = subprocess.Popen(
                [
                    *(
                        self._server,
                        "--name",
                        f"n{place + 1}",
                        "--data-dir",
                        str(self.folder / str(place)),
                    ),
                    *("--listen-client-urls", f"http://127.0.0.1:{port}"),
                    *("--advertise-client-urls", f"http://127.0.0.1:{port}"),
                    *("--listen-peer-urls", own, "--initial-advertise-peer-urls", own),
                    *("--initial-cluster", ",".join(peers), "--log-level", "error"),
                    *self._options,
                    *options,
                ],
                stdout=log,
                stderr=log,
            )

    def kill(self, place: int) -> None:
        self._processes[place].kill()
        self._processes[place].wait()

    def pause(self, place: int) -> None:
        self._processes[place].send_signal(signal.SIGSTOP)

    def resume(self, place: int) -> None:
        self._processes[place].send_signal(signal.SIGCONT)

    def end(self) -> None:
        """Stop all members."""
        for process in self._processes.values():
            with suppress(ProcessLookupError):
                process.kill()
        for process in self._processes.values():
            process.wait()
