"""Fixtures that start two connected Erlang nodes with fakes of Horde, PubSub and libring."""

import asyncio
import subprocess
from pathlib import Path
from random import Random
from typing import NamedTuple

import pytest

from masterless.adapters.erlang.adapter import ErlangAdapter
from tests.masterless.adapters.erlang.beams import Beam, beams


class Shop(NamedTuple):
    a: Beam
    b: Beam
    adapter: ErlangAdapter


@pytest.fixture(scope="session")
def stand_ins(tmp_path_factory):
    directory = tmp_path_factory.mktemp("ebin")
    sources = (Path(__file__).parent / "stand_ins").glob("*.erl")
    subprocess.run(["erlc", "-o", directory, *sources], check=True, timeout=50)
    return directory


@pytest.fixture
async def shop(tmp_path, stand_ins, monkeypatch):
    """Yield two Erlang nodes, and an adapter that reports a problem once it has lasted a second."""
    package = "masterless.adapters.erlang.elixir"
    monkeypatch.setattr(f"{package}.health.checker.CONVERGES_US", 1_000_000)
    monkeypatch.setattr(f"{package}.health.processes.CALL_S", 1.0)
    monkeypatch.setattr(f"{package}.node.CALL_S", 1.0)
    async with beams(tmp_path) as cluster:
        a, b = await asyncio.gather(
            *(cluster.node(f"{name}@127.0.0.1", "-pa", str(stand_ins)) for name in "ab")
        )
        assert await a.evaluate(f"net_kernel:connect_node('{b.name}'), global:sync()") == "ok"
        adapter = ErlangAdapter([a.name, b.name], cluster.epmd, cluster.cookie, Random(1))
        try:
            yield Shop(a, b, adapter)
        finally:
            await adapter.close()
