"""The faults of `mix --check`: those of `--inject`, or the standard series."""

from __future__ import annotations

import re
import sys
from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.lab.beam.cluster import UNSUPPORTED, unsupported_fault_message
from cluster.lab.beam.options import BeamOptions
from cluster.values.faults import FaultOrder
from cluster.values.members import NodeId
from tui.cli.commands.sim_recording import parse_fault, planned_faults
from tui.cli.errors import EXIT_USAGE, CommandError

REACTION_S: Final = 5.0
"""Seconds that a fault of the standard series continues after the nodes have noticed it."""
BUSIEST: Final = NodeId("*")
"""Stands for the node that ran the most named processes when the cluster last settled. Each
repetition in a step stands for the next busiest node.
"""


class Step(NamedTuple):
    order: FaultOrder
    arguments: tuple[NodeId, ...] = ()
    at_s: float = 0.0
    """The earliest time of the step, in seconds since the cluster first settled."""
    hold_s: float = 0.0
    """Seconds to wait after the step."""
    settles: bool = False
    """Whether the cluster must settle after the step."""

    def resolve_arguments(self, busiest_first: Sequence[NodeId]) -> list[NodeId]:
        """Return the arguments with a node in the place of each `BUSIEST`."""
        nodes = iter(busiest_first)
        return [next(nodes) if each == BUSIEST else each for each in self.arguments]


def standard_series(options: BeamOptions) -> list[Step]:
    """Return a kill, a rolling restart, a split and a pause. The cluster must settle after each.

    The pause is last, because `global` itself sometimes doesn't recover from it.
    """
    names = [options.node_name(number + 1) for number in range(options.nodes)]
    if len(names) < 2:
        raise CommandError("the standard series needs at least 2 nodes; use --inject", EXIT_USAGE)
    silent_s = options.detection_s + REACTION_S
    busiest, minority = (BUSIEST,), (BUSIEST,) * max(1, (len(names) - 1) // 2)
    steps = [Step("kill", busiest, hold_s=REACTION_S), Step("start", busiest, settles=True)]
    for name in names:
        steps += [Step("leave", (name,)), Step("start", (name,), settles=True)]
    steps += [Step("partition", minority, hold_s=silent_s), Step("heal", settles=True)]
    return [*steps, Step("pause", busiest, hold_s=silent_s), Step("resume", busiest, settles=True)]


def requested_steps(arguments: list[list[str]], options: BeamOptions) -> list[Step]:
    """Parse the `--inject` options. `nK` is the node with the number K, unless a node has that name."""
    names = [options.node_name(number + 1) for number in range(options.nodes)]

    def full_name(match: re.Match[str]) -> str:
        is_taken = any(name.startswith(f"{match[0]}@") for name in names)
        return match[0] if is_taken or int(match[1]) > len(names) else names[int(match[1]) - 1]

    steps: list[Step] = []
    for planned in planned_faults(arguments, sys.maxsize):
        text = re.sub(r"(?<![\w@.-])n([1-9][0-9]?)(?![\w@])", full_name, planned.text)
        order, words = parse_fault(planned._replace(text=text), names)
        if order in UNSUPPORTED:
            raise CommandError(f"--inject: {unsupported_fault_message(order)}", EXIT_USAGE)
        if order == "add":
            names.append(options.node_name(len(names) + 1))
        steps.append(Step(order, tuple(map(NodeId, words)), planned.at_us / 1e6))
    return [*steps[:-1], steps[-1]._replace(settles=True)]
