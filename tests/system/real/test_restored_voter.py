"""Tests that a real voter with an outdated data directory catches up before it votes."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster.runtime.storage.datadir import STAMP_FILE
from tests.compat.support import ROOT, Node, wait_until

pytestmark = [pytest.mark.real]
MAJORITY = ("--architecture", "majority", "--founders", "n1,n2,n3")


class Voters:
    """A test cluster of real node processes, whose data directories share one parent directory."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.nodes: dict[str, Node] = {}

    def start(self, name: str, *options: str) -> None:
        command = [sys.executable, "-m", "cluster", "--exit-on-eof", "--json-errors", *MAJORITY]
        command += ["--name", name, "--data", str(self._path / name), *options]
        if "n1" in self.nodes:
            command += ["--join", self.nodes["n1"].gossip]
        pipe = subprocess.PIPE
        process = subprocess.Popen(command, cwd=ROOT, stdin=pipe, stdout=pipe)
        self.processes[name] = process
        ready = self.read_line(name)
        self.nodes[name] = Node(process.pid, ready["gossip"], ready["window"])

    def read_line(self, name: str) -> dict[str, str]:
        output = self.processes[name].stdout
        assert output is not None
        return json.loads(output.readline())

    def kill(self, name: str) -> None:
        process = self.processes.pop(name)
        process.kill()
        process.communicate()

    def role(self, name: str) -> str:
        return self.nodes[name].json("/snapshot")["payload"]["voting"]["role"]


@pytest.fixture
def voters(tmp_path: Path) -> Iterator[Voters]:
    voters = Voters(tmp_path)
    yield voters
    for name in list(voters.processes):
        voters.kill(name)


@pytest.mark.slow
def test_rejected_copy_catches_up_with_restored(voters: Voters, tmp_path: Path) -> None:
    for name in ("n1", "n2", "n3"):
        voters.start(name)
    wait_until(lambda: all(voters.role(name) == "voter" for name in voters.nodes))
    voters.kill("n3")
    shutil.copytree(tmp_path / "n3", tmp_path / "backup")
    voters.start("n3")
    voters.kill("n2")  # With n2 down, the write needs an acknowledgement from n3.
    wait_until(lambda: voters.nodes["n1"].send("PUT", "/kv/k", b"v")[0] == 200)
    voters.start("n2")
    voters.kill("n3")
    shutil.rmtree(tmp_path / "n3")
    (tmp_path / "backup").rename(tmp_path / "n3")
    (tmp_path / "n3" / STAMP_FILE).unlink()  # Like a snapshot, the copy now has no evidence.

    voters.start("n3")
    assert voters.processes["n3"].wait(20) == 78
    assert voters.read_line("n3")["error"] == "older-copy"
    voters.kill("n3")

    voters.start("n3", "--restored")
    wait_until(lambda: voters.role("n3") == "voter")
    voters.kill("n1")
    wait_until(lambda: voters.nodes["n3"].get("/kv/k") == (200, b"v"))


@pytest.mark.slow
def test_copy_has_no_vote_until_it_has_caught_up(voters: Voters, tmp_path: Path) -> None:
    for name in ("n1", "n2", "n3"):
        voters.start(name)
    wait_until(lambda: all(voters.role(name) == "voter" for name in voters.nodes))
    voters.kill("n3")
    shutil.copytree(tmp_path / "n3", tmp_path / "backup")
    voters.start("n3")
    voters.kill("n2")  # With n2 down, the write needs an acknowledgement from n3.
    wait_until(lambda: voters.nodes["n1"].send("PUT", "/kv/k", b"v")[0] in (200, 201))
    voters.kill("n3")
    shutil.copytree(tmp_path / "backup", tmp_path / "n3", dirs_exist_ok=True)

    # n1 alone can't confirm a master, so n3 can't catch up, even after a crash.
    for _ in range(2):
        voters.start("n3")
        assert voters.role("n3") == "restored"
        voters.kill("n3")

    voters.start("n3")
    voters.start("n2")
    wait_until(lambda: voters.role("n3") == "voter")
    voters.kill("n1")
    wait_until(lambda: voters.nodes["n3"].get("/kv/k") == (200, b"v"))


@pytest.mark.slow
@pytest.mark.smoke
def test_restored_is_rejected_where_it_has_no_effect(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "cluster", "--json-errors", "--restored", "--name", "n1"]
    command += ["--architecture", "single", "--founders", "n1"]
    result = subprocess.run(
        [*command, "--data", str(tmp_path)], cwd=ROOT, capture_output=True, timeout=30, check=False
    )
    assert result.returncode == 2
    assert json.loads(result.stdout)["error"] == "restored-without-majority"
