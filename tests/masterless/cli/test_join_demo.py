"""Tests of a `node` that joins a listed demo."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from cluster.facts.envelope import Fact
from cluster.facts.observer import ProcessObserved
from cluster.observe.sources.own_clusters import ClusterListing
from tests.compat.support import ROOT, Node, started, wait_until
from tests.support.loopback import free_address

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.fixture
def demo(tmp_path: Path) -> Iterator[Node]:
    command = ("node", "--name", "n1", "--data", tmp_path / "n1", "--partitions", 8)
    with started(1, *command) as (node,), closing(ClusterListing("demo")) as listing:
        process = ProcessObserved("n1", "running", node.pid, node.http)
        listing.on_fact(Fact("lab", 1, 1, 1, 1, process))
        yield node


def guest(data: Path, seed: str) -> list[str]:
    return ["node", "--name", "guest", "--data", str(data), "--join", seed]


def test_node_takes_the_number_of_the_demo_at_each_start(demo: Node, tmp_path: Path) -> None:
    for seed in (demo.gossip, demo.gossip.replace("127.0.0.1", "localhost")):
        with started(1, *guest(tmp_path / "guest", seed)) as (node,):
            wait_until(lambda: node.gossip.encode() in demo.get("/snapshot")[1])


@pytest.mark.parametrize("is_stored", [False, True])
def test_explicit_or_stored_number_is_kept(demo: Node, tmp_path: Path, is_stored: bool) -> None:
    data, options = tmp_path / "guest", ["--partitions", "64"]
    if is_stored:
        with started(1, *guest(data, free_address())):
            options = []
    command = [sys.executable, ROOT / "masterless/__main__.py", *guest(data, demo.gossip), *options]
    result = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert (result.returncode, "--partitions" in result.stderr) == (78, True)
    assert json.loads((data / "node.json").read_text("utf-8"))["partitions"] == 64


def test_node_with_another_cluster_name_prints_the_demos_name(demo: Node, tmp_path: Path) -> None:
    data, options = tmp_path / "guest", ["--cluster", "other", "--exit-on-eof"]
    command = [sys.executable, ROOT / "masterless/__main__.py", *guest(data, demo.gossip), *options]
    result = subprocess.run(
        command, input="", capture_output=True, text=True, timeout=60, check=False
    )
    assert "--cluster masterless " in result.stderr
    assert json.loads((data / "node.json").read_text("utf-8"))["partitions"] == 64
