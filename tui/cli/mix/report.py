"""The result of `mix --check`, and its text."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec import Struct

from tui.cli.mix.children import MultipliedChildren
from tui.cli.mix.data import STATE_TEXTS, FaultResult, WorkloadResult
from tui.cli.mix.evidence import FailureEvidence, exception_lines, location_lines
from tui.cli.mix.timeline import NAMES_SHOWN, MissingProcess, ProcessOutage, TimelineEvent
from tui.view.format import capitalized, counted

SPANS_SHOWN: Final = 3
ENDED_SHOWN: Final = 10
ERROR_WIDTH: Final = 240
EXAMPLE_WORKLOAD: Final = """\
defmodule Workload do
  def write(id), do: MyApp.put(id, "value")
  def read(id), do: MyApp.get(id) == "value"
end"""
NO_WORKLOAD: Final = (
    "No data was checked. Adapt this workload, save it as workload.exs, and add "
    f"--workload workload.exs:\n{EXAMPLE_WORKLOAD}"
)
NO_READ: Final = "No data was checked, because the workload doesn't define Workload.read/1."
OTP_CAUSES: Final = {
    "global-after-pause": (
        "in any application, :global can fail to merge its names when a paused node resumes. To "
        "omit the pause, list the other faults with --inject."
    ),
}


class Alarm(Struct, frozen=True):
    code: str
    subcode: str
    text: str
    next_step: str = ""


class CheckResult(Struct, frozen=True):
    """The document that `--json` prints."""

    passed: bool
    error: str
    """The reason why the check failed, or an empty string if it passed."""
    alarms: list[Alarm]
    missing_processes: list[MissingProcess]
    unverified: list[str]
    net_ticktime: int
    timeline: list[TimelineEvent]
    checked_names: int = 0
    """The number of `:global` and Horde names that had to survive the faults."""
    not_taken_over: list[ProcessOutage] = []
    evidence: FailureEvidence | None = None
    workload: WorkloadResult | None = None
    multiplied_children: list[MultipliedChildren] = []
    otp_cause: str = ""
    """A key of `OTP_CAUSES`, if OTP itself explains why the cluster didn't settle."""


def data_gaps(workload: WorkloadResult | None) -> list[str]:
    """Describe the data that wasn't checked. `--strict` fails unless the list is empty."""
    if workload is None:
        return [NO_WORKLOAD]
    if not workload.faults:
        return ["No data was checked, because the workload didn't start."]
    if not workload.reads_back:
        return [NO_READ, *workload.gaps()]
    return workload.gaps()


def describe_audit(fault: FaultResult) -> str:
    occasion = capitalized(fault.occasion)
    if not fault.checked:
        return f"{occasion}: no write was read back."
    writes = counted(fault.checked, "acknowledged write")
    return f"{occasion}: read {writes}; {fault.describe_failures() or 'no new problem'}."


def describe_multiplied(children: MultipliedChildren) -> str:
    return (
        f"`{children.fault}` multiplied the children of {children.supervisor}: {children.before:,} "
        f"became {children.after:,}, including {counted(children.multiplied, 'copy', 'copies')} "
        f"and {children.started:,} that the application or the workload started."
    )


def result_lines(result: CheckResult) -> list[str]:
    """Return the text that follows the timeline."""
    lines = exception_lines(result.evidence) if result.evidence else []
    lines.append("")
    if result.workload is not None:
        for fault in result.workload.faults:
            if fault.fault or fault.spans or fault.not_serving:
                lines += [*_fault_lines(fault), ""]
    lines.append(_verdict(result))
    lines += [f"  {line}" for line in _detail_lines(result)]
    if result.evidence is not None:
        lines += location_lines(result.evidence)
    return [*lines, "", *_closing_lines(result.workload)]


def _closing_lines(workload: WorkloadResult | None) -> list[str]:
    """Return the end of the output, which says what data was checked."""
    if workload is None:
        advice = (
            "Adapt the workload above, save it as workload.exs, and add --workload workload.exs."
        )
        example = [f"    {line}" for line in EXAMPLE_WORKLOAD.splitlines()]
        return [*example, "", f"No data was checked. {advice}"]
    if not (workload.faults and workload.reads_back):
        return data_gaps(workload)[:1]
    writes = counted(workload.acknowledged, "acknowledged write")
    summary = (
        f"Checked {workload.checked:,} of {writes}. At the end, {workload.lost:,} lost, "
        f"{workload.missing:,} missing on some nodes, {workload.unreadable:,} unreadable."
    )
    return [summary]


