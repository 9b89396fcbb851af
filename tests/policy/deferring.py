"""A pytest plugin that omits the most expensive quick tests from a plain `./demo.sh test`.

`tests.policy.renew` writes the list of these *deferred* tests. Every test that isn't listed runs, so
a new or renamed test needs no entry.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

import pytest

DEFERRED_LIST = Path("tests/policy/deferred_tests.json")
QUICK = "not slow"


def read_deferred(path: Path) -> set[str]:
    names_by_file = json.loads(path.read_text(encoding="utf-8"))
    return {f"{file}::{name}" for file, names in names_by_file.items() for name in names}


def write_deferred(path: Path, tests: Iterable[str]) -> None:
    names_by_file: dict[str, list[str]] = defaultdict(list)
    for test in sorted(tests):
        file, _, name = test.partition("::")
        names_by_file[file].append(name)
    path.write_text(json.dumps(names_by_file, indent=1) + "\n", encoding="utf-8")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--defer",
        metavar="FILE",
        help="List of the tests to omit, unless a path, -k, -m or --all selects the tests",
    )
    parser.addoption("--all", action="store_true", help="Run the deferred tests too")


def pytest_configure(config: pytest.Config) -> None:
    if _has_own_selection(config):
        config.option.defer = None


def _has_own_selection(config: pytest.Config) -> bool:
    option = config.option
    has_marks = option.markexpr != QUICK or any(
        word.startswith("-m") for word in config.invocation_params.args
    )
    return bool(option.all or option.file_or_dir or option.keyword or has_marks)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.option.defer:
        deferred = read_deferred(Path(config.option.defer))
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in deferred])
        items[:] = [item for item in items if item.nodeid not in deferred]


def pytest_unconfigure(config: pytest.Config) -> None:
    """Print the advice after pytest's own summary."""
    if config.option.defer and not hasattr(config, "workerinput"):
        print(
            "This run omitted the most expensive tests. To include them, run: ./demo.sh test --all"
        )
        print("To include the slow tests too, run: ./demo.sh test --slow")
