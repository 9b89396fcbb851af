"""`mix --check`: injects faults, prints a timeline, and reports whether the cluster recovered."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Coroutine, Generator, Sequence
from contextlib import contextmanager
from itertools import zip_longest
from typing import Final

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.observer import WritesAudited
from cluster.lab.beam.cluster import StartError
from cluster.lab.beam.connections import DeployLinks, Link
from cluster.lab.beam.options import OTP_TICK_S
from cluster.lab.beam.workload.file import UnresponsiveError, WorkloadError
from cluster.lab.beam.workload.monitor import faults_in_effect
from cluster.lab.lab_facts import LabError
from cluster.observe.health.findings import assess_health
from cluster.observe.state.observed import skipped_text
from cluster.observe.state.process_ends import ends_since
from cluster.runtime import clock
from cluster.util.errors import ErrorText, ExitStatus
from cluster.util.grammar import counted, joined
from cluster.values.fault_actions import toggle_if_repeated
from cluster.values.members import NodeId
from masterless.cli.errors import EXIT_FAILURE, EXIT_OK, EXIT_UNVERIFIED
from masterless.cli.output import print_result, say, warn
from masterless.mix.data import DataCheck, FaultResult, fault_result, progress_if_slow
from masterless.mix.evidence import InjectedFault
from masterless.mix.failures import ENDS_SERIES, Direction, Failure
from masterless.mix.plan import FaultStep, Schedule, group_by_fault
from masterless.mix.report import (
    describe_audit,
    describe_disconnected,
    describe_multiplied,
    describe_separation,
)
from masterless.mix.result import (
    CheckCode,
    CheckResult,
    Verdict,
    data_gaps,
    result_to_json,
    with_failures,
)
from masterless.mix.returns import present_nodes
from masterless.mix.session import MixSession, print_mix_output, run_alongside
from masterless.mix.summary import summary_lines
from masterless.mix.timeline import (
    QUIET_US,
    Timeline,
    TimelineEvent,
    alarm_of,
    describe_alarm,
    describe_retired,
    describe_vanished,
)
from masterless.mix.watcher import ProcessWatcher

EXIT_STATUSES: Final[dict[Verdict, ExitStatus]] = {
    "passed": EXIT_OK,
    "unverified": EXIT_UNVERIFIED,
    "failed": EXIT_FAILURE,
}
SETTLE_TIMEOUT_S: Final = 30.0
POLL_S: Final = 0.1
SEPARATE_FAULTS_S: Final = 10.0
"""The time without a fault that makes two steps of `--inject` separate faults, each with an audit."""


class FaultTest:
    """One run of a series of faults. It continues after lost writes, as long as the cluster settles."""

    def __init__(
        self,
        session: MixSession,
        timeout_s: float | None,
        *,
        as_json: bool,
        max_outage_s: float | None = None,
        strict: bool = False,
        is_brief: bool = False,
    ) -> None:
        """With `is_brief`, print one line for each fault instead of the timeline."""
        self._session = session
        self._timeout_s = timeout_s or SETTLE_TIMEOUT_S
        self._as_json = as_json
        self._max_outage_s = max_outage_s
        self._strict = strict
        self._is_brief = is_brief
        self._keeps_events = True
        self._events: list[TimelineEvent] = []
        self._failures: list[Failure] = []
        self._injected: list[str] = []
        """The name of each fault that has begun."""
        self._skipped_steps = 0
        self.failed_faults: list[InjectedFault] = []
        """The steps of the first fault that failed the check."""
        self.injected_steps: list[InjectedFault] = []
        """The steps of all faults that have ended."""
        self._current_fault: list[InjectedFault] = []
        self._has_paused = False
        """Whether a node was paused since the cluster last settled."""
        self._schedule = Schedule()
        self._direction: Direction = ""
        self._ignored_failures = 0
        """The number of first failures that no longer end the series."""
        self.has_failed_start = False
        self._links = DeployLinks()
        self._busiest_first: list[NodeId] = []
        self.timeline = Timeline(self._on_event, clock.now())
        self._watcher = ProcessWatcher(session.driver, self.timeline)
        self._data: DataCheck | None = None
        if session.workload is not None:
            self._data = DataCheck(session.workload, self._timeout_s, max_outage_s)

    async def print_timeline(self) -> ExitStatus:
        """Print the timeline without injecting faults, until the task is cancelled."""

        def observe_with_audits(facts: list[Fact]) -> None:
            self._observe(facts)
            for fact in facts:
                audit = fact.payload.latest if isinstance(fact.payload, WritesAudited) else None
                if audit is not None and (audit.fault or audit.spans):
                    self._report_audit(fault_result(audit, self.timeline.began))

        self.timeline.is_reporting = True
        self._keeps_events = False
        await self._session.stream_and_audit(observe_with_audits)
        return EXIT_OK

    async def check(self, steps: Sequence[FaultStep]) -> CheckResult:
        """Run the steps. Raise `WorkloadError` if the workload is wrong."""

        async def run() -> CheckResult:
            await self.prepare()
            await self.inject(steps)
            return self.result()

        return await self.observe_during(run())

    async def observe_during(self, work: Coroutine[None, None, CheckResult]) -> CheckResult:
        """Poll the nodes while `work` calls `prepare`, `inject` and `result`."""
        return await run_alongside(
            work, self._session.stream_facts(self._observe), self._watcher.keep_collecting()
        )

    def _observe(self, facts: list[Fact]) -> None:
        lab = self._session.lab
        if lab.old is not None:
            mesh = self._session.mesh()
            self._links.observe(mesh)
            upgraded = (name for name, build in lab.builds.items() if build is lab.current)
            self.timeline.upgraded_nodes = frozenset(upgraded)
            is_injected = lab.network.has_cut_links
            self.timeline.separated_nodes = frozenset() if is_injected else mesh.separated_nodes()
        self.timeline.observe(facts, self._session.last_poll, clock.now())

    def _on_event(self, event: TimelineEvent) -> None:
        if self._keeps_events:
            self._events.append(event)
        if not self._as_json and not self._is_brief:
            say(event.line)

    async def inject(
        self, steps: Sequence[FaultStep], direction: Direction = "", later_faults: int = 0
    ) -> list[Failure]:
        """Run steps, unless a failure has ended the series, and return their failures.

        `later_faults` is the number of faults that will follow, for the lines of progress.
        """
        self._direction = direction
        self._skipped_steps += len(steps)
        earlier_failures = len(self._failures)
        await self._run_steps(steps, later_faults)
        return self._failures[earlier_failures:]

    def continue_after_failures(self) -> None:
        self._ignored_failures = len(self._failures)

    async def _run_steps(self, steps: Sequence[FaultStep], later_faults: int) -> None:
        faults = group_by_fault(steps)
        fault_count = len(self._injected) + len(faults) + later_faults
        upcoming = iter(faults)
        for step, following in zip_longest(steps, steps[1:]):
            if any(each.code in ENDS_SERIES for each in self._failures[self._ignored_failures :]):
                return
            await self._wait_for_turn(step)
            if self._is_brief and not self._current_fault:
                self._print_progress(next(upcoming), fault_count)
            self._skipped_steps -= 1
            if error := await self._inject_step(step):
                fault = step.title or self._fault_name()
                self._end_fault(fault, [Failure("fault-failed", error, fault)])
                return
            await asyncio.sleep(step.hold_s)
            if not (step.settles or self._is_gap_between_faults(step, following)):
                continue
            await self._wait_for_fault_detection()
            unsettled = await self._settle(self._timeout_s)
            if not unsettled and self._missing_links():
                await self._wait_for_links()
                unsettled = await self._settle(self._timeout_s)
            if unsettled or not step.continues:
                await self._check_recovery(step.title or self._fault_name(), unsettled)

    async def prepare(self) -> None:
        """Wait for the cluster to form, and start the watcher and the workload."""
        timeline = self.timeline
        await self._session.driver.start()
        if not await self._cluster_settles_within(max(self._timeout_s, SETTLE_TIMEOUT_S)):
            opening = "The cluster did not settle after its start, so no fault was injected"
            self._failures.append(timeline.unsettled_failure(opening))
            return
        await self._watcher.start()
        timeline.began, timeline.is_reporting = clock.now(), True
        self._on_settled(timeline.began)
        if self._data is None:
            return
        try:
            await self._start_workload(self._data)
        except UnresponsiveError as error:
            self._failures.append(Failure("unresponsive", str(error)))

    async def _start_workload(self, data: DataCheck) -> None:
        warn(f"Trying {data.workload.file.path}, and counting its failed writes without a fault…")
        await data.workload.start()
        try:
            result = await data.start(self.timeline.began)
        except WorkloadError:
            if not self.timeline.alarms:
                raise
            # The application's own problem can explain whatever the workload's functions returned.
            problem = describe_alarm(self.timeline.alarms[0])
            raise UnresponsiveError(problem.removesuffix(".")) from None
        self._report_audit(result)
        self._failures += result.failures(self._max_outage_s)

    def _print_progress(self, steps: Sequence[FaultStep], fault_count: int) -> None:
        commands = ", ".join(step.command_for(self._busiest_first) for step in steps)
        warn(f"[{len(self._injected) + 1}/{fault_count}] Fault: {steps[-1].title or commands}")

    def _fault_name(self) -> str:
        """Return the current fault's commands, with a number if they have been injected before."""
        commands = ", ".join(step.command for step in self._current_fault)
        if commands in self._injected:
            return f"{commands} (fault {len(self._injected) + 1})"
        return commands

    def _second(self) -> float:
        return (clock.now() - self.timeline.began) / 1e6

    async def _wait_for_turn(self, step: FaultStep) -> None:
        if self._current_fault:
            await asyncio.sleep(self._schedule.due_second(step) - self._second())
            return
        if self._data is not None:
            await self._data.resume()
        await asyncio.sleep(self._schedule.due_second(step) - self._second())
        # Let the latest names become old enough to be checked. Newer names don't extend the wait.
        await asyncio.sleep((self.timeline.established_at - clock.now()) / 1e6)
        if self._session.lab.old is not None:
            self._links.begin_fault(self._session.mesh())
        self._rank_nodes()

    async def _inject_step(self, step: FaultStep) -> ErrorText:
        lab = self._session.lab
        if step.before is not None:
            step.before()
        fault = step.fault_for(self._busiest_first)
        command = step.command_for(self._busiest_first)
        began_s = self._second()
        self._current_fault.append(InjectedFault(began_s, command, clock.now()))
        self.timeline.record_expected_processes(clock.now())
        self.timeline.emit_event("fault", f"Fault: {command}", clock.now())
        try:
            with self._recording_returns(command):
                if step.alone:
                    await lab.restart_alone(fault.nodes[0])
                else:
                    await lab.apply_fault(toggle_if_repeated(fault))
        except LabError as error:
            if isinstance(error, StartError):
                self.has_failed_start = True
                print_mix_output(f"{error.output}\n".encode())
            return f"`{command}` failed: {error}"
        self._schedule.record(step, began_s=began_s, ended_s=self._second())
        self._has_paused |= any(map(lab.is_paused, lab.nodes.names()))
        return ""

    @contextmanager
    def _recording_returns(self, command: str) -> Generator[None]:
        """Record the nodes that the block's step brings back, and the writes until that step."""
        if self._data is None:
            yield
            return
        lab, workload = self._session.lab, self._data.workload
        began, members = clock.now(), set(workload.outcomes)
        before = present_nodes(workload.target_nodes(), lab.network.is_link_up)
        others = [each for each in workload.totals() if each.node in before]
        yield
        after = present_nodes(workload.target_nodes(), lab.network.is_link_up)
        if after >= before:  # Otherwise, the step has only changed which side is larger.
            returned = (after - before) & members
            self._data.returns.record_step(command, began, returned=returned, others=others)

    def _is_gap_between_faults(self, step: FaultStep, following: FaultStep | None) -> bool:
        """Return whether to audit between two steps of `--inject`. A rolling restart is one fault."""
        if self._data is None or following is None:
            return False
        lab = self._session.lab
        if faults_in_effect(lab) or lab.network.max_injected_delay_s:
            return False
        if "leave" in (step.fault.order, following.fault.order):
            return False
        return following.at_s - step.at_s >= SEPARATE_FAULTS_S

    async def _settle(self, timeout_s: float) -> Failure | None:
        with progress_if_slow(f"The cluster has not settled yet. Allowing {timeout_s:g} s in all…"):
            has_settled = await self._cluster_settles_within(timeout_s)
            if (
                not has_settled
                and self._may_retire_names()
                and self.timeline.try_retire_old_names()
            ):
                has_settled = await self._cluster_settles_within(QUIET_US / 1e6)
        if has_settled:
            self._on_settled(clock.now())
            return None
        limit = f"{timeout_s:g} s of `{self._current_fault[-1].command}`"
        opening = f"The cluster did not settle within {limit}"
        if self._has_undetected_link_cut():
            return Failure("not-settled", f"{opening}: a link is still cut.")
        return self.timeline.unsettled_failure(opening)

    def _may_retire_names(self) -> bool:
        """Return whether a deploy has stopped its last old node, and may do without the old names."""
        lab = self._session.lab
        if self._strict or lab.old is None:
            return False
        running = [name for name in lab.nodes.names() if lab.is_running(name)]
        return bool(running) and self.timeline.upgraded_nodes.issuperset(running)

    async def _check_recovery(self, fault: str, unsettled: Failure | None) -> None:
        """Check the data and Horde's children after the current fault, and end that fault."""
        self._links.begin_checks(self._session.mesh())
        failures = await self._audit(fault)
        for children in await self._watcher.count_children(fault, self._timeout_s):
            self.timeline.emit_event("multiplied", describe_multiplied(children), clock.now())
            text = f"The children of {children.supervisor} multiplied after `{fault}`."
            failures.append(Failure("children-multiplied", text, fault))
        if unsettled and self._data is not None:
            # The audit's reads start the processes that an application starts on demand.
            if not await self._settle(QUIET_US / 1e6):
                unsettled = None
        elif not unsettled and not self.timeline.has_settled:  # A problem began in the audit.
            unsettled = await self._settle(self._timeout_s)
        if unsettled:
            failures.append(replace(unsettled, fault=fault))
        elif links := await self._wait_for_links():
            failures.append(Failure("not-connected", describe_disconnected(links, fault), fault))
        self._links.end_fault(fault, self._session.mesh())
        self.timeline.record_vanished_names()
        self._end_fault(fault, failures)

    def _missing_links(self) -> list[Link]:
        return self._links.missing(self._session.mesh())

    async def _wait_for_links(self) -> list[Link]:
        """Wait for the connections that a deploy must keep, and return those that stay missing."""
        deadline = clock.now() + self._timeout_s * 1e6
        with progress_if_slow(f"Some nodes have not reconnected. Allowing {self._timeout_s:g} s…"):
            while self._missing_links() and clock.now() < deadline:  # noqa: ASYNC110
                await asyncio.sleep(POLL_S)
        return self._missing_links()

    async def _audit(self, fault: str) -> list[Failure]:
        if self._data is None:
            return []
        if not self._is_brief:
            warn("Checking the writes…")
        timeline = self.timeline
        began = timeline.began + round(self._current_fault[0].second * 1e6)
        result = await self._data.audit(fault, lambda: ends_since(timeline.view, began))
        self._report_audit(result)
        return result.failures(self._max_outage_s)

    def _end_fault(self, fault: str, failures: Sequence[Failure]) -> None:
        if failures and not self.failed_faults:
            *steps, last = self._current_fault
            self.failed_faults = [*steps, last._replace(checked_at=clock.now())]
        self._failures += [replace(failure, direction=self._direction) for failure in failures]
        self._injected.append(fault)
        self.injected_steps += self._current_fault
        self._current_fault = []

    def _report_audit(self, result: FaultResult) -> None:
        self.timeline.emit_event("audit", describe_audit(result), clock.now())

    async def _wait_for_fault_detection(self) -> None:
        """Wait until the nodes can have detected the network faults that are still in effect."""
        lab = self._session.lab
        if seconds := min(lab.network.max_injected_delay_s, lab.beam.failure_detection_s):
            warn(f"A network fault is still in effect. Waiting {seconds:g} s for its detection…")
            await asyncio.sleep(seconds)

    def _has_undetected_link_cut(self) -> bool:
        """Return whether a node still relies on a cut link, as it does with a longer tick time."""
        return any(
            not self._session.lab.network.is_link_up(peer, name)
            for name, peers in self._session.mesh().peers.items()
            for peer in peers
        )

    async def _cluster_settles_within(self, timeout_s: float) -> bool:
        """Wait for the cluster to settle. A quiet period that began before the timeout may finish."""
        self.timeline.quiet_since = clock.now()
        deadline = clock.now() + timeout_s * 1e6
        while not self.timeline.has_settled:
            if self._has_undetected_link_cut():
                self.timeline.quiet_since = clock.now()
            if self.timeline.quiet_since > deadline:
                return False
            await asyncio.sleep(POLL_S)
        return True

    def _rank_nodes(self) -> None:
        load = Counter(process.node for process in self.timeline.view.observed.processes)
        self._busiest_first = sorted(self._session.lab.nodes.names(), key=load.__getitem__)[::-1]

    def _on_settled(self, now: int) -> None:
        self._has_paused = False
        self._rank_nodes()
        processes = self.timeline.view.observed.process_total
        nodes = counted(len(self._session.lab.nodes.names()), "node")
        text = f"Settled: {nodes}, {counted(processes, ':global or Horde name')}."
        self.timeline.emit_event("settled", text, now)

    def _otp_cause(self) -> str:
        is_resumed = self._has_paused and not faults_in_effect(self._session.lab)
        if is_resumed and self.timeline.has_only_global_duplicates:
            return "global-after-pause"
        return ""

    def _checks(self) -> list[CheckCode]:
        checks: list[CheckCode] = ["settling"]
        if self.timeline.checked_process_count:
            checks.append("names")
        if self._data is not None:
            checks.append("serving")
            if self._data.workload.reads_back:
                checks.append("read-back")
            if self._data.workload.has_invariant:
                checks.append("invariant")
        return checks

    def result(self) -> CheckResult:
        """Return the result so far, which later faults don't change. `require_evidence` completes it."""
        timeline = self.timeline
        workload = self._data.result() if self._data is not None else None
        unverified = list(map(skipped_text, assess_health(timeline.view, clock.now()).unverified))
        if timeline.vanished_names:
            unverified.append(describe_vanished(timeline.vanished_names))
        if timeline.retired_names:
            unverified.append(describe_retired(timeline.retired_names))
        if workload is not None:
            unverified += workload.serving_doubts()
        if nodes := sorted(self._watcher.uncounted_nodes):
            unverified.append(f"Horde's children could not be counted on {joined(nodes)}.")
        if self._links.separated_after:
            unverified.append(describe_separation(self._links.separated_after[0]))
        result = CheckResult(
            passed=True,
            error="",
            alarms=[alarm_of(finding) for finding in timeline.alarms],
            missing_processes=[*timeline.missing_processes, *timeline.retired_names],
            unverified=[*unverified, *data_gaps(workload)],
            net_ticktime=self._session.lab.beam.tick_s or OTP_TICK_S,
            timeline=list(self._events),
            checked_names=timeline.checked_process_count,
            not_taken_over=list(timeline.outages.values()),
            workload=workload,
            multiplied_children=list(self._watcher.multiplied),
            otp_cause=self._otp_cause(),
            injected=list(self._injected),
            skipped_steps=self._skipped_steps,
            checks=self._checks() if self._injected else [],
            vanished_names=list(timeline.vanished_names),
            retired_names=list(timeline.retired_names),
        )
        return with_failures(result, self._failures)


def print_check_result(result: CheckResult, *, as_json: bool) -> ExitStatus:
    print_result(result_to_json(result) if as_json else summary_lines(result))
    return EXIT_STATUSES[result.verdict]
