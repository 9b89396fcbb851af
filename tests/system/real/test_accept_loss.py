"""Tests of `status` and `forget --accept-loss` after real nodes have lost data."""

from __future__ import annotations

import json
import re
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest

import masterless
from tests.support.loopback import free_port

pytestmark = [pytest.mark.real, pytest.mark.slow]
VALUE = b"precious-value-0123456789"


def run(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        (sys.executable, f"{masterless.ROOT}/masterless/__main__.py", *words),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=90,
        check=False,
    )


def accept_loss(address: str, *options: str) -> dict[str, Any]:
    return json.loads(run("forget", "--accept-loss", "--at", address, "--json", *options).stdout)


def test_status_reports_lost_partitions_until_the_loss_is_accepted() -> None:
    with masterless.LocalCluster(4) as cluster:
        address = cluster.address("n1")
        assert not accept_loss(address, "--yes")["done"]
        for node in ("n2", "n3", "n4"):
            cluster.wipe(node)
        for node in ("n2", "n3", "n4"):
            cluster.start(node)
        cluster.wait_until_ready()
        assert run("forget", "--accept-loss", "--at", address).returncode == 2
        assert accept_loss(address)["partitions"]
        status = run("status", address)
        assert status.returncode == 1
        assert "--accept-loss" in status.stdout
        assert accept_loss(address, "--yes")["done"]
        assert run("status", address, "--wait", "30").returncode == 0


def test_corrupt_record_blocks_one_key_until_the_loss_is_accepted(tmp_path: Path) -> None:
    with masterless.LocalCluster(3, architecture="majority", data=tmp_path) as cluster:
        cluster.client().put("deed", VALUE)
        files = {node: next((tmp_path / node).rglob("data.mdb")) for node in cluster.nodes}
        deadline = time.monotonic() + 20
        while not all(VALUE in file.read_bytes() for file in files.values()):
            assert time.monotonic() < deadline
            time.sleep(0.05)
        master = next(iter(masterless.inspect(cluster.addresses).view.nodes.values())).rule.master
        follower = next(node for node in cluster.nodes if node != master)
        with files[follower].open("r+b") as disk:
            for match in re.finditer(VALUE, disk.read()):
                disk.seek(match.start())
                disk.write(b"P")
        cluster.kill(master)
        client = cluster.client(follower, retry_for=20)
        client.put("other", "x")
        assert accept_loss(cluster.address(follower), "--yes")["blocked_keys"] == 1
        assert client.get("deed").value == VALUE


@pytest.mark.parametrize("words", [(), ("n1", "--accept-loss")])
def test_forget_needs_either_nodes_or_the_option(words: tuple[str, ...]) -> None:
    result = run("forget", *words, "--at", f"127.0.0.1:{free_port()}")
    assert result.returncode == 2
    assert "--accept-loss" in result.stderr
