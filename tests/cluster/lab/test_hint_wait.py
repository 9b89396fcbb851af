"""Tests that the local cluster (`Lab`) waits for hint delivery before a check for lost writes."""

from __future__ import annotations

import pytest

from cluster.lab import cluster
from cluster.lab.demo import Demo, DemoOptions
from cluster.values.members import Address


async def test_the_audit_waits_for_the_last_hint(monkeypatch: pytest.MonkeyPatch) -> None:
    show = Demo(DemoOptions(nodes=2), lambda _: None)
    for _ in range(2):
        slot = show.lab.nodes.create_node()
        slot.http_address = Address(f"{slot.name}:1")
    monkeypatch.setattr(show.lab.nodes, "running", show.lab.nodes.current_members)
    asked: list[Address] = []

    async def keeps_no_hints(window: Address) -> bool:
        asked.append(window)
        return window == "n1:1" or asked.count(window) == 3

    monkeypatch.setattr(cluster, "has_no_hints", keeps_no_hints)
    assert await show.lab.wait_for_hint_delivery()
    assert asked.count(Address("n2:1")) == 3


async def test_wait_for_hints_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    show = Demo(DemoOptions(nodes=1), lambda _: None)
    monkeypatch.setattr(cluster, "HINTS_TIMEOUT_NS", 100_000_000)
    monkeypatch.setattr(show.lab.nodes, "running", show.lab.nodes.current_members)
    show.lab.nodes.create_node().http_address = Address(
        "127.0.0.1:1"
    )  # Nothing listens on this port.
    assert not await show.lab.wait_for_hint_delivery()
