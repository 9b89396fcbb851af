"""The part of `mix --check` that is about data: it runs the workload and judges its audits."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from typing import Final

from msgspec import Struct
from msgspec.structs import asdict, replace

from cluster.lab.beam.workload.invariant import Violation, find_violations
from cluster.lab.beam.workload.runner import Workload
from cluster.lab.beam.workload.trial import try_workload
from cluster.observe.state.process_ends import EndKind, ProcessEnd, describe_end
from cluster.runtime import clock
from cluster.util.grammar import counted, joined
from cluster.values.members import NodeId
from cluster.values.observer.writes import FaultAudit, NodeAudit, WriteState
from masterless.cli.output import warn
from masterless.mix.failures import Failure
from masterless.mix.returns import OutageUntilReturn, ReturnLog
from masterless.mix.serving import (
    BASELINE_SIZE,
    BaselineSampler,
    RecoverySampler,
    Sample,
    Serving,
    compare,
)

WRITING_BEFORE_FAULT_S: Final = 1.5
PROGRESS_DELAY_S: Final = 10.0
STATE_TEXTS: Final[dict[WriteState, str]] = {
    "lost": "lost everywhere",
    "missing": "missing on some nodes",
    "unreadable": "unreadable",
}


class FailedWrites(Struct, frozen=True):
    """Writes that `node` acknowledged between two seconds of the timeline."""

    state: WriteState
    count: int
    node: NodeId
    first_second: float
    last_second: float


class EndedProcess(Struct, frozen=True):
    """A named process that ended in a fault that lost writes. It didn't necessarily hold them."""

    registry: str
    name: str
    node: NodeId
    second: float
    how: EndKind
    reason: str
    """The tag of the exit reason, or an empty string if it wasn't observed."""
    signal: str
    """The tag of an exit signal that the process received, or an empty string."""
    signal_from: str
    """The sender of the exit signal, or an empty string."""
    restarted_on: tuple[NodeId, ...]
    """The node on which the name was registered again, if there is one."""
    text: str


class FaultResult(Struct, frozen=True):
    """A `FaultAudit` with the times of the timeline."""

    fault: str
    checked: int
    unchecked: int
    lost: int
    missing: int
    unreadable: int
    nodes: tuple[NodeAudit, ...]
    spans: list[FailedWrites]
    example_ids: tuple[int, ...]
    not_serving: tuple[NodeId, ...]
    ended_processes: list[EndedProcess] = []
    serving: Serving = Serving()
    """The writes after the recovery. Without a fault, they are the baseline itself."""
    violations: list[Violation] = []
    outages_until_return: list[OutageUntilReturn] = []

    @property
    def occasion(self) -> str:
        return f"after `{self.fault}`" if self.fault else "without a fault"

    def describe_failures(self) -> str:
        """Return a text such as "3 lost everywhere, 1 unreadable", which is empty without any."""
        counts = zip((self.lost, self.missing, self.unreadable), STATE_TEXTS.values(), strict=True)
        return ", ".join(f"{count:,} {text}" for count, text in counts if count)

    def describe_serving(self, nodes: Sequence[NodeId]) -> str:
        """Compare the failed writes through some nodes with the baseline."""
        before, after = self.serving.totals(nodes)
        return (
            f"{after.failed:,} of {after.sent:,} writes through {joined(nodes)} still failed "
            f"{self.occasion}, compared with {before.failed:,} of {before.sent:,} before the faults."
        )

    def failures(self, max_outage_s: float | None) -> list[Failure]:
        """Return the reasons why this result fails the check."""
        failures: list[Failure] = []
        serving = {each.node for each in self.serving.nodes if not each.after.has_only_failures}
        if self.serving.outage:
            text = self.describe_serving(self.serving.outage)
            failures.append(Failure("lasting-outage", text, self.fault))
        elif not self.fault and not serving:
            text = "The application stopped acknowledging writes before any fault."
            failures.append(Failure("lasting-outage", text, self.fault))
        if counts := self.describe_failures():
            text = f"Acknowledged writes were not read back {self.occasion}: {counts}."
            failures.append(Failure("not-read-back", text, self.fault))
        if self.violations:
            nodes = joined([each.node for each in self.violations])
            text = f"The invariant did not hold on {nodes} {self.occasion}."
            failures.append(Failure("invariant-violated", text, self.fault))
        worst = self.longest_outage()
        if worst and max_outage_s is not None and worst.longest_outage_s > max_outage_s:
            text = (
                f"{worst.node} acknowledged no write for {worst.longest_outage_s:g} s during "
                f"`{self.fault}`, and --max-outage is {max_outage_s:g} s."
            )
            failures.append(Failure("max-outage", text, self.fault))
        return failures

    def longest_outage(self) -> NodeAudit | None:
        """Return the node with the fault's longest outage, except those that always refuse writes."""
        refusing = {
            each.node
            for each in self.serving.nodes
            if each.before.has_only_failures or each.has_new_role
        }
        nodes = [each for each in self.nodes if each.node not in refusing]
        if not self.fault or not nodes:
            return None
        return max(nodes, key=lambda each: each.longest_outage_s)


