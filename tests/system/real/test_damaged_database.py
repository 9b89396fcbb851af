"""Tests that a node names a damaged database after a crash, and that it can be rebuilt."""

from __future__ import annotations

import json
import resource
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster.lab.processes import node_environment
from cluster.runtime.storage.crash_trace import has_crashed
from cluster.runtime.storage.store import Store
from tests.compat.support import Node, masterless, wait_until
from tests.support.loopback import free_address

pytestmark = [pytest.mark.slow, pytest.mark.real]

NAMES = ("n1", "n2", "n3")
KEYS = [f"key{number}" for number in range(120)]
EXITS_WITHIN_S = 120
PAGE_BYTES = resource.getpagesize()


class Nodes:
    """Node processes that keep their data directories and addresses across restarts."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self.options: list[str] = []
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.nodes: dict[str, Node] = {}

    def start(self, name: str, *options: str) -> dict[str, str]:
        """Start a node, and return its first line of JSON, which is empty after a crash."""
        self.kill(name)
        command = [sys.executable, "-m", "cluster", "--exit-on-eof", "--json-errors"]
        command += ["--name", name, "--data", str(self._path / name), *self.options, *options]
        if known := self.nodes.get(name):
            command += ["--gossip", known.gossip, "--http", known.http]
        else:
            command += ["--gossip", free_address(), "--http", free_address()]
        pipe = subprocess.PIPE
        process = subprocess.Popen(
            command, cwd=self._path, env=node_environment(), stdin=pipe, stdout=pipe
        )
        self.processes[name] = process
        assert process.stdout is not None
        line = json.loads(process.stdout.readline() or "{}")
        if "gossip" in line:
            self.nodes[name] = Node(process.pid, line["gossip"], line["window"])
        return line

    def exit_status(self, name: str) -> int:
        return self.processes[name].wait(EXITS_WITHIN_S)

    def kill(self, name: str) -> None:
        if process := self.processes.pop(name, None):
            process.kill()
            process.communicate()

    def fill(self, name: str) -> None:
        node = self.nodes[name]
        for key in KEYS:
            wait_until(lambda key=key: node.send("PUT", f"/kv/{key}", value(key))[0] == 200)


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[Nodes]:
    nodes = Nodes(tmp_path)
    yield nodes
    for name in list(nodes.processes):
        nodes.kill(name)


def value(key: str) -> bytes:
    return f"value of {key}.".encode() * 40


def zero_pages_of(key: str, file: Path) -> None:
    """Overwrite the page that stores a key, and its free copies."""
    data = file.read_bytes()
    with file.open("r+b") as pages:
        for offset in range(0, len(data), PAGE_BYTES):
            if value(key) in data[offset : offset + PAGE_BYTES]:
                pages.seek(offset)
                pages.write(bytes(PAGE_BYTES))


def stored_keys(path: Path) -> set[bytes]:
    """Return the keys on the disk of a stopped node, if their values are right."""
    identity = json.loads((path / "node.json").read_bytes())
    store = Store(path, identity["name"], identity["cluster"], identity["partitions"])
    keys: set[bytes] = set()
    for partition in range(identity["partitions"]):
        for key, record in store.scan(partition, b"", 1 << 30):
            if value(key.decode()) in [sibling.value for sibling in record.versions.siblings]:
                keys.add(key)
    store.close()
    return keys


def check_that_damage_is_reported(nodes: Nodes, name: str, file: Path) -> None:
    damaged = file.read_bytes()
    for _ in range(2):
        failure = nodes.start(name)
        assert (failure.get("error"), nodes.exit_status(name)) == ("store-damaged", 78)
        assert str(file) in failure["detail"]
    assert file.read_bytes() == damaged


@pytest.mark.parametrize(
    ("architecture", "damaged"),
    [
        ("masterless", "n3"),
        ("majority", "n3"),
        pytest.param("masterless", "n1", marks=pytest.mark.sweep),
        pytest.param("majority", "n1", marks=pytest.mark.sweep),
        pytest.param("failover", "n1", marks=pytest.mark.sweep),
        pytest.param("failover", "n3", marks=pytest.mark.sweep),
    ],
)
def test_node_that_crashed_at_start_reports_the_damage_and_is_rebuilt(
    nodes: Nodes, architecture: str, damaged: str, tmp_path: Path
) -> None:
    if architecture != "masterless":
        nodes.options = ["--architecture", architecture, "--founders", ",".join(NAMES)]
    nodes.start("n1")
    for name in ("n2", "n3"):
        nodes.start(name, "--join", nodes.nodes["n1"].gossip)
    survivor = nodes.nodes["n2"]
    masterless("status", survivor.http, "--wait", 90)
    nodes.fill("n2")
    file = tmp_path / damaged / "data.mdb"
    wait_until(lambda: value(KEYS[-1]) in file.read_bytes())
    nodes.kill(damaged)

    for key in KEYS[:3]:  # LMDB reports an error instead of crashing on the table's first page.
        zero_pages_of(key, file)
    nodes.start(damaged)
    assert nodes.exit_status(damaged) in (-signal.SIGABRT, 78)
    check_that_damage_is_reported(nodes, damaged, file)

    file.rename(file.with_name("data.mdb.damaged"))
    assert "gossip" in nodes.start(damaged, "--join", survivor.gossip)
    masterless("status", survivor.http, "--wait", 90)
    nodes.kill(damaged)
    assert stored_keys(file.parent) == {key.encode() for key in KEYS}


def test_crash_of_a_running_node_is_reported_at_the_next_start(
    nodes: Nodes, tmp_path: Path
) -> None:
    """The file shrinks below the memory map, so LMDB's next access causes SIGBUS."""
    nodes.options = ["--replicas", "1"]
    nodes.start("n1")
    nodes.fill("n1")
    file = tmp_path / "n1" / "data.mdb"
    with file.open("r+b") as pages:
        pages.truncate(2 * PAGE_BYTES)
    with pytest.raises(ConnectionError):
        nodes.nodes["n1"].get("/kv/unknown")
    assert nodes.exit_status("n1") == -signal.SIGBUS
    assert has_crashed(file.parent)
    check_that_damage_is_reported(nodes, "n1", file)


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGABRT, signal.SIGSEGV])
def test_intact_database_opens_after_any_signal(
    nodes: Nodes, number: signal.Signals, tmp_path: Path
) -> None:
    nodes.options = ["--replicas", "1"]
    nodes.start("n1")
    nodes.fill("n1")
    nodes.processes["n1"].send_signal(number)
    assert nodes.exit_status("n1") == -number
    assert has_crashed(tmp_path / "n1") == (number != signal.SIGKILL)

    nodes.start("n1")
    wait_until(lambda: nodes.nodes["n1"].get(f"/kv/{KEYS[0]}") == (200, value(KEYS[0])))
    assert not has_crashed(tmp_path / "n1")
