"""The text that `mix --check` prints at its end. It fits on about one screen."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from cluster.lab.beam.errors import error_excerpt
from cluster.observe.wording.layout import format_table
from cluster.util.grammar import counted
from masterless.mix.data import FaultResult
from masterless.mix.deploy_report import (
    ROLLBACK_REMARKS,
    deploy_lines,
    excerpt_lines,
    problems_by_failure,
)
from masterless.mix.evidence import FailureEvidence, LoggedException, location_lines
from masterless.mix.failures import Failure, first_of_each_code
from masterless.mix.report import closing_lines, detail_lines, span_lines, unverified_lines
from masterless.mix.result import CheckCode, CheckResult, all_faults
from masterless.mix.rollback import RECHECK_TITLE
from masterless.mix.serving import total

FAULTS_SHOWN: Final = 14
"""Number of rows above which the table has only the first faults that failed."""
LINES_SHOWN: Final = 3
"""Number of lines of one kind that a failed check prints. Its kept report has all lines."""
EXCEPTION_LINES: Final = 3
FAULT_WIDTH: Final = 32
ERROR_WIDTH: Final = 200
CHECK_TEXTS: Final[dict[CheckCode, str]] = {
    "settling": "alarms",
    "names": "process names",
    "serving": "failed writes",
    "read-back": "lost writes",
    "invariant": "the invariant",
}


def summary_lines(result: CheckResult) -> list[str]:
    lines = [""]
    if result.injected:
        checks = ", ".join(CHECK_TEXTS[code] for code in result.checks)
        lines += [*_table_lines(result), f"Checked after each fault: {checks}."]
        lines += deploy_lines(
            result.deploy, result.rollback, has_writes=result.workload is not None
        )
        if result.verdict != "failed" and result.rollback is not None:
            lines += [f"  {line}" for line in _failure_lines(result, result.rollback.failures)]
        lines.append("")
    if result.verdict != "failed":
        lines.append(_verdict_line(result))
        if result.rollback is not None and result.rollback.failures:
            lines.append(f"  Warning: {ROLLBACK_REMARKS[result.rollback.outcome]}")
        lines += [f"  {line}" for line in detail_lines(result)]
    else:
        lines += _failure_lines(result, result.failures)
        lines += _first_lines(detail_lines(result))
    lines += [f"  {line}" for line in unverified_lines(result)]
    # After a deploy, the first error in the logs can be a harmless one from the control.
    if not problems_by_failure(result.deploy, result.rollback):
        lines += _logged_error_lines(result)
        if result.evidence is not None:
            lines += _exception_lines(result.evidence)
    if result.evidence is not None:
        lines += location_lines(result.evidence)
    return [*lines, "", *closing_lines(result)]


def _verdict_line(result: CheckResult) -> str:
    """Return the verdict of a check that found no problem."""
    alarms = "remains" if result.rollback is None else "remained after the upgrade"
    if result.passed:
        return f"Passed: no alarm {alarms}. {_checked_names(result)}"
    if "read-back" not in result.checks:
        doubt = "no data was checked"
    elif result.shared_files is not None:
        doubt = "shared files could explain the result"
    else:
        doubt = "not all writes were checked"
    return f"Unverified: no alarm {alarms}, but {doubt}. {_checked_names(result)}"


def _checked_names(result: CheckResult) -> str:
    if result.vanished_names:
        names = counted(result.checked_names, "established name")
        return f"Checked {names}, but {counted(len(result.vanished_names), 'new name')} vanished."
    if result.retired_names:
        names = counted(len(result.retired_names), ":global or Horde name")
        return f"{names} ended with the old version; no other name is missing."
    if result.checked_names:
        return f"Checked {counted(result.checked_names, ':global or Horde name')}; none is missing."
    return "No process was checked, because no :global or Horde name lasted until a fault."


def _table_lines(result: CheckResult) -> list[str]:
    """List the injected faults, each with its result."""
    audits = [fault for fault in all_faults(result) if fault.fault]
    injected, all_failures = result.injected, result.failures
    if result.rollback is not None:
        injected, all_failures = injected + result.rollback.injected, result.rollback.failures
    heading = (
        ["Fault", "Outage", "Writes still failing", "Result"] if audits else ["Fault", "Result"]
    )
    rows: list[list[str]] = []
    failed_rows: list[list[str]] = []
    for number, name in enumerate(injected):
        audit = audits[number] if number < len(audits) else None
        failures = [failure for failure in all_failures if failure.fault == name]
        row = [_shortened(re.sub(r"@[\w.-]+", "", name), FAULT_WIDTH)]
        if audits:
            row += _write_cells(audit) if audit else ["", ""]
        row.append(
            ", ".join(_result_cell(each, audit) for each in first_of_each_code(failures)) or "ok"
        )
        if name == RECHECK_TITLE:
            row[-1] = "(diagnosis)"
        rows.append(row)
        if failures:
            failed_rows.append(row)
    shown = rows if len(rows) <= FAULTS_SHOWN else failed_rows[:LINES_SHOWN]
    lines = format_table([heading, *_baseline_rows(result), *shown]) if shown else []
    if len(shown) < len(rows):
        lines.append(f"Injected {counted(len(rows), 'fault')}, of which {len(failed_rows)} failed.")
    if result.skipped_steps:
        lines.append("The failure ended the series, so the rest of it was not injected.")
    return lines


def _baseline_rows(result: CheckResult) -> list[list[str]]:
    if result.workload is None or len(result.workload.faults) < 2:
        return []
    baseline = result.workload.faults[0]
    outcome = "many writes failed" if baseline.serving.has_weak_baseline else "ok"
    return [
        ["(before the faults)", *_write_cells(baseline), baseline.describe_failures() or outcome]
    ]


def _write_cells(audit: FaultResult) -> list[str]:
    worst = audit.longest_outage()
    after = total(each.after for each in audit.serving.nodes)
    return [
        f"{worst.longest_outage_s:.1f} s" if worst else "",
        f"{after.failed:,} of {after.sent:,}",
    ]


def _result_cell(failure: Failure, audit: FaultResult | None) -> str:
    if failure.code == "not-read-back" and audit is not None:
        return audit.describe_failures()
    return failure.code


def _failure_lines(result: CheckResult, failures: Sequence[Failure]) -> Iterator[str]:
    """Describe the first failure of each kind, and count the errors of the other failures."""
    audits = all_faults(result)
    problems = problems_by_failure(result.deploy, result.rollback)
    for failure in first_of_each_code(failures):
        yield failure.line if result.verdict == "failed" else failure.text
        if failure in problems:
            yield from excerpt_lines(problems[failure][0])
            others = [each for each in failures if each.code == failure.code and each != failure]
            if count := sum(problem.count for each in others for problem in problems[each]):
                kinds = counted(len(others), "other kind")
                yield f"  {kinds} of error occurred {counted(count, 'time')} in all."
        if audit := next((each for each in audits if each.fault == failure.fault), None):
            yield from _cause_lines(failure, audit)


def _cause_lines(failure: Failure, audit: FaultResult) -> Iterator[str]:
    errors: list[tuple[str, str]] = []
    if failure.code == "not-read-back":
        yield from _first_lines(line.strip() for line in span_lines(audit))
        if audit.missing:
            counts = [f"{each.missing:,} on {each.node}" for each in audit.nodes if each.missing]
            yield f"  Not found: {_shortened(', '.join(counts), ERROR_WIDTH)}"
        yield from _first_lines(
            f"At {each.second:.1f} s: {each.text}" for each in audit.ended_processes
        )
        errors = [(each.node, each.read_error) for each in audit.nodes if each.read_error]
    elif failure.code == "invariant-violated":
        errors = [(each.node, each.error) for each in audit.violations]
    elif failure.code in ("lasting-outage", "max-outage"):
        nodes = sorted(audit.nodes, key=lambda each: each.node not in audit.serving.outage)
        errors = [(each.node, each.write_error) for each in nodes if each.write_error]
    for node, error in errors[:1]:
        yield f"  Last error on {node}: {_shortened(error, ERROR_WIDTH)}"


def _exception_lines(evidence: FailureEvidence) -> list[str]:
    """Return the beginning of the first logged error, which is the likely cause."""
    if not evidence.exceptions:
        return []
    first = evidence.exceptions[0]
    errors = counted(len(evidence.exceptions) + evidence.omitted_exceptions, "distinct error")
    return [
        f"The nodes logged {errors}, beginning with this one on {first.nodes[0]}:",
        *_excerpt_lines(first),
    ]


def _logged_error_lines(result: CheckResult) -> list[str]:
    """Return the beginnings of the errors that a check saw although it didn't fail."""
    if not result.logged_errors:
        return []
    count = len(result.logged_errors) + result.omitted_errors
    errors = counted(count, "distinct error")
    heading = f"Warning: the nodes logged {errors} during the faults and their recovery."
    if count > LINES_SHOWN:
        heading += f" These are the first {LINES_SHOWN}."
    lines = ["", heading]
    for error in result.logged_errors[:LINES_SHOWN]:
        lines += [error.heading, *_excerpt_lines(error)]
    advice = "To check its effect, define masterless_invariant/0 in a workload."
    return [*lines, f"No option makes such an error fail the check. {advice}"]


def _excerpt_lines(error: LoggedException) -> list[str]:
    lines = error_excerpt(error.text, EXCEPTION_LINES)
    return [f"  {_shortened(line, ERROR_WIDTH)}" for line in lines]


def _first_lines(lines: Iterable[str]) -> list[str]:
    shown = [f"  {line}" for line in lines]
    if len(shown) <= LINES_SHOWN:
        return shown
    omitted = len(shown) - LINES_SHOWN + 1
    return [*shown[: LINES_SHOWN - 1], f"  The report has {omitted:,} more such lines."]


def _shortened(text: str, width: int) -> str:
    return text if len(text) <= width else f"{text[: width - 1]}…"