class WorkloadResult(Struct, frozen=True):
    """The totals at the end of the run, and the result of each fault."""

    file: str
    rate: float
    reads_back: bool
    acknowledged: int
    refused: int
    unknown: int
    checked: int
    lost: int
    missing: int
    unreadable: int
    faults: list[FaultResult]

    def gaps(self) -> list[str]:
        """Describe what the audits couldn't show."""
        incomplete = [fault for fault in self.faults if fault.unchecked]
        if not incomplete:
            return []
        first, *later = incomplete
        text = (
            f"The audit {first.occasion} did not reach {counted(first.unchecked, 'write')}, so a "
            "later fault can be blamed for their loss."
        )
        if later:
            text += f" {counted(len(later), 'later audit')} also ran out of time."
        return [f"{text} Lower --rate or raise --timeout."]

    def serving_doubts(self) -> list[str]:
        """Describe what the samples of writes couldn't show. A sound application can cause these."""
        doubts: list[str] = []
        for fault in self.faults:
            refusing = [each.node for each in fault.serving.nodes if each.before.has_only_failures]
            if refusing and not fault.fault:
                doubts.append(
                    f"{joined(refusing)} acknowledged no write before the faults, so an outage "
                    "there can't be detected."
                )
            if fault.serving.has_weak_baseline and not fault.fault:
                baseline = fault.serving.baseline
                doubts.append(
                    f"{baseline.failed:,} of {baseline.sent:,} writes failed before any fault, which "
                    "can hide a partial outage. Unless that is intended, lower --rate or repair the "
                    "application."
                )
            if fault.serving.undecided:
                doubts.append(
                    f"{fault.describe_serving(fault.serving.undecided)} Chance could explain "
                    "that. Raise --rate to decide."
                )
                break
        doubts.extend(
            f"The machine was overloaded {fault.occasion}, which delayed messages by "
            f"{fault.serving.delay_s:g} s and might have made writes fail."
            for fault in self.faults
            if fault.serving.might_be_overload
        )
        return doubts


def _ended_process(end: ProcessEnd, began: int) -> EndedProcess:
    process = end.life.process
    return EndedProcess(
        process.registry,
        process.name,
        process.node,
        second=round((end.at - began) / 1e6, 1),
        how=end.how,
        reason=end.reason,
        signal=end.signal.message.tag if end.signal else "",
        signal_from=end.signal_sender,
        restarted_on=end.restarted_on,
        text=describe_end(end),
    )


def fault_result(audit: FaultAudit, began: int, ends: Sequence[ProcessEnd] = ()) -> FaultResult:
    """Convert the times of an audit to seconds since `began`. `ends` matter only after a loss."""
    spans = [
        FailedWrites(
            span.state,
            span.count,
            span.node,
            first_second=round((span.first_at - began) / 1e6, 1),
            last_second=round((span.last_at - began) / 1e6, 1),
        )
        for span in audit.spans
    ]
    ended = [_ended_process(end, began) for end in ends] if audit.lost else []
    return FaultResult(**(asdict(audit) | {"spans": spans, "ended_processes": ended}))


