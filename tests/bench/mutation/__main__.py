"""Changes conditions or deletes statements at random, and counts the changes that the tests catch.

    python -m tests.bench.mutation [--seed 1] [--count 100] [--kinds KIND ...]
                                   [--source PATH ...] [--tests PATH ...]

The changes exist only in memory. `changes.py` and `runner.py` describe the method.

The tool draws its changes uniformly from the conditions and statements of the protocol code, and
runs the tests that each change affects. To check the tests of one file, name both:

    python -m tests.bench.mutation --source cluster/protocol/store/hints.py
                                   --tests tests/cluster/protocol/store/test_hint_rules.py

A changed route can connect to an unintended address, so run the tool in a network namespace or a
container that has only a loopback interface. tests/bench/README.md has the current result.
"""

from __future__ import annotations

import argparse
import sys
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Final, get_args

import pytest

from tests.bench.mutation.changes import Change, Kind, Switches, find_changes
from tests.bench.mutation.runner import Runner

TESTS_BY_SOURCE: Final = {
    "cluster/protocol/membership": "tests/cluster/protocol/membership",
    "cluster/protocol/store": "tests/cluster/protocol/store",
    "cluster/node/masters": "tests/cluster/node/masters",
    "cluster/sim/stepping/gate.py": "tests/cluster/sim/stepping",
    "cluster/observe/state/requirements.py": "tests/cluster/observe/state/test_requirements.py",
    "cluster/observe/tunnels": "tests/cluster/observe/tunnels",
}
SELECTION = ("-m", "not long and not real and not sweep", "--hypothesis-profile", "quick")


def build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.mutation")
    parser.add_argument("--seed", type=int, default=1, help="Seed of the draw (default: 1)")
    parser.add_argument("--count", type=int, default=100, help="Number of changes (default: 100)")
    parser.add_argument(
        "--kinds",
        nargs="+",
        choices=get_args(Kind),
        default=get_args(Kind),
        help="Kinds of change to draw (default: all)",
    )
    parser.add_argument(
        "--source",
        nargs="+",
        default=list(TESTS_BY_SOURCE),
        metavar="PATH",
        help="Files or directories to change (default: the protocol code)",
    )
    parser.add_argument(
        "--tests",
        nargs="+",
        default=list(TESTS_BY_SOURCE.values()),
        metavar="PATH",
        help="Tests to run (default: those of the protocol code, except for long and real ones)",
    )
    parser.add_argument(
        "--only",
        nargs="+",
        metavar="CHANGE",
        help="Changes to test instead of a draw, as FILE:LINE:COLUMN:KIND",
    )
    return parser


def select_changes(options: argparse.Namespace) -> list[Change]:
    """Return the changes to test. Raises ValueError if the options are invalid."""
    files: set[Path] = set()
    for source in map(Path, options.source):
        if source.is_dir():
            files.update(source.rglob("*.py"))
        elif source.is_file() and source.suffix == ".py":
            files.add(source)
        else:
            raise ValueError(f"{source} is not a Python file or a directory")
    possible = [change for path in sorted(files) for change in find_changes(path)]
    if options.only:
        names = set(options.only)
        if unknown := names - {change.name for change in possible}:
            raise ValueError(f"there is no change {min(unknown)}")
        return [change for change in possible if change.name in names]
    possible = [change for change in possible if change.kind in options.kinds]
    if not 0 < options.count <= len(possible):
        raise ValueError(f"cannot draw {options.count} of {len(possible)} possible changes")
    print(f"Seed {options.seed} draws {options.count} of {len(possible)} possible changes.")
    return sorted(Random(options.seed).sample(possible, options.count))


def main() -> int:
    parser = build_parser()
    options = parser.parse_args()
    try:
        switches = Switches(select_changes(options))
    except ValueError as error:
        parser.error(str(error))
    switches.install()
    runner = Runner(switches)
    with TemporaryDirectory() as scratch:
        status = pytest.main(
            [*options.tests, *SELECTION, "-qq", f"--basetemp={scratch}/tests"], [runner]
        )
    if status:
        return status
    for kind in options.kinds:
        results = [caught for change, caught in runner.caught.items() if change.kind == kind]
        print(f"{kind}: {sum(results)} of {len(results)}")
    print(f"The tests caught {sum(runner.caught.values())} of {len(runner.caught)} changes.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
