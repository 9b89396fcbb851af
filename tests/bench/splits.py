"""Measures the cost of a network split against that of the same cluster without faults.

    python -m tests.bench.splits [--rounds 5] [--seed 1] [--only simulator,unannounced,dashboard]

simulator: 50 nodes run the `partitions` schedule for 20 simulated seconds with every invariant, as
in `masterless sim --check`. The figure is the CPU time per message, and the baseline is the `calm`
schedule.

unannounced: The incident analysis reads the facts of the same two runs without the reports of
injected faults, so it has to infer the sides, as in a real network. The figure is the CPU time per
fact.

dashboard: The Overview shows 40 simulated nodes that split into halves for eight seconds and then
merge for five. The figure is the mean CPU time of a tick, as in `tests.bench.dashboard`.

Prints one JSON line per figure, and exits with status 1 if a budget is exceeded.
"""

from __future__ import annotations

import argparse
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path
from time import process_time

import msgspec

from cluster.analysis.incidents.log import LOGGED_KINDS, IncidentLog, update_incident_log
from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import FaultHealed, FaultInjected
from cluster.sim.faults import node_names
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.session import InteractiveSim
from cluster.sim.options import FaultProfile, SimOptions, options_from_seed
from cluster.sim.trial import create_trial
from cluster.sim.workers import reduce_gc_frequency
from cluster.values.fault_actions import FaultAction
from tests.bench.dashboard import FPS, SETTLING, tick_ms
from tests.bench.figures import figure
from tests.bench.screens.cluster_facts import WARM_UP_US
from tests.cluster.sim.trials import run_trial

SIMULATED_NODES = 50
SHOWN_NODES = 40
SPLIT_TICKS = 8 * FPS
MERGE_TICKS = 5 * FPS
RATIO_MAX = 2.0


def trial_options(seed: int, faults: FaultProfile) -> SimOptions:
    return options_from_seed(seed, faults, 20 * SECOND, SIMULATED_NODES)


def us_per_message(options: SimOptions) -> float:
    began = process_time()
    result = run_trial(options)
    assert result.broken is None, result.broken
    return (process_time() - began) / result.messages * SECOND


def unannounced_facts(options: SimOptions) -> list[Fact]:
    """Return the facts of a trial that the analysis reads, except those about injected faults."""
    facts: list[Fact] = []
    trial = create_trial(options)
    trial.world.watchers.append(facts.append)
    trial.run()
    kinds = LOGGED_KINDS - {FaultInjected, FaultHealed}
    return [fact for fact in facts if type(fact.payload) in kinds]


def us_per_fact(facts: list[Fact]) -> float:
    log, began = IncidentLog(), process_time()
    for fact in facts:
        log = update_incident_log(log, fact)
    return (process_time() - began) / len(facts) * SECOND


def write_facts(path: Path, seed: int, actions: Mapping[int, FaultAction]) -> Path:
    """Write the facts of the warm-up and of each tick. `actions` has the faults by their tick."""
    simulation = InteractiveSim(Setup(seed, SHOWN_NODES, answers_per_s=40, background_writes=True))
    world = simulation.world
    world.run(world.now + WARM_UP_US)
    batches = [simulation.take_facts()]
    for tick in range(SETTLING + SPLIT_TICKS + MERGE_TICKS + FPS):
        if tick in actions:
            simulation.apply_action(actions[tick])
        world.run(world.now + SECOND // FPS)
        batches.append(simulation.take_facts())
    path.write_bytes(msgspec.msgpack.encode(batches))
    return path


def compare(
    name: str,
    unit: str,
    *,
    split: Callable[[], float],
    calm: Callable[[], float],
    rounds: int,
    budget: float | None = None,
) -> bool:
    """Print two costs from alternating runs, and return whether their ratio is within the budget."""
    pairs = [(split(), calm()) for _ in range(rounds)]
    figure(f"{name}: split", [cost for cost, _ in pairs], unit)
    figure(f"{name}: calm", [cost for _, cost in pairs], unit)
    ratios = [cost / least for cost, least in pairs]
    return figure(f"{name}: split relative to calm", ratios, "times", budget=budget, worst=False)


def measure_dashboard(seed: int, rounds: int) -> None:
    half = tuple(node_names(SHOWN_NODES)[: SHOWN_NODES // 2])
    actions = {
        SETTLING: FaultAction("split", half),
        SETTLING + SPLIT_TICKS: FaultAction("heal"),
    }
    with tempfile.TemporaryDirectory(prefix="masterless-bench-") as directory:
        split = write_facts(Path(directory, "split"), seed, actions)
        calm = write_facts(Path(directory, "calm"), seed, {})
        compare(
            "dashboard",
            "ms of CPU time per tick",
            split=lambda: tick_ms("overview", SPLIT_TICKS + MERGE_TICKS, split),
            calm=lambda: tick_ms("overview", SPLIT_TICKS + MERGE_TICKS, calm),
            rounds=rounds,
        )


def main() -> int:
    """Run the selected measurements."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", default="simulator,unannounced,dashboard")
    args = parser.parse_args()
    reduce_gc_frequency()
    split, calm = trial_options(args.seed, "partitions"), trial_options(args.seed, "calm")
    kept = True
    if "simulator" in args.only:
        kept = compare(
            "simulator",
            "µs of CPU time per message",
            split=lambda: us_per_message(split),
            calm=lambda: us_per_message(calm),
            rounds=args.rounds,
            budget=RATIO_MAX,
        )
    if "unannounced" in args.only:
        split_facts, calm_facts = unannounced_facts(split), unannounced_facts(calm)
        compare(
            "unannounced",
            "µs of CPU time per fact",
            split=lambda: us_per_fact(split_facts),
            calm=lambda: us_per_fact(calm_facts),
            rounds=args.rounds,
        )
    if "dashboard" in args.only:
        measure_dashboard(args.seed, args.rounds)
    return 0 if kept else 1


if __name__ == "__main__":
    raise SystemExit(main())
