"""Tests of CI's rules for skips and reruns. Each test runs pytest on a small sample project."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.policy.outcomes import ALLOWED_SKIPS

ROOT = Path(__file__).parents[2]

FLAKY_TESTS = """
import os
from pathlib import Path

import pytest

from tests.support.setup_errors import SetupError, setting_up

pytestmark = pytest.mark.real

def is_first_attempt(name):
    marker = Path(name)
    is_first = not marker.exists()
    marker.touch()
    return is_first

@pytest.fixture(scope="module")
def server():
    with setting_up("a server"):
        if is_first_attempt("server"):
            raise OSError("Address already in use")

@pytest.fixture
def checked_data():
    assert not is_first_attempt("fixture")

@pytest.fixture
def broken_cleanup():
    yield
    if is_first_attempt("cleanup"):
        raise SetupError

def test_server_of_a_fixture_does_not_start(server):
    pass

def test_server_of_the_test_does_not_start():
    if is_first_attempt("test"):
        raise SetupError

def test_server_never_starts():
    raise SetupError

def test_assertion():
    assert not is_first_attempt("assertion"), "SetupError"

def test_assertion_in_a_fixture(checked_data):
    pass

def test_assertion_before_a_setup_error(broken_cleanup):
    assert not is_first_attempt("before")

def test_timeout():
    if is_first_attempt("timeout"):
        raise TimeoutError

@pytest.mark.flaky(reruns=3)
def test_assertion_that_asks_for_reruns():
    assert not is_first_attempt("asks")
"""

SKIPPING_TESTS = """
import pytest

@pytest.mark.skipif(True, reason="no server")
def test_marked():
    pass

def test_called():
    pytest.skip("no server")

@pytest.mark.xfail
def test_expected_to_fail():
    assert False

@pytest.mark.real
def test_real():
    pytest.skip("no server")

def {listed}():
    pytest.skip("no IPv6")
"""


class Run(NamedTuple):
    status: int
    passed: set[str]
    failed: set[str]


def run_pytest(project: Path, file: str, source: str, *options: str) -> Run:
    """Run one test file with the project's conftest.py."""
    shutil.copy(ROOT / "tests/conftest.py", project)
    (project / "pytest.ini").write_text("[pytest]\nmarkers =\n real\n slow\n sweep\n")
    (project / file).parent.mkdir(parents=True, exist_ok=True)
    (project / file).write_text(source)
    result = subprocess.run(
        [sys.executable, "-m", "pytest", "-rfEp", "--tb=no", *options],
        cwd=project,
        env=os.environ | {"PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=False,
    )
    return Run(
        status=result.returncode,
        passed=set(re.findall(r"^PASSED \S+::(\S+)", result.stdout, re.MULTILINE)),
        failed=set(re.findall(r"^(?:FAILED|ERROR) \S+::(\S+)", result.stdout, re.MULTILINE)),
    )


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("workers", ["0", "1"])
def test_only_a_setup_error_gets_a_second_attempt(workers: str, tmp_path: Path) -> None:
    run = run_pytest(tmp_path, "test_flaky.py", FLAKY_TESTS, "--reruns=1", "-n", workers)
    assert run.passed == {
        "test_server_of_a_fixture_does_not_start",
        "test_server_of_the_test_does_not_start",
    }
    assert run.failed == set(re.findall(r"def (test_\w+)", FLAKY_TESTS)) - run.passed
    assert run.status == pytest.ExitCode.TESTS_FAILED


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "failed"),
    [
        ((), set()),
        (("--allow-skips=real",), {"test_marked", "test_called", "test_expected_to_fail"}),
        (
            ("--allow-skips=listed", "--reruns=1", "-n", "1"),
            {"test_marked", "test_called", "test_expected_to_fail", "test_real"},
        ),
    ],
    ids=["user", "without servers", "with servers"],
)
def test_skip_fails_unless_it_is_allowed(
    options: tuple[str, ...], failed: set[str], tmp_path: Path
) -> None:
    file, listed = ALLOWED_SKIPS[0].split("::")
    run = run_pytest(tmp_path, file, SKIPPING_TESTS.format(listed=listed), *options)
    assert run.failed == failed
    assert run.status == (pytest.ExitCode.TESTS_FAILED if failed else pytest.ExitCode.OK)


@pytest.mark.slow
@pytest.mark.long
def test_skipped_file_fails(tmp_path: Path) -> None:
    (tmp_path / "test_other.py").write_text("def test_other(): pass")
    source = "import pytest\npytest.importorskip('missing_driver')"
    assert run_pytest(tmp_path, "test_driver.py", source).status == pytest.ExitCode.OK
    strict = run_pytest(tmp_path, "test_driver.py", source, "--allow-skips=real")
    assert strict.status == pytest.ExitCode.INTERRUPTED


@pytest.mark.parametrize("test", ALLOWED_SKIPS)
def test_allowed_skip_names_an_existing_test(test: str) -> None:
    file, name = test.split("::")
    assert f"def {name}(" in (ROOT / file).read_text()


@pytest.mark.slow
@pytest.mark.long
def test_only_later_seeds_are_left_to_the_sweep(tmp_path: Path) -> None:
    source = """
import pytest

@pytest.mark.parametrize("seed", [7, 8, 9])
@pytest.mark.parametrize("workload", ["a", "b"])
def test_run(workload, seed):
    pass
"""
    first_seeds = {"test_run[a-7]", "test_run[a-8]", "test_run[b-7]", "test_run[b-8]"}
    assert run_pytest(tmp_path, "test_seeds.py", source, "-m", "not slow").passed == first_seeds
    swept = run_pytest(tmp_path, "test_seeds.py", source, "-m", "sweep")
    assert swept.passed == {"test_run[a-9]", "test_run[b-9]"}
