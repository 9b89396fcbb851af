"""Tests that CI's stages together run every test.

The tests run the real stage functions with a stand-in for pytest, and apply the mark expressions
that those functions pass to the marks of all collected tests.
"""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from _pytest.mark.expression import Expression

pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(sys.platform != "linux", reason="CI's scripts need Linux"),
    pytest.mark.smoke,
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
