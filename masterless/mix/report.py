"""The full report of `mix --check`, which a failed check keeps in a file. `summary` shortens it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.lab.beam.connections import Link
from cluster.util.grammar import capitalized, counted, joined
from cluster.values.members import NodeId
from masterless.mix.children import MultipliedChildren
from masterless.mix.data import STATE_TEXTS, FaultResult
from masterless.mix.deploy_report import deploy_lines, excerpt_lines, problems_by_failure
from masterless.mix.evidence import exception_lines, location_lines
from masterless.mix.result import (
    EXAMPLE_WORKLOAD,
    NO_READ,
    NO_WORKLOAD,
    CheckResult,
    all_faults,
    data_gaps,
)
from masterless.mix.returns import OutageUntilReturn
from masterless.mix.timeline import NAMES_SHOWN

SPANS_SHOWN: Final = 3
ROUNDING_S: Final = 0.1
"""The precision of the seconds of an outage."""
OTP_CAUSES: Final = {
    "global-after-pause": (
        "in any application, :global can fail to merge its names when a paused node resumes. To "
        "omit the pause, list the other faults with --inject."
    ),
}


def describe_audit(fault: FaultResult) -> str:
    occasion = capitalized(fault.occasion)
    problems: list[str] = []
    if counts := fault.describe_failures():
        problems.append(counts)
    if fault.serving.outage:
        problems.append("writes still failed")
    if fault.violations:
        problems.append("the invariant did not hold")
    if not fault.checked:
        return f"{occasion}: {'; '.join(['no write was read back', *problems])}."
    writes = counted(fault.checked, "acknowledged write")
    return f"{occasion}: read {writes}; {'; '.join(problems) or 'no new problem'}."


def describe_multiplied(children: MultipliedChildren) -> str:
    return (
        f"`{children.fault}` multiplied the children of {children.supervisor}: {children.before:,} "
        f"became {children.after:,}, including {counted(children.multiplied, 'copy', 'copies')} "
        f"and {children.started:,} that the application or the workload started."
    )


def describe_disconnected(links: Sequence[Link], fault: str) -> str:
    first, second = links[0]
    text = f"{first} and {second} were connected before the deploy, but not after `{fault}`."
    if len(links) > 1:
        text += f" In all, {len(links):,} connections are missing."
    return text


def describe_separation(fault: str) -> str:
    return (
        f"The two versions were not connected to each other after `{fault}`, so the messages "
        "between them might be untested."
    )


def report_lines(result: CheckResult) -> list[str]:
    """List the failures, and then the timeline, the logged errors and each fault's counts."""
    lines: list[str] = []
    problems = problems_by_failure(result.deploy, result.rollback)
    for failure in result.failures:
        lines.append(failure.line)
        for problem in problems.get(failure, ()):
            lines += excerpt_lines(problem)
    lines += [f"  {line}" for line in [*detail_lines(result), *unverified_lines(result)]]
    lines += deploy_lines(result.deploy, result.rollback, has_writes=result.workload is not None)
    if result.evidence is not None:
        lines += location_lines(result.evidence)
    events = [*result.timeline, *(result.rollback.timeline if result.rollback else ())]
    lines += ["", *(event.line for event in events)]
    if result.evidence is not None:
        lines += exception_lines(result.evidence)
    for fault in all_faults(result):
        lines += ["", *_fault_lines(fault)]
    return [*lines, "", *closing_lines(result)]


def closing_lines(result: CheckResult) -> list[str]:
    """Return the end of the output, which says what data was checked."""
    workload = result.workload
    if workload is None:
        advice = (
            "Adapt the workload above, save it as workload.exs, and add --workload workload.exs."
        )
        example = [f"    {line}" for line in EXAMPLE_WORKLOAD.splitlines()]
        return [*example, "", f"No data was checked. {advice}"]
    if not (workload.faults and workload.reads_back):
        return data_gaps(workload)[:1]
    writes = counted(workload.acknowledged, "acknowledged write")
    when = "At the end" if result.rollback is None else "After the upgrade"
    summary = (
        f"Checked {workload.checked:,} of {writes}. {when}, {workload.lost:,} lost, "
        f"{workload.missing:,} missing on some nodes, {workload.unreadable:,} unreadable."
    )
    return [summary]


