"""Runs the tests of old Python names in their own process. `own_process` gives the reason."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.compat.own_process import OLD_NAME_TESTS
from tests.compat.support import HERE, ROOT

FILES = [HERE / name for name in OLD_NAME_TESTS]


@pytest.mark.parametrize(
    "marks",
    [
        "not slow and not real",
        pytest.param("slow and not real", marks=pytest.mark.slow),
        pytest.param("real", marks=[pytest.mark.slow, pytest.mark.real]),
    ],
)
def test_old_names_work(marks: str, pytestconfig: pytest.Config, tmp_path: Path) -> None:
    options = pytestconfig.option
    command = [sys.executable, "-m", "pytest", "-m", marks, "--basetemp", tmp_path, *FILES]
    command += ["--allow-skips", options.allow_skips]
    command += [f"-W{rule}" for rule in options.pythonwarnings or ()]
    assert subprocess.run(command, cwd=ROOT, check=False).returncode == 0


def test_no_other_file_uses_old_names() -> None:
    """CI treats a DeprecationWarning as an error, so such a file has to ignore or expect it."""
    use = re.compile(r"(ignore::|warns\(|category=)DeprecationWarning|from tests\.compat\.names ")
    users = {path for path in HERE.parent.rglob("test_*.py") if use.search(path.read_text("utf-8"))}
    assert users == set(FILES)
