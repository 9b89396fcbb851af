"""Measure the quick tests, and rewrite the list of those that a plain `./demo.sh test` omits.

The cheapest tests stay until they have used their share of the CPU time. A shared fixture or cache is
charged to its first test, and the next test inherits that cost once the first is deferred. The
remaining tests are therefore measured again, until no file is expensive on average.

Run `.ci/install servers` first, because a skipped test costs nothing.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Callable
from itertools import accumulate
from pathlib import Path
from statistics import fmean

from tests.policy.deferring import DEFERRED_LIST, write_deferred

ROOT = Path(__file__).parents[2]
END_TO_END = "tests/test_end_to_end.py"
SHARE = 0.1
"""Fraction of the quick tests' CPU time that the cheapest tests may use."""
ROUNDS_BY_TEST = 3
"""Number of further measurements that defer single tests. Later ones defer the rest of a file."""
ROUNDS_MAX = 8

Costs = dict[str, float]
"""The CPU seconds of each test."""


def file_of(test: str) -> str:
    return test.partition("::")[0]


def folder_of(test: str) -> str:
    return file_of(test).rpartition("/")[0]


def _grouped(costs: Costs, group_of: Callable[[str], str]) -> list[Costs]:
    groups: dict[str, Costs] = defaultdict(dict)
    for test, cost in costs.items():
        groups[group_of(test)][test] = cost
    return list(groups.values())


def _cost_limit(costs: Costs) -> float:
    """Return the cost of the most expensive test that still fits in the share."""
    ordered = sorted(costs.values())
    budget = SHARE * sum(ordered)
    totals = zip(ordered, accumulate(ordered), strict=True)
    return max((cost for cost, total in totals if total <= budget), default=0.0)


def _required_tests(costs: Costs) -> set[str]:
    """Return the end-to-end tests, and the cheapest test of each folder."""
    cheapest = {min(folder, key=folder.__getitem__) for folder in _grouped(costs, folder_of)}
    return cheapest | {test for test in costs if file_of(test) == END_TO_END}


def choose_deferred(measure: Callable[[set[str]], Costs]) -> set[str]:
    """Return the tests to defer. `measure` runs all quick tests except the given ones."""
    costs = measure(set())
    limit, required = _cost_limit(costs), _required_tests(costs)
    deferred = {test for test, cost in costs.items() if cost > limit} - required
    for round_number in range(ROUNDS_MAX):
        expensive: set[str] = set()
        for file in _grouped(measure(deferred), file_of):
            if fmean(file.values()) <= limit:
                continue
            if round_number < ROUNDS_BY_TEST:
                expensive.update(test for test, cost in file.items() if cost > limit)
            else:
                expensive.update(file)
        if expensive <= required:
            break
        deferred |= expensive - required
    return deferred


def measure_quick_tests(deferred: set[str]) -> Costs:
    with tempfile.TemporaryDirectory() as directory:
        omitted, output = Path(directory, "deferred.json"), Path(directory, "costs.json")
        write_deferred(omitted, deferred)
        options = ["-p", "tests.policy.costs", f"--costs={output}"]
        options += ["-p", "tests.policy.deferring", f"--defer={omitted}"]
        run = subprocess.run([sys.executable, "-m", "pytest", *options], cwd=ROOT, check=False)
        if run.returncode:
            sys.exit(f"The tests failed, so {DEFERRED_LIST} is unchanged.")
        costs = json.loads(output.read_text(encoding="utf-8"))
    print(f"==> {len(costs)} tests used {sum(costs.values()):.0f} CPU seconds", flush=True)
    return costs


def main() -> None:
    argparse.ArgumentParser(prog="python -m tests.policy.renew", description=__doc__).parse_args()
    try:
        deferred = choose_deferred(measure_quick_tests)
    except KeyboardInterrupt:
        sys.exit(130)
    write_deferred(ROOT / DEFERRED_LIST, deferred)
    print(f"Wrote {len(deferred)} tests to {DEFERRED_LIST}.")


if __name__ == "__main__":
    main()
