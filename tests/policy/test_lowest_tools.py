"""The lowest versions of the test tools that pyproject.toml allows can check the project."""

import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from tests.support.setup_errors import setting_up

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.sweep]

ROOT = Path(__file__).parents[2]
SAMPLE_TESTS = (
    "tests/support/test_idle_clock.py",
    "tests/cluster/protocol/test_wire.py",
    "tests/policy/test_outcomes.py",
)
"""Tests that need the plugins of pytest, and Hypothesis."""
CHECKS = (
    ("ruff", "format", "--check", "--no-cache"),
    ("ruff", "check", "--no-cache"),
    ("pyrefly", "check", "cluster/node/node.py"),
    ("lint-imports", "--no-cache"),
    ("mypy", "--strict", "--cache-dir=/dev/null", "-c", "count: int = 1"),
    ("python", "-c", "import tests.bench.drills.amqp, tests.bench.drills.redis_client"),
    ("python", "-m", "pytest", "-W", "error", "-n", "1", *SAMPLE_TESTS),
)


def run(*words):
    ran = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)
    assert ran.returncode == 0, f"{words}\n{ran.stdout[-2000:]}\n{ran.stderr[-2000:]}"


def test_lowest_allowed_tools_pass_the_checks(tmp_path):
    allowed = tomllib.loads((ROOT / "pyproject.toml").read_text())["dependency-groups"]["test"]
    lowest = ["{}=={}".format(*re.match(r"([\w-]+)>=([\d.]+)", each).groups()) for each in allowed]
    runtime = tmp_path / "runtime.txt"
    runtime.write_text((ROOT / "requirements.lock").read_text().partition("# --- site")[0])
    scripts = tmp_path / "venv" / "bin"
    with setting_up("the lowest versions of the test tools"):
        run(sys.executable, "-m", "venv", scripts.parent)
        run(scripts / "pip", "install", "--no-compile", "-r", runtime, *lowest)
    for program, *arguments in CHECKS:
        run(scripts / program, *arguments)
