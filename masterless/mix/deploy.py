"""The series of `mix --from --check`: three rolling restarts, for the control, the upgrade and the rollback."""

from __future__ import annotations

import asyncio
from bisect import bisect_right
from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from cluster.config import SECOND, TimeUs
from cluster.lab.beam.driver import Reply
from cluster.lab.beam.errors import outline_error
from cluster.lab.beam.options import Build
from cluster.runtime import clock
from cluster.values.fault_actions import FaultAction
from cluster.values.members import NodeId
from masterless.mix.check import FaultTest
from masterless.mix.deploy_comparison import (
    DeployResult,
    LogClassifier,
    Period,
    Phase,
    compare,
    find_vanished,
    write_symptom,
)
from masterless.mix.deploy_report import (
    deploy_failures,
    describe_error_gap,
    describe_init_stop,
    describe_vanished_error,
)
from masterless.mix.failures import Failure
from masterless.mix.plan import FaultStep
from masterless.mix.result import CheckResult, with_failures
from masterless.mix.rollback import (
    RECHECK_TITLE,
    Recheck,
    RollbackOutcome,
    RollbackResult,
    has_mixed_problems,
    judge_recheck,
)
from masterless.mix.session import MixSession, run_alongside

STEADY_AFTER_US: Final = 3 * SECOND
"""Time for which all nodes must have been running before a steady period begins."""
HOLD_S: Final = 2.0
"""Seconds after each start before the cluster may settle, which lengthen the steady period."""
POLL_S: Final = 0.1
TITLES: Final[dict[Phase, str]] = {
    "control": "restart {} (control)",
    "upgrade": "upgrade {}",
    "rollback": "roll back {}",
    "recheck": RECHECK_TITLE,
}


