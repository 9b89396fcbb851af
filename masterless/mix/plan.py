"""The faults of `mix --check`: those of `--inject`, or the standard series."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from cluster.lab.beam.cluster import unsupported_fault_message
from cluster.lab.beam.options import BeamOptions
from cluster.values.fault_actions import FaultAction
from cluster.values.members import NodeId
from masterless.cli.commands.sim_recording import parse_fault_plan, parse_planned_fault
from masterless.cli.errors import OptionError

REACTION_S: Final = 5.0
"""Seconds that a fault of the standard series continues after the nodes have noticed it."""
BUSIEST: Final = NodeId("*")
"""Stands for the node that ran the most named processes when the cluster last settled. Each
repetition in a step stands for the next busiest node.
"""
START_ALONE: Final = "start-alone"


class FaultStep(NamedTuple):
    fault: FaultAction
    at_s: float = 0.0
    """The earliest time of the step, in seconds since the cluster first settled."""
    hold_s: float = 0.0
    """Seconds to wait after the step."""
    settles: bool = False
    """Whether the cluster must settle after the step."""
    alone: bool = False
    """Whether a `start` lets the application start before the node has peers."""
    continues: bool = False
    """Whether the next step belongs to the same fault, although the cluster settles in between."""
    title: str = ""
    """The name of the fault that this step ends. If it is empty, the report lists the commands."""
    before: Callable[[], None] | None = None
    """A function to call just before the step is injected."""

    def fault_for(self, nodes_by_load: Sequence[NodeId]) -> FaultAction:
        """Return the fault with a node in the place of each `BUSIEST`."""
        nodes = iter(nodes_by_load)
        return self.fault.with_node_names(lambda name: next(nodes) if name == BUSIEST else name)

    def command_for(self, nodes_by_load: Sequence[NodeId]) -> str:
        """Return the step as `--inject` accepts it."""
        fault = self.fault_for(nodes_by_load)
        return f"{START_ALONE} {fault.nodes[0]}" if self.alone else fault.text


class Schedule:
    """Postpones all later steps when a step is late, so that no fault is shorter than planned."""

    def __init__(self) -> None:
        self._delay_s = 0.0

    def due_second(self, step: FaultStep) -> float:
        return step.at_s + self._delay_s

    def record(self, step: FaultStep, *, began_s: float, ended_s: float) -> None:
        """Note when a step ran. The downtime after a `leave` begins only when the node has exited."""
        second = ended_s if step.fault.order == "leave" else began_s
        self._delay_s = max(self._delay_s, second - step.at_s)


def default_fault_steps(
    options: BeamOptions, *, late_join: bool = False, each_node: bool = False
) -> list[FaultStep]:
    """Return a kill, a rolling restart, a split and a pause. The cluster must settle after each.

    `late_join` adds a restart in which the application starts before its node has peers.
    `each_node` repeats the kill and the split for every node, because any node can hold the data.
    The pause is last, because `global` itself sometimes doesn't recover from it.
    """
    names = [options.node_name(number + 1) for number in range(options.nodes)]
    if len(names) < 2:
        raise OptionError("the standard series needs at least 2 nodes; use --inject")
    silent_s = options.failure_detection_s + REACTION_S
    busiest, minority = (BUSIEST,), (BUSIEST,) * max(1, (len(names) - 1) // 2)
    killed, split_off = [busiest], [minority]
    if each_node:
        killed = [(name,) for name in names]
        split_off = [*killed, minority] if len(minority) > 1 else killed

    steps: list[FaultStep] = []
    for nodes in killed:
        steps += [
            FaultStep(FaultAction("kill", nodes), hold_s=REACTION_S),
            FaultStep(FaultAction("start", nodes), settles=True),
        ]
    for name in names:
        start = FaultStep(FaultAction("start", (name,)), settles=True, continues=True)
        steps += [FaultStep(FaultAction("leave", (name,))), start]
    steps[-1] = steps[-1]._replace(continues=False, title="rolling restart")
    if late_join:
        last = (names[-1],)
        steps += [
            FaultStep(FaultAction("leave", last)),
            FaultStep(FaultAction("start", last), settles=True, alone=True),
        ]
    for nodes in split_off:
        steps += [
            FaultStep(FaultAction("split", nodes), hold_s=silent_s),
            FaultStep(FaultAction("heal"), settles=True),
        ]
    return [
        *steps,
        FaultStep(FaultAction("pause", busiest), hold_s=silent_s),
        FaultStep(FaultAction("resume", busiest), settles=True),
    ]


def group_by_fault(steps: Sequence[FaultStep]) -> list[list[FaultStep]]:
    """Split a series after each step that ends a fault."""
    faults: list[list[FaultStep]] = [[]]
    for step in steps:
        faults[-1].append(step)
        if step.settles and not step.continues:
            faults.append([])
    return [fault for fault in faults if fault]


def parse_fault_steps(inject_args: list[list[str]], options: BeamOptions) -> list[FaultStep]:
    """Parse the `--inject` options. `nK` is the node with the number K, unless a node has that name."""
    names = [options.node_name(number + 1) for number in range(options.nodes)]

    def full_name(match: re.Match[str]) -> str:
        is_taken = any(name.startswith(f"{match[0]}@") for name in names)
        return match[0] if is_taken or int(match[1]) > len(names) else names[int(match[1]) - 1]

    steps: list[FaultStep] = []
    for planned in parse_fault_plan(inject_args, sys.maxsize):
        text = re.sub(r"(?<![\w@.-])n([1-9][0-9]?)(?![\w@])", full_name, planned.text)
        alone = text.split()[:1] == [START_ALONE]
        if alone:
            text = text.replace(START_ALONE, "start", 1)
        fault = parse_planned_fault(planned._replace(text=text), names)
        if message := unsupported_fault_message(fault.order):
            raise OptionError(f"--inject: {message}")
        if fault.order == "add":
            names.append(options.node_name(len(names) + 1))
        steps.append(FaultStep(fault, planned.at_us / 1e6, alone=alone))
    return [*steps[:-1], steps[-1]._replace(settles=True)]


def require_upgrade(steps: Sequence[FaultStep]) -> None:
    """Reject the steps of a deploy if they could pass without running the new version."""
    if not any(step.fault.order in ("start", "add") for step in steps):
        raise OptionError(
            "--from: no step of --inject upgrades a node, so the working tree would never run. "
            "Add a restart, such as `--inject 5 leave n1 --inject 6 start n1`."
        )
