"""Tests of the selection that a plain `./demo.sh test` runs."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.policy.deferring import write_deferred
from tests.policy.renew import END_TO_END, ROOT, choose_deferred

SAMPLE = """
from pathlib import Path

def test_listed():
    Path("listed.ran").touch()

def test_new():
    Path("new.ran").touch()
"""
CHEAP = {f"tests/a/test_cheap.py::test_{number}": 0.01 for number in range(100)}


@pytest.mark.parametrize(
    ("arguments", "is_deferred"),
    [
        ([], True),
        (["-x", "-n", "1"], True),
        (["--all"], False),
        (["test_sample.py", "-n", "1"], False),
        (["-k", "test"], False),
        (["-m", "not slow"], False),
        (["-xm", "slow or not slow"], False),
    ],
)
def test_listed_test_is_omitted_only_without_a_selection(
    tmp_path: Path, arguments: list[str], is_deferred: bool
) -> None:
    (tmp_path / "test_sample.py").write_text(SAMPLE)
    (tmp_path / "pytest.ini").write_text("[pytest]\naddopts = -m 'not slow'")
    write_deferred(tmp_path / "list.json", ["test_sample.py::test_listed", "gone.py::test_old"])
    plugins = ["-p", "xdist.plugin", "-p", "tests.policy.deferring", "--defer=list.json"]
    output = subprocess.check_output(
        [sys.executable, "-m", "pytest", *plugins, *arguments],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        text=True,
    )
    ran = {path.stem for path in tmp_path.glob("*.ran")}
    assert ran == ({"new"} if is_deferred else {"new", "listed"})
    assert ("--all" in output.partition(" passed")[2]) == is_deferred


def test_each_folder_and_the_end_to_end_tests_stay() -> None:
    costs = {**CHEAP, "tests/b/test_b.py::one": 5, "tests/b/test_b.py::two": 6}
    costs |= {f"{END_TO_END}::demo": 7, f"{END_TO_END}::talk": 8}
    deferred = choose_deferred(lambda omitted: {t: costs[t] for t in costs.keys() - omitted})
    assert deferred == {"tests/b/test_b.py::two"}


def test_cost_of_a_shared_fixture_defers_all_its_tests() -> None:
    sharing = [f"tests/a/test_shared.py::test_{number}" for number in range(20)]

    def measure(omitted: set[str]) -> dict[str, float]:
        running = [test for test in sharing if test not in omitted]
        return CHEAP | dict.fromkeys(running, 0.01) | dict.fromkeys(running[:1], 20)

    assert choose_deferred(measure) == set(sharing)
