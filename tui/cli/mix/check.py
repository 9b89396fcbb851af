"""`mix --check`: injects faults, prints a timeline, and reports whether the cluster recovered."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from cluster.errors import ErrorText, ExitStatus
from cluster.lab.beam.cluster import StartError
from cluster.lab.beam.options import OTP_TICK_S
from cluster.lab.lab_facts import LabError
from cluster.runtime import clock
from cluster.values.members import MemberState, NodeId
from tui.cli.errors import EXIT_FAILURE, EXIT_OK
from tui.cli.mix.evidence import FailureEvidence, InjectedFault, exception_lines, location_lines
from tui.cli.mix.plan import START_ALONE, FaultStep
from tui.cli.mix.session import MixSession, print_mix_output
from tui.cli.mix.timeline import (
    NAMES_SHOWN,
    MissingProcess,
    ProcessOutage,
    Timeline,
    TimelineEvent,
    describe_alarm,
)
from tui.cli.output import print_result, say, warn
from tui.cli.text.json_text import to_json
from tui.status.health.findings import assess_health
from tui.status.state.observed import skipped_text
from tui.view.format import counted

SETTLE_TIMEOUT_S: Final = 30.0
POLL_S: Final = 0.1


class Alarm(Struct, frozen=True):
    code: str
    subcode: str
    text: str
    next_step: str = ""


class CheckResult(Struct, frozen=True):
    """The document that `--json` prints."""

    passed: bool
    error: str
    """The reason why the check stopped, or an empty string if it passed."""
    alarms: list[Alarm]
    missing_processes: list[MissingProcess]
    unverified: list[str]
    net_ticktime: int
    timeline: list[TimelineEvent]
    checked_names: int = 0
    """The number of `:global` and Horde names that had to survive the faults."""
    not_taken_over: list[ProcessOutage] = []
    evidence: FailureEvidence | None = None


class FaultTest:
    """One run of a series of faults."""

    def __init__(self, session: MixSession, timeout_s: float | None, *, as_json: bool) -> None:
        self._session = session
        self._timeout_s = timeout_s or SETTLE_TIMEOUT_S
        self._as_json = as_json
        self._events: list[TimelineEvent] = []
        self.failed_faults: list[InjectedFault] = []
        """The faults since the cluster last recovered."""
        self._busiest_first: list[NodeId] = []
        self._timeline = Timeline(self._on_event, clock.now())

    async def print_timeline(self) -> ExitStatus:
        """Print the timeline without injecting faults, until the task is cancelled."""
        self._timeline.is_reporting = True
        await self._stream_facts_to_timeline()
        return EXIT_OK

    async def run(self, steps: Sequence[FaultStep]) -> ExitStatus:
        """Run the steps, print the result and return the exit status."""
        return print_check_result(await self.check(steps), as_json=self._as_json)

    async def check(self, steps: Sequence[FaultStep]) -> CheckResult:
        following = asyncio.create_task(self._stream_facts_to_timeline())
        injecting = asyncio.create_task(self._run_steps(steps))
        try:
            await asyncio.wait([following, injecting], return_when=asyncio.FIRST_COMPLETED)
            if following.done():
                following.result()
            return self._build_result(injecting.result())
        finally:
            following.cancel()
            injecting.cancel()
            await asyncio.wait([following, injecting])

    async def _stream_facts_to_timeline(self) -> None:
        session, timeline = self._session, self._timeline
        await session.stream_facts(
            lambda facts: timeline.observe(facts, session.last_poll, clock.now())
        )

    def _on_event(self, event: TimelineEvent) -> None:
        if self._as_json:
            self._events.append(event)
        else:
            say(f"{event.second:6.1f} s  {event.text}")

    async def _run_steps(self, steps: Sequence[FaultStep]) -> ErrorText:
        """Return the reason for a failure, or an empty string."""
        timeline = self._timeline
        if not await self._cluster_settles_within(max(self._timeout_s, SETTLE_TIMEOUT_S)):
            reason = timeline.unsettled_reason()
            return (
                f"The cluster did not settle after its start, so no fault was injected: {reason}."
            )
        timeline.began, timeline.is_reporting = clock.now(), True
        self._on_settled(timeline.began)
        for step in steps:
            await asyncio.sleep(step.at_s - (clock.now() - timeline.began) / 1e6)
            arguments = step.target_nodes(self._busiest_first)
            command = " ".join((START_ALONE if step.alone else step.order, *arguments))
            second = (clock.now() - timeline.began) / 1e6
            self.failed_faults.append(InjectedFault(second, command, self._session.lab.log_sizes()))
            timeline.record_expected_processes(clock.now())
            timeline.emit_event("fault", f"Fault: {command}", clock.now())
            try:
                if step.alone:
                    await self._session.lab.restart_alone(arguments[0])
                else:
                    await self._session.lab.inject(step.order, *arguments)
            except LabError as error:
                if isinstance(error, StartError):
                    print_mix_output(f"{error.output}\n".encode())
                return f"`{command}` failed: {error}"
            await asyncio.sleep(step.hold_s)
            if step.settles:
                await self._wait_for_fault_detection()
                if not await self._cluster_settles_within(self._timeout_s):
                    limit = f"{self._timeout_s:g} s of `{command}`"
                    reason = timeline.unsettled_reason()
                    if self._has_undetected_link_cut():
                        reason = "a link is still cut"
                    return f"The cluster did not settle within {limit}: {reason}."
                self._on_settled(clock.now())
                self.failed_faults.clear()
        return ""

    async def _wait_for_fault_detection(self) -> None:
        """Wait until the nodes can have detected the network faults that are still in effect."""
        lab = self._session.lab
        if seconds := min(lab.network.max_injected_delay_s, lab.beam.failure_detection_s):
            warn(f"A network fault is still in effect. Waiting {seconds:g} s for its detection…")
            await asyncio.sleep(seconds)

    def _has_undetected_link_cut(self) -> bool:
        """Return whether a node still relies on a cut link, as it does with a longer tick time."""
        return any(
            opinion.state is MemberState.ALIVE
            and not self._session.lab.network.is_link_up(peer, name)
            for name, row in self._session.last_poll.rows.items()
            for peer, opinion in row.opinions.items()
        )

    async def _cluster_settles_within(self, timeout_s: float) -> bool:
        """Wait for the cluster to settle. A quiet period that began before the timeout may finish."""
        self._timeline.quiet_since = clock.now()
        deadline = clock.now() + timeout_s * 1e6
        while not self._timeline.has_settled:
            if self._has_undetected_link_cut():
                self._timeline.quiet_since = clock.now()
            if self._timeline.quiet_since > deadline:
                return False
            await asyncio.sleep(POLL_S)
        return True

    def _on_settled(self, now: int) -> None:
        load = Counter(process.node for process in self._timeline.view.observed.processes)
        self._busiest_first = sorted(self._session.lab.nodes.names(), key=load.__getitem__)[::-1]
        processes = self._timeline.view.observed.process_total
        nodes = counted(len(self._session.lab.nodes.names()), "node")
        text = f"Settled: {nodes}, {counted(processes, ':global or Horde name')}."
        self._timeline.emit_event("settled", text, now)

    def _build_result(self, error: str) -> CheckResult:
        timeline = self._timeline
        return CheckResult(
            not error,
            error,
            [Alarm(a.code, a.subcode, describe_alarm(a), a.next_step) for a in timeline.alarms],
            timeline.missing_processes,
            list(map(skipped_text, assess_health(timeline.view, clock.now()).unverified)),
            self._session.lab.beam.tick_s or OTP_TICK_S,
            self._events,
            timeline.checked_process_count,
            list(timeline.outages.values()),
        )


def print_check_result(result: CheckResult, *, as_json: bool) -> ExitStatus:
    lines = _result_lines(result)
    if result.evidence is not None:
        lines = [*exception_lines(result.evidence), *lines, *location_lines(result.evidence)]
    print_result(to_json(result) if as_json else lines)
    return EXIT_OK if result.passed else EXIT_FAILURE


def _result_lines(result: CheckResult) -> list[str]:
    checked = "No process was checked, because there were no :global or Horde names."
    if result.checked_names:
        checked = (
            f"Checked {counted(result.checked_names, ':global or Horde name')}; none is missing."
        )
    omitted = len(result.not_taken_over) - NAMES_SHOWN
    steps = dict.fromkeys(alarm.next_step for alarm in result.alarms if alarm.next_step)
    return [
        "",
        f"Passed: no alarm remains. {checked}" if result.passed else f"Failed: {result.error}",
        *(f"  Alarm: {alarm.text}" for alarm in result.alarms),
        *(f"  Next step: {step}." for step in steps),
        *(
            f"  Never came back: {process.name} ({process.registry}), last on {process.last_node}"
            for process in result.missing_processes
        ),
        *(
            f"  No other node took over {outage.name} ({outage.registry}). It was missing for "
            f"{outage.seconds:g} s, until {outage.last_node} was back."
            for outage in result.not_taken_over[:NAMES_SHOWN]
        ),
        *[f"  --json lists {counted(omitted, 'more name')} without a takeover."] * (omitted > 0),
        *(f"  Unverified: {text}" for text in result.unverified),
    ]
