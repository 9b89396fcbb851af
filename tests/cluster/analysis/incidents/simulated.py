"""Generates the facts of a simulated cluster under scripted faults."""

from __future__ import annotations

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.session import InteractiveSim
from cluster.values.fault_actions import parse_fault


def facts_of(*steps: str | int, nodes: int = 5, seed: int = 1) -> list[Fact]:
    simulation = InteractiveSim(Setup(seed, nodes, rooms=0, answers_per_s=0, partitions=16))
    facts: list[Fact] = []
    for step in (3, *steps):
        if isinstance(step, str):
            simulation.apply_action(parse_fault(step))
        else:
            simulation.world.run(simulation.world.now + step * SECOND)
        facts += simulation.take_facts()
    return facts
