"""Tests of the order in which the lab reports and applies network faults, also if a node fails."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from itertools import groupby
from pathlib import Path
from types import SimpleNamespace

import pytest

from cluster.facts.envelope import Fact
from cluster.lab import links
from cluster.lab.lab_facts import LabError, LabFactEmitter
from cluster.lab.links import LabNetworkFaults
from cluster.lab.processes import LabNodes
from cluster.lab.undo import UndoStack
from cluster.values.members import Address, NodeId
from tests.cluster.runtime.failures import raises_kind

N1, N3 = NodeId("n1"), NodeId("n3")


class FakeNodes:
    """Three fake nodes that record the commands to cut links."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.cuts: dict[str, set[str]] = {}
        self.silent = ""
        self.history: list[str] = []
        """The type of each reported fact, and "request" for each request to a node."""
        nodes = LabNodes(Path("/nowhere"))
        for _ in range(3):
            node = nodes.create_node()
            node.http_address = Address(node.name)
            monkeypatch.setattr(node, "process", SimpleNamespace(paused=False))
        monkeypatch.setattr(links, "_fault", self._fault)
        self.links = LabNetworkFaults(nodes, LabFactEmitter(self._on_fact), UndoStack())

    def _on_fact(self, fact: Fact) -> None:
        self.history.append(type(fact.payload).__name__)

    async def _fault(self, window: str, kind: str, peers: Sequence[str] = (), **_amounts) -> None:
        self.history.append("request")
        await asyncio.sleep(0)
        if self.silent in (window, "all"):
            raise LabError(f"{window} does not answer", kind="no-answer")
        held = self.cuts.setdefault(window, set())
        (held.difference_update if kind == "heal" else held.update)(peers)


@pytest.mark.parametrize("is_answered", [True, False])
@pytest.mark.parametrize(
    ("inject", "end"),
    [
        pytest.param(lambda lab: lab.isolate(N3), lambda lab: lab.heal(N3), id="isolate"),
        pytest.param(lambda lab: lab.partition((N3,)), lambda lab: lab.heal(), id="partition"),
        pytest.param(
            lambda lab: lab.set_packet_loss(20), lambda lab: lab.set_packet_loss(0), id="loss"
        ),
        pytest.param(
            lambda lab: lab.set_packet_delay(N3, 5),
            lambda lab: lab.set_packet_delay(N3, 0),
            id="delay",
        ),
    ],
)
async def test_end_of_a_fault_is_reported_first_and_withdrawn_if_it_fails(
    inject, end, is_answered: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    fakes = FakeNodes(monkeypatch)
    await inject(fakes.links)
    expected = ["FaultInjected", "request", "FaultHealed", "request"]
    if is_answered:
        await end(fakes.links)
    else:
        fakes.silent = "all"
        with raises_kind(LabError, "no-answer"):
            await end(fakes.links)
        expected.append("FaultInjected")
    assert [step for step, _ in groupby(fakes.history)] == expected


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
