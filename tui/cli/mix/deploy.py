"""The series of `mix --from --check`: a rolling restart of the old version, and then the deploy."""

from __future__ import annotations

import asyncio
from bisect import bisect_right
from functools import partial
from typing import Final

from cluster.config import SECOND, TimeUs
from cluster.lab.beam.driver import Reply
from cluster.lab.beam.logs import outline_error, read_errors
from cluster.lab.beam.options import Build
from cluster.runtime import clock
from cluster.values.fault_actions import FaultAction
from cluster.values.members import NodeId
from tui.cli.mix.deploy_comparison import (
    DeployResult,
    Period,
    compare,
    logged_symptom,
    write_symptom,
)
from tui.cli.mix.plan import FaultStep
from tui.cli.mix.session import MixSession
from tui.cli.output import warn

STEADY_AFTER_US: Final = 3 * SECOND
"""Time for which all nodes must have been running before a steady period begins."""
HOLD_S: Final = 2.0
"""Seconds after each start before the cluster may settle, which lengthen the steady period."""
POLL_S: Final = 0.1


class Deploy:
    """Supplies the steps, and divides the failed writes and the logged errors among periods."""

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

    def steps(self) -> list[FaultStep]:
        """Return two rolling restarts. The cluster must settle after each node, so the writes are
        also read back while the versions are mixed.
        """
        steps: list[FaultStep] = []
        for build in (self._old, self._lab.current):
            for name in self._lab.nodes.names():
                title = f"upgrade of {name}"
                if build is self._old:
                    title = f"restart of {name} on {build.label}"
                before_leave = partial(self._begin_restart, name, build)
                steps.append(FaultStep(FaultAction("leave", (name,)), before=before_leave))
                start = FaultAction("start", (name,))
                steps.append(FaultStep(start, hold_s=HOLD_S, settles=True, title=title))
        return steps

    async def keep_watching(self) -> None:
        """Begin a steady period whenever all nodes have been running for long enough."""
        while True:
            await asyncio.sleep(POLL_S)
            period, nodes = self._periods[-1], self._lab.nodes
            if period.is_steady:
                continue
            complete_since = clock.now()
            while self._periods[-1] is period and len(nodes.running()) == len(nodes.all()):
                if clock.now() - complete_since >= STEADY_AFTER_US:
                    self._begin_period(Period(period.is_control, True, self._versions()))
                await asyncio.sleep(POLL_S)

    def finish(self) -> DeployResult:
        self._end_period()
        problems, tolerated = compare(self._periods)
        current = self._lab.current
        return DeployResult(
            old_version=self._old.label,
            new_version=current.label,
            upgraded=[
                n.name for n in self._lab.nodes.running() if self._lab.builds[n.name] is current
            ],
            problems=problems,
            tolerated=tolerated,
        )

    def _versions(self) -> dict[NodeId, str]:
        return {node.name: self._lab.builds[node.name].label for node in self._lab.nodes.all()}

    def _begin_restart(self, name: NodeId, build: Build) -> None:
        is_control = build is self._old
        if is_control:
            warn(f"Control: restarting {name} on {build.label}…")
        else:
            warn(f"Deploy: upgrading {name} to the {build.label}…")
        self._lab.next_build = build
        self._begin_period(Period(is_control, False, self._versions() | {name: build.label}))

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
