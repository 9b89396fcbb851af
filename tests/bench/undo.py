"""Measures how long it takes to undo one step in the simulator's single-step mode. The simulation
first runs the default workload for two simulated minutes.

    python -m tests.bench.undo [--nodes 5] [--seconds 120]

Prints one JSON line per architecture, with elapsed times in seconds. Each time covers undoing the
step and drawing the dashboard's next frame. The undone steps include sending requests, advancing
the clock until a timer fires, and killing a node.
"""

from __future__ import annotations

import argparse
import sys
from time import perf_counter
from typing import get_args

import msgspec

from cluster.config import SECOND, ArchitectureName
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import Setup, SimResponse
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.sim.stepping.steps import StepCommand
from tests.bench.figures import figure
from tests.cluster.sim.stepping.support import play
from tui.scene import Scene
from tui.step_mode import StepModeView
from tui.tabs.registry import paint_screen

BUDGET_S = 0.5
STEPS = "put n2 cat new; deliver; fire n2; get n3 cat; kill n1; fire client; get n2 cat; deliver"


def undo_times(architecture: ArchitectureName, nodes: int, seconds: int) -> list[float]:
    session = WatchSession(Setup(1, nodes, architecture=architecture))
    simulation = session.simulation
    simulation.world.run(START + 5 * SECOND)
    view = fold(ClusterView(), simulation.take_facts())
    for second in range(5, seconds + 1):
        simulation.world.run(START + second * SECOND)
        simulation.take_facts()
    times = []
    for _ in range(play(simulation, f"step; {STEPS}").steps):
        began = perf_counter()
        encoded = msgspec.msgpack.encode(session.handle_command(StepCommand("back")))
        state = msgspec.msgpack.decode(encoded, type=SimResponse).stepping
        assert state is not None
        paint_screen("messages", Scene(view, view.at, stepping=StepModeView(state)), 120, 36)
        times.append(perf_counter() - began)
    return times


def main() -> int:
    parser = argparse.ArgumentParser(description="Measure undo in step mode.")
    parser.add_argument("--nodes", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=120)
    options = parser.parse_args()
    kept = [
        figure(
            f"undo, {name}", undo_times(name, options.nodes, options.seconds), "s", budget=BUDGET_S
        )
        for name in get_args(ArchitectureName)
    ]
    return 0 if all(kept) else 1


if __name__ == "__main__":
    sys.exit(main())