def detail_lines(result: CheckResult) -> Iterator[str]:
    if result.otp_cause:
        yield f"Caused by OTP: {OTP_CAUSES[result.otp_cause]}"
    for alarm in result.alarms:
        if alarm.cause or all(failure.alarm != alarm for failure in result.failures):
            yield f"Alarm: {alarm.text}"
    for step in dict.fromkeys(alarm.next_step for alarm in result.alarms if alarm.next_step):
        yield f"In a running cluster: {step}."
    for process in result.missing_processes:
        if process not in result.retired_names:  # Those are listed as unverified.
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
    yield from _return_lines(all_faults(result))


def _return_lines(faults: Sequence[FaultResult]) -> Iterator[str]:
    """Describe the longest outage that lasted until each node's return."""
    longest: dict[tuple[NodeId, ...], OutageUntilReturn] = {}
    measured_s: list[float] = []
    for fault in faults:
        for outage in fault.outages_until_return:
            known = longest.get(outage.nodes, outage)
            longest[outage.nodes] = max(known, outage, key=lambda each: each.seconds)
            worst = fault.longest_outage()
            if worst is not None and worst.longest_outage_s >= outage.seconds - ROUNDING_S:
                measured_s.append(worst.longest_outage_s)
    for outage in longest.values():
        yield (
            f"The other nodes acknowledged no write for {outage.seconds:g} s, until "
            f"`{outage.step}` brought {joined(outage.nodes)} back."
        )
    if measured_s:  # --max-outage exempts the nodes that always refuse writes.
        yield f"Such an outage fails the check with a --max-outage below {max(measured_s):g} s."


def unverified_lines(result: CheckResult) -> Iterator[str]:
    for text in result.unverified:
        if text not in (NO_WORKLOAD, NO_READ):  # The closing lines have these texts.
            yield f"Inconclusive: {text}"
    if result.rollback is None:
        return
    for text in result.rollback.unverified:
        if not result.rollback.failures or text in result.missing_evidence:
            yield f"Inconclusive in the rollback: {text}"


def _fault_lines(fault: FaultResult) -> Iterator[str]:
    yield describe_audit(fault)
    width = max(len(each.node) for each in fault.nodes)
    yield f"  {'node':{width}}  acknowledged  refused  unknown  outage  missing  unreadable"
    for each in fault.nodes:
        yield (
            f"  {each.node:{width}}{each.acknowledged:14,}{each.refused:9,}{each.unknown:9,}"
            f"{each.longest_outage_s:6.1f} s{each.missing:9,}{each.unreadable:12,}"
        )
    for each in fault.serving.nodes:
        line = f"  Failed writes through {each.node}: {each.after.failed:,} of {each.after.sent:,}"
        if fault.fault:
            line += (
                f", compared with {each.before.failed:,} of {each.before.sent:,} before the faults"
            )
        yield line
    yield from span_lines(fault)
    if fault.example_ids:
        yield f"  Example IDs: {', '.join(map(str, fault.example_ids))}"
    if fault.lost and fault.fault:
        yield from _ended_process_lines(fault)
    for violation in fault.violations:
        yield f"  Invariant on {violation.node}: {violation.error}"
    for each in fault.nodes:
        for error in filter(None, (each.write_error, each.read_error)):
            yield f"  Last error on {each.node}: {error}"


def _ended_process_lines(fault: FaultResult) -> Iterator[str]:
    if not fault.ended_processes:
        yield "  No process with a :global or Horde name was seen to end in this fault."
        return
    yield "  Named processes that ended or restarted in this fault:"
    for process in fault.ended_processes:
        yield f"  {process.second:6.1f} s  {process.text}"


def span_lines(fault: FaultResult) -> Iterator[str]:
    for state, node in sorted({(span.state, span.node) for span in fault.spans}):
        spans = [span for span in fault.spans if (span.state, span.node) == (state, node)]
        periods = [(span.first_second, span.last_second) for span in spans]
        if len(periods) > SPANS_SHOWN:
            periods = [(spans[0].first_second, spans[-1].last_second)]
        times = ", ".join(f"{first:.1f} to {last:.1f} s" for first, last in periods)
        writes = counted(sum(span.count for span in spans), "write")
        yield f"  {capitalized(STATE_TEXTS[state])}: {writes} that {node} acknowledged at {times}"
