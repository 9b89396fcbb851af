"""Does the exercise of "Read the code" with each edit in `code_tour_breaks.toml`.

Run it with `python -m tests.docs.code_tour_breaks`. It prints the edits that fail none of their
function's tests, and exits with status 1 if there are any. No file is changed. Like the commands
on the page, it skips slow tests.
"""

from __future__ import annotations

import importlib
import multiprocessing
import os
import sys
import tomllib
from pathlib import Path

import pytest

from tests.docs.code_tour import Excerpt, excerpts, source_of

EDITS = tomllib.loads(Path(__file__).with_suffix(".toml").read_text("utf-8"))
FAILED = 3
"""Exit status of a child process in which a test failed. An error of this module gives 1."""


def edit_function(excerpt: Excerpt, old: str, new: str) -> None:
    """Replace a function of this process with an edited copy."""
    module = importlib.import_module(excerpt.path.removesuffix(".py").replace("/", "."))
    source = source_of(excerpt.path, excerpt.name).replace(old, new)
    definitions = {}
    exec(source, vars(module), definitions)
    class_name, _, name = excerpt.name.rpartition(".")
    if class_name:
        setattr(getattr(module, class_name), name, definitions[name])
    else:
        # Other modules have already imported the function object.
        getattr(module, name).__code__ = definitions[name].__code__


class Exercise:
    """A pytest plugin that collects the tests once, and forks a process for each edit."""

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        for excerpt in excerpts():
            tests = [test for test in session.items if test.nodeid.split("[")[0] in excerpt.tests]
            if self._run_forked(excerpt, tests, old="", new="") != 0:
                pytest.exit(f"the tests of {excerpt.name} fail without an edit", returncode=2)
            for old, new in EDITS[excerpt.name]:
                if self._run_forked(excerpt, tests, old=old, new=new) != FAILED:
                    print(f"{excerpt.name}: no test fails if {old!r} becomes {new!r}")
                    session.testsfailed += 1
        return True

    def _run_forked(
        self, excerpt: Excerpt, tests: list[pytest.Item], *, old: str, new: str
    ) -> int | None:
        def run_tests() -> None:
            edit_function(excerpt, old, new)
            for test in tests:
                test.ihook.pytest_runtest_protocol(item=test, nextitem=None)

        child = multiprocessing.get_context("fork").Process(target=run_tests)
        child.start()
        child.join()
        return child.exitcode

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> None:
        """End the child process at its first failure."""
        if call.excinfo is not None:
            os._exit(FAILED)

    @pytest.hookimpl(tryfirst=True)
    def pytest_report_teststatus(self) -> tuple[str, str, str]:
        """Suppress pytest's progress dots."""
        return "", "", ""


if __name__ == "__main__":
    test_ids = [test for excerpt in excerpts() for test in excerpt.tests]
    sys.exit(pytest.main(["--capture=no", *test_ids], plugins=[Exercise()]))
