"""Tests that only the temporary cluster of a demo skips the flush to the device."""

from __future__ import annotations

import argparse
import asyncio
from pathlib import Path

import pytest

import masterless
from cluster.lab.cluster import Lab, LabOptions
from cluster.lab.demo import Demo, DemoOptions, UpCommand, UpOptions
from cluster.lab.lab_facts import LabFactEmitter
from cluster.lab.processes import NodeLaunchOptions
from cluster.runtime.options import add_arguments
from cluster.runtime.storage.store import Store

FLAG = "--temporary-data"


class LaunchedError(Exception):
    """Raised instead of starting a node. Its argument is the node's command line."""


@pytest.fixture
def no_processes(monkeypatch: pytest.MonkeyPatch) -> None:
    async def start_node(launch: NodeLaunchOptions, *_arguments: object) -> None:
        raise LaunchedError(launch.command_line())

    monkeypatch.setattr("cluster.lab.cluster.start_node", start_node)
    monkeypatch.setattr("cluster.lab.cluster.new_fork_server", lambda: None)


def demo_lab(**options) -> Lab:
    return Demo(DemoOptions(**options), lambda _fact: None).lab


@pytest.mark.slow
@pytest.mark.usefixtures("no_processes")
@pytest.mark.parametrize(
    ("start", "is_temporary"),
    [
        pytest.param(lambda _: demo_lab().start(), True, id="demo"),
        pytest.param(lambda data: demo_lab(data=data).start(), False, id="demo-with-kept-data"),
        pytest.param(lambda _: UpCommand(UpOptions(3), len, len).run(), False, id="up"),
        pytest.param(
            lambda _: Lab(LabOptions(), LabFactEmitter(id)).start(), False, id="benchmark"
        ),
    ],
)
async def test_only_a_temporary_demo_skips_the_flush(start, is_temporary, tmp_path: Path) -> None:
    with pytest.raises(LaunchedError) as launched:
        await start(str(tmp_path))
    assert (FLAG in launched.value.args[0]) == is_temporary


@pytest.mark.usefixtures("no_processes")
def test_local_cluster_keeps_the_flush() -> None:
    with pytest.raises(LaunchedError) as launched, masterless.LocalCluster(3):
        pass
    assert FLAG not in launched.value.args[0]


def test_node_command_has_no_option_to_skip_the_flush() -> None:
    parser = argparse.ArgumentParser()
    add_arguments(parser)
    _, unknown = parser.parse_known_args(["--name", "n1", "--data", "d", FLAG])
    assert unknown == [FLAG]


@pytest.mark.parametrize(("options", "flushes"), [({}, True), ({"is_temporary": True}, False)])
def test_store_flushes_unless_it_is_temporary(options, flushes: bool, tmp_path: Path) -> None:
    store = Store(tmp_path, "n1", "test", 64, **options)
    try:
        assert store._env.flags()["sync"] == flushes
    finally:
        store.close()


@pytest.mark.slow
@pytest.mark.real
async def test_temporary_demo_keeps_every_write_if_all_nodes_are_killed() -> None:
    lab = demo_lab(nodes=3)
    keys = [f"key{number}" for number in range(50)]

    def client() -> masterless.AsyncClient:
        return masterless.AsyncClient(list(lab.http_addresses_by_node().values()), retry_for=60)

    try:
        await lab.start()
        assert await lab.wait_until_serving()
        async with client() as writer:
            for key in keys:
                await writer.put(key, key)
            await asyncio.gather(*(lab.apply("kill", name) for name in lab.nodes.names()))
        for name in lab.nodes.names():
            await lab.apply("start", name)
        assert await lab.wait_until_serving()
        async with client() as reader:
            assert [(await reader.get(key)).text for key in keys] == keys
    finally:
        await lab.stop()
