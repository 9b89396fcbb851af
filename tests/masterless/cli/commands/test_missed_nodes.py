"""A command that can't reach or change every node that it needs names those nodes, and fails."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Generator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest

import masterless
from cluster.values.members import MemberState
from masterless.cli.http_requests import send_command
from tests.support.loopback import free_address

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long]


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.2)


class Nodes:
    """Nodes without a launcher, so that only their ports and their peers show whether they run."""

    def __init__(self, stack: ExitStack, data: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self._stack, self._data, self._capsys = stack, data, capsys
        self._seed = free_address()
        self.at: dict[str, str] = {}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.output = ""

    def start(self, name: str, *options: str, directory: str = "") -> None:
        http = self.at.setdefault(name, free_address())
        gossip = ["--gossip", self._seed] if name == "n1" else ["--join", self._seed]
        data = str(self._data / (directory or name))
        command = ["node", "--name", name, "--http", http, "--data", data, "--profile", "demo"]
        process = subprocess.Popen(
            [sys.executable, "-m", "masterless", *command, *gossip, *options],
            stdout=subprocess.DEVNULL,
        )
        self.processes[name] = self._stack.enter_context(process)
        self._stack.callback(process.kill)

    def run(self, line: str) -> int:
        """Run a command, in which {n1} is the address of n1."""
        status = masterless.main(line.format(**self.at).split())
        self.output = "".join(self._capsys.readouterr())
        return status

    def report(self, line: str) -> dict[str, Any]:
        masterless.main([*line.format(**self.at).split(), "--json"])
        return json.loads(self._capsys.readouterr().out or "{}")

    def wait_until_healthy(self) -> None:
        wait_until(lambda: all(self.run(f"status {at}") == 0 for at in self.at.values()))

    def running_pipelines(self, name: str) -> list[str]:
        flows = send_command(self.at[name], "GET", "/flows", result_field="flows")
        return [flow["name"] for flow in flows if not flow["stopped"]]

    def wait_until_dead(self, name: str) -> None:
        def is_dead() -> bool:
            snapshot = send_command(self.at["n1"], "GET", "/snapshot", result_field="payload")
            records = [member["claim"] for member in snapshot["members"]]
            return any(c["name"] == name and c["state"] >= MemberState.DEAD for c in records)

        wait_until(is_dead)

    @contextmanager
    def paused(self, name: str) -> Generator[None]:
        os.kill(self.processes[name].pid, signal.SIGSTOP)
        self.wait_until_dead(name)
        yield
        os.kill(self.processes[name].pid, signal.SIGCONT)


@pytest.fixture
def nodes(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Generator[Nodes]:
    with ExitStack() as stack:
        yield Nodes(stack, tmp_path, capsys)


def test_faults(nodes: Nodes) -> None:
    nodes.start("n1", "--allow-faults")
    nodes.start("n2")
    nodes.start("n3")
    nodes.wait_until_healthy()
    assert nodes.run("fault split n1,n3 --at {n1}") == 1
    assert nodes.run("fault lose 1% --at {n1}") == 1
    assert "n2, n3" in nodes.output
    assert nodes.run("fault heal n2 --at {n1}") == 1  # The loss applies to all peers.
    assert nodes.run("fault lose nothing --at {n1}") == 0
    assert nodes.run("fault heal n2 --at {n1}") == 0
    assert nodes.run("fault cut --at {n2}") == 2
    assert "token" not in nodes.output
    with nodes.paused("n3"):
        assert nodes.run("fault heal --everywhere --at {n1}") == 4
        assert "n3" in nodes.output
    nodes.processes["n3"].kill()
    nodes.wait_until_dead("n3")
    wait_until(lambda: nodes.run("fault heal --everywhere --at {n1}") == 0)
    assert nodes.run("fault slow n3 5ms --at {n1}") == 1


def test_pipelines(nodes: Nodes) -> None:
    for name in ("n1", "n2", "n3"):
        nodes.start(name, "--allow-faults")
    nodes.wait_until_healthy()
    for name in ("p", "half"):
        assert nodes.run(f"flow {{n1}} start {name} --on n2 n3 --rate 1") == 0
    assert nodes.run("fault cut --at {n1}") == 0
    assert nodes.run("flow {n1} stop p") == 0
    assert nodes.running_pipelines("n3") == ["half"]

    send_command(nodes.at["n1"], "DELETE", "/flows/half")
    half, _ = nodes.report("flow {n2}")["flows"]
    assert (half["stopped"], half["stop_pending_on"]) == (False, ["n2", "n3"])
    assert nodes.run("flow {n1} stop half") == 0

    assert nodes.run("flow {n2} start q --on n2 n3 --rate 1") == 0
    assert nodes.run("flow {n1} start q --on n1 n1") == 2
    assert nodes.run("flow {n1} stop q") == 0
    assert nodes.run("flow {n1} stop q") == 2
    assert nodes.run("flow {n2} start across --on n2 n1 --rate 1") == 4

    assert nodes.run("fault heal --everywhere --at {n1}") == 0
    nodes.wait_until_healthy()
    assert nodes.run("flow {n1} start r --on n2 n3 --rate 1") == 0
    with nodes.paused("n3"):
        assert nodes.run("flow {n1} stop r") == 4
        assert nodes.run("flow {n1} stop r") == 4
    nodes.processes["n3"].kill()
    nodes.wait_until_dead("n3")
    assert nodes.run("flow {n1} start dead --on n1 n2 n3") == 1
    assert "dead" not in nodes.running_pipelines("n1")
    assert nodes.run("flow {n1} start alive --on n1 n2 --rate 1") == 0


def test_accepted_loss(nodes: Nodes) -> None:
    for name in ("n1", "n2", "n3"):
        nodes.start(name, "--replicas", "1")
    nodes.wait_until_healthy()
    nodes.processes["n3"].kill()
    nodes.processes["n3"].wait()
    nodes.start("n3", "--replicas", "1", directory="empty")
    wait_until(lambda: nodes.report("forget --accept-loss --at {n3}").get("new_disks"))
    with nodes.paused("n3"):
        assert nodes.run("forget --accept-loss --yes --at {n1}") == 4
        assert "n3" in nodes.output.splitlines()[-1]
    wait_until(lambda: nodes.run("forget --accept-loss --yes --at {n1}") == 0)
    nodes.wait_until_healthy()
