"""Tests of the plugin that validates the arguments of `./demo.sh test`."""

import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "status"),
    [
        (["tests/policy/test_arguments.py::test_absent", "--ignore", "tests/absent"], 0),
        (["-x", "--help"], 0),
        (["tests/absent.py"], 4),
        (["--bogus"], 4),
    ],
)
def test_arguments_are_validated_without_a_collection(arguments, status) -> None:
    command = [sys.executable, "-m", "pytest", "-p", "tests.policy.arguments", *arguments]
    assert subprocess.run(command, cwd=ROOT, capture_output=True, check=False).returncode == status
