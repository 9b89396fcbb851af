"""The evidence for a failed `mix --check`: exceptions, logs, a recording and a command to repeat it."""

from __future__ import annotations

import argparse
import math
import os
import re
import shlex
import shutil
import tempfile
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.lab.beam.cluster import BeamLab
from cluster.lab.beam.errors import LoggedError, error_excerpt, outline_error
from cluster.util.grammar import counted
from cluster.values.members import NodeId
from masterless.cli.output import warn
from tui.keymap import PROGRAM
from tui.terminal import replace_control_chars

EXCEPTIONS_MAX: Final = 5
LEAD_S: Final = 5.0
"""Seconds before the first repeated fault, in which a workload writes the data that is at risk."""
_REPEATED_OPTIONS: Final = (
    "nodes", "names", "no_connect", "default_ticktime", "env",
    "workload", "rate", "shared_path", "max_outage", "strict", "timeout", "payloads", "from",
)  # fmt: skip


class InjectedFault(NamedTuple):
    second: float
    command: str
    """The fault as `--inject` accepts it."""
    at: TimeUs
    checked_at: TimeUs | None = None
    """The end of the checks that followed this step, if there were any."""


class LoggedException(Struct):
    text: str
    nodes: list[NodeId]
    count: int = 0
    """Number of log entries that differ from `text` only in numbers, such as times and PIDs."""

    @property
    def heading(self) -> str:
        times = f" ({self.count:,} times)" if self.count > 1 else ""
        return f"Logged on {', '.join(self.nodes)}{times}:"


class FailureEvidence(Struct, frozen=True):
    exceptions: list[LoggedException]
    omitted_exceptions: int
    logs: str | None
    """The directory with the nodes' logs, or None if they could not be saved."""
    recording: str | None
    repeat: str
    """The shell command that repeats the failing fault."""
    report: str | None = None
    """The file with the full report and the timeline."""


def hides_values(args: argparse.Namespace) -> bool:
    """Return whether the errors in the report must omit the application's values."""
    return args.json and not args.payloads


def collect_evidence(
    lab: BeamLab, args: argparse.Namespace, faults: Sequence[InjectedFault], recording: Path | None
) -> FailureEvidence:
    """Save the evidence from a lab that hasn't been stopped. `faults` led to the failure."""
    exceptions, omitted = collect_exceptions(lab, args, faults)
    logs = None
    kept_recording = args.record
    try:
        logs = _save_logs(lab)
        if kept_recording is None and recording is not None and recording.exists():
            kept_recording = Path(shutil.move(recording, logs))
    except OSError as error:
        warn(f"Cannot save the evidence: {error}. Set TMPDIR to a directory with free space.")
    return FailureEvidence(
        exceptions=exceptions,
        omitted_exceptions=omitted,
        logs=logs,
        recording=str(kept_recording) if kept_recording and kept_recording.exists() else None,
        repeat=repeat_command(args, faults),
    )


def collect_exceptions(
    lab: BeamLab, args: argparse.Namespace, faults: Sequence[InjectedFault]
) -> tuple[list[LoggedException], int]:
    """Return the first distinct errors during the faults, and the number of the other ones."""
    exceptions = _distinct_exceptions(lab, faults)
    if hides_values(args):
        for exception in exceptions:
            exception.text = outline_error(exception.text)
    return exceptions[:EXCEPTIONS_MAX], len(exceptions[EXCEPTIONS_MAX:])


def _save_logs(lab: BeamLab) -> str:
    directory = tempfile.mkdtemp(prefix="mix-failure-")
    for name in lab.nodes_with_logs():
        shutil.copyfile(lab.log_path(name), Path(directory, f"{name.partition('@')[0]}.log"))
    return directory


def save_report(evidence: FailureEvidence, lines: Sequence[str]) -> FailureEvidence:
    """Save the full report beside the logs, and return the evidence with its path."""
    if evidence.logs is None:
        return evidence
    path = Path(evidence.logs, "report.txt")
    try:
        path.write_text(replace_control_chars("\n".join([*lines, ""])), encoding="utf-8")
    except OSError as error:
        warn(f"Cannot save the report: {error}. Set TMPDIR to a directory with free space.")
        return evidence
    return replace(evidence, report=str(path))


def _distinct_exceptions(lab: BeamLab, faults: Sequence[InjectedFault]) -> list[LoggedException]:
    """Return the errors during the faults. Each node's first error, the likely cause, comes first."""
    entries: list[tuple[int, NodeId, str]] = []
    positions: Counter[NodeId] = Counter()
    for error in errors_during(faults, [*lab.errors.read(), *lab.errors.failed_starts]):
        entries.append((positions[error.node], error.node, error.text))
        positions[error.node] += 1
    distinct: dict[str, LoggedException] = {}
    for _, name, text in sorted(entries):
        key = re.sub(r"\d+", "", "\n".join(error_excerpt(text, 3)))
        exception = distinct.setdefault(key, LoggedException(text, []))
        exception.count += 1
        if name not in exception.nodes:
            exception.nodes.append(name)
    return list(distinct.values())


def errors_during(
    faults: Sequence[InjectedFault], errors: Sequence[LoggedError]
) -> list[LoggedError]:
    """Return the errors from the first step to the checks of the last one, or all errors."""
    if not faults:
        return list(errors)
    began, ended = faults[0].at, faults[-1].checked_at or math.inf
    return [error for error in errors if began <= error.at <= ended]


def repeat_command(args: argparse.Namespace, faults: Sequence[InjectedFault]) -> str:
    """Return the command with the user's own faults, or with the failing part of the series."""
    words = ["mix", str(args.project), "--check"]
    for name in _REPEATED_OPTIONS:
        words += _option_words(f"--{name.replace('_', '-')}", getattr(args, name, None))
    if args.inject:
        for arguments in args.inject:
            words += ["--inject", *arguments]
    elif not getattr(args, "from", None):  # A deploy has its own series.
        for fault in faults:
            second = round(LEAD_S + fault.second - faults[0].second, 1)
            words += ["--inject", f"{second:g}", *fault.command.split()]
    command = f"{PROGRAM} {shlex.join(words)}"
    if mix_env := os.getenv("MIX_ENV"):
        return f"MIX_ENV={shlex.quote(mix_env)} {command}"
    return command


def _option_words(option: str, value: object) -> list[str]:
    if value is None or value is False:
        return []
    if value is True:
        return [option]
    if isinstance(value, list):
        return [word for each in value for word in _option_words(option, each)]
    return [option, f"{value:g}" if isinstance(value, float) else str(value)]


def exception_lines(evidence: FailureEvidence) -> list[str]:
    lines: list[str] = []
    for exception in evidence.exceptions:
        lines += ["", exception.heading]
        lines += [f"  {line}" for line in exception.text.splitlines()]
    if evidence.omitted_exceptions:
        lines += ["", f"The logs have {counted(evidence.omitted_exceptions, 'other error')}."]
    return lines


def location_lines(evidence: FailureEvidence) -> list[str]:
    lines = [""]
    if evidence.report:
        lines.append(f"Report:    {evidence.report}")
    if evidence.logs:
        lines.append(f"Logs:      {evidence.logs}")
    if evidence.recording:
        lines.append(f"Recording: {PROGRAM} replay {shlex.quote(evidence.recording)}")
    return [*lines, f"Repeat:    {evidence.repeat}"]
