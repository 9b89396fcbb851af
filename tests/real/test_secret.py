"""Tests of rotating the cluster secret while one node is paused."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path
from time import monotonic, sleep
from typing import Any

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.xdist_group("real")]

OLD, NEW, OTHER = ("old " * 8, "new " * 8, "another " * 4)


class RunningNode:
    """A node with its own secret file, as on a separate host."""

    def __init__(self, path: Path, name: str, secret: str, seeds: tuple[str, ...]) -> None:
        self.secret = path / f"{name}.secret"
        self.secret.write_text(secret)
        self.said = path / f"{name}.err"
        command = [sys.executable, "-m", "cluster", "--name", name, "--data", str(path / name)]
        command += ["--stdin-guard", "--secret-file", str(self.secret)]
        for seed in seeds:
            command += ["--join", seed]
        with self.said.open("wb") as errors:
            self.process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors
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

    def end(self) -> None:
        self.process.kill()
        self.process.communicate()


def until(condition: Callable[[], bool]) -> None:
    deadline = monotonic() + 30
    while not condition():
        assert monotonic() < deadline
        sleep(0.05)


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
            sleep(0.6)  # Nodes check the file on each pulse.
        until(lambda: n1.ask("/kv/meanwhile", b"2")[0] in (200, 201))
        os.kill(n3.process.pid, signal.SIGCONT)
        until(lambda: all(node.alive() == names for node in nodes))
        until(lambda: n3.ask("/kv/meanwhile") == (200, b"2"))

        for node in (n3, n1, n2):
            node.secret.write_text(f"{NEW}\n")
        stranger = RunningNode(tmp_path, "n4", OTHER, (n1.ready["gossip"],))
        nodes.append(stranger)
        until(lambda: "masterless: n4: 127.0.0.1 " in stranger.said.read_text())
        until(lambda: bool(json.loads(stranger.ask("/snapshot")[1])["payload"]["other_secrets"]))
        until(lambda: all(node.alive() == names for node in (n1, n2, n3)))
        assert stranger.alive() == {"n4"}
        until(lambda: n3.ask("/kv/before") == (200, b"1"))
    finally:
        for node in nodes:
            node.end()
