"""The arguments and the final report of `demo --inject`."""

from __future__ import annotations

import sys
from collections.abc import Callable

from cluster.config import SECOND
from tui.cli.commands.sim_recording import parse_fault_plan, parse_fault_requests
from tui.cli.output import warn
from tui.cli.text.incidents import document_for_text, incidents_text, recorded_incidents_document
from tui.recording.history import RecordedHistory
from tui.sources.demo_script import DemoScript, ScriptedFault


def parse_script(
    arguments: list[list[str]], nodes: int, duration_s: float | None, *, has_master: bool = False
) -> DemoScript:
    """Parse the arguments of every `--inject` option. Raises `CommandError`."""
    duration_us = sys.maxsize if duration_s is None else round(duration_s * SECOND)
    planned = parse_fault_plan(arguments, duration_us)
    requests = parse_fault_requests(planned, nodes, has_master=has_master)
    faults = [
        ScriptedFault(each.at_us / SECOND, request)
        for each, request in zip(planned, requests, strict=True)
    ]
    return DemoScript(faults, duration_s)


def print_script_result(script: DemoScript, print_line: Callable[[str], None]) -> None:
    """Print the stages of each incident as `incidents` does, and then the audit and any errors."""
    if (view := script.final_view) is not None:
        history = RecordedHistory(view, view.at, list(view.incidents), has_alarms=False)
        document = document_for_text(recorded_incidents_document(history, ""), history)
        for line in ("", *incidents_text(document)):
            print_line(line)
    if script.audit_text:
        print_line(f"Audit: {script.audit_text}.")
    for error in script.errors:
        warn(error)
