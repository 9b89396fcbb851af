"""Measures the performance goals, most of them as ratios to a baseline from the same run.

    python -m tests.bench.table [--rounds 5] [--only puts,memory] [--keys 1000000]

Runs the other benchmarks in sequence, and prints one line per goal with the median result. Goals
that compare masterless with Serf or etcd require those programs. Exits with status 1 unless every
goal is met. tests/bench/README.md and docs/reference/benchmarks.md have the current results.

A full run takes 20 minutes and needs an idle machine. `--rounds 1 --keys 10000` takes a few
minutes, but its results are unreliable.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
from typing import Any

from msgspec import Struct

PATIENCE_S = 3_600


class Figure(Struct, frozen=True):
    """A reference to one metric in a benchmark's output. In the command line `program`, `{n}` is
    replaced with the number of rounds, and `{keys}` with the number of keys.
    """

    program: str
    name: str


class Row(Struct, frozen=True):
    """One performance goal, which is printed as a row of the results table."""

    key: str
    what: str
    ours: Figure
    """The measurement of masterless. If `theirs` is set, the table shows `ours / theirs`."""
    goal: float
    """The highest acceptable result."""
    is_speed: bool = False
    """Whether the benchmark reports a relative speed, whose inverse is the cost in the table."""
    theirs: Figure | None = None


KILLS = "detection --only kills --repeats {n}"
SCREENS = "dashboard --only screens --rounds {n}"
STARTS = "dashboard --only starts --rounds {n}"
QUORUM = "quorum --beside {n}"
KEYS = "keys --keys {keys}"
ROWS = (
    Row("ring", "CPU time per tick: the Ring tab / a minimal Textual app",
        Figure(SCREENS, "ring relative to a minimal Textual app"), 1.5),
    Row("overview", "CPU time per tick: the Overview / a minimal Textual app",
        Figure(SCREENS, "overview relative to a minimal Textual app"), 1.5),
    Row("failure", "CPU time per tick: the Overview during a failure / a minimal Textual app",
        Figure(SCREENS, "home during a failure relative to a minimal Textual app"), 1.5),
    Row("slices", "CPU time per tick: the Overview with slices during a failure / a minimal Textual app",
        Figure(SCREENS, "home with slices during a failure relative to a minimal Textual app"), 1.5),
    Row("followed", "CPU time per tick: the Overview with a followed key during a failure / a minimal Textual app",
        Figure(SCREENS, "home with a followed key during a failure relative to a minimal Textual app"), 1.5),
    Row("large", "CPU time per tick: the large picture during a failure / a minimal Textual app",
        Figure(SCREENS, "large picture during a failure relative to a minimal Textual app"), 1.5),
    Row("inspect", "CPU time per tick: the Overview of inspect during a failure / a minimal Textual app",
        Figure(SCREENS, "inspect during a failure relative to a minimal Textual app"), 1.5),
    Row("key", "p95 CPU time in ms from a key press to its frame, at 10,000 facts per second",
        Figure("screens --only keys", "key press under load, live view, CPU time: p95"), 100),
    Row("puts", "CPU time per durable write: masterless / a minimal quorum store",
        Figure(QUORUM, "durable puts relative to a minimal quorum store, in CPU time"), 1 / 0.45, is_speed=True),
    Row("reads", "CPU time per quorum read: masterless / a minimal quorum store",
        Figure(QUORUM, "quorum reads relative to a minimal quorum store, in CPU time"), 2.5, is_speed=True),
    Row("sealed", "CPU time per durable write: encrypted / unencrypted",
        Figure("quorum --sealed {n}",
               "durable puts encrypted relative to unencrypted, in CPU time"), 1 / 0.9, is_speed=True),
    Row("simulator", "time per simulated message / time per event of a minimal event heap",
        Figure("simulator --only clients --runs {n}",
               "simulated messages per second relative to a minimal event heap"), 25, is_speed=True),
    Row("split", "CPU time per simulated message on 50 nodes: with splits / without faults",
        Figure("splits --only simulator --rounds {n}", "simulator: split relative to calm"), 2),
    Row("waiting", "CPU time while waiting: the talk's title slide / a minimal Textual app",
        Figure("waiting --slides 1 --rounds {n}", "title slide relative to a minimal Textual app"), 1),
    Row("kills", "time until all 5 nodes detect a kill -9: masterless / Serf's lan profile",
        Figure(KILLS, "kill -9: dead in every view"), 0.1,
        theirs=Figure("peers --only serf --repeats {n}",
                      "Serf, lan profile: kill -9 detected by all agents")),
    Row("outage", "longest write outage after a kill -9: masterless / etcd after losing its leader",
        Figure(KILLS, "kill -9: longest time without an acknowledged write"), 0.05,
        theirs=Figure("peers --only etcd --repeats {n}",
                      "etcd: no acknowledged write after kill -9 of the leader")),
    Row("first", "CPU time until the demo's first frame / CPU time to import Textual",
        Figure(STARTS, "first frame relative to importing Textual"), 1.5),
    Row("converged", "CPU time until the demo's nodes converge / CPU time to import Textual",
        Figure(STARTS, "converged ring relative to importing Textual"), 5),
    Row("memory", "resident memory: an idle node / a minimal aiohttp server with LMDB",
        Figure("node_cost --beside",
               "an idle node's memory relative to a minimal aiohttp server with LMDB"), 1.15),
    Row("held", "private memory: {keys} keys / a tenth as many",
        Figure(KEYS, "memory relative to a tenth of the keys"), 1.15),
    Row("restart", "start-up time: {keys} keys / a tenth as many",
        Figure(KEYS, "restart relative to a tenth of the keys"), 10),
    Row("rebuild", "time to rebuild the Merkle trees: {keys} keys / a tenth as many",
        Figure(KEYS, "rebuild of Merkle trees relative to a tenth of the keys"), 10),
)  # fmt: skip


class Programs:
    """A cache of benchmark results. Each benchmark runs once, when one of its figures is first
    needed.
    """

    def __init__(self, rounds: int, keys: int) -> None:
        self._words = {"n": rounds, "keys": keys}
        self._found: dict[str, dict[str, dict[str, Any]]] = {}

    def median(self, figure: Figure) -> float | None:
        """Return the median of one benchmark metric, or None if it wasn't measured."""
        return self.result(figure).get("median")

    def result(self, figure: Figure) -> dict[str, Any]:
        """Return the JSON line of one benchmark metric, which is empty if it wasn't measured."""
        if figure.program not in self._found:
            self._found[figure.program] = self._run(figure.program.format(**self._words))
        return self._found[figure.program].get(figure.name, {})

    def _run(self, words: str) -> dict[str, dict[str, Any]]:
        command = [sys.executable, "-m", *f"tests.bench.{words}".split()]
        print(f"python -m tests.bench.{words}", file=sys.stderr, flush=True)
        # The benchmark inherits this process's standard error.
        done = subprocess.run(
            command, stdout=subprocess.PIPE, timeout=PATIENCE_S, check=False, text=True
        )
        lines = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]
        return {line["figure"]: line for line in lines if "figure" in line}


def measure(row: Row, programs: Programs) -> float | None:
    """Return the measured value for one performance goal, or None if it wasn't measured."""
    ours = programs.median(row.ours)
    if ours and row.is_speed:
        return 1 / ours
    if ours is None or row.theirs is None:
        return ours
    theirs = programs.median(row.theirs)
    return ours / theirs if theirs else None


def main() -> int:
    """Measure and print the selected goals. Return 0 if all of them are met, and otherwise 1."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else "")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--only", default=",".join(row.key for row in ROWS), metavar="ROWS")
    args = parser.parse_args()
    programs = Programs(args.rounds, args.keys)
    missed = False
    for row in ROWS:
        if row.key not in args.only.split(","):
            continue
        ratio = measure(row, programs)
        what = row.what.format(keys=f"{args.keys:,}")
        goal = f"<= {row.goal:.3g}"
        reached = ratio is not None and ratio <= row.goal
        missed |= not reached
        said = "not measured" if ratio is None else f"{ratio:.3f}"
        mark = "y" if reached else "x" if ratio is not None else "?"
        print(f"{mark}  {row.key:<10} {said:>12}  {goal:<8}  {what}", flush=True)
    return 1 if missed else 0


if __name__ == "__main__":
    raise SystemExit(main())
