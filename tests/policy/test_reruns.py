"""Tests that CI retries a failed test only if that test starts real processes."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.real

FLAKY_TESTS = """
import pytest

failed = set()

def fail_the_first_time(name):
    first_time = name not in failed
    failed.add(name)
    assert not first_time

def test_deterministic():
    fail_the_first_time("deterministic")

@pytest.mark.flaky(reruns=3)
def test_deterministic_that_asks_for_reruns():
    fail_the_first_time("asks")

@pytest.mark.real
def test_with_processes():
    fail_the_first_time("real")
"""


@pytest.mark.slow
def test_only_a_test_with_real_processes_gets_a_second_attempt(tmp_path):
    shutil.copy(Path(__file__).parents[1] / "conftest.py", tmp_path)
    (tmp_path / "pytest.ini").write_text("[pytest]\nmarkers = real\n")
    (tmp_path / "test_flaky.py").write_text(FLAKY_TESTS)
    command = [sys.executable, "-m", "pytest", "--reruns", "1", "-rfp", "--tb=no"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    rows = [line.split() for line in result.stdout.splitlines() if "::test_" in line]
    assert {row[1].partition("::")[2]: row[0] for row in rows} == {
        "test_deterministic": "FAILED",
        "test_deterministic_that_asks_for_reruns": "FAILED",
        "test_with_processes": "PASSED",
    }
    assert result.returncode == 1
