"""Measures the CPU time in which `incidents` and the dashboard's worker analyze five nodes' history.

    python -m tests.bench.history

The simulated cluster has the `lan` profile. It is either idle, or has a paused node every six minutes.
The command exits with status 1 if a median exceeds its limit.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from time import process_time

from cluster.config import LAN
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.recording.trouble_rows import trouble_list
from cluster.observe.sources.history_reader import HistoryReader
from cluster.observe.view.model import ClusterView
from tests.bench.figures import figure
from tests.system.truth.runs.late_observer import LateObserver, Schedule, Step

ROUNDS = 3
FOLDS_MAX = 2.7
"""Twice the cost of finding only the incidents, which is that of 1.35 folds."""
GROWTH_MAX = 12.0
SIX_MINUTES: dict[str, list[Step]] = {
    "idle": [360],
    "with failures": [100, ("pause", "n3"), 20, ("resume", "n3"), 240],
}


def analyze(facts: Sequence[Fact]) -> None:
    trouble_list(HistoryReader(facts).history(facts[-1].at))


def only_fold(facts: Sequence[Fact]) -> None:
    fold(ClusterView(), facts)


def cpu_seconds(work: Callable[[Sequence[Fact]], None], facts: Sequence[Fact]) -> float:
    began = process_time()
    work(facts)
    return process_time() - began


def measure(name: str, steps: list[Step]) -> bool:
    cluster = LateObserver(Schedule(steps, config=LAN, facts_max=LAN.observe.record_facts_max))
    short = cluster.failure_history().facts
    cluster.play(9 * steps)
    hour = cluster.failure_history().facts
    del cluster
    seconds, folds, growths = [], [], []
    for _ in range(ROUNDS):
        seconds.append(cpu_seconds(analyze, hour))
        folds.append(seconds[-1] / cpu_seconds(only_fold, hour))
        growths.append(seconds[-1] / cpu_seconds(analyze, short))
    results = [
        figure(f"{name}: an hour", seconds, "s"),
        figure(f"{name}: divided by a fold", folds, "ratio", budget=FOLDS_MAX, worst=False),
        figure(f"{name}: divided by 6 minutes", growths, "ratio", budget=GROWTH_MAX, worst=False),
    ]
    return all(results)


def main() -> int:
    results = [measure(name, steps) for name, steps in SIX_MINUTES.items()]
    return 0 if all(results) else 1


if __name__ == "__main__":
    raise SystemExit(main())
