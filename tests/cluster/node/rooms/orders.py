"""Simulated clusters with one room whose state is a list of orders."""

from __future__ import annotations

from typing import Any

import masterless
from cluster.config import DEMO
from cluster.protocol.store.ring import build_architecture_ring, partition_of
from cluster.values.rooms import Durability, room_key

NODES = ("n1", "n2", "n3", "n4", "n5")
FAILURES = (masterless.RequestError, masterless.OutcomeUnknownError)


class Orders(masterless.JsonRoom):
    name = "orders"

    def handle_call(self, state: dict[str, Any], message: Any, room: Any) -> Any:
        if "add" in message:
            state.setdefault("items", []).append(message["add"])
        return state.get("items", [])


class Concatenated(Orders):
    """A room whose `merge` isn't idempotent."""

    name = "concatenated"

    def merge(self, a: dict[str, Any], b: dict[str, Any]) -> dict[str, Any]:
        return {"items": a.get("items", []) + b.get("items", [])}


def start(
    kind: str = "orders", keep: Durability = "checkpoint", nodes: int = 5
) -> tuple[masterless.Simulation, tuple[str, ...]]:
    """Return a cluster with a room that has one item, and the owners of its record, home first."""
    simulation = masterless.Simulation(nodes, seed=1, rooms=[Orders, Concatenated])
    simulation.client().open_room("shop", kind, keep=keep)
    simulation.client().call_room("shop", {"add": "first"})
    return simulation, owners_of_shop(simulation.nodes)


def owners_of_shop(nodes: tuple[str, ...]) -> tuple[str, ...]:
    ring = build_architecture_ring(DEMO.architecture, DEMO.ring, nodes)
    return ring.owners[partition_of(room_key("shop"), ring.partitions)]


def add(simulation: masterless.Simulation, *nodes: str) -> list[str]:
    """Add each node's name through that node, and return the names that were acknowledged."""
    acknowledged: list[str] = []
    for node in nodes:
        try:
            simulation.client(node).call_room("shop", {"add": node})
        except FAILURES:
            continue
        acknowledged.append(node)
    return acknowledged


def items_after_healing(simulation: masterless.Simulation) -> list[str]:
    simulation.heal()
    simulation.run(15)
    return simulation.client().call_room("shop", {}).value
