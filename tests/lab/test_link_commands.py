"""Tests that a network partition can be healed while it is being injected, or after a failed heal."""

from __future__ import annotations

import asyncio
from pathlib import Path
from types import SimpleNamespace

import pytest

from cluster.lab import links
from cluster.lab.lab_facts import LabError, LabFactEmitter
from cluster.lab.links import LabNetworkFaults
from cluster.lab.processes import LabNodes
from cluster.lab.undo import UndoStack
from cluster.values.members import Address, NodeId
from tests.runtime.failures import raises_kind

N1, N3 = NodeId("n1"), NodeId("n3")


class FakeNodes:
    """Three fake nodes that record the commands to cut links."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.cuts: dict[str, set[str]] = {}
        self.silent = ""
        nodes = LabNodes(Path("/nowhere"))
        for _ in range(3):
            node = nodes.create_node()
            node.http_address = Address(node.name)
            monkeypatch.setattr(node, "process", SimpleNamespace(paused=False))
        monkeypatch.setattr(links, "_fault", self._fault)
        self.links = LabNetworkFaults(nodes, LabFactEmitter(lambda _fact: None), UndoStack())

    async def _fault(self, window: str, kind: str, peers: list[str]) -> None:
        await asyncio.sleep(0)
        if window == self.silent:
            raise LabError(f"{window} does not answer", kind="no-answer")
        held = self.cuts.setdefault(window, set())
        (held.difference_update if kind == "heal" else held.update)(peers)


async def test_heal_during_a_pending_cut_restores_all_links(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    fakes = FakeNodes(monkeypatch)
    cutting = asyncio.create_task(fakes.links.isolate(N3))
    await asyncio.sleep(0)
    await fakes.links.heal()
    await cutting
    assert not any(fakes.cuts.values())


async def test_heal_fails_if_one_end_does_not_respond(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    fakes = FakeNodes(monkeypatch)
    await fakes.links.isolate(N3)
    fakes.silent = N1
    with raises_kind(LabError, "no-answer", "n1"):
        await fakes.links.heal()
    fakes.silent = ""
    await fakes.links.heal()
    assert not any(fakes.cuts.values())
