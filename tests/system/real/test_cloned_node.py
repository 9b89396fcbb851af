"""Tests of a copy of a real node that advertises the original's address, and of the marker of an
outdated data directory.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.compat.support import ROOT, Node, masterless, started
from tests.support.loopback import free_address

pytestmark = [pytest.mark.slow, pytest.mark.real]

KEYS = [f"/kv/key{number}" for number in range(20)]


class Cluster:
    """Three nodes that have accepted writes since n2's directory was copied to `older`."""

    def __init__(self, path: Path, stack: ExitStack) -> None:
        self.path = path
        self._original_stack = stack.enter_context(ExitStack())
        self.address = free_address()
        self.seed = self._start(stack, "n1")
        self._start(stack, "n3", "--join", self.seed.gossip)
        self.start_original()
        self.seed.send("PUT", "/kv/first?w=3", b"v")
        self.stop_original()
        shutil.copytree(path / "n2", path / "older")
        self.start_original()
        for key in KEYS:
            assert self.original.send("PUT", f"{key}?w=3", b"v")[0] < 300

    def _start(self, stack: ExitStack, name: str, *options: str) -> Node:
        command = ("node", "--name", name, "--data", self.path / name, *options)
        return stack.enter_context(started(1, *command))[0]

    def start_original(self) -> None:
        options = ("--gossip", self.address, "--join", self.seed.gossip)
        self.original = self._start(self._original_stack, "n2", *options)
        masterless("status", self.original.http, "--wait", 90)

    def stop_original(self) -> None:
        self._original_stack.close()

    def error_of(self, directory: str, *options: str) -> str:
        """Run n2 from a directory until it exits, and return its error code."""
        command = [sys.executable, "-m", "cluster", "--json-errors", "--name", "n2", *options]
        command += ["--data", str(self.path / directory), "--join", self.seed.gossip]
        result = subprocess.run(command, cwd=ROOT, capture_output=True, timeout=90, check=False)
        return json.loads(result.stdout.splitlines()[-1])["error"]

    def check_original(self) -> None:
        masterless("status", self.original.http, "--wait", 90)
        assert {self.original.get(f"{key}?here=1")[0] for key in KEYS} == {200}
        assert not (self.path / "n2/older-copy").exists()


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    with ExitStack() as stack:
        yield Cluster(tmp_path, stack)


def test_copy_that_advertises_the_original_exits_alone(cluster: Cluster) -> None:
    assert cluster.error_of("older", "--advertise", cluster.address) == "older-copy"
    cluster.check_original()


def test_empty_directory_that_advertises_the_original_exits_alone(cluster: Cluster) -> None:
    assert cluster.error_of("empty", "--advertise", cluster.address) == "name-taken"
    cluster.check_original()


def test_manual_keeps_the_data_of_a_wrongly_marked_directory(cluster: Cluster) -> None:
    marker = cluster.path / "n2/older-copy"
    cluster.stop_original()
    marker.touch()
    assert cluster.error_of("n2") == "older-copy"
    assert marker.exists()

    counts = masterless("commits", "--json", cluster.path / "n2", cluster.path / "older")
    marked, other = (row["commits"] for row in json.loads(counts)["directories"])
    assert marked > other
    marker.unlink()
    cluster.start_original()
    cluster.check_original()
