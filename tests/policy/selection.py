"""A pytest plugin that applies the marks that keep the quick tests and `.ci/run` within their times.

Each mark has one list in this folder, so that the content of `.ci/run` can be reviewed in one place.
An entry is the path of a test file, `PATH::FUNCTION` for all cases of one test, or
`PATH::FUNCTION[CASE]` for one case.

The plugin also applies the mark `mix`, because `.ci/full` has a stage for the sweeps of that command.
"""

from __future__ import annotations

from pathlib import Path

import pytest

LISTED_MARKS = ("smoke", "long", "costly")
SMOKE_STAGE = "smoke and not sweep"
MIX_TESTS = "tests/addons/mix/"


def read_entries(mark: str) -> set[str]:
    lines = Path(__file__).with_name(f"{mark}_tests.txt").read_text().splitlines()
    return {line for line in lines if line and not line.startswith("#")}


def entries_matching(test_id: str) -> set[str]:
    """Return the entries that can select a test."""
    return {test_id.partition("::")[0], test_id.partition("[")[0], test_id}


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """In the stage `smoke`, don't import the test files that have no entry in its list."""
    if config.option.markexpr != SMOKE_STAGE or not collection_path.match("test_*.py"):
        return None
    listed = {config.rootpath / entry.partition("::")[0] for entry in read_entries("smoke")}
    return None if collection_path in listed else True


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for mark in LISTED_MARKS:
        entries = read_entries(mark)
        for item in items:
            if not entries.isdisjoint(entries_matching(item.nodeid)):
                item.add_marker(mark)
    for item in items:
        if item.nodeid.startswith(MIX_TESTS):
            item.add_marker("mix")
    mark_further_cases(items)


def mark_further_cases(items: list[pytest.Item]) -> None:
    """Mark each costly test as `slow`, except for the first quick case of a parametrized test."""
    with_quick_case: set[str] = set()
    for item in items:
        marks = {mark.name for mark in item.iter_markers()}
        if "costly" not in marks or marks & {"slow", "sweep"}:
            continue
        test, _, parameters = item.nodeid.partition("[")
        if parameters and test not in with_quick_case:
            with_quick_case.add(test)
        else:
            item.add_marker("slow")
