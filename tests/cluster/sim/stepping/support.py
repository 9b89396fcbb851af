"""Helpers that control an interactive simulation with text commands, such as "kill n3"."""

from __future__ import annotations

from cluster.config import SECOND, ArchitectureName
from cluster.sim.interactive.commands import Setup, UserAction
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.interactive.session import InteractiveSim
from cluster.sim.simulator import START
from cluster.sim.stepping.steps import StepState, parse_step
from cluster.values.fault_actions import FAULT_VERBS, parse_fault
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId


def action(simulation: InteractiveSim, line: str) -> UserAction:
    """Parse `put NODE KEY VALUE`, `get NODE KEY`, `delete NODE KEY`, a fault or a step command."""
    verb, *words = line.split()
    if verb == "put" or verb == "get" or verb == "delete":
        node, key, *value = words
        number = len(simulation.done) + 1
        return ManualRequest(number, KeyRequest(verb, key, "".join(value), NodeId(node)))
    return parse_fault(line) if verb in FAULT_VERBS else parse_step(line)


def play(simulation: InteractiveSim, script: str) -> StepState:
    """Run semicolon-separated commands, and return the state of step mode, in which the user
    delivers or drops each message.
    """
    for line in script.split(";"):
        simulation.apply_action(action(simulation, line))
    state = simulation.stepper.state()
    assert state is not None
    return state


def stepping(
    architecture: ArchitectureName = "masterless", seed: int = 1, answers_per_s: float = 0
) -> InteractiveSim:
    """Return a simulated five-node cluster that is paused for message-by-message stepping.

    The key `cat` has the value `old`. In the `masterless` architecture, the key's replicas are on
    n4, n5 and n3.
    """
    simulation = InteractiveSim(Setup(seed, 5, "calm", 0, 0, architecture, answers_per_s))
    simulation.world.run(START + 4 * SECOND)
    simulation.apply_action(action(simulation, "put n4 cat old"))
    simulation.world.run(START + 5 * SECOND)
    simulation.requests.take_results()
    play(simulation, "step")
    return simulation