@contextmanager
def progress_if_slow(message: str) -> Generator[None]:
    """Print what the check is waiting for, if the block takes longer than `PROGRESS_DELAY_S`."""
    timer = asyncio.get_running_loop().call_later(PROGRESS_DELAY_S, warn, message)
    try:
        yield
    finally:
        timer.cancel()


class DataCheck:
    """Suspends the writes during each audit, so that replicas can converge and no write is skipped."""

    def __init__(self, workload: Workload, timeout_s: float, max_outage_s: float | None) -> None:
        self.workload = workload
        self.returns = ReturnLog()
        self._timeout_s = timeout_s
        self._serving_timeout_s = max(timeout_s, (max_outage_s or 0) + 1)
        self._baseline: Sample = {}
        self._faults: list[FaultResult] = []
        self._began = 0

    async def start(self, began: int) -> FaultResult:
        """Try the loaded workload, and measure the baseline. Raise `WorkloadError` if it is wrong."""
        self._began = began
        audit = await try_workload(self.workload, self._timeout_s)
        self._baseline = await self._sample_baseline()
        if not audit.missing:
            # Without this audit, the first fault would be blamed for losses during the baseline.
            audit = await self.workload.audit("", self._timeout_s, audit.not_serving)
        return await self._record(audit, compare(self._baseline, baseline=self._baseline))

    async def audit(self, fault: str, find_ends: Callable[[], Sequence[ProcessEnd]]) -> FaultResult:
        serving = await self._sample_recovery()
        await self.workload.suspend_writes()
        with progress_if_slow("Still reading the writes back…"):
            audit = await self.workload.audit(fault, self._timeout_s, serving.outage)
        return await self._record(audit, serving, find_ends())

    async def _sample_baseline(self) -> Sample:
        sampler = BaselineSampler()
        deadline = clock.now() + self._timeout_s * 1e6
        while True:
            is_late = clock.now() >= deadline
            sample = await self.workload.sample_writes(BASELINE_SIZE.writes_at(self.workload.rate))
            if (baseline := sampler.add(sample.tallies(), is_late=is_late)) is not None:
                return baseline

    async def _sample_recovery(self) -> Serving:
        sampler = RecoverySampler(self._baseline)
        deadline = clock.now() + self._serving_timeout_s * 1e6
        has_warned = False
        while True:
            is_late = clock.now() >= deadline
            count = sampler.next_size.writes_at(self.workload.rate)
            sample = await self.workload.sample_writes(count)
            serving = sampler.add(sample.tallies(), is_late=is_late, delay_s=sample.mean_delay_s)
            if serving is not None:
                return serving
            if not has_warned:
                warn(f"More writes fail than before. Allowing {self._serving_timeout_s:g} s…")
                has_warned = True

    async def resume(self) -> None:
        """Write again, so that the next fault meets writes that haven't been replicated yet."""
        self.workload.resume_writes()
        await asyncio.sleep(WRITING_BEFORE_FAULT_S)

    def result(self) -> WorkloadResult:
        workload = self.workload
        totals, audit = workload.totals(), workload.last_audit
        return WorkloadResult(
            file=str(workload.file.path),
            rate=workload.rate,
            reads_back=workload.reads_back,
            acknowledged=sum(node.acknowledged for node in totals),
            refused=sum(node.refused for node in totals),
            unknown=sum(node.unknown for node in totals),
            checked=audit.checked,
            lost=audit.lost,
            missing=audit.missing,
            unreadable=audit.unreadable,
            faults=list(self._faults),
        )

    async def _record(
        self, audit: FaultAudit, serving: Serving, ends: Sequence[ProcessEnd] = ()
    ) -> FaultResult:
        """Run the invariant, and keep the result of a fault."""
        with progress_if_slow(
            f"The invariant does not hold yet. Allowing {self._timeout_s:g} s in all…"
        ):
            violations = await find_violations(self.workload, self._timeout_s)
        result = fault_result(audit, self._began, ends)
        outages = self.returns.take(has_recovered=not serving.outage)
        self._faults.append(
            replace(result, serving=serving, violations=violations, outages_until_return=outages)
        )
        return self._faults[-1]
