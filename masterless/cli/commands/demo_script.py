"""The arguments and the final report of `demo --inject` and `demo --tour`."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.recording.history import RecordedHistory
from cluster.observe.wording.layout import wrap_lines
from cluster.util.glyphs import GlyphSet, convert_for_glyph_set
from masterless.cli.commands.sim_recording import parse_fault_plan, parse_fault_requests
from masterless.cli.errors import OptionError
from masterless.cli.output import warn
from masterless.cli.text.incidents import (
    document_for_text,
    incidents_text,
    recorded_incidents_document,
)
from masterless.cli.text.pictures import WIDTH
from tui.dashboard.demo.fault_script import DemoScript, ScriptedFault
from tui.dashboard.demo.tour_script import TourScript

_TOUR_REPLICAS_MIN: Final = 3
"""Number of replicas with which a key keeps its quorum while one of them is down."""
_TOUR_DURATION_MIN_S: Final = 10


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


def script_from_args(args: argparse.Namespace) -> DemoScript:
    """Return the script of `--inject` or `--tour`. Raises `CommandError` if it can't run."""
    has_master = args.architecture != "masterless"
    if args.inject:
        script = parse_script(args.inject, args.nodes, args.lasting, has_master=has_master)
        return TourScript(script.faults, script.duration_s) if args.tour else script
    if has_master or (args.replicas or args.nodes) < _TOUR_REPLICAS_MIN:
        raise OptionError(
            f"--tour requires the masterless architecture with at least {_TOUR_REPLICAS_MIN} nodes "
            "and replicas. For another cluster, add your own faults, such as --inject 1 kill n1 "
            "--inject 8 start n1"
        )
    if args.lasting is not None and args.lasting < _TOUR_DURATION_MIN_S:
        raise OptionError(
            f"--tour requires at least {_TOUR_DURATION_MIN_S} s. Increase or omit --for."
        )
    return TourScript((), args.lasting)


def print_script_result(
    script: DemoScript, print_line: Callable[[str], None], glyphs: GlyphSet
) -> None:
    """Print the stages of each incident as `incidents` does, and then the audit and any errors."""
    is_tour = isinstance(script, TourScript)
    lines: list[str] = []
    if (view := script.final_view) is not None:
        history = RecordedHistory(view, view.at, list(view.incidents))
        document = replace(recorded_incidents_document(history, ""), history=None)
        document = document_for_text(document, history, script.unobserved_stages)
        lines += ["", *incidents_text(document, is_brief=is_tour)]
    if script.audit_text:
        lines.append(f"Audit: {script.audit_text}.")
    if is_tour:
        lines = wrap_lines(filter(None, lines), WIDTH)
    for line in lines:
        print_line(convert_for_glyph_set(line, glyphs))
    for error in (*script.errors, *script.doubts):
        warn(error)
