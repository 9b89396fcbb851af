"""Tests that CI's stages together run every test.

The tests run the real stage functions with a stand-in for pytest, and apply the mark expressions
that those functions pass to the marks of all collected tests.
"""

import json
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest
from _pytest.mark.expression import Expression

from tests.policy.deferring import DEFERRED_LIST, read_deferred
from tests.policy.renew import END_TO_END, file_of, folder_of
from tests.policy.selection import LISTED_MARKS, SMOKE_STAGE, entries_matching, read_entries

pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(sys.platform != "linux", reason="CI's scripts need Linux"),
]

ROOT = Path(__file__).parents[2]

PRINT_EXPRESSIONS = """
. .ci/full-stages.sh
run_tests() { echo "$1"; }
quick_tests() { echo "not slow and not real"; } # A real test might be skipped there.
install_programs() { :; }
results=
for stage in ${steps[*]}; do
    case $stage in
        environment | clone | javascript | lock | search | search_sweep) ;;
        *) ("stage_$stage") ;;
    esac
done
"""

WRITE_MARKS = """
import json, pathlib, sys, pytest

class Plugin:
    def pytest_collection_finish(self, session):
        marks = {i.nodeid: [mark.name for mark in i.iter_markers()] for i in session.items}
        pathlib.Path(sys.argv[1]).write_text(json.dumps(marks))

sys.exit(pytest.main(["--collect-only", "-q", "-m", ""], plugins=[Plugin()]))
"""


@pytest.fixture(scope="module")
def marks_by_test(tmp_path_factory: pytest.TempPathFactory) -> dict[str, list[str]]:
    output = tmp_path_factory.mktemp("marks") / "marks.json"
    subprocess.run([sys.executable, "-c", WRITE_MARKS, output], cwd=ROOT, check=True)
    return json.loads(output.read_text())


def test_every_collected_test_belongs_to_a_stage(marks_by_test: dict[str, list[str]]) -> None:
    printed = subprocess.check_output(["bash", "-uc", PRINT_EXPRESSIONS], cwd=ROOT, text=True)
    expressions = [Expression.compile(line) for line in printed.splitlines()]
    omitted = [
        test
        for test, marks in marks_by_test.items()
        if not any(expression.evaluate(marks.__contains__) for expression in expressions)
    ]
    assert any("sweep" in marks for marks in marks_by_test.values())
    assert omitted == []


def test_quick_stages_run_the_deferred_tests_too() -> None:
    assert 'as_user ./demo.sh test --all "$@"' in (ROOT / ".ci/test-python").read_text()


def test_every_folder_keeps_a_test_by_default(marks_by_test: dict[str, list[str]]) -> None:
    quick = {test for test, marks in marks_by_test.items() if "slow" not in marks}
    deferred = read_deferred(ROOT / DEFERRED_LIST)
    assert set(map(folder_of, quick - deferred)) == set(map(folder_of, quick))
    assert END_TO_END in set(map(file_of, quick)) - set(map(file_of, deferred))


@pytest.mark.parametrize("mark", LISTED_MARKS)
def test_every_entry_selects_a_test(mark: str, marks_by_test: dict[str, list[str]]) -> None:
    selectable: set[str] = set()
    for test, marks in marks_by_test.items():
        if "sweep" not in marks:
            selectable |= entries_matching(test)
    assert read_entries(mark) - selectable == set()


def test_smoke_stage_collects_all_its_tests(marks_by_test: dict[str, list[str]]) -> None:
    """The stage imports only the files of its list."""
    command = [sys.executable, "-m", "pytest", "--collect-only", "-m", SMOKE_STAGE]
    lines = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    expression = Expression.compile(SMOKE_STAGE)
    expected = {t for t, marks in marks_by_test.items() if expression.evaluate(marks.__contains__)}
    assert expected
    assert {line for line in lines if "::" in line} == expected


def test_costly_test_does_not_leave_ci_run(marks_by_test: dict[str, list[str]]) -> None:
    """The stage `slow` omits the real and the long tests."""
    omitted = [
        test
        for test, marks in marks_by_test.items()
        if "costly" in marks and ("real" in marks or "long" in marks)
    ]
    assert omitted == []


def test_costly_test_leaves_one_quick_case_or_a_quick_test_in_its_file(
    marks_by_test: dict[str, list[str]],
) -> None:
    quick_cases: Counter[str] = Counter()
    for test, marks in marks_by_test.items():
        if "slow" not in marks:
            quick_cases.update(entries_matching(test))
    for entry in read_entries("costly"):
        has_parameters = entry not in marks_by_test
        assert quick_cases[entry] == int(has_parameters), entry
        assert quick_cases[entry.partition("::")[0]] > 0, entry
