"""The series of `mix --from --check`: a rolling restart of the old version, and then the deploy."""

from __future__ import annotations

import asyncio
from bisect import bisect_right
from functools import partial
from typing import Final

from msgspec.structs import replace

from cluster.config import SECOND, TimeUs
from cluster.lab.beam.driver import Reply
from cluster.lab.beam.logs import outline_error, read_errors
from cluster.lab.beam.options import Build
from cluster.runtime import clock
from cluster.values.fault_actions import FaultAction
from cluster.values.members import NodeId
from tui.cli.mix.check import FaultTest
from tui.cli.mix.deploy_comparison import (
    DeployResult,
    Period,
    compare,
    logged_symptom,
    write_symptom,
)
from tui.cli.mix.deploy_report import deploy_failure
from tui.cli.mix.evidence import MISSED_TICKS
from tui.cli.mix.failures import first_of_each_code
from tui.cli.mix.plan import FaultStep
from tui.cli.mix.result import CheckResult
from tui.cli.mix.session import MixSession, run_alongside

STEADY_AFTER_US: Final = 3 * SECOND
"""Time for which all nodes must have been running before a steady period begins."""
HOLD_S: Final = 2.0
"""Seconds after each start before the cluster may settle, which lengthen the steady period."""
POLL_S: Final = 0.1


class Deploy:
    """Runs the series, and divides the failed writes and the logged errors among periods."""

    def __init__(self, session: MixSession, old: Build, *, hides_values: bool) -> None:
        self._lab = session.lab
        self._workload = session.workload
        self._old = old
        self._hides_values = hides_values
        self._periods = [Period(is_control=True, is_steady=False, versions=self._versions())]
        self._starts = [clock.now()]
        """The time at which each period began."""
        self._log_sizes: dict[NodeId, int] = {}
        """The size of each log when the current period began."""
        if self._workload is not None:
            self._workload.on_write = self._record_write

    def _steps(self) -> list[FaultStep]:
        """Return two rolling restarts. The cluster must settle after each node, so the writes are
        also read back while the versions are mixed.
        """
        steps: list[FaultStep] = []
        for build in (self._old, self._lab.current):
            for name in self._lab.nodes.names():
                title = f"upgrade {name}"
                if build is self._old:
                    title = f"restart {name} (control)"
                before_leave = partial(self._begin_restart, name, build, title)
                steps.append(FaultStep(FaultAction("leave", (name,)), before=before_leave))
                start = FaultAction("start", (name,))
                steps.append(FaultStep(start, hold_s=HOLD_S, settles=True, title=title))
        return steps

    async def check(self, test: FaultTest) -> CheckResult:
        """Run both rolling restarts, and add the comparison to their result."""
        result = await run_alongside(test.check(self._steps()), self._keep_watching())
        self._end_period()
        problems, tolerated = compare(self._periods)
        lab = self._lab
        upgraded = [name for name in lab.nodes.names() if lab.builds[name] is lab.current]
        deploy = DeployResult(self._old.label, lab.current.label, upgraded, problems, tolerated)
        failures = [*map(deploy_failure, problems), *result.failures]
        return replace(
            result,
            passed=not failures,
            error=" ".join(failure.text for failure in first_of_each_code(failures)),
            failures=failures,
            deploy=deploy,
        )

    async def _keep_watching(self) -> None:
        """Begin a steady period whenever all nodes have been running for long enough."""
        nodes = self._lab.nodes
        changed_at = clock.now()
        while True:
            await asyncio.sleep(POLL_S)
            period = self._periods[-1]
            if period.is_steady or len(nodes.running()) < len(nodes.all()):
                changed_at = clock.now()
            elif clock.now() - changed_at >= STEADY_AFTER_US:
                steady = Period(
                    period.is_control, is_steady=True, versions=period.versions, fault=period.fault
                )
                self._begin_period(steady)

    def _versions(self) -> dict[NodeId, str]:
        return {node.name: self._lab.builds[node.name].label for node in self._lab.nodes.all()}

    def _begin_restart(self, name: NodeId, build: Build, title: str) -> None:
        self._lab.next_build = build
        versions = self._versions() | {name: build.label}
        self._begin_period(
            Period(is_control=build is self._old, is_steady=False, versions=versions, fault=title)
        )

    def _begin_period(self, period: Period) -> None:
        self._end_period()
        self._periods.append(period)
        self._starts.append(clock.now())

    def _end_period(self) -> None:
        period = self._periods[-1]
        period.seconds = (clock.now() - self._starts[-1]) / SECOND
        sizes = self._lab.log_sizes()
        for name in sizes:
            for error in read_errors(self._lab.log_path(name), self._log_sizes.get(name, 0)):
                if MISSED_TICKS.search(error):
                    continue  # With the short tick time, a busy machine can cause this error.
                text = outline_error(error) if self._hides_values else error
                period.add(logged_symptom(error), name, text)
        self._log_sizes = sizes

    def _record_write(self, node: NodeId, sent_at: TimeUs, reply: Reply) -> None:
        """Count a write in the period in which it was sent, unless a restart has interrupted it."""
        assert self._workload is not None
        period = self._periods[max(0, bisect_right(self._starts, sent_at) - 1)]
        if period.is_steady:
            period = self._periods[-1]
        period.writes += 1
        if reply.status != "ok":
            text = self._workload.file.describe_failure("write", reply)
            period.add(write_symptom(reply.text), node, text)