def _verdict(result: CheckResult) -> str:
    if not result.passed:
        return f"Failed: {result.error}"
    checked = "No process was checked, because there were no :global or Horde names."
    if result.checked_names:
        names = counted(result.checked_names, ":global or Horde name")
        checked = f"Checked {names}; none is missing."
    return f"Passed: no alarm remains. {checked}"


def _detail_lines(result: CheckResult) -> Iterator[str]:
    if result.otp_cause:
        yield f"Caused by OTP: {OTP_CAUSES[result.otp_cause]}"
    for alarm in result.alarms:
        yield f"Alarm: {alarm.text}"
    for step in dict.fromkeys(alarm.next_step for alarm in result.alarms if alarm.next_step):
        yield f"In a running cluster: {step}."
    for process in result.missing_processes:
        yield f"Never came back: {process.name} ({process.registry}), last on {process.last_node}"
    for children in result.multiplied_children:
        yield describe_multiplied(children)
    for outage in result.not_taken_over[:NAMES_SHOWN]:
        yield (
            f"No other node took over {outage.name} ({outage.registry}). It was missing for "
            f"{outage.seconds:g} s, until {outage.last_node} was back."
        )
    if (omitted := len(result.not_taken_over) - NAMES_SHOWN) > 0:
        yield f"--json lists {counted(omitted, 'more name')} without a takeover."
    for text in result.unverified:
        if text not in (NO_WORKLOAD, NO_READ):  # The closing lines have these texts.
            yield f"Unverified: {text}"


def _fault_lines(fault: FaultResult) -> Iterator[str]:
    yield describe_audit(fault)
    width = max(len(each.node) for each in fault.nodes)
    yield f"  {'node':{width}}  acknowledged  refused  unknown  outage  missing  unreadable"
    for each in fault.nodes:
        yield (
            f"  {each.node:{width}}{each.acknowledged:14,}{each.refused:9,}{each.unknown:9,}"
            f"{each.longest_outage_s:6.1f} s{each.missing:9,}{each.unreadable:12,}"
        )
    yield from _span_lines(fault)
    if fault.example_ids:
        yield f"  Example IDs: {', '.join(map(str, fault.example_ids[:NAMES_SHOWN]))}"
    if fault.lost and fault.fault:
        yield from _ended_process_lines(fault)
    write_errors = [(each.node, each.write_error) for each in fault.nodes if each.write_error]
    read_errors = [(each.node, each.read_error) for each in fault.nodes if each.read_error]
    for node, error in write_errors[:1] + read_errors[:1]:
        shortened = error if len(error) <= ERROR_WIDTH else f"{error[:ERROR_WIDTH]}…"
        yield f"  Last error on {node}: {shortened}"


def _ended_process_lines(fault: FaultResult) -> Iterator[str]:
    if not fault.ended_processes:
        yield "  No process with a :global or Horde name was seen to end in this fault."
        return
    yield "  Named processes that ended or restarted in this fault:"
    for process in fault.ended_processes[:ENDED_SHOWN]:
        yield f"  {process.second:6.1f} s  {process.text}"
    if (omitted := len(fault.ended_processes) - ENDED_SHOWN) > 0:
        yield f"    --json lists {counted(omitted, 'more process', 'more processes')}."


def _span_lines(fault: FaultResult) -> Iterator[str]:
    for state, node in sorted({(span.state, span.node) for span in fault.spans}):
        spans = [span for span in fault.spans if (span.state, span.node) == (state, node)]
        periods = [(span.first_second, span.last_second) for span in spans]
        if len(periods) > SPANS_SHOWN:
            periods = [(spans[0].first_second, spans[-1].last_second)]
        times = ", ".join(f"{first:.1f} to {last:.1f} s" for first, last in periods)
        writes = counted(sum(span.count for span in spans), "write")
        yield f"  {capitalized(STATE_TEXTS[state])}: {writes} that {node} acknowledged at {times}"
