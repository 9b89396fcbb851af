"""Tests of real nodes with a cluster secret: rotation, upgrades and changes of address."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from time import monotonic, sleep
from typing import Any

import pytest

from tests.support.loopback import free_address

pytestmark = [pytest.mark.real, pytest.mark.slow]

OLD, NEW, OTHER = ("old " * 8, "new " * 8, "another " * 4)
ROOT = Path(__file__).parents[3]
NAMES = ("n1", "n2", "n3")


class RunningNode:
    """A node with its own secret file, as on a separate host."""

    def __init__(
        self,
        path: Path,
        name: str,
        secret: str,
        seeds: tuple[str, ...],
        gossip: str | None = None,
        program: Path = ROOT,
    ) -> None:
        self.name = name
        self.secret = path / f"{name}.secret"
        self.secret.write_text(secret)
        self.said = path / f"{name}.err"
        command = [sys.executable, "-m", "cluster", "--name", name, "--data", str(path / name)]
        command += ["--exit-on-eof", "--secret-file", str(self.secret)]
        command += ["--gossip", gossip or free_address()]
        for seed in seeds:
            command += ["--join", seed]
        with self.said.open("wb") as errors:
            self.process = subprocess.Popen(
                command, cwd=program, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors
            )
        assert self.process.stdout is not None
        self.ready: dict[str, Any] = json.loads(self.process.stdout.readline())

    def ask(self, path: str, body: bytes | None = None) -> tuple[int, bytes]:
        method = "GET" if body is None else "PUT"
        request = urllib.request.Request(
            f"http://{self.ready['window']}{path}", data=body, method=method
        )
        try:
            with urllib.request.urlopen(request, timeout=6) as answer:
                return answer.status, answer.read()
        except urllib.error.HTTPError as error:
            return error.code, error.read()

    def alive(self) -> set[str]:
        members = json.loads(self.ask("/snapshot")[1])["payload"]["members"]
        return {m["claim"]["name"] for m in members if m["claim"]["state"] == 0}

    def received(self, kind: str) -> int:
        """Return how many messages of one kind the node has received."""
        metric = rf'^masterless_messages_received_total{{.*kind="{kind}".*}} (\d+)'
        found = re.search(metric, self.ask("/metrics")[1].decode(), re.MULTILINE)
        return int(found[1]) if found else 0

    def end(self) -> None:
        self.process.kill()
        self.process.communicate()


def until(condition: Callable[[], bool]) -> None:
    deadline = monotonic() + 30
    while not condition():
        assert monotonic() < deadline
        sleep(0.05)


@pytest.fixture
def nodes() -> Iterator[list[RunningNode]]:
    running: list[RunningNode] = []
    yield running
    for node in running:
        node.end()


def start_cluster(nodes: list[RunningNode], path: Path, program: Path = ROOT) -> None:
    for name in NAMES:
        seeds = tuple(node.ready["gossip"] for node in nodes)
        nodes.append(RunningNode(path, name, OLD, seeds, program=program))


def wait_until_connected(nodes: list[RunningNode]) -> None:
    """Wait until every pair of nodes communicates directly, over both TCP and UDP."""
    names = {node.name for node in nodes}
    until(lambda: all(node.alive() >= names for node in nodes))
    for node in nodes:
        until(lambda n=node: n.ask(f"/kv/{monotonic()}?w=3&pw=3", b"1")[0] in (200, 201))

    def probes_succeed_directly() -> bool:
        indirect = [node.received("pingreq") for node in nodes]
        for node, acks in [(node, node.received("ack")) for node in nodes]:
            until(lambda n=node, before=acks: n.received("ack") >= before + 2 * len(nodes))
        return indirect == [node.received("pingreq") for node in nodes]

    until(probes_succeed_directly)


def test_nodes_without_seeds_reconnect_after_exchanging_addresses(
    nodes: list[RunningNode], tmp_path: Path
) -> None:
    start_cluster(nodes, tmp_path)
    wait_until_connected(nodes)
    addresses = [node.ready["gossip"] for node in nodes]
    while nodes:
        nodes.pop().end()
    for name, gossip in zip(NAMES, addresses[1:] + addresses[:1], strict=True):
        nodes.append(RunningNode(tmp_path, name, OLD, (), gossip))
    wait_until_connected(nodes)


def test_new_node_joins_at_the_address_of_a_dead_member(
    nodes: list[RunningNode], tmp_path: Path
) -> None:
    start_cluster(nodes, tmp_path)
    wait_until_connected(nodes)
    dead = nodes.pop()
    dead.end()
    nodes.append(
        RunningNode(tmp_path, "n4", OLD, (nodes[0].ready["gossip"],), dead.ready["gossip"])
    )
    until(lambda: all(node.alive() == {"n1", "n2", "n4"} for node in nodes))
    wait_until_connected(nodes)


def test_secret_rotates_while_a_node_is_paused_and_other_secrets_are_rejected(
    tmp_path: Path,
) -> None:
    nodes: list[RunningNode] = []
    try:
        for name in ("n1", "n2", "n3"):
            seeds = tuple(node.ready["gossip"] for node in nodes)
            nodes.append(RunningNode(tmp_path, name, OLD, seeds))
        n1, n2, n3 = nodes
        names = {"n1", "n2", "n3"}
        until(lambda: all(node.alive() == names for node in nodes))
        until(lambda: n1.ask("/kv/before", b"1")[0] in (200, 201))

        os.kill(n3.process.pid, signal.SIGSTOP)
        until(lambda: n1.alive() == n2.alive() == {"n1", "n2"})
        for lines in (f"{OLD}\n{NEW}\n", f"{NEW}\n{OLD}\n"):
            for node in (n1, n2):
                node.secret.write_text(lines)
            sleep(0.6)  # Wait for the nodes to reload the secret file.
        until(lambda: n1.ask("/kv/meanwhile", b"2")[0] in (200, 201))
        os.kill(n3.process.pid, signal.SIGCONT)
        until(lambda: all(node.alive() == names for node in nodes))
        until(lambda: n3.ask("/kv/meanwhile") == (200, b"2"))

        for node in (n3, n1, n2):
            node.secret.write_text(f"{NEW}\n")
        outsider = RunningNode(tmp_path, "n4", OTHER, (n1.ready["gossip"],))
        nodes.append(outsider)
        until(lambda: "masterless: n4: 127.0.0.1 " in outsider.said.read_text())
        until(lambda: bool(json.loads(outsider.ask("/snapshot")[1])["payload"]["other_secrets"]))
        until(lambda: all(node.alive() == names for node in (n1, n2, n3)))
        assert outsider.alive() == {"n4"}
        until(lambda: n3.ask("/kv/before") == (200, b"1"))
    finally:
        for node in nodes:
            node.end()
