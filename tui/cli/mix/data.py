"""The part of `mix --check` that is about data: it runs the workload and judges its audits."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import asdict

from cluster.errors import ErrorText
from cluster.lab.beam.workload.runner import Workload
from cluster.lab.beam.workload.trial import try_workload
from cluster.values.members import NodeId
from cluster.values.writes import FaultAudit, NodeAudit, WriteState
from tui.status.state.process_ends import EndKind, ProcessEnd, describe_end
from tui.view.format import counted, joined

WRITING_BEFORE_FAULT_S: Final = 1.5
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
    signal: str
    signal_from: str
    restarted_on: tuple[NodeId, ...]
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

    @property
    def occasion(self) -> str:
        return f"after `{self.fault}`" if self.fault else "without a fault"

    def describe_failures(self) -> str:
        """Return a text such as "3 lost everywhere, 1 unreadable", which is empty without any."""
        counts = zip((self.lost, self.missing, self.unreadable), STATE_TEXTS.values(), strict=True)
        return ", ".join(f"{count:,} {text}" for count, text in counts if count)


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

    def failure(self, max_outage_s: float | None) -> ErrorText:
        """Return the first reason why the workload fails the check, or an empty string."""
        for fault in self.faults:
            if failures := fault.describe_failures():
                return f"Acknowledged writes were not read back {fault.occasion}: {failures}."
        for fault in self.faults:
            worst = max(fault.nodes, key=lambda each: each.longest_outage_s)
            if fault.fault and max_outage_s is not None and worst.longest_outage_s > max_outage_s:
                return (
                    f"{worst.node} acknowledged no write for {worst.longest_outage_s:g} s during "
                    f"`{fault.fault}`, and --max-outage is {max_outage_s:g} s."
                )
        return ""

    def gaps(self) -> list[str]:
        """Describe what the audits couldn't show."""
        gaps: list[str] = []
        for fault in self.faults:
            if fault.unchecked:
                gaps.append(
                    f"The audit {fault.occasion} did not reach {counted(fault.unchecked, 'write')}, "
                    "so a later fault can be blamed for their loss. Lower --rate or raise --timeout."
                )
            if fault.not_serving:
                nodes = joined(fault.not_serving)
                gaps.append(f"Writes through {nodes} were still failing {fault.occasion}.")
        return gaps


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


class DataCheck:
    """Suspends the writes during each audit, so that replicas can converge and no write is skipped."""

    def __init__(self, workload: Workload, timeout_s: float, max_outage_s: float | None) -> None:
        self.workload = workload
        self._timeout_s = timeout_s
        self._serving_timeout_s = max(timeout_s, (max_outage_s or 0) + 1) + 1 / workload.rate
        self._faults: list[FaultResult] = []
        self._began = 0

    async def start(self, began: int) -> FaultResult:
        """Start the workload. Raise `WorkloadError` if it is wrong."""
        self._began = began
        await self.workload.start()
        audit = await try_workload(self.workload, self._timeout_s)
        return self._record(audit)

    async def audit(self, fault: str, find_ends: Callable[[], Sequence[ProcessEnd]]) -> FaultResult:
        not_serving = await self.workload.wait_until_serving(self._serving_timeout_s)
        await self.workload.suspend_writes()
        audit = await self.workload.audit(fault, self._timeout_s, not_serving)
        return self._record(audit, find_ends())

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
            faults=self._faults,
        )

    def _record(self, audit: FaultAudit, ends: Sequence[ProcessEnd] = ()) -> FaultResult:
        self._faults.append(fault_result(audit, self._began, ends))
        return self._faults[-1]