class Deploy:
    """Runs the series, and divides the failed writes and the logged errors among periods."""

    def __init__(
        self, session: MixSession, test: FaultTest, old: Build, *, hides_values: bool, strict: bool
    ) -> None:
        self._lab = session.lab
        self._workload = session.workload
        self._test = test
        self._old = old
        self._hides_values = hides_values
        self._strict = strict
        self._names = list(self._lab.nodes.names())
        self._periods = [Period("control", is_steady=False, versions=self._versions())]
        self._starts = [clock.now()]
        """The time at which each period began."""
        self._counted_errors = 0
        self._classifier = LogClassifier()
        if self._workload is not None:
            self._workload.on_write = self._record_write

    async def check(self) -> CheckResult:
        return await run_alongside(self._test.observe_during(self._run()), self._keep_watching())

    async def _run(self) -> CheckResult:
        test, count = self._test, len(self._names)
        await test.prepare()
        await test.inject(self._steps("control", self._names), "control", later_faults=2 * count)
        old_process_names = test.timeline.known_names()
        await test.inject(self._steps("upgrade", self._names), "upgrade", later_faults=count)
        result = self._upgrade_result()
        if result.passed:
            # The old version can't bring back a process that only the new version has.
            test.timeline.required_names = old_process_names
            rollback = await self._roll_back()
            result = replace(result, rollback=rollback)
            if self._strict and rollback.outcome == "versions-conflict":
                result = with_failures(result, rollback.failures)
        gaps = self._lab.errors.gaps()
        assert result.deploy is not None
        return replace(
            result,
            unverified=[
                *result.unverified,
                *self._describe_new_stops(),
                *map(describe_error_gap, gaps),
            ],
            deploy=replace(result.deploy, saw_all_errors=not gaps),
        )

    def _describe_new_stops(self) -> list[str]:
        """Describe the deliberate stops in `init/1` that the control didn't have."""
        stops = self._lab.errors.init_stops()
        usual = {stop.text for stop in stops if self._period_at(stop.at).phase == "control"}
        counts = Counter(stop.text for stop in stops if stop.text not in usual)
        return [describe_init_stop(text, count) for text, count in counts.most_common()]

    def _steps(self, phase: Phase, names: Sequence[NodeId]) -> list[FaultStep]:
        """Return a rolling restart. The cluster must settle after each node, so the writes are also
        read back while the versions are mixed.
        """
        steps: list[FaultStep] = []
        for name in names:
            title = TITLES[phase].format(name)
            leave = FaultStep(
                FaultAction("leave", (name,)),
                title=title,
                before=partial(self._begin_stop, phase, title),
            )
            start = FaultStep(
                FaultAction("start", (name,)),
                hold_s=HOLD_S,
                settles=True,
                title=title,
                before=partial(self._begin_start, name, phase, title),
            )
            steps += [leave, start]
        return steps

    def _upgrade_result(self) -> CheckResult:
        lab, result = self._lab, self._test.result()
        control, upgrade = self._periods_of("control"), self._periods_of("upgrade")
        problems, tolerated = compare(control, upgrade)
        upgraded = [name for name in lab.nodes.names() if lab.builds[name] is lab.current]
        vanished = find_vanished(control, upgrade) if upgraded == self._names else []
        deploy = DeployResult(
            self._old.label, lab.current.label, upgraded, problems, tolerated, vanished
        )
        unverified = [*result.unverified, *map(describe_vanished_error, vanished)]
        result = replace(result, deploy=deploy, unverified=unverified)
        return with_failures(result, [*deploy_failures(problems, "upgrade"), *result.failures])

    async def _roll_back(self) -> RollbackResult:
        """Roll back in the order of the upgrade, which gives the opposite mixtures of versions."""
        test, began = self._test, clock.now()
        before, remaining = test.result(), list(self._names)
        failures: list[Failure] = []
        has_mixed_errors = False
        while remaining and not failures and not has_mixed_errors:
            steps = self._steps("rollback", [remaining.pop(0)])
            failures = await test.inject(steps, "rollback", later_faults=len(remaining))
            periods = self._periods_of("rollback")
            has_mixed_errors = has_mixed_problems(self._periods_of("control"), periods)
        problems, tolerated = compare(self._periods_of("control"), self._periods_of("rollback"))
        outcome: RollbackOutcome = "restart-errors" if problems else "passed"
        if interruption := self._interruption(failures):
            outcome = interruption
        elif has_mixed_errors or (failures and remaining):
            recheck = await self._recheck(remaining)
            outcome = judge_recheck(recheck, began=began, has_mixed_errors=has_mixed_errors)
            if interruption := self._interruption(recheck.failures):
                outcome, failures = interruption, [*failures, *recheck.failures]
        elif failures or self._has_current_problems():
            outcome = "new-data"
        after = test.result()
        faults = after.workload.faults if after.workload else []
        return RollbackResult(
            outcome,
            failures=[*deploy_failures(problems, "rollback"), *failures],
            problems=problems,
            tolerated=tolerated,
            injected=after.injected[len(before.injected) :],
            faults=faults[len(before.workload.faults) :] if before.workload else [],
            timeline=after.timeline[len(before.timeline) :],
            unverified=[text for text in after.unverified if text not in before.unverified],
        )

    def _interruption(self, failures: Sequence[Failure]) -> RollbackOutcome | None:
        """Return the outcome of a rollback in which a node didn't stop or didn't start."""
        if not any(failure.code == "fault-failed" for failure in failures):
            return None
        return "not-started" if self._test.has_failed_start else "incomplete"

    async def _recheck(self, remaining: Sequence[NodeId]) -> Recheck:
        """Restart every node on the old version, and check the cluster once. The nodes that were
        rolled back come last, because a new node might have crashed their applications.
        """
        steps: list[FaultStep] = []
        for name in [*remaining, *(name for name in self._names if name not in remaining)]:
            leave, start = self._steps("recheck", [name])
            if self._lab.is_running(name):
                steps.append(leave)
            steps.append(start._replace(settles=False))
        steps[-1] = steps[-1]._replace(settles=True)
        self._test.continue_after_failures()
        failures = await self._test.inject(steps, "rollback")
        spans = self._workload.ledger.confirmed_spans() if self._workload else ()
        return Recheck(failures, has_problems=self._has_current_problems(), failed_writes=spans)

    def _has_current_problems(self) -> bool:
        """Return whether the steady period since the latest restart is worse than the control."""
        control, latest = self._periods_of("control"), self._periods[-1]
        return latest.is_steady and bool(compare(control, [latest]).problems)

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
                self._begin_period(
                    Period(
                        period.phase, is_steady=True, versions=period.versions, fault=period.fault
                    )
                )

    def _versions(self) -> dict[NodeId, str]:
        return {node.name: self._lab.builds[node.name].label for node in self._lab.nodes.all()}

    def _begin_stop(self, phase: Phase, title: str) -> None:
        """Begin the period in which a node stops. The node keeps its version until it has exited."""
        self._begin_period(Period(phase, is_steady=False, versions=self._versions(), fault=title))

    def _begin_start(self, name: NodeId, phase: Phase, title: str) -> None:
        build = self._lab.next_build = self._lab.current if phase == "upgrade" else self._old
        versions = self._versions() | {name: build.label}
        self._begin_period(Period(phase, is_steady=False, versions=versions, fault=title))

    def _begin_period(self, period: Period) -> None:
        self._update_periods()
        self._periods.append(period)
        self._starts.append(clock.now())

    def _periods_of(self, phase: Phase) -> list[Period]:
        self._update_periods()
        return [period for period in self._periods if period.phase == phase]

    def _update_periods(self) -> None:
        self._periods[-1].seconds = (clock.now() - self._starts[-1]) / SECOND
        errors = self._lab.errors.read()
        for error in errors[self._counted_errors :]:
            text = outline_error(error.text) if self._hides_values else error.text
            symptom = self._classifier.classify(error.text, error.caller)
            self._period_at(error.at).add(symptom, error.node, text)
        self._counted_errors = len(errors)

    def _period_at(self, time: TimeUs) -> Period:
        return self._periods[max(0, bisect_right(self._starts, time) - 1)]

    def _record_write(self, node: NodeId, sent_at: TimeUs, reply: Reply) -> None:
        """Count a write in the period in which it was sent, unless a restart has interrupted it."""
        assert self._workload is not None
        period = self._period_at(sent_at)
        if period.is_steady:
            period = self._periods[-1]
        period.writes += 1
        if reply.status != "ok":
            text = self._workload.file.describe_failure("write", reply)
            period.add(write_symptom(reply.text), node, text)
