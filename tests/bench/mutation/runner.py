"""A pytest plugin that collects the tests once, and forks a process for each change.

The plugin runs the tests once, and records the tests that each change would affect. For each
change, a forked process then runs those tests, fastest first, until one fails or hangs.
"""

from __future__ import annotations

import multiprocessing
import signal
import sys
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from multiprocessing.connection import Connection
from time import process_time
from typing import Final, NamedTuple

import pytest

from tests.bench.mutation.changes import Change, Switches

SLOWDOWN_MAX: Final = 10
"""Multiple of a test's normal CPU time after which the test is considered to be in a loop."""
CPU_MARGIN_S: Final = 1.0
HANG_S: Final = 60
"""Seconds after which a test that is still waiting is considered to be hung."""


class Result(NamedTuple):
    """The result of one test."""

    passed: bool
    cpu_s: float
    effective: set[int]
    """The changes that would have altered a condition or skipped a statement during the test."""


class Runner:
    """Runs the tests without a change, and then tests each change."""

    def __init__(self, switches: Switches) -> None:
        self.caught: dict[Change, bool] = {}
        self._switches = switches
        self._baseline: dict[pytest.Item, Result] = {}
        self._passes_alone: set[pytest.Item] = set()
        self._failed = False

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._failed |= report.failed

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if session.testsfailed or not session.items:
            pytest.exit("the tests could not be collected", returncode=2)
        self._measure_baseline(session.items)
        for index, change in enumerate(self._switches.changes):
            self.caught[change], detail = self._test_change(index)
            verdict = "caught" if self.caught[change] else "SURVIVED"
            print(f"{index + 1}\t{verdict}\t{change.name}\t{change.code}\t{detail}")
        return True

    def _measure_baseline(self, tests: Sequence[pytest.Item]) -> None:
        for test, result in self._run_forked(tests, active=None):
            if result is None or not result.passed:
                pytest.exit(f"{test.nodeid} fails without a change", returncode=2)
            self._baseline[test] = result
            if len(self._baseline) % 100 == 0:
                print(f"{len(self._baseline)} of {len(tests)} tests pass", file=sys.stderr)

    def _test_change(self, index: int) -> tuple[bool, str]:
        tests = [test for test, result in self._baseline.items() if index in result.effective]
        if not tests:
            return False, "it affects no test"
        tests.sort(key=lambda test: self._baseline[test].cpu_s)
        test, result = list(self._run_forked(tests, active=index))[-1]
        if result is not None and result.passed:
            return False, f"affected tests: {len(tests)}"
        self._require_pass_alone(test)
        return True, f"{test.nodeid} {'fails' if result else 'does not finish'}"

    def _require_pass_alone(self, test: pytest.Item) -> None:
        """Stop the run if a test also fails without the change, which would inflate the score."""
        if test not in self._passes_alone:
            ((_, result),) = self._run_forked([test], active=None)
            if result is None or not result.passed:
                pytest.exit(f"{test.nodeid} fails when it runs alone", returncode=2)
            self._passes_alone.add(test)

    def _run_forked(
        self, tests: Sequence[pytest.Item], active: int | None
    ) -> Iterator[tuple[pytest.Item, Result | None]]:
        """Yield results up to the first failure. A test that doesn't finish has no result."""
        context = multiprocessing.get_context("fork")
        reader, writer = context.Pipe(duplex=False)
        child = context.Process(target=self._run_tests, args=(tests, active, writer))
        child.start()
        writer.close()
        try:
            for test in tests:
                try:
                    result = reader.recv() if reader.poll(HANG_S) else None
                except EOFError:
                    result = None
                yield test, result
                if result is None or not result.passed:
                    return
        finally:
            child.kill()
            child.join()
            reader.close()

    def _run_tests(self, tests: Sequence[pytest.Item], active: int | None, out: Connection) -> None:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        self._switches.active = active
        for test, next_test in zip_longest(tests, tests[1:]):
            if test in self._baseline:
                limit_s = CPU_MARGIN_S + SLOWDOWN_MAX * self._baseline[test].cpu_s
                signal.setitimer(signal.ITIMER_PROF, limit_s)
            self._switches.effective.clear()
            started = process_time()
            test.ihook.pytest_runtest_protocol(item=test, nextitem=next_test)
            out.send(Result(not self._failed, process_time() - started, self._switches.effective))
            if self._failed:
                return

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> pytest.TestReport | None:
        """Omit the traceback of a failure, which takes longer to format than most tests run."""
        if call.excinfo is None or call.excinfo.errisinstance(pytest.skip.Exception):
            return None
        return pytest.TestReport(item.nodeid, item.location, {}, "failed", "failed", "call")

    @pytest.hookimpl(tryfirst=True)
    def pytest_report_teststatus(self) -> tuple[str, str, str]:
        """Suppress pytest's progress dots."""
        return "", "", ""
